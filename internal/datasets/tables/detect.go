package tables

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"unicode"
	"unicode/utf8"

	"golang.org/x/text/encoding/htmlindex"
	textunicode "golang.org/x/text/encoding/unicode"
)

const (
	// headSize is the number of bytes that Open inspects in each file.
	headSize = 256 << 10
	// headRows is the max number of rows that it inspects.
	headRows = 500
	// headerRows is the max number of rows above the header.
	headerRows = 30
)

// detect describes a file: one File, or one for each sheet that belongs to the table.
func detect(path string, o Options) (files []File, skipped []string, err error) {
	in, size, err := openFile(path, new(atomic.Int64))
	if err != nil {
		return nil, nil, err
	}
	defer func() { _ = in.Close() }()
	magic := make([]byte, 8)
	n, err := io.ReadFull(in, magic)
	if n == 0 {
		return nil, nil, fmt.Errorf("%s is empty", path)
	}
	if err != nil && !errors.Is(err, io.ErrUnexpectedEOF) {
		return nil, nil, err
	}
	f := File{Path: path, Size: size, Compression: compressionOf(magic[:n])}
	raw, done, err := Decompress(io.NewSectionReader(in, 0, size))
	if err != nil {
		return nil, nil, fmt.Errorf("%s: %w", path, err)
	}
	defer done()
	head := make([]byte, headSize)
	n, err = io.ReadFull(raw, head)
	head = head[:n]
	whole := errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF)
	if err != nil && !whole {
		return nil, nil, fmt.Errorf("%s: %w", path, err)
	}
	for _, b := range []struct {
		magic, name string
		describe    func(File, *os.File) ([]File, []string, error)
	}{
		{"PAR1", "Parquet", describeParquet},
		{"PK\x03\x04", "XLSX", describeXLSX},
	} {
		if !bytes.HasPrefix(head, []byte(b.magic)) {
			continue
		}
		if f.Compression != "" {
			return nil, nil, fmt.Errorf("%s is a %s file in a %s file: decompress it first", path, b.name, f.Compression)
		}
		files, skipped, err = b.describe(f, in.File)
		if err != nil {
			err = fmt.Errorf("%s: %w", path, err)
		}
		return files, skipped, err
	}
	if bytes.HasPrefix(head, []byte("\xd0\xcf\x11\xe0")) {
		return nil, nil, fmt.Errorf("%s has the format of Excel before 2007: save it as .xlsx or .csv", path)
	}
	if err := f.detectText(head, whole, o); err != nil {
		return nil, nil, fmt.Errorf("%s: %w", path, err)
	}
	return []File{f}, nil, nil
}

// detectText detects the encoding, format and columns of a text file from its first bytes.
func (f *File) detectText(head []byte, whole bool, o Options) error {
	if err := f.detectEncoding(head, o.Encoding); err != nil {
		return err
	}
	text, err := io.ReadAll(f.decode(bytes.NewReader(head)))
	if err != nil {
		return err
	}
	if !bytes.ContainsRune(text, '\n') && bytes.ContainsRune(text, '\r') {
		f.oldMac = true
		text = bytes.ReplaceAll(text, []byte{'\r'}, []byte{'\n'})
	}
	switch start := bytes.TrimSpace(text); {
	case len(bytes.Trim(start, "\x00")) == 0:
		return errors.New("has no text")
	case start[0] == '{', start[0] == '[' && bytes.HasPrefix(bytes.TrimSpace(start[1:]), []byte{'{'}):
		f.Format = NDJSON
		return f.detectJSON(text, whole)
	}
	f.Format = CSV
	f.detectCSV(text, whole, o.Delimiter)
	return nil
}

func (f *File) detectEncoding(head []byte, name string) error {
	if name != "" {
		e, err := htmlindex.Get(name)
		if err != nil {
			return fmt.Errorf("there is no encoding %q: use a name such as utf-8, windows-1252 or iso-8859-2", name)
		}
		f.Encoding, _ = htmlindex.Name(e)
		if f.Encoding != "utf-8" {
			f.encoding = e
		}
		return nil
	}
	// Text without a byte order mark is UTF-16 if every other byte of ASCII is 0.
	var zeros [2]int
	for i, c := range head {
		if c == 0 {
			zeros[i%2]++
		}
	}
	switch quarter := len(head)/4 + 1; {
	case bytes.HasPrefix(head, []byte("\xff\xfe")), zeros[1] > quarter && zeros[0] < quarter/8+1:
		f.Encoding, f.encoding = "utf-16le", textunicode.UTF16(textunicode.LittleEndian, textunicode.IgnoreBOM)
	case bytes.HasPrefix(head, []byte("\xfe\xff")), zeros[0] > quarter && zeros[1] < quarter/8+1:
		f.Encoding, f.encoding = "utf-16be", textunicode.UTF16(textunicode.BigEndian, textunicode.IgnoreBOM)
	case utf8.Valid(head[:lastRune(head)]):
		f.Encoding = "utf-8"
	default:
		f.Encoding = "windows-1252"
	}
	return nil
}

// lastRune returns the length of text without an incomplete character at its end.
func lastRune(text []byte) int {
	for i := 1; i < utf8.UTFMax && i <= len(text); i++ {
		if c := text[len(text)-i]; utf8.RuneStart(c) {
			if !utf8.FullRune(text[len(text)-i:]) {
				return len(text) - i
			}
			break
		}
	}
	return len(text)
}

// detectCSV finds delimiter, header and decimal comma.
func (f *File) detectCSV(text []byte, whole bool, delimiter byte) {
	candidates := []byte{',', ';', '\t', '|'}
	// Excel writes and reads a first line "sep=;".
	if line, _, _ := bytes.Cut(text, []byte{'\n'}); len(line) >= 5 && strings.EqualFold(string(line[:4]), "sep=") {
		candidates = []byte{line[4]}
	}
	if delimiter != 0 {
		candidates = []byte{delimiter}
	}
	best := -1.
	for _, d := range candidates {
		rows, lines := splitHead(text, d, whole)
		h := findHeader(rows)
		same := 0
		for _, row := range rows {
			if len(row) == h.width {
				same++
			}
		}
		// The right delimiter gives the same number of fields in most rows, and as many in the
		// header.
		score := float64(same) / float64(len(rows)+1) * (1 - 1/float64(h.width))
		if !h.named {
			score /= 2
		}
		if score <= best {
			continue
		}
		best = score
		f.Delimiter, f.Columns, f.named = d, h.names, h.named
		f.skip = lines[h.first]
		f.DecimalComma = decimalComma(rows[h.first:])
	}
}

// splitHead splits the beginning of a file into rows, and returns the number of lines up to the end
// of the row before each.
func splitHead(text []byte, delimiter byte, whole bool) (rows [][]string, lines []int64) {
	s := splitter{delimiter: delimiter}
	var b batch
	line := int64(0)
	lines = []int64{0}
	for len(text) > 0 && len(rows) < headRows {
		size, _ := s.next(&b, text, whole || len(rows) == 0)
		if size == 0 {
			break
		}
		line += int64(max(bytes.Count(text[:size], []byte{'\n'}), 1))
		if len(bytes.TrimSpace(text[:size])) > 0 {
			row := make([]string, len(s.cells))
			for i, c := range s.cells {
				row[i] = string(c)
			}
			rows = append(rows, row)
			lines = append(lines, line)
		}
		text = text[size:]
	}
	return rows, lines
}

// header is where a table begins.
type header struct {
	names []string
	// named is false if the table has no header; the names are then generated.
	named bool
	// first is the index of the first row of data.
	first, width int
}

// findHeader finds the row with the names of the columns. It skips titles, and takes a name that is
// missing from the row above, where merged cells have theirs.
func findHeader(rows [][]string) header {
	widths := map[int]int{}
	width := 1
	for _, row := range rows {
		n := len(row)
		widths[n]++
		if n > 1 && (width == 1 || widths[n] > widths[width] || widths[n] == widths[width] && n > width) {
			width = n
		}
	}
	var above []string
	for i, row := range rows[:min(len(rows), headerRows)] {
		if len(row) < width {
			continue
		}
		filled := 0
		for _, c := range row {
			if strings.TrimSpace(c) != "" {
				filled++
			}
		}
		if slices.ContainsFunc(row, isValue) {
			return header{names: columnNames(make([]string, len(row))), first: i, width: len(row)}
		}
		if filled*5 < len(row)*4 && above == nil && i+1 < len(rows) && !slices.ContainsFunc(rows[i+1], isValue) {
			above = row
			continue
		}
		names := slices.Clone(row)
		for j := range names {
			if strings.TrimSpace(names[j]) == "" && j < len(above) {
				names[j] = above[j]
			}
		}
		return header{names: columnNames(names), named: true, first: i + 1, width: len(row)}
	}
	return header{names: columnNames(make([]string, width)), first: 0, width: width}
}

// isValue reports whether a cell looks like a value, such as a number, a date or an ID, rather than
// a column name.
func isValue(cell string) bool {
	digits, letters := 0, 0
	for _, c := range cell {
		switch {
		case unicode.IsDigit(c):
			digits++
		case unicode.IsLetter(c):
			letters++
		}
	}
	return digits > letters
}

// columnNames makes each name unique and not empty.
func columnNames(names []string) []string {
	seen := map[string]bool{}
	out := make([]string, len(names))
	for i, name := range names {
		name = strings.Join(strings.Fields(strings.ToValidUTF8(name, "\ufffd")), " ")
		if name == "" {
			name = fmt.Sprintf("column %d", i+1)
		}
		unique := name
		for n := 2; seen[strings.ToLower(unique)]; n++ {
			unique = fmt.Sprintf("%s (%d)", name, n)
		}
		seen[strings.ToLower(unique)] = true
		out[i] = unique
	}
	return out
}

// decimalComma reports whether more numbers have a decimal comma than a decimal point. It ignores
// 1,234 and 1.234, which may be either.
func decimalComma(rows [][]string) bool {
	commas := 0
	for _, row := range rows {
		for _, cell := range row {
			i := strings.LastIndexAny(cell, ".,")
			if i < 1 || len(cell)-i-1 == 3 || len(cell)-i-1 == 0 || strings.Trim(cell[:i], "-+0123456789., '\u00a0") != "" || strings.Trim(cell[i+1:], "0123456789") != "" {
				continue
			}
			// A date such as 01.12.2010 has two equal marks, as no decimal has.
			if strings.Count(cell, cell[i:i+1]) > 1 {
				continue
			}
			if cell[i] == ',' {
				commas++
			} else {
				commas--
			}
		}
	}
	return commas > 0
}
