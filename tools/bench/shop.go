package main

import (
	"context"
	_ "embed"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/dustin/go-humanize"
)

// ShopOptions configure the benchmark "shop". It measures built binaries from the outside, through
// the command line, HTTP and /proc, so it can compare any two builds.
type ShopOptions struct {
	// Customers is the size of the shop. A customer has six orders of three lines on average.
	Customers int
	// Against, if not empty, is the directory of a second build to compare with.
	Against string
	// Rounds is how often each build runs. Builds are interleaved, and rows show medians.
	Rounds int
}

// shopSQL writes the shop's order lines to large-shop.csv.
//
//go:embed shop.sql
var shopSQL string

// duckDBLoadSQL is the baseline for loading: the same file to Parquet tables of lines and orders.
const duckDBLoadSQL = `
CREATE TABLE lines AS FROM read_csv('large-shop.csv');
COPY lines TO 'lines.parquet';
COPY (SELECT order_id, any_value(customer_id) AS customer_id, min(order_date) AS order_date, any_value(store_id), sum(quantity * price)
      FROM lines GROUP BY order_id) TO 'orders.parquet';
SELECT count(*) FROM lines;`

// shopFile is the generated order file.
type shopFile struct {
	path  string
	lines int64
	// duckDBCPU is the CPU time of duckDBLoadSQL.
	duckDBCPU time.Duration
}

// shop loads a large shop into a node with default settings and all models, then sends live orders.
func (s *Suite) shop(ctx context.Context) error { return s.onShop(ctx, s.measureLiveLoads) }

// shopPhase measures a node that has loaded the shop. With an error it returns the finished rows.
type shopPhase func(context.Context, *shopNode, shopFile) ([]Row, error)

// onShop loads the shop into each build, and runs a phase.
func (s *Suite) onShop(ctx context.Context, phase shopPhase) error {
	dir, remove, err := s.dir("shop")
	if err != nil {
		return err
	}
	defer remove()
	file, err := generateShop(ctx, dir, s.size(s.Shop.Customers))
	if err != nil {
		return err
	}
	builds := []string{s.Bin}
	if s.Shop.Against != "" {
		builds = append(builds, s.Shop.Against)
	}
	var failures []error
	runs := make([][][]Row, len(builds)) // by build, round and row
	for range max(s.Shop.Rounds, 1) {
		for i, bin := range builds {
			rows, err := s.runShop(ctx, bin, file, phase)
			if err != nil {
				failures = append(failures, fmt.Errorf("the build in %s: %w", bin, err))
			}
			runs[i] = append(runs[i], rows)
		}
	}
	for _, row := range compareRuns(runs) {
		s.add(row)
	}
	return errors.Join(failures...)
}

// compareRuns returns the median rows of the first build, with the second build's medians as their
// baseline. runs is indexed by build, round and row. A failed round has only its first rows.
func compareRuns(runs [][][]Row) []Row {
	medianValue := func(build, row int) float64 {
		var values []float64
		for _, rows := range runs[build] {
			if row < len(rows) {
				values = append(values, rows[row].Value)
			}
		}
		if len(values) == 0 {
			return 0
		}
		return medianOf(values)
	}
	rows := slices.Clone(slices.MaxFunc(runs[0], func(a, b []Row) int { return len(a) - len(b) }))
	for i := range rows {
		rows[i].Value = medianValue(0, i)
		if len(runs) > 1 {
			rows[i].Limit, rows[i].Against = medianValue(1, i), "the other build"
		}
	}
	return rows
}

// generateShop writes the order file into dir and measures DuckDB on it.
func generateShop(ctx context.Context, dir string, customers int) (file shopFile, err error) {
	if _, _, err := runDuckDB(ctx, dir, fmt.Sprintf("SET VARIABLE customers = %d", customers), shopSQL); err != nil {
		return file, err
	}
	file.path = filepath.Join(dir, "large-shop.csv")
	file.lines, file.duckDBCPU, err = runDuckDB(ctx, dir, "", duckDBLoadSQL)
	return file, err
}

// runDuckDB runs setup and then sql in dir. It returns the number that the last statement yields, and
// DuckDB's CPU time for sql.
func runDuckDB(ctx context.Context, dir, setup, sql string) (result int64, cpu time.Duration, err error) {
	const script = `import duckdb, sys, time
duckdb.execute("SET enable_progress_bar = false;" + sys.stdin.read())
start = time.process_time_ns()
print(duckdb.execute(sys.argv[1]).fetchone()[0], time.process_time_ns() - start)`
	cmd := python(ctx, "-c", script, sql)
	cmd.Dir, cmd.Stdin, cmd.Stderr = dir, strings.NewReader(setup), os.Stderr
	out, err := cmd.Output()
	if err != nil {
		return 0, 0, fmt.Errorf("DuckDB: %w", err)
	}
	_, err = fmt.Sscan(string(out), &result, &cpu)
	return result, cpu, err
}

// runShop measures one build on a new node and returns the same rows for every build. With an error
// it returns the rows of the finished phases.
func (s *Suite) runShop(ctx context.Context, bin string, file shopFile, phase shopPhase) (rows []Row, err error) {
	dir, remove, err := s.dir("shop-node")
	if err != nil {
		return nil, err
	}
	defer remove()
	n, err := s.startShopNode(ctx, bin, dir)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, n.Close()) }()

	s.say("shop: %s loads %s order lines", bin, humanize.Comma(file.lines))
	if rows, err = s.loadShop(ctx, n, file); err != nil {
		return nil, fmt.Errorf("loading: %w", err)
	}
	more, err := phase(ctx, n, file)
	return append(rows, more...), err
}

func (s *Suite) measureLiveLoads(ctx context.Context, n *shopNode, _ shopFile) (rows []Row, err error) {
	for _, load := range liveLoads {
		s.say("shop: %s, live orders, %s", n.bin, load.name)
		more, err := s.sendLiveOrders(ctx, n, load)
		if err != nil {
			return rows, fmt.Errorf("live orders, %s: %w", load.name, err)
		}
		rows = append(rows, more...)
	}
	return rows, nil
}

// loadShop imports the order file and measures until the node is idle. Then it does so again.
func (s *Suite) loadShop(ctx context.Context, n *shopNode, file shopFile) ([]Row, error) {
	before, command, err := n.runImport(ctx, file)
	if err != nil {
		return nil, err
	}
	commandEnded := time.Since(before.at)
	commandCPU := command.UserTime() + command.SystemTime()
	commandWritten := float64(command.SysUsage().(*syscall.Rusage).Oublock * 512)

	n.lines = file.lines
	total, err := n.finishWork(ctx, before, s.loadingQuiet())
	if err != nil {
		return nil, err
	}
	if err := n.checkScores(ctx); err != nil {
		return nil, err
	}
	revenue, err := n.revenueByMonth(ctx)
	if err != nil {
		return nil, err
	}
	kept, err := directorySize(filepath.Join(n.dir, "data"))
	if err != nil {
		return nil, err
	}
	cpu := total.cpu + commandCPU
	if before, command, err = n.runImport(ctx, file); err != nil {
		return nil, err
	}
	again, err := n.awaitIdle(ctx, before, liveQuiet)
	againCPU := again.cpu + command.UserTime() + command.SystemTime()
	row := func(name string, value float64, unit string) Row {
		return Row{Group: "shop: loading", Name: name, Value: value, Unit: unit}
	}
	return []Row{
		row("loading "+humanize.Comma(int64(s.size(s.Shop.Customers)))+" customers: CPU until idle", cpu.Seconds(), "s"),
		row("  of that in the command", commandCPU.Seconds(), "s"),
		row("  against DuckDB making Parquet of the file ("+strconv.FormatFloat(file.duckDBCPU.Seconds(), 'f', 1, 64)+" s)",
			cpu.Seconds()/file.duckDBCPU.Seconds(), "times"),
		row("  the command ends after", commandEnded.Seconds(), "s"),
		row("  the warehouse is complete after", total.warehouse.Seconds(), "s"),
		row("  the node is idle after", total.wall.Seconds(), "s"),
		row("  peak resident memory of the node", total.peakMemory/(1<<20), "MiB"),
		row("  written to disk", (total.written+commandWritten)/1e6, "MB"),
		row("  kept on disk", float64(kept)/1e6, "MB"),
		row("  revenue by month through valid_orders in DuckDB", revenue, "s of CPU"),
		row("importing the same file again: CPU until idle", againCPU.Seconds(), "s"),
		row("  against the first import (target: at most 0.5)", againCPU.Seconds()/cpu.Seconds(), "times"),
	}, err
}

// runImport imports the order file. It returns the node's usage before, and the ended command.
func (n *shopNode) runImport(ctx context.Context, file shopFile) (before processSample, command *os.ProcessState, err error) {
	if before, err = n.sample(); err != nil {
		return before, nil, err
	}
	cmd := exec.CommandContext(ctx, filepath.Join(n.bin, "footfall"), "import", file.path, "--yes", "--node", n.GRPC)
	cmd.Dir = n.dir
	if out, err := cmd.CombinedOutput(); err != nil {
		return before, nil, fmt.Errorf("footfall import: %w\n%s", err, out)
	}
	return before, cmd.ProcessState, nil
}

// loadingQuiet returns how long a node must be idle after loading.
func (s *Suite) loadingQuiet() time.Duration {
	if s.Quick {
		return liveQuiet
	}
	return loadingQuiet
}

// revenueByMonth returns the CPU seconds of a query of the node's warehouse, with the views of its build.
func (n *shopNode) revenueByMonth(ctx context.Context) (float64, error) {
	cmd := exec.CommandContext(ctx, filepath.Join(n.bin, "footfall"), "warehouse", "views", "--node", n.GRPC)
	cmd.Dir, cmd.Stderr = n.dir, os.Stderr
	views, err := cmd.Output()
	if err != nil {
		return 0, fmt.Errorf("footfall warehouse views: %w", err)
	}
	return median(5, func() (float64, error) {
		_, cpu, err := runDuckDB(ctx, n.dir, string(views),
			"SELECT count(revenue) FROM (SELECT date_trunc('month', day), sum(spend) AS revenue FROM valid_orders GROUP BY ALL)")
		return cpu.Seconds(), err
	})
}

// directorySize returns the total size of the files below dir in bytes.
func directorySize(dir string) (size int64, err error) {
	err = filepath.WalkDir(dir, func(_ string, entry fs.DirEntry, err error) error {
		var info fs.FileInfo
		if err == nil && !entry.IsDir() {
			if info, err = entry.Info(); err == nil {
				size += info.Size()
			}
		}
		if errors.Is(err, fs.ErrNotExist) && size > 0 { // deleted by a compaction
			return nil
		}
		return err
	})
	return size, err
}

// withoutSettings removes the variables that would override a node's default settings.
func withoutSettings(environ []string) []string {
	return slices.DeleteFunc(environ, func(v string) bool { return strings.HasPrefix(v, "FOOTFALL_") })
}
