package expression

import (
	"cmp"
	"fmt"
	"math"
	"math/rand/v2"
	"testing"
	"time"

	"cel.dev/cel-go/cel"
	"cel.dev/cel-go/common/ast"
	"cel.dev/cel-go/common/operators"
	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"
	"github.com/stretchr/testify/require"

	"footfall/behavior"
	"footfall/behavior/behaviortest"
	"footfall/behavior/cycle"
	"footfall/behavior/value"
)

// customers returns the facts of random customers, and the same as variables for cel-go. Missing
// values are not in the map.
func customers(t *testing.T, rng *rand.Rand, n int) (sources []Source, variables []map[string]any) {
	zone, err := time.LoadLocation("Europe/Berlin")
	require.NoError(t, err)
	cal := behavior.NewCalendar(zone)
	shop := value.NewShop(cycle.Settings{})
	shop.Returns = value.FitReturns(nil, 0, shop.Horizons)
	for range n {
		g := behaviortest.Generator{Rand: rng, Zone: zone, Shape: behaviortest.Shape(rng.IntN(4)), Customers: []string{"c"}}
		var rec behavior.Record
		var flat behavior.Event
		for _, ev := range g.Events(rng.IntN(40)) {
			require.NoError(t, behavior.Flatten(ev, &flat))
			rec, _ = behavior.Apply(rec, &flat, cal)
		}
		s := Source{History: behavior.History{Record: rec}, Calendar: cal, At: rec.LastEvent() + rng.Int64N(1<<(20+rng.IntN(15))), Shop: shop}
		if rng.IntN(4) > 0 {
			s.Segment = []string{"regulars", "lapsed"}[rng.IntN(2)]
		}
		if rng.IntN(4) > 0 {
			s.Scores = []Score{{Model: "churn_risk", Value: float64(float32(rng.IntN(1000)) / 1000)}}
		}
		if rng.IntN(2) > 0 {
			s.Audiences = []string{"first_order"}
		}
		sources = append(sources, s)
	}
	for i := range sources {
		variables = append(variables, activation(&sources[i]))
	}
	return sources, variables
}

// activation returns the variables of a customer as other parts of Footfall report them.
func activation(s *Source) map[string]any {
	out := map[string]any{"audiences": s.Audiences}
	var features behavior.Features
	snapshot := behavior.Snapshot{Unlimited: true}
	snapshot.Load(s.Record, s.At, s.Calendar)
	for i, name := range behavior.FeatureNames {
		features[i] = snapshot.Feature(i)
		out[name] = features[i]
	}
	if out["overdue"], out["usual_gap"] = snapshot.Overdue(), snapshot.UsualGap(); snapshot.UsualGap() == 0 {
		delete(out, "overdue")
		delete(out, "usual_gap")
	}
	out["spend_28"], out["spend_84"] = math.Round(math.Expm1(features[behavior.LogSpend28])*100)/100, math.Round(math.Expm1(features[behavior.LogSpend84])*100)/100
	l := s.Record.Lifetime()
	for name, v := range map[string]uint64{
		"events": l.Events, "purchases": l.Purchases, "shopping_days": l.ShoppingDays, "refunds": l.Refunds, "page_views": l.PageViews, "cart_adds": l.CartAdds,
		"cart_removes": l.CartRemoves, "campaigns_received": l.Campaigns, "coupons_redeemed": l.Redemptions,
	} {
		out[name] = float64(v)
	}
	out["spend"], out["discount"], out["first_day_spend"], out["held"] = money(l.Spend), money(l.Discount), money(l.FirstDaySpend), money(l.Held)
	if l.Purchases > 0 {
		out["first_shopping_day"], out["last_shopping_day"] = behavior.FormatDate(l.FirstShoppingDay), behavior.FormatDate(l.LastShoppingDay)
	}
	if s.Segment != "" {
		out["segment"] = s.Segment
	}
	for _, score := range s.Scores {
		out[score.Model] = math.Round(score.Value*1000) / 1000
	}
	attributes := map[string]string{}
	for _, a := range s.Record.Attributes() {
		attributes[a.Key] = a.Value
	}
	out["attributes"] = attributes
	for name, latest := range map[string]int64{
		"purchase": l.LastPurchase, "page_view": l.LastPageView, "cart_add": l.LastCartAdd, "cart_remove": l.LastCartRemove, "campaign_received": l.LastCampaign,
		"coupon_redeemed": l.LastRedemption, "event": l.LastEvent,
	} {
		out[name] = math.Inf(1)
		if latest != 0 {
			out[name] = float64(s.At - latest)
		}
	}
	return out
}

// reference evaluates expressions with cel-go.
type reference struct{ env *cel.Env }

func newReference(t *testing.T, variables map[string]any) *reference {
	number := func(name string, of func(a, b float64) float64) cel.EnvOption {
		return cel.Function(name, cel.Overload(name, []*cel.Type{cel.DoubleType, cel.DoubleType}, cel.DoubleType, cel.BinaryBinding(func(a, b ref.Val) ref.Val {
			if v := of(float64(a.(types.Double)), float64(b.(types.Double))); !math.IsNaN(v) {
				return types.Double(v)
			}
			return types.NewErr("missing")
		})))
	}
	same := func(name string, millis float64) cel.EnvOption {
		return cel.Function(name, cel.Overload(name, []*cel.Type{cel.DoubleType}, cel.DoubleType, cel.UnaryBinding(func(a ref.Val) ref.Val {
			return types.Double(math.Round(float64(a.(types.Double)) * millis))
		})))
	}
	options := []cel.EnvOption{
		number("add", func(a, b float64) float64 { return a + b }),
		number("subtract", func(a, b float64) float64 { return a - b }),
		number("multiply", func(a, b float64) float64 { return a * b }),
		number("divide", func(a, b float64) float64 {
			if b == 0 {
				return math.NaN()
			}
			return a / b
		}),
		same("since", 1), same("days", dayMillis), same("hours", 3_600_000), same("minutes", 60_000),
		cel.Variable("churn_risk", cel.DoubleType), cel.Variable("other_model", cel.DoubleType), cel.Variable("segment", cel.StringType),
		cel.Variable("first_shopping_day", cel.StringType), cel.Variable("last_shopping_day", cel.StringType),
		cel.Variable("overdue", cel.DoubleType), cel.Variable("usual_gap", cel.DoubleType),
	}
	for name, v := range variables {
		switch v.(type) {
		case float64:
			if name != "churn_risk" && name != "overdue" && name != "usual_gap" {
				options = append(options, cel.Variable(name, cel.DoubleType))
			}
		case map[string]string:
			options = append(options, cel.Variable(name, cel.MapType(cel.StringType, cel.StringType)))
		case []string:
			options = append(options, cel.Variable(name, cel.ListType(cel.StringType)))
		}
	}
	env, err := cel.NewEnv(options...)
	require.NoError(t, err)
	return &reference{env}
}

// program compiles an expression. All its numbers are made floating-point ones, and its arithmetic
// fails where a result is missing.
func (r *reference) program(t *testing.T, text string) cel.Program {
	parsed, issues := r.env.Parse(text)
	require.NoError(t, issues.Err(), text)
	factory := ast.NewExprFactory()
	ast.PostOrderVisit(parsed.NativeRep().Expr(), ast.NewExprVisitor(func(e ast.Expr) {
		switch e.Kind() {
		case ast.LiteralKind:
			if v, ok := e.AsLiteral().(types.Int); ok {
				e.SetKindCase(factory.NewLiteral(e.ID(), types.Double(v)))
			}
		case ast.CallKind:
			name, ok := map[string]string{operators.Add: "add", operators.Subtract: "subtract", operators.Multiply: "multiply", operators.Divide: "divide"}[e.AsCall().FunctionName()]
			if ok {
				e.SetKindCase(factory.NewCall(e.ID(), name, e.AsCall().Args()...))
			}
		default:
		}
	}))
	checked, issues := r.env.Check(parsed)
	require.NoError(t, issues.Err(), text)
	program, err := r.env.Program(checked)
	require.NoError(t, err, text)
	return program
}

// writer writes random expressions. Their constants are near the values of a customer.
type writer struct {
	*rand.Rand
	variables map[string]any
	slow      bool // only variables that change with events, or have moments of their own
}

func (w *writer) pick(all ...string) string { return all[w.IntN(len(all))] }

func (w *writer) variable() string {
	for {
		v := &known[w.IntN(len(known))]
		_, ok := w.variables[v.name].(float64)
		if ok && (!w.slow || !v.daily) && v.name != "spend_28" && v.name != "spend_84" {
			return v.name
		}
	}
}

func (w *writer) near(v float64) string {
	if w.IntN(3) == 0 {
		v += float64(w.IntN(3) - 1)
	}
	return fmt.Sprint(min(v, 1e9)) // ages may be infinite
}

func (w *writer) number(depth int) string {
	name := w.variable()
	switch n := w.IntN(12); {
	case n == 0 && depth > 0:
		return fmt.Sprintf("(%s %s %s)", w.number(depth-1), w.pick("+", "-", "*", "/"), w.number(depth-1))
	case n == 1 && depth > 0:
		return fmt.Sprintf("(%s ? %s : %s)", w.condition(depth-1), w.number(depth-1), w.number(depth-1))
	case n == 2 && !w.slow:
		return w.pick("churn_risk", "other_model")
	case n == 3:
		return "double(attributes.a1)"
	case n == 4:
		return "-" + name
	case n == 5:
		return w.near(w.variables[name].(float64))
	}
	return name
}

func (w *writer) duration(depth int) string {
	kind := sinces[w.IntN(len(sinces))].name
	switch w.IntN(8) {
	case 0:
		return fmt.Sprintf("(%s %s %s)", w.duration(depth), w.pick("+", "-"), w.duration(depth))
	case 1:
		return fmt.Sprintf("%s(%s)", w.pick("days", "hours", "minutes"), w.variable())
	case 2, 3, 4:
		millis, _ := w.variables[kind].(float64)
		if math.IsInf(millis, 1) {
			millis = dayMillis
		}
		if w.slow {
			millis += float64(w.IntN(5) - 1)
		}
		return fmt.Sprintf("minutes(%v)", millis/60_000)
	}
	return "since(" + kind + ")"
}

func (w *writer) comparison() string { return w.pick("==", "!=", "<", "<=", ">", ">=") }

func (w *writer) condition(depth int) string {
	if depth > 0 {
		a, b := w.condition(depth-1), w.condition(depth-1)
		switch w.IntN(8) {
		case 0, 1, 2:
			return fmt.Sprintf("(%s %s %s)", a, w.pick("&&", "||"), b)
		case 3:
			return "!(" + a + ")"
		case 4:
			return fmt.Sprintf("(%s ? %s : %s)", w.condition(0), a, b)
		case 5:
			return fmt.Sprintf("((%s) %s (%s))", a, w.pick("==", "!="), b)
		}
	}
	switch n := w.IntN(12); {
	case n < 3 || w.slow && n < 9:
		return fmt.Sprintf("%s %s %s", w.duration(depth), w.comparison(), w.duration(depth))
	case n == 3:
		return fmt.Sprintf("%s in [%s, %s]", w.number(depth), w.near(float64(w.IntN(3))), w.near(1))
	case n == 4:
		return w.pick(`attributes.a0 == "x"`, `attributes.a0 != "x"`, `attributes["b"] > "x"`, "has(attributes.a1)", `attributes.b.startsWith("y")`, `attributes.b.contains("")`)
	case n == 5 && !w.slow:
		return w.pick(`segment == "lapsed"`, `segment != "lapsed"`, `segment in ["lapsed", "x"]`, `"first_order" in audiences`)
	case n == 6:
		day, _ := w.variables["last_shopping_day"].(string)
		day = cmp.Or(day, "2026-01-01")
		return fmt.Sprintf(`%s %s "%s"`, w.pick("first_shopping_day", "last_shopping_day"), w.comparison(), day)
	case n == 7:
		return w.pick("true", "false")
	}
	name := w.variable()
	if w.IntN(2) == 0 {
		return fmt.Sprintf("%s %s %s", w.near(w.variables[name].(float64)), w.comparison(), name)
	}
	return fmt.Sprintf("%s %s %s", name, w.comparison(), w.near(w.variables[name].(float64)))
}

// TestSameAsCEL compares the evaluation with cel-go's, and with what the ranges say, on random
// expressions and customers.
func TestSameAsCEL(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	sources, variables := customers(t, rng, 200)
	r := newReference(t, variables[0])
	results := map[string]int{}
	for range 10_000 {
		i := rng.IntN(len(sources))
		w := writer{rng, variables[i], false}
		text := w.condition(rng.IntN(4))
		program := r.program(t, text)
		c, err := compile(text, []string{"churn_risk", "other_model"})
		require.NoError(t, err)
		for _, k := range []int{i, rng.IntN(len(sources))} {
			want, _, err := program.Eval(variables[k])
			var f Facts
			f.Load(c.Needs(), &sources[k])
			expected := missing
			if err == nil {
				expected = answerOf(want == types.True)
			}
			require.Equal(t, expected, c.root.is(&f), "%s\n%v %v\n%v", text, want, err, variables[k])
			results[[]string{"no", "missing", "yes"}[expected]]++
			for _, n := range append(c.comparisons, c.root) {
				if _, never := (ranges{}).narrow(n, true); never != nil {
					require.NotEqual(t, yes, n.is(&f), "%s: %s never holds", text, n)
					results["never"]++
				}
				if _, always := (ranges{}).narrow(n, false); always != nil {
					require.NotEqual(t, no, n.is(&f), "%s: %s always holds", text, n)
					results["always"]++
				}
			}
		}
	}
	t.Log(results)
	for _, result := range []string{"yes", "no", "missing", "never", "always"} {
		require.Greater(t, results[result], 20, result)
	}
}

// TestNext checks that nothing changes between the time of the facts and the next moment, but often
// at that moment.
func TestNext(t *testing.T) {
	rng := rand.New(rand.NewPCG(3, 4))
	sources, variables := customers(t, rng, 200)
	checked, changed := 0, 0
	for range 20_000 {
		i := rng.IntN(len(sources))
		s := sources[i]
		w := writer{rng, variables[i], true}
		text := w.condition(rng.IntN(3))
		c, err := compile(text, nil)
		require.NoError(t, err)
		if c.Daily() {
			continue
		}
		checked++
		at := func(ms int64) (bool, int64) {
			s.At = ms
			var f Facts
			f.Load(c.Needs(), &s)
			return c.True(&f), c.Next(&f)
		}
		start := s.At
		now, next := at(start)
		last := next - 1
		if next == 0 {
			last = start + 1000*dayMillis
		} else {
			require.Greater(t, next, start)
			if then, _ := at(next); then != now {
				changed++
			}
		}
		for _, later := range []int64{last, start + 1, start + rng.Int64N(last-start+1), start + rng.Int64N(1+min(last-start, 10))} {
			if later <= last {
				then, _ := at(later)
				require.Equal(t, now, then, "%s\nat %d, next %d, changed at %d\n%v", text, start, next, later, variables[i])
			}
		}
	}
	t.Log(checked, changed)
	require.Greater(t, checked, 2000)
	require.Greater(t, changed, 500)
}

// FuzzCondition compiles and evaluates any text.
func FuzzCondition(f *testing.F) {
	for _, text := range []string{
		"return_probability < 0.3 && !(spend_84 > 200)", `segment in ["a", "b"] || "x" in audiences`, `attributes["x y"].startsWith("a")`, "since(purchase) - days(3) > hours(2.5)",
		"has(attributes.a) ? 1 / 0 > 2 : -3 == -purchases", "a = “b", "[1].all(x, x)", "x{y: 1}", "{1: 2}[1]", "1u + b'x'", "", "\n\n(", "days()", "!", "attributes", ".a", "1 in 2",
		"9223372036854775808 > 1e999", "since()", "double()", "contains('a')", "`a`", "a.b.c()", "true == (false != true)",
	} {
		f.Add(text)
	}
	cal := behavior.NewCalendar(time.UTC)
	f.Fuzz(func(t *testing.T, text string) {
		for _, compile := range []func(string, []string) (*Expression, error){Condition, Number} {
			e, err := compile(text, AnyModel)
			if err != nil {
				invalid, ok := err.(*Error) //nolint:errorlint // never wrapped
				require.True(t, ok && invalid.Line > 0 && invalid.Column > 0 && invalid.Reason != "", "%#v", err)
				continue
			}
			var facts Facts
			facts.Load(e.Needs(), &Source{Calendar: cal})
			if e.Next(&facts); e.root.typ == truth {
				e.True(&facts)
			} else {
				e.Value(&facts)
			}
			e.Values(&facts, nil)
		}
	})
}
