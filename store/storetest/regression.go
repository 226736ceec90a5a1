package storetest

import (
	"testing"

	"github.com/stretchr/testify/require"

	"footfall/messages"
	"footfall/store"
)

func skipWithoutSnapshot(t *testing.T, h Harness) {
	t.Helper()
	if h.Snapshot == nil {
		t.Skip("the store cannot go back while it is open")
	}
}

// requireRegressed checks that every read and write under an epoch is refused.
func requireRegressed(t *testing.T, s store.CheckpointStore, shard int, epoch, stored uint64) {
	t.Helper()
	for name, err := range readAndWrite(t, s, shard, epoch) {
		var regressed *messages.StoreRegressedError
		require.ErrorAs(t, err, &regressed, name)
		require.Equal(t, messages.StoreRegressedError{Shard: shard, Epoch: epoch, Stored: stored}, *regressed, name)
	}
}

var (
	position  = []messages.DeliveryRow{{Destination: "crm", Body: []byte("2")}}
	catalogue = []messages.ShardValue{{Name: "file", Body: []byte("2")}}
)

// writeAppends writes transitions, a delivery and a value. requireAppends checks that they are
// stored.
func writeAppends(t *testing.T, s store.CheckpointStore, shard int, epoch uint64) {
	t.Helper()
	appendTransitions(t, s, messages.ShardTransitions{Shard: shard, Epoch: epoch, Rows: rows(1, 2)})
	require.NoError(t, s.PutValues(t.Context(), shard, epoch, []messages.ShardValue{{Name: "file", Body: []byte("1")}, {Name: "merged", Body: []byte("1")}}))
	appendTransitions(t, s, messages.ShardTransitions{Shard: shard, Epoch: epoch, Deliveries: position})
	require.NoError(t, s.PutValues(t.Context(), shard, epoch, append([]messages.ShardValue{{Name: "merged"}}, catalogue...)))
}

func requireAppends(t *testing.T, s store.CheckpointStore, shard int, epoch uint64) {
	t.Helper()
	require.Equal(t, rows(1, 2), transitions(t, s, shard, epoch, 0, 10))
	require.Equal(t, position, deliveries(t, s, shard, epoch))
	require.Equal(t, catalogue, values(t, s, shard, epoch, ""))
}

func testLostWrite(t *testing.T, h Harness) {
	skipWithoutSnapshot(t, h)
	s := h.Store
	// Each shard loses another kind of write. The last one loses nothing.
	const lostCheckpoint, lostTransition, lostDelivery, lostValue, intact = 0, 1, 2, 3, 4
	var epochs [intact + 1]uint64
	for shard := range epochs {
		epochs[shard] = acquire(t, s, shard)
		checkpoint(t, s, messages.Checkpoint{Shard: shard, Epoch: epochs[shard], Meta: Meta(5), Customers: customers(0, 3)})
	}
	restore := h.Snapshot(t)
	checkpoint(t, s, messages.Checkpoint{Shard: lostCheckpoint, Epoch: epochs[lostCheckpoint], Meta: Meta(6), Customers: customers(3, 5)})
	appendTransitions(t, s,
		messages.ShardTransitions{Shard: lostTransition, Epoch: epochs[lostTransition], Rows: rows(1, 2)},
		messages.ShardTransitions{Shard: lostDelivery, Epoch: epochs[lostDelivery], Deliveries: position})
	require.NoError(t, s.PutValues(t.Context(), lostValue, epochs[lostValue], catalogue))
	restore()

	require.NoError(t, s.CheckFence(t.Context(), intact, epochs[intact]))
	for shard := range intact {
		requireRegressed(t, s, shard, epochs[shard], epochs[shard])
		epochs[shard] = acquire(t, s, shard)
		meta, err := s.Load(t.Context(), shard, epochs[shard])
		require.NoError(t, err)
		requireMeta(t, Meta(5), meta)
		require.Equal(t, customers(0, 3), scanAll(t, s, shard, epochs[shard], 1000))
		checkpoint(t, s, messages.Checkpoint{Shard: shard, Epoch: epochs[shard], Meta: Meta(7)})
	}
	require.Equal(t, rows(1, 2), transitions(t, s, lostTransition, epochs[lostTransition], 0, 10))
	require.Equal(t, position, deliveries(t, s, lostDelivery, epochs[lostDelivery]))
	require.Equal(t, catalogue, values(t, s, lostValue, epochs[lostValue], ""))
}

func testLostAcquisition(t *testing.T, h Harness) {
	skipWithoutSnapshot(t, h)
	s := h.Store
	first := acquire(t, s, 1)
	restore := h.Snapshot(t)
	lost := acquire(t, s, 1)
	writeAppends(t, s, 1, lost)
	restore()

	err := s.Checkpoint(t.Context(), &messages.Checkpoint{Shard: 1, Epoch: first, Meta: Meta(9)})
	requireStale(t, err, 1, first, first) // a late write must not profit from the return of its epoch
	requireRegressed(t, s, 1, lost, first)
	next := acquire(t, s, 1)
	require.Greater(t, next, lost)
	requireAppends(t, s, 1, next)
}

func testLostHandOver(t *testing.T, h Harness) {
	skipWithoutSnapshot(t, h)
	s, next := h.Store, h.Another(t)
	epoch := acquire(t, s, 1)
	restore := h.Snapshot(t)
	writeAppends(t, s, 1, epoch)
	restore()

	var regressed *messages.StoreRegressedError
	require.ErrorAs(t, s.Checkpoint(t.Context(), &messages.Checkpoint{Shard: 1, Epoch: epoch, Meta: Meta(9), Release: true}), &regressed)
	require.NoError(t, s.Release(t.Context(), 1, epoch))
	owner, _, err := s.Owner(t.Context(), 1)
	require.NoError(t, err)
	require.Empty(t, owner)
	epoch, err = next.Acquire(t.Context(), 1, "node-b")
	require.NoError(t, err)
	requireAppends(t, next, 1, epoch)
}

func testNothingLost(t *testing.T, h Harness) {
	s := h.Store
	for range 2 {
		epoch := acquire(t, s, 1)
		require.NoError(t, s.CheckFence(t.Context(), 1, epoch))
		writeAppends(t, s, 1, epoch)
		checkpoint(t, s, messages.Checkpoint{Shard: 1, Epoch: epoch, Meta: Meta(epoch)})
		if h.Snapshot != nil {
			h.Snapshot(t)()
		}
		require.NoError(t, s.CheckFence(t.Context(), 1, epoch))
		requireAppends(t, s, 1, epoch)
	}
}
