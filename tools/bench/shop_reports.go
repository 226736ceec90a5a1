package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"path/filepath"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"
)

// duckDBSalesSQL is the baseline for the report sales: its measures by month and department, from the
// plain tables of duckDBLoadSQL.
const duckDBSalesSQL = `
WITH firsts AS (SELECT customer_id, date_trunc('month', min(order_date)) AS first_month FROM 'orders.parquet' GROUP BY ALL)
SELECT count(net_sales + units + orders + customers + new_customers) FROM (
  SELECT date_trunc('month', order_date) AS month, department, sum(quantity * price) AS net_sales, sum(quantity) AS units,
    count(DISTINCT order_id) AS orders, count(DISTINCT customer_id) AS customers,
    count(DISTINCT customer_id) FILTER (first_month = date_trunc('month', order_date)) AS new_customers
  FROM 'lines.parquet' JOIN firsts USING (customer_id) GROUP BY ALL)`

// restartQuiet is how long a restarted node must be idle. It is short, because the node computes
// reports for its dashboards after a minute.
const restartQuiet = 6 * time.Second

// latencyRounds is how often queries are timed without reports, and then with them.
const latencyRounds = 3

// reports loads the large shop, then measures its reports.
func (s *Suite) reports(ctx context.Context) error {
	return s.onShop(ctx, []shopPhase{{"reports", measureReports}})
}

// measureReports measures each report on a restarted node, so that no cache helps. A build without
// the report sales gets only the rows before it.
func measureReports(ctx context.Context, r *shopRun) (err error) {
	r.beginGroup("reports")
	add := func(name string, value float64, unit string) { r.add(name, value, unit, goal{}) }
	sales := func(daysBack int) string {
		return "sales?by=month,department&from=" + time.Now().AddDate(0, 0, -daysBack).Format(time.DateOnly)
	}
	var cold reportCost
	for _, query := range []string{"rfm", "flow", "cohorts", "trends", "together?by=product", sales(730)} {
		name, _, _ := strings.Cut(query, "&")
		if err := r.restart(ctx); err != nil {
			return err
		}
		if _, err := r.awaitIdle(ctx, sample{}, restartQuiet, false); err != nil {
			return err
		}
		if cold, err = r.measureReport(ctx, query); err != nil {
			return err
		}
		again, err := r.measureReport(ctx, query)
		if err != nil {
			return err
		}
		add(name+", cold", cold.cpu, "s of CPU")
		add(name+" adds to the resident memory", cold.memory/(1<<20), "MiB")
		add(name+", asked again", again.wall.Seconds(), "s")
	}
	_, plain, err := runDuckDB(ctx, filepath.Dir(r.file.path), "", duckDBSalesSQL)
	if err != nil {
		return err
	}
	add("sales, cold, against DuckDB alone on plain tables", cold.cpu/plain.Seconds(), "times")

	// The dashboards' reports must not run during the baseline.
	if _, err := r.awaitIdle(ctx, sample{}, r.minuteQuiet(), false); err != nil {
		return err
	}
	// The phases alternate, because the machine's noise changes more than reports do.
	latencies, days := map[bool][]time.Duration{}, 730
	for phase := range 2 * latencyRounds {
		busy, end := phase%2 == 1, time.Now().Add(r.liveDuration()/latencyRounds)
		var group errgroup.Group
		group.Go(func() (err error) {
			for busy && err == nil && time.Now().Before(end) {
				days--
				_, err = r.measureReport(ctx, sales(days))
			}
			return err
		})
		measured, err := probeFor(ctx, time.Until(end), liveQueryRate, r.queryCustomer)
		if err := errors.Join(err, group.Wait()); err != nil {
			return err
		}
		latencies[busy] = append(latencies[busy], measured...)
	}
	add("query p99 without reports", quantile(latencies[false], .99), "ms")
	add("query p99 while reports run", quantile(latencies[true], .99), "ms")
	return nil
}

// reportCost is the cost of a report for the node. cpu is in seconds, and memory is
// the peak of the added bytes.
type reportCost struct {
	wall        time.Duration
	cpu, memory float64
}

func (r *shopRun) measureReport(ctx context.Context, query string) (reportCost, error) {
	before, err := r.beginWork(ctx)
	if err != nil {
		return reportCost{}, err
	}
	if _, err := r.call(ctx, http.MethodGet, "/v1/reports/"+query, ""); err != nil {
		return reportCost{}, fmt.Errorf("report %s: %w", query, err)
	}
	after, err := r.sample(ctx)
	return reportCost{after.at.Sub(before.at), after.counters[nodeCPU] - before.counters[nodeCPU], after.peakMemory - before.peakMemory}, err
}
