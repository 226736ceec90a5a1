package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"time"
)

// measureRebuild stops the nodes, rebuilds their data, and starts them on the result. It counts the
// CPU of the command, the servers and the nodes until these have scored all customers and are idle.
func measureRebuild(ctx context.Context, r *shopRun) error {
	if r.legacy {
		return nil
	}
	r.beginGroup("rebuilding")
	for _, n := range r.nodes {
		if err := n.Stop(ctx); err != nil {
			return err
		}
	}
	args, settings, err := r.rebuildLocations(ctx)
	if err != nil {
		return err
	}
	for _, n := range r.nodes {
		maps.Copy(n.Settings, settings)
		delete(n.Settings, "debug.customer_memory")
		if err := n.WriteConfig(); err != nil {
			return err
		}
	}
	before := sample{at: time.Now()}
	cmd := exec.CommandContext(ctx, filepath.Join(r.bin, "footfall"), append(args, "--config", r.nodes[0].ConfigFile(), "--output", "json")...)
	cmd.Dir, cmd.Env, cmd.Stderr = r.dir, append(withoutSettings(os.Environ()), "TMPDIR="+r.dir), os.Stderr
	if r.servers != nil {
		cmd.Env = append(cmd.Env, r.servers.objects.Env()...)
		if err := r.servers.read(ctx, &before.counters); err != nil {
			return err
		}
	}
	out, err := cmd.Output()
	if err != nil {
		return fmt.Errorf("footfall rebuild: %w", err)
	}
	ended := time.Since(before.at)
	var result struct {
		Orders float64
		Lost   *struct{}
	}
	if err := json.Unmarshal(out, &result); err != nil || result.Lost != nil {
		return errors.Join(fmt.Errorf("footfall rebuild has printed %s", out), err)
	}
	if err := r.restart(ctx); err != nil {
		return err
	}
	cost, err := r.finishWork(ctx, before, r.minuteQuiet())
	if err != nil {
		return err
	}
	// The live orders have made the most frequent customers shared IDs, which get no scores.
	if err := r.checkScores(ctx, fmt.Sprint("c", r.customers/50)); err != nil {
		return err
	}
	command := (cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime()).Seconds()
	perOrder := (cost.totalCPU() + command) * 1e6 / result.Orders // earlier phases have added orders
	r.add("CPU until idle", cost.totalCPU()+command, "s", goal{})
	r.add("of that in the command", command, "s", goal{})
	r.add("CPU per order", perOrder, "µs", goal{})
	r.add("against the import", perOrder/r.value("loading", "CPU per order"), "times", goal{max: 1})
	r.add("peak memory of the command", float64(cmd.ProcessState.SysUsage().(*syscall.Rusage).Maxrss)/(1<<10), "MiB", goal{max: defaultMemoryGoal >> 20})
	r.add("the command ends after", ended.Seconds(), "s", goal{})
	return nil
}

// rebuildLocations returns the command with the nodes' current locations, and the settings for new
// ones.
func (r *shopRun) rebuildLocations(ctx context.Context) (args []string, settings map[string]string, err error) {
	const name = "rebuilt"
	if r.servers == nil {
		to := filepath.Join(r.dir, name)
		return []string{"rebuild", "--from", filepath.Join(r.dir, "n1", "data")},
			map[string]string{"log.url": "pebble:" + filepath.Join(to, "log"), "store.url": "pebble:" + filepath.Join(to, "store")}, nil
	}
	old := r.servers.settings()
	settings = map[string]string{"warehouse.url": r.servers.warehouseURL(name)}
	if settings["log.url"], err = r.servers.cluster.Broker.VHost(ctx, name); err == nil {
		settings["store.url"], err = r.servers.cluster.Postgres.CreateDatabase(ctx, name)
	}
	return []string{"rebuild", "--from", old["warehouse.url"], "--old-log", old["log.url"], "--old-store", old["store.url"]}, settings, err
}
