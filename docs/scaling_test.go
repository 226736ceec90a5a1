package docs_test

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"os"
	"os/signal"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/spf13/pflag"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/protobuf/types/known/timestamppb"

	"footfall/deploy/local"
	"footfall/messages/footfallv1"
	"footfall/node"
	"footfall/node/config"
)

// TestScalingTables compares the tables of scale.md with the results of the tests of package
// cluster.
func TestScalingTables(t *testing.T) {
	computed := read(t, filepath.Join(root, "cluster", "testdata", "table.txt")) + "\n" + read(t, filepath.Join(root, "cluster", "testdata", "autoscaling.txt"))
	text := read(t, "operate/scale.md")
	found := 0
	for _, m := range regexp.MustCompile("(?s)<!-- table: ([^\\n]+) -->\n```text\n(.*?)```").FindAllStringSubmatch(text, -1) {
		_, want, ok := strings.Cut(computed, "\n"+m[1]+"\n----\n")
		require.True(t, ok, m[1])
		want, _, _ = strings.Cut(want, "\n\n")
		require.Equal(t, strings.TrimRight(want, "\n"), strings.TrimRight(m[2], "\n"), m[1])
		found++
	}
	require.Equal(t, 3, found)
}

// serve runs footfall-node without TensorFlow.
func serve(args []string) int {
	flags := pflag.NewFlagSet("footfall-node", pflag.ContinueOnError)
	file := flags.String("config", "", "")
	err := flags.Parse(args)
	var c *config.Config
	if err == nil {
		c, err = config.Load(config.Sources{File: *file})
	}
	if err == nil {
		ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
		defer stop()
		var n *node.Node
		n, err = node.New(node.Options{Config: c, Version: "v-test", Registry: prometheus.NewRegistry(), Logger: slog.New(slog.NewTextHandler(os.Stderr, nil))})
		if err == nil {
			err = n.Run(ctx)
		}
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "footfall-node:", err)
		return 1
	}
	return 0
}

// TestScalingWalk runs the walk-through of scale.md step by step, with real processes and under
// load.
func TestScalingWalk(t *testing.T) {
	local.SkipUnlessHeavy(t)
	steps := walked(section(t, read(t, "operate/scale.md"), "## Walk-through"))
	require.Len(t, steps, 7)
	w := newWalk(t, 1)
	l := newLoad(t)
	l.start(w.dial(t, "n1"), w.dial(t, "n1"))
	l.startBalanced(t, w.node(t, "n1"), w.node(t, "n2"), w.node(t, "n3"), w.node(t, "n5")) // n4 is killed
	for i, s := range steps[:len(steps)-1] {
		if i == 1 { // from now on n2 is a member until the end
			l.start(w.dial(t, "n2"), w.dial(t, "n1"))
			l.start(w.dial(t, "n1"), w.dial(t, "n2"))
		}
		before := w.epochs(t)
		w.run(t, s)
		for shard, epoch := range w.epochs(t) {
			require.LessOrEqual(t, epoch, before[shard]+1, "shard %d has moved more than once:\n%s", shard, s.text)
		}
	}
	l.end(t)
	w.run(t, steps[len(steps)-1])
	l.check(t, w.dial(t, "n2"))
}

// load runs clients that publish and read their own writes, and others that only query.
type load struct {
	ctx  context.Context //nolint:containedctx // it ends the load
	stop context.CancelFunc
	done sync.WaitGroup

	mu         sync.Mutex // guards the fields below
	publishers int
	accepted   map[string]int // events by customer
	// known are customers that a query has found.
	known           []string
	events, queries int
	slowest         time.Duration
	failed          []error
}

func newLoad(t *testing.T) *load {
	l := &load{accepted: map[string]int{}}
	l.ctx, l.stop = context.WithCancel(t.Context())
	t.Cleanup(l.stop)
	return l
}

// customersPerPublisher is the number of customers of each publisher.
const customersPerPublisher = 200

// start starts a client that publishes through one node and queries through another, and a client
// that only queries.
func (l *load) start(through, other *grpc.ClientConn) {
	ctx := l.ctx
	ingest, customers := footfallv1.NewIngestServiceClient(through), footfallv1.NewCustomerServiceClient(other)
	l.mu.Lock()
	l.publishers++
	name := fmt.Sprintf("w%d", l.publishers)
	l.mu.Unlock()
	l.done.Go(func() {
		for n := 0; ctx.Err() == nil; n++ {
			customer, id := fmt.Sprintf("%s-%d", name, n%customersPerPublisher), fmt.Sprintf("e-%d", n)
			// An interrupted publish would have an unknown outcome.
			r, err := ingest.Publish(context.WithoutCancel(ctx), &footfallv1.EventBatch{Events: []*footfallv1.Event{{
				EventId: id, CustomerId: customer, Time: timestamppb.New(time.Date(2017, 1, 2, 12, 0, 0, 0, time.UTC)),
				Kind: &footfallv1.Event_PageView{PageView: &footfallv1.PageView{Url: "/"}},
			}}})
			if err == nil && r.GetAccepted() != 1 {
				err = fmt.Errorf("not accepted: %v", r)
			}
			l.record("publish", err, func() { l.accepted[customer]++; l.events++ })
			if err == nil && l.query(customers, customer, id) && n < customersPerPublisher {
				l.mu.Lock()
				l.known = append(l.known, customer)
				l.mu.Unlock()
			}
		}
	})
	l.done.Go(func() {
		for n := 0; ctx.Err() == nil; n++ {
			l.mu.Lock()
			id := ""
			if len(l.known) > 0 {
				id = l.known[n%len(l.known)]
			}
			l.mu.Unlock()
			if id != "" {
				l.query(customers, id, "")
			}
		}
	})
}

// startBalanced starts clients that reach the nodes through a load balancer, over HTTP and gRPC.
// They keep their connections open as long as the nodes do, and repeat no call.
func (l *load) startBalanced(t *testing.T, nodes ...*local.Node) {
	t.Helper()
	ctx, cancel := context.WithCancel(context.WithoutCancel(l.ctx))
	b, polled := local.NewBalancer(ctx, time.Second, nodes...)
	t.Cleanup(func() { cancel(); polled() })
	require.NoError(t, b.Await(t.Context()))
	conn, err := grpc.NewClient("passthrough:///balancer", grpc.WithContextDialer(b.DialGRPC), grpc.WithTransportCredentials(insecure.NewCredentials()), grpc.WithDisableRetry())
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, conn.Close()) })
	l.start(conn, conn)
	for i := range 5 {
		l.done.Go(func() {
			client := &local.HTTPClient{Balancer: b}
			for n := 0; l.ctx.Err() == nil; n++ {
				customer := fmt.Sprintf("http-%d-%d", i, n%customersPerPublisher)
				err := client.Publish(ctx, fmt.Sprintf(`{"event_id":"e-%d","customer_id":%q,"time":"2017-01-02T12:00:00Z","page_view":{"url":"/"}}`, n, customer))
				l.record("publish", err, func() { l.accepted[customer]++; l.events++ })
				select { // the connection is idle
				case <-time.After(time.Duration(i) * 200 * time.Millisecond):
				case <-l.ctx.Done():
				}
			}
			_ = client.Close() // no call is left that it could fail
		})
	}
}

// record counts a successful call or keeps its error.
func (l *load) record(call string, err error, succeeded func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	switch {
	case err == nil:
		succeeded()
	case l.ctx.Err() == nil || call == "publish":
		l.failed = append(l.failed, fmt.Errorf("%s: %w", call, err))
	}
}

// query asks for a customer, after the event waitFor if it is set, and reports whether that
// succeeded.
func (l *load) query(customers footfallv1.CustomerServiceClient, customer, waitFor string) bool {
	began := time.Now()
	ctx, cancel := context.WithTimeout(l.ctx, 10*time.Second)
	defer cancel()
	_, err := customers.GetCustomer(ctx, &footfallv1.GetCustomerRequest{CustomerId: customer, WaitFor: waitFor})
	l.record("query", err, func() {
		l.queries++
		l.slowest = max(l.slowest, time.Since(began))
	})
	return err == nil
}

// end stops the load. No call may have failed.
func (l *load) end(t *testing.T) {
	t.Helper()
	l.stop()
	l.done.Wait()
	require.Empty(t, l.failed[:min(3, len(l.failed))], "%d calls failed", len(l.failed))
	require.Positive(t, l.queries)
	t.Logf("%d events, %d queries, the slowest took %s", l.events, l.queries, l.slowest)
}

// check queries every customer: each confirmed event must have been applied once.
func (l *load) check(t *testing.T, conn *grpc.ClientConn) {
	t.Helper()
	ids := slices.Sorted(maps.Keys(l.accepted))
	for part := range slices.Chunk(ids, 1000) {
		all, err := footfallv1.NewCustomerServiceClient(conn).BatchGetCustomers(t.Context(), &footfallv1.BatchGetCustomersRequest{CustomerIds: part})
		require.NoError(t, err)
		require.Len(t, all.GetCustomers(), len(part))
		for _, c := range all.GetCustomers() {
			require.EqualValues(t, l.accepted[c.GetCustomerId()], c.GetLifetime().GetPageViews(), c.GetCustomerId())
		}
	}
}
