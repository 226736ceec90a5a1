package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"runtime"
	"runtime/debug"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"footfall/actors"
	"footfall/node/config"
)

// Versions scores with a model that has two identical versions, "1" and "2".
type Versions interface {
	actors.Scorer
	// Promote loads and warms a version, lets it serve, and unloads the other.
	Promote(ctx context.Context, version string) error
}

const (
	// warmUpReloads is the number of reloads before the first measurement: TensorFlow allocates
	// some memory only once.
	warmUpReloads = 10
	// reloads is the number of reloads that are measured.
	reloads = 200
	// windows is how often single rows are measured with concurrent reloads and without,
	// interleaved.
	windows = 9
)

// reloader loads the two versions alternately. Version 2 serves at first.
type reloader struct {
	Versions
	count int
}

func (r *reloader) reload(ctx context.Context) error {
	r.count++
	return r.Promote(ctx, strconv.Itoa(2-r.count%2))
}

// reloading measures the memory that reloads leave behind, and the latency of single rows during
// reloads.
func (s *Suite) reloading(ctx context.Context, model, about string) (err error) {
	v, stop, err := s.startVersions(ctx, model)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, stop()) }()
	r := &reloader{Versions: v}
	name := fmt.Sprintf("%s (%s), ", about, model)
	if err := s.reloadMemory(ctx, r, name); err != nil {
		return err
	}
	return s.reloadLatency(ctx, r, name)
}

// reloadMemory measures resident memory after many reloads.
func (s *Suite) reloadMemory(ctx context.Context, r *reloader, name string) error {
	n := s.size(reloads)
	began := time.Now()
	// A leak grows in the second half, too; memory that is only allocated late does not.
	var after [3]float64
	for i, count := range []int{warmUpReloads, n / 2, n - n/2} {
		for range count {
			if err := r.reload(ctx); err != nil {
				return err
			}
		}
		var err error
		if after[i], err = resident(); err != nil {
			return err
		}
	}
	s.say("  %d reloads of %.0f ms each", warmUpReloads+n, time.Since(began).Seconds()*1e3/float64(warmUpReloads+n))
	s.add(Row{
		Group: "inference", Name: fmt.Sprintf("%sresident memory after %d more reloads", name, n), Value: after[2], Unit: "MiB",
		Limit: after[0], Against: "after the first ten",
	}.ratioAtMost(1.05))
	s.add(Row{Group: "inference", Name: "  the same", Value: after[2], Unit: "MiB", Limit: after[1], Against: "after half of them"})
	return nil
}

// reloadLatency measures single rows during reloads.
func (s *Suite) reloadLatency(ctx context.Context, r *reloader, name string) error {
	m := newMatrix(config.Default().InferenceRows)
	limit := 800 * time.Millisecond
	if s.Quick {
		limit /= 10
	}
	rate, err := median(3, func() (float64, error) {
		rate, _, err := scoredRate(r, m, limit)
		return rate, err
	})
	if err != nil {
		return err
	}
	// The result is the median of the windows' quantiles: a moment in which other processes use the
	// machine affects few windows.
	var (
		quantiles = []float64{.5, .99}
		found     [2][2][]float64 // by quantile and side
		from      = r.count
	)
	for window := range windows {
		for i := range 2 {
			side := (window + i) % 2
			runtime.GC() // so that this side does not collect the garbage of the other
			end := func() error { return nil }
			if side == 1 {
				end = r.keep(ctx)
			}
			want := s.size(4500) / windows
			all, err := singles(r, m, .3*rate, want)
			if err := errors.Join(err, end()); err != nil {
				return err
			}
			if len(all) < want/2 {
				return fmt.Errorf("the queue accepted only %d of %d single rows", len(all), want)
			}
			slices.Sort(all)
			for i, q := range quantiles {
				found[i][side] = append(found[i][side], quantile(all, q))
			}
		}
	}
	s.say("  %d reloads during the single rows", r.count-from)
	for i, q := range quantiles {
		row := Row{
			Group: "inference", Name: fmt.Sprintf("%sa single row at 30%% load while another version loads and warms, p%.0f", name, q*100), Unit: "ms",
			Value: medianOf(found[i][1]), Limit: medianOf(found[i][0]), Against: "without loading, measured alternately",
		}
		if q > .9 {
			row = row.ratioAtMost(1.2)
		}
		s.add(row)
	}
	return nil
}

// keep reloads repeatedly until end is called, which waits for the last reload.
func (r *reloader) keep(ctx context.Context) (end func() error) {
	var (
		wg    sync.WaitGroup
		ended atomic.Bool
		err   error
	)
	wg.Go(func() {
		for err == nil && !ended.Load() {
			err = r.reload(ctx)
		}
	})
	return func() error {
		ended.Store(true)
		wg.Wait()
		return err
	}
}

// resident returns the resident memory of this process in MiB, after garbage collection.
func resident() (float64, error) {
	debug.FreeOSMemory()
	text, err := os.ReadFile("/proc/self/status")
	if err != nil {
		return 0, err
	}
	for line := range strings.Lines(string(text)) {
		if value, ok := strings.CutPrefix(line, "VmRSS:"); ok {
			kib, err := strconv.ParseFloat(strings.Fields(value)[0], 64)
			return kib / 1024, err
		}
	}
	return 0, errors.New("/proc/self/status has no VmRSS")
}
