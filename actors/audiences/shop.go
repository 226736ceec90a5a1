package audiences

import (
	"slices"
	"strconv"
	"strings"

	"github.com/dustin/go-humanize"

	"footfall/actors/audiences/expression"
	"footfall/behavior/cycle"
	"footfall/behavior/value"
)

// WithShop returns a set whose rules take horizons, thresholds and forecasts from a shop. s must
// not have one yet. The digests of the rules include the numbers that they read, so a new horizon
// has the effects of a changed rule: destinations do not take its entries for live ones.
func (s *Set) WithShop(shop *value.Shop) *Set {
	out := s.withDigests(func(rule *expression.Expression) uint64 { return rule.ShopDigest(shop) })
	out.shop = shop
	return out
}

// ReadsShop reports whether the rule, or one that it names, depends on the shop's numbers or fitted
// models.
func (a *Audience) ReadsShop() bool {
	return slices.ContainsFunc(a.expressions(), (*expression.Expression).ReadsShop) || slices.ContainsFunc(a.parents, (*Audience).ReadsShop)
}

// Shop returns the shop for the facts that [Set.Decide] gets; nil without [Set.WithShop].
func (s *Set) Shop() *value.Shop { return s.shop }

// Describe fills in the placeholders of an audience's title or description: {{cycle}}, {{horizon}},
// {{horizon 2}} and {{horizon 3}} for multiples of it, {{order_value}} and {{top_spend}}.
func Describe(text string, shop *cycle.Shop, currency string) string {
	if !strings.Contains(text, "{{") {
		return text
	}
	amount := func(v float64) string {
		if v == 0 {
			return "not known yet"
		}
		if v == float64(int64(v)) {
			return humanize.Comma(int64(v)) + " " + currency
		}
		if v < .1 {
			return strconv.FormatFloat(v, 'f', -1, 64) + " " + currency
		}
		return strconv.FormatFloat(v, 'f', 2, 64) + " " + currency
	}
	return strings.NewReplacer(
		"{{cycle}}", cycle.FormatDays(shop.Cycle), "{{horizon}}", cycle.FormatDays(shop.Long),
		"{{horizon 2}}", cycle.FormatDays(2*shop.Long), "{{horizon 3}}", cycle.FormatDays(3*shop.Long),
		"{{order_value}}", amount(shop.OrderValue), "{{top_spend}}", amount(shop.TopSpend),
	).Replace(text)
}
