package actors

import (
	"context"
	"slices"
	"strings"

	"footfall/behavior"
	"footfall/messages"
)

// waiters are callers that wait until an event is applied, or until the shard has caught up.
type waiters struct {
	events map[string][]*eventWaiter // by customer
	idle   []idleWaiter
	// active has the callers that wait until the shard is active or has failed.
	active []chan<- error
	// rejections is a ring buffer of the latest rejected events, for callers that arrive late.
	rejections []rejection
	oldest     int
	results    resultWaiters
}

type eventWaiter struct {
	customer, event string
	id              uint64 // hash of the event's ID
	reply           chan error
}

type idleWaiter struct {
	next uint64 // the offset up to which the shard must have folded
	// derived also waits until all customers are scored and their audiences decided.
	derived bool
	// relays is how many relays the shard must have delivered, known once it has folded up to next.
	relays uint64
	folded bool
	reply  chan<- error
}

type rejection struct {
	customer, event string
	fieldErr        messages.FieldError
}

const maxRejections = 1024

// WaitFor returns once an event of a customer is applied, or at once if the ID redirects to
// another. It may wait until ctx ends for a view or an update that is older than a week. The error
// for a rejected event is a *RejectedError.
func (h *Host) WaitFor(ctx context.Context, customerID, eventID string) error {
	s := h.shardOf(customerID)
	if s.queries.Add(1) > maxQueries {
		s.queries.Add(-1)
		return &BusyError{s.id}
	}
	defer s.queries.Add(-1)
	w := &eventWaiter{customer: customerID, event: eventID, id: behavior.EventID(eventID), reply: make(chan error, 1)}
	s.send(awaitEvent{waiter: w})
	err := await(ctx, w.reply)
	if ctx.Err() != nil {
		s.send(cancelAwaitEvent{waiter: w})
	}
	return err
}

// NoteRejected records an event that was rejected before it reached the log, so that WaitFor can
// report it.
func (h *Host) NoteRejected(customerID, eventID string, fieldErr messages.FieldError) {
	if customerID != "" && eventID != "" {
		h.shardOf(customerID).send(noteRejected{rejection: rejection{customerID, eventID, fieldErr}})
	}
}

func (s *shard) waitFor(w *eventWaiter) {
	if s.state != messages.ShardActive {
		w.reply <- s.notActiveError()
		return
	}
	t := s.term
	check := func() {
		if t != s.term { // it ended while the customer was being loaded
			s.waitFor(w)
			return
		}
		if slot, ok := s.residents.Find(w.customer); ok {
			// The shard of the other ID knows the events of a customer that redirects there.
			if rec := s.residents.At(slot).Record(); s.history(w.customer, rec).HasEvent(w.id) || rec.Redirect() != "" {
				w.reply <- nil
				return
			}
		}
		for _, r := range s.waiters.rejections {
			if r.customer == w.customer && r.event == w.event {
				w.reply <- &RejectedError{EventID: r.event, FieldError: r.fieldErr}
				return
			}
		}
		if s.waiters.events == nil {
			s.waiters.events = map[string][]*eventWaiter{}
		}
		s.waiters.events[w.customer] = append(s.waiters.events[w.customer], w)
	}
	if _, ok := s.residents.Find(w.customer); ok || s.residents.Complete {
		check()
		return
	}
	s.loader.want(w.customer, check)
}

// onApplied answers the callers that wait for an event.
func (w *waiters) onApplied(customer string, id uint64) {
	if waiting, ok := w.events[customer]; ok {
		w.answer(waiting, nil, func(e *eventWaiter) bool { return e.id == id })
	}
}

// onMerged answers the callers that wait for an event that arrived with the state of a merged ID.
func (w *waiters) onMerged(customer string, h behavior.History) {
	if waiting, ok := w.events[customer]; ok {
		w.answer(waiting, nil, func(e *eventWaiter) bool { return h.HasEvent(e.id) })
	}
}

// onRejected answers the callers that wait for a rejected event, and records the rejection.
func (w *waiters) onRejected(customer, event string, fieldErr messages.FieldError) {
	// No caller can wait for an event without an ID; IDs of megabytes must not be kept.
	if event == "" || len(event) > messages.MaxID || len(customer) > messages.MaxID {
		return
	}
	r := rejection{strings.Clone(customer), strings.Clone(event), fieldErr}
	if len(w.rejections) < maxRejections {
		w.rejections = append(w.rejections, r)
	} else {
		w.rejections[w.oldest] = r
		w.oldest = (w.oldest + 1) % maxRejections
	}
	if waiting, ok := w.events[customer]; ok {
		w.answer(waiting, &RejectedError{EventID: event, FieldError: fieldErr}, func(e *eventWaiter) bool { return e.event == event })
	}
}

// answer answers and removes the matching waiters of one customer.
func (w *waiters) answer(waiting []*eventWaiter, err error, match func(*eventWaiter) bool) {
	own := waiting[0].customer
	w.setWaiters(own, slices.DeleteFunc(waiting, func(e *eventWaiter) bool {
		found := match(e)
		if found {
			e.reply <- err
		}
		return found
	}))
}

func (w *waiters) remove(e *eventWaiter) {
	w.setWaiters(e.customer, slices.DeleteFunc(w.events[e.customer], func(o *eventWaiter) bool { return o == e }))
}

func (w *waiters) setWaiters(customer string, waiting []*eventWaiter) {
	if len(waiting) == 0 {
		delete(w.events, customer)
		return
	}
	w.events[customer] = waiting
}

// fail answers all callers except the ones that wait for an active shard.
func (w *waiters) fail(err error) {
	for _, waiting := range w.events {
		for _, e := range waiting {
			e.reply <- err
		}
	}
	for _, i := range w.idle {
		i.reply <- err
	}
	w.events, w.idle = nil, nil
	w.results.fail(err)
}

// resolveActive answers the callers that wait for the shard to become active, once it is or has
// failed.
func (w *waiters) resolveActive(s *shard) {
	if len(w.active) == 0 || s.state != messages.ShardActive && s.state != messages.ShardFailed {
		return
	}
	var err error
	if s.state == messages.ShardFailed {
		err = s.notActiveError()
	}
	for _, reply := range w.active {
		reply <- err
	}
	w.active = nil
}

// resolveIdle answers the awaitIdle messages whose condition now holds.
func (s *shard) resolveIdle() {
	if len(s.waiters.idle) == 0 || !s.running() {
		return
	}
	derived := s.pipeline.idle() && s.decisions.idle()
	for i := range s.waiters.idle {
		if w := &s.waiters.idle[i]; !w.folded && s.fold.Next >= w.next {
			w.folded, w.relays = true, s.relays.delivered+uint64(len(s.relays.pending))
		}
	}
	s.waiters.idle = slices.DeleteFunc(s.waiters.idle, func(w idleWaiter) bool {
		done := w.folded && s.relays.delivered >= w.relays && (derived || !w.derived)
		if done {
			w.reply <- nil
		}
		return done
	})
}

// isAwaited reports whether a caller waits only for scores and decisions.
func (s *shard) isAwaited() bool {
	return slices.ContainsFunc(s.waiters.idle, func(w idleWaiter) bool { return w.folded && w.derived })
}

// WaitIdle returns once every shard has folded everything that its log contained at the time of the
// call and, with derived, the newest state of every customer is scored and its audiences are
// decided.
func (h *Host) WaitIdle(ctx context.Context, derived bool) error {
	return h.forEachShard(func(s *shard) error { return h.WaitShardIdle(ctx, s.id, derived) })
}

// WaitShardIdle is WaitIdle for one shard.
func (h *Host) WaitShardIdle(ctx context.Context, shard int, derived bool) error {
	_, next, err := h.log.Bounds(ctx, shard)
	if err != nil {
		return err
	}
	s, reply := h.shards[shard], make(chan error, 1)
	s.send(awaitIdle{waiter: idleWaiter{next: next, derived: derived, reply: reply}})
	return await(ctx, reply)
}

func (s *shard) awaitIdle(w idleWaiter) {
	if s.state != messages.ShardAcquiring && !s.folding() {
		w.reply <- s.notActiveError()
		return
	}
	s.waiters.idle = append(s.waiters.idle, w)
}
