package api

import (
	"bytes"
	"context"
	"encoding/json"
	"flag"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/test/bufconn"

	"footfall/actors"
	"footfall/actors/audiences"
	"footfall/actors/audiences/expression"
	"footfall/actors/fold"
	"footfall/actors/listing"
	"footfall/actors/logscan"
	"footfall/actors/sales"
	"footfall/behavior"
	"footfall/behavior/catalogue"
	"footfall/behavior/cycle"
	"footfall/behavior/value"
	"footfall/deploy/local"
	"footfall/internal/api/erasure"
	"footfall/internal/trackers"
	"footfall/messages"
	"footfall/messages/footfallv1"
)

var rewrite = flag.Bool("rewrite", false, "rewrite golden files")

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// golden compares with a file of testdata.
func golden(t *testing.T, name string, got []byte) {
	t.Helper()
	path := filepath.Join("testdata", name)
	if *rewrite {
		require.NoError(t, os.MkdirAll("testdata", 0o755))
		require.NoError(t, os.WriteFile(path, got, 0o600))
	}
	want, err := os.ReadFile(path)
	require.NoError(t, err)
	require.Equal(t, string(want), string(got))
}

// indent makes JSON readable without touching its numbers or order.
func indent(t *testing.T, b []byte) []byte {
	t.Helper()
	var out bytes.Buffer
	require.NoError(t, json.Indent(&out, bytes.TrimSpace(b), "", "  "))
	return append(out.Bytes(), '\n')
}

// scripted implements the host interfaces with the responses and errors that a test sets. The tests
// of package node use the real one.
type scripted struct {
	mu       sync.Mutex
	appended map[int][]*footfallv1.Event
	refused  []*footfallv1.RefusedEvent
	rejected map[string]messages.FieldError

	appendErr func(shard int) error
	askErr    error
	waitErr   error
	tickErr   error
	answer    *actors.Answer
	statuses  []actors.Status
	hot       map[int]actors.HeavyHitters
	verified  *logscan.Verification
	sizes     map[int]map[string]uint64
	rules     *footfallv1.LogRules
	panics    bool
}

const shardsOfTest = 4

// counted is a Trackers that only records its calls.
type counted struct {
	Trackers
	mu       sync.Mutex
	calls    map[string][]trackers.Call // by key
	refusals []string
}

func (c *counted) Count(caller string, calls []trackers.Call) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.calls == nil {
		c.calls = map[string][]trackers.Call{}
	}
	c.calls[caller] = append(c.calls[caller], calls...)
}

func (c *counted) Refuse(from, reason string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.refusals = append(c.refusals, from+": "+reason)
}

// noProducts is an empty Catalogue. Package node tests the real one.
type noProducts struct{ Catalogue }

func (noProducts) Sync(context.Context) (*catalogue.Catalogue, error) { return nil, nil }

// noCampaigns is a CampaignRunner without campaigns. The commands' tests use the real one.
type noCampaigns struct{ CampaignRunner }

func (noCampaigns) Sync(context.Context) error      { return nil }
func (noCampaigns) List() []*footfallv1.Campaign    { return nil }
func (noCampaigns) Get(string) *footfallv1.Campaign { return nil }
func (noCampaigns) Cap() *footfallv1.FrequencyCap   { return &footfallv1.FrequencyCap{} }
func (noCampaigns) Using(string) []string           { return nil }

// noDestinations is a Delivery without destinations. Package node tests the real one.
type noDestinations struct{ Delivery }

func (noDestinations) Shards() []uint32                        { return nil }
func (noDestinations) Destinations() []*footfallv1.Destination { return nil }

func (h *scripted) Append(_ context.Context, shard int, events []*footfallv1.Event) error {
	if h.appendErr != nil {
		if err := h.appendErr(shard); err != nil {
			return err
		}
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.appended == nil {
		h.appended = map[int][]*footfallv1.Event{}
	}
	h.appended[shard] = append(h.appended[shard], events...)
	return nil
}

// decodeByShard decodes the events that a host gets.
func decodeByShard(events []messages.EncodedEvent) map[int][]*footfallv1.Event {
	byShard := map[int][]*footfallv1.Event{}
	for _, encoded := range events {
		ev := &footfallv1.Event{}
		if err := ev.UnmarshalVT(encoded.Body); err != nil {
			panic(err)
		}
		byShard[encoded.Shard] = append(byShard[encoded.Shard], ev)
	}
	return byShard
}

func (h *scripted) AppendAll(ctx context.Context, events []messages.EncodedEvent) map[int]error {
	failed := map[int]error{}
	for shard, events := range decodeByShard(events) {
		if err := h.Append(ctx, shard, events); err != nil {
			failed[shard] = err
		}
	}
	return failed
}

func (h *scripted) AppendRefused(_ context.Context, shard int, events []*footfallv1.RefusedEvent) error {
	if h.appendErr != nil {
		if err := h.appendErr(shard); err != nil {
			return err
		}
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	h.refused = append(h.refused, events...)
	return nil
}

func (h *scripted) Catalogue() *catalogue.Catalogue { return nil }

func (h *scripted) Shop() *value.Shop { return value.NewShop(cycle.Settings{}) }

func (h *scripted) AudiencesAt(*actors.Answer, int64) []audiences.Member { return nil }

func (h *scripted) AppendApplied(ctx context.Context, shard int, events []messages.EncodedEvent) ([]fold.Result, error) {
	if err := h.Append(ctx, shard, decodeByShard(events)[shard]); err != nil {
		return nil, err
	}
	results := make([]fold.Result, len(events))
	for i := range results {
		results[i].Outcome = behavior.Applied
	}
	return results, nil
}

func (h *scripted) AwaitRelay(context.Context, int, int, uint64) (fold.Result, error) {
	return fold.Result{Outcome: behavior.Applied}, nil
}

func (h *scripted) NoteRejected(customerID, eventID string, f messages.FieldError) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.rejected == nil {
		h.rejected = map[string]messages.FieldError{}
	}
	h.rejected[customerID+" "+eventID] = f
}

func (h *scripted) Select(context.Context, int, *listing.Request) (*listing.Page, error) {
	return &listing.Page{}, h.askErr
}

func (h *scripted) FindNames(context.Context, int, *expression.NameFinder) error { return h.askErr }

func (h *scripted) Sales(context.Context, int) ([]sales.Day, int32, error) {
	return nil, 0, h.askErr
}

func (h *scripted) Ask(_ context.Context, id string) (*actors.Answer, error) {
	if h.panics {
		panic("a bug")
	}
	if h.askErr != nil {
		return nil, h.askErr
	}
	if h.answer == nil || h.answer.CustomerID != id {
		return nil, &actors.NotFoundError{CustomerID: id}
	}
	return h.answer, nil
}

func (h *scripted) AskWithOrders(ctx context.Context, id string) (*actors.Answer, error) {
	return h.Ask(ctx, id)
}

func (h *scripted) AskPurchases(ctx context.Context, id string) (*actors.Answer, error) {
	return h.Ask(ctx, id)
}

func (h *scripted) AskMany(ctx context.Context, ids []string) ([]*actors.Answer, error) {
	out := make([]*actors.Answer, len(ids))
	for i, id := range ids {
		if h.askErr != nil {
			return nil, h.askErr
		}
		out[i], _ = h.Ask(ctx, id) // nil where not found
	}
	return out, nil
}

func (h *scripted) WaitFor(ctx context.Context, _, eventID string) error {
	if eventID == "never" {
		<-ctx.Done()
		return ctx.Err()
	}
	return h.waitErr
}

func (h *scripted) History(context.Context, string, int, func(logscan.HistoryEntry) error) (bool, error) {
	return false, h.askErr
}

func (h *scripted) Stored(context.Context, []string) (logscan.Stored, error) {
	return logscan.Stored{}, nil
}
func (h *scripted) Tick(context.Context, string) (bool, error)           { return true, h.tickErr }
func (h *scripted) SetClock(context.Context, footfallv1.ClockMode) error { return nil }
func (h *scripted) Rules(context.Context, int) (*footfallv1.LogRules, error) {
	if h.rules == nil {
		return nil, &actors.NotActiveError{}
	}
	return h.rules, nil
}

func (h *scripted) EventRules() *messages.Rules { return nil }

func (h *scripted) SetRules(_ context.Context, rules *footfallv1.Rules) error {
	h.rules = &footfallv1.LogRules{Rules: rules, LastTick: h.rules.GetLastTick()}
	return nil
}

func (h *scripted) Clock() footfallv1.ClockMode                    { return footfallv1.ClockMode_CLOCK_MODE_DRIVEN }
func (h *scripted) FlushCatalogue()                                {}
func (h *scripted) WaitIdle(context.Context, bool) error           { return nil }
func (h *scripted) WaitShardIdle(context.Context, int, bool) error { return nil }
func (h *scripted) Status() []actors.Status                        { return h.statuses }
func (h *scripted) HeavyHitters(_ context.Context, shard, limit int) (actors.HeavyHitters, error) {
	hot, ok := h.hot[shard]
	if !ok {
		return hot, &actors.NotActiveError{Shard: shard}
	}
	hot.Customers = hot.Customers[:min(len(hot.Customers), limit)]
	return hot, nil
}

func (h *scripted) AudienceSizes(shard int) (sizes map[string]uint64, evaluating bool, err error) {
	if sizes = h.sizes[shard]; sizes == nil {
		return nil, true, &actors.NotActiveError{Shard: shard}
	}
	return sizes, shard == 2, nil
}

func (h *scripted) Verify(context.Context, int) (*logscan.Verification, error) {
	return h.verified, nil
}

// served is a running API with clients.
type served struct {
	*footfallClients
	url      string
	registry *prometheus.Registry
	api      *API
}

type footfallClients struct {
	footfallv1.IngestServiceClient
	footfallv1.CustomerServiceClient
	footfallv1.AdminServiceClient
	conn *grpc.ClientConn
}

// testHost is one fake for all host interfaces.
type testHost interface {
	IngestHost
	QueryHost
	AudienceHost
	AdminHost
	erasure.Host
}

func withHost(h testHost) func(*Options) {
	return func(o *Options) { o.Ingest, o.Queries, o.AudienceSizes, o.Admin, o.Erasure = h, h, h, h, h }
}

func serve(t *testing.T, h testHost, change ...func(*Options)) *served {
	t.Helper()
	reg := prometheus.NewRegistry()
	m := NewMetrics(reg, "v-test")
	m.RegisterMembers(reg)
	o := Options{
		Identity: Identity{
			Cluster: "production",
			Name:    "a", Version: "v-test", Roles: []string{"shards"}, Shards: shardsOfTest, Currency: "USD",
			Calendar: behavior.NewCalendar(time.UTC), Timezone: "UTC", Started: time.Unix(1500000000, 0),
			HTTPAddress: "127.0.0.1:8080", GRPCAddress: "127.0.0.1:8081",
		},
		Limits:   Limits{Message: 1 << 20, Ingest: 4 << 20, Query: 5 * time.Second, Streams: 1024, Headers: 10 * time.Second},
		Trackers: &counted{}, Delivery: noDestinations{}, Campaigns: noCampaigns{}, Catalogue: noProducts{}, Audiences: &definitions{list: []*footfallv1.Audience{}},
		Ready:   func() Readiness { return Readiness{Ready: true} },
		LogErr:  func(context.Context) error { return nil },
		State:   func() string { return "active" },
		Now:     func() time.Time { return time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC) },
		Metrics: m, Gatherer: reg, Logger: slog.New(slog.DiscardHandler),
	}
	withHost(h)(&o)
	for _, f := range change {
		f(&o)
	}
	a, err := New(o)
	require.NoError(t, err)
	web := httptest.NewServer(a.HTTP.Handler)
	t.Cleanup(web.Close)

	pipe := bufconn.Listen(1 << 20)
	local.ServeGRPC(t, a.GRPC, pipe)
	conn, err := grpc.NewClient("passthrough:///node", grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) { return pipe.DialContext(ctx) }))
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, conn.Close()) })
	return &served{
		footfallClients: &footfallClients{
			footfallv1.NewIngestServiceClient(conn), footfallv1.NewCustomerServiceClient(conn),
			footfallv1.NewAdminServiceClient(conn), conn,
		},
		url: web.URL, registry: reg, api: a,
	}
}

type reply struct {
	code   int
	body   string
	header http.Header
}

// err reads the error of a reply.
func (r reply) err(t *testing.T) Error {
	t.Helper()
	require.Equal(t, "application/json", r.header.Get("Content-Type"), r.body)
	var b struct{ Error Error }
	require.NoError(t, json.Unmarshal([]byte(r.body), &b), r.body)
	return b.Error
}

func (s *served) do(t *testing.T, method, path, contentType string, body io.Reader, header ...string) reply {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), method, s.url+path, body)
	require.NoError(t, err)
	if contentType != "" {
		req.Header.Set("Content-Type", contentType)
	}
	for i := 0; i < len(header); i += 2 {
		req.Header.Set(header[i], header[i+1])
	}
	resp, err := http.DefaultClient.Do(req)
	require.NoError(t, err)
	defer resp.Body.Close()
	b, err := io.ReadAll(resp.Body)
	require.NoError(t, err)
	return reply{resp.StatusCode, string(b), resp.Header}
}

func (s *served) get(t *testing.T, path string) reply {
	t.Helper()
	return s.do(t, http.MethodGet, path, "", nil)
}

func (s *served) post(t *testing.T, path, body string) reply {
	t.Helper()
	return s.do(t, http.MethodPost, path, typeJSON, strings.NewReader(body))
}

// series returns the values of a metric by their first label, "" where it has none.
func (s *served) series(t *testing.T, name string) map[string]float64 {
	t.Helper()
	families, err := s.registry.Gather()
	require.NoError(t, err)
	out := map[string]float64{}
	for _, f := range families {
		if f.GetName() != name {
			continue
		}
		for _, m := range f.GetMetric() {
			label := ""
			if len(m.GetLabel()) > 0 {
				label = m.GetLabel()[0].GetValue()
			}
			out[label] = m.GetCounter().GetValue() + m.GetGauge().GetValue() + float64(m.GetHistogram().GetSampleCount())
		}
	}
	return out
}
