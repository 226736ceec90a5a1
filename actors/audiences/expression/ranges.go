package expression

import (
	"maps"
	"math"

	"cel.dev/cel-go/common/operators"
)

// ranges are the values that variables may have where a part of a condition is true.
type ranges map[string]span

// checkRanges returns an error if the condition, or one of its comparisons, never or always holds.
func (c *compiler) checkRanges() error {
	for _, n := range c.comparisons {
		if why := n.args[0].bounds(); why != "" {
			if _, culprit := (ranges{}).narrow(n, true); culprit != nil {
				return c.errorAt(n, "%s never holds: %s", n, why)
			}
			if _, culprit := (ranges{}).narrow(n, false); culprit != nil {
				return c.errorAt(n, "%s always holds: %s", n, why)
			}
		}
	}
	if _, culprit := (ranges{}).narrow(c.root, true); culprit != nil {
		return c.errorAt(culprit, "the condition never holds: %s contradicts the rest", culprit)
	}
	if _, culprit := (ranges{}).narrow(c.root, false); culprit != nil {
		return c.errorAt(c.root, "the condition always holds; write true for all customers")
	}
	return nil
}

// bounds describes the range of a variable; "" for other nodes.
func (n *node) bounds() string {
	switch {
	case n.name == "":
		return ""
	case math.IsInf(n.span.to, 1) && n.whole && n.typ == number:
		return n.name + " is 0 or a whole number above it"
	case math.IsInf(n.span.to, 1):
		return n.name + " is never below 0"
	case n.whole:
		return n.name + " is a whole number from 0 to " + shown(n.span.to)
	default:
		return n.name + " is between 0 and " + shown(n.span.to)
	}
}

// narrow returns the ranges where a condition is true, or false if want is false. If there are
// none, culprit is the part that leaves none.
func (r ranges) narrow(n *node, want bool) (_ ranges, culprit *node) {
	op := n.op
	switch op {
	case "":
		return r, nil
	case operators.LogicalNot:
		return r.narrow(n.args[0], !want)
	case operators.LogicalAnd, operators.LogicalOr:
		if (op == operators.LogicalAnd) == want { // both
			if r, culprit = r.narrow(n.args[0], want); culprit != nil {
				return nil, culprit
			}
			return r.narrow(n.args[1], want)
		}
		a, first := r.narrow(n.args[0], want)
		b, second := r.narrow(n.args[1], want)
		switch {
		case first != nil && second != nil:
			return nil, n
		case first != nil:
			return b, nil
		case second != nil:
			return a, nil
		}
		return a.union(b), nil
	}
	v, limit := n.args[0], n.args[1]
	if v.name == "" || !limit.constant {
		return r, nil
	}
	if !want {
		op = negated[op]
	}
	old, ok := r[v.name]
	if !ok {
		old = v.span
	}
	now := old.restrict(op, limit.value, v.whole)
	if now.from > now.to {
		return nil, n
	}
	out := maps.Clone(r)
	out[v.name] = now
	return out, nil
}

// union returns ranges that contain both.
func (r ranges) union(other ranges) ranges {
	out := ranges{}
	for name, a := range r {
		if b, ok := other[name]; ok {
			out[name] = span{min(a.from, b.from), max(a.to, b.to)}
		}
	}
	return out
}

// restrict returns the part of a span where a comparison with a number is true.
func (s span) restrict(op string, v float64, whole bool) span {
	switch op {
	case operators.Equals:
		s = span{max(s.from, v), min(s.to, v)}
	case operators.NotEquals:
		if s.from == v && s.to == v {
			return span{1, 0}
		}
	case operators.Less:
		s.to = min(s.to, math.Nextafter(v, math.Inf(-1)))
	case operators.LessEquals:
		s.to = min(s.to, v)
	case operators.Greater:
		s.from = max(s.from, math.Nextafter(v, math.Inf(1)))
	case operators.GreaterEquals:
		s.from = max(s.from, v)
	}
	if whole {
		s.from, s.to = math.Ceil(s.from), math.Floor(s.to)
	}
	return s
}
