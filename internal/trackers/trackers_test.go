package trackers

import (
	"bytes"
	"encoding/json"
	"flag"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/encoding/protojson"

	"footfall/messages"
)

var rewrite = flag.Bool("rewrite", false, "rewrite golden files")

// received is the time of all requests.
var received = time.Date(2026, 12, 24, 14, 30, 0, 0, time.UTC)

func decode(t *testing.T, r Request) []Call {
	t.Helper()
	r.Received = received
	b, err := Decode(&r)
	require.NoError(t, err)
	return b.Calls
}

// describe writes the events of calls one below the other, and why a validator refuses them.
func describe(t *testing.T, calls []Call) string {
	t.Helper()
	var out strings.Builder
	for _, c := range calls {
		fmt.Fprintf(&out, "%s (%s)\n", c.Name, c.Library)
		for _, ev := range c.Events {
			fieldErr := (messages.Validator{Currency: "EUR"}).Validate(ev.Event)
			raw, err := protojson.MarshalOptions{UseProtoNames: true}.Marshal(ev.Event)
			if fieldErr != nil && err != nil { // a text that is not UTF-8
				raw = []byte("{}")
			} else {
				require.NoError(t, err)
			}
			var compact bytes.Buffer
			require.NoError(t, json.Compact(&compact, raw))
			fmt.Fprintf(&out, "  %s\n", &compact)
			if fieldErr != nil {
				fmt.Fprintf(&out, "    refused: %v\n", fieldErr)
			}
		}
	}
	return out.String()
}

// TestSDKs decodes what the SDKs have sent for the same customer.
func TestSDKs(t *testing.T) {
	files, err := filepath.Glob("testdata/*.txt")
	require.NoError(t, err)
	require.Len(t, files, 13)
	for _, file := range files {
		name := strings.TrimSuffix(filepath.Base(file), ".txt")
		t.Run(name, func(t *testing.T) {
			requests, err := os.ReadFile(file)
			require.NoError(t, err)
			lines := strings.Split(strings.TrimSpace(string(requests)), "\n")
			var got strings.Builder
			for i := 0; i < len(lines); i += 2 {
				got.WriteString(describe(t, decode(t, Request{
					Path: strings.TrimPrefix(lines[i], "POST "), Body: []byte(lines[i+1]), Browser: strings.HasSuffix(name, "browser"),
				})))
			}
			golden := strings.TrimSuffix(file, ".txt") + ".events"
			if *rewrite {
				require.NoError(t, os.WriteFile(golden, []byte(got.String()), 0o600))
			}
			want, err := os.ReadFile(golden)
			require.NoError(t, err)
			require.Equal(t, string(want), got.String())
		})
	}
}

func TestSnowplow(t *testing.T) {
	const ecommerce = `"e":"ue","ue_pr":"{\"data\":{\"schema\":\"iglu:com.snowplowanalytics.snowplow.ecommerce/snowplow_ecommerce_action/jsonschema/1-0-2\",\"data\":{\"type\":\"add_to_cart\"}}}"`
	entity := func(schema, data string) string {
		return fmt.Sprintf(`{\"schema\":\"iglu:%s/jsonschema/1-0-0\",\"data\":%s}`, schema, strings.ReplaceAll(data, `"`, `\"`))
	}
	const own = "com.snowplowanalytics.snowplow"
	for name, c := range map[string]struct{ data, want string }{
		"an older transaction": {
			`{"e":"tr","tr_id":"1001","tr_tt":"25","uid":"kim"},{"e":"ti","ti_id":"1001","ti_sk":"a","ti_pr":"19","uid":"kim"},{"e":"ti","ti_id":"1001","ti_sk":"b","ti_pr":"3","ti_qu":"2","uid":"kim"}`,
			`1001 purchase 19.00 6.00`,
		},
		"a transaction without its items": {`{"e":"tr","tr_id":"1001","tr_tt":"25","uid":"kim"}`, `1001 purchase 25.00`},
		"several products": {
			`{` + ecommerce + `,"eid":"e","uid":"kim","co":"{\"data\":[` + entity(own+".ecommerce/product", `{"id":"a"}`) + `,` + entity("example.shop/product", `{"id":"x"}`) + `,` +
				entity(own+".ecommerce/product", `{"id":"b"}`) + `]}"}`,
			`e cart_add, e-2 cart_add`,
		},
		"an app": {
			`{"e":"ue","eid":"e","ue_pr":"{\"data\":` + entity("com.snowplowanalytics.mobile/screen_view", `{"name":"Home"}`) + `}","co":"{\"data\":[` + entity(own+"/client_session", `{"userId":"a"}`) + `]}"}`,
			`e page_view`,
		},
		"a user of the ecommerce plugin": {`{"e":"pv","eid":"e","co":"{\"data\":[` + entity(own+".ecommerce/user", `{"id":"kim"}`) + `]}"}`, `e page_view`},
		"consent": {
			`{"e":"ue","eid":"e","uid":"kim","ue_pr":"{\"data\":` + entity(own+"/consent_preferences", `{"eventType":"deny_all","consentScopes":["ads"]}`) + `}"}`, `e-ads consent`,
		},
		"a shop's own event":          {`{"e":"ue","uid":"kim","ue_pr":"{\"data\":` + entity("example.shop/transaction", `{"transaction_id":"1"}`) + `}"}`, ``},
		"an event with broken base64": {`{"e":"ue","uid":"kim","ue_px":"%"}`, ``},
	} {
		t.Run(name, func(t *testing.T) {
			var got []string
			for _, call := range decode(t, Request{Path: "/com.snowplowanalytics.snowplow/tp2", Body: []byte(`{"data":[` + c.data + `]}`)}) {
				require.NotEqual(t, "invalid", call.Name)
				for _, ev := range call.Events {
					require.Empty(t, validationError(ev.Event))
					words := []string{ev.EventID, messages.KindName(ev.Event)}
					for _, line := range ev.Event.GetPurchase().GetLines() {
						words = append(words, line.GetAmount())
					}
					got = append(got, strings.Join(words, " "))
				}
			}
			require.Equal(t, c.want, strings.Join(got, ", "))
		})
	}
}

func TestPaths(t *testing.T) {
	single := []byte(`{"userId":"kim","anonymousId":"a","writeKey":"k","event":"Product Viewed","messageId":"m-1"}`)
	for path, want := range map[string]string{
		"/v1/track": "Product Viewed", "/v1/t/": "Product Viewed", "/v1/page": "page", "/v1/p": "page", "/v1/screen": "screen", "/v1/s": "screen",
		"/v1/identify": "identify", "/v1/i": "identify", "/v1/group": "group", "/v1/g": "group", "/v1/alias": "alias", "/v1/a": "alias",
	} {
		b, err := Decode(&Request{Path: path, Body: single, Received: received})
		require.NoError(t, err)
		require.Equal(t, "k", b.Key)
		require.Len(t, b.Calls, 1)
		require.Equal(t, want, b.Calls[0].Name)
	}
	batch := []byte(`{"writeKey":"k","batch":[{"type":"page","userId":"kim"}]}`)
	for _, path := range []string{"/v1/batch", "/v1/b", "/v1/import/", "/beacon/v1/batch", "/v1/track"} {
		b, err := Decode(&Request{Path: path, Body: batch, Received: received})
		require.NoError(t, err)
		require.Equal(t, "k", b.Key)
		require.Len(t, b.Calls, 1)
	}
	b, err := Decode(&Request{Path: "/com.snowplowanalytics.snowplow/tp2", Body: []byte(`{"data":[{"e":"pv","aid":"shop"}]}`)})
	require.NoError(t, err)
	require.Equal(t, "shop", b.Key)
	for path, reason := range map[string]string{
		"/v1/events": "there is no tracker with the path /v1/events", "/v1/x/track": "there is no tracker with the path /v1/x/track",
		"/v1/batch": `the body has no list "batch"`,
	} {
		_, err := Decode(&Request{Path: path, Body: single})
		require.EqualError(t, err, reason)
	}
}

// TestInvalidCalls: one invalid call does not affect the others.
func TestInvalidCalls(t *testing.T) {
	calls := decode(t, Request{Path: "/v1/batch", Body: []byte(`{"batch":[7,{"type":"page","userId":"kim","x":Infinity},{"type":"page","userId":"kim","x": -Infinity,"y": NaN},` +
		`{"type":["page"],"userId":{"id":7},"properties":"x","context":7,"messageId":[]},{"type":"page","userId":"kim"}]}`)})
	require.Len(t, calls, 5)
	refused := 0
	for _, c := range calls {
		for _, ev := range c.Events {
			if ev.FieldError != nil {
				refused++
				require.NotEmpty(t, ev.Raw)
			}
		}
	}
	require.Equal(t, 2, refused)

	// Neither does a trait that is a whole document.
	deep := strings.Repeat(`{"x":[`, 200) + strings.Repeat(`]}`, 200)
	calls = decode(t, Request{Path: "/v1/batch", Body: []byte(`{"batch":[{"type":"identify","userId":"kim","traits":` + deep + `},{"type":"page","userId":"kim"}]}`)})
	require.NotNil(t, calls[0].Events[0].FieldError)
	require.Nil(t, calls[1].Events[0].FieldError)
}

func TestManyCalls(t *testing.T) {
	const n = 10_000 // Snowplow's Python tracker sends as many after an outage
	var body strings.Builder
	body.WriteString(`{"context":{"library":{"name":"analytics-go","version":"3.4.0"},"page":{"url":"/\u00e9"}},"batch":[`)
	for i := range n {
		if i > 0 {
			body.WriteByte(',')
		}
		fmt.Fprintf(&body, `{"type":"page","messageId":"m-%05d","userId":"kim","timestamp":%d}`, i, 1798113600+i)
	}
	body.WriteString("]}")
	calls := decode(t, Request{Path: "/v1/batch", Body: []byte(body.String())})
	require.Len(t, calls, n)
	for i, c := range calls {
		require.Equal(t, "analytics-go 3.4.0", c.Library)
		require.Len(t, c.Events, 1)
		require.Equal(t, fmt.Sprintf("m-%05d", i), c.Events[0].EventID)
		require.Equal(t, "/é", c.Events[0].Event.GetPageView().GetUrl())
	}
}

// FuzzDecode decodes a body as a request, or as the properties of a call that Footfall uses.
func FuzzDecode(f *testing.F) {
	paths, uses := []string{"/v1/batch", "/v1/identify", "/com.snowplowanalytics.snowplow/tp2"}, slices.Sorted(maps.Keys(segmentConverters))
	files, err := filepath.Glob("testdata/*.txt")
	require.NoError(f, err)
	for _, file := range files {
		requests, err := os.ReadFile(file)
		require.NoError(f, err)
		path, body, _ := strings.Cut(strings.TrimPrefix(string(requests), "POST "), "\n")
		body, _, _ = strings.Cut(body, "\n")
		f.Add(max(0, slices.Index(paths, path)), []byte(body))
	}
	f.Add(len(paths)+slices.Index(uses, "Order Completed"), []byte(`{"order_id":"1001","subtotal":22.5,"discount":2.5,"products":[{"id":"a","price":"19,00 €"},{"sku":7,"quantity":-2.5,"list_price":1e3}]}`))
	f.Add(len(paths)+slices.Index(uses, "Order Refunded"), []byte(`{"order_id":1001.0,"total":-5,"tax":1,"products":{"0":{"price":3}}}`))
	f.Fuzz(func(t *testing.T, as int, body []byte) {
		r := Request{Body: bytes.Clone(body), Received: received, Browser: len(body)%2 == 0}
		if as %= len(paths) + len(uses); as < 0 {
			return
		} else if as < len(paths) {
			r.Path = paths[as]
		} else {
			r.Path, r.Body = "/v1/track", fmt.Appendf(nil, `{"event":%q,"userId":"kim","properties":%s}`, uses[as-len(paths)], body)
		}
		sent := bytes.Clone(r.Body)
		batch, err := Decode(&r)
		if err != nil {
			require.Nil(t, batch)
			return
		}
		require.Equal(t, sent, r.Body)
		for _, c := range batch.Calls {
			require.LessOrEqual(t, len(c.Name), messages.MaxName)
			for _, ev := range c.Events {
				if ev.Event == nil {
					require.NotNil(t, ev.FieldError)
					require.NotNil(t, ev.Raw)
				}
			}
		}
		again, err := Decode(&r) // nothing remains of an earlier request
		require.NoError(t, err)
		require.Equal(t, describe(t, batch.Calls), describe(t, again.Calls))
	})
}

// TestCostlyRequests sends small requests that would need much memory or time.
func TestCostlyRequests(t *testing.T) {
	repeat := func(begin, part string, n int, end string) string {
		return begin + strings.TrimSuffix(strings.Repeat(part+",", n), ",") + end
	}
	numbers := make([]string, 30_000)
	for i := range numbers {
		numbers[i] = strconv.Itoa(i)
	}
	order := repeat(`{"type":"track","event":"Order Completed","userId":"kim","properties":{"products":[`, `{}`, 11_000, `]}}`)
	added := repeat(`{"type":"track","event":"Product Added","userId":"kim","properties":{"products":[`, `{}`, 11_000, `]}}`)
	for name, c := range map[string]struct{ path, body, want string }{
		"a large call":           {"/v1/batch", `{"batch":[` + repeat(`{"x":[`, `1`, 300_000, `]}`) + `]}`, "1 calls, 1 events"},
		"a large single call":    {"/v1/t", repeat(`{"x":[`, `1`, 300_000, `]}`), "1 calls, 1 events"},
		"beside the calls":       {"/v1/batch", repeat(`{"batch":[],"x":[`, `1`, 300_000, `]}`), "the request has 600018 bytes beside its calls, more than 524288"},
		"many lines":             {"/v1/batch", repeat(`{"batch":[`, order, 100, `]}`), "the request has more than 262144 events and lines of orders"},
		"many carts":             {"/v1/batch", repeat(`{"batch":[`, added, 100, `]}`), "the request has more than 262144 events and lines of orders"},
		"many items per order":   {"/com.snowplowanalytics.snowplow/tp2", repeat(repeat(`{"data":[`, `{"e":"ti","ti_id":"1"}`, 50_000, `,`), `{"e":"tr","tr_id":"1"}`, 50_000, `]}`), "the request has more than 262144 events and lines of orders"},
		"a long name of a trait": {"/v1/i", `{"userId":"kim","traits":{"` + strings.Repeat("x", 100_000) + `":` + repeat(`{`, `"a":1`, 20_000, `}}}`), "1 calls, 0 events"},
		"many purposes": {"/v1/t", `{"event":"Consent Management Interaction","userId":"kim","context":{"consentManagement":{"allowedConsentIds":` +
			repeat(`[`, strings.Join(numbers, ","), 1, `]`) + `}}}`, "1 calls, 64 events"},
	} {
		t.Run(name, func(t *testing.T) {
			var before, after runtime.MemStats
			runtime.ReadMemStats(&before)
			batch, err := Decode(&Request{Path: c.path, Body: []byte(c.body), Received: received})
			runtime.ReadMemStats(&after)
			require.Less(t, after.TotalAlloc-before.TotalAlloc, uint64(512<<20))
			if err != nil {
				require.EqualError(t, err, c.want)
				return
			}
			events := 0
			for _, call := range batch.Calls {
				events += len(call.Events)
			}
			require.Equal(t, c.want, fmt.Sprintf("%d calls, %d events", len(batch.Calls), events))
		})
	}
}
