package chaos

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/stretchr/testify/require"

	"footfall/deploy/local"
)

// target is the component that a fault hits. Faults end in this order, so that no node starts while
// its servers or network are still broken.
type target int

const (
	server target = iota
	link
	process
)

// fault is something that can go wrong. inject causes it, and returns the name of its target and a
// function that ends it.
type fault struct {
	name   string
	target target
	long   bool // it may last ten seconds
	inject func(c *cluster, r *round) (detail string, heal func())
}

// round is a fault, or two at the same time, and the recovery after them.
type round struct {
	c *cluster
	// candidates are the nodes that the current fault may still pick.
	candidates []*local.Node
	// single says that there is only one fault.
	single bool
}

// pick returns a running node that the fault has not picked yet.
func (r *round) pick() *local.Node {
	i := r.c.rng.IntN(len(r.candidates))
	n := r.candidates[i]
	r.candidates = slices.Delete(r.candidates, i, i+1)
	return n
}

// drain drains a node by a call to another one; if the network may be blocked, by a call to the
// node itself.
func (r *round) drain() *local.Node {
	n := r.pick()
	through := n
	if r.single {
		through = r.pick()
	}
	r.c.drain(n, through, r.single)
	return n
}

// others returns the names of all nodes but one.
func others(name string) (out []string) {
	for i := range maxNodes {
		if other := fmt.Sprintf("n%d", i+1); other != name {
			out = append(out, other)
		}
	}
	return out
}

func toOthers(name string) (out []direction) {
	for _, other := range others(name) {
		out = append(out, direction{name, other})
	}
	return out
}

func fromOthers(name string) (out []direction) {
	for _, other := range others(name) {
		out = append(out, direction{other, name})
	}
	return out
}

// oneWay returns one of the two directions between a and b.
func (c *cluster) oneWay(a, b string) []direction {
	if c.rng.IntN(2) == 0 {
		return []direction{{a, b}}
	}
	return []direction{{b, a}}
}

// blocked is a fault that blocks directions of the network.
func blocked(name string, directions func(c *cluster, r *round) []direction) fault {
	return fault{name: name, target: link, inject: func(c *cluster, r *round) (string, func()) {
		all := directions(c, r)
		return fmt.Sprint(all), c.net.block(all...)
	}}
}

var faults = []fault{
	{name: "kill -9 of a node", target: process, inject: func(c *cluster, r *round) (string, func()) {
		n := r.pick()
		c.kill(n)
		return n.Name, func() { c.start(n) }
	}},
	{name: "kill -9 of two nodes", target: process, inject: func(c *cluster, r *round) (string, func()) {
		a, b := r.pick(), r.pick()
		c.kill(a)
		c.kill(b)
		return a.Name + " " + b.Name, func() { c.start(a); c.start(b) }
	}},
	{name: "SIGSTOP", target: process, long: true, inject: func(c *cluster, r *round) (string, func()) {
		n := r.pick()
		return n.Name, c.freeze(n)
	}},
	{name: "SIGSTOP of two nodes", target: process, inject: func(c *cluster, r *round) (string, func()) {
		a, b := r.pick(), r.pick()
		thawA, thawB := c.freeze(a), c.freeze(b)
		return a.Name + " " + b.Name, func() { thawA(); thawB() }
	}},
	{name: "restart of a node", target: process, inject: func(c *cluster, r *round) (string, func()) {
		n := r.pick()
		c.stop(n, r.single)
		return n.Name, func() { c.start(n) }
	}},
	{name: "drain of a node", target: process, inject: func(c *cluster, r *round) (string, func()) {
		n := r.drain()
		return n.Name, func() { c.start(n) }
	}},
	{name: "one node more, or one less", target: process, inject: func(c *cluster, r *round) (string, func()) {
		for _, n := range c.nodes {
			if !n.Running() {
				if r.single {
					c.start(n)
					return n.Name + " joins", func() {}
				}
				return n.Name + " joins", func() { c.start(n) } // it cannot start while the other fault stops the broker
			}
		}
		return r.drain().Name + " leaves", func() {}
	}},

	blocked("a node isolated from the others", func(_ *cluster, r *round) []direction {
		n := r.pick().Name
		return append(toOthers(n), fromOthers(n)...)
	}),
	blocked("a node that cannot send to the others", func(_ *cluster, r *round) []direction { return toOthers(r.pick().Name) }),
	blocked("a node that cannot receive from the others", func(_ *cluster, r *round) []direction { return fromOthers(r.pick().Name) }),
	blocked("two nodes isolated from each other", func(_ *cluster, r *round) []direction { return both(r.pick().Name, r.pick().Name) }),
	blocked("a node that cannot send to another", func(_ *cluster, r *round) []direction {
		return []direction{{r.pick().Name, r.pick().Name}}
	}),
	blocked("a node without the database", func(_ *cluster, r *round) []direction { return both(r.pick().Name, postgres) }),
	blocked("a node and the database, in one direction", func(c *cluster, r *round) []direction { return c.oneWay(r.pick().Name, postgres) }),
	blocked("a node without the broker", func(_ *cluster, r *round) []direction { return both(r.pick().Name, broker) }),
	blocked("a node and the broker, in one direction", func(c *cluster, r *round) []direction { return c.oneWay(r.pick().Name, broker) }),
	blocked("a node without the webhook", func(_ *cluster, r *round) []direction { return both(r.pick().Name, webhook) }),
	{name: "connections reset", target: link, inject: func(c *cluster, r *round) (string, func()) {
		n := r.pick()
		for _, name := range append(others(n.Name), broker, postgres, webhook) {
			c.net.reset(n.Name, name)
		}
		return n.Name, func() {}
	}},

	{name: "kill -9 of PostgreSQL", target: server, inject: func(c *cluster, _ *round) (string, func()) {
		require.NoError(c.t, c.Postgres.Kill())
		return "", func() { require.NoError(c.t, c.Postgres.Restart(c.t.Context())) }
	}},
	{name: "restart of PostgreSQL", target: server, inject: func(c *cluster, _ *round) (string, func()) {
		require.NoError(c.t, c.Postgres.Halt(c.t.Context()))
		return "", func() { require.NoError(c.t, c.Postgres.Restart(c.t.Context())) }
	}},
	{name: "PostgreSQL's disk full", target: server, inject: func(c *cluster, _ *round) (string, func()) {
		free := c.disk.fill(c.t)
		return "", func() {
			free()
			select {
			case <-c.Postgres.Process().Done(): // without space for its write-ahead log the server ends
				require.NoError(c.t, c.Postgres.Restart(c.t.Context()))
			default:
			}
		}
	}},
	{name: "kill -9 of RabbitMQ", target: server, inject: func(c *cluster, _ *round) (string, func()) {
		require.NoError(c.t, c.Broker.Kill())
		return "", func() { require.NoError(c.t, c.Broker.Restart(c.t.Context())) }
	}},
	{name: "kill -9 of the webhook", target: server, inject: func(c *cluster, _ *round) (string, func()) {
		require.NoError(c.t, c.hook.process.Kill())
		return "", func() { c.hook.start(c.t) }
	}},
	{name: "restart of RabbitMQ", target: server, inject: func(c *cluster, _ *round) (string, func()) {
		require.NoError(c.t, c.Broker.Restart(c.t.Context()))
		return "", func() {}
	}},
}

// plan chooses the faults of each round: all of them before any comes again, and in a third of the
// rounds a second one with another target.
//
// FOOTFALL_CHAOS_ONLY limits it to the faults whose names contain that text.
func (c *cluster) plan(rounds int) (plan [][]fault) {
	only := slices.DeleteFunc(slices.Clone(faults), func(f fault) bool { return !strings.Contains(f.name, os.Getenv("FOOTFALL_CHAOS_ONLY")) })
	require.NotEmpty(c.t, only, "FOOTFALL_CHAOS_ONLY")
	var order []fault
	for len(order) < rounds {
		shuffled := slices.Clone(only)
		c.rng.Shuffle(len(shuffled), func(i, j int) { shuffled[i], shuffled[j] = shuffled[j], shuffled[i] })
		order = append(order, shuffled...)
	}
	for _, f := range order[:rounds] {
		round := []fault{f}
		if c.rng.IntN(3) == 0 && len(only) == len(faults) {
			second := f
			for second.target == f.target {
				second = faults[c.rng.IntN(len(faults))]
			}
			round = append(round, second)
		}
		plan = append(plan, round)
	}
	return plan
}

// inject causes faults, lets them last for a while, ends them, and waits until the cluster
// has recovered.
func (c *cluster) inject(l *load, all []fault) {
	c.t.Helper()
	r := &round{c: c, single: len(all) == 1}
	slices.SortStableFunc(all, func(a, b fault) int { return int(a.target - b.target) })
	duration := 300*time.Millisecond + time.Duration(c.rng.Int64N(int64(4*time.Second)))
	c.changeRule()
	var heals []func()
	for i, f := range all {
		// There are at least three, and a fault picks two at most.
		r.candidates = slices.DeleteFunc(c.running(), func(n *local.Node) bool { return n == c.spared })
		detail, heal := f.inject(c, r)
		c.t.Logf("  %s %s", f.name, detail)
		heals = append(heals, heal)
		if f.long && c.rng.IntN(2) == 0 {
			duration = 10 * time.Second
		}
		if i+1 < len(all) {
			l.wait(time.Duration(c.rng.Int64N(int64(time.Second))))
		}
	}
	l.wait(duration)
	for _, heal := range heals {
		heal()
	}
	took := c.awaitAnswers()
	c.t.Logf("  lasted %.1f s; all nodes answer %.2f s later", duration.Seconds(), took.Seconds())
	l.check()
	l.checkAudiences()
}
