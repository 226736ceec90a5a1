// Package features implements 'footfall features', which exports training data.
package features

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"footfall/actors/audiences/expression"
	"footfall/behavior"
	"footfall/behavior/catalogue"
	"footfall/behavior/cycle"
	"footfall/behavior/label"
	"footfall/client"
	"footfall/cmd/footfall/internal/cli"
	"footfall/cmd/footfall/internal/format"
	"footfall/inference"
	"footfall/internal/datasets"
	"footfall/internal/warehouse"
	"footfall/internal/warehouse/export"
	"footfall/messages"
	"footfall/messages/footfallv1"
)

// The defaults of --timezone and --currency. A warehouse has its own.
const defaultTimezone, defaultCurrency = "UTC", "USD"

// NewCommand returns the command 'footfall features'.
func NewCommand(app *cli.App) *cobra.Command {
	var opts Options
	cmd := &cobra.Command{
		Use:   "features SOURCE",
		Short: "Export customer features for model training",
		Long: `Export one row per customer and week: the features at the end of each Sunday, and the customer's
subsequent outcomes (bought, stayed away, redeemed a coupon, paid for the next order). Models are
trained on these rows. The code that computes the features is the same as in a running node.

Each outcome's name ends with its period, such as churn_28d. The periods are the shop's horizons: the
ones that 'footfall shop' shows for the source node, and otherwise derived from the source's orders.

The expressions under the key features of the training's configuration get a column each
(docs/guides/add-a-feature.md).

SOURCE is one of:
  completejourney, cdnow, cdnow-sample, synthetic  see 'footfall replay --help'
  FILE                                             events as JSON: one per line (NDJSON) or an array
  FOLDER or URL                                    a warehouse, or one part of it: --part 3/64 exports the fourth
                                                   of 64 parts, which together have all customers
  node                                             the warehouse of the running node that --node names

--candidates also exports the products that customers may buy again, for the model product_ranker:
up to 64 per customer and Sunday, for a sample of the customers on the newest 52 Sundays. They use no
order after --to.

--format lifetimes exports one row per customer with frequency, recency, T and monetary_value, as
the Python package lifetimes needs them.`,
		Example: `  footfall features completejourney --out build/features.parquet
  footfall features completejourney --out build/daily.parquet --every day --from 2017-06-01 --to 2017-06-30
  footfall features data/warehouse --out build/own.parquet
  footfall features cdnow-sample --format lifetimes --to 1997-09-30 --out build/cdnow.csv`,
		Args: cli.ExactArgs("SOURCE"),
		RunE: func(cmd *cobra.Command, args []string) error {
			return runFeatures(cmd, app, &opts, args)
		},
	}
	flags := cmd.Flags()
	flags.StringVar(&opts.Out, "out", "", "output file, or - for standard output")
	flags.StringVar(&opts.Candidates, "candidates", "", "also write the training rows of the model product_ranker to this Parquet file")
	flags.StringVar(&opts.format, "format", "", "parquet, csv or lifetimes (default: csv if --out ends in .csv, otherwise parquet)")
	flags.StringVar(&opts.Every, "every", "week", "one row per customer for each week (at the end of Sunday) or day")
	flags.StringVar(&opts.from, "from", "", "first day, such as 2017-01-01")
	flags.StringVar(&opts.To, "to", "", "last day, such as 2017-12-31; with --format lifetimes the end of the observation")
	flags.StringVar(&opts.Unit, "unit", "week", "with --format lifetimes: unit of recency and T, week or day")
	flags.StringVar(&opts.Part, "part", "0/1", "with a warehouse: the part to export, counted from 0, and the number of parts")
	flags.StringVar(&opts.config, "config", "", "configuration with your own features (default: training/config.yaml of the checkout, if there is one)")
	AddHorizonFlags(cmd, &opts.Settings)
	flags.StringVar(&opts.Timezone, "timezone", defaultTimezone, "time zone of a file")
	flags.StringVar(&opts.Currency, "currency", defaultCurrency, "currency of a file")
	return cmd
}

// AddHorizonFlags adds the flags that override the horizons, as a node's settings do.
func AddHorizonFlags(cmd *cobra.Command, s *cycle.Settings) {
	cmd.Flags().IntVar(&s.Cycle, "cycle-days", 0, "purchase cycle, as forecasts.cycle_days: the period of the label purchase (default: the shop's)")
	cmd.Flags().IntVar(&s.Horizon, "horizon-days", 0, "period of the other labels, as forecasts.horizon_days (default: the shop's)")
}

func runFeatures(cmd *cobra.Command, app *cli.App, opts *Options, args []string) error {
	if err := opts.Validate(); err != nil {
		return err
	}
	if err := opts.readConfig(); err != nil {
		return err
	}
	if args[0] != "node" {
		return ExportSource(cmd.Context(), app, args[0], opts)
	}
	for _, name := range []string{"timezone", "currency"} {
		if cmd.Flags().Changed(name) {
			return cli.Usagef("--%s cannot be set for the source node, which has its own", name)
		}
	}
	c, err := app.Dial()
	if err != nil {
		return err
	}
	return ExportNode(cmd.Context(), app, c, opts)
}

// Options are the flags of 'footfall features'.
type Options struct {
	Out, format, Every, from, To, Unit, Part, Timezone, Currency string
	// Candidates is the file for the training rows of the ranker; empty for none.
	Candidates string
	// Settings override the horizons.
	Settings cycle.Settings
	// Expressions are the expression features to export. The command reads them from the file config.
	Expressions inference.ExpressionFeatures
	config      string

	// horizons are the shop's; zero until they are known.
	horizons cycle.Horizons
	// catalogue excludes products from the candidates; it may be nil.
	catalogue            *catalogue.Catalogue
	columns              export.Columns
	days                 export.Days
	unitDays             float64
	partIndex, partCount int
}

// Validate validates the flags and parses days and units.
func (f *Options) Validate() error {
	if f.Out == "" {
		return cli.Usagef("--out FILE is missing")
	}
	if f.format == "" {
		if f.format = "parquet"; strings.HasSuffix(f.Out, ".csv") {
			f.format = "csv"
		}
	}
	if f.format != "parquet" && f.format != "csv" && f.format != "lifetimes" {
		return cli.Usagef("--format %s: use parquet, csv or lifetimes", f.format)
	}
	if f.Candidates != "" && (f.format == "lifetimes" || !strings.HasSuffix(f.Candidates, ".parquet") || f.Candidates == f.Out) {
		return cli.Usagef("--candidates %s: name a .parquet file other than --out, and omit --format lifetimes", f.Candidates)
	}
	switch f.Every {
	case "week":
		f.days.Every = export.Weekly
	case "day":
		f.days.Every = export.Daily
	default:
		return cli.Usagef("--every %s: use week or day", f.Every)
	}
	switch f.Unit {
	case "week":
		f.unitDays = 7
	case "day":
		f.unitDays = 1
	default:
		return cli.Usagef("--unit %s: use week or day", f.Unit)
	}
	if c := f.Settings.Cycle; c < 0 || c > cycle.MaxCycle {
		return cli.Usagef("--cycle-days %d: use 1 to %d", c, cycle.MaxCycle)
	}
	if h, shortest := f.Settings.Horizon, max(cycle.MinHorizon, f.Settings.Cycle+1); h != 0 && (h < shortest || h > cycle.MaxHorizon) {
		return cli.Usagef("--horizon-days %d: use %d to %d", h, shortest, cycle.MaxHorizon)
	}
	this, parts, _ := strings.Cut(f.Part, "/")
	var errs [2]error
	f.partIndex, errs[0] = strconv.Atoi(this)
	f.partCount, errs[1] = strconv.Atoi(parts)
	if errors.Join(errs[:]...) != nil || f.partIndex < 0 || f.partIndex >= f.partCount {
		return cli.Usagef("--part %s: write 0/64 to 63/64 for each of 64 parts", f.Part)
	}
	for _, d := range []struct {
		flag, value string
		into        *int32
	}{{"from", f.from, &f.days.From}, {"to", f.To, &f.days.To}} {
		if d.value == "" {
			continue
		}
		day, err := behavior.ParseDate(d.value)
		if err != nil {
			return cli.Usagef("--%s %s: write a date such as 2017-12-31", d.flag, d.value)
		}
		*d.into = day
	}
	if f.days.From != 0 && f.days.To != 0 && f.days.From > f.days.To {
		return cli.Usagef("--from %s is after --to %s", f.from, f.To)
	}
	return nil
}

// exportResult describes the written file.
type exportResult struct {
	File   string `json:"file"`
	Source string `json:"source"`
	Digest string `json:"digest"`
	Rows   int    `json:"rows"`
}

// ExportSource exports the features of a data set, an event file or a warehouse.
func ExportSource(ctx context.Context, app *cli.App, name string, f *Options) error {
	if info, err := os.Stat(name); err == nil && info.IsDir() || strings.Contains(name, "://") {
		return exportWarehouse(ctx, app, name, f)
	}
	if f.partCount > 1 {
		return cli.Usagef("--part needs a warehouse as the source")
	}
	data, err := app.OpenDataset(ctx, name, f.Timezone, f.Currency, nil)
	if err != nil {
		return err
	}
	expressions, err := f.loadExpressions(ctx, name, func(ctx context.Context, features *expression.Features) (export.Expressions, error) {
		return export.ExpressionsOf(ctx, data, features)
	})
	if err != nil {
		return err
	}
	return exportDataset(ctx, app, data, export.History{Expressions: expressions}, f)
}

// ExportNode exports features from the warehouse of a running node.
func ExportNode(ctx context.Context, app *cli.App, c *client.Client, f *Options) error {
	list, err := c.ListWarehouseFiles(ctx, &footfallv1.ListWarehouseFilesRequest{})
	if err != nil {
		return err
	}
	// The node sends the options of an object store, but no credentials: this machine needs its
	// own.
	location := cmp.Or(list.GetUrl(), list.GetLocation())
	if info, err := os.Stat(location); list.GetUrl() == "" && (err != nil || !info.IsDir()) {
		return fmt.Errorf("the warehouse of the node at %s is its folder %s, which this machine does not have: run the command there, or name a copy as the source", app.Node, location)
	}
	shop, err := c.GetShop(ctx, &footfallv1.GetShopRequest{})
	if err != nil {
		return err
	}
	if shop.GetBasis() != string(cycle.NoOrders) {
		f.horizons = cycle.Horizons{Cycle: int(shop.GetCycleDays()), Long: int(shop.GetHorizonDays())}
	}
	// A user who adds a feature has often just sent its events. A token that may only read gets the
	// files as they are.
	if len(f.Expressions) > 0 {
		if _, err := c.FlushWarehouse(ctx, &footfallv1.FlushWarehouseRequest{Wait: true}); err != nil && status.Code(err) != codes.PermissionDenied {
			return err
		}
	}
	return exportWarehouse(ctx, app, location, f)
}

// exportWarehouse exports features from the files that nodes have written.
func exportWarehouse(ctx context.Context, app *cli.App, dir string, f *Options) error {
	files, err := warehouse.Open(ctx, dir)
	if err != nil {
		return err
	}
	defer func() { _ = files.Close() }() // only read
	past, err := export.OpenPast(ctx, files, f.partIndex, f.partCount)
	if err != nil {
		return err
	}
	if f.Timezone != defaultTimezone && f.Timezone != past.Location.String() || f.Currency != defaultCurrency && f.Currency != past.Currency {
		return cli.Usagef("the warehouse has the time zone %s and the currency %s: omit --timezone and --currency", past.Location, past.Currency)
	}
	if f.partCount > 1 && f.derivesHorizons() {
		if f.horizons, err = past.Horizons(ctx); err != nil {
			return err
		}
	}
	if f.Candidates != "" {
		if f.catalogue, err = past.Catalogue(ctx); err != nil {
			return err
		}
	}
	if f.days.To == 0 || f.days.To > past.LastDay {
		f.days.To = past.LastDay
	}
	expressions, err := f.loadExpressions(ctx, "the warehouse", past.Expressions)
	if err != nil {
		return err
	}
	if past.Incomplete && expressions.Features != nil {
		fmt.Fprintln(app.Err, "footfall: warning: the warehouse lacks the oldest events, so your features lack the attributes and orders from that time, which nodes still have")
	}
	return exportDataset(ctx, app, datasets.Of(datasets.Dataset{
		Name: "warehouse", Producer: "warehouse", Digest: past.Digest, Location: past.Location, Currency: past.Currency, FirstDay: past.FirstDay, LastDay: past.LastDay,
	}, past.Events), export.History{FirstDay: past.FirstDay, LastDay: past.LastDay, Expressions: expressions}, f)
}

// exportDataset exports the features of a data set. src may set the first and last day.
func exportDataset(ctx context.Context, app *cli.App, data *datasets.Dataset, src export.History, f *Options) error {
	src.Name, src.Location, src.Currency, src.Events = data.Name, data.Location, data.Currency, data.Events(ctx)
	result := exportResult{File: f.Out, Source: data.Name, Digest: data.Digest}
	err := writeOutput(app, f, &result, func(w io.Writer) (int, error) {
		if f.format == "lifetimes" {
			return writeLifetimes(ctx, src, data, f, w)
		}
		return writeRows(ctx, app, src, data, f, w)
	})
	if invalid := (*messages.FieldError)(nil); errors.As(err, &invalid) && strings.HasSuffix(invalid.Field, "currency") {
		return fmt.Errorf("%w; set --currency to the currency of all events", err)
	}
	return err
}

// writeOutput writes the output file and prints a summary.
func writeOutput(app *cli.App, f *Options, result *exportResult, write func(io.Writer) (rows int, err error)) error {
	to := func(w io.Writer) (err error) {
		result.Rows, err = write(w)
		return err
	}
	if f.Out == "-" {
		return to(app.Out)
	}
	if err := export.WriteFile(f.Out, to); err != nil {
		return err
	}
	if result.Rows == 0 && f.format != "lifetimes" {
		fmt.Fprintln(app.Err, "footfall: there are no rows: a customer has one for each Sunday that ended after the first purchase (--every day: for each day)")
	}
	if app.Output == "json" {
		return app.PrintJSON(result)
	}
	info, err := os.Stat(f.Out)
	if err != nil {
		return err
	}
	_, err = fmt.Fprintf(app.Out, "%s: %s of %s, %s\n", f.Out, format.Plural(result.Rows, "row"), result.Source, format.Bytes(uint64(info.Size())))
	return err
}

// newWriter returns a writer for the format.
func (f *Options) newWriter(w io.Writer, data *datasets.Dataset) export.Writer {
	if f.format == "csv" {
		return export.NewCSV(w, f.columns)
	}
	return export.NewParquet(w, f.columns, metadataOf(data)...)
}

// metadataOf returns the metadata of a Parquet file, which name the source of its rows.
func metadataOf(data *datasets.Dataset) []export.Metadata {
	return []export.Metadata{
		{Key: "footfall.source", Value: data.Name},
		{Key: "footfall.digest", Value: data.Digest},
		{Key: "footfall.timezone", Value: data.Location.String()},
		{Key: "footfall.fold_version", Value: strconv.Itoa(behavior.FoldVersion)},
		{Key: "footfall.day_1", Value: behavior.FormatDate(data.FirstDay)},
		{Key: "footfall.days", Value: strconv.Itoa(int(data.LastDay-data.FirstDay) + 1)},
	}
}

// writeCandidates writes the file of --candidates. horizon is the shop's long one, in days.
func writeCandidates(ctx context.Context, app *cli.App, src *export.History, data *datasets.Dataset, f *Options, horizon int) error {
	c := export.Candidates{
		FirstDay: data.FirstDay, LastDay: min(data.LastDay, cmp.Or(f.days.To, data.LastDay)),
		Horizon: int32(horizon), Share: 1 / float64(f.partCount), Catalogue: f.catalogue,
	}
	p := app.NewProgress("candidates", int64(c.LastDay-c.FirstDay)+1)
	defer p.End()
	c.Progress = func(day int32, _ int) { p.Update(int64(day-c.FirstDay)+1, behavior.FormatDate(day)) }
	return export.WriteFile(f.Candidates, func(w io.Writer) error { return c.Write(ctx, w, src, metadataOf(data)...) })
}

// derivesHorizons reports whether the export still needs the horizons of its source.
func (f *Options) derivesHorizons() bool {
	return f.horizons == cycle.Horizons{} && f.Settings.Cycle == 0 && f.format != "lifetimes"
}

func writeRows(ctx context.Context, app *cli.App, src export.History, data *datasets.Dataset, f *Options, w io.Writer) (int, error) {
	if f.derivesHorizons() {
		var err error
		if f.horizons, err = src.Horizons(ctx); err != nil {
			return 0, err
		}
	}
	horizons := f.Settings.Apply(f.horizons)
	f.columns.Labels = label.ForHorizons(int32(horizons.Short()), int32(horizons.Long))
	f.columns.Expressions = f.Expressions
	if err := f.columns.Check(); err != nil {
		return 0, err
	}
	if f.Candidates != "" {
		if err := writeCandidates(ctx, app, &src, data, f, horizons.Long); err != nil {
			return 0, err
		}
	}
	out := &constantFinder{Writer: f.newWriter(w, data)}
	defer out.warn(app, f.Expressions)
	p := app.NewProgress("export", int64(data.LastDay-data.FirstDay)+1)
	defer p.End()
	n, err := export.Features(ctx, src, f.days, export.LabelsOf(data, f.columns.Labels), out, func(day int32, _ int) {
		p.Update(int64(day-data.FirstDay)+1, behavior.FormatDate(day))
	})
	if err != nil {
		return n, err
	}
	return n, out.Close()
}

func writeLifetimes(ctx context.Context, src export.History, data *datasets.Dataset, f *Options, w io.Writer) (int, error) {
	day := data.LastDay
	if f.days.To != 0 {
		day = f.days.To
	}
	fold, err := export.FoldHistory(ctx, src, export.Days{To: day, Every: export.Daily}, nil)
	if err != nil {
		return 0, err
	}
	all := export.Summaries(fold, day, f.unitDays)
	return len(all), export.WriteSummaries(w, all)
}
