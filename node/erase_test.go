package node

import (
	"fmt"
	"net/http"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/timestamppb"

	"footfall/internal/delivery"
	"footfall/messages"
	"footfall/messages/footfallv1"
	"footfall/node/config"
)

func identify(customer, id, as string, at time.Time) *footfallv1.Event {
	return &footfallv1.Event{
		EventId: id, CustomerId: customer, Time: timestamppb.New(at),
		Kind: &footfallv1.Event_Identify{Identify: &footfallv1.Identify{KnownAs: as}},
	}
}

// idElsewhere returns an ID with a prefix that is in a different shard from the other IDs.
func idElsewhere(prefix string, shards int, others ...string) string {
	taken := map[int]bool{}
	for _, id := range others {
		taken[messages.ShardOf(id, shards)] = true
	}
	for i := 0; ; i++ {
		if id := fmt.Sprint(prefix, i); !taken[messages.ShardOf(id, shards)] {
			return id
		}
	}
}

// unknown checks that a node knows nothing about a customer.
func (n *testNode) unknown(t *testing.T, id string) {
	t.Helper()
	_, err := n.GetCustomer(t.Context(), &footfallv1.GetCustomerRequest{CustomerId: id})
	require.Equal(t, codes.NotFound, status.Code(err), "%s: %v", id, err)
	_, err = n.GetHistory(t.Context(), &footfallv1.GetHistoryRequest{CustomerId: id})
	require.Equal(t, codes.NotFound, status.Code(err), "history of %s: %v", id, err)
}

func locations(r *footfallv1.EraseReceipt) map[string]*footfallv1.DataLocation {
	out := map[string]*footfallv1.DataLocation{}
	for _, p := range r.GetLocations() {
		out[p.GetName()] = p
	}
	return out
}

// TestEraseFindsOthersDeadLetters erases a customer whom refused events of others name.
func TestEraseFindsOthersDeadLetters(t *testing.T) {
	testEraseFindsOthersDeadLetters(t, testConfig(t.TempDir()))
}

func testEraseFindsOthersDeadLetters(t *testing.T, c *config.Config) {
	n := startNode(t, c)
	const guest, other = "guest:tablet", "901"
	record := func(customer, known string) messages.Record {
		return eventRecord(t, identify(customer, "", known, monday)) // the event_id is missing
	}
	n.appendRecords(t, messages.ShardOf(guest, c.Shards), record(guest, "900"), record(guest, other), messages.Record{
		Type: messages.JSONRecord, Body: []byte(`{"event_id":"i","customer_id":"` + guest + `","time":"yesterday","identify":{"known_as":"900"}}`),
	})
	require.Eventually(t, func() bool { return len(n.listDeadLetters(t)) == 3 }, 10*time.Second, 10*time.Millisecond)
	erased, err := n.EraseCustomer(t.Context(), &footfallv1.EraseCustomerRequest{CustomerId: "900"})
	require.NoError(t, err)
	require.EqualValues(t, 2, locations(erased)["dead_letters"].GetCount())
	left := n.listDeadLetters(t)
	require.Len(t, left, 1)
	require.Contains(t, string(left[0].GetBody()), other)
}

// TestErase erases a person with three IDs in three shards, and sends everything again.
func TestErase(t *testing.T) {
	testErase(t, testConfig(t.TempDir()))
}

func testErase(t *testing.T, c *config.Config) {
	var err error
	c.Destinations, err = delivery.ParseDestinations(`[{name: crm, url: "http://127.0.0.1:1", secret: ` + testSecret + `}]`)
	require.NoError(t, err)
	n := startNode(t, c)
	const main = "900"
	guest := idElsewhere("guest:", c.Shards, main)
	tablet := idElsewhere("guest:t", c.Shards, main, guest)
	events := []*footfallv1.Event{
		view(guest, "v1", monday), purchase(guest, "o1", monday, "5.00"), purchase(main, "o2", monday.Add(time.Hour), "7.00"),
		identify(guest, "i1", main, monday.Add(2*time.Hour)), view(tablet, "v2", monday.Add(time.Hour)), identify(tablet, "i2", main, monday.Add(3*time.Hour)),
	}
	n.publish(t, events...)
	other := purchase("901", "o1", monday, "1.00")
	n.publish(t, other)
	n.waitIdle(t)
	n.waitIdle(t) // what the guests' shards have passed on
	// A dead letter of the person, one of another customer, and one that names both.
	lost := purchase(guest, "lost", monday, "3.00")
	unavailable := messages.ShardOf(main, c.Shards)
	n.appendRecords(t, unavailable, eventRecord(t, lost), messages.Record{Type: messages.JSONRecord, Body: []byte(`[{"customer_id":"900"},{"customer_id":"901"}`)})
	require.Len(t, n.listDeadLetters(t), 2)

	erase := func(id string, dryRun bool) *footfallv1.EraseReceipt {
		r, err := n.EraseCustomer(t.Context(), &footfallv1.EraseCustomerRequest{CustomerId: id, DryRun: dryRun, Reason: "asked by mail"})
		require.NoError(t, err)
		require.Equal(t, id, r.GetCustomerId())
		require.Equal(t, !dryRun, r.GetErased() != nil)
		return r
	}
	before := n.lifetimeEvents(t, main, "o2")
	dry := erase(tablet, true)
	require.ElementsMatch(t, []string{main, guest, tablet}, dry.GetIds())
	require.Equal(t, before, n.lifetimeEvents(t, main, "o2"))
	require.Len(t, n.listDeadLetters(t), 2)
	require.Equal(t, before, locations(dry)["state"].GetCount())
	require.GreaterOrEqual(t, locations(dry)["log"].GetCount(), uint64(len(events)))
	require.EqualValues(t, 1, locations(dry)["dead_letters"].GetCount())
	require.Contains(t, locations(dry)["dead_letters"].GetAction(), "1 more message")

	receipt := erase(guest, false)
	require.ElementsMatch(t, []string{main, guest, tablet}, receipt.GetIds())
	for _, id := range receipt.GetIds() {
		n.unknown(t, id)
	}
	require.Len(t, n.listDeadLetters(t), 1)
	require.GreaterOrEqual(t, len(receipt.GetLocations()), 8)
	require.Equal(t, time.Now().UTC().AddDate(0, 0, 8).Format(time.DateOnly), locations(receipt)["transitions"].GetDeletionDate())
	require.Contains(t, locations(receipt)["destinations"].GetAction(), "crm")
	if n.warehouse != nil {
		require.Equal(t, time.Now().UTC().AddDate(0, 0, 1).Format(time.DateOnly), locations(receipt)["warehouse"].GetDeletionDate())
	}
	for _, p := range receipt.GetLocations() {
		require.NotEqual(t, p.GetDeletionDate() == "", p.GetAction() == "", "%v", p)
	}

	// Nothing brings the person back: the events again, the dead letter, an import, a restart.
	n.publish(t, append(events, lost)...)
	n.waitIdle(t)
	n.waitIdle(t)
	require.NoError(t, n.host.Checkpoint(t.Context()))
	require.Len(t, n.listDeadLetters(t), 1, "refused events leave no dead letters")
	n.stop(t)
	n = startNode(t, c)
	n.waitIdle(t)
	for _, id := range receipt.GetIds() {
		n.unknown(t, id)
	}
	n.replayAll(t)

	// A later order is a new customer's.
	n.publish(t, purchase(main, "o9", monday.AddDate(0, 0, 1), "2.00"))
	require.EqualValues(t, 1, n.lifetimeEvents(t, main, "o9"))
	history, err := n.GetHistory(t.Context(), &footfallv1.GetHistoryRequest{CustomerId: main})
	require.NoError(t, err)
	require.Len(t, history.GetEntries(), 1)
	require.False(t, history.GetTruncated())
	require.EqualValues(t, 1, n.lifetimeEvents(t, "901", "o1"))

	// The event erases as the call does, and an unknown customer has an answer, too.
	n.publish(t, &footfallv1.Event{EventId: "e", CustomerId: main, Time: timestamppb.New(monday.AddDate(0, 0, 1)), Kind: &footfallv1.Event_Erase{Erase: &footfallv1.Erase{}}})
	n.waitIdle(t)
	n.unknown(t, main)
	r := erase("unheard of", true)
	require.Equal(t, []string{"unheard of"}, r.GetIds())
	require.Zero(t, locations(r)["state"].GetCount())
	var got struct{ Locations []struct{ Name string } }
	require.Equal(t, http.StatusOK, n.do(t, http.MethodDelete, customerPath("901")+"?dry_run=true", &got))
	require.EqualValues(t, 1, n.lifetimeEvents(t, "901", "o1"))
	require.Equal(t, http.StatusOK, n.do(t, http.MethodDelete, customerPath("901")+"?reason=asked", &got))
	n.unknown(t, "901")
	n.replayAll(t)
}
