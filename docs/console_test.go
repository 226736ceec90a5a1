package docs_test

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"

	"footfall/deploy/local"
	"footfall/node"
	"footfall/node/config"
)

// TestConsole runs every console block of a sequence of pages in one folder, and compares the
// output. One node serves them, configured as in guides/run-a-node.md but without models and on
// free ports.
//
// A command begins with "$ ", its continuation with "> ". The lines after it are the expected
// output on both streams. … matches anything, and white space is ignored. The comment <!-- node:
// stop --> stops the node.
func TestConsole(t *testing.T) {
	configuration := blocks(read(t, "guides/run-a-node.md"), "yaml")[0]
	for _, c := range []struct {
		pages       []string
		minCommands int
	}{
		{[]string{
			"guides/run-a-node.md", "guides/publish-events.md", "guides/query-customers.md",
			"guides/end-days.md", "guides/replay-and-verify.md", "guides/export-features.md",
		}, 15},
		{[]string{"reference/events.md"}, 10},
		{[]string{"start/import-orders.md", "guides/import-from-google-analytics.md"}, 6},
		{[]string{"guides/import-again.md"}, 6},
		{[]string{"guides/import-several-tables.md"}, 10},
		{[]string{"start/connect-a-shop.md"}, 2},
	} {
		t.Run(filepath.Base(c.pages[0]), func(t *testing.T) {
			var text strings.Builder
			for _, page := range c.pages {
				text.WriteString(read(t, page))
			}
			bin := binDir(t)
			t.Chdir(t.TempDir())
			n := startNode(t, configuration)
			t.Setenv("FOOTFALL_NODE", n.GRPCAddr())
			t.Setenv("PATH", bin+string(os.PathListSeparator)+os.Getenv("PATH"))
			require.GreaterOrEqual(t, n.runBlocks(t, text.String()), c.minCommands)
		})
	}
}

// runBlocks runs the console blocks of a text, and returns the number of commands.
func (r *running) runBlocks(t *testing.T, text string) (ran int) {
	t.Helper()
	for i, part := range strings.Split(text, "<!-- node: stop -->") {
		if i > 0 {
			r.stop()
		}
		for _, block := range blocks(part, "console") {
			for _, c := range commands(block) {
				run := exec.CommandContext(t.Context(), "bash", "-c", strings.ReplaceAll(c.text, httpDefault, r.HTTPAddr()))
				out, err := run.CombinedOutput()
				var exit *exec.ExitError
				require.True(t, err == nil || errors.As(err, &exit), "%s: %v", c.text, err)
				got := strings.NewReplacer(r.HTTPAddr(), httpDefault, r.GRPCAddr(), grpcDefault).Replace(string(out))
				require.Regexp(t, pattern(c.output), squeeze(got), "$ %s\nprinted\n%s", c.text, got)
				ran++
			}
		}
	}
	return ran
}

const (
	httpDefault = "127.0.0.1:8080"
	grpcDefault = "127.0.0.1:8081"
)

// command is a command of a console block and its expected output.
type command struct{ text, output string }

func commands(block string) []command {
	var all []command
	for line := range strings.Lines(block) {
		if text, ok := strings.CutPrefix(line, "$ "); ok {
			all = append(all, command{text: text})
			continue
		}
		c := &all[len(all)-1]
		if text, ok := strings.CutPrefix(line, "> "); ok && c.output == "" {
			c.text += text
			continue
		}
		c.output += line
	}
	return all
}

var space = regexp.MustCompile(`[\s─]+`)

// squeeze removes white space and the rules of tables, because they depend on the width of the
// values.
func squeeze(s string) string { return space.ReplaceAllString(s, "") }

func pattern(output string) *regexp.Regexp {
	parts := strings.Split(squeeze(output), "…")
	for i, p := range parts {
		parts[i] = regexp.QuoteMeta(p)
	}
	return regexp.MustCompile(`(?s)^` + strings.Join(parts, ".*") + `$`)
}

// binDir returns a folder with links to the command line and to the stand-in for curl.
func binDir(t *testing.T) string {
	t.Helper()
	dir := t.TempDir()
	self, err := os.Executable()
	require.NoError(t, err)
	require.NoError(t, os.Symlink(self, filepath.Join(dir, "curl")))
	require.NoError(t, os.Symlink(local.Binary(t, "footfall"), filepath.Join(dir, "footfall")))
	return dir
}

type running struct {
	*node.Node
	stop func()
}

// startNode starts a node without models in the working directory and waits until it is ready.
func startNode(t *testing.T, yaml string) *running {
	t.Helper()
	r := runNode(t, yaml)
	r.awaitReady(t)
	return r
}

// runNode starts a node like startNode but does not wait.
func runNode(t *testing.T, yaml string) *running {
	t.Helper()
	require.NoError(t, os.WriteFile(config.DefaultFile, []byte(yaml), 0o600))
	c, err := config.Load(config.Sources{})
	require.NoError(t, err)
	c.HTTPListen, c.GRPCListen = "127.0.0.1:0", "127.0.0.1:0"
	c.Roles = config.Roles{config.RoleShards}
	n, err := node.New(node.Options{Config: c, Version: "test", Registry: prometheus.NewRegistry(), Logger: slog.New(slog.DiscardHandler)})
	require.NoError(t, err)
	ctx, cancel := context.WithCancel(context.Background()) //nolint:usetesting // the node is stopped by the cleanup
	ended := make(chan error, 1)
	go func() { ended <- n.Run(ctx) }()
	r := &running{Node: n, stop: func() {
		if cancel != nil {
			cancel()
			cancel = nil
			require.NoError(t, <-ended)
		}
	}}
	t.Cleanup(r.stop)
	return r
}

// awaitReady polls until the node is ready: it listens before its shards have recovered.
func (r *running) awaitReady(t *testing.T) {
	t.Helper()
	for {
		if code, _ := r.get(t, "/readyz"); code == http.StatusOK {
			return
		}
	}
}

func (r *running) get(t *testing.T, path string) (code int, body string) {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+r.HTTPAddr()+path, nil)
	require.NoError(t, err)
	resp, err := http.DefaultClient.Do(req)
	require.NoError(t, err)
	defer func() { _ = resp.Body.Close() }()
	b, err := io.ReadAll(resp.Body)
	require.NoError(t, err)
	return resp.StatusCode, string(b)
}

// curl stands in for curl, which a machine may lack. It supports the options that the documents
// use: -s, --cacert, -H, -d, --data-binary (with @FILE) and -w.
func curl(args []string) int {
	var url, body, write string
	header := http.Header{}
	method := http.MethodGet
	for i := 0; i < len(args); i++ {
		next := func() string {
			i++
			return args[i]
		}
		switch args[i] {
		case "-s":
		case "--cacert":
			pem, err := os.ReadFile(next())
			roots := x509.NewCertPool()
			if err != nil || !roots.AppendCertsFromPEM(pem) {
				fmt.Fprintln(os.Stderr, "curl: no certificates:", err)
				return 1
			}
			http.DefaultClient.Transport = &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots, MinVersion: tls.VersionTLS13}}
		case "-w":
			write = next()
		case "-H":
			name, value, _ := strings.Cut(next(), ": ")
			header.Set(name, value)
		case "-d", "--data-binary":
			method, body = http.MethodPost, next()
			if header.Get("Content-Type") == "" {
				header.Set("Content-Type", "application/x-www-form-urlencoded")
			}
		default:
			url = args[i]
		}
	}
	if err := request(method, url, header, body, write); err != nil {
		fmt.Fprintln(os.Stderr, "curl:", err)
		return 1
	}
	return 0
}

func request(method, url string, header http.Header, body, write string) error {
	if file, ok := strings.CutPrefix(body, "@"); ok {
		b, err := os.ReadFile(file)
		if err != nil {
			return err
		}
		body = string(b)
	}
	req, err := http.NewRequestWithContext(context.Background(), method, url, strings.NewReader(body))
	if err != nil {
		return err
	}
	req.Header = header
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return err
	}
	defer func() { _ = resp.Body.Close() }()
	if _, err := io.Copy(os.Stdout, resp.Body); err != nil {
		return err
	}
	write = strings.NewReplacer("%{http_code}", fmt.Sprint(resp.StatusCode), `\n`, "\n").Replace(write)
	_, err = os.Stdout.WriteString(write)
	return err
}

// output runs a program, which must succeed, and returns its output.
func output(t *testing.T, program string, args ...string) string {
	t.Helper()
	out, err := exec.CommandContext(t.Context(), program, args...).CombinedOutput()
	require.NoError(t, err, "%s %v: %s", program, args, out)
	return string(out)
}
