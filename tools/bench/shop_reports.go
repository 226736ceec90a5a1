package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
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
func (s *Suite) reports(ctx context.Context) error { return s.onShop(ctx, s.measureReports) }

// measureReports measures each report on a restarted node, so that no cache helps. A build without
// the report sales gets only the rows before it.
func (s *Suite) measureReports(ctx context.Context, n *shopNode, file shopFile) (rows []Row, err error) {
	add := func(name string, value float64, unit string) {
		rows = append(rows, Row{Group: "shop: reports", Name: name, Value: value, Unit: unit})
	}
	sales := func(daysBack int) string {
		return "sales?by=month,department&from=" + time.Now().AddDate(0, 0, -daysBack).Format(time.DateOnly)
	}
	var cold reportCost
	for _, query := range []string{"rfm", "flow", "cohorts", "trends", "together?by=product", sales(730)} {
		s.say("shop: %s, report %s", n.bin, query)
		if err := n.restart(ctx); err != nil {
			return rows, err
		}
		if _, err := n.awaitIdle(ctx, processSample{at: time.Now()}, restartQuiet); err != nil {
			return rows, err
		}
		if cold, err = n.measureReport(ctx, query); err != nil {
			return rows, err
		}
		again, err := n.measureReport(ctx, query)
		if err != nil {
			return rows, err
		}
		add("report "+query+", cold", cold.cpu.Seconds(), "s of CPU")
		add("  adds to the resident memory", cold.memory/(1<<20), "MiB")
		add("  asked again", again.wall.Seconds(), "s")
	}
	_, plain, err := runDuckDB(ctx, filepath.Dir(file.path), "", duckDBSalesSQL)
	if err != nil {
		return rows, err
	}
	add(fmt.Sprintf("report sales, cold, against DuckDB alone on plain tables (%.1f s)", plain.Seconds()), cold.cpu.Seconds()/plain.Seconds(), "times")

	// The dashboards' reports must not run during the baseline.
	if _, err := n.awaitIdle(ctx, processSample{at: time.Now()}, s.loadingQuiet()); err != nil {
		return rows, err
	}
	// The phases alternate, because the machine's noise changes more than reports do.
	latencies, days := map[bool][]time.Duration{}, 730
	for phase := range 2 * latencyRounds {
		busy, end := phase%2 == 1, time.Now().Add(time.Duration(s.size(int(liveDuration/latencyRounds))))
		var group errgroup.Group
		group.Go(func() (err error) {
			for busy && err == nil && time.Now().Before(end) {
				days--
				_, err = n.measureReport(ctx, sales(days))
			}
			return err
		})
		measured, err := n.timeQueries(ctx, s.size(s.Shop.Customers), end)
		if err := errors.Join(err, group.Wait()); err != nil {
			return rows, err
		}
		latencies[busy] = append(latencies[busy], measured...)
	}
	p99 := func(all []time.Duration) float64 {
		slices.Sort(all)
		return all[len(all)*99/100].Seconds() * 1e3
	}
	add("query p99 without reports", p99(latencies[false]), "ms")
	add("query p99 while reports run", p99(latencies[true]), "ms")
	return rows, nil
}

// reportCost is the cost of a report for the node. memory is the peak of the added bytes.
type reportCost struct {
	wall, cpu time.Duration
	memory    float64
}

func (n *shopNode) measureReport(ctx context.Context, query string) (reportCost, error) {
	// This resets the peak of the resident memory to its current size: see proc_pid_clear_refs(5).
	if err := os.WriteFile(fmt.Sprintf("/proc/%d/clear_refs", n.Process().Pid()), []byte("5"), 0); err != nil {
		return reportCost{}, err
	}
	before, err := n.sample()
	if err != nil {
		return reportCost{}, err
	}
	if _, err := n.call(ctx, http.MethodGet, "/v1/reports/"+query, ""); err != nil {
		return reportCost{}, fmt.Errorf("report %s: %w", query, err)
	}
	after, err := n.sample()
	return reportCost{after.at.Sub(before.at), after.cpu - before.cpu, after.peakMemory - before.peakMemory}, err
}
