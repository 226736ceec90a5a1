package reports

import (
	"context"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"

	"footfall/behavior"
	"footfall/internal/warehouse"
)

// drift is the report on what customers do differently. learning/monitor warns of it.
var drift = &Report{
	Name: "drift", Title: "What customers do differently",
	Description: "Do customers come, spend and save as in the weeks before, and do all data still arrive? Models have learned from the weeks before.",
	Parameters:  []Parameter{{Name: "date", Description: "the last day of the week that is compared", Otherwise: "yesterday"}},
	Cubes: map[string]func(context.Context, *History, Parameters) (Cube, error){
		"days": func(ctx context.Context, h *History, p Parameters) (Cube, error) {
			last, err := p.Day("date", h.Today-1)
			if err != nil {
				return nil, err
			}
			out := Cube{}
			return out, readDays(ctx, h, warehouse.Distributions, last-driftDays+1, last, func(rows []warehouse.Distribution) { addDays(out, rows, last) })
		},
	},
	Table:  driftTable,
	Gauges: []string{"psi", "limit", "change"},
	Tables: true,
}

const (
	// usualWeeks are the weeks to which a week is compared; fewer than leastWeeks are too few.
	usualWeeks, leastWeeks = 8, 4
	// normalAfter is how many days a change lasts until it is normal.
	normalAfter = 84
	driftDays   = normalAfter + 7*(usualWeeks+1)
	// A change must be larger than that by chance, and than the largest among the usual weeks, by
	// these factors.
	overChance, overUsual = 3, 2
	// leastEvents is the number of events whose absence is no chance.
	leastEvents = 20
)

// habits are the features that are compared, in the order of the report. limit is the population
// stability index that a change exceeds at least, above the index of every clean week of a grocer.
var habits = []struct {
	feature string
	limit   float64
	// mean turns the mean of the values into one that can be compared by its ratio.
	mean func(float64) float64
}{
	{warehouse.Visits, .0075, nil},
	{warehouse.Spend, .03, func(v float64) float64 { return math.Exp(v / 5) }},
	{warehouse.Discounts, .05, nil},
	{warehouse.DepartmentCount, .03, nil},
}

// The states of a row.
const (
	stateUsual   = "usual"
	stateDrift   = "drift"
	stateMissing = "missing"
)

// addDays adds rows to a cube that has a sum for each of the last days, by feature and value.
func addDays(to Cube, rows []warehouse.Distribution, last int32) {
	for _, r := range rows {
		i := int(r.Day - (last - driftDays + 1))
		if i < 0 || i >= driftDays {
			continue
		}
		key := r.Feature + "\n" + r.Value
		if to[key] == nil {
			to[key] = make([]int64, driftDays)
		}
		to[key][i] += r.Count
	}
}

func driftTable(ctx context.Context, q *Query) (*Table, error) {
	last, err := q.Parameters.Day("date", q.Today-1)
	if err != nil {
		return nil, err
	}
	cube, err := q.Cube(ctx, "days", nil)
	if err != nil {
		return nil, err
	}
	t := &Table{Columns: []Column{
		{"feature", "What", Text},
		{"state", "State", Text},
		{"change", "Change", Share},
		{"since", "Since", Date},
		{"psi", "Stability index", Number},
		{"limit", "Limit", Number},
	}}
	silent := silentFeeds(cube)
	for _, f := range silent {
		t.Add(f.feature, stateMissing, -1., Day(last-driftDays+1+f.since), nil, nil)
	}
	for _, h := range habits {
		w := weeksOf(cube, h.feature)
		v, ok := w.judge(h.limit)
		if !ok {
			continue
		}
		state, since := stateUsual, any(nil)
		// Without a publisher's events, customers seem to do something else.
		if v.since >= 0 && !slices.ContainsFunc(silent, func(f silence) bool { return f.since <= int32(v.since)+6 }) {
			state, since = stateDrift, Day(last-driftDays+1+int32(v.since))
			if v.missing {
				state = stateMissing
			}
		}
		mean := w.mean
		if h.mean != nil {
			mean = func(week []int64) float64 { return h.mean(w.mean(week)) }
		}
		t.Add(h.feature, state, finite(mean(v.week)/mean(v.usual)-1), since, v.psi, v.limit)
	}
	if len(t.Rows) == 0 {
		t.Notes = append(t.Notes, fmt.Sprintf("The report begins after %d weeks of orders.", leastWeeks+1))
	}
	return t, nil
}

// finite returns a number as a cell, nil if it is none: JSON has no others.
func finite(n float64) any {
	if math.IsNaN(n) || math.IsInf(n, 0) {
		return nil
	}
	return n
}

// weeks has how often each value of a feature came up, by day.
type weeks struct {
	// values are in order; the first is 0 for a missing value.
	values []int
	// until has sums over the days before one, for each value.
	until [][]int64
	first int // the first day with a value
}

func weeksOf(cube Cube, feature string) *weeks {
	w := &weeks{first: driftDays}
	counts := map[int][]int64{}
	for key, days := range cube {
		if name, value, _ := strings.Cut(key, "\n"); name == feature {
			v := math.MinInt
			if value != "" {
				v, _ = strconv.Atoi(value)
			}
			counts[v] = days
			if i := slices.IndexFunc(days, func(n int64) bool { return n > 0 }); i >= 0 {
				w.first = min(w.first, i)
			}
		}
	}
	w.values = slices.Sorted(maps.Keys(counts))
	for _, v := range w.values {
		sums := make([]int64, 1, driftDays+1)
		for _, n := range counts[v] {
			sums = append(sums, sums[len(sums)-1]+n)
		}
		w.until = append(w.until, sums)
	}
	return w
}

// between returns the counts of the days after one and up to another.
func (w *weeks) between(after, through int) []int64 {
	out := make([]int64, len(w.until))
	for i, sums := range w.until {
		out[i] = sums[through+1] - sums[after+1]
	}
	return out
}

// verdict compares the last week with the usual ones.
type verdict struct {
	week, usual []int64
	psi, limit  float64
	// since is the first day of the change, -1 if there is none. missing: most of the change is
	// that values are missing.
	since   int
	missing bool
}

// judge goes through all days: once a week is different, the weeks before remain the usual ones
// until the change ends or has become normal.
func (w *weeks) judge(minLimit float64) (v verdict, ok bool) {
	v.since = -1
	for day := w.first + 7*(leastWeeks+1) - 1; day < driftDays; day++ {
		v.week = w.between(day-7, day)
		if v.since < 0 || day-v.since > normalAfter {
			before := min(usualWeeks, (day-7-(w.first-1))/7)
			v.usual, v.since = w.between(day-7*(before+1), day-7), -1
			v.limit = max(minLimit, overUsual*w.largest(day-7*(before+1), day-7), overChance*byChance(v.usual, v.week))
		}
		v.psi = stability(v.usual, v.week)
		if v.psi <= v.limit {
			v.since = -1
		} else if v.since < 0 {
			v.since = day - 6
		}
		ok = true
	}
	if v.since >= 0 && w.values[0] == math.MinInt {
		v.missing = stability(v.usual[1:], v.week[1:]) < v.psi/2
	}
	return v, ok
}

// largest returns the largest difference between a week and the others of a range.
func (w *weeks) largest(after, through int) (psi float64) {
	all := w.between(after, through)
	for ; after < through; after += 7 {
		week, others := w.between(after, after+7), slices.Clone(all)
		for i, n := range week {
			others[i] -= n
		}
		psi = max(psi, stability(others, week))
	}
	return psi
}

func (w *weeks) mean(week []int64) float64 {
	sum, n := 0., 0.
	for i, count := range week {
		if v := w.values[i]; v != math.MinInt {
			sum += float64(v) * float64(count)
		}
		n += float64(count)
	}
	return sum / n
}

// minShare is the minimum share of a bin: an empty one has a large weight, but not an infinite one.
const minShare = 1e-4

// stability returns the population stability index of counts by value. Its bins end at the deciles
// of the usual counts; a value on an edge belongs to the bin above.
func stability(usual, now []int64) (psi float64) {
	before, after := float64(total(usual)), float64(total(now))
	if before == 0 || after == 0 {
		return 0
	}
	var sum, p, q float64
	add := func() {
		a, b := max(p/before, minShare), max(q/after, minShare)
		psi += (b - a) * math.Log(b/a)
		p, q = 0, 0
	}
	for i, n := range usual {
		if decile := math.Floor(10 * sum / before); i > 0 && sum > 0 && min(9, math.Floor(10*(sum+float64(n))/before)) > decile {
			add()
		}
		sum, p, q = sum+float64(n), p+float64(n), q+float64(now[i])
	}
	add()
	return psi
}

// byChance returns the index that two samples of the same customers have on average.
func byChance(usual, now []int64) float64 {
	return float64(min(len(now), 10)-1) * (1/float64(max(1, total(usual))) + 1/float64(max(1, total(now))))
}

func total(counts []int64) (n int64) {
	for _, c := range counts {
		n += c
	}
	return n
}

// silence is a kind of event, a publisher or a department that no longer comes.
type silence struct {
	feature string
	since   int32
}

// silentFeeds returns what no longer comes.
func silentFeeds(cube Cube) (out []silence) {
	for _, feature := range [...]string{warehouse.Kind, warehouse.Publisher, warehouse.Department} {
		if len(out) > 0 {
			break // the others follow from it
		}
		for key, days := range cube {
			if name, value, _ := strings.Cut(key, "\n"); name == feature {
				if last, ok := isSilent(days); ok {
					out = append(out, silence{feature + " " + value, int32(last + 1)})
				}
			}
		}
	}
	slices.SortFunc(out, func(a, b silence) int { return strings.Compare(a.feature, b.feature) })
	return out
}

// isSilent reports whether something stopped suddenly, unlike a season that fades, and has been
// away more than twice as long as ever before, although [leastEvents] should have come meanwhile.
// last is the last day on which it came.
func isSilent(days []int64) (last int, ok bool) {
	first, longest := -1, closedDays-1
	for day, n := range days {
		if n == 0 {
			continue
		}
		if first < 0 {
			first = day
		} else {
			longest = max(longest, day-last-1)
		}
		last = day
	}
	away := len(days) - 1 - last
	if first < 0 || last-first < 7*leastWeeks || away <= 2*longest || away > normalAfter {
		return last, false
	}
	before := min(usualWeeks, (last+1)/7)
	usual := total(days[last+1-7*before:last+1]) / int64(before) // in a week
	return last, 2*total(days[last-6:last+1]) >= usual && usual*int64(away) >= 7*leastEvents
}

// readDays reads the rows of a table for some days, and perhaps others.
func readDays[R any](ctx context.Context, h *History, table warehouse.Table[R], from, to int32, each func([]R)) error {
	files, err := h.files(ctx, h.Shards, table.Name)
	if err != nil {
		return err
	}
	first, last := behavior.FormatDate(from)[:7], behavior.FormatDate(to)[:7]
	for _, f := range files {
		if f.Month < first || f.Month > last {
			continue
		}
		if err := warehouse.Read(ctx, h.Warehouse, f, nil, func(rows []R) error {
			each(rows)
			return nil
		}); err != nil {
			return err
		}
	}
	return nil
}
