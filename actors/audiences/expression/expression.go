// Package expression compiles and evaluates expressions over one customer, in the Common Expression
// Language (CEL). Lists of customers, audiences and reports use them, with the same names.
//
// cel-go parses the text. The package compiles the result to functions over [Facts] itself, since a
// node has to evaluate a dozen rules for hundreds of thousands of customers a second. A test
// compares both on random expressions.
package expression

import (
	"cmp"
	"fmt"
	"math"
	"slices"
)

// Expression is a compiled expression. It is immutable and safe for concurrent use.
type Expression struct {
	text    string
	needs   Needs
	root    *node
	reads   []usedVariable
	scores  []string
	moments []moment
	daily   bool
	// audiences are the audiences that the expression names, in the order of the text.
	audiences []audienceName
	// filters are the filters of the chains that begin with orders.
	filters []*filter
	// names are the products, stores and other names of the shop's data, in the order of the text.
	names []RuleName
	// shopVariables are the indexes of the shop's numbers that the expression reads.
	shopVariables []int
	// customs are the names of the custom events that the expression reads.
	customs []string
	// columnType is set by Column.
	columnType ColumnType
}

// audienceName is the name in "NAME" in audiences, with its position.
type audienceName struct {
	name         string
	line, column int
}

// Error is an error in an expression, with its position. Line and Column count from 1.
type Error struct {
	Line, Column int
	Reason       string
}

func (e *Error) Error() string {
	return fmt.Sprintf("line %d, column %d: %s", e.Line, e.Column, e.Reason)
}

// AnyModel treats every unknown name as the score of a model, unless it resembles the name of a
// variable. It can be combined with the names of models.
var AnyModel = []string{"*"}

// Condition compiles an expression that is true or false. models are the names of the models whose
// scores are variables. A stored rule is compiled with AnyModel, since the model may not serve any
// more, or not yet. Errors are *Error.
//
// A condition that never or always holds, whatever the customer does, is an error.
func Condition(text string, models []string) (*Expression, error) {
	c, err := compile(text, models)
	if err != nil {
		return nil, err
	}
	if c.root.typ != truth {
		return nil, c.errorAt(c.root, "%s is %s, not a condition; compare it with something, such as %s", c.root, c.root.typ, c.root.typ.example(c.root.String()))
	}
	if err := c.checkRanges(); err != nil {
		return nil, err
	}
	return &c.Expression, nil
}

// Number is Condition for an expression with a number, such as the order of a list. A duration is a
// number of days.
func Number(text string, models []string) (*Expression, error) {
	c, err := compile(text, models)
	if err != nil {
		return nil, err
	}
	if c.root.typ != number && c.root.typ != duration {
		return nil, c.errorAt(c.root, "%s is %s, not a number", c.root, c.root.typ)
	}
	return &c.Expression, nil
}

// CutAscending returns the expression of a sort order, and whether the order is ascending.
func CutAscending(order string) (text string, ascending bool) {
	if n := len(order) - len(" asc"); n > 0 && order[n:] == " asc" {
		return order[:n], true
	}
	return order, false
}

// String returns the text of the expression.
func (e *Expression) String() string { return e.text }

// Needs returns which facts the expression reads, for [Facts.Load].
func (e *Expression) Needs() Needs { return e.needs }

// Models returns the names of the models whose scores the expression reads.
func (e *Expression) Models() []string { return e.scores }

// ReadsScores reports whether the expression reads the score of a model or the segment.
func (e *Expression) ReadsScores() bool {
	return len(e.scores) > 0 || slices.Contains(e.Variables(), "segment")
}

// ReadsReturns reports whether the expression reads return_probability or money_at_stake.
func (e *Expression) ReadsReturns() bool { return e.needs&needReturns != 0 }

// Audiences returns the names of the audiences whose membership the expression reads.
func (e *Expression) Audiences() (names []string) {
	for _, a := range e.audiences {
		names = append(names, a.name)
	}
	return names
}

// CheckAudiences returns an *Error if the expression names an audience that is not among existing.
func (e *Expression) CheckAudiences(existing []string) error {
	for _, a := range e.audiences {
		if !slices.Contains(existing, a.name) {
			return &Error{a.line, a.column, fmt.Sprintf("there is no audience %.64q; %s", a.name,
				cmp.Or(SuggestNames(a.name, existing), "footfall audiences lists them"))}
		}
	}
	return nil
}

// True reports whether a condition holds. A condition that depends on a missing value, such as the
// score of a model that does not serve, does not hold.
func (e *Expression) True(f *Facts) bool { return e.root.is(f) == yes }

// Value returns the result of a number; false if a value is missing.
func (e *Expression) Value(f *Facts) (v float64, ok bool) {
	v = e.root.number(f)
	if e.root.typ == duration {
		v /= dayMillis
	}
	return v, !math.IsNaN(v)
}

// Next returns the earliest moment after f.At at which time alone may change a condition: a
// comparison of since() changes, or a consent expires. It is in Unix milliseconds; 0 for none.
func (e *Expression) Next(f *Facts) (next int64) {
	for i := range e.moments {
		if at := e.moments[i].after(f); at > f.At && (next == 0 || at < next) {
			next = at
		}
	}
	return next
}

// Daily reports whether the expression reads values that drift from day to day: windows, scores or
// the segment. It is then also evaluated at the end of each day.
func (e *Expression) Daily() bool { return e.daily }

// Variables returns the names of the variables of the expression, in the order in which they occur.
func (e *Expression) Variables() []string {
	out := make([]string, len(e.reads))
	for i := range e.reads {
		out[i] = e.reads[i].name
	}
	return out
}

// Values appends the variables of the expression and their values, in the order in which they
// occur. Missing ones are left out.
func (e *Expression) Values(f *Facts, into []Value) []Value {
	into = slices.Grow(into, len(e.reads))
	for i := range e.reads {
		if v, ok := e.reads[i].value(f); ok {
			v.Name = e.reads[i].name
			into = append(into, v)
		}
	}
	return into
}

// Value is the value of a variable, rounded for people: a number, or a text if Text is not empty.
// since(purchase) is a number of days, or the text never.
type Value struct {
	Name   string
	Number float64
	Text   string
}
