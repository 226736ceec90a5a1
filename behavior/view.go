package behavior

import (
	"math"
	"slices"
)

// View reads the summary of a record's orders. It is valid as long as the record does not change.
type View struct {
	record Record
	rows   row
	// size is the size of a row, words the number of words of its mask.
	size, words int
}

// View returns a view of a record.
func (r Record) View() View {
	if len(r) == 0 {
		return View{}
	}
	h := r.head()
	return View{r, row(r[h.rowsAt():h.itemsAt()]), h.rowSize(), h.u8(hWords)}
}

// last returns the last one of some rows, withoutLast the others.
func (v *View) last(rows row) row        { return rows[len(rows)-v.size:] }
func (v *View) withoutLast(rows row) row { return rows[:len(rows)-v.size] }

// rowsUntil returns the rows up to a day.
func (v *View) rowsUntil(day int32) row {
	rows := v.rows
	for len(rows) > 0 && v.last(rows).at().day() > day {
		rows = v.withoutLast(rows)
	}
	return rows
}

// dayBefore returns the last one of the old days and the given first rows; noDay if there is none.
func (v *View) dayBefore(rows row) int32 {
	if len(rows) == 0 {
		return v.record.head().i32(hLastOldDay)
	}
	return v.last(rows).at().day()
}

// Lifetime is [Record.Lifetime].
func (v *View) Lifetime() Lifetime { return v.record.Lifetime() }

// eachDay yields all shopping days, oldest first.
func (v *View) eachDay(yield func(int32) bool) {
	if len(v.rows) == 0 {
		return
	}
	h := v.record.head()
	for day := range oldDays(v.record[h.oldDaysAt():h.rowsAt()]) {
		if !yield(day) {
			return
		}
	}
	for rows := v.rows; len(rows) > 0 && yield(rows.at().day()); {
		rows = rows[v.size:]
	}
}

// AppendDays appends all shopping days, oldest first.
func (v *View) AppendDays(days []int32) []int32 {
	for day := range v.eachDay {
		days = append(days, day)
	}
	return days
}

// firstDay and lastDay return the first and the last shopping day, noDay without one.
func (v *View) firstDay() int32 {
	for day := range v.eachDay {
		return day
	}
	return noDay
}

func (v *View) lastDay() int32 {
	if len(v.rows) == 0 {
		return noDay
	}
	return v.last(v.rows).at().day()
}

// Baskets compares the last order with those before. Money is in ten-thousandths. A field is
// negative if it is not known.
type Baskets struct {
	// Last is the last order.
	Last int64
	// Gap is the number of days between the last two shopping days.
	Gap int32
	// NewDepartments counts the departments of the last shopping day that no other recent day
	// has. These are at least the [RecentDays] before it.
	NewDepartments int
}

// Baskets returns how the last order compares with the earlier ones.
func (v *View) Baskets() Baskets {
	out := Baskets{-1, -1, -1}
	if len(v.rows) == 0 {
		return out
	}
	out.Last = v.record.head().i64(hLastPaid)
	var w window
	rows := w.add(v, v.rows, v.lastDay()-1)
	if len(rows) == 0 {
		return out
	}
	out.Gap = v.lastDay() - v.dayBefore(rows)
	for ; len(rows) > 0; rows = rows[v.size:] {
		for i := range v.words {
			w.mask[i] &^= rows.mask(i)
		}
	}
	out.NewDepartments = w.departments(v)
	return out
}

// Sales calls add with each recent shopping day after one, newest first: with its orders and the
// amount paid for them less refunds, in ten-thousandths.
func (v *View) Sales(after int32, add func(day int32, orders uint64, paid int64)) {
	for rows := v.rows; len(rows) > 0 && v.last(rows).at().day() > after; rows = v.withoutLast(rows) {
		r := v.last(rows)
		add(r.at().day(), uint64(r.orders()), r.paid())
	}
}

// SpendTrend compares the spend per day in the last days up to today with the spend per day before
// them, since the first order: .5 is half as much. If a record's recent days do not reach that far
// back, they alone count as the last days. The result is NaN unless the customer paid something
// before, over at least half as many days.
func (v *View) SpendTrend(today, days int32) float64 {
	if len(v.rows) == 0 {
		return math.NaN()
	}
	after, first := today-days, v.firstDay()
	if hidden := v.dayBefore(nil); hidden > after {
		after = hidden
	}
	var w window
	w.add(v, v.rows, after)
	earlier, earlierDays := v.Lifetime().Spend-w.spend, after-first+1
	if earlier <= 0 || 2*earlierDays < days || after >= today {
		return math.NaN()
	}
	return float64(max(0, w.spend)) / float64(today-after) / (float64(earlier) / float64(earlierDays))
}

// ShoppingDays calls add with each recent shopping day after one, newest first: with the amount
// paid less refunds and the discount, in ten-thousandths, and the number of departments.
func (v *View) ShoppingDays(after int32, add func(day int32, spend, discount int64, departments int)) {
	for rows := v.rows; len(rows) > 0 && v.last(rows).at().day() > after; rows = v.withoutLast(rows) {
		r := v.last(rows)
		add(r.at().day(), r.paid(), r.discount(), v.departments(r))
	}
}

// Rhythm compares the days since the last shopping day with the gaps between the customer's
// shopping days.
type Rhythm struct {
	// Days is the number of days since the last shopping day; negative without one.
	Days int32
	// Longer is the number of gaps of at least as many days; the others count the gaps of at
	// most 7, 28 and 182 days more.
	Longer, Within7, Within28, Within182 uint32
}

func (r *Rhythm) add(gap int32) {
	if more := gap - r.Days; more >= 0 {
		r.Longer++
		if more <= 7 {
			r.Within7++
		}
		if more <= 28 {
			r.Within28++
		}
		if more <= 182 {
			r.Within182++
		}
	}
}

// DaysUntil returns the number of shopping days up to a day, and the last one of them.
func (v *View) DaysUntil(until int32) (days, last int32) {
	last = noDay
	for day := range v.eachDay {
		if day > until {
			break
		}
		days, last = days+1, day
	}
	return days, last
}

// Gaps calls add with the days of each gap between two shopping days, oldest first.
func (v *View) Gaps(add func(days int32)) {
	last := int32(noDay)
	for day := range v.eachDay {
		if last != noDay {
			add(day - last)
		}
		last = day
	}
}

// UsualGap returns the usual number of days between two shopping days: the median of the gaps
// between the last [SequenceDays] ones, or 0 without a gap. If there are only two, the longer
// one counts as at most twice the shorter one, so one receipt with a wrong date changes little.
func (v *View) UsualGap() float64 {
	var memory [SequenceDays - 1]int32
	gaps := memory[:0]
	for rows := v.rows; len(rows) > v.size && len(gaps) < len(memory); rows = v.withoutLast(rows) {
		gaps = append(gaps, v.dayBefore(rows)-v.dayBefore(v.withoutLast(rows)))
	}
	if len(gaps) == 0 {
		return 0
	}
	slices.Sort(gaps)
	lower, upper := gaps[(len(gaps)-1)/2], gaps[len(gaps)/2]
	if len(gaps) == 2 {
		upper = min(upper, 2*lower)
	}
	return float64(lower+upper) / 2
}
