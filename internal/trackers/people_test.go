package trackers

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"footfall/messages"
)

// events describes the events of calls by customer, kind and what concerns persons.
func events(calls []Call) string {
	var out []string
	for _, c := range calls {
		for _, ev := range c.Events {
			text := ev.CustomerID + " " + messages.KindName(ev.Event)
			if as := ev.Event.GetIdentify().GetKnownAs(); as != "" {
				text += " " + as
			}
			if a := ev.Event.GetProfile().GetAttributes(); a != nil {
				text += " " + strings.TrimPrefix(fmt.Sprint(a), "map")
			}
			if c := ev.Event.GetConsent(); c != nil {
				text += fmt.Sprint(" ", c.GetPurpose(), " ", c.GetGranted())
			}
			out = append(out, text)
		}
	}
	return strings.Join(out, ", ")
}

func TestPeople(t *testing.T) {
	for name, c := range map[string]struct{ body, want string }{
		"a guest":                     {`{"type":"page","anonymousId":"a"}`, "guest:a page_view"},
		"a customer":                  {`{"type":"page","userId":"kim"}`, "kim page_view"},
		"both":                        {`{"type":"page","userId":"kim","anonymousId":"a"}`, "kim page_view, guest:a identify kim"},
		"an e-mail address":           {`{"type":"page","userId":"Kim@Shop.example","anonymousId":"A"}`, "kim@shop.example page_view, guest:A identify kim@shop.example"},
		"alias in another case":       {`{"type":"alias","userId":"Kim","previousId":"Kim@Shop.example"}`, "guest:kim@shop.example identify Kim, kim@shop.example identify Kim"},
		"a number":                    {`{"type":"page","userId":7.0}`, "7 page_view"},
		"missing IDs as text":         {`{"type":"page","userId":"undefined","anonymousId":"a"}`, "guest:a page_view"},
		"missing IDs of PHP":          {`{"type":"page","userId":0,"anonymousId":"a"}`, "guest:a page_view"},
		"nobody":                      {`{"type":"page","userId":null,"anonymousId":""}`, " page_view"},
		"a call that is not used":     {`{"type":"track","event":"Wishlist Viewed","userId":"kim","anonymousId":"a"}`, "guest:a identify kim"},
		"RudderStack's random guests": {`{"type":"track","event":"Product Viewed","userId":"kim","anonymousId":"r","channel":"server","context":{"library":{"name":"analytics-go"}}}`, "kim page_view"},
		"the next customer's ID": {
			`{"type":"page","userId":"next","anonymousId":"a","timestamp":"2026-12-24T12:00:00Z","sentAt":"2026-12-24T12:00:07Z","context":{"library":{"name":"analytics.js"}}}`,
			"guest:a page_view",
		},
		"the same after a quick retry": {`{"type":"page","userId":"next","anonymousId":"a","_metadata":{"retryCount":2},"context":{"library":{"name":"analytics.js"}}}`, "guest:a page_view"},
		"login, sent late":             {`{"type":"identify","userId":"kim","anonymousId":"a","_metadata":{"retryCount":2},"context":{"library":{"name":"analytics.js"}}}`, "guest:a identify kim"},
		"login":                        {`{"type":"identify","userId":"kim","anonymousId":"a","traits":{"city":"Basel"}}`, "kim profile [city:Basel], guest:a identify kim"},
		"login without traits":         {`{"type":"identify","userId":"kim","anonymousId":"a"}`, "guest:a identify kim"},
		"traits of a guest":            {`{"type":"identify","anonymousId":"a","traits":{"email":"kim@shop.example"}}`, "guest:a profile [email:kim@shop.example]"},
		"traits in the context":        {`{"type":"identify","userId":"kim","context":{"traits":{"age":44}}}`, "kim profile [age:44]"},
		"traits that are no attributes": {`{"type":"identify","userId":"kim","traits":{"address":{"city":"Basel","geo":{"lat":47.5}},"tags":["vip","new"],"score":NaN,"bio":"` +
			strings.Repeat("x", 300) + `","old":null,"none":[],"vip":true}}`, "kim profile [address.city:Basel address.geo.lat:47.5 old: tags:vip vip:true]"},
		"alias of a guest":           {`{"type":"alias","userId":"kim","anonymousId":"a","previousId":"a"}`, "guest:a identify kim"},
		"alias of an earlier ID":     {`{"type":"alias","userId":"kim","previousId":"kim@shop.example"}`, "guest:kim@shop.example identify kim, kim@shop.example identify kim"},
		"alias without an ID":        {`{"type":"alias","userId":"kim","previousId":null}`, ""},
		"Segment's consent event":    {`{"type":"track","event":"Segment Consent Preference Updated","anonymousId":"a","context":{"consent":{"categoryPreferences":{"Ads":false,"Analytics":true}}}}`, "guest:a consent Ads false, guest:a consent Analytics true"},
		"consent beside other calls": {`{"type":"page","anonymousId":"a","context":{"consent":{"categoryPreferences":{"Ads":false}}}}`, "guest:a page_view"},
		"RudderStack's consent event": {
			`{"type":"track","event":"Consent Management Interaction","anonymousId":"a","context":{"consentManagement":{"allowedConsentIds":["C01"],"deniedConsentIds":["C02"]}}}`,
			"guest:a consent C01 true, guest:a consent C02 false",
		},
	} {
		t.Run(name, func(t *testing.T) {
			require.Equal(t, c.want, events(decode(t, Request{Path: "/v1/batch", Body: []byte(`{"batch":[` + c.body + `]}`)})))
		})
	}
}

// TestSharedDevice: the guest is merged again only when the user changes.
func TestSharedDevice(t *testing.T) {
	var batch []string
	for i, user := range []string{"kim", "kim", "lee", "", "kim"} {
		batch = append(batch, fmt.Sprintf(`{"type":"page","userId":%q,"anonymousId":"a","timestamp":"2026-12-24T12:00:0%dZ"}`, user, i))
	}
	batch[0], batch[4] = batch[4], batch[0] // the order in the request does not matter
	require.Equal(t, "kim page_view, guest:a identify kim, kim page_view, lee page_view, guest:a identify lee, guest:a page_view, kim page_view, guest:a identify kim",
		events(decode(t, Request{Path: "/v1/batch", Body: []byte(`{"batch":[` + strings.Join(batch, ",") + `]}`)})))
}

func TestTimes(t *testing.T) {
	const noon, late = "2026-12-24T12:00:00Z", "2026-12-24T14:30:00Z"
	for _, c := range []struct {
		call, sentAt string
		browser      bool
		want         string
	}{
		{`"timestamp":"2026-12-24T12:00:00Z"`, noon, false, noon}, // an old sentAt, since the request comes again
		{`"timestamp":"2026-12-24T12:00:00Z"`, "2026-12-24T14:29:45Z", true, noon},
		{`"timestamp":"2026-12-24T10:00:00Z"`, "2026-12-24T12:30:20Z", true, noon}, // the clock is two hours slow
		{`"timestamp":"2026-12-24T14:00:00Z"`, "2026-12-24T16:30:00Z", true, noon},
		{`"originalTimestamp":"2026-12-24T13:00:00+01:00"`, late, false, noon},
		{`"timestamp":"2026-12-24 12:00:00"`, late, false, noon},
		{`"timestamp":1798113600`, late, false, noon},
		{`"timestamp":"1798113600000"`, late, false, noon},
		{`"timestamp":"yesterday","originalTimestamp":"2026-12-24T12:00:00Z"`, late, false, noon},
		{`"timestamp":{}`, noon, false, noon},
		{`"x":1`, "", false, late},
	} {
		calls := decode(t, Request{Path: "/v1/batch", Browser: c.browser, Body: fmt.Appendf(nil, `{"batch":[{"type":"page","userId":"kim",%s}],"timestamp":"2020-01-01T00:00:00Z","sentAt":%q}`, c.call, c.sentAt)})
		require.Equal(t, c.want, calls[0].Events[0].Event.GetTime().AsTime().Format(time.RFC3339), c.call)
	}
}
