package tables

import (
	"context"
	"errors"
	"io"
	"math"
	"slices"
)

// Sample returns up to n valid rows. It takes them from all files: from the beginning, middle and
// end of a seekable file, and from the beginning of a compressed one. Adjacent rows of the sample
// are usually adjacent in the file.
func (t *Table) Sample(ctx context.Context, n int) ([]Row, error) {
	var out []Row
	files := len(t.Main())
	for i := range files {
		if err := ctx.Err(); err != nil {
			return nil, err
		}
		rows, err := t.sampleFile(t.first+i, (n-len(out)+files-i-1)/(files-i))
		if err != nil {
			return nil, err
		}
		out = append(out, rows...)
	}
	return out, t.joinSample(out)
}

func (t *Table) sampleFile(file, n int) ([]Row, error) {
	if n == 0 {
		return nil, nil
	}
	r, done, err := t.open(file)
	if err != nil {
		return nil, err
	}
	defer done()
	want := n
	if f := &t.Files[file]; f.Size < 4*blockSize && f.Format != XLSX && f.Format != Parquet && f.Compression == "" {
		want = math.MaxInt
	} else if f.Size < 4*blockSize {
		want = 10*n + 1 // a small file may unpack to any size
	}
	rows, err := t.readValid(r, file, want)
	if err != nil || want != n || len(rows) < n {
		return thirds(rows, n), err
	}
	rows = rows[:n:n]
	s, ok := r.(interface{ seek(share float64) bool })
	if !ok || !s.seek(.5) {
		return rows, nil
	}
	third := n / 3
	middle, err := t.readValid(r, file, third)
	if err != nil {
		return nil, err
	}
	s.seek(1)
	end, err := t.readValid(r, file, third)
	if err != nil {
		return nil, err
	}
	return slices.Concat(rows[:n-2*third], middle[:min(len(middle), third)], end[max(len(end)-third, 0):]), nil
}

// thirds returns n rows: a third each from the beginning, the middle and the end.
func thirds(rows []Row, n int) []Row {
	if len(rows) <= n {
		return rows
	}
	third := n / 3
	middle := (len(rows) - third) / 2
	return slices.Concat(rows[:n-2*third], rows[max(middle, n-2*third):][:third], rows[len(rows)-third:])
}

// readValid returns at least n valid rows, unless the file ends first.
func (t *Table) readValid(r rowReader, file, n int) (rows []Row, err error) {
	for {
		b := &batch{file: file, width: len(t.Columns)}
		if err := r.read(b); errors.Is(err, io.EOF) {
			return rows, nil
		} else if err != nil {
			return nil, fileError(t.Files[file].Path, err)
		}
		for _, row := range b.rows {
			if row.Error == FileDamaged && len(rows) == 0 && row.Line == 1 && t.Files[file].Format == Parquet {
				return nil, fileError(t.Files[file].Path, explainUnpacking(errors.New(string(row.Text))))
			}
			if row.Error == "" && !row.empty() {
				rows = append(rows, row) // the batch is not used again
			}
		}
		if len(rows) >= n {
			return rows, nil
		}
	}
}
