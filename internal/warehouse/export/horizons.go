package export

import (
	"context"

	"footfall/behavior/cycle"
	"footfall/internal/warehouse"
)

// Horizons derives the horizons from the history, as a node does from its customers. An export of h
// does not read the events again.
func (h *History) Horizons(ctx context.Context) (cycle.Horizons, error) {
	known, err := h.fold(ctx)
	if err != nil {
		return cycle.Horizons{}, err
	}
	var sample cycle.Sample
	for _, c := range known.Customers {
		if view := c.Record.View(); !c.Record.Shared() {
			sample.AddDays(view.AppendDays(nil), known.LastDay)
		}
	}
	return sample.Choose(cycle.Shop{}, cycle.Settings{}).Horizons, nil
}

// sampleOrders is the approximate maximum number of orders from which [Past.Horizons] derives.
const sampleOrders = 300_000

// Horizons derives the horizons of the whole warehouse. Every part reads the same sample of the
// customers, so that all parts get the same labels.
func (p *Past) Horizons(ctx context.Context) (cycle.Horizons, error) {
	var orders int64
	for _, f := range p.snapshot.Files {
		if f.Table == warehouse.Orders.Name {
			orders += f.Rows
		}
	}
	sample, err := OpenPast(ctx, p.warehouse, 0, int(1+orders/sampleOrders))
	if err != nil {
		return cycle.Horizons{}, err
	}
	h := History{Location: sample.Location, Currency: sample.Currency, Events: sample.Events(ctx)}
	return h.Horizons(ctx)
}
