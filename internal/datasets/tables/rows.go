package tables

import (
	"context"
	"errors"
	"io"
	"slices"
)

// batch holds consecutive rows of a file, and the buffers that their fields point into.
type batch struct {
	file, width int
	rows        []Row
	fields      [][]byte
	text, extra []byte
}

// rowReader reads one file. read fills an empty batch and returns io.EOF when there are no more
// rows. It reports malformed input as an invalid row, not as an error.
type rowReader interface {
	read(b *batch) error
}

// add appends a row and returns its fields, which are all nil.
func (b *batch) add(line int64) [][]byte {
	from := len(b.fields)
	if from+b.width > cap(b.fields) {
		b.fields, from = make([][]byte, 0, max(2*cap(b.fields), 1024*b.width)), 0 // earlier rows keep the old ones
	}
	b.fields = b.fields[:from+b.width]
	fields := b.fields[from:len(b.fields):len(b.fields)]
	clear(fields)
	b.rows = append(b.rows, Row{File: b.file, Line: line, Fields: fields})
	return fields
}

// addParts adds rows until there are n from the first on, one for each part of the list
// [File].Lines. whole has the values that they share.
func (b *batch) addParts(first, n int, whole [][]byte) {
	for i := len(b.rows) - first; i < n; i++ {
		copy(b.add(b.rows[first].Line), whole)
		b.rows[first+i].Part = i
	}
}

// addInvalid appends an invalid row. text must stay unchanged while the batch is used.
func (b *batch) addInvalid(line int64, rowErr RowError, text []byte) {
	clear(b.add(line))
	row := &b.rows[len(b.rows)-1]
	row.Error, row.Text = rowErr, text[:min(len(text), maxText)]
}

// Rows calls each with every row, in the order of files and lines, including invalid rows. It skips
// empty rows. Row and its fields are valid until each returns. It reads ahead while each works.
func (t *Table) Rows(ctx context.Context, each func(*Row) error) error {
	if len(t.Joined) > 0 {
		return t.newJoiner().rows(ctx, each)
	}
	return t.mainRows(ctx, each)
}

// mainRows is Rows without joins.
func (t *Table) mainRows(ctx context.Context, each func(*Row) error) error {
	t.read.Store(0)
	ctx, cancel := context.WithCancel(ctx)
	full, free := make(chan *batch, ahead), make(chan *batch, ahead)
	for range ahead {
		free <- &batch{width: len(t.Columns)}
	}
	var failed error
	done := make(chan struct{})
	go func() {
		defer close(done)
		defer close(full)
		for i := range t.Main() {
			if failed = t.readFile(ctx, t.first+i, full, free); failed != nil {
				return
			}
		}
	}()
	defer func() { // when it returns, no file is open
		cancel()
		<-done
	}()
	for b := range full {
		for i := range b.rows {
			row := &b.rows[i]
			if row.Error == "" && row.empty() {
				continue
			}
			if err := each(row); err != nil {
				return err
			}
		}
		free <- b
	}
	return failed
}

// ahead is the number of batches in the read-ahead pipeline.
const ahead = 3

// readFile sends the rows of a file in batches.
func (t *Table) readFile(ctx context.Context, file int, full chan<- *batch, free chan *batch) error {
	r, closeFile, err := t.open(file)
	if err != nil {
		return err
	}
	defer closeFile()
	for {
		var b *batch
		select {
		case b = <-free:
		case <-ctx.Done():
			return ctx.Err()
		}
		b.file, b.rows, b.fields = file, b.rows[:0], b.fields[:0]
		if err := r.read(b); errors.Is(err, io.EOF) {
			free <- b
			return nil
		} else if err != nil {
			return fileError(t.Files[file].Path, err)
		}
		full <- b // has room for all
	}
}

func (r *Row) empty() bool {
	return !slices.ContainsFunc(r.Fields, func(f []byte) bool { return f != nil })
}
