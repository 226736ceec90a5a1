package actors

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/asynkron/protoactor-go/actor"
	"golang.org/x/sync/semaphore"

	"footfall/actors/appender"
	"footfall/actors/audiences"
	"footfall/actors/committer"
	"footfall/actors/dispatch"
	"footfall/actors/fold"
	"footfall/actors/limiter"
	"footfall/actors/logscan"
	"footfall/actors/pacer"
	"footfall/actors/residents"
	"footfall/actors/resync"
	"footfall/actors/sales"
	"footfall/actors/telemetry"
	"footfall/behavior"
	"footfall/messages"
	"footfall/messages/footfallv1"
	"footfall/store"
)

// Store is the part of the checkpoint store that shards use.
type Store interface {
	logscan.Store
	store.CheckpointWriter
	store.TransitionStore
}

// Scorer runs models over rows of features. It must not block: if its queue is full, it returns
// false and the shard offers the rows again later.
type Scorer interface {
	Score(r *messages.ScoreRequest) bool
}

// Host runs the shards of a process. In a cluster the reconciler acquires, drains and drops shards
// one by one; a standalone node acquires all of them with Start. A Host is safe for concurrent use.
type Host struct {
	cfg       Config
	log       store.Log
	appender  *appender.Appender
	store     Store
	resync    resync.Config
	scorer    Scorer // nil: nothing is scored
	calendar  *behavior.Calendar
	system    *actor.ActorSystem
	limiter   *limiter.Limiter
	scans     limiter.Scans
	traces    telemetry.PendingTraces
	ownedWork []func(ctx context.Context, shard int, epoch uint64)
	hasLease  func(shard int) bool // nil on a standalone node
	// rules are the last rules that an active shard of this node has folded; nil without one.
	rules atomic.Pointer[messages.Rules]

	// rounds paces the scoring of all shards. bulkRows bounds the rows of imports and sweeps at the
	// scorer.
	rounds   *pacer.Pacer
	bulkRows *semaphore.Weighted
	overload pacer.Overload
	// scoredAt is when a shard last received scores, in Unix milliseconds.
	scoredAt atomic.Int64
	// fits counts the calls of BeginFit that have not ended.
	fits atomic.Int32
	// serving has the model versions that serve; nil until the scorer has reported them.
	serving atomic.Pointer[fold.ServingVersions]

	// audiences has the audience rules and the catalogue.
	audiences audiences.Binder
	// committers has one committer per database.
	committers []committer.Committer
	// promptDecisions counts the customers that were decided without delay since the last
	// maintenance.
	promptDecisions atomic.Int64

	// memoryBudget is divided among the shards that have a term, which owned counts.
	memoryBudget, owned atomic.Int64

	shards  []*shard
	scanner *logscan.Scanner

	// ctx is the context of all background calls to log and store. It is cancelled when Stop
	// returns or times out.
	ctx    context.Context //nolint:containedctx // it ends with the host
	cancel context.CancelFunc

	stopMaintenance context.CancelFunc
	stopOnce        sync.Once
	stopErr         error
	maintenance     sync.WaitGroup
}

// NewHost creates the shards of a node, all idle. If scorer is nil, nothing is scored.
func NewHost(cfg Config, log store.Log, store Store, scorer Scorer) (*Host, error) {
	if err := cfg.validate(); err != nil {
		return nil, fmt.Errorf("actors: %w", err)
	}
	cfg = cfg.withDefaults()
	calendar := behavior.NewCalendar(cfg.Location)
	h := &Host{
		cfg: cfg, log: log, store: store, scorer: scorer, calendar: calendar,
		limiter: limiter.New(cfg.Databases), scanner: logscan.New(cfg.foldConfig(), log, store, cfg.Logger),
		scans:      limiter.NewScans(cfg.Databases),
		committers: make([]committer.Committer, max(cfg.Databases, 1)),
		rounds:     pacer.New(scoringPeriod, cfg.Now), bulkRows: semaphore.NewWeighted(int64(2 * ScoreRows * runtime.GOMAXPROCS(0))),
	}
	h.memoryBudget.Store(cfg.MemoryBudget)
	h.overload.Logger, h.overload.Saturated = cfg.Logger, cfg.saturated
	h.appender = appender.New(h.appendRecords, cfg.Now)
	h.audiences.Publish = h.sendAudiences
	for i := range h.committers {
		h.committers[i].Write, h.committers[i].Now = h.writeTransitions, cfg.Now
	}
	h.ctx, h.cancel = context.WithCancel(context.Background())
	h.system = actor.NewActorSystem(actor.WithLoggerFactory(func(*actor.ActorSystem) *slog.Logger { return cfg.Logger }))
	mailboxes := actor.WithDispatcher(dispatch.NewPool(h.ctx.Done()))
	for id := range cfg.Shards {
		s := &shard{
			id: id, host: h, logger: cfg.Logger.With("shard", id),
			poison: map[messages.Position]string{}, deadLetters: make(chan struct{}, 1), committed: make(chan struct{}, 1), residents: residents.New(), sales: sales.NewCache(), status: Status{Shard: id},
		}
		s.checkpoints.shard, s.loader.shard, s.relays.shard = s, s, s
		s.pid = h.system.Root.Spawn(actor.PropsFromProducer(func() actor.Actor { return s }, mailboxes))
		h.shards = append(h.shards, s)
	}
	if cfg.Metrics != nil {
		cfg.Metrics.host.Store(h)
	}
	return h, nil
}

// StartMaintenance starts the maintenance of the shards: compaction, telemetry, the end of days.
func (h *Host) StartMaintenance() {
	ctx, cancel := context.WithCancel(context.Background())
	h.stopMaintenance = cancel
	h.maintenance.Go(func() { h.audiences.Run(ctx, h.cfg.Now) })
	h.maintenance.Go(func() {
		t := time.NewTicker(maintainInterval)
		defer t.Stop()
		idleTicks := int(max(1, min(idleTimeout, h.cfg.CheckpointInterval/10)/maintainInterval))
		for tick := 0; ; tick++ {
			select {
			case <-t.C:
				h.refreshRules()
				h.promptDecisions.Store(0)
				now := h.cfg.Now()
				h.overload.Sample(now)
				for _, s := range h.shards {
					if !s.settled.Load() || (tick+s.id)%idleTicks == 0 {
						s.send(maintain{now: now})
					}
				}
			case <-ctx.Done():
				return
			}
		}
	})
}

// Start calls StartMaintenance and acquires every shard. It returns once each one is active or has
// failed. The error names the failed shards; the others serve.
func (h *Host) Start(ctx context.Context) error {
	h.StartMaintenance()
	replies := make([]chan error, len(h.shards))
	for i, s := range h.shards {
		replies[i] = make(chan error, 1)
		s.send(acquireShard{active: replies[i]})
	}
	var failed []error
	for _, reply := range replies {
		if err := await(ctx, reply); ctx.Err() != nil {
			return fmt.Errorf("shards are not active yet: %w", ctx.Err())
		} else if err != nil {
			failed = append(failed, err)
		}
	}
	return errors.Join(failed...)
}

// Stop shuts the host down gracefully: every shard stops reading, writes its last checkpoint and is
// released. When ctx ends, Stop cancels the remaining work. It returns once all goroutines of the
// host have ended, and is idempotent.
func (h *Host) Stop(ctx context.Context) error {
	h.stopOnce.Do(func() { h.stopErr = h.stop(ctx) })
	return h.stopErr
}

func (h *Host) stop(ctx context.Context) error {
	defer h.cancel()
	defer context.AfterFunc(ctx, h.cancel)()
	if h.stopMaintenance != nil {
		h.stopMaintenance()
	}
	h.maintenance.Wait()
	replies := make([]chan error, len(h.shards))
	for i, s := range h.shards {
		replies[i] = make(chan error, 1)
		s.send(shutDown{reply: replies[i]})
	}
	var errs []error
	for i, reply := range replies {
		if err := await(ctx, reply); err != nil {
			errs = append(errs, fmt.Errorf("drain shard %d: %w", i, err))
		}
	}
	for _, s := range h.shards {
		if err := h.system.Root.StopFuture(s.pid).Wait(); err != nil {
			errs = append(errs, fmt.Errorf("stop shard %d: %w", s.id, err))
		}
		s.background.Wait()
		s.standby.Close()
	}
	for i := range h.committers {
		h.committers[i].Wait()
	}
	h.system.Shutdown()
	return errors.Join(errs...)
}

func (h *Host) shardOf(customerID string) *shard {
	return h.shards[messages.ShardOf(customerID, h.cfg.Shards)]
}

// forEachShard calls do for every shard concurrently.
func (h *Host) forEachShard(do func(*shard) error) error {
	errs := make([]error, len(h.shards))
	var wg sync.WaitGroup
	for i, s := range h.shards {
		wg.Go(func() {
			if err := do(s); err != nil {
				errs[i] = fmt.Errorf("shard %d: %w", s.id, err)
			}
		})
	}
	wg.Wait()
	return errors.Join(errs...)
}

// Ask returns the state of a customer. The error is a *NotFoundError, *BusyError, *NotActiveError,
// or the error of ctx.
func (h *Host) Ask(ctx context.Context, customerID string) (*Answer, error) {
	return h.shardOf(customerID).ask(ctx, &query{ids: []string{customerID}})
}

// AskMany returns the states of customers in the order of ids, with nil for unknown and erased
// ones.
func (h *Host) AskMany(ctx context.Context, ids []string) ([]*Answer, error) {
	indexes := map[*shard][]int{}
	for i, id := range ids {
		s := h.shardOf(id)
		indexes[s] = append(indexes[s], i)
	}
	out := make([]*Answer, len(ids))
	errs := make(chan error, len(indexes))
	for s, at := range indexes {
		go func() {
			part := make([]string, len(at))
			for i, j := range at {
				part[i] = ids[j]
			}
			found, err := s.query(ctx, &query{ids: part})
			if err == nil {
				for i, j := range at {
					out[j] = found[i]
				}
			}
			errs <- err
		}()
	}
	var first error
	for range indexes {
		if err := <-errs; err != nil && first == nil {
			first = err
		}
	}
	if first != nil {
		return nil, first
	}
	return out, nil
}

// Append writes events of one shard to its log, in order. They must have passed the validator, and
// are accepted once it returns nil.
//
// If the shard has failed permanently on this node, Append returns a *NotActiveError with the
// reason, and the sender should keep the events: an operator has to repair the shard, perhaps from
// a backup that would lack them. Other nodes and direct publishers do not know of the failure;
// their events are folded once the shard works again.
func (h *Host) Append(ctx context.Context, shard int, events []*footfallv1.Event) error {
	return h.AppendAll(ctx, messages.EncodeEvents(shard, events...))[shard]
}

// AppendAll is Append for the events of several shards, in one write to the log, which small calls
// may share: see [appender.Appender]. It returns the errors by shard, none if all are accepted.
func (h *Host) AppendAll(ctx context.Context, events []messages.EncodedEvent) (failed map[int]error) {
	for _, ev := range events {
		if refusal := h.shards[ev.Shard].refusal.Load(); refusal != nil {
			if failed == nil {
				failed = map[int]error{}
			}
			failed[ev.Shard] = refusal
		}
	}
	appendEvents := h.appender.Append
	if h.isTraced(ctx) { // its records carry its trace
		appendEvents = h.appender.AppendNow
	}
	if failed == nil {
		return appendEvents(ctx, events)
	}
	others := slices.DeleteFunc(slices.Clone(events), func(ev messages.EncodedEvent) bool { return failed[ev.Shard] != nil })
	maps.Copy(failed, appendEvents(ctx, others))
	return failed
}

// AppendRefused writes events that a node has refused to the log of a shard. They become dead
// letters once the shard has folded them.
func (h *Host) AppendRefused(ctx context.Context, shard int, events []*footfallv1.RefusedEvent) error {
	records := make([]messages.Record, len(events))
	for i, ev := range events {
		var err error
		if records[i], err = h.controlRecord(&footfallv1.Control{Node: h.cfg.Node, Kind: &footfallv1.Control_Refused{Refused: ev}}); err != nil {
			return fmt.Errorf("encode a refused event: %w", err)
		}
	}
	return h.appendToShard(ctx, shard, 0, records)
}

// appendRecords writes records to the logs of shards. events is the number of events in them, for
// tracing. errs[i] is the error of appends[i]; errs is nil if none failed.
func (h *Host) appendRecords(ctx context.Context, events int, appends []messages.ShardRecords) (errs []error) {
	if len(appends) == 0 {
		return nil
	}
	began := h.cfg.Now()
	ctx, span := h.startAppendSpan(ctx, events, appends)
	errs = h.log.AppendShards(ctx, appends)
	err := errors.Join(errs...)
	if h.cfg.Metrics != nil && err == nil {
		telemetry.ObserveWithTrace(h.cfg.Metrics.append, h.cfg.Now().Sub(began).Seconds(), telemetry.TraceID(span))
	}
	telemetry.EndSpan(span, err)
	return errs
}

// appendToShard is appendRecords for one shard.
func (h *Host) appendToShard(ctx context.Context, shard, events int, records []messages.Record) error {
	if errs := h.appendRecords(ctx, events, []messages.ShardRecords{{Shard: shard, Records: records}}); errs != nil {
		return errs[0]
	}
	return nil
}

// Checkpoint writes a checkpoint of every shard now.
func (h *Host) Checkpoint(ctx context.Context) error {
	return h.forEachShard(func(s *shard) error { return h.CheckpointShard(ctx, s.id) })
}

// CheckpointShard is Checkpoint for one shard.
func (h *Host) CheckpointShard(ctx context.Context, shard int) error {
	s, reply := h.shards[shard], make(chan error, 1)
	s.send(writeCheckpoint{reply: reply})
	return await(ctx, reply)
}

// DeadLetters returns a channel that receives a value after a checkpoint of a shard wrote dead
// letters to the store.
func (h *Host) DeadLetters(shard int) <-chan struct{} { return h.shards[shard].deadLetters }

// Status returns the status of every shard.
func (h *Host) Status() []Status {
	out := make([]Status, len(h.shards))
	for i := range h.shards {
		out[i] = h.ShardStatus(i)
	}
	return out
}

// ShardStatus returns the status of one shard.
func (h *Host) ShardStatus(shard int) Status {
	st := h.shards[shard].loadStatus()
	if st.ticked {
		st.LastTick = behavior.FormatDate(st.lastTick)
	}
	if next := h.log.Seen(shard); next > st.Next {
		st.Lag = next - st.Next
	}
	if h.cfg.ReadErr != nil && st.State != messages.ShardIdle {
		st.LogErr = h.cfg.ReadErr(shard)
	}
	st.LeaseExpired = st.State == messages.ShardActive && h.hasLease != nil && !h.hasLease(shard)
	return st
}

// SetLeaseCheck sets the function that reports whether this member of a cluster may answer for a
// shard. It must be called before any shard is acquired.
func (h *Host) SetLeaseCheck(leased func(shard int) bool) { h.hasLease = leased }
