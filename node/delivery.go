package node

import (
	"context"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"footfall/actors/resync"
	"footfall/behavior"
	"footfall/internal/delivery"
	"footfall/internal/warehouse"
	"footfall/messages"
	"footfall/messages/footfallv1"
)

// openDelivery makes the node deliver the transitions of the shards that it owns.
func (n *Node) openDelivery(reg prometheus.Registerer) error {
	o := delivery.Options{
		Destinations: n.cfg.Destinations,
		Store:        n.documents,
		Shards:       n.cfg.Shards,
		Customers:    n.host,
		// The API is opened later, but before the first shard starts.
		Profile: func(ctx context.Context, id string) (*footfallv1.Customer, error) { return n.api.Profile(ctx, id) },
		Recommend: func(ctx context.Context, r *footfallv1.RecommendRequest) (*footfallv1.Recommendations, error) {
			return n.api.Recommend(ctx, r)
		},
		Committed: n.host.Committed,
		Encode: func(t *footfallv1.Transition) ([]byte, error) {
			return messages.Marshaler{FeatureIndex: behavior.FeatureIndex}.Marshal(t)
		},
		Retention: n.cfg.TransitionsAge,
		Now:       n.now,
		Logger:    n.logger,
		Registry:  reg,
		Health:    &n.health,
	}
	if n.broker != nil { // otherwise the interface must be nil
		o.Broker = n.broker
	}
	if n.cfg.Clustered() {
		o.Permit = func(ctx context.Context, name string) (context.Context, func(time.Duration), error) {
			return n.api.PermitCall(ctx, delivery.LimitsShard, name)
		}
	}
	var err error
	if n.delivery, err = delivery.New(o); err != nil {
		return err
	}
	n.host.WhileOwned(n.delivery.Deliver)
	return nil
}

// configureResync tells the shards about destinations and warehouse, for use after a recovery.
func (n *Node) configureResync() {
	c := resync.Config{
		Witness:      n.broker != nil,
		Destinations: delivery.Names(n.cfg.Destinations),
		Listed:       func(audience string) bool { return delivery.Listed(n.cfg.Destinations, audience) },
	}
	if n.warehouse != nil {
		c.History = (&warehouse.History{Writer: n.warehouse}).Read
	}
	n.host.SetResync(c)
}
