package lists

import (
	"bytes"
	"cmp"
	"encoding/csv"
	"encoding/json"
	"regexp"
	"strings"
	"unicode/utf8"

	"footfall/actors/audiences/expression"
	"footfall/actors/listing"
	"footfall/messages"
	"footfall/messages/footfallv1"
)

// The formats of files.
const (
	// CSV has the exact values, for mail tools and programs. Only formulas are escaped.
	CSV = "csv"
	// Excel is CSV with texts such as 00123 written as ="00123", which spreadsheets keep as text.
	Excel = "excel"
	// NDJSON has one JSON object for each customer.
	NDJSON = "ndjson"
)

// chunkBytes is the approximate size of a message with rows.
const chunkBytes = 256 << 10

// fragilePattern matches the texts that spreadsheets change when they open a CSV file: leading
// zeros, long numbers, phone numbers, exponents, and ranges that look like dates.
var fragilePattern = regexp.MustCompile(`^(?:0\d+|\d{12,}|\+[\d ()/.-]+|\d+[eE]\d+|(?:0?[1-9]|1[0-2])[-/]\d\d?)$`)

func isFragile(text string) bool {
	return text != "" && (text[0] == '+' || '0' <= text[0] && text[0] <= '9') && fragilePattern.MatchString(text)
}

// RowEncoder encodes the customers of a shard as lines of a file, and buffers them in chunks. It is
// not safe for concurrent use.
type RowEncoder struct {
	format string
	types  []expression.ColumnType
	keys   [][]byte // the names of the columns as JSON
	line   bytes.Buffer
	csv    *csv.Writer

	// chunks are never empty. The last one is being filled, and has size bytes.
	chunks []*footfallv1.ExportShardResponse
	size   int
}

// NewRowEncoder returns an encoder for a format. names are the headings of the columns.
func NewRowEncoder(format string, names []string, columns []listing.Column) *RowEncoder {
	e := &RowEncoder{format: format, chunks: []*footfallv1.ExportShardResponse{{Restart: true}}}
	e.csv = csv.NewWriter(&e.line)
	for i, c := range columns {
		e.types, e.keys = append(e.types, c.Type()), append(e.keys, quoteJSON(names[i]))
	}
	return e
}

// Add encodes a customer. It may change cells, and does not keep them.
func (e *RowEncoder) Add(at listing.Cursor, cells []string) {
	if e.size >= chunkBytes {
		e.chunks, e.size = append(e.chunks, &footfallv1.ExportShardResponse{}), 0
	}
	chunk := e.chunks[len(e.chunks)-1]
	e.line.Reset()
	e.line.Write(at.AppendKey(e.line.AvailableBuffer()))
	keySize := e.line.Len()
	if e.format == NDJSON {
		e.writeJSON(cells)
	} else if fragile := e.writeCSV(cells); chunk.GetFragileText() == "" {
		chunk.FragileText = strings.Clone(fragile)
	}
	entry := bytes.Clone(e.line.Bytes())
	chunk.Keys, chunk.Rows = append(chunk.Keys, entry[:keySize]), append(chunk.Rows, entry[keySize:])
	e.size += len(entry)
}

// writeCSV writes a line, and returns one of its texts that a spreadsheet would change, or "".
func (e *RowEncoder) writeCSV(cells []string) (fragile string) {
	for i, cell := range cells {
		switch {
		case e.types[i] != expression.TextColumn:
		case !isFragile(cell):
			cells[i] = messages.SpreadsheetText(cell)
		case e.format == Excel:
			cells[i] = `="` + cell + `"`
		default:
			fragile = cmp.Or(fragile, cell)
		}
	}
	_ = e.csv.Write(cells) // a buffer does not fail
	e.csv.Flush()
	return fragile
}

func (e *RowEncoder) writeJSON(cells []string) {
	separator := byte('{')
	for i, cell := range cells {
		e.line.WriteByte(separator)
		e.line.Write(e.keys[i])
		e.line.WriteByte(':')
		separator = ','
		switch t := e.types[i]; {
		case cell == "":
			e.line.WriteString("null")
		case t == expression.TextColumn || t == expression.MoneyColumn || t == expression.DateColumn || t == expression.TimeColumn:
			e.line.Write(quoteJSON(cell))
		default:
			e.line.WriteString(cell)
		}
	}
	e.line.WriteString("}\n")
}

func quoteJSON(text string) []byte {
	quoted, _ := json.Marshal(text) //nolint:errchkjson // a string always has an encoding
	return quoted
}

// Flush passes the full chunks to emit, and with last also the rest. Add must not follow the last
// call.
func (e *RowEncoder) Flush(emit func(*footfallv1.ExportShardResponse) error, last bool) error {
	for len(e.chunks) > 1 || last && len(e.chunks) > 0 {
		chunk := e.chunks[0]
		e.chunks[0], e.chunks = nil, e.chunks[1:]
		if err := emit(chunk); err != nil {
			return err
		}
	}
	return nil
}

// fileHeader returns the beginning of a file. Excel reads UTF-8 only after a byte order mark, but
// some programs take the mark for a part of the first name. So plain CSV has it only if needed.
func fileHeader(format string, names []string, asciiRows bool) []byte {
	if format == NDJSON {
		return nil
	}
	var b bytes.Buffer
	cells := make([]string, len(names))
	for i, name := range names {
		cells[i] = messages.SpreadsheetText(name)
	}
	_ = csv.NewWriter(&b).WriteAll([][]string{cells}) // a buffer does not fail
	if format == Excel || !asciiRows || !isASCII(b.Bytes()) {
		return append([]byte("\ufeff"), b.Bytes()...)
	}
	return b.Bytes()
}

func isASCII(text []byte) bool {
	for _, c := range text {
		if c >= utf8.RuneSelf {
			return false
		}
	}
	return true
}
