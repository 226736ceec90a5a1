package delivery

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"footfall/actors/audiences"
	"footfall/messages/footfallv1"
)

// maxRecent is the number of a shard's newest transitions that are cached.
const maxRecent = 256

// pageSize is the number of transitions that a scan reads at once.
const pageSize = 1000

// shardLog reads the transitions of an owned shard from the store. It caches the newest, because
// all destinations and live feeds read them.
type shardLog struct {
	shard int
	epoch uint64
	store Store
	// resync is the shard's last resynchronisation; nil if there was none.
	resync *footfallv1.Resync

	mu sync.Mutex
	// opened: end is known.
	opened bool
	// behind: the store may have transitions after end.
	behind bool
	// end is the sequence of the last transition that was read. recent caches consecutive
	// transitions up to it.
	end    uint64
	recent []*footfallv1.Transition
	// known is a copy of end for readers that must not wait for the store.
	known atomic.Uint64
	// grown is closed when the shard commits transitions, and then replaced.
	grown chan struct{}
}

func newShardLog(s Store, shard int, epoch uint64, resync *footfallv1.Resync) *shardLog {
	return &shardLog{shard: shard, epoch: epoch, store: s, resync: resync, behind: true, grown: make(chan struct{})}
}

// beforeResync returns the sequence that precedes the last resynchronisation; 0 if there was none.
func (l *shardLog) beforeResync() uint64 { return max(l.resync.GetFirst(), 1) - 1 }

// isSuperseded reports whether a resynchronisation has replaced a transition. Receivers may have
// had it long ago, and later ones, too. The notice to forget a customer is never replaced.
func (l *shardLog) isSuperseded(t *footfallv1.Transition) bool {
	return t.GetSequence() <= l.beforeResync() && t.GetCause() != audiences.Erase.String()
}

// markCommitted wakes the readers after the shard has committed transitions.
func (l *shardLog) markCommitted() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.behind = true
	close(l.grown)
	l.grown = make(chan struct{})
}

// nextCommit returns a channel that is closed when the shard next commits transitions.
func (l *shardLog) nextCommit() <-chan struct{} {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.grown
}

// lastSequence returns the sequence of the last transition; 0 before the first.
func (l *shardLog) lastSequence(ctx context.Context) (uint64, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	err := l.catchUp(ctx)
	return l.end, err
}

// read returns at most limit transitions with sequences above after, in order. The caller must not
// change them.
func (l *shardLog) read(ctx context.Context, after uint64, limit int) ([]*footfallv1.Transition, error) {
	l.mu.Lock()
	if err := l.catchUp(ctx); err != nil || after >= l.end {
		l.mu.Unlock()
		return nil, err
	}
	if before := l.end - uint64(len(l.recent)); after >= before {
		found := l.recent[after-before:]
		found = slices.Clone(found[:min(limit, len(found))])
		l.mu.Unlock()
		return found, nil
	}
	l.mu.Unlock()
	return l.load(ctx, after, limit)
}

// sequenceBefore returns the sequence that precedes the first transition decided at or after a
// time.
func (l *shardLog) sequenceBefore(ctx context.Context, at time.Time) (uint64, error) {
	end, err := l.lastSequence(ctx)
	if err != nil {
		return 0, err
	}
	for after := uint64(0); after < end; {
		found, err := l.load(ctx, after, pageSize)
		if err != nil {
			return 0, err
		}
		for _, t := range found {
			if !t.GetTime().AsTime().Before(at) {
				return t.GetSequence() - 1, nil
			}
			after = t.GetSequence()
		}
		if len(found) == 0 {
			break
		}
	}
	return end, nil
}

// catchUp reads up to the end of the log. The caller holds the lock.
func (l *shardLog) catchUp(ctx context.Context) error {
	if !l.opened {
		// The log may be empty, or very long: the last checkpoint says where its end was.
		meta, err := l.store.Load(ctx, l.shard, l.epoch)
		if err != nil {
			return err
		}
		l.opened, l.end = true, max(meta.GetTransitions(), l.beforeResync())
	}
	defer func() { l.known.Store(l.end) }()
	for l.behind {
		found, err := l.load(ctx, l.end, maxRecent)
		if err != nil {
			return err
		}
		for _, t := range found {
			if t.GetSequence() != l.end+1 {
				l.recent = nil
			}
			l.recent, l.end = append(l.recent, t), t.GetSequence()
		}
		if n := len(l.recent); n > 2*maxRecent {
			l.recent = slices.Clone(l.recent[n-maxRecent:])
		}
		l.behind = len(found) == maxRecent
	}
	return nil
}

// load reads transitions from the store.
func (l *shardLog) load(ctx context.Context, after uint64, limit int) ([]*footfallv1.Transition, error) {
	rows, err := l.store.Transitions(ctx, l.shard, l.epoch, after, limit)
	if err != nil {
		return nil, err
	}
	out := make([]*footfallv1.Transition, len(rows))
	for i, row := range rows {
		out[i] = &footfallv1.Transition{}
		if err := out[i].UnmarshalVT(row.Body); err != nil {
			return nil, fmt.Errorf("transition %d of shard %d is damaged: %w", row.Seq, l.shard, err)
		}
		out[i].Sequence, out[i].Shard = row.Seq, uint32(l.shard)
	}
	return out, nil
}
