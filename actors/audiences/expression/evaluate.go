package expression

import (
	"cmp"
	"math"
	"strings"

	"cel.dev/cel-go/common/ast"
	"cel.dev/cel-go/common/operators"

	"footfall/messages"
)

// answer is the value of a condition. As in CEL, a missing value makes it neither true nor false,
// unless the other side of && or || decides. So && is the minimum and || the maximum.
type answer int8

const (
	no answer = iota
	missing
	yes
)

func answerOf(is bool) answer {
	if is {
		return yes
	}
	return no
}

// condition evaluates a condition. It evaluates each part at most once, so that its time is limited
// by the length of the expression.
type condition = func(*Facts) answer

func (c *compiler) logic(e ast.Expr, op string, args []*node) (*node, error) {
	n := c.node(e, truth)
	for _, a := range args {
		if a.typ != truth {
			return nil, c.errorAt(a, "%s is %s, not a condition; compare it with something, such as %s", a, a.typ, a.typ.example(a.String()))
		}
	}
	n.op, n.args = op, args
	a := args[0].is
	switch op {
	case operators.LogicalNot:
		n.is = func(f *Facts) answer { return yes - a(f) }
	case operators.LogicalAnd:
		b := args[1].is
		n.is = func(f *Facts) answer {
			if first := a(f); first != no {
				return min(first, b(f))
			}
			return no
		}
	default:
		b := args[1].is
		n.is = func(f *Facts) answer {
			if first := a(f); first != yes {
				return max(first, b(f))
			}
			return yes
		}
	}
	return n, nil
}

// conditional compiles condition ? a : b.
func (c *compiler) conditional(e ast.Expr, args []*node) (*node, error) {
	first, a, b := args[0], args[1], args[2]
	switch {
	case first.typ != truth:
		return nil, c.errorAt(first, "%s is %s, not a condition", first, first.typ)
	case a.typ != b.typ:
		return nil, c.errorAt(b, "%s is %s, but %s is %s; both must be of one kind", b, b.typ, a, a.typ)
	}
	n := c.node(e, a.typ)
	n.date = a.date && b.date
	choose := func(f *Facts) *node {
		switch first.is(f) {
		case yes:
			return a
		case no:
			return b
		default:
			return nil
		}
	}
	switch a.typ {
	case truth:
		n.is = func(f *Facts) answer {
			if chosen := choose(f); chosen != nil {
				return chosen.is(f)
			}
			return missing
		}
	case text:
		n.text = func(f *Facts) (string, bool) {
			if chosen := choose(f); chosen != nil {
				return chosen.text(f)
			}
			return "", false
		}
	default:
		n.number = func(f *Facts) float64 {
			if chosen := choose(f); chosen != nil {
				return chosen.number(f)
			}
			return math.NaN()
		}
		if n.slope = a.slope; a.slope != b.slope {
			n.slope, c.daily = 0, true
		}
	}
	return n, nil
}

func (c *compiler) arithmetic(e ast.Expr, op string, args []*node) (*node, error) {
	symbol := map[string]string{operators.Add: "+", operators.Subtract: "-", operators.Multiply: "*", operators.Divide: "/", operators.Negate: "-"}[op]
	n := c.node(e, args[0].typ)
	for _, a := range args {
		if a.typ != number && a.typ != duration {
			return nil, c.errorAt(a, "%s is %s; %s needs numbers", a, a.typ, symbol)
		}
	}
	a := args[0].number
	if op == operators.Negate {
		n.number, n.slope = func(f *Facts) float64 { return -a(f) }, -args[0].slope
		return n, nil
	}
	if args[0].typ != args[1].typ || n.typ == duration && (op == operators.Multiply || op == operators.Divide) {
		return nil, c.errorAt(n, "%s is %s and %s is %s; %s needs two numbers", args[0], args[0].typ, args[1], args[1].typ, symbol)
	}
	b := args[1].number
	switch op {
	case operators.Add:
		n.number, n.slope = func(f *Facts) float64 { return a(f) + b(f) }, args[0].slope+args[1].slope
	case operators.Subtract:
		n.number, n.slope = func(f *Facts) float64 { return a(f) - b(f) }, args[0].slope-args[1].slope
	case operators.Multiply:
		n.number = func(f *Facts) float64 { return a(f) * b(f) }
	default:
		n.number = func(f *Facts) float64 {
			if by := b(f); by != 0 {
				return a(f) / by
			}
			return math.NaN() // a share of nothing is missing
		}
	}
	if args[0].constant && args[1].constant {
		n.setConstant(n.number(nil))
	} else {
		n.ofShop = args[0].fixed() && args[1].fixed()
	}
	return n, nil
}

// negated maps a comparison to its negation, and mirrored to the comparison with its sides swapped.
var (
	negated = map[string]string{
		operators.Equals: operators.NotEquals, operators.NotEquals: operators.Equals, operators.Less: operators.GreaterEquals,
		operators.GreaterEquals: operators.Less, operators.Greater: operators.LessEquals, operators.LessEquals: operators.Greater,
	}
	mirrored = map[string]string{
		operators.Equals: operators.Equals, operators.NotEquals: operators.NotEquals, operators.Less: operators.Greater,
		operators.Greater: operators.Less, operators.LessEquals: operators.GreaterEquals, operators.GreaterEquals: operators.LessEquals,
	}
)

func (c *compiler) compare(e ast.Expr, op string, a, b *node) (*node, error) {
	if a.typ != b.typ {
		return nil, c.mismatch(a, b)
	}
	if a.constant && !b.constant {
		a, b, op = b, a, mirrored[op]
	}
	n := c.node(e, truth)
	switch a.typ {
	case truth:
		if op != operators.Equals && op != operators.NotEquals {
			return nil, c.errorAt(a, "%s is true or false; it cannot be larger or smaller than something", a)
		}
		n.is = func(f *Facts) answer {
			x, y := a.is(f), b.is(f)
			if x == missing || y == missing {
				return missing
			}
			return answerOf((x == y) == (op == operators.Equals))
		}
	case text:
		if a.date && b.constant { // texts compare like dates only in this one form
			if _, err := c.date(b); err != nil {
				return nil, err
			}
		}
		if a.name == "customer_id" && b.constant {
			if id, _ := b.text(nil); messages.NormalizeID(id) != id {
				return nil, c.errorAt(b, "e-mail addresses are in lower case; write %q", messages.NormalizeID(id))
			}
		}
		n.is = textCondition(a, b, func(a, b string) bool { return holds(op, strings.Compare(a, b), 0) })
		if op == operators.Equals && b.constant {
			if s, _ := b.text(nil); s == "" { // as in filters, "" stands for a missing text
				n.is = func(f *Facts) answer { s, ok := a.text(f); return answerOf(!ok || s == "") }
			}
		}
	default:
		n.op, n.args = op, []*node{a, b}
		n.is = numberCondition(op, a, b)
		c.comparisons = append(c.comparisons, n)
		if slope := a.slope - b.slope; slope != 0 {
			c.moments = append(c.moments, moment{a.number, b.number, op, slope})
		}
	}
	return n, nil
}

// mismatch returns the error for a comparison of different types.
func (c *compiler) mismatch(a, b *node) *Error {
	for _, pair := range [...][2]*node{{a, b}, {b, a}} {
		variable, constant := pair[0], pair[1]
		switch {
		case variable.assumed:
			return c.unknown(variable)
		case variable.fixed() || !constant.fixed():
		case variable.date:
			return c.errorAt(constant, `%s is a date; write one in quotes, such as "2026-11-29"`, variable)
		case variable.typ == duration && constant.typ == number:
			return c.errorAt(constant, "%s is a duration; write days(%s) instead of %s", variable, constant, constant)
		case variable.typ == number && constant.typ == text:
			return c.errorAt(constant, "%s is a number; write one without quotes instead of %s", variable, constant)
		case variable.typ == text && constant.typ == number:
			return c.errorAt(variable, "%s is a text; write double(%s) to compare it with a number", variable, variable)
		}
	}
	return c.errorAt(b, "%s is %s and %s is %s; they cannot be compared", a, a.typ, b, b.typ)
}

// holds reports whether a comparison is true.
func holds[T cmp.Ordered](op string, a, b T) bool {
	switch op {
	case operators.Equals:
		return a == b
	case operators.NotEquals:
		return a != b
	case operators.Less:
		return a < b
	case operators.LessEquals:
		return a <= b
	case operators.Greater:
		return a > b
	default:
		return a >= b
	}
}

func textCondition(a, b *node, is func(a, b string) bool) condition {
	return func(f *Facts) answer {
		s, ok := a.text(f)
		if !ok {
			return missing
		}
		t, ok := b.text(f)
		if !ok {
			return missing
		}
		return answerOf(is(s, t))
	}
}

// numberCondition compares numbers or durations. The most frequent comparison involves a variable
// with a constant.
func numberCondition(op string, a, b *node) condition {
	x, y := a.number, b.number
	if i, v := a.index, b.value; i >= 0 && b.constant {
		switch op {
		case operators.Less, operators.GreaterEquals:
			less, other := answerOf(op == operators.Less), answerOf(op != operators.Less)
			return func(f *Facts) answer {
				if f.numbers[i] < v {
					return less
				} else if f.numbers[i] >= v {
					return other
				}
				return missing
			}
		case operators.Greater, operators.LessEquals:
			greater, other := answerOf(op == operators.Greater), answerOf(op != operators.Greater)
			return func(f *Facts) answer {
				if f.numbers[i] > v {
					return greater
				} else if f.numbers[i] <= v {
					return other
				}
				return missing
			}
		}
	}
	return func(f *Facts) answer {
		v, w := x(f), y(f)
		if math.IsNaN(v) || math.IsNaN(w) {
			return missing
		}
		return answerOf(holds(op, v, w))
	}
}

// moment is a comparison that time alone changes: the difference of both sides grows by slope
// milliseconds a millisecond.
type moment struct {
	a, b  func(*Facts) float64
	op    string
	slope float64
}

// after returns the first time after f.At at which the comparison changes; 0 or an earlier time if
// there is none.
func (m *moment) after(f *Facts) int64 {
	until := (m.b(f) - m.a(f)) / m.slope // until both sides are equal
	if math.IsNaN(until) || math.Abs(until) > 1<<53 {
		return 0
	}
	equal, later := f.At+int64(math.Ceil(until)), f.At+int64(math.Floor(until))+1
	op := m.op
	if m.slope < 0 {
		op = mirrored[op]
	}
	switch op {
	case operators.Less, operators.GreaterEquals:
		return equal
	case operators.Greater, operators.LessEquals:
		return later
	default:
		if equal > f.At {
			return equal
		}
		return later
	}
}
