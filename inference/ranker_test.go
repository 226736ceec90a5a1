package inference

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"footfall/inference/rollout"
	"footfall/messages"
)

// candidatesInput are replacements that make the example a ranker.
var candidatesInput = []string{
	"  - name: features\n", "  - name: candidates\n",
	"shape: [-1, 10]", fmt.Sprintf("shape: [-1, %d]", Width(Candidates)),
	sequenceInput[4], "      - " + strings.Join(Columns(Candidates), "\n      - ") + "\n",
	"\n  recency_days:\n    edges", "\n  log_purchases:\n    edges",
	"\n  visit_days_7:\n    edges", "\n  log_visits:\n    edges",
	"kind: probability", "kind: relevance",
}

// candidates returns a request of the ranker for one customer, with the values in the first column.
func candidates(customer uint64, values ...float32) messages.ScoreRequest {
	r := messages.ScoreRequest{
		Model: messages.Ranker, Rows: len(values), Candidates: make([]float32, len(values)*Width(Candidates)),
		Customers: slices.Repeat([]uint64{customer}, len(values)),
	}
	for i, v := range values {
		r.Candidates[i*Width(Candidates)] = v
	}
	return r
}

// The ranker does not run for the customers that shards send, whether or not other models serve.
func TestRankerScoresNoCustomers(t *testing.T) {
	for dir, models := range map[string]int{t.TempDir(): 0, modelsDir(t): 2} {
		writeModel(t, dir, messages.Ranker, "1", candidatesInput...)
		synctest.Test(t, func(t *testing.T) {
			f := start(t, dir, &fakeRunner{}, nil)
			require.Len(t, f.Serving(), models+1)
			var a asked
			require.True(t, f.Score(request(a.reply, .5)))
			pass(2 * time.Millisecond)
			reply := a.take()[0]
			require.NoError(t, reply.Err)
			require.Len(t, reply.Models, models)
			require.NoError(t, f.Close())
		})
	}
}

// A canary of the ranker orders all products of its customers, and a shadow none. Both are compared
// with the champion.
func TestRankerOnTrial(t *testing.T) {
	dir := t.TempDir()
	writeModel(t, dir, messages.Ranker, "1", candidatesInput...)
	writeModel(t, dir, messages.Ranker, "2", candidatesInput...)
	for _, mode := range []rollout.VersionState{rollout.Canary, rollout.Shadow} {
		synctest.Test(t, func(t *testing.T) {
			trial := &rollout.Challenger{Version: "2", Mode: mode, Share: .5}
			f := start(t, dir, &fakeRunner{run: byVersion}, func(c *Config) { c.Plan = rollout.Plan{messages.Ranker: {Champion: "1", Challenger: trial}} })
			calls, tried := CallScorer{Offer: f.Score, Limit: 16, MaxRows: 16}, uint64(0)
			began := time.Now()
			for _, customer := range customers(20) {
				scores, err := calls.Score(t.Context(), candidates(customer, .25, .5))
				require.NoError(t, err)
				version, want := "1", []float32{.25, .5}
				if messages.InShare(customer, messages.ModelHash(messages.Ranker), .5) {
					if tried += 2; mode == rollout.Canary {
						version, want = "2", []float32{.35, .6}
					}
				}
				require.Equal(t, version, scores.Version)
				require.InDeltaSlice(t, want, scores.Values, 1e-6)
			}
			require.Equal(t, began, time.Now(), "no call has waited for a batch, by the fake clock")
			synctest.Wait()
			require.NotZero(t, tried)
			require.Equal(t, tried, f.stats.trial(messages.Ranker, trial).Figures().Rows)
			require.NoError(t, f.Close())
		})
	}
}

func TestOnlyTheRankerReadsCandidates(t *testing.T) {
	dir := t.TempDir()
	writeModel(t, dir, "other", "1", candidatesInput...)
	writeModel(t, dir, messages.Ranker, "1")
	writeModel(t, dir, messages.Ranker, "2", append(slices.Clone(candidatesInput), "- repeat_rate", "- price")...)
	r, err := OpenRegistry(dir)
	require.NoError(t, err)
	for at, want := range map[[2]string]string{
		{"other", "1"}: "and no other", {messages.Ranker, "1"}: "must have the single input candidates", {messages.Ranker, "2"}: "train the model again",
	} {
		v, _ := r.Version(at[0], at[1])
		require.ErrorContains(t, v.Err, want)
	}
}
