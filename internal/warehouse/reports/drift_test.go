package reports_test

import (
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"footfall/behavior"
	"footfall/deploy/local"
	"footfall/internal/datasets/datasetstest"
	"footfall/internal/warehouse"
	"footfall/internal/warehouse/reports/reportstest"
	"footfall/messages"
	"footfall/messages/footfallv1"
)

// grocer folds events and counts the distributions of each day, as nodes do.
type grocer struct {
	calendar *behavior.Calendar
	left     []*footfallv1.Event // to come
	day      int32               // not ended yet
	records  map[string]behavior.Record
	counts   warehouse.Counts
}

func openGrocer(t *testing.T) *grocer {
	d := datasetstest.Open(t, "completejourney")
	s := &grocer{calendar: behavior.NewCalendar(d.Location), records: map[string]behavior.Record{}, counts: warehouse.Counts{}}
	for ev, err := range d.Events(t.Context()) {
		require.NoError(t, err)
		s.left = append(s.left, ev)
	}
	s.day = s.dayOf(s.left[0])
	return s
}

func (s *grocer) dayOf(ev *footfallv1.Event) int32 {
	return s.calendar.Day(ev.GetTime().AsTime().UnixMilli())
}

func (s *grocer) clone() *grocer {
	c := *s
	c.counts, c.records = maps.Clone(s.counts), map[string]behavior.Record{}
	for id, rec := range s.records {
		c.records[id] = slices.Clone(rec)
	}
	return &c
}

// until ends the days up to one. change is applied to each purchase; nil drops it.
func (s *grocer) until(t *testing.T, last int32, change func(*footfallv1.Purchase) *footfallv1.Purchase) {
	for ; s.day <= last; s.day++ {
		rows := warehouse.Rows{Calendar: s.calendar}
		for ; len(s.left) > 0 && s.dayOf(s.left[0]) == s.day; s.left = s.left[1:] {
			ev := s.left[0]
			if ev.GetPurchase() != nil {
				p := change(proto.CloneOf(ev.GetPurchase()))
				if p == nil {
					continue
				}
				ev = &footfallv1.Event{EventId: ev.GetEventId(), CustomerId: ev.GetCustomerId(), Time: ev.GetTime(), Kind: &footfallv1.Event_Purchase{Purchase: p}}
			}
			var flat behavior.Event
			require.NoError(t, behavior.Flatten(ev, &flat))
			s.records[ev.GetCustomerId()], _ = behavior.Apply(s.records[ev.GetCustomerId()], &flat, s.calendar)
			require.NoError(t, rows.Add(0, &warehouse.LogEvent{Event: ev, Outcome: "applied", Record: &messages.Record{}}))
		}
		s.counts.Events(&rows)
		for _, rec := range s.records {
			v := rec.View()
			s.counts.Customer(&v, s.day-1, s.day)
		}
	}
}

// unusual returns the features of the report of the last day that are not as usual, with their
// states.
func (s *grocer) unusual(t *testing.T) map[string]string {
	out := map[string]string{}
	for _, row := range driftOf(t, s.counts.Rows(), s.day-1) {
		if row["state"] != "usual" {
			out[row["feature"].(string)] = row["state"].(string)
		}
	}
	return out
}

// reportOfRows makes a report from the rows of one table. Each node gets some of them.
func reportOfRows[R any](t *testing.T, name string, table warehouse.Table[R], rows []R, date int32) []map[string]any {
	s := reportstest.NewShop(t, newYear)
	for shard, part := range [][]R{rows[:len(rows)/2], rows[len(rows)/2:]} {
		_, err := table.Write(t.Context(), s.Warehouse, warehouse.File{Log: "test", Shard: shard, Epoch: 1}, part)
		require.NoError(t, err)
	}
	return reportstest.Rows(s.Report(name, "date", behavior.FormatDate(date)))
}

func driftOf(t *testing.T, rows []warehouse.Distribution, last int32) []map[string]any {
	return reportOfRows(t, "drift", warehouse.Distributions, rows, last)
}

// driftDays is the number of days that the report reads.
const driftDays = 147

// TestDrift begins changes in the middle of a year of real purchases. A week later, the report has
// found each, and nothing in the unchanged year.
func TestDrift(t *testing.T) {
	local.SkipUnlessHeavy(t)
	scale := func(text *string, by float64) {
		v, err := messages.ParseMoney(*text)
		require.NoError(t, err)
		*text = messages.FormatMoney(int64(float64(v) * by))
	}
	random := rand.New(rand.NewPCG(1, 2))
	lines := func(share float64, change func(*footfallv1.Line)) func(*footfallv1.Purchase) *footfallv1.Purchase {
		return func(p *footfallv1.Purchase) *footfallv1.Purchase {
			if random.Float64() < share {
				for _, l := range p.GetLines() {
					change(l)
				}
			}
			return p
		}
	}
	changes := map[string]struct {
		feature, state string
		change         func(*footfallv1.Purchase) *footfallv1.Purchase
	}{
		"spend × 1.25":     {warehouse.Spend, "drift", lines(1, func(l *footfallv1.Line) { scale(&l.Amount, 1.25) })},
		"spend × 2":        {warehouse.Spend, "drift", lines(1, func(l *footfallv1.Line) { scale(&l.Amount, 2) })},
		"discounts halved": {warehouse.Discounts, "drift", lines(1, func(l *footfallv1.Line) { scale(&l.Discount, .5) })},
		"visits − 30%": {warehouse.Visits, "drift", func(p *footfallv1.Purchase) *footfallv1.Purchase {
			if random.Float64() < .3 {
				return nil
			}
			return p
		}},
		"half of the discounts gone": {warehouse.Discounts, "missing", lines(.5, func(l *footfallv1.Line) { l.Discount = "0" })},
		"one department gone":        {"department GROCERY", "missing", lines(1, func(l *footfallv1.Line) { l.Department = strings.TrimPrefix(l.GetDepartment(), "GROCERY") })},
	}
	s := openGrocer(t)
	first, same := s.day, func(p *footfallv1.Purchase) *footfallv1.Purchase { return p }
	starts := []int32{150, 160, 170, 180, 190, 200, 210}
	s.until(t, first+40, same)
	for s.day < first+364 {
		if slices.Contains(starts, s.day-first) {
			t.Run(fmt.Sprint("changes from day ", s.day-first), func(t *testing.T) {
				for _, name := range slices.Sorted(maps.Keys(changes)) { // they share the random numbers
					tt, changed := changes[name], s.clone()
					changed.until(t, s.day+6, tt.change)
					require.Equal(t, tt.state, changed.unusual(t)[tt.feature], name)
				}
			})
		}
		s.until(t, s.day, same)
		t.Run(fmt.Sprint("unchanged day ", s.day-first), func(t *testing.T) { require.Empty(t, s.unusual(t)) })
	}
}

// TestSilentFeeds drops publishers at some day.
func TestSilentFeeds(t *testing.T) {
	const last = 20_000
	var rows []warehouse.Distribution
	for day := range driftDays {
		for name, sent := range map[string]int{
			"daily, silent for three days": 20 * min(1, day/3),
			"closed on Sundays":            20 * min(1, day%7),
			"now and then":                 max(0, day%9-7),
			"gone long ago":                20 * min(1, day/100),
			"a new one":                    20 * min(1, day/3) * max(0, 20-day),
			"a season that ends":           max(0, day-3),
		} {
			rows = append(rows, warehouse.Distribution{Day: int32(last - day), Feature: warehouse.Publisher, Value: name, Count: int64(sent)})
		}
		// The publisher's silence also silences a department, and causes fewer visits.
		rows = append(rows,
			warehouse.Distribution{Day: int32(last - day), Feature: warehouse.Department, Value: "DAIRY", Count: int64(20 * min(1, day/3))},
			warehouse.Distribution{Day: int32(last - day), Feature: warehouse.Visits, Value: "0", Count: 1000},
			warehouse.Distribution{Day: int32(last - day), Feature: warehouse.Visits, Value: "1", Count: int64(500 * min(1, day/3))})
	}
	got := driftOf(t, rows, last)
	require.Len(t, got, 2)
	require.Equal(t, map[string]any{
		"feature": "publisher daily, silent for three days", "state": "missing", "change": -1., "since": behavior.FormatDate(last - 2), "psi": nil, "limit": nil,
	}, got[0])
	require.Equal(t, "unclear", got[1]["state"])
	require.Greater(t, got[1]["psi"], got[1]["limit"])
}

// TestShopWithoutDiscounts checks that a feature without values is no change, and a number that
// JSON can have.
func TestShopWithoutDiscounts(t *testing.T) {
	const last = 20_000
	var rows []warehouse.Distribution
	for day := range int32(60) {
		rows = append(rows, warehouse.Distribution{Day: last - day, Feature: warehouse.Discounts, Count: 100})
	}
	require.Equal(t, []map[string]any{{"feature": warehouse.Discounts, "state": "usual", "change": nil, "since": nil, "psi": 0., "limit": .05}}, driftOf(t, rows, last))
	require.Empty(t, driftOf(t, rows[:34], last), "less than five weeks")
}

// TestDriftAgainstModel compares the report with a model that goes through the days. Habits begin on
// random days, and have changes that last, end, or become normal.
func TestDriftAgainstModel(t *testing.T) {
	const last = 20_000
	random, states := rand.New(rand.NewPCG(5, 6)), map[any]bool{}
	for range local.Size(3, 30) {
		var rows []warehouse.Distribution
		var want []map[string]any
		for i, feature := range []string{warehouse.Visits, warehouse.Spend, warehouse.Discounts, warehouse.DepartmentCount} {
			days := make(habitDays, driftDays-random.IntN(2)*random.IntN(100))
			begins, lasts, missing := random.IntN(len(days)), random.IntN(200), random.IntN(3) == 0
			for day := range days {
				for range 100 {
					bin := 1 + random.IntN(7) + random.IntN(7)
					if changed := day >= begins && day < begins+lasts; changed && !missing {
						bin += 2
					} else if changed && random.IntN(2) == 0 || random.IntN(20) == 0 {
						bin = 0
					}
					days[day][bin]++
				}
				for bin, n := range days[day] {
					value := strings.TrimPrefix(strconv.Itoa(bin), "0")
					rows = append(rows, warehouse.Distribution{Day: int32(last - len(days) + 1 + day), Feature: feature, Value: value, Count: int64(n)})
				}
			}
			want = append(want, days.judge(feature, []float64{.0075, .03, .05, .03}[i], last))
		}
		got := driftOf(t, rows, last)
		require.Len(t, got, len(want))
		for i, row := range got {
			for _, column := range []string{"psi", "limit", "change"} {
				require.InDelta(t, want[i][column], row[column], 1e-9, "%s of %v", column, row)
				want[i][column] = row[column]
			}
			require.Equal(t, want[i], row)
			states[row["state"]] = true
		}
	}
	require.Len(t, states, 3)
}

// habitCounts counts the values of a habit; 0 is the missing value. habitDays has them by day.
type (
	habitCounts [16]float64
	habitDays   []habitCounts
)

// sum adds the weeks that end on some days.
func (h habitDays) sum(ends ...int) (out habitCounts) {
	for _, end := range ends {
		for _, day := range h[end-6 : end+1] {
			for value, n := range day {
				out[value] += n
			}
		}
	}
	return out
}

// judge returns the row of the report.
func (h habitDays) judge(feature string, minLimit float64, last int) map[string]any {
	var usual, week habitCounts
	since, limit := -1, 0.
	for day := 34; day < len(h); day++ {
		if week = h.sum(day); since < 0 || day-since > 84 {
			var ends []int
			for end := day - 7; end >= 6 && len(ends) < 8; end -= 7 {
				ends = append(ends, end)
			}
			usual, since = h.sum(ends...), -1
			limit = max(minLimit, 3*9*(1/usual.total()+1/week.total()))
			for i, end := range ends {
				limit = max(limit, 2*h.sum(slices.Concat(ends[:i], ends[i+1:])...).psi(h.sum(end)))
			}
		}
		if usual.psi(week) <= limit {
			since = -1
		} else if since < 0 {
			since = day - 6
		}
	}
	psi := usual.psi(week)
	row := map[string]any{"feature": feature, "state": "usual", "since": nil, "psi": psi, "limit": limit, "change": week.mean()/usual.mean() - 1}
	if feature == warehouse.Spend {
		row["change"] = math.Exp((week.mean()-usual.mean())/5) - 1
	}
	if since >= 0 {
		row["state"], row["since"] = "drift", behavior.FormatDate(int32(last-len(h)+1+since))
		if usual[0], week[0] = 0, 0; usual.psi(week) < psi/2 {
			row["state"] = "missing"
		}
	}
	return row
}

func (c habitCounts) total() (sum float64) {
	for _, n := range c {
		sum += n
	}
	return sum
}

func (c habitCounts) mean() (mean float64) {
	for value, n := range c {
		mean += float64(value) * n / c.total()
	}
	return mean
}

// psi returns the population stability index. A new bin begins with each value that crosses a decile.
func (c habitCounts) psi(now habitCounts) (psi float64) {
	bins, sum := [][2]float64{{}}, 0.
	for value, n := range c {
		if sum > 0 && min(9, math.Floor(10*(sum+n)/c.total())) > math.Floor(10*sum/c.total()) {
			bins = append(bins, [2]float64{})
		}
		sum += n
		bins[len(bins)-1][0] += n / c.total()
		bins[len(bins)-1][1] += now[value] / now.total()
	}
	for _, bin := range bins {
		p, q := max(bin[0], 1e-4), max(bin[1], 1e-4)
		psi += (q - p) * math.Log(q/p)
	}
	return psi
}
