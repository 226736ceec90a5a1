package reports

import (
	"context"
	"fmt"
	"iter"
	"slices"
	"time"

	"footfall/behavior"
)

var cohorts = &Report{
	Name:  "cohorts",
	Title: "Cohorts",
	Description: `How many new customers come back, and what are they worth? A cohort has the customers with their first order in the same month.
The report shows which share of them has bought in each month since, and what they spent.`,
	Parameters: []Parameter{
		{Name: "date", Description: "the last day of the report", Otherwise: "yesterday"},
		{Name: "months", Description: "the number of cohorts", Otherwise: "13"},
	},
	Cubes:  map[string]func(context.Context, *History, Parameters) (Cube, error){"months": monthsCube},
	Table:  cohortsTable,
	Gauges: []string{"share"},
}

// monthOf counts the months from year 0 on.
func monthOf(day int32) int32 {
	y, m, _ := time.Unix(int64(day)*86_400, 0).UTC().Date()
	return int32(y)*12 + int32(m) - 1
}

// firstDay returns the first day of a month.
func firstDay(month int32) int32 {
	return int32(time.Date(int(month/12), time.Month(month%12+1), 1, 0, 0, 0, 0, time.UTC).Unix() / 86_400)
}

// monthsCube sums customers and their spend by the month of the first order and the months since,
// such as "24299 3".
func monthsCube(ctx context.Context, h *History, p Parameters) (Cube, error) {
	last, err := p.Day("date", h.Today)
	if err != nil {
		return nil, err
	}
	n, err := p.Count("months", 13, 1, 120)
	if err != nil {
		return nil, err
	}
	begin := monthOf(last) - int32(n) + 1
	starts := make([]int32, n+1) // the first day of each month
	for i := range starts {
		starts[i] = firstDay(begin + int32(i))
	}
	return h.Sum(ctx, func(customers iter.Seq[*Customer]) Cube {
		sums := make([][2]int64, n*n)
		for c := range customers {
			if len(c.Orders) == 0 || c.Orders[0].Day < starts[0] || c.Orders[0].Day > last {
				continue
			}
			month, cohort, bought := 0, -1, -1
			for i := range c.Orders {
				o := &c.Orders[i]
				if o.Day > last {
					break
				}
				for o.Day >= starts[month+1] {
					month++
				}
				if cohort < 0 {
					cohort = month
				}
				cell := &sums[cohort*n+month-cohort]
				if bought != month {
					cell[0]++
					bought = month
				}
				cell[1] += int64(o.Paid)
			}
		}
		out := Cube{}
		for i, sum := range sums {
			if sum[0] > 0 {
				out[cellKey(int(begin)+i/n, i%n)] = slices.Clone(sum[:])
			}
		}
		return out
	})
}

func cohortsTable(ctx context.Context, q *Query) (*Table, error) {
	last, err := q.dayOf("date", q.Today-1)
	if err != nil {
		return nil, err
	}
	n, err := q.Parameters.Count("months", 13, 1, 120)
	if err != nil {
		return nil, err
	}
	sums, err := q.Cube(ctx, "months", nil)
	if err != nil {
		return nil, err
	}
	t := &Table{
		Columns: []Column{
			{"cohort", "First order", Text},
			{"months", "Months since", Count},
			{"customers", "Customers", Count},
			{"share", "Share of the cohort", Share},
			{"spend", "Spend", Amount},
			{"spend_each", "Spend per customer of the cohort", Amount},
			{"where", "Customers", Where},
		},
		Grid: &Grid{"cohort", "months", []string{"share", "customers", "spend_each", "spend"}},
	}
	end := int(monthOf(last))
	if last < firstDay(int32(end)+1)-1 {
		t.Notes = append(t.Notes, fmt.Sprintf("The last number of each row is for a month that has only the days up to %s.", behavior.FormatDate(last)))
	}
	for cohort := end - n + 1; cohort <= end; cohort++ {
		size := sums[cellKey(cohort, 0)]
		if size == nil {
			continue
		}
		first, until := behavior.FormatDate(firstDay(int32(cohort))), behavior.FormatDate(min(firstDay(int32(cohort)+1)-1, last))
		where := fmt.Sprintf("first_shopping_day >= %q && first_shopping_day <= %q", first, until)
		for month := cohort; month <= end; month++ {
			sum := sums[cellKey(cohort, month-cohort)]
			if sum == nil {
				sum = []int64{0, 0}
			}
			in := where
			if month > cohort {
				in += " && " + "orders." + window{firstDay(int32(month)), min(firstDay(int32(month)+1)-1, last)}.filter() + ".count() > 0"
			}
			t.Add(first[:len("2006-01")], month-cohort, sum[0], share(sum[0], size[0]), Money(sum[1]), cents(float64(sum[1])/float64(size[0])/10_000), in)
		}
	}
	return t, nil
}
