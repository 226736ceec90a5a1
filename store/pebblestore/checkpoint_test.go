package pebblestore

import (
	"math/rand/v2"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
	"github.com/stretchr/testify/require"

	"footfall/messages"
)

// loaded returns a store in which each shard has one large checkpoint under epoch 1.
func loaded(t *testing.T, fs vfs.FS, shards int) *Store {
	t.Helper()
	s, rnd := open(t, "store", mem(fs)), rand.New(rand.NewPCG(1, 2))
	for shard := range shards {
		epoch, err := s.Acquire(t.Context(), shard, "node-a")
		require.NoError(t, err)
		c := benchCheckpoint(rnd, shard, 2000, 1<<20)
		c.Epoch = epoch
		require.NoError(t, s.Checkpoint(t.Context(), c))
	}
	return s
}

// customerTables returns the numbers of the tables with customers.
func customerTables(t *testing.T, s *Store) (numbers []uint64) {
	t.Helper()
	levels, err := s.db.Pebble.SSTables()
	require.NoError(t, err)
	for _, table := range slices.Concat(levels...) {
		if table.Smallest.UserKey[0] == customerRegion {
			numbers = append(numbers, uint64(table.FileNum))
		}
	}
	return numbers
}

// A large checkpoint is written once. Neither further customers, nor transitions, nor the small
// checkpoints of a node without traffic cause its customers to be written again.
func TestCustomersAreWrittenOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const shards = 4
		s := loaded(t, vfs.NewMem(), shards)
		first := s.Stats()
		require.Less(t, first.WALBytes+first.WrittenBytes, first.CustomerBytes*11/10)
		tables := customerTables(t, s)
		require.Len(t, tables, shards)

		// An import in order of ID takes many checkpoints if memory is short.
		rnd := rand.New(rand.NewPCG(3, 4))
		for part := range 12 {
			c := benchCheckpoint(rnd, 0, 0, 0)
			for i := range 400 {
				c.Epoch, c.Customers = 1, append(c.Customers, benchCustomer(rnd, 1<<20+400*part+i))
			}
			require.NoError(t, s.Checkpoint(t.Context(), c))
			tables = append(tables, customerTables(t, s)...)
			synctest.Wait()
		}
		require.Subset(t, customerTables(t, s), tables)

		for seq := range uint64(1000) {
			body := benchCustomer(rnd, 0).Value
			batches := make([]messages.ShardTransitions, shards)
			for shard := range batches {
				batches[shard] = messages.ShardTransitions{Shard: shard, Epoch: 1}
				for i := range uint64(4) {
					batches[shard].Rows = append(batches[shard].Rows, messages.TransitionRow{Seq: 4*seq + i + 1, Body: body})
				}
			}
			require.Equal(t, make([]error, shards), s.AppendTransitions(t.Context(), batches))
			synctest.Wait()
		}
		require.Subset(t, customerTables(t, s), tables)

		for i := range int64(90) {
			for shard := range shards {
				c := benchCheckpoint(rnd, shard, 1, 1<<20)
				c.Epoch, c.DueThrough = 1, i+1
				require.NoError(t, s.Checkpoint(t.Context(), c))
			}
			<-time.After(10 * time.Second)
		}
		require.Subset(t, customerTables(t, s), tables)
	})
}

func TestFileSystemWithoutLinks(t *testing.T) {
	fs := errorfs.Wrap(vfs.NewMem(), errorfs.InjectorFunc(func(op errorfs.Op) error {
		if op.Kind == errorfs.OpLink {
			return syscall.EPERM
		}
		return nil
	}))
	got, err := loaded(t, fs, 1).Scan(t.Context(), 0, 1, "", 1)
	require.NoError(t, err)
	require.Len(t, got, 1)
}

// A checkpoint is refused if the shard is acquired while its table is being written.
func TestAcquireDuringTable(t *testing.T) {
	var s *Store
	fs := errorfs.Wrap(vfs.NewMem(), errorfs.InjectorFunc(func(op errorfs.Op) (err error) {
		if op.Kind == errorfs.OpCreate && s != nil && strings.HasSuffix(op.Path, ".dbtmp") {
			_, err = s.Acquire(t.Context(), 0, "node-b")
		}
		return err
	}))
	s = loaded(t, fs, 1)
	c := benchCheckpoint(rand.New(rand.NewPCG(3, 4)), 0, 2000, 1<<20)
	c.Epoch, c.Meta.NextOffset = 1, 2
	var stale *messages.StaleEpochError
	require.ErrorAs(t, s.Checkpoint(t.Context(), c), &stale)
	meta, err := s.Load(t.Context(), 0, stale.Stored)
	require.NoError(t, err)
	require.EqualValues(t, 1, meta.GetNextOffset())
	files, err := fs.List("store")
	require.NoError(t, err)
	require.NotContains(t, strings.Join(files, " "), ".dbtmp")
}
