package grafana_test

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/grafana/grafana-foundation-sdk/go/cog/variants"
	"github.com/stretchr/testify/require"

	"footfall/deploy/local"
)

// TestLogs sends log lines to VictoriaLogs as Docker does with compose.logs.yaml. The query of the
// dashboard finds the errors and warnings of the chosen cluster and nodes, whether the collector
// has unpacked the lines or not.
func TestLogs(t *testing.T) {
	local.SkipUnlessHeavy(t)
	t.Cleanup(http.DefaultClient.CloseIdleConnections)
	bin := t.TempDir()
	install := exec.CommandContext(t.Context(), "go", "install", "github.com/VictoriaMetrics/VictoriaLogs/app/victoria-logs@v1.52.2")
	install.Env = append(os.Environ(), "GOBIN="+bin)
	text, err := install.CombinedOutput()
	require.NoError(t, err, string(text))
	ports, err := local.ReservePorts(2)
	require.NoError(t, err)
	server, syslog := local.Address(ports.Next()), local.Address(ports.Next())
	p, err := local.StartProcess(local.Command{
		Title: "VictoriaLogs", Path: filepath.Join(bin, "victoria-logs"), Env: os.Environ(), Log: filepath.Join(t.TempDir(), "log"), OrphanSignal: syscall.SIGTERM,
		Args: []string{"-storageDataPath=" + t.TempDir(), "-httpListenAddr=" + server, "-syslog.listenAddr.udp=" + syslog},
	})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, p.Kill()) })
	ctx, stop := p.Watch(t.Context())
	defer stop(nil)
	post := func(ctx context.Context, path, body string) (string, error) {
		req, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://"+server+path, strings.NewReader(body))
		if err != nil {
			return "", err
		}
		resp, err := http.DefaultClient.Do(req)
		if err != nil {
			return "", err
		}
		defer resp.Body.Close()
		text, err := io.ReadAll(resp.Body)
		if err == nil && resp.StatusCode != http.StatusOK {
			err = fmt.Errorf("%s: %s", resp.Status, text)
		}
		return string(text), err
	}
	limit, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	require.NoError(t, local.Await(limit, func(ctx context.Context) error { _, err := post(ctx, "/health", ""); return err }))

	now := time.Now().UTC().Format(time.RFC3339Nano)
	conn, err := (&net.Dialer{}).DialContext(ctx, "udp", syslog)
	require.NoError(t, err)
	defer conn.Close()
	line := func(level, message, cluster, node string) string {
		return fmt.Sprintf(`{"time":%q,"level":%q,"msg":%q,"cluster":%q,"node":%q}`, now, level, message, cluster, node)
	}
	for _, text := range []string{
		line("WARN", "one", "shop", "n1"), line("ERROR", "two", "shop", "n2"), line("INFO", "fine", "shop", "n1"),
		line("ERROR", "another node", "shop", "n10"), line("ERROR", "another cluster", "trial", "n1"),
	} {
		_, err := fmt.Fprintf(conn, "<27>1 %s host footfall-n1-1 7 footfall-n1-1 - %s\n", now, text)
		require.NoError(t, err)
	}
	_, err = post(ctx, "/insert/jsonline?_time_field=time&_msg_field=msg", line("ERROR", "three", "shop", "n1"))
	require.NoError(t, err)

	expr := ""
	for _, d := range loaded(t) {
		for _, p := range panels(d) {
			for _, target := range p.Targets {
				if q, ok := target.(variants.UnknownDataquery); ok {
					expr = strings.NewReplacer("$cluster", "shop", "${node:regex}", "(n1|n2)").Replace(q["expr"].(string))
				}
			}
		}
	}
	require.NotEmpty(t, expr)
	require.NoError(t, local.Await(limit, func(ctx context.Context) error {
		text, err := post(ctx, "/select/logsql/query?"+url.Values{"query": {expr}}.Encode(), "")
		if err != nil {
			return err
		}
		var found []string
		for dec := json.NewDecoder(bytes.NewBufferString(text)); dec.More(); {
			var entry struct {
				Message string `json:"_msg"`
			}
			if err := dec.Decode(&entry); err != nil {
				return err
			}
			found = append(found, entry.Message)
		}
		if len(found) != 3 {
			return fmt.Errorf("%d lines: %s", len(found), text)
		}
		return nil
	}))
}
