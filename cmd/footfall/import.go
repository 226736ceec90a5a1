package main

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
	"footfall/internal/datasets/orders"
	"footfall/internal/datasets/tables"
	"footfall/internal/warehouse/export"
	"footfall/messages/footfallv1"
)

func (a *app) importCommand() *cobra.Command {
	var o importOptions
	cmd := &cobra.Command{
		Use:   "import FILE…",
		Short: "Load the orders of a shop from its export",
		Long: `Load the orders of a shop from tables of orders or order lines: CSV, XLSX, Parquet or NDJSON files, also
compressed with gzip or zstd. The lines of an order may stand anywhere in the files.

The command finds out what the columns mean, shows how it reads them, ten converted orders and the rows that it
would skip, and asks before it imports anything. --save writes what it found out into a file. Correct that file
where it is wrong, and use it with --map.

You can import again at any time: an order that is known changes nothing, and one that has changed since then
is corrected. So an interrupted import is simply run again, and next month's export may contain the old orders.`,
		Example: `  footfall import orders.csv
  footfall import orders.csv --save mapping.yaml
  footfall import 2025.csv 2026.csv --map mapping.yaml --yes
  footfall import orders_export_1.csv --map shopify`,
		Args: func(_ *cobra.Command, args []string) error {
			if len(args) == 0 {
				return usagef("the file is missing")
			}
			return nil
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			o.files = args
			return a.importOrders(cmd.Context(), &o)
		},
	}
	o.add(cmd)
	cmd.Flags().BoolVarP(&o.yes, "yes", "y", false, "import without asking")
	cmd.Flags().StringVar(&o.save, "save", "", "write the mapping into this file")
	cmd.Flags().StringVar(&o.skipped, "skipped", "", "file for the rows that are not imported (default: FILE-skipped.csv in this folder)")
	return cmd
}

// importOptions say what to import and how.
type importOptions struct {
	files         []string
	mapping       string
	save, skipped string
	yes           bool
}

func (o *importOptions) add(cmd *cobra.Command) {
	cmd.Flags().StringVar(&o.mapping, "map", "", "what the columns mean: a file, or "+strings.Join(orders.Ready(), ", "))
}

// importer is one import.
type importer struct {
	*app
	*importOptions
	client   *client.Client
	cluster  *footfallv1.Cluster
	location *time.Location
	table    *tables.Table
	sample   []tables.Row
	mapping  *orders.Mapping
	history  *orders.History
	// shift is the number of days by which the orders are moved.
	shift int
}

func (a *app) importOrders(ctx context.Context, o *importOptions) (err error) {
	i := importer{app: a, importOptions: o}
	if err := i.open(ctx); err != nil {
		return err
	}
	if i.client, err = a.dial(); err != nil {
		return err
	}
	err = i.convert(ctx)
	if o.save != "" { // also if a column is missing, so that one can correct it
		err = errors.Join(err, os.WriteFile(o.save, i.mapping.YAML(), 0o644))
	}
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, i.history.Close()) }()
	if err := i.confirm(ctx); err != nil {
		return err
	}
	result, err := i.publish(ctx)
	if err != nil {
		return err
	}
	if result.Shop, err = a.shopSummary(ctx, i.client); err != nil {
		return err
	}
	if a.output == "json" {
		err = a.printJSON(result)
	} else {
		err = a.printImported(result)
	}
	if err == nil && result.Faults > 0 {
		return errReported
	}
	return err
}

// open opens the files and finds the mapping.
func (i *importer) open(ctx context.Context) (err error) {
	if i.importOptions.mapping != "" {
		if i.mapping, err = orders.Load(i.importOptions.mapping); err != nil {
			return usageError{err}
		}
	}
	if i.table, err = tables.Open(ctx, i.files, tables.Options{Layouts: orders.Layouts(i.mapping)}); err != nil {
		return err
	}
	if i.sample, err = i.table.Sample(ctx, orders.SampleRows); err != nil {
		return err
	}
	if i.mapping == nil {
		i.mapping = orders.Propose(i.table, i.sample)
	} else {
		i.mapping.Complete(i.table, i.sample)
	}
	return nil
}

// readCluster gets the time zone, the currency and the number of shards. A token for ingest alone may not read them.
func (i *importer) readCluster(ctx context.Context) error {
	err := client.Retry(ctx, client.DefaultRetryTimeout, func(ctx context.Context) (err error) {
		i.cluster, err = i.client.GetCluster(ctx, &footfallv1.GetClusterRequest{})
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

// convert reads all rows. Nothing is published before all are converted, so that the preview is complete.
func (i *importer) convert(ctx context.Context) (err error) {
	if err := i.readCluster(ctx); err != nil {
		return err
	}
	p := i.newProgress("read", -1)
	defer p.end()
	i.history, err = orders.Convert(ctx, i.table, i.mapping, orders.Options{
		Location: i.location, Currency: i.cluster.GetCurrency(), Now: i.now(), Progress: func(rows int64) {
			read, size := i.table.Progress()
			p.update(rows, fmt.Sprintf("rows, %d%%", 100*read/max(size, 1)))
		},
	})
	if err != nil && i.save == "" && ctx.Err() == nil {
		return fmt.Errorf("%w. To change how the columns are read, write the mapping into a file with --save FILE, and use it with --map FILE", err)
	}
	return err
}

// confirm shows what would be imported, and asks whether to do it.
func (i *importer) confirm(ctx context.Context) error {
	for _, s := range i.history.Skipped {
		if strings.HasSuffix(s.Reason, string(tables.FileDamaged)) {
			fmt.Fprintf(i.err, "footfall: %s is damaged at row %d: all rows after it are missing; export it again\n", s.File, s.Line)
		}
	}
	if i.history.Total() == 0 {
		if i.output != "json" {
			if err := i.printPreview(); err != nil {
				return err
			}
		}
		return errors.New("the files contain no orders that can be imported")
	}
	if i.yes {
		if i.output == "json" {
			return nil
		}
		return i.printPreview()
	}
	if i.output == "json" {
		if err := i.printJSON(i.preview()); err != nil {
			return err
		}
	} else if err := i.printPreview(); err != nil {
		return err
	}
	if i.output == "json" || !i.asks(i.out) {
		fmt.Fprintln(i.err, "footfall: nothing was imported yet; to import these orders, run the command again with --yes")
		return errReported
	}
	yes, err := i.ask(ctx, i.out, fmt.Sprintf("\nImport %s?", plural(int(i.history.Orders), "order")))
	if err == nil && !yes {
		fmt.Fprintln(i.err, "footfall: nothing was imported")
		err = errReported
	}
	return err
}

// publish sends the events and waits until they count.
func (i *importer) publish(ctx context.Context) (*imported, error) {
	// The producer tells the audiences that the events are from an import. It is another one each time: orders are known by their
	// numbers, and a shard would take a changed order for a repeat if it came with the sequence of an old one.
	producer := make([]byte, 6)
	_, _ = rand.Read(producer)
	name := "import-" + hex.EncodeToString(producer)

	result := &imported{preview: i.preview(), Outcomes: map[string]int64{}}
	began := i.now()
	bar := i.newProgress("import", i.history.Total())
	defer bar.end()
	refused := map[string]int64{}
	p, err := i.client.NewPublisher(ctx, client.PublisherOptions{
		Shards:     int(i.cluster.GetShards()),
		OnRejected: func(r client.Rejection) { refused[cmp.Or(r.Field, "event")+": "+r.Reason]++ },
		OnResult:   func(r client.Result) { result.Outcomes[r.GetOutcome()]++ },
	})
	if err != nil {
		return nil, err
	}
	err = func() error {
		sequence := uint64(0)
		for ev, err := range i.history.Events(ctx, i.shift) {
			if err != nil {
				return err
			}
			sequence++
			ev.Producer, ev.Sequence = name, sequence
			if err := p.Add(ev); err != nil {
				return err
			}
			if sequence%256 == 0 {
				bar.update(int64(sequence), ev.GetTime().AsTime().In(i.history.Location).Format(time.DateOnly))
			}
		}
		return p.Flush()
	}()
	p.Close()
	if err != nil {
		if sent := p.Counts().Accepted; sent > 0 {
			return nil, fmt.Errorf("%w (%s of %s sent; run the command again to continue)", err, count(sent), plural(int(i.history.Total()), "event"))
		}
		return nil, err
	}
	result.Seconds = i.now().Sub(began).Seconds()
	for reason, n := range refused {
		result.Refused = append(result.Refused, refusal{reason, n})
		result.Faults += n
	}
	for _, s := range i.history.Skipped {
		if s.Invalid {
			result.Faults += s.Rows
		}
	}
	return result, i.writeSkipped(ctx, result)
}

// writeSkipped writes the rows that were left out into a file, so that somebody can correct them and import only those.
func (i *importer) writeSkipped(ctx context.Context, result *imported) error {
	if len(i.history.Skipped) == 0 {
		return nil
	}
	path := i.skipped
	if path == "" {
		base := filepath.Base(i.files[0])
		name, _, _ := strings.Cut(base, ".")
		path = cmp.Or(name, base) + "-skipped.csv"
	}
	if err := export.WriteFile(path, func(w io.Writer) error { return i.history.WriteSkipped(ctx, w) }); err != nil {
		return fmt.Errorf("the orders were imported, but not the list of skipped rows written: %w", err)
	}
	result.SkippedFile = path
	return nil
}
