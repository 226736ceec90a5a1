package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"

	"footfall/deploy/local"
	"footfall/messages"
	"footfall/messages/footfallv1"
	"footfall/node/config"
)

const (
	// clusterSize is the number of nodes of the benchmark's cluster. One more joins and leaves.
	clusterSize = 3
	// clusterRounds is how often one node and the cluster ingest, interleaved.
	clusterRounds = 3
	// moves is how often the benchmark makes each kind of planned move, and how often it kills a
	// node.
	moves = 3
	// probeInterval is the time between two queries of a shard while it moves. Longer answers are
	// delays by the move.
	probeInterval = 20 * time.Millisecond
	// moveLoad is the load during moves, in events per second.
	moveLoad = 10_000
)

// cluster compares three nodes with one on the same cores, broker and database, and measures how
// long moving shards are unavailable.
func (s *Suite) cluster(ctx context.Context) error {
	return s.withCluster(ctx, "cluster", func(f *clusterBench) error {
		f.load.customers = f.size(100_000)
		if err := f.load.make(f.size(400_000)); err != nil {
			return err
		}
		if err := f.compareIngest(ctx); err != nil {
			return err
		}
		return f.measureMoves(ctx)
	})
}

// withCluster starts a broker and a database, configures nodes without starting them, and calls do.
func (s *Suite) withCluster(ctx context.Context, name string, do func(*clusterBench) error) (err error) {
	dir, remove, err := s.dir(name)
	if err != nil {
		return err
	}
	defer remove()
	// If this process is root, PostgreSQL runs as another user, who needs access.
	if err := os.Chmod(dir, 0o711); err != nil { //nolint:gosec // the files in it have their own permissions
		return err
	}
	servers, err := local.StartCluster(ctx,
		local.BrokerOptions{Dir: filepath.Join(dir, "broker")}, local.PostgresOptions{Dir: filepath.Join(dir, "postgres")})
	if errors.Is(err, local.ErrNoRabbitMQ) {
		s.say("skipped: %v", err)
		return nil
	}
	if err != nil {
		return err
	}
	after := context.WithoutCancel(ctx)
	defer func() { err = errors.Join(err, servers.Stop(after)) }()
	nodes, err := local.NewNodes(clusterSize+1, local.NodeOptions{Dir: dir, Command: s.nodeCommand, Settings: servers.Settings(map[string]string{
		"node.roles": config.RoleShards, "shards": strconv.Itoa(shards), "clock": "driven",
	})})
	if err != nil {
		return err
	}
	f := &clusterBench{Suite: s, nodes: nodes}
	defer func() {
		for _, n := range nodes {
			err = errors.Join(err, f.stop(after, n), n.Close())
		}
	}()
	return do(f)
}

// clusterBench is a cluster of the nodes n1 to n4, each a child process, of which some run.
type clusterBench struct {
	*Suite
	nodes []*local.Node
	load  load
	// known holds a customer of each shard.
	known [shards]string
}

// start starts a node and returns once it is ready.
func (f *clusterBench) start(ctx context.Context, n *local.Node) error {
	if err := n.Start(ctx); err != nil {
		return err
	}
	return n.AwaitReady(ctx)
}

// stop shuts a node down gracefully.
func (f *clusterBench) stop(ctx context.Context, n *local.Node) error {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	return n.Stop(ctx)
}

// admitLater stops a drained node, and admits it so that it owns shards after its next start.
func (f *clusterBench) admitLater(ctx context.Context, other, n *local.Node) error {
	if err := f.stop(ctx, n); err != nil {
		return err
	}
	_, err := other.AdmitMembers(ctx, &footfallv1.AdmitMembersRequest{Members: []string{n.Name}})
	return err
}

// resize runs the first size nodes and stops the others.
func (f *clusterBench) resize(ctx context.Context, size int) error {
	var wg sync.WaitGroup
	errs := make([]error, len(f.nodes))
	for i, n := range f.nodes {
		switch {
		case i >= size:
			errs[i] = f.stop(ctx, n)
		case !n.Running():
			wg.Go(func() { errs[i] = f.start(ctx, n) })
		}
	}
	wg.Wait()
	if err := errors.Join(errs...); err != nil {
		return err
	}
	_, err := f.awaitBalance(ctx, size)
	return err
}

// awaitBalance waits until there are size members, each with its share of the shards, and returns
// the owner of each shard.
func (f *clusterBench) awaitBalance(ctx context.Context, size int) (owners []string, err error) {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	return f.nodes[0].AwaitBalance(ctx, size)
}

// spread publishes through several nodes, round-robin.
type spread struct {
	footfallv1.IngestServiceClient
	nodes []*local.Node
	calls atomic.Uint64
}

func (s *spread) Publish(ctx context.Context, b *footfallv1.EventBatch, o ...grpc.CallOption) (*footfallv1.PublishResponse, error) {
	return s.nodes[s.calls.Add(1)%uint64(len(s.nodes))].Publish(ctx, b, o...)
}

// compareIngest compares one node with three on the same log and store, interleaved.
func (f *clusterBench) compareIngest(ctx context.Context) error {
	limit := 5 * time.Second
	if f.Quick {
		limit /= 5
	}
	var rates [2][]float64
	for round := range f.times(clusterRounds) {
		for side, size := range []int{1, clusterSize} {
			if err := f.resize(ctx, size); err != nil {
				return err
			}
			f.load.client = &spread{nodes: f.nodes[:size]}
			if round == 0 && side == 0 { // creates the customers before the first measurement
				if err := f.load.once(ctx); err != nil {
					return err
				}
			}
			if err := f.idle(ctx); err != nil {
				return err
			}
			began := time.Now()
			rate, err := f.load.run(ctx, 0, limit)
			if err != nil {
				return err
			}
			sent := rate * time.Since(began).Seconds()
			if err := f.idle(ctx); err != nil {
				return err
			}
			rates[side] = append(rates[side], sent/time.Since(began).Seconds())
			f.say("  size %d: %.0f events/s", size, rates[side][len(rates[side])-1])
		}
	}
	f.add(Row{
		Group: "cluster", Name: "three nodes on this machine, events ingested through all and folded", Value: medianOf(rates[1]), Unit: "events/s",
		Limit: medianOf(rates[0]), Against: "one node, same cores, log and store",
	}.ratioAtLeast(.8))
	return nil
}

// times returns n, or 1 in a quick run.
func (f *clusterBench) times(n int) int {
	if f.Quick {
		return 1
	}
	return n
}

// idle returns once all published events are folded.
func (f *clusterBench) idle(ctx context.Context) error {
	_, err := f.nodes[0].WaitIdle(ctx, &footfallv1.WaitIdleRequest{})
	return err
}

// measureMoves measures forwarded queries, planned moves of shards, and a killed node, while n1
// ingests events.
func (f *clusterBench) measureMoves(ctx context.Context) error {
	if err := f.resize(ctx, clusterSize); err != nil {
		return err
	}
	for _, id := range f.load.known() {
		f.known[messages.ShardOf(id, shards)] = id
	}
	f.load.client = f.nodes[0]
	during, cancel := context.WithCancel(ctx)
	loaded := make(chan error, 1)
	go func() {
		_, err := f.load.run(during, float64(f.size(moveLoad)), time.Hour)
		loaded <- err
	}()
	err := f.forwarded(ctx)
	if err == nil {
		err = f.planned(ctx)
	}
	if err == nil {
		err = f.killed(ctx)
	}
	cancel()
	return errors.Join(err, <-loaded)
}

// forwarded queries customers of n1 and of the other nodes through n1, interleaved.
func (f *clusterBench) forwarded(ctx context.Context) error {
	owners, err := f.awaitBalance(ctx, clusterSize)
	if err != nil {
		return err
	}
	var mine, others []string
	for _, id := range f.load.known() {
		if owners[messages.ShardOf(id, shards)] == f.nodes[0].Name {
			mine = append(mine, id)
		} else {
			others = append(others, id)
		}
	}
	pace := time.NewTicker(time.Millisecond)
	defer pace.Stop()
	var times [2][]time.Duration
	for i := range f.size(10_000) {
		<-pace.C
		for side, ids := range [][]string{mine, others} {
			began := time.Now()
			if _, err := f.nodes[0].GetCustomer(ctx, &footfallv1.GetCustomerRequest{CustomerId: ids[i%len(ids)]}); err != nil {
				return err
			}
			times[side] = append(times[side], time.Since(began))
		}
	}
	slices.Sort(times[0])
	slices.Sort(times[1])
	for _, q := range []float64{.5, .99} {
		r := Row{
			Group: "cluster", Name: fmt.Sprintf("a forwarded query, at %s events/s, p%.0f", count(f.size(moveLoad)), q*100), Unit: "ms",
			Value: quantile(times[1], q), Limit: quantile(times[0], q), Against: "a query through the owner",
		}
		if q > .9 {
			r = r.ratioAtMost(2.5)
		}
		f.add(r)
	}
	return nil
}

// quantile returns a quantile of sorted times, in milliseconds.
func quantile(sorted []time.Duration, q float64) float64 {
	return sorted[int(q*float64(len(sorted)-1))].Seconds() * 1e3
}

// probe queries a customer of each shard through n1 until end.
type probe struct {
	stop context.CancelFunc
	done sync.WaitGroup

	mu sync.Mutex // guards the fields below
	// slowest is the longest time to an answer of each shard.
	slowest [shards]time.Duration
	// killedAt is when a node was killed, and recovered when each shard first answered a query that
	// was sent after that.
	killedAt  time.Time
	recovered [shards]time.Time
	queries   int
	failed    []error
}

func (f *clusterBench) probe(ctx context.Context) *probe {
	p := &probe{}
	ctx, p.stop = context.WithCancel(ctx)
	for shard := range shards {
		p.done.Go(func() {
			t := time.NewTicker(probeInterval)
			defer t.Stop()
			for ctx.Err() == nil {
				began := time.Now()
				call, cancel := context.WithTimeout(ctx, 10*time.Second)
				_, err := f.nodes[0].GetCustomer(call, &footfallv1.GetCustomerRequest{CustomerId: f.known[shard]})
				cancel()
				if ctx.Err() != nil {
					return
				}
				p.record(shard, began, err)
				select {
				case <-t.C:
				case <-ctx.Done():
				}
			}
		})
	}
	return p
}

func (p *probe) record(shard int, began time.Time, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.queries++
	if err != nil {
		p.failed = append(p.failed, err)
		return
	}
	now := time.Now()
	p.slowest[shard] = max(p.slowest[shard], now.Sub(began))
	if !p.killedAt.IsZero() && !began.Before(p.killedAt) && p.recovered[shard].IsZero() {
		p.recovered[shard] = now
	}
}

// end stops the queries and returns up to three of their errors.
func (p *probe) end() error {
	p.stop()
	p.done.Wait()
	return errors.Join(p.failed[:min(3, len(p.failed))]...)
}

// planned measures how long shards are unavailable during each kind of planned move.
func (f *clusterBench) planned(ctx context.Context) error {
	fourth := f.nodes[clusterSize]
	kinds := []struct {
		name string
		size int // size of the cluster after the move
		do   func() error
	}{
		{"joins", clusterSize + 1, func() error { return f.start(ctx, fourth) }},
		{"shuts down gracefully", clusterSize, func() error { return f.stop(ctx, fourth) }},
		{"comes back", clusterSize + 1, func() error { return f.start(ctx, fourth) }},
		{"is drained", clusterSize, func() error {
			if _, err := f.nodes[0].DrainMembers(ctx, &footfallv1.DrainMembersRequest{Members: []string{fourth.Name}}); err != nil {
				return err
			}
			if _, err := f.awaitBalance(ctx, clusterSize); err != nil {
				return err
			}
			return f.admitLater(ctx, f.nodes[0], fourth)
		}},
	}
	pauses := make([][]time.Duration, len(kinds))
	var all []time.Duration
	queries, failed := 0, 0
	for range f.times(moves) {
		for i, k := range kinds {
			before, err := f.awaitBalance(ctx, f.running())
			if err != nil {
				return err
			}
			p := f.probe(ctx)
			err = k.do()
			var after []string
			if err == nil {
				after, err = f.awaitBalance(ctx, k.size)
			}
			if broke := p.end(); broke != nil {
				f.say("  failed: %v", broke)
			}
			if err != nil {
				return fmt.Errorf("a node %s: %w", k.name, err)
			}
			queries, failed = queries+p.queries, failed+len(p.failed)
			for shard := range shards {
				if before[shard] != after[shard] {
					pauses[i] = append(pauses[i], p.slowest[shard])
				}
			}
		}
	}
	for i, k := range kinds {
		slices.Sort(pauses[i])
		all = append(all, pauses[i]...)
		for _, q := range []float64{.5, .99} {
			r := Row{
				Group: "cluster", Name: fmt.Sprintf("a node %s: a moving shard is unavailable, p%.0f", k.name, q*100),
				Value: quantile(pauses[i], q), Unit: "ms",
			}
			if q > .9 {
				r = r.atMost(100, "100 ms")
			}
			f.add(r)
		}
	}
	slices.Sort(all)
	f.add(Row{Group: "cluster", Name: fmt.Sprintf("all of these, %d moves of shards, p99", len(all)), Value: quantile(all, .99), Unit: "ms"}.atMost(100, "100 ms"))
	f.add(Row{Group: "cluster", Name: fmt.Sprintf("queries that failed meanwhile, of %s", count(queries)), Value: float64(failed), Unit: "queries"}.atMost(0, "0"))
	return nil
}

// running returns the number of running nodes.
func (f *clusterBench) running() (count int) {
	for _, n := range f.nodes {
		if n.Running() {
			count++
		}
	}
	return count
}

// killed kills one of three nodes and measures how long its shards are unavailable.
func (f *clusterBench) killed(ctx context.Context) error {
	var worst time.Duration
	failed := 0
	for range f.times(moves) {
		victim := f.nodes[clusterSize-1]
		owners, err := f.awaitBalance(ctx, clusterSize)
		if err != nil {
			return err
		}
		p := f.probe(ctx)
		p.mu.Lock()
		p.killedAt = time.Now()
		p.mu.Unlock()
		err = victim.Kill()
		if err == nil {
			_, err = f.awaitBalance(ctx, clusterSize-1)
		}
		if broke := p.end(); broke != nil {
			f.say("  failed: %v", broke)
		}
		if err != nil {
			return err
		}
		failed += len(p.failed)
		for shard, owner := range owners {
			if owner == victim.Name {
				worst = max(worst, p.recovered[shard].Sub(p.killedAt))
			}
		}
		if err := f.start(ctx, victim); err != nil {
			return err
		}
	}
	f.add(Row{
		Group: "cluster", Name: fmt.Sprintf("kill -9 of one of three nodes, %d times: until all shards answer again, at most", f.times(moves)), Value: worst.Seconds(), Unit: "s",
	}.atMost(3, "3 s"))
	f.add(Row{Group: "cluster", Name: "queries that failed meanwhile", Value: float64(failed), Unit: "queries"})
	return nil
}
