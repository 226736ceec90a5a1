package tables

import (
	"bytes"
	"errors"
	"io"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"

	"golang.org/x/text/encoding/charmap"
)

const (
	// blockSize is the size of a batch's text, small enough to stay in the CPU cache.
	blockSize = 256 << 10
	// maxRow bounds a row, so that a quote that is never closed costs one row and not the rest of
	// the file.
	maxRow = 1 << 20
	// maxText bounds the text that an invalid row reports.
	maxText = 64 << 10
)

// textFormat finds rows in text.
type textFormat interface {
	// next finds the first row of text and keeps its fields. It returns the row's size with the
	// line end, or 0 if the row does not end in text. last is set if no more text follows.
	next(b *batch, text []byte, last bool) (size int, rowErr RowError)
	// put writes the fields of that row. valid is false if the row is not UTF-8.
	put(b *batch, fields [][]byte, valid bool)
}

// textReader reads the rows of a CSV or NDJSON file.
type textReader struct {
	in     *textFile
	format textFormat
	skip   int64 // lines before the first row
	line   int64 // lines read
	// unknown is set after a seek, when line no longer counts from the beginning of the file.
	unknown bool
	// rest is the beginning of a row whose end was not in the last block. If drop is set, the row
	// is too long and skipped.
	rest  []byte
	drop  bool
	ended error
}

func (r *textReader) read(b *batch) error {
	if r.ended != nil {
		return io.EOF
	}
	b.text = slices.Grow(b.text[:0], maxRow+2*blockSize)
	text := append(b.text, r.rest...)
	for want := len(text) + blockSize; len(text) < want && r.ended == nil; {
		var n int
		n, r.ended = r.in.Read(text[len(text):want])
		text = text[:len(text)+n]
	}
	if errors.Is(r.ended, ErrTooLarge) {
		return r.ended
	}
	whole := errors.Is(r.ended, io.EOF)
	b.extra = b.extra[:0]
	// Checking a block costs much less than checking each of its rows.
	complete := text[:bytes.LastIndexByte(text, '\n')+1]
	if !utf8.Valid(complete) || bytes.IndexByte(complete, 0) >= 0 {
		complete = nil
	}
	unchecked := len(text) - len(complete)
	for len(text) > 0 {
		if r.drop || r.line < r.skip {
			end := bytes.IndexByte(text, '\n')
			if end < 0 {
				if r.drop || len(text) > maxRow {
					r.drop, text = true, nil
				}
				break
			}
			text = text[end+1:]
			r.line++
			r.drop = false
			continue
		}
		size, rowErr := r.format.next(b, text, whole || len(text) > maxRow)
		if size == 0 {
			break
		}
		if size > maxRow {
			rowErr, r.drop = TooLong, text[size-1] != '\n'
		}
		r.add(b, text[:size], rowErr, len(text)-size >= unchecked)
		text = text[size:]
	}
	r.rest = append(r.rest[:0], text...)
	if whole {
		b.markFooter()
	} else if r.ended != nil {
		b.addInvalid(r.line+1, FileDamaged, r.rest)
	}
	return nil
}

// remark matches words such as "records downloaded" or "Seller ID : shop".
var remark = regexp.MustCompile(`\pL.*[ :].*\pL|(?i)\b(rows|records)\b`)

// markFooter finds remarks among the last rows of a file: they have words, few fields and no amount.
// A single one without a line end may be a row that was cut off.
func (b *batch) markFooter() {
	first := len(b.rows)
	for ; first > 0; first-- {
		row := &b.rows[first-1]
		if row.Error == "" && row.empty() {
			continue
		}
		cells := strings.FieldsFunc(string(row.Text), func(r rune) bool { return strings.ContainsRune(",;|\t\r\n", r) })
		if row.Error != TooFewFields || len(cells) > min(3, b.width/2) || !remark.Match(row.Text) ||
			slices.ContainsFunc(cells, func(cell string) bool { return decimalMark(cell) != 0 }) {
			break
		}
	}
	rest := b.rows[first:]
	for i := range rest {
		if rest[i].Error != "" && (len(rest) > 1 || bytes.HasSuffix(rest[i].Text, []byte{'\n'})) {
			rest[i].Error = Footer
		}
	}
}

// seek continues in the middle of the file (share .5) or shortly before its end (share 1). It
// returns false if that is not possible.
func (r *textReader) seek(share float64) bool {
	if !r.in.seek(share) {
		return false
	}
	r.unknown, r.drop, r.rest, r.ended = true, true, nil, nil
	return true
}

// add appends a row to the batch. clean says that it is known to be UTF-8 without NUL bytes.
func (r *textReader) add(b *batch, row []byte, rowErr RowError, clean bool) {
	line := r.line + 1
	if r.unknown {
		line = 0
	}
	r.line += int64(bytes.Count(row, []byte{'\n'}))
	if !clean && bytes.IndexByte(row, 0) >= 0 {
		rowErr = NULBytes
	}
	if rowErr == "" {
		r.format.put(b, b.add(line), clean || utf8.Valid(row))
	} else if len(bytes.TrimSpace(row)) > 0 {
		b.addInvalid(line, rowErr, row)
	}
}

// windows1252 converts text to UTF-8.
func (b *batch) windows1252(text []byte) []byte {
	from := len(b.extra)
	for _, c := range text {
		b.extra = utf8.AppendRune(b.extra, charmap.Windows1252.DecodeByte(c))
	}
	return b.extra[from:len(b.extra):len(b.extra)]
}
