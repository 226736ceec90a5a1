package node

import (
	"context"
	"time"

	"footfall/internal/learning/forecast"
	"footfall/internal/products"
	"footfall/messages"
	"footfall/store"
)

// catalogueTimeout bounds how long shards wait for the product catalogue.
const catalogueTimeout = 30 * time.Second

// readCatalogue reads the product catalogue before the shards start. If that fails, the service
// retries every second.
func (n *Node) readCatalogue(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, catalogueTimeout)
	defer cancel()
	_ = n.products.Load(ctx) // Run logs the error
}

// afterLoading is a store that returns no documents before the product catalogue and the shop's
// horizons are loaded. The definitions of audiences come from it, because members would leave an
// audience whose rule names a category of a missing catalogue, or reads the default horizon.
type afterLoading struct {
	store.DocumentStore
	products  *products.Service
	forecasts *forecast.Service
}

// Documents implements store.DocumentStore.
func (s afterLoading) Documents(ctx context.Context, kind messages.DocumentKind) ([]messages.Document, error) {
	if err := s.products.Load(ctx); err != nil {
		return nil, err
	}
	if err := s.forecasts.Load(ctx); err != nil {
		return nil, err
	}
	return s.DocumentStore.Documents(ctx, kind)
}
