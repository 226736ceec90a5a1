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

// TestArrivalsAfterErase sends data of a person to a shard that has already erased the person.
func TestArrivalsAfterErase(t *testing.T) {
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
	login := &footfallv1.Event{
		EventId: "i", CustomerId: guest, Time: timestamppb.New(erased.Add(-time.Hour)), Kind: &footfallv1.Event_Identify{Identify: &footfallv1.Identify{KnownAs: customer}},
	}
	// events returns the rows once the files are rewritten.
	events := func(t *testing.T, c *warehousetest.Cluster) []warehouse.Event {
		house, err := warehouse.Open(t.Context(), t.TempDir())
		require.NoError(t, err)
		now := erased
		write := warehouse.Rounds(t, house, folded{c}, shardCount, func() time.Time { return now })
		write()
		now = now.Add(warehouse.ErasedWithin)
		write()
		return readAll[warehouse.Event](t, house, "events")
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
				require.Zero(t, len(r.Raw))
			}
		}
		require.Equal(t, []string{"joined"}, results)
	})
}
