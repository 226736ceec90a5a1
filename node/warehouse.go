package node

import (
	"context"

	"github.com/prometheus/client_golang/prometheus"

	"footfall/behavior"
	"footfall/internal/warehouse"
	"footfall/internal/warehouse/copies"
	"footfall/messages/footfallv1"
	"footfall/store/storage"
)

// openWarehouse makes the node write the history of the shards that it owns.
func (n *Node) openWarehouse(reg prometheus.Registerer) {
	if n.files == nil {
		return
	}
	n.warehouse = warehouse.NewWriter(warehouse.Options{
		Warehouse:  n.files,
		Identity:   storage.Identity(n.cfg.Shards, n.cfg.Location, n.cfg.Currency),
		Shards:     n.host,
		Store:      n.storage.Store,
		WaitIdle:   func(ctx context.Context) error { return n.api.WaitIdle(ctx) },
		Catalogue:  n.host.Catalogue,
		Log:        n.storage.Log,
		SingleNode: !n.cfg.Clustered(),
		Predicts: func(model, version string) string {
			if n.scoring == nil {
				return ""
			}
			return n.scoring.Predicts(model, version)
		},
		Periods: func() []int32 {
			if n.scoring == nil {
				return nil
			}
			return n.scoring.Periods()
		},
		Calendar:  behavior.NewCalendar(n.cfg.Location),
		Reserve:   2 * n.cfg.DiskReserve, // log and store stop at the reserve
		Interval:  n.cfg.WarehouseInterval,
		Memory:    min(n.split.Heap*3/8, warehouse.DefaultMemory),
		Retention: n.cfg.WarehouseAge,
		Now:       n.now,
		Logger:    n.logger,
		Registry:  reg,
		Health:    &n.health,
	})
	n.host.WhileOwned(n.warehouse.Own)
}

// warehouseFiles implements api.Warehouse.
type warehouseFiles struct {
	*warehouse.Writer
	deadLetters *copies.DeadLetters
}

func (w warehouseFiles) EraseDeadLetters(ctx context.Context, match func(*footfallv1.DeadLetter) bool) error {
	return w.deadLetters.Erase(ctx, match)
}

func (w warehouseFiles) Location() string { return w.Warehouse.Location() }

func (w warehouseFiles) URL() string { return w.Warehouse.URL() }

func (w warehouseFiles) Files() (out []*footfallv1.WarehouseFile, shards []int) {
	files, shards := w.Writer.Files()
	for _, f := range files {
		out = append(out, f.Message())
	}
	return out, shards
}
