package demo

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"path/filepath"
	"time"

	"footfall/behavior"
	"footfall/cmd/footfall/internal/cli"
	"footfall/cmd/footfall/internal/ingest"
	"footfall/internal/datasets"
	"footfall/internal/imports"
)

// openOrders identifies the user's files. Unless --data is set, it derives the data directory from
// their content, the mapping, the time zone and the currency, so that a new export or a corrected
// setting starts with an empty node.
func (d *demo) openOrders(chosen bool) error {
	i := d.orders
	o, err := i.Options()
	if err != nil {
		return err
	}
	h := sha256.New()
	for _, path := range i.Files {
		digest, err := imports.DigestFile(path)
		if err != nil {
			return err
		}
		fmt.Fprintln(h, digest)
	}
	if o.Mapping != nil {
		_, _ = h.Write(o.Mapping.YAML())
	}
	for _, name := range []string{"FOOTFALL_TIMEZONE", "FOOTFALL_CURRENCY"} { // a node keeps the values of its first start
		if v := d.Getenv(name); v != "" {
			fmt.Fprintf(h, "%s=%s\n", name, v)
		}
	}
	d.digest = hex.EncodeToString(h.Sum(nil))
	if !chosen {
		d.dir = filepath.Join("data", i.Stem()+"-"+d.digest[:8])
	}
	i.SkippedFile, i.DifferencesFile = filepath.Join(d.dir, "skipped.csv"), filepath.Join(d.dir, "differences.csv")
	return nil
}

// ordersArgs returns the settings of a node for the user's own orders. The node looks for models in
// its own directory, regardless of the environment: the demo's models must not score customers of
// another shop.
func (d *demo) ordersArgs(ctx context.Context) ([]string, error) {
	if d.state.Currency == "" {
		if err := d.detectSettings(ctx); err != nil {
			return nil, err
		}
	}
	args := []string{"--clock", "wall", "--models-url", "file:" + filepath.Join(d.dir, "models")}
	for _, setting := range [][3]string{{"--timezone", "FOOTFALL_TIMEZONE", d.state.Timezone}, {"--currency", "FOOTFALL_CURRENCY", d.state.Currency}} {
		if d.Getenv(setting[1]) == "" {
			args = append(args, setting[0], setting[2])
		}
	}
	return args, nil
}

// detectSettings takes the time zone and the currency from the user's files.
func (d *demo) detectSettings(ctx context.Context) error {
	o, err := d.orders.Options()
	if err != nil {
		return err
	}
	timezone, currency, err := imports.Detect(ctx, o)
	if d.orders.End(); err != nil {
		return err
	}
	switch {
	case d.Getenv("FOOTFALL_CURRENCY") != "":
	case currency == "":
		d.step("the files name no currency: taking USD; for another one, start again with FOOTFALL_CURRENCY=EUR")
	default:
		d.step("the files are in %s", currency)
	}
	switch {
	case d.Getenv("FOOTFALL_TIMEZONE") != "":
	case timezone == "":
		d.step("days and months are in UTC; for another time zone, start again with FOOTFALL_TIMEZONE=Europe/Berlin")
	default:
		d.step("days and months are in %s, as the files show; for another time zone, start again with FOOTFALL_TIMEZONE", timezone)
	}
	d.state.Timezone, d.state.Currency = cmp.Or(timezone, "UTC"), cmp.Or(currency, "USD")
	return nil
}

// presentOrders imports the user's own orders, unless the node has them, and prints a summary.
func (d *demo) presentOrders(ctx context.Context) error {
	if d.state.Digest != "" && d.state.Digest != d.digest {
		return fmt.Errorf("%s contains other orders, or has another time zone or currency; delete the folder or choose another one with --data", d.dir)
	}
	if err := d.awaitActive(ctx); err != nil {
		return err
	}
	if d.state.Imported == nil {
		if err := d.importOrders(ctx); err != nil {
			return err
		}
	}
	r := d.state.Imported
	err := r.Err()
	if err != nil { // the other orders are worth a look
		fmt.Fprintf(d.Err, "footfall: %v\n", err)
	}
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
	if id != "ID" {
		recommended, err := d.recommend(ctx, id)
		if err != nil {
			return err
		}
		if err := d.printRecommendations(recommended); err != nil {
			return err
		}
	}
	return d.printNextSteps(id)
}

func (d *demo) importOrders(ctx context.Context) (err error) {
	i := d.orders
	i.Demo = true
	i.Shift = func(newest time.Time, loc *time.Location) (int, error) {
		if cal := behavior.NewCalendar(loc); d.state.Digest == "" {
			return max(0, datasets.ShiftTo(cal.DayOf(newest), cal.DayOf(d.Now()))), nil
		}
		return d.state.Shift, nil // an interrupted import continues with the same dates, also in another week
	}
	if err := i.Open(ctx, d.client); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, i.Import.Close()) }()
	if kind := i.Import.Preview().Kind; kind != imports.Orders {
		return cli.Usagef("%s has %s; add a file with orders", i.Files[0], kind)
	}
	if err := i.Confirm(ctx); err != nil {
		return err
	}
	d.state.Digest, d.state.Shift = d.digest, i.Import.Preview().ShiftDays
	if err := d.saveState(); err != nil {
		return err
	}
	if d.state.Imported, err = i.Run(ctx); err != nil {
		return err
	}
	return d.saveState()
}
