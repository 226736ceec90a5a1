package actors

import (
	"context"
	"errors"
	"math"
	"math/rand/v2"
	"time"

	"footfall/actors/fold"
	"footfall/actors/limiter"
	"footfall/actors/residents"
	"footfall/actors/telemetry"
	"footfall/messages"
	"footfall/messages/footfallv1"
	"footfall/messages/health"
	"footfall/store"
)

// A shard goes through one term of ownership after the other:
//
//	        acquire            acquired           own epoch read back
//	idle ─────────► acquiring ─────────► recovering ─────────► active
//	 ▲                  │                    │                   │ drain
//	 │                  │ any error          │                   ▼
//	 │                  └──────► failed ◄────┴────────────── draining
//	 └──────────────────────────────────────── released ─────────┘
//
// In a cluster the reconciler is notified of a failure and decides how to recover. On a standalone
// node the shard restarts by itself after retryBackoff, unless the failure is permanent.

// term is one term of ownership. The results of background work name the term that started it, and
// are dropped if it has ended.
type term struct {
	began time.Time
	// takeoverTime is the time from began until the shard became active, 0 until then.
	takeoverTime time.Duration
	// running is set once the shard is acquired and folds events.
	running bool
	// token distinguishes the term's epoch record from a record with the same epoch that was
	// written before the store was lost.
	token uint64
	// cancel ends the acquisition.
	cancel context.CancelFunc
	// tickRetryAt is when to retry a tick that the log has refused.
	tickRetryAt time.Time
	// owned is the context of the functions of [Host.WhileOwned]. stopWork cancels it, and working
	// counts the functions that have not returned.
	owned    context.Context //nolint:containedctx // it ends with the term
	stopWork context.CancelFunc
	working  int
	// resyncSaved is closed once a checkpoint has the active shard's resynchronisation, if any.
	resyncSaved chan struct{}
}

// retryBackoff is the time before a shard retries a failed operation, and before a failed shard of
// a standalone node restarts.
const retryBackoff = 2 * time.Second

// Acquire acquires and recovers a shard that does not run here. notify is called with every state
// transition until the next command. It runs in the goroutine of the shard and must not block.
func (h *Host) Acquire(shard int, notify func(messages.ShardChange)) {
	h.shards[shard].send(acquireShard{notify: notify})
}

// Drain stops reading a shard, writes its last checkpoint and releases it, whatever its state.
// epoch is the epoch under which this node owns the shard, or 0 if that is unknown. notify replaces
// the callback of Acquire. It is called with ShardIdle, or with ShardFailed if the store may still
// list this node as the owner.
func (h *Host) Drain(shard int, epoch uint64, notify func(messages.ShardChange)) {
	h.shards[shard].send(releaseShard{epoch: epoch, notify: notify})
}

// Drop stops a shard that another node now owns. It writes nothing and notifies nobody.
func (h *Host) Drop(shard int) {
	h.shards[shard].send(dropShard{})
}

// WhileOwned registers work that lasts as long as the ownership of a shard: it starts when a shard
// becomes active, and ends, through ctx, before the shard is released. It must be called before any
// shard is acquired.
func (h *Host) WhileOwned(work func(ctx context.Context, shard int, epoch uint64)) {
	h.ownedWork = append(h.ownedWork, work)
}

func (s *shard) acquire(notify func(messages.ShardChange)) {
	if s.state != messages.ShardIdle && s.state != messages.ShardFailed {
		return
	}
	s.notify = notify
	s.startTerm()
}

// startTerm starts a term. In the background, it acquires the shard, loads its checkpoint and opens
// its log.
func (s *shard) startTerm() {
	t := &term{began: s.host.cfg.Now()}
	ctx, cancel := context.WithCancel(s.host.ctx)
	t.cancel = cancel
	s.term, s.state, s.err = t, messages.ShardAcquiring, nil
	s.host.owned.Add(1)
	s.background.Go(func() {
		a, err := s.acquireFromStore(ctx)
		s.send(acquired{term: t, acquisition: a, err: err})
		if err != nil {
			return
		}
		// The shard is active once it reads this record back.
		begin := &footfallv1.EpochBegin{Epoch: a.epoch, Token: a.token}
		if a.meta.GetRules() == nil {
			begin.Rules, begin.Clock = fold.DefaultRules(s.host.cfg.Location), s.host.cfg.Clock
		}
		if err := s.appendControl(ctx, &footfallv1.Control{Node: s.host.cfg.Node, Kind: &footfallv1.Control_Epoch{Epoch: begin}}); err != nil && ctx.Err() == nil {
			s.send(logFailed{inTerm{t}, err})
		}
	})
}

// acquisition is the data with which a term starts.
type acquisition struct {
	epoch, token uint64
	meta         *footfallv1.CheckpointMeta // nil before the first checkpoint
	transitions  []messages.TransitionRow   // the first ones after it
	delivered    uint64                     // the last transition delivered to any destination
	settled      *footfallv1.CheckpointMeta // see settledValue
	reader       store.Reader
}

func (s *shard) acquireFromStore(ctx context.Context) (a acquisition, err error) {
	if a.epoch, err = s.host.store.Acquire(ctx, s.id, s.host.cfg.Node); err != nil {
		return a, err
	}
	if a.meta, err = s.host.store.Load(ctx, s.id, a.epoch); err != nil {
		return a, err
	}
	if a.transitions, err = s.host.store.Transitions(ctx, s.id, a.epoch, a.meta.GetTransitions(), maxStoredRows); err != nil {
		return a, err
	}
	if a.settled, err = loadSettled(ctx, s.host.store, s.id, a.epoch); err != nil {
		return a, err
	}
	deliveries, err := s.host.store.Deliveries(ctx, s.id, a.epoch)
	if err != nil {
		return a, err
	}
	for _, row := range deliveries {
		var d footfallv1.Delivery
		if err := d.UnmarshalVT(row.Body); err == nil && !a.meta.GetResync().GetRestoring() { // a damaged one is replaced when the destination begins
			a.delivered = max(a.delivered, d.GetThrough())
		}
	}
	a.token = 1 + rand.Uint64N(math.MaxUint64)
	a.reader, err = s.openReader(ctx, messages.LogPosition{Next: a.meta.GetNextOffset(), Sum: a.meta.GetSum()})
	return a, err
}

// appendControl writes a control record to the shard's log. Any goroutine may call it.
func (s *shard) appendControl(ctx context.Context, c *footfallv1.Control) error {
	record, err := s.host.controlRecord(c)
	if err != nil {
		return err
	}
	return s.host.log.Append(ctx, s.id, []messages.Record{record})
}

func (h *Host) controlRecord(c *footfallv1.Control) (messages.Record, error) {
	body, err := c.MarshalVT()
	return messages.Record{Type: messages.ControlRecord, FromNode: true, Time: h.cfg.Now().UnixMilli(), Body: body}, err
}

// onAcquired sets the shard up for a new term, or cleans up if the term has ended meanwhile.
func (s *shard) onAcquired(t *term, a acquisition, err error) {
	if t != s.term || s.state != messages.ShardAcquiring {
		if a.reader != nil {
			_ = a.reader.Close() // read-only
		}
		if t == s.term && s.state == messages.ShardDraining { // drained meanwhile
			s.undoAcquisition(a.epoch, err)
		}
		return
	}
	s.epoch = a.epoch
	s.logger = s.host.cfg.Logger.With("shard", s.id, "epoch", a.epoch)
	if err != nil {
		s.fail(err)
		return
	}
	t.token = a.token
	s.lastTick.reset() // a tick that could not be appended is due again
	s.fold = fold.New(s.id, s.host.cfg.foldConfig(), s.host.calendar)
	s.counter.start(s.fold)
	s.fold.Poison = s.poison
	if s.host.cfg.KeepOutcomes {
		s.fold.Outcomes = &fold.Outcomes{}
	}
	s.observer, s.work = s.host.cfg.Metrics.newObserver(t.began), telemetry.Work{}
	if s.host.cfg.Metrics != nil {
		s.fold.Observer = s.observer
	}
	s.residents = residents.New()
	s.checkpoints.reset()
	s.pipeline.reset(s)
	s.relays.reset()
	s.loader.reset()
	s.decisions.reset(s)
	if a.meta != nil {
		if err := s.restore(a.meta); err != nil {
			_ = a.reader.Close() // read-only
			s.fail(err)
			return
		}
	}
	s.decisions.restoreSettled(a.settled)
	s.decisions.setAudiences(s.host.audiences.Set())
	s.decisions.continueAfter(a.transitions, a.delivered)
	s.counter.start(s.fold)
	s.checkpoints.schedule = limiter.NewSchedule(s.host.cfg.Now(), s.host.cfg.CheckpointInterval, s.id, s.host.cfg.Shards, s.fold.Processed()+s.decisions.lastApplied)
	s.state, t.running = messages.ShardRecovering, true
	s.notifyState()
	s.inbox.start(s, a.reader)
	s.loader.preload = !s.residents.Complete
}

// restore continues from a checkpoint.
func (s *shard) restore(m *footfallv1.CheckpointMeta) error {
	if err := s.fold.Restore(m); err != nil {
		return err
	}
	s.checkpoints.restore(m)
	s.residents.Customers = m.GetCustomers()
	s.residents.Complete = false
	s.relays.restore(m.GetPending())
	if s.fold.Ticked {
		s.lastTick.advance(s.fold.LastTick)
	}
	s.pipeline.restore(m)
	s.decisions.restore(m)
	return nil
}

// activate is called when the shard reads its own epoch record, which means that it has folded
// everything that was in the log when the term began.
func (s *shard) activate() {
	s.decisions.checkStore()
	s.state = messages.ShardActive
	s.term.takeoverTime = s.host.cfg.Now().Sub(s.term.began)
	s.notifyState()
	if m := s.host.cfg.Metrics; m != nil {
		m.handoff.Observe(s.term.takeoverTime.Seconds())
	}
	s.startOwnedWork()
	s.pipeline.followHost()
	s.decisions.beginResync()
}

func (s *shard) startOwnedWork() {
	t, epoch := s.term, s.epoch
	ctx, cancel := context.WithCancel(s.host.ctx)
	t.owned, t.stopWork, t.working = ctx, cancel, len(s.host.ownedWork)
	s.background.Go(func() { s.watchFence(ctx, t, epoch) })
	for _, work := range s.host.ownedWork {
		s.background.Go(func() {
			work(ctx, s.id, epoch)
			<-ctx.Done()
			s.send(ownedWorkEnded{inTerm{t}})
		})
	}
}

// report records the result of background work, while the shard is active.
func (s *shard) report(what string, err error) {
	if s.term != nil && s.term.owned != nil {
		s.host.cfg.Health.Report(s.term.owned, health.Shards, what, err)
	}
}

func (s *shard) notifyState() {
	if s.notify != nil {
		s.notify(messages.ShardChange{State: s.state, Epoch: s.epoch, Err: s.err})
	}
}

// drain gives the shard up. A running shard stops reading and is released with its last checkpoint
// (see writeIfDue); the rest of the log is left to the next owner. unsure means that the store may
// list this node as the owner under an unknown epoch.
func (s *shard) drain(epoch uint64, unsure bool) {
	switch s.state {
	case messages.ShardDraining:
	case messages.ShardAcquiring:
		s.state = messages.ShardDraining
		s.term.cancel() // the acquired message still arrives
	case messages.ShardRecovering, messages.ShardActive:
		s.state = messages.ShardDraining
		s.inbox.stopReading()
		if s.term.stopWork != nil {
			s.term.stopWork()
		}
	case messages.ShardIdle, messages.ShardFailed:
		s.state, s.term = messages.ShardDraining, &term{}
		s.host.owned.Add(1)
		switch {
		case epoch > 0:
			s.epoch = epoch
			s.releaseInBackground(func(ctx context.Context) error { return s.host.store.Release(ctx, s.id, epoch) })
		case unsure:
			s.releaseInBackground(s.reacquireAndRelease)
		default:
			s.becomeIdle(nil)
		}
	}
}

// drop ends the term without a checkpoint and without notifying anyone.
func (s *shard) drop() {
	s.notify = nil
	if s.state != messages.ShardIdle {
		s.becomeIdle(nil)
	}
}

// undoAcquisition ends a term that was drained before it had acquired the shard.
func (s *shard) undoAcquisition(epoch uint64, err error) {
	var held *messages.HeldError
	switch {
	case epoch > 0:
		s.epoch = epoch
		s.releaseInBackground(func(ctx context.Context) error { return s.host.store.Release(ctx, s.id, epoch) })
	case s.notify == nil || errors.As(err, &held):
		s.becomeIdle(nil)
	default:
		s.becomeIdle(err) // the store may have granted the shard despite the error
	}
}

// reacquireAndRelease releases a shard after an acquisition whose response was lost. Acquiring it
// again yields the epoch to release, unless another node owns it.
func (s *shard) reacquireAndRelease(ctx context.Context) error {
	epoch, err := s.host.store.Acquire(ctx, s.id, s.host.cfg.Node)
	var held *messages.HeldError
	switch {
	case errors.As(err, &held):
		return nil
	case err != nil:
		return err
	}
	return s.host.store.Release(ctx, s.id, epoch)
}

// releaseInBackground releases a shard that has nothing to checkpoint.
func (s *shard) releaseInBackground(do func(context.Context) error) {
	t := s.term
	s.background.Go(func() {
		err := do(s.host.ctx)
		s.send(released{inTerm{t}, err})
	})
}

// becomeIdle ends a term. After an error the store may still list this node as the owner.
func (s *shard) becomeIdle(err error) {
	s.state, s.err = messages.ShardIdle, err
	s.endTerm()
	change := messages.ShardChange{State: messages.ShardIdle, Epoch: s.epoch}
	if err != nil {
		change.State, change.Err = messages.ShardFailed, err
	}
	if s.notify != nil {
		s.notify(change)
	}
	s.answerReleasing(err)
}

// fail ends a term because of an error.
func (s *shard) fail(err error) {
	var (
		held  *messages.HeldError
		stale *messages.StaleEpochError
	)
	switch {
	case s.notify != nil && errors.As(err, &held): // normal during a hand-over
		s.logger.Debug("another node has the shard", "reason", err)
	case s.notify != nil && errors.As(err, &stale):
		s.logger.Info("another node has the shard", "reason", err)
	default:
		s.logger.Error("shard failed", "error", err)
	}
	s.state, s.err = messages.ShardFailed, err
	s.retryAt = time.Time{}
	if s.notify == nil && !messages.IsPermanent(err) && !errors.As(err, &stale) {
		s.retryAt = s.host.cfg.Now().Add(retryBackoff)
	}
	s.endTerm()
	s.notifyState()
	s.answerReleasing(err)
}

// endTerm cancels the background work, fails all waiting callers and drops the customers.
func (s *shard) endTerm() {
	if t := s.term; t != nil {
		s.term = nil
		s.host.owned.Add(-1)
		for _, cancel := range []context.CancelFunc{t.cancel, t.stopWork} {
			if cancel != nil {
				cancel()
			}
		}
	}
	if s.observer != nil {
		s.observer.Close(s.host.cfg.Now())
		s.observer = nil
	}
	s.counter.update(s)
	s.inbox.reset()
	err := s.notActiveError()
	s.loader.fail()
	s.waiters.fail(err)
	s.checkpoints.fail(err)
	s.host.limiter.Release(s.checkpoints.permit)
	s.checkpoints.reset()
	s.pipeline.reset(s)
	s.decisions.reset(s)
	s.relays.reset()
	customers := s.residents.Customers
	s.residents = residents.New()
	s.residents.Customers = customers // for the status of a failed shard
}

func (s *shard) answerReleasing(err error) {
	for _, reply := range s.releasing {
		reply <- err
	}
	s.releasing = nil
}
