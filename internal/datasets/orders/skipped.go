package orders

import (
	"context"
	"encoding/csv"
	"errors"
	"io"
	"slices"
	"strconv"

	"footfall/internal/datasets/tables"
)

// errEnough stops reading a table early.
var errEnough = errors.New("enough rows")

// WriteSkipped reads the files again, and writes the rows that were left out as CSV: file, line and
// reason, then the columns of the table. It has at most the first million of them.
func (h *History) WriteSkipped(ctx context.Context, to io.Writer) error {
	rows := h.reasons.rows
	slices.SortFunc(rows, skippedRow.compare)
	damaged := slices.ContainsFunc(rows, func(s skippedRow) bool { return h.reasons.list[s.reason].damaged })
	w := csv.NewWriter(to)
	header := append([]string{"file", "line", "reason"}, h.table.Columns...)
	if damaged {
		header = append(header, "text")
	}
	if err := w.Write(header); err != nil {
		return err
	}
	record := make([]string, len(header))
	byFile, left := make([][]skippedRow, len(h.table.Files)), len(rows)
	for _, s := range rows {
		byFile[s.file] = append(byFile[s.file], s)
	}
	write := func(row *tables.Row) error {
		if left == 0 {
			return errEnough
		}
		rows := byFile[row.File]
		if len(rows) == 0 || rows[0].row != row.Line {
			return nil
		}
		clear(record)
		record[0], record[1], record[2] = h.table.Files[row.File].Label(), strconv.FormatInt(row.Line, 10), h.reasons.list[rows[0].reason].text
		for i, v := range row.Fields {
			record[3+i] = string(v)
		}
		if damaged {
			record[len(record)-1] = string(row.Text)
		}
		byFile[row.File], left = rows[1:], left-1
		return w.Write(record)
	}
	for _, t := range append([]*tables.Table{h.table}, h.customers...) {
		if err := t.Rows(ctx, write); err != nil && !errors.Is(err, errEnough) {
			return err
		}
	}
	w.Flush()
	return w.Error()
}
