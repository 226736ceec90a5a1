package value

import "footfall/behavior/cycle"

// Shop has everything that is fitted to the customers of a shop. It is immutable.
type Shop struct {
	cycle.Shop
	// Value predicts orders and revenue; nil if too few customers have come back.
	Value *Model `json:"value"`
	// Returns predicts who comes back; nil before the first fit. PastReturns is that model as it
	// would have been a horizon before the last complete day of the history.
	Returns     *Returns `json:"returns"`
	PastReturns *Returns `json:"past_returns"`
	// Edition grows when the models were fitted to a much changed history, as after an import, and
	// stays for the small changes from day to day. Audiences treat a new edition like a changed rule.
	Edition uint64 `json:"edition"`
}

// NewShop returns a shop to which nothing has been fitted yet.
func NewShop(settings cycle.Settings) *Shop {
	return &Shop{Shop: new(cycle.Sample).Choose(cycle.Shop{}, settings)}
}

var unfitted = NewShop(cycle.Settings{})

// OrDefault returns s, or a shop with the default horizons and no models if s is nil.
func (s *Shop) OrDefault() *Shop {
	if s == nil {
		return unfitted
	}
	return s
}

// ExpectedOrders returns the expected number of shopping days in the next [Year]. Value must be set.
//
// BG/NBD expects nothing of a customer who has lapsed, but Returns knows that some come back. So the
// result is at least the chance of that.
func (s *Shop) ExpectedOrders(b Buyer) float64 {
	orders := s.Value.Orders(b, Year)
	if orders >= 1 || s.Returns == nil {
		return orders
	}
	return max(orders, s.Returns.probabilityInYear(b))
}

// Forecast returns what to expect of a customer in the next [Year], with [Shop.ExpectedOrders]. Value
// must be set.
func (s *Shop) Forecast(b Buyer) Forecast { return s.Value.forecast(b, Year, s.ExpectedOrders(b)) }
