package tables

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"regexp"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/xuri/excelize/v2"
)

// openWorkbook opens an XLSX file so that its rows have canonical values.
func (f *File) openWorkbook(in io.Reader) (_ *excelize.File, err error) {
	defer recoverDamage(&err)
	book, err := excelize.OpenReader(in, excelize.Options{UnzipXMLSizeLimit: f.sheetMemory, TmpDir: f.work.dir})
	if err != nil {
		return nil, err
	}
	if err := canonicalStyles(book); err != nil {
		_ = book.Close()
		return nil, err
	}
	return book, nil
}

// dateMark and timeMark end the text of a cell with a date, or with a date and a time, before
// appendCell converts it.
const (
	dateMark = "\ue000"
	timeMark = "\ue001"
)

// canonicalStyles replaces the number formats of a workbook. Only the format tells a date from a
// number, so dates get one that marks them, and other numbers none. The library's own conversion of
// dates takes ten times as long.
func canonicalStyles(book *excelize.File) error {
	var ids [2]int
	for i, mark := range []string{dateMark, timeMark} {
		format := `0.0000000000"` + mark + `"`
		style, err := book.NewStyle(&excelize.Style{CustomNumFmt: &format}) // also reads the styles
		if err != nil {
			return err
		}
		ids[i] = *book.Styles.CellXfs.Xf[style].NumFmtID
	}
	date, dateTime, none := ids[0], ids[1], -1
	codes := map[int]string{}
	if book.Styles.NumFmts != nil {
		for _, f := range book.Styles.NumFmts.NumFmt {
			codes[f.NumFmtID] = f.FormatCode
		}
	}
	for i := range book.Styles.CellXfs.Xf {
		xf := &book.Styles.CellXfs.Xf[i]
		if xf.NumFmtID == nil {
			continue
		}
		switch days, hours := dateFormat(*xf.NumFmtID, codes[*xf.NumFmtID]); {
		case hours:
			xf.NumFmtID = &dateTime
		case days:
			xf.NumFmtID = &date
		default:
			xf.NumFmtID = &none
		}
	}
	return nil
}

// literal matches the literal text of a number format, and colors and currencies in brackets.
var literal = regexp.MustCompile(`"[^"]*"|\\.|\[[^\]]*\]|_.|\*.`)

// dateFormat reports whether a number format shows a date, and whether a time. Formats without a
// code are built in.
func dateFormat(id int, code string) (days, hours bool) {
	if code != "" && !strings.EqualFold(code, "General") {
		code = literal.ReplaceAllString(code, "")
		return strings.ContainsAny(code, "dDmMyY"), strings.ContainsAny(code, "hHsS")
	}
	return id >= 14 && id <= 17 || id >= 27 && id <= 36 || id >= 50 && id <= 58, id >= 18 && id <= 22 || id >= 45 && id <= 47
}

// describeXLSX describes the visible sheets.
func describeXLSX(f File, in io.ReaderAt) (files []File, skipped []string, err error) {
	book, err := f.openWorkbook(io.NewSectionReader(in, 0, f.Size))
	if err != nil {
		return nil, nil, err
	}
	defer func() { _ = book.Close() }()
	f.Format = XLSX
	for _, name := range book.GetSheetList() {
		if visible, err := book.GetSheetVisible(name); err != nil || !visible {
			skipped = append(skipped, fmt.Sprintf("%s: sheet %s is hidden", f.Path, name))
			continue
		}
		sheet := f
		sheet.Sheet = name
		rows, lines, err := sheetHead(book, name)
		if err != nil {
			return nil, nil, fmt.Errorf("sheet %s: %w", name, err)
		}
		if len(rows) == 0 {
			continue
		}
		h := findHeader(rows)
		sheet.Columns, sheet.named, sheet.skip = h.names, h.named, lines[h.first]
		sheet.counted = new(atomic.Int64)
		files = append(files, sheet)
	}
	if len(files) == 0 {
		return nil, nil, errEmpty
	}
	for i := range files[1:] {
		files[i+1].Size = 0
	}
	return files, skipped, nil
}

// sheetHead returns the first rows that have cells, without empty cells at their ends, and the
// number of rows up to the row before each.
func sheetHead(book *excelize.File, sheet string) (rows [][]string, lines []int64, err error) {
	defer recoverDamage(&err)
	in, err := book.Rows(sheet)
	if err != nil {
		return nil, nil, err
	}
	defer func() { _ = in.Close() }()
	lines = []int64{0}
	for n := int64(1); in.Next() && len(rows) < headRows; n++ {
		row, err := in.Columns()
		if err != nil {
			return nil, nil, err
		}
		for len(row) > 0 && strings.TrimSpace(row[len(row)-1]) == "" {
			row = row[:len(row)-1]
		}
		if len(row) > 0 {
			rows, lines = append(rows, row), append(lines, n)
		}
	}
	return rows, lines, in.Error()
}

// sheetReader reads the rows of a sheet.
type sheetReader struct {
	file *File
	book *excelize.File
	rows *excelize.Rows
	// from1904 is set if the workbook counts days from 1904, as Excel for Mac did.
	from1904 bool
	line     int64
	done     bool
}

func openSheet(f *File, in io.Reader) (*sheetReader, error) {
	book, err := f.openWorkbook(in)
	if err != nil {
		return nil, err
	}
	rows, err := book.Rows(f.Sheet)
	if err != nil {
		_ = book.Close()
		return nil, err
	}
	r := &sheetReader{file: f, book: book, rows: rows}
	if props, err := book.GetWorkbookProps(); err == nil && props.Date1904 != nil {
		r.from1904 = *props.Date1904
	}
	return r, nil
}

func (r *sheetReader) close() {
	_ = r.rows.Close()
	_ = r.book.Close()
}

func (r *sheetReader) read(b *batch) error {
	if r.done {
		return io.EOF
	}
	b.extra = b.extra[:0]
	for len(b.rows) < batchRows && len(b.extra) < maxBatch {
		r.line++
		cells, err := r.next()
		if err != nil {
			if r.done = true; !errors.Is(err, io.EOF) {
				b.addInvalid(r.line, FileDamaged, []byte(err.Error()))
			}
			return nil
		}
		if r.line <= r.file.skip {
			continue
		}
		fields := b.add(r.line)
		for i, cell := range cells {
			if cell == "" {
				continue
			}
			if i >= len(r.file.positions) {
				b.rows = b.rows[:len(b.rows)-1]
				b.addInvalid(r.line, TooManyFields, []byte(strings.Join(cells, "\t")))
				break
			}
			if len(b.extra) > 16*maxBatch {
				b.rows = b.rows[:len(b.rows)-1]
				b.addInvalid(r.line, TooLong, nil)
				break
			}
			from := len(b.extra)
			b.extra = r.appendCell(b.extra, cell)
			fields[r.file.positions[i]] = b.extra[from:len(b.extra):len(b.extra)]
		}
	}
	return nil
}

func (r *sheetReader) next() (cells []string, err error) {
	defer recoverDamage(&err)
	if !r.rows.Next() {
		return nil, cmp.Or(r.rows.Error(), io.EOF)
	}
	return r.rows.Columns()
}

// appendCell appends the canonical text of a cell.
func (r *sheetReader) appendCell(b []byte, cell string) []byte {
	if len(cell) > len(dateMark) && cell[len(cell)-len(dateMark)] == dateMark[0] {
		number, layout := strings.TrimSuffix(cell, dateMark), time.DateOnly
		if len(number) == len(cell) {
			number, layout = strings.TrimSuffix(cell, timeMark), "2006-01-02T15:04:05.999"
		}
		if v, err := strconv.ParseFloat(number, 64); err == nil && len(number) < len(cell) {
			if t, err := excelize.ExcelDateToTime(v, r.from1904); err == nil {
				return t.Round(time.Millisecond).AppendFormat(b, layout)
			}
		}
	}
	// Excel has 15 digits, but files write 2.5499999999999998 for 2.55.
	if len(cell) >= 16 && strings.Contains(cell, ".") || strings.Contains(cell, "E-") || strings.Contains(cell, "E+") {
		if v, err := strconv.ParseFloat(cell, 64); err == nil {
			v, _ = strconv.ParseFloat(strconv.FormatFloat(v, 'g', 15, 64), 64)
			return strconv.AppendFloat(b, v, 'f', -1, 64)
		}
	}
	switch cell {
	case "TRUE":
		return append(b, "true"...)
	case "FALSE":
		return append(b, "false"...)
	}
	return append(b, cell...)
}
