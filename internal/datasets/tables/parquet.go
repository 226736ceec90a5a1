package tables

import (
	"errors"
	"fmt"
	"io"
	"math/big"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/parquet-go/parquet-go"
	"github.com/parquet-go/parquet-go/deprecated"
	"github.com/parquet-go/parquet-go/format"
)

// batchRows is the number of rows in a batch of a binary format.
const batchRows = 1024

// maxBatch ends such a batch early: a value that a file stores once may be in every row.
const maxBatch = 4 << 20

func openParquet(in io.ReaderAt, size int64) (f *parquet.File, err error) {
	defer recoverDamage(&err)
	return parquet.OpenFile(in, size, parquet.SkipBloomFilters(true), parquet.SkipPageIndex(true))
}

// recoverDamage turns a panic into an error: the libraries do not validate all sizes and offsets in
// a file.
func recoverDamage(err *error) {
	if r := recover(); r != nil {
		*err = fmt.Errorf("the file is damaged: %v", r)
	}
}

func describeParquet(f File, in io.ReaderAt) (files []File, skipped []string, err error) {
	file, err := openParquet(in, f.Size)
	if err != nil {
		return nil, nil, explainUnpacking(err)
	}
	f.Format, f.named = Parquet, true
	lists := map[string][]string{}
	for _, leaf := range leavesOf(file) {
		switch {
		case leaf.keys != nil: // only a layout knows the keys
		case leaf.list == "":
			f.Columns = append(f.Columns, leaf.name)
		default:
			if _, known := lists[leaf.list]; !known {
				f.Columns = append(f.Columns, leaf.list)
				lists[leaf.list] = nil
			}
			if leaf.name != leaf.list {
				lists[leaf.list] = append(lists[leaf.list], leaf.name)
			}
		}
	}
	f.chooseLines(lists)
	f.Columns = slices.DeleteFunc(f.Columns, func(column string) bool {
		if _, list := lists[column]; list {
			skipped = append(skipped, fmt.Sprintf("%s: column %s has lists", f.Path, column))
			return true
		}
		return false
	})
	if len(f.Columns) == 0 {
		return nil, nil, errors.New("has no column with plain values")
	}
	return []File{f}, skipped, nil
}

// parquetLeaf is a column of a Parquet file.
type parquetLeaf struct {
	*parquet.Column
	// name is as in JSON: customer.id. In a list of keys and values, name is the list's name, and
	// after is the suffix that follows the key.
	name, after string
	// list is the name of the list that the column is in.
	list string
	// keys is the column of the keys in a list of keys and values.
	keys *parquet.Column
}

// leavesOf returns the columns of a file, except columns in a list within another list.
func leavesOf(file *parquet.File) (all []parquetLeaf) {
	var walk func(c *parquet.Column, l parquetLeaf)
	walk = func(c *parquet.Column, l parquetLeaf) {
		if c.Repeated() || len(c.Columns()) == 1 && c.Columns()[0].Repeated() {
			if l.list != "" {
				return
			}
			// A list has one repeated column, which mostly has one column with the element:
			// items.list.element.
			l.list = l.name
			if !c.Repeated() {
				c = c.Columns()[0]
				if len(c.Columns()) == 1 {
					c = c.Columns()[0]
				}
			}
			if keys, value := c.Column("key"), c.Column("value"); keys != nil && keys.Leaf() && value != nil {
				c, l.keys = value, keys
			}
		}
		if c.Leaf() {
			l.Column = c
			all = append(all, l)
			return
		}
		for _, child := range c.Columns() {
			inner := l
			if l.keys != nil {
				inner.after += "." + child.Name()
			} else {
				inner.name += "." + child.Name()
			}
			walk(child, inner)
		}
	}
	for _, c := range file.Root().Columns() {
		walk(c, parquetLeaf{name: c.Name()})
	}
	return all
}

// parquetReader reads the rows of a Parquet file.
type parquetReader struct {
	groups  []parquet.RowGroup
	columns []parquetColumn
	left    int64 // rows of the current group
	line    int64
	whole   [][]byte // the values that the parts of a row share
}

// parquetColumn reads the values of a column.
type parquetColumn struct {
	parquetValues
	position int // in the fields of a row
	append   func([]byte, parquet.Value) []byte
	// repeated is set if a row may have several values. They are its parts if the column is in the
	// list of the lines; else the first counts.
	repeated, parts bool
	// Of a list of keys and values, the column has the value of one key.
	keys *parquetValues
	key  string
}

func newParquetReader(f *File, in io.ReaderAt) (*parquetReader, error) {
	file, err := openParquet(in, f.Size)
	if err != nil {
		return nil, err
	}
	r := &parquetReader{groups: file.RowGroups()}
	leaves := leavesOf(file)
	for i, name := range f.Columns {
		for _, leaf := range leaves {
			c := parquetColumn{
				parquetValues: parquetValues{index: leaf.Index()}, position: f.positions[i], append: formatter(leaf.Type()),
				repeated: leaf.list != "", parts: leaf.list != "" && leaf.list == f.Lines,
			}
			if leaf.keys != nil {
				rest, inList := strings.CutPrefix(name, leaf.name+".")
				key, same := strings.CutSuffix(rest, leaf.after)
				if !inList || !same {
					continue
				}
				c.key = key
				c.keys = &parquetValues{index: leaf.keys.Index()}
			} else if leaf.name != name {
				continue
			}
			r.columns = append(r.columns, c)
			break
		}
	}
	return r, nil
}

func (r *parquetReader) close() {
	for i := range r.columns {
		r.columns[i].close()
		r.columns[i].keys.close()
	}
}

func (r *parquetReader) read(b *batch) error {
	for r.left == 0 {
		r.close()
		if len(r.groups) == 0 {
			return io.EOF
		}
		chunks := r.groups[0].ColumnChunks()
		for i := range r.columns {
			r.columns[i].open(chunks)
			r.columns[i].keys.open(chunks)
		}
		r.left, r.groups = r.groups[0].NumRows(), r.groups[1:]
	}
	b.extra = b.extra[:0]
	for range min(r.left, batchRows) {
		first := len(b.rows)
		r.line++
		b.add(r.line)
		if err := r.readRow(b, first); err != nil {
			// Pages of different columns are damaged at different rows, so the following rows
			// cannot be trusted.
			b.rows = b.rows[:first]
			b.addInvalid(r.line, FileDamaged, []byte(err.Error()))
			r.left, r.groups = 0, nil
			return nil
		}
		if r.left--; len(b.extra) > maxBatch {
			break
		}
	}
	return nil
}

// readRow reads the values of one row of the file, the scalar columns first.
func (r *parquetReader) readRow(b *batch, first int) (err error) {
	defer recoverDamage(&err)
	for _, parts := range []bool{false, true} {
		r.whole = append(r.whole[:0], b.rows[first].Fields...)
		for i := range r.columns {
			if c := &r.columns[i]; c.parts == parts {
				if err := c.read(b, first, r.whole); err != nil {
					return err
				}
			}
		}
	}
	return nil
}

func (c *parquetColumn) read(b *batch, first int, whole [][]byte) error {
	for part := 0; ; part++ {
		v, err := c.peek()
		if part > 0 && (errors.Is(err, io.EOF) || err == nil && v.RepetitionLevel() == 0) {
			return nil
		}
		if errors.Is(err, io.EOF) {
			return io.ErrUnexpectedEOF
		} else if err != nil {
			return err
		}
		if part*b.width > maxRow || len(b.extra) > 16*maxBatch {
			return errors.New("the row " + string(TooLong))
		}
		wanted := true
		if c.keys != nil {
			key, err := c.keys.peek()
			if err != nil {
				return err
			}
			wanted = string(key.ByteArray()) == c.key
			c.keys.rest = c.keys.rest[1:]
		}
		row := first
		if c.parts {
			b.addParts(first, part+1, whole)
			row += part
		}
		if field := &b.rows[row].Fields[c.position]; wanted && !v.IsNull() && *field == nil {
			from := len(b.extra)
			if b.extra = c.append(b.extra, *v); len(b.extra) > from {
				*field = b.extra[from:len(b.extra):len(b.extra)]
			}
		}
		if c.rest = c.rest[1:]; !c.repeated {
			return nil
		}
	}
}

// parquetValues are the values of a column in a group of rows.
type parquetValues struct {
	index  int // in the file
	values parquet.ColumnChunkValueReader
	buf    []parquet.Value
	rest   []parquet.Value // of buf
}

func (p *parquetValues) open(chunks []parquet.ColumnChunk) {
	if p != nil {
		p.values = parquet.NewColumnChunkValueReader(chunks[p.index])
	}
}

func (p *parquetValues) close() {
	if p != nil && p.values != nil {
		_ = p.values.Close()
		p.values, p.rest = nil, nil
	}
}

// peek returns the next value. It is valid until peek is called without it in rest.
func (p *parquetValues) peek() (*parquet.Value, error) {
	if len(p.rest) == 0 {
		if p.buf == nil {
			p.buf = make([]parquet.Value, 256)
		}
		n, err := p.values.ReadValues(p.buf)
		if n == 0 && err == nil {
			err = io.ErrUnexpectedEOF
		}
		if n == 0 {
			return nil, err
		}
		p.rest = p.buf[:n]
	}
	return &p.rest[0], nil
}

// formatter returns the function that appends the canonical text of values of a type.
func formatter(t parquet.Type) func([]byte, parquet.Value) []byte {
	if l := t.LogicalType(); l != nil {
		switch l := l.Value.(type) {
		case *format.TimestampType:
			unit := time.Millisecond
			if l.Unit.Value != nil {
				unit = l.Unit.Value.Duration()
			}
			return timestamps(unit, l.IsAdjustedToUTC)
		case *format.DateType:
			return dates
		case *format.DecimalType:
			return decimals(int(l.Scale))
		case *format.IntType:
			if !l.IsSigned {
				return unsigned(l.BitWidth)
			}
		}
	}
	if c := t.ConvertedType(); c != nil {
		switch *c {
		case deprecated.TimestampMillis:
			return timestamps(time.Millisecond, true)
		case deprecated.TimestampMicros:
			return timestamps(time.Microsecond, true)
		case deprecated.Date:
			return dates
		default: // is stored as it reads
		}
	}
	return plain
}

func timestamps(unit time.Duration, utc bool) func([]byte, parquet.Value) []byte {
	layout := "2006-01-02T15:04:05.999999999"
	if utc {
		layout += "Z"
	}
	perSecond := int64(time.Second / unit)
	return func(b []byte, v parquet.Value) []byte {
		n := v.Int64()
		return time.Unix(n/perSecond, n%perSecond*int64(unit)).UTC().AppendFormat(b, layout)
	}
}

func dates(b []byte, v parquet.Value) []byte {
	return time.Unix(int64(v.Int32())*86_400, 0).UTC().AppendFormat(b, time.DateOnly)
}

func decimals(scale int) func([]byte, parquet.Value) []byte {
	return func(b []byte, v parquet.Value) []byte {
		n := new(big.Int)
		switch v.Kind() {
		case parquet.Int32, parquet.Int64:
			n.SetInt64(v.Int64())
		default: // big-endian two's complement
			raw := v.ByteArray()
			n.SetBytes(raw)
			if len(raw) > 0 && raw[0] >= 0x80 {
				n.Sub(n, new(big.Int).Lsh(big.NewInt(1), uint(8*len(raw))))
			}
		}
		if n.Sign() < 0 {
			b = append(b, '-')
			n.Neg(n)
		}
		digits := fmt.Sprintf("%0*d", scale+1, n)
		b = append(b, digits[:len(digits)-scale]...)
		if scale > 0 {
			b = append(append(b, '.'), digits[len(digits)-scale:]...)
		}
		return b
	}
}

func unsigned(bits int8) func([]byte, parquet.Value) []byte {
	return func(b []byte, v parquet.Value) []byte {
		if bits <= 32 {
			return strconv.AppendUint(b, uint64(v.Uint32()), 10)
		}
		return strconv.AppendUint(b, v.Uint64(), 10)
	}
}

func plain(b []byte, v parquet.Value) []byte {
	switch v.Kind() {
	case parquet.Boolean:
		return strconv.AppendBool(b, v.Boolean())
	case parquet.Int32:
		return strconv.AppendInt(b, int64(v.Int32()), 10)
	case parquet.Int64:
		return strconv.AppendInt(b, v.Int64(), 10)
	case parquet.Float:
		return appendFloat(b, float64(v.Float()), 32)
	case parquet.Double:
		return appendFloat(b, v.Double(), 64)
	case parquet.Int96: // a Julian day, and nanoseconds of that day in UTC
		const julianEpoch = 2_440_588
		w := v.Int96()
		t := time.Unix((int64(w[2])-julianEpoch)*86_400, int64(uint64(w[1])<<32|uint64(w[0]))).UTC()
		return t.AppendFormat(b, "2006-01-02T15:04:05.999999999Z")
	default:
		return append(b, v.ByteArray()...)
	}
}

// appendFloat appends nothing for NaN, which pandas writes for missing numbers.
func appendFloat(b []byte, v float64, bits int) []byte {
	if v != v {
		return b
	}
	return strconv.AppendFloat(b, v, 'f', -1, bits)
}
