package node

import (
	"context"

	"footfall/internal/warehouse"
	"footfall/internal/warehouse/copies"
)

// openCopies opens the warehouse, and sets the store from which the node's parts read documents.
func (n *Node) openCopies() (err error) {
	n.documents = n.storage.Store
	if n.cfg.Warehouse() == "" {
		return nil
	}
	if n.files, err = warehouse.Open(context.Background(), n.cfg.Warehouse()); err != nil {
		return err
	}
	n.copies = copies.NewStore(copies.Options{
		Warehouse: n.files, Store: n.storage.Store, Log: n.storage.Log.UUID(), Now: n.now, Health: &n.health, Logger: n.logger,
	})
	n.documents = n.copies
	return nil
}

// openDeadLetters makes the owners of shards move dead letters to the broker, and copy them to the
// warehouse.
func (n *Node) openDeadLetters() {
	var stored copies.ShardSource = n.storage.DeadLetters()
	if n.copies != nil {
		var feed copies.Feed
		if n.broker != nil { // otherwise the interface must be nil
			feed = n.broker
		}
		n.deadLetterCopies = copies.NewDeadLetters(n.copies, n.host, stored, feed)
		n.host.WhileOwned(n.deadLetterCopies.Own)
		stored = n.deadLetterCopies
	}
	if n.broker != nil {
		relay := n.broker.DeadLetterRelay(stored, n.host.DeadLetters)
		relay.Health = &n.health
		n.host.WhileOwned(relay.Run)
	}
}

// deadLetters returns the dead letters of the store and, with a broker, of the broker's queue.
func (n *Node) deadLetters() copies.Source {
	var all copies.Source = n.storage.DeadLetters()
	if n.broker != nil {
		all = n.broker.DeadLetters(all)
	}
	if n.copies != nil {
		all = n.deadLetterCopies.Track(all)
	}
	return all
}
