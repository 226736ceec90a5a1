package main

import (
	"cmp"
	"context"
	_ "embed"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sync/errgroup"

	"footfall/deploy/local"
	"footfall/messages/footfallv1"
)

// ordersPerCustomer is the mean of shop.sql.
const ordersPerCustomer = 6

// ShopOptions configure the benchmark "shop". It measures built binaries from the outside, through
// the command line, HTTP and /proc, so it can compare any two builds.
type ShopOptions struct {
	// Customers is the size of the shop. A customer has six orders of three lines on average.
	Customers int
	// Nodes is the number of nodes. Several nodes share RabbitMQ, PostgreSQL and an object store.
	Nodes int
	// Shards, if not 0, is the number of shards.
	Shards int
	// Phases names the phases that follow loading.
	Phases []string
	// Duration is how long each live load runs.
	Duration time.Duration
	// MaxWait bounds each wait for idle nodes.
	MaxWait time.Duration
	// MemoryLimit, if not empty, is the memory.limit of each node.
	MemoryLimit string
	// Against, if not empty, is the baseline: the directory of a second build, or a file of results.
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

// shopPhase measures nodes that have loaded the shop, and adds rows to the run.
type shopPhase struct {
	name string
	run  func(context.Context, *shopRun) error
}

// shopPhases are in the order in which they run. The last three restart the nodes.
var shopPhases = []shopPhase{
	{"again", importAgain},
	{"single", singleOrders.measure},
	{"batches", batchedOrders.measure},
	{"max", maxOrders.measure},
	{"lists", measureLists},
	{"download", measureDownloads},
	{"recommend", measureRecommendations},
	{"failover", measureFailover},
	{"freshness", measureFreshness},
	{"quarter", measureQuarterResident},
	{"rebuild", measureRebuild},
}

func phaseNames() (names []string) {
	for _, p := range shopPhases {
		names = append(names, p.name)
	}
	return names
}

// shop loads a large shop into nodes with default settings and all models, then sends live orders.
func (s *Suite) shop(ctx context.Context) error {
	for _, name := range s.Shop.Phases {
		if !slices.Contains(phaseNames(), name) {
			return fmt.Errorf("there is no phase %q: choose from %s", name, strings.Join(phaseNames(), ", "))
		}
	}
	return s.onShop(ctx, slices.DeleteFunc(slices.Clone(shopPhases), func(p shopPhase) bool { return !slices.Contains(s.Shop.Phases, p.name) }))
}

// onShop loads the shop into each build, runs the phases, and compares the builds.
func (s *Suite) onShop(ctx context.Context, phases []shopPhase) error {
	customers := s.size(s.Shop.Customers)
	builds, baseline := []string{s.Bin}, Results{Customers: customers}
	if strings.HasSuffix(s.Shop.Against, ".json") {
		text, err := os.ReadFile(s.Shop.Against)
		if err != nil {
			return err
		}
		if err := json.Unmarshal(text, &baseline); err != nil {
			return fmt.Errorf("%s: %w", s.Shop.Against, err)
		}
	} else if s.Shop.Against != "" {
		builds = append(builds, s.Shop.Against)
	}
	dir, remove, err := s.dir("shop")
	if err != nil {
		return err
	}
	defer remove()
	file, err := generateShop(ctx, dir, customers)
	if err != nil {
		return err
	}
	var failures []error
	runs := make([][]Row, len(builds))
	for range max(s.Shop.Rounds, 1) {
		for i, bin := range builds {
			rows, err := s.runShop(ctx, bin, file, phases)
			if err != nil {
				failures = append(failures, fmt.Errorf("the build in %s: %w", bin, err))
			}
			runs[i] = append(runs[i], rows...)
		}
	}
	if len(builds) > 1 {
		baseline.Rows = medianRows(runs[1])
	}
	for _, row := range compareRows(medianRows(runs[0]), baseline.Rows, baseline.Customers != customers) {
		s.add(row)
	}
	return errors.Join(failures...)
}

// goal is the target of a row of the shop. A field that is 0 sets none.
type goal struct {
	// max bounds the value.
	max float64
	// maxRatio and minRatio bound the ratio to commit 75fe751 with the same shop.
	maxRatio, minRatio float64
	// maxGrowth bounds the ratio to a shop of another size.
	maxGrowth float64
}

func (r Row) isSame(other Row) bool { return r.Group == other.Group && r.Name == other.Name }

// medianRows merges the rows of several rounds into one row for each name.
func medianRows(rounds []Row) (rows []Row) {
	for _, row := range rounds {
		if slices.ContainsFunc(rows, row.isSame) {
			continue
		}
		var values []float64
		for _, other := range rounds {
			if row.isSame(other) {
				values, row.Note = append(values, other.Value), cmp.Or(row.Note, other.Note)
			}
		}
		row.Value = medianOf(values)
		rows = append(rows, row)
	}
	return rows
}

// compareRows sets the baselines and targets of rows. otherSize says that the baseline is a shop
// with another number of customers.
func compareRows(rows, baseline []Row, otherSize bool) []Row {
	for i, row := range rows {
		if row.goal.max > 0 {
			row = row.atMost(row.goal.max, formatValue(row.goal.max)+" "+row.Unit)
		}
		if j := slices.IndexFunc(baseline, row.isSame); j >= 0 && baseline[j].Value > 0 {
			row.Limit = baseline[j].Value
			if baseline[j].Note != "" {
				row.Against = "(" + baseline[j].Note + ")"
			}
			switch g := row.goal; {
			case otherSize && g.maxGrowth > 0:
				row = row.ratioAtMost(g.maxGrowth)
			case !otherSize && g.maxRatio > 0:
				row = row.ratioAtMost(g.maxRatio)
			case !otherSize && g.minRatio > 0:
				row = row.ratioAtLeast(g.minRatio)
			}
		}
		rows[i] = row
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

// runShop measures one build on new nodes. With an error it returns the rows that are finished.
func (s *Suite) runShop(ctx context.Context, bin string, file shopFile, phases []shopPhase) (rows []Row, err error) {
	dir, remove, err := s.dir("shop-node")
	if err != nil {
		return nil, err
	}
	defer remove()
	r := &shopRun{suite: s, file: file, dir: dir, customers: s.size(s.Shop.Customers)}
	defer func() { err = errors.Join(err, r.close(context.WithoutCancel(ctx))) }()
	if err := r.start(ctx, bin); err != nil {
		return nil, err
	}
	s.say("shop: %s, %s customers, %s order lines", bin, count(r.customers), count(int(file.lines)))
	for _, phase := range slices.Concat([]shopPhase{{"loading", loadShop}}, phases) {
		if err := phase.run(ctx, r); err != nil {
			return r.rows, fmt.Errorf("phase %s: %w", phase.name, err)
		}
	}
	return r.rows, nil
}

// loadShop imports the order file beside a few live orders and queries, and measures until the nodes are
// idle.
func loadShop(ctx context.Context, r *shopRun) error {
	r.beginGroup("loading")
	before, err := r.beginWork(ctx)
	if err != nil {
		return err
	}
	probing, stop := context.WithCancel(ctx)
	var (
		probes          errgroup.Group
		orders, queries []time.Duration
	)
	probes.Go(func() (err error) {
		orders, err = probe(ctx, probing.Done(), importProbeRate, r.orderUntilVisible)
		return err
	})
	probes.Go(func() (err error) {
		queries, err = probe(ctx, probing.Done(), importProbeRate, r.queryCustomer)
		return err
	})
	command, err := r.runImport(ctx)
	ended := time.Since(before.at)
	stop()
	if err := errors.Join(err, probes.Wait()); err != nil {
		return err
	}
	r.lines.Add(r.file.lines)
	cost, err := r.finishWork(ctx, before, r.minuteQuiet())
	if err != nil {
		return err
	}
	if err := r.checkScores(ctx, "c0"); err != nil {
		return err
	}
	r.loadingCPU = cost.totalCPU() + command[nodeCPU]
	total := float64(ordersPerCustomer * r.customers)
	r.add("CPU until idle", r.loadingCPU, "s", goal{})
	r.add("of that in the command", command[nodeCPU], "s", goal{})
	r.add("against DuckDB making Parquet of the file", r.loadingCPU/r.file.duckDBCPU.Seconds(), "times", r.alone(goal{max: 4}))
	r.add("CPU per order", r.loadingCPU*1e6/total, "µs", goal{maxGrowth: 1.5})
	r.add("written by command and nodes", (cost.counters[nodeWritten]+command[nodeWritten])/1e6, "MB", r.alone(goal{maxRatio: .25}))
	r.addServerRows(&cost, total)
	r.addPeakMemory(&cost)
	r.add("the command ends after", ended.Seconds(), "s", goal{})
	if cost.warehouse > 0 {
		r.add("the warehouse is complete after", cost.warehouse.Seconds(), "s", goal{})
	}
	r.add("idle after", cost.wall.Seconds(), "s", goal{})
	r.add("meanwhile, a query, p99", quantile(queries, .99), "ms", goal{})
	r.add("meanwhile, from a live order until queries show it, p99", quantile(orders, .99), "ms", goal{})
	if !r.busy {
		r.add("CPU while idle", 100*cost.idleCPU, "% of a core", goal{})
	}
	return r.addSizes(ctx)
}

// addSizes adds the rows about the space that the shop takes.
func (r *shopRun) addSizes(ctx context.Context) error {
	r.beginGroup("space per customer")
	customers, err := r.residents(ctx)
	if err != nil {
		return err
	}
	r.residentBytes = customers.bytes / customers.resident
	r.add("in memory", r.residentBytes, "B", goal{})
	sizes := map[string]int64{}
	if _, sizes["warehouse"], err = r.warehouseTable(ctx, ""); err != nil {
		return err
	}
	if r.servers != nil {
		sizes["log"], sizes["store"], err = r.servers.sizes(ctx)
	} else if sizes["log"], err = directorySize(filepath.Join(r.dir, "n1", "data", "log")); err == nil {
		sizes["store"], err = directorySize(filepath.Join(r.dir, "n1", "data", "store"))
	}
	if err != nil {
		return err
	}
	for _, name := range []string{"log", "store", "warehouse"} {
		r.add("in the "+name, float64(sizes[name])/customers.all, "B", goal{})
	}
	return nil
}

// importAgain imports the same file a second time, which changes no customer.
func importAgain(ctx context.Context, r *shopRun) error {
	r.beginGroup("importing the same file again")
	before, err := r.beginWork(ctx)
	if err != nil {
		return err
	}
	command, err := r.runImport(ctx)
	if err != nil {
		return err
	}
	cost, err := r.finishWork(ctx, before, r.minuteQuiet())
	if err != nil {
		return err
	}
	r.add("CPU until idle, against the first import", (cost.totalCPU()+command[nodeCPU])/r.loadingCPU, "times", goal{max: .5})
	return nil
}

// runImport imports the order file, and returns the command's CPU time and written bytes.
func (r *shopRun) runImport(ctx context.Context) (used counters, err error) {
	cmd := exec.CommandContext(ctx, filepath.Join(r.bin, "footfall"), "import", r.file.path, "--yes", "--node", r.nodes[0].GRPC)
	cmd.Dir = r.dir
	if out, err := cmd.CombinedOutput(); err != nil {
		return used, fmt.Errorf("footfall import: %w\n%s", err, out)
	}
	used[nodeCPU] = (cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime()).Seconds()
	used[nodeWritten] = float64(cmd.ProcessState.SysUsage().(*syscall.Rusage).Oublock * 512)
	return used, nil
}

// measureLists counts customers by several rules, and saves and deletes an audience. Its targets
// are for a million customers.
func measureLists(ctx context.Context, r *shopRun) error {
	if r.legacy {
		return nil
	}
	r.beginGroup("over all customers")
	const byProduct = `orders.product("p1").count() > 0 && orders.product("p2").count() == 0`
	// No condition of this rule lets the node skip a customer's orders.
	const fromMenus = `(orders.department("d1").within(days(365)).count() > 0 || orders.store("s1").count() > 0) && ` +
		`orders.within(days(365)).spend() >= 100 && return_probability > 0.5 && !("overdue" in audiences)`
	scale, node := max(1, float64(r.customers)/1e6), r.nodes[0]
	for _, c := range []struct {
		name, where string
		seconds     float64
	}{{"a count by spend", "spend_84 > 20 && since(purchase) < days(60)", 1}, {"a count by product", byProduct, 5}, {"the builder's count", fromMenus, 5}} {
		began := time.Now()
		if _, err := node.TestAudience(ctx, &footfallv1.TestAudienceRequest{Where: c.where}); err != nil {
			return err
		}
		r.add(c.name, time.Since(began).Seconds(), "s", goal{max: c.seconds * scale})
	}
	before, err := r.beginWork(ctx)
	if err != nil {
		return err
	}
	audience, err := node.SaveAudience(ctx, &footfallv1.SaveAudienceRequest{Name: "by_product", Where: byProduct})
	if err != nil {
		return err
	}
	err = local.Await(ctx, func(ctx context.Context) error {
		a, err := node.GetAudience(ctx, &footfallv1.GetAudienceRequest{Name: audience.GetName()})
		if err == nil && len(a.GetEvaluating()) > 0 {
			err = errors.New("the audience is being evaluated")
		}
		return err
	})
	if err != nil {
		return err
	}
	r.add("a new audience by product", time.Since(before.at).Seconds(), "s", goal{max: 5 * scale})
	if _, err := node.DeleteAudience(ctx, &footfallv1.DeleteAudienceRequest{Name: audience.GetName()}); err != nil {
		return err
	}
	_, err = r.finishWork(ctx, before, liveQuiet)
	return err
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
