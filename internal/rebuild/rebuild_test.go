package rebuild

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"footfall/actors/fold"
	"footfall/behavior/behaviortest"
	"footfall/deploy/local"
	"footfall/internal/warehouse"
	"footfall/messages"
	"footfall/messages/footfallv1"
	"footfall/store"
	"footfall/store/pebblelog"
	"footfall/store/storage"
)

// publishRandom publishes the random histories of some groups of IDs. They race with their relays.
func (s *site) publishRandom(seed uint64, groups int) {
	rnd := rand.New(rand.NewPCG(seed, 1))
	var histories [][]*footfallv1.Event
	for i := range groups {
		g := behaviortest.Generator{Rand: rnd, Zone: zone, Imports: i%2 == 0, Shape: behaviortest.Years, Customers: []string{fmt.Sprint("single", i)}}
		if i%5 == 4 {
			histories = append(histories, g.Shuffle(g.Events(150)))
			continue
		}
		g.Customers = nil
		for _, id := range []string{"k", "l", "m", "guest:a", "guest:b"} {
			g.Customers = append(g.Customers, fmt.Sprint(id, i))
		}
		histories = append(histories, g.People(2+rnd.IntN(80)))
	}
	const rounds = 20
	for round := range rounds {
		var events []*footfallv1.Event
		for _, h := range histories {
			events = append(events, h[len(h)*round/rounds:len(h)*(round+1)/rounds]...)
		}
		if s.append(events...); rnd.IntN(2) == 0 {
			s.settle()
		}
	}
	s.settle()
}

// randomCuts returns an offset in the second half of each log.
func (s *site) randomCuts(rnd *rand.Rand) []uint64 {
	cuts := s.ends()
	for shard, end := range cuts {
		cuts[shard] = end - rnd.Uint64N(end/2)
	}
	return cuts
}

// Each shard's warehouse ends at another moment. With the rest of the log, every customer is the same
// in any number of shards, and again after a second rebuild. Without it, the check passes, and no ID
// is both merged and a customer of its own.
func TestRandomHistories(t *testing.T) {
	local.SkipUnlessHeavy(t)
	for seed := range uint64(12) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			rnd := rand.New(rand.NewPCG(seed, 2))
			old := newSite(t, 2+rnd.IntN(3)).start()
			old.publishRandom(seed, 40)
			want, cuts := old.records(), old.randomCuts(rnd)
			if seed%4 == 3 {
				cuts = old.ends()
			}
			old.write(cuts, seed%2 == 1)

			first, result := old.rebuild(1+rnd.IntN(5), true)
			require.Nil(t, result.Lost)
			require.Empty(t, differences(want, first.records()))
			second, again := first.rebuild(1+rnd.IntN(3), false)
			require.Empty(t, differences(want, second.records()))
			require.Equal(t, []int64{result.Orders, result.Spend}, []int64{again.Orders, again.Spend})

			partial, result := old.rebuild(2, false)
			require.Len(t, result.Lost.Shards, old.Identity.Shards)
			records := partial.records()
			for id, rec := range records {
				if rec.IsPage() {
					continue
				}
				for _, alias := range rec.Aliases() {
					if other := records[alias]; !isGuest(alias) && len(other) > 0 && !partial.isErased(alias) {
						require.NotEmpty(t, other.Redirect(), "%s is a part of %s", alias, id)
					}
				}
			}
		})
	}
}

func (s *site) isErased(id string) bool {
	meta, _, err := loadMeta(s.t.Context(), s.Store, messages.ShardOf(id, s.Identity.Shards))
	require.NoError(s.t, err)
	return fold.ErasedIn(meta)(id, 0)
}

// The decisions that depend on a shard's rules, days and producers stay, whether they are in the
// warehouse or only in the log. The new shards then decide as the old ones would.
func TestDecisionsOfShards(t *testing.T) {
	t.Parallel()
	for _, inWarehouse := range []bool{true, false} {
		t.Run(fmt.Sprint("in the warehouse: ", inWarehouse), func(t *testing.T) {
			ctx, old := t.Context(), newSite(t, 2).start()
			old.tick(day1)
			old.publish(numbered(purchase("kim", "1", day1, "10"), 1), view("guest:gone", "v", day1), view("guest:back", "v", day1),
				purchase("lee", "1", day1, "20"), identify("guest:lee", "lee", day1, false), purchase("eve", "1", day1, "30"))
			cuts := old.ends()

			strict := fold.DefaultRules(zone)
			strict.EarliestDate = "2024-01-01"
			require.NoError(t, old.host.SetRules(ctx, strict))
			old.publish(purchase("kim", "too-old", day1.AddDate(-1, 0, 0), "1"))
			relaxed := proto.CloneOf(strict)
			relaxed.EarliestDate, relaxed.MissingIds, relaxed.CustomNames = "2020-01-01", []string{"kim"}, []string{"opened"}
			old.publish(
				numbered(purchase("kim", "same-sequence", day1, "2"), 1),
				identify("lee", "kim", day1, false), // only the role merge may do that
				erase("eve", day1.Add(time.Hour)),
				purchase("lee", "released", day1.AddDate(0, 0, 30), "3"), purchase("lee", "waiting", day1.AddDate(0, 0, 90), "4"))
			untrusted, err := identify("lee", "kim", day1.Add(time.Minute), true).MarshalVT()
			require.NoError(t, err)
			require.NoError(t, old.Log.Append(ctx, messages.ShardOf("lee", 2), []messages.Record{{Type: messages.EventRecord, Body: untrusted}}))
			old.tick(day1.AddDate(0, 0, 40))
			old.publish(view("guest:back", "w", day1.AddDate(0, 0, 40)), identify("guest:back", "lee", day1.AddDate(0, 0, 40), false))
			require.NoError(t, old.host.SetRules(ctx, relaxed))
			old.settle()
			if inWarehouse {
				cuts = old.ends()
			}
			old.write(cuts, false)
			want := old.records()
			require.Equal(t, int64(10_0000), want["kim"].Lifetime().Spend)
			require.Equal(t, int64(23_0000), want["lee"].Lifetime().Spend)
			require.Equal(t, uint64(1), want["lee"].Lifetime().PageViews, "the guest had expired")

			first, _ := old.rebuild(3, true)
			require.Empty(t, differences(want, first.records()))
			second, _ := first.rebuild(1, false)
			require.Empty(t, differences(want, second.records()))

			second.start()
			rules, err := second.host.Rules(ctx, 0)
			require.NoError(t, err)
			require.Equal(t, []string{"opened"}, rules.GetRules().GetCustomNames())
			require.Equal(t, "2024-04-10", rules.GetLastTick())
			second.publish(purchase("eve", "late", day1, "5"), numbered(purchase("sam", "resent", day1, "6"), 1), purchase("guest:back", "relayed", day1, "7"))
			second.tick(day1.AddDate(0, 0, 90))
			have := second.records()
			require.NotContains(t, have, "eve")
			require.NotContains(t, have, "sam")
			require.Equal(t, int64(34_0000), have["lee"].Lifetime().Spend)
		})
	}
}

// readTable returns the rows of a site's table.
func readTable[R any](s *site, table warehouse.Table[R]) (all []R) {
	for _, f := range s.snapshot().Table(table.Name) {
		require.NoError(s.t, warehouse.Read(s.t.Context(), s.Warehouse, f, nil, func(rows []R) error {
			all = append(all, rows...)
			clear(rows)
			return nil
		}))
	}
	return all
}

// Rows that do not follow from the log move to the new shards, unless their customer was erased.
// Later refunds, retracts and erasures reach the rebuilt rows.
func TestWarehouseContinues(t *testing.T) {
	t.Parallel()
	ctx, old := t.Context(), newSite(t, 1).start()
	imported := purchase("kim", "2", day1, "20")
	imported.Import = &footfallv1.Import{Id: "file", AsOf: imported.GetTime()}
	old.publish(purchase("kim", "1", day1, "10"), imported, purchase("lee", "1", day1, "40"), purchase("eve", "1", day1, "80"), erase("eve", day1))
	old.write(old.ends(), false)
	m := old.snapshot().Manifests[0]
	in := warehouse.File{Log: warehouse.LogName(m.Log), Epoch: m.Epoch, Number: 100}
	for i, id := range []string{"eve", "kim", "lee"} {
		in.Number++
		scores, err := warehouse.Scores.Write(ctx, old.Warehouse, in, []warehouse.Score{{CustomerID: id, Day: 19_783, Model: "churn", Score: 0.5, Computed: day1, LogOffset: 2}})
		require.NoError(t, err)
		transitions, err := warehouse.Transitions.Write(ctx, old.Warehouse, in, []warehouse.Transition{
			{CustomerID: id, Time: day1, AsOf: day1, Numbers: map[string]float64{id: 1}, LogOffset: 2, Sequence: int64(i)},
		})
		require.NoError(t, err)
		for _, f := range append(scores, transitions...) {
			info, err := old.Warehouse.Describe(ctx, f)
			require.NoError(t, err)
			m.Files = append(m.Files, info)
		}
	}
	m.Number++
	require.NoError(t, old.Warehouse.WriteManifest(ctx, m))

	to, _ := old.rebuild(2, true)
	require.Len(t, readTable(to, warehouse.Scores), 2)
	require.Len(t, readTable(to, warehouse.Transitions), 2)
	for _, row := range readTable(to, warehouse.Transitions) {
		require.Equal(t, map[string]float64{row.CustomerID: 1}, row.Numbers)
		require.EqualValues(t, messages.ShardOf(row.CustomerID, 2), row.Shard)
	}

	refund, retract := event("kim", "r", day1), event("kim", "x", day1)
	refund.Kind = &footfallv1.Event_Refund{Refund: &footfallv1.Refund{BasketId: "1", Amount: "3"}}
	retract.Kind = &footfallv1.Event_Retract{Retract: &footfallv1.Retract{ImportId: "file"}}
	to.start().publish(refund, retract, erase("lee", day1))
	to.write(to.ends(), true)
	totals, err := to.Warehouse.Totals(ctx, to.snapshot(), nil)
	require.NoError(t, err)
	require.Equal(t, warehouse.Totals{Orders: 1, Spend: 7_0000}, totals)
	require.Len(t, readTable(to, warehouse.Scores), 1)
	require.Len(t, readTable(to, warehouse.Tombstones), 2)
}

// A merge counts once, whichever of its two shards has lost it.
func TestMergeAcrossTheEnd(t *testing.T) {
	t.Parallel()
	const guest, customer = "guest:b", "kim"
	require.NotEqual(t, messages.ShardOf(guest, 3), messages.ShardOf(customer, 3))
	for _, loses := range []string{guest, customer} {
		old := newSite(t, 3).start()
		old.publish(purchase(guest, "1", day1, "1"), purchase(customer, "2", day1, "2"))
		before := old.ends()
		old.publish(identify(guest, customer, day1, false), purchase(guest, "3", day1, "4"))
		cuts, shard := old.ends(), messages.ShardOf(loses, 3)
		cuts[shard] = before[shard]
		old.write(cuts, false)
		want := old.records()

		rebuilt, result := old.rebuild(1, false)
		require.Empty(t, differences(want, rebuilt.records()), loses)
		require.Equal(t, int64(7_0000), result.Spend)
	}
}

// The lost span of a trimmed log ends at its first message, and the later events count.
func TestTrimmedLog(t *testing.T) {
	t.Parallel()
	ctx, old := t.Context(), newSite(t, 1).start()
	old.publish(purchase("kim", "written", day1, "1"))
	old.write(old.ends(), false)
	old.publish(purchase("kim", "lost", day1, "2"))
	end := old.ends()[0]
	old.publish(purchase("kim", "kept", day1, "4"))
	old.stop()
	_, err := old.Log.(*pebblelog.Log).Retain(ctx, 0, store.Retention{MaxAge: time.Hour}, time.Now().AddDate(1, 0, 0), end)
	require.NoError(t, err)

	o := old.options(newSite(t, 1), true)
	o.Now = func() time.Time { return time.Now().Add(time.Hour) }
	result, err := Run(ctx, o)
	require.NoError(t, err)
	require.Equal(t, int64(5_0000), result.Spend)
	require.Equal(t, o.From.Snapshot.CompleteUntil().Truncate(time.Second), result.Lost.From)
	require.WithinRange(t, result.Lost.Until, result.Lost.From, time.Now().Add(time.Minute))
}

// failing makes the nth write of a log and a store fail, and all later ones.
type failing struct {
	left chan struct{}
}

var errCrash = errors.New("crash")

func (f failing) write() error {
	select {
	case <-f.left:
		return nil
	default:
		return errCrash
	}
}

type failingLog struct {
	store.Log
	failing
}

func (f failingLog) AppendShards(ctx context.Context, appends []messages.ShardRecords) []error {
	for _, a := range appends {
		for i := range a.Records {
			if err := f.write(); err != nil {
				return []error{err}
			}
			if err := f.Append(ctx, a.Shard, a.Records[i:i+1]); err != nil {
				return []error{err}
			}
		}
	}
	return nil
}

type failingStore struct {
	store.CheckpointStore
	failing
}

func (f failingStore) PutValues(ctx context.Context, shard int, epoch uint64, values []messages.ShardValue) error {
	if err := f.write(); err != nil {
		return err
	}
	return f.CheckpointStore.PutValues(ctx, shard, epoch, values)
}

func (f failingStore) PutDocument(ctx context.Context, kind messages.DocumentKind, name string, generation uint64, body []byte) error {
	if err := f.write(); err != nil {
		return err
	}
	return f.CheckpointStore.PutDocument(ctx, kind, name, generation, body)
}

// A rebuild that fails again and again, each time a little later, ends with the same data. No node
// can start meanwhile.
func TestResume(t *testing.T) {
	local.SkipUnlessHeavy(t)
	ctx, old := t.Context(), newSite(t, 3).start()
	old.publishRandom(1, 40)
	want := old.records()
	old.write(old.randomCuts(rand.New(rand.NewPCG(1, 1))), false)
	whole, _ := old.rebuild(2, true)

	to, steps := newSite(t, 2), map[step]bool{}
	o := old.options(to, true)
	o.Memory = 1 << 20
	for writes := 1; ; writes++ {
		f := failing{make(chan struct{}, writes)}
		for range writes {
			f.left <- struct{}{}
		}
		o.To.Storage = &storage.Storage{Log: failingLog{to.Log, f}, Store: failingStore{to.Store, f}}
		_, err := Run(ctx, o)
		if err == nil {
			break
		}
		require.ErrorIs(t, err, errCrash)
		require.ErrorIs(t, CheckComplete(ctx, to.Store), ErrIncomplete)
		s, err := loadState(ctx, to.Store)
		require.NoError(t, err)
		if !steps[s.Step] {
			steps[s.Step], writes = true, -1
		}
	}
	require.Len(t, steps, 4)
	require.NoError(t, CheckComplete(ctx, to.Store))
	to.verify()
	require.Empty(t, differences(want, to.records()))
	for _, table := range []string{warehouse.Orders.Name, warehouse.Tombstones.Name} {
		require.Equal(t, rowsOf(whole.snapshot(), table), rowsOf(to.snapshot(), table), table)
	}
}

func TestRefusals(t *testing.T) {
	t.Parallel()
	ctx, old := t.Context(), newSite(t, 1).start()
	_, err := old.Warehouse.Snapshot(ctx)
	require.ErrorContains(t, CheckWarehouse(old.Warehouse, nil, err), "no manifests; check --from, or leave out --from and give --old-store")
	old.publish(purchase("kim", "1", day1, "1"), purchase("kim", "2", day1.AddDate(0, 1, 0), "2"))
	old.write(old.ends(), false)
	trimmed, partial := old.snapshot(), old.snapshot()
	trimmed.TrimmedBefore, partial.Positions[0].Partial = "2024-01", true
	require.ErrorContains(t, CheckWarehouse(old.Warehouse, trimmed, nil), "deleted the months before 2024-01, so customers would lose older orders; leave out --from")
	require.ErrorContains(t, CheckWarehouse(old.Warehouse, partial, nil), "lacks a part of the history of shard 0")

	_, err = Run(ctx, old.options(old, false))
	require.ErrorContains(t, err, "shard 0 of the target has messages already")
	require.NoError(t, CheckComplete(ctx, old.Store))
	to := newSite(t, 1)
	o := old.options(to, false)
	o.From.Log = to.Log.(*pebblelog.Log)
	_, err = Run(ctx, o)
	require.ErrorContains(t, err, "the old log is not the one of this warehouse")

	// The events of a month are missing.
	o = old.options(to, false)
	o.From.Snapshot.Files = slices.DeleteFunc(o.From.Snapshot.Files, func(f warehouse.FileInfo) bool { return f.Table == warehouse.Events.Name && f.Month == "2024-04" })
	_, err = Run(ctx, o)
	require.ErrorContains(t, err, "the check has found 1 orders and a spend of 1.00 in the new customers, but the source has 2 and 3.00")
	require.ErrorIs(t, CheckComplete(ctx, to.Store), ErrIncomplete)
	_, err = Run(ctx, old.options(to, false))
	require.ErrorContains(t, err, "the source or the options have changed")
	o.AcceptDifferences = true
	result, err := Run(ctx, o)
	require.NoError(t, err)
	require.Len(t, result.Notes, 2)
	require.NoError(t, CheckComplete(ctx, to.Store))

	// A trial's result is not repeated once the source has been used again, with or without its log.
	trial, _ := old.rebuild(1, true)
	_, err = Run(ctx, old.options(trial, true))
	require.NoError(t, err)
	old.start().publish(purchase("kim", "3", day1, "4"))
	_, err = Run(ctx, old.options(trial, true))
	require.ErrorContains(t, err, "have changed since the target was rebuilt")
	m := o.From.Snapshot.Manifests[0]
	o.From.Snapshot.Manifests[0] = &warehouse.Manifest{Log: m.Log, Epoch: m.Epoch + 1}
	_, err = Run(ctx, o)
	require.ErrorContains(t, err, "have changed since the target was rebuilt")
}

// The history in a merge's relay has the bytes of a fold version, so it must be folded again.
func TestMergedHistoryOfAnotherFoldVersion(t *testing.T) {
	t.Parallel()
	old := newSite(t, 1).start()
	old.publish(purchase("guest:a", "1", day1, "1"), identify("guest:a", "kim", day1, false))
	old.write([]uint64{1}, false)
	want := old.records()
	to := newSite(t, 2)
	o := old.options(to, true)
	o.From.Log = unreadableHistories{o.From.Log}
	_, err := Run(t.Context(), o)
	require.NoError(t, err)
	require.Empty(t, differences(want, to.records()))
}

type unreadableHistories struct{ OldLog }

func (l unreadableHistories) Open(ctx context.Context, shard int, at messages.LogPosition) (store.Reader, error) {
	r, err := l.OldLog.Open(ctx, shard, at)
	return unreadableReader{r}, err
}

type unreadableReader struct{ store.Reader }

func (r unreadableReader) Next(ctx context.Context, into *messages.RecordBatch) error {
	err := r.Reader.Next(ctx, into)
	for i := range into.Records {
		var c footfallv1.Control
		if rec := &into.Records[i]; rec.Type == messages.ControlRecord && c.UnmarshalVT(rec.Body) == nil && len(c.GetRelay().GetMergeState()) > 0 {
			c.GetRelay().MergeState = []byte("version 2")
			rec.Body = encodeControl(&c)
		}
	}
	return err
}

// Without a warehouse, the customers come from the checkpoints, and later events from the log.
func TestCopyCheckpoints(t *testing.T) {
	t.Parallel()
	ctx, old := t.Context(), newSite(t, 2).start()
	old.publishRandom(1, 5)
	old.stop()
	late, err := purchase("late", "1", day1, "1").MarshalVT()
	require.NoError(t, err)
	require.NoError(t, old.Log.Append(ctx, messages.ShardOf("late", 2), []messages.Record{{Type: messages.EventRecord, Body: late}}))
	for _, withLog := range []bool{false, true} {
		to := newSite(t, 2)
		o := Options{From: Source{Store: old.Store}, To: to.Target}
		if withLog {
			o.From.Log = old.Log.(*pebblelog.Log)
		}
		result, err := CopyCheckpoints(ctx, o)
		require.NoError(t, err)
		require.Equal(t, withLog, result.Lost == nil)
		require.Empty(t, differences(old.records(), to.records()))
		have := to.start().records()
		require.Equal(t, withLog, have["late"] != nil)
		to.stop()
		to.verify()
	}
}
