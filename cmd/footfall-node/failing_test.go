package main

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/johannesboyne/gofakes3"
	"github.com/johannesboyne/gofakes3/backend/s3mem"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"footfall/deploy/local"
)

// The servers around the built node refuse its credentials from its start. It stays ready, and
// names each failure in /readyz and in the gauge that alerts read, until the servers accept them.
func TestServersRefuseFromTheStart(t *testing.T) {
	local.SkipUnlessHeavy(t)
	backend := s3mem.New()
	require.NoError(t, backend.CreateBucket("shop"))
	s3 := gofakes3.New(backend).Server()
	var accepted atomic.Bool
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case !accepted.Load():
			w.WriteHeader(http.StatusForbidden)
		case strings.HasPrefix(r.URL.Path, "/shop"):
			s3.ServeHTTP(w, r)
		}
	}))
	defer server.Close()
	dir, node := t.TempDir(), local.Binary(t, "footfall-node")
	env := append(slices.DeleteFunc(os.Environ(), func(v string) bool { return strings.HasPrefix(v, "FOOTFALL_") }),
		"AWS_ACCESS_KEY_ID=test", "AWS_SECRET_ACCESS_KEY=test", "AWS_EC2_METADATA_DISABLED=true",
		`FOOTFALL_DESTINATIONS=[{name: crm, url: "`+server.URL+`/hooks/MARKER", secret: whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw}]`)
	options := "?region=us-east-1&use_path_style=true&endpoint=" + server.URL
	audiences := filepath.Join(dir, "audiences.yaml")
	require.NoError(t, os.WriteFile(audiences, []byte("audiences:\n  - {name: buyers, where: spend > 0}\n"), 0o600))
	n := local.TestNode(t, local.NodeOptions{
		Name: "n1",
		Command: func(file string) local.Command {
			return local.Command{Path: node, Args: []string{"--config", file}, Env: env, Dir: dir}
		},
		Settings: map[string]string{
			"node.roles": "shards,inference", "shards": "2", "audiences.file": audiences, "trace.endpoint": server.URL, "trace.sample": "1",
			"warehouse.url": "s3://shop/warehouse" + options, "warehouse.interval": "1s", "models.url": "s3://shop/models" + options, "models.watch": "1s",
		},
	})
	ctx, cancel := context.WithTimeout(t.Context(), 4*time.Minute)
	defer cancel()
	require.NoError(t, n.Start(ctx))
	call := func(t require.TestingT, method, path, body string) string {
		r, err := http.NewRequestWithContext(ctx, method, "http://"+n.HTTP+path, strings.NewReader(body))
		require.NoError(t, err)
		r.Header.Set("Content-Type", "application/json")
		r.Close = true
		response, err := http.DefaultClient.Do(r)
		require.NoError(t, err)
		defer response.Body.Close()
		text, err := io.ReadAll(response.Body)
		require.NoError(t, err)
		require.Less(t, response.StatusCode, 300, string(text))
		return string(text)
	}
	customers := 0
	order := func(t require.TestingT) {
		customers++
		call(t, http.MethodPost, "/v1/events", fmt.Sprintf(`[{"event_id":"1","customer_id":"c%d","time":%q,"purchase":{"lines":[{"product_id":"tea","amount":"4.50"}]}}]`,
			customers, time.Now().UTC().Format(time.RFC3339)))
	}
	notes := map[string]string{
		"warehouse": "the warehouse cannot be written", "destinations": "destination crm gets no transitions",
		"models": "customers get no scores", "model_watch": "new versions of models", "traces": "traces cannot be sent",
	}
	require.EventuallyWithT(t, func(c *assert.CollectT) {
		order(c)
		ready, metrics := call(c, http.MethodGet, "/readyz", ""), call(c, http.MethodGet, "/metrics", "")
		require.NotContains(c, ready, "MARKER")
		for part, note := range notes {
			require.Contains(c, ready, note)
			require.Contains(c, metrics, `footfall_part_failing{cluster="footfall",part="`+part+`"} 1`)
		}
		require.NotContains(c, metrics, `footfall_warehouse_late_seconds{cluster="footfall"} 0`+"\n")
	}, time.Minute, 500*time.Millisecond)

	accepted.Store(true)
	require.EventuallyWithT(t, func(c *assert.CollectT) {
		order(c)
		require.NotRegexp(c, `footfall_part_failing.* 1\n`, call(c, http.MethodGet, "/metrics", ""))
	}, 2*time.Minute, 500*time.Millisecond)
}
