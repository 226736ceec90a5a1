package actors

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/types/known/timestamppb"

	"footfall/actors/audiences"
	"footfall/actors/logscan"
	"footfall/actors/resync"
	"footfall/behavior"
	"footfall/behavior/catalogue"
	"footfall/behavior/cycle"
	"footfall/behavior/value"
	"footfall/deploy/local"
	"footfall/messages"
	"footfall/messages/footfallv1"
	"footfall/store"
)

var newYork = func() *time.Location {
	loc, err := time.LoadLocation("America/New_York")
	if err != nil {
		panic(err)
	}
	return loc
}()

// testNode is a node's host with a log and a store in memory, which survive a restart.
type testNode struct {
	t      *testing.T
	cfg    Config
	log    *memLog
	store  *memStore
	scorer Scorer
	host   *Host
	// durable, unless nil, is used in place of store. audiences are the first rules.
	durable   store.CheckpointStore
	audiences *audiences.Set
	catalogue *catalogue.Catalogue
	resync    resync.Config
	shop      *value.Shop
}

// typicalShop returns an edition of a shop with the default horizons and the typical weights.
func typicalShop(edition uint64) *value.Shop {
	shop := value.NewShop(cycle.Settings{})
	shop.Returns, shop.Edition = value.FitReturns(nil, 0, shop.Horizons), edition
	return shop
}

func newTestNode(t *testing.T, scorer Scorer) *testNode {
	return &testNode{
		t: t, log: newMemLog(), store: newMemStore(), scorer: scorer, shop: typicalShop(1),
		cfg: Config{
			Node: "n1", Shards: 4, Location: newYork, Currency: "USD",
			Clock: footfallv1.ClockMode_CLOCK_MODE_DRIVEN, Now: time.Now, CheckpointInterval: time.Second,
			saturated: func() bool { return false },
		},
	}
}

func (n *testNode) start() {
	n.t.Helper()
	var err error
	var checkpoints store.CheckpointStore = n.store
	if n.durable != nil {
		checkpoints = n.durable
	}
	n.host, err = NewHost(n.cfg, n.log, checkpoints, n.scorer)
	require.NoError(n.t, err)
	n.host.SetCatalogue(n.catalogue)
	n.host.SetResync(n.resync)
	n.host.SetShop(n.shop)
	if n.audiences != nil {
		n.host.SetAudiences(n.audiences)
	}
	require.NoError(n.t, n.host.Start(n.t.Context()))
}

func (n *testNode) stop() {
	n.t.Helper()
	require.NoError(n.t, n.host.Stop(context.WithoutCancel(n.t.Context())))
}

// crash stops the host without a last checkpoint, as kill -9 does.
func (n *testNode) crash() {
	n.store.mu.Lock()
	for shard := range n.store.epochs {
		n.store.epochs[shard] += 1000
	}
	n.store.mu.Unlock()
	if n.durable != nil {
		for shard := range n.cfg.Shards {
			_, err := n.durable.Acquire(n.t.Context(), shard, "another")
			require.NoError(n.t, err)
		}
	}
	_ = n.host.Stop(context.WithoutCancel(n.t.Context()))
}

// publish appends events to the logs of their customers' shards.
func (n *testNode) publish(events ...*footfallv1.Event) {
	n.t.Helper()
	byShard := map[int][]*footfallv1.Event{}
	for _, ev := range events {
		s := messages.ShardOf(ev.CustomerId, n.cfg.Shards)
		byShard[s] = append(byShard[s], ev)
	}
	for s, evs := range byShard {
		require.NoError(n.t, n.host.Append(n.t.Context(), s, evs))
	}
}

// panicIn makes a shard panic.
func (n *testNode) panicIn(shard int) {
	done := make(chan struct{})
	n.host.shards[shard].inject(func() {
		defer close(done)
		panic("a bug")
	})
	<-done
}

// verify checks that every shard's state equals the fold of its log.
func (n *testNode) verify() {
	n.t.Helper()
	for s := range n.cfg.Shards {
		v, err := n.host.Verify(n.t.Context(), s)
		require.NoError(n.t, err)
		require.Empty(n.t, v.Differences, "shard %d", s)
	}
}

var day1 = time.Date(2017, 1, 1, 12, 0, 0, 0, newYork)

func purchase(customer, id string, at time.Time, amount string) *footfallv1.Event {
	return basket(customer, id, at, line("GROCERY", amount))
}

func basket(customer, id string, at time.Time, lines ...*footfallv1.Line) *footfallv1.Event {
	return &footfallv1.Event{
		EventId: id, CustomerId: customer, Time: timestamppb.New(at),
		Kind: &footfallv1.Event_Purchase{Purchase: &footfallv1.Purchase{BasketId: id, Lines: lines}},
	}
}

func line(department, amount string) *footfallv1.Line {
	return &footfallv1.Line{ProductId: "p", Department: department, Quantity: 1, Amount: amount}
}

func TestAskAndWaitFor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newTestNode(t, nil)
		n.start()
		defer n.stop()

		_, err := n.host.Ask(t.Context(), "900")
		var notFound *NotFoundError
		require.ErrorAs(t, err, &notFound)

		n.publish(purchase("900", "b-1", day1, "10.00"), purchase("900", "b-1", day1, "10.00"))
		require.NoError(t, n.host.WaitFor(t.Context(), "900", "b-1"))
		require.NoError(t, n.host.WaitIdle(t.Context(), true))
		a, err := n.host.Ask(t.Context(), "900")
		require.NoError(t, err)
		require.EqualValues(t, 1, a.Record.Lifetime().Purchases)
		require.EqualValues(t, 10_0000, a.Record.Lifetime().Spend)
		require.Equal(t, day1.UnixMilli(), a.AsOf, "before the first tick, the answer is as of the latest event")

		appended, err := n.host.Tick(t.Context(), "2017-01-01")
		require.NoError(t, err)
		require.True(t, appended)
		appended, err = n.host.Tick(t.Context(), "2017-01-01")
		require.NoError(t, err)
		require.False(t, appended)
		require.NoError(t, n.host.WaitIdle(t.Context(), false))
		a, err = n.host.Ask(t.Context(), "900")
		require.NoError(t, err)
		require.Equal(t, time.Date(2017, 1, 2, 0, 0, 0, 0, newYork).UnixMilli()-1, a.AsOf)

		// An event three days ahead waits for its day.
		future := purchase("900", "b-2", day1.AddDate(0, 0, 3), "1.00")
		n.publish(future)
		var rejected *RejectedError
		require.ErrorAs(t, n.host.WaitFor(t.Context(), "900", "b-2"), &rejected)
		require.Equal(t, "time", rejected.FieldError.Field)

		n.host.NoteRejected("900", "b-3", messages.FieldError{Field: "currency", Reason: "no"})
		require.ErrorAs(t, n.host.WaitFor(t.Context(), "900", "b-3"), &rejected)

		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		require.ErrorIs(t, n.host.WaitFor(ctx, "900", "never"), context.DeadlineExceeded)

		// Events of another shard, unreadable records and control records of publishers become dead
		// letters.
		other := (messages.ShardOf("900", 4) + 1) % 4
		require.NoError(t, n.host.Append(t.Context(), other, []*footfallv1.Event{purchase("900", "b-4", day1, "1.00")}))
		tick, err := (&footfallv1.Control{Kind: &footfallv1.Control_Tick{Tick: &footfallv1.Tick{Date: "2030-01-01"}}}).MarshalVT()
		require.NoError(t, err)
		require.NoError(t, n.log.Append(t.Context(), 0, []messages.Record{
			{Type: messages.ControlRecord, Body: tick},
			{Type: messages.BatchRecord, Body: []byte("nonsense")},
			{Type: messages.EventRecord, Body: []byte{0xff}},
			{Type: 77, Body: tick},
			{Type: messages.UnknownRecord, Body: []byte("text")},
			{Type: messages.JSONRecord, Body: []byte(`[{"event_id":"j-1"`)},
			{Type: messages.JSONRecord, Body: []byte(`[{"event_id":"j-1"}]`)},
		}))
		require.NoError(t, n.host.WaitIdle(t.Context(), false))
		require.NoError(t, n.host.Checkpoint(t.Context()))
		require.Len(t, n.store.dead, 8, "without the future event")
		n.verify()
	})
}

// Queries read in their own goroutines while the shard folds. They must see whole records only.
func TestQueriesBetweenRecords(t *testing.T) {
	n := newTestNode(t, nil)
	n.start()
	defer n.stop()
	shard := messages.ShardOf("900", n.cfg.Shards)
	before := n.host.ShardStatus(shard).Next
	const records = 500
	var asking sync.WaitGroup
	for range 4 {
		asking.Go(func() {
			for seen := uint64(0); seen < records; {
				found, err := n.host.AskMany(t.Context(), []string{"900"})
				if err != nil {
					t.Error(err)
					return
				}
				if found[0] == nil {
					continue
				}
				next := found[0].Next - before
				if !assert.Equal(t, 2*next, uint64(found[0].Record.Lifetime().Purchases)) || !assert.GreaterOrEqual(t, next, seen) {
					return
				}
				seen = next
			}
		})
	}
	for i := range records {
		at := day1.Add(time.Duration(i) * time.Minute)
		n.publish(purchase("900", fmt.Sprintf("a-%d", i), at, "1.00"), purchase("900", fmt.Sprintf("b-%d", i), at, "1.00"))
	}
	asking.Wait()
}

// TestFoldsOnceDespiteCrashes publishes duplicates, late events and ticks, and crashes at random,
// with memory for only a few customers. Each event must count once, and the state must equal the
// fold.
func TestFoldsOnceDespiteCrashes(t *testing.T) {
	eachSeed(t, local.Size[uint64](1, 8), 1, testCrashes)
}

// eachSeed runs a random test with several seeds, each in a bubble with a clock of its own.
func eachSeed(t *testing.T, seeds, stream uint64, test func(*testing.T, *rand.Rand)) {
	for seed := range seeds {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { test(t, rand.New(rand.NewPCG(seed, stream))) })
		})
	}
}

func testCrashes(t *testing.T, rnd *rand.Rand) {
	scorer := &echoScorer{}
	n := newTestNode(t, scorer)
	n.cfg.MemoryBudget = 1 // the minimum: most customers are passivated
	var failing atomic.Bool
	n.store.onCheckpoint = func(*messages.Checkpoint) error {
		if failing.Load() {
			return errors.New("the store is down")
		}
		return nil
	}
	n.start()
	applied := map[string]map[string]bool{}
	now := day1
	sequence := uint64(0)
	var again []*footfallv1.Event // the last events, to publish again
	for round := range 60 {
		var events []*footfallv1.Event
		for range rnd.IntN(400) {
			customer := fmt.Sprintf("c%d", rnd.IntN(3000))
			if rnd.IntN(10) == 0 {
				customer = "busy"
			}
			ev := purchase(customer, fmt.Sprintf("e%d", rnd.IntN(1<<40)), now.Add(-time.Duration(rnd.IntN(72))*time.Hour), "3.50")
			if rnd.IntN(2) == 0 {
				sequence++
				ev.Producer, ev.Sequence = "file", sequence
			}
			events = append(events, ev)
			if applied[customer] == nil {
				applied[customer] = map[string]bool{}
			}
			applied[customer][ev.EventId] = true
		}
		n.publish(events...)
		if rnd.IntN(3) == 0 {
			n.publish(again...)
		}
		again = events
		switch rnd.IntN(6) {
		case 0:
			_, err := n.host.Tick(t.Context(), now.Format("2006-01-02"))
			require.NoError(t, err)
			now = now.AddDate(0, 0, 1)
		case 1:
			n.crash()
			n.start()
		case 2:
			n.stop()
			n.start()
		case 3:
			failing.Store(round < 50)
			<-time.After(time.Duration(rnd.IntN(3000)) * time.Millisecond)
			failing.Store(false)
		case 4:
			require.NoError(t, n.host.WaitIdle(t.Context(), true))
			n.verify()
		}
	}
	require.NoError(t, n.host.WaitIdle(t.Context(), true))
	n.verify()
	var events, want, resident uint64
	for _, st := range n.host.Status() {
		events += st.Events
		resident += st.Resident
	}
	for customer, ids := range applied {
		want += uint64(len(ids))
		a, err := n.host.Ask(t.Context(), customer)
		require.NoError(t, err)
		require.EqualValues(t, len(ids), a.Record.Lifetime().Events, customer)
		require.Len(t, a.Scores, 2)
		var f behavior.Features
		a.Record.Features(a.Scores[0].Time, behavior.NewCalendar(newYork), &f)
		require.InDelta(t, f[0], a.Scores[0].Value, 1e-4, "the score belongs to the newest state")
	}
	require.Equal(t, want, events)
	require.Less(t, resident, uint64(len(applied)), "most customers are passivated")
	n.stop()
}

// TestSweepScoresAllCustomers checks that the host scores all customers again after a tick, and
// that a crash loses none of these scores.
func TestSweepScoresAllCustomers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		scorer := &echoScorer{full: true}
		n := newTestNode(t, scorer)
		n.cfg.MemoryBudget = 1
		n.start()
		for i := range 8000 {
			n.publish(purchase(fmt.Sprintf("c%d", i), "e1", day1, "1.00"))
		}
		require.NoError(t, n.host.WaitIdle(t.Context(), false))
		scorer.mu.Lock()
		scorer.full = false
		scorer.mu.Unlock()
		require.NoError(t, n.host.WaitIdle(t.Context(), true))
		_, err := n.host.Tick(t.Context(), "2017-01-20")
		require.NoError(t, err)
		require.NoError(t, n.host.WaitIdle(t.Context(), true))
		n.crash()
		n.start()
		require.NoError(t, n.host.WaitIdle(t.Context(), true))
		tick := time.Date(2017, 1, 21, 0, 0, 0, 0, newYork).UnixMilli() - 1
		for i := range 8000 {
			a, err := n.host.Ask(t.Context(), fmt.Sprintf("c%d", i))
			require.NoError(t, err)
			require.Len(t, a.Scores, 2)
			for _, s := range a.Scores {
				require.Equal(t, tick, s.Time)
				require.InDelta(t, 19.5, s.Value, 1e-3, "recency at the tick")
			}
		}
		n.verify()
		n.stop()
	})
}

func TestShardReopensAfterPanic(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newTestNode(t, nil)
		n.start()
		defer n.stop()
		n.publish(purchase("900", "b-1", day1, "10.00"))
		require.NoError(t, n.host.WaitIdle(t.Context(), false))
		shard := messages.ShardOf("900", 4)
		n.panicIn(shard)
		_, err := n.host.Ask(t.Context(), "900")
		var notActive *NotActiveError
		require.ErrorAs(t, err, &notActive)
		require.Equal(t, messages.ShardFailed, notActive.State)
		<-time.After(2 * retryBackoff)
		a, err := n.host.Ask(t.Context(), "900")
		require.NoError(t, err)
		require.EqualValues(t, 1, a.Record.Lifetime().Purchases)
		n.verify()
	})
}

func TestStaleOwnerStepsDown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newTestNode(t, nil)
		n.start()
		old := n.host
		n.publish(purchase("900", "b-1", day1, "10.00"))
		n.start() // another owner, under a higher epoch
		n.publish(purchase("900", "b-2", day1, "10.00"))
		require.NoError(t, n.host.WaitIdle(t.Context(), false))
		<-time.After(5 * time.Second)
		for _, st := range old.Status() {
			require.Equal(t, messages.ShardFailed, st.State)
			var stale *messages.StaleEpochError
			require.ErrorAs(t, st.Err, &stale)
		}
		a, err := n.host.Ask(t.Context(), "900")
		require.NoError(t, err)
		require.EqualValues(t, 2, a.Record.Lifetime().Purchases)
		n.verify()
		n.stop()
		require.NoError(t, old.Stop(t.Context()))
	})
}

// TestReplayAfterLostStore checks that an empty store makes the host replay the whole log, although
// the log has higher epochs than the new store.
func TestReplayAfterLostStore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newTestNode(t, nil)
		for run := range 3 {
			n.start()
			for i := range 200 {
				n.publish(purchase("900", fmt.Sprintf("b-%d-%d", run, i), day1, "1.00"))
			}
			n.stop()
		}
		n.store = newMemStore()
		n.start()
		defer n.stop()
		a, err := n.host.Ask(t.Context(), "900")
		require.NoError(t, err)
		require.EqualValues(t, 600, a.Record.Lifetime().Purchases)
		n.verify()
	})
}

func TestWallClockEndsDays(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newTestNode(t, &echoScorer{})
		n.cfg.Clock = footfallv1.ClockMode_CLOCK_MODE_WALL
		n.cfg.Shards = 1
		n.start()
		defer n.stop()
		_, err := n.host.Tick(t.Context(), "2017-01-01")
		require.ErrorIs(t, err, ErrClock)
		<-time.After(time.Second)
		require.NoError(t, n.host.WaitIdle(t.Context(), true))
		yesterday := func() string { return time.Now().In(newYork).AddDate(0, 0, -1).Format("2006-01-02") }
		require.Equal(t, yesterday(), n.host.Status()[0].LastTick, "at creation")
		n.publish(purchase("900", "b-1", time.Now(), "10.00"))
		today := yesterday()
		for yesterday() == today {
			<-time.After(time.Hour)
		}
		require.NoError(t, n.host.WaitIdle(t.Context(), true))
		a, err := n.host.Ask(t.Context(), "900")
		require.NoError(t, err)
		require.Equal(t, time.Now().UnixMilli(), a.AsOf)
		require.Equal(t, yesterday(), n.host.Status()[0].LastTick, "after midnight")
		require.Less(t, time.Since(time.UnixMilli(a.Scores[0].Time)), time.Hour, "scored again at midnight")
	})
}

func TestHistory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newTestNode(t, nil)
		n.start()
		defer n.stop()
		for i := range 5 {
			n.publish(purchase("900", fmt.Sprintf("b-%d", i), day1.AddDate(0, 0, i), "10.00"), purchase("901", "x", day1, "1.00"))
		}
		again := purchase("900", "b-9", day1, "10.00")
		again.Producer, again.Sequence = "till", 7
		n.publish(again, again, purchase("900", "b-0", day1, "10.00"))
		require.NoError(t, n.host.WaitIdle(t.Context(), false))
		var got []string
		truncated, err := n.host.History(t.Context(), "900", 4, func(e logscan.HistoryEntry) error {
			got = append(got, fmt.Sprintf("%s %s %d", e.Event.GetEventId(), e.Outcome, e.Record.Lifetime().Purchases))
			return nil
		})
		require.NoError(t, err)
		require.True(t, truncated)
		require.Equal(t, []string{"b-4 applied 5", "b-9 applied 6", "b-9 repeated 6", "b-0 repeated 6"}, got)
	})
}
