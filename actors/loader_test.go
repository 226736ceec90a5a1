package actors

import (
	"context"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"footfall/messages"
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
