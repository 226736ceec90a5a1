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
