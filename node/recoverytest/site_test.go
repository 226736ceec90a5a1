package recoverytest_test

import (
	"context"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"footfall/deploy/local"
)

// waitTimeout bounds every wait. It is far longer than anything should take.
const waitTimeout = 4 * time.Minute

// site is where a shop runs: two nodes, and the locations of their log, store and warehouse. A
// rebuild moves the shop to a new site.
type site struct {
	postgres *local.Postgres
	nodes    []*local.Node
	// env is the environment of commands, and dir their working directory.
	env []string
	dir string
}

// newSite prepares nodes with an empty database on a new server, and an empty warehouse. The
// settings must have log.url.
func newSite(t *testing.T, s3 *local.SeaweedFS, name string, settings map[string]string) *site {
	t.Helper()
	s := &site{dir: t.TempDir()}
	s.postgres = local.TestPostgres(t, local.PostgresOptions{Prefix: local.CurrentPostgres(t), Unsynced: true})
	store, err := s.postgres.CreateDatabase(t.Context(), "footfall")
	require.NoError(t, err)
	path := []string{filepath.Dir(local.Binary(t, "footfall")), s.postgres.Bin(), os.Getenv("PATH")}
	s.env = append(append(os.Environ(), s3.Env()...), "PATH="+strings.Join(path, string(os.PathListSeparator)))
	for _, node := range []string{"n1", "n2"} {
		all := map[string]string{
			"store.url": store, "warehouse.url": s3.URL(name),
			"models.cache": filepath.Join(s.dir, node, "models"), "reports.dir": filepath.Join(s.dir, node, "reports"),
		}
		maps.Copy(all, settings)
		s.nodes = append(s.nodes, local.TestNode(t, local.NodeOptions{Name: node, Command: local.BuiltNode(t, s3.Env()...), Settings: all}))
	}
	s.env = append(s.env, "FOOTFALL_NODE="+s.nodes[0].GRPC)
	require.NoError(t, local.JoinNodes(s.nodes...))
	return s
}

func (s *site) setting(key string) string { return s.nodes[0].Settings[key] }

// start starts the nodes, and waits until they share the shards.
func (s *site) start(t *testing.T) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), waitTimeout)
	defer cancel()
	for _, n := range s.nodes {
		require.NoError(t, n.Start(ctx))
	}
	_, err := s.nodes[0].AwaitBalance(ctx, len(s.nodes))
	require.NoError(t, err)
}

func (s *site) killNodes(t *testing.T) {
	t.Helper()
	for _, n := range s.nodes {
		require.NoError(t, n.Crashed())
		require.NoError(t, n.Kill())
	}
}

// stopNodes shuts the nodes down gracefully.
func (s *site) stopNodes(t *testing.T) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), waitTimeout)
	defer cancel()
	for _, n := range s.nodes {
		require.NoError(t, n.Crashed())
		require.NoError(t, n.Stop(ctx))
	}
}

// footfall runs the built command against the first node, and returns its output.
func (s *site) footfall(t *testing.T, args ...string) string {
	t.Helper()
	return s.run(t, nil, local.Binary(t, "footfall"), args...)
}

// runDocs runs the block of commands below a heading of back-up.md, and returns its output.
func (s *site) runDocs(t *testing.T, heading string, env ...string) string {
	t.Helper()
	page, err := os.ReadFile(filepath.Join(local.Checkout(t), "docs", "operate", "back-up.md"))
	require.NoError(t, err)
	_, section, _ := strings.Cut(string(page), "# "+heading+"\n")
	section, _, _ = strings.Cut(section, "\n##")
	block := regexp.MustCompile("(?s)```sh\n(.*?)```").FindStringSubmatch(section)
	require.NotNil(t, block, "back-up.md has no commands below %q", heading)
	out := s.run(t, env, "bash", "-euc", block[1])
	t.Logf("$ %s%s", block[1], out)
	return out
}

func (s *site) run(t *testing.T, env []string, program string, args ...string) string {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), waitTimeout)
	defer cancel()
	defer logSlow(t, fmt.Sprint(args), time.Now())
	out, err := s.try(ctx, env, program, args...)
	require.NoError(t, err)
	return out
}

func (s *site) try(ctx context.Context, env []string, program string, args ...string) (string, error) {
	cmd := exec.CommandContext(ctx, program, args...)
	cmd.Dir, cmd.Env = s.dir, slices.Concat(s.env, env)
	out, err := cmd.CombinedOutput()
	if err != nil {
		return "", fmt.Errorf("%v: %w\n%s", args, err, out)
	}
	return string(out), nil
}

// write creates a file in the commands' working directory, and returns its name.
func (s *site) write(t *testing.T, name, text string) string {
	t.Helper()
	require.NoError(t, os.WriteFile(filepath.Join(s.dir, name), []byte(text), 0o600))
	return name
}

// logSlow shows where the suite spends its time.
func logSlow(t *testing.T, what string, began time.Time) {
	t.Helper()
	if took := time.Since(began); took > 5*time.Second {
		t.Logf("%v for %s", took.Round(time.Second), what)
	}
}

// eventually repeats a check until it passes. The pause keeps it from loading the nodes.
func eventually(t *testing.T, what string, check func(context.Context) error) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), waitTimeout)
	defer cancel()
	defer logSlow(t, what, time.Now())
	for err := check(ctx); err != nil; {
		select {
		case <-ctx.Done():
			t.Fatalf("%s: %v", what, err)
		case <-time.After(time.Second):
			if next := check(ctx); next == nil || ctx.Err() == nil {
				err = next
			}
		}
	}
}
