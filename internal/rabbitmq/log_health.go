package rabbitmq

import (
	"context"
	"errors"
	"fmt"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"footfall/messages"
)

// A broker that answers heartbeats may still be useless: it may have no replica of the streams, or
// be cut off from the other brokers. The methods here notice that, and try another broker.

const (
	// stalledAfter and leaveAfter are the seconds without a confirm after which an append counts as
	// stalled, and after which its connection is dropped.
	stalledAfter, leaveAfter = 5, 10
	// stallMemory is how many seconds a stall still counts once its appends have failed. It bridges
	// the time until the next appends count as stalled.
	stallMemory = stalledAfter + 3
	// maxMoveBackoff bounds the backoff between attempts to find a broker with a replica.
	maxMoveBackoff = time.Minute
)

// Unreachable returns nil if this process can work with the log, and otherwise a
// *messages.UnavailableError: a connection is down, the broker confirms no appends, or it refuses
// all readers. An alarm of the broker does not count, since it blocks every node. Nor does one
// broken stream among others that are being read. It does not call the broker.
func (l *Log) Unreachable() error {
	if err := l.disconnected(); err != nil {
		return err
	}
	if err := l.stalled.Load(); err != nil {
		return err
	}
	if l.attached.Load() == 0 {
		return l.Refused()
	}
	return nil
}

// ReadErr returns why messages of a shard may not arrive, so that [Log.Seen] may be far behind; nil
// while they do. It does not call the broker.
func (l *Log) ReadErr(shard int) error {
	if err := l.readConn(shard).Err(); err != nil {
		return errNoConnection(err)
	}
	if err := l.shards[shard].refused.Load(); err != nil {
		return *err
	}
	if err := l.stalled.Load(); err != nil {
		return err
	}
	return nil
}

// Refused returns the error of the first stream that the broker refuses to deliver, or nil.
func (l *Log) Refused() error {
	for i := range l.shards {
		if err := l.shards[i].refused.Load(); err != nil {
			return *err
		}
	}
	return nil
}

// disconnected returns an error if a connection is down.
func (l *Log) disconnected() error {
	err := l.publish.Err()
	for i := 0; err == nil && i < len(l.consume); i++ {
		err = l.consume[i].Err()
	}
	if err != nil {
		return errNoConnection(err)
	}
	return nil
}

func errNoConnection(cause error) error {
	return &messages.UnavailableError{What: "log", Reason: "no connection to the broker", Err: cause}
}

// recordRead records whether the broker has delivered or refused a shard's stream. Other errors
// prove neither.
func (l *Log) recordRead(shard int, err error) {
	if err == nil {
		l.shards[shard].refused.Store(nil)
	} else if reply, ok := errors.AsType[*amqp.Error](err); ok && reply.Server && reply.Recover {
		l.shards[shard].refused.Store(&err)
	}
}

// probe asks the broker whether it delivers a shard's stream.
func (l *Log) probe(ctx context.Context, shard int) error {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	_, err := l.fetch(ctx, shard, "next", 1)
	if err != nil {
		err = l.readError(ctx, err)
	}
	l.recordRead(shard, err)
	return err
}

// retryRefusedLoop probes the refused streams of a connection for reading, also those that this
// node no longer reads. It moves the connection to the next broker while this one has no replica.
func (l *Log) retryRefusedLoop(c *Conn) {
	var (
		moves  = newBackoff(2*time.Second, maxMoveBackoff)
		moveAt time.Time
		// surveyed is set once all streams were probed because one had no replica.
		surveyed bool
	)
	for l.sleep(time.Second) {
		var err error
		for i := 0; i < len(l.shards) && err == nil; i++ {
			if l.readConn(i) == c && l.shards[i].refused.Load() != nil {
				err = l.probe(l.ctx, i)
			}
		}
		if hasNoReplica(err) && !surveyed { // so that the node does not take shards before the last replica is there
			surveyed = true
			for i := 0; i < len(l.shards) && c.Err() == nil; i++ {
				if l.readConn(i) == c {
					_ = l.probe(l.ctx, i)
				}
			}
		}
		switch {
		case err == nil:
			moves.Reset()
			moveAt, surveyed = time.Time{}, false
		case !hasNoReplica(err):
		case moveAt.IsZero(): // the replica may be starting
			moveAt = time.Now().Add(moves.NextBackOff())
		case time.Now().After(moveAt):
			c.leave(c.Generation(), err)
			moveAt = time.Time{}
		}
	}
}

// watchConfirmsLoop notices appends that the broker does not confirm, and drops their connection,
// so that they fail and their callers retry on the next broker. It counts rounds instead of time,
// so that a suspended process does not blame the broker.
func (l *Log) watchConfirmsLoop() {
	var (
		confirmed = make([]uint64, len(l.shards))
		waited    = make([]int, len(l.shards))
		// The last stall: where it was, and for how many more rounds it counts.
		shard, broker, left int
	)
	for l.sleep(time.Second) {
		state := l.publish.state.Load()
		if left--; state.link != nil && state.link.broker != broker {
			left = 0
		}
		longest := 0
		for i := range l.shards {
			p := l.shards[i].publisher.Load()
			switch {
			case p != nil && p.confirmed.Load() != confirmed[i]:
				confirmed[i], waited[i] = p.confirmed.Load(), 0
				if i == shard {
					left = 0
				}
			case p == nil || p.unconfirmed.Load() == 0 || state.link == nil || state.blocked:
				waited[i] = 0
			default:
				waited[i]++
			}
			if waited[i] > waited[longest] {
				longest = i
			}
		}
		if waited[longest] < stalledAfter {
			if left <= 0 {
				l.stalled.Store(nil)
			}
			continue
		}
		shard, broker, left = longest, state.link.broker, stallMemory
		err := &messages.UnavailableError{What: "log", Reason: fmt.Sprintf(
			"the broker at %s does not confirm appends: it hangs, or does not reach the other replicas", l.publish.Addr(),
		)}
		l.stalled.Store(err)
		if waited[longest] >= leaveAfter {
			clear(waited)
			l.publish.leave(state.gen, err)
			for _, c := range l.consume { // the replicas there may be behind
				if s := c.state.Load(); len(c.brokers) > 1 && s.link != nil && s.link.broker == broker {
					c.leave(s.gen, err)
				}
			}
		}
	}
}

// sleep waits for d, and returns false if the log is closed first.
func (l *Log) sleep(d time.Duration) bool {
	select {
	case <-time.After(d):
		return true
	case <-l.ctx.Done():
		return false
	}
}
