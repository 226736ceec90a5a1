package actors

import (
	"context"

	"footfall/actors/fold"
	"footfall/actors/listing"
	"footfall/actors/residents"
	"footfall/behavior/value"
)

// SetValue replaces the parameters by which expressions predict orders and revenue.
func (h *Host) SetValue(m *value.Model) { h.value.Store(m) }

// Value returns the parameters of SetValue, nil before its first call.
func (h *Host) Value() *value.Model { return h.value.Load() }

// maxTrials is the approximate number of trials that [Host.Buyers] returns.
const maxTrials = 1000

// Buyers returns the purchase summary of each customer of a shard who has bought something, as of
// the current day, and trials for a sample of them. Guests are left out.
func (h *Host) Buyers(ctx context.Context, shard int) (out []value.Buyer, trials []value.Tried, err error) {
	s := h.shards[shard]
	_, today, err := s.askToday(ctx)
	if err != nil {
		return nil, nil, err
	}
	every := 1 + s.loadStatus().Customers/maxTrials
	w := &walk{visit: func(_ *listing.Reader, id string, v fold.Value) {
		if !fold.IsCustomer(id, v.Record) {
			return
		}
		view := v.Record.View()
		l := view.Lifetime()
		if b, ok := value.BuyerOf(&l, today); ok {
			out = append(out, b)
		}
		if residents.Hash(id)%every == 0 {
			if t, ok := value.TriedOf(&view, &l, today); ok {
				trials = append(trials, t)
			}
		}
	}}
	return out, trials, h.walk(ctx, shard, w)
}
