package demo

import (
	"context"

	"footfall/cmd/footfall/internal/format"
	"footfall/cmd/footfall/internal/ingest"
	"footfall/internal/imports"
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
	steps := ingest.Steps{App: d.App}
	defer steps.End()
	_, err = imports.PutProducts(ctx, d.client, list, steps.Show)
	return err
}
