package export

import (
	"errors"
	"io"
	"math"
	"os"
	"path/filepath"
	"testing"

	"github.com/parquet-go/parquet-go"
	"github.com/stretchr/testify/require"

	"footfall/behavior"
)

func written[T any](t *testing.T, rows []T) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "rows.parquet")
	require.NoError(t, parquet.WriteFile(path, rows))
	return path
}

// The reader returns the rows that the writer has written, except those with an unknown label.
func TestReader(t *testing.T) {
	yes, no := true, false
	path := filepath.Join(t.TempDir(), "rows.parquet")
	require.NoError(t, WriteFile(path, func(w io.Writer) error {
		out := NewParquet(w, Metadata{Key: "footfall.source", Value: "shop"}, Metadata{Key: "footfall.digest", Value: "sha256:12"})
		for i := range 1000 {
			r := Row{CustomerID: "c", Day: int32(i), Labels: Labels{Churn28d: &yes}}
			r.Features[behavior.RecencyDays], r.Features[behavior.DiscountShare84], r.Sequence[1][2] = float64(i), .5, 3
			switch i % 4 {
			case 0:
				r.Churn28d = nil
			case 1:
				r.Churn28d = &no
			}
			if err := out.Write([]Row{r}); err != nil {
				return err
			}
		}
		return out.Close()
	}))
	source, err := SourceOf(path)
	require.NoError(t, err)
	require.Equal(t, "shop, sha256:12", source)
	r, err := OpenReader(path, "churn_28d", behavior.FeatureNames[:10], true)
	require.NoError(t, err)
	require.Equal(t, int64(1000), r.Rows())
	n := 0
	for {
		var b LabelledRows
		err := r.Next(&b)
		if errors.Is(err, io.EOF) {
			break
		}
		require.NoError(t, err)
		for i, day := range b.Days {
			require.NotZero(t, day%4)
			require.Equal(t, day%4 != 1, b.Labels[i])
			require.Equal(t, float32(day), b.Features[10*i])
			require.Equal(t, float32(.5), b.Features[10*i+9])
			require.Equal(t, float32(3), b.Sequences[50*i+7])
			n++
		}
	}
	require.Equal(t, 750, n)
	require.Equal(t, int64(250), r.Unknown)
	require.NoError(t, r.Close())
}

// foreign is a row that another program has written.
type foreign struct {
	CustomerID      string    `parquet:"customer_id"`
	Day             int64     `parquet:"day"`
	RecencyDays     float32   `parquet:"recency_days"`
	VisitDays7      float32   `parquet:"visit_days_7"`
	VisitDays28     float32   `parquet:"visit_days_28"`
	VisitDays84     float32   `parquet:"visit_days_84"`
	LogSpend28      float32   `parquet:"log_spend_28"`
	LogSpend84      float32   `parquet:"log_spend_84"`
	GapEWMA         float32   `parquet:"gap_ewma"`
	Overdue         float32   `parquet:"overdue"`
	Departments28   float32   `parquet:"departments_28"`
	DiscountShare84 float32   `parquet:"discount_share_84"`
	Sequence        []float32 `parquet:"sequence,list"`
	Churn28d        int32     `parquet:"churn_28d"`
}

func TestReaderFaults(t *testing.T) {
	read := func(path string) error {
		r, err := OpenReader(path, "churn_28d", behavior.FeatureNames[:10], true)
		if err != nil {
			return err
		}
		defer func() { require.NoError(t, r.Close()) }()
		var b LabelledRows
		return r.Next(&b)
	}
	for text, row := range map[string]foreign{
		"column overdue is NaN, which is not finite":         {Overdue: float32(math.NaN()), Sequence: make([]float32, 50)},
		"column sequence has 3 values instead of 50":         {Sequence: make([]float32, 3)},
		"column sequence contains +Inf, which is not finite": {Sequence: []float32{float32(math.Inf(1))}},
	} {
		require.ErrorContains(t, read(written(t, []foreign{row})), "row 0: "+text)
	}
	type noLabel struct {
		CustomerID string `parquet:"customer_id"`
		Day        int32  `parquet:"day"`
	}
	require.ErrorContains(t, read(written(t, []noLabel{{}})), "column churn_28d is missing; create the file with 'footfall features'")
	type text struct {
		CustomerID string `parquet:"customer_id"`
		Day        string `parquet:"day"`
	}
	require.ErrorContains(t, read(written(t, []text{{}})), "column day has the type")
	type numbers struct {
		foreign
		Label int32 `parquet:"bought"`
	}
	r, err := OpenReader(written(t, []numbers{{Label: 1}, {Label: 2}}), "bought", behavior.FeatureNames[:10], false)
	require.NoError(t, err)
	var b LabelledRows
	require.ErrorContains(t, r.Next(&b), "row 1: column bought is 2; use 0 or 1")
	require.NoError(t, r.Close())
	broken := filepath.Join(t.TempDir(), "x")
	require.NoError(t, os.WriteFile(broken, []byte("no parquet, but long enough"), 0o600))
	require.ErrorContains(t, read(broken), "is not a Parquet file")
	require.ErrorIs(t, read(filepath.Join(t.TempDir(), "none")), os.ErrNotExist)
}

// pyarrow writes a table without rows as one empty row group.
func TestReaderOfAnEmptyGroup(t *testing.T) {
	r, err := OpenReader("testdata/empty-group.parquet", "purchase_7d", behavior.FeatureNames[:10], false)
	require.NoError(t, err)
	require.Zero(t, r.Rows())
	require.ErrorIs(t, r.Next(&LabelledRows{}), io.EOF)
	require.NoError(t, r.Close())
}
