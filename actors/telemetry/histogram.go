package telemetry

import (
	"math"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"footfall/behavior"
)

// Residents are the customers of a shard that are in memory, by slot.
type Residents interface {
	// Slots is the number of slots, Now the instant at which the customers are looked at, Unix
	// milliseconds.
	Slots() uint32
	Now() int64
	// Visit returns the record in a slot, nil for an empty slot, and calls score with the model
	// number and value of each of its scores.
	Visit(slot uint32, score func(model uint16, value float32)) behavior.Record
	// Models returns the model versions by number.
	Models() []ModelVersion
}

// ModelVersion names one version of a model.
type ModelVersion struct{ Model, Version string }

// histogramScan counts the customers of a shard by the values of their scores and by the days since
// their last event. It visits all residents in small steps, so that folding does not notice, and
// publishes complete rounds only. Passivated customers are assumed to be distributed like resident
// ones.
type histogramScan struct {
	next           uint32
	began, stepped time.Time
	round          Histogram
	// slots and settled are the numbers of slots when this round and the latest one began.
	slots, settled uint32
	// latest is the last complete round. It does not change once it is published.
	latest *Histogram
}

// Histogram is one complete scan.
type Histogram struct {
	customers uint64
	scores    []scoreBins // by model number
	models    []ModelVersion
	recency   [len(recencies)]uint64
	busy      uint64
}

// scoreBins counts the values of one model version in two ways: by tenths from 0 to 1 for
// probabilities, and by whole numbers for segments. [Meaning] decides which of the two is right.
type scoreBins struct {
	tenths [10]uint64
	whole  [MaxSegments]uint64
}

// MaxSegments is the number of segments per model that are counted, starting at 0.
const MaxSegments = 32

// recencies are the upper bounds, in days, of the time since a customer's last event.
var recencies = [...]struct {
	upTo int64
	name string
}{{1, "1"}, {7, "2-7"}, {28, "8-28"}, {84, "29-84"}, {math.MaxInt64, "85-"}}

// ScanInterval is the minimum time between two scans.
const ScanInterval = 5 * time.Second

// stepInterval is the minimum time between two steps. It leaves room for the jitter of a caller
// that comes once per second.
const stepInterval = 950 * time.Millisecond

// Slots that a step visits. A scan is fast only if there is no result for about this number of
// customers, as after a start or an import: each slot costs cache misses, also on an idle node.
const (
	slotsPerStep     = 32
	slotsPerFastStep = 640
)

func (s *histogramScan) step(now time.Time, residents Residents) {
	if now.Sub(s.stepped).Abs() < stepInterval {
		return
	}
	s.stepped = now
	if s.next == 0 {
		if !s.began.IsZero() && now.Sub(s.began) < ScanInterval {
			return
		}
		s.began, s.round, s.slots = now, Histogram{}, residents.Slots()
	}
	slots, at := residents.Slots(), residents.Now()
	n, addScore := uint32(slotsPerStep), s.round.addScore
	if slots > s.settled+s.settled/8 {
		n = slotsPerFastStep
	}
	for end := min(s.next+n, slots); s.next < end; s.next++ {
		if rec := residents.Visit(s.next, addScore); rec.Exists() {
			s.round.addCustomer(rec, at)
		}
	}
	if s.next < slots {
		return
	}
	s.next, s.settled = 0, s.slots
	done := s.round
	done.models = residents.Models()
	s.latest = &done
}

func (h *Histogram) addCustomer(rec behavior.Record, now int64) {
	h.customers++
	if rec.Shared() {
		h.busy++
	}
	days := max(now-rec.LastEvent(), 0)/dayMS + 1
	for i := range recencies {
		if days <= recencies[i].upTo {
			h.recency[i]++
			break
		}
	}
}

func (h *Histogram) addScore(model uint16, value float32) {
	for int(model) >= len(h.scores) {
		h.scores = append(h.scores, scoreBins{})
	}
	bins := &h.scores[model]
	bins.tenths[int(max(0, min(9, math.Ceil(float64(value)*10)-1)))]++
	if whole := int(value); whole >= 0 && whole < MaxSegments && float32(whole) == value {
		bins.whole[whole]++
	}
}

// Meaning describes the values of a model version.
type Meaning struct {
	// Probability is set if the values are between 0 and 1.
	Probability bool
	// Label names the version's prediction, such as churn_28d; empty if that is unknown.
	Label string
	// Segments names the whole numbers that stand for segments.
	Segments map[int]string
}

var (
	segmentDesc = prometheus.NewDesc("footfall_segment_customers", "Customers of this node's shards by segment, at the last scan.", []string{"segment"}, nil)
	scoreDesc   = prometheus.NewDesc("footfall_score_customers", "Customers of this node's shards by the score of a model, in tenths: bin 0.3 is above 0.2 and up to 0.3.", []string{"model", "bin"}, nil)
	busyDesc    = prometheus.NewDesc("footfall_busy_customers", "Customers of this node's shards with hundreds of orders on a day: shared IDs, which are no person.", nil, nil)
	recencyDesc = prometheus.NewDesc("footfall_recency_customers", "Customers of this node's shards by days since their last event.", []string{"days"}, nil)
)

var binNames = [...]string{"0.1", "0.2", "0.3", "0.4", "0.5", "0.6", "0.7", "0.8", "0.9", "1.0"}

// ShardHistogram is the histogram of an active shard with all its customers, the passivated ones
// included.
type ShardHistogram struct {
	*Histogram
	Customers uint64
}

// CollectHistograms sends the sums over shards. meaning may be nil.
func CollectHistograms(shards []ShardHistogram, meaning func(model, version string) Meaning, out chan<- prometheus.Metric) {
	var (
		recency  [len(recencies)]float64
		busy     float64
		segments = map[string]float64{}
		scores   = map[string]*[len(binNames)]float64{}
		meanings = map[ModelVersion]Meaning{}
	)
	for _, shard := range shards {
		h := shard.Histogram
		if h == nil || h.customers == 0 {
			continue
		}
		scale := float64(max(shard.Customers, h.customers)) / float64(h.customers)
		for i, n := range h.recency {
			recency[i] += float64(n) * scale
		}
		busy += float64(h.busy) * scale
		for i := range min(len(h.scores), len(h.models)) {
			m := h.models[i]
			means, ok := meanings[m]
			if !ok && meaning != nil {
				means = meaning(m.Model, m.Version)
				meanings[m] = means
			}
			for whole, name := range means.Segments {
				if whole >= 0 && whole < MaxSegments {
					segments[name] += float64(h.scores[i].whole[whole]) * scale
				}
			}
			if means.Probability {
				bins := scores[m.Model]
				if bins == nil {
					bins = new([len(binNames)]float64)
					scores[m.Model] = bins
				}
				for j, n := range h.scores[i].tenths {
					bins[j] += float64(n) * scale
				}
			}
		}
	}
	gauge := func(d *prometheus.Desc, v float64, labels ...string) {
		out <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, math.Round(v), labels...)
	}
	gauge(busyDesc, busy)
	for i, v := range recency {
		gauge(recencyDesc, v, recencies[i].name)
	}
	for name, v := range segments {
		gauge(segmentDesc, v, name)
	}
	for model, bins := range scores {
		for i, v := range bins {
			gauge(scoreDesc, v, model, binNames[i])
		}
	}
}
