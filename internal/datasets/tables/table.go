// Package tables reads the exports of shops: CSV, Parquet, XLSX and NDJSON files, plain,
// compressed or in ZIP files. [Open] detects the format of each file, and [Table.Rows] streams the rows of all
// files in bounded memory. [Groups] collects the line items of an order, wherever they are in the
// files. [Table.Join] adds the columns of another table by key.
//
// # Values
//
// A field is the text of the file, in UTF-8, and nil where the file has no value. CSV and JSON are
// not interpreted: a decimal comma stays (see [File].DecimalComma), and dates that pandas wrote as
// milliseconds stay numbers. Parquet and XLSX store numbers and times in binary form. Rows write
//
//   - numbers in the shortest decimal notation without exponent: 536365, 2.55;
//   - times as 2010-12-01T08:26:00, with fractions of a second if there are any, and a Z if the
//     file says that they are UTC;
//   - dates without a time as 2010-12-01;
//   - booleans as true and false.
//
// # Nested values
//
// In JSON and Parquet, the value id of the object customer is the column customer.id. In a list of
// objects with a key and a value, each key is a column: params.color. Of other lists with objects,
// one has a row for each object, with the other values repeated, as CSV files have them: see
// [File].Lines.
package tables

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync/atomic"

	"golang.org/x/text/encoding"
)

// Format is the format of a file's content.
type Format string

// The formats.
const (
	CSV     Format = "csv" // with any delimiter
	NDJSON  Format = "ndjson"
	Parquet Format = "parquet"
	XLSX    Format = "xlsx"
)

// File describes a file, or one sheet of an XLSX file.
type File struct {
	// Path is the path of the file; in an archive, orders.zip/2026/orders.csv.
	Path   string
	Format Format
	// Sheet is the name of the sheet in an XLSX file.
	Sheet string
	// Compression is gzip, zstd or empty.
	Compression string
	// Encoding is utf-8, utf-16le, utf-16be or windows-1252. Single rows in windows-1252 in a file
	// of UTF-8 are converted, too.
	Encoding string
	// Delimiter separates the fields of a CSV file.
	Delimiter byte
	// DecimalComma is set if numbers in the file look like 1.234,56.
	DecimalComma bool
	// Columns are the columns of this file in its order.
	Columns []string
	// Lines is the list, such as line_items, whose objects have a row each. All rows of such an
	// object of the file have the same Line.
	Lines string
	// Size is the number of bytes on disk. Only the first sheet of an XLSX file has it.
	Size int64

	encoding  encoding.Encoding // of a text file that must be converted
	oldMac    bool              // lines end in \r
	lines     bool              // each JSON object has a line
	named     bool              // the file has a header
	skip      int64             // lines or rows before the first row of data
	positions []int             // the index in Table.Columns for each of Columns

	work        *workspace
	content     *io.SectionReader // of a file that was unpacked
	counted     *atomic.Int64     // unpacked bytes
	sheetMemory int64             // the size from which a sheet is kept in a temporary file
}

// Label names the file in messages, with its sheet.
func (f *File) Label() string {
	if f.Sheet == "" {
		return f.Path
	}
	return f.Path + ", sheet " + f.Sheet
}

// Options override the detection of Open.
type Options struct {
	// Encoding is a name from the WHATWG standard, such as iso-8859-2 or shift_jis; empty:
	// detected.
	Encoding string
	// Delimiter separates the fields of CSV files; 0: detected.
	Delimiter byte
	// Layouts are known exports.
	Layouts []Layout
	// Dir is the directory for temporary files; empty means os.TempDir.
	Dir string
	// MaxUnpacked limits the bytes that all compressed files together may have when they are
	// unpacked; 0 means [DefaultMaxUnpacked].
	MaxUnpacked int64
}

// Layout has the columns of a known JSON or Parquet export. Without it, columns are missing that
// the first rows of a file do not have.
type Layout struct {
	// Has names columns by which a file is recognized.
	Has []string
	// Columns are the columns to read, and Lines is as in [File].
	Columns []string
	Lines   string
}

// apply replaces the detected columns of a file if a layout describes it.
func (o *Options) apply(f *File) {
	if f.Format != NDJSON && f.Format != Parquet {
		return
	}
	for _, l := range o.Layouts {
		if !slices.ContainsFunc(l.Has, func(name string) bool { return !slices.Contains(f.Columns, name) }) {
			f.Columns, f.Lines = l.Columns, l.Lines
			return
		}
	}
}

// Table is the rows of one or more files.
type Table struct {
	Files []File
	// Columns are the columns of all files, in the order of the first file; other files may have
	// them in another order. A column that a file lacks is nil in its rows. A name that a file has
	// twice gets a number: "price", "price (2)".
	Columns []string
	// Skipped lists the files, sheets and columns that are not read, with the reasons.
	Skipped []string
	// Joined are the tables that add columns to the rows. Files and Columns include theirs.
	Joined []*Joined

	// first and files are the main files; no files means all.
	first, files int
	read         atomic.Int64 // bytes
}

// RowError is the reason why a row is invalid. The set of reasons is small, so that they can be
// counted.
type RowError string

// The reasons why a row is invalid.
const (
	TooFewFields  RowError = "has fewer fields than the header"
	TooManyFields RowError = "has more fields than the header"
	OpenQuote     RowError = "has a quote that is not closed"
	NULBytes      RowError = "contains NUL bytes"
	TooLong       RowError = "is longer than 1 MiB"
	NotJSON       RowError = "is not a JSON object"
	// Footer is a remark after the last row, such as "180 records". Nothing is lost with it.
	Footer RowError = "is a remark below the table"
	// FileDamaged is the last row of a file that cannot be read to its end, such as a truncated
	// one. All later rows are missing.
	FileDamaged RowError = "is where the file is damaged: the rows after it are missing"
)

// Row is one row.
type Row struct {
	// File is the row's index in Table.Files.
	File int
	// Line is the line of the file, or the row of the sheet, at which the row begins, counted from
	// 1. In Parquet files it is the number of the row. 0 means unknown, in samples.
	Line int64
	// Part is the index in the list [File].Lines.
	Part int
	// Fields has a value for each of Table.Columns; nil is missing.
	Fields [][]byte
	// Error is empty if the row is valid. Otherwise all Fields are nil, and Text is the raw row, at
	// most 64 KiB.
	Error RowError
	Text  []byte
	// Match is not Matched if the row lacks its counterpart in a joined table.
	Match Match
}

// Open detects format, compression, encoding, delimiter and columns of files, and appends all their
// tables: see [Table.Select]. It unpacks archives, and reads only the beginnings of other files.
func Open(ctx context.Context, paths []string, o Options) (*Table, error) {
	if len(paths) == 0 {
		return nil, errors.New("there is no file to read")
	}
	d := detector{Options: o, work: &workspace{dir: o.Dir, max: cmp.Or(o.MaxUnpacked, DefaultMaxUnpacked)}}
	for _, path := range paths {
		if err := cmp.Or(ctx.Err(), d.describe(ctx, File{Path: path})); err != nil {
			return nil, errors.Join(err, d.work.close())
		}
	}
	for i := range d.files {
		f := &d.files[i]
		o.apply(f)
		// The later parts of a file that was split into several have no header.
		if first := slices.IndexFunc(d.files, func(other File) bool { return other.named && len(other.Columns) == len(f.Columns) }); !f.named && first >= 0 && f.Sheet == "" {
			f.Columns = d.files[first].Columns
		}
	}
	t := newTable(d.files)
	t.Skipped = d.skipped
	return t, nil
}

// newTable returns the table that has the rows of files, one after the other.
func newTable(files []File) *Table {
	t := &Table{Files: files}
	positions := map[string]int{}
	for i := range t.Files {
		f := &t.Files[i]
		f.positions = nil
		for _, name := range f.Columns {
			key := strings.ToLower(name)
			position, known := positions[key]
			if !known {
				position = len(t.Columns)
				positions[key] = position
				t.Columns = append(t.Columns, name)
			}
			f.positions = append(f.positions, position)
		}
	}
	return t
}

// Select returns the table of some files, by their indexes. It is valid until t is closed.
func (t *Table) Select(indexes ...int) *Table {
	files := make([]File, len(indexes))
	for i, index := range indexes {
		files[i] = t.Files[index]
	}
	return newTable(files)
}

// Close removes the temporary files of the table, and of all that were selected or joined from it.
func (t *Table) Close() error { return t.Files[0].work.close() }

// Progress returns how many bytes of the files have been read, and how many there are.
func (t *Table) Progress() (read, size int64) {
	for _, f := range t.Main() {
		size += f.Size
	}
	return min(t.read.Load(), size), size
}

// open returns a reader for a file's rows.
func (t *Table) open(file int) (rowReader, func(), error) {
	f := &t.Files[file]
	if f.Format == Parquet || f.Format == XLSX {
		in, err := f.open(&t.read)
		if err != nil {
			return nil, nil, err
		}
		r, done, err := f.openBinary(in)
		if err != nil {
			in.close()
			return nil, nil, fmt.Errorf("%s: %w", f.Path, err)
		}
		return meteredRows{r, f.newMeter()}, func() { done(); in.close() }, nil
	}
	in, err := f.openText(&t.read)
	if err != nil {
		return nil, nil, err
	}
	r := &textReader{in: in, skip: f.skip}
	if f.Format == NDJSON {
		positions := map[string]int{}
		for i, name := range f.Columns {
			positions[name] = f.positions[i]
		}
		r.format = &objects{lines: f.lines, positions: positions, list: f.Lines}
	} else {
		r.format = &splitter{delimiter: f.Delimiter, width: len(f.Columns), positions: f.positions}
	}
	return r, in.close, nil
}

func (f *File) openBinary(in countedFile) (rowReader, func(), error) {
	if f.Format == Parquet {
		r, err := newParquetReader(f, in)
		if err != nil {
			return nil, nil, err
		}
		return r, r.close, nil
	}
	r, err := openSheet(f, in)
	if err != nil {
		return nil, nil, err
	}
	return r, r.close, nil
}
