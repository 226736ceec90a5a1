package warehouse

import (
	"context"
	"time"
)

// throttle limits the writer's CPU share while the shards have events to fold. It is not safe for
// concurrent use.
type throttle struct {
	// busy reports whether the shards need the CPU, urgent whether a caller waits for the writer.
	busy, urgent func() bool
	// began is the start of the current work slice; calls counts the calls of yield.
	began time.Time
	calls int
}

const (
	// workSlice is how long the writer works before it checks whether the shards are busy.
	workSlice = 5 * time.Millisecond
	// idlePerWork is the ratio of sleep time to work time while the shards are busy.
	idlePerWork = 12
	// maxSleep is how long a sleeping writer may take to notice a flush.
	maxSleep = 100 * time.Millisecond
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
		for idle := idlePerWork * worked; idle > 0 && !p.urgent(); idle -= maxSleep {
			sleep(ctx, min(idle, maxSleep))
		}
	}
	p.began = time.Now()
	return ctx.Err()
}
