package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/prometheus/common/expfmt"
	"github.com/prometheus/common/model"
	"github.com/prometheus/procfs"

	"footfall/deploy/local"
)

// A node is idle once it has stayed below idleCPU and idleWrites for a quiet period. The period
// itself is not counted.
const (
	// idleCPU is a share of one core.
	idleCPU = 0.1
	// idleWrites is in bytes per second.
	idleWrites = 50_000
	// liveQuiet is longer than the checkpoint interval plus the warehouse writer's polling interval.
	liveQuiet = 16 * time.Second
	// loadingQuiet also covers the jobs that run once a minute, such as log retention.
	loadingQuiet = 65 * time.Second
	// idleTimeout bounds the wait for an idle node.
	idleTimeout = 2 * time.Hour
)

// shopNode is the node that the benchmark "shop" measures.
type shopNode struct {
	*local.Node
	bin, dir string
	models   int
	http     *http.Client
	// lines is the number of order lines that the node has accepted.
	lines int64
}

// startShopNode starts a node in dir. It sets only the listen addresses and the models.
func (s *Suite) startShopNode(ctx context.Context, bin, dir string) (_ *shopNode, err error) {
	n := &shopNode{dir: dir, http: &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: 256}, Timeout: time.Minute}}
	if n.bin, err = filepath.Abs(bin); err != nil {
		return nil, err
	}
	models := filepath.Join(dir, "models")
	if err := os.CopyFS(models, os.DirFS(s.Models)); err != nil {
		return nil, err
	}
	contracts, _ := filepath.Glob(filepath.Join(models, "*", "1", "model.yaml")) // the pattern is valid
	n.models = len(contracts)
	n.Node, err = local.NewNode(local.NodeOptions{
		Name: "n1", Dir: dir, Settings: map[string]string{"models.url": "file:" + models},
		Command: func(file string) local.Command {
			return local.Command{
				Path: filepath.Join(n.bin, "footfall-node"), Args: []string{"--config", file}, Dir: dir, Env: withoutSettings(os.Environ()),
			}
		},
	})
	if err != nil {
		return nil, err
	}
	if err := n.restart(ctx); err != nil {
		return nil, errors.Join(err, n.Close())
	}
	return n, nil
}

// restart shuts the node down gracefully if it runs, starts it, and waits until it is ready.
func (n *shopNode) restart(ctx context.Context) error {
	if err := n.Stop(ctx); err != nil {
		return err
	}
	if err := n.Start(ctx); err != nil {
		return err
	}
	return n.AwaitReady(ctx)
}

// processSample is the resource usage of the node's process since its start.
type processSample struct {
	at  time.Time
	cpu time.Duration
	// written and peakMemory are in bytes.
	written, peakMemory float64
}

func (n *shopNode) sample() (processSample, error) {
	if err := n.Crashed(); err != nil {
		return processSample{}, err
	}
	p, err := procfs.NewProc(n.Process().Pid())
	if err != nil {
		return processSample{}, err
	}
	stat, statErr := p.Stat()
	status, statusErr := p.NewStatus()
	counters, ioErr := p.IO()
	return processSample{
		at: time.Now(), cpu: time.Duration(stat.CPUTime() * float64(time.Second)),
		written: float64(counters.WriteBytes), peakMemory: float64(status.VmHWM),
	}, errors.Join(statErr, statusErr, ioErr)
}

// workCost is the total cost of some work, including the work that the node defers.
type workCost struct {
	// wall is the time until the node was idle; warehouse is the time until the warehouse had every
	// order line.
	wall, warehouse, cpu time.Duration
	// written and peakMemory are in bytes.
	written, peakMemory float64
}

// finishWork waits until scores, audiences, checkpoints, the warehouse and compactions are
// complete, and returns the cost since the sample before.
//
// The warehouse writer holds a small remainder back for warehouse.interval, an hour by default, but
// right after a start it writes the remainders of the shards that are active by then. So finishWork
// restarts the node until the warehouse is complete, and adds the cost by which these restarts exceed
// a further one.
func (n *shopNode) finishWork(ctx context.Context, before processSample, quiet time.Duration) (workCost, error) {
	cost, err := n.awaitIdle(ctx, before, quiet)
	if err != nil || cost.warehouse > 0 {
		return cost, err
	}
	var restarts []workCost
	for len(restarts) < 2 || restarts[len(restarts)-2].warehouse == 0 {
		if len(restarts) == maxRestarts {
			lines, err := n.warehouseLines(ctx)
			return cost, errors.Join(fmt.Errorf("after %d restarts the warehouse has %d order lines, but the node accepted %d", maxRestarts, lines, n.lines), err)
		}
		if err := n.restart(ctx); err != nil {
			return cost, err
		}
		restart, err := n.awaitIdle(ctx, processSample{at: time.Now()}, liveQuiet)
		if err != nil {
			return cost, err
		}
		restarts = append(restarts, restart)
	}
	plain := restarts[len(restarts)-1]
	for _, restart := range restarts {
		cost.cpu += max(restart.cpu-plain.cpu, 0)
		cost.written += max(restart.written-plain.written, 0)
		cost.wall += max(restart.wall-plain.wall, 0)
	}
	cost.warehouse = cost.wall
	return cost, nil
}

// maxRestarts bounds the restarts of finishWork.
const maxRestarts = 8

// awaitIdle waits until the node has been idle for the quiet period and reports no backlog. The
// result's warehouse is 0 if the warehouse is still incomplete.
func (n *shopNode) awaitIdle(ctx context.Context, before processSample, quiet time.Duration) (cost workCost, err error) {
	ctx, cancel := context.WithTimeoutCause(ctx, idleTimeout, fmt.Errorf("the node is still busy after %v", idleTimeout))
	defer cancel()
	ticker := time.NewTicker(time.Second)
	defer ticker.Stop()
	var window []processSample // the samples of the last quiet period
	for {
		now, err := n.sample()
		if err != nil {
			return cost, err
		}
		if cost.warehouse == 0 {
			if lines, err := n.warehouseLines(ctx); err != nil {
				return cost, err
			} else if lines == n.lines {
				cost.warehouse = now.at.Sub(before.at)
			}
		}
		window = append(window, now)
		for len(window) > 1 && now.at.Sub(window[1].at) >= quiet {
			window = window[1:]
		}
		if first := window[0]; now.at.Sub(first.at) >= quiet && isIdle(window) {
			if backlog, err := n.hasBacklog(ctx); err != nil {
				return cost, err
			} else if !backlog {
				cost.wall, cost.cpu = first.at.Sub(before.at), first.cpu-before.cpu
				cost.written, cost.peakMemory = now.written-before.written, now.peakMemory
				return cost, nil
			}
			window = nil
		}
		select {
		case <-ticker.C:
		case <-ctx.Done():
			return cost, context.Cause(ctx)
		}
	}
}

// isIdle reports whether usage stayed below the idle limits in every five consecutive samples. The
// mean of the whole window would hide a short burst of work.
func isIdle(window []processSample) bool {
	const span = 5
	for i := span; i < len(window); i++ {
		from, to := window[i-span], window[i]
		seconds := to.at.Sub(from.at).Seconds()
		if (to.cpu-from.cpu).Seconds() > idleCPU*seconds || to.written-from.written > idleWrites*seconds {
			return false
		}
	}
	return true
}

// backlogGauges are all 0 when the node has no work queued.
var backlogGauges = []string{
	"footfall_shard_lag_messages", "footfall_shard_unscored_customers", "footfall_shard_undecided_customers", "footfall_warehouse_late_seconds",
}

func (n *shopNode) hasBacklog(ctx context.Context) (bool, error) {
	body, err := n.call(ctx, http.MethodGet, "/metrics", "")
	if err != nil {
		return false, err
	}
	parser := expfmt.NewTextParser(model.UTF8Validation)
	families, err := parser.TextToMetricFamilies(strings.NewReader(string(body)))
	if err != nil {
		return false, err
	}
	for _, name := range backlogGauges {
		if families[name] == nil {
			return false, fmt.Errorf("the node has no metric %s", name)
		}
		for _, m := range families[name].GetMetric() {
			if m.GetGauge().GetValue() > 0 {
				return true, nil
			}
		}
	}
	return false, nil
}

// warehouseLines returns the number of order lines in the warehouse.
func (n *shopNode) warehouseLines(ctx context.Context) (lines int64, err error) {
	var list struct {
		Files []struct {
			Table string
			Rows  json.Number
		}
	}
	if err := n.getJSON(ctx, "/v1/warehouse/files", &list); err != nil {
		return 0, err
	}
	for _, f := range list.Files {
		rows, err := f.Rows.Int64()
		if err != nil {
			return 0, err
		}
		if f.Table == "order_lines" {
			lines += rows
		}
	}
	return lines, nil
}

// checkScores returns an error unless every model has scored the shop's most frequent customer.
func (n *shopNode) checkScores(ctx context.Context) error {
	var customer struct{ Scores []json.RawMessage }
	if err := n.getJSON(ctx, "/v1/customers/c0", &customer); err != nil {
		return err
	}
	if len(customer.Scores) != n.models {
		return fmt.Errorf("customer c0 has %d scores, but there are %d models", len(customer.Scores), n.models)
	}
	return nil
}

func (n *shopNode) getJSON(ctx context.Context, path string, into any) error {
	body, err := n.call(ctx, http.MethodGet, path, "")
	if err != nil {
		return err
	}
	return json.Unmarshal(body, into)
}

// statusError is an HTTP response other than 200.
type statusError struct {
	code int
	body string
}

func (e *statusError) Error() string { return fmt.Sprintf("HTTP status %d: %s", e.code, e.body) }

// call sends an HTTP request with an optional NDJSON body and returns the response body.
func (n *shopNode) call(ctx context.Context, method, path, ndjson string) ([]byte, error) {
	req, err := http.NewRequestWithContext(ctx, method, "http://"+n.HTTP+path, strings.NewReader(ndjson))
	if err != nil {
		return nil, err
	}
	req.Header.Set("Content-Type", "application/x-ndjson")
	resp, err := n.http.Do(req)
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
