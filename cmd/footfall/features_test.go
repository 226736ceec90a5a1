package main

import (
	"encoding/csv"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"footfall/cmd/footfall/internal/cli"
	"footfall/cmd/footfall/internal/clitest"
)

// Invalid rows of a file are skipped and reported.
func TestInvalidRowsAreReported(t *testing.T) {
	t.Setenv("FOOTFALL_CACHE", t.TempDir())
	good := `{"event_id":"e","customer_id":"1","time":"2017-01-01T10:00:00Z","purchase":{"lines":[{"amount":"1"}]}}`
	bad := "{}\n"
	for body, want := range map[string]string{
		good:                    "",
		good + "\n" + bad:       "footfall: skipped 1 invalid row of FILE; the first: row 2: event_id: is required\n",
		good + "\n" + bad + bad: "footfall: skipped 2 invalid rows of FILE; the first: row 2: event_id: is required\n",
	} {
		path := clitest.WriteFile(t, "events.ndjson", body)
		r := footfall(t, "", "features", path, "--out", filepath.Join(t.TempDir(), "x.csv"))
		require.Equal(t, cli.ExitOK, r.code, r.err)
		require.Equal(t, want, strings.ReplaceAll(r.err, path, "FILE"))
	}
}

func TestFeaturesSaysWhatToDo(t *testing.T) {
	t.Setenv("FOOTFALL_CACHE", t.TempDir())
	features := func(line string) result {
		return footfall(t, "", "features", clitest.WriteFile(t, "events.ndjson", line), "--out", filepath.Join(t.TempDir(), "x.csv"))
	}
	r := features(clitest.ViewLine("e", "1", "2017-01-02T10:00:00Z"))
	require.Equal(t, cli.ExitOK, r.code, r.err)
	require.Equal(t, "footfall: there are no rows: a customer has one for each Sunday that ended after the first purchase (--every day: for each day)\n", r.err)
	r = features(`{"event_id":"e","customer_id":"1","time":"2017-01-02T10:00:00Z","purchase":{"currency":"EUR","lines":[{"amount":"1"}]}}`)
	require.Equal(t, cli.ExitFailed, r.code)
	require.Contains(t, r.err, `not "EUR"; set --currency to the currency of all events`)
}

// Expression features get a column each. Errors and warnings name the feature and a remedy.
func TestExpressionFeatures(t *testing.T) {
	t.Setenv("FOOTFALL_CACHE", t.TempDir())
	const imported = `"import":{"id":"i","as_of":"2017-02-01T00:00:00Z"},`
	events := clitest.WriteFile(t, "events.ndjson", `
{"event_id":"1","customer_id":"a","time":"2017-01-02T10:00:00Z","purchase":{"lines":[{"amount":"1"}]}}
{"event_id":"2","customer_id":"a","time":"2017-01-10T10:00:00Z","custom":{"name":"Review","value":4}}
{"event_id":"3","customer_id":"a","time":"2017-01-16T10:00:00Z","purchase":{"lines":[{"amount":"1"}]}}
{"event_id":"4","customer_id":"a","time":"2017-01-16T10:00:00Z",`+imported+`"profile":{"attributes":{"city":"Ulm"}}}
`)
	export := func(feature string) result {
		return footfall(t, "", "features", events, "--format", "csv", "--out", "-", "--config", clitest.WriteFile(t, "config.yaml", "features:\n  "+feature))
	}
	r := export(`stars_30d: custom("Review").within(days(30)).sum()`)
	require.Empty(t, r.err)
	rows, err := csv.NewReader(strings.NewReader(r.out)).ReadAll()
	require.NoError(t, err)
	require.Len(t, rows, 3)
	column := slices.Index(rows[0], "stars_30d")
	require.Equal(t, []string{"0", "4"}, []string{rows[1][column], rows[2][column]})

	for feature, want := range map[string]string{
		`stars: custom("review").within(days(30)).sum()`: `warning: stars is 0 in every row: check the names in custom("review")`,
		`stars: 2 * custom("Review").sum()`:              "config.yaml: line 2: features.stars: in the expression at column 5: custom events are kept for 400 days; write a filter",
		`tea: orders.category("Tea").count()`:            "events.ndjson has no products: load them",
		`day: spend`:                                     "features.day: is the name of another column",
		`local: attributes.city == "Ulm"`:                "a feature reads attributes.city, which 1 of 1 customers have only since their last imported order",
	} {
		require.Contains(t, export(feature).err, want)
	}
}
