package main

import (
	"context"
	"log/slog"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"

	"footfall/deploy/local"
	"footfall/node"
	"footfall/node/config"
)

func TestMain(m *testing.M) {
	local.NodeMain(func(ctx context.Context, configFile string) error {
		c, err := config.Load(config.Sources{File: configFile})
		if err != nil {
			return err
		}
		logger := slog.New(slog.NewTextHandler(os.Stderr, nil))
		n, err := node.New(node.Options{Config: c, Version: "v-test", Registry: prometheus.NewRegistry(), Logger: logger})
		if err != nil {
			return err
		}
		return n.Run(ctx)
	})
	os.Exit(m.Run())
}

// TestQuickRun runs small versions of all benchmarks. Each must return values, and the peer stream
// the right checksum.
func TestQuickRun(t *testing.T) {
	local.SkipUnlessHeavy(t)
	dir, err := os.MkdirTemp("", "bench-") //nolint:usetesting // PostgreSQL's user has no access to t.TempDir
	require.NoError(t, err)
	require.NoError(t, os.Chmod(dir, 0o711))
	defer func() { require.NoError(t, os.RemoveAll(dir)) }()
	s := &Suite{Dir: filepath.Join(dir, "new"), Quick: true, Progress: func(text string) { t.Log(text) }, Node: local.ThisBinary}
	require.ErrorContains(t, s.Run(t.Context(), "nothing"), "choose from decode")
	require.NoError(t, s.Run(t.Context(), filter()...))
	for _, r := range s.Rows {
		if r.Unit == "queries" {
			require.Zero(t, r.Value, r.Name)
		} else {
			require.Positive(t, r.Value, r.Name)
		}
		t.Logf("%-12s %-70s %12.4g %-10s %.2f %s", r.Group, r.Name, r.Value, r.Unit, r.Ratio, r.Target)
	}
	require.NoError(t, s.WriteJSON(filepath.Join(t.TempDir(), "b", "results.json"), time.Now()))
}

// filter returns the benchmark that FOOTFALL_TEST_BENCH names; by default all run.
func filter() []string {
	if name := os.Getenv("FOOTFALL_TEST_BENCH"); name != "" {
		return []string{name}
	}
	return nil
}
