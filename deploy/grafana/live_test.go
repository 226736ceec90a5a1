package grafana_test

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"math"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/grafana/grafana-foundation-sdk/go/prometheus"
	"github.com/stretchr/testify/require"

	"footfall/deploy/local"
)

// TestOnCluster runs `make cluster`: three nodes with models, RabbitMQ, PostgreSQL, and Prometheus
// with the committed rules. Under load, and after a node has restarted, every query of all panels
// and variables returns data, Prometheus can evaluate every rule, and in the end no critical alert
// fires.
func TestOnCluster(t *testing.T) {
	local.SkipUnlessHeavy(t)
	t.Setenv("FOOTFALL_DESTINATIONS", `[{"name": "bus", "url": "rabbitmq"}]`)
	t.Setenv("FOOTFALL_WAREHOUSE_INTERVAL", "5s") // for the reports
	c := startCluster(t)
	t.Cleanup(http.DefaultClient.CloseIdleConnections)
	replay := []string{"replay", "synthetic", "--customers", "1000", "--events", "25000", "--days", "70", "--node", c.grpc[0]}
	c.cli(t, append(replay, "--until", "2024-03-07")...)
	c.publishPairs(t) // before the last day ends, because reports are made once a day
	c.cli(t, replay...)
	ctx, stop := context.WithCancel(t.Context())
	began := time.Now()
	var load sync.WaitGroup
	for i := range c.http {
		load.Go(func() { c.load(ctx, i) })
	}
	defer load.Wait()
	defer stop()
	c.awaitScrapes(t)
	c.restart(t, 2)
	c.publishWithoutShard(t)

	checks := c.checks(t)
	require.Greater(t, len(checks), 100)
	// A query passes once it has returned data. On an idle machine that takes half a minute, and
	// for reports one or three.
	limit, cancel := context.WithTimeout(ctx, 6*time.Minute)
	defer cancel()
	err := local.Await(limit, func(ctx context.Context) error {
		var missing []error
		for name, try := range checks {
			if err := try(ctx); err != nil {
				missing = append(missing, fmt.Errorf("%s: %w", name, err))
				continue
			}
			delete(checks, name)
		}
		return errors.Join(missing...)
	})
	require.NoError(t, err, "queries without data: %v", slices.Sorted(maps.Keys(checks)))
	t.Logf("all queries have returned data %s after the load began", time.Since(began).Round(time.Second))
	c.checkRules(t)
	c.checkAlerts(t)
}

// cluster is a cluster that a child process runs.
type cluster struct {
	dir        string
	http, grpc []string
	broker     string
	prometheus string
}

// startCluster starts the cluster of make cluster.
func startCluster(t *testing.T) *cluster {
	t.Helper()
	// Not t.TempDir: if this process is root, PostgreSQL runs as another user, who needs access.
	top, err := os.MkdirTemp("", "footfall-dashboards-") //nolint:usetesting // see above
	require.NoError(t, err)
	require.NoError(t, os.Chmod(top, 0o711)) //nolint:gosec // see above
	t.Cleanup(func() { _ = os.RemoveAll(top) })
	c := &cluster{dir: filepath.Join(top, "cluster")}

	out := filepath.Join(top, "out")
	p, err := local.StartProcess(local.Command{
		Title: "the cluster", Path: local.Binary(t, "cluster"), Env: os.Environ(), Dir: "../..", Log: out, OrphanSignal: syscall.SIGTERM,
		Args: []string{"run", "--node", local.Binary(t, "footfall-node"), "--dir", c.dir, "--port", "0", "--models", "models"},
	})
	require.NoError(t, err)
	t.Cleanup(func() {
		if t.Failed() {
			for _, name := range []string{"n1", "n2", "n3", "prometheus"} {
				t.Logf("%s: %s", name, local.Tail(filepath.Join(c.dir, name+".log")))
			}
		}
		ctx, cancel := context.WithTimeout(context.WithoutCancel(t.Context()), 2*time.Minute)
		defer cancel()
		require.NoError(t, p.Stop(ctx, syscall.SIGTERM))
	})
	var text []byte
	watched, done := p.Watch(t.Context())
	defer done(nil)
	limit, cancel := context.WithTimeout(watched, 2*time.Minute)
	defer cancel()
	require.NoError(t, local.Await(limit, func(context.Context) error {
		if text, err = os.ReadFile(out); err == nil && !bytes.Contains(text, []byte("Remove one:")) {
			err = fmt.Errorf("the cluster has not started yet: %s", text)
		}
		return err
	}))
	for _, m := range regexp.MustCompile(`(?m)^n\d +http://(\S+) +gRPC (\S+)`).FindAllSubmatch(text, -1) {
		c.http, c.grpc = append(c.http, string(m[1])), append(c.grpc, string(m[2]))
	}
	require.Len(t, c.http, 3)
	c.broker = string(regexp.MustCompile(`amqp://\S+`).Find(text))
	m := regexp.MustCompile(`(?m)^prometheus +(\S+)`).FindSubmatch(text)
	require.NotNil(t, m, "the cluster runs without Prometheus: run make prometheus-install")
	c.prometheus = string(m[1])
	return c
}

func (c *cluster) cli(t *testing.T, args ...string) {
	t.Helper()
	out, err := exec.CommandContext(t.Context(), local.Binary(t, "footfall"), args...).CombinedOutput()
	require.NoError(t, err, string(out))
}

// publishPairs publishes orders of two departments that are bought together. Synthetic orders have
// no such pair.
func (c *cluster) publishPairs(t *testing.T) {
	t.Helper()
	var lines []byte
	for i := range 100 {
		lines = fmt.Appendf(lines, `{"event_id":"pair-%d","customer_id":"s%[1]d","time":"2024-03-07T12:00:00Z","purchase":{"lines":[`+
			`{"product_id":"t","department":"TEA","amount":"2.50"},{"product_id":"h","department":"HONEY","amount":"1.50"}]}}`+"\n", i+1)
	}
	file := filepath.Join(t.TempDir(), "pairs.jsonl")
	require.NoError(t, os.WriteFile(file, lines, 0o600))
	c.cli(t, "publish", file, "--node", c.grpc[0])
}

// load sends events to a node (valid, repeated, late, very late and invalid ones), queries, and
// rows to score.
func (c *cluster) load(ctx context.Context, i int) {
	node := "http://" + c.http[i]
	event := func(id, customer string, day int, kind string) string {
		at := time.Date(2024, 3, 10, 12, 0, 0, 0, time.UTC).AddDate(0, 0, day)
		return fmt.Sprintf(`{"event_id":%q,"customer_id":%q,"time":%q,%s}`, id, customer, at.Format(time.RFC3339), kind)
	}
	const purchase = `"purchase":{"basket_id":"b","currency":"USD","lines":[{"product_id":"p","department":"BAKERY","quantity":1,"amount":"2.50"},{"product_id":"q","department":"DAIRY","amount":"1.50"}]}`
	kinds := []string{
		purchase, `"page_view":{"url":"/"}`, `"cart_add":{"product_id":"p"}`, `"cart_remove":{"product_id":"p"}`,
		`"campaign_received":{"campaign_id":"c"}`, `"coupon_redeemed":{"coupon_id":"c"}`,
		`"refund":{"currency":"USD","lines":[{"product_id":"p","quantity":1,"amount":"1.00"}]}`,
	}
	// Only ten times per second, since the machine also runs three nodes and three servers.
	t := time.NewTicker(100 * time.Millisecond)
	defer t.Stop()
	for n := 0; ; n++ {
		select {
		case <-t.C:
		case <-ctx.Done():
			return
		}
		customer := fmt.Sprintf("s%d", 1+(3*n+i)%500)
		id := fmt.Sprintf("live-%d-%d", i, n)
		c.call(ctx, http.MethodPost, node+"/v1/events", "["+strings.Join([]string{
			event(id, customer, 0, kinds[n%len(kinds)]),
			event(id, customer, 0, kinds[n%len(kinds)]),
			event(id+"-late", customer, -3, purchase),
			event(id+"-very-late", customer, -400, purchase),
			event(id+"-bad", customer, 0, `"purchase":{}`),
		}, ",")+"]")
		c.call(ctx, http.MethodGet, node+"/v1/customers/"+customer, "")
		c.call(ctx, http.MethodPost, node+"/v2/models/churn_risk/infer",
			`{"inputs":[{"name":"features","datatype":"FP32","shape":[1,21],"data":[`+strings.Repeat("1,", 20)+`1]}]}`)
	}
}

// call sends a request and ignores the result: the node may be restarting.
func (c *cluster) call(ctx context.Context, method, url, body string) {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, method, url, strings.NewReader(body))
	if err != nil {
		return
	}
	req.Header.Set("Content-Type", "application/json")
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return
	}
	_, _ = io.Copy(io.Discard, resp.Body) // so that the connection can be reused
	_ = resp.Body.Close()
}

// awaitScrapes waits until Prometheus has scraped all three nodes twice. Otherwise it would not see
// the hand-overs of the restart as an increase.
func (c *cluster) awaitScrapes(t *testing.T) {
	t.Helper()
	limit, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	require.NoError(t, local.Await(limit, func(ctx context.Context) error {
		return c.hasData(ctx, "count(count_over_time(footfall_handoff_seconds_count[10m]) >= 2) == 3", false)
	}))
}

// restart shuts a node down gracefully and starts it again, which causes hand-overs of shards.
func (c *cluster) restart(t *testing.T, i int) {
	t.Helper()
	out, err := exec.CommandContext(t.Context(), local.Binary(t, "cluster"), "restart", fmt.Sprintf("n%d", i+1), "--dir", c.dir).CombinedOutput()
	require.NoError(t, err, string(out))
}

// publishWithoutShard publishes an event directly to the broker, without the number of its shard.
func (c *cluster) publishWithoutShard(t *testing.T) {
	t.Helper()
	file := filepath.Join(t.TempDir(), "events.ndjson")
	require.NoError(t, os.WriteFile(file, []byte(`{"event_id":"direct","customer_id":"s1","time":"2024-02-09T12:00:00Z","page_view":{"url":"/"}}`+"\n"), 0o600))
	c.cli(t, "publish", file, "--broker", c.broker)
}

// checks returns a check for each query of the dashboards, by name, with the default values of
// Grafana's variables.
func (c *cluster) checks(t *testing.T) map[string]func(context.Context) error {
	t.Helper()
	chosen := strings.NewReplacer("$__rate_interval", "20s", "$__range", "10m", "$__interval", "15s",
		"$cluster", "footfall", "$node", ".*", "$shard", ".*", "$audience", ".*", "$model", ".*", "$version", ".*", "$feature", "recency_days")
	all := map[string]func(context.Context) error{}
	for _, d := range loaded(t) {
		for _, v := range d.Templating.List {
			if v.Query == nil || v.Query.Map == nil {
				continue
			}
			m := regexp.MustCompile(`^label_values\((.+), (\w+)\)$`).FindStringSubmatch(v.Query.Map["query"].(string))
			require.NotNil(t, m, "%s: variable %s", *d.Title, v.Name)
			all[*d.Title+": variable "+v.Name] = func(ctx context.Context) error {
				var values []string
				err := c.ask(ctx, "/api/v1/label/"+m[2]+"/values", url.Values{"match[]": {chosen.Replace(m[1])}}, &values)
				if err == nil && len(values) == 0 {
					err = errors.New("no values")
				}
				return err
			}
		}
		for _, p := range panels(d) {
			for _, target := range p.Targets {
				q, ok := target.(*prometheus.Dataquery)
				if !ok {
					continue // logs, see TestLogs
				}
				name := fmt.Sprintf("%s: %s, %s", *d.Title, *p.Title, *q.RefId)
				require.NotContains(t, all, name)
				all[name] = func(ctx context.Context) error {
					return c.hasData(ctx, chosen.Replace(q.Expr), q.Range != nil && *q.Range)
				}
			}
		}
	}
	return all
}

// hasData returns an error if a query returns no data. overTime makes it a range query.
func (c *cluster) hasData(ctx context.Context, expr string, overTime bool) error {
	if strings.Contains(expr, "$") {
		return fmt.Errorf("the test has no value for a variable in %s", expr)
	}
	path, params := "/api/v1/query", url.Values{"query": {expr}}
	if overTime {
		now := time.Now()
		path = "/api/v1/query_range"
		params.Set("start", strconv.FormatInt(now.Add(-2*time.Minute).Unix(), 10))
		params.Set("end", strconv.FormatInt(now.Unix(), 10))
		params.Set("step", "5")
	}
	var data struct {
		Result []struct {
			Value  [2]any
			Values [][2]any
		}
	}
	if err := c.ask(ctx, path, params, &data); err != nil {
		return err
	}
	for _, series := range data.Result {
		for _, point := range append(series.Values, series.Value) {
			text, _ := point[1].(string)
			if v, err := strconv.ParseFloat(text, 64); err == nil && !math.IsNaN(v) && !math.IsInf(v, 0) {
				return nil
			}
		}
	}
	return fmt.Errorf("no value in %d series: %s", len(data.Result), expr)
}

// ask calls Prometheus' API.
func (c *cluster) ask(ctx context.Context, path string, params url.Values, into any) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, c.prometheus+path+"?"+params.Encode(), nil)
	if err != nil {
		return err
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	var answer struct {
		Status, Error string
		Data          json.RawMessage
	}
	if err := json.NewDecoder(resp.Body).Decode(&answer); err != nil {
		return err
	}
	if answer.Status != "success" {
		return errors.New(answer.Error)
	}
	return json.Unmarshal(answer.Data, into)
}

// checkRules checks that Prometheus can evaluate every rule, and scrapes all servers.
func (c *cluster) checkRules(t *testing.T) {
	t.Helper()
	var rules struct {
		Groups []struct {
			Rules []struct{ Name, Health, LastError string }
		}
	}
	require.NoError(t, c.ask(t.Context(), "/api/v1/rules", nil, &rules))
	count := 0
	for _, g := range rules.Groups {
		for _, r := range g.Rules {
			require.Equal(t, "ok", r.Health, "%s: %s", r.Name, r.LastError)
			count++
		}
	}
	require.Greater(t, count, 50)
	var targets struct {
		ActiveTargets []struct {
			Labels            map[string]string
			Health, LastError string
		}
	}
	require.NoError(t, c.ask(t.Context(), "/api/v1/targets", nil, &targets))
	var names []string
	for _, target := range targets.ActiveTargets {
		names = append(names, target.Labels["instance"])
	}
	require.ElementsMatch(t, []string{"n1", "n2", "n3", "rabbitmq"}, names)
}

// checkAlerts waits until no critical alert fires: on a busy machine the restart of a node may
// cause one. It also checks the documented maximum of series of a node.
func (c *cluster) checkAlerts(t *testing.T) {
	t.Helper()
	var data struct {
		Result []struct {
			Metric map[string]string
			Value  [2]any
		}
	}
	limit, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	defer cancel()
	require.NoError(t, local.Await(limit, func(ctx context.Context) error {
		err := c.ask(ctx, "/api/v1/query", url.Values{"query": {`ALERTS{alertstate="firing",severity="critical"}`}}, &data)
		if err == nil && len(data.Result) > 0 {
			err = fmt.Errorf("firing: %v", data.Result)
		}
		return err
	}))
	require.NoError(t, c.ask(t.Context(), "/api/v1/query", url.Values{"query": {`max(scrape_samples_scraped{job="footfall"})`}}, &data))
	require.Len(t, data.Result, 1)
	series, err := strconv.Atoi(data.Result[0].Value[1].(string))
	require.NoError(t, err)
	require.Less(t, series, 4500)
	t.Logf("a node has %d series", series)
}
