package main

import (
	"context"
	"embed"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"

	"footfall/internal/datasets"
)

// peerSources are Rust programs that fold the peer stream, too.
//
//go:embed peers/Cargo.toml peers/Cargo.lock peers/src
var peerSources embed.FS

// program is another system that folds the peer stream.
type program struct {
	name string
	// binary is the program's name in tools/bench/peers; "" if it is not there.
	binary string
	// stored has results by number of customers, in events per second: medians on two cores of an
	// AMD EPYC with 24 GiB, December 2026.
	stored map[int]float64
}

var (
	limitProgram  = program{"plain program without promises", "limit", map[int]float64{2_500: 13e6, 100_000: 8.72e6, 1_000_000: 6.04e6}}
	otherPrograms = []program{
		{"timely dataflow 0.32.0", "timely", map[int]float64{2_500: 11.1e6, 100_000: 5.06e6, 1_000_000: 6.06e6}},
		{"Flink 2.3.0, heap state", "", map[int]float64{2_500: 1.66e6, 100_000: 1.25e6, 1_000_000: 1.07e6}},
	}
)

// buildPrograms builds the programs and returns their folder; "" without cargo. Cargo keeps its
// results for the next call.
func (s *Suite) buildPrograms(ctx context.Context) (string, error) {
	if _, err := exec.LookPath("cargo"); errors.Is(err, exec.ErrNotFound) {
		s.say("peer-stream: cargo is not installed, so the results of the other programs are stored ones")
		return "", nil
	}
	cache, err := os.UserCacheDir()
	if err != nil {
		return "", err
	}
	dir, remove, err := s.dir("peers")
	if err != nil {
		return "", err
	}
	defer remove()
	if err := os.CopyFS(dir, peerSources); err != nil {
		return "", err
	}
	target := filepath.Join(cache, "footfall", "peers")
	s.say("peer-stream: building the other programs (a minute the first time)")
	build := exec.CommandContext(ctx, "cargo", "build", "--release", "--locked", "--quiet", "--target-dir", target)
	build.Dir = filepath.Join(dir, "peers")
	build.Env = append(os.Environ(), "RUSTFLAGS=-C target-cpu=native")
	if out, err := build.CombinedOutput(); err != nil {
		return "", fmt.Errorf("cargo cannot build tools/bench/peers: %w\n%s", err, out)
	}
	return filepath.Join(target, "release"), nil
}

// rate returns the events per second of a program, and its name for results. Without a built binary
// the result is a stored one.
func (p *program) rate(ctx context.Context, dir string, stream datasets.PeerStream) (float64, string, error) {
	if dir == "" || p.binary == "" {
		return p.stored[int(stream.C)], p.name + ", stored", nil
	}
	out, err := exec.CommandContext(ctx, filepath.Join(dir, p.binary), strconv.FormatUint(stream.N, 10), strconv.FormatUint(stream.C, 10)).Output()
	if err != nil {
		return 0, "", fmt.Errorf("%s: %w", p.binary, err)
	}
	var result struct {
		Rate  float64 `json:"events_per_second"`
		Check string  `json:"check"`
	}
	if err := json.Unmarshal(out, &result); err != nil {
		return 0, "", fmt.Errorf("%s: %w", p.binary, err)
	}
	if want, known := peerChecks[[2]uint64{stream.N, stream.C}]; known && result.Check != fmt.Sprintf("%016x", want) {
		return 0, "", fmt.Errorf("%s: the event counts have the checksum %s, not %016x", p.binary, result.Check, want)
	}
	return result.Rate, p.name, nil
}
