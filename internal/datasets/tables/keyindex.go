package tables

import (
	"bufio"
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/cespare/xxhash/v2"
)

// keyIndex finds the rows of a table by key. The rows are records in a temporary file.
type keyIndex struct {
	data io.ReaderAt
	size int64
	// column is the column of the keys, and keys their number.
	column int
	keys   int64
	// slots is a hash table with linear probing. A slot has the record's offset plus 1, then
	// ambiguousBit, then the high bits of the hash; 0 is empty.
	slots []uint64
	// readSize is enough for most records.
	readSize int
}

const (
	ambiguousBit = 1 << 40
	hashBits     = ^uint64(2*ambiguousBit - 1)
)

// indexMemory is the size up to which the records are read into memory.
var indexMemory int64 = 16 << 20

func offsetOf(slot uint64) int64 { return int64(slot&(ambiguousBit-1)) - 1 }

// appendRecord encodes a row: the size in four bytes, file, line, and texts with their lengths.
func appendRecord(b []byte, row *Row) []byte {
	b = binary.AppendUvarint(binary.AppendUvarint(append(b, 0, 0, 0, 0), uint64(row.File)), uint64(row.Line))
	add := func(text []byte) { b = append(binary.AppendUvarint(b, uint64(len(text))), text...) }
	add([]byte(row.Error))
	add(row.Text)
	for _, field := range row.Fields {
		add(field)
	}
	binary.LittleEndian.PutUint32(b, uint32(len(b)))
	return b
}

// decodeRecord is the inverse of appendRecord. The row points into the record.
func decodeRecord(b []byte, row *Row) {
	b = b[4:]
	number := func() uint64 {
		v, n := binary.Uvarint(b)
		b = b[n:]
		return v
	}
	text := func() (text []byte) {
		if n := number(); n > 0 {
			text, b = b[:n:n], b[n:]
		}
		return text
	}
	row.File, row.Line = int(number()), int64(number())
	row.Error, row.Text = RowError(text()), text()
	for row.Fields = row.Fields[:0]; len(b) > 0; {
		row.Fields = append(row.Fields, text())
	}
}

// build fills the hash table. Of the rows with one key the last counts; conflict gets those that
// differ.
func (x *keyIndex) build(ctx context.Context, rows int64, conflict func(earlier, later *Row)) error {
	if x.size <= indexMemory {
		all := make([]byte, x.size)
		if _, err := x.data.ReadAt(all, 0); err != nil {
			return err
		}
		x.data = bytes.NewReader(all)
	}
	x.slots, x.readSize = make([]uint64, rows+rows/2+1), int(2*x.size/max(rows, 1))+4
	c := cursor{keyIndex: x}
	return x.scan(ctx, func(at int64, row *Row) error {
		key := NormalizeKey(row.Fields[x.column])
		if len(key) == 0 {
			return nil
		}
		slot, err := c.find(key)
		if err != nil {
			return err
		}
		value := xxhash.Sum64(key)&hashBits | uint64(at+1)
		if x.slots[slot] == 0 {
			x.keys++
		} else {
			c.row.Fields[x.column] = row.Fields[x.column]
			differs := !slices.EqualFunc(c.row.Fields, row.Fields, bytes.Equal)
			if differs {
				conflict(&c.row, row)
			}
			if c.row.File == row.File && (differs || x.slots[slot]&ambiguousBit != 0) {
				value |= ambiguousBit
			}
		}
		x.slots[slot] = value
		return nil
	})
}

// scan calls each with all rows and their offsets, in order.
func (x *keyIndex) scan(ctx context.Context, each func(at int64, row *Row) error) error {
	in := bufio.NewReaderSize(io.NewSectionReader(x.data, 0, x.size), blockSize)
	var record []byte
	var row Row
	for at := int64(0); at < x.size && ctx.Err() == nil; at += int64(len(record)) {
		head, err := in.Peek(4)
		if err == nil {
			size := int(binary.LittleEndian.Uint32(head))
			record = slices.Grow(record[:0], size)[:size]
			_, err = io.ReadFull(in, record)
		}
		if err != nil {
			return fmt.Errorf("temporary file: %w", err)
		}
		decodeRecord(record, &row)
		if err := each(at, &row); err != nil {
			return err
		}
	}
	return ctx.Err()
}

// cursor reads single rows of an index.
type cursor struct {
	*keyIndex
	record []byte
	row    Row
}

// find returns the slot of a key, and reads its row. The slot is empty if there is none.
func (c *cursor) find(key []byte) (slot int, err error) {
	hash := xxhash.Sum64(key)
	for slot = int(hash &^ hashBits % uint64(len(c.slots))); c.slots[slot] != 0; slot = (slot + 1) % len(c.slots) {
		if c.slots[slot]&hashBits != hash&hashBits {
			continue
		}
		if err := c.read(offsetOf(c.slots[slot])); err != nil {
			return 0, fmt.Errorf("temporary file: %w", err)
		}
		if bytes.Equal(NormalizeKey(c.row.Fields[c.column]), key) {
			break
		}
	}
	return slot, nil
}

func (c *cursor) read(at int64) error {
	for size := c.readSize; ; {
		c.record = slices.Grow(c.record[:0], size)[:size]
		if _, err := c.data.ReadAt(c.record, at); err != nil && !errors.Is(err, io.EOF) {
			return err
		}
		if size = int(binary.LittleEndian.Uint32(c.record)); size <= len(c.record) {
			decodeRecord(c.record[:size], &c.row)
			return nil
		}
	}
}
