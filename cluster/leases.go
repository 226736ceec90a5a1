package cluster

import (
	"context"
	"sync"
	"time"

	"footfall/store"
)

// leases implements [Leases], and records when this member's lease last lapsed.
type leases struct {
	store.LeaseStore
	now func() time.Time

	mu sync.Mutex // guards the fields below
	// until is the end of the lease in each database, lapsed the end of the last one that lapsed.
	until, lapsed []time.Time
}

var _ Leases = (*leases)(nil)

func newLeases(store store.LeaseStore, databases int, now func() time.Time) *leases {
	return &leases{LeaseStore: store, now: now, until: make([]time.Time, databases), lapsed: make([]time.Time, databases)}
}

// Renew implements Leases.
func (l *leases) Renew(ctx context.Context, member, incarnation string, ttl time.Duration) ([]time.Duration, error) {
	sent := l.now()
	lasts, err := l.LeaseStore.Renew(ctx, member, incarnation, ttl)
	l.mu.Lock()
	defer l.mu.Unlock()
	now := l.now()
	for i := range min(len(lasts), len(l.until)) {
		if lasts[i] <= 0 {
			continue
		}
		if now.After(l.until[i]) {
			l.lapsed[i] = l.until[i]
		}
		l.until[i] = sent.Add(lasts[i])
	}
	return lasts, err
}

// Places implements Leases.
func (l *leases) Places(ctx context.Context) (read PlacesRead, err error) {
	if read.Leases, err = l.Leases(ctx); err != nil {
		return read, err
	}
	read.Drained, err = readDrained(ctx, l.LeaseStore)
	return read, err
}

// held reports whether the lease holds in every database.
func (l *leases) held() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	now := l.now()
	for _, until := range l.until {
		if !now.Before(until) {
			return false
		}
	}
	return true
}

// stale returns the time since this member's ownership of a shard was last certain, which is when
// its lease last lapsed.
func (l *leases) stale(shard int) time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	now, i := l.now(), shard%len(l.until)
	sure := l.until[i]
	if now.Before(sure) {
		sure = l.lapsed[i]
	}
	if sure.IsZero() {
		return 0
	}
	return max(now.Sub(sure), time.Millisecond)
}
