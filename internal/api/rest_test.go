package api

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/http/httptrace"
	"net/url"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"
	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc/codes"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	reflectionpb "google.golang.org/grpc/reflection/grpc_reflection_v1"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"footfall/actors"
	"footfall/actors/fold"
	"footfall/actors/logscan"
	"footfall/behavior"
	"footfall/messages"
	"footfall/messages/footfallv1"
)

// customer returns the answer for a customer with three events.
func customer(t *testing.T, id string) *actors.Answer {
	t.Helper()
	cal := behavior.NewCalendar(time.UTC)
	var (
		rec behavior.Record
		ev  behavior.Event
	)
	for i, text := range []string{
		`{"event_id":"b1","customer_id":"x","time":"2017-01-01T11:00:00Z","purchase":{"lines":[{"department":"PASTRY","quantity":1,"amount":"0.50","discount":"0.10"},{"department":"DELI","quantity":2,"amount":"12.25"}]}}`,
		`{"event_id":"b2","customer_id":"x","time":"2017-01-08T12:00:00Z","purchase":{"lines":[{"department":"DELI","quantity":1,"amount":"3.00"}]}}`,
		`{"event_id":"p1","customer_id":"x","time":"2017-01-08T13:00:00Z","profile":{"attributes":{"household":"2","age":"35-44"}}}`,
	} {
		e := parsed(t, text)
		require.NoError(t, behavior.Flatten(e, &ev))
		var out behavior.Outcome
		rec, out = behavior.Apply(rec, &ev, cal)
		require.Equal(t, behavior.Applied, out, i)
	}
	return &actors.Answer{
		CustomerID: id, Shard: messages.ShardOf(id, shardsOfTest), Epoch: 1, Record: rec, Calendar: cal, Next: 42,
		AsOf: time.Date(2017, 1, 10, 0, 0, 0, 0, time.UTC).UnixMilli(),
		Scores: []fold.Score{
			{Model: "churn_risk", Version: "1", Value: 0.1, Epoch: 1, Position: messages.Position{Offset: 41}, Time: 1484000000000},
			{Model: "customer_segmentation", Version: "2", Value: 3, Epoch: 1, Position: messages.Position{Offset: 41}, Time: 1484000000000},
		},
	}
}

func withModelsAndDeadLetters(o *Options) {
	o.Models, o.DeadLetters = &scriptedModels{}, newStore(
		&footfallv1.DeadLetter{
			Id: "1-7-0", Source: "footfall.events.1", Shard: 1, Offset: 7, Field: "time", Reason: "is required", ContentType: messages.ContentProtobuf,
			Type: messages.TypeEvent, EventId: "e", CustomerId: "900", Body: []byte("\n\x01e\x12\x03900"),
		},
		&footfallv1.DeadLetter{Id: "1-8-0", Source: "footfall.events.1", Shard: 1, Offset: 8, Reason: "unreadable", Body: []byte{0, 1, 0xff}},
	)
}

func TestAnswersAsJSON(t *testing.T) {
	h := &scripted{answer: customer(t, "900"), statuses: []actors.Status{
		{Shard: 0, State: messages.ShardActive, Epoch: 3, Next: 43, Lag: 1, Customers: 7, Resident: 5, ResidentBytes: 5000, Events: 1 << 53, LastTick: "2017-01-09", LastCheckpoint: time.Unix(1484000000, 0)},
		{Shard: 1, State: messages.ShardFailed, Err: &messages.LogGapError{Shard: 1, Want: 3, First: 9}, LastTick: "2017-01-08"},
	}}
	s := serve(t, h, withModelsAndDeadLetters)
	for name, path := range map[string]string{
		"customer.json":    "/v1/customers/900",
		"cluster.json":     "/v1/cluster",
		"shards.json":      "/v1/shards",
		"models.json":      "/v1/models",
		"deadletters.json": "/v1/deadletters?limit=1&reason=TIME:%20is",
		"deadletter.json":  "/v1/deadletters/1-7-0",
		"readyz.json":      "/readyz",
		"healthz.json":     "/healthz",
	} {
		t.Run(name, func(t *testing.T) {
			r := s.get(t, path)
			require.Equal(t, http.StatusOK, r.code, r.body)
			require.Equal(t, "application/json", r.header.Get("Content-Type"))
			golden(t, name, indent(t, []byte(r.body)))
		})
	}
	t.Run("batch", func(t *testing.T) {
		r := s.post(t, "/v1/customers:batchGet", `{"customer_ids":["nobody","900"],"at":"2017-01-10T12:00:00Z"}`)
		require.Equal(t, http.StatusOK, r.code, r.body)
		golden(t, "batch.json", indent(t, []byte(r.body)))
	})
	t.Run("a later time", func(t *testing.T) {
		r := s.get(t, "/v1/customers/900?at=2017-01-20T00:00:00Z")
		require.Contains(t, r.body, `"as_of":{"time":"2017-01-20T00:00:00Z","offset":41,"stale_ms":0}`)
		require.Contains(t, r.body, `"features":{"recency_days":11.5,"visit_days_7":0,`)
	})
	t.Run("clock", func(t *testing.T) {
		for _, mode := range []string{"wall", "driven", "CLOCK_MODE_WALL"} {
			r := s.post(t, "/v1/clock:set", `{"mode":"`+mode+`"}`)
			require.Equal(t, http.StatusOK, r.code, r.body)
		}
		for _, date := range []string{"1970-01-01", "2017-01-01", "2026-03-01"} {
			r := s.post(t, "/v1/clock:tick", `{"date":"`+date+`"}`)
			require.Equal(t, http.StatusOK, r.code, r.body)
			require.JSONEq(t, `{"appended":true}`, r.body)
		}
	})
}

func TestErrorsByREST(t *testing.T) {
	rejected := &actors.RejectedError{EventID: "e", FieldError: messages.FieldError{Field: "time", Reason: "is required"}}
	for _, tt := range []struct {
		name, method, path, body string
		host                     *scripted
		code                     int
		want                     Error
	}{
		{"unknown customer", "GET", "/v1/customers/nobody", "", &scripted{}, 404, Error{"not_found", `there is no customer "nobody"`, ""}},
		{"rejected", "GET", "/v1/customers/900?wait_for=e", "", &scripted{waitErr: rejected}, 409, Error{"aborted", `event "e" was rejected: time: is required`, "time"}},
		{"busy", "GET", "/v1/customers/900", "", &scripted{askErr: &actors.BusyError{Shard: 2}}, 429, Error{"resource_exhausted", "shard 2 has too many queries in flight: try again", ""}},
		{"not active", "GET", "/v1/customers/900", "", &scripted{askErr: &actors.NotActiveError{Shard: 2, State: messages.ShardRecovering}}, 503, Error{"unavailable", "shard 2 is recovering", ""}},
		{"corrupt", "GET", "/v1/customers/900", "", &scripted{askErr: &messages.CorruptError{What: "log", Reason: "sum"}}, 500, Error{"data_loss", "corrupt: log: sum", ""}},
		{"a bug", "GET", "/v1/customers/900", "", &scripted{askErr: errors.New("surprise")}, 500, Error{"internal", "surprise", ""}},
		{"a panic", "GET", "/v1/customers/900", "", &scripted{panics: true}, 500, Error{"internal", "the node failed on this call; see its log", ""}},
		{"at", "GET", "/v1/customers/900?at=2017-01-08T12:59:59Z", "", &scripted{}, 400, Error{"invalid_argument", `at: must not be before 2017-01-08T13:00:00Z, the latest event of customer "900": this node has no warehouse with earlier states`, "at"}},
		{"at far away", "GET", "/v1/customers/900?at=2300-01-01T00:00:00Z", "", &scripted{}, 400, Error{"invalid_argument", "at: must not be after 2200", "at"}},
		{"at unreadable", "GET", "/v1/customers/900?at=tomorrow", "", &scripted{}, 400, Error{"invalid_argument", `at: must be a time such as "2017-01-01T11:53:26Z", not "tomorrow"`, "at"}},
		{"unknown parameter", "GET", "/v1/customers/900?wait=e", "", &scripted{}, 400, Error{"invalid_argument", "wait: no such parameter: the call takes wait_for, at, explain, allow_stale, forecast", "wait"}},
		{"a call without parameters", "GET", "/v1/shards?limit=5", "", &scripted{}, 400, Error{"invalid_argument", "limit: no such parameter: the call takes none", "limit"}},
		{"the first of many", "GET", "/v1/cluster?b=1&a", "", &scripted{}, 400, Error{"invalid_argument", "a: no such parameter: the call takes none", "a"}},
		{"parameters of a body's call", "POST", "/v1/clock:tick?date=2017-01-01", "{}", &scripted{}, 400, Error{"invalid_argument", "date: no such parameter: the call takes none", "date"}},
		{"parameters of events", "POST", "/v1/events?producer=x", visit("e", "1"), &scripted{}, 400, Error{"invalid_argument", "producer: no such parameter: the call takes wait", "producer"}},
		{"parameters of no path", "GET", "/v1/nothing?a=1", "", &scripted{}, 404, Error{"not_found", "there is no endpoint /v1/nothing: /openapi.json lists all endpoints", ""}},
		{"the path's field", "GET", "/v1/customers/900?customer_id=901", "", &scripted{}, 400, Error{"invalid_argument", "customer_id: no such parameter: the call takes wait_for, at, explain, allow_stale, forecast", "customer_id"}},
		{"twice", "GET", "/v1/customers/900?wait_for=a&wait_for=b", "", &scripted{}, 400, Error{"invalid_argument", "wait_for: is given twice", "wait_for"}},
		{"limit", "GET", "/v1/customers/900/history?limit=x", "", &scripted{}, 400, Error{"invalid_argument", `limit: must be a whole number, 0 or more, not "x"`, "limit"}},
		{"limit too high", "GET", "/v1/deadletters?limit=10001", "", &scripted{}, 400, Error{"invalid_argument", "limit: must be at most 10000", "limit"}},
		{"a slash that is not escaped", "GET", "/v1/customers/a/b", "", &scripted{}, 404, Error{"not_found", "there is no endpoint /v1/customers/a/b: /openapi.json lists all endpoints", ""}},
		{"by query without an ID", "GET", "/v1/customers:get?at=2017-01-10T12:00:00Z", "", &scripted{}, 400, Error{"invalid_argument", "id: is required: /v1/customers:get?id=900", "id"}},
		{"by query with two IDs", "GET", "/v1/customers:get?id=1&id=2", "", &scripted{}, 400, Error{"invalid_argument", "id: is given twice", "id"}},
		{"by query with an unknown parameter", "GET", "/v1/customers:get?id=900&wait=e", "", &scripted{}, 400, Error{"invalid_argument", "wait: no such parameter: the call takes wait_for, at, explain, allow_stale, forecast", "wait"}},
		{"a file's format", "GET", "/v1/customers:export?format=xls", "", &scripted{}, 400, Error{"invalid_argument", `format: must be csv, excel or ndjson, not "xls"`, "format"}},
		{"a file of no audience", "GET", "/v1/customers:export?audience=x", "", &scripted{}, 404, Error{"not_found", `there is no audience "x"`, ""}},
		{"control character", "GET", "/v1/customers/a%0Ab", "", &scripted{}, 400, Error{"invalid_argument", "customer_id: must not contain control characters", "customer_id"}},
		{"not UTF-8", "GET", "/v1/customers/%ff", "", &scripted{}, 400, Error{"invalid_argument", "customer_id: is not valid UTF-8", "customer_id"}},
		{"no ID", "GET", "/v1/customers/", "", &scripted{}, 400, Error{"invalid_argument", "customer_id: is required", "customer_id"}},
		{"dots", "GET", "/v1/customers/%2e%2e", "", &scripted{}, 400, Error{"invalid_argument", `customer_id: must not be "." or ".."`, "customer_id"}},
		{"no such path", "GET", "/v1/nothing", "", &scripted{}, 404, Error{"not_found", "there is no endpoint /v1/nothing: /openapi.json lists all endpoints", ""}},
		{"no such page", "GET", "/nothing", "", &scripted{}, 404, Error{"not_found", "there is no endpoint /nothing: /openapi.json lists all endpoints", ""}},
		{"wrong method", "DELETE", "/v1/customers/900/history", "", &scripted{}, 405, Error{"method_not_allowed", "/v1/customers/900/history does not accept DELETE: use GET or HEAD", ""}},
		{"wrong method of a page", "POST", "/metrics", "", &scripted{}, 405, Error{"method_not_allowed", "/metrics does not accept POST: use GET or HEAD", ""}},
		{"no customers", "POST", "/v1/customers:batchGet", `{}`, &scripted{}, 400, Error{"invalid_argument", "customer_ids: must name 1 to 1000 customers, not 0", "customer_ids"}},
		{"one is invalid", "POST", "/v1/customers:batchGet", `{"customer_ids":["1","a\tb"]}`, &scripted{}, 400, Error{"invalid_argument", `customer_ids[1]: must not contain control characters`, "customer_ids[1]"}},
		{"one is there twice", "POST", "/v1/customers:batchGet", `{"customer_ids":["1","1"]}`, &scripted{}, 400, Error{"invalid_argument", "customer_ids[1]: repeats customer_ids[0]", "customer_ids[1]"}},
		{"unknown field", "POST", "/v1/customers:batchGet", `{"ids":[]}`, &scripted{}, 400, Error{"invalid_argument", "ids: no such field", "ids"}},
		{"field of another case", "POST", "/v1/customers:batchGet", `{"CustomerIds":[]}`, &scripted{}, 400, Error{"invalid_argument", "CustomerIds: no such field: did you mean customer_ids?", "CustomerIds"}},
		{"field that is no name", "POST", "/v1/clock:tick", `{"a \"b\": c":1}`, &scripted{}, 400, Error{"invalid_argument", `"a \"b\": c": no such field`, `"a \"b\": c"`}},
		{"field twice", "POST", "/v1/clock:set", `{"mode":"wall","mode":"driven"}`, &scripted{}, 400, Error{"invalid_argument", "mode: is given twice", "mode"}},
		{"a number for an ID", "POST", "/v1/customers:batchGet", `{"customer_ids":["1",900]}`, &scripted{}, 400, Error{"invalid_argument", "customer_ids[1]: must be a string, not the number 900", "customer_ids[1]"}},
		{"no time", "POST", "/v1/customers:batchGet", `{"customer_ids":["1"],"at":"noon"}`, &scripted{}, 400, Error{"invalid_argument", `at: must be a time such as "2017-01-01T11:53:26Z", not "noon"`, "at"}},
		{"a number for a date", "POST", "/v1/clock:tick", `{"date":20170101}`, &scripted{}, 400, Error{"invalid_argument", "date: must be a string, not the number 20170101", "date"}},
		{"an array for a mode", "POST", "/v1/clock:set", `{"mode":["wall"]}`, &scripted{}, 400, Error{"invalid_argument", "mode: must be a word, not an array", "mode"}},
		{"no object", "POST", "/v1/clock:tick", `["2017-01-01"]`, &scripted{}, 400, Error{"invalid_argument", "body: must be an object, not an array", "body"}},
		{"truncated", "POST", "/v1/clock:tick", `{"date":"2017-`, &scripted{}, 400, Error{"invalid_argument", "body: malformed JSON at byte 14: the body is truncated", "body"}},
		{"mode", "POST", "/v1/clock:set", `{"mode":"sun"}`, &scripted{}, 400, Error{"invalid_argument", `mode: must be wall or driven, not "sun"`, "mode"}},
		{"no mode", "POST", "/v1/clock:set", `{}`, &scripted{}, 400, Error{"invalid_argument", "mode: must be wall or driven", "mode"}},
		{"date", "POST", "/v1/clock:tick", `{"date":"1.1.2017"}`, &scripted{}, 400, Error{"invalid_argument", `date: must be a day such as "2017-01-31", not "1.1.2017"`, "date"}},
		{"a date that has not begun", "POST", "/v1/clock:tick", `{"date":"2026-03-02"}`, &scripted{}, 400, Error{"invalid_argument", "date: must not be after 2026-03-01, which is today in UTC: 2026-03-02 has not begun", "date"}},
		{"a date far ahead", "POST", "/v1/clock:tick", `{"date":"9999-12-31"}`, &scripted{}, 400, Error{"invalid_argument", "date: must not be after 2026-03-01, which is today in UTC: 9999-12-31 has not begun", "date"}},
		{"a date before all", "POST", "/v1/clock:tick", `{"date":"1969-12-31"}`, &scripted{}, 400, Error{"invalid_argument", "date: must not be before 1970-01-01, not 1969-12-31", "date"}},
		{"tick under a wall clock", "POST", "/v1/clock:tick", `{"date":"2017-01-01"}`, &scripted{tickErr: actors.ErrClock}, 400, Error{"failed_precondition", actors.ErrClock.Error(), ""}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			h := tt.host
			h.answer = customer(t, "900")
			s := serve(t, h)
			r := s.do(t, tt.method, tt.path, typeJSON, strings.NewReader(tt.body))
			require.Equal(t, tt.code, r.code, r.body)
			require.Equal(t, tt.want, r.err(t))
			require.Equal(t, tt.code == 405, r.header.Get("Allow") == "GET, HEAD")
			if tt.code == 429 || tt.code == 503 {
				require.Equal(t, "1", r.header.Get("Retry-After"))
			}
		})
	}
}

func TestCustomerIDsInPaths(t *testing.T) {
	for _, id := range []string{
		"900", "a b", "a+b", "a:b", "x:batchGet", "ünï-çødé", "日本", "100%", "%2F", "%25", "a?b", "a#b", "a&b=c",
		"a;b", "history", "...", "a\\b", "'\"<>", "a@b.example", "~", "customers", "guest:7",
		"a/b", "/", "a//b", "/../b", "a/history", "https://shop.example/c/7?x=%2F", "a%2Fb",
	} {
		t.Run(id, func(t *testing.T) {
			h := &scripted{answer: customer(t, id)}
			s := serve(t, h)
			for _, path := range []string{url.PathEscape(id), hex(id)} {
				r := s.get(t, "/v1/customers/"+path)
				require.Equal(t, http.StatusOK, r.code, r.body)
				var got struct {
					CustomerID string `json:"customer_id"`
				}
				require.NoError(t, json.Unmarshal([]byte(r.body), &got))
				require.Equal(t, id, got.CustomerID)
				require.Equal(t, http.StatusOK, s.get(t, "/v1/customers/"+path+"/history").code)
			}
			r := s.get(t, "/v1/customers:get?id="+url.QueryEscape(id))
			require.Equal(t, http.StatusOK, r.code, r.body)
			require.Equal(t, s.get(t, "/v1/customers/"+url.PathEscape(id)).body, r.body)
		})
	}
}

// requests records the requests that reach the service of customers.
type requests struct {
	footfallv1.UnimplementedCustomerServiceServer
	got []proto.Message
}

func (r *requests) GetCustomer(_ context.Context, m *footfallv1.GetCustomerRequest) (*footfallv1.Customer, error) {
	r.got = append(r.got, m)
	return &footfallv1.Customer{}, nil
}

func (r *requests) GetHistory(_ context.Context, m *footfallv1.GetHistoryRequest) (*footfallv1.GetHistoryResponse, error) {
	r.got = append(r.got, m)
	return &footfallv1.GetHistoryResponse{}, nil
}

func (r *requests) EraseCustomer(_ context.Context, m *footfallv1.EraseCustomerRequest) (*footfallv1.EraseReceipt, error) {
	r.got = append(r.got, m)
	return &footfallv1.EraseReceipt{}, nil
}

// An ID with a slash arrives unchanged, with all parameters.
func TestSlashesReachTheService(t *testing.T) {
	service := &requests{}
	metrics := NewMetrics(prometheus.NewRegistry(), "v-test")
	conn := newInProcess(&interceptor{metrics: metrics, logger: slog.New(slog.DiscardHandler), queryTimeout: time.Minute, stopping: make(chan struct{})}, nil, nil, nil, nil, nil, nil, nil)
	customers := conn.services["/footfall.v1.CustomerService/"]
	customers.impl = service
	conn.services["/footfall.v1.CustomerService/"] = customers
	gateway, err := newGateway(conn)
	require.NoError(t, err)
	web := httptest.NewServer(http.HandlerFunc((&server{gateway: gateway, limits: Limits{Message: 1 << 20}}).serveREST))
	defer web.Close()
	at := &timestamppb.Timestamp{Seconds: 1_796_896_800}
	for _, tt := range []struct {
		method, path string
		want         proto.Message
	}{
		{"GET", "/v1/customers/a%2Fb?wait_for=x%2Fy&at=2026-12-10T10:00:00Z", &footfallv1.GetCustomerRequest{CustomerId: "a/b", WaitFor: "x/y", At: at}},
		{"GET", "/v1/customers:get?id=a/b&wait_for=x/y&at=2026-12-10T10:00:00Z", &footfallv1.GetCustomerRequest{CustomerId: "a/b", WaitFor: "x/y", At: at}},
		{"HEAD", "/v1/customers:get?id=a%252Fb&allow_stale=true", &footfallv1.GetCustomerRequest{CustomerId: "a%2Fb", AllowStale: true}},
		{"GET", "/v1/customers/a%2fb/history?limit=5", &footfallv1.GetHistoryRequest{CustomerId: "a/b", Limit: 5}},
		{"DELETE", "/v1/customers/a%2Fb?dry_run=true&reason=asked", &footfallv1.EraseCustomerRequest{CustomerId: "a/b", DryRun: true, Reason: "asked"}},
		{"DELETE", "/v1/customers/a%2Fhistory", &footfallv1.EraseCustomerRequest{CustomerId: "a/history"}},
	} {
		service.got = nil
		req, err := http.NewRequestWithContext(t.Context(), tt.method, web.URL+tt.path, nil)
		require.NoError(t, err)
		resp, err := http.DefaultClient.Do(req)
		require.NoError(t, err)
		require.NoError(t, resp.Body.Close())
		require.Equal(t, http.StatusOK, resp.StatusCode, tt.path)
		require.Len(t, service.got, 1)
		require.True(t, proto.Equal(tt.want, service.got[0]), "%s %s: %v", tt.method, tt.path, service.got[0])
	}
}

// hex escapes every byte.
func hex(s string) string {
	var b strings.Builder
	for i := range len(s) {
		fmt.Fprintf(&b, "%%%02x", s[i])
	}
	return b.String()
}

func TestDeadlines(t *testing.T) {
	h := &scripted{answer: customer(t, "900")}
	s := serve(t, h, func(o *Options) { o.Limits.Query = 20 * time.Millisecond })
	r := s.get(t, "/v1/customers/900?wait_for=never")
	require.Equal(t, http.StatusGatewayTimeout, r.code, r.body)
	require.Equal(t, Error{"deadline_exceeded", `event "never" of customer "900" was not applied: not done within the deadline`, ""}, r.err(t))

	// A client's own deadline takes precedence, shorter or longer.
	s = serve(t, h, func(o *Options) { o.Limits.Query = time.Hour })
	r = s.do(t, "GET", "/v1/customers/900?wait_for=never", "", nil, "Grpc-Timeout", "20m")
	require.Equal(t, http.StatusGatewayTimeout, r.code, r.body)
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Millisecond)
	defer cancel()
	_, err := s.GetCustomer(ctx, &footfallv1.GetCustomerRequest{CustomerId: "900", WaitFor: "never"})
	require.Equal(t, codes.DeadlineExceeded, status.Code(err))
}

func TestErrorsByGRPC(t *testing.T) {
	h := &scripted{
		answer:  customer(t, "900"),
		waitErr: &actors.RejectedError{EventID: "e", FieldError: messages.FieldError{Field: "time", Reason: "is required"}},
	}
	s := serve(t, h)
	_, err := s.GetCustomer(t.Context(), &footfallv1.GetCustomerRequest{CustomerId: "900", WaitFor: "e"})
	st := status.Convert(err)
	require.Equal(t, codes.Aborted, st.Code())
	bad, ok := st.Details()[0].(*errdetails.BadRequest)
	require.True(t, ok)
	require.Equal(t, "time", bad.GetFieldViolations()[0].GetField())

	h.askErr = &actors.BusyError{Shard: 1}
	_, err = s.GetCustomer(t.Context(), &footfallv1.GetCustomerRequest{CustomerId: "900"})
	st = status.Convert(err)
	require.Equal(t, codes.ResourceExhausted, st.Code())
	require.IsType(t, &errdetails.RetryInfo{}, st.Details()[0])

	h.askErr, h.panics = nil, true
	_, err = s.GetCustomer(t.Context(), &footfallv1.GetCustomerRequest{CustomerId: "900"})
	require.Equal(t, codes.Internal, status.Code(err))
	h.panics = false
	_, err = s.GetCustomer(t.Context(), &footfallv1.GetCustomerRequest{CustomerId: "900"})
	require.NoError(t, err, "the node survives a panic")
	require.Equal(t, map[string]float64{"": 1}, s.series(t, "footfall_api_panics_total"))

	_, err = s.GetCustomer(t.Context(), &footfallv1.GetCustomerRequest{CustomerId: "900", At: &timestamppb.Timestamp{Nanos: -1}})
	require.Equal(t, "at: is not a valid time", status.Convert(err).Message())
	_, err = s.Publish(t.Context(), &footfallv1.EventBatch{})
	require.Equal(t, codes.InvalidArgument, status.Code(err))
	_, err = s.Publish(t.Context(), &footfallv1.EventBatch{Events: []*footfallv1.Event{{EventId: strings.Repeat("x", 2<<20)}}})
	require.Equal(t, codes.ResourceExhausted, status.Code(err), "beyond the largest message")
}

func TestPublishByGRPC(t *testing.T) {
	h := &scripted{}
	s := serve(t, h)
	r, err := s.Publish(t.Context(), &footfallv1.EventBatch{Events: []*footfallv1.Event{
		parsed(t, visit("e1", "900")), {EventId: "e2", CustomerId: "\xff"}, parsed(t, visit("e3", "901")),
	}})
	if err == nil {
		require.Equal(t, uint32(2), r.GetAccepted())
		require.Equal(t, uint32(1), r.GetRejected()[0].GetIndex())
		require.Equal(t, "customer_id", r.GetRejected()[0].GetField())
		return
	}
	// This client refuses to send invalid UTF-8; others send it.
	r, err = s.Publish(t.Context(), &footfallv1.EventBatch{Events: []*footfallv1.Event{
		parsed(t, visit("e1", "900")), {EventId: "e2", CustomerId: "a\tb"}, parsed(t, visit("e3", "901")),
	}})
	require.NoError(t, err)
	require.Equal(t, uint32(2), r.GetAccepted())
	require.Len(t, r.GetRejected(), 1)
	require.Equal(t, "customer_id", r.GetRejected()[0].GetField())
}

func TestVerifyStreams(t *testing.T) {
	differences := make([]logscan.Difference, maxDifferences+3)
	h := &scripted{verified: &logscan.Verification{Events: 5, Customers: 2, Next: 9, Differences: differences}}
	s := serve(t, h)
	stream, err := s.Verify(t.Context(), &footfallv1.VerifyRequest{Shards: []uint32{3, 1, 3}})
	require.NoError(t, err)
	var got []*footfallv1.VerifyProgress
	for {
		p, err := stream.Recv()
		if errors.Is(err, io.EOF) {
			break
		}
		require.NoError(t, err)
		got = append(got, p)
	}
	require.Len(t, got, 2)
	require.Equal(t, uint32(1), got[0].GetShard())
	require.Equal(t, []uint32{2, 2}, []uint32{got[1].GetDone(), got[1].GetTotal()})
	require.Len(t, got[0].GetDifferences(), maxDifferences+1)
	require.Equal(t, "and 3 more", got[0].GetDifferences()[maxDifferences])

	stream, err = s.Verify(t.Context(), &footfallv1.VerifyRequest{Shards: []uint32{shardsOfTest}})
	require.NoError(t, err)
	_, err = stream.Recv()
	require.Equal(t, "shards: must be from 0 to 3, not 4", status.Convert(err).Message())
}

// TestStoppingNodeClosesConnections checks that a client's next call uses another connection, over
// HTTP/1.1 and HTTP/2.
func TestStoppingNodeClosesConnections(t *testing.T) {
	var stopping atomic.Bool
	s := serve(t, &scripted{}, func(o *Options) {
		o.State = func() string {
			if stopping.Load() {
				return stateDraining
			}
			return "active"
		}
	})
	for _, http2 := range []bool{false, true} {
		web := httptest.NewUnstartedServer(s.api.HTTP.Handler)
		web.EnableHTTP2 = http2
		web.StartTLS()
		t.Cleanup(web.Close)
		reused := func() (again bool) {
			trace := &httptrace.ClientTrace{GotConn: func(c httptrace.GotConnInfo) { again = c.Reused }}
			r, err := http.NewRequestWithContext(httptrace.WithClientTrace(t.Context(), trace), http.MethodGet, web.URL+"/healthz", nil)
			require.NoError(t, err)
			resp, err := web.Client().Do(r)
			require.NoError(t, err)
			_, err = io.Copy(io.Discard, resp.Body)
			require.NoError(t, errors.Join(err, resp.Body.Close()))
			return again
		}
		stopping.Store(false)
		require.False(t, reused())
		require.True(t, reused())
		stopping.Store(true)
		require.True(t, reused(), "an open connection is answered")
		require.Eventually(t, func() bool { return !reused() }, 10*time.Second, time.Millisecond)
	}
}

func TestHealthAndReflection(t *testing.T) {
	ready := false
	s := serve(t, &scripted{}, func(o *Options) {
		o.Ready = func() Readiness {
			if ready {
				return Readiness{Ready: true}
			}
			return Readiness{Reasons: []string{"shard 1 is recovering"}}
		}
	})
	hc := healthpb.NewHealthClient(s.conn)
	check := func() healthpb.HealthCheckResponse_ServingStatus {
		r, err := hc.Check(t.Context(), &healthpb.HealthCheckRequest{Service: "footfall.v1.CustomerService"})
		require.NoError(t, err)
		return r.GetStatus()
	}
	all, err := hc.List(t.Context(), &healthpb.HealthListRequest{})
	require.NoError(t, err)
	require.Equal(t, healthpb.HealthCheckResponse_NOT_SERVING, all.GetStatuses()[""].GetStatus())
	require.Equal(t, healthpb.HealthCheckResponse_NOT_SERVING, check())
	ready = true
	require.Equal(t, healthpb.HealthCheckResponse_SERVING, check())

	ready = false
	r := s.get(t, "/readyz")
	require.Equal(t, http.StatusServiceUnavailable, r.code)
	require.JSONEq(t, `{"ready":false,"reasons":["shard 1 is recovering"]}`, r.body)

	stream, err := reflectionpb.NewServerReflectionClient(s.conn).ServerReflectionInfo(t.Context())
	require.NoError(t, err)
	require.NoError(t, stream.Send(&reflectionpb.ServerReflectionRequest{MessageRequest: &reflectionpb.ServerReflectionRequest_ListServices{}}))
	list, err := stream.Recv()
	require.NoError(t, err)
	var names []string
	for _, svc := range list.GetListServicesResponse().GetService() {
		names = append(names, svc.GetName())
	}
	require.Subset(t, names, []string{"footfall.v1.IngestService", "footfall.v1.CustomerService", "footfall.v1.AdminService", "grpc.health.v1.Health"})
	require.NoError(t, stream.CloseSend())
	_, err = stream.Recv()
	require.ErrorIs(t, err, io.EOF)
}

func TestOtherOriginsCannotWrite(t *testing.T) {
	s := serve(t, &scripted{})
	r := s.do(t, "POST", "/v1/events", typeJSON, strings.NewReader(visit("e", "1")), "Origin", "https://evil.example", "Sec-Fetch-Site", "cross-site")
	require.Equal(t, http.StatusForbidden, r.code)
	require.Equal(t, "permission_denied", r.err(t).Code)
}

func TestPages(t *testing.T) {
	s := serve(t, &scripted{})
	r := s.get(t, "/")
	require.Equal(t, http.StatusOK, r.code)
	require.Equal(t, "text/html; charset=utf-8", r.header.Get("Content-Type"))
	require.Contains(t, r.header.Get("Content-Security-Policy"), "default-src 'none'; script-src 'self'")
	files := regexp.MustCompile(`(?:src|href)="([^"#]+)"`).FindAllStringSubmatch(r.body, -1)
	require.Greater(t, len(files), 5)
	for _, file := range files {
		require.Equal(t, http.StatusOK, s.get(t, "/"+file[1]).code, file[1])
	}
	require.Equal(t, http.StatusNotModified, s.do(t, "GET", "/", "", nil, "If-None-Match", r.header.Get("ETag")).code)

	require.Equal(t, http.StatusOK, s.do(t, "HEAD", "/v1/shards", "", nil).code)

	s.get(t, "/v1/customers/900")
	r = s.get(t, "/metrics")
	require.Contains(t, r.body, `footfall_query_seconds_count{method="GetCustomer",where="owner"} 1`)
	require.Contains(t, r.body, `footfall_query_seconds_count{method="GetHistory",where="owner"} 0`)
	require.Contains(t, r.body, `footfall_build_info{go="go`)
	require.Contains(t, r.body, `footfall_cluster_members{state="draining"} 0`)
}

func TestOpenAPIMatchesTheEndpoints(t *testing.T) {
	s := serve(t, &scripted{}, func(o *Options) {
		withModelsAndDeadLetters(o)
		o.Uploads = http.HandlerFunc(func(http.ResponseWriter, *http.Request) {})
	})
	r := s.get(t, "/openapi.json")
	require.Equal(t, http.StatusOK, r.code)
	var doc struct {
		Info        map[string]string
		Paths       map[string]map[string]any
		Definitions map[string]any
	}
	require.NoError(t, json.Unmarshal([]byte(r.body), &doc))
	require.Equal(t, "v-test", doc.Info["version"])
	require.False(t, strings.Contains(r.body, "rpcStatus"), "errors have the format of this API") //nolint:testifylint // the body is long
	require.False(t, strings.Contains(r.body, "CLOCK_MODE_"), "enums are the words of responses") //nolint:testifylint // the body is long
	require.Contains(t, doc.Paths, "/v1/events")
	delete(doc.Paths, "/v1/transitions") // the answer is a stream that does not end
	for path, item := range doc.Paths {
		for method := range item {
			got := s.do(t, strings.ToUpper(method), strings.NewReplacer("{customer_id}", "x", "{id}", "x", "{name}", "x", "{product_id}", "x").Replace(path), typeJSON, strings.NewReader("{}"))
			require.NotContains(t, []int{http.StatusMethodNotAllowed}, got.code, path)
			if got.code == http.StatusNotFound {
				require.Regexp(t, `no (customer|dead letter|audience|campaign|destination|model|product) "x"`, got.err(t).Message, path)
			}
		}
	}
	var walk func(v any)
	walk = func(v any) {
		switch v := v.(type) {
		case []any:
			for _, x := range v {
				walk(x)
			}
		case map[string]any:
			if v["type"] == "string" {
				require.NotContains(t, []any{"int64", "uint64"}, v["format"])
			}
			if ref, ok := v["$ref"].(string); ok {
				require.Contains(t, doc.Definitions, strings.TrimPrefix(ref, "#/definitions/"))
			}
			for _, x := range v {
				walk(x)
			}
		}
	}
	var whole any
	require.NoError(t, json.Unmarshal([]byte(r.body), &whole))
	walk(whole)
}

// Every endpoint accepts the query parameters that the OpenAPI document lists, and refuses others.
func TestQueryParametersMatchOpenAPI(t *testing.T) {
	s := serve(t, &scripted{}, withModelsAndDeadLetters)
	var doc struct {
		Paths map[string]map[string]struct{ Parameters []struct{ Name, In string } }
	}
	require.NoError(t, json.Unmarshal(messages.OpenAPI, &doc))
	fill := strings.NewReplacer("{customer_id}", "x", "{id}", "x", "{name}", "x")
	checked := 0
	for path, methods := range doc.Paths {
		for method, operation := range methods {
			got := s.do(t, strings.ToUpper(method), fill.Replace(path)+"?unheard_of=1", typeJSON, nil)
			if !strings.HasPrefix(path, reportsPath) { // the service checks a report's parameters
				require.Contains(t, got.body, "unheard_of: no such parameter", "%s %s", method, path)
			}
			for _, p := range operation.Parameters {
				if p.In == "query" {
					got := s.do(t, strings.ToUpper(method), fill.Replace(path)+"?"+p.Name+"=1", typeJSON, nil)
					require.NotContains(t, got.body, "no such parameter", "%s %s: %s", method, path, p.Name)
					checked++
				}
			}
		}
	}
	require.Greater(t, checked, 20)
}
