package actors

import (
	"context"

	"footfall/actors/fold"
	"footfall/actors/listing"
	"footfall/actors/residents"
	"footfall/behavior"
	"footfall/behavior/value"
)

// SetShop replaces the horizons, thresholds and fitted models that expressions use. Call it before
// the first SetAudiences: see [audiences.Set.WithShop].
func (h *Host) SetShop(s *value.Shop) { h.audiences.SetShop(s) }

// BeginFit announces a call of SetShop. Until end is called, the evaluation of audiences after a
// large import waits: new horizons would have all customers evaluated and written again.
func (h *Host) BeginFit() (end func()) {
	h.fits.Add(1)
	return func() { h.fits.Add(-1) }
}

// Shop returns the value of SetShop, or the defaults before its first call.
func (h *Host) Shop() *value.Shop { return h.audiences.Shop() }

// Buyers calls visit with each customer of a shard who has bought something, a hash of the ID, and
// the current day. Guests and shared IDs are left out. visit must not keep the view.
func (h *Host) Buyers(ctx context.Context, shard int, visit func(v *behavior.View, hash uint64, today int32)) error {
	_, today, err := h.shards[shard].askToday(ctx)
	if err != nil {
		return err
	}
	var view behavior.View
	return h.walk(ctx, shard, &walk{visit: func(_ *listing.Reader, id string, v fold.Value) {
		if fold.IsPerson(id, v.Record) && v.Record.Lifetime().ShoppingDays > 0 {
			view = v.Record.View()
			visit(&view, residents.Hash(id), today)
		}
	}})
}
