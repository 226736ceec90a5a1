package main

import (
	"path/filepath"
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
