package clustertest_test

import (
	"cmp"
	"context"
	"log/slog"
	"maps"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"

	"footfall/deploy/local"
	"footfall/internal/warehouse/duckdb"
	"footfall/node"
	"footfall/node/config"
)

func TestMain(m *testing.M) {
	local.NodeMain(func(ctx context.Context, configFile string) error {
		n, err := newNode(configFile, slog.New(slog.NewTextHandler(os.Stderr, nil)), prometheus.NewRegistry())
		if err != nil {
			return err
		}
		return n.Run(ctx)
	})
	goleak.VerifyTestMain(stopServers{m})
}

var (
	// servers are shared by all tests, which run sequentially. The first test starts them.
	servers *local.Cluster
	// clusters counts the clusters on these servers.
	clusters int
)

// stopServers stops the shared servers after the tests, before the check for leaked goroutines.
type stopServers struct{ m *testing.M }

func (s stopServers) Run() int {
	code := s.m.Run()
	if servers != nil {
		if err := servers.Stop(context.Background()); err != nil {
			slog.Error("stopping the servers failed", "error", err)
			return 1
		}
	}
	return code
}

// scoresEnv is an environment variable of child processes: what the models of the node answer, a
// number or [byVersion].
const scoresEnv = "FOOTFALL_TEST_SCORES"

// drainDelay is longer than the load balancers of these tests need to notice a node that stops.
const drainDelay = time.Second

// waitTimeout bounds how long tests wait for an expected state, on a busy machine.
const waitTimeout = 2 * time.Minute

// newNode makes a node from its configuration file.
func newNode(configFile string, logger *slog.Logger, reg *prometheus.Registry) (*node.Node, error) {
	c, err := config.Load(config.Sources{File: configFile})
	if err != nil {
		return nil, err
	}
	o := node.Options{Config: c, SQL: duckdb.Engine{}, Version: "v-test", Logger: logger, Registry: reg}
	switch scores := os.Getenv(scoresEnv); scores {
	case "":
	case byVersion:
		o.Runner = versionRunner{}
	default:
		score, err := strconv.ParseFloat(scores, 32)
		if err != nil {
			return nil, err
		}
		o.Runner = constantRunner(score)
	}
	return node.New(o)
}

// member is a node of a cluster. It runs as a child process after Start, or in this process after
// run.
type member struct {
	*local.Node
	// node, registry and stop belong to a node that runs in this process.
	node     *node.Node
	registry *prometheus.Registry
	stop     func() error
}

// member configures a node that joins others.
func (c *cluster) member(t *testing.T, name string, join ...*member) *member {
	t.Helper()
	return c.memberWith(t, local.NodeOptions{Name: name}, join...)
}

// memberWith is member with further options.
func (c *cluster) memberWith(t *testing.T, o local.NodeOptions, join ...*member) *member {
	t.Helper()
	var gossip []string
	for _, m := range join {
		gossip = append(gossip, m.Gossip)
	}
	settings := map[string]string{
		"node.roles":          config.RoleShards,
		"node.zone":           "zone of " + o.Name,
		"cluster.join":        strings.Join(gossip, ","),
		"shards":              strconv.Itoa(shards),
		"clock":               "driven",
		"checkpoint.interval": "1s",
		"drain.timeout":       "20s",
		"drain.delay":         drainDelay.String(),
	}
	maps.Copy(settings, o.Settings)
	o.Settings = c.Settings(settings)
	return &member{Node: local.TestNode(t, o)}
}

// scorer configures a node that holds no shards, and whose models answer what scores says: see
// scoresEnv.
func (c *cluster) scorer(t *testing.T, name, models, scores string, join ...*member) *member {
	t.Helper()
	return c.memberWith(t, local.NodeOptions{
		Name:     name,
		Settings: map[string]string{"node.roles": config.RoleInference, "models.url": "file:" + models, "models.watch": "100ms"},
		Command: func(configFile string) local.Command {
			command := local.ThisBinary(configFile)
			command.Env = append(command.Env, scoresEnv+"="+scores)
			return command
		},
	}, join...)
}

// run runs the node in this process until halt or the end of the test.
func (m *member) run(t *testing.T) *member {
	t.Helper()
	log, err := os.OpenFile(m.Log(), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	require.NoError(t, err)
	m.registry = prometheus.NewRegistry()
	m.node, err = newNode(m.ConfigFile(), slog.New(slog.NewTextHandler(log, nil)), m.registry)
	require.NoError(t, err)
	ctx, cancel := context.WithCancel(context.Background()) //nolint:usetesting // the node outlives the test's context, until its cleanup
	ended := make(chan error, 1)
	go func() { ended <- m.node.Run(ctx) }()
	m.stop = func() error {
		cancel()
		return cmp.Or(<-ended, log.Close())
	}
	t.Cleanup(func() { m.halt(t) })
	return m
}

// start starts the node as a child process.
func (m *member) start(t *testing.T) *member {
	t.Helper()
	require.NoError(t, m.Start(t.Context()))
	return m
}

// halt shuts the node down gracefully. It does nothing to a node that does not run.
func (m *member) halt(t *testing.T) {
	t.Helper()
	if m.stop != nil {
		require.NoError(t, m.stop())
		m.stop = nil
	}
	if m.Running() {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(t.Context()), waitTimeout)
		defer cancel()
		require.NoError(t, m.Stop(ctx))
		require.Zero(t, m.Process().ExitCode())
	}
}
