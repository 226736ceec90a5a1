package actors

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"footfall/messages"
	"footfall/messages/footfallv1"
)

// slowStore is a store whose Get and Scan wait for the test.
type slowStore struct {
	*memStore
	gets, scans chan struct{}
}

func (s *slowStore) Get(ctx context.Context, shard int, epoch uint64, ids []string) ([][]byte, error) {
	<-s.gets
	return s.memStore.Get(ctx, shard, epoch, ids)
}

func (s *slowStore) Scan(ctx context.Context, shard int, epoch uint64, after string, limit int) ([]messages.CustomerRecord, error) {
	<-s.scans
	return s.memStore.Scan(ctx, shard, epoch, after, limit)
}

// TestLoadOutlivesTerm checks that a customer that was being loaded when its shard was lost is
// loaded again in the next term, and not reported as unknown.
func TestLoadOutlivesTerm(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newTestNode(t, nil)
		n.start()
		n.publish(purchase("900", "b-1", day1, "1.00"))
		require.NoError(t, n.host.WaitFor(t.Context(), "900", "b-1"))
		n.stop()

		store := &slowStore{memStore: n.store, gets: make(chan struct{}), scans: make(chan struct{})}
		h, err := NewHost(n.cfg, n.log, store, nil)
		require.NoError(t, err)
		defer func() { require.NoError(t, h.Stop(context.WithoutCancel(t.Context()))) }()
		shard := messages.ShardOf("900", 4)
		h.Acquire(shard, nil)
		synctest.Wait()
		asked, waited := make(chan error, 1), make(chan error, 1)
		go func() {
			_, err := h.Ask(t.Context(), "900")
			asked <- err
		}()
		go func() { waited <- h.WaitFor(t.Context(), "900", "b-1") }()
		synctest.Wait()
		store.scans <- struct{}{} // the preload pauses for the two requests
		synctest.Wait()

		h.Drop(shard)
		h.Acquire(shard, nil)
		synctest.Wait()
		close(store.gets)
		synctest.Wait()
		close(store.scans)
		require.NoError(t, <-asked)
		require.NoError(t, <-waited)
	})
}

// watchedStore counts the calls of a store, and can hold back the result of a Get.
type watchedStore struct {
	*memStore
	gets, checkpoints, written atomic.Int64
	// hold, if set, is called with the IDs after they were read.
	hold atomic.Pointer[func(ids []string)]
	// scans, if not nil, must be closed before a Scan returns.
	scans chan struct{}
}

func (s *watchedStore) Get(ctx context.Context, shard int, epoch uint64, ids []string) ([][]byte, error) {
	s.gets.Add(1)
	values, err := s.memStore.Get(ctx, shard, epoch, ids)
	if hold := s.hold.Load(); hold != nil {
		(*hold)(ids)
	}
	return values, err
}

func (s *watchedStore) Scan(ctx context.Context, shard int, epoch uint64, after string, limit int) ([]messages.CustomerRecord, error) {
	if s.scans != nil {
		<-s.scans
	}
	return s.memStore.Scan(ctx, shard, epoch, after, limit)
}

func (s *watchedStore) Checkpoint(ctx context.Context, c *messages.Checkpoint) error {
	s.checkpoints.Add(1)
	s.written.Add(int64(len(c.Customers)))
	return s.memStore.Checkpoint(ctx, c)
}

// holdFirstGet holds back the first Get of a customer until release is called.
func (s *watchedStore) holdFirstGet(id string) (release func()) {
	var held atomic.Bool
	released := make(chan struct{})
	hold := func(ids []string) {
		if slices.Contains(ids, id) && !held.Swap(true) {
			<-released
		}
	}
	s.hold.Store(&hold)
	return sync.OnceFunc(func() { close(released) })
}

const crowdSize = 3000

// startCrowded starts a node with one shard and crowdSize customers, of which at most a quarter fit
// into memory. None is resident yet.
func startCrowded(t *testing.T, scorer Scorer, scans chan struct{}) (*testNode, *watchedStore) {
	n := newTestNode(t, scorer)
	n.cfg.Shards = 1
	n.start()
	n.publishCrowd("first", 0, crowdSize)
	require.NoError(t, n.host.WaitIdle(t.Context(), true))
	n.cfg.MemoryBudget = n.host.shards[0].residents.Size() / 4
	n.stop()

	store := &watchedStore{memStore: n.store, scans: scans}
	var err error
	n.host, err = NewHost(n.cfg, n.log, store, scorer)
	require.NoError(t, err)
	require.NoError(t, n.host.Start(t.Context()))
	synctest.Wait()
	return n, store
}

// publishCrowd publishes an order of each of the customers from one number up to another, ten per
// record.
func (n *testNode) publishCrowd(order string, from, to int) {
	for ; from < to; from += 10 {
		var events []*footfallv1.Event
		for i := from; i < min(from+10, to); i++ {
			events = append(events, purchase(fmt.Sprint("c", i), order, day1, "1.00"))
		}
		n.publish(events...)
	}
}

func TestQueryWaitsForNoOtherRead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		scans := make(chan struct{})
		n, store := startCrowded(t, nil, scans)
		defer n.stop()
		defer close(scans)
		defer store.holdFirstGet("c1")()
		n.publishCrowd("second", 1, 2)
		synctest.Wait() // now the preload and the fold wait for the store

		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		a, err := n.host.Ask(ctx, "c2")
		require.NoError(t, err)
		require.True(t, a.Record.Exists())
	})
}

// TestSlowReadRevivesNoOldState holds back a read while its customer changes, is written, and would
// be evicted.
func TestSlowReadRevivesNoOldState(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, store := startCrowded(t, nil, nil)
		defer n.stop()
		release := store.holdFirstGet("c999")
		defer release()
		asked := make(chan *Answer)
		go func() {
			a, _ := n.host.Ask(t.Context(), "c999")
			asked <- a
		}()
		synctest.Wait()
		n.publishCrowd("second", 999, 1000)
		synctest.Wait()
		require.NoError(t, n.host.Checkpoint(t.Context()))
		n.publishCrowd("second", 1000, crowdSize)
		synctest.Wait()
		release()
		require.NotNil(t, <-asked)
		n.publishCrowd("third", 999, 1000)
		require.NoError(t, n.host.WaitIdle(t.Context(), false))
		n.verify()
		require.Less(t, n.host.ShardStatus(0).Resident, uint64(crowdSize/2))
	})
}

func TestSweepKeepsCustomersInUse(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		scorer := &echoScorer{}
		n, store := startCrowded(t, scorer, nil)
		defer n.stop()
		n.publishCrowd("second", 1000, 2000) // fills the memory
		require.NoError(t, n.host.WaitIdle(t.Context(), true))
		require.NoError(t, n.host.Checkpoint(t.Context()))
		askHot := func() (reads int64) {
			before := store.gets.Load()
			for i := range crowdSize / 20 {
				_, err := n.host.Ask(t.Context(), fmt.Sprint("c", 2000+6*i))
				require.NoError(t, err)
			}
			return store.gets.Load() - before
		}
		require.Positive(t, askHot())
		askHot()

		rows, written := scorer.rows, store.written.Load()
		_, err := n.host.Tick(t.Context(), "2017-01-20")
		require.NoError(t, err)
		require.NoError(t, n.host.WaitIdle(t.Context(), true))
		require.NoError(t, n.host.Checkpoint(t.Context()))
		require.Equal(t, crowdSize, scorer.rows-rows, "scored customers")
		require.EqualValues(t, crowdSize, store.written.Load()-written, "written customers")
		// The first scans need room, and depending on the goroutines' order they take it from a few.
		require.LessOrEqual(t, askHot(), int64(crowdSize/20/10), "reads of the store")
	})
}

// TestCrowdedShardBatchesItsWork folds a backlog of orders whose customers are not resident.
func TestCrowdedShardBatchesItsWork(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, store := startCrowded(t, nil, nil)
		defer n.stop()
		release := store.holdFirstGet("c999")
		n.publishCrowd("second", 999, 1000)
		for i := 1000; i < crowdSize; i++ {
			n.publishCrowd("second", i, i+1)
		}
		release()
		require.NoError(t, n.host.WaitIdle(t.Context(), false))
		require.Less(t, store.gets.Load(), int64(2000/4), "reads")
		require.Less(t, store.checkpoints.Load(), int64(20), "checkpoints")
		n.verify()
	})
}

func TestBudgetIsDividedAmongOwnedShards(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newTestNode(t, nil)
		n.start()
		defer n.stop()
		n.publishCrowd("first", 0, 2*crowdSize)
		require.NoError(t, n.host.WaitIdle(t.Context(), false))
		require.NoError(t, n.host.Checkpoint(t.Context()))
		all := n.host.ShardStatus(0)
		for shard := 1; shard < n.cfg.Shards; shard++ {
			n.host.Drop(shard)
		}
		synctest.Wait()
		resident := func(budget int64) uint64 {
			n.host.SetMemoryBudget(budget)
			require.NoError(t, n.host.CheckpointShard(t.Context(), 0))
			synctest.Wait()
			return n.host.ShardStatus(0).Resident
		}
		size := n.host.shards[0].residents.Size()
		require.Equal(t, all.Resident, resident(size*3/2))
		require.Less(t, resident(size/2), all.Resident/2)
	})
}
