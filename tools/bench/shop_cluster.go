package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"
	"golang.org/x/sync/errgroup"

	"footfall/deploy/local"
	"footfall/messages"
	"footfall/messages/footfallv1"
)

// shopServers are the broker, the database and the object store of a cluster.
type shopServers struct {
	cluster  *local.Cluster
	database *pgx.Conn
	objects  *local.SeaweedFS
	// proxy counts the requests to the object store in requests.
	proxy    *httptest.Server
	requests [counterCount]atomic.Int64
}

// start starts the servers below dir. The caller must call stop, also after an error.
func (s *shopServers) start(ctx context.Context, dir string) (err error) {
	// If this process is root, PostgreSQL runs as another user, who needs access.
	objects := filepath.Join(dir, "objects")
	if err := errors.Join(os.Chmod(dir, 0o711), os.Mkdir(objects, 0o700)); err != nil { //nolint:gosec // the files in it have their own permissions
		return err
	}
	if s.objects, err = local.StartSeaweedFS(ctx, ".", objects); err != nil {
		return err
	}
	endpoint, err := url.Parse(s.objects.Endpoint)
	if err != nil {
		return err
	}
	s.proxy = httptest.NewServer(&httputil.ReverseProxy{Rewrite: func(r *httputil.ProxyRequest) {
		s.requests[requestCounter(r.In)].Add(1)
		r.SetURL(endpoint)
		r.Out.Host = r.In.Host // the signature covers it
	}, ErrorLog: log.New(io.Discard, "", 0)}) // nodes cancel requests, and report the errors that matter
	s.cluster, err = local.StartCluster(ctx, local.BrokerOptions{Dir: filepath.Join(dir, "broker")}, local.PostgresOptions{Dir: filepath.Join(dir, "postgres")})
	if err != nil {
		return err
	}
	s.database, err = pgx.Connect(ctx, s.cluster.StoreURL)
	return err
}

// requestCounter classifies a request of the S3 API.
func requestCounter(r *http.Request) counter {
	switch {
	case r.Method == http.MethodGet || r.Method == http.MethodHead:
		return objectReads
	case r.Method == http.MethodDelete || r.URL.Query().Has("delete"):
		return objectDeletes
	}
	return objectWrites
}

func (s *shopServers) stop(ctx context.Context) (err error) {
	if s.database != nil {
		err = s.database.Close(ctx)
	}
	if s.cluster != nil {
		err = errors.Join(err, s.cluster.Stop(ctx))
	}
	if s.proxy != nil {
		s.proxy.Close()
	}
	if s.objects != nil {
		err = errors.Join(err, s.objects.Kill())
	}
	return err
}

// settings returns the settings that connect a node to the servers.
func (s *shopServers) settings() map[string]string {
	return s.cluster.Settings(map[string]string{"warehouse.url": s.warehouseURL("warehouse")})
}

// warehouseURL returns the URL of a folder whose requests are counted.
func (s *shopServers) warehouseURL(folder string) string {
	counted := local.SeaweedFS{Endpoint: s.proxy.URL}
	return counted.URL(folder)
}

// read sets the counters of the servers.
func (s *shopServers) read(ctx context.Context, c *counters) (err error) {
	for _, kind := range []counter{objectWrites, objectReads, objectDeletes} {
		c[kind] = float64(s.requests[kind].Load())
	}
	if c[brokerCPU], c[brokerWritten], _, err = processUsage(s.cluster.Broker.Process().Pid()); err != nil {
		return err
	}
	// PostgreSQL has a process for each connection. The time of an ended one is in its parent's.
	parent := s.cluster.Postgres.Process().Pid()
	children, err := os.ReadFile(fmt.Sprintf("/proc/%[1]d/task/%[1]d/children", parent))
	if err != nil {
		return err
	}
	if c[databaseCPU], _, _, err = processUsage(parent); err != nil {
		return err
	}
	for child := range strings.FieldsSeq(string(children)) {
		pid, _ := strconv.Atoi(child)
		cpu, _, _, _ := processUsage(pid) // 0 if it has just ended
		c[databaseCPU] += cpu
	}
	return s.database.QueryRow(ctx, `SELECT (pg_current_wal_lsn() - '0/0')::float8`).Scan(&c[walBytes])
}

// sizes returns the bytes that the broker and the database keep, without the write-ahead log.
func (s *shopServers) sizes(ctx context.Context) (broker, database int64, err error) {
	if broker, err = directorySize(s.cluster.Broker.Dir()); err != nil {
		return 0, 0, err
	}
	err = s.database.QueryRow(ctx, `SELECT sum(pg_total_relation_size(relid))::bigint FROM pg_stat_user_tables`).Scan(&database)
	return broker, database, err
}

// addServerRows divides the cost of some orders among the nodes and the servers of a cluster.
func (r *shopRun) addServerRows(cost *workCost, orders float64) {
	if r.servers == nil {
		return
	}
	c := &cost.counters
	r.add("CPU of the nodes per order", c[nodeCPU]*1e6/orders, "µs", goal{})
	r.add("CPU of the broker per order", c[brokerCPU]*1e6/orders, "µs", goal{})
	r.add("CPU of the database per order", c[databaseCPU]*1e6/orders, "µs", goal{})
	r.add("written by the broker per order", c[brokerWritten]/orders, "B", goal{})
	r.add("WAL per order", c[walBytes]/orders, "B", goal{})
	r.add("object store, writes", c[objectWrites], "requests", goal{})
	r.add("object store, reads and lists", c[objectReads], "requests", goal{})
	r.add("object store, deletions", c[objectDeletes], "requests", goal{})
}

// shardProbeRate is the number of queries per second for each shard that moves.
const shardProbeRate = 25

// failoverOrders leaves two cores, which all nodes and servers share, the time to take over shards.
var failoverOrders = liveLoad{name: "2,000 orders/s, 100 per request", rate: 2000, batch: 100, senders: 16}

// measureFailover kills the last node of a cluster under load, starts it again, and drains it.
func measureFailover(ctx context.Context, r *shopRun) error {
	if r.servers == nil {
		return nil
	}
	r.beginGroup("losing a node at " + failoverOrders.name)
	members := len(r.nodes)
	first, victim := r.nodes[0], r.nodes[members-1]
	r.entries = r.nodes[:members-1]
	defer func() { r.entries = r.nodes }()
	names := []string{victim.Name}
	_, err := r.whileSending(ctx, failoverOrders, func(ctx context.Context) error {
		// The victim's shards must have events that are in no checkpoint.
		if err := sleep(ctx, r.liveDuration()); err != nil {
			return err
		}
		killed, err := r.watchMove(ctx, victim, victim.Kill)
		if err != nil {
			return err
		}
		r.add("kill -9: until all shards answer again", slices.Max(killed.pauses).Seconds(), "s", goal{max: 3})
		if err := errors.Join(victim.Start(ctx), sleep(ctx, r.liveDuration()/3)); err != nil {
			return err
		}
		drained, err := r.watchMove(ctx, victim, func() error {
			_, err := first.DrainMembers(ctx, &footfallv1.DrainMembersRequest{Members: names})
			return err
		})
		if err != nil {
			return err
		}
		r.add("drain: until all shards have moved", drained.took.Seconds(), "s", goal{max: 5})
		r.add("drain: the longest wait of a shard's queries, median", quantile(drained.pauses, .5), "ms", goal{max: 200})
		r.add("drain: failed queries", float64(drained.failed), "queries", goal{})
		return nil
	})
	if err != nil {
		return err
	}
	if _, err := first.AdmitMembers(ctx, &footfallv1.AdmitMembersRequest{Members: names}); err != nil {
		return err
	}
	_, err = first.AwaitBalance(ctx, members)
	return err
}

// move describes how the shards of a node moved to the others.
type move struct {
	took time.Duration
	// pauses has the longest time to an answer for each shard, including retries.
	pauses []time.Duration
	failed int64
}

// watchMove calls remove, which takes a node out of the cluster, and queries its shards until the
// other nodes own them.
func (r *shopRun) watchMove(ctx context.Context, node *local.Node, remove func() error) (m move, err error) {
	owners, err := r.nodes[0].AwaitBalance(ctx, len(r.nodes))
	if err != nil {
		return m, err
	}
	watching, stop := context.WithCancel(ctx)
	defer stop()
	var (
		group  errgroup.Group
		mu     sync.Mutex
		failed atomic.Int64
	)
	for shard, owner := range owners {
		if owner != node.Name {
			continue
		}
		customer := 0
		for messages.ShardOf("c"+strconv.Itoa(customer), len(owners)) != shard {
			customer++
		}
		group.Go(func() error {
			var longest time.Duration
			for sleep(watching, time.Second/shardProbeRate) == nil {
				began := time.Now()
				err := local.Await(ctx, func(ctx context.Context) error {
					_, err := r.call(ctx, http.MethodGet, "/v1/customers/c"+strconv.Itoa(customer), "")
					if err != nil {
						failed.Add(1)
					}
					return err
				})
				if err != nil {
					return err
				}
				longest = max(longest, time.Since(began))
			}
			mu.Lock()
			defer mu.Unlock()
			m.pauses = append(m.pauses, longest)
			return nil
		})
	}
	began := time.Now()
	if err = remove(); err == nil {
		err = local.Await(ctx, func(ctx context.Context) error {
			owners, err := local.Owners(ctx, r.nodes[0].Client, len(r.nodes)-1)
			if slices.Contains(owners, node.Name) { // a drained member is not counted
				return errors.New(node.Name + " still owns shards")
			}
			return err
		})
	}
	m.took = time.Since(began)
	stop()
	err = errors.Join(err, group.Wait())
	m.failed = failed.Load()
	return m, err
}
