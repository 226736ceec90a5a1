package reports_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"footfall/behavior"
	"footfall/deploy/local"
	"footfall/internal/datasets/datasetstest"
	"footfall/internal/warehouse/reports/reportstest"
	"footfall/messages"
)

// rfmGrid has the group of each cell, by recency and frequency.
var rfmGrid = [5][5]string{
	{"New customers", "Potential loyalists", "Potential loyalists", "Champions", "Champions"},
	{"New customers", "Potential loyalists", "Potential loyalists", "Loyal customers", "Loyal customers"},
	{"About to sleep", "About to sleep", "Need attention", "Need attention", "Need attention"},
	{"Hibernating", "Hibernating", "At risk", "At risk", "At risk"},
	{"Lost", "Lost", "Lost", "Can't lose them", "Can't lose them"},
}

// standing has a customer's shopping days up to some day, and the spend of the year until then.
type standing struct {
	days  []int32
	spend int64
}

func standingsOn(orders []reportstest.Order, day int32) map[string]standing {
	all := map[string]standing{}
	for _, o := range orders {
		if !o.IsCustomer || !o.Counts() || o.Day > day {
			continue
		}
		s := all[o.Customer]
		if !slices.Contains(s.days, o.Day) {
			s.days = append(s.days, o.Day)
		}
		if o.Day > day-365 {
			s.spend += o.Paid - o.Repaid
		}
		all[o.Customer] = s
	}
	return all
}

// rfmLimits is the naive model of the bands.
type rfmLimits struct{ recency, frequency []int }

func rfmLimitsOf(customers map[string]standing) rfmLimits {
	gaps, times := map[int]int{}, map[int]int{}
	for _, c := range customers {
		for i, day := range c.days[1:] {
			gaps[int(day-c.days[i])] += 1_000_000 / (len(c.days) - 1)
		}
		if len(c.days) > 1 {
			times[len(c.days)]++
		}
	}
	// Each limit is the first unused round number that covers a share of the weights.
	limits := func(weights map[int]int, percents, round []int) (out []int) {
		for _, percent := range percents {
			i := slices.IndexFunc(round, func(limit int) bool {
				within, total := 0, 0
				for n, weight := range weights {
					if total += weight; n <= limit {
						within += weight
					}
				}
				return 100*within >= percent*total
			})
			out, round = append(out, round[i]), round[i+1:]
		}
		return out
	}
	return rfmLimits{
		limits(gaps, []int{55, 75, 85, 95}, []int{1, 2, 3, 5, 7, 10, 14, 21, 28, 42, 60, 90, 120, 180, 270, 365, 540, 730, 1095, 1460}),
		append([]int{2}, limits(times, []int{25, 50, 75}, []int{3, 4, 5, 6, 8, 10, 12, 15, 20, 25, 30, 40, 50, 60, 75, 100, 125, 150, 200})...),
	}
}

func (l rfmLimits) cell(s standing, day int32) (r, f int) {
	r, _ = slices.BinarySearch(l.recency, int(day-s.days[len(s.days)-1]))
	f, _ = slices.BinarySearch(l.frequency, len(s.days)+1)
	return r, f
}

// rfmSums has customers and their spend by the name of a row.
type rfmSums map[string][2]int64

func (s rfmSums) add(name string, spend int64) {
	s[name] = [2]int64{s[name][0] + 1, s[name][1] + spend}
}

// check compares a row with the sums and with its expression, and removes it from the sums.
func (s rfmSums) check(t *testing.T, shop *reportstest.Shop, name string, row map[string]any) {
	t.Helper()
	require.Equal(t, []any{float64(s[name][0]), messages.FormatMoney(s[name][1])}, []any{row["customers"], row["spend"]}, name)
	require.EqualValues(t, row["customers"], shop.Count(row["where"].(string)), row["where"])
	delete(s, name)
}

// checkRFM compares the reports rfm and flow with the naive model. The days count back from today.
func checkRFM(t *testing.T, s *reportstest.Shop, fromDaysAgo, toDaysAgo int32) {
	today, orders := behavior.NewCalendar(s.Now.Location()).Day(s.Now.UnixMilli()), s.Orders()
	from, to := today-fromDaysAgo, today-toDaysAgo
	before, after := standingsOn(orders, from), standingsOn(orders, to)
	limits := rfmLimitsOf(after)
	cells, groups, moves := rfmSums{}, rfmSums{}, rfmSums{}
	var away, atStake int64
	for id, c := range after {
		r, f := limits.cell(c, to)
		cells.add(fmt.Sprint(5*r+f), c.spend)
		groups.add(rfmGrid[r][f], c.spend)
		origin := "Not yet customers"
		if earlier, ok := before[id]; ok {
			was, often := limits.cell(earlier, from)
			if origin = rfmGrid[was][often]; r > was {
				away, atStake = away+1, atStake+earlier.spend
			}
		}
		moves.add(origin+" → "+rfmGrid[r][f], before[id].spend)
	}
	require.Greater(t, len(cells), 12)

	grid := reportstest.Rows(s.Report("rfm", "by", "cell", "date", behavior.FormatDate(to)))
	require.Len(t, grid, 25)
	for i, row := range grid {
		require.Equal(t, rfmGrid[i/5][i%5], row["group"])
		cells.check(t, s, fmt.Sprint(i), row)
	}
	require.Equal(t, fmt.Sprintf("%d to %d days ago", limits.recency[0]+1, limits.recency[1]), grid[5]["recency"])
	require.Equal(t, fmt.Sprint(limits.frequency[3], " or more"), grid[4]["frequency"])

	for _, row := range reportstest.Rows(s.Report("rfm", "date", behavior.FormatDate(to))) {
		require.InDelta(t, row["customers"].(float64)/float64(len(after)), row["share"], 1e-12)
		groups.check(t, s, row["group"].(string), row)
	}
	require.Empty(t, groups)

	flow := s.Report("flow", "from", behavior.FormatDate(from), "to", behavior.FormatDate(to))
	require.Len(t, flow.GetRows(), 11*10)
	for _, row := range reportstest.Rows(flow) {
		moves.check(t, s, fmt.Sprint(row["from"], " → ", row["to"]), row)
	}
	require.Empty(t, moves)
	require.Equal(t, fmt.Sprintf("%d customers have been away for longer than on %s. They had spent %d USD in the year before: this is at stake.",
		away, behavior.FormatDate(from), atStake/messages.MoneyScale), strings.ReplaceAll(flow.GetNotes()[0], ",", ""))
}

func TestRFMAndFlow(t *testing.T) {
	s := reportstest.RandomShop(t, 1, local.Size(200, 2000))
	checkRFM(t, s, 500, 100)
}

// TestRFMOfWeeklyShoppers has narrow bands, and frequencies between the round numbers.
func TestRFMOfWeeklyShoppers(t *testing.T) {
	local.SkipUnlessHeavy(t)
	s, random := reportstest.NewShop(t, newYear), rand.New(rand.NewPCG(7, 7))
	for i := range 150 {
		gap, daysAgo := 7*(.3+2*random.Float64()), 60*random.Float64()*random.Float64()
		for range 1 + random.IntN(1+random.IntN(60)) {
			buy(s, fmt.Sprint("c", i), int(daysAgo), "tea", "1.50")
			daysAgo += random.ExpFloat64() * gap
		}
	}
	s.Flush()
	checkRFM(t, s, 29, 0)
	// All orders are from noon, so the audiences have just the customers of today's report.
	for _, row := range reportstest.Rows(s.Report("rfm", "date", "2026-01-01")) {
		require.EqualValues(t, row["customers"], s.Count(row["audience"].(string)), row["audience"])
	}
}

// TestRFMOfRealCustomers uses a quarter of the households of Complete Journey.
func TestRFMOfRealCustomers(t *testing.T) {
	local.SkipUnlessHeavy(t)
	d := datasetstest.Open(t, "completejourney")
	s := reportstest.NewShop(t, time.Date(2018, 1, 2, 12, 0, 0, 0, d.Location))
	for ev, err := range d.Events(t.Context()) {
		require.NoError(t, err)
		if behavior.EventID(ev.GetCustomerId())%4 == 0 {
			s.Publish(ev)
		}
	}
	s.Flush()
	checkRFM(t, s, 109, 33) // 15 September and 30 November

	first, cohorts := map[string]time.Time{}, rfmSums{}
	spend := map[[2]string]int64{} // by row and customer
	for _, o := range s.Orders() {
		if at := time.UnixMilli(o.Time).In(d.Location); o.Counts() && at.Year() == 2017 && at.Month() <= time.November {
			if first[o.Customer].IsZero() {
				first[o.Customer] = at
			}
			spend[[2]string{fmt.Sprint(first[o.Customer].Format("2006-01 "), int(at.Month()-first[o.Customer].Month())), o.Customer}] += o.Paid - o.Repaid
		}
	}
	for key, amount := range spend {
		cohorts.add(key[0], amount)
	}
	rows := reportstest.Rows(s.Report("cohorts", "date", "2017-11-30"))
	require.Len(t, rows, 11*12/2)
	for _, row := range rows {
		cohorts.check(t, s, fmt.Sprint(row["cohort"], " ", row["months"]), row)
	}
}

// TestRFMWithoutRepeatCustomers checks the default limits, the edge of a shared ID, and the note
// about days without orders.
func TestRFMWithoutRepeatCustomers(t *testing.T) {
	s := reportstest.NewShop(t, newYear)
	for i := range behavior.SharedOrders {
		buy(s, "ann", 31, fmt.Sprint("p", i), "1.00")
	}
	buy(s, "bob", 32, "tea", "5.00")
	s.Flush()
	r := s.Report("rfm", "by", "cell")
	rows := reportstest.Rows(r)
	require.Equal(t, map[string]any{
		"recency": "within 30 days", "frequency": "1", "group": "New customers", "customers": 1., "share": .5, "spend": "200.00", "spend_share": 200. / 205,
		"where":    `orders.between("2025-12-01", "2025-12-31").count() > 0 && orders.between("1970-01-01", "2025-12-31").days() == 1`,
		"audience": "since(purchase) <= days(30) && shopping_days == 1",
	}, rows[0])
	require.Equal(t, []any{"31 to 90 days ago", "5.00"}, []any{rows[5]["recency"], rows[5]["spend"]})
	require.Equal(t, []any{"over 365 days ago", "2 to 29"}, []any{rows[21]["recency"], rows[21]["frequency"]})

	const note = "The latest order is from 2025-12-01. The days since count as days without sales"
	require.Equal(t, []string{note + ": choose 2025-12-01 as the last day."}, r.GetNotes())
	require.Contains(t, s.Report("flow").GetNotes(), note+": choose 2025-12-01 as the last day.")
	require.Contains(t, s.Report("value").GetNotes(), note+".")
	require.Empty(t, s.Report("flow", "to", "2025-12-01").GetNotes())
	_, err := s.Try(t.Context(), "flow", "from", "2025-12-31")
	require.Equal(t, &messages.FieldError{Field: "from", Reason: "must be on or before 2025-12-30, not 2025-12-31"}, err)
}
