package node

import (
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"footfall/messages/footfallv1"
)

// track sends a call of a tracker, from a web page or a server, and waits until it counts.
func (n *testNode) track(t *testing.T, browser bool, at time.Time, call string) {
	t.Helper()
	body := fmt.Sprintf(`{"batch":[{"timestamp":%q,%s}]}`, at.Format(time.RFC3339), call)
	req, err := http.NewRequestWithContext(t.Context(), http.MethodPost, "http://"+n.HTTPAddr()+"/v1/batch", strings.NewReader(body))
	require.NoError(t, err)
	if browser {
		req.Header.Set("Origin", "http://localhost:3000")
	}
	resp, err := http.DefaultClient.Do(req)
	require.NoError(t, err)
	defer resp.Body.Close()
	answer, err := io.ReadAll(resp.Body)
	require.NoError(t, err)
	require.JSONEq(t, `{"success":true}`, string(answer))
	for range 3 { // events of guests pass from shard to shard
		n.waitIdle(t)
	}
}

// TestTrackedCustomers sends what shops track in realistic orders of events. Each step is a call of
// a web page (w) or a server (s), an hour after the one before. In the end the customers have spent
// the amounts.
func TestTrackedCustomers(t *testing.T) {
	const order = `"type":"track","event":"Order Completed","properties":{"order_id":"1001","subtotal":%s}`
	bought := func(amount string) string { return fmt.Sprintf(order, amount) }
	const page, login = `"type":"page"`, `"type":"identify"`
	n := startNode(t, testConfig(t.TempDir()))
	for i, c := range []struct {
		name  string
		steps []string
		// want has orders, spend and page views of each customer.
		want string
	}{
		{"browser, then server", []string{`w kim g ` + bought("20"), `s kim - ` + bought("18")}, "kim 1 18.00 0"},
		{"server, then browser", []string{`s kim - ` + bought("18"), `w kim g ` + bought("20")}, "kim 1 18.00 0"},
		{"a guest orders, and the server knows the customer", []string{`w - g ` + bought("20"), `s kim g ` + bought("18")}, "kim 1 18.00 0"},
		{"the confirmation is shown again", []string{`w kim g ` + bought("20"), `w kim g ` + bought("0")}, "kim 1 20.00 0"},
		{"a guest logs in", []string{`w - g ` + page, `w - g ` + bought("20"), `w kim g ` + login, `w - g ` + page}, "kim 1 20.00 2"},
		{"a guest is an alias", []string{`w - g ` + page, `s kim - "type":"alias","previousId":"g-#"`}, "kim 0 0.00 1"},
		{"a customer is an alias", []string{
			`s kim g ` + bought("20"), `s lee h "type":"track","event":"Order Completed","properties":{"order_id":"1002","subtotal":5}`, `s lee - "type":"alias","previousId":"kim-#"`,
		}, "lee 2 25.00 0, kim 2 25.00 0"},
		{"a shared tablet", []string{`w kim g ` + login, `w lee g ` + login, `w lee g ` + page, `w kim g ` + login, `w - g ` + page, `w - g ` + page}, "kim 0 0.00 2, lee 0 0.00 1"},
		{"a shared tablet without logins", []string{`s kim g ` + page, `s lee g ` + page, `s kim g ` + page, `s - g ` + page}, "kim 0 0.00 3, lee 0 0.00 1"},
		{"between two logins", []string{`w kim g ` + login, `w - g ` + page, `w lee g ` + login}, "kim 0 0.00 1, lee 0 0.00 0"},
		{"partial refunds", []string{
			`s kim - ` + bought("20"), `s kim - "type":"track","event":"Order Refunded","messageId":"r1","properties":{"order_id":"1001","total":5}`,
			`s kim - "type":"track","event":"Order Refunded","messageId":"r2","properties":{"order_id":1001.0,"total":5}`,
		}, "kim 1 10.00 0"},
		{"refunded in full", []string{`s kim - ` + bought("20"), `s kim - "type":"track","event":"Order Refunded","properties":{"order_id":"1001"}`}, "kim 0 0.00 0"},
		{"cancelled before it arrives", []string{`s kim - "type":"track","event":"Order Cancelled","properties":{"order_id":"1001"}`, `s kim - ` + bought("20")}, "kim 0 0.00 0"},
	} {
		t.Run(c.name, func(t *testing.T) {
			for step, s := range c.steps {
				f := strings.SplitN(s, " ", 4)
				call := f[3]
				if f[1] != "-" {
					call = fmt.Sprintf(`"userId":"%s-%d",`, f[1], i) + call
				}
				if f[2] != "-" {
					call = fmt.Sprintf(`"anonymousId":"%s-%d",`, f[2], i) + call
				}
				n.track(t, f[0] == "w", monday.Add(time.Duration(step)*time.Hour), strings.ReplaceAll(call, "#", strconv.Itoa(i)))
			}
			var got []string
			for want := range strings.SplitSeq(c.want, ", ") {
				id, _, _ := strings.Cut(want, " ")
				customer, err := n.GetCustomer(t.Context(), &footfallv1.GetCustomerRequest{CustomerId: fmt.Sprintf("%s-%d", id, i)})
				require.NoError(t, err)
				l := customer.GetLifetime()
				got = append(got, fmt.Sprint(id, " ", l.GetPurchases(), " ", l.GetSpend(), " ", l.GetPageViews()))
			}
			require.Equal(t, c.want, strings.Join(got, ", "))
		})
	}
	n.replayAll(t)
}

// The counts of what trackers send outlive a graceful shutdown.
func TestTrackerCountsOfARestartedNode(t *testing.T) {
	c := testConfig(t.TempDir())
	for want := range uint64(2) {
		n := startNode(t, c)
		n.track(t, true, monday, `"type":"track","event":"Wishlist Viewed","userId":"kim"`)
		list, err := n.ListTrackers(t.Context(), &footfallv1.ListTrackersRequest{})
		require.NoError(t, err)
		require.Equal(t, want+1, list.GetCalls()[0].GetCount())
		n.stop(t)
	}
}
