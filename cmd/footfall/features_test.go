package main

import (
	"encoding/csv"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"footfall/internal/datasets"
	"footfall/messages/footfallv1"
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
		path := writeFile(t, "events.ndjson", body)
		r := footfall(t, "", "features", path, "--out", filepath.Join(t.TempDir(), "x.csv"))
		require.Equal(t, exitOK, r.code, r.err)
		require.Equal(t, want, strings.ReplaceAll(r.err, path, "FILE"))
	}
}

func TestFeaturesSaysWhatToDo(t *testing.T) {
	t.Setenv("FOOTFALL_CACHE", t.TempDir())
	features := func(line string) result {
		return footfall(t, "", "features", writeFile(t, "events.ndjson", line), "--out", filepath.Join(t.TempDir(), "x.csv"))
	}
	r := features(viewLine("e", "1", "2017-01-02T10:00:00Z"))
	require.Equal(t, exitOK, r.code, r.err)
	require.Equal(t, "footfall: there are no rows: a customer has one for each Sunday that ended after the first purchase (--every day: for each day)\n", r.err)
	r = features(`{"event_id":"e","customer_id":"1","time":"2017-01-02T10:00:00Z","purchase":{"currency":"EUR","lines":[{"amount":"1"}]}}`)
	require.Equal(t, exitFailed, r.code)
	require.Contains(t, r.err, `not "EUR"; set --currency to the currency of all events`)
}

// The log of a node gives the same rows as the history that was replayed into it, except for the labels.
func TestFeaturesOfLog(t *testing.T) {
	t.Setenv("FOOTFALL_CACHE", t.TempDir())
	dir := t.TempDir()
	addr, stop := realNode(t, dir, footfallv1.ClockMode_CLOCK_MODE_DRIVEN)
	history := []string{"--customers", "60", "--events", "2000", "--days", "40", "--seed", "5"}
	require.Equal(t, exitOK, footfall(t, "", append([]string{"replay", "synthetic", "--node", addr}, history...)...).code)
	// The same history as a file.
	data, err := datasets.Open(t.Context(), "synthetic?customers=60&events=2000&days=40&seed=5", datasets.Options{})
	require.NoError(t, err)
	var body strings.Builder
	for ev, err := range data.Events(t.Context()) {
		require.NoError(t, err)
		raw, err := messageJSON(ev)
		require.NoError(t, err)
		body.Write(raw)
	}
	path := writeFile(t, "history.ndjson", body.String())

	out := filepath.Join(t.TempDir(), "log.csv")
	r := footfall(t, "", "features", "log", "--data", dir, "--out", out)
	require.Equal(t, exitFailed, r.code, "a node runs on the data")
	stop()
	export := func(args ...string) (rows [][]string) {
		t.Helper()
		r := footfall(t, "", append([]string{"features"}, args...)...)
		require.Equal(t, exitOK, r.code, r.err)
		rows, err := csv.NewReader(strings.NewReader(r.out)).ReadAll()
		require.NoError(t, err)
		header := rows[0]
		for i := range rows {
			rows[i] = rows[i][:slices.Index(header, "purchase_7d")] // without the labels
		}
		return rows
	}
	for _, days := range [][]string{{"--every", "week"}, {"--every", "day", "--from", "2024-01-10", "--to", "2024-01-19"}} {
		args := append([]string{"--out", "-", "--format", "csv"}, days...)
		want := export(append([]string{path}, args...)...)
		require.Greater(t, len(want), 100)
		require.Equal(t, want, export(append([]string{"log", "--data", dir}, args...)...))
	}
	r = footfall(t, "", "features", "log", "--data", dir, "--out", filepath.Join(t.TempDir(), "x.parquet"), "-o", "json")
	require.Equal(t, exitOK, r.code, r.err)
	require.Contains(t, r.out, `"source": "log"`)
}
