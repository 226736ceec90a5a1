package reports

import (
	"context"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"footfall/behavior"
	"footfall/deploy/local"
	"footfall/internal/datasets/datasetstest"
	"footfall/internal/warehouse"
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
		s.counts.Events(&rows, s.calendar)
		for _, rec := range s.records {
			v := rec.View()
			s.counts.Customer(&v, s.day-1, s.day)
		}
	}
}

// unusual returns the features of the report of the last day that are not as usual, with their
// states.
func (s *grocer) unusual(t *testing.T) map[string]string {
	table := driftOf(t, s.counts.Rows(), s.day-1)
	out := map[string]string{}
	for _, row := range table.Rows {
		if row[1] != stateUsual {
			out[row[0].(string)] = row[1].(string)
		}
	}
	return out
}

func driftOf(t *testing.T, rows []warehouse.Distribution, last int32) *Table {
	q := &Query{Today: last + 1, Parameters: Parameters{}}
	q.Cube = func(context.Context, string, Parameters) (Cube, error) {
		out := Cube{}
		addDays(out, rows, last)
		return out, nil
	}
	table, err := driftTable(t.Context(), q)
	require.NoError(t, err)
	return table
}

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
		"spend × 1.25":     {warehouse.Spend, stateDrift, lines(1, func(l *footfallv1.Line) { scale(&l.Amount, 1.25) })},
		"spend × 2":        {warehouse.Spend, stateDrift, lines(1, func(l *footfallv1.Line) { scale(&l.Amount, 2) })},
		"discounts halved": {warehouse.Discounts, stateDrift, lines(1, func(l *footfallv1.Line) { scale(&l.Discount, .5) })},
		"visits − 30%": {warehouse.Visits, stateDrift, func(p *footfallv1.Purchase) *footfallv1.Purchase {
			if random.Float64() < .3 {
				return nil
			}
			return p
		}},
		"half of the discounts gone": {warehouse.Discounts, stateMissing, lines(.5, func(l *footfallv1.Line) { l.Discount = "0" })},
		"one department gone":        {"department GROCERY", stateMissing, lines(1, func(l *footfallv1.Line) { l.Department = strings.TrimPrefix(l.GetDepartment(), "GROCERY") })},
	}
	s := openGrocer(t)
	first, same := s.day, func(p *footfallv1.Purchase) *footfallv1.Purchase { return p }
	starts := []int32{150, 160, 170, 180, 190, 200, 210}
	s.until(t, first+40, same)
	for s.day < first+364 {
		if slices.Contains(starts, s.day-first) {
			for _, name := range slices.Sorted(maps.Keys(changes)) { // they share the random numbers
				tt, changed := changes[name], s.clone()
				changed.until(t, s.day+6, tt.change)
				require.Equal(t, tt.state, changed.unusual(t)[tt.feature], "%s, from day %d on", name, s.day-first)
			}
		}
		s.until(t, s.day, same)
		require.Empty(t, s.unusual(t), "day %d", s.day-first)
	}
}

// TestSilentFeeds drops departments and publishers at some day.
func TestSilentFeeds(t *testing.T) {
	const last = 20_000
	for name, tt := range map[string]struct {
		sent func(day int) int64
		want any
	}{
		"daily, silent for three days": {func(day int) int64 { return 20 * int64(min(1, day/3)) }, Day(last - 2)},
		"closed on Sundays":            {func(day int) int64 { return 20 * int64(min(1, day%7)) }, nil},
		"now and then":                 {func(day int) int64 { return int64(max(0, day%9-7)) }, nil},
		"gone long ago":                {func(day int) int64 { return 20 * int64(min(1, day/100)) }, nil},
		"a new one":                    {func(day int) int64 { return 20 * int64(min(1, day/3)*max(0, 20-day)) }, nil},
		"a season that ends":           {func(day int) int64 { return int64(max(0, day-3)) }, nil},
	} {
		t.Run(name, func(t *testing.T) {
			var rows []warehouse.Distribution
			for day := range driftDays {
				rows = append(rows, warehouse.Distribution{Day: int32(last - day), Feature: warehouse.Publisher, Value: "shop", Count: tt.sent(day)})
			}
			table := driftOf(t, rows, last)
			if tt.want == nil {
				require.Empty(t, table.Rows)
				return
			}
			require.Equal(t, []any{"publisher shop", stateMissing, -1., tt.want, nil, nil}, table.Rows[0])
		})
	}
}

// TestShopWithoutDiscounts checks that a feature without values is no change, and a number that
// JSON can have.
func TestShopWithoutDiscounts(t *testing.T) {
	const last = 20_000
	var rows []warehouse.Distribution
	for day := range int32(60) {
		rows = append(rows, warehouse.Distribution{Day: last - day, Feature: warehouse.Discounts, Count: 100})
	}
	require.Equal(t, [][]any{{warehouse.Discounts, stateUsual, nil, nil, 0., .05}}, driftOf(t, rows, last).Rows)
}
