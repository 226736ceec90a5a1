package actors

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"footfall/actors/limiter"
	"footfall/messages"
	"footfall/messages/footfallv1"
)

// heldCheckpoints holds each checkpoint of a store until a test sends its result.
type heldCheckpoints struct {
	began   chan int // shards
	results []chan error
}

func holdCheckpoints(store *memStore, shards int) *heldCheckpoints {
	h := &heldCheckpoints{began: make(chan int, shards)}
	for range shards {
		h.results = append(h.results, make(chan error))
	}
	store.onCheckpoint = func(c *messages.Checkpoint) error {
		h.began <- c.Shard
		return <-h.results[c.Shard]
	}
	return h
}

// begun returns the shards that have begun a checkpoint since the last call. It first waits until
// all goroutines are blocked.
func (h *heldCheckpoints) begun() (shards []int) {
	synctest.Wait()
	for len(h.began) > 0 {
		shards = append(shards, <-h.began)
	}
	slices.Sort(shards)
	return shards
}

// TestConcurrentCheckpointsAreBounded makes the checkpoints of all shards due while the store is
// slow. Requested checkpoints go first.
func TestConcurrentCheckpointsAreBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const shards = 16
		n := newTestNode(t, nil)
		n.cfg.Shards = shards
		held := holdCheckpoints(n.store, shards)
		n.start()
		customers := make([]string, shards)
		for i := range customers {
			customers[i] = customerOfShard(i, shards)
			n.publish(purchase(customers[i], "1", day1, "1.00"))
		}
		<-time.After(n.cfg.CheckpointInterval)
		writing := held.begun()
		require.Len(t, writing, limiter.MaxDue)
		waiting := func() (out []int) {
			for i := range shards {
				if !slices.Contains(writing, i) {
					out = append(out, i)
				}
			}
			return out
		}()

		// Callers request the checkpoints of two shards that wait.
		asked := []int{waiting[3], waiting[len(waiting)-1]}
		saved := make(chan error, len(asked))
		for _, i := range asked {
			go func() { saved <- n.host.CheckpointShard(t.Context(), i) }()
		}
		require.Equal(t, asked, held.begun())
		for _, i := range asked {
			held.results[i] <- nil
			require.NoError(t, <-saved)
		}
		require.Empty(t, held.begun(), "due checkpoints still wait")

		// A checkpoint has the changes that were made while it waited.
		late := waiting[0]
		n.publish(purchase(customers[late], "2", day1, "1.00"))
		synctest.Wait()
		next := n.host.Status()[late].Next

		// A failed checkpoint and a dropped shard return their permits, too.
		n.host.Drop(waiting[1])
		held.results[writing[0]] <- errors.New("the disk is full")
		writing = append(writing[1:], held.begun()...)
		require.Len(t, writing, limiter.MaxDue)
		wrote := 0
		for len(writing) > 0 {
			held.results[writing[0]] <- nil
			wrote++
			writing = append(writing[1:], held.begun()...)
			require.LessOrEqual(t, len(writing), limiter.MaxDue)
		}
		require.Equal(t, shards-len(asked)-2, wrote, "all except the requested, failed and dropped ones")
		require.Equal(t, next, n.store.metas[late].GetNextOffset())

		n.store.onCheckpoint = nil
		n.stop()
	})
}

// TestDatabasesLimitCheckpointsSeparately checks that an outage of one database does not delay the
// checkpoints of another.
func TestDatabasesLimitCheckpointsSeparately(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const shards = 16
		n := newTestNode(t, nil)
		n.cfg.Shards, n.cfg.Databases = shards, 2
		held := holdCheckpoints(n.store, shards)
		n.start()
		for i := range shards {
			n.publish(purchase(customerOfShard(i, shards), "1", day1, "1.00"))
		}
		<-time.After(n.cfg.CheckpointInterval)
		writing := held.begun()
		require.Len(t, writing, 2*limiter.MaxDue)
		for left := shards / 2; left > 0; left-- { // checkpoints of the second database continue
			at := slices.IndexFunc(writing, func(i int) bool { return i%2 == 1 })
			require.GreaterOrEqual(t, at, 0)
			held.results[writing[at]] <- nil
			writing = append(slices.Delete(writing, at, at+1), held.begun()...)
		}
		require.Len(t, writing, limiter.MaxDue)
		n.store.onCheckpoint = nil
		for _, i := range writing {
			held.results[i] <- nil
		}
		n.stop()
	})
}

// TestImportCheckpointsCustomersOnce imports for several intervals, customer by customer and beside
// live orders. Each customer is written once, with its scores and memberships.
func TestImportCheckpointsCustomersOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const customers = 3000
		n, s := newAudienceNode(t)
		n.cfg.Shards, n.cfg.CheckpointInterval, n.scorer = 1, defaultCheckpointInterval, &echoScorer{}
		n.audiences = rules(t, "buyer", "purchases >= 1")
		n.start()
		defer n.closeStore()
		for i := 0; i < customers; i += 100 {
			var events []*footfallv1.Event
			for j := range 100 {
				id := fmt.Sprint("c", i+j)
				events = append(events, restated(id, day1, 9000, "1.00"), restated(id, day1, 8000, "1.00"))
			}
			n.publish(append(events, purchase("c0", fmt.Sprint("live", i), day1, "1.00"))...)
			<-time.After(time.Second)
		}
		<-time.After(3 * n.cfg.CheckpointInterval)
		require.Equal(t, n.host.Status()[0].Next, n.host.Checkpointed(0).Next)
		_, members := n.committed()
		require.Len(t, members, customers)
		require.NoError(t, n.host.Checkpoint(t.Context()))
		require.EqualValues(t, customers, s.customers.Load())
	})
}

// TestBusyShardPostponesCheckpoints sends an order every second. TestSchedule has the other reasons
// for a checkpoint.
func TestBusyShardPostponesCheckpoints(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, s := newAudienceNode(t)
		n.cfg.Shards, n.cfg.CheckpointInterval = 1, defaultCheckpointInterval
		n.start()
		defer n.closeStore()
		order := 0
		checkpointsIn := func(seconds int) int64 {
			for range seconds {
				order++
				n.publish(purchase("ann", fmt.Sprint(order), day1, "1.00"))
				<-time.After(time.Second)
			}
			return s.checkpoints.Swap(0)
		}
		require.Zero(t, checkpointsIn(60))
		n.publish(erase("bob", "1", day1))
		require.EqualValues(t, 1, checkpointsIn(30), "the warehouse waits for the erasure")
		_, err := n.host.Tick(t.Context(), "2017-01-01")
		require.NoError(t, err)
		require.EqualValues(t, 1, checkpointsIn(30), "and for the end of the day")
		<-time.After(n.cfg.CheckpointInterval)
		require.Equal(t, n.host.Status()[0].Next, n.host.Checkpointed(0).Next, "the shard is quiet")
	})
}

func customerOfShard(shard, shards int) string {
	for i := 0; ; i++ {
		if id := fmt.Sprintf("c%d", i); messages.ShardOf(id, shards) == shard {
			return id
		}
	}
}
