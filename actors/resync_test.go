package actors

import (
	"context"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"footfall/actors/audiences"
	"footfall/actors/resync"
	"footfall/deploy/local"
	"footfall/messages"
	"footfall/messages/footfallv1"
	"footfall/store"
	"footfall/store/pebblestore"
)

// replicatedStore also writes to a replica, until that is disconnected.
type replicatedStore struct {
	store.CheckpointStore
	replica      store.CheckpointStore
	disconnected atomic.Bool
}

func (s *replicatedStore) Acquire(ctx context.Context, shard int, owner string) (uint64, error) {
	if !s.disconnected.Load() {
		if _, err := s.replica.Acquire(ctx, shard, owner); err != nil {
			return 0, err
		}
	}
	return s.CheckpointStore.Acquire(ctx, shard, owner)
}

func (s *replicatedStore) Checkpoint(ctx context.Context, c *messages.Checkpoint) error {
	if !s.disconnected.Load() {
		if err := s.replica.Checkpoint(ctx, c); err != nil {
			return err
		}
	}
	return s.CheckpointStore.Checkpoint(ctx, c)
}

func (s *replicatedStore) AppendTransitions(ctx context.Context, batches []messages.ShardTransitions) []error {
	if !s.disconnected.Load() {
		if errs := s.replica.AppendTransitions(ctx, batches); errors.Join(errs...) != nil {
			return errs
		}
	}
	return s.CheckpointStore.AppendTransitions(ctx, batches)
}

// storedTransitions returns the transitions of all shards, without the restored ones.
func (n *testNode) storedTransitions() (all []*footfallv1.Transition) {
	n.t.Helper()
	for shard := range n.cfg.Shards {
		all = append(all, n.transitionsOf(shard)...)
	}
	return slices.DeleteFunc(all, func(t *footfallv1.Transition) bool { return t.GetRouting().GetRestored() })
}

// memberships returns the current memberships of customers, by audience and customer.
func (n *testNode) memberships(customers int) map[[2]string]audiences.Member {
	n.t.Helper()
	require.NoError(n.t, n.host.WaitIdle(n.t.Context(), true))
	out := map[[2]string]audiences.Member{}
	for i := range customers {
		a, err := n.host.Ask(n.t.Context(), fmt.Sprint("c", i))
		if _, unknown := errors.AsType[*NotFoundError](err); unknown {
			continue
		}
		require.NoError(n.t, err)
		for _, m := range a.Audiences {
			out[[2]string{m.Name, a.CustomerID}] = m
		}
	}
	return out
}

// TestResync takes a store back to the middle of a term, or to its beginning. The warehouse has
// some of the lost transitions, events arrive during the outage, most customers are passivated, the
// models start late, and owners crash during the resynchronisation.
func TestResync(t *testing.T) {
	eachSeed(t, local.Size[uint64](1, 4), 7, testResync)
}

func (e *echoScorer) setError(err error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.err = err
}

func testResync(t *testing.T, rnd *rand.Rand) {
	customers := local.Size(400, 3000)
	n, primary := newAudienceNode(t)
	replica, err := pebblestore.Open(t.TempDir(), pebblestore.Options{})
	require.NoError(t, err)
	scorer := &echoScorer{}
	both := &replicatedStore{CheckpointStore: primary, replica: replica}
	n.durable, n.cfg.Shards, n.cfg.MemoryBudget, n.scorer = both, 2, 1, scorer
	var errs []error
	n.audiences, errs = audiences.Compile([]*footfallv1.Audience{
		{Name: "two", Where: "purchases == 2"},
		{Name: "once", Where: "purchases == 1 || purchases >= 3", Reentry: "once"},
		{Name: "scored", Where: "churn_risk < 0.5"},
	})
	require.Empty(t, errs)
	var warehouse []*footfallv1.Transition
	var attempts atomic.Int64
	n.resync = resync.Config{
		Witness: true, Listed: func(string) bool { return true },
		History: func(_ context.Context, shard int, after uint64, each func(*footfallv1.Transition) error) error {
			for i, tr := range warehouse {
				if i == len(warehouse)/2 && attempts.Add(1) == 1 {
					return errors.New("a file was replaced")
				}
				if int(tr.GetShard()) == shard && tr.GetSequence() > after && tr.GetCause() != "erase" {
					if err := each(proto.CloneOf(tr)); err != nil {
						return err
					}
				}
			}
			return nil
		},
	}
	now := day1
	order := func() {
		var events []*footfallv1.Event
		for range customers * 3 / 4 {
			now = now.Add(time.Second)
			events = append(events, purchase(fmt.Sprint("c", rnd.IntN(customers)), fmt.Sprint("e", rnd.Uint64()), now, "1.00"))
		}
		n.publish(events...)
	}
	both.disconnected.Store(rnd.IntN(3) == 0)
	n.start()
	order()
	require.NoError(t, n.host.WaitIdle(t.Context(), true))
	<-time.After(time.Minute)
	both.disconnected.Store(true)
	order()
	inWarehouse := n.memberships(customers)
	warehouse = n.storedTransitions()
	order()
	n.publish(erase("c1", "erase", now))
	before := n.memberships(customers)
	received := n.storedTransitions()
	n.crash()
	require.NoError(t, primary.Close())
	order()

	n.durable = replica
	scorer.setError(errors.New("no model is loaded"))
	n.start()
	defer n.closeStore()
	if rnd.IntN(2) == 0 {
		<-time.After(2 * maxBacklogWait)
	}
	scorer.setError(nil)
	for range rnd.IntN(4) {
		<-time.After(time.Duration(rnd.IntN(400)) * time.Millisecond)
		if _, evaluating, err := n.host.AudienceSizes(0); err == nil && evaluating {
			n.crash()
			n.start()
		}
	}
	members := n.memberships(customers)

	list, used, ends := map[[2]string]bool{}, map[string]bool{}, 0
	var highest uint64
	for _, tr := range received {
		list[[2]string{tr.GetAudience(), tr.GetCustomerId()}] = tr.GetChange() == audiences.Entered
		used[tr.GetId()], highest = true, max(highest, tr.GetSequence())
	}
	repeated := map[[2]string]bool{}
	for _, tr := range n.storedTransitions() {
		if used[tr.GetId()] {
			continue // the replica had it
		}
		require.Greater(t, tr.GetSequence(), highest)
		require.Contains(t, []string{"resync", "erase"}, tr.GetCause(), "%v", tr)
		key := [2]string{tr.GetAudience(), tr.GetCustomerId()}
		if tr.GetChange() != audiences.Resynced {
			list[key] = tr.GetChange() == audiences.Entered
			repeated[key] = list[key]
			continue
		}
		ends++
		for key := range members {
			require.True(t, repeated[key] || messages.ShardOf(key[1], n.cfg.Shards) != int(tr.GetShard()), "%v is not sent before the end", key)
		}
	}
	require.GreaterOrEqual(t, ends, n.cfg.Shards)
	for key, in := range list {
		_, member := members[key]
		require.Equal(t, member, in, "%v in a list that only follows entries and exits", key)
	}
	kept := 0
	for key, m := range members {
		if known, ok := inWarehouse[key]; ok && known.Entry == before[key].Entry {
			require.Equal(t, [2]any{known.Since, known.Cause}, [2]any{m.Since, m.Cause}, key)
			require.Equal(t, known.Values, m.Values, key)
			kept++
		}
	}
	require.Greater(t, kept, customers/2)
	for _, tr := range warehouse {
		if tr.GetAudience() == "once" && tr.GetChange() == audiences.Left && tr.GetCustomerId() != "c1" {
			require.NotContains(t, members, [2]string{"once", tr.GetCustomerId()}, "a second entry")
		}
	}
	sizes := 0
	for shard := range n.cfg.Shards {
		of, evaluating, err := n.host.AudienceSizes(shard)
		require.NoError(t, err)
		require.False(t, evaluating)
		sizes += int(of["two"] + of["once"] + of["scored"])
	}
	require.Len(t, members, sizes)

	// A crash is no reason for another one.
	count := len(n.storedTransitions())
	n.crash()
	n.start()
	n.publish(purchase("new", "1", now, "1.00"))
	require.NoError(t, n.host.WaitIdle(t.Context(), true))
	all := n.storedTransitions()
	require.Len(t, all, count+2)
	for _, tr := range all {
		if tr.GetCustomerId() == "new" {
			require.Equal(t, "event", tr.GetCause())
		}
	}
	n.verify()
}

// Crashes and restarts are not taken for a store that went back in time, wherever they interrupt
// commits, notes and checkpoints.
func TestRestartsCauseNoResync(t *testing.T) {
	eachSeed(t, local.Size[uint64](1, 8), 11, func(t *testing.T, rnd *rand.Rand) {
		n, _ := newAudienceNode(t)
		n.cfg.Shards, n.cfg.CheckpointInterval, n.audiences, n.resync.Witness = 2, time.Second, rules(t, "big", "spend > 30.0"), true
		n.start()
		defer n.closeStore()
		require.NoError(t, n.host.WaitIdle(t.Context(), true))
		const rounds = 30
		for i := range rounds {
			n.publish(purchase(fmt.Sprint("c", i), "1", day1, "40.00"))
			<-time.After([]time.Duration{0, time.Millisecond, 300 * time.Millisecond, 3 * time.Second}[rnd.IntN(4)])
			if how := rnd.IntN(3); how < 2 {
				n.restart(how == 0)
			}
		}
		require.NoError(t, n.host.WaitIdle(t.Context(), true))
		all := n.storedTransitions()
		require.Len(t, all, rounds)
		for _, tr := range all {
			require.Equal(t, "event", tr.GetCause(), "%v", tr)
		}
	})
}

// Lost events that are published again may have caused an entry before.
func TestResentEventsAreResync(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, _ := newAudienceNode(t)
		n.cfg.Shards, n.cfg.Clock, n.audiences = 1, footfallv1.ClockMode_CLOCK_MODE_WALL, rules(t, "big", "spend > 30.0")
		n.resync.Listed = func(string) bool { return true }
		n.start()
		n.publish(purchase("rare", "1", time.Now().AddDate(0, -6, 0), "1.00"), purchase("regular", "1", time.Now(), "40.00"))
		require.NoError(t, n.host.WaitIdle(t.Context(), true))
		n.stop()
		lost := time.Now()
		require.NoError(t, resync.Mark(t.Context(), n.durable, n.cfg.Shards, lost))
		n.start()
		defer n.closeStore()
		require.NoError(t, n.host.WaitIdle(t.Context(), true))
		<-time.After(time.Minute)
		n.publish(purchase("resent", "1", lost, "40.00"), purchase("new", "1", time.Now(), "40.00"))
		require.NoError(t, n.host.WaitIdle(t.Context(), true))
		var got []string
		for _, tr := range n.storedTransitions() {
			got = append(got, fmt.Sprintf("%s %s: %s", tr.GetCustomerId(), tr.GetChange(), tr.GetCause()))
		}
		require.ElementsMatch(t, []string{
			"regular entered: event", "regular entered: resync", "rare left: resync", " resynced: resync", "resent entered: resync", "new entered: event",
		}, got)
	})
}

// A quiet shard may have no later transition whose note would replace one that the log has refused.
func TestRefusedNoteIsRepeated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, primary := newAudienceNode(t)
		replica, err := pebblestore.Open(t.TempDir(), pebblestore.Options{})
		require.NoError(t, err)
		both := &replicatedStore{CheckpointStore: primary, replica: replica}
		n.durable, n.cfg.Shards, n.audiences, n.resync.Witness = both, 1, rules(t, "big", "spend > 30.0"), true
		var logDown atomic.Bool
		n.log.onAppend = func(_ int, records []messages.Record) (int, error) {
			if records[0].Type == messages.ControlRecord && logDown.Load() {
				return 0, errors.New("no connection to the broker")
			}
			return len(records), nil
		}
		n.start()
		require.NoError(t, n.host.WaitIdle(t.Context(), true))
		require.NoError(t, n.host.Checkpoint(t.Context()))
		both.disconnected.Store(true)
		logDown.Store(true)
		n.publish(purchase("anna", "1", day1, "40.00"))
		require.NoError(t, n.host.WaitIdle(t.Context(), true))
		<-time.After(time.Minute)
		logDown.Store(false)
		<-time.After(time.Minute)
		n.crash()
		require.NoError(t, primary.Close())

		n.durable = replica
		n.start()
		defer n.closeStore()
		require.NoError(t, n.host.WaitIdle(t.Context(), true))
		var got []string
		for _, tr := range n.storedTransitions() {
			got = append(got, fmt.Sprintf("%s %s: %s", tr.GetCustomerId(), tr.GetChange(), tr.GetCause()))
		}
		require.Equal(t, []string{"anna entered: resync", " resynced: resync"}, got)
	})
}

// A crash after a changed rule, before a checkpoint, does not give live entries the cause rule.
func TestCrashAfterChangedRule(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, faulty := newAudienceNode(t)
		n.cfg.Shards, n.cfg.CheckpointInterval, n.audiences = 1, time.Hour, rules(t, "big", "spend > 100.0")
		n.start()
		defer n.closeStore()
		n.publish(purchase("anna", "1", day1, "40.00"), purchase("ben", "1", day1, "20.00"), purchase("carl", "1", day1, "5.00"))
		require.NoError(t, n.host.WaitIdle(t.Context(), true))
		require.NoError(t, n.host.Checkpoint(t.Context()))
		checkpoints := faulty.checkpoints.Load()

		n.audiences = rules(t, "big", "spend > 30.0")
		n.host.SetAudiences(n.audiences)
		require.NoError(t, n.host.WaitIdle(t.Context(), true))
		require.Equal(t, checkpoints, faulty.checkpoints.Load())
		for _, id := range []string{"ben", "dora"} { // the second crash follows a repeated comparison
			n.crash()
			n.publish(purchase(id, "2", day1, "35.00"))
			n.start()
			require.NoError(t, n.host.WaitIdle(t.Context(), true))
		}
		n.crash()
		n.audiences = rules(t, "big", "spend > 3.0")
		n.start()
		require.NoError(t, n.host.WaitIdle(t.Context(), true))
		causes := map[string]string{}
		for _, tr := range n.storedTransitions() {
			causes[tr.GetCustomerId()] = tr.GetCause()
		}
		require.Equal(t, map[string]string{"anna": "rule", "ben": "event", "dora": "event", "carl": "rule"}, causes)
	})
}

// The due times that a resynchronisation computes survive a crash right after it.
func TestCrashAfterResync(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, _ := newAudienceNode(t)
		n.cfg.Shards, n.cfg.Clock, n.cfg.CheckpointInterval = 1, footfallv1.ClockMode_CLOCK_MODE_WALL, time.Hour
		n.audiences = rules(t, "quiet", "since(purchase) > minutes(1)")
		n.start()
		n.publish(purchase("anna", "1", time.Now(), "1.00"))
		require.NoError(t, n.host.WaitIdle(t.Context(), true))
		n.stop()
		epoch, err := n.durable.Acquire(t.Context(), 0, "test")
		require.NoError(t, err)
		meta, err := n.durable.Load(t.Context(), 0, epoch)
		require.NoError(t, err)
		require.NoError(t, n.durable.Checkpoint(t.Context(), &messages.Checkpoint{Epoch: epoch, Meta: meta, DueThrough: math.MaxInt64 / 2}))
		require.NoError(t, resync.Mark(t.Context(), n.durable, 1, time.Time{}))
		n.start()
		defer n.closeStore()
		require.NoError(t, n.host.WaitIdle(t.Context(), true))
		n.crash()
		n.start()
		<-time.After(2 * time.Minute)
		var got []string
		for _, tr := range n.storedTransitions() {
			got = append(got, tr.GetChange()+": "+tr.GetCause())
		}
		require.Equal(t, []string{"resynced: resync", "entered: time"}, got)
	})
}
