package chaos

import (
	"context"
	"fmt"
	"io"
	"maps"
	"math/bits"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"footfall/deploy/local"
	"footfall/messages/footfallv1"
)

// chooseSeed returns FOOTFALL_CHAOS_SEED, or a random seed.
func chooseSeed(t *testing.T) uint64 {
	t.Helper()
	seed := rand.Uint64() >> 32
	if text := os.Getenv("FOOTFALL_CHAOS_SEED"); text != "" {
		var err error
		seed, err = strconv.ParseUint(text, 10, 64)
		require.NoError(t, err, "FOOTFALL_CHAOS_SEED")
	}
	t.Logf("FOOTFALL_CHAOS_SEED=%d", seed)
	return seed
}

// chooseRounds returns FOOTFALL_CHAOS_ROUNDS, or 20 for heavy tests and else 2.
func chooseRounds(t *testing.T) int {
	t.Helper()
	if text := os.Getenv("FOOTFALL_CHAOS_ROUNDS"); text != "" {
		rounds, err := strconv.Atoi(text)
		require.NoError(t, err, "FOOTFALL_CHAOS_ROUNDS")
		return rounds
	}
	return 20
}

// TestChaos injects random faults into a cluster under load, in rounds.
func TestChaos(t *testing.T) {
	local.SkipUnlessHeavy(t)
	c := newCluster(t, chooseSeed(t), 3)
	l := c.load()
	for i, faults := range c.plan(chooseRounds(t)) {
		t.Logf("round %d, after %.1f s", i+1, time.Duration(l.history.now()).Seconds())
		c.inject(l, faults)
	}
	l.finish()
}

// finish ends the load and checks the cluster: every person has each confirmed order once, with its
// last content, and nothing that was erased; the replayed logs give the state that is served; all
// answers are linearizable; and the database has never accepted a checkpoint of a previous owner.
func (l *load) finish() {
	c, t := l.c, l.c.t
	t.Helper()
	l.awaitAllKinds()
	l.end()
	l.check()
	c.awaitAnswers()
	n := c.running()[0]
	l.awaitBridge(n)
	l.identifyAll(n)
	c.settle(n)

	final, customers := l.readAll(n)
	for _, other := range c.running()[1:] {
		again, _ := l.readAll(other)
		require.Equal(t, final, again, "%s and %s differ", n.Name, other.Name)
	}
	l.checkOtherIDs(n, final)
	l.checkLongHistories(n)
	l.checkAudiences()
	total := 0
	for _, s := range final {
		total += bits.OnesCount64(uint64(s))
	}
	require.Equal(t, customers+l.bridged, c.verify(n), "the shards have other customers than those that got events")
	l.history.check(t, final)
	c.checkFence()
	writes, confirmed, reads := l.history.counts()
	t.Logf("%d orders, corrections and withdrawals sent, %d confirmed; %d orders remain; %d answers in the history; queries answered %d, failed %d; events published %d, failed %d: %v",
		writes, confirmed, total, reads, l.answered.Load(), l.unanswered.Load(), l.published.Load(), l.unpublished.Load(), l.confirmed)
}

// awaitAllKinds waits until steps of every kind were taken.
func (l *load) awaitAllKinds() {
	t := l.c.t
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), waitTimeout)
	defer cancel()
	require.NoError(t, local.Await(ctx, func(context.Context) error {
		l.check()
		l.mu.Lock()
		defer l.mu.Unlock()
		for _, what := range requiredSteps {
			if l.confirmed[what] == 0 {
				return fmt.Errorf("no step was confirmed of: %s", what)
			}
		}
		return nil
	}))
}

// identifyAll says of every ID whose it is, in case no client has, or again.
func (l *load) identifyAll(n *local.Node) {
	t := l.c.t
	t.Helper()
	batch := &footfallv1.EventBatch{}
	for _, p := range append(l.completed, l.active...) {
		l.history.write(p.id, 0, change{})
		for _, other := range p.others {
			batch.Events = append(batch.Events, identify(other, p.id))
		}
	}
	answer, err := n.Publish(t.Context(), batch)
	require.NoError(t, err)
	require.EqualValues(t, len(batch.GetEvents()), answer.GetAccepted(), "%v", answer)
}

// checkOtherIDs checks that a person is the same one under every ID. An erase makes the other IDs
// unknown.
func (l *load) checkOtherIDs(n *local.Node, final map[string]set) {
	t := l.c.t
	t.Helper()
	for _, p := range append(l.completed, l.active...) {
		if len(p.others) == 0 {
			continue
		}
		r := &footfallv1.BatchGetCustomersRequest{CustomerIds: p.others}
		all, err := n.BatchGetCustomers(t.Context(), r)
		require.NoError(t, err)
		for id, customer := range answers(r, all) {
			if customer == nil {
				require.True(t, p.erased, "%s is unknown", id)
				continue
			}
			s, err := applied(customer)
			require.NoError(t, err)
			require.Equal(t, final[p.id], s, "%s has other orders than %s", id, p.id)
		}
	}
}

// settle waits until the shards have folded their logs, and what they append to each other's.
func (c *cluster) settle(n *local.Node) {
	t := c.t
	t.Helper()
	for before := int64(-1); ; {
		_, err := n.WaitIdle(t.Context(), &footfallv1.WaitIdleRequest{})
		require.NoError(t, err)
		list, err := n.ListShards(t.Context(), &footfallv1.ListShardsRequest{})
		require.NoError(t, err)
		offsets, lag := int64(0), int64(0)
		for _, s := range list.GetShards() {
			offsets, lag = offsets+s.GetOffset(), lag+max(s.GetLag(), -s.GetLag()) // -1 is unknown
		}
		if lag == 0 && offsets == before {
			return
		}
		before = offsets
	}
}

// readAll reads every customer through a node, and counts the existing ones.
func (l *load) readAll(n *local.Node) (out map[string]set, found int) {
	t := l.c.t
	t.Helper()
	out = map[string]set{}
	for ids := range slices.Chunk(slices.Sorted(maps.Keys(l.history.customers)), 500) {
		called, r := l.history.now(), &footfallv1.BatchGetCustomersRequest{CustomerIds: ids}
		all, err := n.BatchGetCustomers(t.Context(), r)
		require.NoError(t, err)
		found += len(all.GetCustomers())
		for id, customer := range answers(r, all) {
			if customer != nil {
				out[id], err = applied(customer)
				require.NoError(t, err)
			} else {
				out[id] = 0
			}
			l.history.read(id, 0, called, out[id])
		}
	}
	return out, found
}

// verify replays every log, compares the result with the state that is served, and returns the
// number of customers.
func (c *cluster) verify(n *local.Node) (customers int) {
	t := c.t
	t.Helper()
	stream, err := n.Verify(t.Context(), &footfallv1.VerifyRequest{})
	require.NoError(t, err)
	verified, events := map[uint32]bool{}, uint64(0)
	for {
		p, err := stream.Recv()
		if err == io.EOF { //nolint:errorlint // gRPC never wraps it
			require.Len(t, verified, shards, "verify has left out shards")
			t.Logf("verify replayed %d events of %d customers", events, customers)
			return customers
		}
		require.NoError(t, err)
		require.Empty(t, p.GetDifferences())
		verified[p.GetShard()] = true
		customers, events = customers+int(p.GetCustomers()), events+p.GetEvents()
		require.EqualValues(t, shards, p.GetTotal())
	}
}
