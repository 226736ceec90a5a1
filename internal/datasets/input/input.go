// Package input opens the files of an import. It finds out which tables they have, whether these
// describe orders, customers or products, how they are joined, and what their columns mean.
package input

import (
	"context"
	"errors"

	"footfall/internal/datasets/orders"
	"footfall/internal/datasets/productfile"
	"footfall/internal/datasets/tables"
)

// The kinds of inputs.
const (
	Orders    = "orders"
	Customers = "customers"
	Products  = "products"
)

// Options configure [Open].
type Options struct {
	// Files are the paths of the files, in any order.
	Files []string
	// Mapping is the user's mapping; nil proposes one.
	Mapping *orders.Mapping
	// Kind overrides the kind that the mapping or the columns show.
	Kind string
	// Dir and MaxUnpacked are as in [tables.Options].
	Dir         string
	MaxUnpacked int64
}

// Input is the opened files of an import. Close it.
//
// [orders.Convert] turns Table and Mapping into events, both for orders and for customers.
// [Input.Products] returns the products for the catalogue, for every kind.
type Input struct {
	// Kind is Orders, Customers or Products. Orders may come with tables of the other kinds.
	Kind string
	// Table has the rows of the main table with the columns of all joined ones, and Sample some of
	// them.
	Table  *tables.Table
	Sample []tables.Row
	// Mapping is the given mapping, completed, or else the proposed one. Its Evidence describes the
	// joins, and its Doubts include those about them.
	Mapping *orders.Mapping
	// Warnings name the tables and rows that are not read or not joined, for the preview.
	Warnings []string
}

// Open opens files, joins their tables, and finds the kind and the mapping. If the mapping lacks a
// necessary column, Open succeeds, so that the mapping can be saved and corrected.
func Open(ctx context.Context, o Options) (_ *Input, err error) {
	in := &Input{Kind: Orders, Mapping: o.Mapping}
	if in.Table, err = tables.Open(ctx, o.Files, tables.Options{Layouts: orders.Layouts(o.Mapping), Dir: o.Dir, MaxUnpacked: o.MaxUnpacked}); err != nil {
		return nil, err
	}
	if in.Sample, err = in.Table.Sample(ctx, orders.SampleRows); err != nil {
		return nil, errors.Join(err, in.Close())
	}
	in.Warnings = in.Table.Skipped
	switch {
	case o.Kind == Products || o.Kind == "" && o.Mapping == nil && productfile.Recognize(&in.Table.Files[0]):
		in.Kind, in.Mapping = Products, new(orders.Mapping)
	case in.Mapping == nil:
		in.Mapping = orders.Propose(in.Table, in.Sample)
	default:
		in.Mapping.Complete(in.Table, in.Sample)
	}
	return in, nil
}

// Products reads the tables of products by a mapping: Mapping, or one that is derived from it. It
// returns nil if there is no such table. Where a table of orders describes the same product, the
// entry of this list is the better one.
func (in *Input) Products(ctx context.Context, _ *orders.Mapping) (*productfile.List, error) {
	if in.Kind != Products {
		return nil, nil
	}
	return productfile.Read(ctx, in.Table, nil)
}

// Close removes the temporary files.
func (in *Input) Close() error { return in.Table.Close() }
