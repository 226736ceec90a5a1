package reports

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"sync"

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
		if err := writeProducts(ctx, p.path, c); err != nil {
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

func writeProducts(ctx context.Context, path string, c *catalogue.Catalogue) (err error) {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	return warehouse.WriteProducts(f, c, ctx.Err)
}
