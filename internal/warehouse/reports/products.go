package reports

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"sync"

	"github.com/parquet-go/parquet-go"

	"footfall/behavior/catalogue"
	"footfall/internal/warehouse"
)

// productFile keeps the catalogue in a Parquet file for DuckDB. It is safe for concurrent use.
type productFile struct {
	path string

	mu      sync.Mutex
	written bool
	version uint64
}

// define gives a session the table products. The session gets its own link to the file, so that a
// newer catalogue does not disturb it.
func (p *productFile) define(ctx context.Context, s *session, c *catalogue.Catalogue) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.written || p.version != c.Version() {
		p.written = false
		_ = os.Remove(p.path) // if it still exists, writeProducts fails
		if err := writeProducts(p.path, c); err != nil {
			return err
		}
		p.written, p.version = true, c.Version()
	}
	link := filepath.Join(s.dir, filepath.Base(p.path))
	if err := os.Link(p.path, link); err != nil {
		return err
	}
	return s.exec(ctx, warehouse.TableView(productsTable, []string{link}))
}

func writeProducts(path string, c *catalogue.Catalogue) (err error) {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	optional := func(s string) *string {
		if s == "" {
			return nil
		}
		return &s
	}
	w := parquet.NewGenericWriter[warehouse.Product](f, parquet.MaxRowsPerRowGroup(100_000))
	for p := range c.All() {
		row := warehouse.Product{
			ProductID: p.ID, Name: optional(p.Name), Department: optional(p.Department), Category: optional(p.Category), Brand: optional(p.Brand),
			ExcludeFromRecommendations: p.ExcludeFromRecommendations,
		}
		if _, err := w.Write([]warehouse.Product{row}); err != nil {
			return err
		}
	}
	return w.Close()
}
