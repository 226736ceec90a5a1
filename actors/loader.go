package actors

import (
	"maps"
	"slices"
	"strings"
	"sync/atomic"

	"footfall/actors/fold"
	"footfall/actors/residents"
	"footfall/messages"
)

// loader loads customers from the store on demand and evicts others to stay within the memory
// budget. A few reads by ID and one scan are in flight at a time, so that a query waits neither for
// the fold nor for a sweep. Further requests are batched into the next read.
type loader struct {
	shard *shard

	// reads are the reads in flight; scanning is set if one is a scan.
	reads    []*storeRead
	scanning bool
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

	clock residents.Clock
	// coldDue is set if cold customers may have become evictable, coldFull while scans wait for a
	// checkpoint of them. resuming is set while a resumeEvicting message is in the mailbox.
	coldDue, coldFull, resuming bool
}

const (
	// scanBytes is the maximum size of one scan of the store.
	scanBytes = 128 << 10
	// maxReads bounds the reads of a shard in flight, including a scan.
	maxReads = 4
)

func (l *loader) reset() {
	for _, read := range l.reads {
		close(read.ended)
	}
	*l = loader{shard: l.shard}
}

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
	// started is set before the store is called. outdated is set if a checkpoint has ended since,
	// so that the read may return older values than the store has.
	started  atomic.Bool
	outdated bool
	// ended is closed once the shard has handled the result, or the term has ended.
	ended chan struct{}

	scan  bool
	sweep *sweep // nil for the preload
	run   int    // sweep.run at the start of the scan
	after string
	found []messages.CustomerRecord
}

// startRead starts a read of the requested customers, and the next scan.
func (l *loader) startRead() {
	s := l.shard
	if s.state == messages.ShardDraining {
		return
	}
	if len(l.wanted) > 0 && len(l.reads) < maxReads {
		l.start(&storeRead{ids: slices.Sorted(maps.Keys(l.wanted)), waiting: l.wanted, afterRead: l.afterRead})
		l.wanted, l.afterRead = nil, nil
	}
	switch {
	case l.scanning || l.coldDue || l.coldFull:
	case s.decisions.needsScan():
		l.startScan(&s.decisions.comparison.sweep)
	case s.pipeline.needsScan():
		l.startScan(&s.pipeline.sweep)
	case l.preload && s.state == messages.ShardActive && s.residents.Size() < l.budget()*7/8:
		l.start(&storeRead{scan: true, after: l.after})
	}
}

func (l *loader) startScan(w *sweep) {
	l.start(&storeRead{scan: true, sweep: w, after: w.after, run: w.run})
}

func (l *loader) start(read *storeRead) {
	s := l.shard
	read.ended = make(chan struct{})
	l.reads, l.scanning = append(l.reads, read), l.scanning || read.scan
	t, epoch, limit := s.term, s.epoch, int(min(scanBytes, l.budget()/16))
	s.background.Go(func() {
		var err error
		if !read.scan {
			read.started.Store(true)
			read.values, err = s.host.store.Get(s.host.ctx, s.id, epoch, read.ids)
			s.send(customersLoaded{term: t, read: read, err: err})
			return
		}
		s.host.scans.Do(s.id, read.ended, func() {
			read.started.Store(true)
			read.found, err = s.host.store.Scan(s.host.ctx, s.id, epoch, read.after, limit)
			s.send(customersLoaded{term: t, read: read, err: err})
			select { // handling the customers costs more than reading them
			case <-read.ended:
			case <-s.host.ctx.Done():
			}
		})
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
	l.reads = slices.DeleteFunc(l.reads, func(other *storeRead) bool { return other == read })
	l.scanning = l.scanning && !read.scan
	defer close(read.ended)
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
		l.markCold(slot)
	}
	return true
}

// markCold has a customer evicted as soon as possible, unless it is used or memory is plentiful.
func (l *loader) markCold(slot uint32) {
	l.shard.residents.At(slot).Unset(residents.Used)
	if l.evicted {
		l.clock.AddCold(slot)
		l.coldDue = true
	}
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

// share returns the shard's part of the host's budget, in bytes.
func (l *loader) share() int64 {
	return l.shard.host.memoryBudget.Load() / max(l.shard.host.owned.Load(), 1)
}

// budget returns how many bytes of residents the shard may hold; the rest of its share is for
// holes. It leaves room for others next to the largest customer, or a sweep would never end.
func (l *loader) budget() int64 {
	return max(l.share()/16*13, minBudget, 4*l.shard.residents.Largest())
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

// overBudget reports whether eviction has fallen behind. Then folding waits for checkpoints.
func (l *loader) overBudget() bool {
	budget := l.budget()
	return l.shard.residents.Size() > budget+min(budget/4, 1<<20)
}

// dropsWork reports whether customers are evicted although they wait for scores or a decision. A
// sweep has to find them again.
func (l *loader) dropsWork() bool { return l.clock.Backlog() && l.overBudget() }

// needsCheckpoint reports whether so many customers are changed, and so cannot be evicted, that
// they displace the ones in use or hold up a scan.
func (l *loader) needsCheckpoint() bool {
	r, changed := l.shard.residents, len(l.shard.checkpoints.changed)
	return changed > 0 && (l.coldFull || l.overBudget() || 2*changed >= r.Len() && r.Size() > l.budget()/16*15)
}

// onCheckpoint is called when a checkpoint has ended.
func (l *loader) onCheckpoint() {
	for _, read := range l.reads {
		read.outdated = read.started.Load()
	}
	l.clock.Wake()
	l.coldDue, l.coldFull = l.evicted, false
}

// evict passivates customers until the residents fit the budget. Nothing is evicted while a record
// or stored transitions wait for their customers, because some of them are already resident.
func (l *loader) evict() {
	s, r, budget := l.shard, l.shard.residents, l.budget()
	// Imported customers do not change again soon, so they need no spare bytes.
	if r.Allocated() > max(l.share(), budget) || s.decisions.imports.Large {
		r.CompactTight()
	}
	if !l.coldDue && r.Size() <= budget || s.inbox.checked || s.decisions.stored.busy || s.decisions.stored.loaded ||
		slices.ContainsFunc(l.reads, func(read *storeRead) bool { return read.outdated }) {
		return
	}
	if l.coldDue {
		l.coldDue, l.coldFull = false, l.clock.EvictCold(r, l.evictCustomer) > budget/8
	}
	scoringSweep := s.pipeline.sweep.running && s.pipeline.bulk.Len()+s.pipeline.bulk.jobs > 0
	if (scoringSweep || s.checkpoints.inProgress || l.needsCheckpoint()) && !l.overBudget() {
		return // afterwards there are more customers to choose from
	}
	if l.clock.Evict(r, budget, l.evictCustomer) && !l.resuming {
		l.resuming = true
		s.send(resumeEvicting{inTerm{s.term}})
	}
	r.Compact()
}

// evictCustomer passivates a customer that is not pinned, unless it waits for scores or a decision.
func (l *loader) evictCustomer(slot uint32) bool {
	s, r := l.shard, l.shard.residents
	c := r.At(slot)
	if c.Has(residents.Unscored) && !l.dropsWork() || !s.decisions.prepareEviction(slot) {
		return false
	}
	if c.Has(residents.Unscored) {
		s.pipeline.sweep.missed = true
	}
	id := bytesString(c.ID())
	s.sales.OnEvicted(residents.Hash(id), c.Record())
	delete(s.inbox.absent, id)
	r.Evict(slot)
	l.moves++
	r.Complete, l.evicted, l.preload = false, true, false
	return true
}
