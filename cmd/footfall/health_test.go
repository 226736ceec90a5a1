package main

import (
	"bytes"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"footfall/cmd/footfall/internal/cli"
	"footfall/cmd/footfall/internal/node"
	"footfall/cmd/footfall/root"
)

func TestHealth(t *testing.T) {
	pages := http.NewServeMux()
	pages.HandleFunc("/healthz", func(http.ResponseWriter, *http.Request) {})
	pages.HandleFunc("/readyz", func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(http.StatusServiceUnavailable)
		_, _ = io.WriteString(w, `{"ready":false,"reasons":["the node is stopping"]}`)
	})
	for name, start := range map[string]func(*httptest.Server){"plain": (*httptest.Server).Start, "TLS": (*httptest.Server).StartTLS} {
		t.Run(name, func(t *testing.T) {
			server := httptest.NewUnstartedServer(pages)
			server.Config.ErrorLog = log.New(io.Discard, "", 0)
			start(server)
			t.Cleanup(server.Close)
			port := server.URL[strings.LastIndexByte(server.URL, ':'):]
			ask := func(args ...string) (code int, out, errs string) {
				var stdout, stderr bytes.Buffer
				env := map[string]string{"FOOTFALL_HTTP_LISTEN": "0.0.0.0" + port}
				code = root.Run(t.Context(), cli.New(strings.NewReader(""), &stdout, &stderr, func(k string) string { return env[k] }), args)
				return code, stdout.String(), stderr.String()
			}

			code, out, errs := ask("health")
			require.Equal(t, cli.ExitOK, code, errs)
			require.Equal(t, "ok\n", out)

			code, out, _ = ask("health", "--output", "json")
			require.Equal(t, cli.ExitOK, code)
			require.JSONEq(t, `{"ok":true}`, out)

			code, _, errs = ask("health", "--ready")
			require.Equal(t, cli.ExitFailed, code)
			require.Contains(t, errs, "/readyz answered 503")
			require.Contains(t, errs, "the node is stopping")

			server.Close()
			code, _, errs = ask("health")
			require.Equal(t, cli.ExitFailed, code)
			require.Contains(t, errs, "connection refused")
		})
	}
}

func TestHealthRejectsATimeoutOfZero(t *testing.T) {
	var errs bytes.Buffer
	code := root.Run(t.Context(), cli.New(strings.NewReader(""), io.Discard, &errs, func(string) string { return "" }), []string{"health", "--timeout", "0s"})
	require.Equal(t, cli.ExitUsage, code)
	require.Contains(t, errs.String(), "--timeout 0s")
}

func TestHealthDefaultsToTheListenAddress(t *testing.T) {
	for listen, want := range map[string]string{
		"0.0.0.0:8080": "127.0.0.1:8080", ":8080": "127.0.0.1:8080", "[::]:80": "127.0.0.1:80", "10.0.0.7:8080": "10.0.0.7:8080", "[::1]:1": "[::1]:1",
	} {
		app := cli.New(nil, nil, nil, func(string) string { return listen })
		require.Equal(t, want, node.NewHealthCommand(app).Flag("http").DefValue)
	}
}
