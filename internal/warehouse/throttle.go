package warehouse

import (
	"context"
	"time"
)

// throttle limits the writer's CPU share while the shards have events to fold. It is not safe for
// concurrent use.
type throttle struct {
	busy func() bool
	// began is the start of the current work slice; calls counts the calls of yield.
	began time.Time
	calls int
}

const (
	// workSlice is how long the writer works before it checks whether the shards are busy.
	workSlice = 5 * time.Millisecond
	// idlePerWork is the ratio of sleep time to work time while the shards are busy.
	idlePerWork = 12
)

// yield sleeps if the work slice is used up and the shards are busy. The writer calls it
// frequently.
func (p *throttle) yield(ctx context.Context) error {
	if p.calls++; p.calls&15 != 0 {
		return nil
	}
	now := time.Now()
	worked := now.Sub(p.began)
	if worked < workSlice {
		return nil
	}
	if worked < time.Second && p.busy() { // a longer slice included waiting
		select {
		case <-time.After(idlePerWork * worked):
		case <-ctx.Done():
		}
	}
	p.began = time.Now()
	return ctx.Err()
}
