package local_test

import (
	"context"
	"errors"
	"net"
	"os"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.yaml.in/yaml/v3"
	"google.golang.org/grpc"
	"google.golang.org/grpc/health"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"

	"footfall/deploy/local"
)

// serveHealth runs a minimal node, which only reports that it is ready. With the setting test.fail
// it fails at once.
func serveHealth(ctx context.Context, configFile string) error {
	text, err := os.ReadFile(configFile)
	if err != nil {
		return err
	}
	settings := map[string]string{}
	if err := yaml.Unmarshal(text, &settings); err != nil {
		return err
	}
	if settings["test.fail"] != "" {
		return errors.New(settings["test.fail"])
	}
	l, err := (&net.ListenConfig{}).Listen(ctx, "tcp", settings["grpc.listen"])
	if err != nil {
		return err
	}
	s := grpc.NewServer()
	healthpb.RegisterHealthServer(s, health.NewServer())
	defer context.AfterFunc(ctx, s.Stop)()
	return s.Serve(l)
}

func check(t *testing.T, n *local.Node) error {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
	defer cancel()
	_, err := healthpb.NewHealthClient(n.Conn).Check(ctx, &healthpb.HealthCheckRequest{})
	return err
}

func TestNodeIsKilledFrozenAndRestarted(t *testing.T) {
	t.Parallel()
	var pids []int
	n := local.TestNode(t, local.NodeOptions{Name: "n1", Started: func(pid int) { pids = append(pids, pid) }})
	require.NoError(t, n.Start(t.Context()))
	require.NoError(t, n.AwaitReady(t.Context()))
	require.ErrorContains(t, n.Start(t.Context()), "n1 runs already")

	require.NoError(t, n.Freeze(t.Context()))
	require.True(t, n.Frozen())
	require.Error(t, check(t, n))
	require.NoError(t, n.Thaw())
	require.NoError(t, n.AwaitReady(t.Context()))

	require.NoError(t, n.Kill())
	require.False(t, n.Running())
	require.NoError(t, n.Crashed(), "the test killed the node")
	require.NoError(t, n.Start(t.Context()))
	require.NoError(t, n.AwaitReady(t.Context()), "a call right after the start must not fail")
	require.NoError(t, n.Stop(t.Context()))
	require.Zero(t, n.Process().ExitCode())
	require.Len(t, pids, 2)

	require.NoError(t, n.Start(t.Context()))
	require.NoError(t, syscall.Kill(pids[2], syscall.SIGKILL))
	<-n.Process().Done()
	require.True(t, n.Running(), "no method has stopped the node")
	require.ErrorContains(t, n.Crashed(), "n1 has ended (signal: killed)")
}

func TestNodeThatFailsCanBeStartedAgain(t *testing.T) {
	t.Parallel()
	n := local.TestNode(t, local.NodeOptions{Name: "n1", Settings: map[string]string{"test.fail": "no broker"}})
	err := n.Start(t.Context())
	require.ErrorContains(t, err, "n1 has ended (exit status 1)")
	require.ErrorContains(t, err, "the node failed: no broker")
	require.False(t, n.Running())
	delete(n.Settings, "test.fail")
	require.NoError(t, n.Start(t.Context()))
}

func TestNodesJoinEachOther(t *testing.T) {
	var nodes []*local.Node
	for _, name := range []string{"n1", "n2", "n3"} {
		nodes = append(nodes, local.TestNode(t, local.NodeOptions{Name: name}))
	}
	require.NoError(t, local.JoinNodes(nodes...))
	require.Equal(t, nodes[0].Gossip+","+nodes[2].Gossip, nodes[1].Settings["cluster.join"])
}
