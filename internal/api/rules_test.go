package api

import (
	"net/http"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/types/known/timestamppb"

	"footfall/actors/fold"
	"footfall/behavior"
	"footfall/messages/footfallv1"
)

func TestRules(t *testing.T) {
	// The log has the offsets of a zone that is an hour ahead of this node's.
	h := &scripted{rules: &footfallv1.LogRules{Rules: fold.DefaultRules(time.FixedZone("", 3600)), LastTick: "2026-02-27"}}
	s := serve(t, h)
	get := func() string {
		t.Helper()
		r := s.get(t, "/v1/rules")
		require.Equal(t, http.StatusOK, r.code, r.body)
		return r.body
	}
	set := func(body string, code int) string {
		t.Helper()
		r := s.post(t, "/v1/rules:set", body)
		require.Equal(t, code, r.code, r.body)
		return r.body
	}
	require.Contains(t, get(), `"timezone":"UTC","timezone_differs_from":"2026-02-28"`)

	answer := set(`{"earliest_date":"2005-01-01","missing_ids":["nan","unknown"]}`, http.StatusOK)
	require.JSONEq(t, `{"earliest_date":"2005-01-01","missing_ids":["nan","unknown"],"custom_names":[],"timezone":"UTC","timezone_differs_from":"2026-02-28"}`, answer)
	require.Empty(t, h.rules.GetRules().GetEraseKey(), "each shard keeps its own")
	require.Equal(t, []int32{3600}, h.rules.GetRules().GetZoneOffsets())

	answer = set(`{"set_missing_ids":true,"update_timezone":true}`, http.StatusOK)
	require.JSONEq(t, `{"earliest_date":"2005-01-01","missing_ids":[],"custom_names":[],"timezone":"UTC","timezone_differs_from":""}`, answer)
	require.Equal(t, []int32{0}, h.rules.GetRules().GetZoneOffsets())

	require.Contains(t, set(`{"add_custom":["Opened","Liked","Opened"]}`, http.StatusOK), `"custom_names":["Liked","Opened"]`)
	require.Contains(t, set(`{"add_custom":["Clicked"],"remove_custom":["Liked"]}`, http.StatusOK), `"custom_names":["Clicked","Opened"]`)
	require.Contains(t, set(`{"update_timezone":true}`, http.StatusOK), `"custom_names":["Clicked","Opened"]`)

	for body, want := range map[string]string{
		`{}`:                             "nothing to change: set earliest_date, missing_ids, add_custom, remove_custom or update_timezone",
		`{"remove_custom":["Liked"]}`:    `remove_custom: \"Liked\" is not listed`,
		`{"add_custom":[""]}`:            "custom_names[0]: is required",
		`{"earliest_date":"1.1.2017"}`:   `earliest_date: must be a date such as \"1990-01-01\", not \"1.1.2017\"`,
		`{"earliest_date":"2026-03-02"}`: "earliest_date: must not be after 2026-03-01, which is today in UTC, not 2026-03-02",
		`{"earliest_date":"1960-01-01"}`: "earliest_date: must be a date from 1970 to 2200",
	} {
		require.Contains(t, set(body, http.StatusBadRequest), want)
	}
	require.Equal(t, "2005-01-01", h.rules.GetRules().GetEarliestDate())
}

// TestTimeOfEvents publishes at instants around midnight, whatever days have ended.
func TestTimeOfEvents(t *testing.T) {
	m := NewMetrics(prometheus.NewRegistry(), "v-test")
	h, now := &scripted{}, time.Time{}
	id := Identity{Shards: shardsOfTest, Currency: "USD", Calendar: behavior.NewCalendar(time.UTC)}
	ingest := newIngest(h, id, Limits{Ingest: 1 << 20}, m, func() time.Time { return now })
	publish := func(at time.Time) *footfallv1.PublishResponse {
		r, err := ingest.Publish(t.Context(), &footfallv1.EventBatch{Events: []*footfallv1.Event{
			{EventId: "e", CustomerId: "900", Time: timestamppb.New(at), Kind: &footfallv1.Event_PageView{PageView: &footfallv1.PageView{}}},
		}})
		require.NoError(t, err)
		return r
	}
	midnight := time.Date(2026, 3, 29, 0, 0, 0, 0, time.UTC)
	for _, after := range []time.Duration{-time.Hour, -time.Millisecond, 0, time.Nanosecond, time.Millisecond, time.Second, time.Hour} {
		now = midnight.Add(after)
		for _, ahead := range []time.Duration{-90 * 24 * time.Hour, 0, time.Minute, maxAhead} {
			require.EqualValues(t, 1, publish(now.Add(ahead)).GetAccepted(), "%s after midnight, %s ahead", after, ahead)
		}
		r := publish(now.Add(maxAhead + time.Millisecond))
		require.Len(t, r.GetRejected(), 1)
		require.Equal(t, "time", r.GetRejected()[0].GetField())
	}
	now = midnight
	require.Equal(t, "2026-04-01T12:00:00Z is more than 24 h after 2026-03-29T00:00:00Z, the time on this node: correct the clock of the sender",
		publish(midnight.Add(84 * time.Hour)).GetRejected()[0].GetReason())
}
