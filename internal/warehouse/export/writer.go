package export

import (
	"encoding/csv"
	"encoding/json"
	"io"
	"strconv"
	"strings"

	"github.com/parquet-go/parquet-go"
	"github.com/parquet-go/parquet-go/compress/zstd"

	"footfall/behavior"
	"footfall/inference"
)

// Writer writes rows in one file format. Close completes the file; it does not close the underlying
// io.Writer.
type Writer interface {
	Write(rows []Row) error
	Close() error
}

// Metadata is a key and a value about the whole file.
type Metadata struct{ Key, Value string }

// groupRows is the number of rows in a row group, which a reader has in memory.
const groupRows = 1 << 16

// NewParquet returns a writer for Parquet, compressed with Zstandard. The metadata
// footfall.features and footfall.groups have the names of the features and of their groups in
// order, with commas between them. footfall.expressions has the definitions of the expression
// features as JSON.
func NewParquet(w io.Writer, c Columns, metadata ...Metadata) Writer {
	columns := c.list()
	var names, groups []string
	for i := range behavior.FeatureTable {
		names, groups = append(names, behavior.FeatureTable[i].Name), append(groups, behavior.FeatureTable[i].Group)
	}
	defined := map[string]inference.ExpressionFeature{}
	for _, f := range c.Expressions {
		names, groups, defined[f.Name] = append(names, f.Name), append(groups, f.Name), f
	}
	definitions, _ := json.Marshal(defined) // the numbers are finite
	metadata = append([]Metadata{
		{"footfall.features", strings.Join(names, ",")}, {"footfall.groups", strings.Join(groups, ",")}, {"footfall.expressions", string(definitions)},
	}, metadata...)
	return &parquetWriter{w: newParquetFile(w, columns, metadata), columns: columns}
}

func newParquetFile(w io.Writer, columns []column, metadata []Metadata) *parquet.GenericWriter[any] {
	options := []parquet.WriterOption{
		schema(columns),
		parquet.Compression(&zstd.Codec{Level: zstd.SpeedFastest}),
		parquet.CreatedBy("footfall", "", ""),
	}
	for _, m := range metadata {
		options = append(options, parquet.KeyValueMetadata(m.Key, m.Value))
	}
	return parquet.NewGenericWriter[any](w, options...)
}

type parquetWriter struct {
	w       *parquet.GenericWriter[any]
	columns []column
	values  []parquet.Value
	rows    int // of the row group
}

// Write writes column by column, which takes a fraction of the time that rows take.
func (p *parquetWriter) Write(rows []Row) error {
	for len(rows) > 0 {
		n := min(len(rows), groupRows-p.rows)
		for i, to := range p.w.ColumnWriters() {
			p.values = p.values[:0]
			for k := range rows[:n] {
				p.values = p.columns[i].value(p.values, &rows[k])
			}
			if _, err := to.WriteRowValues(p.values); err != nil {
				return err
			}
		}
		rows = rows[n:]
		if p.rows += n; p.rows == groupRows {
			p.rows = 0
			if err := p.w.Flush(); err != nil {
				return err
			}
		}
	}
	return nil
}

func (p *parquetWriter) Close() error { return p.w.Close() }

// NewCSV returns a writer for CSV with a header. It has the columns of the Parquet file, with the
// sequence as 50 columns s<day>_<name>. Unknown labels are empty.
func NewCSV(w io.Writer, columns Columns) Writer {
	c := &csvWriter{w: csv.NewWriter(w), columns: columns.list()}
	_ = c.w.Write(columns.header()) // the writer keeps the error, and Close returns it
	return c
}

type csvWriter struct {
	w       *csv.Writer
	columns []column
	values  []parquet.Value
	fields  []string
}

func (c *csvWriter) Write(rows []Row) error {
	for i := range rows {
		c.values, c.fields = c.values[:0], c.fields[:0]
		for k := range c.columns {
			c.values = c.columns[k].value(c.values, &rows[i])
		}
		for _, v := range c.values {
			c.fields = append(c.fields, field(v))
		}
		if err := c.w.Write(c.fields); err != nil {
			return err
		}
	}
	return nil
}

// field returns a value as CSV has it.
func field(v parquet.Value) string {
	switch {
	case v.IsNull():
		return ""
	case v.Kind() == parquet.ByteArray:
		return string(v.ByteArray())
	case v.Kind() == parquet.Float:
		return strconv.FormatFloat(float64(v.Float()), 'g', -1, 32)
	case v.Kind() == parquet.Double:
		return number(v.Double())
	case v.Kind() == parquet.Int32:
		return number(float64(v.Int32()))
	default: // Int64, or Boolean as 0 or 1
		return number(float64(v.Int64()))
	}
}

func (c *csvWriter) Close() error {
	c.w.Flush()
	return c.w.Error()
}

func number(v float64) string { return strconv.FormatFloat(v, 'g', -1, 64) }
