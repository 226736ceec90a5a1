package clitest

import (
	"context"
	"log/slog"
	"path/filepath"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"footfall/client"
	"footfall/messages/footfallv1"
	"footfall/node"
	"footfall/node/config"
)

// RunNode runs a node in this process until stop is called or the test ends.
func RunNode(t *testing.T, c *config.Config) (n *node.Node, stop func()) {
	t.Helper()
	n, err := node.New(node.Options{
		Config: c, Version: "test", Logger: slog.New(slog.DiscardHandler), Registry: prometheus.NewRegistry(),
	})
	require.NoError(t, err)
	ctx, cancel := context.WithCancel(context.Background()) //nolint:usetesting // the node outlives the test's context, until its cleanup
	ended := make(chan error, 1)
	go func() { ended <- n.Run(ctx) }()
	stopped := false
	stop = func() {
		if cancel(); !stopped {
			stopped = true
			require.NoError(t, <-ended)
		}
	}
	t.Cleanup(stop)
	return n, stop
}

// StartNode starts a node without models in this process. It returns the gRPC address and a
// function that stops the node.
func StartNode(t *testing.T, dir string, clock footfallv1.ClockMode, shards ...int) (addr string, stop func()) {
	t.Helper()
	c := NodeConfig(dir, clock)
	if len(shards) > 0 {
		c.Shards = shards[0]
	}
	return StartNodeWith(t, c)
}

// NodeConfig is the configuration of a node without models.
func NodeConfig(dir string, clock footfallv1.ClockMode) *config.Config {
	c := config.Default()
	c.Name, c.Roles = "test", config.Roles{config.RoleShards}
	c.HTTPListen, c.GRPCListen = "127.0.0.1:0", "127.0.0.1:0"
	c.LogDir, c.StoreDir = filepath.Join(dir, "log"), filepath.Join(dir, "store")
	c.ModelsDir = filepath.Join(dir, "models")
	c.Shards, c.Clock = 4, clock
	return c
}

// StartNodeWith starts a node in this process and waits until it has its shards.
func StartNodeWith(t *testing.T, c *config.Config) (addr string, stop func()) {
	t.Helper()
	n, stop := RunNode(t, c)

	node, err := client.Dial(n.GRPCAddr(), client.Options{})
	require.NoError(t, err)
	defer node.Conn.Close()
	require.NoError(t, client.Retry(t.Context(), client.DefaultRetryTimeout, func(ctx context.Context) error {
		cluster, err := node.GetCluster(ctx, &footfallv1.GetClusterRequest{})
		if err == nil && (len(cluster.GetMembers()) == 0 || cluster.GetMembers()[0].GetState() != "active") {
			return status.Error(codes.Unavailable, "the node is starting")
		}
		return err
	}))
	return n.GRPCAddr(), stop
}
