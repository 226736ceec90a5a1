package node

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"footfall/internal/warehouse"
	"footfall/messages/footfallv1"
)

// sendBatch sends calls as the SDKs of trackers do.
func (n *testNode) sendBatch(t *testing.T, calls ...string) {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), http.MethodPost, "http://"+n.HTTPAddr()+"/v1/batch", strings.NewReader(`{"batch":[`+strings.Join(calls, ",")+`]}`))
	require.NoError(t, err)
	resp, err := http.DefaultClient.Do(req)
	require.NoError(t, err)
	require.NoError(t, resp.Body.Close())
	require.Equal(t, http.StatusOK, resp.StatusCode)
}

// orderCall is an order as Segment's SDKs report it. The node of the test refuses other currencies
// than USD.
func orderCall(customer, number, currency string) string {
	return `{"type":"track","event":"Order Completed","messageId":"m` + number + `","userId":"` + customer + `","timestamp":"2017-01-02T12:00:00Z",` +
		`"properties":{"order_id":"` + number + `","revenue":12.5,"currency":"` + currency + `"}}`
}

// TestEventsOfTrackersThatAreRefused follows an order that cannot count through log, dead letters,
// history, warehouse, verify and a restart, until it is repaired or its customer erased.
func TestEventsOfTrackersThatAreRefused(t *testing.T) {
	dir := t.TempDir()
	c := testConfig(dir)
	c.WarehouseInterval = time.Millisecond
	n := startNode(t, c)
	n.sendBatch(t, orderCall("900", "o-1", "USD"), orderCall("900", "o-2", "EURO"), orderCall("901", "o-3", "EURO"), `"no call"`)
	n.waitIdle(t)
	require.NoError(t, n.host.Checkpoint(t.Context()))
	require.Len(t, n.listDeadLetters(t), 3)
	require.EqualValues(t, 1, n.lifetimeEvents(t, "900", "o-1"))
	_, err := n.GetCustomer(t.Context(), &footfallv1.GetCustomerRequest{CustomerId: "900", WaitFor: "o-2"})
	require.ErrorContains(t, err, "currency")
	history, err := n.GetHistory(t.Context(), &footfallv1.GetHistoryRequest{CustomerId: "900"})
	require.NoError(t, err)
	require.Len(t, history.GetEntries(), 2)
	require.EventuallyWithT(t, func(t *assert.CollectT) {
		refused := map[string]string{}
		for _, row := range rowsOf[warehouse.Event](t, n, warehouse.Events.Name) {
			if row.Result == "refused" {
				refused[row.EventID] = row.CustomerID
			}
		}
		assert.Equal(t, map[string]string{"o-2": "900", "o-3": "901", "": ""}, refused)
	}, time.Minute, 10*time.Millisecond)
	n.replayAll(t)
	n.stop(t)

	n = startNode(t, testConfig(dir))
	n.waitIdle(t)
	letters := map[string]*footfallv1.DeadLetter{}
	for _, l := range n.listDeadLetters(t) {
		letters[l.GetEventId()] = l
	}
	require.Len(t, letters, 3)
	require.Equal(t, "purchase.currency", letters["o-2"].GetField())
	erased, err := n.EraseCustomer(t.Context(), &footfallv1.EraseCustomerRequest{CustomerId: "901", Reason: "asked by mail"})
	require.NoError(t, err)
	require.EqualValues(t, 1, locations(erased)["dead_letters"].GetCount())
	require.EqualValues(t, 1, locations(erased)["log"].GetCount())

	found, err := n.GetDeadLetter(t.Context(), &footfallv1.GetDeadLetterRequest{Id: letters["o-2"].GetId()})
	require.NoError(t, err)
	require.Contains(t, found.GetEventsJson(), `"currency":"EURO"`)
	_, err = n.FixDeadLetter(t.Context(), &footfallv1.FixDeadLetterRequest{Id: letters["o-2"].GetId(), Events: []*footfallv1.Event{purchase("900", "o-2", monday, "12.50")}})
	require.NoError(t, err)
	require.EqualValues(t, 2, n.lifetimeEvents(t, "900", "o-2"))
	left := n.listDeadLetters(t)
	require.Len(t, left, 1)
	require.Equal(t, "POST /v1/batch\n\n\"no call\"", string(left[0].GetBody()))
	n.replayAll(t)
}
