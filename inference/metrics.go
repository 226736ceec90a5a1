package inference

import (
	"strconv"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"

	"footfall/messages"
)

// Metrics holds the series of all devices in a process. Label cardinality is bounded by models,
// versions, devices, features and bins.
type Metrics struct {
	rows      *prometheus.CounterVec
	batchRows *prometheus.HistogramVec
	seconds   *prometheus.HistogramVec
	queueRows *prometheus.GaugeVec
	refused   *prometheus.CounterVec
	errors    *prometheus.CounterVec
	input     *prometheus.CounterVec
	quality   *prometheus.GaugeVec

	up       *prometheus.GaugeVec
	failures *prometheus.CounterVec
	retried  *prometheus.CounterVec
	remote   *prometheus.CounterVec

	loads *prometheus.CounterVec
}

// NewMetrics registers the metrics of this package. With a nil reg they are not exported.
func NewMetrics(reg prometheus.Registerer) *Metrics {
	factory := promauto.With(reg)
	return &Metrics{
		rows: factory.NewCounterVec(prometheus.CounterOpts{
			Name: "footfall_inference_rows_total",
			Help: "Rows that a model has scored.",
		}, []string{"model", "version", "device"}),
		batchRows: factory.NewHistogramVec(prometheus.HistogramOpts{
			Name:    "footfall_inference_batch_rows",
			Help:    "Rows in each run of a model.",
			Buckets: prometheus.ExponentialBuckets(1, 2, 13),
		}, []string{"model", "device"}),
		seconds: factory.NewHistogramVec(prometheus.HistogramOpts{
			Name:    "footfall_inference_seconds",
			Help:    "Duration of each run of a model.",
			Buckets: prometheus.ExponentialBuckets(50e-6, 2, 16),
		}, []string{"model", "device"}),
		queueRows: factory.NewGaugeVec(prometheus.GaugeOpts{
			Name: "footfall_inference_queue_rows",
			Help: "Rows that wait for a batch.",
		}, []string{"device"}),
		refused: factory.NewCounterVec(prometheus.CounterOpts{
			Name: "footfall_inference_refused_rows_total",
			Help: "Rows that were refused because the queue was full. Shards offer them again.",
		}, []string{"device"}),
		errors: factory.NewCounterVec(prometheus.CounterOpts{
			Name: "footfall_inference_errors_total",
			Help: "Requests without usable scores of a model, by reason.",
		}, []string{"model", "version", "device", "reason"}),
		input: factory.NewCounterVec(prometheus.CounterOpts{
			Name: "footfall_model_input_total",
			Help: "Input values of a model, by the bins of its training data. Above 10,000 rows/s they are sampled.",
		}, []string{"model", "feature", "bin"}),
		quality: factory.NewGaugeVec(prometheus.GaugeOpts{
			Name: "footfall_model_quality",
			Help: "Quality of a model on its test data, by measure.",
		}, []string{"model", "version", "measure"}),
		up: factory.NewGaugeVec(prometheus.GaugeOpts{
			Name: "footfall_inference_device_up",
			Help: "1 if the device is in service, 0 if it is loading or out of service.",
		}, []string{"device"}),
		failures: factory.NewCounterVec(prometheus.CounterOpts{
			Name: "footfall_inference_device_failures_total",
			Help: "Times that a device was taken out of service, by reason: run, hang or load.",
		}, []string{"device", "reason"}),
		retried: factory.NewCounterVec(prometheus.CounterOpts{
			Name: "footfall_inference_retried_rows_total",
			Help: "Rows that moved to another device after this one had failed.",
		}, []string{"device"}),
		remote: factory.NewCounterVec(prometheus.CounterOpts{
			Name: "footfall_inference_remote_rows_total",
			Help: "Rows that another member or a configured server has scored for this node.",
		}, []string{"device"}),
		loads: factory.NewCounterVec(prometheus.CounterOpts{
			Name: "footfall_model_load_failures_total",
			Help: "Times that a model version could not be loaded, or failed its warm-up.",
		}, []string{"model"}),
	}
}

func (m *Metrics) loadFailed(model string) { m.loads.WithLabelValues(model).Inc() }

// The reasons of a [ScoreError].
const (
	reasonRun   = "run"
	reasonValue = "value"
)

// deviceSeries has the series of one start of a device.
type deviceSeries struct {
	queueRows prometheus.Gauge
	refused   prometheus.Counter
}

func (m *Metrics) device(device string) deviceSeries {
	return deviceSeries{queueRows: m.queueRows.WithLabelValues(device), refused: m.refused.WithLabelValues(device)}
}

func (m *Metrics) dropDevice(device string) {
	labels := prometheus.Labels{"device": device}
	m.queueRows.Delete(labels)
	m.refused.Delete(labels)
	m.batchRows.DeletePartialMatch(labels)
	m.seconds.DeletePartialMatch(labels)
}

// supervisedSeries has the series of a device that outlive its restarts.
type supervisedSeries struct {
	up       prometheus.Gauge
	failures map[messages.DeviceFailure]prometheus.Counter
	retried  prometheus.Counter
}

func (m *Metrics) supervised(device string) supervisedSeries {
	s := supervisedSeries{up: m.up.WithLabelValues(device), failures: make(map[messages.DeviceFailure]prometheus.Counter), retried: m.retried.WithLabelValues(device)}
	for _, reason := range []messages.DeviceFailure{messages.DeviceRunFailed, messages.DeviceHangs, messages.DeviceLoadFailed} {
		s.failures[reason] = m.failures.WithLabelValues(device, string(reason))
	}
	return s
}

func (s supervisedSeries) setUp(up bool) {
	value := 0.0
	if up {
		value = 1
	}
	s.up.Set(value)
}

func (m *Metrics) dropSupervised(device string) {
	labels := prometheus.Labels{"device": device}
	m.up.Delete(labels)
	m.failures.DeletePartialMatch(labels)
	m.retried.Delete(labels)
}

// modelSeries has the series of a loaded version on a device.
type modelSeries struct {
	rows      prometheus.Counter
	batchRows prometheus.Observer
	seconds   prometheus.Observer
	errors    map[string]prometheus.Counter
}

// model creates the series of a version, so that they start at 0.
func (m *Metrics) model(c *Contract, device string) modelSeries {
	version := c.VersionString()
	for measure, value := range c.Evaluation {
		m.quality.WithLabelValues(c.Name, version, measure).Set(value)
	}
	return modelSeries{
		rows:      m.rows.WithLabelValues(c.Name, version, device),
		batchRows: m.batchRows.WithLabelValues(c.Name, device),
		seconds:   m.seconds.WithLabelValues(c.Name, device),
		errors: map[string]prometheus.Counter{
			reasonRun:   m.errors.WithLabelValues(c.Name, version, device, reasonRun),
			reasonValue: m.errors.WithLabelValues(c.Name, version, device, reasonValue),
		},
	}
}

func (m *Metrics) dropModel(c *Contract, device string) {
	labels := prometheus.Labels{"model": c.Name, "version": c.VersionString(), "device": device}
	m.rows.Delete(labels)
	m.errors.DeletePartialMatch(labels)
}

// inputs creates the counters of a feature's bins.
func (m *Metrics) inputs(model string, b Bins) []prometheus.Counter {
	counters := make([]prometheus.Counter, len(b.Edges)+1)
	for i := range counters {
		counters[i] = m.input.WithLabelValues(model, b.Feature, strconv.Itoa(i))
	}
	return counters
}

// RemoteSeries holds the series of a remote device. It uses the same state and failure metrics as
// local devices.
type RemoteSeries struct {
	supervisedSeries
	metrics *Metrics
	name    string
	rows    prometheus.Counter
}

// Remote creates the series of a remote device. Drop deletes them.
func (m *Metrics) Remote(name string) *RemoteSeries {
	return &RemoteSeries{supervisedSeries: m.supervised(name), metrics: m, name: name, rows: m.remote.WithLabelValues(name)}
}

// SetUp sets whether the device is in service.
func (s *RemoteSeries) SetUp(up bool) { s.setUp(up) }

// Failed counts that the device went out of service.
func (s *RemoteSeries) Failed(reason messages.DeviceFailure) { s.failures[reason].Inc() }

// Retried counts rows that moved to another device after this one had failed.
func (s *RemoteSeries) Retried(rows int) { s.retried.Add(float64(rows)) }

// Scored counts rows that the device has scored.
func (s *RemoteSeries) Scored(rows int) { s.rows.Add(float64(rows)) }

// Drop deletes the series.
func (s *RemoteSeries) Drop() {
	s.metrics.dropSupervised(s.name)
	s.metrics.remote.DeleteLabelValues(s.name)
}
