package messages

import (
	"bytes"
	"encoding/csv"
	"strconv"
	"strings"
	"time"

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

// SpreadsheetText escapes a cell so that no spreadsheet treats it as a formula, since a shop's
// visitors can choose their own IDs. Numbers, including phone numbers, are unchanged.
func SpreadsheetText(cell string) string {
	if cell != "" && strings.Contains("=@+-", cell[:1]) && strings.Trim(cell, "+-.,()/ 0123456789") != "" {
		return "'" + cell
	}
	return cell
}
