package warehouse

import (
	"context"
	"io/fs"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/types/known/timestamppb"

	"footfall/messages/footfallv1"
)

// cachedStore returns a warehouse in an object store, and the folder of its cache.
func cachedStore(t *testing.T, limit int64) (house *Warehouse, cache string) {
	t.Helper()
	house, err := Open(t.Context(), objectStore(t))
	require.NoError(t, err)
	cache = t.TempDir()
	left := filepath.Join(cache, "of-the-last-run")
	require.NoError(t, os.WriteFile(left, nil, 0o600))
	require.NoError(t, house.OpenCache(cache, limit))
	require.NoFileExists(t, left)
	return house, cache
}

func filesBelow(t *testing.T, dir string) []string {
	t.Helper()
	paths, err := filepath.Glob(filepath.Join(dir, "*", "*", "*.parquet"))
	require.NoError(t, err)
	return paths
}

func validFiles(g *group) (out []File) {
	for _, f := range g.catalog.list() {
		out = append(out, f.File)
	}
	return out
}

// TestCacheLimit reads four files through a cache with room for two.
func TestCacheLimit(t *testing.T) {
	house, cache := cachedStore(t, 25)
	files := make([]File, 5)
	for i := range files {
		files[i] = File{Table: "orders", Month: "2026-12", Log: "a1", Number: i}
	}
	for _, f := range files[:4] {
		require.NoError(t, house.files.write(t.Context(), f.Path(), []byte("ten bytes.")))
	}
	use := func(i int) (string, func()) {
		paths, release, err := house.LocalPaths(t.Context(), files[i:i+1])
		require.NoError(t, err)
		body, err := os.ReadFile(paths[0])
		require.NoError(t, err)
		require.Equal(t, "ten bytes.", string(body))
		return paths[0], release
	}
	read := func(i int) string {
		path, release := use(i)
		release()
		return path
	}
	first := read(0)
	read(1)
	require.NoError(t, house.files.remove(t.Context(), files[0].Path())) // only the cache has it now
	read(0)
	third := read(2)
	require.ElementsMatch(t, []string{first, third}, filesBelow(t, cache), "the least recently used file leaves")

	_, release := use(0)
	read(1)
	fourth := read(3)
	require.ElementsMatch(t, []string{first, fourth}, filesBelow(t, cache), "a file in use stays")
	_, _, err := house.LocalPaths(t.Context(), files[1:3])
	require.ErrorContains(t, err, "warehouse.cache (25 B): raise it")
	release()
	_, release, err = house.LocalPaths(t.Context(), files[1:3])
	require.NoError(t, err)
	release()
	require.EqualValues(t, 20, house.CachedBytes())

	_, _, err = house.LocalPaths(t.Context(), files[4:])
	require.ErrorIs(t, err, fs.ErrNotExist)
	require.NoError(t, house.Close())
	require.NoDirExists(t, cache)
}

// TestErasureReachesLocalFiles erases a customer while a query reads the files: they stay for the
// query, and then leave the folder or the cache.
func TestErasureReachesLocalFiles(t *testing.T) {
	inFolder, err := Open(t.Context(), t.TempDir())
	require.NoError(t, err)
	inBucket, _ := cachedStore(t, 1<<20)
	for _, house := range []*Warehouse{inFolder, inBucket} {
		log, now := shards{{purchaseOf("anna")}}, time.Date(2026, 12, 24, 0, 0, 0, 0, time.UTC)
		g := ownerOf(t, house, log, 1, func() time.Time { return now })
		require.NoError(t, g.writeRound(t.Context()))
		files := validFiles(g)[1:] // without distributions
		require.Len(t, files, 3)
		paths, release, err := house.LocalPaths(t.Context(), files)
		require.NoError(t, err)

		log[0] = append(log[0], &footfallv1.Event{EventId: "e", CustomerId: "anna", Time: timestamppb.New(now), Kind: &footfallv1.Event_Erase{Erase: &footfallv1.Erase{}}})
		require.NoError(t, g.writeRound(t.Context()))
		now = now.Add(ErasedWithin)
		require.NoError(t, g.writeRound(t.Context()))
		for _, path := range paths {
			require.FileExists(t, path)
		}
		release()
		require.True(t, g.untidy, "the next poll deletes them")
		require.NoError(t, g.maintain(t.Context()))
		for _, path := range paths {
			require.NoFileExists(t, path)
		}
		_, _, err = house.LocalPaths(t.Context(), files)
		require.ErrorIs(t, err, fs.ErrNotExist)
	}
}

// TestMovedShardLeavesCache ends the ownership of a shard. Its next owner may erase customers.
func TestMovedShardLeavesCache(t *testing.T) {
	house, cache := cachedStore(t, 1<<20)
	g := ownerOf(t, house, shards{{purchaseOf("anna")}}, 1, time.Now)
	require.NoError(t, g.writeRound(t.Context()))
	files := validFiles(g)
	_, release, err := house.LocalPaths(t.Context(), files)
	require.NoError(t, err)
	release()
	inUse, release, err := house.LocalPaths(t.Context(), files[:1])
	require.NoError(t, err)
	require.Len(t, filesBelow(t, cache), len(files))

	ended, cancel := context.WithCancel(t.Context())
	cancel()
	g.Own(ended, 0, g.epoch)
	require.Equal(t, inUse, filesBelow(t, cache))
	release()
	require.Empty(t, filesBelow(t, cache))
}
