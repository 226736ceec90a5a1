package node

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math"
	"math/rand/v2"
	"net"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"runtime/pprof"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/status"

	"footfall/deploy/local"
	"footfall/inference"
	"footfall/internal/api"
	"footfall/messages"
	"footfall/messages/footfallv1"
	"footfall/node/config"
)

// customerView has the fields of a customer's JSON that the tests read.
type customerView struct {
	CustomerID string `json:"customer_id"`
	Owner      string
	AsOf       struct {
		Time   time.Time
		Offset int64
	} `json:"as_of"`
	Features map[string]float64
	Segment  string
	Scores   []struct {
		Model, Version string
		Value          float64
	}
	Lifetime struct {
		Events, Purchases uint64
		Spend             string
	}
}

// TestIngestAndQuery publishes events, and reads the customer's state, history and the cluster's
// clock.
func TestIngestAndQuery(t *testing.T) {
	n := startNode(t, testConfig(t.TempDir()))
	body := `{"event_id":"b1","customer_id":"a:b c","time":"2017-01-02T12:00:00Z","purchase":{"lines":[{"amount":"12.50"}]}}
{"event_id":"b2","customer_id":"a:b c","time":"2017-01-03T12:00:00Z","purchase":{"lines":[{"amount":"-1"}]}}
{"event_id":"b3","customer_id":"a:b c","time":"2017-01-03T12:00:00Z","purchase":{"lines":[{"amount":"7.50"}]}}`
	resp, err := http.Post("http://"+n.HTTPAddr()+"/v1/events", "application/x-ndjson", strings.NewReader(body)) //nolint:noctx // ends with the node
	require.NoError(t, err)
	text, err := io.ReadAll(resp.Body)
	require.NoError(t, err)
	require.NoError(t, resp.Body.Close())
	require.JSONEq(t, `{"accepted":2,"rejected":[{"index":1,"event_id":"b2","field":"purchase.lines","reason":"add up to -1.00, below zero: send the repaid amount as a refund"}]}`, string(text))

	var c customerView
	require.Equal(t, http.StatusOK, n.get(t, customerPath("a:b c")+"?wait_for=b3", &c))
	require.Equal(t, "a:b c", c.CustomerID)
	require.Equal(t, "test", c.Owner)
	require.Equal(t, "20", c.Lifetime.Spend[:2])
	require.Equal(t, uint64(2), c.Lifetime.Purchases)
	require.True(t, c.AsOf.Time.Equal(time.Date(2017, 1, 3, 12, 0, 0, 0, time.UTC)), "before the first tick, a driven clock shows the latest event")
	require.InDelta(t, 2, c.Features["visit_days_28"], 0)

	require.Equal(t, http.StatusConflict, n.get(t, customerPath("a:b c")+"?wait_for=b2", nil), "the event was rejected")
	require.Equal(t, http.StatusNotFound, n.get(t, customerPath("unknown"), nil))

	tick, err := n.Tick(t.Context(), &footfallv1.TickRequest{Date: "2017-01-03"})
	require.NoError(t, err)
	require.True(t, tick.GetAppended())
	n.waitIdle(t)
	require.Equal(t, http.StatusOK, n.get(t, customerPath("a:b c"), &c))
	require.Greater(t, c.Features["recency_days"], 0.49)

	var h struct {
		Truncated bool
		Entries   []struct {
			Outcome string
			Event   struct {
				EventID string `json:"event_id"`
			}
			State customerView
		}
	}
	require.Equal(t, http.StatusOK, n.get(t, customerPath("a:b c")+"/history", &h))
	require.Len(t, h.Entries, 2)
	require.Equal(t, "b1", h.Entries[0].Event.EventID)
	require.Equal(t, "applied", h.Entries[1].Outcome)
	require.Equal(t, uint64(1), h.Entries[0].State.Lifetime.Purchases)
	require.False(t, h.Truncated)

	// The API rejects an event too far ahead of the clock.
	answer, err := n.Publish(t.Context(), &footfallv1.EventBatch{Events: []*footfallv1.Event{view("1", "late", time.Now().Add(25*time.Hour))}})
	require.NoError(t, err)
	require.Equal(t, "time", answer.GetRejected()[0].GetField())

	var cluster struct {
		Clock    string
		LastTick string `json:"last_tick"`
		Members  []struct {
			State, Version string
			Shards         int
		}
	}
	require.Equal(t, http.StatusOK, n.get(t, "/v1/cluster", &cluster))
	require.Equal(t, "driven", cluster.Clock)
	require.Equal(t, "2017-01-03", cluster.LastTick)
	require.Equal(t, "active", cluster.Members[0].State)
	require.Equal(t, 4, cluster.Members[0].Shards)
	require.Equal(t, http.StatusOK, n.get(t, "/readyz", nil))
	require.Equal(t, uint64(2), n.replayAll(t))
}

func TestConcurrentPublishers(t *testing.T) {
	dir := t.TempDir()
	n := startNode(t, testConfig(dir))
	const publishers, batches, size, customers = 8, 12, 25, 40
	var wg sync.WaitGroup
	for p := range publishers {
		wg.Go(func() {
			for b := range batches {
				var events []*footfallv1.Event
				for i := range size {
					k := (p*batches+b)*size + i
					events = append(events, view(fmt.Sprint("c", k%customers), fmt.Sprint("e", k), monday.Add(time.Duration(k)*time.Second)))
				}
				if _, err := n.Publish(context.Background(), &footfallv1.EventBatch{Events: events}); err != nil { //nolint:usetesting // in a goroutine
					t.Error(err)
				}
				// Query at the same time.
				_, err := n.GetCustomer(context.Background(), &footfallv1.GetCustomerRequest{CustomerId: events[0].GetCustomerId(), WaitFor: events[0].GetEventId()}) //nolint:usetesting // in a goroutine
				if err != nil {
					t.Error(err)
				}
			}
		})
	}
	wg.Wait()
	n.waitIdle(t)
	total := uint64(0)
	for c := range customers {
		got, err := n.GetCustomer(t.Context(), &footfallv1.GetCustomerRequest{CustomerId: fmt.Sprint("c", c)})
		require.NoError(t, err)
		total += got.GetLifetime().GetPageViews()
	}
	require.Equal(t, uint64(publishers*batches*size), total)
	require.Equal(t, total, n.replayAll(t))

	// After a restart the node has all events, and ignores a duplicate.
	n.stop(t)
	n = startNode(t, testConfig(dir))
	const last = publishers*batches*size - customers
	again := view("c0", fmt.Sprint("e", last), monday.Add(last*time.Second))
	n.publish(t, again)
	n.waitIdle(t)
	got, err := n.GetCustomer(t.Context(), &footfallv1.GetCustomerRequest{CustomerId: "c0"})
	require.NoError(t, err)
	require.Equal(t, uint64(publishers*batches*size/customers), got.GetLifetime().GetPageViews())
	list, err := n.ListShards(t.Context(), &footfallv1.ListShardsRequest{})
	require.NoError(t, err)
	var repeated uint64
	for _, s := range list.GetShards() {
		repeated += s.GetRepeated()
		require.Equal(t, "active", s.GetState())
	}
	require.Equal(t, uint64(1), repeated)
}

func newNode(c *config.Config) error {
	n, err := New(Options{Config: c, Version: "v", Logger: slog.New(slog.DiscardHandler), Registry: prometheus.NewRegistry()})
	if err != nil {
		return err
	}
	return errors.Join(errors.New("the node has started"), n.Close())
}

func TestStartErrors(t *testing.T) {
	dir := t.TempDir()
	n := startNode(t, testConfig(dir))

	t.Run("directories in use", func(t *testing.T) {
		err := newNode(testConfig(dir))
		require.ErrorContains(t, err, "log.url: ")
		require.ErrorContains(t, err, "in use by another node")
	})
	t.Run("port in use", func(t *testing.T) {
		c := testConfig(t.TempDir())
		c.GRPCListen = n.GRPCAddr()
		err := newNode(c)
		require.ErrorContains(t, err, "grpc.listen: "+n.GRPCAddr()+" is in use")
	})
	t.Run("directory cannot be created", func(t *testing.T) {
		file := filepath.Join(t.TempDir(), "file")
		require.NoError(t, os.WriteFile(file, nil, 0o600))
		c := testConfig(t.TempDir())
		c.StoreDir = filepath.Join(file, "store")
		require.ErrorContains(t, newNode(c), "store.url: the directory cannot be created")
	})
	n.stop(t)

	t.Run("data with other settings", func(t *testing.T) {
		for field, change := range map[string]func(*config.Config){
			"shards":   func(c *config.Config) { c.Shards = 8 },
			"currency": func(c *config.Config) { c.Currency = "EUR" },
			"timezone": func(c *config.Config) { c.Location = mustZone("America/New_York") },
		} {
			c := testConfig(dir)
			change(c)
			err := newNode(c)
			var identity *messages.IdentityError
			require.ErrorAs(t, err, &identity, field)
			require.Equal(t, field, identity.Field)
		}
	})
	t.Run("replaced log", func(t *testing.T) {
		c := testConfig(dir)
		c.LogDir = filepath.Join(t.TempDir(), "log")
		err := newNode(c)
		require.ErrorContains(t, err, "holds checkpoints of another log")
	})
	t.Run("no error", func(t *testing.T) {
		require.EqualError(t, newNode(testConfig(dir)), "the node has started")
	})
}

func mustZone(name string) *time.Location {
	l, err := time.LoadLocation(name)
	if err != nil {
		panic(err)
	}
	return l
}

func TestGracefulShutdown(t *testing.T) {
	c := testConfig(t.TempDir())
	n := startNode(t, c)
	n.publish(t, view("1", "e1", monday))

	watch, err := healthpb.NewHealthClient(n.conn).Watch(t.Context(), &healthpb.HealthCheckRequest{})
	require.NoError(t, err)
	for {
		r, err := watch.Recv()
		require.NoError(t, err)
		if r.GetStatus() == healthpb.HealthCheckResponse_SERVING {
			break
		}
	}
	// During the stop the health check may report NOT_SERVING; then its stream ends.
	n.cancel()
	var last healthpb.HealthCheckResponse_ServingStatus
	for {
		r, err := watch.Recv()
		if err != nil {
			require.Equal(t, codes.Unavailable, status.Code(err))
			break
		}
		last = r.GetStatus()
	}
	require.Contains(t, []healthpb.HealthCheckResponse_ServingStatus{healthpb.HealthCheckResponse_NOT_SERVING, healthpb.HealthCheckResponse_UNKNOWN}, last)
	require.NoError(t, <-n.ended)
	n.ended = nil
	require.NoError(t, n.conn.Close())
	_, err = net.Dial("tcp", n.HTTPAddr()) //nolint:noctx // the connection is refused at once
	require.Error(t, err)

	// The last checkpoint has all events.
	n = startNode(t, c)
	for _, st := range n.host.Status() {
		require.Zero(t, st.Lag)
	}
	require.Equal(t, http.StatusOK, n.get(t, customerPath("1"), nil))
}

func TestStopCutsOffLongCalls(t *testing.T) {
	c := testConfig(t.TempDir())
	c.DrainTimeout = 2 * time.Second
	n := startNode(t, c)
	n.publish(t, view("1", "e1", monday))
	failed := make(chan error, 1)
	began := make(chan struct{})
	go func() {
		close(began)
		_, err := n.GetCustomer(context.Background(), &footfallv1.GetCustomerRequest{CustomerId: "1", WaitFor: "never"}) //nolint:usetesting // in a goroutine
		failed <- err
	}()
	<-began
	answered := make(chan *http.Response, 1)
	go func() {
		resp, err := http.Get("http://" + n.HTTPAddr() + customerPath("1") + "?wait_for=never") //nolint:noctx // the node ends it
		if err == nil {
			_ = resp.Body.Close()
		}
		answered <- resp
	}()
	// A connection is not enough: net/http drops a request that it reads after the shutdown began.
	require.Eventually(t, func() bool {
		var stacks strings.Builder
		return pprof.Lookup("goroutine").WriteTo(&stacks, 1) == nil && strings.Contains(stacks.String(), "net/http.serverHandler.ServeHTTP")
	}, time.Minute, 10*time.Millisecond)
	n.stop(t)
	require.Contains(t, []codes.Code{codes.Unavailable, codes.Canceled, codes.DeadlineExceeded}, status.Code(<-failed))
	resp := <-answered
	require.NotNil(t, resp, "the connection was closed without a response")
	require.Equal(t, http.StatusServiceUnavailable, resp.StatusCode)
	require.Equal(t, "1", resp.Header.Get("Retry-After"))
}

func TestNotReadyWithoutLog(t *testing.T) {
	c := testConfig(t.TempDir())
	n := startNode(t, c)
	require.Equal(t, api.Readiness{Ready: true}, n.Ready())

	// Without its log, the node is not ready and reports the reason.
	require.NoError(t, n.storage.Log.Close())
	var r api.Readiness
	require.Equal(t, http.StatusServiceUnavailable, n.get(t, "/readyz", &r))
	require.Contains(t, strings.Join(r.Reasons, "; "), "log")
	require.Equal(t, http.StatusOK, n.get(t, "/healthz", nil), "the process is healthy")
	_, err := n.Publish(t.Context(), &footfallv1.EventBatch{Events: []*footfallv1.Event{view("1", "e1", monday)}})
	require.Equal(t, codes.Unavailable, status.Code(err))
}

func TestPublishFailsBelowDiskReserve(t *testing.T) {
	c := testConfig(t.TempDir())
	c.DiskReserve = 1 << 60
	n := startNode(t, c)
	// The log checks the free space every few megabytes.
	var err error
	for i := 0; err == nil && i < 64; i++ {
		var events []*footfallv1.Event
		for j := range 400 {
			ev := view("1", fmt.Sprint(i, "-", j), monday)
			ev.GetPageView().Url = strings.Repeat(fmt.Sprint(i, j), 300)
			events = append(events, ev)
		}
		_, err = n.Publish(t.Context(), &footfallv1.EventBatch{Events: events})
	}
	require.Equal(t, codes.Unavailable, status.Code(err))
	require.ErrorContains(t, err, "below the reserve")
	r := n.Ready()
	require.False(t, r.Ready)
	require.Contains(t, strings.Join(r.Reasons, "; "), "free space on this disk")
	require.Equal(t, http.StatusOK, n.get(t, customerPath("1"), nil), "queries are still answered")
}

func TestRetentionKeepsState(t *testing.T) {
	clock := newFakeClock(monday)
	c := testConfig(t.TempDir())
	c.LogAge = 10 * 24 * time.Hour
	c.WarehouseInterval = time.Millisecond
	n := startNode(t, c, withNow(clock.now))
	// trim trims the logs once the warehouse has what they say.
	trim := func() {
		clock.set(clock.now().Add(time.Second))
		for _, st := range n.host.Status() {
			require.Eventually(t, func() bool {
				needed, err := n.host.FirstNeededOffset(t.Context(), st.Shard, st.Epoch)
				require.NoError(t, err)
				return needed == math.MaxUint64
			}, 20*time.Second, 5*time.Millisecond)
		}
		n.trimLogs(t)
	}
	const customers = 20
	day := func(d int) {
		var events []*footfallv1.Event
		for i := range customers {
			events = append(events, view(fmt.Sprint(i), fmt.Sprint("d", d), clock.now()))
		}
		n.publish(t, events...)
		n.waitIdle(t)
		require.NoError(t, n.host.Checkpoint(t.Context()))
	}
	firsts := func() (sum uint64) {
		for s := range c.Shards {
			first, _, err := n.storage.Log.Bounds(t.Context(), s)
			require.NoError(t, err)
			sum += first
		}
		return sum
	}
	day(0)
	trim()
	require.Zero(t, firsts(), "no record is old enough to trim")

	clock.set(monday.AddDate(0, 0, 9))
	day(9)
	clock.set(monday.AddDate(0, 0, 11))
	trim()
	trimmed := firsts()
	require.NotZero(t, trimmed, "the first day is trimmed")
	require.Equal(t, uint64(2*customers), n.appliedEvents(t), "the state still has the trimmed events")
	n.replayAll(t)

	day(11)
	n.replayAll(t)
	trim()
	require.Equal(t, trimmed, firsts(), "no other record is old enough")

	var h struct{ Truncated bool }
	require.Equal(t, http.StatusOK, n.get(t, customerPath("1")+"/history", &h))
	require.True(t, h.Truncated)

	// A year later the whole log is trimmed. The node still starts from its checkpoint.
	clock.set(monday.AddDate(1, 0, 0))
	trim()
	trim()
	n.stop(t)
	n = startNode(t, c, withNow(clock.now))
	got, err := n.GetCustomer(t.Context(), &footfallv1.GetCustomerRequest{CustomerId: "1"})
	require.NoError(t, err)
	require.Equal(t, uint64(3), got.GetLifetime().GetPageViews())
	n.replayAll(t)
}

// fixedRunner runs models that return the same value for every row.
type fixedRunner struct{ values map[string]float32 }

func (f fixedRunner) Version() string { return "fixed" }

func (f fixedRunner) Load(_ context.Context, _ string, c *inference.Contract, _ string) (inference.Session, error) {
	v, ok := f.values[c.Name]
	if !ok {
		return nil, errors.New("the graph has no such tensor")
	}
	return fixedSession(v), nil
}

type fixedSession float32

func (s fixedSession) Run(in inference.Batch, out []float32) error {
	for i := range in.Rows {
		out[i] = float32(s)
	}
	return nil
}

func (fixedSession) Close() error { return nil }

func writeModel(t *testing.T, dir, name, output string) {
	t.Helper()
	at := filepath.Join(dir, name, "1")
	require.NoError(t, os.MkdirAll(at, 0o755))
	require.NoError(t, os.WriteFile(filepath.Join(at, "saved_model.pb"), nil, 0o600))
	require.NoError(t, os.WriteFile(filepath.Join(at, "model.yaml"), []byte(`name: `+name+`
version: 1
description: test
inputs:
  - name: features
    tensor: features
    shape: [-1, 10]
    features: [recency_days, visit_days_7, visit_days_28, visit_days_84, log_spend_28, log_spend_84, gap_ewma, overdue, departments_28, discount_share_84]
outputs:
  - name: out
    tensor: output_0
    shape: [-1, 1]
`+output+`
data: {source: test, digest: "sha256:`+strings.Repeat("0", 64)+`", rows: 1, days: [1, 2]}
evaluation: {auc: 0.9}
trained_with: {keras: 3.12.0, tensorflow: 2.21.0, seed: 1}
created: 2026-01-01T00:00:00Z
`), 0o600))
}

func TestScoresAndSegments(t *testing.T) {
	c := testConfig(t.TempDir())
	c.Roles = config.Roles{config.RoleShards, config.RoleInference}
	c.InferenceRows = 1 // a shard's request has more rows, and must still be accepted
	writeModel(t, c.ModelsDir, "churn_risk", "    kind: probability")
	writeModel(t, c.ModelsDir, "customer_segmentation", "    kind: segment\nsegments:\n  - {id: 0, name: rare, description: x}\n  - {id: 1, name: weekly family shop, description: x}")
	writeModel(t, c.ModelsDir, "broken", "    kind: probability")
	n := startNode(t, c, withRunner(fixedRunner{map[string]float32{"churn_risk": 0.1, "customer_segmentation": 1}}))
	var events []*footfallv1.Event
	for i := range 100 {
		events = append(events, purchase(fmt.Sprint(i), "b", monday, "1"))
	}
	n.publish(t, events...)
	n.waitIdle(t)
	var got customerView
	require.Equal(t, http.StatusOK, n.get(t, customerPath("7"), &got))
	require.Equal(t, "weekly family shop", got.Segment)
	require.Len(t, got.Scores, 2)
	require.Equal(t, "churn_risk", got.Scores[0].Model)
	require.Equal(t, 0.1, got.Scores[0].Value)

	r := n.Ready()
	require.True(t, r.Ready)
	require.Len(t, r.Notes, 1)
	require.Contains(t, r.Notes[0], "model broken 1 cannot be loaded")
	require.EqualValues(t, 1, n.metric(t, "footfall_part_failing", "models"))
	models, err := n.ListModels(t.Context(), &footfallv1.ListModelsRequest{})
	require.NoError(t, err)
	require.Len(t, models.GetModels(), 3)
}

// Lists and audience rules see a customer's segment, whichever models score the customer before or
// after the segmentation model, and whatever the segment's ID.
func TestSegmentInListsAndRules(t *testing.T) {
	c := testConfig(t.TempDir())
	c.Roles = config.Roles{config.RoleShards, config.RoleInference}
	writeModel(t, c.ModelsDir, "churn_risk", "    kind: probability")
	writeModel(t, c.ModelsDir, "customer_segmentation", "    kind: segment\nsegments:\n  - {id: 0, name: rare, description: x}\n  - {id: 40, name: lapsed, description: x}")
	writeModel(t, c.ModelsDir, "purchase_prediction", "    kind: probability")
	n := startNode(t, c, withRunner(fixedRunner{map[string]float32{"churn_risk": 0.1, "customer_segmentation": 40, "purchase_prediction": 0.2}}))
	n.publish(t, purchase("1", "b", monday, "1"), purchase("2", "b", monday, "1"))
	n.waitIdle(t)

	var list struct{ Customers []struct{ Segment string } }
	require.Equal(t, http.StatusOK, n.get(t, "/v1/customers?where="+url.QueryEscape(`segment == "lapsed"`), &list))
	require.Len(t, list.Customers, 2)
	require.Equal(t, "lapsed", list.Customers[0].Segment)

	_, err := footfallv1.NewAudienceServiceClient(n.conn).SaveAudience(t.Context(), &footfallv1.SaveAudienceRequest{Name: "gone", Where: `segment == "lapsed"`})
	require.NoError(t, err)
	list.Customers = nil
	require.Eventually(t, func() bool {
		return n.get(t, "/v1/audiences/gone/customers", &list) == http.StatusOK && len(list.Customers) == 2
	}, 30*time.Second, 20*time.Millisecond)
}

// An audience lists its members with current values. Only the membership keeps the values at entry.
func TestAudienceListsCurrentValues(t *testing.T) {
	n := startNode(t, testConfig(t.TempDir()))
	_, err := footfallv1.NewAudienceServiceClient(n.conn).SaveAudience(t.Context(), &footfallv1.SaveAudienceRequest{Name: "buyers", Where: "spend > 0"})
	require.NoError(t, err)
	var list struct {
		Customers []struct{ Values map[string]float64 }
	}
	n.publish(t, purchase("1", "first", monday, "1"))
	require.Eventually(t, func() bool {
		return n.get(t, "/v1/audiences/buyers/customers", &list) == http.StatusOK && len(list.Customers) == 1
	}, 30*time.Second, 20*time.Millisecond)
	n.publish(t, purchase("1", "second", monday.Add(time.Hour), "2"))
	n.waitIdle(t)
	require.Equal(t, http.StatusOK, n.get(t, "/v1/audiences/buyers/customers", &list))
	require.Equal(t, map[string]float64{"spend": 3}, list.Customers[0].Values)
}

// TestNodeServesWithoutModels checks that a node without models is ready, notes that it has none,
// and serves a model that is trained later.
func TestNodeServesWithoutModels(t *testing.T) {
	for name, prepare := range map[string]func(dir string){
		"no directory": func(string) {},
		"broken model": func(dir string) { writeModel(t, dir, "broken", "    kind: probability") },
	} {
		t.Run(name, func(t *testing.T) {
			c := testConfig(t.TempDir())
			c.Roles = config.Roles{config.RoleShards, config.RoleInference}
			c.ModelsWatch = 100 * time.Millisecond
			prepare(c.ModelsDir)
			n := startNode(t, c, withRunner(fixedRunner{map[string]float32{"churn_risk": 0.1}}))
			n.publish(t, purchase("1", "b", monday, "1"))
			n.waitIdle(t)
			var got customerView
			require.Equal(t, http.StatusOK, n.get(t, customerPath("1"), &got))
			require.Empty(t, got.Scores)
			r := n.Ready()
			require.True(t, r.Ready)
			require.NotEmpty(t, r.Notes)
			if name == "no directory" {
				require.Contains(t, r.Notes[0], "footfall train")
			}

			// A new model is served without a restart.
			writeModel(t, c.ModelsDir, "churn_risk", "    kind: probability")
			require.Eventually(t, func() bool {
				n.publish(t, purchase("2", fmt.Sprint(rand.Uint64()), monday, "1"))
				n.waitIdle(t)
				return n.get(t, customerPath("2"), &got) == http.StatusOK && len(got.Scores) == 1
			}, 30*time.Second, 100*time.Millisecond)
		})
	}
}

func TestNodeMetrics(t *testing.T) {
	n := startNode(t, testConfig(t.TempDir()))
	n.publish(t, view("1", "e", monday))
	n.waitIdle(t)
	families, err := n.registry.Gather()
	require.NoError(t, err)
	names := map[string]bool{}
	for _, f := range families {
		names[f.GetName()] = true
	}
	for _, name := range []string{
		"footfall_build_info", "footfall_query_seconds", "footfall_events_rejected_total", "footfall_cluster_members",
		"footfall_shard_events_total", "footfall_shard_lag_messages", "footfall_apply_seconds", "footfall_log_messages_total",
		"footfall_disk_bytes", "footfall_log_trimmed_messages_total", "go_goroutines", "process_start_time_seconds",
	} {
		require.Contains(t, names, name)
	}
}

// TestStopBeforeStart checks that a node that is stopped while it starts does not start shards
// afterwards. Only the race detector finds such a start, and not each time.
func TestStopBeforeStart(t *testing.T) {
	local.SkipUnlessHeavy(t)
	c := testConfig(t.TempDir())
	for range 30 {
		n, err := New(Options{Config: c, Logger: slog.New(slog.DiscardHandler), Registry: prometheus.NewRegistry()})
		require.NoError(t, err)
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		require.NoError(t, n.Run(ctx))
	}
}
