package rebuild

import (
	"context"
	"fmt"
	"log/slog"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/types/known/timestamppb"

	"footfall/actors"
	"footfall/actors/fold"
	"footfall/actors/logscan"
	"footfall/behavior"
	"footfall/internal/warehouse"
	"footfall/messages"
	"footfall/messages/footfallv1"
	"footfall/store/pebblelog"
	"footfall/store/storage"
)

var (
	zone, _ = time.LoadLocation("America/New_York")
	day1    = time.Date(2024, 3, 1, 12, 0, 0, 0, zone)
)

// site is a log, a store and a warehouse with files for each shard, as a cluster has them.
type site struct {
	Target
	t    *testing.T
	host *actors.Host // nil unless it was started
}

func newSite(t *testing.T, shards int) *site {
	t.Helper()
	dir, id := t.TempDir(), storage.Identity(shards, zone, "USD")
	data, err := storage.Open(storage.Options{LogDir: filepath.Join(dir, "log"), StoreDir: filepath.Join(dir, "store"), Identity: id})
	require.NoError(t, err)
	w, err := warehouse.Open(t.Context(), filepath.Join(dir, "warehouse"))
	require.NoError(t, err)
	s := &site{Target: Target{Storage: data, Identity: id, Warehouse: w}, t: t}
	t.Cleanup(func() {
		s.stop()
		require.NoError(t, data.Close())
	})
	return s
}

func (s *site) foldConfig() fold.Config {
	return fold.Config{Shards: s.Identity.Shards, Location: zone, Currency: "USD", Clock: footfallv1.ClockMode_CLOCK_MODE_DRIVEN}
}

func (s *site) start() *site {
	var err error
	s.host, err = actors.NewHost(actors.Config{
		Node: "test", Shards: s.Identity.Shards, Location: zone, Currency: "USD", Clock: s.foldConfig().Clock, KeepOutcomes: true, Now: time.Now,
	}, s.Log, s.Store, nil)
	require.NoError(s.t, err)
	require.NoError(s.t, s.host.Start(s.t.Context()))
	return s
}

func (s *site) stop() {
	if s.host != nil {
		require.NoError(s.t, s.host.Stop(context.WithoutCancel(s.t.Context())))
		s.host = nil
	}
}

// append appends events without waiting for their relays.
func (s *site) append(events ...*footfallv1.Event) {
	var all []messages.EncodedEvent
	for _, ev := range events {
		all = append(all, messages.EncodeEvents(messages.ShardOf(ev.GetCustomerId(), s.Identity.Shards), ev)...)
	}
	require.Empty(s.t, s.host.AppendAll(s.t.Context(), all))
}

// publish folds events one after the other, each with its relays.
func (s *site) publish(events ...*footfallv1.Event) {
	for _, ev := range events {
		s.append(ev)
		s.settle()
	}
}

// settle waits until the logs have stopped growing.
func (s *site) settle() {
	for before := []uint64(nil); !slices.Equal(before, s.ends()); {
		before = s.ends()
		require.NoError(s.t, s.host.WaitIdle(s.t.Context(), false))
	}
}

func (s *site) tick(day time.Time) {
	_, err := s.host.Tick(s.t.Context(), day.Format(time.DateOnly))
	require.NoError(s.t, err)
	s.settle()
}

func (s *site) ends() (ends []uint64) {
	for shard := range s.Identity.Shards {
		_, next, err := s.Log.Bounds(s.t.Context(), shard)
		require.NoError(s.t, err)
		ends = append(ends, next)
	}
	return ends
}

// cutSite shows the writer each shard as it was at an offset.
type cutSite struct {
	warehouse.Shards
	warehouse.Store
	metas []*footfallv1.CheckpointMeta
}

func (c *cutSite) Load(_ context.Context, shard int, _ uint64) (*footfallv1.CheckpointMeta, error) {
	return c.metas[shard], nil
}

func (c *cutSite) ReadFolded(ctx context.Context, shard int, epoch uint64, from messages.LogPosition, limit int, each func(*logscan.Event) error) (messages.LogPosition, error) {
	cut := c.metas[shard].GetNextOffset()
	if from.Next >= cut {
		return from, nil
	}
	return c.Shards.ReadFolded(ctx, shard, epoch, from, limit, func(e *logscan.Event) error {
		err := each(e)
		e.Stop = e.Stop || e.Position.Offset == cut-1
		return err
	})
}

// write writes the warehouse up to an offset of each shard. With completeErasures it also deletes the
// rows of erased customers.
func (s *site) write(cuts []uint64, completeErasures bool) {
	t, ctx := s.t, s.t.Context()
	s.settle()
	require.NoError(t, s.host.Checkpoint(ctx))
	s.settle()
	cut := &cutSite{Shards: s.host, Store: s.Store}
	for shard, end := range cuts {
		var r fold.Replay
		r.Reset(shard, s.foldConfig())
		require.NoError(t, eachRecord(ctx, s.Log, shard, messages.LogPosition{}, end, func(rec *messages.Record) error { return r.Fold.Apply(rec, &r) }))
		cut.metas = append(cut.metas, &footfallv1.CheckpointMeta{})
		r.Fold.Save(cut.metas[shard])
	}
	newWriter := func(later time.Duration) *warehouse.Writer {
		return warehouse.NewWriter(warehouse.Options{
			Warehouse: s.Warehouse, Shards: cut, Store: cut, Log: s.Log, Identity: s.Identity, Calendar: behavior.NewCalendar(zone), Interval: 5 * time.Millisecond,
			Predicts: func(string, string) string { return "" }, Now: func() time.Time { return time.Now().Add(later) },
			Logger: slog.New(slog.DiscardHandler), Registry: prometheus.NewRegistry(),
		})
	}
	require.NoError(t, newWriter(0).Fill(ctx, &warehouse.Predecessor{Snapshot: &warehouse.Snapshot{}}, func(int64) {}))
	if !completeErasures {
		return
	}
	var running sync.WaitGroup
	defer running.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	w := newWriter(warehouse.ErasedWithin)
	for shard := range cuts {
		running.Go(func() { w.Own(ctx, shard, s.host.ShardStatus(shard).Epoch) })
	}
	require.Eventually(t, func() bool {
		snapshot, err := s.Warehouse.Snapshot(ctx)
		return err == nil && len(snapshot.Erasures) == 0
	}, 2*time.Minute, 20*time.Millisecond)
}

func (s *site) snapshot() *warehouse.Snapshot {
	snapshot, err := s.Warehouse.Snapshot(s.t.Context())
	require.NoError(s.t, CheckWarehouse(s.Warehouse, snapshot, err))
	return snapshot
}

// options returns the options of a rebuild from the warehouse, and perhaps from the log.
func (s *site) options(to *site, withLog bool) Options {
	s.stop()
	o := Options{From: Source{Warehouse: s.Warehouse, Snapshot: s.snapshot()}, To: to.Target, Scratch: s.t.TempDir()}
	if withLog {
		o.From.Log = s.Log.(*pebblelog.Log)
	}
	return o
}

// rebuild makes a new site, and verifies it.
func (s *site) rebuild(shards int, withLog bool) (*site, *Result) {
	s.t.Helper()
	to := newSite(s.t, shards)
	result, err := Run(s.t.Context(), s.options(to, withLog))
	require.NoError(s.t, err)
	to.verify()
	return to, result
}

func (s *site) verify() {
	s.t.Helper()
	for shard := range s.Identity.Shards {
		_, epoch, err := loadMeta(s.t.Context(), s.Store, shard)
		require.NoError(s.t, err)
		v, err := logscan.Verify(s.t.Context(), s.foldConfig(), shard, epoch, s.Log, s.Store)
		require.NoError(s.t, err)
		require.Empty(s.t, v.Differences)
	}
}

// records returns the stored records and pages, without expired guests.
func (s *site) records() map[string]behavior.Record {
	if s.host != nil {
		require.NoError(s.t, s.host.Checkpoint(s.t.Context()))
	}
	all := map[string]behavior.Record{}
	for shard := range s.Identity.Shards {
		meta, _, err := loadMeta(s.t.Context(), s.Store, shard)
		require.NoError(s.t, err)
		f := fold.New(shard, s.foldConfig(), behavior.NewCalendar(zone))
		require.NoError(s.t, f.Restore(meta))
		require.NoError(s.t, eachCustomers(s.t.Context(), s.Store, shard, func(chunk []messages.CustomerRecord) error {
			for _, c := range chunk {
				v, err := fold.ParseValue(c.ID, c.Value)
				if err != nil {
					return err
				}
				if !f.Expired(c.ID, v.Record) {
					all[c.ID] = v.Record
				}
			}
			return nil
		}))
	}
	return all
}

// differences lists the IDs whose records differ in any byte. Redirects only need the same target.
func differences(want, have map[string]behavior.Record) (found []string) {
	describe := func(r behavior.Record) string {
		switch {
		case len(r) == 0:
			return "nothing"
		case r.IsPage():
			return "a page"
		case r.Redirect() != "":
			return "a redirect to " + r.Redirect()
		}
		return fmt.Sprintf("%v %+v", r.Aliases(), r.Lifetime())
	}
	for _, id := range slices.Compact(slices.Sorted(slices.Values(append(sortedKeys(want), sortedKeys(have)...)))) {
		a, b := want[id], have[id]
		if !slices.Equal(a, b) && (len(a) == 0 || a.IsPage() || a.Redirect() == "" || describe(a) != describe(b)) {
			found = append(found, fmt.Sprintf("%q was %s, and is %s", id, describe(a), describe(b)))
		}
	}
	return found
}

func event(customer, id string, at time.Time) *footfallv1.Event {
	return &footfallv1.Event{CustomerId: customer, EventId: id, Time: timestamppb.New(at)}
}

func purchase(customer, id string, at time.Time, amount string) *footfallv1.Event {
	ev := event(customer, id, at)
	ev.Kind = &footfallv1.Event_Purchase{Purchase: &footfallv1.Purchase{Lines: []*footfallv1.Line{{ProductId: "p", Quantity: 1, Amount: amount}}}}
	return ev
}

func view(customer, id string, at time.Time) *footfallv1.Event {
	ev := event(customer, id, at)
	ev.Kind = &footfallv1.Event_PageView{PageView: &footfallv1.PageView{Url: "/"}}
	return ev
}

func identify(customer, as string, at time.Time, merge bool) *footfallv1.Event {
	ev := event(customer, "as-"+as, at)
	ev.Kind = &footfallv1.Event_Identify{Identify: &footfallv1.Identify{KnownAs: as, Merge: merge}}
	return ev
}

func erase(customer string, at time.Time) *footfallv1.Event {
	ev := event(customer, "erase", at)
	ev.Kind = &footfallv1.Event_Erase{Erase: &footfallv1.Erase{}}
	return ev
}

func numbered(ev *footfallv1.Event, sequence uint64) *footfallv1.Event {
	ev.Producer, ev.Sequence = "till", sequence
	return ev
}
