package reports_test

import (
	"bytes"
	"encoding/csv"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"footfall/deploy/local"
	"footfall/docs"
	"footfall/internal/warehouse"
	"footfall/internal/warehouse/reports/reportstest"
	"footfall/internal/warehouse/warehousetest"
	"footfall/messages"
	"footfall/messages/footfallv1"
)

// TestSparkEqualsReports runs the queries of docs/guides/use-python-and-spark.md in Spark, over a
// warehouse with random histories. They must give the rows of the reports.
func TestSparkEqualsReports(t *testing.T) {
	local.SkipUnlessHeavy(t)
	s := reportstest.RandomShop(t, 3, 400)
	var products bytes.Buffer
	require.NoError(t, warehouse.WriteProducts(&products, s.Catalogue, t.Context().Err))
	path := filepath.Join(s.Warehouse.Location(), warehouse.File{Table: warehouse.ProductsTable, Month: "2026-03", Log: "test"}.Path())
	require.NoError(t, os.MkdirAll(filepath.Dir(path), 0o700))
	require.NoError(t, os.WriteFile(path, products.Bytes(), 0o600))
	s.Commit()
	snapshot, err := s.Warehouse.Snapshot(t.Context())
	require.NoError(t, err)
	paths, dir := map[string][]string{}, t.TempDir()
	for _, f := range snapshot.Files {
		paths[f.Table] = append(paths[f.Table], filepath.Join(s.Warehouse.Location(), f.Path()))
	}
	require.NoError(t, os.WriteFile(filepath.Join(dir, "spark.sql"), []byte(warehouse.SparkViews(paths, s.Now.Location().String())), 0o600))

	page, err := docs.Pages.ReadFile("guides/use-python-and-spark.md")
	require.NoError(t, err)
	blocks := map[string][]string{}
	for _, m := range regexp.MustCompile("(?ms)^```(\\w+)\n(.*?)^```$").FindAllStringSubmatch(string(page), -1) {
		blocks[m[1]] = append(blocks[m[1]], m[2])
	}
	code, queries := blocks["python"], blocks["sql"]
	require.Len(t, queries, 3)
	in, err := json.Marshal([]string{queries[0], queries[1], strings.ReplaceAll(queries[1], "brand", "category"), queries[2]})
	require.NoError(t, err)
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
	for i, report := range []*footfallv1.Report{
		s.Report("sales", "by", "month,brand", "from", "2024-01-01"),
		s.Report("sales", "by", "month,category", "from", "2024-01-01"),
		s.Report("cohorts", "months", "27", "date", "2026-03-18"),
	} {
		text, err := messages.ReportCSV(report)
		require.NoError(t, err)
		want, err := csv.NewReader(bytes.NewReader(text)).ReadAll()
		require.NoError(t, err)
		columns := tables[i][0]
		require.Greater(t, len(tables[i]), 80)
		require.ElementsMatch(t, rowsWithSales(want, columns), rowsWithSales(tables[i], columns), columns)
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
