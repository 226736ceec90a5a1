package export

import (
	"fmt"
	"reflect"
	"slices"

	"github.com/parquet-go/parquet-go"

	"footfall/behavior"
	"footfall/behavior/label"
	"footfall/inference"
)

// Row has the features and labels of one customer at the end of one day.
type Row struct {
	CustomerID string
	// Day counts from 1, the first day of the history.
	Day int32
	// Date is the same day, such as 2017-12-31.
	Date string
	// Features are in the order of [behavior.FeatureTable].
	Features behavior.Features
	// Expressions are the values of the expression features, in the order of their list.
	Expressions []float32
	// Sequence has the last ten shopping days, oldest first, each with behavior.SequenceNames.
	Sequence [10][5]float64
	Labels
}

// fill computes the features of a customer.
func (r *Row) fill(s *behavior.Snapshot) {
	for i := range r.Features {
		r.Features[i] = s.Feature(i)
	}
	s.Sequence(&r.Sequence)
}

// column is a column of an exported file.
type column struct {
	name string
	// model is a value of the column's type, tag has its options for Parquet.
	model any
	tag   string
	// value appends what a row has in the column: one value, or all values of a list.
	value func(to []parquet.Value, r *Row) []parquet.Value
}

// sequence is the name of the only column with a list.
const sequence = "sequence"

// Columns lists the columns that differ between files.
type Columns struct {
	Expressions inference.ExpressionFeatures
	Labels      []label.Label
}

// Check returns an error if an expression feature has the name of another column.
func (c Columns) Check() error {
	taken := append(Columns{Labels: c.Labels}.header(), sequence)
	for i := range c.Expressions {
		if name := c.Expressions[i].Name; slices.Contains(taken, name) {
			return fmt.Errorf("features.%s: is the name of another column; choose another name", name)
		}
	}
	return nil
}

// header returns the names of the columns of a CSV file.
func (c Columns) header() (names []string) {
	for _, column := range c.list() {
		if column.name != sequence {
			names = append(names, column.name)
			continue
		}
		for i := range 10 {
			for _, name := range behavior.SequenceNames {
				names = append(names, fmt.Sprintf("s%d_%s", i, name))
			}
		}
	}
	return names
}

// list returns all columns of a file, in order. Models read 32 bits of each feature.
func (c Columns) list() []column {
	one := func(name string, model any, tag string, value func(r *Row) parquet.Value) column {
		return column{name, model, tag, func(to []parquet.Value, r *Row) []parquet.Value { return append(to, value(r)) }}
	}
	all := []column{
		one("customer_id", "", ",dict", func(r *Row) parquet.Value { return parquet.ByteArrayValue([]byte(r.CustomerID)) }),
		one("day", int32(0), ",delta", func(r *Row) parquet.Value { return parquet.Int32Value(r.Day) }),
		one("date", "", ",dict", func(r *Row) parquet.Value { return parquet.ByteArrayValue([]byte(r.Date)) }),
	}
	for i := range behavior.FeatureTable {
		all = append(all, one(behavior.FeatureTable[i].Name, float32(0), "", func(r *Row) parquet.Value { return parquet.FloatValue(float32(r.Features[i])) }))
	}
	for i := range c.Expressions {
		all = append(all, one(c.Expressions[i].Name, float32(0), "", func(r *Row) parquet.Value { return parquet.FloatValue(r.Expressions[i]) }))
	}
	all = append(all, column{sequence, []float32(nil), ",list", appendSequence})
	for _, l := range c.Labels {
		if l.Kind == label.NextOrder {
			all = append(all, one(l.String(), 0., ",optional", func(r *Row) parquet.Value { return optional(r.NextOrder) }))
		} else {
			all = append(all, one(l.String(), false, ",optional", func(r *Row) parquet.Value { return optional(r.happened(l.Kind)) }))
		}
	}
	return all
}

func optional[T any](v *T) parquet.Value {
	if v == nil {
		return parquet.NullValue()
	}
	return parquet.ValueOf(*v).Level(0, 1, 0)
}

func appendSequence(to []parquet.Value, r *Row) []parquet.Value {
	repeated := 0
	for _, day := range r.Sequence {
		for _, v := range day {
			to = append(to, parquet.FloatValue(float32(v)).Level(repeated, 1, 0))
			repeated = 1
		}
	}
	return to
}

// schema describes the columns. Parquet sorts the columns of a group by name, but keeps the order
// of a struct.
func schema(columns []column) *parquet.Schema {
	fields := make([]reflect.StructField, len(columns))
	for i, c := range columns {
		fields[i] = reflect.StructField{
			Name: "F_" + c.name, Type: reflect.TypeOf(c.model), Tag: reflect.StructTag(`parquet:"` + c.name + c.tag + `"`),
		}
	}
	return parquet.NewSchema("row", parquet.SchemaOf(reflect.New(reflect.StructOf(fields)).Interface()))
}
