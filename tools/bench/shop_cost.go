package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"time"

	"github.com/prometheus/common/expfmt"
	"github.com/prometheus/common/model"
	"github.com/prometheus/procfs"

	"footfall/internal/warehouse"
)

// A node is idle once it has stayed below these limits for a quiet period, which is not counted.
const (
	// idleCPU is a share of one core.
	idleCPU = 0.1
	// idleWrites is in bytes per second.
	idleWrites = 50_000
)

// liveQuiet is longer than the checkpoint interval plus the warehouse writer's polling interval.
const liveQuiet = 16 * time.Second

// minuteQuiet returns a quiet period that also covers the jobs that run once a minute: log
// retention, and the dashboards' reports after an import or a start.
func (r *shopRun) minuteQuiet() time.Duration {
	if r.suite.Quick {
		return liveQuiet
	}
	return 65 * time.Second
}

// counter is an index of counters.
type counter int

// CPU times are in seconds, and the object store's counters in requests. The others are in bytes.
const (
	nodeCPU counter = iota
	nodeWritten
	brokerCPU
	brokerWritten
	databaseCPU
	walBytes
	objectWrites
	objectReads
	objectDeletes
	counterCount
)

// counters hold the resources that the nodes and their servers have used.
type counters [counterCount]float64

func (c counters) minus(other counters) counters {
	for i := range c {
		c[i] -= other[i]
	}
	return c
}

func (c counters) totalCPU() float64 { return c[nodeCPU] + c[brokerCPU] + c[databaseCPU] }

// sample is the usage of all processes since their start.
type sample struct {
	at time.Time
	counters
	// peakMemory is the largest resident memory of a node since beginWork, in bytes.
	peakMemory float64
}

func (r *shopRun) sample(ctx context.Context) (s sample, err error) {
	s.at = time.Now()
	for _, n := range r.nodes {
		if err := n.Crashed(); err != nil {
			return s, err
		}
		cpu, written, peak, err := processUsage(n.Process().Pid())
		if err != nil {
			return s, err
		}
		s.counters[nodeCPU] += cpu
		s.counters[nodeWritten] += written
		s.peakMemory = max(s.peakMemory, peak)
	}
	if r.servers != nil {
		err = r.servers.read(ctx, &s.counters)
	}
	return s, err
}

// processUsage returns the CPU seconds and the written bytes of a process and its ended children,
// and its peak memory in bytes.
func processUsage(pid int) (cpu, written, peakMemory float64, err error) {
	const ticksPerSecond = 100
	p, err := procfs.NewProc(pid)
	if err != nil {
		return 0, 0, 0, err
	}
	stat, statErr := p.Stat()
	status, statusErr := p.NewStatus()
	io, ioErr := p.IO()
	return stat.CPUTime() + float64(stat.CUTime+stat.CSTime)/ticksPerSecond, float64(io.WriteBytes), float64(status.VmHWM), errors.Join(statErr, statusErr, ioErr)
}

// beginWork resets the peak memory of the nodes, and returns their usage so far.
func (r *shopRun) beginWork(ctx context.Context) (sample, error) {
	for _, n := range r.nodes {
		// See proc_pid_clear_refs(5).
		if err := os.WriteFile(fmt.Sprintf("/proc/%d/clear_refs", n.Process().Pid()), []byte("5"), 0); err != nil {
			return sample{}, err
		}
	}
	if r.busy {
		r.note = afterBusy
	}
	return r.sample(ctx)
}

// workCost is the total cost of some work, including the work that the nodes defer.
type workCost struct {
	counters
	// wall is the time until the nodes were idle. warehouse is the time until the warehouse had every
	// order line, or 0.
	wall, warehouse time.Duration
	// peakMemory is in bytes; idleCPU is the share of a core that all processes used afterwards.
	peakMemory, idleCPU float64
}

// finishWork waits until scores, audiences, checkpoints, the warehouse and compactions are
// complete, and returns the cost since the sample before.
func (r *shopRun) finishWork(ctx context.Context, before sample, quiet time.Duration) (workCost, error) {
	cost, err := r.awaitIdle(ctx, before, quiet, true)
	if r.busy {
		r.note = notIdle
	}
	return cost, err
}

// awaitIdle waits until the nodes report no backlog and have been idle for the quiet period, but at
// most MaxWait.
//
// With flush, it also has the nodes write the checkpoints and the rows of the warehouse that they
// would defer beyond that period, and checks the number of order lines. A legacy build may keep a
// remainder of up to 2% of its rows, whose cost is then missing.
func (r *shopRun) awaitIdle(ctx context.Context, before sample, quiet time.Duration, flush bool) (cost workCost, err error) {
	deadline := time.Now().Add(r.suite.Shop.MaxWait)
	if r.busy && r.legacy { // it compacts for a quarter of an hour after a large import
		deadline = time.Now().Add(2 * quiet)
	}
	var window []sample // the samples of the last quiet period
	for drained := false; ; {
		if !drained {
			if drained, err = r.isDrained(ctx); err != nil {
				return cost, err
			}
		}
		if flush && drained && cost.warehouse == 0 {
			if complete, err := r.flush(ctx); err != nil {
				return cost, err
			} else if complete {
				cost.warehouse = time.Since(before.at)
			}
		}
		now, err := r.sample(ctx)
		if err != nil {
			return cost, err
		}
		if !drained || flush && !r.legacy && cost.warehouse == 0 {
			window = nil
		}
		window = append(window, now)
		for len(window) > 1 && now.at.Sub(window[1].at) >= quiet {
			window = window[1:]
		}
		first, idle := window[0], false
		if now.at.Sub(first.at) >= quiet && isIdle(window, len(r.nodes)) {
			if idle, err = r.isDrained(ctx); err != nil {
				return cost, err
			}
			drained = idle
			cost.idleCPU = now.minus(first.counters).totalCPU() / now.at.Sub(first.at).Seconds()
		}
		if r.busy = !idle; idle || now.at.After(deadline) {
			if r.busy {
				first = now
			}
			cost.wall, cost.counters, cost.peakMemory = first.at.Sub(before.at), first.minus(before.counters), now.peakMemory
			cost.counters[nodeWritten] = now.counters[nodeWritten] - before.counters[nodeWritten]
			return cost, nil
		}
		if err := sleep(ctx, time.Second); err != nil {
			return cost, err
		}
	}
}

// isIdle reports whether usage stayed below the idle limits in every five consecutive samples. The
// mean of the whole window would hide a short burst of work.
func isIdle(window []sample, nodes int) bool {
	const span = 5
	for i := span; i < len(window); i++ {
		used := window[i].minus(window[i-span].counters)
		seconds := window[i].at.Sub(window[i-span].at).Seconds() * float64(nodes)
		if used[nodeCPU] > idleCPU*seconds || used[nodeWritten]+used[walBytes] > idleWrites*seconds || used[objectWrites] > 0 {
			return false
		}
	}
	return true
}

// flush reports whether the warehouse has the accepted order lines, and fails if it has more. If some
// are missing, it asks for the cheapest report, before which the nodes write their checkpoints and
// their pending rows. They do so at most once a minute.
func (r *shopRun) flush(ctx context.Context) (complete bool, err error) {
	lines, _, err := r.warehouseTable(ctx, "order_lines")
	switch accepted := r.lines.Load(); {
	case err != nil || lines == accepted:
		return err == nil, err
	case lines > accepted:
		return false, fmt.Errorf("the warehouse has %d order lines, but the nodes accepted %d", lines, accepted)
	case r.legacy || time.Since(r.flushed) < flushInterval:
		return false, nil
	}
	r.flushed = time.Now()
	if _, err := r.callWithRetry(ctx, http.MethodGet, "/v1/reports/drift", ""); err != nil {
		return false, err
	}
	lines, _, err = r.warehouseTable(ctx, "order_lines")
	return lines == r.lines.Load(), err
}

// flushInterval is a little longer than the minimum time between two flushes of a node.
const flushInterval = warehouse.MaxReportAge + time.Second

// backlogGauges are all 0 when a node has no work queued.
var backlogGauges = []string{
	"footfall_shard_lag_messages", "footfall_shard_unscored_customers", "footfall_shard_undecided_customers", "footfall_warehouse_late_seconds",
}

// isDrained reports whether no node has work queued.
func (r *shopRun) isDrained(ctx context.Context) (bool, error) {
	for _, n := range r.nodes {
		body, err := r.callNode(ctx, n, http.MethodGet, "/metrics", "")
		if err != nil {
			return false, err
		}
		parser := expfmt.NewTextParser(model.UTF8Validation)
		families, err := parser.TextToMetricFamilies(bytes.NewReader(body))
		if err != nil {
			return false, err
		}
		for _, name := range backlogGauges {
			if families[name] == nil {
				return false, fmt.Errorf("%s has no metric %s", n.Name, name)
			}
			for _, m := range families[name].GetMetric() {
				if m.GetGauge().GetValue() > 0 {
					return false, nil
				}
			}
		}
	}
	return true, nil
}
