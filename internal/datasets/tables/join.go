package tables

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"fmt"
	"math/bits"
	"slices"
	"strings"
)

// Join says that each row gets the columns of one row of another table, as a line item gets those
// of its order.
type Join struct {
	// Table is the name of the other table: its file's without the extension, or its sheet's.
	Table string `yaml:"table" json:"table"`
	// Key is the column that identifies a row of that table.
	Key string `yaml:"key" json:"key"`
	// From is the column that has such keys, in the first table or in one that is joined earlier.
	From string `yaml:"from" json:"from"`
}

// Match says how a row relates to the joins that are [Joined].Complete.
type Match uint8

// The results of a join.
const (
	Matched Match = iota
	// KeyMissing marks a row whose key the joined table lacks, and KeyAmbiguous one whose key it has
	// several times, with different values.
	KeyMissing
	KeyAmbiguous
	// Unnamed marks a row of the joined table whose key no row has.
	Unnamed
)

// Joined is a table whose columns another table's rows get. A join never adds a row for a repeated
// key, and never drops a row.
type Joined struct {
	Join
	// Complete says that every row needs a row of this table, and the other way round, as with line
	// items and orders. [Table.Rows] then sets [Row].Match, and ends with this table's unnamed and
	// invalid rows.
	Complete bool
	// Columns has the name in the joined table for each column of this one. Key becomes From. A
	// name that an earlier table has gets this table's name: products.price.
	Columns []string
	// Rows counts the rows, and Invalid those that cannot be read.
	Rows, Invalid int64
	// Conflicts counts the rows that repeat a key of the same file with other values, and Replaced
	// those that repeat one of an earlier file so. The last row counts. Conflict is such a key.
	Conflicts, Replaced int64
	Conflict            string

	first, files int   // in Table.Files
	from, key    int   // in the columns of the joined table, and of this one
	positions    []int // of Columns
	// decimal marks the columns that have numbers with a decimal mark.
	decimal []bool
	index   *keyIndex
}

// Join returns a table in which the rows of t also have the columns of another table. It copies
// that table to a temporary file, and keeps 12 bytes for each of its rows in memory.
func (t *Table) Join(ctx context.Context, j Join, other *Table) (*Table, error) {
	joined := &Joined{Join: j, first: len(t.Files), files: len(other.Files), from: slices.Index(t.Columns, j.From), key: slices.Index(other.Columns, j.Key)}
	if joined.from < 0 {
		return nil, fmt.Errorf("from: there is no column %q; the columns are %s", j.From, strings.Join(t.Columns, ", "))
	}
	if joined.key < 0 {
		return nil, fmt.Errorf("key: %s has no column %q; it has %s", other.Files[0].Label(), j.Key, strings.Join(other.Columns, ", "))
	}
	out := &Table{
		Files: slices.Concat(t.Files, other.Files), Columns: slices.Clone(t.Columns), Joined: append(slices.Clone(t.Joined), joined),
		first: t.first, files: len(t.Main()),
	}
	for i, name := range other.Columns {
		position := joined.from
		if i != joined.key {
			for slices.ContainsFunc(out.Columns, func(c string) bool { return strings.EqualFold(c, name) }) {
				name = j.Table + "." + name
			}
			position, out.Columns = len(out.Columns), append(out.Columns, name)
		}
		joined.positions, joined.Columns = append(joined.positions, position), append(joined.Columns, out.Columns[position])
	}
	for i := range other.Files {
		f := &out.Files[joined.first+i]
		f.positions = slices.Clone(f.positions)
		for n, position := range f.positions {
			f.positions[n] = joined.positions[position]
		}
	}
	return out, joined.load(ctx, other)
}

// Main returns the files that the rows come from, without the joined tables' files.
func (t *Table) Main() []File {
	if t.files == 0 {
		return t.Files
	}
	return t.Files[t.first : t.first+t.files]
}

// Part returns all rows of a joined table, also those that no row names, with the columns of the
// tables that are joined to it. It has the same Files and Columns as t.
func (t *Table) Part(j *Joined) *Table {
	part := &Table{Files: t.Files, Columns: t.Columns, first: j.first, files: j.files}
	for _, later := range t.Joined[slices.Index(t.Joined, j)+1:] {
		if later.From != j.From && part.Has(later.From) {
			part.Joined = append(part.Joined, later)
		}
	}
	return part
}

// IsMain reports whether a file, by its index, is among [Table.Main].
func (t *Table) IsMain(file int) bool { return file >= t.first && file < t.first+len(t.Main()) }

// Has reports whether a column can have values. That is not so for every column of a [Table.Part].
func (t *Table) Has(column string) bool {
	return slices.ContainsFunc(t.Main(), func(f File) bool { return t.FileHas(&f, column) })
}

// FileHas reports whether a column can have values in the rows of a main file.
func (t *Table) FileHas(f *File, column string) bool {
	position := slices.Index(t.Columns, column)
	return slices.Contains(f.positions, position) ||
		slices.ContainsFunc(t.Joined, func(j *Joined) bool { return j.from != position && slices.Contains(j.positions, position) })
}

// NormalizeKey returns the form in which keys are compared. Spreadsheets drop leading zeros, pandas
// writes 17 as 17.0, and the case of an e-mail address means nothing.
func NormalizeKey(field []byte) []byte {
	key := bytes.TrimPrefix(bytes.TrimSpace(field), []byte{'#'})
	if bytes.IndexByte(key, '@') >= 0 {
		return bytes.ToLower(key)
	}
	number := bytes.TrimSuffix(key, []byte(".0"))
	if len(number) == 0 || slices.ContainsFunc(number, func(c byte) bool { return c < '0' || c > '9' }) {
		return key
	}
	for len(number) > 1 && number[0] == '0' {
		number = number[1:]
	}
	return number
}

// load copies and indexes the rows.
func (j *Joined) load(ctx context.Context, t *Table) error {
	file, err := t.Files[0].work.newFile()
	if err != nil {
		return err
	}
	j.index, j.decimal = &keyIndex{data: file, column: j.key}, make([]bool, len(t.Columns))
	out := bufio.NewWriterSize(file, blockSize)
	var buf []byte
	err = t.Rows(ctx, func(row *Row) error {
		if j.Rows++; row.Error != "" && row.Error != Footer {
			j.Invalid++
		}
		for i, field := range row.Fields {
			j.decimal[i] = j.decimal[i] || bytes.ContainsAny(field, ".,") && decimalMark(string(field)) != 0
		}
		buf = appendRecord(buf[:0], row)
		j.index.size += int64(len(buf))
		_, err := out.Write(buf)
		return err
	})
	if err = cmp.Or(err, out.Flush()); err != nil {
		return err
	}
	return j.index.build(ctx, j.Rows, func(earlier, later *Row) {
		if earlier.File == later.File {
			j.Conflicts++
		} else {
			j.Replaced++
		}
		j.Conflict = string(later.Fields[j.key])
	})
}

// joiner adds the joined columns to rows, in one pass over a table.
type joiner struct {
	table   *Table
	lookups []lookup
	numbers []byte
}

// lookup is the state of one join in a pass.
type lookup struct {
	*Joined
	cursor
	// named has a bit for each slot of the index that a row has named.
	named []uint64
	// Consecutive rows mostly have the same key.
	lastKey  []byte
	lastSlot int
	// missing counts the rows whose key the table lacks; example is the first such key.
	missing int64
	example string
}

func (t *Table) newJoiner() *joiner {
	jn := &joiner{table: t}
	for _, j := range t.Joined {
		jn.lookups = append(jn.lookups, lookup{Joined: j, cursor: cursor{keyIndex: j.index}, named: make([]uint64, len(j.index.slots)/64+1)})
	}
	return jn
}

// join fills in the columns of the joins from the first on. They are valid until the next call.
func (jn *joiner) join(row *Row, first int) (err error) {
	jn.numbers = jn.numbers[:0]
	for i := first; i < len(jn.lookups) && row.Error == ""; i++ {
		l := &jn.lookups[i]
		key := NormalizeKey(row.Fields[l.from])
		if len(key) == 0 {
			continue
		}
		if !bytes.Equal(key, l.lastKey) {
			if l.lastSlot, err = l.find(key); err != nil {
				return err
			}
			l.lastKey = append(l.lastKey[:0], key...)
		}
		slot := l.slots[l.lastSlot]
		if slot == 0 {
			if l.missing++; l.missing == 1 {
				l.example = string(row.Fields[l.from])
			}
			if l.Complete {
				row.Match = KeyMissing
			}
			continue
		}
		if l.Complete && slot&ambiguousBit != 0 {
			row.Match = KeyAmbiguous
		}
		l.named[l.lastSlot/64] |= 1 << (l.lastSlot % 64)
		jn.put(row, l.Joined, &l.row)
	}
	return nil
}

// put copies the fields of a joined row. Its numbers get the decimal mark of the row's own file.
func (jn *joiner) put(row *Row, j *Joined, joined *Row) {
	files := jn.table.Files
	swap := files[row.File].DecimalComma != files[j.first+joined.File].DecimalComma
	for i, field := range joined.Fields {
		if i == j.key {
			continue
		}
		if swap && j.decimal[i] && len(field) > 0 && isNumber(field) {
			from := len(jn.numbers)
			for _, c := range field {
				if c == '.' || c == ',' {
					c ^= '.' ^ ','
				}
				jn.numbers = append(jn.numbers, c)
			}
			field = jn.numbers[from:len(jn.numbers):len(jn.numbers)]
		}
		row.Fields[j.positions[i]] = field
	}
}

// unnamed calls each with the rows of a join that no row has named, and with its invalid ones.
func (jn *joiner) unnamed(ctx context.Context, join int, each func(*Row) error) error {
	l := &jn.lookups[join]
	row := Row{Fields: make([][]byte, len(jn.table.Columns))}
	c := cursor{keyIndex: l.index}
	return l.index.scan(ctx, func(at int64, own *Row) error {
		clear(row.Fields)
		row = Row{File: l.first + own.File, Line: own.Line, Fields: row.Fields, Error: own.Error, Text: own.Text, Match: Unnamed}
		if own.Error != "" {
			return each(&row)
		}
		if key := NormalizeKey(own.Fields[l.key]); len(key) > 0 {
			slot, err := c.find(key)
			if err != nil || l.named[slot/64]&(1<<(slot%64)) != 0 || offsetOf(l.slots[slot]) != at {
				return err
			}
			if l.slots[slot]&ambiguousBit != 0 {
				row.Match = KeyAmbiguous
			}
		}
		for i, field := range own.Fields {
			row.Fields[l.positions[i]] = field
		}
		if err := jn.join(&row, join+1); err != nil {
			return err
		}
		return each(&row)
	})
}

// rows calls each with the joined rows.
func (jn *joiner) rows(ctx context.Context, each func(*Row) error) error {
	err := jn.table.mainRows(ctx, func(row *Row) error {
		if err := jn.join(row, 0); err != nil {
			return err
		}
		return each(row)
	})
	for i := range jn.lookups {
		if err == nil && jn.lookups[i].Complete {
			err = jn.unnamed(ctx, i, each)
		}
	}
	return err
}

// joinSample adds the joined columns to the rows of a sample.
func (t *Table) joinSample(rows []Row) error {
	jn := t.newJoiner()
	for i := 0; i < len(rows) && len(t.Joined) > 0; i++ {
		if err := jn.join(&rows[i], 0); err != nil {
			return err
		}
		for n, field := range rows[i].Fields {
			rows[i].Fields[n] = bytes.Clone(field)
		}
	}
	return nil
}

// Matches counts how the rows fit a joined table.
type Matches struct {
	// Missing counts the rows whose key the table lacks. Example is such a key.
	Missing int64
	Example string
	// Unnamed counts the table's keys that no row has.
	Unnamed int64
}

// CountMatches reads all rows, and returns their number and the matches of each of t.Joined.
func (t *Table) CountMatches(ctx context.Context) (rows int64, all []Matches, err error) {
	jn := t.newJoiner()
	err = jn.rows(ctx, func(*Row) error { rows++; return nil })
	for _, l := range jn.lookups {
		m := Matches{Missing: l.missing, Example: l.example, Unnamed: l.keys}
		for _, word := range l.named {
			m.Unnamed -= int64(bits.OnesCount64(word))
		}
		all = append(all, m)
	}
	return rows, all, err
}

// isNumber reports whether a field is a number, perhaps with the sign or code of a currency.
func isNumber(field []byte) bool {
	core := bytes.TrimFunc(field, func(r rune) bool { return r < '0' || r > '9' })
	return len(core) > 0 && len(field)-len(core) <= 6 && len(bytes.Trim(core, "0123456789., '\u00a0")) == 0
}
