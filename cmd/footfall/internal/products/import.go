package products

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/jedib0t/go-pretty/v6/table"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"footfall/behavior/catalogue"
	"footfall/client"
	"footfall/cmd/footfall/internal/cli"
	"footfall/cmd/footfall/internal/format"
	"footfall/internal/datasets/productfile"
	"footfall/internal/datasets/tables"
	"footfall/messages/footfallv1"
)

// Split separates the files whose columns say that they have products from the others.
func Split(ctx context.Context, files []string) (products, others []string, err error) {
	t, err := tables.Open(ctx, files, tables.Options{})
	if err != nil {
		return nil, nil, err
	}
	for _, path := range files {
		first := slices.IndexFunc(t.Files, func(f tables.File) bool { return f.Path == path }) // a workbook has several
		if first >= 0 && productfile.Recognize(&t.Files[first]) {
			products = append(products, path)
		} else {
			others = append(others, path)
		}
	}
	return products, others, nil
}

// ImportResult describes an import of products, before or after it has run.
type ImportResult struct {
	Files    []string           `json:"files"`
	Columns  []productfile.Use  `json:"columns"`
	Notes    []string           `json:"notes"`
	Rows     int64              `json:"rows"`
	Products int                `json:"products"`
	Skipped  []productfile.Skip `json:"skipped"`
	// Comparison is nil if the token may not read the catalogue.
	Comparison *Comparison `json:"comparison,omitempty"`
	// Total is the size of the catalogue after the import; nil before.
	Total *uint64 `json:"total,omitempty"`
}

// Comparison counts the products of the files by what the catalogue has under their IDs.
type Comparison struct {
	New       int `json:"new"`
	Changed   int `json:"changed"`
	Unchanged int `json:"unchanged"`
	// Others are the products that only the catalogue has.
	Others int `json:"others"`
}

// Import is an import of products whose files are read.
type Import struct {
	ImportResult
	app    *cli.App
	client *client.Client
	// products come from the files, with the catalogue's values for missing columns.
	products []catalogue.Product
}

// ReadFiles reads products, and compares them with the catalogue. columns overrides the detected
// column of some fields.
func ReadFiles(ctx context.Context, app *cli.App, c *client.Client, files []string, columns map[string]string) (*Import, error) {
	t, err := tables.Open(ctx, files, tables.Options{})
	if err != nil {
		return nil, err
	}
	list, err := productfile.Read(ctx, t, columns)
	if err != nil && ctx.Err() == nil {
		return nil, fmt.Errorf("%w. To name the column of a field, use --column, such as --column product_id=EAN", err)
	} else if err != nil {
		return nil, err
	}
	i := &Import{app: app, client: c, ImportResult: ImportResult{
		Files: files, Columns: list.Columns, Notes: slices.Concat(list.Notes, t.Skipped), Rows: list.Rows, Products: len(list.Entries), Skipped: list.Skipped,
	}}
	switch i.Comparison, err = compare(ctx, c, list); {
	case status.Code(err) == codes.PermissionDenied:
		i.Notes = append(i.Notes, "The token may not read the catalogue, so fields without a column become empty.")
	case err != nil:
		return nil, err
	case i.Comparison.Changed+i.Comparison.Unchanged > 0 && len(list.Columns) < len(productfile.Fields):
		i.Notes = append(i.Notes, "Fields without a column keep their values.")
	}
	i.products = make([]catalogue.Product, len(list.Entries))
	for n := range list.Entries {
		i.products[n] = list.Entries[n].Product
	}
	return i, nil
}

// compare reads the catalogue, and copies its values into the fields for which a file has no column.
func compare(ctx context.Context, c *client.Client, list *productfile.List) (*Comparison, error) {
	out := &Comparison{}
	for r := (&footfallv1.ListProductsRequest{Limit: catalogue.MaxBatch}); ; {
		var page *footfallv1.ListProductsResponse
		err := client.Retry(ctx, client.DefaultRetryTimeout, func(ctx context.Context) (err error) {
			page, err = c.ListProducts(ctx, r)
			return err
		})
		if err != nil {
			return nil, err
		}
		for _, p := range page.GetProducts() {
			previous, e := catalogue.FromProto(p), list.Find(p.GetProductId())
			if e == nil {
				out.Others++
			} else if e.Product = e.Update(previous); e.Product == previous {
				out.Unchanged++
			} else {
				out.Changed++
			}
		}
		if r.Page = page.GetNextPage(); r.GetPage() == "" {
			out.New = len(list.Entries) - out.Changed - out.Unchanged
			return out, nil
		}
	}
}

// Run prints the preview, asks unless yes is set, imports the products and prints the result. It
// fails if rows were skipped.
func (i *Import) Run(ctx context.Context, yes bool) error {
	asJSON := i.app.Output == "json"
	if !asJSON {
		if err := i.printPreview(); err != nil {
			return err
		}
	} else if !yes || i.Products == 0 {
		if err := i.app.PrintJSON(i.ImportResult); err != nil {
			return err
		}
	}
	if i.Products == 0 {
		return errors.New("the files contain no products that can be imported")
	}
	if !yes {
		if err := i.app.ConfirmImport(ctx, i.Products, "product"); err != nil {
			return err
		}
	}
	err := i.Put(ctx)
	if err != nil {
		return err
	}
	if asJSON {
		err = i.app.PrintJSON(i.ImportResult)
	} else {
		_, err = fmt.Fprintf(i.app.Out, "\nImported %s; the catalogue has %s.\n", format.Plural(i.Products, "product"), format.Count(*i.Total))
	}
	if err == nil && len(i.Skipped) > 0 {
		return cli.ErrReported
	}
	return err
}

// Put sends the products.
func (i *Import) Put(ctx context.Context) error {
	total, err := Put(ctx, i.app, i.client, i.products)
	if err == nil {
		i.Total = &total
	}
	return err
}

// Put sends products in batches, and returns the size of the catalogue.
func Put(ctx context.Context, app *cli.App, c *client.Client, products []catalogue.Product) (total uint64, err error) {
	bar := app.NewProgress("import", int64(len(products)))
	defer bar.End()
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
		if err != nil && sent > 0 {
			return 0, fmt.Errorf("%w (%s of %s sent; run the command again to continue)", err, format.Count(sent), format.Plural(len(products), "product"))
		} else if err != nil {
			return 0, err
		}
		sent += len(batch)
		bar.Update(int64(sent), "products")
	}
	return total, nil
}

// examples is the number of products in a preview.
const examples = 10

func (i *Import) printPreview() error {
	app := i.app
	fmt.Fprintf(app.Out, "%s: %s, read as products\n\n", strings.Join(i.Files, ", "), format.Plural(int(i.Rows), "row"))
	t := format.NewTable("column", "field")
	for _, u := range i.Columns {
		t.AppendRow(table.Row{format.Printable(u.Column), u.Field})
	}
	if err := app.PrintTable(t); err != nil {
		return err
	}
	for _, note := range i.Notes {
		fmt.Fprintf(app.Out, "- %s\n", note)
	}
	if n := min(examples, len(i.products)); n > 0 {
		app.PrintHeading("Some of the products")
		some := make([]*footfallv1.Product, n)
		for k := range some {
			some[k] = i.products[k*len(i.products)/n].Proto()
		}
		if err := printProducts(app, some); err != nil {
			return err
		}
	}
	if len(i.Skipped) > 0 {
		app.PrintHeading("Rows that are not imported")
		t := format.NewTable(">rows", "the first", "reason")
		for _, s := range i.Skipped {
			t.AppendRow(table.Row{format.Count(s.Rows), fmt.Sprintf("%s:%d", s.File, s.Line), s.Reason})
		}
		if err := app.PrintTable(t); err != nil {
			return err
		}
	}
	fmt.Fprintf(app.Out, "\n%s", format.Plural(i.Products, "product"))
	if c := i.Comparison; c != nil {
		fmt.Fprintf(app.Out, ": %s new, %s changed, %s unchanged", format.Count(c.New), format.Count(c.Changed), format.Count(c.Unchanged))
		if c.Others > 0 {
			fmt.Fprintf(app.Out, "; the catalogue keeps its %s", format.Plural(c.Others, "other product"))
		}
	}
	_, err := fmt.Fprintln(app.Out)
	return err
}
