package console_test

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"math/rand/v2"
	"net/http"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"

	"footfall/internal/uploads"
	"footfall/internal/warehouse/duckdb"
	"footfall/messages/footfallv1"
	"footfall/node"
	"footfall/node/config"
)

func TestMain(m *testing.M) {
	uploads.WorkerMain()
	m.Run()
}

// startShop starts a node with twelve weeks of a small shop, and returns its address.
func startShop(t *testing.T) string {
	t.Helper()
	url := startNode(t, "")
	var products []event
	for i, name := range []string{"Rye bread", "Apples", "Whole milk", "Chicken breast", "Dish soap", "Riesling"} {
		products = append(products, event{"product_id": fmt.Sprint("p-", i), "name": name})
	}
	post(t, url+"/v1/products", event{"products": products})
	publish(t, url, history(time.Now()))
	return url
}

// startNode starts an empty node, and returns its address.
func startNode(t *testing.T, tokensFile string, changes ...func(*config.Config)) string {
	t.Helper()
	t.Chdir(t.TempDir())
	c, err := config.Load(config.Sources{})
	require.NoError(t, err)
	c.HTTPListen, c.GRPCListen = "127.0.0.1:0", "127.0.0.1:0"
	c.Roles = config.Roles{config.RoleShards}
	c.Shards, c.Currency, c.TokensFile = 16, "EUR", tokensFile
	for _, change := range changes {
		change(c)
	}
	n, err := node.New(node.Options{Config: c, SQL: duckdb.Engine{}, Version: "test", Registry: prometheus.NewRegistry(), Logger: slog.New(slog.DiscardHandler)})
	require.NoError(t, err)
	ctx, stop := context.WithCancel(context.Background()) //nolint:usetesting // the node is stopped by the cleanup
	ended := make(chan error, 1)
	go func() { ended <- n.Run(ctx) }()
	t.Cleanup(func() {
		stop()
		require.NoError(t, <-ended)
	})
	url := "http://" + n.HTTPAddr()
	for {
		if resp, err := http.Get(url + "/readyz"); err == nil { //nolint:noctx // until the node is ready
			resp.Body.Close()
			if resp.StatusCode == http.StatusOK {
				break
			}
		}
	}
	return url
}

// publish sends events, and returns when they are in the customers' state.
func publish(t *testing.T, url string, events []event) {
	t.Helper()
	require.Contains(t, post(t, url+"/v1/events?wait=applied", events), `"rejected":[]`)
}

// post sends content as JSON, and returns the answer.
func post(t *testing.T, url string, content any) string {
	t.Helper()
	body, err := json.Marshal(content)
	require.NoError(t, err)
	req, err := http.NewRequestWithContext(t.Context(), http.MethodPost, url, bytes.NewReader(body))
	require.NoError(t, err)
	req.Header.Set("Content-Type", "application/json")
	resp, err := http.DefaultClient.Do(req)
	require.NoError(t, err)
	defer resp.Body.Close()
	answer, err := io.ReadAll(resp.Body)
	require.NoError(t, err)
	require.Equal(t, http.StatusOK, resp.StatusCode, "%.500s", answer)
	return string(answer)
}

type event map[string]any

func purchase(id, customer string, at time.Time, lines ...*footfallv1.Line) event {
	if lines == nil {
		lines = []*footfallv1.Line{{ProductId: "p-5", Department: "Wine", Quantity: 1, Amount: "12.80"}}
	}
	return event{"event_id": id, "customer_id": customer, "time": at.UTC().Format(time.RFC3339), "purchase": map[string]any{"lines": lines}}
}

// pastYear returns the orders of customers who began at any time of the last year. Some have
// stopped again.
func pastYear(now time.Time) (events []event) {
	random := rand.New(rand.NewPCG(3, 4))
	for i := range 400 {
		gap, last := 4+random.ExpFloat64()*12, 0.
		if i%2 == 0 {
			last = 250 * random.Float64()
		}
		for ago := 370 * random.Float64(); ago > last; ago -= gap * random.ExpFloat64() {
			at := now.Add(-time.Duration((ago + .1) * 24 * float64(time.Hour)))
			events = append(events, purchase(fmt.Sprint("past-", len(events)), fmt.Sprint(5001+i), at))
		}
	}
	return events
}

// history returns the events of regular customers, of whom every sixth has not bought for three
// weeks and more.
func history(now time.Time) (events []event) {
	random := rand.New(rand.NewPCG(1, 2))
	departments := []string{"Bakery", "Produce", "Dairy", "Meat", "Household", "Wine"}
	for i := range 240 {
		id := fmt.Sprint(1001 + i*7)
		gap := 3 + random.Float64()*7
		quiet := .01
		if i%6 == 0 {
			quiet = 21 + random.Float64()*14
		}
		add := func(kind string, ago float64, content any) {
			at := now.Add(-time.Duration(ago * 24 * float64(time.Hour)))
			events = append(events, event{"event_id": fmt.Sprint(id, "-", len(events)), "customer_id": id, "time": at.UTC().Format(time.RFC3339), kind: content})
		}
		for ago := 84 - random.Float64()*gap; ago > quiet; ago -= gap * (.6 + .8*random.Float64()) {
			var lines []*footfallv1.Line
			for _, d := range random.Perm(len(departments))[:1+random.IntN(4)] {
				lines = append(lines, &footfallv1.Line{ProductId: fmt.Sprint("p-", d), Department: departments[d], Quantity: 1, Amount: fmt.Sprintf("%.2f", 3+random.Float64()*25)})
			}
			events = append(events, purchase(fmt.Sprint(id, "-", len(events)), id, now.Add(-time.Duration(ago*24*float64(time.Hour))), lines...))
		}
		add("page_view", quiet/2, map[string]any{"url": "/recipes/" + departments[i%6]})
		add("profile", 80, map[string]any{"attributes": map[string]string{"city": []string{"Berlin", "Bremen", "Dresden"}[i%3], "newsletter": "yes"}})
	}
	return events
}
