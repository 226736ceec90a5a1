package main

import (
	"encoding/json"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"footfall/deploy/local"
)

// TestMain lets the test binary act as the child process of the benchmark "threads".
func TestMain(m *testing.M) {
	if len(os.Args) > 1 && os.Args[1] == "part" {
		main()
		return
	}
	os.Exit(m.Run())
}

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

	for _, b := range benchmarks {
		t.Run(b.name, func(t *testing.T) {
			file := filepath.Join(t.TempDir(), "new", "results.json")
			require.NoError(t, run(t.Context(), []string{"--quick", "--dir", filepath.Join(dir, "new"), "--bin", bin, "--results", file, b.name}))
			text, err := os.ReadFile(file)
			require.NoError(t, err)
			var results Results
			require.NoError(t, json.Unmarshal(text, &results))
			require.NotEmpty(t, results.Rows)
			for _, r := range results.Rows {
				if r.Unit == "queries" {
					require.Zero(t, r.Value, r.Name)
				} else {
					require.Positive(t, r.Value, r.Name)
				}
			}
		})
	}
}

func TestUnknownBenchmark(t *testing.T) {
	require.ErrorContains(t, run(t.Context(), []string{"nothing"}), `there is no benchmark "nothing": choose from shop, reports, decode`)
}

// A short burst of deferred work must not count as idle, even if the mean of the window is low.
func TestIsIdle(t *testing.T) {
	window := func(burstCPU time.Duration, burstBytes float64) (samples []processSample) {
		s := processSample{at: time.Unix(0, 0)}
		for i := range 65 {
			s.at, s.cpu = s.at.Add(time.Second), s.cpu+30*time.Millisecond
			if i == 40 {
				s.cpu, s.written = s.cpu+burstCPU, s.written+burstBytes
			}
			samples = append(samples, s)
		}
		return samples
	}
	require.True(t, isIdle(window(0, 0)))
	require.False(t, isIdle(window(time.Second, 0)))
	require.False(t, isIdle(window(0, 1e6)))
}
