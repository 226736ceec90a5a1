package reports

import (
	"fmt"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"google.golang.org/protobuf/types/known/structpb"

	"footfall/messages/footfallv1"
)

// Gauges exports numbers of reports for dashboards, a few hundred in all. It implements
// prometheus.Collector.
type Gauges struct {
	mu     sync.Mutex
	values map[string][]prometheus.Metric // by report
	// completeUntil has the time before which all events are in the numbers, by report.
	completeUntil map[string]time.Time
	collected     bool
}

var cellDesc = prometheus.NewDesc("footfall_report_cell", "A number of a report about all customers, by the row of the report. In a grid, column names the grid's column.",
	[]string{"report", "row", "column", "value"}, nil)

var ageDesc = prometheus.NewDesc("footfall_report_age_seconds", "Age of the numbers of a report: they lack the events that were accepted since. They are computed at the end of each day, after an import, and after other writes to the warehouse.",
	[]string{"report"}, nil)

// Describe implements prometheus.Collector.
func (*Gauges) Describe(to chan<- *prometheus.Desc) {
	to <- cellDesc
	to <- ageDesc
}

// Collect implements prometheus.Collector.
func (g *Gauges) Collect(to chan<- prometheus.Metric) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.collected = true
	for _, all := range g.values {
		for _, m := range all {
			to <- m
		}
	}
	for report, until := range g.completeUntil {
		to <- prometheus.MustNewConstMetric(ageDesc, prometheus.GaugeValue, time.Since(until).Seconds(), report)
	}
}

// Collected reports whether the metrics have ever been read. Until then nobody needs the numbers.
func (g *Gauges) Collected() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.collected
}

// Set replaces the numbers of a report, whose header must have gauges.
func (g *Gauges) Set(report *Report, r *footfallv1.Report) {
	row, column := report.Gauges.Row, report.Gauges.Column
	var values []prometheus.Metric
	seen := map[[3]string]bool{} // a shop may have a department "all"
	for _, cells := range r.GetRows() {
		for _, c := range r.GetColumns() {
			if !slices.Contains(report.Gauges.Values, c.GetName()) {
				continue
			}
			at := [3]string{textIn(cells.GetFields()[row]), textIn(cells.GetFields()[column]), c.GetName()}
			v, ok := numberIn(cells.GetFields()[c.GetName()])
			if !ok || seen[at] || at[0] == at[1] { // who stays in a group is no change
				continue
			}
			seen[at] = true
			if m, err := prometheus.NewConstMetric(cellDesc, prometheus.GaugeValue, v, r.GetName(), at[0], at[1], at[2]); err == nil {
				values = append(values, m)
			}
		}
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.values == nil {
		g.values, g.completeUntil = map[string][]prometheus.Metric{}, map[string]time.Time{}
	}
	g.values[r.GetName()], g.completeUntil[r.GetName()] = values, r.GetCompleteUntil().AsTime()
}

// Clear removes all numbers, when another node exports them.
func (g *Gauges) Clear() {
	g.mu.Lock()
	defer g.mu.Unlock()
	clear(g.values)
	clear(g.completeUntil)
}

// numberIn returns a number of a report; money is a text.
func numberIn(v *structpb.Value) (float64, bool) {
	if s, ok := v.GetKind().(*structpb.Value_StringValue); ok {
		n, err := strconv.ParseFloat(s.StringValue, 64)
		return n, err == nil
	}
	_, ok := v.GetKind().(*structpb.Value_NumberValue)
	return v.GetNumberValue(), ok
}

// textIn returns the label for a cell. Numbers such as the months of a cohort have two digits, so
// that they sort as texts.
func textIn(v *structpb.Value) string {
	if n, ok := v.GetKind().(*structpb.Value_NumberValue); ok {
		return fmt.Sprintf("%02v", n.NumberValue)
	}
	return v.GetStringValue()
}
