package warehouse

import (
	"encoding/binary"
	"fmt"
	"io"
	"math"
	"math/bits"
	"reflect"
	"slices"
	"strings"
	"time"
	"unsafe"

	"github.com/parquet-go/parquet-go"
	"github.com/parquet-go/parquet-go/compress/zstd"
)

// layout describes a table's schema and sort order, and where the struct of its rows has each
// column.
type layout struct {
	table  string
	schema *parquet.Schema
	// order has the columns by which the rows of a row group are sorted.
	order []string
	// key is the first of them, which is a string. shard is set if the second one is the shard.
	key   field
	shard *field
	// fields has all fields but key, and nestedFields the indexes of the maps and lists among them.
	fields       []field
	nestedFields []int
}

// layouts are the tables by name. Table.compare sorts the rows of one key.
var layouts = layoutsByTable(
	layoutOf[Event](Events.Name, customerColumn, "shard", "log_offset", "log_index"),
	layoutOf[Order](Orders.Name, customerColumn, "shard", "log_offset", "log_index", "ordinal"),
	layoutOf[OrderLine](OrderLines.Name, customerColumn, "shard", "log_offset", "log_index", "ordinal", "line"),
	layoutOf[Refund](Refunds.Name, customerColumn, "shard", "log_offset", "log_index"),
	layoutOf[VisibleID](VisibleIDs.Name, customerColumn, "shard", "log_offset", "log_index"),
	layoutOf[Assignment](Assignments.Name, customerColumn, "shard", "log_offset", "log_index"),
	layoutOf[Withdrawal](Withdrawals.Name, customerColumn, "shard", "log_offset", "log_index"),
	layoutOf[Customer](Customers.Name, customerColumn, "day"),
	layoutOf[Score](Scores.Name, customerColumn, "day", "model"),
	layoutOf[Outcome](Outcomes.Name, customerColumn, "day", "model"),
	layoutOf[Quality](QualityOfModels.Name, "model", "day", "bin"),
	layoutOf[Distribution](Distributions.Name, "feature", "day", "value"),
	layoutOf[Tombstone](Tombstones.Name, "customer", "shard", "log_offset"),
	layoutOf[Product](ProductsTable, "product_id"),
	layoutOf[Transition](Transitions.Name, customerColumn, "shard", "sequence"),
)

func layoutsByTable(all ...*layout) map[string]*layout {
	out := map[string]*layout{}
	for _, l := range all {
		out[l.table] = l
	}
	return out
}

// fieldType is the Go type of a field, or the one that it points to.
type fieldType uint8

const (
	int64Field fieldType = iota
	int32Field
	timeField
	boolField
	float32Field
	float64Field
	// The cells of the other types are texts.
	stringField
	bytesField
	textMapField
	numberMapField
	stringsField
	refundLinesField
)

var fieldTypes = map[reflect.Type]fieldType{
	reflect.TypeFor[int64](): int64Field, reflect.TypeFor[int32](): int32Field, reflect.TypeFor[time.Time](): timeField,
	reflect.TypeFor[bool](): boolField, reflect.TypeFor[float32](): float32Field, reflect.TypeFor[float64](): float64Field,
	reflect.TypeFor[string](): stringField, reflect.TypeFor[[]byte](): bytesField,
	reflect.TypeFor[map[string]string](): textMapField, reflect.TypeFor[map[string]float64](): numberMapField,
	reflect.TypeFor[[]string](): stringsField, reflect.TypeFor[[]RefundLine](): refundLinesField,
}

// field is a field of a row's struct.
type field struct {
	offset uintptr
	typ    fieldType
	// optional is set for pointers and bytes, which may be NULL.
	pointer, optional bool
	// column is the field's first column. leaves has the columns of a map or a list.
	column int
	leaves []parquet.LeafColumn
}

// layoutOf panics if R has a field that a [buffer] cannot hold.
func layoutOf[R any](table string, order ...string) *layout {
	l := &layout{table: table, schema: parquet.SchemaOf(new(R)), order: order}
	for member := range reflect.TypeFor[R]().Fields() {
		name, _, _ := strings.Cut(member.Tag.Get("parquet"), ",")
		f, typ := field{offset: member.Offset, pointer: member.Type.Kind() == reflect.Pointer}, member.Type
		if f.pointer {
			typ = typ.Elem()
		}
		var known bool
		if f.typ, known = fieldTypes[typ]; !known || len(l.fields) == 64 {
			panic(fmt.Sprintf("warehouse: %s.%s cannot be buffered", table, name))
		}
		for _, path := range l.schema.Columns() {
			if leaf, _ := l.schema.Lookup(path...); path[0] == name {
				f.leaves = append(f.leaves, leaf)
			}
		}
		f.column, f.optional = f.leaves[0].ColumnIndex, f.pointer || f.typ == bytesField
		if f.typ > bytesField {
			l.nestedFields = append(l.nestedFields, len(l.fields))
		} else {
			f.leaves = nil
		}
		if name == order[0] {
			l.key = f
			continue
		}
		if name == "shard" && slices.Index(order, name) == 1 {
			l.shard = &f
		}
		l.fields = append(l.fields, f)
	}
	return l
}

// codec compresses all files. Each codec has its own pool of encoders, and an encoder takes
// several MB.
var codec = &zstd.Codec{Level: zstd.SpeedFastest}

// rowsPerGroup limits the rows that a reader who looks for one customer has to read. It is a
// multiple of rowsPerBatch.
const rowsPerGroup = 128 << 10

// customerFilter is the Bloom filter of the tables with customers.
var customerFilter = parquet.SplitBlockFilter(10, customerColumn)

// writerOptions returns the options for a file with at most a number of rows.
func (l *layout) writerOptions(rows int64) []parquet.WriterOption {
	options := []parquet.WriterOption{
		l.schema,
		parquet.Compression(codec),
		parquet.MaxRowsPerRowGroup(rowsPerGroup),
		parquet.CreatedBy("footfall", "", ""),
		parquet.DataPageStatistics(false), // the page index has them
		parquet.WriteBufferSize(0),
		// Each column allocates its page at once, which would be most of the cost of a small file.
		parquet.PageBufferSize(int(min(1024+24*rows, parquet.DefaultPageBufferSize))),
	}
	if l.hasCustomers() {
		options = append(options, parquet.BloomFilters(customerFilter))
	}
	return options
}

// newWriter returns a writer for at most a number of rows. Writers are not reused, because
// [parquet.GenericWriter.Reset] clears the column names in the footer of the next file.
func (l *layout) newWriter(out io.Writer, rows int64) *parquet.GenericWriter[any] {
	return parquet.NewGenericWriter[any](out, l.writerOptions(rows)...)
}

const customerColumn = "customer_id"

func (l *layout) hasCustomers() bool { return l.order[0] == customerColumn }

// sortKey returns the first columns of a row's sort order.
func (l *layout) sortKey(row unsafe.Pointer) (key string, shard uint16) {
	if l.shard != nil {
		shard = uint16(*(*int32)(unsafe.Add(row, l.shard.offset)))
	}
	return *(*string)(unsafe.Add(row, l.key.offset)), shard
}

// cell is the content of a field. A map or a list is a text with the leaves of all its entries.
//
// A number is encoded as its difference to another number, and a text with its length. An optional
// cell begins with a byte that is 0 for NULL.
type cell struct {
	number int64
	text   string
	null   bool
}

// cellsOf returns a copy of a row's fields.
func (l *layout) cellsOf(row unsafe.Pointer) []cell {
	cells := make([]cell, len(l.fields))
	for i := range cells {
		cells[i] = l.fields[i].load(row)
		cells[i].text = strings.Clone(cells[i].text)
	}
	return cells
}

// load returns the field of a row.
func (f *field) load(row unsafe.Pointer) cell {
	p := unsafe.Add(row, f.offset)
	if f.pointer {
		if p = *(*unsafe.Pointer)(p); p == nil {
			return cell{null: true}
		}
	}
	switch f.typ {
	case int64Field, float64Field:
		return cell{number: *(*int64)(p)}
	case int32Field, float32Field:
		return cell{number: int64(*(*int32)(p))}
	case timeField:
		return cell{number: (*time.Time)(p).UnixMicro()}
	case boolField:
		return cell{number: int64(*(*uint8)(p))}
	case stringField:
		return cell{text: *(*string)(p)}
	case bytesField:
		b := *(*[]byte)(p)
		return cell{text: asText(b), null: len(b) == 0}
	default:
		return cell{text: asText(f.loadEntries(p))}
	}
}

// loadEntries encodes a map, in the order of its keys, or a list.
func (f *field) loadEntries(p unsafe.Pointer) (b []byte) {
	switch f.typ {
	case textMapField:
		return appendMap(*(*map[string]string)(p), appendText)
	case numberMapField:
		return appendMap(*(*map[string]float64)(p), func(b []byte, v float64) []byte { return binary.AppendVarint(b, int64(math.Float64bits(v))) })
	case stringsField:
		for _, s := range *(*[]string)(p) {
			b = appendText(b, s)
		}
	default:
		for _, l := range *(*[]RefundLine)(p) {
			b = binary.AppendVarint(binary.AppendVarint(appendText(b, l.ProductID), l.Quantity), l.Amount)
		}
	}
	return b
}

func appendMap[V any](m map[string]V, appendValue func([]byte, V) []byte) []byte {
	if len(m) == 0 {
		return nil
	}
	keys, b := make([]string, 0, 8), make([]byte, 0, 32*len(m))
	for key := range m {
		keys = append(keys, key)
	}
	slices.Sort(keys)
	for _, key := range keys {
		b = appendValue(appendText(b, key), m[key])
	}
	return b
}

// appendRow encodes the fields in which a row differs from another one, and returns a bit for each.
func (l *layout) appendRow(b []byte, row unsafe.Pointer, other []cell) (_ []byte, differing uint64) {
	start := len(b)
	b = binary.LittleEndian.AppendUint64(b, 0)[:start+l.maskSize()]
	for i := range l.fields {
		f, o := &l.fields[i], &other[i]
		var c cell
		switch p := unsafe.Add(row, f.offset); { // the usual fields, without the cost of a call
		case f.pointer && *(*unsafe.Pointer)(p) == nil:
			c.null = true
		case f.pointer:
			c = f.load(row)
		case f.typ == int64Field:
			c.number = *(*int64)(p)
		case f.typ == int32Field:
			c.number = int64(*(*int32)(p))
		case f.typ == stringField:
			c.text = *(*string)(p)
		default:
			c = f.load(row)
		}
		if c.number == o.number && c.null == o.null && c.text == o.text {
			continue
		}
		differing |= 1 << i
		if c.null {
			b = append(b, 0)
			continue
		}
		if f.optional {
			b = append(b, 1)
		}
		if f.typ < stringField {
			b = appendNumber(b, c.number-o.number)
		} else {
			b = appendText(b, c.text)
		}
	}
	for i := range l.maskSize() {
		b[start+i] = byte(differing >> (8 * i))
	}
	return b, differing
}

func (l *layout) maskSize() int { return (len(l.fields) + 7) / 8 }

// readMask reads the bits at the start of an encoded row.
func (l *layout) readMask(b []byte) (differing uint64, rest []byte) {
	for i, part := range b[:l.maskSize()] {
		differing |= uint64(part) << (8 * i)
	}
	return differing, b[l.maskSize():]
}

// readValue reads an encoded cell that is no map or list. other is the number that it differs from.
func (f *field) readValue(b []byte, other int64) (_ parquet.Value, rest []byte) {
	var c cell
	if f.optional {
		c.null, b = b[0] == 0, b[1:]
	}
	switch {
	case c.null:
	case f.typ < stringField:
		c.number, b = readNumber(b)
		c.number += other
	default:
		c.text, b = readText(b)
	}
	return f.value(c), b
}

// value converts a cell that is no map or list.
func (f *field) value(c cell) (v parquet.Value) {
	if c.null {
		return parquet.NullValue()
	}
	switch f.typ {
	case int64Field, timeField:
		v = parquet.Int64Value(c.number)
	case int32Field:
		v = parquet.Int32Value(int32(c.number))
	case boolField:
		v = parquet.BooleanValue(c.number != 0)
	case float32Field:
		v = parquet.FloatValue(math.Float32frombits(uint32(c.number)))
	case float64Field:
		v = parquet.DoubleValue(math.Float64frombits(uint64(c.number)))
	default:
		v = textValue(c.text)
	}
	if f.optional {
		return v.Level(0, 1, f.column)
	}
	return v
}

// appendEntries appends the entries of a map or a list to its columns. An optional one without
// entries is NULL.
func (f *field) appendEntries(columns [][]parquet.Value, entries string) {
	b := asBytes(entries)
	if len(b) == 0 {
		for c := f.column; c < f.column+len(f.leaves); c++ {
			columns[c] = append(columns[c], parquet.NullValue())
		}
	}
	for repetition := 0; len(b) > 0; repetition = 1 {
		for i := range f.leaves {
			var v parquet.Value
			if kind := f.leaves[i].Node.Type().Kind(); kind == parquet.ByteArray {
				var text string
				text, b = readText(b)
				v = textValue(text)
			} else {
				number, n := binary.Varint(b)
				if v, b = parquet.Int64Value(number), b[n:]; kind == parquet.Double {
					v = parquet.DoubleValue(math.Float64frombits(uint64(number)))
				}
			}
			c := f.column + i
			columns[c] = append(columns[c], v.Level(repetition, f.leaves[i].MaxDefinitionLevel, c))
		}
	}
}

// appendNumber appends a byte with the lowest four bits of a number and the count of its other
// bytes, and then these. Unlike a varint, it is read without branches.
func appendNumber(b []byte, n int64) []byte {
	u := uint64(n<<1 ^ n>>63)
	size := (bits.Len64(u>>4) + 7) >> 3
	return binary.LittleEndian.AppendUint64(append(b, byte(u<<4)|byte(size)), u>>4)[:len(b)+1+size]
}

// numberPadding is the capacity that readNumber needs after a number.
const numberPadding = 8

func readNumber(b []byte) (n int64, rest []byte) {
	size := b[0] & 15
	u := binary.LittleEndian.Uint64(b[1:9])&(1<<(8*size)-1)<<4 | uint64(b[0]>>4)
	return int64(u>>1) ^ -int64(u&1), b[1+size:]
}

func appendText(b []byte, s string) []byte {
	return append(binary.AppendUvarint(b, uint64(len(s))), s...)
}

// readText returns a text that points into b.
func readText(b []byte) (text string, rest []byte) {
	size, n := uint64(b[0]), 1
	if size >= 0x80 {
		size, n = binary.Uvarint(b)
	}
	return asText(b[n:][:size]), b[n:][size:]
}

func textValue(s string) parquet.Value { return parquet.ByteArrayValue(asBytes(s)) }

func asText(b []byte) string { return unsafe.String(unsafe.SliceData(b), len(b)) }

func asBytes(s string) []byte { return unsafe.Slice(unsafe.StringData(s), len(s)) }
