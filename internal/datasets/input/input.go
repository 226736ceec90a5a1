// Package input opens the files of an import. It finds out which tables they have, whether these
// describe orders, customers or products, how they are joined, and what their columns mean.
//
// Files with the same columns, or nearly so, are one table. The main table is the one with the most
// detail about sales, mostly the line items. Each of its rows gets the columns of one row of every
// joined table, so no join repeats or drops an amount. Every other table is named in a warning, or
// in a doubt if it may change the revenue.
package input

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"footfall/internal/datasets/orders"
	"footfall/internal/datasets/orders/propose"
	"footfall/internal/datasets/productfile"
	"footfall/internal/datasets/tables"
)

// The kinds of inputs, as [orders.Kind] has them.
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

	all  []*table
	main *table
	// ofOrders is Table without the tables of customers and products, whose dates, totals and prices
	// say nothing about the orders.
	ofOrders *tables.Table
	// ownProducts are the tables of products that are not joined.
	ownProducts []*table
}

// Open opens files, joins their tables, and finds the kind and the mapping. If the mapping lacks a
// necessary column, Open succeeds, so that the mapping can be saved and corrected.
func Open(ctx context.Context, o Options) (*Input, error) {
	if o.Kind != "" && o.Kind != Orders && o.Kind != Customers && o.Kind != Products {
		return nil, fmt.Errorf("the kind %q is unknown; use orders, customers or products", o.Kind)
	}
	files, err := tables.Open(ctx, o.Files, tables.Options{Layouts: orders.Layouts(o.Mapping), Dir: o.Dir, MaxUnpacked: o.MaxUnpacked})
	if err != nil {
		return nil, err
	}
	in := &Input{Kind: o.Kind}
	for _, text := range files.Skipped {
		in.warn("Not read: %s.", text)
	}
	if o.Mapping != nil {
		in.Mapping, in.Kind = o.Mapping.Clone(), cmp.Or(o.Kind, string(o.Mapping.Kind), Orders)
	}
	if err := in.open(ctx, files); err != nil {
		return nil, errors.Join(err, files.Close())
	}
	return in, nil
}

func (in *Input) open(ctx context.Context, files *tables.Table) (err error) {
	if in.all, err = splitTables(ctx, files); err != nil {
		return err
	}
	proposed := in.Mapping == nil
	if !proposed {
		in.all = slices.DeleteFunc(in.all, func(t *table) bool { return slices.Contains(in.Mapping.IgnoreTables, t.name) })
		if len(in.all) == 0 {
			return errors.New("ignore_tables: the mapping ignores all tables of the files")
		}
	}
	in.chooseMain()
	switch {
	case proposed || len(in.Mapping.Joins) == 0:
		err = in.findJoins(ctx)
	case len(in.all) > 1 || in.Mapping.CheckColumns(in.Table.Columns) != nil: // a file of skipped rows is joined already
		err = in.applyJoins(ctx)
	}
	if err != nil {
		return err
	}
	if in.Sample, err = in.Table.Sample(ctx, orders.SampleRows); err != nil {
		return err
	}
	if proposed {
		if err := in.propose(ctx); err != nil {
			return err
		}
	} else if in.Kind == Orders {
		in.Mapping.Complete(in.Table, in.Sample)
	}
	if in.Mapping.Kind = orders.Kind(in.Kind); in.Kind == Orders {
		in.Mapping.Kind = ""
	}
	if err := in.describeJoins(ctx); err != nil {
		return err
	}
	in.describeOthers()
	return nil
}

func (in *Input) warn(format string, args ...any) {
	in.Warnings = append(in.Warnings, fmt.Sprintf(format, args...))
}

// chooseMain chooses the table whose rows are read, and so the kind if it is open.
func (in *Input) chooseMain() {
	rank := func(t *table) (rank int) {
		ofOrders, money := t.kind == orders.OrdersKind, t.hasMoney()
		for _, better := range []bool{
			in.Mapping == nil || !slices.ContainsFunc(in.Mapping.Joins, func(j tables.Join) bool { return j.Table == t.name }),
			len(t.sample) > 0,
			in.Kind != "" && string(t.kind) == in.Kind,
			// A table of unknown kind with dates may have orders in an unknown language.
			ofOrders || t.kind == "" && t.hasTime() && !t.listsOthers() && len(t.Columns) > 2,
			ofOrders && !t.isRefunds(),
			ofOrders && t.hasLines() && !t.isSecondary() && (t.has("order") || money),
			ofOrders && money && (!t.isSecondary() || t.isPayments()),
			ofOrders && !t.isSecondary(),
			t.kind == orders.CustomersKind,
			t.kind == orders.ProductsKind,
		} {
			if rank *= 2; better {
				rank++
			}
		}
		return rank
	}
	in.main = slices.MaxFunc(in.all, func(a, b *table) int {
		return cmp.Or(cmp.Compare(rank(a), rank(b)), cmp.Compare(len(a.sample), len(b.sample)), cmp.Compare(a.Files[0].Size, b.Files[0].Size))
	})
	in.Kind = cmp.Or(in.Kind, string(in.main.kind), Orders)
	in.main.kind, in.main.used, in.Table = orders.Kind(in.Kind), true, in.main.Table
}

// propose derives the mapping.
func (in *Input) propose(ctx context.Context) error {
	switch in.Kind {
	case Customers:
		in.proposeCustomers()
	case Products:
		in.Mapping = productfile.Propose(in.Table)
		in.addLabels()
	default:
		t, sample := in.Table, in.Sample
		if in.ofOrders != t && (orders.FindReady(t.Columns) == nil || orders.FindReady(in.ofOrders.Columns) != nil) {
			var err error
			t = in.ofOrders
			if sample, err = t.Sample(ctx, orders.SampleRows); err != nil {
				return err
			}
		}
		in.Mapping = propose.Propose(t, sample)
		for _, t := range in.joinedTables() {
			switch t.kind {
			case orders.CustomersKind:
				in.addCustomers(t)
			case orders.ProductsKind:
				in.addProducts(t)
			case orders.OrdersKind:
				if t.isRefunds() {
					in.askAboutRefunds(t)
				} else {
					in.takeOrderNumber(t)
				}
			}
		}
		in.addLabels()
	}
	return nil
}

// namesOf returns the names that are not empty.
func namesOf(columns ...string) (names orders.Names) {
	for _, column := range columns {
		if column != "" && !slices.Contains(names, column) {
			names = append(names, column)
		}
	}
	return names
}

// Products reads the tables of products by a mapping: Mapping, or one that is derived from it. It
// returns nil if there is no such table. Where a table of orders describes the same product, the
// entry of this list is the better one.
func (in *Input) Products(ctx context.Context, m *orders.Mapping) (*productfile.List, error) {
	var sources []productfile.Source
	if in.Kind == Products {
		if err := m.CheckColumns(in.Table.Columns); err != nil {
			return nil, err
		}
		sources = append(sources, productfile.Source{Table: in.Table, Mapping: m})
	}
	for _, j := range in.Table.Joined {
		c, part := &m.Columns, in.Table.Part(j)
		if in.Kind == Orders && !j.Complete && slices.ContainsFunc(c.Product, part.Has) &&
			slices.ContainsFunc(slices.Concat(c.ProductName, c.Department, c.Category, c.Brand, c.Exclude), part.Has) {
			sources = append(sources, productfile.Source{Table: part, Mapping: m})
		}
	}
	for _, t := range in.ownProducts {
		sources = append(sources, productfile.Source{Table: t.Table, Mapping: productfile.Propose(t.Table)})
	}
	if len(sources) == 0 {
		return nil, nil
	}
	return productfile.Read(ctx, sources...)
}

// Close removes the temporary files.
func (in *Input) Close() error { return in.Table.Close() }
