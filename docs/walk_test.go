package docs_test

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"footfall/client"
	"footfall/deploy/local"
	"footfall/messages/footfallv1"
	"footfall/node/config"
)

// walk is a cluster, started as by `make cluster`, on which a test runs the commands of a page. Its
// nodes are this binary, without TensorFlow.
type walk struct{ dir string }

func newWalk(t *testing.T, nodes int) *walk {
	t.Helper()
	bin := binDir(t)
	self, err := os.Executable()
	require.NoError(t, err)
	require.NoError(t, os.Symlink(self, filepath.Join(bin, "footfall-node")))
	// As root, PostgreSQL runs as another user, who needs access to the folder.
	top, err := os.MkdirTemp("", "footfall-walk-") //nolint:usetesting // other users cannot read t.TempDir
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, os.RemoveAll(top)) })
	require.NoError(t, os.Chmod(top, 0o711)) //nolint:gosec // see above
	starter := filepath.Join(top, "build", "cluster")
	require.NoError(t, os.Mkdir(filepath.Dir(starter), 0o700))
	require.NoError(t, os.Symlink(local.Binary(t, "cluster"), starter))

	t.Chdir(top)
	t.Setenv("TMPDIR", top) // commands find only this cluster
	t.Setenv("PATH", bin+string(os.PathListSeparator)+os.Getenv("PATH"))
	w := &walk{filepath.Join(top, "cluster")}
	p, err := local.StartProcess(local.Command{
		Title: "the cluster", Path: starter, Dir: local.Checkout(t), Env: os.Environ(), Log: filepath.Join(top, "log"), OrphanSignal: syscall.SIGTERM,
		Args: []string{"run", "--nodes", strconv.Itoa(nodes), "--port", "0", "--roles", "shards", "--dir", w.dir, "--node", filepath.Join(bin, "footfall-node")},
	})
	require.NoError(t, err)
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("the cluster's output ends with:\n%s", local.Tail(filepath.Join(top, "log")))
			logs, _ := filepath.Glob(filepath.Join(w.dir, "n*.log"))
			for _, log := range logs {
				t.Logf("%s ends with:\n%s", filepath.Base(log), local.Tail(log))
			}
		}
		ctx, cancel := context.WithTimeout(context.WithoutCancel(t.Context()), 2*time.Minute)
		defer cancel()
		require.NoError(t, p.Stop(ctx, syscall.SIGTERM))
	})
	ctx, stop := p.Watch(t.Context())
	defer stop(nil)
	require.NoError(t, local.Await(ctx, func(ctx context.Context) error { return exec.CommandContext(ctx, starter, "status").Run() }))
	c := w.config(t, "n1")
	t.Setenv("FOOTFALL_NODE", c.GRPCListen)
	t.Setenv("DATABASE", c.StoreDatabases[0])
	t.Setenv("BROKER", c.LogBroker)
	w.settle(t, nodes)
	return w
}

func (w *walk) config(t *testing.T, node string) *config.Config {
	t.Helper()
	c, err := config.Load(config.Sources{File: filepath.Join(w.dir, node+".yaml")})
	require.NoError(t, err)
	return c
}

// node returns a node with its addresses.
func (w *walk) node(t *testing.T, name string) *local.Node {
	t.Helper()
	c := w.config(t, name)
	return &local.Node{Name: name, HTTP: c.HTTPListen, GRPC: c.GRPCListen}
}

func (w *walk) dial(t *testing.T, name string) *grpc.ClientConn {
	t.Helper()
	conn, err := grpc.NewClient(w.config(t, name).GRPCListen, grpc.WithTransportCredentials(insecure.NewCredentials()))
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, conn.Close()) })
	return conn
}

// load runs `build/cluster load` until the returned function is called, which returns its output.
// No confirmed order may be lost.
func (w *walk) load(t *testing.T) (stop func() string) {
	t.Helper()
	log := filepath.Join(t.TempDir(), "load")
	p, err := local.StartProcess(local.Command{Title: "the load", Path: "build/cluster", Args: []string{"load"}, Env: os.Environ(), Log: log})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, p.Kill()) })
	return func() string {
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
		defer cancel()
		require.NoError(t, p.Stop(ctx, os.Interrupt.(syscall.Signal)))
		out := read(t, log)
		require.Zero(t, p.ExitCode(), out)
		t.Logf("the load has reported:\n%s", out)
		return out
	}
}

// step is a block of commands: a console block, whose output must match, or an sh block with a
// marker. Afterwards so many members must share the shards; 0: any number.
type step struct {
	text    string
	console bool
	members int
}

var marked = regexp.MustCompile("(?s)(?:<!-- walk: members (\\d+) -->\n)?```(sh|console)\n(.*?)```")

// walked returns the steps of a text.
func walked(text string) (steps []step) {
	for _, m := range marked.FindAllStringSubmatch(text, -1) {
		members, _ := strconv.Atoi(m[1]) // 0 without a marker
		if s := (step{m[3], m[2] == "console", members}); s.console || members > 0 {
			steps = append(steps, s)
		}
	}
	return steps
}

// run runs a step and waits until the cluster has settled.
func (w *walk) run(t *testing.T, s step) {
	t.Helper()
	began := time.Now()
	if s.console {
		for _, c := range commands(s.text) {
			w.runCommand(t, c)
		}
	} else {
		out, err := exec.CommandContext(t.Context(), "bash", "-c", "set -e\n"+s.text).CombinedOutput()
		require.NoError(t, err, "%s\n%s", s.text, out)
	}
	if s.members > 0 {
		w.settle(t, s.members)
	}
	t.Logf("%s:\n%s", time.Since(began).Round(time.Millisecond), s.text)
}

// readOnly matches commands that change nothing.
var readOnly = regexp.MustCompile(`(?m)^(build/cluster (status|alerts)|footfall (cluster|cluster shards|health|deadletters list|customer \S+)($| [|>-]))`)

// runCommand runs a command and compares its output. A read-only command is retried until the
// output matches: an alert needs a minute.
func (w *walk) runCommand(t *testing.T, c command) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 4*time.Minute)
	defer cancel()
	want := pattern(c.output)
	try := func(ctx context.Context) error {
		out, err := exec.CommandContext(ctx, "bash", "-c", c.text).CombinedOutput()
		var exit *exec.ExitError
		if err != nil && !errors.As(err, &exit) {
			return err
		}
		if !want.MatchString(squeeze(string(out))) {
			return errors.New("$ " + c.text + "\nprinted\n" + string(out) + "\nnot\n" + c.output)
		}
		return nil
	}
	if readOnly.MatchString(c.text) {
		require.NoError(t, local.Await(ctx, try))
		return
	}
	require.NoError(t, try(ctx))
}

// settle waits until all shards are active and evenly spread over so many members, unchanged in two
// polls.
func (w *walk) settle(t *testing.T, members int) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	_, err := local.AwaitBalance(ctx, client.New(w.dial(t, "n1")), members)
	require.NoError(t, err)
}

// epochs returns the epoch of each shard: it grows by one with each move.
func (w *walk) epochs(t *testing.T) map[uint32]uint64 {
	t.Helper()
	list, err := footfallv1.NewAdminServiceClient(w.dial(t, "n1")).ListShards(t.Context(), &footfallv1.ListShardsRequest{})
	require.NoError(t, err)
	epochs := map[uint32]uint64{}
	for _, s := range list.GetShards() {
		epochs[s.GetShard()] = s.GetEpoch()
	}
	return epochs
}

// outages matches the alerts of an outage that lasts.
var outages = regexp.MustCompile(`firing +Footfall(NodeDown|ClusterDown|StoreAway|BrokerAway|BrokerBlocked)`)

// awaitAlertsResolved waits until the alerts of the last outage have ended.
func (w *walk) awaitAlertsResolved(t *testing.T) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	require.NoError(t, local.Await(ctx, func(ctx context.Context) error {
		out, err := exec.CommandContext(ctx, "build/cluster", "alerts").CombinedOutput()
		if err == nil && outages.Match(out) {
			err = errors.New(string(out))
		}
		return err
	}))
}

// TestGameDay plays all outages of game-day.md under load: no confirmed order is lost.
func TestGameDay(t *testing.T) {
	local.SkipUnlessHeavy(t)
	text := read(t, "operate/game-day.md")
	w := newWalk(t, 3)
	load := w.load(t)
	scenarios := 0
	for scenario := range strings.SplitSeq(text, "\n## ") {
		steps := walked(scenario)
		if len(steps) == 0 {
			continue
		}
		scenarios++
		title, _, _ := strings.Cut(scenario, "\n")
		if !t.Run(title, func(t *testing.T) {
			for _, s := range steps {
				w.run(t, s)
			}
			w.awaitAlertsResolved(t)
		}) {
			break
		}
	}
	require.Equal(t, 10, scenarios)
	require.Contains(t, load(), "nothing is lost")
}
