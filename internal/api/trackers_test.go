package api

import (
	"bytes"
	"compress/gzip"
	"context"
	"crypto/tls"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"footfall/internal/api/access"
	"footfall/internal/api/deadletters"
	"footfall/messages"
	"footfall/messages/footfallv1"
)

const (
	shopOrigin = "https://www.shop.example"
	accepted   = `{"success":true}` + "\n"
)

// trackedOrder is a call of Segment's SDKs, and a call that no event can be made of.
const (
	trackedOrder = `{"type":"track","event":"Order Completed","messageId":"m-1","userId":"900","timestamp":"2026-02-28T12:00:00Z","properties":{"order_id":"o-1","revenue":12.5}}`
	badCall      = `{"type":"track","event":"Order Completed","messageId":"m-2","userId":"901","timestamp":"2026-02-28T12:00:00Z","properties":{"order_id":"o-2","revenue":12.5,"currency":"EURO"}}`
)

func batchOf(calls ...string) string { return `{"batch":[` + strings.Join(calls, ",") + `]}` }

// TestTrackerPreflight sends what browsers ask before an SDK's request.
func TestTrackerPreflight(t *testing.T) {
	s := serve(t, &scripted{})
	for _, path := range []string{"/v1/batch", "/v1/t", "/v1/import/", "/com.snowplowanalytics.snowplow/tp2", "/sourceConfig/", "/v1/projects/KEY/settings"} {
		r := s.do(t, http.MethodOptions, path, "", nil, "Origin", shopOrigin, "Access-Control-Request-Method", "POST", "Access-Control-Request-Headers", "content-type,x-retry-count")
		require.Equal(t, http.StatusNoContent, r.code, path)
		require.Equal(t, shopOrigin, r.header.Get("Access-Control-Allow-Origin"))
		require.Equal(t, "true", r.header.Get("Access-Control-Allow-Credentials"))
		require.Equal(t, "content-type,x-retry-count", r.header.Get("Access-Control-Allow-Headers"))
	}
	// Pages of other origins can use no other endpoint.
	r := s.do(t, http.MethodOptions, "/v1/events", "", nil, "Origin", shopOrigin, "Access-Control-Request-Method", "POST")
	require.Equal(t, http.StatusMethodNotAllowed, r.code)
	require.Empty(t, r.header.Get("Access-Control-Allow-Origin"))
}

func TestTrackerSettings(t *testing.T) {
	s := serve(t, &scripted{})
	for _, c := range []struct{ host, origin, site, protocol string }{
		{"127.0.0.1:8080", "http://localhost:3000", "cross-site", "http"},
		{"10.0.0.7:8080", "http://10.0.0.9", "", "http"},
		{"footfall.example.com", "https://www.shop.example", "", "https"},
		{"footfall.example.com", "http://www.shop.example", "cross-site", "https"},
	} {
		r := httptest.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+c.host+"/v1/projects/K/settings", nil)
		r.Header.Set("Origin", c.origin)
		r.Header.Set("Sec-Fetch-Site", c.site)
		settings, err := json.Marshal(trackerSettings(r.URL.Path, r))
		require.NoError(t, err)
		require.JSONEq(t, `{"integrations":{"Segment.io":{"apiKey":"K","apiHost":"`+c.host+`/v1","protocol":"`+c.protocol+`","httpConfig":{"backoffConfig":{"maxRetryCount":100}}}},"metrics":{"sampleRate":0}}`, string(settings))
	}
	r := s.get(t, "/v1/projects/K/settings")
	require.Contains(t, r.body, `"apiKey":"K"`)
	require.Equal(t, "max-age=604800", r.header.Get("Cache-Control"))
	require.Contains(t, s.get(t, "/sourceConfig/?p=npm&writeKey=K").body, `"writeKey":"K"`)
}

func packed(t *testing.T, body string) io.Reader {
	t.Helper()
	var b bytes.Buffer
	z := gzip.NewWriter(&b)
	_, err := io.WriteString(z, body)
	require.NoError(t, err)
	require.NoError(t, z.Close())
	return &b
}

// Whatever SDKs say about the body, the body counts. Only 200 with a JSON object is a success for
// all of them.
func TestTrackerBodies(t *testing.T) {
	for name, tt := range map[string]struct {
		path, contentType string
		body              io.Reader
		header            []string
	}{
		"JSON":                       {"/v1/batch", typeJSON, strings.NewReader(batchOf(trackedOrder)), nil},
		"slash":                      {"/v1/import/", typeJSON, strings.NewReader(batchOf(trackedOrder)), nil},
		"one call as text":           {"/v1/t", "text/plain", strings.NewReader(trackedOrder), []string{"Origin", "http://localhost:3000", "Sec-Fetch-Site", "cross-site"}},
		"gzip as a form":             {"/v1/batch", typeForm, packed(t, batchOf(trackedOrder)), []string{"Content-Encoding", "gzip"}},
		"gzip that a proxy unpacked": {"/v1/batch", typeJSON, strings.NewReader(batchOf(trackedOrder)), []string{"Content-Encoding", "gzip"}},
		"chunked":                    {"/v1/batch", "", io.MultiReader(strings.NewReader(batchOf(trackedOrder))), nil},
		"NaN":                        {"/v1/batch", typeJSON, strings.NewReader(batchOf(strings.Replace(trackedOrder, `{"order_id"`, `{"tax":NaN,"order_id"`, 1))), nil},
	} {
		t.Run(name, func(t *testing.T) {
			host := &scripted{}
			r := serve(t, host).do(t, http.MethodPost, tt.path, tt.contentType, tt.body, tt.header...)
			require.Equal(t, http.StatusOK, r.code, r.body)
			require.Equal(t, accepted, r.body)
			require.Equal(t, []string{typeJSON}, r.header["Content-Type"])
			events := host.appended[messages.ShardOf("900", shardsOfTest)]
			require.Len(t, events, 1)
			require.Equal(t, "o-1", events[0].GetEventId())
		})
	}
	r := serve(t, &scripted{}).get(t, "/v1/batch")
	require.Equal(t, http.StatusMethodNotAllowed, r.code)
	require.Equal(t, "POST, OPTIONS", r.header.Get("Allow"))
}

// Refused events and requests become dead letters, and the others count.
func TestTrackersKeepRefusedEvents(t *testing.T) {
	host, usage := &scripted{}, &counted{}
	s := serve(t, host, func(o *Options) { o.Trackers = usage })
	require.Equal(t, accepted, s.post(t, "/v1/batch", batchOf(badCall, trackedOrder, `"text"`)).body)
	var refused []bool
	for _, c := range usage.calls[""] {
		refused = append(refused, c.Events[0].FieldError != nil)
	}
	require.Equal(t, []bool{true, false, true}, refused, "the counts of the names")
	require.Len(t, host.appended[messages.ShardOf("900", shardsOfTest)], 1)
	require.Len(t, host.refused, 2)
	byCustomer := map[string]*footfallv1.RefusedEvent{}
	for _, ev := range host.refused {
		byCustomer[ev.GetCustomerId()] = ev
	}
	bad := byCustomer["901"]
	require.Equal(t, []string{"o-2", "purchase.currency"}, []string{bad.GetEventId(), bad.GetField()})
	require.Contains(t, string(bad.GetBody()), `"currency":"EURO"`)
	events, err := messages.DecodeEvents(messages.JSONRecord, bad.GetBody())
	require.NoError(t, err)
	require.Nil(t, events[0].FieldError)
	require.Equal(t, "POST /v1/batch\n\n\"text\"", string(byCustomer[""].GetBody()))

	// No replay can take a request for events of Footfall, which may erase customers.
	const erase = `{"event_id":"1","customer_id":"900","time":"2026-02-28T12:00:00Z","erase":{}}`
	for _, body := range []string{"[" + erase + "]", `{"events":[` + erase + `]}`, "nothing", "", "\x1f\x8b\x08 broken", erase[:40]} {
		host.refused = nil
		require.Equal(t, accepted, s.post(t, "/v1/batch", body).body, body)
		require.Len(t, host.refused, 1, body)
		require.Contains(t, string(host.refused[0].GetBody()), body)
		_, err := deadletters.Events(&footfallv1.DeadLetter{ContentType: messages.ContentJSON, Body: host.refused[0].GetBody()})
		require.ErrorContains(t, err, "is not JSON", body)
	}
	require.Equal(t, map[string]float64{"purchase": 1, "unreadable": 7}, nonZero(s.series(t, "footfall_events_rejected_total")))
}

func nonZero(all map[string]float64) map[string]float64 {
	for name, n := range all {
		if n == 0 {
			delete(all, name)
		}
	}
	return all
}

// Failures that pass are 503, after which every SDK sends the same again.
func TestTrackersSendAgain(t *testing.T) {
	host := &scripted{appendErr: func(int) error { return &messages.UnavailableError{Reason: "the disk is full"} }}
	s := serve(t, host)
	for _, body := range []string{batchOf(trackedOrder), batchOf(badCall)} {
		r := s.post(t, "/v1/batch", body)
		require.Equal(t, http.StatusServiceUnavailable, r.code)
		require.Equal(t, "5", r.header.Get("Retry-After"))
		require.Equal(t, []string{typeJSON}, r.header["Content-Type"])
		require.Contains(t, r.body, `{"code":"unavailable","message":"`)
	}
	// Some shards have their events.
	host.appendErr = func(shard int) error {
		if shard == messages.ShardOf("900", shardsOfTest) {
			return errors.New("broken")
		}
		return nil
	}
	other := strings.NewReplacer(`"900"`, `"903"`, "o-1", "o-3", "m-1", "m-3").Replace(trackedOrder)
	require.NotEqual(t, messages.ShardOf("900", shardsOfTest), messages.ShardOf("903", shardsOfTest))
	require.Equal(t, http.StatusServiceUnavailable, s.post(t, "/v1/batch", batchOf(trackedOrder, other)).code)

	// The budget of the test is 4 MiB. Trackers may take a half, and one request a half of that.
	r := s.post(t, "/v1/batch", batchOf(strings.Repeat(" ", 3<<20)))
	require.Equal(t, http.StatusRequestEntityTooLarge, r.code)
	require.Contains(t, r.body, `"code":"too_large"`)
	require.Equal(t, http.StatusRequestEntityTooLarge, s.do(t, http.MethodPost, "/v1/batch", "", packed(t, strings.Repeat(" ", 3<<20))).code)
}

// slowHost writes nothing before the deadline of a call.
type slowHost struct {
	scripted
	timeout time.Duration
}

func (h *slowHost) AppendAll(ctx context.Context, events []messages.EncodedEvent) map[int]error {
	deadline, _ := ctx.Deadline()
	h.timeout = time.Until(deadline)
	failed := map[int]error{}
	for shard := range decodeByShard(events) {
		failed[shard] = context.DeadlineExceeded
	}
	return failed
}

// SDKs wait for 5 s.
func TestTrackersAreAnsweredInTime(t *testing.T) {
	host := &slowHost{}
	require.Equal(t, http.StatusServiceUnavailable, serve(t, host).post(t, "/v1/batch", batchOf(trackedOrder)).code)
	require.Greater(t, host.timeout, time.Second)
	require.Less(t, host.timeout, 5*time.Second)
}

// publish makes a write key.
func (g *guarded) publish(t *testing.T, name string, rate int, origins ...string) {
	t.Helper()
	secret, token, err := access.NewToken(name, access.RolesOf(access.Ingest), time.Time{})
	require.NoError(t, err)
	require.NoError(t, token.MakeWriteKey(origins, rate))
	require.NoError(t, access.AddToken(g.file("tokens.yaml"), token))
	g.tokens[name] = secret
}

func basic(key string) string {
	return "Basic " + base64.StdEncoding.EncodeToString([]byte(key+":"))
}

func (g *guarded) track(t *testing.T, path, authorization, origin, body string) reply {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), http.MethodPost, "https://"+g.http+path, strings.NewReader(body))
	require.NoError(t, err)
	if origin != "" {
		req.Header.Set("Origin", origin)
	}
	return g.send(t, req, authorization)
}

// TestTrackersNeedAKey sends keys in all places where SDKs have them.
func TestTrackersNeedAKey(t *testing.T) {
	g := guard(t, access.Limits{})
	g.publish(t, "web", 0, shopOrigin, "https://*.shop.example")
	g.publish(t, "app", 0, "*")
	g.access.Reload()
	web, app, server := g.tokens["web"], g.tokens["app"], g.tokens["publisher"]
	require.Eventually(t, func() bool { return g.track(t, "/v1/batch", basic(app), "", batchOf()).code == http.StatusOK }, 10*time.Second, time.Millisecond)
	inBody := func(key string) string { return `{"writeKey":"` + key + `","batch":[` + trackedOrder + `]}` }
	snowplow := func(key string) string {
		return `{"schema":"iglu:com.snowplowanalytics.snowplow/payload_data/jsonschema/1-0-4","data":[{"e":"pv","aid":"` + key + `","eid":"e-1","duid":"d-1","dtm":"1772280000000","url":"https://www.shop.example/"}]}`
	}
	for _, tt := range []struct {
		name, path, authorization, origin, body string
		code                                    int
		message                                 string
	}{
		{"no key", "/v1/batch", "", "", batchOf(trackedOrder), 401, "a write key is needed"},
		{"empty key", "/v1/batch", basic(""), "", batchOf(trackedOrder), 401, "a write key is needed"},
		{"unknown key", "/v1/batch", basic("x"), "", batchOf(trackedOrder), 401, "unknown token"},
		{"unknown key in the body", "/v1/batch", "", "", inBody("x"), 401, "unknown token"},
		{"unreadable without a key", "/v1/batch", "", "", "nothing", 401, "a write key is needed"},
		{"role", "/v1/batch", basic(g.tokens["reader"]), "", batchOf(trackedOrder), 403, "lacks the role ingest"},
		{"expired", "/v1/batch", basic(g.tokens["old"]), "", batchOf(trackedOrder), 401, "expired"},
		{"server", "/v1/batch", basic(server), "", batchOf(trackedOrder), 200, ""},
		{"server, bearer", "/v1/batch", "Bearer " + server, "", batchOf(trackedOrder), 200, ""},
		{"server, body", "/v1/import/", "", "", inBody(server), 200, ""},
		{"server, body beside an empty header", "/v1/import/", basic(""), "", inBody(server), 200, ""},
		{"server, Snowplow", "/com.snowplowanalytics.snowplow/tp2", "", "", snowplow(server), 200, ""},
		{"server, query", "/beacon/v1/batch?writeKey=" + server, "", "", batchOf(trackedOrder), 200, ""},
		{"server's token in a page", "/v1/batch", basic(server), shopOrigin, batchOf(trackedOrder), 403, "everybody can read the token publisher"},
		{"server's token in a page, body", "/v1/batch", "", shopOrigin, inBody(server), 403, "everybody can read the token publisher"},
		{"page", "/v1/t", basic(web), shopOrigin, trackedOrder, 200, ""},
		{"page, body", "/v1/t", "", shopOrigin, strings.Replace(trackedOrder, "{", `{"writeKey":"`+web+`",`, 1), 200, ""},
		{"subdomain", "/v1/t", basic(web), "https://de.shop.example", trackedOrder, 200, ""},
		{"other page", "/v1/t", basic(web), "https://shop.example.evil.example", trackedOrder, 403, "the write key web is not for https://shop.example.evil.example"},
		{"other page, body", "/com.snowplowanalytics.snowplow/tp2", "", "http://www.shop.example", snowplow(web), 403, "is not for http://www.shop.example"},
		{"page's key in a program", "/v1/t", basic(web), "", trackedOrder, 403, "is for web pages only"},
		{"app", "/v1/batch", basic(app), "", batchOf(trackedOrder), 200, ""},
		{"app, any page", "/v1/batch", basic(app), "https://any.example", batchOf(trackedOrder), 200, ""},
	} {
		t.Run(tt.name, func(t *testing.T) {
			r := g.track(t, tt.path, tt.authorization, tt.origin, tt.body)
			require.Equal(t, tt.code, r.code, r.body)
			if tt.origin != "" {
				require.Equal(t, tt.origin, r.header.Get("Access-Control-Allow-Origin"), "the page must be able to read the reason")
			}
			if tt.message == "" {
				require.Equal(t, accepted, r.body)
				return
			}
			require.Contains(t, r.body, tt.message)
			require.Regexp(t, `^{"code":"\w+","message":".*"}\n$`, r.body)
		})
	}
	// Browsers speak HTTP/2.
	transport := &http.Transport{TLSClientConfig: &tls.Config{RootCAs: g.roots, MinVersion: tls.VersionTLS13}, ForceAttemptHTTP2: true}
	defer transport.CloseIdleConnections()
	req, err := http.NewRequestWithContext(t.Context(), http.MethodPost, "https://"+g.http+"/v1/batch", strings.NewReader(inBody(app)))
	require.NoError(t, err)
	resp, err := (&http.Client{Transport: transport}).Do(req)
	require.NoError(t, err)
	require.NoError(t, resp.Body.Close())
	require.Equal(t, []int{2, http.StatusOK}, []int{resp.ProtoMajor, resp.StatusCode})
	require.InDelta(t, 5, g.count(t, "footfall_auth_refused_total", "transport=http", "reason=origin"), 0)
	g.requireNoTokensInLog(t)
}

// TestUncheckedKeysPublishNothing covers an endpoint that forgets to check the key in the body.
func TestUncheckedKeysPublishNothing(t *testing.T) {
	g := guard(t, access.Limits{})
	for _, path := range []string{"/v1/batch", "/v1/i", "/com.snowplowanalytics.snowplow/tp2"} {
		role, _ := access.RoleOfRoute(http.MethodPost, path)
		require.Equal(t, access.Tracker, role)
		req, err := http.NewRequestWithContext(t.Context(), http.MethodPost, path, nil)
		require.NoError(t, err)
		ctx, err := g.access.Check(req)
		require.NoError(t, err)
		require.False(t, access.Checked(ctx))
		_, err = newIngest(&scripted{}, Identity{Shards: 1}, Limits{}, nil, time.Now).publish(ctx, nil, false)
		require.ErrorContains(t, err, "has not checked the key")
	}
}

// TestWriteKeysOnlyAdd tries what an attacker with the key of a web page may want to do, through
// every way in.
func TestWriteKeysOnlyAdd(t *testing.T) {
	host := &scripted{}
	g := guard(t, access.Limits{}, withHost(host))
	g.publish(t, "app", 0, "*")
	g.access.Reload()
	key := g.tokens["app"]
	require.Eventually(t, func() bool { return g.track(t, "/v1/batch", basic(key), "", batchOf()).code == http.StatusOK }, 10*time.Second, time.Millisecond)
	const begin = `{"event_id":"1","customer_id":"%s","time":"2026-02-28T12:00:00Z",`
	for event, field := range map[string]string{
		fmt.Sprintf(begin, "900") + `"void":{}}`:                                                                                "void",
		fmt.Sprintf(begin, "900") + `"retract":{"import_id":"i"}}`:                                                              "retract",
		fmt.Sprintf(begin, "900") + `"import":{"id":"i","as_of":"2026-02-28T13:00:00Z"},"purchase":{"lines":[{"amount":"1"}]}}`: "import",
		fmt.Sprintf(begin, "900") + `"erase":{}}`:                                                                               "erase",
		fmt.Sprintf(begin, "900") + `"identify":{"known_as":"901"}}`:                                                            "identify",
		fmt.Sprintf(begin, "guest:a") + `"identify":{"known_as":"901","merge":true}}`:                                           "identify",
		fmt.Sprintf(begin, "guest:a") + `"identify":{"known_as":"901"}}`:                                                        "",
		fmt.Sprintf(begin, "900") + `"revision":7,"producer":"till","sequence":99,"page_view":{}}`:                              "",
	} {
		host.appended = nil
		r := g.do(t, http.MethodPost, "/v1/events", "Bearer "+key, strings.NewReader(event))
		events, err := messages.DecodeEvents(messages.JSONRecord, []byte(event))
		require.NoError(t, err)
		answer, err := footfallv1.NewIngestServiceClient(g.dial(t)).Publish(as(t, key), &footfallv1.EventBatch{Events: []*footfallv1.Event{events[0].Event}})
		require.NoError(t, err)
		if field != "" {
			require.Equal(t, http.StatusBadRequest, r.code, event)
			require.Contains(t, r.body, "needs the token of a server")
			require.Equal(t, field, answer.GetRejected()[0].GetField(), event)
			require.Empty(t, host.appended)
			continue
		}
		require.Equal(t, http.StatusOK, r.code, event)
		for _, events := range host.appended {
			for _, ev := range events {
				require.Equal(t, new(uint32(0)), ev.Revision)
				require.Empty(t, ev.GetProducer())
				require.Zero(t, ev.GetSequence())
			}
		}
	}
	// Results would say what is known about a customer.
	view := fmt.Sprintf(begin, "900") + `"page_view":{}}`
	require.Equal(t, http.StatusForbidden, g.do(t, http.MethodPost, "/v1/events?wait=applied", "Bearer "+key, strings.NewReader(view)).code)
	_, err := footfallv1.NewIngestServiceClient(g.dial(t)).PublishApplied(as(t, key), &footfallv1.EventBatch{Events: []*footfallv1.Event{{}}})
	require.Equal(t, codes.PermissionDenied, status.Code(err))
	_, err = footfallv1.NewCustomerServiceClient(g.dial(t)).GetCustomer(as(t, key), &footfallv1.GetCustomerRequest{CustomerId: "900"})
	require.Equal(t, codes.PermissionDenied, status.Code(err))

	// What a write key may not do never becomes a dead letter, which an operator could replay.
	// Others do, with revision 0.
	cancel := strings.NewReplacer("Order Completed", "Order Cancelled").Replace(trackedOrder)
	require.Equal(t, http.StatusOK, g.track(t, "/v1/batch", basic(key), "", batchOf(cancel, badCall)).code)
	require.Len(t, host.refused, 1)
	require.Contains(t, string(host.refused[0].GetBody()), `"revision":0`)
	// Dead letters of servers stay in the store, however many unreadable requests write keys send.
	host.refused = nil
	for range 30 {
		require.Equal(t, http.StatusOK, g.track(t, "/v1/batch", basic(key), "", strings.Repeat("x", maxRefusedBody)).code)
	}
	require.Less(t, len(host.refused), 17)
	require.Equal(t, http.StatusOK, g.track(t, "/v1/batch", basic(g.tokens["publisher"]), "", "x").code)
	require.Equal(t, "POST /v1/batch\n\nx", string(host.refused[len(host.refused)-1].GetBody()))
}

// All users of a write key share its rate, wherever they send the key. SDKs retry after 503.
func TestRateOfWriteKeys(t *testing.T) {
	g := guard(t, access.Limits{RequestsPerSecond: 100, RequestBurst: 100})
	g.publish(t, "web", 3, "*")
	g.access.Reload()
	require.Eventually(t, func() bool {
		return g.track(t, "/v1/batch", basic(g.tokens["web"]), "", batchOf()).code == http.StatusOK
	}, 10*time.Second, 10*time.Millisecond)
	g.frozen.Store(true)
	codes := map[int]int{}
	for i := range 8 {
		authorization, body := basic(g.tokens["web"]), batchOf()
		if i%2 == 0 {
			authorization, body = "", `{"writeKey":"`+g.tokens["web"]+`","batch":[]}`
		}
		r := g.track(t, "/v1/batch", authorization, "", body)
		codes[r.code]++
		if r.code != http.StatusOK {
			require.Contains(t, r.body, "its rate, 3 per second")
			require.Equal(t, "5", r.header.Get("Retry-After"))
		}
	}
	require.LessOrEqual(t, codes[http.StatusOK], 3)
	require.Equal(t, 8, codes[http.StatusOK]+codes[http.StatusServiceUnavailable])
	require.Equal(t, http.StatusOK, g.track(t, "/v1/batch", basic(g.tokens["publisher"]), "", batchOf()).code)
}

// Without tokens, any program may send events, but of all web pages only those under development.
func TestTrackersWithoutTokens(t *testing.T) {
	a, err := access.New(access.Config{Logger: slog.New(slog.DiscardHandler), Registerer: prometheus.NewRegistry()})
	require.NoError(t, err)
	host := &scripted{}
	s := serve(t, host, func(o *Options) { o.Access = a })
	for origin, code := range map[string]int{"": 200, "http://localhost:3000": 200, "http://127.0.0.1:8080": 200, "http://[::1]": 200, shopOrigin: 403, "null": 403} {
		header := []string{"Origin", origin}
		if origin == "" {
			header = nil
		}
		r := s.do(t, http.MethodPost, "/v1/batch", "", strings.NewReader(batchOf(trackedOrder)), header...)
		require.Equal(t, code, r.code, origin)
		// A page has the rights of a write key already.
		for _, events := range host.appended {
			require.Equal(t, origin != "", events[0].Revision != nil)
		}
		host.appended = nil
	}
}
