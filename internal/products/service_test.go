package products

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"runtime"
	"slices"
	"strconv"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"footfall/behavior/catalogue"
	"footfall/messages"
	"footfall/store/pebblestore"
)

func openStore(t testing.TB) Store {
	s, err := pebblestore.Open(t.TempDir(), pebblestore.Options{})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, s.Close()) })
	return s
}

// node is a service on a store that counts bytes, and that a test can intercept.
type node struct {
	*Service
	Store
	catalogue     *catalogue.Catalogue
	read, written int
	// beforeRead is called before a document is read. commit replaces the write of the head.
	beforeRead func(name string)
	commit     func(write func() error) error
}

func newNode(s Store) *node {
	n := &node{Store: s}
	n.Service = New(n, func(c *catalogue.Catalogue) { n.catalogue = c }, slog.New(slog.DiscardHandler))
	return n
}

func (n *node) Document(ctx context.Context, kind messages.DocumentKind, name string) (messages.Document, error) {
	if n.beforeRead != nil {
		n.beforeRead(name)
	}
	d, err := n.Store.Document(ctx, kind, name)
	n.read += len(d.Body)
	return d, err
}

func (n *node) PutDocument(ctx context.Context, kind messages.DocumentKind, name string, generation uint64, body []byte) error {
	n.written += len(body)
	write := func() error { return n.Store.PutDocument(ctx, kind, name, generation, body) }
	if commit := n.commit; name == headName && commit != nil {
		n.commit = nil
		return commit(write)
	}
	return write()
}

func (n *node) change(t testing.TB, put []catalogue.Product, deleted ...string) {
	t.Helper()
	_, err := n.Change(t.Context(), put, deleted)
	require.NoError(t, err)
}

func (n *node) require(t *testing.T, want []catalogue.Product) {
	t.Helper()
	_, err := n.Sync(t.Context())
	require.NoError(t, err)
	require.Equal(t, len(want), n.catalogue.Len())
	require.Equal(t, catalogue.New(want).Version(), n.catalogue.Version())
}

func numbered(from, to int, name string) (out []catalogue.Product) {
	for i := from; i < to; i++ {
		out = append(out, catalogue.Product{ID: strconv.Itoa(i), Name: name, Category: "Coffee"})
	}
	return out
}

// requireNoUnusedParts fails if the store has a part that the head does not list.
func requireNoUnusedParts(t *testing.T, s Store) {
	t.Helper()
	st, err := newNode(s).sync(t.Context())
	require.NoError(t, err)
	all, err := s.Documents(t.Context(), messages.ProductDocument)
	require.NoError(t, err)
	require.Len(t, all, len(st.Parts)+1)
}

// TestNodesFollowChanges makes small and large changes on two nodes. A third one polls rarely.
func TestNodesFollowChanges(t *testing.T) {
	s, r := openStore(t), rand.New(rand.NewPCG(3, 4))
	nodes := []*node{newNode(s), newNode(s), newNode(s)}
	require.NoError(t, nodes[2].Load(t.Context()))
	require.NotNil(t, nodes[2].catalogue, "an empty catalogue counts as loaded")
	var want *catalogue.Catalogue
	for i := range 120 {
		from, size := r.IntN(1500), []int{1, 2, 30, 1200}[r.IntN(4)]
		put, deleted := numbered(from, from+size, strconv.Itoa(r.IntN(3))), []string(nil)
		if r.IntN(3) == 0 {
			for _, p := range put {
				deleted = append(deleted, p.ID)
			}
			put = nil
		}
		var changed []string
		want, changed = want.With(put, deleted)
		n := nodes[r.IntN(2)]
		result, err := n.Change(t.Context(), put, deleted)
		require.NoError(t, err)
		require.Equal(t, []int{len(changed), want.Len()}, []int{int(result.GetChanged()), int(result.GetTotal())})
		require.Equal(t, want.Version(), n.catalogue.Version())
		require.LessOrEqual(t, n.current.Load().stored(), 2*want.Len()+smallPart)
		if i%7 == 0 {
			nodes[2].require(t, slices.Collect(want.All()))
			newNode(s).require(t, slices.Collect(want.All()))
		}
	}
	requireNoUnusedParts(t, s)
}

func TestConcurrentWritersLoseNothing(t *testing.T) {
	s := openStore(t)
	var (
		wg   sync.WaitGroup
		want []catalogue.Product
	)
	for writer := range 4 {
		from := 1000 * writer
		want = slices.Concat(want, numbered(from, from+20, "single"), numbered(from+100, from+700, "16"))
		wg.Go(func() {
			n := newNode(s)
			for i := range 20 {
				put := numbered(from+i, from+i+1, "single")
				if i%4 == 0 { // causes rewrites
					put = append(put, numbered(from+100, from+700, strconv.Itoa(i))...)
				}
				if _, err := n.Change(t.Context(), put, nil); err != nil {
					t.Error(err)
				}
			}
		})
	}
	wg.Wait()
	newNode(s).require(t, want)
	requireNoUnusedParts(t, s)
}

// TestCostsFollowTheChange counts the bytes that nodes read and write.
func TestCostsFollowTheChange(t *testing.T) {
	s := openStore(t)
	writer, reader := newNode(s), newNode(s)
	for i := range 20 {
		writer.change(t, numbered(2000*i, 2000*(i+1), "A product with a name"))
		_, err := reader.Sync(t.Context())
		require.NoError(t, err)
	}
	fresh := newNode(s)
	require.NoError(t, fresh.Load(t.Context()))
	size := fresh.read
	require.Less(t, max(writer.written, writer.read, reader.read), size*11/10)

	writer.written, reader.read = 0, 0
	writer.change(t, numbered(0, 2000, "A product with a name"))
	require.Zero(t, writer.written)
	for i := range 20 {
		writer.change(t, numbered(i, i+1, "Renamed"))
		_, err := reader.Sync(t.Context())
		require.NoError(t, err)
	}
	require.Less(t, max(writer.written, reader.read), size/20)
	require.Len(t, reader.current.Load().Parts, 21)
}

func TestFailedCommits(t *testing.T) {
	s := openStore(t)
	n := newNode(s)
	n.change(t, numbered(0, 10, "a"))

	n.commit = func(func() error) error { return errors.New("killed") }
	_, err := n.Change(t.Context(), numbered(0, 20, "lost"), nil)
	require.ErrorContains(t, err, "killed")
	newNode(s).require(t, numbered(0, 10, "a"))

	// PostgreSQL reports a conflict if the response is lost, and another node commits before the retry.
	n.commit = func(write func() error) error {
		require.NoError(t, write())
		newNode(s).change(t, numbered(20, 2000, "b"))
		return &messages.GenerationError{}
	}
	n.change(t, numbered(0, 20, "b"))
	newNode(s).require(t, numbered(0, 2000, "b"))

	n.change(t, numbered(0, 2000, "c"))
	n.change(t, numbered(0, 2000, "d"))
	requireNoUnusedParts(t, s)
}

func TestMissingParts(t *testing.T) {
	s := openStore(t)
	writer, reader := newNode(s), newNode(s)
	writer.change(t, numbered(0, 10, "a"))
	reader.beforeRead = func(name string) {
		if name != headName {
			reader.beforeRead = nil
			writer.change(t, numbered(10, 20, "a")) // replaces the part
		}
	}
	reader.require(t, numbered(0, 20, "a"))

	require.NoError(t, s.DeleteDocuments(t.Context(), messages.ProductDocument, "", headName))
	fresh := newNode(s)
	var corrupt *messages.CorruptError
	require.ErrorAs(t, fresh.Load(t.Context()), &corrupt)
	require.Nil(t, fresh.catalogue)
}

// TestStoreLosesChanges replaces the store by an older copy, as a failover to a lagging replica does.
func TestStoreLosesChanges(t *testing.T) {
	n, replica := newNode(openStore(t)), openStore(t)
	n.change(t, numbered(0, 1500, "a"))
	documents, err := n.Documents(t.Context(), messages.ProductDocument)
	require.NoError(t, err)
	for _, d := range documents {
		require.NoError(t, replica.PutDocument(t.Context(), d.Kind, d.Name, 0, d.Body))
	}
	n.change(t, numbered(1500, 3000, "lost"))
	n.Store = replica
	newNode(replica).change(t, numbered(1500, 1510, "a"))
	n.require(t, numbered(0, 1510, "a"))
}

// BenchmarkMillion stores a million products in batches with random IDs, and loads them again.
func BenchmarkMillion(b *testing.B) {
	cpu := func() float64 {
		var u syscall.Rusage
		require.NoError(b, syscall.Getrusage(syscall.RUSAGE_SELF, &u))
		return time.Duration(u.Utime.Nano() + u.Stime.Nano()).Seconds()
	}
	heap := func() float64 {
		var m runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&m)
		return float64(m.HeapAlloc) / (1 << 20)
	}
	for b.Loop() {
		s, began := openStore(b), cpu()
		writer := newNode(s)
		for numbers := range slices.Chunk(rand.Perm(1_000_000), catalogue.MaxBatch) {
			var put []catalogue.Product
			for _, i := range numbers {
				put = append(put, catalogue.Product{
					ID: fmt.Sprintf("sku-%07d", i), Name: fmt.Sprintf("Ground coffee no. %d, 500 g", i),
					Department: "Grocery", Category: fmt.Sprint("Category ", i%300), Brand: fmt.Sprint("Brand ", i%5000),
				})
			}
			writer.change(b, put)
		}
		b.ReportMetric(cpu()-began, "put-cpu-s")
		reader, before := newNode(s), heap()
		began = cpu()
		require.NoError(b, reader.Load(b.Context()))
		b.ReportMetric(cpu()-began, "load-cpu-s")
		b.ReportMetric(heap()-before, "heap-MiB")
		began = cpu()
		for range 1000 {
			_, err := reader.Sync(b.Context())
			require.NoError(b, err)
		}
		b.ReportMetric(cpu()-began, "poll-cpu-ms")
		began = cpu()
		for i := range 100 {
			writer.change(b, numbered(i, i+1, "single"))
		}
		b.ReportMetric(10*(cpu()-began), "single-cpu-ms")
	}
}
