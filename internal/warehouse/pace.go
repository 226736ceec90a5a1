package warehouse

import (
	"context"
	"time"
)

// pace keeps the writer from slowing down the shards: while they have events to fold, it works only a part of the time. Only one goroutine may use
// it at a time.
type pace struct {
	busy func() bool
	// began is when the present piece of work began, calls counts the calls of rest since the clock was read.
	began time.Time
	calls int
}

const (
	// piece is how long the writer works before it looks for events that wait.
	piece = 5 * time.Millisecond
	// restPerWork is how much longer it rests than it has worked, if there are some.
	restPerWork = 12
)

// rest is called often by the writer.
func (p *pace) rest(ctx context.Context) error {
	if p.calls++; p.calls&15 != 0 {
		return nil
	}
	now := time.Now()
	worked := now.Sub(p.began)
	if worked < piece {
		return nil
	}
	if worked < time.Second && p.busy() { // longer ones were not only work
		select {
		case <-time.After(restPerWork * worked):
		case <-ctx.Done():
		}
	}
	p.began = time.Now()
	return ctx.Err()
}
