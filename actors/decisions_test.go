package actors

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/types/known/timestamppb"

	"footfall/actors/audiences"
	"footfall/actors/fold"
	"footfall/behavior/cycle"
	"footfall/behavior/value"
	"footfall/deploy/local"
	"footfall/messages"
	"footfall/messages/footfallv1"
	"footfall/store"
	"footfall/store/pebblestore"
)

// rules compiles audiences from pairs of name and rule.
func rules(t testing.TB, pairs ...string) *audiences.Set {
	t.Helper()
	var all []*footfallv1.Audience
	for i := 0; i < len(pairs); i += 2 {
		all = append(all, &footfallv1.Audience{Name: pairs[i], Where: pairs[i+1]})
	}
	set, errs := audiences.Compile(all)
	require.Empty(t, errs)
	return set
}

// faultyStore is a store whose commits of transitions may fail, before or after they are written.
type faultyStore struct {
	store.CheckpointStore
	mu   sync.Mutex
	fail func() (written bool, err error)
	// checkpoints and customers count what Checkpoint was given.
	checkpoints, customers atomic.Int64
}

func (s *faultyStore) Checkpoint(ctx context.Context, c *messages.Checkpoint) error {
	s.checkpoints.Add(1)
	s.customers.Add(int64(len(c.Customers)))
	return s.CheckpointStore.Checkpoint(ctx, c)
}

func (s *faultyStore) AppendTransitions(ctx context.Context, batches []messages.ShardTransitions) []error {
	s.mu.Lock()
	fail := s.fail
	s.mu.Unlock()
	if fail == nil {
		return s.CheckpointStore.AppendTransitions(ctx, batches)
	}
	written, err := fail()
	errs := make([]error, len(batches))
	if written {
		errs = s.CheckpointStore.AppendTransitions(ctx, batches)
	}
	for i := range errs {
		if errs[i] == nil {
			errs[i] = err
		}
	}
	return errs
}

func (s *faultyStore) setFault(fail func() (bool, error)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.fail = fail
}

// newAudienceNode returns a node on a real store.
func newAudienceNode(t *testing.T) (*testNode, *faultyStore) {
	t.Helper()
	disk, err := pebblestore.Open(t.TempDir(), pebblestore.Options{})
	require.NoError(t, err)
	s := &faultyStore{CheckpointStore: disk}
	n := newTestNode(t, nil)
	n.durable = s
	return n, s
}

// closeStore ends a test on a real store.
func (n *testNode) closeStore() {
	n.t.Helper()
	n.stop()
	require.NoError(n.t, n.durable.Close())
}

// restart starts the node again after a crash or a graceful shutdown.
func (n *testNode) restart(crash bool) {
	if crash {
		n.crash()
	} else {
		n.stop()
	}
	n.start()
}

// transitionsOf returns the stored transitions of a shard.
func (n *testNode) transitionsOf(shard int) (all []*footfallv1.Transition) {
	n.t.Helper()
	_, epoch, err := n.durable.Owner(n.t.Context(), shard)
	require.NoError(n.t, err)
	rows, err := n.durable.Transitions(n.t.Context(), shard, epoch, 0, 1<<20)
	require.NoError(n.t, err)
	for _, row := range rows {
		t := &footfallv1.Transition{}
		require.NoError(n.t, t.UnmarshalVT(row.Body))
		all = append(all, t)
	}
	return all
}

// committed returns all transitions of all shards, and checks what every reader relies on:
// sequences without gaps, one ID for each, and customers who alternately enter and leave, under
// one ID. The result is also the membership that follows from them, by record ID.
func (n *testNode) committed() (all []*footfallv1.Transition, members map[string][]string) {
	n.t.Helper()
	ids, enteredAs := map[string]bool{}, map[[2]string]string{}
	members = map[string][]string{}
	for shard := range n.cfg.Shards {
		for i, tr := range n.transitionsOf(shard) {
			require.EqualValues(n.t, i+1, tr.GetSequence())
			require.False(n.t, ids[tr.GetId()], "ID %s comes twice", tr.GetId())
			ids[tr.GetId()] = true
			membership := [2]string{tr.GetRecordId(), tr.GetAudience()}
			if tr.GetChange() == audiences.Left {
				require.Equal(n.t, enteredAs[membership], tr.GetCustomerId(), "%v", tr)
			}
			enteredAs[membership] = tr.GetCustomerId()
			in := members[tr.GetRecordId()]
			at := slices.Index(in, tr.GetAudience())
			require.Equal(n.t, tr.GetChange() == audiences.Entered, at < 0, "%v", tr)
			if at < 0 {
				in = append(in, tr.GetAudience())
			} else {
				in = slices.Delete(in, at, at+1)
			}
			members[tr.GetRecordId()] = in
			all = append(all, tr)
		}
	}
	return all, members
}

// checkMembers compares the memberships in answers, and the sizes of the audiences, with the ones
// that follow from the transitions. should says in which audiences a customer belongs.
func (n *testNode) checkMembers(customers []string, should func(a *Answer) []string) {
	n.t.Helper()
	require.NoError(n.t, n.host.WaitIdle(n.t.Context(), true))
	_, members := n.committed()
	sizes := map[string]uint64{}
	for _, id := range customers {
		var have []string
		a, err := n.host.Ask(n.t.Context(), id)
		if _, unknown := errors.AsType[*NotFoundError](err); !unknown {
			require.NoError(n.t, err)
			for _, m := range a.Audiences {
				require.Equal(n.t, cmp.Or(a.Record.KnownAs(), id), cmp.Or(m.CustomerID, id), "the ID that has entered")
				have = append(have, m.Name)
				sizes[m.Name]++
			}
			require.Equal(n.t, should(a), have, id)
		}
		slices.Sort(members[id])
		require.ElementsMatch(n.t, members[id], have, id)
	}
	counted := map[string]uint64{}
	for shard := range n.cfg.Shards {
		of, evaluating, err := n.host.AudienceSizes(shard)
		require.NoError(n.t, err)
		require.False(n.t, evaluating)
		for name, size := range of {
			if size > 0 {
				counted[name] += size
			}
		}
	}
	require.Equal(n.t, sizes, counted)
}

// TestMembershipIsTheFoldOfTransitions has customers change, join and be erased while rules change,
// commits fail before or after they are written, and owners crash or release their shards, with
// memory for few customers. The memberships must always match the stored transitions, and in
// the end the rules.
func TestMembershipIsTheFoldOfTransitions(t *testing.T) {
	eachSeed(t, local.Size[uint64](3, 12), 3, testMembership)
}

func testMembership(t *testing.T, rnd *rand.Rand) {
	n, errs := newAudienceNode(t)
	if rnd.IntN(2) == 0 {
		n.scorer = &echoScorer{}
	}
	n.cfg.MemoryBudget = 1
	limit := 3
	set := func() *audiences.Set {
		return rules(t, "loyal", fmt.Sprintf("purchases >= %d", limit), "big", "spend > 30.0")
	}
	n.audiences = set()
	n.start()
	defer n.closeStore()
	var customers []string
	for i := range 400 {
		customers = append(customers, fmt.Sprintf("c%d", i))
	}
	var mu sync.Mutex // guards chance
	chance := rand.New(rand.NewPCG(rnd.Uint64(), 4))
	now := day1
	for round := range 40 {
		var events []*footfallv1.Event
		for range rnd.IntN(200) {
			id := customers[rnd.IntN(len(customers))]
			now = now.Add(time.Second)
			event := fmt.Sprintf("e%d", rnd.Uint64())
			switch rnd.IntN(40) {
			case 0:
				events = append(events, erase(id, event, now))
			case 1:
				events = append(events, identify(id, event, customers[rnd.IntN(len(customers))], now, true))
			default:
				events = append(events, purchase(id, event, now, fmt.Sprintf("%d.00", rnd.IntN(20))))
			}
		}
		n.publish(events...)
		switch action := rnd.IntN(8); action {
		case 0, 1:
			n.restart(action == 0)
		case 2:
			limit = 2 + rnd.IntN(4)
			n.audiences = set()
			n.host.SetAudiences(n.audiences)
		case 3:
			errs.setFault(func() (bool, error) {
				mu.Lock()
				defer mu.Unlock()
				if chance.IntN(3) == 0 {
					return true, nil
				}
				return chance.IntN(2) == 0, errors.New("no answer from the database")
			})
			<-time.After(time.Duration(rnd.IntN(5000)) * time.Millisecond)
		case 4:
			_, err := n.host.Tick(t.Context(), now.Format(time.DateOnly))
			require.NoError(t, err)
			now = now.AddDate(0, 0, 1)
		default:
			errs.setFault(nil)
		}
		if round%10 == 9 {
			errs.setFault(nil)
			settle(t, n.host)
			n.checkMembers(customers, func(a *Answer) (in []string) {
				if a.Redirect != "" {
					return nil
				}
				l := a.Record.Lifetime()
				if l.Spend > 30_0000 {
					in = append(in, "big")
				}
				if int(l.Purchases) >= limit {
					in = append(in, "loyal")
				}
				return in
			})
			n.verify()
		}
	}
}

// TestCauses checks what transitions name as their cause: destinations leave some out.
func TestCauses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, _ := newAudienceNode(t)
		n.cfg.MemoryBudget = 1
		n.audiences = rules(t, "big", "spend > 30.0")
		n.start()
		defer n.closeStore()
		seen := 0
		expect := func(want ...string) {
			t.Helper()
			settle(t, n.host)
			require.NoError(t, n.host.WaitIdle(t.Context(), true))
			all, _ := n.committed()
			slices.SortFunc(all, func(a, b *footfallv1.Transition) int { return a.GetTime().AsTime().Compare(b.GetTime().AsTime()) })
			var got []string
			for _, tr := range all[seen:] {
				who := tr.GetCustomerId()
				if tr.GetRecordId() != who {
					who += " in " + tr.GetRecordId()
				}
				if previous := tr.GetPreviousCustomerId(); previous != "" {
					who += ", before " + previous + ","
				}
				got = append(got, fmt.Sprint(who, " ", tr.GetChange(), " ", tr.GetAudience(), ": ", tr.GetCause()))
			}
			seen = len(all)
			require.ElementsMatch(t, want, got)
			<-time.After(time.Second)
		}
		n.publish(purchase("anna", "1", day1, "40.00"))
		expect("anna entered big: event")

		imported := purchase("ben", "1", day1, "40.00")
		imported.Producer, imported.Sequence = fold.ImportProducer+"orders.csv", 1
		n.publish(imported)
		expect("ben entered big: import")

		corrected := purchase("ben", "1", day1, "4.00")
		corrected.Revision = new(uint32(2))
		n.publish(corrected)
		expect("ben left big: correction")

		n.publish(purchase("guest:x", "2", day1, "35.00"))
		expect() // guests are in no audience
		n.publish(identify("guest:x", "3", "carl", day1, false))
		expect("carl entered big: merge")
		n.publish(identify("carl", "4", "anna", day1, true))
		expect("carl left big: merge", "anna left big: merge", "carl in anna, before anna, entered big: merge") // of two at one time, carl is the last

		n.publish(erase("anna", "5", day1.Add(time.Hour)), purchase("anna", "6", day1.Add(2*time.Hour), "50.00"))
		expect("carl in anna left big: erase", "anna entered big: event")

		n.host.SetAudiences(rules(t, "big", "spend > 3.0", "loyal", "purchases >= 1"))
		expect("ben entered big: rule", "anna entered loyal: rule", "ben entered loyal: rule")
		n.crash()
		n.audiences = rules(t, "loyal", "purchases >= 1")
		n.start()
		expect("ben left big: rule", "anna left big: rule")
		sizes, _, err := n.host.AudienceSizes(messages.ShardOf("ben", n.cfg.Shards))
		require.NoError(t, err)
		require.NotContains(t, sizes, "big")

		n.publish(identify("mia", "1", "nora", day1, true))
		expect()
		n.publish(purchase("nora", "2", day1, "5.00"))
		expect("nora in mia entered loyal: event")

		// An exit has the ID of its entry, also after a crash and when the record is gone.
		n.crash()
		n.start()
		n.publish(identify("nora", "3", "olga", day1.Add(time.Hour), true))
		expect("nora in mia left loyal: merge", "olga in mia, before nora, entered loyal: merge")
		n.publish(identify("olga", "4", "lea", day1, true)) // not the last identify
		expect("olga in mia left loyal: merge", "olga in lea entered loyal: merge")
		n.publish(erase("mia", "5", day1.Add(2*time.Hour)))
		expect("olga in lea left loyal: erase")
	})
}

// TestChancesAfterImport imports a year of customers who come every week, and of some who stopped
// long ago. Their chances to come back are right at once, and not only after the end of the day.
func TestChancesAfterImport(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, _ := newAudienceNode(t)
		clock := &jumpingClock{}
		clock.ahead.Store(int64(time.Until(time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC))))
		n.cfg.Now, n.cfg.Clock = clock.now, footfallv1.ClockMode_CLOCK_MODE_WALL
		n.audiences = rules(t, "gone", "return_probability < 0.2", "coming", "return_probability > 0.8")
		n.start()
		defer n.closeStore()
		days := make([][]int32, 60)
		for week := range 52 {
			for i := range days {
				if i < 20 && week > 40-i {
					continue
				}
				days[i] = append(days[i], int32(7*week))
				order := purchase(fmt.Sprint("c", i), fmt.Sprint(week), clock.now().AddDate(0, 0, 7*(week-52)), "10.00")
				order.Producer, order.Sequence = fold.ImportProducer+"x", uint64(100*week+i+1)
				n.publish(order)
			}
		}
		shop := value.NewShop(cycle.Settings{})
		shop.Returns, shop.Edition = value.FitReturns(days, 7*52, shop.Horizons), n.shop.Edition
		n.host.SetShop(shop)
		require.NoError(t, n.host.WaitIdle(t.Context(), true))
		all, members := n.committed()
		for _, tr := range all { // nobody came and went with a half of the history
			require.Equal(t, "entered import", tr.GetChange()+" "+tr.GetCause(), tr.GetCustomerId())
		}
		for i := range 20 {
			require.Equal(t, []string{"gone"}, members[fmt.Sprint("c", i)], "c%d", i)
		}
		for i := 20; i < 60; i++ {
			require.Equal(t, []string{"coming"}, members[fmt.Sprint("c", i)], "c%d", i)
		}
	})
}

// jumpingClock is a clock that tests set forward and back.
type jumpingClock struct{ ahead atomic.Int64 }

func (c *jumpingClock) now() time.Time { return time.Now().Add(time.Duration(c.ahead.Load())) }

// set sets the clock, and lets the shards look at it.
func (c *jumpingClock) set(to time.Time) {
	c.ahead.Add(int64(to.Sub(c.now())))
	<-time.After(2 * dueInterval)
}

// TestAbsenceIsLive lets time pass. Customers enter by that alone: passivated ones, after crashes
// and hand-overs, and 4,000 at the same moment.
func TestAbsenceIsLive(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, _ := newAudienceNode(t)
		clock := &jumpingClock{}
		n.cfg.Now = clock.now
		n.cfg.Clock = footfallv1.ClockMode_CLOCK_MODE_WALL
		n.cfg.MemoryBudget = 1
		n.audiences = rules(t, "quiet", "since(purchase) > days(30)", "cart", "since(cart_add) > hours(2) && since(cart_add) < since(purchase)")
		n.start()
		defer n.closeStore()
		began := clock.now()
		for i := range 4000 {
			n.publish(purchase(fmt.Sprintf("c%d", i), "e1", began, "1.00"))
		}
		n.publish(&footfallv1.Event{
			EventId: "cart", CustomerId: "c7", Time: timestamppb.New(began.Add(time.Minute)),
			Kind: &footfallv1.Event_CartAdd{CartAdd: &footfallv1.CartChange{ProductId: "p", Quantity: 1}},
		})
		require.NoError(t, n.host.WaitIdle(t.Context(), true))
		clock.set(began.Add(2*time.Hour + time.Minute))
		all, _ := n.committed()
		require.Len(t, all, 1)
		require.Equal(t, "cart", all[0].GetAudience())
		require.Equal(t, "time", all[0].GetCause())

		n.crash()
		n.start()
		clock.set(began.AddDate(0, 0, 10))
		n.publish(purchase("c8", "e2", clock.now(), "1.00"))
		n.stop()
		n.start()
		clock.set(began.AddDate(0, 0, 30).Add(-time.Minute))
		all, _ = n.committed()
		require.Len(t, all, 1, "nobody is early")
		clock.set(began.AddDate(0, 0, 30).Add(time.Second))
		n.crash()
		n.start()
		clock.set(clock.now())
		require.NoError(t, n.host.WaitIdle(t.Context(), true))
		_, members := n.committed()
		for i := range 4000 {
			id := fmt.Sprintf("c%d", i)
			switch i {
			case 7:
				require.ElementsMatch(t, []string{"cart", "quiet"}, members[id])
			case 8:
				require.Empty(t, members[id], "a later purchase")
			default:
				require.Equal(t, []string{"quiet"}, members[id], id)
			}
		}
		clock.set(began.AddDate(0, 0, 41))
		_, members = n.committed()
		require.Equal(t, []string{"quiet"}, members["c8"])

		// The clock goes back: who is not absent yet leaves, and enters again.
		clock.set(began.AddDate(0, 0, 5))
		require.NoError(t, n.host.WaitIdle(t.Context(), true))
		_, members = n.committed()
		require.Empty(t, members["c9"])
		clock.set(began.AddDate(0, 0, 31))
		require.NoError(t, n.host.WaitIdle(t.Context(), true))
		_, members = n.committed()
		require.Equal(t, []string{"quiet"}, members["c9"])
	})
}

// TestNoMomentIsLost has customers whose next moment follows closely on another one, and an owner
// that recovers with memory for few customers.
func TestNoMomentIsLost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, _ := newAudienceNode(t)
		clock := &jumpingClock{}
		n.cfg.Now = clock.now
		n.cfg.Clock = footfallv1.ClockMode_CLOCK_MODE_WALL
		n.audiences = rules(t, "quiet", "since(purchase) > minutes(1)")
		<-time.After(500 * time.Millisecond) // the owner reads the moments in the middle of a second, to which it rounds them
		n.start()
		defer n.closeStore()
		everybodyIsQuiet := func(customers int) {
			<-time.After(2 * time.Minute)
			require.NoError(t, n.host.WaitIdle(t.Context(), true))
			_, members := n.committed()
			for i := range customers {
				require.Equal(t, []string{"quiet"}, members[fmt.Sprintf("c%d", i)], i)
			}
		}
		began := clock.now()
		for _, event := range []string{"e1", "e2"} { // the second order puts off the moment of the first one
			for i := range 200 {
				n.publish(purchase(fmt.Sprintf("c%d", i), event, clock.now().Add(time.Duration(i)*97*time.Millisecond), "1.00"))
			}
			<-time.After(25 * time.Second)
		}
		require.Less(t, clock.now().Sub(began), time.Minute)
		everybodyIsQuiet(200)

		n.stop()
		n.cfg.MemoryBudget = 1
		for i := range 4000 {
			n.publish(purchase(fmt.Sprintf("c%d", i), "e3", clock.now(), "1.00"))
		}
		n.start()
		everybodyIsQuiet(4000)
	})
}

// TestSequencesGoOn has a checkpoint without transitions, as a version without audiences writes it,
// after the old transitions were deleted. What follows must be new to destinations.
func TestSequencesGoOn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, _ := newAudienceNode(t)
		n.audiences = rules(t, "big", "spend > 30.0")
		shard := messages.ShardOf("anna", n.cfg.Shards)
		epoch, err := n.durable.Acquire(t.Context(), shard, n.cfg.Node)
		require.NoError(t, err)
		position, err := (&footfallv1.Delivery{Through: 7}).MarshalVT()
		require.NoError(t, err)
		batch := messages.ShardTransitions{Shard: shard, Epoch: epoch, Deliveries: []messages.DeliveryRow{{Destination: "crm", Body: position}}}
		require.NoError(t, errors.Join(n.durable.AppendTransitions(t.Context(), []messages.ShardTransitions{batch})...))
		n.start()
		defer n.closeStore()
		n.publish(purchase("anna", "1", day1, "40.00"))
		require.NoError(t, n.host.WaitIdle(t.Context(), true))
		_, epoch, err = n.durable.Owner(t.Context(), shard)
		require.NoError(t, err)
		rows, err := n.durable.Transitions(t.Context(), shard, epoch, 0, 10)
		require.NoError(t, err)
		require.Len(t, rows, 1)
		require.EqualValues(t, 8, rows[0].Seq)
	})
}

// TestReentryOutlastsOwners has customers come and go while their audiences are deleted and saved
// again, owners crash or release their shards, and most customers are passivated. Nobody enters
// again too early, and in the end everybody is where the rules say.
func TestReentryOutlastsOwners(t *testing.T) {
	eachSeed(t, local.Size[uint64](2, 8), 5, testReentry)
}

func testReentry(t *testing.T, rnd *rand.Rand) {
	n, _ := newAudienceNode(t)
	clock := &jumpingClock{}
	n.cfg.Now, n.cfg.Clock, n.cfg.MemoryBudget = clock.now, footfallv1.ClockMode_CLOCK_MODE_WALL, 1
	const quiet = "since(purchase) > hours(30)"
	set := func(all ...*footfallv1.Audience) {
		var errs []error
		n.audiences, errs = audiences.Compile(append(all,
			&footfallv1.Audience{Name: "once", Where: quiet, Reentry: "once"},
			&footfallv1.Audience{Name: "hours", Where: quiet, Reentry: "100h"},
			&footfallv1.Audience{Name: "days", Where: quiet, Reentry: "5 days"},
		))
		require.Empty(t, errs)
		if n.host != nil {
			n.host.SetAudiences(n.audiences)
		}
	}
	set()
	n.start()
	defer n.closeStore()
	const customers = 300
	for round := range 60 {
		for range rnd.IntN(100) {
			n.publish(purchase(fmt.Sprintf("c%d", rnd.IntN(customers)), fmt.Sprint("e", rnd.Uint64()), clock.now(), "1.00"))
		}
		switch action := rnd.IntN(6); action {
		case 0, 1:
			n.restart(action == 0)
		case 2:
			set(&footfallv1.Audience{Name: fmt.Sprint("other", rnd.IntN(3)), Where: fmt.Sprintf("purchases > %d", rnd.IntN(4))})
		case 3:
			set()
		}
		if round%2 == 0 {
			clock.set(clock.now().Add(time.Duration(rnd.IntN(20)) * time.Hour))
		}
	}
	for i := range customers {
		n.publish(purchase(fmt.Sprintf("c%d", i), "last", clock.now(), "1.00"))
	}
	set()
	for range 8 {
		clock.set(clock.now().AddDate(0, 0, 1))
	}
	require.NoError(t, n.host.WaitIdle(t.Context(), true))
	all, members := n.committed()
	entered := map[string]time.Time{}
	for _, tr := range all {
		if tr.GetChange() != audiences.Entered {
			continue
		}
		key, at := tr.GetCustomerId()+" "+tr.GetAudience(), tr.GetAsOf().AsTime()
		last, again := entered[key]
		entered[key] = at
		if !again {
			continue
		}
		switch tr.GetAudience() {
		case "once":
			t.Fatalf("%s has entered twice", key)
		case "hours":
			require.GreaterOrEqual(t, at.Sub(last), 100*time.Hour, key)
		case "days":
			require.GreaterOrEqual(t, n.host.calendar.DayOf(at)-n.host.calendar.DayOf(last), int32(5), key)
		}
	}
	for i := range customers {
		id := fmt.Sprintf("c%d", i)
		require.Contains(t, entered, id+" once")
		require.Subset(t, members[id], []string{"hours", "days"}, id)
		for _, name := range members[id] {
			require.NotContains(t, name, "other")
		}
	}
	require.Greater(t, len(all), 5*customers, "the test has lost its point")
}

// TestComparisonMeetsCommits has the first comparison of all customers begin while transitions of
// some are being committed.
func TestComparisonMeetsCommits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, _ := newAudienceNode(t)
		n.audiences = rules(t, "customer", "purchases >= 1", "gone", "return_probability < 0.2")
		n.start()
		defer n.closeStore()
		const customers = 1000
		for i := range customers {
			n.publish(purchase(fmt.Sprintf("c%d", i), "e", day1, "1.00"))
			if i%50 == 0 {
				<-time.After(10 * time.Millisecond)
			}
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		require.NoError(t, n.host.WaitIdle(ctx, true))
		_, members := n.committed()
		for i := range customers {
			require.Contains(t, members[fmt.Sprintf("c%d", i)], "customer")
		}
	})
}

// A new audience does not evaluate the others, and sees their stored members.
func TestNewAudienceIsEvaluatedAlone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, _ := newAudienceNode(t)
		n.cfg.Clock = footfallv1.ClockMode_CLOCK_MODE_WALL
		old := []string{"buyer", "purchases > 0", "quiet", "since(purchase) > minutes(0.05)"}
		n.audiences = rules(t, old...)
		n.start()
		defer n.closeStore()
		n.publish(purchase("anna", "1", time.Now(), "1.00"))
		<-time.After(dueInterval / 2) // anna is due, but the shard has not looked yet
		n.host.SetAudiences(rules(t, append(old, "new", `"buyer" in audiences && since(purchase) < minutes(1)`)...))
		require.NoError(t, n.host.WaitIdle(t.Context(), true))
		_, members := n.committed()
		require.Equal(t, []string{"buyer", "new"}, members["anna"])
		<-time.After(2 * time.Minute)
		_, members = n.committed()
		require.Equal(t, []string{"buyer", "quiet"}, members["anna"], "both kept their due times")
	})
}
