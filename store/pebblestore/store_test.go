package pebblestore

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"

	"footfall/messages"
	"footfall/messages/footfallv1"
	"footfall/store"
	"footfall/store/storetest"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// mem returns the options of a store with small buffers in a file system of the test.
func mem(fs vfs.FS) Options {
	return Options{fs: fs, memTableBytes: 1 << 20, cacheBytes: 1 << 20, deadLetters: 20}
}

func open(t *testing.T, dir string, o Options) *Store {
	t.Helper()
	s, err := Open(dir, o)
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, s.Close()) })
	return s
}

func TestStoreWithoutRegionsIsRefused(t *testing.T) {
	o := mem(vfs.NewMem())
	s := open(t, "store", o)
	require.NoError(t, s.db.SetSync([]byte{1, 0, ownerKind}, []byte("owner")))
	require.NoError(t, s.Close())
	_, err := Open("store", o)
	require.ErrorContains(t, err, "before the first release")
}

func TestConformance(t *testing.T) { testConformance(t, 0) }

// TestConformanceOfTables writes every checkpoint as a table.
func TestConformanceOfTables(t *testing.T) { testConformance(t, -1) }

func testConformance(t *testing.T, minTableBytes int) {
	storetest.Run(t, func(t *testing.T) storetest.Harness {
		o := mem(vfs.NewMem())
		o.minTableBytes = minTableBytes
		s := open(t, "store", o)
		return storetest.Harness{
			Store:       s,
			DeadLetters: 20,
			Reopen: func(t *testing.T) store.CheckpointStore {
				require.NoError(t, s.Close())
				s = open(t, "store", o)
				return s
			},
			Corrupt: func(t *testing.T, shard int, id string) { flip(t, s, customerKey(nil, shard, id), -1) },
		}
	})
}

// flip changes a bit in byte at of a stored value; -1 is the last byte.
func flip(t *testing.T, s *Store, key []byte, at int) {
	t.Helper()
	v, err := s.db.GetCopy(key)
	require.NoError(t, err)
	v[(at+len(v))%len(v)] ^= 1
	require.NoError(t, s.db.Pebble.Set(key, v, pebble.Sync))
}

// full returns a store with a value of every kind.
func full(t *testing.T, fs vfs.FS) (s *Store, epoch uint64) {
	t.Helper()
	s = open(t, "store", mem(fs))
	epoch, err := s.Acquire(t.Context(), 1, "node-a")
	require.NoError(t, err)
	require.NoError(t, s.Checkpoint(t.Context(), &messages.Checkpoint{
		Shard: 1, Epoch: epoch, Meta: storetest.Meta(3),
		Customers: []messages.CustomerRecord{{ID: "c", Value: []byte("state")}},
		Due:       []messages.DueCustomer{{At: 5, ID: "c"}},
		Dead:      []messages.DeadLetter{{Position: messages.Position{Offset: 2}, Reason: "bad"}},
	}))
	require.Equal(t, []error{nil}, s.AppendTransitions(t.Context(), []messages.ShardTransitions{{
		Shard: 1, Epoch: epoch,
		Rows:       []messages.TransitionRow{{Seq: 1, Body: []byte("row")}},
		Deliveries: []messages.DeliveryRow{{Destination: "crm", Body: []byte("far")}},
	}}))
	require.NoError(t, s.SnapshotBase(t.Context(), 1, epoch))
	return s, epoch
}

// readAll reads every value that full wrote.
func readAll(t *testing.T, s *Store, epoch uint64) error {
	ctx := t.Context()
	_, err0 := s.Load(ctx, 1, epoch)
	_, err1 := s.Get(ctx, 1, epoch, []string{"c"})
	_, err2 := s.DeadLetters(ctx, 1, messages.Position{}, 10)
	_, err3 := s.Transitions(ctx, 1, epoch, 0, 10)
	_, err6 := s.Deliveries(ctx, 1, epoch)
	_, err7 := s.Due(ctx, 1, epoch, 9, messages.DueCustomer{}, 10)
	generation, meta, err4 := s.Base(ctx, 1)
	var err5 error
	if meta != nil {
		_, err5 = s.ScanBase(ctx, 1, generation, "", 10)
	}
	return errors.Join(err0, err1, err2, err3, err4, err5, err6, err7)
}

// A change of any byte of any stored value is detected.
func TestEveryByteHasAChecksum(t *testing.T) {
	s, _ := full(t, vfs.NewMem())
	sizes := map[string]int{}
	it, err := s.db.Pebble.NewIter(nil)
	require.NoError(t, err)
	for ok := it.First(); ok; ok = it.Next() {
		sizes[string(it.Key())] = len(it.Value())
	}
	require.NoError(t, it.Close())
	require.Len(t, sizes, 10, "one key of each kind")
	for k, size := range sizes {
		for at := range size {
			fs := vfs.NewMem()
			s, epoch := full(t, fs)
			require.NoError(t, readAll(t, s, epoch))
			flip(t, s, []byte(k), at)
			// The store caches some values: reopen it.
			require.NoError(t, s.Close())
			s = open(t, "store", mem(fs))
			var damaged *messages.CorruptError
			require.ErrorAs(t, readAll(t, s, epoch), &damaged, "key %x byte %d", k, at)
			require.Error(t, s.Err(), "the store accepts nothing more on a disk that changes bytes")
			require.NoError(t, s.Close())
		}
	}
}

func TestDeadLetterBytesAreBounded(t *testing.T) {
	o := mem(vfs.NewMem())
	o.deadLetterBytes = 10_000
	s := open(t, "store", o)
	epoch, err := s.Acquire(t.Context(), 1, "node-a")
	require.NoError(t, err)
	write := func(from, to int) {
		c := &messages.Checkpoint{Shard: 1, Epoch: epoch, Meta: storetest.Meta(1)}
		for n := from; n < to; n++ {
			c.Dead = append(c.Dead, messages.DeadLetter{Position: messages.Position{Offset: uint64(n)}, Body: make([]byte, 1900)})
		}
		require.NoError(t, s.Checkpoint(t.Context(), c))
	}
	for n := range 8 {
		write(n, n+1)
	}
	write(8, 12)
	got, err := s.DeadLetters(t.Context(), 1, messages.Position{}, 100)
	require.NoError(t, err)
	require.Len(t, got, 5)
	require.EqualValues(t, 7, got[0].Position.Offset)
	require.EqualValues(t, 7, s.Stats().DeadLettersDropped)
	// One that exceeds the bound alone is dropped, with all before it.
	require.NoError(t, s.Checkpoint(t.Context(), &messages.Checkpoint{
		Shard: 1, Epoch: epoch, Meta: storetest.Meta(1),
		Dead: []messages.DeadLetter{{Position: messages.Position{Offset: 100}, Body: make([]byte, 20_000)}},
	}))
	got, err = s.DeadLetters(t.Context(), 1, messages.Position{}, 100)
	require.NoError(t, err)
	require.Empty(t, got)
}

func TestInUse(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "store")
	s := open(t, dir, Options{})
	_, err := Open(dir, Options{})
	var unavailable *messages.UnavailableError
	require.ErrorAs(t, err, &unavailable)
	require.ErrorContains(t, err, "is in use by another node")
	require.NoError(t, s.Close())
	open(t, dir, Options{})
}

// A store with state of another fold version is refused, and keeps its identity.
func TestOtherFoldVersion(t *testing.T) {
	s := open(t, "store", mem(vfs.NewMem()))
	id := messages.Identity{FoldVersion: 2, Shards: 64, Timezone: "UTC", Currency: "USD"}
	require.NoError(t, s.CheckIdentity(id))
	other := id
	other.FoldVersion = 3
	require.ErrorContains(t, s.CheckIdentity(other), "use the older version of Footfall")
	other.FoldVersion = 1
	require.ErrorContains(t, s.CheckIdentity(other), "use the newer version of Footfall")
	require.NoError(t, s.CheckIdentity(id))
}

func TestClosed(t *testing.T) {
	s, epoch := full(t, vfs.NewMem())
	require.NoError(t, s.Close())
	require.NoError(t, s.Close())
	_, err := s.Load(t.Context(), 1, epoch)
	require.ErrorIs(t, err, os.ErrClosed)
	_, err = s.Acquire(t.Context(), 1, "node-b")
	require.ErrorIs(t, err, os.ErrClosed)
	require.ErrorIs(t, s.CheckLog("x"), os.ErrClosed)
}

func TestReserve(t *testing.T) {
	fs := vfs.NewMem()
	fs.TestingSetDiskUsage(vfs.DiskUsage{AvailBytes: 10 << 30})
	o := mem(fs)
	o.Reserve = 1 << 30
	s := open(t, "store", o)
	epoch, err := s.Acquire(t.Context(), 1, "node-a")
	require.NoError(t, err)
	entered := []messages.ShardTransitions{{Shard: 1, Epoch: epoch, Rows: []messages.TransitionRow{{Seq: 1, Body: []byte("entered")}}}}
	require.NoError(t, errors.Join(s.AppendTransitions(t.Context(), entered)...))
	c := &messages.Checkpoint{Shard: 1, Epoch: epoch, Meta: storetest.Meta(1), Customers: []messages.CustomerRecord{{ID: "c", Value: make([]byte, 2<<20)}}}
	fs.TestingSetDiskUsage(vfs.DiskUsage{AvailBytes: 1 << 29})
	err = s.Checkpoint(t.Context(), c)
	require.ErrorIs(t, err, syscall.ENOSPC)
	require.ErrorContains(t, err, "below the reserve")
	require.Error(t, s.SnapshotBase(t.Context(), 1, epoch))
	require.Error(t, errors.Join(s.AppendTransitions(t.Context(), entered)...))
	require.NoError(t, s.DeleteTransitions(t.Context(), 1, epoch, 1), "what frees space is allowed")
	m, err := s.Load(t.Context(), 1, epoch)
	require.NoError(t, err)
	require.Nil(t, m)
	fs.TestingSetDiskUsage(vfs.DiskUsage{AvailBytes: 10 << 30})
	require.NoError(t, s.Checkpoint(t.Context(), c))
}

// When a write fails at any moment, each shard has its last acknowledged checkpoint and transition,
// or the next one, whole: at once, after a restart, and after a power failure.
func TestFailingDisk(t *testing.T) {
	for n := range 30 {
		t.Run(fmt.Sprint(n), func(t *testing.T) {
			disk := vfs.NewCrashableMem()
			var left atomic.Int64
			left.Store(1 << 40)
			inj := errorfs.InjectorFunc(func(op errorfs.Op) error {
				switch op.Kind {
				case errorfs.OpCreate, errorfs.OpReuseForWrite, errorfs.OpFileWrite, errorfs.OpFileSync, errorfs.OpFileSyncData, errorfs.OpFileSyncTo, errorfs.OpRename, errorfs.OpLink:
					if left.Add(-1) < 0 {
						return syscall.ENOSPC
					}
				}
				return nil
			})
			o := mem(errorfs.Wrap(disk, inj))
			o.memTableBytes = 256 << 10 // so that there are flushes and compactions
			o.minTableBytes = 20_000
			s := open(t, "store", o)
			const shards = 3
			var epochs [shards]uint64
			for i := range epochs {
				var err error
				epochs[i], err = s.Acquire(t.Context(), i, "node-a")
				require.NoError(t, err)
			}
			left.Store(int64(4 * n * n))
			var acked [shards]atomic.Uint64
			var wg sync.WaitGroup
			for i := range shards {
				wg.Go(func() {
					for next := uint64(1); ; next++ {
						c := &messages.Checkpoint{Shard: i, Epoch: epochs[i], Meta: &footfallv1.CheckpointMeta{NextOffset: next}}
						count := 20
						if n%2 == 1 && next%4 != 0 { // tables, and batches that they overlap
							count = 30
						}
						for j := range count {
							c.Customers = append(c.Customers, messages.CustomerRecord{ID: fmt.Sprint(j), Value: fmt.Appendf(make([]byte, 800), " %d", next)})
						}
						err := s.AppendTransitions(t.Context(), []messages.ShardTransitions{{
							Shard: i, Epoch: epochs[i], Rows: []messages.TransitionRow{{Seq: next}}, Deliveries: []messages.DeliveryRow{{Destination: fmt.Sprint(next), Body: []byte("x")}},
						}})[0]
						if err == nil {
							err = s.Checkpoint(t.Context(), c)
						}
						if err != nil {
							var unavailable *messages.UnavailableError
							if !errors.As(err, &unavailable) || !errors.Is(err, syscall.ENOSPC) {
								t.Error(err)
							}
							return
						}
						acked[i].Store(next)
					}
				})
			}
			wg.Wait()
			require.ErrorIs(t, s.Err(), syscall.ENOSPC)
			_, err := s.Acquire(t.Context(), 0, "node-b")
			require.ErrorIs(t, err, syscall.ENOSPC)
			check := func(s *Store, restarted bool) {
				for i := range shards {
					m, err := s.Load(t.Context(), i, epochs[i])
					require.NoError(t, err)
					next := m.GetNextOffset()
					want := acked[i].Load()
					require.True(t, next == want || next == want+1, "checkpoint %d, acknowledged %d", next, want)
					rows, err := s.Transitions(t.Context(), i, epochs[i], 0, 1<<20)
					require.NoError(t, err)
					require.True(t, len(rows) == int(next) || len(rows) == int(next)+1, "%d transitions, checkpoint %d", len(rows), next)
					deliveries, err := s.Deliveries(t.Context(), i, epochs[i])
					require.NoError(t, err)
					if restarted || len(deliveries) != len(rows)+1 { // until then the transition of a failed write is not durable
						require.Len(t, deliveries, len(rows), "half of a call")
					}
					rs, err := s.Scan(t.Context(), i, epochs[i], "", 1<<20)
					require.NoError(t, err)
					for _, r := range rs {
						want := next
						if j, _ := strconv.Atoi(r.ID); j >= 20 && next%4 == 0 {
							want--
						}
						require.Equal(t, fmt.Sprintf(" %d", want), string(r.Value[800:]), "a mix of two checkpoints")
					}
				}
			}
			check(s, false)
			crashed := disk.CrashClone(vfs.CrashCloneCfg{})
			require.NoError(t, s.Close())
			check(open(t, "store", mem(crashed)), true)
			check(open(t, "store", mem(disk)), true)
		})
	}
}

// A base snapshot has no customers of an interrupted one.
func TestInterruptedSnapshotBase(t *testing.T) {
	s, epoch := full(t, vfs.NewMem())
	generation, _, err := s.Base(t.Context(), 1)
	require.NoError(t, err)
	b := s.db.Pebble.NewBatch()
	require.NoError(t, set(b, append(baseRowPrefix(1, generation+1), "other"...), []byte("left over")))
	require.NoError(t, s.db.Commit(b))
	require.NoError(t, s.SnapshotBase(t.Context(), 1, epoch))
	generation, _, err = s.Base(t.Context(), 1)
	require.NoError(t, err)
	got, err := s.ScanBase(t.Context(), 1, generation, "", 1000)
	require.NoError(t, err)
	require.Equal(t, []messages.CustomerRecord{{ID: "c", Value: []byte("state")}}, got)
}

// A reader gets a transition only once it is durable, since it may act on it.
func TestTransitionsAreDurable(t *testing.T) {
	syncs, release := make(chan struct{}, 1), make(chan struct{})
	var armed atomic.Bool
	s := open(t, "store", mem(errorfs.Wrap(vfs.NewMem(), errorfs.InjectorFunc(func(op errorfs.Op) error {
		switch op.Kind {
		case errorfs.OpFileSync, errorfs.OpFileSyncData, errorfs.OpFileSyncTo:
			if armed.CompareAndSwap(true, false) {
				syncs <- struct{}{}
				<-release
			}
		}
		return nil
	}))))
	epoch, err := s.Acquire(t.Context(), 0, "node-a")
	require.NoError(t, err)
	armed.Store(true)
	appended := make(chan error, 1)
	go func() {
		appended <- s.AppendTransitions(t.Context(), []messages.ShardTransitions{{Shard: 0, Epoch: epoch, Rows: []messages.TransitionRow{{Seq: 1, Body: []byte("x")}}}})[0]
	}()
	<-syncs
	rows, err := s.Transitions(t.Context(), 0, epoch, 0, 10)
	require.NoError(t, err)
	require.Empty(t, rows)
	close(release)
	require.NoError(t, <-appended)
	rows, err = s.Transitions(t.Context(), 0, epoch, 0, 10)
	require.NoError(t, err)
	require.Len(t, rows, 1)
}
