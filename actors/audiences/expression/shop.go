package expression

import (
	"cmp"
	"math"
	"slices"

	"cel.dev/cel-go/common/ast"

	"footfall/behavior/value"
)

// shopVariable is a number that is the same for all customers of a shop.
type shopVariable struct {
	name, meaning string
	value         func(*value.Shop) float64
	// fitted: the value changes a little with every fit, so rules follow its edition only.
	fitted bool
}

var shopVariables = [...]shopVariable{
	{"cycle_days", "the shop's [purchase cycle](#the-shops-own-numbers) in days", func(s *value.Shop) float64 { return float64(s.Cycle) }, false},
	{"horizon_days", "the shop's horizon in days: the period of its forecasts", func(s *value.Shop) float64 { return float64(s.Long) }, false},
	{"shop_order_value", "the shop's typical order: half of the buyers reach it on average", func(s *value.Shop) float64 { return cmp.Or(s.OrderValue, math.NaN()) }, false},
	{"shop_top_spend", "the `spend` that a fifth of the shop's buyers reach", func(s *value.Shop) float64 { return cmp.Or(s.TopSpend, math.NaN()) }, false},
	{"shop_return_threshold", "the `return_probability` below which a quarter of the shop's regular customers are late; at most 0.8", returnThreshold, true},
	{"shop_likely_threshold", "the `return_probability` that a tenth of the shop's regular customers exceed; 0.6 to 0.98", likelyThreshold, true},
}

func returnThreshold(s *value.Shop) float64 {
	if s.Returns == nil {
		return math.NaN()
	}
	return s.Returns.Threshold
}

func likelyThreshold(s *value.Shop) float64 {
	if s.Returns == nil {
		return math.NaN()
	}
	return s.Returns.Likely
}

// shopVariable compiles one of shopVariables. Its value is not stored with memberships, since it
// says nothing about the customer.
func (c *compiler) shopVariable(e ast.Expr, i int) *node {
	n, get := c.node(e, number), shopVariables[i].value
	n.name, n.span, n.ofShop = shopVariables[i].name, span{0, math.Inf(1)}, true
	n.number = func(f *Facts) float64 { return get(f.shop) }
	if !slices.Contains(c.shopVariables, i) {
		c.shopVariables = append(c.shopVariables, i)
	}
	return n
}

// fixed reports whether a node has the same value for all customers of a shop.
func (n *node) fixed() bool { return n.constant || n.ofShop }

// ReadsShop reports whether the expression depends on the shop's numbers or fitted models.
func (e *Expression) ReadsShop() bool {
	return len(e.shopVariables) > 0 || e.needs&(needValue|needReturns|needTrend) != 0
}

// ShopDigest returns a hash of the shop's numbers that the expression reads, and of the edition of
// the fitted models if it reads their forecasts. It is 0 if the expression reads neither.
func (e *Expression) ShopDigest(s *value.Shop) (digest uint64) {
	add := func(v float64) { digest = (digest ^ math.Float64bits(v) ^ math.Float64bits(v)>>32) * 1099511628211 }
	for _, i := range e.shopVariables {
		if shopVariables[i].fitted {
			add(float64(s.Edition))
		} else {
			add(shopVariables[i].value(s))
		}
	}
	if e.needs&(needValue|needReturns) != 0 {
		add(float64(s.Edition))
	}
	if e.needs&needTrend != 0 {
		add(float64(s.Long))
	}
	return digest
}
