package node

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/timestamppb"

	"footfall/internal/api"
	"footfall/messages"
	"footfall/messages/footfallv1"
)

func login(customer, id, as string, at time.Time, merge bool) *footfallv1.Event {
	return &footfallv1.Event{
		EventId: id, CustomerId: customer, Time: timestamppb.New(at),
		Kind: &footfallv1.Event_Identify{Identify: &footfallv1.Identify{KnownAs: as, Merge: merge}},
	}
}

// guestOf returns the ID of a guest in the same shard as a customer, or in another one.
func guestOf(customer string, same bool) string {
	for i := 0; ; i++ {
		if id := fmt.Sprintf("guest:%s-%d", customer, i); (messages.ShardOf(id, 4) == messages.ShardOf(customer, 4)) == same {
			return id
		}
	}
}

// applied publishes an event and returns its outcome, with the reason of a refusal.
func (n *testNode) applied(t *testing.T, ev *footfallv1.Event) string {
	t.Helper()
	r, err := n.PublishApplied(t.Context(), &footfallv1.EventBatch{Events: []*footfallv1.Event{ev}})
	require.NoError(t, err)
	require.Len(t, r.GetResults(), 1)
	require.Equal(t, ev.GetEventId(), r.GetResults()[0].GetEventId())
	return strings.TrimSuffix(r.GetResults()[0].GetOutcome()+" "+r.GetResults()[0].GetField(), " ")
}

// TestGuestLogsIn has guests who log in: before and after it they are one person with the customer,
// under each ID and in each call.
func TestGuestLogsIn(t *testing.T) {
	n := startNode(t, testConfig(t.TempDir()))
	for _, same := range []bool{true, false} {
		for _, customerFirst := range []bool{true, false} {
			customer := fmt.Sprintf("anna-%t-%t", same, customerFirst)
			guest := guestOf(customer, same)
			t.Run(customer, func(t *testing.T) {
				if customerFirst {
					require.Equal(t, "applied", n.applied(t, purchase(customer, "c-1", monday, "1.00")))
				}
				require.Equal(t, "applied", n.applied(t, purchase(guest, "g-1", monday.Add(time.Hour), "2.00")))
				require.Equal(t, "applied", n.applied(t, login(guest, "i", customer, monday.Add(2*time.Hour), false)))
				require.Equal(t, "applied", n.applied(t, purchase(guest, "g-2", monday.Add(3*time.Hour), "4.00")))
				if !customerFirst {
					require.Equal(t, "applied", n.applied(t, purchase(customer, "c-1", monday, "1.00")))
				}
				require.Equal(t, "repeated", n.applied(t, purchase(guest, "g-1", monday.Add(time.Hour), "2.00")))

				for _, id := range []string{guest, customer} {
					c, err := n.GetCustomer(t.Context(), &footfallv1.GetCustomerRequest{CustomerId: id, WaitFor: "g-2"})
					require.NoError(t, err, id)
					require.Equal(t, customer, c.GetCustomerId())
					require.Equal(t, []string{guest}, c.GetAlsoKnownAs())
					require.Equal(t, "7.00", c.GetLifetime().GetSpend())
					h, err := n.GetHistory(t.Context(), &footfallv1.GetHistoryRequest{CustomerId: id})
					require.NoError(t, err, id)
					require.Equal(t, "7.00", h.GetEntries()[len(h.GetEntries())-1].GetState().GetLifetime().GetSpend())
				}
				batch, err := n.BatchGetCustomers(t.Context(), &footfallv1.BatchGetCustomersRequest{CustomerIds: []string{"nobody", guest, customer}})
				require.NoError(t, err)
				require.Equal(t, []string{"nobody"}, batch.GetNotFound())
				require.Len(t, batch.GetCustomers(), 2)
				require.Equal(t, customer, batch.GetCustomers()[0].GetCustomerId())
				require.Equal(t, customer, batch.GetCustomers()[1].GetCustomerId())
			})
		}
	}
	require.Equal(t, "applied", n.applied(t, view("guest:nobody", "v", monday)))
	list, err := n.ListShards(t.Context(), &footfallv1.ListShardsRequest{})
	require.NoError(t, err)
	counted := uint64(0)
	for _, s := range list.GetShards() {
		counted += s.GetCustomers()
	}
	require.EqualValues(t, 4, counted, "guests are no customers")
	n.replayAll(t)
}

// TestOneOfManyIDs merges a chain of three IDs, leaves two customers of one tablet two, and merges
// them on request.
func TestOneOfManyIDs(t *testing.T) {
	n := startNode(t, testConfig(t.TempDir()))
	at := monday
	next := func() time.Time { at = at.Add(time.Minute); return at }
	spend := func(id, customer, want string) {
		t.Helper()
		c, err := n.GetCustomer(t.Context(), &footfallv1.GetCustomerRequest{CustomerId: id})
		require.NoError(t, err, id)
		require.Equal(t, customer, c.GetCustomerId())
		require.Equal(t, want, c.GetLifetime().GetSpend(), id)
	}
	require.Equal(t, "applied", n.applied(t, purchase("guest:tablet", "o-1", next(), "1.00")))
	require.Equal(t, "applied", n.applied(t, login("guest:tablet", "i-1", "web-77", next(), false)))
	require.Equal(t, "applied", n.applied(t, purchase("web-77", "o-2", next(), "2.00")))
	require.Equal(t, "refused identify.known_as", n.applied(t, login("web-77", "i-2", "anna", next(), false)), "web-77 is a known customer")
	require.Equal(t, "applied", n.applied(t, login("web-77", "i-2b", "anna", next(), true)))
	spend("guest:tablet", "anna", "3.00")

	require.Equal(t, "applied", n.applied(t, login("guest:tablet", "i-3", "bob", next(), false)))
	require.Equal(t, "applied", n.applied(t, purchase("guest:tablet", "o-3", next(), "4.00")))
	spend("anna", "anna", "3.00")
	spend("bob", "bob", "4.00")
	spend("guest:tablet", "bob", "4.00")

	require.Equal(t, "applied", n.applied(t, login("shop-guest-5", "i-4", "bob", next(), false)))
	require.Equal(t, "refused identify.known_as", n.applied(t, login("shop-guest-5", "i-5", "anna", next(), false)))
	require.Equal(t, "applied", n.applied(t, login("bob", "i-6", "anna", next(), true)))
	for _, id := range []string{"guest:tablet", "web-77", "anna", "bob", "shop-guest-5"} {
		spend(id, "anna", "7.00")
	}
	n.replayAll(t)
}

// TestResultsOverHTTP publishes events of all outcomes in one request.
func TestResultsOverHTTP(t *testing.T) {
	n := startNode(t, testConfig(t.TempDir()))
	publish := func(query, body string) (int, *footfallv1.PublishResponse, string) {
		req, err := http.NewRequestWithContext(t.Context(), http.MethodPost, "http://"+n.HTTPAddr()+"/v1/events"+query, strings.NewReader(body))
		require.NoError(t, err)
		resp, err := http.DefaultClient.Do(req)
		require.NoError(t, err)
		defer resp.Body.Close()
		text, err := io.ReadAll(resp.Body)
		require.NoError(t, err)
		var out footfallv1.PublishResponse
		if resp.StatusCode == http.StatusOK {
			require.NoError(t, json.Unmarshal(text, &out))
		}
		return resp.StatusCode, &out, string(text)
	}
	order := `{"event_id":"b-1","customer_id":"900","time":"2017-01-02T12:00:00Z","purchase":{"lines":[{"product_id":"p","amount":%s}]}}` + "\n"
	code, r, text := publish("?wait=applied", fmt.Sprintf(order, "1.00")+fmt.Sprintf(order, "1.00")+fmt.Sprintf(order, "2.00")+fmt.Sprintf(order, `"ten"`)+
		`{"event_id":"r-1","customer_id":"900","time":"2017-01-02T12:00:00Z","refund":{"basket_id":"b-9","amount":1}}`)
	require.Equal(t, http.StatusOK, code, text)
	require.EqualValues(t, 4, r.GetAccepted())
	var outcomes []string
	for i, result := range r.GetResults() {
		require.EqualValues(t, i, result.GetIndex())
		outcomes = append(outcomes, result.GetOutcome())
	}
	require.Equal(t, []string{"applied", "repeated", "corrected", "refused", "held"}, outcomes)
	require.Equal(t, "purchase.lines[0].amount", r.GetResults()[3].GetField())

	_, r, _ = publish("", fmt.Sprintf(order, "1.00"))
	require.Empty(t, r.GetResults())
	for _, query := range []string{"?wait=now", "?wait=applied&wait=applied", "?wait=applied&x=1", "?x=1", "?%zz"} {
		code, _, text = publish(query, fmt.Sprintf(order, "1.00"))
		require.Equal(t, http.StatusBadRequest, code, query)
		var e struct{ Error api.Error }
		require.NoError(t, json.Unmarshal([]byte(text), &e))
	}
}

// TestKillAfterIdentify kills the node right after it has accepted the login of a guest: the
// guest's history is neither lost nor there twice.
func TestKillAfterIdentify(t *testing.T) {
	dir := t.TempDir()
	const rounds = 4
	for round := range rounds + 1 {
		p := testProcess(t, dir, nil)
		require.NoError(t, p.Start(t.Context()))
		require.NoError(t, p.AwaitReady(t.Context()))
		for earlier := range round {
			for i := range 20 {
				for _, id := range []string{"guest:%d-%d", "c%d-%d"} {
					c, err := p.GetCustomer(t.Context(), &footfallv1.GetCustomerRequest{CustomerId: fmt.Sprintf(id, earlier, i), WaitFor: "o-2"}, grpc.WaitForReady(true))
					require.NoError(t, err)
					require.EqualValues(t, 3, c.GetLifetime().GetPurchases())
				}
			}
		}
		if round == rounds {
			stream, err := p.Verify(t.Context(), &footfallv1.VerifyRequest{})
			require.NoError(t, err)
			for progress, err := stream.Recv(); err != io.EOF; progress, err = stream.Recv() { //nolint:errorlint // gRPC's own, never wrapped
				require.NoError(t, err)
				require.Empty(t, progress.GetDifferences())
			}
			require.NoError(t, p.Stop(t.Context()))
			return
		}
		batch := &footfallv1.EventBatch{}
		for i := range 20 {
			guest, customer := fmt.Sprintf("guest:%d-%d", round, i), fmt.Sprintf("c%d-%d", round, i)
			batch.Events = append(batch.Events, purchase(customer, "o-0", monday, "1.00"), purchase(guest, "o-1", monday, "1.00"),
				login(guest, "i", customer, monday.Add(time.Hour), false), purchase(guest, "o-2", monday.Add(2*time.Hour), "1.00"))
		}
		_, err := p.Publish(t.Context(), batch, grpc.WaitForReady(true))
		require.NoError(t, err)
		require.NoError(t, p.Kill())
	}
}

// TestErasedUnderAllIDs asks for an erased customer under another ID.
func TestErasedUnderAllIDs(t *testing.T) {
	n := startNode(t, testConfig(t.TempDir()))
	require.Equal(t, "applied", n.applied(t, purchase("guest:1", "o-1", monday, "1.00")))
	require.Equal(t, "applied", n.applied(t, login("guest:1", "i-1", "anna", monday, false)))
	require.Equal(t, "applied", n.applied(t, &footfallv1.Event{
		EventId: "e-1", CustomerId: "guest:1", Time: timestamppb.New(monday.Add(time.Hour)), Kind: &footfallv1.Event_Erase{Erase: &footfallv1.Erase{}},
	}))
	n.waitIdle(t)
	for _, id := range []string{"guest:1", "anna"} {
		_, err := n.GetCustomer(t.Context(), &footfallv1.GetCustomerRequest{CustomerId: id})
		require.Equal(t, codes.NotFound, status.Code(err), id)
		require.Equal(t, "refused time", n.applied(t, purchase(id, "o-1", monday, "1.00")))
	}
}
