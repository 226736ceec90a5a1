package actors

import (
	"fmt"
	"log/slog"
	"runtime/debug"
	"sync"
	"sync/atomic"
	"time"
	"unsafe"

	"github.com/asynkron/protoactor-go/actor"

	"footfall/actors/fold"
	"footfall/actors/pages"
	"footfall/actors/residents"
	"footfall/actors/resync"
	"footfall/actors/sales"
	"footfall/actors/standby"
	"footfall/actors/telemetry"
	"footfall/messages"
)

// shard is the actor that hosts the customers of one shard. They share its mailbox, so that {log
// position, customers} is a consistent cut between any two messages and a checkpoint needs no
// pause.
//
//	inbox ─► fold ─► residents ─► checkpoints
//	                     │
//	                     ├─► pipeline (features, scores)      observer (telemetry)
//	                     └─► decisions (audiences)
//
// ownership.go describes its states, protocol.go its messages. Invariants:
//
//  1. Every checkpoint names the epoch under which the shard was acquired.
//  2. A checkpoint holds exactly the customers that have changed since the previous one, as of its
//     log position.
//  3. Records are folded in the order of their offsets; the fold refuses any other.
//  4. The mailbox is bounded at its sources: the reader has two batches, the scorer four requests,
//     callers maxQueries.
//  5. A score replaces only an older score of its model.
//  6. No customer is evicted while a read of the store is in flight that began before the last
//     checkpoint ended, so a loaded customer is never older than an evicted one.
//  7. Only customers that are scored and in the last checkpoint are evicted.
//  8. Memberships change only by transitions that are in the store: see decisions.
//  9. The mailbox never blocks: log, store and scorer answer by message. The one exception is a
//     page of old orders that is not resident: see [pages.Reader].
type shard struct {
	id     int
	host   *Host
	pid    *actor.PID
	logger *slog.Logger

	// stateMu is held while a message is handled, and while a query reads between two messages. It
	// guards the fields down to counter.
	stateMu sync.Mutex

	state messages.ShardState
	err   error // why the shard failed
	epoch uint64
	term  *term // nil while nothing runs
	// notify reports changes of state. It is nil on a standalone node, whose shards restart by
	// themselves after a failure.
	notify  func(messages.ShardChange)
	retryAt time.Time
	// inactiveSince is Status.InactiveSince.
	inactiveSince time.Time
	// releasing are callers that wait until the shard is released.
	releasing []chan<- error
	// poison has the positions of events at which the fold panicked. It outlives the term.
	poison map[messages.Position]string
	// witness outlives the term, too, so that the next one notices lost transitions.
	witness resync.Witness
	// imported is Status.Imported.
	imported uint64

	fold        *fold.Fold
	residents   *residents.Table
	inbox       inbox
	loader      loader
	checkpoints checkpointer
	pipeline    pipeline
	decisions   decisions
	relays      relayQueue
	foldPages   shardPages // of the customer that is being folded
	readPages   shardPages // of the customer that is being evaluated
	scratch     []byte     // buffer for the records of new customers
	sink        uint64     // keeps the compiler from optimising computeFeatures away
	waiters     waiters
	observer    *telemetry.Observer
	work        telemetry.Work
	counter     processCounter

	standby standby.Slot
	// deadLetters receives a value after a checkpoint with dead letters.
	deadLetters chan struct{}
	// committed receives a value after a commit of transitions. sizes has the current sizes of the
	// audiences.
	committed chan struct{}
	sizes     atomic.Pointer[audienceSizes]
	// background tracks the goroutines of the current and previous terms.
	background sync.WaitGroup
	mailed     atomic.Int64 // messages in the mailbox
	queries    atomic.Int64
	walks      atomic.Int64
	sales      *sales.Cache
	lastTick   atomicDay

	// settled is set while the shard has no work that waits for a deadline or a retry.
	settled atomic.Bool
	// refusal is the error for appends while the shard has failed permanently, else nil.
	refusal  atomic.Pointer[NotActiveError]
	statusMu sync.Mutex // guards status
	status   Status
}

func (s *shard) advance() {
	for _, step := range [...]func(){s.decisions.applyStored, s.foldQueued, s.decisions.step, s.loader.evict, s.pipeline.submit, s.relays.send, s.loader.startRead, s.checkpoints.writeIfDue} {
		if !s.running() {
			return
		}
		step()
	}
}

// recoverPanic fails the shard after a panic, because its memory may be inconsistent. The shard
// restarts from its checkpoint, and an event that caused the panic then becomes a dead letter.
func (s *shard) recoverPanic() {
	p := recover()
	if p == nil {
		return
	}
	if failed, ok := p.(pages.Error); ok { // no fault of the event
		s.fail(failed.Err)
		s.publishStatus()
		return
	}
	s.logger.Error("shard panicked", "panic", p, "stack", string(debug.Stack()))
	if s.inbox.folding {
		s.fold.MarkPoison(p)
	}
	s.fail(fmt.Errorf("panic: %v", p))
	s.publishStatus()
}

const (
	// maintainInterval is how often shards check the clock. Settled ones do so once per idleTimeout.
	maintainInterval = 100 * time.Millisecond
	// idleTimeout is the time without events after which a shard compacts its memory fully.
	idleTimeout = time.Second
)

// maintain does the periodic work: it restarts a failed shard, ends the day, compacts memory and
// updates the telemetry.
func (s *shard) maintain(now time.Time) {
	switch s.state {
	case messages.ShardFailed:
		if !s.retryAt.IsZero() && !now.Before(s.retryAt) {
			s.startTerm()
		}
		return
	case messages.ShardActive:
		s.endDayByWallClock(now)
		if events := s.fold.Processed(); events != s.inbox.lastCount {
			s.inbox.lastCount, s.inbox.lastProgress = events, now
			if !s.decisions.imports.Large { // else loader.evict compacts
				s.residents.CompactSteady()
			}
		} else if now.Sub(s.inbox.lastProgress) > idleTimeout && !s.decisions.comparison.running {
			s.residents.CompactIdle()
		}
	default:
	}
	if s.observer != nil {
		s.stepObserver(now)
	}
}

// publishStatus updates the status that other goroutines read.
func (s *shard) publishStatus() {
	s.counter.update(s)
	st := Status{
		Shard: s.id, State: s.state, Epoch: s.epoch, Err: s.err, counted: s.counter.total,
		LastCheckpoint: s.checkpoints.last, Checkpointed: s.checkpoints.saved,
	}
	if t := s.term; t != nil {
		st.TakeoverTime = t.takeoverTime
	}
	switch s.state {
	case messages.ShardIdle, messages.ShardActive, messages.ShardDraining:
		s.inactiveSince = time.Time{}
	case messages.ShardAcquiring, messages.ShardRecovering, messages.ShardFailed:
		if s.inactiveSince.IsZero() {
			s.inactiveSince = s.host.cfg.Now()
		}
	}
	st.InactiveSince, st.Imported = s.inactiveSince, s.imported
	var refusal *NotActiveError
	if s.state == messages.ShardFailed && messages.IsPermanent(s.err) {
		refusal = &NotActiveError{Shard: s.id, State: s.state, Err: s.err}
	}
	s.refusal.Store(refusal)
	s.settled.Store(s.state == messages.ShardIdle ||
		s.state == messages.ShardActive && len(s.inbox.queue)+len(s.relays.pending) == 0 && s.pipeline.idle() && s.decisions.idle())
	if f := s.fold; f != nil {
		st.Next, st.Clock, st.lastTick, st.ticked = f.Next, f.Clock, f.LastTick, f.Ticked
		st.Events, st.Repeated, st.Rejected, st.AfterErase = f.Events, f.Repeated, f.Rejected, f.AfterErase
		st.Newest = f.Newest
		st.Customers, st.Resident, st.ResidentBytes = s.residents.Customers, uint64(s.residents.Len()), s.residents.Allocated()
		st.Early, st.PendingRelays = uint64(f.EarlyEvents()), uint64(len(s.relays.pending))
		st.Undecided, st.OldestUndecided, st.DueLag = uint64(s.decisions.queueLen()), s.decisions.oldestAge(), time.Duration(s.decisions.due.lag)*time.Millisecond
		st.Unscored, st.Sweeping = uint64(s.pipeline.queueLen()), s.pipeline.sweep.running || s.pipeline.sweepDue
	}
	if s.observer != nil {
		st.work, st.Rates, st.histogram = s.work, s.observer.Rates(), s.observer.Histogram()
	}
	if s.state == messages.ShardActive {
		st.rules = s.fold.EventRules()
		if st.rules != s.status.rules { // only this goroutine writes the status
			s.host.rules.Store(st.rules)
		}
	}
	s.statusMu.Lock()
	s.status = st
	s.statusMu.Unlock()
	s.waiters.resolveActive(s)
}

// loadStatus returns the status as of the last message. Any goroutine may call it.
func (s *shard) loadStatus() Status {
	s.statusMu.Lock()
	defer s.statusMu.Unlock()
	return s.status
}

func (s *shard) notActiveError() error {
	return &NotActiveError{Shard: s.id, State: s.state, Err: s.err}
}

// bytesString returns b as a string without copying it. The string must not outlive b.
func bytesString(b []byte) string { return unsafe.String(unsafe.SliceData(b), len(b)) }

// termMillis returns the milliseconds from the start of the term until a time.
func (s *shard) termMillis(at time.Time) uint32 { return uint32(at.Sub(s.term.began).Milliseconds()) }

// running reports whether the shard is acquired and has not failed or been released since.
func (s *shard) running() bool { return s.term != nil && s.term.running }

// folding reports whether the shard reads and folds its log.
func (s *shard) folding() bool {
	return s.state == messages.ShardRecovering || s.state == messages.ShardActive
}
