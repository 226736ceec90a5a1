package warehouse

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/testutil"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/types/known/timestamppb"

	"footfall/actors"
	"footfall/actors/logscan"
	"footfall/behavior"
	"footfall/messages"
	"footfall/messages/footfallv1"
	"footfall/store/pebblestore"
)

var shopEnd = time.Date(2026, 12, 24, 0, 0, 0, 0, time.UTC)

// shopOrders returns orders of about three lines in order of time, six for each customer.
func shopOrders(n int, period time.Duration) []*footfallv1.Event {
	random, out := rand.New(rand.NewPCG(1, 2)), make([]*footfallv1.Event, n)
	for i := range out {
		customer := int(float64(n/6) * math.Pow(random.Float64(), 1.7))
		p := &footfallv1.Purchase{StoreId: fmt.Sprint("s", customer%200)}
		for range 1 + random.IntN(5) {
			product, quantity := int(50_000*math.Pow(random.Float64(), 3)), 1+random.IntN(3)
			p.Lines = append(p.Lines, &footfallv1.Line{
				ProductId: fmt.Sprint("p", product), Department: fmt.Sprint("d", product%30), Quantity: uint32(quantity),
				Amount: messages.FormatMoney(int64(quantity * 100 * (50 + product*7919%3000))),
			})
		}
		out[i] = &footfallv1.Event{
			EventId: fmt.Sprint("o", i), CustomerId: fmt.Sprint("c", customer), Import: &footfallv1.Import{Id: "import", AsOf: timestamppb.New(shopEnd)},
			Time: timestamppb.New(shopEnd.Add(-period + period/time.Duration(n)*time.Duration(i)).Truncate(time.Second)), Kind: &footfallv1.Event_Purchase{Purchase: p},
		}
	}
	return out
}

func byCustomer(events []*footfallv1.Event) []*footfallv1.Event {
	return slices.SortedStableFunc(slices.Values(events), func(a, b *footfallv1.Event) int { return strings.Compare(a.GetCustomerId(), b.GetCustomerId()) })
}

// growingLogs are shards whose logs grow by batches of purchases, which they fold at once.
type growingLogs struct {
	shards
	batches [][][][]byte
	events  []uint64
	// sweeping and lastTick are the same for all shards.
	sweeping bool
	lastTick string
}

func newGrowingLogs(n int) *growingLogs {
	return &growingLogs{batches: make([][][][]byte, n), events: make([]uint64, n)}
}

// publish appends one message to each shard that has events.
func (l *growingLogs) publish(t testing.TB, events []*footfallv1.Event) {
	batches := make([][][]byte, len(l.batches))
	for _, ev := range events {
		raw, err := ev.MarshalVT()
		require.NoError(t, err)
		shard := messages.ShardOf(ev.GetCustomerId(), len(batches))
		batches[shard] = append(batches[shard], raw)
	}
	for shard, batch := range batches {
		if len(batch) > 0 {
			l.batches[shard], l.events[shard] = append(l.batches[shard], batch), l.events[shard]+uint64(len(batch))
		}
	}
}

func (l *growingLogs) ReadFolded(_ context.Context, shard int, _ uint64, from messages.LogPosition, limit int, each func(*logscan.Event) error) (messages.LogPosition, error) {
	e := logscan.Event{Record: &messages.Record{}, Purchase: &messages.ScannedPurchase{}, Outcome: applied}
	validator := messages.Validator{Shards: len(l.batches)}
	for ; from.Next < uint64(len(l.batches[shard])) && limit > 0 && !e.Stop; from.Next++ {
		for i, raw := range l.batches[shard][from.Next] {
			if !validator.ScanPurchase(shard, raw, e.Purchase) {
				return from, errInjected
			}
			e.Position, e.Record.Time, e.CustomerID = messages.Position{Offset: from.Next, Index: uint32(i)}, int64(from.Next), e.Purchase.CustomerID
			if err := each(&e); err != nil {
				return from, err
			}
			limit--
		}
	}
	return from, nil
}

func (l *growingLogs) ShardStatus(shard int) actors.Status {
	next := uint64(len(l.batches[shard]))
	return actors.Status{Next: next, Checkpointed: messages.LogPosition{Next: next}, Events: l.events[shard], Sweeping: l.sweeping, LastTick: l.lastTick}
}

// countedFiles counts the requests that an object store would get.
type countedFiles struct {
	files
	// requests are for the files of tables. manifests counts the written manifests.
	requests, manifests *atomic.Int64
}

func (c countedFiles) count(path string) {
	if _, ok := ParseFile(path); ok {
		c.requests.Add(1)
	}
}

func (c countedFiles) write(ctx context.Context, path string, body []byte) error {
	if _, ok := parseManifestName(path); ok {
		c.manifests.Add(1)
	}
	c.count(path)
	return c.files.write(ctx, path, body)
}

func (c countedFiles) open(ctx context.Context, path string) (content, int64, error) {
	c.count(path)
	return c.files.open(ctx, path)
}

func (c countedFiles) remove(ctx context.Context, path string) error {
	c.count(path)
	return c.files.remove(ctx, path)
}

// polledWriter is a writer whose polls and clock a test drives.
type polledWriter struct {
	*Writer
	now                 time.Time
	requests, manifests atomic.Int64
}

func newPolledWriter(t testing.TB, logs *growingLogs, single bool, memory int64) *polledWriter {
	t.Helper()
	house, err := Open(t.Context(), t.TempDir())
	require.NoError(t, err)
	kept, err := pebblestore.Open(t.TempDir(), pebblestore.Options{})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, cmp.Or(kept.Close(), house.Close())) })
	w := &polledWriter{now: shopEnd}
	house.files = countedFiles{house.files, &w.requests, &w.manifests}
	w.Writer = NewWriter(Options{
		Warehouse: house, Shards: logs, Store: kept, Log: testLog{uuid: "log"}, Identity: identityOf(len(logs.batches)), SingleNode: single, Interval: time.Hour, Memory: memory, Calendar: behavior.NewCalendar(time.UTC),
		Now: func() time.Time { return w.now }, Logger: slog.New(slog.DiscardHandler), Registry: prometheus.NewRegistry(),
	})
	for shard := range logs.batches {
		epoch, err := kept.Acquire(t.Context(), shard, "a")
		require.NoError(t, err)
		if g := w.addShard(shard, epoch); g != nil {
			g.throttle.idlePerWork = func() int { return 0 }
			require.NoError(t, g.loadState(t.Context()))
		}
	}
	return w
}

// poll does what the groups do after a poll interval.
func (w *polledWriter) poll(t testing.TB) {
	t.Helper()
	w.now = w.now.Add(pollInterval)
	for _, g := range w.groups {
		if g.isDue() {
			require.NoError(t, g.writePending(t.Context()))
		}
		if g.needsMaintenance() {
			require.NoError(t, g.maintain(t.Context()))
		}
	}
}

// TestRowsAreEncodedOnce counts the rows that the writer encodes, and its requests, for each kind
// of traffic. A day has ended and waits for its scores all the time.
func TestRowsAreEncodedOnce(t *testing.T) {
	const n, months, tables = 60_000, 2, 4 // with distributions
	history := shopOrders(n, 50*24*time.Hour)
	imported := byCustomer(history)
	for name, tt := range map[string]struct {
		events  []*footfallv1.Event
		perPoll int
		single  bool
		memory  int64
		// maxEncoded is relative to the rows that are kept.
		maxEncoded  float64
		maxRequests int64
	}{
		"an import":                    {imported, 4000, true, 0, 1, months * tables},
		"an import in a cluster":       {imported, 4000, false, 0, 1, 2 * months * tables},
		"an import larger than memory": {imported, 4000, true, 5 << 20, 1.1, 8 * months * tables},
		"a replay larger than memory":  {history, 4000, true, 5 << 20, 1.1, 4 * months * tables},
		"live orders":                  {history, 30, true, 0, 1.1, 5 * months * tables},
		"live orders in a cluster":     {history, 30, false, 0, 1.1, 2 * 5 * months * tables},
	} {
		t.Run(name, func(t *testing.T) {
			logs := newGrowingLogs(2)
			w := newPolledWriter(t, logs, tt.single, tt.memory)
			logs.sweeping, logs.lastTick = true, "2026-12-23"
			for _, g := range w.groups {
				for shard := range logs.batches {
					g.catalog.positions[shard] = Position{Day: logs.lastTick}
				}
			}
			for events := range slices.Chunk(tt.events, tt.perPoll) {
				for batch := range slices.Chunk(events, 200) {
					logs.publish(t, batch)
				}
				w.poll(t)
			}
			w.poll(t)
			w.now = w.now.Add(time.Hour)
			w.poll(t)
			kept, encoded := map[string]int64{}, 0.0
			files, _ := w.Files()
			for _, f := range files {
				kept[f.Table] += f.Rows
			}
			require.EqualValues(t, n, kept[Events.Name])
			require.EqualValues(t, n, kept[Orders.Name])
			for _, table := range []string{Events.Name, Orders.Name, OrderLines.Name} {
				encoded += testutil.ToFloat64(w.metrics.rows.WithLabelValues(table))
			}
			ratio := encoded / float64(2*n+kept[OrderLines.Name])
			t.Logf("%.2f encodings a row, %d files, %d requests, %d manifests", ratio, len(files), w.requests.Load(), w.manifests.Load())
			require.LessOrEqual(t, ratio, tt.maxEncoded)
			require.LessOrEqual(t, w.requests.Load(), tt.maxRequests)
			require.LessOrEqual(t, w.manifests.Load(), int64(len(w.groups))+tt.maxRequests/tables)
		})
	}
}

// TestChunksFitIntoMemory writes a backlog of one shard that is several times as large as the memory.
func TestChunksFitIntoMemory(t *testing.T) {
	logs := newGrowingLogs(1)
	for batch := range slices.Chunk(byCustomer(shopOrders(20_000, 50*24*time.Hour)), 100) {
		logs.publish(t, batch)
	}
	const memory = 3 << 19
	g := newPolledWriter(t, logs, false, memory).groups[0]
	c := &chunk{Rows: Rows{Calendar: g.Calendar}, positions: map[int]Position{}, limit: g.chunkSize()}
	more, err := g.read(t.Context(), c, &cursor{})
	require.NoError(t, err)
	require.True(t, more)
	require.InDelta(t, g.chunkSize(), c.size(), memory/10)
}

// BenchmarkImport writes an import of two years, on a single node and in files of each shard.
func BenchmarkImport(b *testing.B) {
	const n = 150_000
	history := byCustomer(shopOrders(n, 730*24*time.Hour))
	for name, shards := range map[string]int{"single": 64, "cluster": 16} {
		b.Run(name, func(b *testing.B) {
			logs := newGrowingLogs(shards)
			for batch := range slices.Chunk(history, 8000) {
				logs.publish(b, batch)
			}
			for b.Loop() {
				w := newPolledWriter(b, logs, name == "single", 0)
				for _, g := range w.groups {
					require.NoError(b, g.writePending(b.Context()))
				}
				b.ReportMetric(testutil.ToFloat64(w.metrics.bytes)/n, "bytes/order")
				b.ReportMetric(float64(w.requests.Load()), "files")
			}
		})
	}
}
