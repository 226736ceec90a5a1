package node

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/stretchr/testify/require"

	"footfall/messages/footfallv1"
)

// An entry has the chosen fields as they are when it is sent, an exit only the address, and the
// exit of an erased customer none. Consent and erasure hold for each customer of a waiting batch.
func TestFieldsOfDestinations(t *testing.T) {
	s := &shop{t: t, mailer: newMailer(t)}
	batches := newBatchReceiver(t)
	n := s.start(t.TempDir(), s.destination("crm", "purpose: email, fields: [email, cart, recommendations, consents, first_name, unknown]")+
		"- {name: bulk, url: "+batches.URL+", secret: "+testSecret+", audiences: [reachable], purpose: email, fields: [email], batch: 2}")
	_, err := s.audiences().PauseDestination(t.Context(), &footfallv1.PauseDestinationRequest{Name: "bulk"})
	require.NoError(t, err)
	fields := func(c mailerCall) string {
		var body struct {
			Data struct{ Customer json.RawMessage }
		}
		require.NoError(t, json.Unmarshal([]byte(c.body), &body))
		return string(body.Data.Customer)
	}

	named := enter("ann")
	named.GetProfile().Attributes["first_name"] = "Ann"
	s.publish(consent("ann", true),
		&footfallv1.Event{CustomerId: "ann", Kind: &footfallv1.Event_Purchase{Purchase: &footfallv1.Purchase{
			BasketId: "o1", Lines: []*footfallv1.Line{{ProductId: "tea", Amount: "4.50"}},
		}}},
		&footfallv1.Event{CustomerId: "ann", Kind: &footfallv1.Event_CartAdd{CartAdd: &footfallv1.CartChange{ProductId: "cup", Quantity: 2}}}, named)
	require.JSONEq(t, `{"email": "ann@example.com", "first_name": "Ann", "consents": {"email": true},
		"cart": [{"product_id": "cup", "name": "", "quantity": 2}],
		"recommendations": [{"product_id": "tea", "name": "", "category": "", "brand": ""}]}`, fields(s.expect("ann entered event")[0]))
	s.publish(consent("ann", false))
	require.JSONEq(t, `{"email": "ann@example.com"}`, fields(s.expect("ann left consent")[0]))

	s.publish(consent("bob", true), enter("bob"), consent("cid", true), enter("cid"))
	s.expect("bob entered event", "cid entered event")
	_, err = n.EraseCustomer(t.Context(), &footfallv1.EraseCustomerRequest{CustomerId: "bob"})
	require.NoError(t, err)
	s.publish()
	require.Empty(t, fields(s.expect("bob left erase")[0]))

	_, err = s.audiences().ResumeDestination(t.Context(), &footfallv1.ResumeDestinationRequest{Name: "bulk"})
	require.NoError(t, err)
	require.ElementsMatch(t, []string{"bob left ", "cid entered cid@example.com"}, []string{<-batches.got, <-batches.got})

	s.mailer.answer(http.StatusTeapot)
	result, err := s.audiences().TestDestination(t.Context(), &footfallv1.TestDestinationRequest{Name: "crm"})
	require.NoError(t, err)
	require.Contains(t, result.GetError(), "HTTP 418")
	require.Equal(t, result.GetBody(), s.mailer.take()[0].body)
	require.Contains(t, result.GetBody(), `"type":"test"`)
}

// batchReceiver passes on the customer, the change and the address of each transition in a batch.
type batchReceiver struct {
	*httptest.Server
	got chan string
}

func newBatchReceiver(t *testing.T) *batchReceiver {
	t.Helper()
	r := &batchReceiver{got: make(chan string, 100)}
	r.Server = httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, request *http.Request) {
		var batch struct {
			Data []struct {
				ID       string `json:"customer_id"`
				Change   string
				Customer struct{ Email string }
			}
		}
		_ = json.NewDecoder(request.Body).Decode(&batch) // a broken call has no transitions
		for _, d := range batch.Data {
			r.got <- d.ID + " " + d.Change + " " + d.Customer.Email
		}
	}))
	t.Cleanup(r.Close)
	return r
}
