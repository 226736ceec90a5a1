package clustertest_test

import (
	"context"
	"fmt"
	"maps"
	"testing"

	"github.com/jackc/pgx/v5"
	amqp "github.com/rabbitmq/amqp091-go"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	_ "google.golang.org/grpc/health" // lets balancedClient watch whether nodes are ready
	"google.golang.org/grpc/resolver"
	"google.golang.org/grpc/resolver/manual"
	"google.golang.org/protobuf/encoding/protowire"

	"footfall/client"
	"footfall/deploy/local"
	"footfall/messages"
	"footfall/messages/footfallv1"
)

// balancedClient calls the nodes that are ready, one after the other, like a client behind a load
// balancer. It does not repeat calls.
func balancedClient(t *testing.T, nodes ...*member) *member {
	t.Helper()
	r := manual.NewBuilderWithScheme("cluster")
	var state resolver.State
	for _, n := range nodes {
		state.Endpoints = append(state.Endpoints, resolver.Endpoint{Addresses: []resolver.Address{{Addr: n.GRPC}}})
	}
	r.InitialState(state)
	conn, err := grpc.NewClient("cluster:///", grpc.WithResolvers(r), grpc.WithTransportCredentials(insecure.NewCredentials()), grpc.WithDisableRetry(),
		grpc.WithDefaultServiceConfig(`{"loadBalancingConfig":[{"round_robin":{}}],"healthCheckConfig":{"serviceName":""}}`))
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, conn.Close()) })
	return &member{Node: &local.Node{Name: "load balancer", Client: client.New(conn)}}
}

// epochs returns the epoch of each shard: it grows by one with each new owner.
func epochs(t *testing.T, m *member) map[uint32]uint64 {
	t.Helper()
	list, err := m.ListShards(t.Context(), &footfallv1.ListShardsRequest{}, grpc.WaitForReady(true))
	require.NoError(t, err)
	out := map[uint32]uint64{}
	for _, s := range list.GetShards() {
		out[s.GetShard()] = s.GetEpoch()
	}
	return out
}

// threeNodes starts a cluster of three child processes, and publishes an event of each customer.
func threeNodes(t *testing.T) (c *cluster, nodes []*member, balanced *member) {
	t.Helper()
	c = newCluster(t)
	for _, name := range []string{"n1", "n2", "n3"} {
		nodes = append(nodes, c.member(t, name))
	}
	require.NoError(t, local.JoinNodes(nodes[0].Node, nodes[1].Node, nodes[2].Node))
	for _, n := range nodes {
		n.start(t)
	}
	for _, n := range nodes {
		require.NoError(t, n.AwaitReady(t.Context()))
	}
	balanced = balancedClient(t, nodes...)
	c.publishAll(t, nodes...)
	_, err := nodes[0].WaitIdle(t.Context(), &footfallv1.WaitIdleRequest{})
	require.NoError(t, err)
	return c, nodes, balanced
}

// restart shuts a node down gracefully, starts it again, and returns once it is ready.
func (m *member) restart(t *testing.T) {
	t.Helper()
	m.halt(t)
	m.start(t)
	require.NoError(t, m.AwaitReady(t.Context()))
}

// TestRollingRestart restarts three nodes one after the other under load: no call fails, each shard
// leaves its owner once and comes back once, and every event counts once.
func TestRollingRestart(t *testing.T) {
	local.SkipUnlessHeavy(t)
	c, nodes, balanced := threeNodes(t)
	owners := awaitBalance(t, nodes...)
	before := epochs(t, balanced)
	l := c.load(t, balanced, balanced)
	c.behindBalancer(t, l, nodes...)
	for _, n := range nodes {
		n.restart(t)
		require.Equal(t, owners, awaitBalance(t, nodes...))
	}
	l.end(t, "rolling restart")
	after := epochs(t, balanced)
	for shard := range maps.Keys(before) {
		require.LessOrEqual(t, after[shard]-before[shard], uint64(2), "shard %d", shard)
	}
	c.verify(t, balanced)
}

// TestRollingUpgrade restarts nodes after a newer version has changed the database and written to
// the logs: tables of a newer schema that older nodes may use, and records of types and with fields
// that older nodes do not know. No call fails, and no event is lost.
func TestRollingUpgrade(t *testing.T) {
	local.SkipUnlessHeavy(t)
	c, nodes, balanced := threeNodes(t)
	owners := awaitBalance(t, nodes...)
	db, err := pgx.Connect(t.Context(), c.StoreURL)
	require.NoError(t, err)
	defer func() { require.NoError(t, db.Close(context.WithoutCancel(t.Context()))) }()
	for _, sql := range []string{
		`INSERT INTO footfall_identity (name, value) SELECT 'tables usable from version', version::text FROM footfall_schema
			ON CONFLICT (name) DO UPDATE SET value = excluded.value`,
		`UPDATE footfall_schema SET version = 999`,
		`ALTER TABLE footfall_customers ADD COLUMN newer text NOT NULL DEFAULT 'kept'`,
		`CREATE TABLE footfall_newer (one int PRIMARY KEY)`,
	} {
		_, err := db.Exec(t.Context(), sql)
		require.NoError(t, err)
	}

	conn, err := amqp.Dial(c.LogURL)
	require.NoError(t, err)
	defer func() { require.NoError(t, conn.Close()) }()
	ch, err := conn.Channel()
	require.NoError(t, err)
	require.NoError(t, ch.Confirm(false))
	write := func(shard int, kind string, body []byte) {
		confirm, err := ch.PublishWithDeferredConfirm("", fmt.Sprintf("footfall.events.%d", shard), true, false, amqp.Publishing{
			ContentType: messages.ContentProtobuf, Type: kind, UserId: "footfall", DeliveryMode: amqp.Persistent, Body: body,
		})
		require.NoError(t, err)
		ok, err := confirm.WaitContext(t.Context())
		require.NoError(t, err)
		require.True(t, ok)
	}
	unknown := protowire.AppendString(protowire.AppendTag(nil, 900, protowire.BytesType), "from a newer node")
	l := c.load(t, balanced, balanced)
	c.behindBalancer(t, l, nodes...)
	for i, n := range nodes {
		for shard := range shards {
			control, err := (&footfallv1.Control{Node: "newer"}).MarshalVT()
			require.NoError(t, err)
			write(shard, messages.TypeControl, append(control, unknown...))
			write(shard, "footfall.v9.Event", unknown)
		}
		for j := range customers {
			event, err := view(customer(j), fmt.Sprintf("newer-%d-%d", i, j), monday).MarshalVT()
			require.NoError(t, err)
			write(messages.ShardOf(customer(j), shards), messages.TypeEvent, append(event, unknown...))
			c.mu.Lock()
			c.accepted[customer(j)]++
			c.mu.Unlock()
		}
		n.restart(t)
		require.Equal(t, owners, awaitBalance(t, nodes...))
	}
	l.end(t, "rolling upgrade")
	c.verify(t, balanced)
	list, err := balanced.ListShards(t.Context(), &footfallv1.ListShardsRequest{})
	require.NoError(t, err)
	for _, s := range list.GetShards() {
		require.EqualValues(t, len(nodes), s.GetRejected(), "messages of an unknown type must become dead letters")
	}
}
