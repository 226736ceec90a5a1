package reports

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"

	"footfall/behavior"
	"footfall/messages"
)

// Report defines a table about all customers.
type Report struct {
	Name, Title string
	// Description says in a sentence or two which question the report answers.
	Description string
	Parameters  []Parameter
	// Cubes compute sums over the customers of some shards, by name. The owner of the shards calls
	// them.
	Cubes map[string]func(context.Context, *History, Parameters) (Cube, error)
	// Table makes the table from the cubes that it asks for. The node that was called for the
	// report calls it.
	Table func(context.Context, *Query) (*Table, error)
	// Gauges are the numbers that [Gauges] export: without parameters, the report has few rows.
	Gauges []string
	// Tables: the cubes read small tables of the warehouse, not the customers' orders.
	Tables bool
}

// All lists the reports.
var All = []*Report{rfm, flow, cohorts, lifetimeValue, trends, together, drift, quality}

// Parameter describes a parameter of a report.
type Parameter struct {
	Name, Description string
	// Otherwise says what applies without the parameter.
	Otherwise string
	// Values are the possible values, if there are only a few.
	Values []string
}

// Parameters are the values of parameters, by name.
type Parameters map[string]string

// Day returns a parameter with a date as days since 1970-01-01. It sets a missing one to otherwise.
func (p Parameters) Day(name string, otherwise int32) (int32, error) {
	if p[name] == "" {
		p[name] = behavior.FormatDate(otherwise)
	}
	day, err := behavior.ParseDate(p[name])
	if err != nil {
		return 0, &messages.FieldError{Field: name, Reason: "must be a date such as " + behavior.FormatDate(otherwise) + ", not " + strconv.Quote(p[name])}
	}
	return day, nil
}

// Count returns a parameter with a whole number from minValue to maxValue. It sets a missing one to
// otherwise.
func (p Parameters) Count(name string, otherwise, minValue, maxValue int) (int, error) {
	if p[name] == "" {
		p[name] = strconv.Itoa(otherwise)
	}
	n, err := strconv.Atoi(p[name])
	if err != nil || n < minValue || n > maxValue {
		return 0, &messages.FieldError{Field: name, Reason: fmt.Sprintf("must be a whole number from %d to %d, not %q", minValue, maxValue, p[name])}
	}
	return n, nil
}

// Choice returns a parameter that has one of some values. It sets a missing one to the first.
func (p Parameters) Choice(name string, values ...string) (string, error) {
	if p[name] == "" {
		p[name] = values[0]
	}
	if !slices.Contains(values, p[name]) {
		return "", &messages.FieldError{Field: name, Reason: fmt.Sprintf("must be %s, not %q", strings.Join(values, " or "), p[name])}
	}
	return p[name], nil
}

// Cube has sums by key. All keys have the same number of sums.
type Cube map[string][]int64

// Add adds to the sums of a key.
func (c Cube) Add(key string, sums ...int64) {
	have := c[key]
	if have == nil {
		c[key] = slices.Clone(sums)
		return
	}
	for i, v := range sums {
		have[i] += v
	}
}

// Query is a call for a report.
type Query struct {
	// Today is the current day: the day of the newest event, unless the cluster uses the wall clock.
	Today    int32
	Currency string
	// Parameters has the parameters of the call. Table adds the values of missing ones, so that the
	// reader sees what applied.
	Parameters Parameters
	// Cube returns one of the report's cubes for all customers. more has further parameters.
	Cube func(ctx context.Context, name string, more Parameters) (Cube, error)
}

// Table is the result of a report.
type Table struct {
	Columns []Column
	// Rows have a cell for each column: a string, int, int64, float64, Money or Day; nil if it is
	// missing.
	Rows [][]any
	// Grid shows the rows as the cells of a grid; nil for a plain table.
	Grid *Grid
	// Notes say what the reader should know, such as missing history.
	Notes []string
}

// Add adds a row.
func (t *Table) Add(cells ...any) { t.Rows = append(t.Rows, cells) }

// Grid has names of columns: those whose values are the headers of the grid's rows and columns, and
// those that a cell can show.
type Grid struct {
	Rows, Columns string
	Cells         []string
}

// Column describes a column.
type Column struct {
	// Name is for programs, Title for people.
	Name, Title string
	Type        Type
}

// Type says how to show a column.
type Type string

// The types of columns.
const (
	Text   Type = "text"
	Count  Type = "count"
	Number Type = "number"
	Amount Type = "money"
	Share  Type = "share" // 1 is all
	Date   Type = "date"
	// Where has an expression for customers of the row, as lists of customers and audiences take
	// it: those that the last column of type Count before it counts.
	Where Type = "where"
)

// Money is an amount in ten-thousandths.
type Money int64

// cents rounds money that was calculated.
func cents(amount float64) Money { return Money(math.Round(amount*100)) * 100 }

// Day is a day since 1970-01-01.
type Day int32

// find returns a report by name.
func find(name string) (*Report, error) {
	i := slices.IndexFunc(All, func(r *Report) bool { return r.Name == name })
	if i < 0 {
		names := make([]string, len(All))
		for i, r := range All {
			names[i] = r.Name
		}
		return nil, &messages.FieldError{Field: "name", Reason: fmt.Sprintf("there is no report %q; there are %s", name, strings.Join(names, ", "))}
	}
	return All[i], nil
}

// check returns an error for parameters that the report does not have.
func (r *Report) check(p Parameters) error {
	for _, name := range slices.Sorted(maps.Keys(p)) {
		if slices.ContainsFunc(r.Parameters, func(known Parameter) bool { return known.Name == name }) {
			continue
		}
		known := make([]string, len(r.Parameters))
		for i := range r.Parameters {
			known[i] = r.Parameters[i].Name
		}
		return &messages.FieldError{Field: name, Reason: "no such parameter: report " + r.Name + " takes " + cmp.Or(strings.Join(known, ", "), "none")}
	}
	return nil
}
