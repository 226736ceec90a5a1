package main

import (
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"time"

	"footfall/inference"
)

const (
	driftRows = 3_000_000
	columns   = 10
)

// drift compares raw rows with training rows, as the live counters and the recording rules do,
// beside Evidently. It also measures the overhead of the counters.
func (s *Suite) drift(ctx context.Context) error {
	usual, now := driftMatrix(s.size(driftRows/10), 1), driftMatrix(s.size(driftRows), 1.25)
	took, err := median(3, func() (float64, error) {
		u := measure()
		found := stabilityOf(usual, now)
		_, cpu := u.since()
		if found[0] < .02 || found[1] > .001 {
			return 0, fmt.Errorf("only the first feature has changed, but the indexes are %.4f", found)
		}
		return cpu.Seconds(), nil
	})
	if err != nil {
		return err
	}
	row := Row{Group: "drift", Name: fmt.Sprintf("drift of %s rows of %d features", count(len(now)/columns), columns), Value: took, Unit: "s of CPU"}
	if python := os.Getenv("FOOTFALL_EVIDENTLY_PYTHON"); python == "" {
		s.say("drift: runs without Evidently; to compare with it, run tools/scripts/python-tools.sh evidently")
	} else if row.Limit, err = s.driftInEvidently(ctx, python, usual, now); err != nil {
		return err
	} else {
		row.Against = "Evidently 0.7.23"
	}
	s.add(row.atMost(5, "5 s"))
	return s.countersOf(ctx)
}

// stabilityOf returns the population stability index of each feature from raw rows, in bins that
// end at the deciles of the usual rows.
func stabilityOf(usual, now []float32) []float64 {
	bins, values := make([]inference.Bins, columns), make([]float32, len(usual)/columns)
	for column := range bins {
		for i := range values {
			values[i] = usual[i*columns+column]
		}
		slices.Sort(values)
		for decile := 1; decile < 10; decile++ {
			bins[column].Edges = append(bins[column].Edges, values[len(values)*decile/10])
		}
	}
	counts := inference.NewInputCounts(bins)
	counts.Add(batchOf(usual))
	for column := range bins {
		bins[column].Shares = counts.Shares(column)
	}
	counts = inference.NewInputCounts(bins)
	counts.Add(batchOf(now))
	return counts.Stability()
}

func batchOf(rows []float32) inference.Batch {
	return inference.Batch{Rows: len(rows) / columns, Features: [][]float32{rows}}
}

// driftMatrix returns random rows, whose first feature is larger by a factor.
func driftMatrix(rows int, factor float32) []float32 {
	out, random := make([]float32, rows*columns), rand.New(rand.NewPCG(uint64(rows), 1))
	for i := range out {
		out[i] = float32(random.ExpFloat64())
		if i%columns == 0 {
			out[i] *= factor
		}
	}
	return out
}

const driftWithEvidently = `
import json, sys, time
import numpy as np, pandas as pd
from evidently import Report
from evidently.presets import DataDriftPreset
names = ["f%d" % i for i in range(int(sys.argv[3]))]
usual, now = (pd.DataFrame(np.fromfile(f, dtype="<f4").reshape(-1, len(names)), columns=names) for f in sys.argv[1:3])
began = time.process_time()
Report([DataDriftPreset(method="psi")]).run(now, usual).dict()
print(json.dumps(time.process_time() - began))
`

// driftInEvidently returns the CPU time that Evidently takes for the same rows, without starting
// Python and reading them.
func (s *Suite) driftInEvidently(ctx context.Context, python string, usual, now []float32) (seconds float64, err error) {
	dir, remove, err := s.dir("drift")
	if err != nil {
		return 0, err
	}
	defer remove()
	args := []string{"-W", "ignore", "-c", driftWithEvidently}
	for name, rows := range map[string][]float32{"usual": usual, "now": now} {
		body, err := binary.Append(nil, binary.LittleEndian, rows)
		if err := errors.Join(err, os.WriteFile(filepath.Join(dir, name), body, 0o600)); err != nil {
			return 0, err
		}
	}
	cmd := exec.CommandContext(ctx, python, append(args, filepath.Join(dir, "usual"), filepath.Join(dir, "now"), strconv.Itoa(columns))...)
	cmd.Env, cmd.Stderr = append(os.Environ(), "DO_NOT_TRACK=1"), os.Stderr
	out, err := cmd.Output()
	if err != nil {
		return 0, fmt.Errorf("evidently: %w", err)
	}
	if err := json.Unmarshal(out, &seconds); err != nil {
		return 0, fmt.Errorf("evidently printed %q: %w", out, err)
	}
	return seconds, nil
}

// countersOf adds the share of scoring CPU time that the live input counters take.
func (s *Suite) countersOf(ctx context.Context) (err error) {
	scorer, stop, err := s.startScorer(ctx, "purchase_prediction") // the fastest model
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, stop()) }()
	rate, perCPU, err := scoredRate(scorer, newMatrix(requestRows), time.Second)
	if err != nil {
		return err
	}
	// The difference between scoring with and without counters is smaller than its noise, so they
	// are measured alone.
	bins := make([]inference.Bins, columns)
	for column := range bins {
		bins[column].Edges = []float32{.11, .22, .36, .51, .69, .92, 1.2, 1.6, 2.3}
	}
	all, rows := driftMatrix(100*requestRows, 1), 0
	counts, u := inference.NewInputCounts(bins), measure()
	for time.Since(u.wall) < time.Second/2 {
		at := rows * columns % len(all)
		counts.Add(batchOf(all[at : at+requestRows*columns]))
		rows += requestRows
	}
	_, cpu := u.since()
	share := inference.CountedShare(rate) * cpu.Seconds() / float64(rows) * perCPU
	s.add(Row{Group: "drift", Name: "live counters of ten features", Value: 100 * share, Unit: "% of the CPU for scoring"}.atMost(2, "2%"))
	return nil
}
