package warehouse

import (
	"math"
	"strconv"
	"strings"

	"footfall/behavior"
)

// The features of the table distributions. Purchases are counted at the end of each day; a value is
// the number of an equal-width bin.
const (
	// Visits counts the customers with a shopping day in the 28 days before the last week: "1" if
	// they have one on the day itself, else "0".
	Visits = "visits"
	// Spend, Discounts and DepartmentCount count shopping days. Spend is compared with the
	// customer's own shopping days of the eight weeks before the last one: ln(spend/usual) in
	// fifths. So a change by a quarter stands out from the differences between customers.
	Spend           = "spend"
	Discounts       = "discounts"   // the discount's share of the price, in fortieths
	DepartmentCount = "departments" // how many departments

	// The other features count events or order lines by the values that publishers sent.
	Kind       = "kind"
	Publisher  = "publisher"
	Department = "department"
)

const (
	// regularDays and habitDays are the days before the last week in which customers must have
	// come, and to which their spend is compared.
	regularDays, habitDays = 28, 56
	// daysBack is how many days back distributions can be counted from the customers' records,
	// which have the last 84 days. The first of these days are compared to four weeks.
	daysBack = behavior.RecentDays - regularDays - 7
	// minHabitDays is the number of shopping days that make a habit.
	minHabitDays = 2
)

// Counts adds up the table distributions. The keys have no Count.
type Counts map[Distribution]int64

func (c Counts) add(day int32, feature, value string) {
	c[Distribution{Day: day, Feature: feature, Value: value}]++
}

// Customer adds a customer's activity on the days in (after, through].
func (c Counts) Customer(v *behavior.View, after, through int32) {
	after = max(after, through-daysBack)
	type shoppingDay struct {
		day      int32
		logSpend float64
	}
	var memory [behavior.RecentDays + 1]shoppingDay
	past := memory[:0]
	v.ShoppingDays(after-habitDays-6, func(day int32, spend, discount int64, departments int) {
		if day > through {
			return
		}
		past = append(past, shoppingDay{day, math.Log1p(float64(max(0, spend)) / 10_000)})
		if day <= after {
			return
		}
		share := 0.0
		if discount > 0 {
			share = float64(discount) / float64(discount+max(0, spend))
		}
		c.add(day, Discounts, number(math.Ceil(40*share)))
		c.add(day, DepartmentCount, number(float64(min(departments, 20))))
	})
	for i, d := range past { // newest first
		if d.day <= after {
			break
		}
		usual, n := 0.0, 0
		for _, before := range past[i+1:] {
			if gap := d.day - before.day; gap >= 7 && gap < 7+habitDays {
				usual, n = usual+before.logSpend, n+1
			}
		}
		switch {
		case d.logSpend == 0:
			c.add(d.day, Spend, "")
		case n >= minHabitDays:
			c.add(d.day, Spend, strconv.Itoa(int(math.Floor(5*min(max(d.logSpend-usual/float64(n), -3), 3)))))
		}
	}
	for day := after + 1; day <= through; day++ {
		visited, regular := "0", false
		for _, d := range past {
			if d.day == day {
				visited = "1"
			}
			regular = regular || d.day <= day-7 && d.day > day-7-regularDays
		}
		if regular {
			c.add(day, Visits, visited)
		}
	}
}

// number returns a whole number as a value; 0 means that it is missing.
func number(n float64) string {
	if n == 0 {
		return ""
	}
	return strconv.Itoa(int(n))
}

// sentCounts counts the values that publishers have sent, by value and day. Its keys are faster to
// look up than the keys of [Counts].
type sentCounts struct {
	kinds, publishers, departments map[string]dayCounts
	// size estimates the memory in bytes that the counts take until they are written.
	size int64
}

// dayCounts has the count of a day at [day>>5][day&31].
type dayCounts map[int32]*[32]int32

func (s *sentCounts) add(feature *map[string]dayCounts, value string, day int32) {
	days := (*feature)[value]
	if days == nil {
		if *feature == nil {
			*feature = map[string]dayCounts{}
		}
		days = dayCounts{}
		(*feature)[strings.Clone(value)] = days
	}
	counts := days[day>>5]
	if counts == nil {
		counts = new([32]int32)
		days[day>>5], s.size = counts, s.size+256
	}
	if counts[day&31]++; counts[day&31] == 1 {
		s.size += 200
	}
}

// Events adds the kinds, publishers and departments of applied events.
func (c Counts) Events(rows *Rows) {
	for feature, values := range map[string]map[string]dayCounts{Kind: rows.sent.kinds, Publisher: rows.sent.publishers, Department: rows.sent.departments} {
		for value, days := range values {
			for first, counts := range days {
				for i, n := range counts {
					if n > 0 {
						c[Distribution{Day: first<<5 + int32(i), Feature: feature, Value: value}] += int64(n)
					}
				}
			}
		}
	}
}

// Rows returns the rows of the table.
func (c Counts) Rows() []Distribution {
	out := make([]Distribution, 0, len(c))
	for row, n := range c {
		row.Count = n
		out = append(out, row)
	}
	return out
}
