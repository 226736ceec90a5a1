package chaos

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"footfall/deploy/local"
	"footfall/messages/footfallv1"
)

// TestPromises checks what the documentation states about a cluster of three nodes under load, with
// one kind of fault after the other. At the end it makes the same checks as TestChaos.
func TestPromises(t *testing.T) {
	local.SkipUnlessHeavy(t)
	c := newCluster(t, chooseSeed(t), 3)
	l := c.load()
	for _, promise := range []struct {
		name  string
		check func(*load)
	}{
		{"after a kill the others answer for all shards", kills},
		{"a frozen node never answers from old state", freezes},
		{"the others take over from a node without database", losesDatabase},
		{"the cluster recovers from a partitioned network", partitions},
		{"no query fails during a restart", restarts},
	} {
		if !t.Run(promise.name, func(t *testing.T) {
			c.t = t
			c.awaitOwners()
			promise.check(l)
		}) {
			t.FailNow()
		}
		c.t = t
	}
	l.finish()
}

// awaitOwners waits until every running node owns shards.
func (c *cluster) awaitOwners() {
	c.t.Helper()
	c.awaitAnswers()
	require.Eventually(c.t, func() bool {
		running := c.running()
		owners := c.owners(running[0])
		return !slices.ContainsFunc(running, func(n *local.Node) bool { return !slices.Contains(owners, n.Name) })
	}, waitTimeout, 20*time.Millisecond)
}

// queried returns customers of every shard, which have no events.
var queried = sync.OnceValue(func() (ids []string) {
	for i := range 8 * shards {
		ids = append(ids, fmt.Sprintf("queried-%d", i))
	}
	return ids
})

// queryAll queries many customers through some nodes, in single calls and in one for all, and
// returns how long the slowest answer took. No call may fail.
func (c *cluster) queryAll(through []*local.Node) time.Duration {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(c.t.Context(), time.Minute)
	defer cancel()
	began := time.Now()
	var (
		work    sync.WaitGroup
		mu      sync.Mutex
		errs    []error
		slowest time.Duration
		last    string
	)
	note := func(query string, n *local.Node, err error) {
		mu.Lock()
		defer mu.Unlock()
		if took := time.Since(began); took > slowest {
			slowest, last = took, query+" through "+n.Name
		}
		if err != nil && status.Code(err) != codes.NotFound { // the right answer for a customer without events
			errs = append(errs, fmt.Errorf("%s through %s: %w", query, n.Name, err))
		}
	}
	for _, n := range through {
		for _, id := range queried() {
			work.Go(func() {
				_, err := n.GetCustomer(ctx, &footfallv1.GetCustomerRequest{CustomerId: id})
				note(id, n, err)
			})
		}
		work.Go(func() {
			_, err := n.BatchGetCustomers(ctx, &footfallv1.BatchGetCustomersRequest{CustomerIds: queried()})
			note("all customers", n, err)
		})
	}
	work.Wait()
	require.Empty(c.t, errs)
	if slowest > time.Second {
		c.t.Logf("  the slowest query was %s", last)
	}
	return slowest
}

// kills kills each of three nodes. All queries through the others are answered.
func kills(l *load) {
	c := l.c
	var slowest []time.Duration
	for _, n := range c.nodes[:3] {
		l.wait(500 * time.Millisecond)
		c.kill(n)
		slowest = append(slowest, c.queryAll(c.running()).Round(10*time.Millisecond))
		c.start(n)
		c.awaitOwners()
		l.check()
	}
	c.t.Logf("after a kill the others answered for every customer within %v", slowest)
}

// ownCustomers publishes an event each for new customers, and returns the customers whose shards
// the node owns.
func (l *load) ownCustomers(n *local.Node, prefix string) (ids []string) {
	t := l.c.t
	t.Helper()
	for i := 0; len(ids) < 2*shards; i++ {
		id := fmt.Sprintf("%s-%d", prefix, i)
		l.mustPublish(id, 0, n)
		got, err := n.GetCustomer(t.Context(), &footfallv1.GetCustomerRequest{CustomerId: id, WaitFor: eventID(0)})
		require.NoError(t, err)
		if got.GetOwner() == n.Name {
			ids = append(ids, id)
		}
	}
	return ids
}

// mustPublish publishes an event, which the node must accept.
func (l *load) mustPublish(id string, i int, n *local.Node) {
	t := l.c.t
	t.Helper()
	order := change{adds: 1 << i}
	l.history.write(id, 0, order)
	answer, err := n.Publish(t.Context(), &footfallv1.EventBatch{Events: []*footfallv1.Event{event(id, i)}})
	require.NoError(t, err)
	require.EqualValues(t, 1, answer.GetAccepted())
	l.history.confirm(id, order)
}

// freezes freezes an owner for ten seconds, while the others take over its shards and apply further
// events. When the node goes on it finds the queries of that time, and still believes that it owns
// the shards: it must not answer them from its old state.
func freezes(l *load) {
	c, t := l.c, l.c.t
	n, other := c.nodes[1], c.nodes[0]
	ids := l.ownCustomers(n, "frozen")
	thaw := c.freeze(n)
	began := time.Now()
	c.awaitAnswers()
	took := time.Since(began)
	for _, id := range ids {
		l.mustPublish(id, 1, other)
		got, err := other.GetCustomer(t.Context(), &footfallv1.GetCustomerRequest{CustomerId: id, WaitFor: eventID(1)})
		require.NoError(t, err)
		require.NotEqual(t, n.Name, got.GetOwner())
	}

	var (
		work         sync.WaitGroup
		mu           sync.Mutex
		fresh, stale int
		wrong        []string
	)
	query := func(id string, allowStale bool) {
		ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
		defer cancel()
		got, err := n.GetCustomer(ctx, &footfallv1.GetCustomerRequest{CustomerId: id, AllowStale: allowStale})
		mu.Lock()
		defer mu.Unlock()
		events, invalid := applied(got)
		switch {
		case err != nil || invalid != nil:
			wrong = append(wrong, fmt.Sprintf("%s: %v %v", id, err, invalid))
		case events == 0b11:
			fresh++
		case allowStale && events == 0b01 && got.GetAsOf().GetStaleMs() > 0:
			stale++
		default:
			wrong = append(wrong, fmt.Sprintf("%s, allow_stale %t: %b as of %v from %s", id, allowStale, events, got.GetAsOf(), got.GetOwner()))
		}
	}
	for _, id := range ids {
		for _, allowStale := range []bool{false, true} {
			work.Go(func() { query(id, allowStale) })
		}
	}
	l.wait(10*time.Second - time.Since(began))
	thaw()
	for range 3 { // until the node notices that it lost its shards
		for _, id := range ids {
			work.Go(func() { query(id, false) })
		}
		l.wait(50 * time.Millisecond)
	}
	work.Wait()
	require.Empty(t, wrong)
	t.Logf("the others answered for all shards after %.2f s; after ten seconds the frozen node gave %d current answers, and %d that were marked as stale", took.Seconds(), fresh, stale)
	c.awaitAnswers()
}

// losesDatabase blocks the traffic between a node and the database, first in one direction, then in
// both. The node loses its shards to the others, which answer all queries meanwhile.
func losesDatabase(l *load) {
	c := l.c
	n, others := c.nodes[2], c.nodes[:2]
	for _, blocked := range [][]direction{{{postgres, n.Name}}, both(n.Name, postgres)} {
		heal := c.net.block(blocked...)
		var slowest time.Duration
		for deadline := time.Now().Add(30 * time.Second); ; {
			slowest = max(slowest, c.queryAll(others))
			if !slices.Contains(c.owners(others[0]), n.Name) {
				break
			}
			require.True(c.t, time.Now().Before(deadline), "the node still owns shards")
			l.wait(20 * time.Millisecond)
		}
		c.t.Logf("%v: the others answered for every customer within %v", blocked, slowest.Round(10*time.Millisecond))
		heal()
		c.awaitOwners()
		l.check()
	}
}

// owners returns the owner of each shard, as a node knows it.
func (c *cluster) owners(n *local.Node) (out []string) {
	c.t.Helper()
	list, err := n.ListShards(c.t.Context(), &footfallv1.ListShardsRequest{})
	require.NoError(c.t, err)
	for _, s := range list.GetShards() {
		out = append(out, s.GetOwner())
	}
	return out
}

// partitions blocks the traffic between a node and the others in one direction, in the other, in
// both, and then in a circle of three, each time for longer than failure detection takes.
func partitions(l *load) {
	c := l.c
	n := c.nodes[0].Name
	for _, blocked := range [][]direction{
		toOthers(n),
		fromOthers(n),
		append(toOthers(n), fromOthers(n)...),
		{{"n1", "n2"}, {"n2", "n3"}, {"n3", "n1"}},
	} {
		heal := c.net.block(blocked...)
		l.wait(3 * time.Second)
		heal()
		c.t.Logf("%v: all nodes answer %v later", blocked, c.queryAll(c.running()).Round(10*time.Millisecond))
		l.check()
	}
}

// restarts restarts every node gracefully. No query through the others fails meanwhile.
func restarts(l *load) {
	c := l.c
	for _, n := range c.nodes[:3] {
		c.stop(n, true)
		c.queryAll(c.running())
		c.start(n)
		c.awaitOwners()
		l.check()
	}
}
