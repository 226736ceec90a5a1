package export

import (
	"errors"
	"fmt"
	"io"
	"math"
	"os"

	"github.com/parquet-go/parquet-go"
)

// LabelledRows is a batch of rows with one label, column by column, in the layout that models need.
type LabelledRows struct {
	// Features has the values of each row in the order of the features that the reader was opened for; Sequences has fifty per row.
	Features, Sequences []float32
	Labels              []bool
	Days                []int32
	Customers           []string
}

func (l *LabelledRows) reset() {
	l.Features, l.Sequences, l.Labels, l.Days, l.Customers = l.Features[:0], l.Sequences[:0], l.Labels[:0], l.Days[:0], l.Customers[:0]
}

// ColumnError reports an invalid column, or an invalid value in it.
type ColumnError struct {
	File string
	// Row is the number of the row, from 0, or -1 if the whole column is invalid.
	Row            int64
	Column, Reason string
}

func (e *ColumnError) Error() string {
	if e.Row < 0 {
		return fmt.Sprintf("%s: column %s %s", e.File, e.Column, e.Reason)
	}
	return fmt.Sprintf("%s: row %d: column %s %s", e.File, e.Row, e.Column, e.Reason)
}

// Reader reads the rows of one label from a Parquet file with the columns that NewParquet writes. It keeps one page of
// each column in memory.
type Reader struct {
	// Unknown counts the rows that Next has skipped because their label is empty.
	Unknown int64

	name     string
	features []string
	file     *os.File
	table    *parquet.File
	// roles has the role of each column of the file.
	roles []role
	read  int64

	group  int
	rows   parquet.Rows
	buffer []parquet.Row
}

// role is the meaning of a column: the index of a feature, or one of the constants below.
type role int

const (
	noRole role = -1 - iota
	roleCustomer
	roleDay
	roleLabel
	roleSequence
)

const sequenceValues = 50

// OpenReader opens a file to read rows with one label and some features, and their sequences if sequence is set. It returns a
// [*ColumnError] if a column is missing or has the wrong type.
func OpenReader(path, label string, features []string, sequence bool) (_ *Reader, err error) {
	r, err := open(path)
	if err != nil {
		return nil, err
	}
	r.features = features
	if err := r.assign(label, sequence); err != nil {
		return nil, errors.Join(err, r.Close())
	}
	return r, nil
}

func open(path string) (*Reader, error) {
	file, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	info, err := file.Stat()
	if err != nil {
		return nil, errors.Join(err, file.Close())
	}
	table, err := parquet.OpenFile(file, info.Size())
	if err != nil {
		return nil, errors.Join(fmt.Errorf("%s is not a Parquet file: %w", path, err), file.Close())
	}
	return &Reader{name: path, file: file, table: table, buffer: make([]parquet.Row, 256)}, nil
}

// assign sets the roles of the columns.
func (r *Reader) assign(label string, sequence bool) error {
	columns := r.table.Schema().Columns()
	r.roles = make([]role, len(columns))
	for i := range r.roles {
		r.roles[i] = noRole
	}
	find := func(name string, as role, kinds ...parquet.Kind) error {
		for i, path := range columns {
			if path[0] != name {
				continue
			}
			leaf, ok := r.table.Schema().Lookup(path...)
			if !ok {
				break
			}
			for _, k := range kinds {
				if leaf.Node.Type().Kind() == k && (len(path) == 1) == (as != roleSequence) {
					r.roles[i] = as
					return nil
				}
			}
			return &ColumnError{File: r.name, Row: -1, Column: name, Reason: fmt.Sprintf("has the type %v instead of %v", leaf.Node.Type(), kinds[0])}
		}
		return &ColumnError{File: r.name, Row: -1, Column: name, Reason: "is missing; create the file with 'footfall features'"}
	}
	errs := []error{
		find("customer_id", roleCustomer, parquet.ByteArray),
		find("day", roleDay, parquet.Int32, parquet.Int64),
		find(label, roleLabel, parquet.Boolean, parquet.Int32, parquet.Int64, parquet.Double, parquet.Float),
	}
	for i, name := range r.features {
		errs = append(errs, find(name, role(i), parquet.Double, parquet.Float))
	}
	if sequence {
		errs = append(errs, find("sequence", roleSequence, parquet.Double, parquet.Float))
	}
	for _, err := range errs {
		if err != nil {
			return err
		}
	}
	return nil
}

// Rows returns the number of rows in the file.
func (r *Reader) Rows() int64 { return r.table.NumRows() }

// SourceOf returns the data set that a file was exported from, or "" if the file does not name it.
func SourceOf(path string) (string, error) {
	r, err := open(path)
	if err != nil {
		return "", err
	}
	source, _ := r.table.Lookup("footfall.source")
	if digest, ok := r.table.Lookup("footfall.digest"); ok && source != "" {
		source += ", " + digest
	}
	return source, r.Close()
}

// Next replaces the content of into with the next rows that have a label. It returns io.EOF after the last ones.
func (r *Reader) Next(into *LabelledRows) error {
	into.reset()
	for len(into.Labels) == 0 {
		if r.rows == nil {
			groups := r.table.RowGroups()
			if r.group == len(groups) {
				return io.EOF
			}
			group := groups[r.group]
			r.group++
			// Other programs write one group without rows for an empty table; parquet-go cannot read its pages.
			if group.NumRows() == 0 {
				continue
			}
			r.rows = group.Rows()
		}
		n, err := r.rows.ReadRows(r.buffer)
		for _, row := range r.buffer[:n] {
			if err := r.take(row, into); err != nil {
				return err
			}
			r.read++
		}
		switch {
		case errors.Is(err, io.EOF):
			err = r.rows.Close()
			r.rows = nil
			if err != nil {
				return fmt.Errorf("%s: %w", r.name, err)
			}
		case err != nil:
			return fmt.Errorf("%s: row %d: %w", r.name, r.read, err)
		}
	}
	return nil
}

// take adds a row to the batch, or counts it as unknown.
func (r *Reader) take(row parquet.Row, into *LabelledRows) error {
	days, at, first := 0, len(into.Features), len(into.Sequences)
	into.Features = append(into.Features, make([]float32, len(r.features))...)
	known, label := false, false
	customer, day := "", int32(0)
	fault := func(column, format string, args ...any) error {
		return &ColumnError{File: r.name, Row: r.read, Column: column, Reason: fmt.Sprintf(format, args...)}
	}
	for _, v := range row {
		as := r.roles[v.Column()]
		if as == noRole {
			continue
		}
		if v.IsNull() {
			if as == roleLabel {
				continue
			}
			return fault(r.table.Schema().Columns()[v.Column()][0], "is empty")
		}
		switch as {
		case roleCustomer:
			customer = string(v.ByteArray())
		case roleDay:
			d := numberOf(v)
			if d < math.MinInt32 || d > math.MaxInt32 {
				return fault("day", "is %v, which is not a day", d)
			}
			day = int32(d)
		case roleLabel:
			d := numberOf(v)
			if d != 0 && d != 1 {
				return fault(r.table.Schema().Columns()[v.Column()][0], "is %v; use 0 or 1, or leave it empty if it is unknown", d)
			}
			known, label = true, d == 1
		case roleSequence:
			d := float32(numberOf(v))
			if !finite(d) {
				return fault("sequence", "contains %v, which is not finite", d)
			}
			into.Sequences = append(into.Sequences, d)
			days++
		default:
			d := float32(numberOf(v))
			if !finite(d) {
				return fault(r.features[as], "is %v, which is not finite", d)
			}
			into.Features[at+int(as)] = d
		}
	}
	if !known {
		into.Features, into.Sequences = into.Features[:at], into.Sequences[:first]
		r.Unknown++
		return nil
	}
	if days != 0 && days != sequenceValues {
		return fault("sequence", "has %d values instead of 50 (ten days with five each)", days)
	}
	into.Labels, into.Days, into.Customers = append(into.Labels, label), append(into.Days, day), append(into.Customers, customer)
	return nil
}

func finite(v float32) bool { return !math.IsNaN(float64(v)) && !math.IsInf(float64(v), 0) }

// numberOf converts a value of any numeric type.
func numberOf(v parquet.Value) float64 {
	switch v.Kind() {
	case parquet.Boolean:
		if v.Boolean() {
			return 1
		}
		return 0
	case parquet.Int32:
		return float64(v.Int32())
	case parquet.Int64:
		return float64(v.Int64())
	case parquet.Float:
		return float64(v.Float())
	case parquet.Double:
		return v.Double()
	default:
		return math.NaN()
	}
}

// Close closes the file.
func (r *Reader) Close() error {
	var err error
	if r.rows != nil {
		err = r.rows.Close()
	}
	return errors.Join(err, r.file.Close())
}
