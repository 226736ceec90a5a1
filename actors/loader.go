package actors

import (
	"slices"
	"strings"

	"footfall/actors/fold"
	"footfall/actors/residents"
	"footfall/messages"
)

// loader keeps the residents within the memory budget: it reads customers from the store that are needed, and evicts others. One read is under way at a time; requests that come meanwhile go out
// together with the next.
type loader struct {
	shard *shard

	reading bool
	// wanted are customers by ID, with what to call once they are resident or known to be absent.
	wanted map[string][]func()
	// then runs once everything that is wanted now has been read.
	then []func()
	// preload: the store is being scanned to make resident what fits; after is the last ID.
	preload bool
	after   string
	// evicted: a customer was evicted, so that a scan cannot make the residents complete.
	evicted bool
	// moved counts the customers that were loaded or evicted.
	moved uint64
	// hand is the slot at which the eviction clock stands.
	hand uint32
}

// scanBytes bounds what one scan of the store returns.
const scanBytes = 256 << 10

func (l *loader) reset() { *l = loader{shard: l.shard} }

// fail calls everything that waits. It finds that the shard is not active.
func (l *loader) fail() {
	for _, waiting := range l.wanted {
		for _, done := range waiting {
			done()
		}
	}
	l.reset()
}

// want requests a customer that is not resident. done may be nil; it is called in the shard's goroutine.
func (l *loader) want(id string, done func()) {
	if l.wanted == nil {
		l.wanted = map[string][]func(){}
	}
	waiting, known := l.wanted[id]
	if done != nil {
		waiting = append(waiting, done)
	}
	if !known || done != nil {
		// Assigning to a map keeps the new key, even if an equal one is there: it must be a copy.
		l.wanted[strings.Clone(id)] = waiting
	}
}

// loading is one read of the store: customers by ID, or a scan.
type loading struct {
	ids     []string
	values  [][]byte
	waiting map[string][]func()
	then    []func()

	scan  bool
	sweep *sweep // the scan is that of a sweep, not the preload
	run   int    // of the sweep
	after string
	found []messages.CustomerRecord
}

// load begins the next read: wanted customers first, then passivated ones for the pipeline's sweep, then the preload.
func (l *loader) load() {
	s := l.shard
	if l.reading || s.state == messages.ShardDraining {
		return
	}
	next := &loading{}
	switch {
	case len(l.wanted) > 0:
		next.waiting, next.then = l.wanted, l.then
		l.wanted, l.then = nil, nil
		for id := range next.waiting {
			next.ids = append(next.ids, id)
		}
		slices.Sort(next.ids)
	case s.decisions.needsScan():
		next.scan, next.sweep = true, &s.decisions.comparison.sweep
	case s.pipeline.needsScan():
		next.scan, next.sweep = true, &s.pipeline.sweep
	case l.preload && s.state == messages.ShardActive && s.residents.Size() < l.budget()*3/4:
		next.scan, next.after = true, l.after
	default:
		return
	}
	if next.sweep != nil {
		next.after, next.run = next.sweep.after, next.sweep.run
	}
	l.reading = true
	t, epoch, limit := s.term, s.epoch, int(min(scanBytes, l.budget()/8))
	s.background.Go(func() {
		var err error
		if next.scan {
			next.found, err = s.host.store.Scan(s.host.ctx, s.id, epoch, next.after, limit)
		} else {
			next.values, err = s.host.store.Get(s.host.ctx, s.id, epoch, next.ids)
		}
		s.send(customersLoaded{term: t, read: next, err: err})
	})
}

func (l *loader) loaded(t *term, read *loading, err error) {
	defer func() {
		for _, waiting := range read.waiting {
			for _, done := range waiting {
				done()
			}
		}
	}()
	s := l.shard
	if t != s.term {
		return
	}
	l.reading = false
	if err != nil {
		s.fail(err)
		return
	}
	for i, id := range read.ids {
		if read.values[i] != nil && !l.add(id, read.values[i], true) {
			return
		}
	}
	for _, c := range read.found {
		if read.sweep == &s.decisions.comparison.sweep {
			if !s.decisions.compareStored(c) {
				return
			}
			continue
		}
		if !l.add(c.ID, c.Value, false) {
			return
		}
		if slot, ok := s.residents.Find(c.ID); ok && read.sweep != nil {
			s.pipeline.sweepCustomer(slot)
		}
	}
	if read.scan {
		l.scanned(read)
	}
	for _, then := range read.then {
		then()
	}
	s.pipeline.queueRecovered()
}

// add makes a customer from the store resident unless it is. It fails the shard if the value is corrupt.
func (l *loader) add(id string, value []byte, used bool) bool {
	s := l.shard
	if _, ok := s.residents.Find(id); ok {
		return true
	}
	v, err := fold.ParseValue(id, value)
	if err != nil {
		s.fail(err)
		return false
	}
	slot := s.residents.Add(id, v)
	l.moved++
	s.decisions.loaded(slot)
	if !used {
		s.residents.At(slot).Unset(residents.Used)
	}
	return true
}

// scanned records how far a scan has come.
func (l *loader) scanned(read *loading) {
	s := l.shard
	switch n := len(read.found); {
	case read.sweep != nil && read.sweep.run != read.run: // it has begun again meanwhile
	case n > 0 && read.sweep != nil:
		read.sweep.after = read.found[n-1].ID
	case n > 0:
		l.after = read.found[n-1].ID
	case read.sweep != nil:
		read.sweep.scanned = true
	default:
		l.preload = false
		s.residents.Complete = !l.evicted
	}
}

// minBudget lets a shard work whatever the configuration says.
const minBudget = 64 << 10

// budget returns how many bytes of residents the shard may hold. Beside its largest customer there must be room for others, or no sweep
// would end.
func (l *loader) budget() int64 {
	cfg := &l.shard.host.cfg
	return max(cfg.MemoryBudget/int64(cfg.Shards), minBudget, 4*l.shard.residents.Largest())
}

// overBudget reports whether folding has to wait for checkpoints, and customers that wait for scores may be evicted: the next sweep finds
// them again.
func (l *loader) overBudget() bool { return l.shard.residents.Size() > l.budget()*5/4 }

// evictSteps bounds how many slots evict visits at once.
const evictSteps = 8192

// evict passivates customers that were not used lately until the residents fit the budget. It is a clock algorithm over the slots: use sets
// flagUsed, the hand clears it, and a customer whose flag is still clear when the hand returns is evicted. While a record waits for its
// customers nothing is evicted, since some of them are resident already.
func (l *loader) evict() {
	s, r := l.shard, l.shard.residents
	if l.reading || s.inbox.loading || s.inbox.checked || r.Size() <= l.budget() {
		return
	}
	for range min(2*r.Slots(), evictSteps) {
		if r.Size() <= l.budget()*7/8 {
			break
		}
		l.hand = (l.hand + 1) % r.Slots()
		slot := l.hand
		if !r.InUse(slot) {
			continue
		}
		c := r.At(slot)
		if c.Has(residents.Used) {
			c.Unset(residents.Used)
			continue
		}
		if c.Has(residents.Pinned) {
			continue
		}
		if c.Has(residents.Unscored) && !l.overBudget() || !s.decisions.evicts(slot) {
			continue
		}
		if c.Has(residents.Unscored) {
			s.pipeline.sweep.missed = true
		}
		s.sales.evicted(residents.Hash(bytesString(c.ID())), c.Record())
		r.Evict(slot)
		l.moved++
		r.Complete, l.evicted, l.preload = false, true, false
	}
	r.Compact()
}
