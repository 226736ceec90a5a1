package chaos

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net"
	"net/netip"
	"net/url"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"footfall/deploy/local"
	"footfall/messages/footfallv1"
	"footfall/node/config"
)

const (
	// shards is small, so that every shard meets many faults.
	shards = 16
	// maxNodes is the largest size of the cluster.
	maxNodes = 5
	// waitTimeout bounds how long the cluster may take to recover. It usually takes seconds.
	waitTimeout = time.Minute
)

// The names of the servers in the network.
const (
	broker   = "broker"
	postgres = "postgres"
	webhook  = "webhook"
)

// cluster is the nodes, the servers, and the network between them.
type cluster struct {
	*local.Cluster
	t       *testing.T
	seed    uint64
	rng     *rand.Rand
	dir     string
	net     *network
	subnet  string // loopback addresses of this test, with a final dot
	disk    *disk
	hook    *receiver
	nodes   [maxNodes]*local.Node
	spared  *local.Node // gets no faults; nil if all do
	drained []string
}

func newCluster(t *testing.T, seed uint64, nodes int) *cluster {
	t.Helper()
	if runtime.GOOS != "linux" {
		t.Skip("the network of this test identifies senders through /proc, which only Linux has")
	}
	c := &cluster{t: t, seed: seed, rng: rand.New(rand.NewPCG(seed, 0)), dir: t.TempDir(), net: newNetwork(t), disk: newDisk(t)}
	// Every address of 127.0.0.0/8 is local: a subnet of its own keeps this test apart from others.
	c.subnet = fmt.Sprintf("127.%d.%d.", 1+os.Getpid()%250, 1+time.Now().UnixNano()%250)
	c.Cluster = local.TestCluster(t, local.BrokerOptions{}, local.PostgresOptions{Dir: c.disk.dir, Unsynced: true, Settings: map[string]string{
		"max_wal_size": "48MB", "min_wal_size": "32MB", "shared_buffers": "32MB",
	}})
	c.hook = newReceiver(t, c.dir, c.subnet+"201:9000")
	for i := range maxNodes {
		c.nodes[i] = c.node(i)
	}
	c.start(c.nodes[0])
	c.awaitAnswers()
	c.awaitDestination()
	c.audit()
	for _, n := range c.nodes[1:nodes] {
		c.start(n)
	}
	c.awaitAnswers()
	return c
}

// node configures a node that reaches the others and the servers only through the network. The test
// itself calls it directly.
func (c *cluster) node(i int) *local.Node {
	t := c.t
	name := "n" + strconv.Itoa(i+1)
	own, proxy := c.subnet+strconv.Itoa(i+1), c.subnet+strconv.Itoa(101+i)
	// through returns the URL of a server with the address of a proxy for it.
	through := func(server, address string) string {
		u, err := url.Parse(address)
		require.NoError(t, err)
		target := u.Host
		_, port, err := net.SplitHostPort(target)
		require.NoError(t, err)
		u.Host = net.JoinHostPort(proxy, port)
		c.net.tcp(t, u.Host, name, server, target)
		return u.String()
	}
	var others []string
	for other := range maxNodes {
		if other != i {
			others = append(others, c.subnet+strconv.Itoa(101+other)+":7946")
		}
	}
	n := local.TestNode(t, local.NodeOptions{
		Name: name, Dir: c.dir, Started: func(pid int) { c.net.process(pid, name) },
		Settings: map[string]string{
			"node.roles":  config.RoleShards,
			"http.listen": own + ":8080", "grpc.listen": own + ":8081", "cluster.listen": own + ":7946",
			"grpc.advertise": proxy + ":8081", "cluster.advertise": proxy + ":7946", "cluster.join": strings.Join(others, ","),
			"log.url": through(broker, c.LogURL), "store.url": through(postgres, c.StoreURL),
			"audiences.file": c.audiencesFile(), "destinations": destination(through(webhook, c.hook.url())),
			"shards": strconv.Itoa(shards), "checkpoint.interval": "500ms", "drain.timeout": "10s",
		},
	})
	c.net.tcp(t, proxy+":8081", "", name, n.GRPC)
	c.net.tcp(t, proxy+":7946", "", name, n.Gossip)
	c.net.udp(t, proxy+":7946", name, n.Gossip)
	c.net.sender(netip.MustParseAddr(own), name)
	if dir := os.Getenv("FOOTFALL_CHAOS_LOGS"); dir != "" {
		t.Cleanup(func() { c.keepLog(n, dir) })
	}
	return n
}

// keepLog copies a node's log to a folder that outlives the test.
func (c *cluster) keepLog(n *local.Node, dir string) {
	text, err := os.ReadFile(n.Log())
	if err != nil {
		return // the node was never started
	}
	require.NoError(c.t, os.MkdirAll(dir, 0o755))
	path := filepath.Join(dir, fmt.Sprintf("%s-%d-%s.log", filepath.Base(c.t.Name()), c.seed, n.Name))
	require.NoError(c.t, os.WriteFile(path, text, 0o600))
	c.t.Logf("the log of %s: %s", n.Name, path)
}

// start starts a node and returns once it accepts calls.
func (c *cluster) start(n *local.Node) {
	c.t.Helper()
	// The name that the database sees is a different one for each run of the node: see audit.
	u, err := url.Parse(n.Settings["store.url"])
	require.NoError(c.t, err)
	q := u.Query()
	_, run, _ := strings.Cut(q.Get("application_name"), ".")
	number, _ := strconv.Atoi(run) // 0 before the first run
	q.Set("application_name", fmt.Sprintf("%s.%d", n.Name, number+1))
	u.RawQuery = q.Encode()
	n.Settings["store.url"] = u.String()
	require.NoError(c.t, n.Start(c.t.Context()))
	if i := slices.Index(c.drained, n.Name); i >= 0 {
		c.drained = slices.Delete(c.drained, i, i+1)
		ctx, cancel := context.WithTimeout(c.t.Context(), waitTimeout)
		defer cancel()
		require.NoError(c.t, local.Await(ctx, func(ctx context.Context) error {
			_, err := n.AdmitMembers(ctx, &footfallv1.AdmitMembersRequest{Members: []string{n.Name}})
			return err
		}))
	}
}

func (c *cluster) kill(n *local.Node) {
	c.t.Helper()
	require.NoError(c.t, n.Crashed())
	require.NoError(c.t, n.Kill())
}

// stop shuts a node down gracefully. complete requires that it hands over all its shards, which
// other faults may prevent.
func (c *cluster) stop(n *local.Node, complete bool) {
	c.t.Helper()
	require.NoError(c.t, n.Crashed())
	ctx, cancel := context.WithTimeout(c.t.Context(), waitTimeout)
	defer cancel()
	require.NoError(c.t, n.Stop(ctx))
	c.checkExit(n, complete)
}

// checkExit checks the exit status of a node that was asked to stop: 0 if it has handed over all
// its shards, or else 1.
func (c *cluster) checkExit(n *local.Node, complete bool) {
	c.t.Helper()
	if code := n.Process().ExitCode(); complete {
		require.Zero(c.t, code, "%v", n.Process().Ended())
	} else {
		require.GreaterOrEqual(c.t, code, 0, "%v", n.Process().Ended())
	}
}

// drain drains a node by a call to another one or itself, and stops it. It is admitted when it
// starts.
func (c *cluster) drain(n, through *local.Node, complete bool) {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(c.t.Context(), waitTimeout)
	defer cancel()
	require.NoError(c.t, local.Await(ctx, func(ctx context.Context) error {
		_, err := through.DrainMembers(ctx, &footfallv1.DrainMembersRequest{Members: []string{n.Name}})
		return err
	}))
	c.drained = append(c.drained, n.Name)
	c.stop(n, complete)
}

// freeze pauses a node with SIGSTOP until thaw is called.
func (c *cluster) freeze(n *local.Node) (thaw func()) {
	c.t.Helper()
	require.NoError(c.t, n.Freeze(c.t.Context()))
	return func() { require.NoError(c.t, n.Thaw()) }
}

// running returns the nodes that were neither stopped nor killed.
func (c *cluster) running() []*local.Node {
	return slices.DeleteFunc(slices.Clone(c.nodes[:]), func(n *local.Node) bool { return !n.Running() })
}

// answering returns the running nodes that are not frozen.
func (c *cluster) answering() []*local.Node {
	return slices.DeleteFunc(c.running(), (*local.Node).Frozen)
}

// awaitAnswers returns once every node that is not frozen answers for every shard, and how long
// that took. The test fails if a node has crashed, or if a shard has no owner for too long.
func (c *cluster) awaitAnswers() time.Duration {
	c.t.Helper()
	began := time.Now()
	ctx, cancel := context.WithTimeout(c.t.Context(), waitTimeout)
	defer cancel()
	var work sync.WaitGroup
	failed := make(chan string, maxNodes)
	for _, n := range c.answering() {
		work.Go(func() {
			err := local.Await(ctx, func(ctx context.Context) error {
				if n.Crashed() != nil {
					return nil // reported below
				}
				ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
				defer cancel()
				_, err := n.BatchGetCustomers(ctx, &footfallv1.BatchGetCustomersRequest{CustomerIds: probes()})
				return err
			})
			if err != nil {
				failed <- fmt.Sprintf("%s: %v", n.Name, err)
			}
		})
	}
	work.Wait()
	took := time.Since(began)
	for _, n := range c.running() {
		require.NoError(c.t, n.Crashed())
	}
	close(failed)
	for f := range failed {
		c.logShards()
		require.Fail(c.t, "a node does not answer for every shard", f)
	}
	return took
}

// logShards logs what each node knows about the shards.
func (c *cluster) logShards() {
	for _, n := range c.answering() {
		ctx, cancel := context.WithTimeout(c.t.Context(), 5*time.Second)
		list, err := n.ListShards(ctx, &footfallv1.ListShardsRequest{})
		cancel()
		c.t.Logf("%s: %v %v", n.Name, err, list)
	}
}
