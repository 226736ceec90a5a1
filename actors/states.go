package actors

import (
	"context"

	"footfall/actors/audiences/expression"
	"footfall/actors/fold"
	"footfall/actors/listing"
	"footfall/behavior"
)

// State is the state of a customer in [Host.States]. It is valid until the callback returns.
type State struct {
	CustomerID string
	behavior.History
	Scores    []fold.Score
	Audiences []string
	// At is the instant for which features are to be computed, in Unix milliseconds. Calendar has
	// the days.
	At       int64
	Calendar *behavior.Calendar
}

// States calls each with the customers of a shard for which wanted returns true, without guests and
// in no order. Both functions must be fast, because they block the shard.
func (h *Host) States(ctx context.Context, shard int, wanted func(id string) bool, each func(*State)) error {
	var s State
	return h.walk(ctx, shard, &walk{visit: func(r *listing.Reader, id string, v fold.Value) {
		if !fold.IsCustomer(id, v.Record) || r.Expired(id, v.Record) || !wanted(id) {
			return
		}
		r.Load(expression.Audiences, id, v)
		s = State{CustomerID: id, History: r.Source.History, Scores: s.Scores[:0], Audiences: r.Source.Audiences, At: r.Source.At, Calendar: r.Calendar}
		for score := range fold.EachScore(v.Scores) {
			if int(score.Model) < len(r.Models) {
				ref := r.Models[score.Model]
				s.Scores = append(s.Scores, fold.Score{
					Model: ref.GetModel(), Version: ref.GetVersion(), Value: score.Value, Epoch: uint64(score.Epoch), Position: score.Position, Time: score.Time,
				})
			}
		}
		each(&s)
	}})
}
