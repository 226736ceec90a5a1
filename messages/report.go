package messages

import (
	"bytes"
	"encoding/csv"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"google.golang.org/protobuf/types/known/structpb"

	"footfall/messages/footfallv1"
)

// ReportCSV returns the rows of a report as CSV. The first line has the column names; missing
// values are empty. A report that is stale or lacks shards has a further column, incomplete, and at
// least one row.
func ReportCSV(r *footfallv1.Report) ([]byte, error) {
	var b bytes.Buffer
	w := csv.NewWriter(&b)
	var header, suffix []string
	for _, c := range r.GetColumns() {
		header = append(header, c.GetName())
	}
	rows := r.GetRows()
	if gap := ReportGap(r); gap != "" {
		header, suffix = append(header, "incomplete"), []string{gap}
		if len(rows) == 0 {
			rows = []*structpb.Struct{nil}
		}
	}
	_ = w.Write(header) // Error returns the error
	for _, row := range rows {
		cells := make([]string, 0, len(header))
		for _, c := range r.GetColumns() {
			cells = append(cells, ReportCell(row.GetFields()[c.GetName()]))
		}
		_ = w.Write(append(cells, suffix...))
	}
	w.Flush()
	return b.Bytes(), w.Error()
}

// ReportGap says which data a report lacks; "" if it is complete.
func ReportGap(r *footfallv1.Report) string {
	var gaps []string
	switch {
	case r.GetStale() && r.GetCompleteUntil() != nil:
		gaps = append(gaps, "The numbers hold as of "+r.GetCompleteUntil().AsTime().Format(time.RFC3339)+": later events are not in the warehouse yet.")
	case r.GetStale():
		gaps = append(gaps, "The numbers are incomplete: some events are not in the warehouse yet.")
	}
	if n := len(r.GetMissing()); n > 0 {
		gaps = append(gaps, "The numbers lack the customers of "+strconv.Itoa(n)+" of the shards, whose owners did not answer.")
	}
	return strings.Join(gaps, " ")
}

// ReportCell returns a value of a report as text for a spreadsheet; "" if it is missing.
func ReportCell(v *structpb.Value) string {
	if n, ok := v.GetKind().(*structpb.Value_NumberValue); ok {
		return strconv.FormatFloat(n.NumberValue, 'f', -1, 64)
	}
	return SpreadsheetText(v.GetStringValue())
}

// SpreadsheetText escapes a cell with apostrophes so that no spreadsheet treats it as a formula,
// since a shop's visitors can choose their own IDs. That includes the parts after a semicolon, a tab
// or a line break, where some spreadsheets begin a new cell. Numbers, including phone numbers, are
// unchanged.
func SpreadsheetText(cell string) string {
	end := strings.IndexAny(cell, ";\t\r\n")
	switch {
	case end < 0 && startsFormula(cell) && !isSignedNumber(cell):
		return "'" + cell
	case end < 0:
		return cell
	case startsFormula(cell) || strings.ContainsAny(cell[:1], "\t\r\n"):
		return "'" + cell[:end+1] + SpreadsheetText(cell[end+1:])
	default:
		return cell[:end+1] + SpreadsheetText(cell[end+1:])
	}
}

// startsFormula reports whether a text begins with the sign of a formula, also in full width.
// Spreadsheets may drop spaces and quotes before it.
func startsFormula(text string) bool {
	first, _ := utf8.DecodeRuneInString(strings.TrimLeft(text, ` "`))
	return strings.ContainsRune("=@+-＝＠＋－", first)
}

// isSignedNumber reports whether a text is a negative number or an international phone number.
func isSignedNumber(text string) bool {
	return text[0] == '-' && strings.Trim(text[1:], ".0123456789") == "" || text[0] == '+' && strings.Trim(text[1:], "-.()/ 0123456789") == ""
}
