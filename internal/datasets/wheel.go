package datasets

import (
	"archive/zip"
	"cmp"
	"context"
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"time"

	"footfall/internal/datasets/tables"
)

// readWheelTable calls each for every row of a table in a wheel, which is a zip archive. It
// extracts the table into dir first. A row has the given columns in the given order.
func readWheelTable(ctx context.Context, wheel *zip.Reader, name, dir string, columns []string, each func(*tableRow) error) error {
	body, err := fs.ReadFile(wheel, name)
	if err != nil {
		return err
	}
	file := filepath.Join(dir, path.Base(name))
	if err := os.WriteFile(file, body, 0o600); err != nil {
		return err
	}
	table, err := tables.Open(ctx, []string{file}, tables.Options{})
	if err != nil {
		return err
	}
	var row tableRow
	for _, column := range columns {
		i := slices.Index(table.Columns, column)
		if i < 0 {
			return fmt.Errorf("%s has no column %s", name, column)
		}
		row.columns = append(row.columns, i)
	}
	return table.Rows(ctx, func(r *tables.Row) error {
		if r.Error != "" {
			return fmt.Errorf("%s: row %d %s", name, r.Line, r.Error)
		}
		row.fields = r.Fields
		err := each(&row)
		if err = cmp.Or(row.err, err); err != nil {
			return fmt.Errorf("%s: row %d: %w", name, r.Line, err)
		}
		return nil
	})
}

// tableRow parses the fields of a row. After a parse error it returns zero values, and
// readWheelTable reports the error.
type tableRow struct {
	fields  [][]byte
	columns []int
	err     error
}

func (r *tableRow) text(i int) string { return string(r.fields[r.columns[i]]) }

func (r *tableRow) integer(i int) int64 {
	v, err := strconv.ParseInt(r.text(i), 10, 64)
	r.err = cmp.Or(r.err, err)
	return v
}

func (r *tableRow) float(i int) float64 {
	v, err := strconv.ParseFloat(r.text(i), 64)
	r.err = cmp.Or(r.err, err)
	return v
}

func (r *tableRow) time(i int) time.Time {
	v, err := time.Parse(time.RFC3339Nano, r.text(i))
	r.err = cmp.Or(r.err, err)
	return v
}
