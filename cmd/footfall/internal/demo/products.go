package demo

import (
	"context"
	"fmt"

	"footfall/cmd/footfall/internal/format"
	"footfall/cmd/footfall/internal/products"
	"footfall/messages/footfallv1"
)

// loadProducts puts the products of the demo data into the catalogue. A demo that continues keeps
// the catalogue as the user has left it.
func (d *demo) loadProducts(ctx context.Context) error {
	if d.state.Replayed != nil {
		page, err := d.client.ListProducts(ctx, &footfallv1.ListProductsRequest{Limit: 1})
		if err != nil || page.GetTotal() > 0 {
			return err
		}
	}
	list, err := d.data.Products(ctx)
	if err != nil {
		return err
	}
	d.step("loading %s", format.Plural(len(list), "product"))
	_, err = products.Put(ctx, d.App, d.client, list)
	return err
}

// importProducts imports the user's files of products, at every start.
func (d *demo) importProducts(ctx context.Context) error {
	if len(d.productFiles) == 0 {
		return nil
	}
	i, err := products.ReadFiles(ctx, d.App, d.client, d.productFiles, nil)
	if err != nil {
		return err
	}
	d.step("loading %s", format.Plural(i.Products, "product"))
	for _, s := range i.Skipped {
		fmt.Fprintf(d.Err, "footfall: skipped %s, the first at %s:%d: %s\n", format.Plural(int(s.Rows), "row"), s.File, s.Line, s.Reason)
	}
	return i.Put(ctx)
}
