package fold

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"footfall/messages"
)

// TestMergeKeepsNewestScore checks that an older score never replaces a newer one, even from a
// newer version of the model.
func TestMergeKeepsNewestScore(t *testing.T) {
	var table ModelTable
	churn1, churn2, buy := table.Number("churn_risk", "1"), table.Number("churn_risk", "2"), table.Number("purchase_prediction", "1")
	at := func(model uint16, offset uint64, time int64, value float32) PackedScore {
		return PackedScore{Model: model, Value: value, Epoch: 1, Position: messages.Position{Offset: offset}, Time: time}
	}
	var scores []byte
	for _, step := range []struct {
		score PackedScore
		want  []Score
	}{
		{at(churn1, 10, 5, .1), []Score{{Model: "churn_risk", Version: "1", Value: .1}}},
		{at(churn1, 9, 6, .2), []Score{{Model: "churn_risk", Version: "1", Value: .1}}},
		{at(churn2, 9, 6, .3), []Score{{Model: "churn_risk", Version: "1", Value: .1}}},
		{at(churn1, 10, 4, .4), []Score{{Model: "churn_risk", Version: "1", Value: .1}}},
		{at(churn1, 10, 6, .5), []Score{{Model: "churn_risk", Version: "1", Value: .5}}},
		{at(churn2, 11, 6, .6), []Score{{Model: "churn_risk", Version: "2", Value: .6}}},
		{at(buy, 1, 1, .7), []Score{{Model: "churn_risk", Version: "2", Value: .6}, {Model: "purchase_prediction", Version: "1", Value: .7}}},
	} {
		s := step.score
		scores = table.MergeRow(nil, scores, []messages.ModelScores{{Values: []float32{s.Value}}}, []uint16{s.Model}, 0, s)
		got := table.Decode(scores)
		for i := range got {
			got[i].Epoch, got[i].Position, got[i].Time = 0, messages.Position{}, 0
		}
		require.Equal(t, step.want, got)
	}
}

// TestScoresShareStamps checks that each score keeps the state that it was computed from, and that
// scores of the same state store it once.
func TestScoresShareStamps(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		want := rapid.SliceOfN(rapid.Custom(func(t *rapid.T) PackedScore {
			bit := func(name string) uint32 { return rapid.Uint32Range(0, 1).Draw(t, name) }
			return PackedScore{
				Model: rapid.Uint16().Draw(t, "model"), Value: rapid.Float32Range(-1, 1).Draw(t, "value"), Epoch: bit("epoch"),
				Position: messages.Position{Offset: uint64(bit("offset")) << 60, Index: bit("index")}, Time: -int64(bit("time")),
			}
		}), 1, maxScores).Draw(t, "scores")
		v, err := SplitValue("a", Value{Scores: appendScores(nil, want)}.Append(nil))
		require.NoError(t, err)
		require.False(t, Outdated(v.Scores))
		SetOutdated(v.Scores, true)
		require.Equal(t, want, slices.Collect(EachScore(v.Scores)))
	})
	require.Len(t, appendScores(nil, slices.Repeat([]PackedScore{{Epoch: 1, Time: 2}}, 6)), 72)
}
