package warehouse

import (
	"context"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/types/known/timestamppb"

	"footfall/actors"
	"footfall/actors/logscan"
	"footfall/behavior"
	"footfall/deploy/local"
	"footfall/messages"
	"footfall/store"
	"footfall/store/pebblestore"
)

// site is a warehouse with a log of one shard, whose owners and stores a test replaces.
type site struct {
	t     *testing.T
	dir   string
	log   shards
	store *pebblestore.Store
	now   time.Time
}

func newSite(t *testing.T) *site {
	s := &site{t: t, dir: t.TempDir(), log: shards{nil}, now: time.Date(2026, 12, 24, 0, 0, 0, 0, time.UTC)}
	s.loseStore()
	return s
}

// loseStore replaces the store by an empty one. Earlier owners keep theirs.
func (s *site) loseStore() {
	kept, err := pebblestore.Open(s.t.TempDir(), pebblestore.Options{})
	require.NoError(s.t, err)
	s.t.Cleanup(func() { require.NoError(s.t, kept.Close()) })
	s.store = kept
}

func (s *site) open() *Warehouse {
	w, err := Open(s.t.Context(), s.dir)
	require.NoError(s.t, err)
	return w
}

// acquire returns a new owner that has not loaded its state.
func (s *site) acquire() *group {
	return acquire(s.t, NewWriter(Options{
		Warehouse: s.open(), Shards: s.log, Store: s.store, Log: testLog{uuid: "log"}, Identity: identityOf(1), Interval: time.Hour,
		Calendar: behavior.NewCalendar(time.UTC), Now: func() time.Time { return s.now }, Logger: slog.New(slog.DiscardHandler),
	}), s.store, 1)
}

func (s *site) owner() *group {
	g := s.acquire()
	require.NoError(s.t, g.loadState(s.t.Context()))
	return g
}

// order publishes an order of a past month, whose files are merged as soon as there are two.
func (s *site) order() {
	ev := purchaseOf("anna")
	ev.EventId, ev.Time = fmt.Sprint(len(s.log[0])), timestamppb.New(s.now.AddDate(0, -2, 0))
	s.log[0] = append(s.log[0], ev)
}

// check requires that the manifests have the whole log, and that no other files exist.
func (s *site) check() *Snapshot {
	w := s.open()
	snapshot, err := w.Snapshot(s.t.Context())
	require.NoError(s.t, err)
	totals, err := w.Totals(s.t.Context(), snapshot, nil)
	require.NoError(s.t, err)
	require.Equal(s.t, Totals{int64(len(s.log[0])), 10_000 * int64(len(s.log[0]))}, totals)
	want := []string{snapshot.Manifests[0].Path()}
	for _, f := range snapshot.Files {
		want = append(want, f.Path())
	}
	var present []string
	require.NoError(s.t, w.files.list(s.t.Context(), "", func(path string) { present = append(present, path) }))
	require.ElementsMatch(s.t, want, present)
	return snapshot
}

// interceptedFiles calls before with each request.
type interceptedFiles struct {
	files
	before func(request, path string)
}

func (f interceptedFiles) write(ctx context.Context, path string, body []byte) error {
	f.before("write", path)
	return f.files.write(ctx, path, body)
}

func (f interceptedFiles) remove(ctx context.Context, path string) error {
	f.before("remove", path)
	return f.files.remove(ctx, path)
}

func (f interceptedFiles) list(ctx context.Context, below string, each func(string)) error {
	f.before("list", below)
	return f.files.list(ctx, below, each)
}

// TestReplacedOwner pauses an owner at each request of a round that writes and merges, and lets
// another one take over meanwhile: in the same store, or in an empty one that cannot fence the first.
func TestReplacedOwner(t *testing.T) {
	t.Parallel()
	for _, newStore := range []bool{false, true} {
		for pause, paused := 0, true; paused; pause += local.Size(4, 1) {
			s := newSite(t)
			first := s.owner()
			s.order()
			require.NoError(t, first.writeRound(t.Context()))
			var (
				second   *group
				requests int
			)
			first.Warehouse.files = interceptedFiles{first.Warehouse.files, func(_, path string) {
				if _, isData := ParseFile(path); isData && !strings.HasPrefix(path, Orders.Name+"/") {
					return // the other tables show nothing new
				}
				if requests++; requests != pause+1 {
					return
				}
				if newStore {
					s.loseStore()
				}
				second = s.owner()
				require.NoError(t, second.maintain(t.Context()))
			}}
			s.order()
			_ = first.writeRound(t.Context()) // it may notice that it was replaced
			if paused = second != nil; !paused {
				require.Greater(t, pause, 5)
				break
			}
			snapshot, err := s.open().Snapshot(t.Context())
			require.NoError(t, err)
			require.Equal(t, second.manifest, snapshot.Manifests[0].name())
			s.now = s.now.Add(time.Hour)
			s.order()
			require.NoError(t, second.writeRound(t.Context()))
			s.check()
		}
	}
}

// TestOwnerInAnotherStore lets an owner that is not fenced merge and delete files after the next one
// has read the manifest that lists them.
func TestOwnerInAnotherStore(t *testing.T) {
	s := newSite(t)
	first := s.owner()
	s.order()
	require.NoError(t, first.writeRound(t.Context()))
	s.loseStore()
	second, overtaken := s.acquire(), false
	second.Warehouse.files = interceptedFiles{second.Warehouse.files, func(request, path string) {
		if request == "write" && strings.HasPrefix(path, manifestsFolder) && !overtaken {
			overtaken = true
			s.order()
			require.NoError(t, first.writeRound(t.Context()))
		}
	}}
	require.NoError(t, second.loadState(t.Context()))
	require.NoError(t, second.writeRound(t.Context()))
	s.check()
}

// TestSweepsShareAListing requires that the shards of a node find their leftovers with one listing.
func TestSweepsShareAListing(t *testing.T) {
	s := newSite(t)
	s.order()
	s.log = append(s.log, s.log[0], s.log[0])
	var w *Writer
	for range 2 {
		w = NewWriter(Options{
			Warehouse: s.open(), Shards: s.log, Store: s.store, Log: testLog{uuid: "log"}, Identity: identityOf(len(s.log)), Interval: time.Hour,
			Calendar: behavior.NewCalendar(time.UTC), Now: func() time.Time { return s.now }, Logger: slog.New(slog.DiscardHandler),
		})
		acquire(t, w, s.store, len(s.log))
		for _, g := range w.groups {
			require.NoError(t, g.loadState(t.Context()))
			require.NoError(t, g.writePending(t.Context()))
		}
	}
	valid, _ := w.Files()
	for _, f := range valid {
		f.Number += 100
		require.NoError(t, os.WriteFile(filepath.Join(s.dir, f.Path()), nil, 0o600))
	}
	listings := 0
	w.Warehouse.files = interceptedFiles{w.Warehouse.files, func(request, path string) {
		if request == "list" && path == "" {
			listings++
		}
	}}
	for _, g := range w.groups {
		require.NoError(t, g.maintain(t.Context()))
	}
	require.Equal(t, 1, listings)
	present, err := s.open().List(t.Context(), "")
	require.NoError(t, err)
	require.Len(t, present, len(valid))
}

// TestRequestsOfARound requires that a round asks for nothing that earlier rounds have deleted, and
// that the searches for leftovers end.
func TestRequestsOfARound(t *testing.T) {
	s := newSite(t)
	s.owner()
	g, requests := s.owner(), []string{}
	g.Warehouse.files = interceptedFiles{g.Warehouse.files, func(request, path string) {
		g.mu.Lock()
		defer g.mu.Unlock()
		requests = append(requests, request+" "+path)
	}}
	for range 8 {
		s.order()
		require.NoError(t, g.writeRound(t.Context()))
		s.now = s.now.Add(6 * time.Hour)
	}
	searches := len(requests)
	requests = slices.DeleteFunc(requests, func(r string) bool { return r == "list " })
	require.Equal(t, 3, searches-len(requests))
	requests = slices.DeleteFunc(requests, func(r string) bool { return strings.HasPrefix(r, "list ") })
	slices.Sort(requests)
	require.Equal(t, requests, slices.Compact(slices.Clone(requests)))
	s.check()
}

// TestRefusedWarehouses starts an owner on warehouses that the log does not continue. It must leave
// them as they are.
func TestRefusedWarehouses(t *testing.T) {
	for want, change := range map[string]func(*site, *group){
		"is ahead of the log":           func(_ *site, g *group) { g.Log = testLog{uuid: "log", end: 1} },
		"has the history of other data": func(_ *site, g *group) { g.SingleNode = true },
		"fold version 0: recover that":  func(_ *site, g *group) { g.Identity.FoldVersion++ },
		"has files without a manifest":  func(s *site, _ *group) { require.NoError(t, os.RemoveAll(filepath.Join(s.dir, manifestsFolder))) },
		"no longer has all their events": func(s *site, g *group) {
			g.Log = testLog{uuid: "log", first: 1}
			require.NoError(t, os.RemoveAll(s.dir))
		},
		"is damaged": func(s *site, _ *group) {
			require.NoError(t, os.Truncate(filepath.Join(s.dir, s.check().Manifests[0].Path()), 100))
		},
	} {
		s := newSite(t)
		s.order()
		s.order()
		require.NoError(t, s.owner().writeRound(t.Context()))
		g := s.acquire()
		change(s, g)
		g.Warehouse.files = interceptedFiles{g.Warehouse.files, func(request, _ string) { require.Equal(t, "list", request) }}
		require.ErrorContains(t, g.loadState(t.Context()), want)
	}
}

// TestWarehouseGoesBack restores an older copy of the warehouse, and then loses it. The log fills it
// again.
func TestWarehouseGoesBack(t *testing.T) {
	s, older := newSite(t), t.TempDir()
	s.order()
	require.NoError(t, s.owner().writeRound(t.Context()))
	require.NoError(t, os.CopyFS(older, os.DirFS(s.dir)))
	s.order()
	require.NoError(t, s.owner().writeRound(t.Context()))
	for _, copied := range []string{older, t.TempDir()} {
		require.NoError(t, os.RemoveAll(s.dir))
		require.NoError(t, os.CopyFS(s.dir, os.DirFS(copied)))
		require.NoError(t, s.owner().writeRound(t.Context()))
		s.check()
	}
}

// TestMissingFileKeepsLeftovers loses a valid file: the files that it replaced may be all that is left.
func TestMissingFileKeepsLeftovers(t *testing.T) {
	s := newSite(t)
	s.order()
	require.NoError(t, s.owner().writeRound(t.Context()))
	snapshot := s.check()
	valid := snapshot.Table(Orders.Name)[0]
	leftover := valid
	leftover.Number += 100
	require.NoError(t, os.Rename(filepath.Join(s.dir, valid.Path()), filepath.Join(s.dir, leftover.Path())))
	require.NoError(t, s.owner().maintain(t.Context()))
	require.FileExists(t, filepath.Join(s.dir, leftover.Path()))
	require.ErrorIs(t, s.open().CheckFiles(t.Context(), snapshot), fs.ErrNotExist)
}

// TestLeftoversBehindALink removes the files of a crash from a folder that is a symbolic link.
func TestLeftoversBehindALink(t *testing.T) {
	s := newSite(t)
	link := filepath.Join(t.TempDir(), "link")
	require.NoError(t, os.Symlink(s.dir, link))
	s.dir = link
	s.order()
	require.NoError(t, s.owner().writeRound(t.Context()))
	leftover := s.check().Table(Orders.Name)[0]
	leftover.Number += 100
	for _, path := range []string{leftover.Path(), incoming + "/half"} {
		require.NoError(t, os.WriteFile(filepath.Join(s.dir, path), nil, 0o600))
		require.NoError(t, os.Chtimes(filepath.Join(s.dir, path), time.Time{}, time.Now().Add(-2*maxWriteTime)))
	}
	require.NoError(t, s.owner().maintain(t.Context()))
	s.check()
}

// activeShards are shards that have folded and checkpointed their logs.
type activeShards struct{ shards }

func (a activeShards) ShardStatus(shard int) actors.Status {
	st := a.shards.ShardStatus(shard)
	st.State, st.Next = messages.ShardActive, st.Checkpointed.Next
	return st
}

// TestCompleteUntil follows the time in the manifest through a round, an idle hour, and an hour with
// an unwritten event.
func TestCompleteUntil(t *testing.T) {
	s := newSite(t)
	g := s.owner()
	g.Shards = activeShards{s.log}
	s.order()
	require.True(t, g.isDue())
	accepted := s.now
	s.now = s.now.Add(time.Second)
	require.NoError(t, g.writeRound(t.Context()))
	require.Equal(t, accepted, s.check().CompleteUntil())

	s.now = s.now.Add(time.Minute)
	require.False(t, g.isDue() || g.isManifestOutdated())
	s.now = s.now.Add(time.Hour)
	require.False(t, g.isDue())
	require.True(t, g.isManifestOutdated())
	require.NoError(t, g.renewManifest(t.Context()))
	require.Equal(t, s.now, s.check().CompleteUntil())

	s.order()
	s.now = s.now.Add(time.Hour)
	require.True(t, g.isDue())
	require.False(t, g.isManifestOutdated())
}

// unreadLog has a message with a time that has not reached the shard, or fails.
type unreadLog struct {
	testLog
	appended time.Time
	err      error
}

func (l unreadLog) Open(context.Context, int, messages.LogPosition) (store.Reader, error) {
	return l, l.err
}

func (l unreadLog) Next(_ context.Context, into *messages.RecordBatch) error {
	into.Records = []messages.Record{{FromNode: true, Time: l.appended.UnixMilli()}}
	return nil
}

// TestCompleteUntilWithALateReader has a shard that reports no lag, although the log has another
// message.
func TestCompleteUntilWithALateReader(t *testing.T) {
	s := newSite(t)
	g := s.owner()
	g.Shards = activeShards{s.log}
	s.order()
	require.True(t, g.isDue())
	require.NoError(t, g.writeRound(t.Context()))
	written := s.now
	for _, err := range []error{context.DeadlineExceeded, nil} {
		want := written
		if err == nil {
			want = written.Add(time.Minute)
		}
		g.Log = unreadLog{testLog{uuid: "log", end: 2}, written.Add(time.Minute), err}
		s.now = s.now.Add(time.Hour)
		require.False(t, g.isDue())
		require.True(t, g.isManifestOutdated())
		require.NoError(t, g.renewManifest(t.Context()))
		require.Equal(t, want, s.check().CompleteUntil())
		s.now = s.now.Add(pollInterval)
		require.False(t, g.isManifestOutdated(), "nothing new is known")
	}
}

// trimmedShards have lost their first message.
type trimmedShards struct{ shards }

func (s trimmedShards) ReadFolded(ctx context.Context, shard int, epoch uint64, from messages.LogPosition, limit int, each func(*logscan.Event) error) (messages.LogPosition, error) {
	if from.Next == 0 {
		return messages.LogPosition{Next: 1}, logscan.ErrSkipped
	}
	return s.shards.ReadFolded(ctx, shard, epoch, from, limit, each)
}

// TestManifestsNameWhatIsMissing loses history to a trimmed log and to retention.
func TestManifestsNameWhatIsMissing(t *testing.T) {
	s := newSite(t)
	s.order()
	s.order()
	g := s.owner()
	g.Shards, g.Retention = trimmedShards{s.log}, 365*24*time.Hour
	snapshot := func() *Snapshot {
		require.NoError(t, g.writeRound(t.Context()))
		s.loseStore()
		g = s.owner()
		snapshot, err := s.open().Snapshot(t.Context())
		require.NoError(t, err)
		return snapshot
	}
	first := snapshot()
	require.True(t, first.Positions[0].Partial && g.IsPartial([]int{0}))
	require.Empty(t, first.TrimmedBefore, "nothing was old enough")
	g.Retention = 24 * time.Hour
	require.Equal(t, "2026-12", snapshot().TrimmedBefore)
}

func TestSnapshotErrors(t *testing.T) {
	s := newSite(t)
	w := s.open()
	_, err := w.Snapshot(t.Context())
	require.ErrorIs(t, err, ErrEmpty)

	s.order()
	require.NoError(t, s.owner().writeRound(t.Context()))
	snapshot := s.check()
	i := slices.IndexFunc(snapshot.Files, func(f FileInfo) bool { return f.Table == Orders.Name })
	snapshot.Files[i].Spend++
	_, err = w.Totals(t.Context(), snapshot, nil)
	require.ErrorContains(t, err, "has 1 rows and a spend of 1.00, but its manifest says 1 and 1.0001")

	m := &Manifest{Log: "log", Identity: identityOf(2), Epoch: 9}
	require.NoError(t, w.WriteManifest(t.Context(), m))
	_, err = w.Snapshot(t.Context())
	require.ErrorContains(t, err, "no manifest of shard 1")

	m.Log, m.Shard = "other", 1
	require.NoError(t, w.WriteManifest(t.Context(), m))
	_, err = w.Snapshot(t.Context())
	require.ErrorContains(t, err, "mixes two warehouses")
}
