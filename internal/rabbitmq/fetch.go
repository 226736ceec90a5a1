package rabbitmq

import (
	"context"
	"errors"
	"fmt"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"footfall/messages"
)

// messageInfo identifies a message of a stream.
type messageInfo struct {
	offset uint64
	sum    uint32
	size   int
}

// fetch returns up to n messages of a shard's stream, beginning at an offset: a number, "first", or
// "last" for the beginning of the last chunk. Fewer than n prove that the stream ends there. A
// timeout could not prove that.
//
// The proof relies on the order of messages between the broker's processes:
//
//  1. The channel registers consumer a. The stream sends the available messages to a at once.
//  2. The channel registers consumer b, and waits for the stream's answer. The messages for a reach
//     the channel before that answer.
//  3. The channel cancels b only after that answer, and the client cancels a only after that. So
//     the channel has sent all messages for a before it confirms the cancellation of a.
func (l *Log) fetch(ctx context.Context, shard int, at any, n int) ([]messageInfo, error) {
	c := l.readConn(shard)
	ch, err := c.Channel(ctx)
	if err != nil {
		return nil, err
	}
	var got []messageInfo // written by the call, which may outlive ctx
	err = c.await(ctx, func() (err error) {
		defer ch.Close() //nolint:errcheck // a channel that the broker has closed is closed
		got, err = fetchOn(ch, l.o.Topology.StreamName(shard), at, n)
		return err
	}, nil)
	if err != nil {
		return nil, err
	}
	return got, nil
}

func fetchOn(ch *amqp.Channel, stream string, at any, n int) ([]messageInfo, error) {
	if err := ch.Qos(n, 0, false); err != nil {
		return nil, err
	}
	a, err := ch.Consume(stream, "a", false, false, false, false, amqp.Table{headerOffset: at})
	if err != nil {
		return nil, err
	}
	b, err := ch.Consume(stream, "b", false, false, false, false, amqp.Table{headerOffset: "next"})
	if err != nil {
		return nil, err
	}
	if err := ch.Cancel("b", false); err != nil {
		return nil, err
	}
	if err := ch.Cancel("a", false); err != nil {
		return nil, err
	}
	for range b { //nolint:revive // drains the messages that were written meanwhile
	}
	var got []messageInfo
	for d := range a {
		offset, ok := offsetOf(&d)
		if !ok {
			return nil, fmt.Errorf("stream %s: a message without an offset: the queue must be of type stream", stream)
		}
		var r messages.Record
		parseRecord(&d, "", &r)
		got = append(got, messageInfo{offset: offset, sum: r.Sum, size: len(d.Body)})
	}
	if ch.IsClosed() {
		return nil, amqp.ErrClosed // some messages may be missing
	}
	return got, nil
}

// boundsTimeout bounds [Log.Bounds].
const boundsTimeout = time.Minute

var errBoundsTimeout = &messages.UnavailableError{What: "log", Reason: errNoAnswer.Error()}

// Bounds returns the oldest offset of the shard's log and the one to be written next. It asks the
// broker, which takes some 20 ms. The broker's own count of messages would be up to five seconds
// old. It fails with *messages.UnavailableError if the broker is away or does not answer.
func (l *Log) Bounds(ctx context.Context, shard int) (first, next uint64, err error) {
	if err := l.check(ctx, shard); err != nil {
		return 0, 0, err
	}
	ctx, cancel := context.WithTimeoutCause(ctx, boundsTimeout, errBoundsTimeout)
	defer cancel()
	got, err := l.fetch(ctx, shard, "first", 1)
	if err != nil {
		return 0, 0, l.readError(ctx, err)
	}
	if len(got) == 0 {
		return 0, 0, nil
	}
	first = got[0].offset
	if next, err = l.findEnd(ctx, shard); err != nil {
		return 0, 0, l.readError(ctx, err)
	}
	return first, max(next, first+1), nil
}

// findEnd returns the offset after the last message; 0 for an empty stream.
func (l *Log) findEnd(ctx context.Context, shard int) (uint64, error) {
	const maxFetch, small = 1024, 16 << 10
	var (
		at   any = "last"
		n        = 64
		next uint64
	)
	for {
		got, err := l.fetch(ctx, shard, at, n)
		if err != nil {
			return 0, err
		}
		bytes := 0
		for _, m := range got {
			next, bytes = m.offset+1, bytes+m.size
		}
		if len(got) < n {
			l.shards[shard].raiseEnd(next)
			return next, nil
		}
		if bytes/n < small {
			n = min(2*n, maxFetch)
		}
		at = int64(next)
	}
}

// lastBefore returns the last message before an offset; false if none is left. The stream must have
// a message at or after the offset.
func (l *Log) lastBefore(ctx context.Context, shard int, offset uint64) (messageInfo, bool, error) {
	const maxFetch = 256
	// Search the 64 offsets before, then 64 times as many, and so on.
	for back := uint64(64); ; back *= 64 {
		var last messageInfo
		found := false
		for from := offset - min(back, offset); from < offset; {
			got, err := l.fetch(ctx, shard, int64(from), maxFetch)
			if err != nil {
				return last, false, err
			}
			from = offset
			for _, m := range got {
				if m.offset < offset {
					last, found, from = m, true, m.offset+1
				} else {
					from = offset
				}
			}
			if len(got) < maxFetch {
				break
			}
		}
		if found || back >= offset {
			return last, found, nil
		}
	}
}

// readError converts the errors of a connection into errors of a log.
func (l *Log) readError(ctx context.Context, err error) error {
	var (
		disconnected *ConnectError
		reply        *amqp.Error
	)
	switch {
	case ctx.Err() != nil:
		return context.Cause(ctx)
	case l.ctx.Err() != nil:
		return errLogClosed()
	case errors.As(err, &disconnected):
		return errNoConnection(err)
	case hasNoReplica(err):
		return &messages.UnavailableError{What: "log", Reason: "the broker has no running replica of the stream; 'footfall cluster' shows the command that adds a missing one", Err: err}
	case errors.As(err, &reply) && reply.Code == amqp.NotFound:
		return &messages.UnavailableError{What: "log", Reason: "the stream is missing on the broker, or does not run yet", Err: err}
	default:
		return &messages.UnavailableError{What: "log", Reason: "the broker refuses to open the stream", Err: err}
	}
}
