package telemetry

import (
	"slices"
	"strings"
	"time"

	"footfall/behavior"
)

// Observer collects the telemetry of one shard during one term of ownership. It belongs to the
// shard's goroutine, which calls Step about once per second, or more often.
type Observer struct {
	metrics *Metrics

	pending counts
	hitters heavyHitters
	// decayed is when the sketch was last halved, window the effective period of its counts until
	// then.
	decayed time.Time
	window  time.Duration

	scan  histogramScan
	rates rateWindow
}

// counts are the sums since they were last added to the metrics.
type counts struct {
	any    bool
	kinds  [behavior.Kinds]uint64
	newest [behavior.Kinds]int64 // Unix milliseconds; kept when the sums are reset
	late   [len(lateDays)]uint64
	sales  salesTable
}

// lateDays are the upper bounds, in days, by which late events are counted; the last has none.
var lateDays = [...]struct {
	upTo int64
	name string
}{{1, "1"}, {7, "2-7"}, {28, "8-28"}, {1 << 40, "29-"}}

const dayMS = 24 * 3600 * 1000

const (
	// sampleRate is how many events one event in the sketch stands for, a power of two. The hash of
	// its ID selects it, so that the order in which publishers send does not matter.
	sampleRate = 8
	// halfLife is the half-life of the heavy hitters' counts.
	halfLife = time.Minute
)

// Folded counts an event. lateMS is how long before the end of the last ended day it happened, in
// milliseconds; negative for an event of a later day.
func (o *Observer) Folded(customer string, ev *behavior.Event, lateMS int64) {
	c := &o.pending
	c.any = true
	kind := ev.Kind
	c.kinds[kind]++
	c.newest[kind] = max(c.newest[kind], ev.Time)
	if lateMS >= 0 {
		days := 1 + lateMS/dayMS
		for i := range lateDays {
			if days <= lateDays[i].upTo {
				c.late[i]++
				break
			}
		}
	}
	if kind != behavior.Erase && ev.ID%sampleRate == 0 {
		o.hitters.add(customer)
	}
	if kind == behavior.Purchase {
		c.sales.add(ev)
	}
}

// Remove removes an ID of an erased customer from the heavy hitters.
func (o *Observer) Remove(id string) { o.hitters.remove(id) }

// Step adds the counts to the metrics, decays the heavy hitters, takes a sample of the work done,
// and scans some more residents for the histogram. residents is nil while the shard does not serve.
func (o *Observer) Step(now time.Time, work Work, residents Residents) {
	o.rates.sample(now, work)
	if o.metrics == nil {
		return
	}
	o.flush(now)
	if since := now.Sub(o.decayed); since >= halfLife {
		o.hitters.halve()
		o.decayed, o.window = now, (o.window+since)/2
	}
	if residents != nil {
		o.scan.step(now, residents)
	}
}

// Close adds the last counts to the metrics.
func (o *Observer) Close(now time.Time) {
	if o.metrics != nil {
		o.flush(now)
	}
}

func (o *Observer) flush(now time.Time) {
	c := &o.pending
	if !c.any {
		return
	}
	o.metrics.add(c, now)
	c.any = false
	c.kinds, c.late = [behavior.Kinds]uint64{}, [len(lateDays)]uint64{}
	c.sales.reset()
}

// Histogram is the last complete scan of the residents; nil before the first.
func (o *Observer) Histogram() *Histogram { return o.scan.latest }

// Rates has the shard's rates over the last ten seconds.
func (o *Observer) Rates() Rates { return o.rates.rates() }

// HeavyHitters returns up to limit customers with the most events, and the period of their counts.
func (o *Observer) HeavyHitters(limit int, now time.Time) ([]HeavyHitter, time.Duration) {
	if o.metrics == nil {
		return nil, 0
	}
	top := o.hitters.top(limit)
	for i := range top {
		top[i].Events *= sampleRate
		top[i].Error *= sampleRate
	}
	return top, o.window + now.Sub(o.decayed)
}

// salesTable sums the amounts of purchases by department. It tracks the first maxDepartments that
// it sees and sums the others together. It ignores negative lines, such as returned bottles,
// because its sums are counters.
type salesTable struct {
	entries [salesSlots]departmentSales // open addressing with linear probing
	n       int
	// unnamed sums the lines without a department, other the departments without an entry.
	unnamed, other float64
}

// departmentSales is the sum of one department, in ten-thousandths of the currency.
type departmentSales struct {
	hash   uint32
	name   string // "" for a free entry
	amount float64
}

const (
	salesSlots     = 256
	maxDepartments = 192
)

func (s *salesTable) add(ev *behavior.Event) {
	rest := ev.Spend
	for i := range ev.Lines {
		l := &ev.Lines[i]
		if l.Department == "" {
			continue
		}
		hash, amount := behavior.Department(l.Department), max(0, l.Amount)
		rest -= l.Amount
		at := hash % salesSlots
		for s.entries[at].name != "" && s.entries[at].hash != hash {
			at = (at + 1) % salesSlots
		}
		d := &s.entries[at]
		if d.name == "" {
			if s.n == maxDepartments {
				s.other += float64(amount)
				continue
			}
			s.n++
			d.hash, d.name = hash, strings.Clone(l.Department)
		}
		d.amount += float64(amount)
	}
	s.unnamed += float64(max(0, rest))
}

// reset sets the sums to 0 and keeps the departments.
func (s *salesTable) reset() {
	for i := range s.entries {
		s.entries[i].amount = 0
	}
	s.unnamed, s.other = 0, 0
}

// Work counts the work of a shard since it was acquired.
type Work struct {
	Events, Bytes, Queries uint64
	// Busy is how long the shard has folded.
	Busy time.Duration
}

// Rates is a shard's work per second. Busy is the share of one core that folding takes.
type Rates struct{ Events, Bytes, Queries, Busy float64 }

const (
	// rateSpan is how far back rates look, sampleInterval how often the work is sampled.
	rateSpan       = 10 * time.Second
	sampleInterval = time.Second
)

// rateWindow holds samples of the work done, oldest first, none older than rateSpan but one.
type rateWindow struct {
	at   []time.Time
	work []Work
}

func (w *rateWindow) sample(now time.Time, work Work) {
	if n := len(w.at); n > 0 && now.Sub(w.at[n-1]) < sampleInterval {
		return
	}
	w.at, w.work = append(w.at, now), append(w.work, work)
	for len(w.at) > 2 && now.Sub(w.at[1]) >= rateSpan {
		w.at, w.work = slices.Delete(w.at, 0, 1), slices.Delete(w.work, 0, 1)
	}
}

func (w *rateWindow) rates() Rates {
	if len(w.at) < 2 {
		return Rates{}
	}
	from, to := w.work[0], w.work[len(w.work)-1]
	span := w.at[len(w.at)-1].Sub(w.at[0]).Seconds()
	return Rates{
		Events:  float64(to.Events-from.Events) / span,
		Bytes:   float64(to.Bytes-from.Bytes) / span,
		Queries: float64(to.Queries-from.Queries) / span,
		Busy:    (to.Busy - from.Busy).Seconds() / span,
	}
}
