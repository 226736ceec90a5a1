// Package pacer gathers the work of a node's shards into rounds. A run of a model has a fixed cost
// of dozens of rows, so the shards offer their rows at the same moment, a few times a second.
// [Overload] tells them when to offer fewer.
package pacer

import (
	"sync"
	"time"

	"golang.org/x/time/rate"
)

// burst is the number of rounds that begin without delay after a quiet time.
const burst = 8

// Pacer starts a round at once while requests are rare, and otherwise once per period. It has no
// timer while nobody waits. It is safe for concurrent use.
type Pacer struct {
	period time.Duration
	now    func() time.Time
	rounds *rate.Limiter

	mu      sync.Mutex // guards waiting
	waiting []func()
}

// New returns a pacer that reads the time from now.
func New(period time.Duration, now func() time.Time) *Pacer {
	return &Pacer{period: period, now: now, rounds: rate.NewLimiter(rate.Every(period), burst)}
}

// Join calls start in the next round, in another goroutine and within one period. start must not
// block.
func (p *Pacer) Join(start func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.waiting = append(p.waiting, start); len(p.waiting) == 1 {
		now := p.now()
		time.AfterFunc(min(p.rounds.ReserveN(now, 1).DelayFrom(now), p.period), p.startRound)
	}
}

func (p *Pacer) startRound() {
	p.mu.Lock()
	all := p.waiting
	p.waiting = nil
	p.mu.Unlock()
	for _, start := range all {
		start()
	}
}
