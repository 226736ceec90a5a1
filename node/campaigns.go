package node

import (
	"github.com/prometheus/client_golang/prometheus"

	"footfall/internal/campaigns"
)

// openCampaigns makes the node run the campaigns in the shards that it owns.
func (n *Node) openCampaigns(reg prometheus.Registerer) {
	n.campaigns = campaigns.New(campaigns.Options{
		Host: n.host, Shards: n.cfg.Shards, Store: n.documents, Audiences: n.audiences, Destinations: n.delivery,
		Now: n.now, Logger: n.logger, Registry: reg, Health: &n.health,
	})
	n.delivery.SetCampaigns(n.campaigns)
	n.host.WhileOwned(n.campaigns.RunShard)
}
