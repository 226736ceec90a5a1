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
	"footfall/messages/health"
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
		Reports:       reports.Shipped(),
		Engine:        engine,
		Warehouse:     n.warehouse.Warehouse,
		Dir:           n.scratch.dir,
		Memory:        n.split.Report,
		Borrow:        n.memory.Borrow,
		Threads:       cmp.Or(n.cfg.ReportsThreads, max(1, inference.Cores/2)),
		Timezone:      n.cfg.Location.String(),
		Currency:      n.cfg.Currency,
		Shards:        n.reportShards,
		Files:         n.reportFiles,
		Freshen:       n.warehouse.Freshen,
		Partial:       n.warehouse.IsPartial,
		Catalogue:     n.host.Catalogue,
		Shop:          n.host.Shop,
		RankerQuality: n.ranking.Quality,
		Campaigns:     n.currentCampaigns,
		CheckRule:     func(ctx context.Context, where string) ([]string, error) { return n.api.CheckRule(ctx, where) },
		Select:        n.selectForReport,
	}), nil
}

// currentCampaigns returns all campaigns, also one that another node has just started.
func (n *Node) currentCampaigns(ctx context.Context) ([]*footfallv1.Campaign, error) {
	if err := n.campaigns.Sync(ctx); err != nil {
		return nil, err
	}
	return n.campaigns.List(), nil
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

const (
	// minGrowth is the number of new events for which reports are not exported again at once.
	minGrowth = 1000
	// exportIdleFactor limits the CPU share of the exports that only refresh numbers: the next one
	// waits this many times as long as the last export took.
	exportIdleFactor = 50
	// maxExportWaits is the number of polls for which an export waits for the warehouse.
	maxExportWaits = 5
	// bulkRate is the rate from which a node's events count as an import, per second.
	bulkRate = 1000
)

// exportReports computes the reports for the dashboards and the model monitor: at the start, at the
// end of each day, after an import, and when the events have grown by a quarter. It refreshes them
// after any other change of the warehouse, as often as exportIdleFactor allows. Those that only
// dashboards need read all orders, so they wait until the metrics are scraped.
//
// An export waits while the warehouse lacks many events, which may be half an import. Steady traffic
// on a young node looks the same until its next write, so then an export flushes the warehouse.
func (n *Node) exportReports(ctx context.Context, to *reports.Gauges) {
	defer to.Clear()
	defer n.monitor.Clear()
	poll := max(100*time.Millisecond, min(time.Minute, n.cfg.WarehouseInterval))
	t := time.NewTicker(poll)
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
		folded          uint64
		waited          int       // polls since the warehouse was complete or an import ran
		last, next      time.Time // the end of the last export, and the earliest refresh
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
		rows, before := eventRows(files), folded
		if folded = n.foldedEvents(); float64(folded)-float64(before) > bulkRate*poll.Seconds() {
			waited = 0
		}
		changed = changed || now != shown || rows > events*5/4+minGrowth
		mayRefresh := now.scraped && !n.now().Before(next)
		// The files of other nodes are unknown here. They change once per interval.
		refresh := mayRefresh && (rows != events || n.cfg.Clustered() && n.now().Sub(last) >= n.cfg.WarehouseInterval)
		flush := mayRefresh && waited >= maxExportWaits
		switch {
		case err != nil || len(owned) == 0:
			continue
		case until.IsZero() && !flush:
			waited++
			continue
		case !changed && !refresh && !flush:
			waited = 0
			continue
		}
		began := time.Now()
		complete, err := n.exportOnce(ctx, to, now.ended, now.scraped, flush)
		if err != nil && ctx.Err() == nil {
			n.logger.Warn("reports could not be made for dashboards and the model monitor; retrying", "error", err)
		}
		n.health.Report(ctx, health.Reports, "reports for dashboards and the model monitor cannot be made", err)
		if !complete && !flush {
			changed = true
			waited++
			continue
		}
		// The model monitor gets its turn once the warehouse is complete without a flush.
		shown, events, changed, waited = now, rows, err != nil || flush, 0
		last = n.now()
		next = last.Add(exportIdleFactor * time.Since(began))
	}
}

// exportOnce computes the reports, as of the ended day where they need one, and sets their gauges.
// Unless all is true, it leaves out those that only dashboards need. complete is false if it has
// stopped because the warehouse of some node lacks many events.
func (n *Node) exportOnce(ctx context.Context, to *reports.Gauges, ended string, all, flush bool) (complete bool, err error) {
	made := map[string]*footfallv1.Report{}
	for _, r := range reports.Shipped() {
		if r.Gauges == nil || !all && r.Name != "drift" && r.Name != "quality" {
			continue
		}
		request := &footfallv1.GetReportRequest{Name: r.Name}
		if r.EndOfDay && ended != "" {
			request.Parameters = map[string]string{"date": ended}
		}
		report, failure := n.api.Report(ctx, request, flush)
		if failure != nil {
			err = cmp.Or(err, fmt.Errorf("%s: %w", r.Name, failure))
			continue
		}
		if report.GetCompleteUntil() == nil || len(report.GetMissing()) > 0 {
			return false, err
		}
		made[r.Name] = report
		to.Set(r, report)
	}
	// A flush may have written a part of an import, which would look like drift.
	if drift, quality := made["drift"], made["quality"]; drift != nil && quality != nil && !flush {
		err = errors.Join(err, n.monitor.Update(ctx, drift, quality))
	}
	return true, err
}

// foldedEvents returns the number of events that the shards of this node have folded.
func (n *Node) foldedEvents() (events uint64) {
	for _, st := range n.host.Status() {
		events += st.Events
	}
	return events
}

func eventRows(files []warehouse.FileInfo) (rows int64) {
	for _, f := range files {
		if f.Table == warehouse.Events.Name {
			rows += f.Rows
		}
	}
	return rows
}
