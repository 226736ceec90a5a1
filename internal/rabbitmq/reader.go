package rabbitmq

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"footfall/messages"
)

const (
	// maxFillBytes and maxFillRecords bound the result of one Next: it stops after the record that
	// reaches either.
	maxFillBytes   = 256 << 10
	maxFillRecords = 8192
	// firstDeliveryWait is how long an attached reader waits for its first message before it
	// fetches that message to find out whether it exists.
	firstDeliveryWait = 100 * time.Millisecond
	// initialPrefetch is the prefetch of a reader that does not know the size of messages yet;
	// minPrefetch is that for large messages.
	initialPrefetch = 16
	minPrefetch     = 4
	// ackInterval is how long an idle reader leaves messages unacked. The broker closes a channel
	// after half an hour without an ack.
	ackInterval = time.Minute
)

// Reader reads one shard's log in order. It belongs to one goroutine. It is an alias, so that other
// packages can declare the same interface without importing this one.
type Reader = interface {
	// Next resets into and fills it with the next records: at least one, about 256 KiB at most. It
	// waits for the first until ctx ends.
	Next(ctx context.Context, into *messages.RecordBatch) error
	Close() error
}

// reader reads a stream through a consumer, and attaches again when it loses that.
//
//	          attach: check the message before the position
//	detached ──────────────────────────────────────────────► attached
//	 ▲                                                          │
//	 └──────────── connection or channel lost ──────────────────┘
//
// It checks that each record follows the one before: see [Log]. Records share their bodies with
// the deliveries, without a copy.
type reader struct {
	log    *Log
	shard  int
	stream string
	conn   *Conn
	state  *shardStream

	// at is the position of the next record. last is the last message, which may be older than the
	// record before at if that is a filler.
	at   messages.LogPosition
	last messageInfo

	// prefetch is how many unacked messages the broker sends. The consumer has a fixed one, so the
	// reader must attach again to change it. meanSize is the recent mean size of bodies; 0 before
	// the first.
	prefetch int
	meanSize int

	// Valid while attached.
	attached   bool
	ch         *amqp.Channel
	deliveries <-chan amqp.Delivery
	unacked    int
	tag        uint64 // of the last accepted delivery

	// pending is a delivery that is received and not returned yet, if hasPending is set.
	pending    amqp.Delivery
	hasPending bool

	idle *time.Timer
}

// Open attaches a reader at a position. It returns *messages.LogGapError if the log begins after
// the position, and *messages.LogRegressedError if the log ends before it or holds another message
// there. If the log seems too short, Open retries for some seconds: a replica may lag.
func (l *Log) Open(ctx context.Context, shard int, at messages.LogPosition) (Reader, error) {
	if err := l.check(ctx, shard); err != nil {
		return nil, err
	}
	r := &reader{
		log: l, shard: shard, stream: l.o.Topology.StreamName(shard), conn: l.readConn(shard), state: &l.shards[shard],
		at: at, prefetch: min(initialPrefetch, l.o.prefetch),
	}
	if r.meanSize = int(r.state.meanSize.Load()); r.meanSize > 0 {
		r.prefetch = r.prefetchForSize()
	}
	if err := r.attach(ctx); err != nil {
		return nil, err
	}
	r.state.raiseEnd(at.Next)
	return r, nil
}

// attach retries until the reader is attached, its position is proven to be missing, or the broker
// has refused for lagTimeout. A lost connection restarts that time. A log that seems too short
// is looked for on the other brokers, too: the replica of a restarted broker may lag for long.
func (r *reader) attach(ctx context.Context) error {
	timeout := time.After(r.log.o.lagTimeout)
	delays := newBackoff(minBackoff, time.Second)
	short := map[uint64]bool{} // the generations on which the log was too short
	for {
		if err := r.conn.awaitConnected(ctx); err != nil {
			return r.log.readError(ctx, err)
		}
		gen := r.conn.Generation()
		err := r.tryAttach(ctx)
		if err == nil {
			r.attached = true
			r.log.attached.Add(1)
			r.conn.m.attached.Inc()
			return nil
		}
		r.detach()
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		if _, gap := errors.AsType[*messages.LogGapError](err); gap || r.log.ctx.Err() != nil {
			return err
		}
		if e, ok := errors.AsType[*messages.LogRegressedError](err); ok {
			if e.Next >= r.at.Next {
				return err // the log is long enough, so it is another one
			}
			short[gen] = true
		}
		select {
		case <-time.After(delays.NextBackOff()):
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-r.log.ctx.Done():
			return errLogClosed()
		}
		// After the backoff the connection has noticed a loss.
		if r.conn.Err() != nil || r.conn.Generation() != gen {
			timeout = time.After(r.log.o.lagTimeout)
			continue
		}
		select {
		case <-timeout:
			if !short[gen] || len(short) >= len(r.conn.brokers) {
				return err
			}
			r.conn.leave(gen, err)
			timeout = time.After(r.log.o.lagTimeout)
		default:
		}
	}
}

// tryAttach makes one attempt.
func (r *reader) tryAttach(ctx context.Context) error {
	if err := r.consume(ctx); err != nil {
		err = r.log.readError(ctx, err)
		r.log.recordRead(r.shard, err)
		return err
	}
	r.log.recordRead(r.shard, nil)
	got, err := r.receiveFirst(ctx)
	if err != nil {
		return err
	}
	want := r.at.Next - 1
	switch {
	case r.at.Next == 0 && !got:
		return nil // an empty log
	case r.at.Next == 0:
		return r.checkBeginning()
	case !got:
		return r.tooShort(ctx)
	}
	offset, err := r.pendingOffset()
	if err != nil {
		return err
	}
	if offset != want {
		return r.checkFiller(ctx, want, offset)
	}
	var m messages.Record
	parseRecord(&r.pending, r.log.user, &m)
	if m.Sum != r.at.Sum {
		end, err := r.log.findEnd(ctx, r.shard)
		if err != nil {
			return r.log.readError(ctx, err)
		}
		return r.regressed(max(end, r.at.Next), fmt.Sprintf("message %d has checksum %08x, the checkpoint has %08x: the log was replaced", want, m.Sum, r.at.Sum))
	}
	r.acceptPending()
	r.last = messageInfo{offset: want, sum: m.Sum}
	return nil
}

// consume opens a consumer at the message before the position.
func (r *reader) consume(ctx context.Context) error {
	ch, err := r.conn.Channel(ctx)
	if err != nil {
		return err
	}
	r.ch = ch
	// The call may outlive ctx, so it must not use the reader.
	var (
		deliveries <-chan amqp.Delivery
		prefetch   = r.prefetch
		stream, at = r.stream, int64(max(r.at.Next, 1) - 1)
	)
	err = r.conn.await(ctx, func() (err error) {
		if err := ch.Qos(prefetch, 0, false); err != nil {
			return err
		}
		deliveries, err = ch.Consume(stream, "", false, false, false, false, amqp.Table{headerOffset: at})
		return err
	}, nil)
	if err == nil {
		r.deliveries = deliveries
	}
	return err
}

// receiveFirst receives the first delivery. It returns false if the stream has no message there.
func (r *reader) receiveFirst(ctx context.Context) (bool, error) {
	timer := time.NewTimer(firstDeliveryWait)
	defer timer.Stop()
	for {
		select {
		case d, ok := <-r.deliveries:
			if !ok {
				return false, r.log.readError(ctx, amqp.ErrClosed)
			}
			r.pending, r.hasPending = d, true
			return true, nil
		case <-timer.C:
		case <-ctx.Done():
			return false, context.Cause(ctx)
		}
		got, err := r.log.fetch(ctx, r.shard, int64(max(r.at.Next, 1)-1), 1)
		if err != nil {
			return false, r.log.readError(ctx, err)
		}
		if len(got) == 0 {
			return false, nil
		}
		timer.Reset(firstDeliveryWait) // the message exists, so it will be delivered
	}
}

// checkBeginning checks that the first message of a reader from the beginning has offset 0.
func (r *reader) checkBeginning() error {
	offset, err := r.pendingOffset()
	if err != nil {
		return err
	}
	if offset > 0 {
		return &messages.LogGapError{Shard: r.shard, Want: 0, First: offset}
	}
	return nil
}

// tooShort returns the error of a log that ends before the position.
func (r *reader) tooShort(ctx context.Context) error {
	end, err := r.log.findEnd(ctx, r.shard)
	if err != nil {
		return r.log.readError(ctx, err)
	}
	if end >= r.at.Next {
		// It grew meanwhile.
		return &messages.UnavailableError{What: "log", Reason: "the broker does not deliver the messages of the stream"}
	}
	return r.regressed(end, "the log is shorter than the checkpoint: it was replaced or has lost its end")
}

// checkFiller checks a position after a filler record, whose checksum covers the message before it.
func (r *reader) checkFiller(ctx context.Context, want, found uint64) error {
	m, ok, err := r.log.lastBefore(ctx, r.shard, want)
	if err != nil {
		return r.log.readError(ctx, err)
	}
	if !ok {
		return &messages.LogGapError{Shard: r.shard, Want: r.at.Next, First: found}
	}
	if filler(want, m.offset, m.sum).Sum != r.at.Sum {
		return r.regressed(max(found, r.at.Next), fmt.Sprintf("message %d is missing, the checkpoint has it with checksum %08x: the log was replaced", want, r.at.Sum))
	}
	r.last = m
	return nil
}

func (r *reader) regressed(next uint64, reason string) error {
	return &messages.LogRegressedError{Shard: r.shard, Want: r.at.Next, Next: next, Reason: reason}
}

func (r *reader) pendingOffset() (uint64, error) {
	offset, ok := offsetOf(&r.pending)
	if !ok {
		return 0, &messages.CorruptError{What: r.describePosition(), Reason: "the broker sent a message without an offset: " + r.stream + " must be a queue of type stream"}
	}
	return offset, nil
}

func (r *reader) describePosition() string {
	return fmt.Sprintf("log shard %d offset %d", r.shard, r.at.Next)
}

// Next implements [Reader]. All errors except context errors and *messages.UnavailableError are
// permanent.
func (r *reader) Next(ctx context.Context, into *messages.RecordBatch) error {
	into.Reset()
	var bytes int
	err := r.fill(ctx, into, &bytes)
	if n := len(into.Records); n > 0 {
		r.conn.m.deliveries.Add(float64(n))
		r.conn.m.bytes.Add(float64(bytes))
		r.state.raiseEnd(r.at.Next)
		lagging := n >= max(r.prefetch/2, 2)
		if lagging {
			r.state.lagging.Store(true)
		}
		r.adaptPrefetch(bytes/n, lagging)
		return nil // the next call returns the error
	}
	return err
}

// adaptPrefetch bounds the bytes that the broker sends ahead: it lowers the prefetch for large
// messages, and raises it for small ones while the reader lags.
func (r *reader) adaptPrefetch(size int, lagging bool) {
	if r.meanSize == 0 {
		r.meanSize = size
	}
	r.meanSize = (3*r.meanSize + size) / 4
	r.state.meanSize.Store(int64(r.meanSize))
	want := r.prefetchForSize()
	if want < r.prefetch/2 || lagging && want > r.prefetch {
		r.detach()
		r.prefetch = want
	}
}

// prefetchForSize returns how many messages of the recent size fit into readAhead.
func (r *reader) prefetchForSize() int {
	limit := r.log.o.prefetch
	return max(min(r.log.o.readAhead/max(r.meanSize, 1), limit), min(minPrefetch, limit))
}

// fill adds the records that have arrived. It waits only for the first.
func (r *reader) fill(ctx context.Context, into *messages.RecordBatch, bytes *int) error {
	for len(into.Records) < maxFillRecords && *bytes < maxFillBytes {
		if !r.hasPending {
			if got, err := r.receive(ctx, len(into.Records) == 0); err != nil || !got {
				return err
			}
		}
		offset, err := r.pendingOffset()
		if err != nil {
			return err
		}
		switch {
		case offset > r.at.Next:
			if len(into.Records) > 0 {
				return nil // return the checked records first
			}
			if err := r.fillGap(ctx, offset, into); err != nil {
				return err
			}
			continue
		case offset < r.at.Next:
			return &messages.CorruptError{What: r.describePosition(), Reason: fmt.Sprintf("the broker sent message %d again", offset)}
		}
		into.Records = append(into.Records, messages.Record{})
		m := &into.Records[len(into.Records)-1]
		parseRecord(&r.pending, r.log.user, m)
		m.Offset = offset
		*bytes += len(m.Body)
		r.at = messages.LogPosition{Next: offset + 1, Sum: m.Sum}
		r.last = messageInfo{offset: offset, sum: m.Sum}
		r.acceptPending()
		r.ack(false)
	}
	return nil
}

// fillGap adds filler records for the offsets up to found, which the broker left out. It first
// checks that the last message still exists, which proves that these offsets never held one:
// invariant 2 of [Log].
func (r *reader) fillGap(ctx context.Context, found uint64, into *messages.RecordBatch) error {
	if r.at.Next == 0 {
		return &messages.LogGapError{Shard: r.shard, Want: 0, First: found}
	}
	got, err := r.log.fetch(ctx, r.shard, int64(r.last.offset), 1)
	if err != nil {
		if ctx.Err() != nil || r.log.ctx.Err() != nil {
			return r.log.readError(ctx, err)
		}
		r.detach() // and attach again
		return nil
	}
	if len(got) == 0 || got[0].offset != r.last.offset {
		first := found
		if len(got) > 0 {
			first = got[0].offset
		}
		return &messages.LogGapError{Shard: r.shard, Want: r.at.Next, First: first}
	}
	if got[0].sum != r.last.sum {
		return r.regressed(found, fmt.Sprintf("message %d has another checksum than before", r.last.offset))
	}
	for r.at.Next < found && len(into.Records) < maxFillRecords {
		f := filler(r.at.Next, r.last.offset, r.last.sum)
		into.Records = append(into.Records, f)
		r.at = messages.LogPosition{Next: f.Offset + 1, Sum: f.Sum}
	}
	return nil
}

// receive makes the next delivery the pending one. If wait is false, it returns false when no
// delivery has arrived or the reader is detached; otherwise it attaches and waits.
func (r *reader) receive(ctx context.Context, wait bool) (bool, error) {
	for {
		if r.ch == nil {
			if !wait {
				return false, nil
			}
			if err := r.attach(ctx); err != nil {
				return false, err
			}
			if r.hasPending {
				return true, nil
			}
		}
		d, ok, got := r.poll()
		if !got {
			if !wait {
				return false, nil
			}
			if ctx.Err() != nil {
				return false, context.Cause(ctx)
			}
			timer := r.ackTimer()
			select {
			case d, ok = <-r.deliveries:
			case <-timer:
				r.ack(true)
				continue
			case <-ctx.Done():
				return false, context.Cause(ctx)
			}
		}
		if ok {
			r.pending, r.hasPending = d, true
			return true, nil
		}
		r.detach()
	}
}

// poll receives a delivery without waiting. A goroutine of amqp091-go hands them over one by one,
// so poll yields to it once.
func (r *reader) poll() (d amqp.Delivery, ok, got bool) {
	for range 2 {
		select {
		case d, ok = <-r.deliveries:
			return d, ok, true
		default:
			runtime.Gosched()
		}
	}
	return d, false, false
}

// acceptPending counts the pending delivery as read.
func (r *reader) acceptPending() {
	r.unacked++
	r.tag = r.pending.DeliveryTag
	r.pending, r.hasPending = amqp.Delivery{}, false
}

// ack lets the broker send more messages, once half of the prefetch is read; with all set, at once.
// Streams keep no position for a consumer, so acks are flow control only.
func (r *reader) ack(all bool) {
	if r.ch == nil || r.unacked == 0 || !all && r.unacked < max(r.prefetch/2, 1) {
		return
	}
	r.unacked = 0
	_ = r.ch.Ack(r.tag, true) // if the channel is lost, the next receive finds out
}

func (r *reader) ackTimer() <-chan time.Time {
	if r.unacked == 0 {
		return nil
	}
	if r.idle == nil {
		r.idle = time.NewTimer(ackInterval)
	} else {
		r.idle.Reset(ackInterval)
	}
	return r.idle.C
}

// detach closes the channel without waiting for it.
func (r *reader) detach() {
	if r.ch != nil {
		ch := r.ch
		r.conn.spawn(func() { _ = ch.Close() })
	}
	if r.attached {
		r.log.attached.Add(-1)
	}
	r.attached, r.ch, r.deliveries, r.unacked = false, nil, nil, 0
	r.pending, r.hasPending = amqp.Delivery{}, false
}

// Close ends the consumer.
func (r *reader) Close() error {
	r.detach()
	if r.idle != nil {
		r.idle.Stop()
	}
	return nil
}
