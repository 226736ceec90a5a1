package actors

import (
	"slices"
	"strings"

	"footfall/actors/fold"
	"footfall/actors/residents"
	"footfall/messages"
)

// loader loads customers from the store on demand and evicts others to stay within the memory
// budget. One read is in flight at a time; requests that arrive meanwhile are batched into the
// next.
type loader struct {
	shard *shard

	reading bool
	// wanted has the requested customers by ID, with the callbacks to run once they are resident or
	// known to be absent.
	wanted map[string][]func()
	// afterRead has callbacks to run once all currently requested customers have been read.
	afterRead []func()
	// preload is set while the store is scanned to fill the memory. after is the last ID of that
	// scan.
	preload bool
	after   string
	// evicted is set after the first eviction. From then on, a scan cannot make the residents
	// complete.
	evicted bool
	// moves counts the customers that were loaded or evicted.
	moves uint64
	// hand is the slot at which the eviction clock stands.
	hand uint32
}

// scanBytes is the maximum size of one scan of the store.
const scanBytes = 256 << 10

func (l *loader) reset() { *l = loader{shard: l.shard} }

// fail runs all callbacks, which then find that the shard is not active.
func (l *loader) fail() {
	for _, waiting := range l.wanted {
		for _, done := range waiting {
			done()
		}
	}
	l.reset()
}

// want requests a customer that is not resident. done may be nil; it is called in the shard's
// goroutine.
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

// storeRead is one read of the store: customers by ID, or a scan.
type storeRead struct {
	ids       []string
	values    [][]byte
	waiting   map[string][]func()
	afterRead []func()

	scan  bool
	sweep *sweep // nil for the preload
	run   int    // sweep.run at the start of the scan
	after string
	found []messages.CustomerRecord
}

// startRead starts the next read, in order of priority: requested customers, the scan of a
// comparison, the scan of a sweep, the preload.
func (l *loader) startRead() {
	s := l.shard
	if l.reading || s.state == messages.ShardDraining {
		return
	}
	next := &storeRead{}
	switch {
	case len(l.wanted) > 0:
		next.waiting, next.afterRead = l.wanted, l.afterRead
		l.wanted, l.afterRead = nil, nil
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

func (l *loader) onLoaded(t *term, read *storeRead, err error) {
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
	s.readPages.Scanned = read.found
	defer func() { s.readPages.Scanned = nil }()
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
		l.advanceScan(read)
	}
	for _, then := range read.afterRead {
		then()
	}
	s.pipeline.queueRecovered()
}

// add makes a stored customer resident, unless it already is. If the value is corrupt, it fails the
// shard and returns false.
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
	l.moves++
	s.decisions.onLoaded(slot)
	if !used {
		s.residents.At(slot).Unset(residents.Used)
	}
	return true
}

// advanceScan records the progress of a scan.
func (l *loader) advanceScan(read *storeRead) {
	s := l.shard
	switch n := len(read.found); {
	case read.sweep != nil && read.sweep.run != read.run: // the sweep has restarted meanwhile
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

// minBudget is the minimum budget of a shard, whatever the configuration.
const minBudget = 64 << 10

// budget returns how many bytes of residents the shard may hold. It leaves room for others next to
// the largest customer, or a sweep would never end.
func (l *loader) budget() int64 {
	h := l.shard.host
	return max(h.memoryBudget.Load()/max(h.owned.Load(), 1), minBudget, 4*l.shard.residents.Largest())
}

// SetMemoryBudget sets the bytes for the resident customers of all owned shards.
func (h *Host) SetMemoryBudget(bytes int64) { h.memoryBudget.Store(bytes) }

// ResidentBytes returns the memory of the resident customers.
func (h *Host) ResidentBytes() (bytes int64) {
	for _, s := range h.shards {
		bytes += s.loadStatus().ResidentBytes
	}
	return bytes
}

// overBudget reports whether the residents exceed the budget by a quarter. Then folding waits for
// checkpoints, and unscored customers may be evicted; the next sweep finds them again.
func (l *loader) overBudget() bool { return l.shard.residents.Size() > l.budget()*5/4 }

// maxEvictSteps bounds how many slots evict visits at once.
const maxEvictSteps = 8192

// evict passivates customers that were not used recently, until the residents fit the budget. It is
// the clock algorithm: each use sets the flag Used, the hand clears it, and a customer whose flag
// is still clear when the hand returns is evicted. Nothing is evicted while a record waits for its
// customers, because some of them are already resident.
func (l *loader) evict() {
	s, r := l.shard, l.shard.residents
	if l.reading || s.inbox.loading || s.inbox.checked || r.Size() <= l.budget() {
		return
	}
	for range min(2*r.Slots(), maxEvictSteps) {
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
		if c.Has(residents.Unscored) && !l.overBudget() || !s.decisions.prepareEviction(slot) {
			continue
		}
		if c.Has(residents.Unscored) {
			s.pipeline.sweep.missed = true
		}
		s.sales.onEvicted(residents.Hash(bytesString(c.ID())), c.Record())
		r.Evict(slot)
		l.moves++
		r.Complete, l.evicted, l.preload = false, true, false
	}
	r.Compact()
}
