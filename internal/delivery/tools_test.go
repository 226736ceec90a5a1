package delivery

import (
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/types/known/timestamppb"

	"footfall/messages/footfallv1"
)

const testKey = "0123456789abcdef-us6"

// Each body equals the one that the tool's Python SDK sends: klaviyo-api 25.0.0,
// mailchimp-marketing 3.0.80 and brevo-python 5.1.0.
func TestMailTools(t *testing.T) {
	type exchange struct {
		change, path, body string
		status             int
		response           string
	}
	klaviyo := func(change, member string) string {
		return `{"data": {"type": "event-bulk-create-job", "attributes": {"events-bulk-create": {"data": [{"type": "event-bulk-create", "attributes": {
			"backfill": false,
			"profile": {"data": {"type": "profile", "attributes": {"email": "ann@example.com", "properties": {"footfall_about_to_leave": ` + member + `}}}},
			"events": {"data": [{"type": "event", "attributes": {
				"metric": {"data": {"type": "metric", "attributes": {"name": "Footfall: ` + change + ` about_to_leave"}}}, "backfill": false,
				"unique_id": "` + change + `", "time": "2026-03-12T08:00:00Z", "properties": {"audience": "about_to_leave", "cause": "event"}}}]}}}]}}}}`
	}
	for _, test := range []struct {
		d             Destination
		header, value string
		exchanges     []exchange
		ignored       uint64
	}{
		{Destination{Tool: "klaviyo"}, "Authorization", "Klaviyo-API-Key " + testKey, []exchange{
			{"entered", "/api/event-bulk-create-jobs", klaviyo("entered", "true"), 202, ""},
			{"left", "/api/event-bulk-create-jobs", klaviyo("left", "false"), 202, ""},
		}, 0},
		{Destination{Tool: "mailchimp", List: "a1b2", Tag: "7"}, "Authorization", "Basic Zm9vdGZhbGw6MDEyMzQ1Njc4OWFiY2RlZi11czY=", []exchange{
			{"entered", "/3.0/lists/a1b2/segments/7", `{"members_to_add": ["ann@example.com"]}`, 200, `{"errors": []}`},
			{"left", "/3.0/lists/a1b2/segments/7", `{"members_to_remove": ["ann@example.com"]}`, 200, `{}`},
			{"entered", "/3.0/lists/a1b2/segments/7", `{"members_to_add": ["ann@example.com"]}`, 200, `{"errors": [{"email_addresses": ["Ann@example.com"]}]}`},
			{"entered", "/3.0/lists/a1b2/segments/7", `{"members_to_add": ["ann@example.com"]}`, 400, `{"errors": [{"message": "None of the emails provided were subscribed to the list"}]}`},
		}, 2},
		{Destination{Tool: "brevo", List: "5"}, "Api-Key", testKey, []exchange{
			{"entered", "/v3/contacts/lists/5/contacts/add", `{"emails": ["ann@example.com"]}`, 201, `{"contacts": {"failure": ["ann@example.com"]}}`},
			{"left", "/v3/contacts/lists/5/contacts/remove", `{"emails": ["ann@example.com"]}`, 400, `{"message": "Contact already removed from list and/or does not exist"}`},
		}, 1},
	} {
		t.Run(test.d.Tool, func(t *testing.T) {
			type request struct{ path, key, body string }
			requests, answers := make(chan request, 1), make(chan exchange, 1)
			server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				body, _ := io.ReadAll(r.Body)
				requests <- request{r.URL.Path, r.Header.Get(test.header), string(body)}
				e := <-answers
				w.WriteHeader(e.status)
				_, _ = io.WriteString(w, e.response)
			}))
			t.Cleanup(server.Close)
			d := test.d
			d.Name, d.URL, d.Secret, d.Audiences, d.Rate = "mail", server.URL, testKey, []string{"about_to_leave"}, "1000/s"
			o := own(t, openStore(t), 1, func(o *Options) {
				o.BatchWait, o.Destinations[0].Purpose = time.Millisecond, "" // package node tests consent
				o.Profile = func(_ context.Context, id string) (*footfallv1.Customer, error) {
					return &footfallv1.Customer{Attributes: map[string]string{"email": map[string]string{"ann": " Ann@example.com"}[id]}}, nil
				}
			}, d)
			after := o.commit(0, 0, transition("without-address", 0))
			for _, e := range test.exchanges {
				next := transition("ann", 0)
				next.Id, next.Change, next.Time = e.change, e.change, timestamppb.New(time.Date(2026, 3, 12, 8, 0, 0, 0, time.UTC))
				answers <- e
				after = o.commit(0, after, next)
				got := <-requests
				require.Equal(t, e.path, got.path)
				require.Equal(t, test.value, got.key)
				require.JSONEq(t, e.body, got.body)
				require.Eventually(t, func() bool { return o.service.Destinations()[0].GetWaiting() == 0 }, within, time.Millisecond)
			}
			status := o.service.Destinations()[0]
			require.Zero(t, status.GetFailed())
			require.EqualValues(t, 1, status.GetSuppressed()["no_address"])
			require.Equal(t, test.ignored, status.GetSuppressed()["ignored"])

			answers <- exchange{status: http.StatusUnauthorized, response: "the key " + testKey + " may not change ann@example.com"}
			result, err := o.service.Test(t.Context(), "mail")
			require.NoError(t, err)
			require.Equal(t, "HTTP 401 Unauthorized: the key xxxxx may not change xxxxx", result.GetError())
			require.Equal(t, (<-requests).body, result.GetBody())
			require.NotContains(t, result.GetBody(), "members_to_add")
			require.NotContains(t, FormatDestinations([]Destination{d}), testKey)
		})
	}
}

func TestSettings(t *testing.T) {
	const key, hook = ", secret: " + testKey, "url: 'https://crm.example', secret: " + testSecret
	all, err := ParseDestinations("[{name: a, tool: brevo, list: 5" + key + "}, {name: b, tool: klaviyo, audiences: [vips]" + key + "}]")
	require.NoError(t, err)
	require.Equal(t, Destination{
		Name: "a", Tool: "brevo", List: "5", URL: "https://api.brevo.com", Secret: testKey, Purpose: "email", Causes: []string{"campaign"}, Batch: 150, Rate: "10/s",
	}, all[0])
	require.Equal(t, listCauses, all[1].Causes)
	_, err = ParseDestinations(FormatDestinations(all))
	require.NoError(t, err)

	for settings, want := range map[string]string{
		"tool: mailgun" + key:                            "tool: must be one of brevo, klaviyo, mailchimp",
		"tool: brevo" + key:                              "list: must be",
		"tool: brevo, list: ../5" + key:                  "list: must be",
		"tool: brevo, list: 5":                           "secret: set either",
		"tool: brevo, list: 5, batch: 151" + key:         "batch: brevo takes at most 150",
		"tool: brevo, list: 5, audiences: [a, b]" + key:  "audiences: a list holds one",
		"tool: brevo, list: 5, causes: [event]" + key:    "audiences: a list holds one",
		"tool: brevo, list: 5, fields: [cart]" + key:     "fields: the lists of brevo",
		"tool: mailchimp, list: a1, tag: 7" + key:        "url: must be the address of the API",
		"tool: klaviyo, url: 'http://api.example'" + key: "url: is not encrypted",
		hook + ", rate: 10":                              "rate: must be",
		hook + ", rate: 0/s":                             "rate: must be",
		hook + ", batch: -1":                             "batch: must be",
		hook + ", connections: 1000":                     "connections: must be",
		"url: rabbitmq, batch: 2":                        "RabbitMQ gets one message",
	} {
		_, err := ParseDestinations("[{name: mail, " + settings + "}]")
		require.ErrorContains(t, err, want, settings)
		require.NotContains(t, err.Error(), testKey)
	}
}

// After a merge or a changed ID, the attribute may be the address that the customer has given up.
func TestAddressOfCustomerWithSeveralIDs(t *testing.T) {
	for _, c := range []struct {
		want, attribute string
		ids             []string
	}{
		{"new@a.example", "Old@a.example", []string{"new@a.example", "old@a.example"}},
		{"other@a.example", "other@a.example", []string{"new@a.example", "old@a.example"}},
		{"old@a.example", "old@a.example", []string{"17", "new@a.example", "old@a.example"}},
		{"new@a.example", "", []string{"17", "new@a.example"}},
		{"", "", []string{"17"}},
	} {
		require.Equal(t, c.want, addressOf(c.attribute, c.ids), c)
	}
}
