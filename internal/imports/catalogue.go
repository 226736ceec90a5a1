package imports

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"footfall/behavior/catalogue"
	"footfall/client"
	"footfall/internal/datasets/orders"
	"footfall/internal/datasets/productfile"
	"footfall/messages/footfallv1"
)

// productUpdate has the products of an import.
type productUpdate struct {
	// table has the tables of products, if there are any.
	table *productfile.List
	// all has their products, followed by those that only line items describe.
	all []catalogue.Product
	// changed are the products to send, with the catalogue's values where the files have none.
	changed []catalogue.Product
	// counts is nil unless the products were compared with the catalogue.
	counts *Catalogue
	// left counts the products of line items that are invalid or do not fit into the catalogue.
	left int
}

func (i *Import) readProducts(ctx context.Context) (err error) {
	u := &i.products
	if u.table, err = i.input.Products(ctx, i.input.Mapping); err != nil {
		u.table = nil
		return err
	}
	if u.table != nil {
		for n := range u.table.Entries {
			u.all = append(u.all, u.table.Entries[n].Product)
		}
		u.changed = slices.Clip(u.all) // unless they are compared
	}
	if i.history == nil {
		return nil
	}
	for _, sold := range i.history.Products {
		p := catalogue.Product{ID: sold.ID, Name: sold.Name, Category: sold.Category, Brand: sold.Brand}
		if p.Validate() != nil {
			u.left++
		} else if u.table == nil || u.table.Find(p.ID) == nil {
			u.all = append(u.all, p)
		}
	}
	return nil
}

// compareProducts reads the catalogue, and finds the products that the import adds or changes.
//
// A table of products replaces the fields for which it has a column. Line items only fill empty
// fields, because they may be years old, unless they correct an earlier reading of the same files.
func (i *Import) compareProducts(ctx context.Context) error {
	u := &i.products
	if len(u.all) == 0 {
		return nil
	}
	unseen := make(map[string]int, len(u.all))
	for n := range u.all {
		unseen[u.all[n].ID] = n
	}
	u.changed, u.counts = nil, &Catalogue{}
	for r := (&footfallv1.ListProductsRequest{Limit: catalogue.MaxBatch}); ; {
		page, err := call(ctx, func(ctx context.Context) (*footfallv1.ListProductsResponse, error) {
			return i.client.ListProducts(ctx, r)
		})
		if err != nil {
			return err
		}
		for _, listed := range page.GetProducts() {
			previous := catalogue.FromProto(listed)
			n, found := unseen[previous.ID]
			if delete(unseen, previous.ID); !found {
				u.counts.Others++
			} else if p := i.updateProduct(n, previous); p == previous {
				u.counts.Unchanged++
			} else {
				u.counts.Changed++
				u.changed = append(u.changed, p)
			}
		}
		if r.Page = page.GetNextPage(); r.GetPage() == "" {
			break
		}
	}
	for n, p := range u.all {
		if _, isNew := unseen[p.ID]; isNew && !u.inTable(n) && u.counts.size() >= catalogue.MaxProducts {
			u.left++
		} else if isNew {
			u.counts.New++
			u.changed = append(u.changed, p)
		}
	}
	return nil
}

func (u *productUpdate) inTable(n int) bool { return u.table != nil && n < len(u.table.Entries) }

// size returns the number of products after the import.
func (c *Catalogue) size() int { return c.New + c.Changed + c.Unchanged + c.Others }

// updateProduct returns a product of the catalogue as it is after the import of products.all[n].
func (i *Import) updateProduct(n int, previous catalogue.Product) catalogue.Product {
	if i.products.inTable(n) {
		return i.products.table.Entries[n].Update(previous)
	}
	first, second := previous, i.products.all[n]
	if len(i.known.earlier) > 0 {
		first, second = second, first
	}
	previous.Name, previous.Category, previous.Brand = cmp.Or(first.Name, second.Name), cmp.Or(first.Category, second.Category), cmp.Or(first.Brand, second.Brand)
	return previous
}

// productExamples is the number of products in a preview.
const productExamples = 10

func (i *Import) describeProducts(p *Preview) {
	u := &i.products
	p.Products, p.Catalogue = len(u.all), u.counts
	if u.left > 0 {
		p.Warnings = append(p.Warnings, fmt.Sprintf("%s of line items stay out of the catalogue: a text is too long, or the catalogue is full.", plural(int64(u.left), "product")))
	}
	if i.client != nil && i.cluster == nil && len(u.all) > 0 {
		p.Warnings = append(p.Warnings, "The token may not read the catalogue. So fields of products without a column become empty, "+
			"and products that only line items describe are left out.")
	}
	if u.table == nil {
		return
	}
	for _, s := range u.table.Skipped {
		p.Skipped = append(p.Skipped, orders.Skip{Reason: s.Reason, Rows: s.Rows, Invalid: true, File: s.File, Line: s.Line})
	}
	p.Decisions = append(p.Decisions, u.table.Notes...)
	if p.Kind != Products {
		return
	}
	p.Rows = u.table.Rows
	for _, use := range u.table.Columns {
		p.Columns = append(p.Columns, orders.Use{Column: use.Column, As: use.Field})
	}
	if c := u.counts; c != nil && c.Changed+c.Unchanged > 0 && len(u.table.Columns) < len(productfile.Roles) {
		p.Decisions = append(p.Decisions, "Fields without a column keep their values.")
	}
	n := min(productExamples, len(u.all))
	for k := range n {
		e := &u.all[k*len(u.all)/n]
		p.ProductExamples = append(p.ProductExamples, Product{e.ID, e.Name, e.Department, e.Category, e.Brand, e.ExcludeFromRecommendations})
	}
}

// PutProducts sends products in batches, and returns the size of the catalogue; 0 if there are no
// products to send.
func PutProducts(ctx context.Context, c *client.Client, products []catalogue.Product, progress func(Progress)) (total uint64, err error) {
	sent := 0
	for batch := range slices.Chunk(products, catalogue.MaxBatch) {
		r := &footfallv1.PutProductsRequest{Products: make([]*footfallv1.Product, len(batch))}
		for n := range batch {
			r.Products[n] = batch[n].Proto()
		}
		err := client.Retry(ctx, client.DefaultRetryTimeout, func(ctx context.Context) error {
			change, err := c.PutProducts(ctx, r)
			total = change.GetTotal()
			return err
		})
		if err != nil {
			return 0, err
		}
		sent += len(batch)
		progress(Progress{Step: StepImport, Done: int64(sent), Total: int64(len(products)), Detail: "products"})
	}
	return total, nil
}
