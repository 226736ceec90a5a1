package main

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"footfall/cmd/footfall/internal/cli"
	"footfall/cmd/footfall/internal/clitest"
	"footfall/deploy/local"
	"footfall/messages/footfallv1"
	"footfall/node/config"
)

// The data of a single node are restored into a cluster on RabbitMQ and PostgreSQL. The cluster is
// then backed up, restored and resharded.
func TestBackupOfCluster(t *testing.T) {
	local.SkipUnlessHeavy(t)
	dir := t.TempDir()
	broker := local.TestBroker(t, local.BrokerOptions{})
	postgres := local.TestPostgres(t, local.PostgresOptions{})
	dataLocation := func(name string, shards int) (file string) {
		logURL, err := broker.VHost(t.Context(), name)
		require.NoError(t, err)
		storeURL, err := postgres.CreateDatabase(t.Context(), name)
		require.NoError(t, err)
		file = filepath.Join(dir, name+".yaml")
		require.NoError(t, os.WriteFile(file, fmt.Appendf(nil, "node: {name: n1, roles: shards}\nshards: %d\nclock: driven\nlog.url: %q\nstore.url: %q\n"+
			"http.listen: 127.0.0.1:0\ngrpc.listen: 127.0.0.1:0\ncluster.listen: 127.0.0.1:0\n", shards, logURL, storeURL), 0o600))
		return file
	}
	must := func(args ...string) string {
		t.Helper()
		r := footfall(t, "", args...)
		require.Equal(t, cli.ExitOK, r.code, r.err)
		return r.out
	}

	// A single node with some events.
	single, first := filepath.Join(dir, "single"), filepath.Join(dir, "first")
	addr, stop := clitest.StartNode(t, single, footfallv1.ClockMode_CLOCK_MODE_DRIVEN)
	var lines []string
	for i := range 200 {
		lines = append(lines, clitest.ViewLine(fmt.Sprintf("e-%d", i), fmt.Sprint(i%40), fmt.Sprintf("2017-01-%02dT10:00:00Z", 1+i/40)))
	}
	t.Setenv("FOOTFALL_CACHE", t.TempDir())
	must("replay", clitest.WriteFile(t, "history.ndjson", strings.Join(lines, "\n")), "--node", addr)
	stop()
	must("backup", first, "--data", single)

	a := dataLocation("a", 4)
	require.Contains(t, must("restore", first, "--config", a), "4 shards, 40 customers in ")
	require.Contains(t, footfall(t, "", "restore", first, "--config", dataLocation("b", 8)).err, "does not match the data: it has shards: 8")

	addr, stop = clusterNode(t, a)
	require.Equal(t, "4 shards, 40 customers, 200 events: equal\n", must("verify", "--node", addr))
	r := footfall(t, clitest.ViewLine("new", "7", "2017-01-06T10:00:00Z"), "publish", "-", "--node", addr)
	require.Equal(t, cli.ExitOK, r.code, r.err)
	require.Eventually(t, func() bool {
		return strings.Contains(footfall(t, "", "customer", "7", "--node", addr, "-o", "json").out, `"last_event_time": "2017-01-06`)
	}, time.Minute, 10*time.Millisecond)
	stop()

	second := filepath.Join(dir, "second")
	require.Contains(t, must("backup", second, "--config", a), "4 shards, 40 customers in ")
	must("backup", filepath.Join(dir, "third"), "--config", a, "--no-log")
	require.Contains(t, must("restore", second, "--config", dataLocation("c", 4)), "4 shards, 40 customers in ")
	require.Contains(t, footfall(t, "", "restore", second, "--config", a).err, "the target already has data")

	d := dataLocation("d", 8)
	require.Contains(t, must("cluster", "reshard", "--config", a, "--into-config", d), "8 shards, 40 customers in ")
	addr, _ = clusterNode(t, d)
	require.Equal(t, "8 shards, 40 customers, 201 events: equal\n", must("verify", "--node", addr))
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
