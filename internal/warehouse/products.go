package warehouse

import (
	"bytes"
	"context"
	"io"
	"time"

	"github.com/parquet-go/parquet-go"

	"footfall/behavior/catalogue"
)

// ProductsTable is the name of the table with the product catalogue. Its rows are of type
// [Product]. It has one file, or none while the catalogue is empty.
const ProductsTable = "products"

// productsPerSecond limits how often a changing catalogue is written: a million products once a
// minute.
const productsPerSecond = 1_000_000 / 60

// maxProductsDelay limits how long the table waits for a pause in the changes.
const maxProductsDelay = time.Minute

// WriteProducts writes a catalogue as a Parquet file of the table products. It calls yield between
// short units of work, and stops at its first error.
func WriteProducts(out io.Writer, c *catalogue.Catalogue, yield func() error) error {
	w := parquet.NewGenericWriter[Product](out, layouts[ProductsTable].writerOptions(int64(c.Len()))...)
	rows := make([]Product, 0, 256)
	for p := range c.All() {
		rows = append(rows, Product{
			ProductID: p.ID, Name: nullIfEmpty(p.Name), Department: nullIfEmpty(p.Department), Category: nullIfEmpty(p.Category), Brand: nullIfEmpty(p.Brand),
			ExcludeFromRecommendations: p.ExcludeFromRecommendations,
		})
		if len(rows) < cap(rows) {
			continue
		}
		if _, err := w.Write(rows); err != nil {
			return err
		}
		if err := yield(); err != nil {
			return err
		}
		rows = rows[:0]
	}
	if _, err := w.Write(rows); err != nil {
		return err
	}
	return w.Close()
}

// productsFile returns the valid file of the table products. Its From is the version of the
// catalogue; without a file that is 0, as for an empty catalogue.
func (g *group) productsFile() (File, bool) {
	for _, f := range g.catalog.files {
		if f.Table == ProductsTable {
			return f.File, true
		}
	}
	return File{}, false
}

// productPolls is what a group remembers between two calls of areProductsDue.
type productPolls struct {
	// version is the catalogue's at the previous call, and same the last time at which the table had
	// the catalogue's content.
	version uint64
	same    time.Time
	// next is the earliest time of the next write.
	next time.Time
}

// areProductsDue reports whether the group has to write the table products. Only the group of
// shard 0 does. It waits until the changes pause, so that the table does not get half an import.
func (g *group) areProductsDue() bool {
	if g.shard != 0 || g.Catalogue == nil || g.Catalogue() == nil {
		return false
	}
	polls, version, now := &g.products, g.Catalogue().Version(), g.Now()
	paused := version == polls.version
	written, _ := g.productsFile()
	if polls.version = version; version == written.From || polls.same.IsZero() {
		polls.same = now
	}
	return version != written.From && !now.Before(polls.next) && (paused || now.Sub(polls.same) >= maxProductsDelay)
}

// writeProducts replaces the file of the table products.
func (g *group) writeProducts(ctx context.Context) error {
	c := g.Catalogue()
	var ch change
	if previous, ok := g.productsFile(); ok {
		ch.removed = []File{previous}
	}
	var files []newFile
	if c.Len() > 0 {
		f := g.nextFile(c.Version(), 0)
		f.Table, f.Month = ProductsTable, monthOf(g.Now()).String()
		files = append(files, newFile{f, func(yield yieldFunc) (encoded, error) {
			var body bytes.Buffer
			err := WriteProducts(&body, c, yield)
			return encoded{body: body.Bytes(), rows: int64(c.Len())}, err
		}})
	}
	if err := g.commitFiles(ctx, files, &ch); err != nil {
		return err
	}
	g.products.same, g.products.next = g.Now(), g.Now().Add(time.Duration(c.Len()/productsPerSecond)*time.Second)
	return g.deleteGarbage(ctx)
}
