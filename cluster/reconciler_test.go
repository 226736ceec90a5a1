package cluster

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/testutil"
	"github.com/stretchr/testify/require"

	"footfall/messages"
)

// sharedStore is a simStore in real time that goroutines may share.
type sharedStore struct {
	mu sync.Mutex
	*simStore
}

func newSharedStore(shards int) *sharedStore {
	return &sharedStore{simStore: newSimStore(shards, realNow)}
}

func (s *sharedStore) with(do func(*simStore) error) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.down {
		return errStoreDown
	}
	return do(s.simStore)
}

func (s *sharedStore) Renew(_ context.Context, member, incarnation string, ttl time.Duration) ([]time.Duration, error) {
	err := s.with(func(st *simStore) error { return st.renew(member, incarnation) })
	if err != nil {
		return []time.Duration{0}, err
	}
	return []time.Duration{ttl}, nil
}

func (s *sharedStore) Owned(_ context.Context, member, incarnation string) (held map[int]uint64, err error) {
	err = s.with(func(st *simStore) error { held = st.held(member, incarnation); return nil })
	return held, err
}

func (s *sharedStore) Places(context.Context) (read PlacesRead, err error) {
	err = s.with(func(st *simStore) error { read = st.places(); return nil })
	return read, err
}

func (s *sharedStore) setDown(down bool) {
	s.mu.Lock()
	s.down = down
	s.mu.Unlock()
}

func (s *sharedStore) owner(shard int) (string, uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.shards[shard].owner, s.shards[shard].epoch
}

// fakeHost acquires shards in the store and releases them, but runs none.
type fakeHost struct {
	store             *sharedStore
	name, incarnation string
	done              sync.WaitGroup
}

func (h *fakeHost) Acquire(shard int, notify func(messages.ShardChange)) {
	h.done.Go(func() {
		var epoch uint64
		err := h.store.with(func(st *simStore) (err error) { epoch, err = st.acquire(shard, h.name, h.incarnation); return err })
		if err != nil {
			notify(messages.ShardChange{State: messages.ShardFailed, Err: err})
			return
		}
		notify(messages.ShardChange{State: messages.ShardRecovering, Epoch: epoch})
		notify(messages.ShardChange{State: messages.ShardActive, Epoch: epoch})
	})
}

func (h *fakeHost) Drain(shard int, epoch uint64, notify func(messages.ShardChange)) {
	h.done.Go(func() {
		err := h.store.with(func(st *simStore) error {
			if epoch == 0 {
				epoch = st.shards[shard].epoch
			}
			return st.release(shard, h.name, h.incarnation, epoch)
		})
		if err != nil {
			notify(messages.ShardChange{State: messages.ShardFailed, Err: err})
			return
		}
		notify(messages.ShardChange{State: messages.ShardIdle, Epoch: epoch})
	})
}

func (h *fakeHost) Drop(int) {}

func (*fakeHost) CheckpointShard(context.Context, int) error { return nil }

func (*fakeHost) Checkpointed(int) messages.LogPosition { return messages.LogPosition{} }

func (*fakeHost) Prepare(context.Context, int, messages.LogPosition) error { return nil }

func (*fakeHost) Forget(int) {}

// reconcilerNode is a Reconciler with real gossip and a fake host.
type reconcilerNode struct {
	*Reconciler
	members *Membership
	host    *fakeHost
	kill    context.CancelFunc
	ended   chan error
}

const reconcilerShards = 24

func startNode(t *testing.T, store *sharedStore, name, incarnation string, seeds ...string) *reconcilerNode {
	t.Helper()
	cfg := memberConfig(name, seeds...)
	cfg.Self.State, cfg.Self.Shards, cfg.Self.Incarnation = MemberJoining, reconcilerShards, incarnation
	n := &reconcilerNode{members: startMember(t, cfg), host: &fakeHost{store: store, name: name, incarnation: incarnation}, ended: make(chan error, 1)}
	var err error
	n.Reconciler, err = NewReconciler(ReconcilerConfig{
		Ownership:   OwnershipConfig{Name: name, Shards: reconcilerShards},
		Incarnation: incarnation, PlacesInterval: 200 * time.Millisecond, Now: realNow,
	}, n.host, store, n.members)
	require.NoError(t, err)
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan struct{})
	go func() {
		defer close(done)
		n.ended <- n.Run(ctx)
	}()
	var once sync.Once
	n.kill = func() {
		once.Do(func() {
			cancel()
			<-done
			n.host.done.Wait()
			_ = n.members.Close()
		})
	}
	t.Cleanup(n.kill)
	n.Ready()
	return n
}

// waitServed waits until the nodes agree on the owner of every shard, each owner serves its shards,
// and each node has some.
func waitServed(t *testing.T, nodes ...*reconcilerNode) {
	t.Helper()
	require.Eventually(t, func() bool {
		owners := nodes[0].Owners()
		for _, n := range nodes[1:] {
			if !slices.Equal(owners, n.Owners()) {
				return false
			}
		}
		for shard, owner := range owners {
			i := slices.IndexFunc(nodes, func(n *reconcilerNode) bool { return n.host.name == owner })
			if i < 0 || !nodes[i].Locate(shard).Here {
				return false
			}
		}
		return len(loads(owners)) == len(nodes)
	}, timeout, 5*time.Millisecond)
}

// TestReconciler runs three nodes with real gossip and a store in memory: they start, restart,
// crash, and survive an outage of the store.
func TestReconciler(t *testing.T) {
	t.Parallel()
	store := newSharedStore(reconcilerShards)
	a := startNode(t, store, "a", "a1")
	waitServed(t, a)
	b := startNode(t, store, "b", "b1", a.members.Address())
	c := startNode(t, store, "c", "c1", a.members.Address())
	waitServed(t, a, b, c)
	before := a.Owners()

	// Every node knows the owner of every shard, and names it in its errors.
	for shard, owner := range before {
		for _, n := range []*reconcilerNode{a, b, c} {
			l, err := n.Wait(t.Context(), shard)
			require.NoError(t, err)
			require.Equal(t, owner, l.Owner)
			require.Equal(t, owner == n.host.name, l.Here)
			if !l.Here {
				require.EqualError(t, l.Err(), fmt.Sprintf("not_owner: shard %d is with %s at %s:8081", shard, owner, owner))
			}
		}
	}

	// After a graceful restart b gets the same shards.
	require.NoError(t, b.Drain(t.Context()))
	require.NoError(t, b.members.Leave(timeout))
	b.kill()
	waitServed(t, a, c)
	b = startNode(t, store, "b", "b2", a.members.Address())
	waitServed(t, a, b, c)
	require.Equal(t, before, a.Owners())

	reg := prometheus.NewRegistry()
	reg.MustRegister(a)
	text := fmt.Sprintf("# HELP footfall_cluster_shards Shards on this node, by state.\n# TYPE footfall_cluster_shards gauge\n"+
		"footfall_cluster_shards{state=\"acquiring\"} 0\nfootfall_cluster_shards{state=\"active\"} %d\nfootfall_cluster_shards{state=\"draining\"} 0\n"+
		"footfall_cluster_shards{state=\"failed\"} 0\nfootfall_cluster_shards{state=\"idle\"} %d\nfootfall_cluster_shards{state=\"lapsed\"} 0\n"+
		"footfall_cluster_shards{state=\"recovering\"} 0\n", reconcilerShards/3, reconcilerShards*2/3)
	require.NoError(t, testutil.GatherAndCompare(reg, strings.NewReader(text), "footfall_cluster_shards"))

	// c crashes.
	c.kill()
	waitServed(t, a, b)

	// While the store is down, no node serves a shard. Afterwards all keep their shards, under the
	// same epochs.
	var epochs [reconcilerShards]uint64
	for s := range reconcilerShards {
		_, epochs[s] = store.owner(s)
	}
	store.setDown(true)
	require.Eventually(t, func() bool {
		for s := range reconcilerShards {
			if a.Locate(s).Here || b.Locate(s).Here {
				return false
			}
		}
		return true
	}, timeout, 5*time.Millisecond)
	store.setDown(false)
	waitServed(t, a, b)
	for s := range reconcilerShards {
		_, now := store.owner(s)
		require.Equal(t, epochs[s], now, "shard %d", s)
	}
}

// TestReconcilerNameTaken checks that the lease in the store ends the second process with a name,
// even if gossip does not connect the two.
func TestReconcilerNameTaken(t *testing.T) {
	t.Parallel()
	store := newSharedStore(reconcilerShards)
	a := startNode(t, store, "a", "a1")
	waitServed(t, a)
	second := startNode(t, store, "a", "a2")
	select {
	case err := <-second.ended:
		var taken *NameTakenError
		require.ErrorAs(t, err, &taken)
		require.Equal(t, "incarnation a1", taken.By)
	case <-time.After(timeout):
		require.Fail(t, "the second node with the same name still runs")
	}
	waitServed(t, a)
}

func TestReconcilerConfig(t *testing.T) {
	t.Parallel()
	_, err := NewReconciler(ReconcilerConfig{}, nil, nil, nil)
	require.EqualError(t, err, "cluster: Ownership.Name is empty\nOwnership.Shards must be above 0\nIncarnation is empty\nNow is nil")
}

// TestReconcilerWaitWithoutOwner checks that Wait returns at once if no node owns the shard.
func TestReconcilerWaitWithoutOwner(t *testing.T) {
	t.Parallel()
	store := newSharedStore(reconcilerShards)
	store.down = true
	a := startNode(t, store, "a", "a1")
	l, err := a.Wait(t.Context(), 0)
	require.NoError(t, err)
	require.False(t, l.Here)
	require.EqualError(t, l.Err(), "not_owner: shard 0 has no known owner")
}
