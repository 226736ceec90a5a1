package main

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"footfall/actors"
	"footfall/behavior"
	"footfall/inference"
	"footfall/messages/footfallv1"
)

// Part is the work of one process in the benchmark threads. Each size of TensorFlow's thread pools
// needs its own process, since the first session of a process fixes them.
type Part struct {
	// Fold and Score select the work that the process does at full speed.
	Fold, Score bool
	// Threads is the number of threads for an operation of a model.
	Threads int
	// Limit is how long the process works.
	Limit time.Duration
}

// Done is the result of a part: events and rows per second, and seconds of CPU time per second.
type Done struct {
	Events, Rows, Cores float64
}

// ready is the line that a part writes when it is prepared. It starts to work when it reads a line.
const ready = "ready"

// Do runs a part in this process: it prepares, writes ready to out, waits for a line on in, works,
// and writes a Done to out.
func (p Part) Do(scorer actors.Scorer, in io.Reader, out io.Writer) error {
	workers := inference.Cores
	var raws [][][]byte
	if p.Fold {
		for i := range workers {
			m := newEventGenerator(50_000, 100_000, 365)
			m.rnd.Uint64N(uint64(i + 1))
			one, err := encoded(m, 100_000)
			if err != nil {
				return err
			}
			raws = append(raws, one)
		}
	}
	matrix := newMatrix(1024)
	if p.Score {
		if _, err := keepScoring(scorer, matrix, warmUp()); err != nil {
			return err
		}
	}
	fmt.Fprintln(out, ready)
	if _, err := bufio.NewReader(in).ReadString('\n'); err != nil {
		return err
	}

	u := measure()
	on := func() bool { return time.Since(u.wall) < p.Limit }
	var (
		wg     sync.WaitGroup
		events atomic.Int64
		rows   int
		errs   [2]error
		failed atomic.Pointer[error]
	)
	for _, one := range raws {
		wg.Go(func() {
			n, err := keepFolding(one, on)
			if err != nil {
				failed.Store(&err)
			}
			events.Add(int64(n))
		})
	}
	if p.Score {
		wg.Go(func() { rows, errs[0] = keepScoring(scorer, matrix, on) })
	}
	wg.Wait()
	if err := failed.Load(); err != nil {
		errs[1] = *err
	}
	if err := errors.Join(errs[:]...); err != nil {
		return err
	}
	wall, cpu := u.since()
	return json.NewEncoder(out).Encode(Done{
		Events: perSecond(int(events.Load()), wall), Rows: perSecond(rows, wall), Cores: cpu.Seconds() / wall.Seconds(),
	})
}

// warmUp returns a function that is true for 250 ms.
func warmUp() func() bool {
	began := time.Now()
	return func() bool { return time.Since(began) < 250*time.Millisecond }
}

// keepFolding decodes and folds the events repeatedly while on returns true, and returns their
// number.
func keepFolding(raws [][]byte, on func() bool) (int, error) {
	cal := behavior.NewCalendar(time.UTC)
	state := make(map[string]behavior.Record)
	var (
		ev   footfallv1.Event
		flat behavior.Event
	)
	for n := 0; ; n++ {
		if n%256 == 0 && !on() {
			return n, nil
		}
		if n%len(raws) == 0 {
			clear(state) // otherwise all events would be duplicates from the second time on
		}
		ev.ResetVT()
		if err := ev.UnmarshalVTUnsafe(raws[n%len(raws)]); err != nil {
			return n, err
		}
		if err := behavior.Flatten(&ev, &flat); err != nil {
			return n, err
		}
		old, known := state[ev.CustomerId]
		rec, _ := behavior.Apply(old, &flat, cal)
		if known {
			state[ev.CustomerId] = rec
		} else {
			state[strings.Clone(ev.CustomerId)] = rec
		}
	}
}

// Running is a part in a child process that is ready.
type Running struct {
	cmd *exec.Cmd
	in  io.WriteCloser
	out *bufio.Reader
}

// StartPart starts a command that runs a part on these cores only, and returns once the part is
// ready.
func StartPart(cmd *exec.Cmd, cores []int) (*Running, error) {
	in, err := cmd.StdinPipe()
	if err != nil {
		return nil, err
	}
	out, err := cmd.StdoutPipe()
	if err != nil {
		return nil, err
	}
	if err := startOn(cmd, cores); err != nil {
		return nil, err
	}
	r := &Running{cmd, in, bufio.NewReader(out)}
	line, err := r.out.ReadString('\n')
	if err != nil || line != ready+"\n" {
		return nil, errors.Join(fmt.Errorf("the process of a part wrote %q, not %q", line, ready), err, in.Close(), cmd.Wait())
	}
	return r, nil
}

// begin starts the part's work.
func (r *Running) begin() error {
	_, err := io.WriteString(r.in, "\n")
	return err
}

// wait returns the part's result.
func (r *Running) wait() (d Done, err error) {
	err = json.NewDecoder(r.out).Decode(&d)
	return d, errors.Join(err, r.in.Close(), r.cmd.Wait())
}

// together starts the work of all parts at the same time and returns their results.
func together(parts ...*Running) ([]Done, error) {
	var errs []error
	for _, p := range parts {
		errs = append(errs, p.begin())
	}
	all := make([]Done, len(parts))
	for i, p := range parts {
		var err error
		all[i], err = p.wait()
		errs = append(errs, err)
	}
	return all, errors.Join(errs...)
}

// threads measures folding and scoring in one process, for several numbers of threads for models,
// and compares that with the best static split of the cores, where some only fold and the others
// only score.
//
// It counts work as a share of the whole machine's throughput when it only folds, or only scores:
// half of the events and half of the rows add up to 1. Other processes on the machine distort that.
// The same share by CPU time then still shows how much the two slow each other down.
func (s *Suite) threads(ctx context.Context) error {
	all, err := cores()
	if err != nil {
		return err
	}
	n := len(all)
	limit := 2 * time.Second
	if s.Quick {
		limit /= 10
	}
	run := func(what ...share) (d Done, err error) {
		var parts []*Running
		for _, w := range what {
			w.part.Limit = limit
			p, err := s.startPart(ctx, w.cores, w.part)
			if err != nil {
				return d, err
			}
			parts = append(parts, p)
		}
		done, err := together(parts...)
		for _, one := range done {
			d.Events, d.Rows, d.Cores = d.Events+one.Events, d.Rows+one.Rows, d.Cores+one.Cores
		}
		return d, err
	}
	sizes := steps(n)
	type figure struct {
		name string
		what []share
		// all holds the shares of each round, byCPU the shares by CPU time.
		all, byCPU []float64
	}
	var splits, ours []*figure
	for _, k := range sizes {
		if k < n {
			splits = append(splits, &figure{name: fmt.Sprintf("split: %d of %d cores score, the others fold", k, n), what: []share{
				{all[:n-k], Part{Fold: true, Threads: 1}}, {all[n-k:], Part{Score: true, Threads: k}},
			}})
		}
		ours = append(ours, &figure{name: fmt.Sprintf("one process, %d threads for models", k), what: []share{{all, Part{Fold: true, Score: true, Threads: k}}}})
	}
	// Each round measures everything once, so that other processes slow down all of them alike.
	rounds := 3
	if s.Quick {
		rounds = 1
	}
	for range rounds {
		s.say("  threads: round of %d runs", len(splits)+len(ours)+2)
		fold, err := run(share{all, Part{Fold: true, Threads: 1}})
		if err != nil {
			return err
		}
		score, err := run(share{all, Part{Score: true, Threads: n}})
		if err != nil {
			return err
		}
		for _, f := range slices.Concat(splits, ours) {
			d, err := run(f.what...)
			if err != nil {
				return err
			}
			f.all = append(f.all, d.Events/fold.Events+d.Rows/score.Rows)
			f.byCPU = append(f.byCPU, (d.Events/fold.Events*fold.Cores+d.Rows/score.Rows*score.Cores)/d.Cores)
		}
	}
	best, bestCPU := 0., 0.
	for _, f := range splits {
		best, bestCPU = max(best, medianOf(f.all)), max(bestCPU, medianOf(f.byCPU))
		s.add(Row{Group: "threads", Name: f.name, Value: medianOf(f.all), Unit: "of the machine"})
		s.add(Row{Group: "threads", Name: byCPU, Value: medianOf(f.byCPU), Unit: "of its CPU time"})
	}
	for i, f := range ours {
		r := Row{Group: "threads", Name: f.name, Value: medianOf(f.all), Unit: "of the machine", Limit: best, Against: "the best split"}
		if sizes[i] == max(1, n-1) {
			r.Name += ", as by default"
			r = r.ratioAtLeast(.85)
		}
		s.add(r)
		s.add(Row{Group: "threads", Name: byCPU, Value: medianOf(f.byCPU), Unit: "of its CPU time", Limit: bestCPU, Against: "the best split"})
	}
	return nil
}

const byCPU = "    the same by CPU time"

// share is a part and its cores.
type share struct {
	cores []int
	part  Part
}

// steps returns 1, 2, 4, … below n−1, then n−1 and n.
func steps(n int) (all []int) {
	for k := 1; k < n-1; k *= 2 {
		all = append(all, k)
	}
	if n > 1 {
		all = append(all, n-1)
	}
	return append(all, n)
}
