package node

import (
	"context"

	"footfall/behavior/productstats"
	"footfall/internal/learning/assortment"
	"footfall/internal/learning/ranking"
)

// openAssortment sets up the statistics of products. They are derived, so the warehouse has no copy.
func (n *Node) openAssortment() {
	n.assortment = assortment.New(assortment.Config{
		Status: n.host.Status, Store: n.storage.Store, Logger: n.logger, Now: n.now, Health: &n.health,
		SampleShard: func(ctx context.Context, shard int, into *productstats.Sample) error {
			return n.api.SamplePurchases(ctx, shard, into)
		},
	})
}

// openRanking makes the owner of shard 0 measure the ranker.
func (n *Node) openRanking() {
	n.ranking = &ranking.Service{
		Store: n.documents, Serving: n.serving, Catalogue: n.host.Catalogue, Logger: n.logger, Health: &n.health,
		Stats: n.assortment.Stats, Sample: n.assortment.Sample, Infer: n.scoring.Infer,
	}
	if n.scoring != nil {
		n.host.WhileOwned(n.ranking.Own)
	}
}

// refreshShop brings the forecasts' parameters and the statistics of products up to date.
func (n *Node) refreshShop(ctx context.Context) error {
	err := n.forecasts.Refresh(ctx)
	n.assortment.Refresh(ctx)
	return err
}
