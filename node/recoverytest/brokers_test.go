package recoverytest_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/types/known/timestamppb"

	"footfall/deploy/local"
	"footfall/messages/footfallv1"
)

const (
	brokerPassword = "s3cret"
	brokerShards   = 4
	// brokerBuyers is the number of customers. Each request has an order of each.
	brokerBuyers = 24
)

// brokerCluster is three brokers and three nodes. n1 and n2 list all brokers, beginning with the
// first and the second. n3 knows only the second.
type brokerCluster struct {
	brokers local.Brokers
	nodes   []*local.Node
	program string // footfall
	// confirmed counts the confirmed requests to each node.
	confirmed [3]atomic.Int64
}

// TestThreeBrokers kills and freezes brokers while every node gets orders.
func TestThreeBrokers(t *testing.T) {
	local.SkipUnlessHeavy(t)
	c := growBrokers(t)
	ctx, n1, n3 := t.Context(), c.nodes[0], c.nodes[2]
	owners := c.awaitOwners(t, 3)
	stop := c.startOrders(t)

	// The first broker has declared all streams, and leads them.
	epochs := c.epochs(t)
	c.timeRecovery(t, "kill -9 of the leader of all streams", c.brokers[0].Kill, 0, 1, 2)
	require.Equal(t, epochs, c.epochs(t), "a fail-over moves no shard")
	c.awaitStatus(t, "a broker of log.url is not available: rabbitmq at "+c.brokers[0].Address())
	c.publishToBrokers(t)
	c.restart(t, c.brokers[0])

	c.timeRecovery(t, "kill -9 of the only broker of n3", c.brokers[1].Kill, 0, 1)
	c.awaitDisconnected(t, n3)
	c.restart(t, c.brokers[1])
	require.Equal(t, owners, c.awaitOwners(t, 3), "n3 gets its shards back")

	// n1 and n2 have moved on to the third broker.
	hung := c.brokers[2].Process()
	c.timeRecovery(t, "a broker that hangs", func() error { return hung.Freeze(ctx) }, 0, 1, 2)
	require.NoError(t, hung.Thaw())
	c.awaitOwners(t, 3)

	epochs = c.epochs(t)
	for _, b := range c.brokers {
		require.NoError(t, b.Process().Freeze(ctx))
	}
	c.awaitStatus(t, "n1 accepts no events", "n2 accepts no events", "n3 accepts no events")
	out, err := c.footfall(ctx, "", "verify")
	require.Error(t, err, out)
	require.Contains(t, out, "no connection to the broker")
	require.Equal(t, epochs, c.epochs(t), "an outage for all moves no shard")
	list, err := n1.ListShards(ctx, &footfallv1.ListShardsRequest{})
	require.NoError(t, err)
	for _, s := range list.GetShards() {
		require.Equal(t, "active", s.GetState())
		require.EqualValues(t, -1, s.GetLag())
	}
	for _, n := range c.nodes {
		code, _ := nodePage(t, n, "/readyz")
		require.Equal(t, http.StatusOK, code)
		_, metrics := nodePage(t, n, "/metrics")
		require.NotContains(t, metrics, "footfall_shard_lag_messages{")
	}
	// Nobody can take over the shards of a node that dies now.
	require.NoError(t, n3.Kill())
	out, err = c.footfall(ctx, "", "verify", "--shard", fmt.Sprint(slices.Index(owners, n3.Name)))
	require.Error(t, err, out)
	require.Contains(t, out, "no connection to the broker")
	c.timeRecovery(t, "the end of an outage of all brokers", func() (err error) {
		for _, b := range c.brokers {
			err = errors.Join(err, b.Process().Thaw())
		}
		return err
	}, 0, 1)
	require.NoError(t, n3.Start(ctx))

	orders := stop() + 1 // of publishToBrokers
	c.awaitOwners(t, 3)
	eventually(t, "every order counts once", func(ctx context.Context) error {
		for i := range brokerBuyers {
			got, err := n1.GetCustomer(ctx, &footfallv1.GetCustomerRequest{CustomerId: fmt.Sprint("c", i)})
			if err != nil {
				return err
			}
			if n := int64(got.GetLifetime().GetPurchases()); n != orders {
				return fmt.Errorf("c%d has %d orders, not %d", i, n, orders)
			}
		}
		return nil
	})
	t.Logf("%d orders count once", orders*brokerBuyers)
	out, err = c.footfall(ctx, "", "verify")
	require.NoError(t, err, out)
	for _, n := range c.nodes {
		log, err := os.ReadFile(n.Log())
		require.NoError(t, err)
		require.NotContains(t, string(log), brokerPassword)
	}
}

// growBrokers creates the log on one broker, lets two more join, and adds their replicas with the
// commands that the nodes report. The nodes reach their database through PgBouncer.
func growBrokers(t *testing.T) *brokerCluster {
	t.Helper()
	ctx := t.Context()
	ports, err := local.ReservePorts(3)
	require.NoError(t, err)
	t.Cleanup(ports.Release)
	var (
		options [3]local.BrokerOptions
		addrs   [3]string
	)
	for i := range options {
		options[i] = local.BrokerOptions{
			Prefix: local.CurrentRabbitMQ(t), Port: ports.Next(), Config: map[string]string{"net_ticktime": "10"},
			Users: []local.User{{Name: "node", Password: brokerPassword, Configure: `^footfall\.`, Write: `^(footfall\.|amq\.default$)`, Read: `^footfall\.`}},
		}
		addrs[i] = local.Address(options[i].Port)
	}
	c := &brokerCluster{program: local.Binary(t, "footfall"), brokers: local.Brokers{local.TestBroker(t, options[0])}}
	postgres := local.TestPostgres(t, local.PostgresOptions{Prefix: local.CurrentPostgres(t), Unsynced: true})
	store := local.TestPgBouncer(t, postgres, nil).URL("")
	user := "amqp://node:" + brokerPassword + "@"
	for i, url := range []string{
		user + strings.Join(addrs[:], ","),
		user + addrs[1] + "," + user + addrs[2] + "," + user + addrs[0],
		user + addrs[1],
	} {
		c.nodes = append(c.nodes, local.TestNode(t, local.NodeOptions{Name: fmt.Sprint("n", i+1), Command: local.BuiltNode(t), Settings: map[string]string{
			"log.url": url, "store.url": store, "shards": fmt.Sprint(brokerShards), "node.roles": "shards",
		}}))
	}
	require.NoError(t, local.JoinNodes(c.nodes...))
	require.NoError(t, c.nodes[0].Start(ctx))
	c.awaitOwners(t, 1)

	for _, o := range options[1:] {
		c.brokers = append(c.brokers, local.TestJoin(t, c.brokers[0], o))
	}
	for _, n := range c.nodes[1:] {
		require.NoError(t, n.Start(ctx))
	}
	c.awaitDisconnected(t, c.nodes[2]) // n2 finds the broker that has the streams

	const missing = brokerShards + 3 // and the quorum queues
	for _, b := range c.brokers[1:] {
		problem := "too few replicas: the broker at " + b.Address()
		eventually(t, "n1 reports the replicas", func(context.Context) error {
			_, metrics := nodePage(t, c.nodes[0], "/metrics")
			return checkText(metrics, fmt.Sprintf(`footfall_rabbitmq_missing_replicas{broker=%q,cluster="footfall"} %d`, b.Address(), missing))
		})
		_, ready := nodePage(t, c.nodes[0], "/readyz")
		require.Contains(t, ready, problem)
		log, err := os.ReadFile(c.nodes[0].Log())
		require.NoError(t, err)
		require.Contains(t, string(log), problem)

		_, command, _ := strings.Cut(c.awaitStatus(t, problem), problem)
		_, command, _ = strings.Cut(command, "run: ")
		command, _, _ = strings.Cut(command, "\n")
		out, err := b.Shell(ctx, command)
		require.NoError(t, err)
		t.Logf("$ %s\n%s", command, out)
	}
	c.awaitOwners(t, 3)
	c.awaitNoOutage(t)
	return c
}

// awaitOwners waits until so many nodes share the shards, and returns the owner of each.
func (c *brokerCluster) awaitOwners(t *testing.T, members int) (owners []string) {
	t.Helper()
	eventually(t, "the nodes share the shards", func(ctx context.Context) (err error) {
		owners, err = local.Owners(ctx, c.nodes[0].Client, members)
		return err
	})
	return owners
}

// awaitDisconnected waits until a node is not ready because of the log, and the others serve all
// shards.
func (c *brokerCluster) awaitDisconnected(t *testing.T, n *local.Node) {
	t.Helper()
	eventually(t, n.Name+" has no shards", func(ctx context.Context) error {
		owners, err := local.Owners(ctx, c.nodes[0].Client, 2)
		if slices.Contains(owners, n.Name) {
			return fmt.Errorf("the owners are %v", owners)
		}
		return err
	})
	eventually(t, n.Name+" is not ready", func(context.Context) error {
		code, ready := nodePage(t, n, "/readyz")
		return checkText(fmt.Sprint(code, " ", ready), "503 ", "cannot reach the log, while other members can")
	})
	c.awaitStatus(t, "disconnected")
}

// awaitStatus waits until 'footfall cluster' prints some texts, and returns its output.
func (c *brokerCluster) awaitStatus(t *testing.T, texts ...string) (out string) {
	t.Helper()
	eventually(t, "footfall cluster reports it", func(ctx context.Context) (err error) {
		out, err = c.footfall(ctx, "", "cluster")
		return errors.Join(err, checkText(out, texts...))
	})
	require.NotContains(t, out, brokerPassword)
	return out
}

func (c *brokerCluster) awaitNoOutage(t *testing.T) {
	t.Helper()
	eventually(t, "nothing is reported", func(ctx context.Context) error {
		got, err := c.nodes[0].GetCluster(ctx, &footfallv1.GetClusterRequest{})
		if len(got.GetOutages()) > 0 {
			return fmt.Errorf("%v", got.GetOutages())
		}
		return err
	})
}

// restart starts a killed broker, and waits until its replicas have had orders.
func (c *brokerCluster) restart(t *testing.T, b *local.Broker) {
	t.Helper()
	require.NoError(t, b.Restart(t.Context()))
	c.awaitNoOutage(t)
	c.timeRecovery(t, "a restart", func() error { return nil }, 0, 1, 2)
}

func (c *brokerCluster) epochs(t *testing.T) (epochs []uint64) {
	t.Helper()
	list, err := c.nodes[0].ListShards(t.Context(), &footfallv1.ListShardsRequest{})
	require.NoError(t, err)
	for _, s := range list.GetShards() {
		epochs = append(epochs, s.GetEpoch())
	}
	return epochs
}

// timeRecovery causes a fault, and logs when the given nodes have accepted orders for all shards.
func (c *brokerCluster) timeRecovery(t *testing.T, what string, fault func() error, nodes ...int) {
	t.Helper()
	require.NoError(t, fault())
	began := time.Now()
	var before [3]int64
	for i := range before {
		before[i] = c.confirmed[i].Load()
	}
	require.Eventually(t, func() bool { // the first request may have been confirmed before the fault
		return !slices.ContainsFunc(nodes, func(i int) bool { return c.confirmed[i].Load() < before[i]+2 })
	}, waitTimeout, 20*time.Millisecond, what)
	t.Logf("%s: %d nodes accept events after %.1f s", what, len(nodes), time.Since(began).Seconds())
}

// startOrders sends requests to each node, and repeats each until it is confirmed. stop returns the
// number of requests.
func (c *brokerCluster) startOrders(t *testing.T) (stop func() int64) {
	t.Helper()
	var (
		senders  sync.WaitGroup
		stopping atomic.Bool
	)
	for i, n := range c.nodes {
		senders.Go(func() {
			var batch *footfallv1.EventBatch
			for t.Context().Err() == nil && (batch != nil || !stopping.Load()) {
				if batch == nil {
					batch = brokerOrders(fmt.Sprint(n.Name, "-", c.confirmed[i].Load()))
				}
				if got, err := n.Publish(t.Context(), batch); err == nil && got.GetAccepted() == brokerBuyers {
					c.confirmed[i].Add(1)
					batch = nil
				}
				<-time.After(250 * time.Millisecond)
			}
		})
	}
	t.Cleanup(senders.Wait)
	return func() int64 {
		stopping.Store(true)
		senders.Wait()
		return c.confirmed[0].Load() + c.confirmed[1].Load() + c.confirmed[2].Load()
	}
}

// brokerOrders returns an order of each customer. Requests have different days, since an ID
// with very many orders on one day counts as shared.
func brokerOrders(id string) *footfallv1.EventBatch {
	batch := &footfallv1.EventBatch{}
	at := timestamppb.New(time.Now().AddDate(0, 0, -int(brokerRequests.Add(1)%700)-1))
	for i := range brokerBuyers {
		id := fmt.Sprint(id, "-", i)
		batch.Events = append(batch.Events, &footfallv1.Event{
			EventId: id, CustomerId: fmt.Sprint("c", i), Time: at,
			Kind: &footfallv1.Event_Purchase{Purchase: &footfallv1.Purchase{BasketId: id, Lines: []*footfallv1.Line{{Amount: "1.00"}}}},
		})
	}
	return batch
}

var brokerRequests atomic.Int64

// publishToBrokers publishes an order of each customer with n1's list of brokers. They pass through
// the bridge.
func (c *brokerCluster) publishToBrokers(t *testing.T) {
	t.Helper()
	var lines strings.Builder
	for i := range brokerBuyers {
		fmt.Fprintf(&lines, `{"event_id":"direct-%[1]d","customer_id":"c%[1]d","time":%[2]q,"purchase":{"lines":[{"amount":"1.00"}]}}`+"\n", i, time.Now().Format(time.RFC3339))
	}
	out, err := c.footfall(t.Context(), lines.String(), "publish", "-", "--broker", c.nodes[0].Settings["log.url"])
	require.NoError(t, err, out)
}

// footfall runs the built command against n1.
func (c *brokerCluster) footfall(ctx context.Context, stdin string, args ...string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, waitTimeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, c.program, args...)
	cmd.Stdin, cmd.Env = strings.NewReader(stdin), append(os.Environ(), "FOOTFALL_NODE="+c.nodes[0].GRPC)
	out, err := cmd.CombinedOutput()
	return string(out), err
}

// nodePage returns the status and the body of a node's HTTP response.
func nodePage(t *testing.T, n *local.Node, path string) (int, string) {
	t.Helper()
	request, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+n.HTTP+path, nil)
	require.NoError(t, err)
	response, err := http.DefaultClient.Do(request)
	require.NoError(t, err)
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	require.NoError(t, err)
	return response.StatusCode, string(body)
}

// checkText returns an error unless a text contains all parts.
func checkText(text string, parts ...string) error {
	for _, part := range parts {
		if !strings.Contains(text, part) {
			return fmt.Errorf("%q is not in: %.2000s", part, text)
		}
	}
	return nil
}
