package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"footfall/actors"
	"footfall/actors/audiences/expression"
	"footfall/actors/listing"
	"footfall/inference"
	"footfall/internal/api"
	"footfall/internal/learning/monitor"
	"footfall/internal/warehouse"
	"footfall/internal/warehouse/reports"
	"footfall/messages/footfallv1"
)

// openReports sets up the reports, if the node writes a warehouse and can run SQL.
func (n *Node) openReports(engine reports.Engine, reg prometheus.Registerer) (api.Reports, error) {
	n.monitor = &monitor.Service{Store: n.documents, Serving: n.serving}
	if n.warehouse == nil {
		return nil, nil
	}
	gauges := &reports.Gauges{}
	reg.MustRegister(gauges)
	n.monitor.Register(reg)
	if engine == nil {
		return nil, nil
	}
	if err := n.ensureScratch(); err != nil {
		return nil, err
	}
	if err := n.warehouse.Warehouse.OpenCache(filepath.Join(n.scratch.dir, "warehouse"), n.cfg.WarehouseCache); err != nil {
		return nil, fmt.Errorf("reports.dir: %w", err)
	}
	n.host.WhileOwned(func(ctx context.Context, shard int, _ uint64) {
		if shard == 0 { // one node of the cluster does it
			n.exportReports(ctx, gauges)
		}
	})
	return reports.New(reports.Options{
		Reports:   reports.Shipped(),
		Engine:    engine,
		Warehouse: n.warehouse.Warehouse,
		Dir:       n.scratch.dir,
		Memory:    n.split.Report,
		Borrow:    n.memory.Borrow,
		Threads:   cmp.Or(n.cfg.ReportsThreads, max(1, inference.Cores/2)),
		Timezone:  n.cfg.Location.String(),
		Currency:  n.cfg.Currency,
		Shards:    n.reportShards,
		Files:     n.reportFiles,
		Freshen:   n.warehouse.Freshen,
		Partial:   n.warehouse.IsPartial,
		Catalogue: n.host.Catalogue,
		Value:     n.host.Value,
		CheckRule: func(ctx context.Context, where string) ([]string, error) { return n.api.CheckRule(ctx, where) },
		Select:    n.selectForReport,
	}), nil
}

// selectForReport calls each with the customers of a shard that match an expression.
func (n *Node) selectForReport(ctx context.Context, shard int, where *expression.Expression, each func(*expression.Source)) error {
	_, err := n.host.Select(ctx, shard, &listing.Request{Where: where, Limit: 1, Each: each})
	if _, moved := errors.AsType[*actors.NotActiveError](err); moved {
		return reports.ErrShardMoved
	}
	return err
}

// reportShards returns the requested shards whose files this node knows, and their latest current
// day. The files of a single node have the rows of all shards, so it answers for all or none.
func (n *Node) reportShards(ctx context.Context, requested []uint32) (shards []int, today int32) {
	_, known := n.warehouse.Files()
	var all []int
	for _, shard := range requested {
		all = append(all, int(shard))
		if day, err := n.host.Today(ctx, int(shard)); err == nil && slices.Contains(known, int(shard)) {
			shards, today = append(shards, int(shard)), max(today, day)
		}
	}
	if len(shards) > 0 && !n.cfg.Clustered() {
		return all, today
	}
	return shards, today
}

// reportFiles lists the committed files that have rows of the given shards.
func (n *Node) reportFiles(shards []int) (out []warehouse.File, err error) {
	files, known := n.warehouse.Files()
	for _, shard := range shards {
		if len(known) == 0 || n.cfg.Clustered() && !slices.Contains(known, shard) {
			return nil, reports.ErrShardMoved
		}
	}
	for _, f := range files {
		if f.Shard == warehouse.AllShards && len(shards) > 0 || slices.Contains(shards, f.Shard) {
			out = append(out, f.File)
		}
	}
	return out, nil
}

// exportReports computes the reports for the dashboards and the model monitor: at the start, at the
// end of each day, after an import, and when the events have grown by a quarter. The reports cover
// whole days, so they do not flush the warehouse, and may lack the newest events. Those that only
// dashboards need read all orders, so they wait until the metrics are scraped.
func (n *Node) exportReports(ctx context.Context, to *reports.Gauges) {
	defer to.Clear()
	defer n.monitor.Clear()
	t := time.NewTicker(max(100*time.Millisecond, min(time.Minute, n.cfg.WarehouseInterval)))
	defer t.Stop()
	type cause struct {
		today   int32
		ended   string
		imports uint64
		scraped bool
	}
	var (
		shown           cause
		events, changed = int64(0), true
	)
	for {
		select {
		case <-t.C:
		case <-ctx.Done():
			return
		}
		today, err := n.host.Today(ctx, 0)
		now := cause{today, n.warehouse.LastDay(0), n.warehouse.FlushRequests(), to.Collected()}
		files, owned := n.warehouse.Files()
		until, _ := n.warehouse.Freshen(ctx, owned, warehouse.NoFlush)
		incomplete, rows := len(owned) == 0 || until.IsZero(), eventRows(files)
		if changed = changed || now != shown || rows > events*5/4+minGrowth; err != nil || incomplete || !changed {
			continue
		}
		shown, events, changed = now, rows, false
		made := map[string]*footfallv1.Report{}
		for _, r := range reports.Shipped() {
			if r.Gauges == nil || !now.scraped && r.Name != "drift" && r.Name != "quality" {
				continue
			}
			request := &footfallv1.GetReportRequest{Name: r.Name}
			if r.EndOfDay && now.ended != "" {
				request.Parameters = map[string]string{"date": now.ended}
			}
			report, err := n.api.Report(ctx, request)
			if err != nil {
				changed = true
				if ctx.Err() == nil {
					n.logger.Warn("a report could not be made for dashboards; retrying", "report", r.Name, "error", err)
				}
				continue
			}
			if report.GetCompleteUntil() == nil || len(report.GetMissing()) > 0 { // another node is behind: the numbers would stay wrong for a day
				changed = true
				break
			}
			made[r.Name] = report
			to.Set(r, report)
		}
		drift, quality := made["drift"], made["quality"]
		if drift == nil || quality == nil {
			continue
		}
		if err := n.monitor.Update(ctx, drift, quality); err != nil && ctx.Err() == nil {
			changed = true
			n.logger.Warn("the findings about models could not be stored; retrying", "error", err)
		}
	}
}

// minGrowth is the number of new events for which reports are not exported again on the same day.
const minGrowth = 1000

func eventRows(files []warehouse.FileInfo) (rows int64) {
	for _, f := range files {
		if f.Table == warehouse.Events.Name {
			rows += f.Rows
		}
	}
	return rows
}
