package actors

import (
	"context"
	"fmt"
	"runtime"
	"time"

	"github.com/asynkron/protoactor-go/actor"

	"footfall/actors/audiences"
	"footfall/actors/fold"
	"footfall/actors/limiter"
	"footfall/behavior"
	"footfall/messages"
	"footfall/messages/footfallv1"
)

// This file is the protocol of the shard actor: every message that it accepts, and the switch that
// dispatches them. Commands come from the methods of [Host]. Results come from work that the shard
// itself has started, because it never waits for the log, the store or the scorer.
//
// Reply channels have room for the reply, so that the shard never blocks on a caller that has gone.

// Commands that change the ownership of the shard. See ownership.go.
type (
	// acquireShard starts a term of ownership, unless one is running.
	acquireShard struct {
		command
		// notify, if set, is called with every change of state.
		notify func(messages.ShardChange)
		// active, if set, is answered once the shard is active or has failed.
		active chan<- error
	}
	// releaseShard writes the last checkpoint and releases the shard. See [Host.Drain].
	releaseShard struct {
		command
		epoch  uint64
		notify func(messages.ShardChange)
	}
	// dropShard ends the term without writing anything, because another node owns the shard.
	dropShard struct{ command }
	// shutDown is releaseShard for a node that stops. It is answered once the shard is released.
	shutDown struct {
		command
		reply chan<- error
	}
)

// Commands that change the behaviour of a running shard.
type (
	// maintain is sent periodically: see maintainInterval.
	maintain struct {
		command
		now time.Time
	}
	// setAudiences replaces the rules of the audiences.
	setAudiences struct {
		command
		set *audiences.Set
	}
	// servingReported says that the host knows which model versions serve.
	servingReported struct{ command }
	// writeCheckpoint is answered once the next checkpoint is written.
	writeCheckpoint struct {
		command
		reply chan<- error
	}
	// pinCheckpoint writes a checkpoint and then holds back further ones until unpinCheckpoint.
	pinCheckpoint struct {
		command
		reply chan<- pinnedCheckpoint
	}
	// unpinCheckpoint allows checkpoints again.
	unpinCheckpoint struct{ inTerm }
	// noteRejected reports an event that was rejected before it reached the log.
	noteRejected struct {
		command
		rejection rejection
	}
)

// Commands that read.
type (
	// queryCustomers copies the state of customers. It is only sent if the caller could not read
	// between two messages; see query.go.
	queryCustomers struct {
		command
		query *query
	}
	// startWalk starts to visit all resident customers, and continueWalk visits the next ones.
	startWalk struct {
		command
		walk *walk
	}
	continueWalk struct {
		command
		walk *walk
	}
	// getRules asks for the current rules of the log.
	getRules struct {
		command
		reply chan<- response[*footfallv1.LogRules]
	}
	// getToday asks for the current day of the log.
	getToday struct {
		command
		reply chan<- response[shardDay]
	}
	// getHeavyHitters asks for the customers with the most events.
	getHeavyHitters struct {
		command
		limit int
		reply chan<- response[HeavyHitters]
	}
)

// Commands that wait for the fold. See waiters.go and results.go.
type (
	// awaitEvent is answered once an event is applied or rejected, unless cancelAwaitEvent follows.
	awaitEvent struct {
		command
		waiter *eventWaiter
	}
	cancelAwaitEvent struct {
		command
		waiter *eventWaiter
	}
	// awaitRecords registers waiters for the results of records. The sender appends the records
	// after the reply. cancelAwaitRecords removes the waiters.
	awaitRecords struct {
		command
		waiters []*recordWaiter
		reply   chan<- error
	}
	cancelAwaitRecords struct {
		command
		waiters []*recordWaiter
	}
	// awaitRelay is answered with the result of a relay.
	awaitRelay struct {
		command
		key   relayKey
		reply chan<- response[fold.Result]
	}
	// awaitIdle is answered once the shard has caught up with its log.
	awaitIdle struct {
		command
		waiter idleWaiter
	}
)

// Commands for benchmarks. See benchmark.go.
type (
	// feedEvents folds events that are in no log.
	feedEvents struct {
		command
		events []FeedEvent
		done   chan<- []FeedEvent
	}
	// visitResidents calls visit with every resident customer.
	visitResidents struct {
		command
		visit func(id []byte, rec behavior.Record)
		reply chan<- error
	}
)

// Results that are dropped if their term has ended.
type (
	// batchRead delivers the next records of the log.
	batchRead struct {
		inTerm
		batch *messages.RecordBatch
	}
	// resumeFolding and resumeDeciding are sent by the shard to itself at the end of a time slice,
	// so that the messages before them are handled first.
	resumeFolding  struct{ inTerm }
	resumeDeciding struct{ inTerm }
	// roundStarted reports that the shards of the node submit their customers to the scorer.
	roundStarted struct{ inTerm }
	// resumeEvicting does the same for the eviction of many customers.
	resumeEvicting struct{ inTerm }
	// checkpointPermitted reports that the limiter has granted a permit.
	checkpointPermitted struct {
		inTerm
		permit *limiter.Permit
	}
	// checkpointWritten reports that the store has written or refused a checkpoint.
	checkpointWritten struct {
		inTerm
		checkpoint *messages.Checkpoint
		position   messages.LogPosition
		pin        chan<- pinnedCheckpoint // reply channel of a pinCheckpoint, or nil
		err        error
	}
	// relaysSent reports that the oldest pending relays were appended to their logs.
	relaysSent struct {
		inTerm
		count int
		err   error
	}
	// transitionsCommitted reports that the store has written or refused transitions.
	transitionsCommitted struct {
		inTerm
		err error
	}
	// transitionsRead delivers stored transitions that are newer than the checkpoint.
	transitionsRead struct {
		inTerm
		rows []messages.TransitionRow
		err  error
	}
	// resyncStepEnded reports the end of a resynchronisation's background work. See resync.go.
	resyncStepEnded struct {
		inTerm
		err error
	}
	// rulesSettled reports that the store has written or refused the result of a comparison.
	rulesSettled struct {
		inTerm
		err error
	}
	// dueRead delivers the customers whose due time has come.
	dueRead struct {
		inTerm
		rows []messages.DueCustomer
		err  error
	}
	// tickFailed reports that the end of a day could not be appended to the log.
	tickFailed struct {
		inTerm
		err error
	}
	// logFailed reports that reading the log or appending the epoch record has failed.
	logFailed struct {
		inTerm
		err error
	}
	// storeRegressed reports that the store has lost writes of the shard. See fence.go.
	storeRegressed struct {
		inTerm
		err error
	}
	// ownedWorkEnded reports that one function of [Host.WhileOwned] has returned.
	ownedWorkEnded struct{ inTerm }
	// released reports that the store has released a shard that had nothing to checkpoint.
	released struct {
		inTerm
		err error
	}
)

// Results that are handled even if their term has ended, because something has to be cleaned up.
type (
	// acquired reports the end of an acquisition. It holds an epoch and an open reader.
	acquired struct {
		command
		term        *term
		acquisition acquisition
		err         error
	}
	// customersLoaded delivers customers from the store. Queries may be waiting for them.
	customersLoaded struct {
		command
		term *term
		read *storeRead
		err  error
	}
	// bulkPermitted grants rows of Host.bulkRows, which have to be released.
	bulkPermitted struct {
		command
		term *term
		rows int
	}
	// scoresComputed delivers the scorer's reply. The job may have open spans.
	scoresComputed struct {
		command
		job   *scoringJob
		reply *messages.ScoreReply
	}
)

// yieldAfter is the duration from which a message counts as long.
const yieldAfter = 200 * time.Microsecond

// Receive implements [actor.Actor]. After a long message it yields, because a busy shard would
// otherwise hold its processor for 10 ms at a time and delay API calls.
func (s *shard) Receive(ctx actor.Context) {
	m, ok := ctx.Message().(message)
	if !ok {
		return // lifecycle message of the actor system
	}
	began := s.host.cfg.Now()
	s.stateMu.Lock()
	s.mailed.Add(-1)
	s.receiveAndUnlock(m)
	if s.host.cfg.Now().Sub(began) > yieldAfter {
		runtime.Gosched()
	}
}

// receiveAndUnlock handles one message, and then starts all work that has become possible. The
// caller has locked stateMu.
func (s *shard) receiveAndUnlock(m message) {
	defer s.stateMu.Unlock()
	defer s.recoverPanic()
	if m.validIn(s.term) {
		s.handle(m)
	}
	s.advance()
	s.publishStatus()
	s.resolveIdle() // last, so that callers find the status up to date
}

func (s *shard) handle(m message) {
	switch m := m.(type) {
	case acquireShard:
		s.acquire(m.notify)
		if m.active != nil {
			s.waiters.active = append(s.waiters.active, m.active)
		}
	case releaseShard:
		s.notify = m.notify
		s.drain(m.epoch, m.epoch == 0)
	case dropShard:
		s.drop()
	case shutDown:
		s.releasing = append(s.releasing, m.reply)
		s.drain(0, false)

	case maintain:
		s.maintain(m.now)
	case setAudiences:
		if s.running() {
			s.decisions.setAudiences(m.set)
		}
	case servingReported:
		s.pipeline.followHost()
	case writeCheckpoint:
		s.checkpoints.request(m.reply)
	case pinCheckpoint:
		s.checkpoints.pinNext(m.reply)
	case unpinCheckpoint:
		s.checkpoints.unpin()
	case noteRejected:
		s.waiters.onRejected(m.rejection.customer, m.rejection.event, m.rejection.fieldErr)

	case queryCustomers:
		m.query.run()
	case startWalk:
		m.walk.start()
	case continueWalk:
		m.walk.step()
	case getRules:
		replyIfActive(s, m.reply, s.rules)
	case getToday:
		replyIfActive(s, m.reply, s.today)
	case getHeavyHitters:
		replyIfActive(s, m.reply, func() HeavyHitters { return s.heavyHitters(m.limit) })

	case awaitEvent:
		s.waitFor(m.waiter)
	case cancelAwaitEvent:
		s.waiters.remove(m.waiter)
	case awaitRecords:
		m.reply <- s.awaitRecords(m.waiters)
	case cancelAwaitRecords:
		s.waiters.results.remove(m.waiters)
	case awaitRelay:
		s.awaitRelay(m.key, m.reply)
	case awaitIdle:
		s.awaitIdle(m.waiter)

	case feedEvents:
		s.feed(m.events)
		m.done <- m.events
	case visitResidents:
		s.visitResidents(m.visit, m.reply)

	case batchRead:
		if s.state != messages.ShardDraining {
			s.inbox.queue = append(s.inbox.queue, m.batch)
		}
	case resumeFolding:
		s.inbox.resuming = false
	case resumeEvicting:
		s.loader.resuming = false
	case resumeDeciding:
		s.decisions.resuming = false
	case roundStarted:
		s.pipeline.joined = false
		s.pipeline.startRound()
	case checkpointPermitted:
		s.checkpoints.onPermit(m.permit)
	case checkpointWritten:
		s.checkpoints.onWritten(m.checkpoint, m.position, m.pin, m.err)
	case relaysSent:
		s.relays.onSent(m.count, m.err)
	case transitionsCommitted:
		s.decisions.onCommitted(m.err)
	case transitionsRead:
		s.decisions.onStoredRead(m.rows, m.err)
	case resyncStepEnded:
		s.decisions.onResyncStep(m.err)
	case rulesSettled:
		s.decisions.onSettled(m.err)
	case dueRead:
		s.decisions.onDueRead(m.rows, m.err)
	case tickFailed:
		s.onTickFailed(m.err)
	case logFailed:
		s.fail(m.err)
	case storeRegressed:
		s.fail(m.err)
	case ownedWorkEnded:
		s.term.working--
	case released:
		s.becomeIdle(m.err)

	case acquired:
		s.onAcquired(m.term, m.acquisition, m.err)
	case customersLoaded:
		s.loader.onLoaded(m.term, m.read, m.err)
	case bulkPermitted:
		s.pipeline.onPermitted(s, m.term, m.rows)
	case scoresComputed:
		s.pipeline.onScored(m.job, m.reply)

	default:
		panic(fmt.Sprintf("unhandled message %T", m))
	}
}

// send puts a message into the shard's mailbox. Any goroutine may call it.
func (s *shard) send(m message) {
	s.mailed.Add(1)
	s.host.system.Root.Send(s.pid, m)
}

// deliver is send for a caller that has nothing else to do. If the shard is idle, it handles the
// message in the caller's goroutine, which saves waking another one.
func (s *shard) deliver(m message) {
	if s.mailed.Load() == 0 && s.stateMu.TryLock() {
		s.receiveAndUnlock(m)
		return
	}
	s.send(m)
}

// message is a message to a shard. Each one embeds either command or inTerm.
type message interface {
	// validIn reports whether the shard handles the message in its current term, which may be nil.
	validIn(current *term) bool
	// The actor system must not log messages that arrive after the shard has stopped.
	actor.IgnoreDeadLetterLogging
}

// command marks a message that is handled in any term.
type command struct{}

func (command) validIn(*term) bool       { return true }
func (command) IgnoreDeadLetterLogging() {}

// inTerm marks a message that belongs to one term of ownership.
type inTerm struct{ term *term }

func (m inTerm) validIn(current *term) bool { return m.term == current }
func (inTerm) IgnoreDeadLetterLogging()     {}

// response is the reply to a command that returns a value.
type response[T any] struct {
	value T
	err   error
}

// replyIfActive replies with the result of get, or with a *NotActiveError.
func replyIfActive[T any](s *shard, reply chan<- response[T], get func() T) {
	if s.state != messages.ShardActive {
		reply <- response[T]{err: s.notActiveError()}
		return
	}
	reply <- response[T]{value: get()}
}

// awaitResponse waits for a response, or until ctx ends.
func awaitResponse[T any](ctx context.Context, reply <-chan response[T]) (value T, err error) {
	select {
	case r := <-reply:
		return r.value, r.err
	case <-ctx.Done():
		return value, ctx.Err()
	}
}

// await waits for a reply without a value, or until ctx ends.
func await(ctx context.Context, reply <-chan error) error {
	select {
	case err := <-reply:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}
