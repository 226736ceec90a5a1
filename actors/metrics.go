package actors

import (
	"context"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"

	"footfall/actors/fold"
	"footfall/actors/telemetry"
	"footfall/behavior"
	"footfall/messages"
	"footfall/messages/footfallv1"
)

// Metrics are the Prometheus metrics of the shards. Most are read from the shards' status at each
// scrape and cost nothing in between. Only shards that run on this node have series.
type Metrics struct {
	apply, append, handoff, commits, scoreDelay prometheus.Histogram
	transitions                                 *prometheus.CounterVec
	// results and newer count over all shards of the process.
	results []prometheus.Counter // in the order of byResult
	newer   prometheus.Counter
	events  telemetry.Metrics
	host    atomic.Pointer[Host]
}

var (
	shardLabel    = []string{"shard"}
	eventsDesc    = prometheus.NewDesc("footfall_shard_events_total", "Events that this process has applied to customers; events folded again after a crash count again.", shardLabel, nil)
	lagDesc       = prometheus.NewDesc("footfall_shard_lag_messages", "Messages of the log that are not folded yet; absent while the owner cannot read the log.", shardLabel, nil)
	customersDesc = prometheus.NewDesc("footfall_shard_customers", "Customers by state: resident in memory, or passivated.", []string{"shard", "state"}, nil)
	bytesDesc     = prometheus.NewDesc("footfall_shard_resident_bytes", "Memory of the resident customers.", shardLabel, nil)
	ownedDesc     = prometheus.NewDesc("footfall_shard_owned", "1 if this node serves the shard, 0 while it acquires or drains it, or may not answer because its lease has ended.", shardLabel, nil)
	epochDesc     = prometheus.NewDesc("footfall_shard_epoch", "The epoch under which the shard was acquired.", shardLabel, nil)
	savedDesc     = prometheus.NewDesc("footfall_shard_last_checkpoint_timestamp_seconds", "When the last checkpoint was written.", shardLabel, nil)
	unscoredDesc  = prometheus.NewDesc("footfall_shard_unscored_customers", "Customers whose newest state waits to be scored.", shardLabel, nil)
	deadDesc      = prometheus.NewDesc("footfall_shard_dead_letters_total", "Events of the log that this process could not fold.", shardLabel, nil)
	busyDesc      = prometheus.NewDesc("footfall_shard_apply_seconds_total", "Time that the shard has spent folding.", shardLabel, nil)
	foldedDesc    = prometheus.NewDesc("footfall_shard_bytes_total", "Bytes of the folded messages.", shardLabel, nil)
	queriesDesc   = prometheus.NewDesc("footfall_shard_queries_total", "Queries that the shard has answered.", shardLabel, nil)
	earlyDesc     = prometheus.NewDesc("footfall_shard_early_events", "Events that wait because their day has not come yet.", shardLabel, nil)
	undecidedDesc = prometheus.NewDesc("footfall_shard_undecided_customers", "Approximate number of changed customers that wait for audience evaluation.", shardLabel, nil)
	oldestDesc    = prometheus.NewDesc("footfall_shard_undecided_seconds", "Longest wait of a changed customer for audience evaluation.", shardLabel, nil)
	dueLagDesc    = prometheus.NewDesc("footfall_shard_due_lag_seconds", "Delay with which the shard last found customers whose audiences change through time alone.", shardLabel, nil)
	membersDesc   = prometheus.NewDesc("footfall_audience_customers", "Members of an audience in this node's shards.", []string{"audience"}, nil)
	relaysDesc    = prometheus.NewDesc("footfall_shard_pending_relays", "Events and histories of merged IDs that are not in the log of the other shard yet.", shardLabel, nil)
)

// NewMetrics registers the metrics. They are empty until a host is created with them.
func NewMetrics(reg prometheus.Registerer) *Metrics {
	factory := promauto.With(reg)
	m := &Metrics{
		apply: factory.NewHistogram(prometheus.HistogramOpts{
			Name: "footfall_apply_seconds", Help: "How long a shard folded before it handled other messages.",
			Buckets: prometheus.ExponentialBuckets(10e-6, 4, 8),
		}),
		append: factory.NewHistogram(prometheus.HistogramOpts{
			Name: "footfall_append_seconds", Help: "Time until events that came to this node were durable in a shard's log.",
			Buckets: prometheus.ExponentialBuckets(250e-6, 2, 14),
		}),
		handoff: factory.NewHistogram(prometheus.HistogramOpts{
			Name: "footfall_handoff_seconds", Help: "Time from the beginning of the acquisition of a shard until it was active.",
			Buckets: prometheus.ExponentialBuckets(1e-3, 4, 8),
		}),
		commits: factory.NewHistogram(prometheus.HistogramOpts{
			Name: "footfall_transitions_commit_seconds", Help: "How long the store took to write the transitions of a node's shards.",
			Buckets: prometheus.ExponentialBuckets(250e-6, 2, 14),
		}),
		scoreDelay: factory.NewHistogram(prometheus.HistogramOpts{
			Name: "footfall_score_delay_seconds", Help: "Time from folding a live event until its customer had new scores.",
			Buckets: []float64{.01, .05, .1, .25, .4, .5, .6, .7, .8, .9, 1, 1.5, 2, 5, 15, 60},
		}),
		transitions: factory.NewCounterVec(prometheus.CounterOpts{
			Name: "footfall_audience_transitions_total", Help: "Customers that entered or left an audience, by cause.",
		}, []string{"audience", "change", "cause"}),
		newer: factory.NewCounter(prometheus.CounterOpts{
			Name: "footfall_newer_records_total", Help: "Control records that this process skipped because only newer versions know their kind.",
		}),
	}
	results := factory.NewCounterVec(prometheus.CounterOpts{
		Name: "footfall_event_results_total", Help: "Events that this process has folded, by result; erased means refused because the customer was erased.",
	}, []string{"result"})
	for _, r := range byResult(fold.Counts{}) {
		m.results = append(m.results, results.WithLabelValues(r.name))
	}
	reg.MustRegister(m)
	return m
}

// newObserver returns the observer of a shard; m may be nil.
func (m *Metrics) newObserver(now time.Time) *telemetry.Observer {
	if m == nil {
		return (*telemetry.Metrics)(nil).Observe(now)
	}
	return m.events.Observe(now)
}

// Describe sends nothing: the series come and go with the shards.
func (m *Metrics) Describe(chan<- *prometheus.Desc) {}

// Collect implements prometheus.Collector.
func (m *Metrics) Collect(out chan<- prometheus.Metric) {
	h := m.host.Load()
	if h == nil {
		return
	}
	m.events.Collect(out)
	var histograms []telemetry.ShardHistogram
	for _, st := range h.Status() {
		if st.State == messages.ShardIdle {
			continue
		}
		if st.State == messages.ShardActive {
			histograms = append(histograms, telemetry.ShardHistogram{Histogram: st.histogram, Customers: st.Customers})
		}
		st.collect(out)
	}
	h.collectAudiences(out)
	telemetry.CollectHistograms(histograms, h.cfg.Meaning, out)
}

func (st *Status) collect(out chan<- prometheus.Metric) {
	shard := strconv.Itoa(st.Shard)
	gauge := func(d *prometheus.Desc, v float64, labels ...string) {
		out <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, v, append([]string{shard}, labels...)...)
	}
	counter := func(d *prometheus.Desc, v float64) {
		out <- prometheus.MustNewConstMetric(d, prometheus.CounterValue, v, shard)
	}
	counter(eventsDesc, float64(st.counted.Events))
	counter(deadDesc, float64(st.counted.Rejected))
	counter(foldedDesc, float64(st.work.Bytes))
	counter(queriesDesc, float64(st.work.Queries))
	counter(busyDesc, st.work.Busy.Seconds())
	if st.LogErr == nil {
		gauge(lagDesc, float64(st.Lag))
	}
	gauge(customersDesc, float64(st.Resident), "resident")
	gauge(customersDesc, float64(max(st.Customers, st.Resident)-st.Resident), "passivated")
	gauge(bytesDesc, float64(st.ResidentBytes))
	gauge(epochDesc, float64(st.Epoch))
	gauge(unscoredDesc, float64(st.Unscored))
	gauge(earlyDesc, float64(st.Early))
	gauge(relaysDesc, float64(st.PendingRelays))
	gauge(undecidedDesc, float64(st.Undecided))
	gauge(oldestDesc, st.OldestUndecided.Seconds())
	gauge(dueLagDesc, st.DueLag.Seconds())
	if st.State == messages.ShardActive && !st.LeaseExpired {
		gauge(ownedDesc, 1)
	} else {
		gauge(ownedDesc, 0)
	}
	if !st.LastCheckpoint.IsZero() {
		gauge(savedDesc, float64(st.LastCheckpoint.UnixMilli())/1e3)
	}
}

func (h *Host) collectAudiences(out chan<- prometheus.Metric) {
	sum := map[string]uint64{}
	for shard := range h.shards {
		sizes, _, _ := h.AudienceSizes(shard) // other shards have no sizes
		for name, n := range sizes {
			sum[name] += n
		}
	}
	for name, n := range sum {
		out <- prometheus.MustNewConstMetric(membersDesc, prometheus.GaugeValue, float64(n), name)
	}
}

// countTransition counts a committed transition. The number of audiences is bounded; m may be nil.
func (m *Metrics) countTransition(t *footfallv1.Transition) {
	if m != nil {
		m.transitions.WithLabelValues(t.GetAudience(), t.GetChange(), t.GetCause()).Inc()
	}
}

// deleteAudience removes the series of an audience that no longer exists.
func (m *Metrics) deleteAudience(audience string) {
	if m != nil {
		m.transitions.DeletePartialMatch(prometheus.Labels{"audience": audience})
	}
}

// observeCommit records how long a commit of transitions took; m may be nil.
func (m *Metrics) observeCommit(took time.Duration) {
	if m != nil {
		m.commits.Observe(took.Seconds())
	}
}

// observeScoreDelay records how long a customer waited for its scores; m may be nil.
func (m *Metrics) observeScoreDelay(millis uint32) {
	if m != nil {
		m.scoreDelay.Observe(float64(max(0, int32(millis))) / 1e3) // the clock may have gone back
	}
}

// processCounter counts the events of a shard that this process has folded. Unlike the fold's
// counts, which move with the shard and go back after a crash, it never decreases.
type processCounter struct {
	total fold.Counts
	// counted is the part of the current fold's counts that total includes.
	counted fold.Counts
}

// start skips the counts of previous terms.
func (c *processCounter) start(f *fold.Fold) { c.counted = f.Counts }

// update adds the events that the shard has folded since the last call.
func (c *processCounter) update(s *shard) {
	if s.fold == nil {
		return
	}
	now, last := s.fold.Counts, c.counted
	if now == last {
		return
	}
	c.counted = now
	if now.UnknownControls > 0 && last.UnknownControls == 0 {
		s.logger.Warn("skipping control records of a newer version: they stay in the log for nodes that know them", "next", s.fold.Next)
	}
	c.total.Events += now.Events - last.Events
	c.total.Rejected += now.Rejected - last.Rejected
	if m := s.host.cfg.Metrics; m != nil {
		m.newer.Add(float64(now.UnknownControls - last.UnknownControls))
		before := byResult(last)
		for i, r := range byResult(now) {
			if n := r.events - before[i].events; n > 0 {
				m.results[i].Add(float64(n))
			}
		}
	}
}

// resultCount is the number of events with a result.
type resultCount struct {
	name   string
	events uint64
}

// byResult splits the counts by the label "result".
func byResult(t fold.Counts) [6]resultCount {
	return [...]resultCount{
		{"applied", t.Events - t.Corrected - t.Held},
		{"repeated", t.Repeated},
		{"corrected", t.Corrected},
		{"held", t.Held},
		{"refused", t.Rejected},
		{"erased", t.Erased},
	}
}

// stepObserver lets the observer do its periodic work.
func (s *shard) stepObserver(now time.Time) {
	s.work.Events = s.fold.Events
	if s.state == messages.ShardActive {
		s.observer.Step(now, s.work, residentsView{s, now.UnixMilli()})
	} else {
		s.observer.Step(now, s.work, nil)
	}
}

// residentsView gives the observer access to the residents.
type residentsView struct {
	*shard
	now int64
}

func (v residentsView) Slots() uint32 { return v.residents.Slots() }

func (v residentsView) Now() int64 { return v.fold.AsOf(0, v.now) }

func (v residentsView) Visit(slot uint32, score func(model uint16, value float32)) behavior.Record {
	if !v.residents.InUse(slot) {
		return nil
	}
	cell := v.residents.At(slot)
	rec := cell.Record()
	if !fold.IsCustomer(string(cell.ID()), rec) {
		return nil
	}
	for s := range fold.EachScore(cell.Scores()) {
		score(s.Model, s.Value)
	}
	return rec
}

func (v residentsView) Models() []telemetry.ModelVersion {
	out := make([]telemetry.ModelVersion, len(v.pipeline.models.Refs))
	for i, r := range v.pipeline.models.Refs {
		out[i] = telemetry.ModelVersion{Model: r.GetModel(), Version: r.GetVersion()}
	}
	return out
}

// HeavyHitters are the customers of a shard with the most events.
type HeavyHitters struct {
	Shard int
	// Customers is sorted by descending number of events.
	Customers []telemetry.HeavyHitter
	// Window is the time over which the events came.
	Window time.Duration
}

// HeavyHitters returns up to limit customers of a shard with the most events. The error is a
// *NotActiveError or the error of ctx.
func (h *Host) HeavyHitters(ctx context.Context, shard, limit int) (HeavyHitters, error) {
	reply := make(chan response[HeavyHitters], 1)
	h.shards[shard].send(getHeavyHitters{limit: limit, reply: reply})
	return awaitResponse(ctx, reply)
}

func (s *shard) heavyHitters(limit int) HeavyHitters {
	out := HeavyHitters{Shard: s.id}
	out.Customers, out.Window = s.observer.HeavyHitters(limit, s.host.cfg.Now())
	return out
}
