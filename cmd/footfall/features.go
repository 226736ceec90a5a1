package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"footfall/behavior"
	"footfall/client"
	"footfall/internal/datasets"
	"footfall/internal/warehouse"
	"footfall/internal/warehouse/export"
	"footfall/messages"
	"footfall/messages/footfallv1"
)

func (a *app) featuresCommand() *cobra.Command {
	var f featuresFlags
	cmd := &cobra.Command{
		Use:   "features SOURCE",
		Short: "Export customer features for model training",
		Long: `Export one row per customer and week: the features at the end of each Sunday, and what the customer did next
(bought within 7 days, stayed away for 28 days, redeemed a coupon, paid for the next order). Models are trained on these rows. The code
that computes the features is the same as in a running node.

SOURCE is one of:
  completejourney, cdnow, cdnow-sample, synthetic  see 'footfall replay --help'
  FILE                                             events as JSON: one per line (NDJSON) or an array
  FOLDER or URL                                    a warehouse, or one part of it: --part 3/64 exports the fourth
                                                   of 64 parts, which together have all customers
  node                                             the warehouse of the running node that --node names, with its
                                                   time zone and currency

--format lifetimes exports one row per customer with frequency, recency, T and monetary_value, as the Python
package lifetimes needs them.`,
		Example: `  footfall features completejourney --out build/features.parquet
  footfall features completejourney --out build/daily.parquet --every day --from 2017-06-01 --to 2017-06-30
  footfall features data/warehouse --timezone Europe/Berlin --currency EUR --out build/own.parquet
  footfall features cdnow-sample --format lifetimes --to 1997-09-30 --out build/cdnow.csv`,
		Args: exactArgs("SOURCE"),
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := f.check(); err != nil {
				return err
			}
			if args[0] != "node" {
				return a.features(cmd.Context(), args[0], &f)
			}
			for _, name := range []string{"timezone", "currency"} {
				if cmd.Flags().Changed(name) {
					return usagef("--%s cannot be set for the source node, which has its own", name)
				}
			}
			c, err := a.dial()
			if err != nil {
				return err
			}
			return a.featuresOfNode(cmd.Context(), c, &f)
		},
	}
	flags := cmd.Flags()
	flags.StringVar(&f.out, "out", "", "output file, or - for standard output")
	flags.StringVar(&f.format, "format", "", "parquet, csv or lifetimes (default: csv if --out ends in .csv, otherwise parquet)")
	flags.StringVar(&f.every, "every", "week", "one row per customer for each week (at the end of Sunday) or day")
	flags.StringVar(&f.from, "from", "", "first day, such as 2017-01-01")
	flags.StringVar(&f.to, "to", "", "last day, such as 2017-12-31; with --format lifetimes the end of the observation")
	flags.StringVar(&f.unit, "unit", "week", "with --format lifetimes: unit of recency and T, week or day")
	flags.StringVar(&f.part, "part", "0/1", "with a warehouse: the part to export, counted from 0, and the number of parts")
	flags.StringVar(&f.timezone, "timezone", "UTC", "time zone of a file or a warehouse")
	flags.StringVar(&f.currency, "currency", "USD", "currency of a file or a warehouse")
	return cmd
}

type featuresFlags struct {
	out, format, every, from, to, unit, part, timezone, currency string

	days        export.Days
	unitDays    float64
	this, parts int
}

// check validates the flags and parses days and units.
func (f *featuresFlags) check() error {
	if f.out == "" {
		return usagef("--out FILE is missing")
	}
	if f.format == "" {
		if f.format = "parquet"; strings.HasSuffix(f.out, ".csv") {
			f.format = "csv"
		}
	}
	if f.format != "parquet" && f.format != "csv" && f.format != "lifetimes" {
		return usagef("--format %s: use parquet, csv or lifetimes", f.format)
	}
	switch f.every {
	case "week":
		f.days.Every = export.Weekly
	case "day":
		f.days.Every = export.Daily
	default:
		return usagef("--every %s: use week or day", f.every)
	}
	switch f.unit {
	case "week":
		f.unitDays = 7
	case "day":
		f.unitDays = 1
	default:
		return usagef("--unit %s: use week or day", f.unit)
	}
	this, parts, _ := strings.Cut(f.part, "/")
	var errs [2]error
	f.this, errs[0] = strconv.Atoi(this)
	f.parts, errs[1] = strconv.Atoi(parts)
	if errors.Join(errs[:]...) != nil || f.this < 0 || f.this >= f.parts {
		return usagef("--part %s: write 0/64 to 63/64 for each of 64 parts", f.part)
	}
	for _, d := range []struct {
		flag, value string
		into        *int32
	}{{"from", f.from, &f.days.From}, {"to", f.to, &f.days.To}} {
		if d.value == "" {
			continue
		}
		day, err := behavior.ParseDate(d.value)
		if err != nil {
			return usagef("--%s %s: write a date such as 2017-12-31", d.flag, d.value)
		}
		*d.into = day
	}
	if f.days.From != 0 && f.days.To != 0 && f.days.From > f.days.To {
		return usagef("--from %s is after --to %s", f.from, f.to)
	}
	return nil
}

// exported describes the written file.
type exported struct {
	File   string `json:"file"`
	Source string `json:"source"`
	Digest string `json:"digest"`
	Rows   int    `json:"rows"`
}

// features exports the features of a source other than a log.
func (a *app) features(ctx context.Context, name string, f *featuresFlags) error {
	if info, err := os.Stat(name); err == nil && info.IsDir() || strings.Contains(name, "://") {
		return a.featuresOfWarehouse(ctx, name, f)
	}
	if f.parts > 1 {
		return usagef("--part needs a warehouse as the source")
	}
	data, err := a.openDataset(ctx, name, f.timezone, f.currency, nil)
	if err != nil {
		return err
	}
	return a.featuresOf(ctx, data, export.History{}, f)
}

// featuresOfNode exports features from the warehouse of a running node.
func (a *app) featuresOfNode(ctx context.Context, c *client.Client, f *featuresFlags) error {
	cluster, err := c.GetCluster(ctx, &footfallv1.GetClusterRequest{})
	if err != nil {
		return err
	}
	list, err := c.ListWarehouseFiles(ctx, &footfallv1.ListWarehouseFilesRequest{})
	if err == nil {
		err = complete(list)
	}
	if err != nil {
		return err
	}
	// The node sends the options of an object store, but no credentials: this machine needs its own.
	location := cmp.Or(list.GetUrl(), list.GetLocation())
	if info, err := os.Stat(location); list.GetUrl() == "" && (err != nil || !info.IsDir()) {
		return fmt.Errorf("the warehouse of the node at %s is its folder %s, which this machine does not have: run the command there, or name a copy as the source", a.node, location)
	}
	f.timezone, f.currency = cluster.GetTimezone(), cluster.GetCurrency()
	return a.featuresOfWarehouse(ctx, location, f)
}

// featuresOfWarehouse exports features from the files that nodes have written.
func (a *app) featuresOfWarehouse(ctx context.Context, dir string, f *featuresFlags) error {
	loc, err := time.LoadLocation(f.timezone)
	if err != nil {
		return usagef("--timezone %s is unknown; use a name such as Europe/Berlin", f.timezone)
	}
	files, err := warehouse.Open(ctx, dir)
	if err != nil {
		return err
	}
	defer func() { _ = files.Close() }() // only read
	past, err := export.OpenPast(ctx, files, loc, f.this, f.parts)
	if err != nil {
		return err
	}
	if f.days.To == 0 || f.days.To > past.LastDay {
		f.days.To = past.LastDay
	}
	return a.featuresOf(ctx, datasets.Of(datasets.Dataset{
		Name: "warehouse", Producer: "warehouse", Digest: past.Digest, Location: loc, Currency: f.currency, FirstDay: past.FirstDay, LastDay: past.LastDay,
	}, past.Events), export.History{FirstDay: past.FirstDay, LastDay: past.LastDay}, f)
}

// featuresOf exports the features of a data set. src may have its days.
func (a *app) featuresOf(ctx context.Context, data *datasets.Dataset, src export.History, f *featuresFlags) error {
	src.Name, src.Location, src.Currency, src.Events = data.Name, data.Location, data.Currency, data.Events(ctx)
	result := exported{File: f.out, Source: data.Name, Digest: data.Digest}
	err := a.export(f, &result, func(w io.Writer) (int, error) {
		if f.format == "lifetimes" {
			return a.lifetimes(ctx, src, data, f, w)
		}
		return a.rows(ctx, src, data, f, w)
	})
	if fault := (*messages.FieldError)(nil); errors.As(err, &fault) && strings.HasSuffix(fault.Field, "currency") {
		return fmt.Errorf("%w; set --currency to the currency of all events", err)
	}
	return err
}

// export writes the output file and describes it.
func (a *app) export(f *featuresFlags, result *exported, write func(io.Writer) (rows int, err error)) error {
	to := func(w io.Writer) (err error) {
		result.Rows, err = write(w)
		return err
	}
	if f.out == "-" {
		return to(a.out)
	}
	if err := export.WriteFile(f.out, to); err != nil {
		return err
	}
	if result.Rows == 0 && f.format != "lifetimes" {
		fmt.Fprintln(a.err, "footfall: there are no rows: a customer has one for each Sunday that ended after the first purchase (--every day: for each day)")
	}
	if a.output == "json" {
		return a.printJSON(result)
	}
	info, err := os.Stat(f.out)
	if err != nil {
		return err
	}
	_, err = fmt.Fprintf(a.out, "%s: %s of %s, %s\n", f.out, plural(result.Rows, "row"), result.Source, size(uint64(info.Size())))
	return err
}

// writer returns a writer for the format. Parquet files also get the source of the rows as metadata.
func (f *featuresFlags) writer(w io.Writer, source, digest string, loc *time.Location, more ...export.Metadata) export.Writer {
	if f.format == "csv" {
		return export.NewCSV(w)
	}
	return export.NewParquet(w, append([]export.Metadata{
		{Key: "footfall.source", Value: source},
		{Key: "footfall.digest", Value: digest},
		{Key: "footfall.timezone", Value: loc.String()},
		{Key: "footfall.fold_version", Value: strconv.Itoa(behavior.FoldVersion)},
	}, more...)...)
}

func (a *app) rows(ctx context.Context, src export.History, data *datasets.Dataset, f *featuresFlags, w io.Writer) (int, error) {
	out := f.writer(w, data.Name, data.Digest, data.Location,
		export.Metadata{Key: "footfall.day_1", Value: behavior.FormatDate(data.FirstDay)},
		export.Metadata{Key: "footfall.days", Value: strconv.Itoa(int(data.LastDay-data.FirstDay) + 1)})
	p := a.newProgress("export", int64(data.LastDay-data.FirstDay)+1)
	defer p.end()
	labels, err := export.LabelsOf(ctx, data)
	if err != nil {
		return 0, err
	}
	n, err := export.Features(ctx, src, f.days, labels, out, func(day int32, _ int) {
		p.update(int64(day-data.FirstDay)+1, behavior.FormatDate(day))
	})
	if err != nil {
		return n, err
	}
	return n, out.Close()
}

func (a *app) lifetimes(ctx context.Context, src export.History, data *datasets.Dataset, f *featuresFlags, w io.Writer) (int, error) {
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
