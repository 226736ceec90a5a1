package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/types/known/timestamppb"

	"footfall/behavior/behaviortest"
	"footfall/cmd/footfall/internal/cli"
	"footfall/cmd/footfall/internal/clitest"
	"footfall/cmd/footfall/internal/format"
	"footfall/deploy/local"
	"footfall/docs"
	"footfall/internal/warehouse"
	"footfall/internal/warehouse/warehousetest"
	"footfall/messages/footfallv1"
)

// blocks returns the fenced blocks of a page in a language.
func blocks(t *testing.T, page, language string) (out []string) {
	t.Helper()
	text, err := docs.Pages.ReadFile(page)
	require.NoError(t, err)
	for _, m := range regexp.MustCompile("(?ms)^```"+language+"\n(.*?)^```$").FindAllSubmatch(text, -1) {
		out = append(out, string(m[1]))
	}
	require.NotEmpty(t, out)
	return out
}

// TestAnalysis publishes random histories to a node: repeats, corrections, voids, refunds and
// guests who log in. The orders in the warehouse must match the node's. Then it runs what
// docs/guides/query-the-warehouse.md has to paste.
func TestAnalysis(t *testing.T) {
	dir := t.TempDir()
	c := clitest.NodeConfig(dir, footfallv1.ClockMode_CLOCK_MODE_WALL)
	c.WarehouseInterval = time.Millisecond
	addr, _ := clitest.StartNodeWith(t, c)
	command := func(in string, args ...string) string {
		t.Helper()
		r := footfall(t, in, append(args, "--node", addr)...)
		require.Equal(t, cli.ExitOK, r.code, "%v: %s", args, r.err)
		return r.out
	}
	var lines strings.Builder
	for _, ev := range messyHistory() {
		raw, err := format.JSON(ev)
		require.NoError(t, err)
		lines.Write(raw)
	}
	command("", "audiences", "save", "buyers", "--title", "Buyers", "--where", "purchases > 0")
	outcomes := footfall(t, lines.String(), "publish", "-", "--wait", "--node", addr).out // it fails, since some are refused
	for _, outcome := range []string{"repeated", "corrected", "held", "refused"} {
		require.Contains(t, outcomes, outcome)
	}

	var list struct {
		Customers []struct {
			ID     string             `json:"customer_id"`
			Spend  string             `json:"spend"`
			Values map[string]float64 `json:"values"`
		} `json:"customers"`
	}
	require.NoError(t, json.Unmarshal([]byte(command("", "customers", "--where", "purchases > 0 && shopping_days > 0", "--limit", "1000", "-o", "json")), &list))
	require.Greater(t, len(list.Customers), 50)
	want := warehousetest.Table{{"customer_id", "orders", "days", "spend"}}
	for _, c := range list.Customers {
		want = append(want, []string{c.ID, fmt.Sprint(c.Values["purchases"]), fmt.Sprint(c.Values["shopping_days"]), c.Spend})
	}
	slices.SortFunc(want[1:], func(a, b []string) int { return strings.Compare(a[0], b[0]) })
	var views, extra string
	query := func(c require.TestingT, queries ...string) []warehousetest.Table {
		r := footfall(t, "", "warehouse", "views", "--node", addr)
		require.Equal(c, cli.ExitOK, r.code, r.err)
		views = r.out
		out, err := warehousetest.Query(t, views+extra, queries...)
		require.NoError(c, err)
		return out
	}
	require.EventuallyWithT(t, func(c *assert.CollectT) {
		assert.Equal(c, want, query(c, `
			SELECT customer_id, count(*) AS orders, count(DISTINCT day) AS days, CAST(sum(spend) AS DECIMAL(18, 2)) AS spend
			FROM valid_orders GROUP BY 1 ORDER BY 1`)[0])
	}, time.Minute, 100*time.Millisecond)

	queries := blocks(t, "guides/query-the-warehouse.md", "sql")
	query(t, queries...) // also before each table has rows
	later := rowsOfLater(t)
	for table, files := range later {
		extra += warehouse.TableView(table, files)
	}
	for i, table := range query(t, queries...) {
		require.Greater(t, len(table), 1, "no rows:\n%s", queries[i])
	}
	t.Chdir(dir) // the folder warehouse is here
	require.NoError(t, os.WriteFile("warehouse.sql", []byte(views), 0o600))
	for _, code := range blocks(t, "guides/use-python-and-spark.md", "python") {
		if !strings.Contains(code, "spark") {
			_, err := warehousetest.Python(t, nil, "-c", code)
			require.NoError(t, err)
			continue
		}
		if local.Heavy() {
			more, _, _ := strings.Cut(warehouse.SparkViews(later, "UTC"), "\n\n")
			require.NoError(t, os.WriteFile("spark.sql", []byte(command("", "warehouse", "views", "--spark", "--from", "warehouse")+"\n"+more), 0o600))
			require.Equal(t, want[1:], onSpark(t, code, queries))
		}
	}
	files := footfall(t, "", "warehouse", "files", "orders", "--from", "warehouse")
	require.Contains(t, files.out, "orders/month=", files.err)
	require.Contains(t, files.err, "Complete until")
	require.Equal(t, views, footfall(t, "", "warehouse", "views", "--from", "warehouse").out)
	features := footfall(t, "", "features", "warehouse", "--every", "day", "--out", filepath.Join(dir, "features.parquet"))
	require.Equal(t, cli.ExitOK, features.code, features.err)
	require.Contains(t, features.out, "rows of warehouse")
}

// onSpark defines the views as the page says and runs queries, which must have rows. It returns the
// orders of each customer.
func onSpark(t *testing.T, code string, queries []string) (out warehousetest.Table) {
	script := `
import json, sys
from pyspark.sql import SparkSession
spark = SparkSession.builder.getOrCreate()
` + code + `
for query in json.load(sys.stdin):
    if not spark.sql(query).collect():
        sys.exit("no rows: " + query)
rows = spark.sql("SELECT customer_id, count(*), count(DISTINCT day), CAST(sum(spend) AS DECIMAL(18, 2)) FROM valid_orders GROUP BY 1 ORDER BY 1")
print(json.dumps([[str(value) for value in row] for row in rows.collect()]))
`
	in, err := json.Marshal(queries)
	require.NoError(t, err)
	cmd := exec.CommandContext(t.Context(), warehousetest.Spark(t), "-c", script)
	var problems bytes.Buffer
	cmd.Stdin, cmd.Stderr = bytes.NewReader(in), &problems
	result, err := cmd.Output()
	require.NoError(t, err, "%s", problems.Bytes())
	require.NoError(t, json.Unmarshal(result, &out))
	return out
}

// rowsOfLater returns files of tables that a node begins to write after days or weeks.
func rowsOfLater(t *testing.T) map[string][]string {
	w, err := warehouse.Open(t.Context(), t.TempDir())
	require.NoError(t, err)
	defer func() { require.NoError(t, w.Close()) }()
	const day = 20_454 // 2026-01-01
	_, err = warehouse.Customers.Write(t.Context(), w, warehouse.File{Log: "a"}, []warehouse.Customer{{CustomerID: "900", Day: day, Spend28: 100}})
	require.NoError(t, err)
	_, err = warehouse.QualityOfModels.Write(t.Context(), w, warehouse.File{Log: "a"}, []warehouse.Quality{{Day: day, Model: "churn_risk", Customers: 4, Happened: 1, Scores: 1.2}})
	require.NoError(t, err)
	files, err := w.List(t.Context(), "")
	require.NoError(t, err)
	tables := map[string][]string{}
	for _, f := range files {
		tables[f.Table] = append(tables[f.Table], filepath.Join(w.Location(), f.Path()))
	}
	return tables
}

// messyHistory returns the events of some customers in the order of the log.
func messyHistory() (events []*footfallv1.Event) {
	for i := range 60 {
		id := fmt.Sprint(900 + i)
		g := behaviortest.Generator{Rand: rand.New(rand.NewPCG(uint64(i), 1)), Zone: time.UTC, Shape: behaviortest.Week, Customers: []string{id}}
		history := g.Shuffle(g.Events(40))
		newest := slices.MaxFunc(history, func(a, b *footfallv1.Event) int { return a.Time.AsTime().Compare(b.Time.AsTime()) }).Time.AsTime()
		days := int(time.Since(newest).Hours()/24) - 1 // guests without orders are forgotten after 35 days
		if i%3 == 1 {                                  // customers who stopped
			days -= 100
		}
		for _, ev := range history {
			ev.Time = timestamppb.New(ev.Time.AsTime().AddDate(0, 0, days))
		}
		if i%3 == 0 { // the first half as a guest, who logs in
			half, seen := len(history)/2, map[string]bool{}
			for i, ev := range history {
				if seen[ev.EventId] = seen[ev.EventId] || i < half; seen[ev.EventId] { // later reports of the same events, too
					ev.CustomerId = "guest:" + id
				}
			}
			history = slices.Insert(history, half, identify("guest:"+id, id, history[half].GetTime()))
		}
		events = append(events, history...)
	}
	// A second login as another customer is refused.
	at := events[0].GetTime()
	return append(events, identify("shop-guest", "900", at), identify("shop-guest", "901", at))
}

func identify(id, as string, at *timestamppb.Timestamp) *footfallv1.Event {
	return &footfallv1.Event{EventId: "login as " + as, CustomerId: id, Time: at, Kind: &footfallv1.Event_Identify{Identify: &footfallv1.Identify{KnownAs: as}}}
}
