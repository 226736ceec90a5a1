package warehouse_test

import (
	"bytes"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/types/known/timestamppb"

	"footfall/internal/warehouse"
	"footfall/internal/warehouse/warehousetest"
	"footfall/messages"
	"footfall/messages/footfallv1"
)

// TestLateDataAfterErase sends data of a person to a shard that has already erased the person.
func TestLateDataAfterErase(t *testing.T) {
	const customer, guest, secret = "kim-secret", "guest:secret", "secret"
	erased := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	order := func(id string, day, lines int) *footfallv1.Event {
		p := &footfallv1.Purchase{}
		for i := range lines {
			product := fmt.Sprint(secret, day, "-", i, strings.Repeat("x", 40))
			if day > 0 {
				product = "new"
			}
			p.Lines = append(p.Lines, &footfallv1.Line{ProductId: product, Amount: "1.00"})
		}
		return &footfallv1.Event{EventId: fmt.Sprint("b", day), CustomerId: id, Time: timestamppb.New(erased.AddDate(0, 0, day)), Kind: &footfallv1.Event_Purchase{Purchase: p}}
	}
	longHistory := func(c *warehousetest.Cluster) {
		for day := -80; day < 0; day++ {
			c.Publish(order(guest, day, 100))
		}
	}
	erase := &footfallv1.Event{EventId: "e", CustomerId: customer, Time: timestamppb.New(erased), Kind: &footfallv1.Event_Erase{Erase: &footfallv1.Erase{}}}
	identify := func(id, as string, at time.Time) *footfallv1.Event {
		return &footfallv1.Event{EventId: "i", CustomerId: id, Time: timestamppb.New(at), Kind: &footfallv1.Event_Identify{Identify: &footfallv1.Identify{KnownAs: as}}}
	}
	login := identify(guest, customer, erased.Add(-time.Hour))
	// rewritten writes the events, then the later ones, and rewrites the files.
	rewritten := func(t *testing.T, c *warehousetest.Cluster, later ...*footfallv1.Event) *warehouse.Warehouse {
		house, err := warehouse.Open(t.Context(), t.TempDir())
		require.NoError(t, err)
		now := erased
		write := warehouse.Rounds(t, house, folded{c}, shardCount, func() time.Time { return now })
		write()
		for _, ev := range later {
			c.Publish(ev)
		}
		write()
		now = now.Add(warehouse.ErasedWithin)
		write()
		return house
	}
	events := func(t *testing.T, c *warehousetest.Cluster) []warehouse.Event {
		return readAll[warehouse.Event](t, rewritten(t, c), "events")
	}
	requireParts := func(t *testing.T, c *warehousetest.Cluster) {
		log := c.Log(messages.ShardOf(customer, shardCount))
		require.True(t, slices.ContainsFunc(log, func(e *warehouse.LogEvent) bool { return e.Control.GetRelay().GetPart() > 0 }))
	}
	for name, publish := range map[string]func(*testing.T, *warehousetest.Cluster){
		"parts of a history": func(t *testing.T, c *warehousetest.Cluster) {
			longHistory(c)
			c.Publish(erase)
			c.Publish(login)
			requireParts(t, c)
		},
		"a customer that asks": func(_ *testing.T, c *warehousetest.Cluster) {
			c.Publish(order("zoe-secret", -1, 1))
			c.Publish(erase)
			c.Publish(identify("zoe-secret", customer, erased.Add(-time.Hour)))
		},
		"repeated relays": func(_ *testing.T, c *warehousetest.Cluster) {
			c.Publish(order(guest, -2, 1))
			c.Publish(login)
			c.Publish(order(guest, -1, 1))
			c.Publish(erase)
			c.RepeatRelays()
		},
		"resent events": func(_ *testing.T, c *warehousetest.Cluster) {
			ev := order(customer, -1, 1)
			ev.Producer, ev.Sequence = "till", 1
			for range 2 {
				c.Publish(ev)
				c.Publish(erase)
			}
		},
		"an invalid event": func(_ *testing.T, c *warehousetest.Cluster) {
			ev := order(customer, -1, 1)
			ev.GetPurchase().Lines[0].Amount = secret
			c.Publish(erase)
			c.Publish(ev)
		},
	} {
		t.Run(name, func(t *testing.T) {
			c := warehousetest.NewCluster(t, shardCount, time.UTC)
			publish(t, c)
			for _, r := range events(t, c) {
				row, err := json.Marshal(r)
				require.NoError(t, err)
				require.False(t, bytes.Contains(append(row, r.Raw...), []byte(secret)), "%s, %s", r.Kind, r.Result)
			}
		})
	}
	t.Run("a history with a newer order", func(t *testing.T) {
		c := warehousetest.NewCluster(t, shardCount, time.UTC)
		longHistory(c)
		c.Publish(erase)
		c.Publish(order(guest, 1, 1))
		c.Publish(login)
		requireParts(t, c)
		var results []string
		for _, r := range events(t, c) {
			if r.CustomerID == customer {
				results = append(results, r.Result)
				require.Empty(t, r.Raw)
			}
		}
		require.Equal(t, []string{"joined"}, results)
	})
	for _, tt := range []struct {
		name, primary string
		written       bool
	}{{"older rows in memory", customer, false}, {"older rows in files", customer, true}, {"the erased ID redirects", "anna", true}} {
		t.Run(tt.name, func(t *testing.T) {
			view := func(url string, day int) *footfallv1.Event {
				return &footfallv1.Event{EventId: url, CustomerId: guest, Time: timestamppb.New(erased.AddDate(0, 0, day)), Kind: &footfallv1.Event_PageView{PageView: &footfallv1.PageView{Url: url}}}
			}
			c := warehousetest.NewCluster(t, shardCount, time.UTC)
			for _, ev := range []*footfallv1.Event{order(guest, -1, 1), view("/old", -1), erase, order(guest, 1, 1), view("/new", 1)} {
				c.Publish(ev)
			}
			if tt.primary != customer {
				c.Publish(identify(customer, tt.primary, erased.Add(time.Hour)))
			}
			later := []*footfallv1.Event{login, order(guest, -2, 1), order(guest, 2, 1)}
			for ; !tt.written && len(later) > 0; later = later[1:] {
				c.Publish(later[0])
			}
			house := rewritten(t, c, later...)
			var own, orders []string
			for _, r := range readAll[warehouse.Event](t, house, "events") {
				require.NotContains(t, string(r.Raw), secret+"-")
				if r.CustomerID == guest {
					own = append(own, r.Kind+" "+r.EventID)
				}
			}
			require.ElementsMatch(t, []string{"page_view /new", "replacement ", "purchase b2"}, own, "the guest still redirects")
			for _, r := range readAll[warehouse.OrderLine](t, house, "order_lines") {
				orders = append(orders, r.CustomerID+" "+r.ProductID)
			}
			require.Equal(t, []string{tt.primary + " new", tt.primary + " new"}, orders)
			require.EqualValues(t, 2, c.Histories()[tt.primary].Record.Lifetime().Purchases)
		})
	}
}
