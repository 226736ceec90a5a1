package inference

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"

	"footfall/messages"
)

// CallScorer scores rows for API calls, which wait for the answer. It limits their rows so that
// they leave room for the shards, which use the same devices; calls beyond the limit fail at once.
//
// Invariant: the rows between offer and reply never exceed Limit, including the rows of callers
// that have gone.
type CallScorer struct {
	// Offer passes a request on; it returns false if the queue is full: [Pool.Score].
	Offer func(*messages.ScoreRequest) bool
	// Limit is the maximum number of rows in all calls, MaxRows the maximum in one call.
	Limit, MaxRows int

	rows atomic.Int64
}

// Score returns the scores of the model that the request names. It ignores Reply. The matrices must
// not be written afterwards, even if ctx ended first.
//
// Errors: [*RequestError], [*NotServingError], [ErrBusy], [*ScoreError], [ErrClosed], and ctx's.
func (s *CallScorer) Score(ctx context.Context, r messages.ScoreRequest) (messages.ModelScores, error) {
	var none messages.ModelScores
	if r.Model == "" {
		return none, &RequestError{Field: "model", Reason: "is missing"}
	}
	if r.Rows < 1 || r.Rows > s.MaxRows {
		return none, &RequestError{Field: "rows", Reason: fmt.Sprintf("is %d: a call may have 1 to %d", r.Rows, s.MaxRows)}
	}
	if err := ctx.Err(); err != nil {
		return none, err
	}
	rows := int64(r.Rows)
	if s.rows.Add(rows) > int64(s.Limit) {
		s.rows.Add(-rows)
		return none, ErrBusy
	}
	if deadline, ok := ctx.Deadline(); ok && r.Deadline.IsZero() {
		r.Deadline = deadline
	}
	replies := make(chan messages.ScoreReply, 1)
	r.Reply = func(reply messages.ScoreReply) {
		s.rows.Add(-rows)
		replies <- reply
	}
	if !s.Offer(&r) {
		s.rows.Add(-rows)
		return none, ErrBusy
	}
	select {
	case reply := <-replies:
		if reply.Err != nil {
			return none, reply.Err
		}
		// The last scores of all rows: a canary's, if it has scored them, else the champion's.
		for _, scores := range slices.Backward(reply.Models) {
			if len(scores.Values) == r.Rows {
				return scores, nil
			}
		}
		return none, &NotServingError{r.Model, r.Version} // only a canary has scored some of them
	case <-ctx.Done():
		return none, ctx.Err()
	}
}
