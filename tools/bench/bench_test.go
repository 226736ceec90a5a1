package main

import (
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"footfall/deploy/local"
)

// TestQuickRun runs small versions of all benchmarks. Each must return values; several also check
// their results, such as the checksum of the peer stream and the order lines of the shop.
func TestQuickRun(t *testing.T) {
	local.SkipUnlessHeavy(t)
	dir, err := os.MkdirTemp("", "bench-") //nolint:usetesting // PostgreSQL's user has no access to t.TempDir
	require.NoError(t, err)
	require.NoError(t, os.Chmod(dir, 0o711))
	defer func() { require.NoError(t, os.RemoveAll(dir)) }()
	local.Binary(t, "footfall")
	bin := filepath.Dir(local.Binary(t, "footfall-node"))
	t.Chdir(local.Checkout(t))

	runs := map[string][]string{"shop-cluster": {"shop", "--nodes", "3", "--shards", "8", "--phases", "batches,failover"}}
	for _, b := range benchmarks {
		runs[b.name] = []string{b.name}
	}
	runs["shop"] = []string{"shop", "--phases", "again,batches,lists,download,recommend,freshness,quarter"} // each live load takes a minute
	for name, args := range runs {
		t.Run(name, func(t *testing.T) {
			file := filepath.Join(t.TempDir(), "new", "results.json")
			err := run(t.Context(), append(args, "--quick", "--dir", filepath.Join(dir, "new"), "--bin", bin, "--results", file))
			if errors.Is(err, local.ErrNoSeaweedFS) {
				local.SkipMissing(t, "%v", err)
			}
			require.NoError(t, err)
			text, err := os.ReadFile(file)
			require.NoError(t, err)
			var results Results
			require.NoError(t, json.Unmarshal(text, &results))
			require.NotEmpty(t, results.Rows)
			for _, r := range results.Rows {
				switch r.Unit {
				case "queries":
					require.Zero(t, r.Value, r.Name)
				case "requests": // a short phase may read no object
				default:
					require.Positive(t, r.Value, r.Name)
				}
			}
		})
	}
}

func TestUnknownBenchmark(t *testing.T) {
	require.ErrorContains(t, run(t.Context(), []string{"nothing"}), `there is no benchmark "nothing": choose from shop, reports, import`)
}

// A short burst of deferred work must not count as idle, even if the mean of the window is low.
func TestIsIdle(t *testing.T) {
	window := func(burst counter, size float64) (samples []sample) {
		s := sample{at: time.Unix(0, 0)}
		for i := range 65 {
			s.at = s.at.Add(time.Second)
			s.counters[nodeCPU] += 0.03
			if i == 40 {
				s.counters[burst] += size
			}
			samples = append(samples, s)
		}
		return samples
	}
	require.True(t, isIdle(window(nodeCPU, 0), 1))
	require.False(t, isIdle(window(nodeCPU, 1), 1))
	require.False(t, isIdle(window(nodeWritten, 1e6), 1))
	require.False(t, isIdle(window(walBytes, 1e6), 1))
	require.False(t, isIdle(window(objectWrites, 1), 1))
}

// Builds have different rows, so rows must be matched by name, not by position.
func TestCompareRows(t *testing.T) {
	cpu := func(value float64) Row {
		return Row{Group: "live", Name: "CPU", Value: value, goal: goal{maxRatio: .25, maxGrowth: 1.5}}
	}
	rounds := []Row{{Group: "live", Name: "p99", Value: 4, Unit: "ms", goal: goal{max: 3}}, cpu(90), cpu(30), cpu(20)}
	baseline := []Row{{Group: "loading", Name: "CPU", Value: 1}, {Group: "live", Name: "CPU", Value: 100, Note: notIdle}}

	rows := compareRows(medianRows(rounds), baseline, false)
	require.Len(t, rows, 2)
	require.Equal(t, []any{"≤ 3 ms", false}, []any{rows[0].Target, *rows[0].Met})
	require.Equal(t, []any{30., 100., "≤ 0.25 of it", false}, []any{rows[1].Value, rows[1].Limit, rows[1].Target, *rows[1].Met})
	require.Contains(t, rows[1].Against, notIdle)

	rows = compareRows(medianRows(rounds), baseline, true)
	require.Equal(t, []any{"≤ 1.50 of it", true}, []any{rows[1].Target, *rows[1].Met})
}
