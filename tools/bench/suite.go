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

	"github.com/dustin/go-humanize"
	"github.com/prometheus/procfs"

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
	// Note says why the value or the limit is incomplete, if it is.
	Note string `json:"note,omitempty"`

	// goal sets the target of a row of "shop", once its median and its baseline are known.
	goal goal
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
	// CutOffs are the days at whose end the benchmark "recommend" asks; the first day is 1.
	CutOffs []int

	Rows []Row
}

// benchmarks lists all benchmarks in the order in which they run.
var benchmarks = []struct {
	name, about string
	run         func(*Suite, context.Context) error
}{
	{"shop", "a large shop on built nodes with default settings and all models: loading, then live orders", (*Suite).shop},
	{"reports", "the same shop: loading, then its reports, cold and asked again, and queries beside them", (*Suite).reports},
	{"import", "reading an export of 10M order lines, gathering them to orders, converting them to events", (*Suite).importFile},
	{"warehouse", "the size of a real retailer's order lines in the warehouse", (*Suite).journeySize},
	{"orders", "a new order for customers with 100, 10,000 and a million orders", (*Suite).longHistories},
	{"recommend", "how well a built node's recommendations predict the next baskets of a real retailer's customers", (*Suite).recommend},
	{"peer-stream", "a fixed stream, through the shards and through the durable log, interleaved with other programs", (*Suite).peerStream},
	{"trackers", "calls of tracker SDKs, compared with the same events; memory of 10,000 connected browsers", (*Suite).trackers},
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

// atMost sets a target for the value.
func (r Row) atMost(v float64, target string) Row { return r.target(r.Value <= v, "≤ "+target) }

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
	// Customers is the size of the shop.
	Customers int   `json:"customers"`
	Rows      []Row `json:"rows"`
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
	m := Machine{CPU: runtime.GOARCH, Cores: runtime.NumCPU(), Go: runtime.Version()}
	if proc, err := procfs.NewDefaultFS(); err == nil {
		if info, err := proc.Meminfo(); err == nil && info.MemTotalBytes != nil {
			m.Memory = humanize.IBytes(*info.MemTotalBytes)
		}
	}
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
	b, err := json.MarshalIndent(Results{Time: now, Machine: ThisMachine(), Quick: s.Quick, Customers: s.size(s.Shop.Customers), Rows: s.Rows}, "", "  ")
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
	return medianOf(all), nil
}

func medianOf(values []float64) float64 { return slices.Sorted(slices.Values(values))[len(values)/2] }

// quantile returns a quantile of one or more durations, in milliseconds.
func quantile(times []time.Duration, q float64) float64 {
	return slices.Sorted(slices.Values(times))[int(q*float64(len(times)))].Seconds() * 1e3
}

// count formats a number, with k or M if it is round.
func count(n int) string {
	switch {
	case n >= 1_000_000 && n%1_000_000 == 0:
		return fmt.Sprintf("%dM", n/1_000_000)
	case n >= 1000 && n%1000 == 0:
		return fmt.Sprintf("%dk", n/1000)
	}
	return humanize.Comma(int64(n))
}
