package main

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"footfall/actors"
	"footfall/behavior"
	"footfall/internal/datasets"
	"footfall/internal/warehouse"
	"footfall/messages"
	"footfall/messages/footfallv1"
	"footfall/store/storage"
)

// historyEngine is an engine that writes a warehouse.
type historyEngine struct {
	*engine
	writer *warehouse.Writer
}

func (s *Suite) openHistory(ctx context.Context, dir string) (r historyEngine, err error) {
	r.engine = &engine{}
	if r.storage, err = s.openStorage(dir); err != nil {
		return r, err
	}
	cfg := s.hostConfig()
	cfg.KeepOutcomes, cfg.CheckpointInterval = true, time.Second // the writer gets the events at once
	if r.host, err = actors.NewHost(cfg, r.storage.Log, r.storage.Store, nil); err != nil {
		return r, errors.Join(err, r.storage.Close())
	}
	w, err := warehouse.Open(ctx, filepath.Join(dir, "warehouse"))
	if err != nil {
		return r, err
	}
	r.writer = warehouse.NewWriter(warehouse.Options{
		Warehouse: w, Identity: storage.Identity(cfg.Shards, cfg.Location, cfg.Currency), Shards: r.host, Store: r.storage.Store, Log: r.storage.Log, SingleNode: true, Interval: time.Second, Calendar: behavior.NewCalendar(time.UTC),
		Predicts: func(string, string) string { return "" },
		Now:      time.Now, Logger: s.Logger, Registry: prometheus.NewRegistry(),
	})
	r.host.WhileOwned(r.writer.Own)
	return r, r.host.Start(ctx)
}

// finish waits until the warehouse has at least some events, and its files have not changed for a
// given duration.
func (r historyEngine) finish(ctx context.Context, events int) error {
	const quiet = 3 * time.Second
	var (
		last []warehouse.FileInfo
		at   time.Time
	)
	for {
		files, _ := r.writer.Files()
		if !slices.Equal(files, last) {
			last, at = files, time.Now()
		} else if time.Since(at) > quiet && eventsIn(files) >= events {
			return nil
		}
		select {
		case <-time.After(10 * time.Millisecond):
		case <-ctx.Done():
			return fmt.Errorf("the warehouse has %d of %d events: %w", eventsIn(files), events, ctx.Err())
		}
	}
}

func eventsIn(files []warehouse.FileInfo) (rows int) {
	for _, f := range files {
		if f.Table == warehouse.Events.Name {
			rows += int(f.Rows)
		}
	}
	return rows
}

// journeySize measures the warehouse's size for the Complete Journey, a year of real orders.
func (s *Suite) journeySize(ctx context.Context) error {
	data, err := datasets.Open(ctx, "completejourney", datasets.Options{})
	if err != nil {
		s.say("  warehouse: no size of the Complete Journey: %v", err)
		return nil
	}
	dir, remove, err := s.dir("journey")
	if err != nil {
		return err
	}
	defer remove()
	r, err := s.openHistory(ctx, dir)
	if err != nil {
		return err
	}
	batches, lines, events := map[int][]*footfallv1.Event{}, 0, 0
	send := func(shard int) error {
		err := r.host.Append(ctx, shard, batches[shard])
		batches[shard] = nil
		return err
	}
	for ev, err := range data.Events(ctx) {
		if err != nil {
			return err
		}
		shard := messages.ShardOf(ev.GetCustomerId(), shards)
		batches[shard] = append(batches[shard], ev)
		lines += len(ev.GetPurchase().GetLines())
		events++
		if len(batches[shard]) == 100 {
			if err := send(shard); err != nil {
				return err
			}
		}
	}
	for shard := range batches {
		if err := send(shard); err != nil {
			return err
		}
	}
	if err := errors.Join(r.host.WaitIdle(ctx, false), r.host.Checkpoint(ctx), r.finish(ctx, events)); err != nil {
		return err
	}
	bytes := int64(0)
	files, _ := r.writer.Files()
	for _, f := range files {
		bytes += f.Bytes
	}
	s.add(Row{
		Group: "warehouse", Name: fmt.Sprintf("size of the %s events and %s order lines of the Complete Journey, in %d files", count(events), count(lines), len(files)),
		Value: float64(bytes) / float64(lines), Unit: "bytes/line",
	}.atMost(10, "10"))
	return r.close(ctx)
}
