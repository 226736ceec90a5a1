package reports

import (
	"context"
	"fmt"
	"iter"
	"math"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/text/language"
	"golang.org/x/text/message"

	"footfall/behavior"
	"footfall/messages"
)

// year is the number of days whose spend counts as a customer's money.
const year = 365

var rfm = &Report{
	Name:  "rfm",
	Title: "RFM groups",
	Description: `Who are the best customers, who is new, and who is about to leave? The report divides all customers by the days since
their last purchase and by the number of their shopping days, and names ten groups. The limits follow the rhythm of the
shop's own customers. The money is what they have spent in the year before the date.`,
	Parameters: []Parameter{
		{Name: "date", Description: "the end of this day counts", Otherwise: "yesterday"},
		{Name: "by", Description: "group: one row for each group; cell: the grid", Otherwise: "group", Values: []string{"group", "cell"}},
	},
	Cubes:  map[string]func(context.Context, *History, Parameters) (Cube, error){"rhythm": rhythmCube, "cells": cellsCube},
	Table:  rfmTable,
	Gauges: []string{"customers", "spend"},
}

var flow = &Report{
	Name:  "flow",
	Title: "Flow between groups",
	Description: `Who has become better or worse since another date? The report compares the groups of report rfm on two days. The money is what
the customers of a row had spent in the year before the first day: this is at stake if they leave.`,
	Parameters: []Parameter{
		{Name: "from", Description: "the first of the two days", Otherwise: "28 days before the second one"},
		{Name: "to", Description: "the second of the two days", Otherwise: "yesterday"},
	},
	Cubes:  map[string]func(context.Context, *History, Parameters) (Cube, error){"rhythm": rhythmCube, "moves": movesCube},
	Table:  flowTable,
	Gauges: []string{"customers", "spend"},
}

// group is a named part of the grid. The numbers are the first and the last of its bands; band 0 of
// recency has the latest buyers, band 0 of frequency those with one shopping day.
type group struct {
	name, advice       string
	recency, frequency [2]int
}

// groups cover each cell of the grid once. Reports list them in this order.
var groups = []group{
	{"Champions", "Thank them: early access and good service, not discounts.", [2]int{0, 0}, [2]int{3, 4}},
	{"Loyal customers", "Show them what goes with their usual purchases.", [2]int{1, 1}, [2]int{3, 4}},
	{"Potential loyalists", "Give them a reason for the next order, such as a loyalty programme.", [2]int{0, 1}, [2]int{1, 2}},
	{"New customers", "Welcome them, and make the second order easy.", [2]int{0, 1}, [2]int{0, 0}},
	{"Need attention", "Remind them now: they used to come back sooner.", [2]int{2, 2}, [2]int{2, 4}},
	{"About to sleep", "Show them what is new or popular.", [2]int{2, 2}, [2]int{0, 1}},
	{"At risk", "Win them back with a personal offer: they came often.", [2]int{3, 3}, [2]int{2, 4}},
	{"Can't lose them", "Call or write personally, and ask what went wrong: they were among the best.", [2]int{4, 4}, [2]int{3, 4}},
	{"Hibernating", "Try one good offer, then write less often.", [2]int{3, 3}, [2]int{0, 1}},
	{"Lost", "Spend nothing on them, or try one last offer.", [2]int{4, 4}, [2]int{0, 2}},
}

// newcomer is the group of people who have not bought yet.
const newcomer = "Not yet customers"

const bandsOfGrid = 5

// groupOf returns the index of the group that has a cell.
func groupOf(recency, frequency int) int {
	return slices.IndexFunc(groups, func(g group) bool {
		return g.recency[0] <= recency && recency <= g.recency[1] && g.frequency[0] <= frequency && frequency <= g.frequency[1]
	})
}

// bands are the limits of the grid.
type bands struct {
	// recency has the most days since the last purchase for each band but the last one.
	recency [bandsOfGrid - 1]int32
	// frequency has the fewest shopping days for each band but the first one.
	frequency [bandsOfGrid - 1]int32
}

func (b *bands) recencyBand(days int32) int {
	n, _ := slices.BinarySearch(b.recency[:], days)
	return n
}

func (b *bands) frequencyBand(days int32) int {
	n, _ := slices.BinarySearch(b.frequency[:], days+1)
	return n
}

// parameter and parseBands pass bands to the owners.
func (b *bands) parameter() Parameters {
	texts := make([]string, 0, 2*len(b.recency))
	for _, n := range slices.Concat(b.recency[:], b.frequency[:]) {
		texts = append(texts, strconv.Itoa(int(n)))
	}
	return Parameters{"bands": strings.Join(texts, " ")}
}

func parseBands(p Parameters) (b bands, err error) {
	texts := strings.Fields(p["bands"])
	if len(texts) != len(b.recency)+len(b.frequency) {
		return b, &messages.FieldError{Field: "bands", Reason: "must have the limits of the grid"}
	}
	for i, text := range texts {
		n, err := strconv.ParseInt(text, 10, 32)
		if err != nil {
			return b, &messages.FieldError{Field: "bands", Reason: err.Error()}
		}
		if i < len(b.recency) {
			b.recency[i] = int32(n)
		} else {
			b.frequency[i-len(b.recency)] = int32(n)
		}
	}
	return b, nil
}

// standing is what a customer's orders until a day say.
type standing struct {
	days, last int32 // last is valid if there are days
	// spend covers the year until the day.
	spend Money
}

func standingOn(day int32, orders []Order) (s standing) {
	for i := range orders {
		o := &orders[i]
		if o.Day > day {
			break
		}
		if s.days == 0 || o.Day != s.last {
			s.days, s.last = s.days+1, o.Day
		}
		if o.Day > day-year {
			s.spend += o.Paid
		}
	}
	return s
}

// cell returns the bands of a customer with orders.
func (b *bands) cell(day int32, s standing) (recency, frequency int) {
	return b.recencyBand(day - s.last), b.frequencyBand(s.days)
}

const (
	// longest bounds the days and the numbers of shopping days that rhythmCube distinguishes.
	longest = 3000
	// weight is one customer's weight, divided over the customer's gaps.
	weight = 1_000_000
)

// rhythmCube counts customers by the days between their shopping days ("gap 7"), and by the number
// of these ("days 12").
func rhythmCube(ctx context.Context, h *History, p Parameters) (Cube, error) {
	day, err := p.Day("date", h.Today)
	if err != nil {
		return nil, err
	}
	return h.Sum(ctx, func(customers iter.Seq[*Customer]) Cube {
		var gaps, days [longest + 1]int64
		var own []int32
		for c := range customers {
			own = own[:0]
			last := int32(math.MinInt32)
			for i := range c.Orders {
				switch at := c.Orders[i].Day; {
				case at > day:
				case last == math.MinInt32:
					last = at
				case at != last:
					own, last = append(own, min(at-last, longest)), at
				}
			}
			if last != math.MinInt32 {
				days[min(len(own)+1, longest)]++
			}
			for _, gap := range own {
				gaps[gap] += weight / int64(len(own))
			}
		}
		out := Cube{}
		for i := range gaps {
			if gaps[i] > 0 {
				out["gap "+strconv.Itoa(i)] = []int64{gaps[i]}
			}
			if days[i] > 0 {
				out["days "+strconv.Itoa(i)] = []int64{days[i]}
			}
		}
		return out
	})
}

// The limits are numbers that people like to read.
var (
	roundDays  = []int32{1, 2, 3, 5, 7, 10, 14, 21, 28, 42, 60, 90, 120, 180, 270, 365, 540, 730, 1095, 1460, 1825, 2555, longest}
	roundTimes = []int32{3, 4, 5, 6, 8, 10, 12, 15, 20, 25, 30, 40, 50, 60, 75, 100, 125, 150, 200, 250, 300, 400, 500, 750, 1000, 2000, longest}
)

// bandsOn returns the limits that fit the customers as they were on a day: most come back within
// the first band of recency, and hardly anybody after the fourth. Customers with several shopping
// days are divided into quarters.
func bandsOn(ctx context.Context, q *Query, day int32) (*bands, error) {
	rhythm, err := q.Cube(ctx, "rhythm", Parameters{"date": behavior.FormatDate(day)})
	if err != nil {
		return nil, err
	}
	b := &bands{frequency: [...]int32{2, 0, 0, 0}}
	limits(b.recency[:], rhythm, "gap ", 0, []float64{.55, .75, .85, .95}, roundDays)
	limits(b.frequency[1:], rhythm, "days ", 2, []float64{.25, .5, .75}, roundTimes)
	return b, nil
}

// limits finds the quantiles of a histogram, and the next larger round numbers. They differ, and
// the first ones are used without data.
func limits(into []int32, histogram Cube, key string, lowest int, quantiles []float64, round []int32) {
	var total, sum int64
	counts := make([]int64, longest+1)
	for i := lowest; i < len(counts); i++ {
		if sums := histogram[key+strconv.Itoa(i)]; sums != nil {
			counts[i] = sums[0]
			total += sums[0]
		}
	}
	next, k := 0, 0
	for i, n := range counts {
		for sum += n; k < len(into) && total > 0 && float64(sum) >= quantiles[k]*float64(total); k++ {
			for next < len(round)-len(into)+k && round[next] < int32(i) {
				next++
			}
			into[k] = round[next]
			next++
		}
	}
	for ; k < len(into); k++ {
		into[k] = []int32{30, 90, 180, 365}[k]
	}
}

// cellsCube sums the customers and their money by cell, such as "0 4".
func cellsCube(ctx context.Context, h *History, p Parameters) (Cube, error) {
	day, err := p.Day("date", h.Today)
	if err != nil {
		return nil, err
	}
	b, err := parseBands(p)
	if err != nil {
		return nil, err
	}
	return h.Sum(ctx, func(customers iter.Seq[*Customer]) Cube {
		var sums [bandsOfGrid][bandsOfGrid][2]int64
		for c := range customers {
			s := standingOn(day, c.Orders)
			if s.days == 0 {
				continue
			}
			r, f := b.cell(day, s)
			sums[r][f][0]++
			sums[r][f][1] += int64(s.spend)
		}
		out := Cube{}
		for r := range sums {
			for f := range sums[r] {
				out[cellKey(r, f)] = sums[r][f][:]
			}
		}
		return out
	})
}

func cellKey(recency, frequency int) string { return fmt.Sprint(recency, " ", frequency) }

// dayOf returns a parameter with a day that has ended.
func (q *Query) dayOf(name string, otherwise int32) (int32, error) {
	day, err := q.Parameters.Day(name, otherwise)
	if err == nil && day > q.Today {
		err = &messages.FieldError{Field: name, Reason: "must not be after " + behavior.FormatDate(q.Today) + ", the current day"}
	}
	return day, err
}

func rfmTable(ctx context.Context, q *Query) (*Table, error) {
	day, err := q.dayOf("date", q.Today-1)
	if err != nil {
		return nil, err
	}
	by, err := q.Parameters.Choice("by", "group", "cell")
	if err != nil {
		return nil, err
	}
	b, err := bandsOn(ctx, q, day)
	if err != nil {
		return nil, err
	}
	cells, err := q.Cube(ctx, "cells", b.parameter())
	if err != nil {
		return nil, err
	}
	var all [2]int64
	for _, sums := range cells {
		all[0], all[1] = all[0]+sums[0], all[1]+sums[1]
	}
	numbers := []Column{
		{"customers", "Customers", Count},
		{"share", "Share", Share},
		{"spend", "Spend in a year", Amount},
		{"spend_share", "Share of spend", Share},
	}
	expressions := []Column{{"where", "Customers on that day", Where}, {"audience", "Audience", Where}}
	add := func(t *Table, g group, names, texts []any) {
		var sums [2]int64
		for r := g.recency[0]; r <= g.recency[1]; r++ {
			for f := g.frequency[0]; f <= g.frequency[1]; f++ {
				if cell := cells[cellKey(r, f)]; cell != nil {
					sums[0], sums[1] = sums[0]+cell[0], sums[1]+cell[1]
				}
			}
		}
		t.Add(slices.Concat(names, []any{sums[0], share(sums[0], all[0]), Money(sums[1]), share(sums[1], all[1])}, texts, []any{b.where(&g, day), b.audience(&g)})...)
	}
	if by == "group" {
		t := &Table{Columns: slices.Concat([]Column{{"group", "Group", Text}}, numbers, []Column{{"advice", "What to do", Text}}, expressions)}
		for _, g := range groups {
			add(t, g, []any{g.name}, []any{g.advice})
		}
		return t, nil
	}
	t := &Table{
		Columns: slices.Concat([]Column{{"recency", "Last purchase", Text}, {"frequency", "Shopping days", Text}, {"group", "Group", Text}}, numbers, expressions),
		Grid:    &Grid{"recency", "frequency", []string{"customers", "share", "spend", "spend_share", "group"}},
	}
	for r := range bandsOfGrid {
		for f := range bandsOfGrid {
			cell := group{recency: [2]int{r, r}, frequency: [2]int{f, f}}
			add(t, cell, []any{b.recencyTitle(r), b.frequencyTitle(f), groups[groupOf(r, f)].name}, nil)
		}
	}
	return t, nil
}

// share returns a part as a share; nil without a whole.
func share(part, whole int64) any {
	if whole == 0 {
		return nil
	}
	return float64(part) / float64(whole)
}

func (b *bands) recencyTitle(band int) string {
	switch band {
	case 0:
		return fmt.Sprintf("within %d days", b.recency[0])
	case bandsOfGrid - 1:
		return fmt.Sprintf("over %d days ago", b.recency[band-1])
	default:
		return fmt.Sprintf("%d to %d days ago", b.recency[band-1]+1, b.recency[band])
	}
}

func (b *bands) frequencyTitle(band int) string {
	if band == 0 {
		return "1"
	}
	lowest := b.frequency[band-1]
	switch {
	case band == bandsOfGrid-1:
		return fmt.Sprintf("%d or more", lowest)
	case b.frequency[band] == lowest+1:
		return strconv.Itoa(int(lowest))
	default:
		return fmt.Sprintf("%d to %d", lowest, b.frequency[band]-1)
	}
}

// where returns an expression for the customers that were in a group on a day.
func (b *bands) where(g *group, day int32) string {
	return b.expression(g, shoppingDaysUntil(day), func(days int32, longer bool) string {
		test := " > 0"
		if longer {
			test = " == 0"
		}
		return "orders." + window{day - days, day}.filter() + ".count()" + test
	})
}

// shoppingDaysUntil returns an expression for the number of a customer's shopping days up to the
// end of a day.
func shoppingDaysUntil(day int32) string {
	return "orders." + window{0, day}.filter() + ".days()"
}

// audience returns a rule for an audience whose members are in the group at any time.
func (b *bands) audience(g *group) string {
	return b.expression(g, "shopping_days", func(days int32, longer bool) string {
		if longer {
			return fmt.Sprintf("since(purchase) > days(%d)", days)
		}
		return fmt.Sprintf("since(purchase) <= days(%d)", days)
	})
}

// expression returns the conditions of a group. frequency is the number of shopping days. away
// returns a condition that the last order is longer ago than some days, or is not.
func (b *bands) expression(g *group, frequency string, away func(days int32, longer bool) string) string {
	var parts []string
	if first := g.recency[0]; first > 0 {
		parts = append(parts, away(int32(b.recency[first-1]), true))
	}
	if last := g.recency[1]; last < bandsOfGrid-1 {
		parts = append(parts, away(int32(b.recency[last]), false))
	}
	first, last := g.frequency[0], g.frequency[1]
	switch {
	case last == 0:
		parts = append(parts, frequency+" == 1")
	case first == 0:
		parts = append(parts, frequency+" >= 1")
	default:
		parts = append(parts, fmt.Sprintf("%s >= %d", frequency, b.frequency[first-1]))
	}
	if last > 0 && last < bandsOfGrid-1 {
		parts = append(parts, fmt.Sprintf("%s < %d", frequency, b.frequency[last]))
	}
	return strings.Join(parts, " && ")
}

// movesCube sums customers and their money by the groups on two days, such as "0 4"; -1 stands for
// newcomers. The key "later" has the customers who are in a later band of recency than before.
func movesCube(ctx context.Context, h *History, p Parameters) (Cube, error) {
	from, err := p.Day("from", h.Today)
	if err != nil {
		return nil, err
	}
	to, err := p.Day("to", h.Today)
	if err != nil {
		return nil, err
	}
	b, err := parseBands(p)
	if err != nil {
		return nil, err
	}
	return h.Sum(ctx, func(customers iter.Seq[*Customer]) Cube {
		sums := make(map[[2]int]*[2]int64)
		var later [2]int64
		for c := range customers {
			after := standingOn(to, c.Orders)
			if after.days == 0 {
				continue
			}
			r, f := b.cell(to, after)
			move := [2]int{-1, groupOf(r, f)}
			before := standingOn(from, c.Orders)
			if before.days > 0 {
				was, often := b.cell(from, before)
				move[0] = groupOf(was, often)
				if r > was {
					later[0], later[1] = later[0]+1, later[1]+int64(before.spend)
				}
			}
			sum := sums[move]
			if sum == nil {
				sum = new([2]int64)
				sums[move] = sum
			}
			sum[0], sum[1] = sum[0]+1, sum[1]+int64(before.spend)
		}
		out := Cube{"later": later[:]}
		for move, sum := range sums {
			out[cellKey(move[0], move[1])] = sum[:]
		}
		return out
	})
}

func flowTable(ctx context.Context, q *Query) (*Table, error) {
	to, err := q.dayOf("to", q.Today-1)
	if err != nil {
		return nil, err
	}
	from, err := q.dayOf("from", to-28)
	if err != nil {
		return nil, err
	}
	if from >= to {
		return nil, &messages.FieldError{Field: "from", Reason: "must be before " + behavior.FormatDate(to)}
	}
	b, err := bandsOn(ctx, q, to)
	if err != nil {
		return nil, err
	}
	moves, err := q.Cube(ctx, "moves", b.parameter())
	if err != nil {
		return nil, err
	}
	t := &Table{
		Columns: []Column{
			{"from", "On " + behavior.FormatDate(from), Text},
			{"to", "On " + behavior.FormatDate(to), Text},
			{"customers", "Customers", Count},
			{"spend", "Spend in the year before", Amount},
			{"where", "Customers", Where},
		},
		Grid: &Grid{"from", "to", []string{"customers", "spend"}},
	}
	for i := -1; i < len(groups); i++ {
		for k := range groups {
			name, where := newcomer, shoppingDaysUntil(from)+" == 0"
			if i >= 0 {
				name, where = groups[i].name, b.where(&groups[i], from)
			}
			sum := moves[cellKey(i, k)]
			if sum == nil {
				sum = []int64{0, 0}
			}
			t.Add(name, groups[k].name, sum[0], Money(sum[1]), where+" && "+b.where(&groups[k], to))
		}
	}
	if later := moves["later"]; later != nil && later[0] > 0 {
		t.Notes = append(t.Notes, message.NewPrinter(language.English).Sprintf("%d customers have been away for longer than on %s. They had spent %d %s in the year before: this is at stake.",
			later[0], behavior.FormatDate(from), later[1]/messages.MoneyScale, q.Currency))
	}
	return t, nil
}
