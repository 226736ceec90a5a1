package tables

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"regexp"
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

// detector collects the descriptions of files: one File for each file, sheet or member of an
// archive.
type detector struct {
	Options
	work    *workspace
	files   []File
	skipped []string
}

// skip notes something that is not read.
func (d *detector) skip(text string) {
	const maxSkipped = 20
	if len(d.skipped) < maxSkipped {
		d.skipped = append(d.skipped, text)
	} else if len(d.skipped) == maxSkipped {
		d.skipped = append(d.skipped, "more files, sheets or columns are not read")
	}
}

// add returns a function that takes the description of a binary file.
func (d *detector) add(path string) func([]File, []string, error) error {
	return func(files []File, skipped []string, err error) error {
		d.files = append(d.files, files...)
		for _, text := range skipped {
			d.skip(text)
		}
		return fileError(path, err)
	}
}

// fileError adds the name of a file to an error, which may be nil.
func fileError(path string, err error) error {
	if err == nil {
		return nil
	}
	if text := err.Error(); strings.HasPrefix(text, "is ") || strings.HasPrefix(text, "has ") {
		return fmt.Errorf("%s %w", path, err)
	}
	return fmt.Errorf("%s: %w", path, err)
}

var errEmpty = errors.New("is empty: export it again")

// otherFormats are files that cannot be read, by the bytes at an offset.
var otherFormats = []struct {
	at          int
	magic, text string
}{
	{0, "\xd0\xcf\x11\xe0", "has the format of Excel before 2007 (.xls), or a password: save it as .xlsx or .csv, without a password"},
	{0, "%PDF-", "is a PDF document, not a table: export the data as .csv or .xlsx"},
	{0, "\x89PNG", "is an image, not a table: export the data as .csv or .xlsx"},
	{0, "\xff\xd8\xff", "is an image, not a table: export the data as .csv or .xlsx"},
	{0, "SQLite format 3\x00", "is an SQLite database: export its tables as .csv"},
	{0, "7z\xbc\xaf", "is a 7z archive: unpack it, and import its files"},
	{0, "Rar!\x1a", "is a RAR archive: unpack it, and import its files"},
	{257, "ustar", "is a tar archive: unpack it, and import its files"},
	{0, "\xfd7zXZ", "is compressed with xz: decompress it first"},
	{4, "1AY&SY", "is compressed with bzip2: decompress it first"},
}

// describe describes a file, of which only the path and the unpacked content are known.
func (d *detector) describe(ctx context.Context, f File) error {
	f.work, f.counted = d.work, new(atomic.Int64)
	in, err := f.open(new(atomic.Int64))
	if err != nil {
		return err
	}
	defer in.close()
	magic := make([]byte, 4)
	n, err := in.ReadAt(magic, 0)
	if err != nil && !errors.Is(err, io.EOF) {
		return err
	}
	f.Size, f.Compression = in.Size(), compressionOf(magic[:n])
	raw, done, err := Decompress(io.NewSectionReader(in, 0, f.Size))
	if err != nil {
		return fileError(f.Path, explainUnpacking(err))
	}
	defer done()
	head := make([]byte, headSize)
	n, err = io.ReadFull(raw, head)
	head = head[:n]
	whole := errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF)
	if err != nil && !whole {
		return fileError(f.Path, explainUnpacking(err))
	}
	begins := func(magic string) bool { return bytes.HasPrefix(head, []byte(magic)) }
	isParquet, isZIP := begins("PAR1"), begins("PK\x03\x04") || begins("PK\x05\x06")
	switch {
	case (isParquet || isZIP) && f.Compression != "":
		if f.content, err = d.work.unpack(ctx, io.MultiReader(bytes.NewReader(head), raw)); err != nil {
			return fileError(f.Path, err)
		}
		return d.describe(ctx, f)
	case isParquet:
		return d.add(f.Path)(describeParquet(f, in))
	case isZIP:
		return d.describeZIP(ctx, f, in)
	case compressionOf(head) != "":
		return fmt.Errorf("%s is compressed twice: decompress it first", f.Path)
	}
	for _, other := range otherFormats {
		// The magic of tar may be part of a word, such as mustard.
		if bytes.HasPrefix(head[min(other.at, len(head)):], []byte(other.magic)) && (other.magic != "ustar" || bytes.IndexByte(head[:other.at], 0) >= 0) {
			return fmt.Errorf("%s %s", f.Path, other.text)
		}
	}
	if err := f.detectText(head, whole, d.Options); err != nil {
		return fileError(f.Path, err)
	}
	d.files = append(d.files, f)
	return nil
}

// markup matches the beginning of HTML and XML, which some shops export under the name .xls.
var markup = regexp.MustCompile(`(?i)^<(\?xml|!doctype|html|head|meta|table)\b`)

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
		return errEmpty
	case markup.Match(start):
		return errors.New("is HTML or XML: open it with a spreadsheet program, and save it as .xlsx or .csv")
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
				if !utf8.Valid(c) {
					c = b.windows1252(c)
				}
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
	titles := countTitles(rows, width)
	for i, row := range rows[:min(len(rows), headerRows)] {
		if i < titles || len(row) < width {
			continue
		}
		filled := countFilled(row)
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

// countTitles returns the number of rows above the header that are titles, such as "Period,
// 2026-03". A spreadsheet program pads them to the width of the table.
func countTitles(rows [][]string, width int) int {
	longest := 0
	for i, row := range rows[:min(len(rows), headerRows)] {
		filled := countFilled(row)
		if len(row) < width {
			continue
		}
		if filled*2 <= width || filled <= 2 && filled < width {
			longest = max(longest, filled)
			continue
		}
		if filled <= longest || slices.ContainsFunc(row, isValue) {
			break
		}
		if i > 0 && filled < len(row) && !slices.ContainsFunc(rows[i-1], isValue) {
			return i - 1 // it may have the missing names
		}
		return i
	}
	return 0
}

func countFilled(row []string) (filled int) {
	for _, c := range row {
		if strings.TrimSpace(c) != "" {
			filled++
		}
	}
	return filled
}

// isValue reports whether a cell looks like a value, such as a number, a date or an ID, rather than
// a column name. A letter with two digits, such as F12, may be a name.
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
	return digits > letters && (letters == 0 || digits > 2)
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

// decimalComma reports whether more numbers have a decimal comma than a decimal point.
func decimalComma(rows [][]string) bool {
	commas := 0
	for _, row := range rows {
		for _, cell := range row {
			switch decimalMark(cell) {
			case ',':
				commas++
			case '.':
				commas--
			}
		}
	}
	return commas > 0
}

// currencySign matches the unit before or after a number: 12,50 €.
var currencySign = regexp.MustCompile(`R?\p{Sc}|%$|zł$|^kr\.? | ?kr\.?$|^[A-Z]{3}\p{Zs}|\p{Zs}[A-Z]{3}$`)

// decimalMark returns the decimal mark of a number, or else 0. It ignores 1,234 and 1.234, which
// may have either.
func decimalMark(cell string) byte {
	cell = strings.TrimSpace(currencySign.ReplaceAllString(cell, ""))
	i := strings.LastIndexAny(cell, ".,")
	if i < 1 || len(cell)-i-1 == 3 || len(cell)-i-1 == 0 || strings.Trim(cell[:i], "-+0123456789., '\u00a0\u202f") != "" || strings.Trim(cell[i+1:], "0123456789") != "" {
		return 0
	}
	// A date such as 01.12.2010 has two equal marks, as no decimal has.
	if strings.Count(cell, cell[i:i+1]) > 1 {
		return 0
	}
	return cell[i]
}
