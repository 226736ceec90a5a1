package rabbitmq

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"footfall/deploy/local"
	"footfall/messages"
	"footfall/messages/footfallv1"
)

// deadLetterTest is a dead-letter queue for one test.
type deadLetterTest struct {
	*bridgeTest
	queue *DeadLetterQueue
}

func newDeadLetterTest(t *testing.T, broker *local.Broker) *deadLetterTest {
	r := newBridgeTest(t, broker, 1)
	p, err := NewPublisher(t.Context(), r.conn("publish"), PublisherOptions{Name: "dead"})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, p.Close()) })
	return &deadLetterTest{r, NewDeadLetterQueue(DeadLetterQueueOptions{Topology: r.Topology, Publisher: p, Conn: r.conn("process")})}
}

// deadLetter returns dead letter number n of shard 3.
func deadLetter(n int) *footfallv1.DeadLetter {
	return &footfallv1.DeadLetter{
		Id: messages.DeadLetterID(3, messages.Position{Offset: uint64(n), Index: 1}), Source: messages.ShardSource(3),
		Shard: 3, Offset: int64(n), Index: 1, Field: "time", Reason: "is required: " + fmt.Sprint(n), EventId: "e", CustomerId: "900",
		ContentType: messages.ContentProtobuf, Type: messages.TypeEvent, Body: []byte{byte(n), byte(n >> 8), 0xff},
	}
}

// process returns the processed dead letters. action chooses what happens to each, by its index.
func (r *deadLetterTest) process(action func(i int, l *footfallv1.DeadLetter) messages.DeadLetterAction) (seen []*footfallv1.DeadLetter) {
	require.NoError(r.t, r.queue.Process(r.t.Context(), func(l *footfallv1.DeadLetter) (messages.DeadLetterAction, error) {
		seen = append(seen, l)
		return action(len(seen)-1, l), nil
	}))
	return seen
}

func keepAll(int, *footfallv1.DeadLetter) messages.DeadLetterAction { return messages.KeepDeadLetter }

func requireDeadLetters(t *testing.T, want, got []*footfallv1.DeadLetter) {
	t.Helper()
	ids := func(deadLetters []*footfallv1.DeadLetter) (ids []string) {
		for _, l := range deadLetters {
			ids = append(ids, l.Id)
		}
		return ids
	}
	require.Equal(t, ids(want), ids(got))
	for i := range want {
		require.True(t, proto.Equal(want[i], got[i]), "dead letter %d: %v is %v", i, want[i], got[i])
	}
}

// TestDeadLetterQueueProcess compares the queue with a list, over many calls of Process that keep,
// remove, stop and fail at random places.
func TestDeadLetterQueueProcess(t *testing.T) {
	r := newDeadLetterTest(t, sharedBroker(t))
	rng := rand.New(rand.NewPCG(4, 4))
	var want []*footfallv1.DeadLetter
	next := 0
	for range 60 {
		var more []*footfallv1.DeadLetter
		for range rng.IntN(12) {
			more = append(more, deadLetter(next))
			next++
		}
		require.NoError(t, r.queue.Put(t.Context(), more...))
		want = append(want, more...)
		removal, end := rng.Float64()/2, rng.IntN(3*len(want)+1)
		failure := errors.New("test failure")
		fails := rng.IntN(2) == 0
		var left, seen []*footfallv1.DeadLetter
		err := r.queue.Process(t.Context(), func(l *footfallv1.DeadLetter) (messages.DeadLetterAction, error) {
			seen = append(seen, l)
			switch {
			case len(seen)-1 == end && fails:
				return messages.RemoveDeadLetter, failure
			case len(seen)-1 == end:
				return messages.StopProcessing, nil
			case rng.Float64() < removal:
				return messages.RemoveDeadLetter, nil
			}
			left = append(left, l)
			return messages.KeepDeadLetter, nil
		})
		shown := min(len(want), end+1)
		requireDeadLetters(t, want[:shown], seen)
		if end < len(want) {
			if fails {
				require.ErrorIs(t, err, failure)
			} else {
				require.NoError(t, err)
			}
			left = append(left, want[end:]...)
		} else {
			require.NoError(t, err)
		}
		want = left
	}
	require.NotEmpty(t, want)
	requireDeadLetters(t, want, r.process(keepAll))
	r.process(func(int, *footfallv1.DeadLetter) messages.DeadLetterAction { return messages.RemoveDeadLetter })
	require.Empty(t, r.process(keepAll))
}

// TestDeadLetterQueueDuplicates puts dead letters twice, as a crash between a confirm and the next
// step does.
func TestDeadLetterQueueDuplicates(t *testing.T) {
	r := newDeadLetterTest(t, sharedBroker(t))
	for _, n := range []int{0, 1, 2, 1, 3, 0} {
		require.NoError(t, r.queue.Put(t.Context(), deadLetter(n)))
	}
	requireDeadLetters(t, []*footfallv1.DeadLetter{deadLetter(0), deadLetter(1), deadLetter(2), deadLetter(3)}, r.process(keepAll))
	// Both duplicates are removed, even if the second comes after the dead letter at which
	// processing stopped.
	r.process(func(i int, _ *footfallv1.DeadLetter) messages.DeadLetterAction {
		return []messages.DeadLetterAction{messages.RemoveDeadLetter, messages.StopProcessing}[i]
	})
	requireDeadLetters(t, []*footfallv1.DeadLetter{deadLetter(1), deadLetter(2), deadLetter(3)}, r.process(keepAll))
	r.process(func(i int, _ *footfallv1.DeadLetter) messages.DeadLetterAction {
		return []messages.DeadLetterAction{messages.RemoveDeadLetter, messages.RemoveDeadLetter, messages.KeepDeadLetter}[i]
	})
	requireDeadLetters(t, []*footfallv1.DeadLetter{deadLetter(3)}, r.process(keepAll))
	require.Equal(t, 1, r.depth(r.DeadLetterName()))
}

// TestDeadLetterQueueForeignMessages processes messages that are not from nodes: moved by a policy
// of the broker, without our headers, and with the ID of another dead letter.
func TestDeadLetterQueueForeignMessages(t *testing.T) {
	r := newDeadLetterTest(t, sharedBroker(t))
	ch := r.channel("others")
	defer ch.Close()
	require.NoError(t, ch.Confirm(false))
	put := func(exchange, key string, msg amqp.Publishing) {
		c, err := ch.PublishWithDeferredConfirm(exchange, key, true, false, msg)
		require.NoError(t, err)
		require.True(t, c.Wait())
	}
	require.NoError(t, r.queue.Put(t.Context(), deadLetter(7)))
	put("", r.DeadLetterName(), amqp.Publishing{
		MessageId: deadLetter(7).Id, Body: []byte("false"),
		Headers: amqp.Table{HeaderReason: []byte("because"), HeaderPosition: "x/y", HeaderSource: int32(3), HeaderField: "\xff"},
	})
	put(r.DeadLetterName(), "", amqp.Publishing{ContentType: "\xff", Type: "t", Body: []byte("plain")})
	short := r.Prefix + ".short"
	_, err := ch.QueueDeclare(short, true, false, false, false, amqp.Table{"x-message-ttl": int32(0), "x-dead-letter-exchange": r.DeadLetterName()})
	require.NoError(t, err)
	put("", short, amqp.Publishing{ContentType: messages.ContentJSON, MessageId: "m", Body: []byte("{}")})
	await(t, "the broker has moved it", func() bool { return r.depth(r.DeadLetterName()) == 4 })

	got := r.process(keepAll)
	for _, l := range got[1:] {
		require.Regexp(t, "^foreign-[0-9a-f]{32}$", l.Id)
		l.Id = ""
		_, err := proto.Marshal(l)
		require.NoError(t, err)
	}
	requireDeadLetters(t, []*footfallv1.DeadLetter{
		deadLetter(7),
		{Reason: "because", Body: []byte("false")},
		{Reason: "the publisher gave no reason", Type: "t", Body: []byte("plain")},
		{Reason: "the broker moved it here: expired", Source: short, ContentType: messages.ContentJSON, Body: []byte("{}")},
	}, got)
	// Removing our dead letter keeps the message that has copied its ID.
	r.process(func(i int, _ *footfallv1.DeadLetter) messages.DeadLetterAction {
		if i == 0 {
			return messages.RemoveDeadLetter
		}
		return messages.KeepDeadLetter
	})
	require.Equal(t, "false", string(r.process(keepAll)[0].Body))
}

func TestDeadLetterQueuePut(t *testing.T) {
	r := newDeadLetterTest(t, sharedBroker(t))
	require.ErrorContains(t, r.queue.Put(t.Context(), &footfallv1.DeadLetter{}), "the ID must have 1 to 255 bytes, not 0")
	long := deadLetter(1)
	long.Reason, long.Field, long.EventId, long.CustomerId = string(make([]byte, 1<<20)), "ä"+string(make([]byte, 1<<20)), "\xff", string(make([]byte, 1000))
	require.NoError(t, r.queue.Put(t.Context(), long))
	got := r.process(keepAll)
	require.Len(t, got, 1)
	require.Equal(t, long.Body, got[0].Body)
	require.Len(t, got[0].Reason, maxReasonText)

	// Without the queue, Put and Process fail.
	ch := r.channel("delete")
	defer ch.Close()
	_, err := ch.QueueDelete(r.DeadLetterName(), false, false, false)
	require.NoError(t, err)
	var returned *ReturnedError
	require.ErrorAs(t, r.queue.Put(t.Context(), deadLetter(2)), &returned)
	require.Error(t, r.queue.Process(t.Context(), nil))
}

// TestDeadLetterQueueMany processes more dead letters than a window holds, several times in a row.
func TestDeadLetterQueueMany(t *testing.T) {
	r := newDeadLetterTest(t, sharedBroker(t))
	var want []*footfallv1.DeadLetter
	for n := range 300 {
		l := deadLetter(n)
		l.Body = make([]byte, 100<<10)
		want = append(want, l)
	}
	require.NoError(t, r.queue.Put(t.Context(), want...))
	for _, end := range []int{0, 1, 31, 32, 33, 299, 40, 500} {
		seen := r.process(func(i int, _ *footfallv1.DeadLetter) messages.DeadLetterAction {
			if i == end {
				return messages.StopProcessing
			}
			return messages.KeepDeadLetter
		})
		requireDeadLetters(t, want[:min(len(want), end+1)], seen)
	}
	r.process(func(i int, _ *footfallv1.DeadLetter) messages.DeadLetterAction {
		if i%3 == 0 {
			return messages.RemoveDeadLetter
		}
		return messages.KeepDeadLetter
	})
	want = slices.DeleteFunc(want, func(l *footfallv1.DeadLetter) bool { return l.Offset%3 == 0 })
	requireDeadLetters(t, want, r.process(keepAll))
}

// TestDeadLetterQueueOneAtATime calls Process concurrently: the second call waits for the first.
func TestDeadLetterQueueOneAtATime(t *testing.T) {
	r := newDeadLetterTest(t, sharedBroker(t))
	require.NoError(t, r.queue.Put(t.Context(), deadLetter(1), deadLetter(2)))
	inside, leave, done := make(chan struct{}), make(chan struct{}), make(chan []*footfallv1.DeadLetter)
	go r.process(func(i int, _ *footfallv1.DeadLetter) messages.DeadLetterAction {
		if i == 0 {
			close(inside)
			<-leave
		}
		return messages.KeepDeadLetter
	})
	<-inside
	go func() { done <- r.process(keepAll) }()
	select {
	case <-done:
		require.Fail(t, "the second call did not wait")
	case <-time.After(50 * time.Millisecond):
	}
	close(leave)
	requireDeadLetters(t, []*footfallv1.DeadLetter{deadLetter(1), deadLetter(2)}, <-done)
}

// TestDeadLetterQueueBrokerKilled kills the broker between two calls of Process, and during one.
func TestDeadLetterQueueBrokerKilled(t *testing.T) {
	local.SkipUnlessHeavy(t)
	r := newDeadLetterTest(t, local.TestBroker(t, local.BrokerOptions{}))
	require.NoError(t, r.broker.Settle(t.Context()))
	var want []*footfallv1.DeadLetter
	for n := range 40 {
		want = append(want, deadLetter(n))
	}
	require.NoError(t, r.queue.Put(t.Context(), want...))
	r.process(func(i int, _ *footfallv1.DeadLetter) messages.DeadLetterAction {
		if i%4 == 0 {
			return messages.RemoveDeadLetter
		}
		return messages.KeepDeadLetter
	})
	want = slices.DeleteFunc(want, func(l *footfallv1.DeadLetter) bool { return l.Offset%4 == 0 })
	requireDeadLetters(t, want, r.process(keepAll))
	require.NoError(t, r.broker.Kill())
	require.NoError(t, r.broker.Restart(t.Context()))
	var got []*footfallv1.DeadLetter
	again := func() bool {
		got = nil
		return r.queue.Process(t.Context(), func(l *footfallv1.DeadLetter) (messages.DeadLetterAction, error) {
			got = append(got, l)
			return messages.KeepDeadLetter, nil
		}) == nil
	}
	await(t, "the queue is back", again)
	requireDeadLetters(t, want, got)

	n := 0
	require.Error(t, r.queue.Process(t.Context(), func(*footfallv1.DeadLetter) (messages.DeadLetterAction, error) {
		if n++; n == 10 {
			require.NoError(t, r.broker.Kill())
		}
		return messages.KeepDeadLetter, nil
	}))
	require.NoError(t, r.broker.Restart(t.Context()))
	await(t, "the queue is back", again)
	requireDeadLetters(t, want, got)
}
