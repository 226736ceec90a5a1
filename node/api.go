package node

import (
	"cmp"

	"footfall/behavior"
	"footfall/internal/api"
	"footfall/internal/warehouse"
)

// openAPI builds the gRPC and HTTP servers from the node's other parts.
func (n *Node) openAPI(o Options, tables api.Reports, trainings api.Trainings) (err error) {
	options := api.Options{
		Identity: api.Identity{
			Name:         n.cfg.Name,
			Cluster:      n.cfg.ClusterName,
			Version:      o.Version,
			Roles:        n.cfg.Roles,
			Shards:       n.cfg.Shards,
			Currency:     n.cfg.Currency,
			Calendar:     behavior.NewCalendar(n.cfg.Location),
			Timezone:     n.cfg.Location.String(),
			Started:      n.now(),
			Zone:         n.cfg.Zone,
			MemoryBudget: n.split.Customers,
			HTTPAddress:  advertisedAddress(n.cfg.HTTPAdvertise, n.httpListener),
			GRPCAddress:  advertisedAddress(n.cfg.GRPCAdvertise, n.grpcListener),
		},
		Limits: api.Limits{
			Message: n.cfg.MaxMessage, Ingest: cmp.Or(n.cfg.IngestBudget, max(n.split.Requests, n.cfg.MaxMessage)), Query: n.cfg.QueryTimeout,
			Streams: uint32(n.cfg.Streams), Headers: n.cfg.HeaderTimeout,
		},
		Access:        n.access,
		Ingest:        n.host,
		Queries:       n.host,
		AudienceSizes: n.host,
		Admin:         n.host,
		Erasure:       n.host,
		Scans:         n.host,
		Purchases:     n.host,
		Imports:       n.documents,
		Delivery:      n.delivery,
		Audiences:     n.audiences,
		Campaigns:     n.campaigns,
		Catalogue:     n.products,
		DeadLetters:   n.deadLetters(),
		LogErr:        n.storage.LogErr,
		Backups:       &backups{node: n, version: o.Version},
		Trainings:     trainings,
		Trackers:      n.trackers,
		Uploads:       n.uploads,
		Reports:       tables,
		Retention:     n.retentionPeriods(),
		ProductStats:  n.assortment.Stats,
		RefreshShop:   n.refreshShop,
		Ready:         n.Ready,
		State:         func() string { return stateNames[n.state.Load()] },
		Now:           n.now,
		Tracing:       n.tracing.Provider(),
		Metrics:       n.metrics.api,
		Gatherer:      o.Registry,
		Logger:        n.logger,
	}
	// An absent part must stay a nil interface, not hold a nil pointer.
	if n.members != nil {
		options.Cluster = n.members
	}
	if n.scratch != nil {
		options.TempDir = n.scratch.dir
	}
	if n.scoring != nil {
		options.Models = n.scoring
	}
	if n.broker != nil {
		options.Unsharded, options.LogProblems = n.broker, n.broker.Problems
	}
	if n.warehouse != nil {
		options.Warehouse = warehouseFiles{n.warehouse, n.deadLetterCopies}
		options.Past = &warehouse.Past{Writer: n.warehouse, Host: n.host, ShardCount: n.cfg.Shards}
	}
	n.api, err = api.New(options)
	return err
}
