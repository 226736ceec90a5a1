package audiences_test

import (
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/types/known/timestamppb"
	"pgregory.net/rapid"

	"footfall/actors/audiences"
	"footfall/actors/audiences/expression"
	"footfall/behavior"
	"footfall/messages/footfallv1"
)

var (
	berlin = func() *time.Location {
		zone, err := time.LoadLocation("Europe/Berlin")
		if err != nil {
			panic(err)
		}
		return zone
	}()
	calendar = behavior.NewCalendar(berlin)
)

func compile(t testing.TB, definitions ...*footfallv1.Audience) *audiences.Set {
	t.Helper()
	set, errs := audiences.Compile(definitions)
	require.Empty(t, errs)
	return set
}

// customer is a customer whose audiences are decided as the owner of a shard does it.
type customer struct {
	set   *audiences.Set
	rec   behavior.Record
	state audiences.State
	due   int64
	facts expression.Facts
}

// decide decides at a time and returns the names of the changed audiences, with + or -.
func (c *customer) decide(at time.Time) (out []string) {
	c.facts.Load(c.set.Needs(), &expression.Source{History: behavior.History{Record: c.rec}, Calendar: calendar, At: at.UnixMilli(), Shop: c.set.Shop()})
	changes, due := c.set.Decide(c.state, &c.facts, calendar, nil)
	for _, change := range changes {
		t := transition(change.Audience.Name, at, change.Entered)
		c.state = c.set.Apply(c.state, t, calendar)
		out = append(out, map[bool]string{true: "+", false: "-"}[change.Entered]+change.Audience.Name)
	}
	c.due = due
	slices.Sort(out)
	return out
}

func transition(name string, at time.Time, entered bool) *footfallv1.Transition {
	t := &footfallv1.Transition{Audience: name, Change: audiences.Left, Cause: "event", AsOf: timestamppb.New(at)}
	if entered {
		t.Change = audiences.Entered
	}
	return t
}

func (c *customer) add(e behavior.Event) {
	e.ID, e.Revision = uint64(e.Time), 1
	c.rec, _ = behavior.Apply(c.rec, &e, calendar)
}

func noon(day string) time.Time {
	t, err := time.ParseInLocation("2006-01-02 15:04", day+" 12:00", berlin)
	if err != nil {
		panic(err)
	}
	return t
}

// TestReentry enters, leaves, and checks when the next entry is allowed, and that this moment is
// due.
func TestReentry(t *testing.T) {
	for reentry, want := range map[string]string{
		"":        "2026-02-15 12:00",
		"always":  "2026-02-15 12:00",
		"daily":   "2026-02-16 00:00",
		"48h":     "2026-02-17 12:00",
		"1 hour":  "2026-02-15 13:00",
		"30 days": "2026-03-17 00:00",
		"44 days": "2026-03-31 00:00", // summer time begins on 29 March
		"once":    "",
	} {
		c := customer{set: compile(t, &footfallv1.Audience{Name: "a", Where: "page_views == 1 || page_views == 3", Reentry: reentry})}
		view := func() {
			c.add(behavior.Event{Kind: behavior.PageView, Time: noon("2026-02-01").UnixMilli() + int64(len(c.rec))})
		}
		entry := noon("2026-02-15")
		view()
		require.Equal(t, []string{"+a"}, c.decide(entry), reentry)
		view()
		require.Equal(t, []string{"-a"}, c.decide(entry), reentry)
		view()
		if want == "" {
			require.Empty(t, c.decide(entry.AddDate(9, 0, 0)))
			require.Zero(t, c.due)
			require.NotEmpty(t, c.state, "the past entry is kept")
			continue
		}
		allowed, err := time.ParseInLocation("2006-01-02 15:04", want, berlin)
		require.NoError(t, err)
		if allowed.After(entry) {
			require.Empty(t, c.decide(entry), reentry)
			require.Equal(t, allowed.UTC(), time.UnixMilli(c.due).UTC(), reentry)
			require.Empty(t, c.decide(allowed.Add(-time.Millisecond)), reentry)
		}
		require.Equal(t, []string{"+a"}, c.decide(allowed), reentry)
		view()
		require.Equal(t, []string{"-a"}, c.decide(allowed.AddDate(1, 0, 0)))
		require.Empty(t, c.state, "%s: the entry is forgotten once it no longer matters", reentry)
	}
	for _, wrong := range []string{"0h", "-3 days", "h", "days", "2 weeks", "99999999999999999999h", "4000 days", "Once"} {
		invalid := audiences.Check(&footfallv1.Audience{Name: "a", Where: "purchases > 1", Reentry: wrong})
		if assert.NotNil(t, invalid, wrong) {
			assert.Equal(t, "reentry", invalid.Field)
		}
	}
}

// TestTwoThresholds checks that a member stays while one of both conditions holds, and which moment
// is due.
func TestTwoThresholds(t *testing.T) {
	c := customer{set: compile(t, &footfallv1.Audience{Name: "quiet", Where: "since(purchase) > days(30) && since(purchase) < days(40)", Stay: "since(purchase) < days(50)"})}
	order := noon("2026-05-01")
	c.add(behavior.Event{Kind: behavior.Purchase, Time: order.UnixMilli(), Spend: 10_000})
	day := 24 * time.Hour
	require.Empty(t, c.decide(order))
	require.Equal(t, order.Add(30*day+time.Millisecond).UnixMilli(), c.due)
	require.Equal(t, []string{"+quiet"}, c.decide(time.UnixMilli(c.due)))
	require.Equal(t, order.Add(50*day).UnixMilli(), c.due, "the later one of both conditions counts")
	require.Empty(t, c.decide(order.Add(45*day)))
	require.Equal(t, []string{"-quiet"}, c.decide(time.UnixMilli(c.due)))
	require.Zero(t, c.due)
}

// TestRemovedAndInvalidAudiences checks who leaves if definitions are missing or do not compile.
func TestRemovedAndInvalidAudiences(t *testing.T) {
	a, b := &footfallv1.Audience{Name: "a", Where: "purchases > 0"}, &footfallv1.Audience{Name: "b", Where: "purchases > 0"}
	c := customer{set: compile(t, a, b)}
	c.add(behavior.Event{Kind: behavior.Purchase, Time: noon("2026-05-01").UnixMilli(), Spend: 10_000})
	at := noon("2026-05-02")
	require.Equal(t, []string{"+a", "+b"}, c.decide(at))

	newer, errs := audiences.Compile([]*footfallv1.Audience{a, {Name: "b", Where: "purchases > newer("}})
	require.Len(t, errs, 1)
	require.ErrorContains(t, errs[0], "audience b: where: line 1, column ")
	c.set = newer
	require.Empty(t, c.decide(at), "nobody leaves a rule that does not compile")
	require.Error(t, newer.Audiences()[1].Err)

	c.set = (&audiences.Set{}).With("a", "b")
	require.Empty(t, c.decide(at), "before the first definitions")

	c.set = compile(t, a).With("a", "b")
	c.facts.Load(c.set.Needs(), &expression.Source{History: behavior.History{Record: c.rec}, Calendar: calendar, At: at.UnixMilli()})
	changes, _ := c.set.Decide(c.state, &c.facts, calendar, nil)
	require.Len(t, changes, 1)
	require.True(t, changes[0].Audience.Removed)
	require.Equal(t, []string{"-b"}, c.decide(at))
	require.Len(t, c.set.Leave(c.state, nil), 1)
	require.Same(t, c.set, c.set.With("a", "b"))
}

func TestLimits(t *testing.T) {
	var many []*footfallv1.Audience
	for i := range audiences.MaxAudiences + 1 {
		many = append(many, &footfallv1.Audience{Name: "a" + strings.Repeat("x", i%50) + string(rune('a'+i/50)), Where: "purchases > 0"})
	}
	set, errs := audiences.Compile(many)
	require.Len(t, errs, 1)
	require.ErrorContains(t, errs[0], "there are 200 already")
	require.Len(t, set.Audiences(), audiences.MaxAudiences)
	for _, name := range []string{"", "A", "1a", "a-b", "a b", strings.Repeat("a", 65)} {
		require.Equal(t, "name", audiences.Check(&footfallv1.Audience{Name: name, Where: "purchases > 0"}).Field)
	}
	require.Equal(t, "where", audiences.Check(&footfallv1.Audience{Name: "a"}).Field)
	require.Equal(t, "title", audiences.Check(&footfallv1.Audience{Name: "a", Title: "\x1b[2J", Where: "purchases > 0"}).Field)
}

// TestStateAgainstModel applies random transitions to a State and to a naive model of it.
func TestStateAgainstModel(t *testing.T) {
	names := []string{"always", "once", "removed", "month", "other"}
	set := compile(t,
		&footfallv1.Audience{Name: "always", Where: "purchases > 0"}, &footfallv1.Audience{Name: "other", Where: "purchases > 0"},
		&footfallv1.Audience{Name: "once", Where: "purchases > 0", Reentry: "once"}, &footfallv1.Audience{Name: "month", Where: "purchases > 0", Reentry: "30 days"},
	).With("removed")
	kinds := []string{"time", "rule", "import", "correction", "merge", "event"}
	variables := []string{"spend_84", "churn_risk", "since(purchase)", "segment", "attributes.größe"}
	rapid.Check(t, func(t *rapid.T) {
		type membership struct {
			since  int64
			cause  string
			offset int64
			values map[string]any
		}
		members, last := map[string]membership{}, map[string]int64{}
		var st audiences.State
		now := noon("2026-01-01")
		for range rapid.IntRange(0, 30).Draw(t, "transitions") {
			now = now.Add(time.Duration(rapid.IntRange(0, 20*24*60).Draw(t, "minutes")) * time.Minute)
			name := rapid.SampledFrom(names).Draw(t, "audience")
			tr := transition(name, now, rapid.Bool().Draw(t, "entered"))
			tr.Cause, tr.Offset = rapid.SampledFrom(kinds).Draw(t, "cause"), int64(rapid.Uint32().Draw(t, "offset"))
			values := map[string]any{}
			for _, v := range variables {
				switch rapid.IntRange(0, 3).Draw(t, "kind") {
				case 1:
					text := rapid.StringN(1, 10, 40).Draw(t, "text")
					values[v] = text
					if tr.Texts == nil {
						tr.Texts = map[string]string{}
					}
					tr.Texts[v] = text
				case 2:
					number := rapid.OneOf(rapid.Float64(), rapid.SampledFrom([]float64{0, 12.34, -7, 1e300, math.Inf(1)})).Draw(t, "number")
					values[v] = number
					if tr.Values == nil {
						tr.Values = map[string]float64{}
					}
					tr.Values[v] = number
				}
			}
			before := slices.Clone(st)
			next := set.Apply(st, tr, calendar)
			require.Equal(t, before, st, "Apply changed its argument")
			require.Equal(t, next, set.Apply(next, tr, calendar), "a repeated transition changed something")
			st = next

			if tr.Change == audiences.Entered {
				members[name] = membership{now.UnixMilli(), tr.Cause, tr.Offset, values}
				delete(last, name)
			} else if m, ok := members[name]; ok {
				last[name] = m.since
				delete(members, name)
			}
			maps.DeleteFunc(last, func(name string, since int64) bool {
				return name == "always" || name == "other" || name == "month" && !now.Before(midnight(since, 30))
			})

			have := map[string]membership{}
			for _, m := range set.Members(st) {
				got := membership{m.Since, m.Cause.String(), int64(m.Offset), map[string]any{}}
				for _, v := range m.Values {
					if got.values[v.Name] = v.Number; v.Text != "" {
						got.values[v.Name] = v.Text
					}
				}
				have[m.Name] = got
				require.True(t, st.In(m.Key))
			}
			require.Equal(t, members, have)
			require.Len(t, set.Names(st, nil), len(members))
			// The bytes depend on memberships and past entries only.
			require.Equal(t, len(members)+len(last) == 0, st == nil)
		}
	})
}

func midnight(ms int64, days int) time.Time {
	t := time.UnixMilli(ms).In(berlin)
	return time.Date(t.Year(), t.Month(), t.Day()+days, 0, 0, 0, 0, berlin)
}

// TestDamagedState reads random bytes, which must end.
func TestDamagedState(t *testing.T) {
	set := compile(t, audiences.Shipped()...)
	rapid.Check(t, func(t *rapid.T) {
		st := audiences.State(rapid.SliceOf(rapid.Byte()).Draw(t, "state"))
		set.Members(st)
		set.Apply(st, transition("first_order", noon("2026-01-01"), true), calendar)
	})
}

// TestNames checks that the State stores all variables as a number.
func TestNames(t *testing.T) {
	long := compile(t, &footfallv1.Audience{Name: "a", Where: "purchases > 0"})
	for _, n := range expression.Names() {
		if e, err := expression.Number(n.Name, nil); err == nil && len(e.Variables()) == 0 {
			continue // the shop's numbers are not stored
		}
		if strings.Contains(n.Name, `"`) || strings.Contains(n.Name, "NAME") || strings.HasPrefix(n.Name, "orders.") { // people choose a part of it
			continue
		}
		tr := transition("a", noon("2026-01-01"), true)
		tr.Values = map[string]float64{n.Name: 1}
		require.NotContains(t, string(long.Apply(nil, tr, calendar)), n.Name, "add it to names")
	}
}

// BenchmarkDecide decides the shipped audiences for a customer whom nothing changes.
func BenchmarkDecide(b *testing.B) {
	c := customer{set: compile(b, audiences.Shipped()...)}
	for i := range 40 {
		c.add(behavior.Event{Kind: behavior.Purchase, Time: noon("2026-01-01").AddDate(0, 0, i*3).UnixMilli(), Spend: 100_000, Lines: linesOf(i % 4)})
	}
	at := noon("2026-05-02")
	c.decide(at)
	changes := make([]audiences.Change, 0, 8)
	source := expression.Source{History: behavior.History{Record: c.rec}, Calendar: calendar, At: at.UnixMilli()}
	b.ReportAllocs()
	for b.Loop() {
		c.facts.Load(c.set.Needs(), &source)
		if changes, _ = c.set.Decide(c.state, &c.facts, calendar, changes[:0]); len(changes) > 0 {
			b.Fatal(changes)
		}
	}
}

// TestDecideAllocates nothing in the usual case that nothing changes.
func TestDecideAllocates(t *testing.T) {
	c := customer{set: compile(t, audiences.Shipped()...)}
	c.add(behavior.Event{Kind: behavior.Purchase, Time: noon("2026-01-01").UnixMilli(), Spend: 100_000})
	at := noon("2026-01-02")
	require.Equal(t, []string{"+first_order"}, c.decide(at))
	changes := make([]audiences.Change, 0, 8)
	require.Zero(t, testing.AllocsPerRun(100, func() { changes, _ = c.set.Decide(c.state, &c.facts, calendar, changes[:0]) }))
}

func hasName(name string) func(*footfallv1.Audience) bool {
	return func(a *footfallv1.Audience) bool { return a.GetName() == name }
}

// linesOf returns a line for each of some numbered departments.
func linesOf(departments ...int) (lines []behavior.Line) {
	for _, d := range departments {
		lines = append(lines, behavior.Line{Department: fmt.Sprint("d", d)})
	}
	return lines
}
