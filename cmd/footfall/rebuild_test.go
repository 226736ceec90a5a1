package main

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
	"github.com/stretchr/testify/require"

	"footfall/cmd/footfall/internal/cli"
	"footfall/cmd/footfall/internal/clitest"
	"footfall/cmd/footfall/internal/ingest"
	"footfall/cmd/footfall/internal/offline"
	"footfall/deploy/local"
	"footfall/messages"
	"footfall/messages/footfallv1"
	"footfall/node/config"
)

// succeed runs a command that must succeed, and returns its output.
func succeed(t *testing.T, args ...string) string {
	t.Helper()
	r := footfall(t, "", args...)
	require.Equal(t, cli.ExitOK, r.code, "%v: %s", args, r.err)
	return r.out
}

// viewsOf returns a file with nine days of views by 23 customers.
func viewsOf(t *testing.T) string {
	var lines []string
	for day := 1; day <= 9; day++ {
		for i := range 30 {
			lines = append(lines, clitest.ViewLine(fmt.Sprintf("e-%d-%d", day, i), fmt.Sprint(i%23), fmt.Sprintf("2017-01-%02dT10:%02d:00Z", day, i)))
		}
	}
	t.Setenv("FOOTFALL_CACHE", t.TempDir())
	return clitest.WriteFile(t, "history.ndjson", strings.Join(lines, "\n"))
}

// A rebuilt node continues where the old one stopped, in any number of shards, and so does a copy of
// the checkpoints.
func TestRebuild(t *testing.T) {
	dir, views := t.TempDir(), viewsOf(t)
	old := filepath.Join(dir, "old")
	addr, stop := clitest.StartNode(t, old, footfallv1.ClockMode_CLOCK_MODE_DRIVEN)
	replay := func(addr string) (have ingest.ReplayResult) {
		require.NoError(t, json.Unmarshal([]byte(succeed(t, "replay", views, "--node", addr, "-o", "json")), &have))
		return have
	}
	require.EqualValues(t, 270, replay(addr).Accepted)
	customer := func(addr, id string, flags ...string) (have map[string]any) {
		require.NoError(t, json.Unmarshal([]byte(succeed(t, append(flags, "customer", id, "--node", addr, "-o", "json")...)), &have))
		// The shard and the offset may differ on another node.
		delete(have, "shard")
		delete(have["as_of"].(map[string]any), "offset")
		return have
	}
	for _, body := range []string{"sku,name\n1,Tea\n2,Mug\n", "sku,brand\n2,Acme\n"} {
		succeed(t, "import", clitest.WriteFile(t, "products.csv", body), "--yes", "--node", addr)
	}
	products := succeed(t, "products", "--node", addr)
	require.Regexp(t, `2 +Mug +Acme`, products)
	before := map[string]map[string]any{}
	for i := range 23 {
		before[fmt.Sprint(i)] = customer(addr, fmt.Sprint(i))
	}
	history := strings.Count(succeed(t, "customer", "7", "--history", "--node", addr), "\n")

	require.Contains(t, footfall(t, "", "rebuild", "--from", old, "--data", filepath.Join(dir, "x")).err, "stop its nodes")
	require.NoDirExists(t, filepath.Join(dir, "x"))
	stop()

	continues := func(data string, shards int, withHistory bool) {
		t.Helper()
		require.Equal(t, fmt.Sprintf("%d shards, 23 customers, 270 events: equal\n", shards), succeed(t, "verify", "--data", data))
		addr, stop := clitest.StartNode(t, data, footfallv1.ClockMode_CLOCK_MODE_DRIVEN, shards)
		defer stop()
		for id, want := range before {
			require.Equal(t, want, customer(addr, id))
		}
		require.Equal(t, products, succeed(t, "products", "--node", addr))
		if withHistory {
			require.Equal(t, history, strings.Count(succeed(t, "customer", "7", "--history", "--node", addr), "\n"))
		}
		// The node knows the old events, and accepts new ones.
		require.EqualValues(t, 270, replay(addr).Repeated)
		r := footfall(t, clitest.ViewLine("new", "7", "2017-01-10T10:00:00Z"), "publish", "-", "--node", addr)
		require.Equal(t, cli.ExitOK, r.code, r.err)
		require.Eventually(t, func() bool {
			return strings.Contains(succeed(t, "customer", "7", "--node", addr, "-o", "json"), `"last_event_time": "2017-01-10`)
		}, time.Minute, 10*time.Millisecond)
	}
	six, copied, again := filepath.Join(dir, "six"), filepath.Join(dir, "copied"), filepath.Join(dir, "again")
	require.Regexp(t, `^Rebuilt 23 customers in 6 shards in .*\nNothing is lost\.\nStart the node with .* shards: 6\.\n$`, succeed(t, "rebuild", "--from", old, "--data", six, "--shards", "6"))
	continues(six, 6, true)
	require.Contains(t, succeed(t, "verify", "--data", old), "4 shards, 23 customers, 270 events", "the old data are unchanged")

	var result offline.RebuildResult
	require.NoError(t, json.Unmarshal([]byte(succeed(t, "rebuild", "--from", six, "--data", again, "--shards", "1", "-o", "json")), &result))
	require.Nil(t, result.Lost)
	require.Equal(t, "1 shard, 23 customers, 271 events: equal\n", succeed(t, "verify", "--data", again))

	require.Contains(t, succeed(t, "rebuild", "--old-store", old, "--data", copied), "Lost: events that were accepted from ")
	continues(copied, 4, false)

	for args, want := range map[string]string{
		"--from " + dir + "/none --data " + dir + "/x":                 "no manifests; check --from, or leave out --from and give --old-store",
		"--from " + copied + " --data " + dir + "/x":                   "lacks a part of the history",
		"--from " + old + " --data " + old:                             "the target is the source",
		"--from " + old + " --data " + again + " --shards 1":           "the target has data from another source",
		"--old-store " + old + "/store --data " + six + "x --shards 8": "only a rebuild from a warehouse can make 8",
		"--from " + old + " --data " + six:                             "the target has data with shards 6, not 4",
		"--from " + views + " --data " + dir + "/x":                    "for a backup, use 'footfall restore'",
		"--from " + old + " --data " + dir + "/x --old-store " + dir:   "has no log or store",
		"--from " + old + " --data " + dir + "/x --old-store " + six:   "the old store is not the one of this warehouse",
	} {
		r := footfall(t, "", strings.Fields("rebuild "+args)...)
		require.Equal(t, cli.ExitFailed, r.code, args)
		require.Contains(t, r.err, want, args)
	}
}

// A single node becomes a cluster on RabbitMQ and PostgreSQL, which then gets other shards. Events
// that no node has read yet come along, from the streams and from the unsharded queue.
func TestRebuildOfCluster(t *testing.T) {
	local.SkipUnlessHeavy(t)
	dir := t.TempDir()
	broker := local.TestBroker(t, local.BrokerOptions{})
	postgres := local.TestPostgres(t, local.PostgresOptions{})
	type cluster struct{ file, log, store, warehouse string }
	newCluster := func(name string, shards int) (c cluster) {
		var err error
		c.file, c.warehouse = filepath.Join(dir, name+".yaml"), filepath.Join(dir, name)
		c.log, err = broker.VHost(t.Context(), name)
		require.NoError(t, err)
		c.store, err = postgres.CreateDatabase(t.Context(), name)
		require.NoError(t, err)
		require.NoError(t, os.WriteFile(c.file, fmt.Appendf(nil, "node: {name: n1, roles: shards}\nshards: %d\nlog.url: %q\nstore.url: %q\nwarehouse.url: %q\n"+
			"log.retention.age: %[1]dd\nhttp.listen: 127.0.0.1:0\ngrpc.listen: 127.0.0.1:0\ncluster.listen: 127.0.0.1:0\n", shards, c.log, c.store, "file:"+c.warehouse), 0o600))
		return c
	}
	single := filepath.Join(dir, "single")
	addr, stop := clitest.StartNode(t, single, footfallv1.ClockMode_CLOCK_MODE_DRIVEN)
	succeed(t, "replay", viewsOf(t), "--node", addr)
	stop()

	a := newCluster("a", 2)
	require.Contains(t, footfall(t, "", "rebuild", "--from", single, "--config", a.file, "--shards", "3").err, "set shards: 3 there")
	require.Contains(t, succeed(t, "rebuild", "--from", single, "--config", a.file), "Rebuilt 23 customers in 2 shards")
	addr, stop = clusterNode(t, a.file)
	require.Equal(t, "2 shards, 23 customers, 270 events: equal\n", succeed(t, "verify", "--node", addr))
	stop()

	conn, err := amqp.Dial(a.log)
	require.NoError(t, err)
	defer conn.Close()
	ch, err := conn.Channel()
	require.NoError(t, err)
	require.NoError(t, ch.Confirm(false))
	for _, m := range [][2]string{
		{fmt.Sprint(messages.ShardOf("sharded", 2)), clitest.ViewLine("v", "sharded", "2017-01-09T10:00:00Z")},
		{"", clitest.ViewLine("v", "unsharded", "2017-01-09T10:00:00Z")},
		{"0", `{"event_id": "invalid"}`},
	} {
		confirm, err := ch.PublishWithDeferredConfirm("footfall.events", m[0], true, false, amqp.Publishing{ContentType: messages.ContentJSON, Body: []byte(m[1])})
		require.NoError(t, err)
		require.True(t, confirm.Wait())
	}

	b := newCluster("b", 3)
	require.Contains(t, succeed(t, "rebuild", "--from", a.warehouse, "--old-log", a.log, "--old-store", a.store, "--config", b.file), "Nothing is lost.")
	addr, stop = clusterNode(t, b.file)
	require.Eventually(t, func() bool {
		return footfall(t, "", "verify", "--node", addr).out == "3 shards, 25 customers, 272 events: equal\n"
	}, time.Minute, 100*time.Millisecond)
	require.Contains(t, succeed(t, "deadletters", "list", "--node", addr), "invalid")
	stop()
	queue, err := ch.QueueDeclarePassive("footfall.unsharded", true, false, false, false, nil)
	require.NoError(t, err)
	require.Positive(t, queue.Messages, "the old queue keeps its messages")

	out := succeed(t, "rebuild", "--from", a.warehouse, "--config", newCluster("c", 1).file)
	require.Contains(t, out, "Rebuilt 23 customers")
	require.Contains(t, out, "in 2 of the 2 old shards")
}

// clusterNode starts a node from a configuration file and waits until it is ready.
func clusterNode(t *testing.T, file string) (addr string, stop func()) {
	t.Helper()
	cfg, err := config.Load(config.Sources{File: file})
	require.NoError(t, err)
	n, stop := clitest.RunNode(t, cfg)
	require.Eventually(t, func() bool { return n.Ready().Ready }, time.Minute, 10*time.Millisecond, "%v", n.Ready())
	return n.GRPCAddr(), stop
}
