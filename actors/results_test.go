package actors

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/types/known/timestamppb"

	"footfall/actors/appender"
	"footfall/messages"
	"footfall/messages/footfallv1"
)

// idIn returns an ID that begins with prefix, of a customer of a shard.
func idIn(shard int, prefix string) string {
	for i := 0; ; i++ {
		if id := fmt.Sprintf("%s%d", prefix, i); messages.ShardOf(id, 4) == shard {
			return id
		}
	}
}

// outcome publishes an event and returns the outcome of it, through all shards that it was passed
// on to.
func (n *testNode) outcome(ev *footfallv1.Event) string {
	n.t.Helper()
	shard := messages.ShardOf(ev.GetCustomerId(), n.cfg.Shards)
	results, err := n.host.AppendApplied(n.t.Context(), shard, messages.EncodeEvents(shard, ev))
	require.NoError(n.t, err)
	require.Len(n.t, results, 1)
	r := results[0]
	for r.Sequence > 0 {
		source := shard
		shard = r.Shard
		r, err = n.host.AwaitRelay(n.t.Context(), shard, source, r.Sequence)
		require.NoError(n.t, err)
	}
	if r.FieldError != nil {
		return r.Outcome.String() + ": " + r.FieldError.Error()
	}
	return r.Outcome.String()
}

func TestAppendApplied(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newTestNode(t, nil)
		n.start()
		defer func() { n.stop() }()
		refund := func(id, order string) *footfallv1.Event {
			return &footfallv1.Event{
				EventId: id, CustomerId: "900", Time: timestamppb.New(day1.Add(time.Hour)),
				Kind: &footfallv1.Event_Refund{Refund: &footfallv1.Refund{BasketId: order, Amount: "1.00"}},
			}
		}
		order := purchase("900", "b-1", day1, "10.00")
		require.Equal(t, "applied", n.outcome(order))
		require.Equal(t, "repeated", n.outcome(order))
		require.Equal(t, "corrected", n.outcome(purchase("900", "b-1", day1, "11.00")))
		require.Equal(t, "repeated", n.outcome(order), "a retry that arrives after the correction")
		require.Equal(t, "held", n.outcome(refund("r-1", "b-2")))
		_, err := n.host.Tick(t.Context(), "2017-01-01")
		require.NoError(t, err)
		require.NoError(t, n.host.WaitIdle(t.Context(), false))
		require.Equal(t, "early", n.outcome(purchase("900", "b-3", day1.AddDate(0, 0, 9), "1.00")))
		require.Contains(t, n.outcome(purchase("900", "b-4", day1, "ten")), "refused: purchase.lines[0].amount")

		// Many events have their results in their order.
		var events []*footfallv1.Event
		for i := range 2*appender.MaxEvents + 10 {
			events = append(events, purchase("900", fmt.Sprintf("m-%d", i/2), day1, "1.00")) // each twice
		}
		results, err := n.host.AppendApplied(t.Context(), messages.ShardOf("900", 4), messages.EncodeEvents(messages.ShardOf("900", 4), events...))
		require.NoError(t, err)
		require.Len(t, results, len(events))
		for i, r := range results {
			require.Equal(t, []string{"applied", "repeated"}[i%2], r.Outcome.String(), i)
		}

		// Ten callers publish the same event at the same time.
		var wg sync.WaitGroup
		var mu sync.Mutex
		got := map[string]int{}
		for range 10 {
			wg.Go(func() {
				r, err := n.host.AppendApplied(t.Context(), messages.ShardOf("901", 4), messages.EncodeEvents(messages.ShardOf("901", 4), purchase("901", "b-1", day1, "1.00")))
				mu.Lock()
				defer mu.Unlock()
				if err == nil {
					got[r[0].Outcome.String()]++
				}
			})
		}
		wg.Wait()
		require.Equal(t, map[string]int{"applied": 1, "repeated": 9}, got)
		n.verify()
	})
}

// TestResultsOfLostShards loses a shard, and then time, while a caller waits: the events are in the
// log, and the caller learns that.
func TestResultsOfLostShards(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newTestNode(t, nil)
		n.start()
		defer func() { n.stop() }()
		shard := messages.ShardOf("900", 4)
		hold, held := make(chan struct{}), make(chan struct{})
		waiting := make(chan error, 1)
		append1 := func(ctx context.Context, id string) {
			results, err := n.host.AppendApplied(ctx, shard, messages.EncodeEvents(shard, purchase("900", id, day1, "1.00")))
			if len(results) > 0 {
				err = errors.New("has a result")
			}
			waiting <- err
		}
		n.log.onAppend = func(_ int, records []messages.Record) (int, error) {
			n.log.onAppend = nil
			n.host.shards[shard].inject(func() {
				close(held)
				<-hold
				panic("a bug")
			})
			return len(records), nil
		}
		go append1(t.Context(), "b-1")
		<-held
		close(hold)
		var unknown *UnknownResultError
		require.ErrorAs(t, <-waiting, &unknown)
		<-time.After(2 * retryBackoff)
		require.NoError(t, n.host.WaitFor(t.Context(), "900", "b-1"), "the event is in the log")

		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		hold, held = make(chan struct{}), make(chan struct{})
		n.log.onAppend = func(_ int, records []messages.Record) (int, error) {
			n.log.onAppend = nil
			n.host.shards[shard].inject(func() {
				close(held)
				<-hold
			})
			return len(records), nil
		}
		go append1(ctx, "b-2")
		<-held
		require.ErrorAs(t, <-waiting, &unknown)
		require.ErrorIs(t, unknown, context.DeadlineExceeded)
		close(hold)
		require.NoError(t, n.host.WaitFor(t.Context(), "900", "b-2"))
		require.Empty(t, n.host.shards[shard].waiters.results.waiting)
		n.verify()
	})
}

// TestIdentify identifies customers one after the other. IDs are in the same shard and in different
// ones, and sort before or after each other.
func TestIdentify(t *testing.T) {
	for _, shards := range [][2]int{{0, 0}, {0, 1}, {2, 1}} {
		for _, order := range []string{"the guest sorts first", "the customer sorts first"} {
			t.Run(fmt.Sprint(shards, order), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					n := newTestNode(t, nil)
					n.start()
					defer func() { n.stop() }()
					anna, own, bob := idIn(shards[0], "m-anna"), idIn(shards[1], "a-guest"), idIn(3, "n-bob")
					if order == "the customer sorts first" {
						own = idIn(shards[1], "z-guest")
					}
					tablet := idIn(shards[1], "guest:t")
					at := day1
					next := func() time.Time { at = at.Add(time.Minute); return at }
					count := func(id, customer string, orders int) {
						t.Helper()
						a := n.askPerson(id)
						require.EqualValues(t, orders, a.Record.Lifetime().Purchases, id)
						require.Equal(t, customer, a.Record.KnownAs(), id)
					}

					// A shop's own guest ID joins once.
					require.Equal(t, "applied", n.outcome(purchase(own, "o-1", next(), "1.00")))
					require.Equal(t, "applied", n.outcome(purchase(anna, "o-2", next(), "1.00")))
					require.Equal(t, "joined", n.outcome(identify(own, "i-1", anna, next(), false)))
					require.Equal(t, "repeated", n.outcome(purchase(own, "o-1", day1.Add(time.Minute), "1.00")))
					require.Equal(t, "applied", n.outcome(purchase(own, "o-3", next(), "1.00")))
					require.Equal(t, "applied", n.outcome(identify(own, "i-2", anna, next(), false)), "the next login")
					require.Contains(t, n.outcome(identify(own, "i-3", bob, next(), false)), "refused: identify.known_as")
					count(own, anna, 3)
					count(anna, anna, 3)

					// A tablet is used by two customers. What it did before the second one stays
					// with the first.
					require.Equal(t, "applied", n.outcome(purchase(tablet, "o-4", next(), "1.00")))
					require.Equal(t, "joined", n.outcome(identify(tablet, "i-4", anna, next(), false)))
					require.Equal(t, "applied", n.outcome(purchase(tablet, "o-5", next(), "1.00")))
					require.Equal(t, "applied", n.outcome(identify(tablet, "i-5", bob, next(), false)))
					require.Equal(t, "applied", n.outcome(purchase(tablet, "o-6", next(), "1.00")))
					count(anna, anna, 5)
					count(tablet, bob, 1)

					// Two known customers are merged only by a publisher that may do so.
					require.Contains(t, n.outcome(identify(bob, "i-6", anna, next(), false)), "refused: identify.known_as")
					require.Equal(t, "joined", n.outcome(identify(bob, "i-7", anna, next(), true)))
					for _, id := range []string{anna, bob, own, tablet} {
						count(id, anna, 6)
					}
					require.NotContains(t, n.outcome(identify(own, "i-8", anna, next(), false)), "refused", "a login after the merge")
					require.NotContains(t, n.outcome(identify(own, "i-9", bob, next(), false)), "refused", "a login under the other name")
					count(own, bob, 6)
					n.settle()
					n.verify()
				})
			})
		}
	}
}

// TestMergeThroughTheQueue publishes a merge through the queue of unsharded events, as any
// publisher can: it does not join known customers.
func TestMergeThroughTheQueue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newTestNode(t, nil)
		n.start()
		defer func() { n.stop() }()
		n.publish(identify("guest:1", "i-1", "anna", day1, false), identify("guest:2", "i-2", "bob", day1, false))
		n.settle()
		body, err := (&footfallv1.EventBatch{Events: []*footfallv1.Event{identify("anna", "i-3", "bob", day1, true)}}).MarshalVT()
		require.NoError(t, err)
		require.NoError(t, n.log.Append(t.Context(), messages.ShardOf("anna", 4), []messages.Record{
			{Type: messages.BatchRecord, FromNode: true, MessageID: messages.MessageID{1}, Body: body},
		}))
		var refused *RejectedError
		require.ErrorAs(t, n.host.WaitFor(t.Context(), "anna", "i-3"), &refused)
		n.settle()
		require.Equal(t, "anna", n.askPerson("anna").CustomerID)
		require.Equal(t, "bob", n.askPerson("bob").CustomerID)
	})
}
