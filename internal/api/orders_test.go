package api

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"footfall/actors"
	"footfall/behavior"
	"footfall/messages/footfallv1"
)

// buyer returns the answer for the customer 900 after some events.
func buyer(t *testing.T, events ...string) *actors.Answer {
	t.Helper()
	a := &actors.Answer{CustomerID: "900", Calendar: behavior.NewCalendar(time.UTC), Pages: behavior.PageMap{}}
	env := behavior.Env{Calendar: a.Calendar, Pages: a.Pages}
	for _, text := range events {
		var ev behavior.Event
		require.NoError(t, behavior.Flatten(parsed(t, text), &ev))
		a.Record, _, _ = env.Apply(a.Record, &ev)
	}
	return a
}

// dailyOrders returns orders of some lines each, two at the same time on each day, and their IDs,
// newest first.
func dailyOrders(orders, lines int) (events, ids []string) {
	items := strings.Join(slices.Repeat([]string{`{"product_id":"tea","amount":"1"}`}, lines), ",")
	for i := range orders {
		ids = append(ids, fmt.Sprintf("order %04d", i))
		at := time.Date(2017, 1, 1+i/2, 12, 0, 0, 0, time.UTC).Format(time.RFC3339)
		events = append(events, fmt.Sprintf(`{"event_id":%q,"customer_id":"900","time":%q,"purchase":{"lines":[%s]}}`, ids[i], at, items))
	}
	slices.Reverse(ids)
	return events, ids
}

func TestListOrders(t *testing.T) {
	s := serve(t, &scripted{answer: buyer(t,
		`{"event_id":"e1","customer_id":"900","time":"2012-01-01T11:00:00Z","purchase":{"basket_id":"A-1","store_id":"s7","channel":"web","shipping":"4.00","tax":"1.00",
			"lines":[{"product_id":"tea","department":"DRINKS","quantity":2,"amount":"10.00","discount":"0.50"},{"product_id":"cup","amount":"5.00"}]}}`,
		`{"event_id":"e2","customer_id":"900","time":"2017-01-02T11:00:00Z","purchase":{"lines":[{"amount":"3.00"}]}}`,
		`{"event_id":"e3","customer_id":"900","time":"2017-01-03T11:00:00Z","purchase":{"lines":[{"amount":"7.00"}]}}`,
		`{"event_id":"r1","customer_id":"900","time":"2017-01-04T11:00:00Z","refund":{"basket_id":"A-1","amount":"5.00","lines":[{"product_id":"cup","amount":"5.00"}]}}`,
		`{"event_id":"r2","customer_id":"900","time":"2017-01-04T11:00:00Z","refund":{"basket_id":"e2","amount":"3.00"}}`,
		`{"event_id":"e3","customer_id":"900","time":"2017-01-05T11:00:00Z","void":{}}`,
	)})
	r := s.get(t, "/v1/customers/900/orders")
	require.Equal(t, http.StatusOK, r.code, r.body)
	golden(t, "orders.json", indent(t, []byte(r.body)))

	require.Equal(t, http.StatusNotFound, s.get(t, "/v1/customers/901/orders").code)
	for query, field := range map[string]string{"limit=1001": "limit", "page=!": "page", "page=MTIz": "page", "page=YSBi": "page"} {
		r := s.get(t, "/v1/customers/900/orders?"+query)
		require.Equal(t, http.StatusBadRequest, r.code, query)
		require.Equal(t, field, r.err(t).Field, query)
	}
}

func TestListOrdersByPage(t *testing.T) {
	for name, tt := range map[string]struct {
		orders, lines int
		limit         uint32
		want          []int
	}{
		"default limit":              {120, 3, 0, []int{50, 50, 20}},
		"between orders of one time": {300, 1, 101, []int{101, 101, 98}},
		"full last page":             {4, 1, 2, []int{2, 2}},
		"many lines":                 {12, 500, 1000, []int{10, 2}},
	} {
		t.Run(name, func(t *testing.T) {
			events, want := dailyOrders(tt.orders, tt.lines)
			s := serve(t, &scripted{answer: buyer(t, events...)})
			var ids []string
			r := &footfallv1.ListOrdersRequest{CustomerId: "900", Limit: tt.limit}
			for _, size := range tt.want {
				page, err := s.ListOrders(t.Context(), r)
				require.NoError(t, err)
				require.Len(t, page.GetOrders(), size)
				require.EqualValues(t, tt.orders, page.GetTotal())
				for _, o := range page.GetOrders() {
					require.Len(t, o.GetLines(), tt.lines)
					ids = append(ids, o.GetOrderId())
				}
				r.Page = page.GetNextPage()
			}
			require.Empty(t, r.GetPage())
			require.Equal(t, want, ids)
		})
	}
}
