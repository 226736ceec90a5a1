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

// Value returns these parameters, nil before the first call of SetValue.
func (h *Host) Value() *value.Model { return h.value.Load() }

// maxTried is about how many customers of a shard [Host.Buyers] returns as trials.
const maxTried = 1000

// Buyers returns what is known of each customer of a shard who has bought something, as of the present day, and trials of some. Guests are left out.
func (h *Host) Buyers(ctx context.Context, shard int) (out []value.Buyer, tried []value.Tried, err error) {
	s := h.shards[shard]
	_, today, err := s.askToday(ctx)
	if err != nil {
		return nil, nil, err
	}
	every := 1 + s.read().Customers/maxTried
	w := &walk{visit: func(_ *listing.Reader, id string, v fold.Value) {
		if !fold.IsCustomer(id, v.Record) {
			return
		}
		view := v.Record.View()
		defer view.Close()
		l := view.Lifetime()
		if b, ok := value.BuyerOf(&l, today); ok {
			out = append(out, b)
		}
		if residents.Hash(id)%every == 0 {
			if t, ok := value.TriedOf(&view, &l, today); ok {
				tried = append(tried, t)
			}
		}
	}}
	return out, tried, h.walk(ctx, shard, w)
}
