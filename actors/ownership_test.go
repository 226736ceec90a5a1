package actors

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"footfall/messages"
	"footfall/store"
)

// gatedStore is a store whose Acquire waits for its result from the test.
type gatedStore struct {
	*memStore
	gate     chan error // results; nil: Acquire does not wait
	released []string   // shard/epoch
	down     error      // fails every Release
}

func (s *gatedStore) Acquire(ctx context.Context, shard int, owner string) (uint64, error) {
	if s.gate != nil {
		if err := <-s.gate; err != nil {
			return 0, err
		}
	}
	return s.memStore.Acquire(ctx, shard, owner)
}

func (s *gatedStore) Release(ctx context.Context, shard int, epoch uint64) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.down != nil {
		return s.down
	}
	s.released = append(s.released, fmt.Sprintf("%d/%d", shard, epoch))
	return nil
}

func (s *gatedStore) Checkpoint(ctx context.Context, c *messages.Checkpoint) error {
	err := s.memStore.Checkpoint(ctx, c)
	if err == nil && c.Release {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.released = append(s.released, fmt.Sprintf("%d/%d with its checkpoint", c.Shard, c.Epoch))
	}
	return err
}

// changes records state transitions.
type changes struct {
	mu  sync.Mutex
	log []string
}

func (c *changes) notify(change messages.ShardChange) {
	c.mu.Lock()
	defer c.mu.Unlock()
	line := fmt.Sprintf("%s %d", change.State, change.Epoch)
	if change.Err != nil {
		line += " " + change.Err.Error()
	}
	c.log = append(c.log, line)
}

// next waits until all goroutines are blocked, and returns the transitions since the last call.
func (c *changes) next() []string {
	synctest.Wait()
	c.mu.Lock()
	defer c.mu.Unlock()
	got := c.log
	c.log = nil
	return got
}

// TestAcquireAndDrain acquires and drains a shard, as the reconciler of a cluster does.
func TestAcquireAndDrain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newTestNode(t, nil)
		store := &gatedStore{memStore: n.store}
		h, err := NewHost(n.cfg, n.log, store, nil)
		require.NoError(t, err)
		h.StartMaintenance()
		defer func() { require.NoError(t, h.Stop(context.WithoutCancel(t.Context()))) }()
		shard := messages.ShardOf("900", 4)
		var acquired, drained changes

		h.Acquire(shard, acquired.notify)
		require.Equal(t, []string{"recovering 1", "active 1"}, acquired.next())
		n.host = h
		n.publish(purchase("900", "b-1", day1, "1.00"))
		require.NoError(t, h.WaitFor(t.Context(), "900", "b-1"))
		_, err = h.Ask(t.Context(), "901")
		var idle *NotActiveError
		require.ErrorAs(t, err, &idle)

		// The last checkpoint also releases the shard.
		h.Drain(shard, 1, drained.notify)
		require.Equal(t, []string{"idle 1"}, drained.next())
		require.Empty(t, acquired.next())
		require.Equal(t, []string{fmt.Sprintf("%d/1 with its checkpoint", shard)}, store.released)
		require.EqualValues(t, 1, store.metas[shard].GetCustomers())

		// Acquired again, the shard has its state.
		h.Acquire(shard, acquired.notify)
		require.Equal(t, []string{"recovering 2", "active 2"}, acquired.next())
		a, err := h.Ask(t.Context(), "900")
		require.NoError(t, err)
		require.EqualValues(t, 1, a.Record.Lifetime().Purchases)

		// After a takeover the store refuses the next checkpoint, and the shard stays failed.
		store.mu.Lock()
		store.epochs[shard]++
		store.mu.Unlock()
		n.publish(purchase("900", "b-2", day1, "1.00"))
		<-time.After(2 * n.cfg.CheckpointInterval)
		got := acquired.next()
		require.Len(t, got, 1)
		require.Contains(t, got[0], "failed 2 stale_epoch")
		<-time.After(time.Minute)
		require.Empty(t, acquired.next())
	})
}

// TestAcquireFails checks that a shard that the store may have granted can always be released.
func TestAcquireFails(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newTestNode(t, nil)
		store := &gatedStore{memStore: n.store, gate: make(chan error, 1)}
		h, err := NewHost(n.cfg, n.log, store, nil)
		require.NoError(t, err)
		h.StartMaintenance()
		defer func() { require.NoError(t, h.Stop(context.WithoutCancel(t.Context()))) }()
		var acquired, drained changes

		store.gate <- &messages.HeldError{Shard: 1, Owner: "n2", Epoch: 7}
		h.Acquire(1, acquired.notify)
		got := acquired.next()
		require.Len(t, got, 1)
		require.Contains(t, got[0], "failed 0 held: shard 1 belongs to n2")

		// Drain before the store has answered: the shard is released once it is granted.
		h.Acquire(1, acquired.notify)
		h.Drain(1, 0, drained.notify)
		require.Empty(t, drained.next())
		store.gate <- nil
		require.Equal(t, []string{"idle 1"}, drained.next())
		require.Equal(t, []string{"1/1"}, store.released)

		// The same, but the answer is lost: the store may have granted the shard.
		h.Acquire(1, acquired.notify)
		h.Drain(1, 0, drained.notify)
		store.gate <- errors.New("lost")
		got = drained.next()
		require.Len(t, got, 1)
		require.Contains(t, got[0], "failed 1 lost") // the last known epoch
		// The next Drain acquires the shard in order to release it. If another node owns it, it
		// counts as released.
		h.Drain(1, 0, drained.notify)
		store.gate <- nil
		require.Equal(t, []string{"idle 1"}, drained.next())
		require.Equal(t, []string{"1/1", "1/2"}, store.released)
		h.Drain(1, 0, drained.notify)
		store.gate <- &messages.HeldError{Shard: 1, Owner: "n2", Epoch: 7}
		require.Equal(t, []string{"idle 1"}, drained.next())

		// The store has the shard for this node under epoch 9. It is released once the store is up
		// again.
		store.down = errors.New("the store is down")
		h.Drain(1, 9, drained.notify)
		require.Equal(t, []string{"failed 9 the store is down"}, drained.next())
		store.down = nil
		h.Drain(1, 9, drained.notify)
		require.Equal(t, []string{"idle 9"}, drained.next())
		require.Equal(t, []string{"1/1", "1/2", "1/9"}, store.released)

		// After Drop nothing is reported.
		store.gate <- nil
		h.Acquire(1, acquired.notify)
		require.Equal(t, []string{"recovering 3", "active 3"}, acquired.next())
		h.Drop(1)
		require.Empty(t, acquired.next())
		require.Equal(t, messages.ShardIdle, h.Status()[1].State)
	})
}

// TestWhileOwned checks that the functions start when the shard is active, and end before it is
// released.
func TestWhileOwned(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newTestNode(t, nil)
		store := &gatedStore{memStore: n.store}
		h, err := NewHost(n.cfg, n.log, store, nil)
		require.NoError(t, err)
		var running atomic.Int32
		slow := make(chan struct{})
		h.WhileOwned(func(ctx context.Context, shard int, epoch uint64) {
			require.Equal(t, [2]int{2, 1}, [2]int{shard, int(epoch)})
			running.Add(1)
			<-ctx.Done()
			<-slow
			running.Add(-1)
		})
		h.WhileOwned(func(context.Context, int, uint64) {}) // may return early
		h.StartMaintenance()
		defer func() { require.NoError(t, h.Stop(context.WithoutCancel(t.Context()))) }()
		var changes changes
		h.Acquire(2, changes.notify)
		require.Equal(t, []string{"recovering 1", "active 1"}, changes.next())
		require.EqualValues(t, 1, running.Load())

		h.Drain(2, 1, changes.notify)
		require.Empty(t, changes.next(), "the function has not returned")
		require.Empty(t, store.released)
		close(slow)
		require.Equal(t, []string{"idle 1"}, changes.next())
		require.Zero(t, running.Load())
		require.Len(t, store.released, 1)
	})
}

// hungStore never answers a checkpoint.
type hungStore struct{ *memStore }

func (hungStore) Checkpoint(ctx context.Context, _ *messages.Checkpoint) error {
	<-ctx.Done()
	return ctx.Err()
}

// TestStopWithoutStore checks that Stop returns at its deadline if the store does not answer.
func TestStopWithoutStore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newTestNode(t, nil)
		h, err := NewHost(n.cfg, n.log, hungStore{n.store}, nil)
		require.NoError(t, err)
		require.NoError(t, h.Start(t.Context()))
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		began := time.Now()
		require.ErrorIs(t, h.Stop(ctx), context.DeadlineExceeded)
		require.Equal(t, 10*time.Second, time.Since(began))
	})
}

// endlessLog opens its readers at the end of the log while endless is set, so that they wait.
type endlessLog struct {
	*memLog
	endless atomic.Bool
}

func (l *endlessLog) Open(ctx context.Context, shard int, at messages.LogPosition) (store.Reader, error) {
	if l.endless.Load() {
		at.Next = l.Seen(shard)
	}
	return l.memLog.Open(ctx, shard, at)
}

// TestDrainWhileVerifying checks that a drain interrupts a verification, which may take many
// minutes.
func TestDrainWhileVerifying(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newTestNode(t, nil)
		log := &endlessLog{memLog: n.log}
		h, err := NewHost(n.cfg, log, n.store, nil)
		require.NoError(t, err)
		require.NoError(t, h.Start(t.Context()))
		defer func() { require.NoError(t, h.Stop(context.WithoutCancel(t.Context()))) }()
		log.endless.Store(true)
		verified := make(chan error, 1)
		go func() {
			_, err := h.Verify(t.Context(), 1)
			verified <- err
		}()
		synctest.Wait()
		require.Empty(t, verified)

		var drained changes
		h.Drain(1, 1, drained.notify)
		require.Equal(t, []string{"idle 1"}, drained.next())
		var notActive *NotActiveError
		require.ErrorAs(t, <-verified, &notActive)
	})
}

// TestCountersAfterCorruptCheckpoint checks that the counters of a process never decrease, even if
// the next term cannot read the checkpoint.
func TestCountersAfterCorruptCheckpoint(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newTestNode(t, nil)
		n.start()
		defer n.stop()
		n.publish(purchase("900", "b-1", day1, "1.00"))
		require.NoError(t, n.host.WaitFor(t.Context(), "900", "b-1"))
		shard := messages.ShardOf("900", 4)
		var changes changes
		n.host.Drain(shard, 1, changes.notify)
		require.Equal(t, []string{"idle 1"}, changes.next())
		n.store.metas[shard].LastTick = "yesterday"
		n.host.Acquire(shard, changes.notify)
		require.Contains(t, changes.next()[0], "failed 2 corrupt")
		require.EqualValues(t, 1, n.host.Status()[shard].counted.Events)
	})
}
