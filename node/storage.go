package node

import (
	"context"
	"fmt"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"footfall/internal/api/erasure"
	"footfall/internal/rabbitmq"
	"footfall/internal/rabbitmq/broker"
	"footfall/internal/rebuild"
	"footfall/internal/warehouse"
	"footfall/store"
	"footfall/store/storage"
)

// connectTimeout bounds how long a starting node waits for its broker. Then it exits, and its
// supervisor restarts it.
const connectTimeout = 30 * time.Second

// openStorage opens the log, which is on a broker or in a directory, and the store.
func (n *Node) openStorage(reg prometheus.Registerer) error {
	identity := storage.Identity(n.cfg.Shards, n.cfg.Location, n.cfg.Currency)
	o := storage.Options{
		LogDir:      n.cfg.LogDir,
		StoreDir:    n.cfg.StoreDir,
		Databases:   n.cfg.StoreDatabases,
		Identity:    identity,
		Reserve:     n.cfg.DiskReserve,
		LogMemory:   n.split.Log,
		StoreMemory: n.split.Store,
		Logger:      n.logger,
	}
	if n.cfg.LogBroker != "" {
		ctx, cancel := context.WithTimeout(context.Background(), connectTimeout)
		defer cancel()
		retention := rabbitmq.Retention{MaxAge: n.cfg.LogAge, MaxBytes: n.cfg.LogSize}
		if retention.MaxAge == 0 {
			retention.MaxAge = -1 // unlimited
		}
		var err error
		if n.broker, err = broker.Open(ctx, broker.Options{
			URL:       n.cfg.LogBroker,
			Files:     rabbitmq.TLSFiles(n.cfg.LogTLS),
			Node:      n.cfg.Name,
			Identity:  identity,
			Retention: retention,

			CopyDeadLetters: n.cfg.Warehouse() != "",
			Logger:          n.logger,
			Registry:        reg,
		}); err != nil {
			return err
		}
		o.Log = n.broker.Log()
	}
	var err error
	if n.storage, err = storage.Open(o); err != nil {
		return err
	}
	if err := rebuild.CheckComplete(context.Background(), n.storage.Store); err != nil {
		return fmt.Errorf("store.url: %w", err)
	}
	if databases, ok := n.storage.Store.(prometheus.Collector); ok {
		reg.MustRegister(databases)
	}
	reg.MustRegister(storageCollector{n.storage})
	return nil
}

// readErr returns why a shard may not receive the messages of its log, or nil.
func (n *Node) readErr(shard int) error {
	if n.broker == nil {
		return nil
	}
	return n.broker.Log().ReadErr(shard)
}

// retentionPeriods returns the retention period of each kind of data, for erasure receipts.
func (n *Node) retentionPeriods() erasure.Retention {
	periods := erasure.Retention{
		Log: store.Retention{MaxAge: n.cfg.LogAge, MaxBytes: n.cfg.LogSize}, Broker: n.broker != nil, Transitions: n.cfg.TransitionsAge,
	}
	if n.warehouse != nil {
		periods.Warehouse = warehouse.ErasedWithin
	}
	for _, d := range n.cfg.Destinations {
		periods.Destinations = append(periods.Destinations, d.Name)
	}
	return periods
}
