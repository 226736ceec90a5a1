// Package warehousetest reads a warehouse with the engines that analysts use, as an oracle for
// tests.
package warehousetest

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"testing"

	"footfall/deploy/local"
	"footfall/internal/warehouse"
)

const script = `
import json, sys
import duckdb

views, queries = json.load(sys.stdin)
db = duckdb.connect()
db.execute("SET enable_progress_bar = false")  # it would go to standard output
db.execute(views)
out = []
for query in queries:
    rows = db.execute(query)
    out.append([[c[0] for c in rows.description], *([None if v is None else str(v) for v in row] for row in rows.fetchall())])
json.dump(out, sys.stdout)
`

// Table has the names of the columns, then the rows. NULL is "".
type Table [][]string

// DuckDB runs queries on the tables and views of a warehouse in a directory.
func DuckDB(t testing.TB, dir string, queries ...string) []Table {
	t.Helper()
	out, err := Query(t, warehouse.Views(dir), queries...)
	if err != nil {
		t.Fatal(err)
	}
	return out
}

// Query runs queries with DuckDB after the statements that define their tables. It fails if a node
// has replaced one of the files.
func Query(t testing.TB, views string, queries ...string) (out []Table, err error) {
	t.Helper()
	in, err := json.Marshal([]any{views, queries})
	if err != nil {
		return nil, err
	}
	result, err := Python(t, in, "-c", script)
	if err != nil {
		return nil, err
	}
	return out, json.Unmarshal(result, &out)
}

// Python runs the Python of the checkout and returns its output.
func Python(t testing.TB, in []byte, args ...string) ([]byte, error) {
	t.Helper()
	python := os.Getenv("FOOTFALL_PYTHON")
	if python == "" {
		local.SkipMissing(t, `FOOTFALL_PYTHON is not set: run make setup, then eval "$(make -s env)"`)
	}
	var out, problems bytes.Buffer
	cmd := exec.CommandContext(context.WithoutCancel(t.Context()), python, args...)
	cmd.Stdin, cmd.Stdout, cmd.Stderr = bytes.NewReader(in), &out, &problems
	if err := cmd.Run(); err != nil {
		return nil, fmt.Errorf("%w\n%s", err, problems.Bytes())
	}
	return out.Bytes(), nil
}
