package node

import (
	"context"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"footfall/actors/audiences"
	"footfall/actors/audiences/registry"
	"footfall/internal/delivery"
)

// openAudiences opens the registry that gives the shards the rules of the audiences.
func (n *Node) openAudiences(reg prometheus.Registerer) {
	purposes := delivery.Purposes(n.cfg.Destinations)
	set := func(s *audiences.Set) { n.host.SetAudiences(s.WithPurposes(purposes)) }
	n.audiences = registry.New(registry.Config{
		Store: afterLoading{n.documents, n.products, n.forecasts}, File: n.cfg.AudiencesFile, Set: set,
		Now: n.now, Registry: reg, Logger: n.logger, Health: &n.health,
	})
}

// firstSyncTimeout bounds how long shards wait for the first definitions.
const firstSyncTimeout = 5 * time.Second

// readAudiences reads the definitions before the shards start. If that fails, the registry retries
// every second.
func (n *Node) readAudiences(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, firstSyncTimeout)
	defer cancel()
	_ = n.audiences.Sync(ctx) // logged
}
