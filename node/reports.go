package node

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"

	"footfall/behavior"
	"footfall/internal/api"
	"footfall/internal/learning/monitor"
	"footfall/internal/warehouse"
	"footfall/internal/warehouse/reports"
	"footfall/messages/footfallv1"
)

// openReports sets up the reports, if the node writes a warehouse.
func (n *Node) openReports(reg prometheus.Registerer) api.Reports {
	n.monitor = &monitor.Service{Store: n.storage.Store, Serving: n.serving}
	if n.warehouse == nil {
		return nil
	}
	gauges := &reports.Gauges{}
	n.monitor.Register(reg)
	n.host.WhileOwned(func(ctx context.Context, shard int, _ uint64) {
		if shard == 0 { // one node of the cluster does it
			n.exportReports(ctx, gauges)
		}
	})
	r := reports.New(reports.Options{
		Warehouse:  n.warehouse.Warehouse,
		Calendar:   behavior.NewCalendar(n.cfg.Location),
		Currency:   n.cfg.Currency,
		Today:      n.host.Today,
		Files:      n.filesOf,
		Incomplete: n.warehouse.Incomplete,
		Value:      n.host.Value,
	})
	promauto.With(reg).NewGaugeFunc(prometheus.GaugeOpts{
		Name: "footfall_report_memory_bytes", Help: "Bytes of warehouse history that this node caches for reports.",
	}, func() float64 { return float64(r.Memory()) })
	reg.MustRegister(gauges)
	return r
}

// filesOf lists the committed files of a table that have rows of the given shards.
func (n *Node) filesOf(_ context.Context, shards []int, table string) (out []warehouse.File, err error) {
	files, known := n.warehouse.Files()
	for _, shard := range shards {
		if !slices.Contains(known, shard) {
			return nil, fmt.Errorf("the files of shard %d in the warehouse are not known yet; try again in a moment", shard)
		}
	}
	for _, f := range files {
		if f.Table == table && (f.Shard == warehouse.AllShards || slices.Contains(shards, f.Shard)) {
			out = append(out, f.File)
		}
	}
	return out, nil
}

// exportReports computes all reports for the dashboards and the model monitor: at the start, at the
// end of each day, and after an import. The reports cover whole days.
func (n *Node) exportReports(ctx context.Context, to *reports.Gauges) {
	defer to.Clear()
	defer n.monitor.Clear()
	t := time.NewTicker(max(100*time.Millisecond, min(time.Minute, n.cfg.WarehouseInterval)))
	defer t.Stop()
	shown, ended, changed := int32(0), "", true
	for {
		select {
		case <-t.C:
		case <-ctx.Done():
			return
		}
		today, err := n.host.Today(ctx, 0)
		incomplete, written := n.warehouse.Incomplete(), n.warehouse.LastDay(0)
		if changed = changed || incomplete || today != shown || written != ended; err != nil || incomplete || !changed {
			continue
		}
		shown, ended, changed = today, written, false
		made := map[string]*footfallv1.Report{}
		for _, r := range reports.All {
			request := &footfallv1.GetReportRequest{Name: r.Name}
			if r.Tables && ended != "" {
				request.Parameters = map[string]string{"date": ended}
			}
			report, err := n.api.Report(ctx, request)
			if err != nil {
				changed = true
				if ctx.Err() == nil {
					n.logger.Warn("a report could not be made for dashboards; retrying", "report", r.Name, "error", err)
				}
				continue
			}
			if reports.Partial(report) { // another node is behind: the numbers would stay wrong for a day
				changed = true
				break
			}
			made[r.Name] = report
			to.Set(report)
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
