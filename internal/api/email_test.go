package api

import (
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"

	"footfall/messages"
	"footfall/messages/footfallv1"
)

const writtenEmail, lowerEmail = "Ann@Shop.Example", "ann@shop.example"

func TestEmailIDsOfEvents(t *testing.T) {
	shard := messages.ShardOf(lowerEmail, shardsOfTest)
	require.NotEqual(t, shard, messages.ShardOf(writtenEmail, shardsOfTest), "the test needs an ID whose case changes its shard")
	h := &scripted{}
	s := serve(t, h, withDeadLetters(newStore(deadLetter(t, "1-1-0", messages.EventRecord, pageView("replayed", writtenEmail)))))

	_, err := s.Publish(t.Context(), &footfallv1.EventBatch{Events: []*footfallv1.Event{pageView("grpc", writtenEmail)}})
	require.NoError(t, err)
	for _, path := range []string{"/v1/events", "/v1/events?wait=applied"} {
		r := s.post(t, path, `{"event_id":"json","customer_id":"Ann@Shop.Example","time":"2017-01-01T12:00:00Z","identify":{"known_as":"Ann@Home.Example"}}`)
		require.Equal(t, http.StatusOK, r.code, r.body)
	}
	r := s.post(t, "/v1/identify", `{"userId":"Ann@Shop.Example","messageId":"tracked","timestamp":"2026-02-28T12:00:00Z","traits":{"city":"Bremen"}}`)
	require.Equal(t, http.StatusOK, r.code, r.body)
	_, err = s.ReplayDeadLetters(t.Context(), &footfallv1.ReplayDeadLettersRequest{All: true})
	require.NoError(t, err)

	require.Len(t, h.appended, 1)
	require.Len(t, h.appended[shard], 5)
	for _, ev := range h.appended[shard] {
		require.Equal(t, lowerEmail, ev.GetCustomerId())
	}
	require.Equal(t, "ann@home.example", h.appended[shard][1].GetIdentify().GetKnownAs())

	// A query that waits for an invalid event learns of it under the same ID.
	require.Equal(t, http.StatusBadRequest, s.post(t, "/v1/events", `{"event_id":"bad","customer_id":"Ann@Shop.Example","time":"noon"}`).code)
	require.Contains(t, h.rejected, lowerEmail+" bad")

	_, err = s.Publish(t.Context(), &footfallv1.EventBatch{Events: []*footfallv1.Event{pageView("0", "Ann")}})
	require.NoError(t, err)
	require.Equal(t, "Ann", h.published()[0].GetCustomerId(), "other IDs keep their case")
}

func TestEmailIDsOfQueries(t *testing.T) {
	s := serve(t, &scripted{answer: customer(t, lowerEmail)})
	for _, path := range []string{"/" + writtenEmail, ":get?id=" + writtenEmail, "/" + writtenEmail + "/history", "/" + writtenEmail + "/orders", "/" + writtenEmail + "/favourites", "/" + writtenEmail + "/recommendations"} {
		r := s.get(t, "/v1/customers"+path)
		require.Equal(t, http.StatusOK, r.code, "%s: %s", path, r.body)
	}
	batch, err := s.BatchGetCustomers(t.Context(), &footfallv1.BatchGetCustomersRequest{CustomerIds: []string{"Bob@Shop.Example", writtenEmail}})
	require.NoError(t, err)
	require.Equal(t, lowerEmail, batch.GetCustomers()[0].GetCustomerId())
	require.Equal(t, []string{"Bob@Shop.Example"}, batch.GetNotFound())
	_, err = s.BatchGetCustomers(t.Context(), &footfallv1.BatchGetCustomersRequest{CustomerIds: []string{lowerEmail, writtenEmail}})
	require.ErrorContains(t, err, "repeats customer_ids[0]")
}

// Dead letters keep an ID as its publisher wrote it.
func TestEmailIDsOfDeadLetters(t *testing.T) {
	own := deadLetter(t, "own", messages.EventRecord, pageView("e", writtenEmail))
	own.CustomerId = writtenEmail
	store := newStore(own,
		deadLetter(t, "event", messages.EventRecord, pageView("e", writtenEmail)),
		deadLetter(t, "identify", messages.JSONRecord, `{"customer_id":"guest:a","time":"noon","identify":{"known_as":"ANN@shop.example"}}`),
		deadLetter(t, "unreadable", messages.UnknownRecord, `<"Ann@Shop.Example">`),
		deadLetter(t, "other", messages.EventRecord, pageView("e", "Bob@Shop.Example")),
	)
	s := serve(t, &scripted{answer: customer(t, lowerEmail)}, withDeadLetters(store))
	list, err := s.ListDeadLetters(t.Context(), &footfallv1.ListDeadLettersRequest{CustomerId: "ann@SHOP.example"})
	require.NoError(t, err)
	require.Len(t, list.GetLetters(), 1)

	receipt, err := s.EraseCustomer(t.Context(), &footfallv1.EraseCustomerRequest{CustomerId: writtenEmail, DryRun: true})
	require.NoError(t, err)
	require.Equal(t, []string{lowerEmail}, receipt.GetIds())
	letters := receipt.GetLocations()[3]
	require.EqualValues(t, 3, letters.GetCount(), letters.GetName())
	require.NotEmpty(t, letters.GetAction(), "the unreadable one stays")
}
