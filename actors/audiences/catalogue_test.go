package audiences_test

import (
	"cmp"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"footfall/actors/audiences"
	"footfall/behavior/catalogue"
	"footfall/messages/footfallv1"
)

// A catalogue changes the digests of exactly the audiences whose products it changes.
func TestCatalogueDigests(t *testing.T) {
	rules := compile(t,
		&footfallv1.Audience{Name: "acme", Where: `orders.brand("Acme").count() > 0`},
		&footfallv1.Audience{Name: "child", Where: `"acme" in audiences`},
		&footfallv1.Audience{Name: "no_brand", Where: `orders.brand("").count() > 0`},
		&footfallv1.Audience{Name: "spender", Where: `spend > 1`},
		&footfallv1.Audience{Name: "tea", Where: `spend > 1`, Stay: `orders.category("Tea").count() > 0`},
	)
	before := rules.WithCatalogue(catalogue.New([]catalogue.Product{{ID: "1", Brand: "Acme", Category: "Tea"}}))
	changed := func(products ...catalogue.Product) (names []string) {
		for _, a := range rules.WithCatalogue(catalogue.New(products)).Audiences() {
			if !before.Has(&a) {
				names = append(names, a.Name)
			}
		}
		return names
	}
	assert.Empty(t, changed(catalogue.Product{ID: "1", Brand: "Acme", Category: "Tea"}, catalogue.Product{ID: "2", Category: "Coffee"}))
	assert.Equal(t, []string{"tea"}, changed(catalogue.Product{ID: "1", Brand: "Acme"}))
	assert.Equal(t, []string{"acme", "child"}, changed(catalogue.Product{ID: "1", Brand: "Zenith", Category: "Tea"}))
	assert.Equal(t, []string{"acme", "child", "no_brand", "tea"}, changed())
}

// A digest changes if and only if a filter treats a product differently.
func TestDigestsOfFilters(t *testing.T) {
	for filter, allows := range map[string]func(catalogue.Product) bool{
		`brand(["a", "a", "b"])`:              func(p catalogue.Product) bool { return p.Brand != "" },
		`category(["", "a"])`:                 func(p catalogue.Product) bool { return p.Category != "b" },
		`category("a").brand(["", "b"])`:      func(p catalogue.Product) bool { return p.Category == "a" && p.Brand != "a" },
		`category(["", "b"]).brand(["", ""])`: func(p catalogue.Product) bool { return p.Category != "a" && p.Brand == "" },
	} {
		rules := compile(t, &footfallv1.Audience{Name: "a", Where: "orders." + filter + ".count() > 0"})
		digests := map[bool]uint64{allows(catalogue.Product{}): rules.WithCatalogue(nil).Audiences()[0].Digest}
		for _, category := range []string{"", "a", "b"} {
			for _, brand := range []string{"", "a", "b"} {
				p := catalogue.Product{ID: "1", Category: category, Brand: brand}
				digest := rules.WithCatalogue(catalogue.New([]catalogue.Product{p})).Audiences()[0].Digest
				require.Equal(t, cmp.Or(digests[allows(p)], digest), digest, "%s: %v", filter, p)
				digests[allows(p)] = digest
			}
		}
		require.NotEqual(t, digests[true], digests[false], filter)
	}
}

// A catalogue that never stops changing reaches the audiences once a minute.
func TestCatalogueDelayIsBounded(t *testing.T) {
	published := 0
	b := audiences.Binder{Publish: func(*audiences.Set) { published++ }}
	b.SetRules(compile(t, &footfallv1.Audience{Name: "acme", Where: `orders.brand("Acme").count() > 0`}))
	for i := range 150 {
		now := time.Unix(int64(i), 0)
		b.SetCatalogue(catalogue.New([]catalogue.Product{{ID: now.String(), Brand: "Acme"}}), now)
		b.Tick(now)
	}
	require.Equal(t, 3, published)
	b.Flush()
	require.Same(t, b.Catalogue(), b.Set().Catalogue())
}
