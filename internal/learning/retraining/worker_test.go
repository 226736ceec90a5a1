package retraining

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"

	"footfall/deploy/local"
	"footfall/internal/rabbitmq"
	"footfall/internal/rabbitmq/broker"
	"footfall/messages"
)

// trainer stands for `footfall train`: it writes when a request begins, and ends it once the test
// allows.
const trainer = `#!/bin/sh
for a; do case $a in --request=*) id=${a#--request=};; esac; done
trap 'echo "$id stopped" >> log; exit 1' TERM
echo "$id began" >> log
until [ -e "$id" ]; do sleep 0.05; done
echo "$id ended" >> log
`

// Each request is trained by one worker at a time. If its worker dies or loses its connection,
// another one begins again.
func TestWorkers(t *testing.T) {
	local.SkipUnlessHeavy(t)
	python := os.Getenv("FOOTFALL_PYTHON")
	if python == "" {
		local.SkipMissing(t, `FOOTFALL_PYTHON is not set: run make setup, then eval "$(make -s env)"`)
	}
	server := local.TestBroker(t, local.BrokerOptions{})
	b, err := broker.Open(t.Context(), broker.Options{
		URL: server.URL(), Node: "n1", Identity: messages.Identity{Shards: 1, Timezone: "UTC", Currency: "USD"}, Logger: slog.New(slog.DiscardHandler), Registry: prometheus.NewRegistry(),
	})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, b.Close()); require.NoError(t, b.Log().Close()) })

	dir, root := t.TempDir(), "../../.."
	root, err = filepath.Abs(root)
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(filepath.Join(dir, "footfall"), []byte(trainer), 0o700)) //nolint:gosec // a program
	log := func() []string {
		text, _ := os.ReadFile(filepath.Join(dir, "log"))
		return strings.Split(strings.TrimSpace(string(text)), "\n")
	}
	await := func(lines ...string) {
		t.Helper()
		require.Eventually(t, func() bool { return strings.Join(log(), ", ") == strings.Join(lines, ", ") }, time.Minute, 20*time.Millisecond, "the log is not %q", lines)
	}
	ask := func(id string) {
		t.Helper()
		body := fmt.Sprintf(`{"id":%q,"models":["churn_risk"]}`, id)
		require.NoError(t, b.PublishModelNews(t.Context(), id, rabbitmq.RetrainRequested, []byte(body)))
	}
	finish := func(id string) { require.NoError(t, os.WriteFile(filepath.Join(dir, id), nil, 0o600)) }
	start := func() *local.Process {
		t.Helper()
		p, err := local.StartProcess(local.Command{
			Path: python, Args: []string{"-m", "training.worker", "amqp://footfall:footfall@127.0.0.1:1," + server.URL(), "--footfall", "./footfall", "--backoff", "0.2"}, Dir: dir,
			Env: append(os.Environ(), "PYTHONPATH="+root), Log: filepath.Join(dir, "worker.log"),
		})
		require.NoError(t, err)
		t.Cleanup(func() { _ = p.Kill() })
		return p
	}

	ask("a") // it waits for the first worker
	first := start()
	await("a began")
	second := start()
	ask("a") // as after a crash of the owner of shard 0
	ask("b")
	await("a began", "b began")
	require.NoError(t, first.Kill())
	await("a began", "b began", "a stopped")
	finish("b")
	await("a began", "b began", "a stopped", "b ended", "a began")
	_, err = server.Control(t.Context(), "close_all_connections", "test")
	require.NoError(t, err)
	await("a began", "b began", "a stopped", "b ended", "a began", "a stopped", "a began")
	finish("a")
	await("a began", "b began", "a stopped", "b ended", "a began", "a stopped", "a began", "a ended", "a began", "a ended")
	require.NoError(t, second.Stop(context.WithoutCancel(t.Context()), 15))
}
