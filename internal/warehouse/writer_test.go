package warehouse

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net/http/httptest"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/johannesboyne/gofakes3"
	"github.com/johannesboyne/gofakes3/backend/s3mem"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"
	_ "gocloud.dev/blob/s3blob"
	"google.golang.org/protobuf/types/known/timestamppb"

	"footfall/actors"
	"footfall/actors/logscan"
	"footfall/behavior"
	"footfall/deploy/local"
	"footfall/messages"
	"footfall/messages/footfallv1"
	"footfall/store"
	"footfall/store/pebblestore"
)

// shards have logs in memory, with one event in each message.
type shards [][]*footfallv1.Event

func (s shards) ReadFolded(_ context.Context, shard int, _ uint64, from messages.LogPosition, limit int, each func(*logscan.Event) error) (messages.LogPosition, error) {
	for ; from.Next < uint64(len(s[shard])) && limit > 0; limit-- {
		ev := s[shard][from.Next]
		e := &logscan.Event{
			Position: messages.Position{Offset: from.Next}, Record: &messages.Record{Offset: from.Next, Time: int64(from.Next), Type: messages.EventRecord}, CustomerID: ev.GetCustomerId(), Event: ev, Outcome: applied,
		}
		if err := each(e); err != nil {
			return from, err
		}
		if e.Stop {
			limit = 0
		}
		from.Next++
	}
	return from, nil
}

func (s shards) DropFolded(context.Context, int, uint64, messages.LogPosition) ([]messages.ShardValue, error) {
	return nil, nil
}

func (s shards) States(context.Context, int, func(string) bool, func(*actors.State)) error {
	return nil
}

func (s shards) ShardStatus(shard int) actors.Status {
	return actors.Status{Checkpointed: messages.LogPosition{Next: uint64(len(s[shard]))}}
}

func (shards) WaitShardIdle(context.Context, int, bool) error { return nil }

func (shards) CheckpointShard(context.Context, int) error { return nil }

// testLog is a log that has every position up to end, and the messages from first on. An end of 0 is
// no limit.
type testLog struct {
	uuid       string
	first, end uint64
}

func (l testLog) UUID() string { return l.uuid }

func (l testLog) Bounds(context.Context, int) (first, next uint64, err error) {
	return l.first, l.end, nil
}

func (l testLog) Open(_ context.Context, shard int, at messages.LogPosition) (store.Reader, error) {
	if l.end > 0 && at.Next > l.end {
		return nil, &messages.LogRegressedError{Shard: shard}
	}
	return l, nil
}

func (testLog) Next(context.Context, *messages.RecordBatch) error { return errors.ErrUnsupported }

func (testLog) Close() error { return nil }

func identityOf(shards int) messages.Identity {
	return messages.Identity{Shards: shards, Timezone: "UTC"}
}

// writeRound does the work of one poll.
func (g *group) writeRound(ctx context.Context) error {
	if err := g.writePending(ctx); err != nil {
		return err
	}
	return g.maintain(ctx)
}

// acquire makes a writer the owner of the first n shards of a store, and returns their group.
func acquire(t *testing.T, w *Writer, from store.CheckpointStore, n int) *group {
	t.Helper()
	for shard := range n {
		epoch, err := from.Acquire(t.Context(), shard, "a")
		require.NoError(t, err)
		w.addShard(shard, epoch)
	}
	return w.groups[0]
}

// objectStore starts an S3 server and returns the URL of its bucket.
func objectStore(t *testing.T) string {
	t.Helper()
	backend := s3mem.New()
	require.NoError(t, backend.CreateBucket("history"))
	objects := httptest.NewServer(gofakes3.New(backend).Server())
	t.Cleanup(objects.Close)
	t.Setenv("AWS_ACCESS_KEY_ID", "test")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "test")
	t.Setenv("AWS_EC2_METADATA_DISABLED", "true")
	return "s3://history?region=us-east-1&use_path_style=true&endpoint=" + objects.URL
}

// failures makes some calls fail, before or after they had their effect.
type failures struct {
	*rand.Rand
	share float64
	mu    sync.Mutex
}

var errInjected = errors.New("fault")

func (f *failures) call(do func() error) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.Float64() < f.share/2 {
		return errInjected
	}
	if err := do(); err != nil || f.Float64() >= f.share/2 {
		return err
	}
	return errInjected
}

type faultyStore struct {
	store.CheckpointStore
	*failures
}

func (s faultyStore) PutValues(ctx context.Context, shard int, epoch uint64, values []messages.ShardValue) error {
	return s.call(func() error { return s.CheckpointStore.PutValues(ctx, shard, epoch, values) })
}

type faultyFiles struct {
	files
	*failures
}

func (s faultyFiles) write(ctx context.Context, path string, body []byte) error {
	return s.call(func() error { return s.files.write(ctx, path, body) })
}

func (s faultyFiles) remove(ctx context.Context, path string) error {
	return s.call(func() error { return s.files.remove(ctx, path) })
}

// TestExactlyOnce writes a growing log while files and store fail at random, owners end at any call,
// and the store is lost. In the end each event has one row, and only valid files are left. Erased
// customers have none.
func TestExactlyOnce(t *testing.T) {
	const parts = 3
	seeds := uint64(2)
	if local.Heavy() {
		seeds = 50
	}
	objects := objectStore(t)
	for seed := range seeds {
		random := rand.New(rand.NewPCG(seed, 1))
		kept, err := pebblestore.Open(t.TempDir(), pebblestore.Options{})
		require.NoError(t, err)
		location := t.TempDir()
		if seed%2 == 1 {
			location = objects + fmt.Sprintf("&prefix=%d/", seed)
		}
		house, err := Open(t.Context(), location)
		require.NoError(t, err)
		f := &failures{Rand: rand.New(rand.NewPCG(seed, 2)), share: .1}
		house.files = faultyFiles{house.files, f}
		log, now := make(shards, parts), time.Date(2026, 12, 24, 0, 0, 0, 0, time.UTC)
		var g *group
		start := func() {
			w := NewWriter(Options{
				Warehouse: house, Shards: log, Store: faultyStore{kept, f}, Log: testLog{uuid: "log"}, Identity: identityOf(parts), SingleNode: true, Interval: time.Hour, Calendar: behavior.NewCalendar(time.UTC),
				Now: func() time.Time { return now }, Logger: slog.New(slog.DiscardHandler), Registry: prometheus.NewRegistry(),
			})
			g = acquire(t, w, kept, parts)
		}
		start()
		began := false
		ids := 0
		erased := map[string]int{}
		for range 60 {
			for range random.IntN(50) {
				customer := fmt.Sprint("c", random.IntN(40))
				shard := messages.ShardOf(customer, parts)
				ev := &footfallv1.Event{EventId: fmt.Sprint(ids), CustomerId: customer, Time: timestamppb.New(now.AddDate(0, -random.IntN(4), 0))}
				ids++
				ev.Kind = &footfallv1.Event_Purchase{Purchase: &footfallv1.Purchase{Lines: []*footfallv1.Line{{Amount: "1"}, {Amount: "2"}}}}
				if random.IntN(50) == 0 {
					ev.Kind = &footfallv1.Event_Erase{Erase: &footfallv1.Erase{}}
					erased[customer] = len(log[shard])
				}
				log[shard] = append(log[shard], ev)
			}
			now = now.Add(time.Duration(random.IntN(8)) * time.Hour)
			if random.IntN(10) == 0 { // the node was killed, or has lost the shards
				if random.IntN(2) == 0 {
					require.NoError(t, kept.Close())
					kept, err = pebblestore.Open(t.TempDir(), pebblestore.Options{})
					require.NoError(t, err)
				}
				start()
				began = false
			}
			if !began {
				began = g.loadState(t.Context()) == nil
			}
			if began {
				began = g.writeRound(t.Context()) == nil
			}
		}
		f.share = 0
		require.NoError(t, g.loadState(t.Context()))
		require.NoError(t, g.writeRound(t.Context()))
		now = now.Add(24 * time.Hour)
		require.NoError(t, g.writeRound(t.Context()))

		var want, have, lines []string
		for shard := range log {
			for offset, ev := range log[shard] {
				if last, ok := erased[ev.GetCustomerId()]; !ok || offset > last {
					want = append(want, ev.GetEventId())
				}
			}
		}
		var valid []File
		files, _ := g.Files()
		snapshot, err := house.Snapshot(t.Context())
		require.NoError(t, err)
		require.Equal(t, files, snapshot.Files)
		for _, file := range files {
			valid = append(valid, file.File)
			n := int64(0)
			switch file.Table {
			case Events.Name:
				require.NoError(t, Read(t.Context(), house, file.File, nil, func(rows []Event) error {
					for _, r := range rows {
						have = append(have, r.EventID)
						n++
					}
					return nil
				}))
			case OrderLines.Name:
				require.NoError(t, Read(t.Context(), house, file.File, nil, func(rows []OrderLine) error {
					for _, r := range rows {
						lines = append(lines, log[r.Shard][r.LogOffset].GetEventId())
						n++
					}
					return nil
				}))
			default:
				continue
			}
			require.Equal(t, file.Rows, n)
		}
		slices.Sort(want)
		slices.Sort(have)
		slices.Sort(lines)
		require.Equal(t, want, have, "seed %d", seed)
		require.Len(t, lines, 2*len(want))
		require.Equal(t, want, slices.Compact(lines))
		there, err := house.List(t.Context(), "")
		require.NoError(t, err)
		require.Equal(t, valid, there)
		require.NoError(t, errors.Join(kept.Close(), house.Close()))
	}
}

// watchedFiles calls written after each new file.
type watchedFiles struct {
	files
	written func()
}

func (w watchedFiles) write(ctx context.Context, path string, body []byte) error {
	defer w.written()
	return w.files.write(ctx, path, body)
}

// ownerOf returns a writer that owns all n shards of a log.
func ownerOf(t *testing.T, house *Warehouse, log Shards, n int, now func() time.Time) *group {
	t.Helper()
	kept, err := pebblestore.Open(t.TempDir(), pebblestore.Options{})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, errors.Join(kept.Close(), house.Close())) })
	w := NewWriter(Options{
		Warehouse: house, Shards: log, Store: kept, Log: testLog{uuid: "log"}, Identity: identityOf(n), SingleNode: true, Interval: time.Hour, Calendar: behavior.NewCalendar(time.UTC),
		Now: now, Logger: slog.New(slog.DiscardHandler), Registry: prometheus.NewRegistry(),
	})
	g := acquire(t, w, kept, n)
	require.NoError(t, g.loadState(t.Context()))
	return g
}

// checkpointedShards also know the metadata of their checkpoints.
type checkpointedShards interface {
	Shards
	Meta(shard int) *footfallv1.CheckpointMeta
}

// storeOfShards takes the metadata of checkpoints from the shards.
type storeOfShards struct {
	Store
	shards checkpointedShards
}

func (s storeOfShards) Load(_ context.Context, shard int, _ uint64) (*footfallv1.CheckpointMeta, error) {
	return s.shards.Meta(shard), nil
}

// Rounds returns a function that runs one round of a writer, for tests that import warehousetest.
func Rounds(t *testing.T, house *Warehouse, log checkpointedShards, n int, now func() time.Time) func() {
	t.Helper()
	g := ownerOf(t, house, log, n, now)
	g.Store = storeOfShards{g.Store, log}
	return func() { require.NoError(t, g.writeRound(t.Context())) }
}

// TestLinesBeforeOrders reads the files while they are written, as queries do: each order has its
// lines.
func TestLinesBeforeOrders(t *testing.T) {
	house, err := Open(t.Context(), t.TempDir())
	require.NoError(t, err)
	orders := 0
	house.files = watchedFiles{house.files, func() {
		files, err := house.List(t.Context(), "")
		require.NoError(t, err)
		lines := 0
		for _, f := range files {
			if f.Table == OrderLines.Name {
				require.NoError(t, Read(t.Context(), house, f, nil, func(rows []OrderLine) error { lines += len(rows); return nil }))
			}
		}
		orders = 0
		for _, f := range files {
			if f.Table == Orders.Name {
				require.NoError(t, Read(t.Context(), house, f, nil, func(rows []Order) error { orders += len(rows); return nil }))
			}
		}
		require.GreaterOrEqual(t, lines, orders)
	}}
	g := ownerOf(t, house, shards{{purchaseOf("anna"), purchaseOf("bob")}}, 1, time.Now)
	require.NoError(t, g.writeRound(t.Context()))
	require.Equal(t, 2, orders)
}

// TestEraseEventStays erases a customer: until all files are written again, the erase event tells
// queries to leave out the customer's rows.
func TestEraseEventStays(t *testing.T) {
	house, err := Open(t.Context(), t.TempDir())
	require.NoError(t, err)
	log, now := shards{{purchaseOf("anna")}}, time.Date(2026, 12, 24, 0, 0, 0, 0, time.UTC)
	g := ownerOf(t, house, log, 1, func() time.Time { return now })
	kinds := func() (out []string) {
		require.NoError(t, g.writeRound(t.Context()))
		for _, f := range g.catalog.list() {
			if f.Table == Events.Name {
				require.NoError(t, Read(t.Context(), house, f.File, nil, func(rows []Event) error {
					for _, r := range rows {
						out = append(out, r.Kind)
					}
					return nil
				}))
			}
		}
		return out
	}
	require.Equal(t, []string{"purchase"}, kinds())
	log[0] = append(log[0], &footfallv1.Event{EventId: "e", CustomerId: "anna", Time: timestamppb.New(now), Kind: &footfallv1.Event_Erase{Erase: &footfallv1.Erase{}}})
	now = now.Add(2 * time.Hour)
	require.Contains(t, kinds(), "erase")
	now = now.Add(24 * time.Hour)
	require.Empty(t, kinds())
}

// imported are shards after an import, whose messages have many events.
type imported struct {
	shards
	actors.Status
}

func (i imported) ShardStatus(int) actors.Status { return i.Status }

// TestEndOfImport checks that the last events of an import are written soon: reports without them
// mislead.
func TestEndOfImport(t *testing.T) {
	status := actors.Status{Next: 100, Events: 30_000, Checkpointed: messages.LogPosition{Next: 100}}
	g := NewWriter(Options{Log: testLog{}, Shards: imported{Status: status}, SingleNode: true, Interval: time.Hour, Now: time.Now}).addShard(0, 1)
	g.wrote, g.catalog = time.Now(), &catalog{positions: map[int]Position{0: {Log: messages.LogPosition{Next: 93}}}}
	require.False(t, g.isDue(), "more events may come")
	require.True(t, g.fresh[0].backlogged)
	require.True(t, g.isDue())
}

// TestEraseAfterImport checks that an erase does not wait for the interval, and that its message is
// not taken for a part of the import.
func TestEraseAfterImport(t *testing.T) {
	now := time.Date(2026, 12, 24, 0, 0, 0, 0, time.UTC)
	for _, imports := range []uint64{4, 1000} { // messages
		log := &imported{Status: actors.Status{Next: imports, Events: 2000 * imports, Checkpointed: messages.LogPosition{Next: imports}}}
		g := NewWriter(Options{Log: testLog{}, Shards: log, SingleNode: true, Interval: time.Hour, Now: func() time.Time { return now }}).addShard(0, 1)
		g.wrote, g.catalog = now.Add(-maxEraseDelay), &catalog{positions: map[int]Position{0: {Log: log.Checkpointed}}}
		require.False(t, g.isDue())
		log.Next, log.Events, log.AfterErase, log.Checkpointed.Next = imports+1, log.Events+1, imports+1, imports+1
		require.True(t, g.isDue())
		require.False(t, g.fresh[0].backlogged)
		g.catalog.positions[0] = Position{Log: log.Checkpointed}
		require.False(t, g.isDue())
	}
}

// TestOtherData starts a node with new data on the warehouse of others, as after a restore: it must
// not write there.
func TestOtherData(t *testing.T) {
	house, err := Open(t.Context(), t.TempDir())
	require.NoError(t, err)
	begin := func(log string, shard int) error {
		kept, err := pebblestore.Open(t.TempDir(), pebblestore.Options{})
		require.NoError(t, err)
		defer func() { require.NoError(t, kept.Close()) }()
		w := NewWriter(Options{
			Warehouse: house, Shards: shards{{purchaseOf("anna")}, {purchaseOf("anna")}}, Store: kept, Log: testLog{uuid: log}, Identity: identityOf(3), Interval: time.Hour, Calendar: behavior.NewCalendar(time.UTC),
			Now: time.Now, Logger: slog.New(slog.DiscardHandler), Registry: prometheus.NewRegistry(),
		})
		epoch, err := kept.Acquire(t.Context(), shard, "a")
		require.NoError(t, err)
		g := w.addShard(shard, epoch)
		if err := g.loadState(t.Context()); err != nil {
			return err
		}
		return g.writeRound(t.Context())
	}
	require.NoError(t, begin("a", 0))
	require.NoError(t, begin("a", 1), "another shard of the same cluster")
	require.NoError(t, begin("a", 1), "the store was lost")
	require.ErrorContains(t, begin("b", 2), "set warehouse.url to an empty location")
}

func purchaseOf(customer string) *footfallv1.Event {
	return &footfallv1.Event{
		EventId: "b-1", CustomerId: customer, Time: timestamppb.New(time.Date(2026, 12, 24, 0, 0, 0, 0, time.UTC)),
		Kind: &footfallv1.Event_Purchase{Purchase: &footfallv1.Purchase{Lines: []*footfallv1.Line{{Amount: "1"}}}},
	}
}
