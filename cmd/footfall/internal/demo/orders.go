package demo

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"

	"footfall/behavior"
	"footfall/cmd/footfall/internal/ingest"
	"footfall/internal/datasets"
)

// openOrders opens the user's files. Unless --data is set, it derives the data directory from their
// content, the mapping, the time zone and the currency, so that a new export or a corrected setting
// starts with an empty node.
func (d *demo) openOrders(ctx context.Context, chosen bool) error {
	i := d.orders
	if err := i.Open(ctx); err != nil {
		return err
	}
	h := sha256.New()
	for _, path := range i.Files {
		if err := copyFile(h, path); err != nil {
			return err
		}
	}
	_, _ = h.Write(i.Mapping.YAML())
	for _, name := range []string{"FOOTFALL_TIMEZONE", "FOOTFALL_CURRENCY"} { // a node keeps the values of its first start
		if v := d.Getenv(name); v != "" {
			fmt.Fprintf(h, "%s=%s\n", name, v)
		}
	}
	d.digest = hex.EncodeToString(h.Sum(nil))
	if !chosen {
		name, _, _ := strings.Cut(filepath.Base(i.Files[0]), ".")
		d.dir = filepath.Join("data", cmp.Or(name, "orders")+"-"+d.digest[:8])
	}
	i.SkippedFile = filepath.Join(d.dir, "skipped.csv")
	return nil
}

func copyFile(to io.Writer, path string) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	_, err = io.Copy(to, f)
	return errors.Join(err, f.Close())
}

// ordersArgs returns the settings of a node for the user's own orders. The node looks for models in
// its own directory, regardless of the environment: the demo's models must not score customers of
// another shop.
func (d *demo) ordersArgs() []string {
	args := []string{"--clock", "wall", "--models-url", "file:" + filepath.Join(d.dir, "models")}
	currency := d.orders.Mapping.CurrencyOf(d.orders.Table, d.orders.Sample)
	if currency == "" && d.Getenv("FOOTFALL_CURRENCY") == "" {
		d.step("the files name no currency: taking USD; for another one, start again with FOOTFALL_CURRENCY=EUR")
	}
	if d.orders.Mapping.Timezone == "" && d.Getenv("FOOTFALL_TIMEZONE") == "" {
		d.step("days and months are in UTC; for another time zone, start again with FOOTFALL_TIMEZONE=Europe/Berlin")
	}
	for _, setting := range [][3]string{
		{"--timezone", "FOOTFALL_TIMEZONE", cmp.Or(d.orders.Mapping.Timezone, "UTC")}, {"--currency", "FOOTFALL_CURRENCY", cmp.Or(currency, "USD")},
	} {
		if d.Getenv(setting[1]) == "" {
			args = append(args, setting[0], setting[2])
		}
	}
	return args
}

// presentOrders imports the user's own orders, unless the node has them, and prints a summary.
func (d *demo) presentOrders(ctx context.Context) error {
	if d.state.Digest != "" && d.state.Digest != d.digest {
		return fmt.Errorf("%s contains other orders, or has another time zone or currency; delete the folder or choose another one with --data", d.dir)
	}
	if err := d.awaitActive(ctx); err != nil {
		return err
	}
	if err := d.importProducts(ctx); err != nil {
		return err
	}
	i := d.orders
	i.Client = d.client
	if d.state.Imported == nil {
		if err := d.importOrders(ctx); err != nil {
			return err
		}
	}
	r := d.state.Imported
	var err error
	if r.Shop, err = ingest.SummarizeShop(ctx, d.App, d.client); err != nil {
		return err
	}
	if d.Output == "json" {
		return d.PrintJSON(r)
	}
	if err := ingest.PrintImportResult(d.App, r); err != nil {
		return err
	}
	id := "ID"
	if r.Shop != nil && len(r.Shop.AboutToLeave) > 0 {
		id = r.Shop.AboutToLeave[0].CustomerID
	} else if len(r.Examples) > 0 {
		id = r.Examples[len(r.Examples)-1].Customer
	}
	return d.printNextSteps(id)
}

func (d *demo) importOrders(ctx context.Context) (err error) {
	i := d.orders
	if err := i.Convert(ctx); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, i.History.Close()) }()
	if d.state.Digest == "" && i.History.Total() > 0 {
		// An interrupted import continues with the same dates, also in another week.
		cal := behavior.NewCalendar(i.History.Location)
		d.state.Digest, d.state.Shift = d.digest, max(0, datasets.ShiftTo(cal.DayOf(i.History.Last), cal.DayOf(d.Now())))
		if err := d.saveState(); err != nil {
			return err
		}
	}
	i.Shift = d.state.Shift
	i.Yes = true
	if err := i.Confirm(ctx); err != nil {
		return err
	}
	if d.state.Imported, err = i.Publish(ctx); err != nil {
		return err
	}
	return d.saveState()
}
