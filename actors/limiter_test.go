package actors

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"footfall/messages"
)

// simpleQueue is a simple implementation of permitQueue to compare with.
type simpleQueue struct {
	granted        int
	requested, due []int
}

func (m *simpleQueue) grant() (granted []int) {
	for {
		switch {
		case len(m.requested) > 0 && m.granted < maxWrites:
			granted, m.requested = append(granted, m.requested[0]), m.requested[1:]
		case len(m.due) > 0 && m.granted < maxPeriodicWrites:
			granted, m.due = append(granted, m.due[0]), m.due[1:]
		default:
			return granted
		}
		m.granted++
	}
}

// TestLimiterAgainstModel compares the permits that a checkpointLimiter grants with those of
// simpleQueue.
func TestLimiterAgainstModel(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		databases := rapid.IntRange(1, 2).Draw(t, "databases")
		limiter, models := newCheckpointLimiter(databases), make([]simpleQueue, databases)
		var (
			all     []*permit
			queued  = map[int]bool{}
			granted []int // in the current step
		)
		for range rapid.IntRange(1, 120).Draw(t, "steps") {
			granted = nil
			var (
				d    int
				want []int
			)
			pick := func(of func(i int) bool) (i int, ok bool) {
				var can []int
				for i := range all {
					if of(i) {
						can = append(can, i)
					}
				}
				if len(can) == 0 {
					return 0, false
				}
				return rapid.SampledFrom(can).Draw(t, "permit"), true
			}
			atOnce := func(i int, ok bool) {
				if ok {
					granted = append(granted, i)
				}
			}
			switch rapid.SampledFrom([]string{"acquire", "acquire", "release", "expedite", "withdraw"}).Draw(t, "step") {
			case "acquire":
				i := len(all)
				d = rapid.IntRange(0, databases-1).Draw(t, "database")
				p := &permit{database: d, requested: rapid.Bool().Draw(t, "requested"), notify: func() { granted = append(granted, i) }}
				all = append(all, p)
				queued[i] = true
				m := &models[d]
				if p.requested {
					m.requested = append(m.requested, i)
				} else {
					m.due = append(m.due, i)
				}
				want = m.grant()
				atOnce(i, limiter.acquire(p))
			case "release":
				i, ok := pick(func(i int) bool { return all[i] != nil && !queued[i] })
				if !ok {
					continue
				}
				d = all[i].database
				models[d].granted--
				want = models[d].grant()
				limiter.release(all[i])
				all[i] = nil
			case "expedite":
				i, ok := pick(func(i int) bool { return queued[i] })
				if !ok {
					continue
				}
				d = all[i].database
				m := &models[d]
				if at := slices.Index(m.due, i); at >= 0 {
					m.due = slices.Delete(m.due, at, at+1)
					m.requested = append(m.requested, i)
				}
				want = m.grant()
				atOnce(i, limiter.expedite(all[i]))
			case "withdraw":
				i, ok := pick(func(i int) bool { return queued[i] })
				if !ok {
					continue
				}
				d = all[i].database
				m := &models[d]
				of := func(j int) bool { return j == i }
				m.requested, m.due = slices.DeleteFunc(m.requested, of), slices.DeleteFunc(m.due, of)
				limiter.release(all[i])
				all[i] = nil
				delete(queued, i)
			}
			slices.Sort(want)
			slices.Sort(granted)
			require.Equal(t, want, granted)
			for _, i := range granted {
				delete(queued, i)
			}
			require.LessOrEqual(t, limiter.queues[d].granted, maxWrites)
			require.Equal(t, models[d].granted, limiter.queues[d].granted)
		}
	})
}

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
		require.Len(t, writing, maxPeriodicWrites)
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
		require.Len(t, writing, maxPeriodicWrites)
		wrote := 0
		for len(writing) > 0 {
			held.results[writing[0]] <- nil
			wrote++
			writing = append(writing[1:], held.begun()...)
			require.LessOrEqual(t, len(writing), maxPeriodicWrites)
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
		require.Len(t, writing, 2*maxPeriodicWrites)
		for left := shards / 2; left > 0; left-- { // checkpoints of the second database continue
			at := slices.IndexFunc(writing, func(i int) bool { return i%2 == 1 })
			require.GreaterOrEqual(t, at, 0)
			held.results[writing[at]] <- nil
			writing = append(slices.Delete(writing, at, at+1), held.begun()...)
		}
		require.Len(t, writing, maxPeriodicWrites)
		n.store.onCheckpoint = nil
		for _, i := range writing {
			held.results[i] <- nil
		}
		n.stop()
	})
}

func customerOfShard(shard, shards int) string {
	for i := 0; ; i++ {
		if id := fmt.Sprintf("c%d", i); messages.ShardOf(id, shards) == shard {
			return id
		}
	}
}
