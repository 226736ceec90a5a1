package warehouse

import (
	"context"
	"time"
)

// throttle limits the writer's CPU share while the shards have events to fold. It is not safe for
// concurrent use.
type throttle struct {
	// idlePerWork returns the ratio of sleep time to work time that the shards need now.
	idlePerWork func() int
	// urgent reports whether a caller waits for the writer.
	urgent func() bool
	// began is the start of the current work slice; calls counts the calls of yield.
	began time.Time
	calls int
}

const (
	// workSlice is how long the writer works before it checks whether the shards are busy.
	workSlice = 5 * time.Millisecond
	// idleWhileFolding and idleWhileLagging are the ratios of sleep time to work time while the
	// shards fold events, and while they are behind.
	idleWhileFolding, idleWhileLagging = 2, 8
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
	if worked < time.Second { // a longer slice included waiting
		for idle := time.Duration(p.idlePerWork()) * worked; idle > 0 && !p.urgent(); idle -= maxSleep {
			sleep(ctx, min(idle, maxSleep))
		}
	}
	p.began = time.Now()
	return ctx.Err()
}
