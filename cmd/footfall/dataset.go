package main

import (
	"context"
	"fmt"
	"time"

	"footfall/internal/datasets"
)

// openDataset opens a data set by name and reports downloads and invalid rows on standard error. change
// may set more options; it may be nil.
func (a *app) openDataset(ctx context.Context, name, timezone, currency string, change func(*datasets.Options)) (*datasets.Dataset, error) {
	loc, err := time.LoadLocation(timezone)
	if err != nil {
		return nil, usagef("--timezone %s is unknown; use a name such as Europe/Berlin", timezone)
	}
	o := datasets.Options{Progress: a.err, Location: loc, Currency: currency}
	if change != nil {
		change(&o)
	}
	data, err := datasets.Open(ctx, name, o)
	if err != nil {
		return nil, err
	}
	if n := data.RejectedTotal; n > 0 {
		fmt.Fprintf(a.err, "footfall: skipped %s of %s; the first: %v\n", plural(int(n), "invalid row"), name, data.Rejected[0])
	}
	return data, nil
}
