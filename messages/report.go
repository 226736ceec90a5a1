package messages

import (
	"bytes"
	"encoding/csv"
	"strconv"
	"strings"

	"google.golang.org/protobuf/types/known/structpb"

	"footfall/messages/footfallv1"
)

// ReportCSV returns the rows of a report as CSV. The first line has the column names; missing
// values are empty.
func ReportCSV(r *footfallv1.Report) ([]byte, error) {
	var b bytes.Buffer
	w := csv.NewWriter(&b)
	cells := make([]string, len(r.GetColumns()))
	for i, c := range r.GetColumns() {
		cells[i] = c.GetName()
	}
	_ = w.Write(cells) // Error returns the error
	for _, row := range r.GetRows() {
		for i, c := range r.GetColumns() {
			cells[i] = ReportCell(row.GetFields()[c.GetName()])
		}
		_ = w.Write(cells)
	}
	w.Flush()
	return b.Bytes(), w.Error()
}

// ReportCell returns a value of a report as text for a spreadsheet; "" if it is missing.
func ReportCell(v *structpb.Value) string {
	if n, ok := v.GetKind().(*structpb.Value_NumberValue); ok {
		return strconv.FormatFloat(n.NumberValue, 'f', -1, 64)
	}
	return SpreadsheetText(v.GetStringValue())
}

// SpreadsheetText escapes a cell so that no spreadsheet treats it as a formula, since a shop's
// visitors can choose their own IDs. Numbers, including phone numbers, are unchanged.
func SpreadsheetText(cell string) string {
	if cell != "" && strings.Contains("=@+-", cell[:1]) && strings.Trim(cell, "+-.,()/ 0123456789") != "" {
		return "'" + cell
	}
	return cell
}
