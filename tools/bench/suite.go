package main

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"time"

	"footfall/deploy/local"
)

// Row is one result.
type Row struct {
	Group string `json:"group"`
	Name  string `json:"name"`
	// Value is the measurement in Unit.
	Value float64 `json:"value"`
	Unit  string  `json:"unit"`
	// Limit is the value to compare with: the maximum of this machine, measured in the same run, or
	// the result of another system. 0 means none.
	Limit float64 `json:"limit,omitempty"`
	// Against describes the limit.
	Against string `json:"against,omitempty"`
	// Ratio is Value over Limit.
	Ratio float64 `json:"ratio,omitempty"`
	// Target is the required result, such as "≤ 2 ms". Met says whether this run reached it.
	Target string `json:"target,omitempty"`
	Met    *bool  `json:"met,omitempty"`
}

// Suite runs benchmarks and collects their results in Rows.
type Suite struct {
	// Dir is the folder for logs and stores, made if there is none. The suite removes its files.
	Dir string
	// Quick makes everything about ten times smaller: to try the benchmarks, not to quote the
	// results.
	Quick bool
	// Progress, if not nil, is called with a line about each step.
	Progress func(text string)
	// Bin is the directory with the footfall and footfall-node binaries to measure.
	Bin string
	// Models is the directory of the models.
	Models string
	Logger *slog.Logger
	// Shop configures the benchmark "shop".
	Shop ShopOptions

	Rows []Row
}

// benchmarks lists all benchmarks in the order in which they run.
var benchmarks = []struct {
	name, about string
	run         func(*Suite, context.Context) error
}{
	{"shop", "a large shop on the built node with default settings and all models: loading, then live orders", (*Suite).shop},
	{"reports", "the same shop: loading, then its reports, cold and asked again, and queries beside them", (*Suite).reports},
	{"decode", "decoding events from protobuf", (*Suite).decode},
	{"fold", "decoding and folding events in a plain loop: the limit for ingest", (*Suite).foldLoop},
	{"ingest", "events through the durable log, shards and checkpoints", (*Suite).ingest},
	{"orders", "a new order for customers with 100, 10,000 and a million orders", (*Suite).longHistories},
	{"audiences", "ingest with and without audiences", (*Suite).audiences},
	{"new-audience", "a new audience for a million customers", (*Suite).newRule},
	{"warehouse", "ingest with and without the warehouse; the size of a retailer's order lines", (*Suite).history},
	{"peer-stream", "a fixed stream, through the shards and through the durable log, interleaved with other programs", (*Suite).peerStream},
	{"memory", "memory of a million resident customers", (*Suite).memory},
	{"query", "queries during ingest", (*Suite).query},
	{"delivery", "from an event to a webhook's call, during ingest", (*Suite).delivery},
	{"telemetry", "ingest with and without telemetry; a scrape", (*Suite).telemetry},
	{"recovery", "replaying a log; starting with a million customers", (*Suite).recovery},
	{"lists", "counts and lists of customers by expression", (*Suite).lists},
	{"inference", "throughput of models; latency of single requests; reloading versions", (*Suite).inferenceActors},
	{"drift", "comparing rows with training rows; what counting inputs adds to scoring", (*Suite).drift},
	{"threads", "folding and scoring in one process, by number of threads for models", (*Suite).threads},
	{"rabbitmq", "the log on RabbitMQ streams", (*Suite).rabbitMQ},
	{"cluster", "three nodes against one; forwarded queries; nodes that join, leave and are killed", (*Suite).cluster},
	{"import", "reading an export of 10M order lines, gathering them to orders, converting them to events", (*Suite).importFile},
	{"trackers", "calls of tracker SDKs, compared with the same events; memory of 10,000 connected browsers", (*Suite).trackers},
	{"value", "learning the parameters of forecasts from a million customers", (*Suite).value},
	{"operate", "draining a node and restoring a backup, with a million customers", (*Suite).operate},
}

// Run runs the named benchmarks, by default all.
func (s *Suite) Run(ctx context.Context, names ...string) error {
	var known []string
	for _, b := range benchmarks {
		known = append(known, b.name)
	}
	for _, name := range names {
		if !slices.Contains(known, name) {
			return fmt.Errorf("there is no benchmark %q: choose from %s", name, strings.Join(known, ", "))
		}
	}
	if s.Logger == nil {
		s.Logger = slog.New(slog.DiscardHandler)
	}
	if s.Dir != "" {
		if err := os.MkdirAll(s.Dir, 0o755); err != nil {
			return err
		}
	}
	for _, b := range benchmarks {
		if len(names) > 0 && !slices.Contains(names, b.name) {
			continue
		}
		s.say("%s: %s", b.name, b.about)
		runtime.GC()
		if err := b.run(s, ctx); err != nil {
			return fmt.Errorf("%s: %w", b.name, err)
		}
	}
	return nil
}

// nodeCommand returns the command that runs the built node with a configuration file.
func (s *Suite) nodeCommand(configFile string) local.Command {
	return local.Command{Path: filepath.Join(s.Bin, "footfall-node"), Args: []string{"--config", configFile}, Env: os.Environ()}
}

func (s *Suite) say(format string, args ...any) {
	if s.Progress != nil {
		s.Progress(fmt.Sprintf(format, args...))
	}
}

// size returns n, or a tenth of it in a quick run.
func (s *Suite) size(n int) int {
	if s.Quick {
		return max(n/10, 1)
	}
	return n
}

// dir creates a folder, which remove deletes.
func (s *Suite) dir(name string) (path string, remove func(), err error) {
	path, err = os.MkdirTemp(s.Dir, "bench-"+name+"-")
	return path, func() { _ = os.RemoveAll(path) }, err
}

// add computes the ratio of a row and appends it to Rows.
func (s *Suite) add(r Row) {
	if r.Limit > 0 {
		r.Ratio = r.Value / r.Limit
	}
	s.Rows = append(s.Rows, r)
}

// atLeast and atMost set a target for the value.
func (r Row) atLeast(v float64, target string) Row { return r.target(r.Value >= v, "≥ "+target) }
func (r Row) atMost(v float64, target string) Row  { return r.target(r.Value <= v, "≤ "+target) }

// ratioAtLeast and ratioAtMost set a target for the ratio.
func (r Row) ratioAtLeast(v float64) Row {
	return r.target(r.Value/r.Limit >= v, fmt.Sprintf("≥ %.2f of it", v))
}

func (r Row) ratioAtMost(v float64) Row {
	return r.target(r.Value/r.Limit <= v, fmt.Sprintf("≤ %.2f of it", v))
}

func (r Row) target(met bool, text string) Row {
	if r.Target != "" {
		met, text = met && *r.Met, r.Target+", "+text
	}
	r.Target, r.Met = text, &met
	return r
}

// Results is the JSON document that WriteJSON writes.
type Results struct {
	Time    time.Time `json:"time"`
	Machine Machine   `json:"machine"`
	Quick   bool      `json:"quick"`
	Rows    []Row     `json:"rows"`
}

// Machine describes the machine that the results come from.
type Machine struct {
	CPU    string `json:"cpu"`
	Cores  int    `json:"cores"`
	Memory string `json:"memory"`
	Go     string `json:"go"`
}

// ThisMachine returns the description of this machine.
func ThisMachine() Machine {
	m := Machine{CPU: runtime.GOARCH, Cores: runtime.NumCPU(), Go: runtime.Version(), Memory: memory()}
	if b, err := os.ReadFile("/proc/cpuinfo"); err == nil {
		for line := range strings.Lines(string(b)) {
			if name, ok := strings.CutPrefix(line, "model name"); ok {
				m.CPU = strings.TrimSpace(strings.TrimLeft(name, "\t :"))
				break
			}
		}
	}
	return m
}

// WriteJSON atomically writes the results to a file.
func (s *Suite) WriteJSON(path string, now time.Time) error {
	b, err := json.MarshalIndent(Results{Time: now, Machine: ThisMachine(), Quick: s.Quick, Rows: s.Rows}, "", "  ")
	if err != nil {
		return err
	}
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return err
	}
	return os.WriteFile(path, append(b, '\n'), 0o644) //nolint:gosec // results are public
}

// usage is the time, and the CPU time of this process, at one moment.
type usage struct {
	wall time.Time
	cpu  time.Duration
}

func measure() usage {
	var r syscall.Rusage
	_ = syscall.Getrusage(syscall.RUSAGE_SELF, &r)
	return usage{time.Now(), time.Duration(r.Utime.Nano() + r.Stime.Nano())}
}

// since returns the time and CPU time since u.
func (u usage) since() (wall, cpu time.Duration) {
	v := measure()
	return v.wall.Sub(u.wall), v.cpu - u.cpu
}

func perSecond(n int, d time.Duration) float64 { return float64(n) / d.Seconds() }

// median calls do n times and returns the median of its results.
func median(n int, do func() (float64, error)) (float64, error) {
	var all []float64
	for range n {
		v, err := do()
		if err != nil {
			return 0, err
		}
		all = append(all, v)
	}
	slices.Sort(all)
	return all[len(all)/2], nil
}
