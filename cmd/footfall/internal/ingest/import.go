package ingest

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"footfall/client"
	"footfall/cmd/footfall/internal/cli"
	"footfall/cmd/footfall/internal/format"
	"footfall/cmd/footfall/internal/products"
	"footfall/internal/datasets/orders"
	"footfall/internal/datasets/tables"
	"footfall/internal/warehouse/export"
	"footfall/messages/footfallv1"
)

// NewImportCommand returns the command 'footfall import'.
func NewImportCommand(app *cli.App) *cobra.Command {
	var o ImportOptions
	cmd := &cobra.Command{
		Use:   "import FILE…",
		Short: "Load the orders or products of a shop from its export",
		Long: `Load the orders of a shop from tables of orders or order lines: CSV, XLSX, Parquet or NDJSON files,
also compressed with gzip or zstd. The lines of an order may appear anywhere in the files.

The command detects the column mapping. It shows the mapping, ten converted orders and the rows that
it would skip, and asks before it imports anything. --save writes the mapping to a file, which you
can correct and pass to --map.

You can import again at any time: an unchanged order has no effect, and a changed order is
corrected. So you can rerun an interrupted import, and next month's export may contain the old
orders.

Files whose columns describe products go into the product catalogue: ID, name, department, category,
brand and exclude_from_recommendations. Fields without a column keep their values, and products that
the files lack stay. --column corrects a detected column.`,
		Example: `  footfall import orders.csv
  footfall import orders.csv --save mapping.yaml
  footfall import 2025.csv 2026.csv --map mapping.yaml --yes
  footfall import orders_export_1.csv --map shopify
  footfall import products.csv
  footfall import articles.xlsx --kind products --column product_id=EAN --column brand=Supplier`,
		Args: cli.OneOrMoreArgs("the file"),
		RunE: func(cmd *cobra.Command, args []string) error {
			o.Files = args
			return runImport(cmd.Context(), app, &o)
		},
	}
	o.AddFlags(cmd)
	cmd.Flags().StringVar(&o.kind, "kind", "", "what the files contain: orders or products (default: detected from the columns)")
	cmd.Flags().StringToStringVar(&o.columns, "column", nil, "FIELD=COLUMN: the column of a product's field; FIELD= leaves it out")
	cmd.Flags().BoolVarP(&o.Yes, "yes", "y", false, "import without asking")
	cmd.Flags().StringVar(&o.save, "save", "", "write the mapping into this file")
	cmd.Flags().StringVar(&o.SkippedFile, "skipped", "", "file for the rows that are not imported (default: FILE-skipped.csv in this folder)")
	return cmd
}

// ImportOptions are the arguments and flags of 'footfall import'.
type ImportOptions struct {
	Files             []string
	MappingName       string
	save, SkippedFile string
	Yes               bool
	kind              string
	columns           map[string]string
}

// AddFlags adds the flags that import and demo share.
func (o *ImportOptions) AddFlags(cmd *cobra.Command) {
	cmd.Flags().StringVar(&o.MappingName, "map", "", "column mapping: a file, or "+strings.Join(orders.Ready(), ", "))
}

// Importer runs one import.
type Importer struct {
	*cli.App
	*ImportOptions
	Client   *client.Client
	cluster  *footfallv1.Cluster
	location *time.Location
	Table    *tables.Table
	Sample   []tables.Row
	Mapping  *orders.Mapping
	History  *orders.History
	// Shift is the number of days by which the orders are moved.
	Shift int
}

// The kinds of files.
const (
	kindOrders   = "orders"
	kindProducts = "products"
)

// detectKind returns the kind of the files, from the flags or else from the columns.
func (o *ImportOptions) detectKind(ctx context.Context) (string, error) {
	forOrders, forProducts := o.MappingName+o.save+o.SkippedFile != "", len(o.columns) > 0
	switch {
	case o.kind != "" && o.kind != kindOrders && o.kind != kindProducts:
		return "", cli.Usagef("--kind %s: use orders or products", o.kind)
	case forOrders && (forProducts || o.kind == kindProducts):
		return "", cli.Usagef("--map, --save and --skipped are for orders; for products use --column")
	case forProducts && o.kind == kindOrders:
		return "", cli.Usagef("--column is for products; for orders use --map")
	case forProducts || o.kind == kindProducts:
		return kindProducts, nil
	case forOrders || o.kind == kindOrders:
		return kindOrders, nil
	}
	withProducts, others, err := products.Split(ctx, o.Files)
	switch {
	case err != nil || len(withProducts) == 0:
		return kindOrders, err
	case len(others) > 0:
		return "", cli.Usagef("%s has products, but %s does not: import them one after the other, or set --kind", withProducts[0], others[0])
	}
	return kindProducts, nil
}

func runImport(ctx context.Context, app *cli.App, o *ImportOptions) error {
	kind, err := o.detectKind(ctx)
	if err != nil {
		return err
	}
	if kind == kindOrders {
		return importOrders(ctx, app, o)
	}
	c, err := app.Dial()
	if err != nil {
		return err
	}
	i, err := products.ReadFiles(ctx, app, c, o.Files, o.columns)
	if err != nil {
		return err
	}
	return i.Run(ctx, o.Yes)
}

func importOrders(ctx context.Context, app *cli.App, o *ImportOptions) (err error) {
	i := Importer{App: app, ImportOptions: o}
	if err := i.Open(ctx); err != nil {
		return err
	}
	if i.Client, err = app.Dial(); err != nil {
		return err
	}
	err = i.Convert(ctx)
	if o.save != "" { // even if a column is missing, so that the user can correct the mapping
		err = errors.Join(err, os.WriteFile(o.save, i.Mapping.YAML(), 0o644))
	}
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, i.History.Close()) }()
	if err := i.Confirm(ctx); err != nil {
		return err
	}
	result, err := i.Publish(ctx)
	if err != nil {
		return err
	}
	if result.Shop, err = SummarizeShop(ctx, app, i.Client); err != nil {
		return err
	}
	if app.Output == "json" {
		err = app.PrintJSON(result)
	} else {
		err = PrintImportResult(app, result)
	}
	if err == nil && result.Errors > 0 {
		return cli.ErrReported
	}
	return err
}

// Open opens the files and finds the mapping.
func (i *Importer) Open(ctx context.Context) (err error) {
	if i.MappingName != "" {
		if i.Mapping, err = orders.Load(i.MappingName); err != nil {
			return cli.Usagef("%w", err)
		}
	}
	if i.Table, err = tables.Open(ctx, i.Files, tables.Options{Layouts: orders.Layouts(i.Mapping)}); err != nil {
		return err
	}
	if i.Sample, err = i.Table.Sample(ctx, orders.SampleRows); err != nil {
		return err
	}
	if i.Mapping == nil {
		i.Mapping = orders.Propose(i.Table, i.Sample)
	} else {
		i.Mapping.Complete(i.Table, i.Sample)
	}
	return nil
}

// readCluster gets the time zone, the currency and the number of shards. A token for ingest alone
// may not read them.
func (i *Importer) readCluster(ctx context.Context) error {
	err := client.Retry(ctx, client.DefaultRetryTimeout, func(ctx context.Context) (err error) {
		i.cluster, err = i.Client.GetCluster(ctx, &footfallv1.GetClusterRequest{})
		return err
	})
	if err != nil && status.Code(err) != codes.PermissionDenied {
		return err
	}
	i.location, err = time.LoadLocation(i.cluster.GetTimezone())
	if err != nil {
		return fmt.Errorf("this machine does not know the time zone %q of the cluster: %w", i.cluster.GetTimezone(), err)
	}
	return nil
}

// Convert reads all rows. Nothing is published before all are converted, so that the preview is
// complete.
func (i *Importer) Convert(ctx context.Context) (err error) {
	if err := i.readCluster(ctx); err != nil {
		return err
	}
	p := i.NewProgress("read", -1)
	defer p.End()
	i.History, err = orders.Convert(ctx, i.Table, i.Mapping, orders.Options{
		Location: i.location, Currency: i.cluster.GetCurrency(), Now: i.Now(), Progress: func(rows int64) {
			read, size := i.Table.Progress()
			p.Update(rows, fmt.Sprintf("rows, %d%%", 100*read/max(size, 1)))
		},
	})
	if err != nil && i.save == "" && ctx.Err() == nil {
		return fmt.Errorf("%w. To change how the columns are read, write the mapping into a file with --save FILE, and use it with --map FILE", err)
	}
	return err
}

// Confirm prints the preview, and asks whether to import.
func (i *Importer) Confirm(ctx context.Context) error {
	for _, s := range i.History.Skipped {
		if strings.HasSuffix(s.Reason, string(tables.FileDamaged)) {
			fmt.Fprintf(i.Err, "footfall: %s is damaged at row %d: all rows after it are missing; export it again\n", s.File, s.Line)
		}
	}
	if i.History.Total() == 0 {
		if i.Output != "json" {
			if err := i.printPreview(); err != nil {
				return err
			}
		}
		return errors.New("the files contain no orders that can be imported")
	}
	if i.Yes {
		if i.Output == "json" {
			return nil
		}
		return i.printPreview()
	}
	if i.Output == "json" {
		if err := i.PrintJSON(i.preview()); err != nil {
			return err
		}
	} else if err := i.printPreview(); err != nil {
		return err
	}
	return i.ConfirmImport(ctx, int(i.History.Orders), "order")
}

// Publish sends the events and waits until they are applied.
func (i *Importer) Publish(ctx context.Context) (*ImportResult, error) {
	// The producer name marks the events as imported, for audiences. Each import has a new one:
	// orders are identified by their numbers, and a shard would drop a changed order as a duplicate
	// if it reused an old sequence number.
	producer := make([]byte, 6)
	_, _ = rand.Read(producer)
	name := "import-" + hex.EncodeToString(producer)

	result := &ImportResult{preview: i.preview(), Outcomes: map[string]int64{}}
	began := i.Now()
	bar := i.NewProgress("import", i.History.Total())
	defer bar.End()
	refused := map[string]int64{}
	p, err := i.Client.NewPublisher(ctx, client.PublisherOptions{
		Shards:     int(i.cluster.GetShards()),
		OnRejected: func(r client.Rejection) { refused[cmp.Or(r.Field, "event")+": "+r.Reason]++ },
		OnResult:   func(r client.Result) { result.Outcomes[r.GetOutcome()]++ },
	})
	if err != nil {
		return nil, err
	}
	err = func() error {
		sequence := uint64(0)
		for ev, err := range i.History.Events(ctx, i.Shift) {
			if err != nil {
				return err
			}
			sequence++
			ev.Producer, ev.Sequence = name, sequence
			if err := p.Add(ev); err != nil {
				return err
			}
			if sequence%256 == 0 {
				bar.Update(int64(sequence), ev.GetTime().AsTime().In(i.History.Location).Format(time.DateOnly))
			}
		}
		return p.Flush()
	}()
	p.Close()
	if err != nil {
		if sent := p.Counts().Accepted; sent > 0 {
			return nil, fmt.Errorf("%w (%s of %s sent; run the command again to continue)", err, format.Count(sent), format.Plural(int(i.History.Total()), "event"))
		}
		return nil, err
	}
	result.Seconds = i.Now().Sub(began).Seconds()
	for reason, n := range refused {
		result.Refused = append(result.Refused, refusal{reason, n})
		result.Errors += n
	}
	for _, s := range i.History.Skipped {
		if s.Invalid {
			result.Errors += s.Rows
		}
	}
	return result, errors.Join(i.writeSkipped(ctx, result), i.FlushWarehouse(ctx, i.Client))
}

// writeSkipped writes the skipped rows to a file, so that the user can correct them and import that
// file.
func (i *Importer) writeSkipped(ctx context.Context, result *ImportResult) error {
	if len(i.History.Skipped) == 0 {
		return nil
	}
	path := i.SkippedFile
	if path == "" {
		base := filepath.Base(i.Files[0])
		name, _, _ := strings.Cut(base, ".")
		path = cmp.Or(name, base) + "-skipped.csv"
	}
	if err := export.WriteFile(path, func(w io.Writer) error { return i.History.WriteSkipped(ctx, w) }); err != nil {
		return fmt.Errorf("the orders were imported, but writing the skipped rows failed: %w", err)
	}
	result.SkippedFile = path
	return nil
}
