package warehouse

import (
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"

	"footfall/behavior"
	"footfall/behavior/catalogue"
	"footfall/messages/footfallv1"
	"footfall/store/pebblestore"
)

// TestProductsHaveOneFile changes the catalogue while files and store fail at random. Then an
// erasure, retention and a new owner leave its file alone.
func TestProductsHaveOneFile(t *testing.T) {
	ctx := t.Context()
	kept, err := pebblestore.Open(t.TempDir(), pebblestore.Options{})
	require.NoError(t, err)
	defer func() { require.NoError(t, kept.Close()) }()
	house, err := Open(ctx, t.TempDir())
	require.NoError(t, err)
	f := &failures{Rand: rand.New(rand.NewPCG(1, 2)), share: .3}
	house.files = faultyFiles{house.files, f}
	var (
		c *catalogue.Catalogue
		g *group
	)
	log, now := shards{{purchaseOf("anna")}}, time.Date(2026, 12, 24, 0, 0, 0, 0, time.UTC)
	newOwner := func() {
		g = acquire(t, NewWriter(Options{
			Warehouse: house, Shards: log, Store: faultyStore{kept, f}, Log: testLog{uuid: "log"}, Identity: identityOf(1), SingleNode: true, Interval: time.Hour, Retention: 24 * time.Hour,
			Calendar: behavior.NewCalendar(time.UTC), Catalogue: func() *catalogue.Catalogue { return c },
			Now: func() time.Time { return now }, Logger: slog.New(slog.DiscardHandler), Registry: prometheus.NewRegistry(),
		}), kept, 1)
	}
	valid := func() (out []File) {
		files, _ := g.Files()
		for _, file := range files {
			if file.Table == ProductsTable {
				out = append(out, file.File)
			}
		}
		return out
	}
	// isDue polls twice, as if the changes had paused.
	isDue := func() bool { g.areProductsDue(); return g.areProductsDue() }
	for i := range 30 {
		c, _ = c.With([]catalogue.Product{{ID: fmt.Sprint("old-", i)}}, nil)
		if newOwner(); g.loadState(ctx) == nil && isDue() {
			_ = g.writeProducts(ctx) // the next owner continues
		}
		require.LessOrEqual(t, len(valid()), 1)
	}
	f.share = 0
	newOwner()
	require.NoError(t, g.loadState(ctx))
	products := []catalogue.Product{{ID: "!", Name: "Bag", Department: "d", Category: "c", Brand: "b", ExcludeFromRecommendations: true}}
	for i := range productsPerSecond {
		products = append(products, catalogue.Product{ID: fmt.Sprint(i)})
	}
	c = catalogue.New(products[:10])
	require.False(t, g.areProductsDue(), "an import may be running")
	c, now = catalogue.New(products), now.Add(maxProductsDelay)
	require.True(t, g.areProductsDue(), "although the changes go on")
	require.NoError(t, g.writeProducts(ctx))
	written, current := valid(), c
	c = catalogue.New(nil)
	require.False(t, isDue(), "a large catalogue waits")

	log[0] = append(log[0], &footfallv1.Event{EventId: "e", CustomerId: "anna", Kind: &footfallv1.Event_Erase{Erase: &footfallv1.Erase{}}})
	for range 2 {
		now = now.AddDate(1, 0, 0)
		require.NoError(t, g.writeRound(ctx))
	}
	newOwner()
	require.NoError(t, g.loadState(ctx))
	for _, c = range []*catalogue.Catalogue{nil, current} {
		require.False(t, isDue())
	}
	require.NoError(t, g.maintain(ctx))
	existing, err := house.List(ctx, ProductsTable)
	require.NoError(t, err)
	require.Equal(t, written, existing)
	require.Equal(t, written, valid())
	var rows []Product
	require.NoError(t, Read(ctx, house, written[0], nil, func(some []Product) error {
		rows = slices.Concat(rows, some[:max(0, 2-len(rows))])
		return nil
	}))
	require.Equal(t, []Product{{"!", new("Bag"), new("d"), new("c"), new("b"), true}, {ProductID: "0"}}, rows)

	c = catalogue.New(nil)
	require.True(t, isDue())
	require.NoError(t, g.writeProducts(ctx))
	existing, err = house.List(ctx, ProductsTable)
	require.NoError(t, err)
	require.Empty(t, existing)
	require.False(t, isDue())
}
