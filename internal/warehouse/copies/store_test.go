package copies

import (
	"log/slog"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"footfall/behavior/catalogue"
	"footfall/internal/products"
	"footfall/internal/warehouse"
	"footfall/messages"
	"footfall/store"
	"footfall/store/pebblestore"
)

var discard = slog.New(slog.DiscardHandler)

func openStore(t *testing.T, dir string) *pebblestore.Store {
	t.Helper()
	s, err := pebblestore.Open(dir, pebblestore.Options{Memory: 8 << 20})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, s.Close()) })
	return s
}

// database is a store that can go back in time while nodes use it.
type database struct{ store.CheckpointStore }

// site is a database with its warehouse.
type site struct {
	db    *database
	dir   string
	files *warehouse.Warehouse
}

func newSite(t *testing.T) *site {
	t.Helper()
	dir := filepath.Join(t.TempDir(), "warehouse")
	files, err := warehouse.Open(t.Context(), dir)
	require.NoError(t, err)
	return &site{&database{openStore(t, t.TempDir())}, dir, files}
}

// node returns the store of a node that has just started.
func (s *site) node() *Store {
	return NewStore(Options{Warehouse: s.files, Store: s.db, Log: "log", Now: time.Now, Logger: discard})
}

// dump returns a function that takes the database back to the present.
func (s *site) dump(t *testing.T) (restore func()) {
	t.Helper()
	from, remove, err := s.db.CheckpointStore.(*pebblestore.Store).Snapshot()
	require.NoError(t, err)
	to := t.TempDir()
	require.NoError(t, os.CopyFS(to, os.DirFS(from)))
	require.NoError(t, remove())
	return func() { s.db.CheckpointStore = openStore(t, to) }
}

// breakWarehouse makes all reads and writes of the warehouse fail until repair is called.
func (s *site) breakWarehouse(t *testing.T) (repair func()) {
	t.Helper()
	require.NoError(t, os.Rename(s.dir, s.dir+".away"))
	require.NoError(t, os.WriteFile(s.dir, nil, 0o600))
	return func() {
		require.NoError(t, os.Remove(s.dir))
		require.NoError(t, os.Rename(s.dir+".away", s.dir))
	}
}

func (s *site) paths(t *testing.T, folder string) []string {
	t.Helper()
	paths, err := s.files.Paths(t.Context(), folder)
	require.NoError(t, err)
	return paths
}

func put(t *testing.T, s store.DocumentStore, kind messages.DocumentKind, name, body string) {
	t.Helper()
	require.NoError(t, store.ChangeDocument(t.Context(), s, kind, name, func([]byte) ([]byte, error) { return []byte(body), nil }))
}

func bodies(t *testing.T, s store.DocumentStore, kind messages.DocumentKind) map[string]string {
	t.Helper()
	documents, err := s.Documents(t.Context(), kind)
	require.NoError(t, err)
	out := map[string]string{}
	for _, d := range documents {
		out[d.Name] = string(d.Body)
	}
	return out
}

func TestNoReadReturnsAnOlderDocument(t *testing.T) {
	for _, name := range []string{"running", "restarted"} {
		t.Run(name, func(t *testing.T) {
			s := newSite(t)
			n := s.node()
			put(t, n, messages.RolloutDocument, "churn", "canary")
			restore := s.dump(t)
			put(t, n, messages.RolloutDocument, "churn", "rolled back")
			put(t, n, messages.AudienceDocument, "../a b.1.2.gz", "saved")
			require.Len(t, s.paths(t, documentFolder(messages.RolloutDocument)), 1, "the replaced copy is deleted")
			if restore(); name == "restarted" {
				n = s.node()
			}
			require.Equal(t, map[string]string{"churn": "rolled back"}, bodies(t, n, messages.RolloutDocument))
			require.Equal(t, map[string]string{"../a b.1.2.gz": "saved"}, bodies(t, n, messages.AudienceDocument))
			require.Equal(t, map[string]string{"churn": "rolled back"}, bodies(t, s.db, messages.RolloutDocument))
		})
	}
}

// A node that has never read the lost change must not decide on the document before it.
func TestChangeOfAnOutdatedDocumentFails(t *testing.T) {
	s := newSite(t)
	a, b := s.node(), s.node()
	put(t, a, messages.RolloutDocument, "churn", "canary")
	restore := s.dump(t)
	put(t, b, messages.RolloutDocument, "churn", "rolled back")
	restore()
	var conflict *messages.GenerationError
	require.ErrorAs(t, a.PutDocument(t.Context(), messages.RolloutDocument, "churn", 1, []byte("promoted")), &conflict)
	require.Equal(t, map[string]string{"churn": "rolled back"}, bodies(t, a, messages.RolloutDocument))
}

func TestReusedGeneration(t *testing.T) {
	s := newSite(t)
	running := s.node()
	put(t, running, messages.AudienceDocument, "a", "first")
	restore := s.dump(t)
	put(t, running, messages.AudienceDocument, "a", "second")
	put(t, running, messages.AudienceDocument, "a", "third")
	put(t, running, messages.AudienceDocument, "b", "only in the warehouse")
	restore()
	repair := s.breakWarehouse(t)

	_, err := running.Documents(t.Context(), messages.AudienceDocument)
	require.ErrorContains(t, err, "it went back in time, and cannot catch up")
	started := s.node()
	put(t, started, messages.AudienceDocument, "a", "fourth") // generation 2
	require.Error(t, started.Sync(t.Context()))

	repair()
	require.NoError(t, started.Sync(t.Context()))
	want := map[string]string{"a": "fourth", "b": "only in the warehouse"}
	require.Equal(t, want, bodies(t, running, messages.AudienceDocument))
	s.db.CheckpointStore = openStore(t, t.TempDir())
	require.Equal(t, want, bodies(t, s.node(), messages.AudienceDocument))
}

// A document that another node has deleted must not look like a store that went back in time.
func TestDeletionByAnotherNode(t *testing.T) {
	s := newSite(t)
	a, b := s.node(), s.node()
	put(t, a, messages.ImportDocument, "1", "")
	put(t, a, messages.ImportDocument, "2", "")
	require.Len(t, bodies(t, b, messages.ImportDocument), 2)
	require.NoError(t, a.DeleteDocuments(t.Context(), messages.ImportDocument, "1", "1!"))
	require.Equal(t, map[string]string{"2": ""}, bodies(t, b, messages.ImportDocument))

	s.breakWarehouse(t)
	require.NoError(t, a.DeleteDocuments(t.Context(), messages.ImportDocument, "2", "2!"))
	require.Empty(t, bodies(t, b, messages.ImportDocument))
}

func TestCatalogueCatchesUp(t *testing.T) {
	s := newSite(t)
	n := s.node()
	service := products.New(n, func(*catalogue.Catalogue) {}, discard)
	change := func(put string, deleted ...string) {
		_, err := service.Change(t.Context(), []catalogue.Product{{ID: put, Name: put}}, deleted)
		require.NoError(t, err)
	}
	change("tea")
	restore := s.dump(t)
	change("mug")
	change("pot", "tea")
	require.NoError(t, n.Sync(t.Context()))
	require.Len(t, s.paths(t, documentFolder(messages.ProductDocument)), 2, "the head and its part")

	restore()
	rebuilt := openStore(t, t.TempDir())
	_, err := RestoreDocuments(t.Context(), s.files, rebuilt)
	require.NoError(t, err)
	for _, service := range []*products.Service{service, products.New(rebuilt, func(*catalogue.Catalogue) {}, discard)} {
		c, err := service.Sync(t.Context())
		require.NoError(t, err)
		var ids []string
		for p := range c.All() {
			ids = append(ids, p.ID)
		}
		require.ElementsMatch(t, []string{"mug", "pot"}, ids)
	}
}

func TestDocumentsOfAnotherLog(t *testing.T) {
	s := newSite(t)
	n := s.node()
	for _, kind := range messages.DocumentKinds() {
		put(t, n, kind, "d", "body")
	}
	put(t, n, messages.ClusterDocument, messages.DrainedMembers, "n1")
	require.NoError(t, n.Sync(t.Context()))

	other := NewStore(Options{Warehouse: s.files, Store: openStore(t, t.TempDir()), Log: "other", Logger: discard})
	require.ErrorContains(t, other.Sync(t.Context()), "belongs to another log")
	require.Empty(t, bodies(t, other, messages.AudienceDocument))

	restored, copied := openStore(t, t.TempDir()), openStore(t, t.TempDir())
	for _, want := range []int{len(messages.DocumentKinds()) - 3, 0} {
		count, err := RestoreDocuments(t.Context(), s.files, restored)
		require.NoError(t, err)
		require.Equal(t, want, count)
	}
	require.NoError(t, CopyDocuments(t.Context(), s.db, copied))
	for _, kind := range messages.DocumentKinds() {
		want := map[string]string{"d": "body"}
		if kind == messages.TrackerDocument || kind == messages.RemovalDocument || kind == messages.StatisticsDocument {
			clear(want)
		}
		require.Equal(t, want, bodies(t, restored, kind), kind)
		require.Equal(t, want, bodies(t, copied, kind), kind)
	}

	path := s.paths(t, documentFolder(messages.AudienceDocument))[0]
	require.NoError(t, os.Truncate(filepath.Join(s.dir, path), 20))
	_, err := RestoreDocuments(t.Context(), s.files, openStore(t, t.TempDir()))
	var corrupt *messages.CorruptError
	require.ErrorAs(t, err, &corrupt)
	require.ErrorContains(t, err, path)
}
