package node

import (
	"context"
	"encoding/json"
	"io"
	"log/slog"
	"net/http"
	"net/url"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/protobuf/types/known/timestamppb"

	"footfall/deploy/local"
	"footfall/inference"
	"footfall/internal/warehouse/duckdb"
	"footfall/messages"
	"footfall/messages/footfallv1"
	"footfall/node/config"
)

func TestMain(m *testing.M) {
	local.NodeMain(runProcess)
	goleak.VerifyTestMain(m)
}

// testConfig configures a node with four shards and its data in dir. It listens on free ports.
func testConfig(dir string) *config.Config {
	c := config.Default()
	c.Name = "test"
	c.Roles = config.Roles{config.RoleShards}
	c.HTTPListen, c.GRPCListen = "127.0.0.1:0", "127.0.0.1:0"
	c.LogDir, c.StoreDir = filepath.Join(dir, "log"), filepath.Join(dir, "store")
	c.ModelsDir, c.ModelsCache = filepath.Join(dir, "models"), filepath.Join(dir, "cache")
	c.Shards = 4
	c.Clock = footfallv1.ClockMode_CLOCK_MODE_DRIVEN
	c.CheckpointInterval = 50 * time.Millisecond
	c.DrainTimeout = 20 * time.Second
	return c
}

// testNode is a running node with clients.
type testNode struct {
	*Node
	footfallv1.IngestServiceClient
	footfallv1.CustomerServiceClient
	footfallv1.AdminServiceClient
	conn *grpc.ClientConn

	registry *prometheus.Registry
	// profiles counts the profile events of members.
	profiles int
	cancel   context.CancelFunc
	ended    chan error
}

type option func(*Options)

func withRunner(r inference.Runner) option { return func(o *Options) { o.Runner = r } }

func withNow(now func() time.Time) option { return func(o *Options) { o.Now = now } }

// startNode starts a node, and waits until it has started. It stops at the end of the test at the
// latest.
func startNode(t testing.TB, c *config.Config, options ...option) *testNode {
	t.Helper()
	n := beginNode(t, c, options...)
	n.waitStarted(t)
	return n
}

// waitStarted returns once the node has started.
func (n *testNode) waitStarted(t testing.TB) {
	t.Helper()
	select {
	case <-n.started:
	case err := <-n.ended:
		n.ended = nil
		require.NoError(t, err, "the node ended before it had started")
	}
}

// beginNode is startNode without the wait.
func beginNode(t testing.TB, c *config.Config, options ...option) *testNode {
	t.Helper()
	o := Options{Config: c, SQL: duckdb.Engine{}, Version: "v-test", Logger: slog.New(slog.DiscardHandler), Registry: prometheus.NewRegistry()}
	if testing.Verbose() {
		o.Logger = slog.New(slog.NewTextHandler(t.Output(), nil))
	}
	for _, f := range options {
		f(&o)
	}
	n, err := New(o)
	require.NoError(t, err)
	conn, err := grpc.NewClient(n.GRPCAddr(), grpc.WithTransportCredentials(insecure.NewCredentials()))
	require.NoError(t, err)
	ctx, cancel := context.WithCancel(context.Background()) //nolint:usetesting // the node outlives the test's context, until its cleanup
	r := &testNode{
		Node: n, conn: conn, registry: o.Registry, cancel: cancel, ended: make(chan error, 1),
		IngestServiceClient:   footfallv1.NewIngestServiceClient(conn),
		CustomerServiceClient: footfallv1.NewCustomerServiceClient(conn),
		AdminServiceClient:    footfallv1.NewAdminServiceClient(conn),
	}
	go func() { r.ended <- n.Run(ctx) }()
	t.Cleanup(func() {
		if r.ended != nil {
			r.stop(t)
		}
		http.DefaultClient.CloseIdleConnections()
	})
	return r
}

// stop stops the node and waits for its end.
func (n *testNode) stop(t testing.TB) {
	t.Helper()
	n.cancel()
	require.NoError(t, <-n.ended)
	n.ended = nil
	require.NoError(t, n.conn.Close())
}

// get sends an HTTP GET, decodes the JSON body unless into is nil, and returns the status code.
func (n *testNode) get(t *testing.T, path string, into any) int {
	t.Helper()
	return n.do(t, http.MethodGet, path, into)
}

func (n *testNode) do(t *testing.T, method, path string, into any) int {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), method, "http://"+n.HTTPAddr()+path, nil)
	require.NoError(t, err)
	resp, err := http.DefaultClient.Do(req)
	require.NoError(t, err)
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	require.NoError(t, err)
	if into != nil {
		require.NoError(t, json.Unmarshal(body, into), string(body))
	}
	return resp.StatusCode
}

func customerPath(id string) string { return "/v1/customers/" + url.PathEscape(id) }

// publish publishes events, all of which must be accepted.
func (n *testNode) publish(t *testing.T, events ...*footfallv1.Event) {
	t.Helper()
	answer, err := n.Publish(t.Context(), &footfallv1.EventBatch{Events: events})
	require.NoError(t, err)
	require.Empty(t, answer.GetRejected())
	require.Equal(t, len(events), int(answer.GetAccepted()))
}

// waitIdle waits until all events of the log are folded and scored.
func (n *testNode) waitIdle(t *testing.T) {
	t.Helper()
	_, err := n.WaitIdle(t.Context(), &footfallv1.WaitIdleRequest{Scored: true})
	require.NoError(t, err)
}

// replayAll checks that every shard's state equals the fold of its log, and returns the number of
// events.
func (n *testNode) replayAll(t *testing.T) (events uint64) {
	t.Helper()
	stream, err := n.Verify(t.Context(), &footfallv1.VerifyRequest{})
	require.NoError(t, err)
	for {
		p, err := stream.Recv()
		if err == io.EOF { //nolint:errorlint // gRPC's own, never wrapped
			return events
		}
		require.NoError(t, err)
		require.Empty(t, p.GetDifferences())
		events += p.GetEvents()
	}
}

var monday = time.Date(2017, 1, 2, 12, 0, 0, 0, time.UTC)

func view(customer, id string, at time.Time) *footfallv1.Event {
	return &footfallv1.Event{
		EventId: id, CustomerId: customer, Time: timestamppb.New(at),
		Kind: &footfallv1.Event_PageView{PageView: &footfallv1.PageView{Url: "/"}},
	}
}

func purchase(customer, id string, at time.Time, amount string) *footfallv1.Event {
	return &footfallv1.Event{
		EventId: id, CustomerId: customer, Time: timestamppb.New(at),
		Kind: &footfallv1.Event_Purchase{Purchase: &footfallv1.Purchase{
			BasketId: id, Lines: []*footfallv1.Line{{ProductId: "p", Department: "PASTRY", Quantity: 1, Amount: amount}},
		}},
	}
}

// fakeClock is a clock that a test sets.
type fakeClock struct{ ms atomic.Int64 }

func newFakeClock(t time.Time) *fakeClock {
	c := &fakeClock{}
	c.set(t)
	return c
}

func (c *fakeClock) set(t time.Time) { c.ms.Store(t.UnixMilli()) }
func (c *fakeClock) now() time.Time  { return time.UnixMilli(c.ms.Load()) }

// trimLogs trims the log of every shard that the node owns.
func (n *testNode) trimLogs(t *testing.T) {
	t.Helper()
	for _, st := range n.host.Status() {
		if st.State == messages.ShardActive {
			n.trimLog(t.Context(), st.Shard, st.Epoch)
		}
	}
}
