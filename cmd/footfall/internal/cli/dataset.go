package cli

import (
	"context"
	"fmt"
	"time"

	"footfall/cmd/footfall/internal/format"
	"footfall/internal/datasets"
)

// OpenDataset opens a data set by name, and reports downloads and invalid rows on standard error.
// configure may set more options, or be nil.
func (a *App) OpenDataset(ctx context.Context, name, timezone, currency string, configure func(*datasets.Options)) (*datasets.Dataset, error) {
	loc, err := time.LoadLocation(timezone)
	if err != nil {
		return nil, Usagef("--timezone %s is unknown; use a name such as Europe/Berlin", timezone)
	}
	o := datasets.Options{Progress: a.Err, Location: loc, Currency: currency}
	if configure != nil {
		configure(&o)
	}
	data, err := datasets.Open(ctx, name, o)
	if err != nil {
		return nil, err
	}
	if n := data.RejectedTotal; n > 0 {
		fmt.Fprintf(a.Err, "footfall: skipped %s of %s; the first: %v\n", format.Plural(int(n), "invalid row"), name, data.Rejected[0])
	}
	return data, nil
}
