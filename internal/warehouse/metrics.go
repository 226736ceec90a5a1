package warehouse

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"
)

// metrics are the series of a writer.
type metrics struct {
	writer *Writer
	rows   *prometheus.CounterVec
	bytes  prometheus.Counter
	errors prometheus.Counter
}

var (
	lateDesc  = prometheus.NewDesc("footfall_warehouse_late_seconds", "How long the warehouse is overdue: the age of a shard's newest manifest beyond warehouse.interval, or of due events that it lacks.", nil, nil)
	filesDesc = prometheus.NewDesc("footfall_warehouse_files", "Valid files of the warehouse with rows of this node's shards.", nil, nil)
	sizeDesc  = prometheus.NewDesc("footfall_warehouse_size_bytes", "Size of the valid warehouse files with rows of this node's shards.", nil, nil)
)

func newMetrics(w *Writer, reg prometheus.Registerer) *metrics {
	factory := promauto.With(reg)
	m := &metrics{
		writer: w,
		rows: factory.NewCounterVec(prometheus.CounterOpts{
			Name: "footfall_warehouse_written_rows_total",
			Help: "Rows encoded for the warehouse, also for files that replace others. Rows whose bytes a merge copies do not count.",
		}, []string{"table"}),
		bytes: factory.NewCounter(prometheus.CounterOpts{
			Name: "footfall_warehouse_written_bytes_total",
			Help: "Bytes written into the warehouse.",
		}),
		errors: factory.NewCounter(prometheus.CounterOpts{
			Name: "footfall_warehouse_errors_total",
			Help: "Failed attempts to write to the warehouse; the node retries.",
		}),
	}
	factory.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "footfall_warehouse_cache_bytes",
		Help: "Size of the object store's files that this node caches on disk for reports.",
	}, func() float64 { return float64(w.Warehouse.CachedBytes()) })
	for table := range layouts {
		m.rows.WithLabelValues(table)
	}
	if reg != nil {
		reg.MustRegister(m)
	}
	return m
}

// Describe implements prometheus.Collector.
func (m *metrics) Describe(to chan<- *prometheus.Desc) {
	to <- lateDesc
	to <- filesDesc
	to <- sizeDesc
}

// Collect implements prometheus.Collector.
func (m *metrics) Collect(to chan<- prometheus.Metric) {
	var (
		late         time.Duration
		files, bytes float64
	)
	m.writer.mu.Lock()
	now := m.writer.Now()
	for _, g := range m.writer.groups {
		late = max(late, g.overdue(now))
		for _, f := range g.valid {
			files, bytes = files+1, bytes+float64(f.Bytes)
		}
	}
	// A recovery loses the time since CompleteUntil, whatever has delayed the manifest.
	for _, f := range m.writer.fresh {
		if f.written != nil && !f.written.CompleteUntil.IsZero() {
			late = max(late, now.Sub(f.written.CompleteUntil)-m.writer.Interval)
		}
	}
	m.writer.mu.Unlock()
	to <- prometheus.MustNewConstMetric(lateDesc, prometheus.GaugeValue, late.Seconds())
	to <- prometheus.MustNewConstMetric(filesDesc, prometheus.GaugeValue, files)
	to <- prometheus.MustNewConstMetric(sizeDesc, prometheus.GaugeValue, bytes)
}
