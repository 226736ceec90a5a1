package main

import (
	"bytes"
	"encoding/csv"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"footfall/cmd/footfall/internal/cli"
	"footfall/cmd/footfall/internal/clitest"
	"footfall/cmd/footfall/internal/format"
	"footfall/deploy/local"
	"footfall/internal/warehouse/reports/reportstest"
	"footfall/internal/warehouse/warehousetest"
	"footfall/messages/footfallv1"
)

// TestSparkEqualsReports runs the queries of docs/guides/use-python-and-spark.md in Spark, over the
// warehouse of a node with random histories. They must give the rows of the node's reports.
func TestSparkEqualsReports(t *testing.T) {
	local.SkipUnlessHeavy(t)
	dir := t.TempDir()
	c := clitest.NodeConfig(dir, footfallv1.ClockMode_CLOCK_MODE_WALL)
	zone, err := time.LoadLocation("America/New_York")
	require.NoError(t, err)
	c.Location, c.WarehouseInterval = zone, time.Millisecond
	addr, stop := clitest.StartNodeWith(t, c)
	command := func(in string, args ...string) string {
		t.Helper()
		r := footfall(t, in, append(args, "--node", addr)...)
		require.Equal(t, cli.ExitOK, r.code, "%v: %s", args, r.err)
		return r.out
	}
	products, file := "product_id,category,brand\n", filepath.Join(dir, "products.csv")
	for _, p := range reportstest.RandomProducts() {
		products += p.ID + "," + p.Category + "," + p.Brand + "\n"
	}
	require.NoError(t, os.WriteFile(file, []byte(products), 0o600))
	command("", "import", file, "--kind", "products", "--yes")
	var events bytes.Buffer
	now := time.Now().In(zone)
	for _, ev := range reportstest.RandomEvents(3, 400, now) {
		raw, err := format.JSON(ev)
		require.NoError(t, err)
		events.Write(raw)
	}
	command(events.String(), "publish", "-", "--wait")

	var reports [][][]string
	for _, args := range [][]string{
		{"sales", "--by", "month,brand", "--from", now.AddDate(-2, -1, 0).Format(time.DateOnly)},
		{"sales", "--by", "month,category", "--from", now.AddDate(-2, -1, 0).Format(time.DateOnly)},
		{"cohorts", "--months", "26", "--date", now.Format(time.DateOnly)},
	} {
		table, err := csv.NewReader(strings.NewReader(command("", slices.Concat([]string{"report"}, args, []string{"--output", "csv"})...))).ReadAll()
		require.NoError(t, err)
		reports = append(reports, table)
	}
	// The node would replace files while Spark reads them. Replaced files stay for a while.
	var views string
	require.Eventually(t, func() bool {
		views = command("", "warehouse", "views", "--spark")
		return strings.Contains(views, "VIEW products USING parquet")
	}, time.Minute, 100*time.Millisecond)
	stop()

	const page = "guides/use-python-and-spark.md"
	code, queries := blocks(t, page, "python"), blocks(t, page, "sql")
	require.Len(t, queries, 3)
	in, err := json.Marshal([]string{queries[0], queries[1], strings.ReplaceAll(queries[1], "brand", "category"), queries[2]})
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(filepath.Join(dir, "spark.sql"), []byte(views), 0o600))
	spark := exec.CommandContext(t.Context(), warehousetest.Spark(t), "-c", `
import json, sys
from pyspark.sql import SparkSession
spark = SparkSession.builder.getOrCreate()
`+code[len(code)-1]+`
tables = [spark.sql(query) for query in json.load(sys.stdin)]
print(json.dumps([[t.columns] + [["" if v is None else str(v) for v in row] for row in t.collect()] for t in tables[1:]]))
`)
	var problems bytes.Buffer
	spark.Dir, spark.Stdin, spark.Stderr = dir, bytes.NewReader(in), &problems
	out, err := spark.Output()
	require.NoError(t, err, "%s", problems.Bytes())
	var tables [][][]string
	require.NoError(t, json.Unmarshal(out, &tables))
	for i, report := range reports {
		columns := tables[i][0]
		require.Greater(t, len(tables[i]), 80)
		require.ElementsMatch(t, rowsWithSales(report, columns), rowsWithSales(tables[i], columns), columns)
	}
}

// rowsWithSales returns some columns of a table with a header, and leaves out the rows that only fill
// gaps. Its first two columns are labels. Numbers have no trailing zeros.
func rowsWithSales(table [][]string, columns []string) (rows []string) {
	for _, row := range table[1:] {
		var cells []string
		for _, name := range columns {
			cell := row[slices.Index(table[0], name)]
			if strings.Contains(cell, ".") {
				cell = strings.TrimSuffix(strings.TrimRight(cell, "0"), ".")
			}
			cells = append(cells, cell)
		}
		if strings.Trim(strings.Join(cells[2:], ""), "0") != "" {
			rows = append(rows, fmt.Sprintf("%q", cells))
		}
	}
	return rows
}
