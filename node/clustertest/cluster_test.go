package clustertest_test

import (
	"context"
	"fmt"
	"io"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/timestamppb"

	"footfall/client"
	"footfall/deploy/local"
	"footfall/messages"
	"footfall/messages/footfallv1"
)

const shards = 16

// cluster is the broker and the database that the nodes of a test share, and a record of what was
// published.
type cluster struct {
	*local.Cluster

	mu       sync.Mutex     // guards what follows
	accepted map[string]int // number of events of each customer
	next     int
}

func newCluster(t *testing.T) *cluster {
	t.Helper()
	if servers == nil {
		var broker local.BrokerOptions
		for i := range 10 { // further ones are created on demand
			broker.VHosts = append(broker.VHosts, fmt.Sprint("cluster", i+1))
		}
		var err error
		servers, err = local.StartCluster(context.WithoutCancel(t.Context()), broker, local.PostgresOptions{Unsynced: true})
		require.NoError(t, err)
	}
	clusters++
	name := fmt.Sprint("cluster", clusters)
	own, err := servers.Sibling(t.Context(), name)
	require.NoError(t, err)
	t.Cleanup(func() { // otherwise the streams of earlier tests keep the broker busy
		_, err := own.Broker.Control(context.WithoutCancel(t.Context()), "delete_vhost", name)
		require.NoError(t, err)
	})
	return &cluster{Cluster: own, accepted: map[string]int{}}
}

const customers = 60

func customer(i int) string { return fmt.Sprintf("c-%d", i%customers) }

var monday = time.Date(2017, 1, 2, 12, 0, 0, 0, time.UTC)

func view(customer, id string, at time.Time) *footfallv1.Event {
	return &footfallv1.Event{
		EventId: id, CustomerId: customer, Time: timestamppb.New(at), Kind: &footfallv1.Event_PageView{PageView: &footfallv1.PageView{Url: "/"}},
	}
}

// publish sends an event of a customer through a node, and returns its ID once the node has
// accepted it. The end of ctx does not cancel the call: then the test would not know whether the
// event counts.
func (c *cluster) publish(ctx context.Context, through *member, customer string) (string, error) {
	c.mu.Lock()
	c.next++
	id := fmt.Sprintf("e-%d", c.next)
	c.mu.Unlock()
	answer, err := through.Publish(context.WithoutCancel(ctx), &footfallv1.EventBatch{Events: []*footfallv1.Event{view(customer, id, monday)}})
	if err != nil {
		return "", err
	}
	if answer.GetAccepted() != 1 {
		return "", fmt.Errorf("not accepted: %v", answer)
	}
	c.mu.Lock()
	c.accepted[customer]++
	c.mu.Unlock()
	return id, nil
}

// publishAll sends an event of each customer, through all nodes alternately.
func (c *cluster) publishAll(t *testing.T, through ...*member) {
	t.Helper()
	for i := range customers {
		_, err := c.publish(t.Context(), through[i%len(through)], customer(i))
		require.NoError(t, err)
	}
}

// awaitBalance waits until these are the only members, all nodes report the same owners, each node
// owns its share of the shards, and no shard moves, twice in a row. It returns the name of each
// shard's owner.
func awaitBalance(t *testing.T, members ...*member) (owners []string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), waitTimeout)
	defer cancel()
	require.NoError(t, local.Await(ctx, func(ctx context.Context) error {
		for _, m := range members {
			before := owners
			var err error
			if owners, err = local.Owners(ctx, m.Client, len(members)); err != nil {
				return fmt.Errorf("%s: %w", m.Name, err)
			}
			if !slices.Equal(before, owners) || !settled(t, m.HTTP) {
				return fmt.Errorf("%s: shards still move", m.Name)
			}
		}
		return nil
	}))
	return owners
}

// settled reports whether no shard is on its way to a node or from it, by the node's metrics.
func settled(t *testing.T, address string) bool {
	req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+address+"/metrics", nil)
	require.NoError(t, err)
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return false // the node was killed, and the others have not noticed yet
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	for _, state := range []string{"acquiring", "recovering", "draining", "failed"} {
		if err != nil || !strings.Contains(string(text), "\nfootfall_cluster_shards{cluster=\"footfall\",state=\""+state+"\"} 0\n") {
			return false
		}
	}
	return true
}

// load publishes and queries through some nodes while a test changes the cluster.
type load struct {
	ctx   context.Context //nolint:containedctx // it ends the load
	stop  context.CancelFunc
	done  sync.WaitGroup
	after func() error // called when all clients have ended

	mu              sync.Mutex // guards what follows
	queries, events int
	slowest         time.Duration
	failed          []error
}

func (c *cluster) load(t *testing.T, through ...*member) *load {
	t.Helper()
	l := &load{after: func() error { return nil }}
	l.ctx, l.stop = context.WithCancel(t.Context())
	l.also(c, through...)
	return l
}

func (l *load) note(err error) {
	if err != nil && l.ctx.Err() == nil {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.failed = append(l.failed, err)
	}
}

// also adds clients that call these nodes.
func (l *load) also(c *cluster, through ...*member) {
	ctx, note := l.ctx, l.note
	for i, m := range through {
		l.done.Go(func() { // publishes, and reads each event through the next node
			for n := i; ctx.Err() == nil; n += len(through) {
				id, err := c.publish(ctx, m, customer(n))
				note(err)
				if err != nil {
					continue
				}
				l.mu.Lock()
				l.events++
				l.mu.Unlock()
				note(l.query(ctx, through[(i+1)%len(through)], &footfallv1.GetCustomerRequest{CustomerId: customer(n), WaitFor: id}))
			}
		})
		l.done.Go(func() {
			for n := i; ctx.Err() == nil; n++ {
				note(l.query(ctx, m, &footfallv1.GetCustomerRequest{CustomerId: customer(n)}))
			}
		})
	}
}

// behindBalancer adds clients that reach the nodes through a load balancer: over HTTP, busy ones
// and ones that pause, and over gRPC. They have open connections to nodes that stop, and repeat no
// call.
func (c *cluster) behindBalancer(t *testing.T, l *load, nodes ...*member) {
	t.Helper()
	ctx, stop := context.WithCancel(t.Context())
	var targets []*local.Node
	for _, n := range nodes {
		targets = append(targets, n.Node)
	}
	b, done := local.NewBalancer(ctx, drainDelay/5, targets...)
	require.NoError(t, b.Await(ctx))
	conn, err := grpc.NewClient("passthrough:///balancer", grpc.WithContextDialer(b.DialGRPC), grpc.WithTransportCredentials(insecure.NewCredentials()), grpc.WithDisableRetry())
	require.NoError(t, err)
	l.also(c, &member{Node: &local.Node{Name: "behind the balancer", Client: client.New(conn)}})
	for i := range 8 {
		l.done.Go(func() {
			client := &local.HTTPClient{Balancer: b}
			for n := 0; l.ctx.Err() == nil; n++ {
				l.note(c.post(client, customer(i+n), fmt.Sprintf("%s-http-%d-%d", t.Name(), i, n)))
				select { // the connection is idle
				case <-time.After(time.Duration(i*i) * 20 * time.Millisecond):
				case <-l.ctx.Done():
				}
			}
			l.note(client.Close())
		})
	}
	l.after = func() error {
		stop()
		done()
		return conn.Close()
	}
}

// post publishes an event over HTTP.
func (c *cluster) post(client *local.HTTPClient, customer, id string) error {
	err := client.Publish(context.Background(), fmt.Sprintf( // a cancelled call might count or not
		`{"event_id":%q,"customer_id":%q,"time":"2017-01-02T12:00:00Z","page_view":{"url":"/"}}`, id, customer))
	if err != nil {
		return err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.accepted[customer]++
	return nil
}

func (l *load) query(ctx context.Context, m *member, r *footfallv1.GetCustomerRequest) error {
	began := time.Now()
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	_, err := m.GetCustomer(ctx, r)
	if took := time.Since(began); ctx.Err() == nil {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.queries++
		l.slowest = max(l.slowest, took)
	}
	return err
}

// end stops the load. The test fails if any of its calls failed.
func (l *load) end(t *testing.T, during string) {
	t.Helper()
	l.stop()
	l.done.Wait()
	require.NoError(t, l.after())
	require.Empty(t, l.failed[:min(3, len(l.failed))], "%s: %d calls failed", during, len(l.failed))
	t.Logf("%s: %d queries, %d events, slowest query %s", during, l.queries, l.events, l.slowest)
}

// verify replays all logs through a node, compares the result with what the cluster serves, and
// checks that every accepted event counts once.
func (c *cluster) verify(t *testing.T, m *member) {
	t.Helper()
	folded, counted := c.counts(t, m)
	require.Equal(t, counted, folded)
}

// counts checks the same, but returns the number of events in the logs, and of the views that
// customers have.
func (c *cluster) counts(t *testing.T, m *member) (folded, counted int) {
	t.Helper()
	_, err := m.WaitIdle(t.Context(), &footfallv1.WaitIdleRequest{})
	require.NoError(t, err)
	stream, err := m.Verify(t.Context(), &footfallv1.VerifyRequest{})
	require.NoError(t, err)
	for {
		p, err := stream.Recv()
		if err == io.EOF { //nolint:errorlint // gRPC never wraps it
			break
		}
		require.NoError(t, err)
		require.Empty(t, p.GetDifferences())
		folded += int(p.GetEvents())
		require.EqualValues(t, shards, p.GetTotal())
	}
	r := &footfallv1.BatchGetCustomersRequest{CustomerIds: slices.Sorted(maps.Keys(c.accepted))}
	all, err := m.BatchGetCustomers(t.Context(), r)
	require.NoError(t, err)
	require.Len(t, all.GetCustomers(), len(c.accepted))
	for i, got := range all.GetCustomers() {
		require.Equal(t, r.GetCustomerIds()[i], got.GetCustomerId())
		require.EqualValues(t, c.accepted[got.GetCustomerId()], got.GetLifetime().GetPageViews(), got.GetCustomerId())
		counted += c.accepted[got.GetCustomerId()]
	}
	return folded, counted
}

// TestCluster has one of three nodes join, stop, come back, crash, come back and be drained, under
// load.
func TestCluster(t *testing.T) {
	c := newCluster(t)
	t.Cleanup(http.DefaultClient.CloseIdleConnections)
	n1 := c.member(t, "n1").run(t)
	n2, n3 := c.member(t, "n2", n1).run(t), c.member(t, "n3", n1).run(t)
	owners := awaitBalance(t, n1, n2, n3)

	t.Run("every node answers for all shards", func(t *testing.T) { c.everyNodeAnswers(t, owners, n1, n2, n3) })

	l := c.load(t, n1, n2)
	n3.halt(t)
	awaitBalance(t, n1, n2)
	l.end(t, "n3 stops")
	c.verify(t, n1)

	l = c.load(t, n1, n2)
	n3.start(t)
	require.Equal(t, owners, awaitBalance(t, n1, n2, n3))
	l.end(t, "n3 comes back")

	l = c.load(t, n1, n2)
	require.NoError(t, n3.Kill())
	awaitBalance(t, n1, n2)
	l.end(t, "n3 is killed")
	c.verify(t, n2)

	n3.start(t)
	require.Equal(t, owners, awaitBalance(t, n1, n2, n3))
	l = c.load(t, n1, n2, n3)
	_, err := n3.DrainMembers(t.Context(), &footfallv1.DrainMembersRequest{Members: []string{"n3"}})
	require.NoError(t, err)
	awaitBalance(t, n1, n2)
	l.end(t, "n3 is drained")
	c.verify(t, n3)
	require.NoError(t, n3.Kill())
	n3.start(t)
	require.NoError(t, n3.AwaitReady(t.Context()))
	awaitBalance(t, n1, n2)
	c.verify(t, n3)
	require.Equal(t, "drained", n1.stateOf(t, "n3"))
	n3.halt(t)
	require.Equal(t, "drained", n1.stateOf(t, "n3"))
	_, err = n2.AdmitMembers(t.Context(), &footfallv1.AdmitMembersRequest{Members: []string{"n3"}})
	require.NoError(t, err)
	require.Eventually(t, func() bool { return n1.stateOf(t, "n3") == "stopped" }, waitTimeout, 10*time.Millisecond)

	c.withoutDatabase(t, n1, n2)
	c.verify(t, n2)
	c.erase(t, n1, n2)
}

// stateOf returns the state that a node reports of a member.
func (m *member) stateOf(t *testing.T, name string) string {
	t.Helper()
	list, err := m.GetCluster(t.Context(), &footfallv1.GetClusterRequest{})
	require.NoError(t, err)
	i := slices.IndexFunc(list.GetMembers(), func(o *footfallv1.Member) bool { return o.GetName() == name })
	require.GreaterOrEqual(t, i, 0)
	return list.GetMembers()[i].GetState()
}

// erase erases customers through nodes that own their shards, and through others.
func (c *cluster) erase(t *testing.T, all ...*member) {
	for i := range 8 {
		receipt, err := all[i%2].EraseCustomer(t.Context(), &footfallv1.EraseCustomerRequest{CustomerId: customer(i)})
		require.NoError(t, err)
		require.Equal(t, []string{customer(i)}, receipt.GetIds())
		require.EqualValues(t, c.accepted[customer(i)], receipt.GetLocations()[0].GetCount())
		for _, m := range all {
			_, err := m.GetCustomer(t.Context(), &footfallv1.GetCustomerRequest{CustomerId: customer(i)})
			require.Equal(t, codes.NotFound, status.Code(err))
		}
	}
}

// withoutDatabase kills the database: no node can renew its lease. Queries wait unless they accept
// stale answers, until the database is back.
func (c *cluster) withoutDatabase(t *testing.T, n1, n2 *member) {
	require.NoError(t, c.Postgres.Kill())
	r := &footfallv1.GetCustomerRequest{CustomerId: customer(1)}
	leaseNoted := func(m *member) bool { return strings.Contains(strings.Join(m.node.Ready().Notes, "; "), "lease") }
	require.Eventually(t, func() bool { return leaseNoted(n1) && leaseNoted(n2) }, waitTimeout, 100*time.Millisecond)
	require.Eventually(t, func() bool {
		ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
		defer cancel()
		_, err := n1.GetCustomer(ctx, r)
		return status.Code(err) == codes.DeadlineExceeded && strings.Contains(err.Error(), "is not served: since 20") && strings.Contains(err.Error(), "database")
	}, waitTimeout, 100*time.Millisecond)
	list, err := n1.ListShards(t.Context(), &footfallv1.ListShardsRequest{})
	require.NoError(t, err)
	require.Len(t, list.GetOutages(), 1, "%v", list)
	require.Len(t, list.GetOutages()[0].GetShards(), shards)
	require.Contains(t, list.GetOutages()[0].GetReason(), "database")
	require.Less(t, time.Since(list.GetOutages()[0].GetSince().AsTime()), waitTimeout)
	require.NotRegexp(t, `footfall_shard_owned\{[^}]*\} 1`, n1.get(t, "/metrics"))
	require.Regexp(t, `footfall_cluster_shards\{.*state="lapsed"\} [1-9]`, n1.get(t, "/metrics"))
	for _, m := range []*member{n1, n2} {
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		got, err := m.GetCustomer(ctx, &footfallv1.GetCustomerRequest{CustomerId: customer(1), AllowStale: true})
		cancel()
		require.NoError(t, err)
		require.Positive(t, got.GetAsOf().GetStaleMs())
		require.EqualValues(t, c.accepted[customer(1)], got.GetLifetime().GetPageViews())
		require.Regexp(t, `"stale_ms":"?[1-9]`, m.get(t, "/v1/customers/"+customer(1)+"?allow_stale=true"))
		ready := m.node.Ready()
		require.True(t, ready.Ready, "without the database a node still answers and accepts events: %v", ready.Reasons)
		require.True(t, leaseNoted(m), "%v", ready.Notes)
	}
	require.NoError(t, c.Postgres.Restart(t.Context()))
	for _, m := range []*member{n1, n2} {
		require.Eventually(t, func() bool {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			got, err := m.GetCustomer(ctx, r)
			return err == nil && got.GetAsOf().GetStaleMs() == 0 && !leaseNoted(m)
		}, waitTimeout, 100*time.Millisecond)
	}
}

// get reads a page of the node's HTTP API.
func (m *member) get(t *testing.T, path string) string {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+m.HTTP+path, nil)
	require.NoError(t, err)
	resp, err := http.DefaultClient.Do(req)
	require.NoError(t, err)
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	require.NoError(t, err)
	require.Equal(t, http.StatusOK, resp.StatusCode, string(body))
	return string(body)
}

// forwarded is the number of queries that the node has forwarded to other nodes.
func (m *member) forwarded(t *testing.T) (count uint64) {
	families, err := m.registry.Gather()
	require.NoError(t, err)
	for _, f := range families {
		for _, series := range f.GetMetric() {
			for _, l := range series.GetLabel() {
				if f.GetName() == "footfall_query_seconds" && l.GetValue() == "forwarded" {
					count += series.GetHistogram().GetSampleCount()
				}
			}
		}
	}
	return count
}

// everyNodeAnswers calls each method of the API through each node, whatever node owns the shard.
func (c *cluster) everyNodeAnswers(t *testing.T, owners []string, all ...*member) {
	ctx := t.Context()
	for i := range customers {
		id, err := c.publish(ctx, all[i%3], customer(i))
		require.NoError(t, err)
		got, err := all[(i+1)%3].GetCustomer(ctx, &footfallv1.GetCustomerRequest{CustomerId: customer(i), WaitFor: id})
		require.NoError(t, err)
		require.EqualValues(t, 1, got.GetLifetime().GetPageViews())
		require.Equal(t, owners[messages.ShardOf(customer(i), shards)], got.GetOwner())
		require.Zero(t, got.GetAsOf().GetStaleMs())
	}
	for _, m := range all {
		require.Positive(t, m.forwarded(t))
		require.Empty(t, m.node.Ready().Reasons)
		c.verify(t, m)
		h, err := m.GetHistory(ctx, &footfallv1.GetHistoryRequest{CustomerId: customer(1)})
		require.NoError(t, err)
		require.Len(t, h.GetEntries(), 1)
		_, err = m.GetCustomer(ctx, &footfallv1.GetCustomerRequest{CustomerId: "unknown"})
		require.Equal(t, codes.NotFound, status.Code(err))
		list, err := m.GetCluster(ctx, &footfallv1.GetClusterRequest{})
		require.NoError(t, err)
		require.Len(t, list.GetMembers(), 3)
		sum := 0
		for i, member := range list.GetMembers() {
			require.Equal(t, fmt.Sprintf("n%d", i+1), member.GetName())
			require.Equal(t, "active", member.GetState())
			require.Equal(t, "zone of "+member.GetName(), member.GetZone())
			sum += int(member.GetShards())
		}
		require.Equal(t, shards, sum)
	}

	// A node does not forward a call that another node has forwarded.
	remote := 0 // a customer whose shard n1 does not own
	for owners[messages.ShardOf(customer(remote), shards)] == "n1" {
		remote++
	}
	forwarded := metadata.AppendToOutgoingContext(ctx, "footfall-forwarded-by", "test")
	_, err := all[0].GetCustomer(forwarded, &footfallv1.GetCustomerRequest{CustomerId: customer(remote)})
	require.Equal(t, codes.Unavailable, status.Code(err))
	require.Contains(t, err.Error(), "not_owner")

	// A tick through one node ends the day of all shards.
	tick, err := all[1].Tick(ctx, &footfallv1.TickRequest{Date: "2017-01-02"})
	require.NoError(t, err)
	require.True(t, tick.GetAppended())
	_, err = all[2].WaitIdle(ctx, &footfallv1.WaitIdleRequest{})
	require.NoError(t, err)
	list, err := all[0].ListShards(ctx, &footfallv1.ListShardsRequest{})
	require.NoError(t, err)
	for _, s := range list.GetShards() {
		require.Equal(t, "2017-01-02", s.GetLastTick())
	}
	_, err = all[2].SetClock(ctx, &footfallv1.SetClockRequest{Mode: footfallv1.ClockMode_CLOCK_MODE_DRIVEN})
	require.NoError(t, err)
	_, err = all[0].DrainMembers(ctx, &footfallv1.DrainMembersRequest{Members: []string{"n9"}})
	require.Equal(t, codes.NotFound, status.Code(err))
}
