package main

import (
	"context"
	"fmt"
	"io"
	"net/http"
)

// measureDownloads downloads all customers as CSV, with the default columns and sorted by a column
// that reads their orders. The targets are for a million customers.
func measureDownloads(ctx context.Context, r *shopRun) error {
	if _, err := r.callWithRetry(ctx, http.MethodGet, "/v1/customers:export?limit=1", ""); hasStatus(err, http.StatusNotFound) {
		return nil // a baseline without downloads
	}
	r.beginGroup("a download of all customers")
	const yearSpend = "orders.within(days(365)).spend()"
	for _, c := range []struct{ name, query string }{
		{"default columns", ""},
		{"sorted by the spend of a year", "order=" + yearSpend + "&columns=customer_id,email,last_purchase,return_probability," + yearSpend},
	} {
		before, err := r.beginWork(ctx)
		if err != nil {
			return err
		}
		if err := r.download(ctx, "/v1/customers:export?"+c.query); err != nil {
			return err
		}
		after, err := r.sample(ctx)
		if err != nil {
			return err
		}
		r.add(c.name, after.at.Sub(before.at).Seconds(), "s", goal{max: 15 * max(1, float64(r.customers)/1e6)})
		r.add(c.name+": added memory of a node", (after.peakMemory-before.peakMemory)/(1<<20), "MiB", goal{max: 256})
	}
	return nil
}

// download reads a file from the first node, and discards it. The HTTP client checks its length.
func (r *shopRun) download(ctx context.Context, path string) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+r.nodes[0].HTTP+path, http.NoBody)
	if err != nil {
		return err
	}
	resp, err := r.http.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return fmt.Errorf("GET %s: %s", path, resp.Status)
	}
	_, err = io.Copy(io.Discard, resp.Body)
	return err
}
