package actors

import (
	"context"

	"footfall/actors/audiences/expression"
	"footfall/behavior"
)

// State is the state of a customer in a walk through a shard. It is valid until the function that gets it returns.
type State struct {
	CustomerID string
	Record     behavior.Record
	Scores     []Score
	Audiences  []string
	// At is the instant for which features are to be computed, Unix milliseconds. Calendar has the days.
	At       int64
	Calendar *behavior.Calendar
}

// States calls each with the customers of a shard for whom wanted is true, without guests, in no order. Both must be quick: they hold up the shard.
func (h *Host) States(ctx context.Context, shard int, wanted func(id string) bool, each func(*State)) error {
	var s State
	return h.walk(ctx, shard, &walk{visit: func(r *reader, id string, v customerValue) {
		if !isCustomer(id, v.record) || r.forgets(id, v.record) || !wanted(id) {
			return
		}
		r.load(expression.Audiences, id, v)
		s = State{CustomerID: id, Record: v.record, Scores: s.Scores[:0], Audiences: r.source.Audiences, At: r.source.At, Calendar: r.fold.calendar}
		for scores := v.scores; len(scores) > 0; scores = scores[scoreBytes:] {
			if score := getScore(scores); int(score.model) < len(r.refs) {
				ref := r.refs[score.model]
				s.Scores = append(s.Scores, Score{
					Model: ref.GetModel(), Version: ref.GetVersion(), Value: score.value, Epoch: uint64(score.epoch), Position: score.position, Time: score.time,
				})
			}
		}
		each(&s)
	}})
}
