package actors

import (
	"context"
	"fmt"
	"slices"

	"footfall/actors/appender"
	"footfall/actors/fold"
	"footfall/messages"
	"footfall/messages/footfallv1"
)

// resultWaiters are the callers that wait for the results of the events they have appended. A
// record is identified by its checksum and length. Equal records hold equal events, so either one's
// results are correct.
type resultWaiters struct {
	waiting map[bodyKey][]*recordWaiter
	// current is the waiter for the record that is being folded.
	current *recordWaiter
	// relays has the callers that wait for a relay. last is a ring buffer of the latest relay
	// results, for callers that arrive late.
	relays map[relayKey][]chan<- response[fold.Result]
	last   [maxRelayResults]relayResult
	oldest int
}

type bodyKey struct {
	sum  uint32
	size int
}

type recordWaiter struct {
	key     bodyKey
	results []fold.Result
	reply   chan error
}

type relayKey struct {
	source   uint32
	sequence uint64
}

type relayResult struct {
	key    relayKey
	result fold.Result
}

const maxRelayResults = 1024

// begin prepares for a record that is about to be folded.
func (r *resultWaiters) begin(rec *messages.Record) {
	if len(r.waiting) == 0 || !rec.FromNode {
		return
	}
	key := bodyKey{rec.Sum, len(rec.Body)}
	if all := r.waiting[key]; len(all) > 0 {
		r.current = all[0]
		if r.waiting[key] = all[1:]; len(all) == 1 {
			delete(r.waiting, key)
		}
	}
}

// add records the result of an event. relay is the relay that carried it, or nil.
func (r *resultWaiters) add(result *fold.Result, relay *footfallv1.Relay) {
	if r.current != nil {
		r.current.results = append(r.current.results, *result)
	}
	if relay != nil {
		key := relayKey{relay.GetSource(), relay.GetSequence()}
		r.last[r.oldest] = relayResult{key, *result}
		r.oldest = (r.oldest + 1) % len(r.last)
		for _, reply := range r.relays[key] {
			reply <- response[fold.Result]{value: *result}
		}
		delete(r.relays, key)
	}
}

// end answers the caller that has waited for the record.
func (r *resultWaiters) end() {
	if r.current != nil {
		r.current.reply <- nil
		r.current = nil
	}
}

func (r *resultWaiters) fail(err error) {
	for _, all := range r.waiting {
		for _, w := range all {
			w.reply <- err
		}
	}
	if r.current != nil {
		r.current.reply <- err
	}
	for _, all := range r.relays {
		for _, reply := range all {
			reply <- response[fold.Result]{err: err}
		}
	}
	*r = resultWaiters{}
}

// UnknownResultError reports that events are in the log but this node does not know their results:
// they were not folded in time, the shard has moved, or they were folded too long ago.
type UnknownResultError struct {
	Shard int
	Err   error // may be nil
}

func (e *UnknownResultError) Error() string {
	text := fmt.Sprintf("the log of shard %d has the event, but its result is not known", e.Shard)
	if e.Err != nil {
		text += ": " + e.Err.Error()
	}
	return text
}

func (e *UnknownResultError) Unwrap() error { return e.Err }

// AppendApplied is like Append, but waits until the events are folded and returns their results. On
// a node that does not own the shard it returns a *NotActiveError. After an *UnknownResultError all
// events are in the log, and the results cover only the first ones.
func (h *Host) AppendApplied(ctx context.Context, shard int, events []messages.EncodedEvent) ([]fold.Result, error) {
	if len(events) == 0 {
		return nil, nil
	}
	s, records := h.shards[shard], appender.Pack(events, h.cfg.Now())[0].Records
	waiters := make([]*recordWaiter, len(records))
	for i, rec := range records {
		waiters[i] = &recordWaiter{key: bodyKey{messages.RecordSum(rec.Type, rec.Body), len(rec.Body)}, reply: make(chan error, 1)}
		waiters[i].results = make([]fold.Result, 0, min(len(events), appender.MaxEvents))
	}
	registered := make(chan error, 1)
	s.send(awaitRecords{waiters: waiters, reply: registered})
	if err := await(ctx, registered); err != nil {
		return nil, err
	}
	forget := func() { s.send(cancelAwaitRecords{waiters: waiters}) }
	if err := h.appendToShard(ctx, shard, len(events), records); err != nil {
		forget()
		return nil, err
	}
	out := make([]fold.Result, 0, len(events))
	for _, w := range waiters {
		if err := await(ctx, w.reply); err != nil {
			forget()
			return out, &UnknownResultError{shard, err}
		}
		out = append(out, w.results...)
	}
	return out, nil
}

func (s *shard) awaitRecords(waiters []*recordWaiter) error {
	if s.state != messages.ShardActive {
		return s.notActiveError()
	}
	r := &s.waiters.results
	if r.waiting == nil {
		r.waiting = map[bodyKey][]*recordWaiter{}
	}
	for _, w := range waiters {
		r.waiting[w.key] = append(r.waiting[w.key], w)
	}
	return nil
}

// remove removes waiters whose callers have gone.
func (r *resultWaiters) remove(waiters []*recordWaiter) {
	for key, all := range r.waiting {
		if r.waiting[key] = slices.DeleteFunc(all, func(w *recordWaiter) bool { return slices.Contains(waiters, w) }); len(r.waiting[key]) == 0 {
			delete(r.waiting, key)
		}
	}
}

// AwaitRelay waits until a shard has folded a relay and returns its result, or an
// *UnknownResultError if the relay was folded too long ago.
func (h *Host) AwaitRelay(ctx context.Context, shard, source int, sequence uint64) (fold.Result, error) {
	reply := make(chan response[fold.Result], 1)
	h.shards[shard].send(awaitRelay{key: relayKey{uint32(source), sequence}, reply: reply})
	return awaitResponse(ctx, reply)
}

func (s *shard) awaitRelay(key relayKey, reply chan<- response[fold.Result]) {
	r := &s.waiters.results
	if s.state != messages.ShardActive {
		reply <- response[fold.Result]{err: s.notActiveError()}
		return
	}
	for _, done := range r.last {
		if done.key == key {
			reply <- response[fold.Result]{value: done.result}
			return
		}
	}
	if key.sequence <= s.fold.LastReceived(int(key.source)) {
		reply <- response[fold.Result]{err: &UnknownResultError{Shard: s.id}}
		return
	}
	if r.relays == nil {
		r.relays = map[relayKey][]chan<- response[fold.Result]{}
	}
	r.relays[key] = append(r.relays[key], reply)
}
