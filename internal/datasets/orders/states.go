package orders

import (
	"bytes"
	"slices"
	"strings"
)

// verdict is the result of the rules for a row.
type verdict struct {
	kind RowKind
	// why is the reason for a row that is neither a sale nor a refund.
	why reason
	// unknown is set if no rule matches, although there are rules for sales. The kind is SkipRow.
	unknown *unknownState
}

// unknownState counts the orders with a state that no rule knows.
type unknownState struct {
	when   Conditions
	orders int64
}

// maxUnknownStates bounds the unknown states that are distinguished.
const maxUnknownStates = 20

// compiledRule is a rule with its verdict.
type compiledRule struct {
	conditions []condition
	verdict
}

// condition has the patterns for one of the columns of a state, in lower case.
type condition struct {
	column   int
	patterns []string
}

// holds reports whether a value in lower case matches one of the patterns.
func (c *condition) holds(value string) bool {
	for _, p := range c.patterns {
		if p == "" || value == "" {
			if p == value {
				return true
			}
		} else if (p[0] == value[0] || p[0] == '*') && Like(value, p) {
			return true
		}
	}
	return false
}

// classifier applies the rules of a mapping.
type classifier struct {
	rules   []compiledRule
	columns []string
	// saleColumns are the columns that say whether a row is a sale; nil if there is no rule for sales.
	saleColumns []string
	// ofLine is set for the columns that have shown to describe a line. An empty value there is not
	// taken from the order's other rows.
	ofLine []bool

	// lastState and last cache the last verdict, and values is a buffer for the values of a state.
	values    []string
	lastState []byte
	last      verdict

	unknownWhy reason
	// unknown has the unknown states by their text. otherStates stands for those beyond the bound.
	unknown     map[string]*unknownState
	otherStates unknownState
}

func newClassifier(m *Mapping, reasons *reasons) *classifier {
	c := &classifier{columns: m.ruleColumns(), unknown: map[string]*unknownState{}}
	c.ofLine, c.values = make([]bool, len(c.columns)), make([]string, len(c.columns))
	sales, tested := 0, map[string]int{}
	for i, r := range m.Rows {
		v := verdict{kind: r.Kind}
		if r.Kind == CancelledRow || r.Kind == UnpaidRow || r.Kind == SkipRow {
			v.why = reasons.excluded("%s", describeRule(r, m.Rows[:i]))
		}
		rule := compiledRule{verdict: v}
		for column, patterns := range r.When {
			cond := condition{column: slices.Index(c.columns, column)}
			for _, p := range patterns {
				cond.patterns = append(cond.patterns, strings.ToLower(strings.TrimSpace(p)))
			}
			rule.conditions = append(rule.conditions, cond)
		}
		c.rules = append(c.rules, rule)
		if r.Kind == SaleRow {
			sales++
			for column := range r.When {
				tested[column]++
			}
		}
	}
	for _, needed := range []int{sales, 1} { // the columns of all rules for sales, or else of any
		if sales > 0 && len(c.saleColumns) == 0 {
			c.saleColumns = slices.DeleteFunc(slices.Clone(c.columns), func(column string) bool { return tested[column] < needed })
		}
	}
	if len(c.saleColumns) > 0 {
		c.unknownWhy = reasons.invalid("no rule of the mapping knows the value of %s", strings.Join(c.saleColumns, " and "))
	}
	return c
}

// describeRule says which rows a rule selects after some earlier rules.
func describeRule(r Rule, earlier []Rule) string {
	for column, values := range r.When {
		tested := slices.ContainsFunc(earlier, func(other Rule) bool { return other.When[column] != nil })
		if len(r.When) == 1 && slices.Equal(values, Names{"*"}) && tested {
			return column + " has another value"
		}
	}
	return r.When.String()
}

// classify returns the verdict for the state of a line.
func (c *classifier) classify(state []byte) verdict {
	if c.last.kind != "" && bytes.Equal(state, c.lastState) {
		return c.last
	}
	c.lastState, c.last = append(c.lastState[:0], state...), c.match(state)
	return c.last
}

func (c *classifier) match(state []byte) verdict {
	rest := state
	for i := range c.values {
		var value []byte
		value, rest = cutValue(rest)
		c.values[i] = strings.ToLower(stringOf(value))
	}
rules:
	for i := range c.rules {
		r := &c.rules[i]
		for j := range r.conditions {
			if cond := &r.conditions[j]; !cond.holds(c.values[cond.column]) {
				continue rules
			}
		}
		return r.verdict
	}
	if len(c.saleColumns) == 0 {
		return verdict{kind: SaleRow}
	}
	when := Conditions{}
	for _, column := range c.columns {
		var value []byte
		if value, state = cutValue(state); slices.Contains(c.saleColumns, column) {
			when[column] = Names{string(value)}
		}
	}
	key := strings.ToLower(when.String())
	unknown := c.unknown[key]
	if unknown == nil {
		if unknown = &c.otherStates; len(c.unknown) < maxUnknownStates {
			unknown = &unknownState{when: when}
			c.unknown[key] = unknown
		}
	}
	return verdict{kind: SkipRow, why: c.unknownWhy, unknown: unknown}
}

// compare looks at two adjacent rows of an order. Exports write the values of a whole order into
// its first row, or into all. So a column whose value begins in a later row describes a line.
func (c *classifier) compare(previous, l *line) {
	const ofOrder = hasTime | hasTotal
	if !c.lacksValue(previous.state) || l.has&^previous.has&ofOrder != 0 {
		return
	}
	a, b := previous.state, l.state
	for i := range c.ofLine {
		var before, value []byte
		before, a = cutValue(a)
		value, b = cutValue(b)
		c.ofLine[i] = c.ofLine[i] || len(before) == 0 && len(value) > 0
	}
}

// classifyAll gives each line of an order its verdict. A line item without a value for a rule takes
// it from its neighbours with the same time.
func (c *classifier) classifyAll(lines []line) {
	for i := 1; i < len(lines); i++ {
		c.inherit(&lines[i], &lines[i-1])
	}
	for i := range slices.Backward(lines) {
		if i+1 < len(lines) {
			c.inherit(&lines[i], &lines[i+1])
		}
		lines[i].verdict = c.classify(lines[i].state)
	}
}

// lacksValue reports whether a state has no value in a column that may describe the whole order.
func (c *classifier) lacksValue(state []byte) bool {
	for _, ofLine := range c.ofLine {
		var value []byte
		if value, state = cutValue(state); len(value) == 0 && !ofLine {
			return true
		}
	}
	return false
}

func (c *classifier) inherit(l, from *line) {
	if len(from.state) == 0 || !c.lacksValue(l.state) || bytes.Equal(l.state, from.state) || !sameTime(l, from) || !l.isItem() && l.has&hasTotal != 0 {
		return
	}
	if l.file != from.file && (len(l.state) > 0 || l.has&hasTotal != 0 || l.has&hasTime != 0 && from.has&hasTotal == 0) {
		return // another version of the order, not its continuation
	}
	if len(l.state) == 0 && !slices.Contains(c.ofLine, true) {
		l.state = from.state
		return
	}
	var state []byte
	own, other := l.state, from.state
	for _, ofLine := range c.ofLine {
		var value, inherited []byte
		value, own = cutValue(own)
		if inherited, other = cutValue(other); len(value) == 0 && !ofLine {
			value = inherited
		}
		state = appendValue(state, value)
	}
	l.state = state
}
