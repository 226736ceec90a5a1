package node

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/types/known/timestamppb"

	"footfall/internal/delivery"
	"footfall/messages/footfallv1"
)

// Imported orders of the last two days reach a webhook, older history does not, and every entry that
// was sent gets its exit.
func TestDailyImportsAct(t *testing.T) {
	s, c := &shop{t: t, mailer: newMailer(t)}, testConfig(t.TempDir())
	c.Clock, c.AudiencesFile = footfallv1.ClockMode_CLOCK_MODE_WALL, filepath.Join(t.TempDir(), "audiences.yaml")
	require.NoError(t, os.WriteFile(c.AudiencesFile, []byte(`audiences:
- {name: lapsed, where: since(purchase) > days(90)}
- {name: big, where: 'spend > 500 && attributes.tier == "gold"'}
`), 0o600))
	var err error
	c.Destinations, err = delivery.ParseDestinations(fmt.Sprintf("- {name: mail, url: %q, secret: %s, purpose: email, audiences: [first_order, lapsed, big]}", s.mailer.URL+"/mail", testSecret))
	require.NoError(t, err)
	s.conn = startNode(t, c).conn
	awaitDestinations(t, s.conn)

	now := time.Now()
	order := func(customer string, hoursAgo int, amount string) *footfallv1.Event {
		return &footfallv1.Event{
			EventId: fmt.Sprint("order-", hoursAgo), CustomerId: customer, Time: timestamppb.New(now.Add(-time.Duration(hoursAgo) * time.Hour)),
			Kind: &footfallv1.Event_Purchase{Purchase: &footfallv1.Purchase{Lines: []*footfallv1.Line{{ProductId: "hat", Amount: amount}}}},
		}
	}
	customers := []string{"ann", "bob", "cat", "dan", "eve", "fay", "gus"}
	// importFile publishes orders, and after them the attributes and consents of their customers.
	importFile := func(id string, events ...*footfallv1.Event) {
		for _, customer := range customers {
			if slices.ContainsFunc(events, func(ev *footfallv1.Event) bool { return ev.GetCustomerId() == customer }) {
				gold := &footfallv1.Event_Profile{Profile: &footfallv1.Profile{Attributes: map[string]string{"tier": "gold"}}}
				for _, ev := range []*footfallv1.Event{{CustomerId: customer, Kind: gold}, consent(customer, true)} {
					ev.EventId, ev.Time = id, timestamppb.New(now)
					events = append(events, ev)
				}
			}
		}
		for _, ev := range events {
			ev.Import = &footfallv1.Import{Id: id, AsOf: timestamppb.Now()}
			_, err := footfallv1.NewIngestServiceClient(s.conn).Publish(t.Context(), &footfallv1.EventBatch{Events: []*footfallv1.Event{ev}})
			require.NoError(t, err)
		}
		s.publish()
	}
	expect := func(audiences []string, want ...string) {
		t.Helper()
		var got []string
		for _, call := range s.expect(want...) {
			got = append(got, call.Data.Audience)
		}
		require.ElementsMatch(t, audiences, got)
	}
	history := func(bob string) []*footfallv1.Event {
		return []*footfallv1.Event{
			order("ann", 9000, "600.00"), order("bob", 9000, bob), order("cat", 9000, "10.00"), order("dan", 50, "10.00"),
			order("ann", 20, "10.00"), order("bob", 20, "200.00"), order("eve", 20, "10.00"), order("gus", 20, "10.00"),
		}
	}

	// ann was a big spender before yesterday; bob became one. Neither is new or lapsed.
	importFile("first", history("400.00")...)
	expect([]string{"big", "first_order", "first_order"}, "bob entered event", "eve entered event", "gus entered event")
	importFile("again", history("400.00")...)
	expect(nil)

	// The next day's file overlaps. The exit of cat is sent though her entry was not.
	importFile("daily", append(history("400.00"), order("cat", 2, "10.00"), order("fay", 1, "10.00"))...)
	expect([]string{"lapsed", "first_order"}, "cat left event", "fay entered event")

	// Changes of old orders send no entry, but the exits of entries that were sent.
	importFile("corrected", order("bob", 9000, "40.00"), order("cat", 9000, "900.00"), order("eve", 5000, "10.00"))
	expect([]string{"big", "first_order"}, "bob left import", "eve left import")

	for _, id := range []string{"corrected", "daily"} {
		var retracts []*footfallv1.Event
		for _, customer := range customers {
			retracts = append(retracts, &footfallv1.Event{
				EventId: id, CustomerId: customer, Time: timestamppb.Now(), Kind: &footfallv1.Event_Retract{Retract: &footfallv1.Retract{ImportId: id}},
			})
		}
		_, err := footfallv1.NewIngestServiceClient(s.conn).Publish(t.Context(), &footfallv1.EventBatch{Events: retracts})
		require.NoError(t, err)
	}
	s.publish()
	expect([]string{"first_order"}, "fay left import")
}
