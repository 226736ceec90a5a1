package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/cenkalti/backoff/v5"
	"github.com/dustin/go-humanize"
	"golang.org/x/sync/errgroup"

	"footfall/deploy/local"
	"footfall/messages/footfallv1"
)

// shopRun is one run of the benchmark "shop" with one build: its nodes, and the rows so far.
type shopRun struct {
	suite     *Suite
	file      shopFile
	bin, dir  string
	customers int
	models    int
	// legacy is set for a build like commit 75fe751: it has memory.budget instead of memory.limit,
	// and cannot be asked to write its warehouse.
	legacy bool
	// memoryLimit is the target for the peak memory of a node, in bytes; 0 means none.
	memoryLimit uint64

	nodes []*local.Node
	// servers is nil for a single node.
	servers *shopServers
	// entries are the nodes that get requests, round-robin.
	entries []*local.Node
	http    *http.Client
	calls   atomic.Uint64
	// lines counts the accepted order lines, probes the customers of probes.
	lines, probes atomic.Int64
	// flushed is the time of the last flush of the warehouse.
	flushed time.Time

	// loadingCPU is in seconds; residentBytes is the mean memory of a resident customer.
	loadingCPU, residentBytes float64
	// group and note belong to the next row.
	group, note string
	// busy is set if the last wait for idle nodes has expired.
	busy bool
	rows []Row
}

// defaultMemoryGoal is the target for the peak memory of a node with up to a million customers.
const defaultMemoryGoal = 2 << 30

// start starts the nodes of a build, and the servers of a cluster. It sets only addresses and the
// location of the models. The caller must call close, also after an error.
func (r *shopRun) start(ctx context.Context, bin string) (err error) {
	if r.bin, err = filepath.Abs(bin); err != nil {
		return err
	}
	program, models := filepath.Join(r.bin, "footfall-node"), filepath.Join(r.dir, "models")
	help, err := exec.CommandContext(ctx, program, "--help").CombinedOutput()
	if err != nil {
		return fmt.Errorf("%s --help: %w\n%s", program, err, help)
	}
	r.legacy = !bytes.Contains(help, []byte("--memory-limit"))
	if err := os.CopyFS(models, os.DirFS(r.suite.Models)); err != nil {
		return err
	}
	// The ranker scores no customers, and the benchmark recommend measures it.
	if err := os.RemoveAll(filepath.Join(models, rankerModel)); err != nil {
		return err
	}
	contracts, _ := filepath.Glob(filepath.Join(models, "*", "1", "model.yaml")) // the pattern is valid
	r.models = len(contracts)
	r.http = &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: 256}, Timeout: 5 * time.Minute}

	options, settings, env := &r.suite.Shop, map[string]string{"models.url": "file:" + models}, withoutSettings(os.Environ())
	if options.MemoryLimit != "" {
		settings["memory.limit"] = options.MemoryLimit
		if r.memoryLimit, err = humanize.ParseBytes(options.MemoryLimit); err != nil {
			return fmt.Errorf("--memory-limit: %w", err)
		}
	} else if r.customers <= 1_000_000 {
		r.memoryLimit = defaultMemoryGoal
	}
	if options.Shards > 0 {
		settings["shards"] = strconv.Itoa(options.Shards)
	}
	if options.Nodes > 1 {
		r.servers = &shopServers{}
		if err := r.servers.start(ctx, r.dir); err != nil {
			return err
		}
		maps.Copy(settings, r.servers.settings())
		env = append(env, "AWS_ACCESS_KEY_ID="+local.S3AccessKey, "AWS_SECRET_ACCESS_KEY="+local.S3SecretKey)
	}
	for i := range max(options.Nodes, 1) {
		name := "n" + strconv.Itoa(i+1)
		dir := filepath.Join(r.dir, name)
		if err := os.Mkdir(dir, 0o700); err != nil {
			return err
		}
		n, err := local.NewNode(local.NodeOptions{Name: name, Dir: dir, Settings: settings, Command: func(file string) local.Command {
			return local.Command{Path: program, Args: []string{"--config", file}, Dir: dir, Env: append(slices.Clip(env), "TMPDIR="+dir)}
		}})
		if err != nil {
			return err
		}
		r.nodes = append(r.nodes, n)
	}
	r.entries = r.nodes
	if err := local.JoinNodes(r.nodes...); err != nil {
		return err
	}
	return r.restart(ctx)
}

// close ends the nodes and the servers.
func (r *shopRun) close(ctx context.Context) error {
	err := local.CloseNodes(r.nodes)
	if r.servers != nil {
		err = errors.Join(err, r.servers.stop(ctx))
	}
	return err
}

// restart shuts the running nodes down gracefully, starts all, and waits until they share the shards.
func (r *shopRun) restart(ctx context.Context) error {
	for _, step := range []func(*local.Node, context.Context) error{(*local.Node).Stop, (*local.Node).Start, (*local.Node).AwaitReady} {
		var group errgroup.Group
		for _, n := range r.nodes {
			group.Go(func() error { return step(n, ctx) })
		}
		if err := group.Wait(); err != nil {
			return err
		}
	}
	r.flushed = time.Time{}
	if r.servers == nil {
		return nil
	}
	_, err := r.nodes[0].AwaitBalance(ctx, len(r.nodes))
	return err
}

// restartWith restarts the nodes with another value of a setting.
func (r *shopRun) restartWith(ctx context.Context, key, value string) error {
	for _, n := range r.nodes {
		n.Settings[key] = value
	}
	return r.restart(ctx)
}

// Notes of rows whose work was not measured completely, or not alone.
const (
	notIdle   = "still busy at the end"
	afterBusy = "includes earlier work"
)

// beginGroup sets the group of the following rows.
func (r *shopRun) beginGroup(name string) {
	r.group, r.note = name, ""
	r.suite.say("%s, %s:", time.Now().Format(time.TimeOnly), name)
}

// add adds a row, and reports it at once.
func (r *shopRun) add(name string, value float64, unit string, g goal) {
	row := Row{Group: r.group, Name: name, Value: value, Unit: unit, Note: r.note, goal: g}
	r.rows = append(r.rows, row)
	r.suite.say("  %s: %s %s", row.title(), formatValue(value), unit)
}

// value returns the value of an earlier row, or 0.
func (r *shopRun) value(group, name string) float64 {
	if i := slices.IndexFunc(r.rows, Row{Group: group, Name: name}.isSame); i >= 0 {
		return r.rows[i].Value
	}
	return 0
}

// alone returns a goal that applies only to a single node.
func (r *shopRun) alone(g goal) goal {
	if r.servers != nil {
		return goal{}
	}
	return g
}

func (r *shopRun) addPeakMemory(cost *workCost) {
	r.add("peak memory of a node", cost.peakMemory/(1<<20), "MiB", goal{max: float64(r.memoryLimit >> 20)})
}

// residentCount counts the customers of all shards. bytes is the memory of the resident ones.
type residentCount struct{ all, resident, bytes float64 }

func (r *shopRun) residents(ctx context.Context) (c residentCount, err error) {
	list, err := r.nodes[0].ListShards(ctx, &footfallv1.ListShardsRequest{})
	for _, s := range list.GetShards() {
		c.all += float64(s.GetCustomers())
		c.resident += float64(min(s.GetResident(), s.GetCustomers())) // pages of orders are residents, too
		c.bytes += float64(s.GetResidentBytes())
	}
	return c, err
}

// warehouseTable returns the number of rows and bytes of a table, or of all tables for "".
func (r *shopRun) warehouseTable(ctx context.Context, table string) (rows, size int64, err error) {
	list, err := r.nodes[0].ListWarehouseFiles(ctx, &footfallv1.ListWarehouseFilesRequest{Table: table})
	for _, f := range list.GetFiles() {
		rows, size = rows+int64(f.GetRows()), size+int64(f.GetBytes())
	}
	return rows, size, err
}

// errUnscored reports that a customer lacks the score of a model.
var errUnscored = errors.New("not every model has scored the customer")

// checkScores returns errUnscored unless every model has scored a customer.
func (r *shopRun) checkScores(ctx context.Context, id string) error {
	body, err := r.callWithRetry(ctx, http.MethodGet, "/v1/customers/"+id, "")
	if err != nil {
		return err
	}
	var customer struct{ Scores []json.RawMessage }
	if err := json.Unmarshal(body, &customer); err != nil {
		return err
	}
	if len(customer.Scores) != r.models {
		return fmt.Errorf("%w: %s has %d of %d scores", errUnscored, id, len(customer.Scores), r.models)
	}
	return nil
}

// statusError is an HTTP response other than 200.
type statusError struct {
	code int
	body string
}

func (e *statusError) Error() string { return fmt.Sprintf("HTTP status %d: %s", e.code, e.body) }

// hasStatus reports whether err is a response with one of the codes.
func hasStatus(err error, codes ...int) bool {
	status, ok := errors.AsType[*statusError](err)
	return ok && slices.Contains(codes, status.code)
}

// callWithRetry is call, repeated while the node is overloaded or unavailable.
func (r *shopRun) callWithRetry(ctx context.Context, method, path, ndjson string) ([]byte, error) {
	return backoff.Retry(ctx, func() ([]byte, error) {
		body, err := r.call(ctx, method, path, ndjson)
		if hasStatus(err, http.StatusTooManyRequests, http.StatusServiceUnavailable, http.StatusGatewayTimeout) {
			return nil, err
		}
		return body, backoff.Permanent(err)
	}, backoff.WithBackOff(backoff.NewConstantBackOff(50*time.Millisecond)))
}

// call sends an HTTP request with an optional NDJSON body to the next node, and returns the body of
// the response.
func (r *shopRun) call(ctx context.Context, method, path, ndjson string) ([]byte, error) {
	return r.callNode(ctx, r.entries[r.calls.Add(1)%uint64(len(r.entries))], method, path, ndjson)
}

func (r *shopRun) callNode(ctx context.Context, n *local.Node, method, path, ndjson string) ([]byte, error) {
	req, err := http.NewRequestWithContext(ctx, method, "http://"+n.HTTP+path, strings.NewReader(ndjson))
	if err != nil {
		return nil, err
	}
	req.Header.Set("Content-Type", "application/x-ndjson")
	resp, err := r.http.Do(req)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if err == nil && resp.StatusCode != http.StatusOK {
		err = &statusError{resp.StatusCode, string(body)}
	}
	return body, err
}

// sleep waits for a duration or until ctx ends.
func sleep(ctx context.Context, d time.Duration) error {
	select {
	case <-time.After(d):
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}
