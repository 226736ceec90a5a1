package storetest

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"footfall/messages"
	"footfall/store"
)

// sharedStore is a store that several nodes can use.
type sharedStore interface {
	store.CheckpointStore
	store.LeaseStore
}

const (
	// longLease outlasts every test.
	longLease = time.Hour
	// shortLease lapses during a test.
	shortLease = 50 * time.Millisecond
)

// member is a process with a store of its own.
type member struct {
	sharedStore
	name, incarnation string
}

// newMember opens the store's data for a member. It skips the test if the store is not a
// store.LeaseStore.
func newMember(t *testing.T, h Harness, name, incarnation string) *member {
	t.Helper()
	if h.Another == nil {
		t.Skip("this store has no Another")
	}
	s, ok := h.Another(t).(sharedStore)
	if !ok {
		t.Skip("this store has no leases")
	}
	return &member{s, name, incarnation}
}

func (m *member) renew(t *testing.T, ttl time.Duration) {
	t.Helper()
	lasts, err := m.Renew(t.Context(), m.name, m.incarnation, ttl)
	require.NoError(t, err)
	require.NotEmpty(t, lasts)
	for _, l := range lasts {
		require.GreaterOrEqual(t, l, ttl)
	}
}

func (m *member) acquire(t *testing.T, shard int) uint64 {
	t.Helper()
	e, err := m.Acquire(t.Context(), shard, m.name)
	require.NoError(t, err)
	return e
}

// requireHeld requires that the member cannot acquire a shard, since owner holds it.
func (m *member) requireHeld(t *testing.T, shard int, owner string, epoch uint64) {
	t.Helper()
	_, err := m.Acquire(t.Context(), shard, m.name)
	var held *messages.HeldError
	require.ErrorAs(t, err, &held)
	require.Positive(t, held.For)
	require.LessOrEqual(t, held.For, longLease)
	require.Equal(t, messages.HeldError{Shard: shard, Owner: owner, Epoch: epoch, For: held.For}, *held)
}

// acquireOnceLapsed acquires a shard as soon as the lease of its owner has lapsed.
func (m *member) acquireOnceLapsed(t *testing.T, shard int) (epoch uint64) {
	t.Helper()
	for {
		e, err := m.Acquire(t.Context(), shard, m.name)
		var held *messages.HeldError
		if err == nil {
			return e
		}
		require.ErrorAs(t, err, &held)
		require.LessOrEqual(t, held.For, shortLease)
		<-time.After(held.For)
	}
}

func (m *member) requireOwned(t *testing.T, want map[int]uint64) {
	t.Helper()
	owned, err := m.Owned(t.Context(), m.name, m.incarnation)
	require.NoError(t, err)
	require.Equal(t, want, owned)
}

func testHeld(t *testing.T, h Harness) {
	a, b := newMember(t, h, "a", "1"), newMember(t, h, "b", "1")
	a.renew(t, longLease)
	b.renew(t, longLease)
	one, two := a.acquire(t, 1), a.acquire(t, 2)
	b.requireHeld(t, 1, "a", one)
	a.requireOwned(t, map[int]uint64{1: one, 2: two})
	// The owner itself can acquire the shard again and gets a new epoch.
	again := a.acquire(t, 1)
	require.Greater(t, again, one)
	b.requireHeld(t, 1, "a", again)
	require.NoError(t, a.Release(t.Context(), 1, again))
	require.Greater(t, b.acquire(t, 1), again)
	a.requireOwned(t, map[int]uint64{2: two})
	b.requireHeld(t, 2, "a", two)
	// After GiveUp, others can acquire the shards at once.
	require.NoError(t, a.GiveUp(t.Context(), "a", "1"))
	require.Greater(t, b.acquire(t, 2), two)
	require.NoError(t, a.GiveUp(t.Context(), "a", "1"), "GiveUp is idempotent")
	a.requireOwned(t, map[int]uint64{})
}

func testLapse(t *testing.T, h Harness) {
	a, b := newMember(t, h, "a", "1"), newMember(t, h, "b", "1")
	a.renew(t, shortLease)
	b.renew(t, longLease)
	one, two := a.acquire(t, 1), a.acquire(t, 2)
	taken := b.acquireOnceLapsed(t, 1)
	require.Greater(t, taken, one)
	requireStale(t, a.Checkpoint(t.Context(), &messages.Checkpoint{Shard: 1, Epoch: one, Meta: Meta(1)}), 1, one, taken)
	// A lapsed lease can be renewed. The member keeps the shards that no other member has acquired.
	a.renew(t, longLease)
	a.requireOwned(t, map[int]uint64{2: two})
	b.requireHeld(t, 2, "a", two)
	checkpoint(t, a, messages.Checkpoint{Shard: 2, Epoch: two, Meta: Meta(1)})
	a.requireHeld(t, 1, "b", taken)
}

func testIncarnations(t *testing.T, h Harness) {
	first, second, other := newMember(t, h, "a", "1"), newMember(t, h, "a", "2"), newMember(t, h, "b", "1")
	first.renew(t, longLease)
	one, two := first.acquire(t, 1), first.acquire(t, 2)
	_, err := second.Renew(t.Context(), "a", "2", longLease)
	var held *messages.LeaseHeldError
	require.ErrorAs(t, err, &held)
	require.Positive(t, held.For)
	require.Equal(t, messages.LeaseHeldError{Member: "a", Incarnation: "1", For: held.For}, *held)
	second.requireHeld(t, 1, "a", one)

	require.NoError(t, second.GiveUp(t.Context(), "a", "2"), "it does not end the lease of another incarnation")
	first.renew(t, shortLease)
	<-time.After(shortLease)
	second.renew(t, longLease)
	// The first incarnation has lost its lease, and any member can acquire its shards.
	_, err = first.Renew(t.Context(), "a", "1", longLease)
	require.ErrorAs(t, err, &held)
	require.Equal(t, "2", held.Incarnation)
	second.requireOwned(t, map[int]uint64{})
	e := second.acquire(t, 1)
	require.Greater(t, e, one)
	first.requireHeld(t, 1, "a", e)
	require.Greater(t, other.acquire(t, 2), two)
}

func testLeaseArguments(t *testing.T, h Harness) {
	a := newMember(t, h, "a", "1")
	for name, try := range map[string]struct {
		member, incarnation string
		ttl                 time.Duration
	}{
		"no member":      {"", "1", longLease},
		"no incarnation": {"a", "", longLease},
		"no time":        {"a", "1", 0},
	} {
		_, err := a.Renew(t.Context(), try.member, try.incarnation, try.ttl)
		require.Error(t, err, name)
	}
	_, err := a.Acquire(t.Context(), 1, "")
	require.Error(t, err)
}
