package inference

import (
	"math"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"footfall/behavior"
	"footfall/messages"
)

// twoFeatures are replacements that make the example a model of two features.
var twoFeatures = []string{
	"shape: [-1, 10]", "shape: [-1, 2]",
	"      - recency_days\n      - visit_days_7\n      - visit_days_28\n      - visit_days_84\n      - log_spend_28\n" +
		"      - log_spend_84\n      - gap_ewma\n      - overdue\n      - departments_28\n      - discount_share_84\n",
	"      - log_away\n      - visit_days_7\n",
	"\n  recency_days:\n    edges", "\n  log_away:\n    edges",
}

// A model gets the features that its contract names, in that order, beside models that read others.
func TestModelsNameTheirFeatures(t *testing.T) {
	dir := modelsDir(t)
	writeModel(t, dir, "two", "1", twoFeatures...)
	synctest.Test(t, func(t *testing.T) {
		var got [][]float32
		f := start(t, dir, &fakeRunner{run: func(c *Contract, in Batch, out []float32) error {
			if c.Name == "two" && in.Rows == 3 {
				for _, piece := range in.Features {
					got = append(got, slices.Clone(piece))
				}
			}
			return firstValues(c, in, out)
		}}, nil)
		var a asked
		one, two := request(a.reply, .1), request(a.reply, .2, .3)
		for _, r := range []*messages.ScoreRequest{one, two} {
			for row := range r.Rows {
				r.Features[row*Width(Features)+behavior.FeatureIndex("log_away")] = r.Features[row*Width(Features)] + .5
				r.Features[row*Width(Features)+behavior.VisitDays7] = float32(row)
			}
			require.True(t, f.Score(r))
		}
		pass(2 * time.Millisecond)
		require.Equal(t, [][]float32{{.6, 0}, {.7, 0, .8, 1}}, got)
		replies := a.take()
		require.Len(t, replies, 2)
		require.Equal(t, messages.ModelScores{Model: "two", Version: "1", Values: []float32{.7, .8}}, replies[1].Models[2])
		require.Equal(t, messages.ModelScores{Model: "dense", Version: "1", Values: []float32{.2, .3}}, replies[1].Models[0])
		require.NoError(t, f.Close())
	})
}

// The rows of a client, which have a model's own features, become rows of customers and back.
func TestPicker(t *testing.T) {
	p, err := NewPicker([]string{"redemptions", "recency_days", "log_away"}, nil)
	require.NoError(t, err)
	own := []float32{1, 2, 3, 4, 5, 6}
	var r messages.ScoreRequest
	p.Place(&r, own)
	require.Len(t, r.Features, 2*Width(Features))
	require.Equal(t, float32(2), r.Features[behavior.RecencyDays])
	require.Equal(t, append([]float32{9}, own...), p.Pick([]float32{9}, &r, 0, 2))
	_, err = NewPicker([]string{"recency_days", "height"}, nil)
	require.ErrorContains(t, err, `"height" is not a feature of this version`)
}

// A model with more than ten features has one contribution for each group, so that their number
// stays small.
func TestExplainGroups(t *testing.T) {
	c := exampleContract(t)
	c.Inputs[0].Features, c.Inputs[0].Shape = behavior.FeatureNames, []int{-1, Width(Features)}
	withBaseline(c, 0)
	row := make([]float32, Width(Features))
	for i := range row {
		row[i] = 1
	}
	e, err := Explain(t.Context(), c, row, nil, model(Width(Features), features, func(x []float32) float32 {
		return x[behavior.VisitDays7] + x[behavior.VisitDays84]/2 + x[behavior.FeatureIndex("redemption_rate")]/4
	}))
	require.NoError(t, err)
	want := map[string]float64{"visits": 1.5, "redemptions": .25}
	require.Less(t, len(e.Contributions), maxPlayers)
	for _, p := range e.Contributions {
		require.InDelta(t, want[p.Feature], p.Value, 1e-6, p.Feature)
	}
}

// A model may predict money: any number from 0 on.
func TestAmounts(t *testing.T) {
	dir := t.TempDir()
	writeModel(t, dir, "dense", "1", "kind: probability", "kind: amount")
	synctest.Test(t, func(t *testing.T) {
		f := start(t, dir, &fakeRunner{}, nil)
		for _, test := range []struct {
			amount float32
			reason string
		}{{34.5, ""}, {0, ""}, {-1, "is negative, which an amount can't be"}, {float32(math.Inf(1)), "is not finite"}} {
			var a asked
			require.True(t, f.Score(request(a.reply, test.amount)))
			pass(2 * time.Millisecond)
			replies := a.take()
			require.Len(t, replies, 1)
			if test.reason != "" {
				require.ErrorContains(t, replies[0].Err, test.reason)
				continue
			}
			require.Equal(t, []float32{test.amount}, replies[0].Models[0].Values)
		}
		require.NoError(t, f.Close())
	})
	c := withBaseline(exampleContract(t, "kind: probability", "kind: amount"), 0)
	e, err := Explain(t.Context(), c, append([]float32{2}, make([]float32, Width(Features)-1)...), nil, model(Width(Features), features, func(x []float32) float32 { return 20 * x[0] }))
	require.NoError(t, err)
	require.InDelta(t, 40, e.Contributions[0].Value, 1e-6)
}
