package warehouse

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"maps"
	"math/bits"
	"slices"
	"strings"
	"sync"
	"unsafe"

	"github.com/parquet-go/parquet-go"
)

// buffer holds the rows of a table until they are written. It copies them into blocks of bytes,
// which take about a sixth of the memory of the structs, and which the garbage collector does not
// scan. The zero value is empty.
//
// Consecutive rows with the same key, usually the customer, form a run, and only runs are sorted:
//
//	run: size of the rest (4 bytes), shard (2 bytes), key, rows
//	row: a bit for each field that differs from the month's first row, the cells of these fields
type buffer[R any] struct {
	months map[Month]*partition
	// size is the memory of the blocks in bytes.
	size    int64
	scratch []byte
}

// partition has the buffered rows of one month.
type partition struct {
	*layout
	blocks     [][]byte
	rows, runs int
	// first is the first row, and varying has a bit for each field in which another row differs.
	first   []cell
	varying uint64
	// run is the offset of the last run in the last block.
	run int
}

const (
	blockSize = 16 << 10
	// runHeader is the size of a run before its key.
	runHeader = 6
	// rowsPerBatch is how many rows are passed to the column writers at a time.
	rowsPerBatch = 256
)

var blockPool = sync.Pool{New: func() any { return new([blockSize]byte) }}

// add copies a row. The rows of one key and shard must be added in the order of the table.
func (b *buffer[R]) add(t *Table[R], row *R) {
	month, fields := t.month(row), unsafe.Pointer(row)
	p := b.months[month]
	if p == nil {
		if b.months == nil {
			b.months = map[Month]*partition{}
		}
		p = &partition{layout: layouts[t.Name]}
		p.first = p.cellsOf(fields)
		b.months[month] = p
	}
	var differing uint64
	b.scratch, differing = p.appendRow(b.scratch[:0], fields, p.first)
	key, shard := p.sortKey(fields)
	b.size += p.add(key, shard, b.scratch)
	p.varying |= differing
}

// add appends an encoded row, and returns the bytes that it has allocated.
func (p *partition) add(key string, shard uint16, row []byte) (allocated int64) {
	var block []byte
	if len(p.blocks) > 0 {
		block = p.blocks[len(p.blocks)-1]
	}
	if need := runHeader + binary.MaxVarintLen32 + len(key) + len(row) + numberPadding; need > cap(block)-len(block) {
		if need <= blockSize {
			block = blockPool.Get().(*[blockSize]byte)[:0]
		} else {
			block = make([]byte, 0, need)
		}
		p.blocks, allocated = append(p.blocks, block), int64(cap(block))
	}
	continues := false
	if len(block) > 0 {
		lastKey, lastShard, _ := parseRun(block[p.run:])
		continues = lastShard == shard && lastKey == key
	}
	if !continues {
		p.run, p.runs = len(block), p.runs+1
		block = appendText(binary.LittleEndian.AppendUint16(append(block, 0, 0, 0, 0), shard), key)
	}
	block = append(block, row...)
	binary.LittleEndian.PutUint32(block[p.run:], uint32(len(block)-p.run-4))
	p.blocks[len(p.blocks)-1] = block
	p.rows++
	return allocated
}

// runSize returns the size of the run at the start of b.
func runSize(b []byte) int { return 4 + int(binary.LittleEndian.Uint32(b)) }

// parseRun returns the parts of the run at the start of b.
func parseRun(b []byte) (key string, shard uint16, rows []byte) {
	key, rows = readText(b[runHeader:runSize(b)])
	return key, binary.LittleEndian.Uint16(b[4:]), rows
}

// reset removes all rows. The files of [buffer.files] must not be encoded afterwards.
func (b *buffer[R]) reset() {
	for _, p := range b.months {
		for _, block := range p.blocks {
			if cap(block) == blockSize {
				blockPool.Put((*[blockSize]byte)(block[:blockSize]))
			}
		}
	}
	*b = buffer[R]{}
}

// files returns one new file for each month, in order. in names the files, but for Table and Month.
// erased returns the filter of a table; it may be nil.
func (b *buffer[R]) files(in File, erased func(table string) *filter) (out []newFile) {
	for _, month := range slices.Sorted(maps.Keys(b.months)) {
		p := b.months[month]
		in.Table, in.Month = p.table, month.String()
		var drop *filter
		if erased != nil {
			drop = erased(p.table)
		}
		out = append(out, newFile{in, func(yield yieldFunc) (encoded, error) { return p.encode(drop, yield) }})
	}
	return out
}

// runRef locates a run. prefix has the first bytes in which its key may differ from others.
type runRef struct {
	prefix        uint64
	block, offset uint32
}

func (p *partition) runAt(r runRef) (key string, shard uint16, rows []byte) {
	return parseRun(p.blocks[r.block][r.offset:])
}

// sortedRuns returns the runs by key and shard, then in the order in which they were added.
func (p *partition) sortedRuns() []runRef {
	runs := make([]runRef, 0, p.runs)
	var sample string // all keys but the empty one begin with its first common bytes
	common := 0
	for i, block := range p.blocks {
		for offset := 0; offset < len(block); offset += runSize(block[offset:]) {
			runs = append(runs, runRef{block: uint32(i), offset: uint32(offset)})
			key, _, _ := parseRun(block[offset:])
			if sample == "" {
				sample, common = key, len(key)
			}
			for key != "" && !strings.HasPrefix(key, sample[:common]) {
				common--
			}
		}
	}
	for i := range runs {
		if key, _, _ := p.runAt(runs[i]); key != "" {
			var prefix [8]byte
			copy(prefix[:], key[common:])
			runs[i].prefix = binary.BigEndian.Uint64(prefix[:])
		}
	}
	slices.SortFunc(runs, func(a, b runRef) int {
		if a.prefix != b.prefix {
			return cmp.Compare(a.prefix, b.prefix)
		}
		keyA, shardA, _ := p.runAt(a)
		keyB, shardB, _ := p.runAt(b)
		return cmp.Or(strings.Compare(keyA, keyB), cmp.Compare(shardA, shardB), cmp.Compare(a.block, b.block), cmp.Compare(a.offset, b.offset))
	})
	return runs
}

// encode returns a Parquet file with the sorted rows. It omits the rows that a filter drops.
func (p *partition) encode(drop *filter, yield yieldFunc) (encoded, error) {
	var body bytes.Buffer
	to := newBatch(p, p.newWriter(&body, int64(p.rows)))
	for _, run := range p.sortedRuns() {
		key, _, rows := p.runAt(run)
		suspect := drop.concerns(key)
		for len(rows) > 0 {
			rows = to.decode(key, rows)
			if suspect && drop.drops(to.row()) {
				continue
			}
			if to.keep(); to.n == rowsPerBatch {
				if err := cmp.Or(to.flush(), yield()); err != nil {
					return encoded{}, err
				}
			}
		}
	}
	err := cmp.Or(to.flush(), to.writer.Close())
	return encoded{body: body.Bytes(), rows: to.written}, err
}

// batch turns the rows of a partition into the values of columns. A column in which all rows are
// equal is filled only once.
type batch struct {
	*partition
	writer *parquet.GenericWriter[any]
	// values has n values of each column. The columns of maps and lists may have more.
	values  [][]parquet.Value
	n       int
	written int64
	// defaults has the values of the first row, by field.
	defaults []parquet.Value
	// nested has the entries of the decoded row's maps and lists, by field.
	nested []string
}

func newBatch(p *partition, w *parquet.GenericWriter[any]) *batch {
	size := min(rowsPerBatch, p.rows)
	b := &batch{
		partition: p, writer: w, values: make([][]parquet.Value, len(w.ColumnWriters())),
		defaults: make([]parquet.Value, len(p.fields)), nested: make([]string, len(p.fields)),
	}
	b.values[p.key.column] = make([]parquet.Value, size)
	for i := range p.fields {
		f := &p.fields[i]
		if f.leaves == nil {
			b.defaults[i] = f.value(p.first[i])
			b.values[f.column] = slices.Repeat(b.defaults[i:i+1], size)
		}
		b.nested[i] = p.first[i].text
	}
	return b
}

// decode reads the first of some rows into the next place of the batch, and returns the others.
func (b *batch) decode(key string, rows []byte) []byte {
	differing, rows := b.readMask(rows)
	b.values[b.key.column][b.n] = textValue(key)
	for rest := b.varying; rest != 0; rest &= rest - 1 {
		i := bits.TrailingZeros64(rest)
		f := &b.fields[i]
		differs := differing>>i&1 != 0
		if f.leaves != nil {
			if b.nested[i] = b.first[i].text; differs {
				b.nested[i], rows = readText(rows)
			}
			continue
		}
		var difference int64
		switch to := &b.values[f.column][b.n]; {
		case !differs:
			*to = b.defaults[i]
		case f.typ == int64Field && !f.optional: // the usual fields, without the cost of a call
			difference, rows = readNumber(rows)
			*to = parquet.Int64Value(b.first[i].number + difference)
		case f.typ == int32Field && !f.optional:
			difference, rows = readNumber(rows)
			*to = parquet.Int32Value(int32(b.first[i].number + difference))
		default:
			*to, rows = f.readValue(rows, b.first[i].number)
		}
	}
	return rows
}

// row returns the decoded row, without maps and lists.
func (b *batch) row() (row parquet.Row) {
	row = append(row, b.values[b.key.column][b.n].Level(0, 0, b.key.column))
	for _, f := range b.fields {
		if f.leaves == nil {
			row = append(row, b.values[f.column][b.n].Level(0, 0, f.column))
		}
	}
	return row
}

// keep adds the decoded row to the batch.
func (b *batch) keep() {
	for _, i := range b.nestedFields {
		b.fields[i].appendEntries(b.values, b.nested[i])
	}
	b.n++
}

// flush writes the batch, and ends the row group if it is full.
func (b *batch) flush() error {
	if b.n == 0 {
		return nil
	}
	columns := b.writer.ColumnWriters()
	if _, err := columns[b.key.column].WriteRowValues(b.values[b.key.column][:b.n]); err != nil {
		return err
	}
	for _, f := range b.fields {
		for c := f.column; c < f.column+max(1, len(f.leaves)); c++ {
			values := b.values[c][:b.n]
			if f.leaves != nil {
				values, b.values[c] = b.values[c], b.values[c][:0]
			}
			if _, err := columns[c].WriteRowValues(values); err != nil {
				return err
			}
		}
	}
	b.written, b.n = b.written+int64(b.n), 0
	if b.written%rowsPerGroup == 0 {
		return b.writer.Flush()
	}
	return nil
}
