package reports

import (
	"slices"

	"footfall/behavior"
	"footfall/behavior/value"
)

// forecastFunctions returns the forecasts of package value as SQL functions, so that reports and
// rules share one implementation. Without a model they return NULL.
//
//	expected_orders(shopping_days, days from the first to the last, days since the first)
//	expected_day_spend(shopping_days, spend after the first shopping day in ten-thousandths)
//	past_fit(0 to 3): the day, cycle, horizon and threshold of [value.Shop.PastReturns]
//	past_return_probability(shopping days, ascending and counted from that day)
func forecastFunctions(shop *value.Shop) []Function {
	m, past := shop.OrDefault().Value, shop.OrDefault().PastReturns
	return []Function{
		{"past_fit", 1, func(a []float64) (float64, bool) {
			if past == nil {
				return 0, false
			}
			return [...]float64{float64(past.Day), float64(past.Cycle), float64(past.Long), past.Threshold}[int(a[0])], true
		}},
		{"past_return_probability", OneList, func(a []float64) (float64, bool) {
			if past == nil || len(a) == 0 {
				return 0, false
			}
			days := make([]int32, len(a))
			for i, day := range a {
				days[i] = int32(day)
			}
			return past.ProbabilityOf(days, 0), true
		}},
		{"expected_orders", 3, func(a []float64) (float64, bool) {
			b, ok := value.BuyerOf(&behavior.Lifetime{ShoppingDays: uint64(a[0]), LastShoppingDay: int32(a[1])}, int32(a[2]))
			if !ok || m == nil {
				return 0, false
			}
			return shop.ExpectedOrders(b), true
		}},
		{"expected_day_spend", 2, func(a []float64) (float64, bool) {
			b, ok := value.BuyerOf(&behavior.Lifetime{ShoppingDays: uint64(a[0]), Spend: int64(a[1])}, 0)
			if !ok || m == nil {
				return 0, false
			}
			return m.Spend(b), true
		}},
	}
}

// usesForecasts reports whether a query calls one of forecastFunctions.
func (q *partQuery) usesForecasts() bool {
	return slices.ContainsFunc(forecastFunctions(nil), func(f Function) bool {
		calls := func(d *definition) bool { return slices.Contains(d.uses, f.Name) }
		return calls(q.table) || slices.ContainsFunc(q.needs, calls)
	})
}
