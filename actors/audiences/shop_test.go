package audiences_test

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"footfall/actors/audiences"
	"footfall/behavior"
	"footfall/behavior/cycle"
	"footfall/behavior/value"
	"footfall/messages/footfallv1"
)

func shopOf(cycleDays, horizon int, orderValue, topSpend float64) *value.Shop {
	h := cycle.Horizons{Cycle: cycleDays, Long: horizon}
	return &value.Shop{Shop: cycle.Shop{Horizons: h, OrderValue: orderValue, TopSpend: topSpend}, Returns: value.FitReturns(nil, 0, h)}
}

// A new fit changes the digests of exactly the audiences that read what has changed.
func TestShopDigests(t *testing.T) {
	rules := compile(t,
		&footfallv1.Audience{Name: "big", Where: `spend > 1`, Stay: `spend > shop_top_spend`},
		&footfallv1.Audience{Name: "child", Where: `"late" in audiences`},
		&footfallv1.Audience{Name: "fixed", Where: `since(purchase) > days(28)`},
		&footfallv1.Audience{Name: "late", Where: `orders.within(days(2 * horizon_days)).count() == 0`},
		&footfallv1.Audience{Name: "promising", Where: `expected_spend > 100`},
		&footfallv1.Audience{Name: "trend", Where: `spend_trend < 0.5`},
	)
	before := rules.WithShop(shopOf(7, 28, 30, 500))
	changed := func(shop *value.Shop) (names []string) {
		for _, a := range rules.WithShop(shop).Audiences() {
			if !before.Has(&a) {
				names = append(names, a.Name)
			}
		}
		return names
	}
	assert.Empty(t, changed(shopOf(14, 28, 40, 500)))
	assert.Equal(t, []string{"big"}, changed(shopOf(7, 28, 30, 510)))
	assert.Equal(t, []string{"child", "late", "trend"}, changed(shopOf(7, 56, 30, 500)))
	refitted := shopOf(7, 28, 30, 500)
	refitted.Value = &value.Model{}
	assert.Empty(t, changed(refitted), "the fit of another day")
	refitted.Edition++
	assert.Equal(t, []string{"promising"}, changed(refitted))
}

// A window of horizons ends at the right moment, like a fixed one.
func TestWindowOfHorizons(t *testing.T) {
	rule := &footfallv1.Audience{Name: "a", Where: "orders.within(days(2 * horizon_days)).count() > 0"}
	c := customer{set: compile(t, rule).WithShop(shopOf(7, 15, 0, 0))}
	c.add(behavior.Event{Kind: behavior.Purchase, Time: noon("2026-01-01").UnixMilli(), Spend: 1})
	require.Equal(t, []string{"+a"}, c.decide(noon("2026-01-30")))
	require.Equal(t, noon("2026-01-31").UnixMilli(), c.due)
	require.Equal(t, []string{"-a"}, c.decide(noon("2026-01-31")))
}

func TestDescribe(t *testing.T) {
	const text = "{{cycle}}, {{horizon}}, {{horizon 2}}; {{order_value}}, {{top_spend}}; {{other}}"
	assert.Equal(t, "7 days, 4 weeks, 8 weeks; 4.50 EUR, 2,800 EUR; {{other}}", audiences.Describe(text, &shopOf(7, 28, 4.5, 2800).Shop, "EUR"))
	assert.Equal(t, "8 weeks, 6 months, 12 months; 3,900 JPY, not known yet; {{other}}", audiences.Describe(text, &shopOf(56, 182, 3900, 0).Shop, "JPY"))
	for _, a := range audiences.Shipped() {
		assert.NotContains(t, audiences.Describe(a.GetTitle()+a.GetDescription(), &shopOf(7, 28, 1, 1).Shop, "USD"), "{{", a.GetName())
	}
}
