package telemetry

import (
	"cmp"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"footfall/behavior"
	"footfall/messages"
)

// Metrics sums the event counts of all shards of this process. The zero value is ready to use.
//
// The number of department labels is bounded. Each scrape permanently assigns the free labels to
// the unlabelled departments with the highest sales. Sales between the first scrape and that
// assignment stay in "other", so that no counter decreases.
type Metrics struct {
	mu     sync.Mutex
	kinds  [behavior.Kinds]uint64
	late   [len(lateDays)]uint64
	newest [behavior.Kinds]int64 // Unix milliseconds
	last   [behavior.Kinds]time.Time

	// labelled has the sums of the departments with a label, candidates the sums of the others.
	labelled, candidates map[string]float64
	unnamed, other       float64
	scraped              bool
}

const (
	maxLabels     = 30
	maxCandidates = 1024

	// Labels of sales without a department, and of departments without a label.
	unnamedLabel = "none"
	otherLabel   = "other"
)

// Observe returns the observer of a shard that has just been acquired. Without metrics it only
// measures rates.
func (m *Metrics) Observe(now time.Time) *Observer { return &Observer{metrics: m, decayed: now} }

func (m *Metrics) add(c *counts, now time.Time) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for k, count := range c.kinds {
		if count > 0 {
			m.kinds[k] += count
			m.last[k] = now
			m.newest[k] = max(m.newest[k], c.newest[k])
		}
	}
	for i, count := range c.late {
		m.late[i] += count
	}
	m.unnamed += c.sales.unnamed
	m.other += c.sales.other
	for i := range c.sales.entries {
		if d := &c.sales.entries[i]; d.amount != 0 {
			m.addSales(d.name, d.amount)
		}
	}
}

func (m *Metrics) addSales(department string, amount float64) {
	switch _, has := m.labelled[department]; {
	case department == unnamedLabel:
		m.unnamed += amount
	case department == otherLabel:
		m.other += amount
	case has:
		m.labelled[department] += amount
	default:
		m.other += amount
		if _, is := m.candidates[department]; is || len(m.candidates) < maxCandidates {
			if m.candidates == nil {
				m.candidates = map[string]float64{}
			}
			m.candidates[department] += amount
		}
	}
}

// assignLabels gives the free labels to the candidates with the highest sales.
func (m *Metrics) assignLabels() {
	free := maxLabels - len(m.labelled)
	if free == 0 || len(m.candidates) == 0 {
		return
	}
	names := slices.SortedFunc(maps.Keys(m.candidates), func(x, y string) int {
		return cmp.Or(cmp.Compare(m.candidates[y], m.candidates[x]), cmp.Compare(x, y))
	})
	if m.labelled == nil {
		m.labelled = map[string]float64{}
	}
	for _, name := range names[:min(free, len(names))] {
		m.labelled[name] = 0
		if !m.scraped {
			m.labelled[name] = m.candidates[name]
			m.other -= m.candidates[name]
		}
		delete(m.candidates, name)
	}
	if len(m.labelled) == maxLabels {
		m.candidates = nil
	}
}

var (
	kindsDesc  = prometheus.NewDesc("footfall_events_applied_total", "Events that shards of this node have folded, by kind; events folded again after a crash count again.", []string{"kind"}, nil)
	lateDesc   = prometheus.NewDesc("footfall_late_events_total", "Folded events whose day had already ended, by days since then: 1, 2-7, 8-28 or 29-.", []string{"days"}, nil)
	lastDesc   = prometheus.NewDesc("footfall_events_last_applied_timestamp_seconds", "When an event of the kind was last folded; no series before the first.", []string{"kind"}, nil)
	newestDesc = prometheus.NewDesc("footfall_events_newest_timestamp_seconds", "The latest event time of the kind.", []string{"kind"}, nil)
	salesDesc  = prometheus.NewDesc("footfall_sales_total", "Amount of purchases without negative lines, by department: the top 30, other, and none for lines without one.", []string{"department"}, nil)
)

// Collect sends the series.
func (m *Metrics) Collect(out chan<- prometheus.Metric) {
	m.mu.Lock()
	defer m.mu.Unlock()
	send := func(d *prometheus.Desc, kind prometheus.ValueType, v float64, label string) {
		out <- prometheus.MustNewConstMetric(d, kind, v, label)
	}
	for k := behavior.Purchase; k < behavior.Kinds; k++ {
		send(kindsDesc, prometheus.CounterValue, float64(m.kinds[k]), k.String())
		if !m.last[k].IsZero() {
			send(lastDesc, prometheus.GaugeValue, float64(m.last[k].UnixMilli())/1e3, k.String())
			send(newestDesc, prometheus.GaugeValue, float64(m.newest[k])/1e3, k.String())
		}
	}
	for i, n := range m.late {
		send(lateDesc, prometheus.CounterValue, float64(n), lateDays[i].name)
	}
	m.assignLabels()
	m.scraped = true
	for name, sum := range m.labelled {
		send(salesDesc, prometheus.CounterValue, sum/messages.MoneyScale, name)
	}
	send(salesDesc, prometheus.CounterValue, m.unnamed/messages.MoneyScale, unnamedLabel)
	send(salesDesc, prometheus.CounterValue, m.other/messages.MoneyScale, otherLabel)
}
