package node

import (
	"context"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"testing"

	"github.com/prometheus/client_golang/prometheus"

	"footfall/deploy/local"
	"footfall/node/config"
)

// runProcess runs a node. TestMain calls it in the processes of testProcess.
func runProcess(ctx context.Context, configFile string) error {
	c, err := config.Load(config.Sources{File: configFile})
	if err != nil {
		return err
	}
	n, err := New(Options{Config: c, Version: "v-test", Registry: prometheus.NewRegistry(), Logger: slog.New(slog.NewTextHandler(os.Stderr, nil))})
	if err != nil {
		return err
	}
	return n.Run(ctx)
}

// testProcess configures a node that runs as a child process, so that the test can kill it. Its
// settings come from testConfig, but with so little memory that it evicts customers. changes
// override them.
func testProcess(t *testing.T, dir string, changes map[string]string) *local.Node {
	t.Helper()
	settings := map[string]string{
		"node.roles": config.RoleShards, "shards": "4", "clock": "driven",
		"log.url": "pebble:" + filepath.Join(dir, "log"), "store.url": "pebble:" + filepath.Join(dir, "store"),
		"models.url": "file:" + filepath.Join(dir, "models"), "models.cache": filepath.Join(dir, "cache"),
		"checkpoint.interval": "50ms", "drain.timeout": "20s", "debug.customer_memory": "64KiB",
	}
	maps.Copy(settings, changes)
	return local.TestNode(t, local.NodeOptions{Name: "test", Settings: settings})
}
