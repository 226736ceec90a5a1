package reports_test

import (
	"context"
	"fmt"
	"os"
	"testing"
	"testing/fstest"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/types/known/timestamppb"

	"footfall/behavior/catalogue"
	"footfall/internal/warehouse"
	"footfall/internal/warehouse/reports"
	"footfall/internal/warehouse/reports/reportstest"
	"footfall/messages"
	"footfall/messages/footfallv1"
)

var newYear = time.Date(2026, 1, 1, 12, 0, 0, 0, time.UTC)

// buy publishes an order of one product, some days before the shop's current time.
func buy(s *reportstest.Shop, customer string, daysAgo int, product, amount string) {
	s.Publish(&footfallv1.Event{
		CustomerId: customer, EventId: fmt.Sprint(customer, "-", daysAgo, "-", product), Time: timestamppb.New(s.Now.AddDate(0, 0, -daysAgo)),
		Kind: &footfallv1.Event_Purchase{Purchase: &footfallv1.Purchase{Lines: []*footfallv1.Line{{ProductId: product, Amount: amount}}}},
	})
}

// withFile gives the nodes a single report with the name "mine".
func withFile(t *testing.T, text string) func(*reports.Options) {
	all, err := reports.Load(fstest.MapFS{"mine.sql": {Data: []byte(text)}})
	require.NoError(t, err)
	return func(o *reports.Options) { o.Reports = all }
}

// topProducts takes two passes: the best products of all nodes, then their buyers.
const topProducts = `/*
title: Top products
parameters:
  - {name: rows, type: integer, description: the number of products, value: 1, min: 1, max: 10}
  - {name: except, type: text, description: a product to leave out}
  - {name: since, type: date, description: the first day, value: $today - 30, max: $today}
  - {name: by, type: choices, description: the order, values: [sales, id], max: 2}
columns:
  - {name: name, title: Product, type: text}
  - {name: sales, title: Net sales, type: money}
  - {name: buyers, title: Buyers, type: count}
*/
CREATE VIEW sold AS SELECT * FROM valid_order_lines WHERE day >= $since {{if .except}}AND product_id <> $except{{end}};
CREATE TABLE node_sales AS SELECT product_id AS id, sum(net_sales) AS sales FROM sold GROUP BY id;
CREATE TABLE top AS SELECT id, sum(sales) AS sales FROM node_sales GROUP BY id ORDER BY {{index .by 0}} DESC LIMIT $rows;
CREATE TABLE node_buyers AS SELECT id, count(DISTINCT customer_id) AS buyers FROM sold JOIN top ON id = product_id GROUP BY id;
CREATE TABLE report_rows AS
SELECT coalesce(name, id) AS name, sales, sum(buyers) AS buyers
FROM top JOIN node_buyers USING (id) LEFT JOIN products ON product_id = id GROUP BY ALL ORDER BY sales DESC;
`

func topShop(t *testing.T, changes ...func(*reports.Options)) *reportstest.Shop {
	s := reportstest.NewShop(t, newYear, append(changes, withFile(t, topProducts))...)
	for i := range 10 {
		buy(s, fmt.Sprint("c", i), 3, "tea", "1.10")
	}
	buy(s, "c1", 2, "cake", "10.00")
	s.Flush()
	return s
}

func TestReportIsOneFile(t *testing.T) {
	s := topShop(t)
	r := s.Report("mine")
	require.Equal(t, []map[string]any{{"name": "tea", "sales": "11.00", "buyers": 10.}}, reportstest.Rows(r))
	require.Equal(t, map[string]string{"rows": "1", "since": "2025-12-02", "by": "sales"}, r.GetParameters())
	require.Equal(t, newYear, r.GetCompleteUntil().AsTime())

	// New files and a new catalogue replace cached results.
	s.Catalogue = catalogue.New([]catalogue.Product{{ID: "cake", Name: "Carrot cake"}})
	buy(s, "c2", 2, "cake", "10.00")
	s.Flush()
	require.Equal(t, []map[string]any{{"name": "Carrot cake", "sales": "20.00", "buyers": 2.}}, reportstest.Rows(s.Report("mine")))

	// A text is a value, never SQL.
	require.Equal(t, "tea", reportstest.Rows(s.Report("mine", "except", "cake"))[0]["name"])
	require.Equal(t, "Carrot cake", reportstest.Rows(s.Report("mine", "except", "it's; $today"))[0]["name"])
}

func TestWrongParameters(t *testing.T) {
	s := topShop(t)
	for _, c := range [][3]string{
		{"rows", "11", "must be at least 1 and at most 10, not 11"},
		{"rows", "many", `must be a whole number, not "many"`},
		{"since", "2026-01-02", "must be on or before 2026-01-01, not 2026-01-02"},
		{"since", "1.1.2026", `must be a date such as 2026-12-31, not "1.1.2026"`},
		{"by", "sales,price", `"price" is unknown; the valid values are sales, id`},
		{"by", "id,id", `has "id" twice; the valid values are sales, id`},
		{"except", "", "is empty: give a value, or leave the parameter out"},
		{"until", "x", "no such parameter: report mine takes rows, except, since, by"},
	} {
		_, err := s.Try(t.Context(), "mine", c[0], c[1])
		require.Equal(t, &messages.FieldError{Field: c[0], Reason: c[2]}, err)
	}
	_, err := s.Try(t.Context(), "yours")
	require.ErrorContains(t, err, `there is no report "yours"; there are mine`)
}

// TestQueryFailsAlone checks that a query over its memory or deadline leaves no files, and that the
// next one works.
func TestQueryFailsAlone(t *testing.T) {
	var dirs []string
	s := reportstest.NewShop(t, newYear, func(o *reports.Options) { o.Memory, dirs = 128<<20, append(dirs, o.Dir) }, withFile(t, `/*
parameters:
  - {name: cost, type: choice, values: [none, memory, time]}
columns:
  - {name: n, type: count}
*/
CREATE TABLE node_n AS
{{if eq .cost "memory"}}SELECT len(list(range)) AS n FROM range(100000000)
{{else if eq .cost "time"}}SELECT max(hash(range)) AS n FROM range(1000000000000)
{{else}}SELECT 1 AS n{{end}};
CREATE TABLE report_rows AS SELECT sum(n) AS n FROM node_n;
`))
	_, err := s.Try(t.Context(), "mine", "cost", "memory")
	require.ErrorContains(t, err, "the report needs more than 128 MiB of memory")
	ctx, cancel := context.WithTimeout(t.Context(), 500*time.Millisecond)
	defer cancel()
	_, err = s.Try(ctx, "mine", "cost", "time")
	require.ErrorIs(t, err, context.DeadlineExceeded)
	require.Equal(t, []map[string]any{{"n": 2.}}, reportstest.Rows(s.Report("mine")))
	for _, dir := range dirs {
		left, err := os.ReadDir(dir)
		require.NoError(t, err)
		require.Empty(t, left)
	}
}

// TestReplacedFile checks that a query starts again if the writer has removed one of its files.
func TestReplacedFile(t *testing.T) {
	s := topShop(t, func(o *reports.Options) {
		list, calls := o.Files, 0
		o.Files = func(shards []int) ([]warehouse.File, error) {
			files, err := list(shards)
			if calls++; calls <= 2 {
				files = append(files, warehouse.File{Table: "orders", Month: "2025-12", Log: "gone"})
			}
			return files, err
		}
		o.Borrow = func(context.Context, int64) func() {
			require.NotEqual(t, 2, calls, "a query protects its files before it waits for memory")
			return func() {}
		}
	})
	require.Equal(t, "11.00", reportstest.Rows(s.Report("mine"))[0]["sales"])
}

func TestOldestPartDatesTheReport(t *testing.T) {
	until := newYear
	r := topShop(t, func(o *reports.Options) {
		own := until
		until = until.Add(-time.Hour)
		o.Freshen = func(context.Context, []int, warehouse.Flush) (time.Time, bool) { return own, own.Before(newYear) }
	}).Report("mine")
	text, err := messages.ReportCSV(r)
	require.NoError(t, err)
	require.Equal(t, "name,sales,buyers,incomplete\ntea,11.00,10,The numbers hold as of 2026-01-01T11:00:00Z: later events are not in the warehouse yet.\n", string(text))
}

// TestShippedReportsOfNewShop checks that every report works without events.
func TestShippedReportsOfNewShop(t *testing.T) {
	s := reportstest.NewShop(t, newYear)
	for _, r := range reports.Shipped() {
		var required []string
		for _, p := range r.Parameters {
			if p.Required {
				required = append(required, p.Name, append(p.Values, "x")[0])
			}
		}
		report, err := s.Try(t.Context(), r.Name, required...)
		if _, refused := err.(*messages.FieldError); !refused { //nolint:errorlint // Make does not wrap it
			require.NoError(t, err, r.Name)
			require.NotEmpty(t, report.GetColumns(), r.Name)
		}
	}
}

func TestCohorts(t *testing.T) {
	s := reportstest.NewShop(t, newYear)
	buy(s, "ann", 80, "tea", "10.00") // 13 October
	buy(s, "ann", 10, "tea", "5.00")
	buy(s, "bob", 70, "tea", "20.00")
	buy(s, "cy", 400, "tea", "1.00")
	buy(s, "cy", 10, "tea", "1.00")
	buy(s, "guest:1", 10, "tea", "1.00")
	s.Flush()
	r := s.Report("cohorts", "months", "4")
	var got [][]any
	for _, row := range reportstest.Rows(r) {
		got = append(got, []any{row["cohort"], row["months"], row["customers"], row["share"], row["spend"], row["spend_each"]})
		require.EqualValues(t, row["customers"], s.Count(row["where"].(string)), row["where"])
	}
	require.Equal(t, [][]any{
		{"2025-10", 0., 2., 1., "30.00", "15.00"}, {"2025-10", 1., 0., 0., "0.00", "0.00"}, {"2025-10", 2., 1., .5, "5.00", "2.50"},
	}, got)
	require.Equal(t, []string{"The latest order is from 2025-12-22. The days since count as days without sales: choose 2025-12-22 as the last day."}, r.GetNotes())
	require.Len(t, s.Report("cohorts", "date", "2025-12-24").GetNotes(), 1, "two days without orders are usual")
}

// TestPartialHistory requires a note if the warehouse lacks events of one shard.
func TestPartialHistory(t *testing.T) {
	s := reportstest.NewShop(t, newYear, func(o *reports.Options) {
		o.Partial = func(shards []int) bool { return shards[0] == 1 }
	})
	require.Contains(t, fmt.Sprint(s.Report("sales").GetNotes()), "lacks a part of the history")
}
