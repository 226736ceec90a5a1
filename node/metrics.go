package node

import (
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promauto"

	"footfall/internal/api"
	"footfall/store/pebblelog"
	"footfall/store/pebblestore"
	"footfall/store/postgresstore"
	"footfall/store/storage"
)

// metrics are the series of the node itself.
type metrics struct {
	api *api.Metrics

	trimmed    prometheus.Counter
	trimErrors prometheus.Counter
	retained   prometheus.Gauge
	headroom   *prometheus.GaugeVec
}

// newMetrics registers the metrics of the node, and the standard metrics of a Go process.
func newMetrics(reg prometheus.Registerer, a *api.Metrics) *metrics {
	reg.MustRegister(collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	factory := promauto.With(reg)
	return &metrics{
		api: a,
		trimmed: factory.NewCounter(prometheus.CounterOpts{
			Name: "footfall_log_trimmed_messages_total",
			Help: "Messages that retention has removed from the log.",
		}),
		trimErrors: factory.NewCounter(prometheus.CounterOpts{
			Name: "footfall_log_retention_errors_total",
			Help: "Failed attempts to trim the log of a shard; the node retries after a minute.",
		}),
		retained: factory.NewGauge(prometheus.GaugeOpts{
			Name: "footfall_log_last_retention_timestamp_seconds",
			Help: "When the log of a shard was last checked for old messages.",
		}),
		headroom: factory.NewGaugeVec(prometheus.GaugeOpts{
			Name: "footfall_log_headroom_messages",
			Help: "Messages between the trimmed end of the log and the shard's checkpoint. If the log is trimmed past the checkpoint, the shard stops with log_gap.",
		}, []string{"shard"}),
	}
}

// setState exports the state of the node.
func (m *metrics) setState(s int32) { m.api.SetState(stateNames[s]) }

// storageCollector exports the statistics of log and store.
type storageCollector struct{ *storage.Storage }

var (
	partLabel     = []string{"room"}
	appendsDesc   = prometheus.NewDesc("footfall_log_appends_total", "Appends that became durable.", nil, nil)
	recordsDesc   = prometheus.NewDesc("footfall_log_messages_total", "Messages that became durable.", nil, nil)
	rawDesc       = prometheus.NewDesc("footfall_log_bytes_total", "Bytes of the messages that became durable, before compression.", nil, nil)
	savedDesc     = prometheus.NewDesc("footfall_store_checkpoints_total", "Checkpoints that became durable.", nil, nil)
	customersDesc = prometheus.NewDesc("footfall_store_customers_total", "Customers written by checkpoints.", nil, nil)
	droppedDesc   = prometheus.NewDesc("footfall_store_dead_letters_dropped_total", "Oldest dead letters that were dropped because the store keeps a limited number.", nil, nil)
	diskDesc      = prometheus.NewDesc("footfall_disk_bytes", "Disk space of log and store.", partLabel, nil)
	commitsDesc   = prometheus.NewDesc("footfall_disk_commits_total", "Batches that became durable.", partLabel, nil)
	writtenDesc   = prometheus.NewDesc("footfall_disk_written_bytes_total", "Bytes written to disk, flushes and compactions included.", partLabel, nil)
	refusedDesc   = prometheus.NewDesc("footfall_disk_refused_writes_total", "Writes that were refused because the disk is nearly full.", partLabel, nil)
	failedDesc    = prometheus.NewDesc("footfall_disk_failed", "1 if all writes are refused until a restart.", partLabel, nil)
)

// Describe implements prometheus.Collector.
func (storageCollector) Describe(ch chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{
		appendsDesc, recordsDesc, rawDesc, savedDesc, customersDesc, droppedDesc, diskDesc, commitsDesc, writtenDesc, refusedDesc, failedDesc,
	} {
		ch <- d
	}
}

// Collect implements prometheus.Collector.
func (c storageCollector) Collect(ch chan<- prometheus.Metric) {
	send := func(d *prometheus.Desc, kind prometheus.ValueType, v float64, labels ...string) {
		ch <- prometheus.MustNewConstMetric(d, kind, v, labels...)
	}
	saved := func(checkpoints, customers, dropped uint64) {
		send(savedDesc, prometheus.CounterValue, float64(checkpoints))
		send(customersDesc, prometheus.CounterValue, float64(customers))
		send(droppedDesc, prometheus.CounterValue, float64(dropped))
	}
	type disk struct {
		bytes, commits, written, refused uint64
		failed                           bool
	}
	disks := map[string]disk{}
	switch store := c.Store.(type) {
	case *pebblestore.Store:
		s := store.Stats()
		disks["store"] = disk{s.DiskBytes, s.Commits, s.WALBytes + s.WrittenBytes, s.Refused, s.Failed}
		saved(s.Checkpoints, s.Customers, s.DeadLettersDropped)
	case *postgresstore.Store:
		s := store.Stats()
		saved(s.Checkpoints, s.Customers, s.DeadLettersDropped)
	}
	if log, ok := c.Log.(*pebblelog.Log); ok {
		l := log.Stats()
		disks["log"] = disk{l.DiskBytes, l.Commits, l.WALBytes + l.WrittenBytes, l.Refused, l.Failed}
		send(appendsDesc, prometheus.CounterValue, float64(l.Appends))
		send(recordsDesc, prometheus.CounterValue, float64(l.Records))
		send(rawDesc, prometheus.CounterValue, float64(l.RawBytes))
	}
	for part, st := range disks {
		failed := 0.0
		if st.failed {
			failed = 1
		}
		send(diskDesc, prometheus.GaugeValue, float64(st.bytes), part)
		send(commitsDesc, prometheus.CounterValue, float64(st.commits), part)
		send(writtenDesc, prometheus.CounterValue, float64(st.written), part)
		send(refusedDesc, prometheus.CounterValue, float64(st.refused), part)
		send(failedDesc, prometheus.GaugeValue, failed, part)
	}
}

// readinessCollector exports whether the node is ready, and whether it is draining. A draining node
// is not ready, but must not trigger an alert.
type readinessCollector struct{ *Node }

var (
	readyDesc    = prometheus.NewDesc("footfall_ready", "1 if the node is ready, like /readyz.", nil, nil)
	drainingDesc = prometheus.NewDesc("footfall_draining", "1 while the node shuts down gracefully.", nil, nil)
)

// Describe implements prometheus.Collector.
func (readinessCollector) Describe(ch chan<- *prometheus.Desc) { ch <- readyDesc; ch <- drainingDesc }

// Collect implements prometheus.Collector.
func (r readinessCollector) Collect(ch chan<- prometheus.Metric) {
	ready, stops := 0.0, 0.0
	if r.Ready().Ready {
		ready = 1
	}
	if r.state.Load() == draining {
		stops = 1
	}
	ch <- prometheus.MustNewConstMetric(readyDesc, prometheus.GaugeValue, ready)
	ch <- prometheus.MustNewConstMetric(drainingDesc, prometheus.GaugeValue, stops)
}
