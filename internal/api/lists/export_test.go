package lists

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"footfall/actors"
	"footfall/actors/listing"
	"footfall/messages/footfallv1"
)

type emitFunc = func(*footfallv1.ExportShardResponse) error

var textColumn = []listing.Column{{Name: listing.ReasonColumn}}

// emitRows emits one attempt of a shard: a row for each rank, with the rank and some padding.
func emitRows(emit emitFunc, padding string, ranks ...int) error {
	e := NewRowEncoder(CSV, []string{"text"}, textColumn)
	for _, rank := range ranks {
		e.Add(listing.Cursor{Rank: float64(rank)}, []string{fmt.Sprint("r", rank, padding)})
		if err := e.Flush(emit, false); err != nil {
			return err
		}
	}
	return e.Flush(emit, true)
}

// export returns the responses' description and data.
func export(ctx context.Context, e *Exporter) (file *footfallv1.ExportCustomersResponse, data string, err error) {
	var b strings.Builder
	err = e.Export(ctx, &footfallv1.ExportCustomersRequest{Format: CSV}, []string{"text"}, func(part *footfallv1.ExportCustomersResponse) error {
		if file == nil {
			file = part
		}
		b.Write(part.GetData())
		return nil
	})
	return file, b.String(), err
}

func TestExportOfMovedShardHasEachRowOnce(t *testing.T) {
	e := &Exporter{Shards: 2, ReadShard: func(_ context.Context, r *footfallv1.ExportShardRequest, emit emitFunc) error {
		if r.GetShard() == 0 {
			return emitRows(emit, "", -2, 3, 0)
		}
		if err := emitRows(emit, "", 1, 9); err != nil {
			return err
		}
		return emitRows(emit, "", 1, -1)
	}}
	file, data, err := export(t.Context(), e)
	require.NoError(t, err)
	require.Equal(t, "text\nr3\nr1\nr0\nr-1\nr-2\n", data)
	require.EqualValues(t, 5, file.GetCustomers())
	require.EqualValues(t, len(data), file.GetSize())
}

func TestFailedExportSendsNothing(t *testing.T) {
	e := &Exporter{Shards: 3, ReadShard: func(_ context.Context, r *footfallv1.ExportShardRequest, emit emitFunc) error {
		if r.GetShard() == 2 {
			return &actors.NotActiveError{Shard: 2}
		}
		return emitRows(emit, "", 1)
	}}
	file, _, err := export(t.Context(), e)
	require.Equal(t, codes.Unavailable, status.Code(err))
	require.ErrorContains(t, err, "shard 2")
	require.Nil(t, file)
}

// Rows beyond the memory go to a file, and without room for it the export fails.
func TestExportLargerThanMemory(t *testing.T) {
	const rows = 3000
	padding := strings.Repeat("x", 2*runBytes/rows)
	var ranks []int
	for i := range rows {
		ranks = append(ranks, i*7%rows)
	}
	e := &Exporter{Shards: 1, TempDir: t.TempDir(), ReadShard: func(_ context.Context, _ *footfallv1.ExportShardRequest, emit emitFunc) error {
		return emitRows(emit, padding, ranks...)
	}}
	_, data, err := export(t.Context(), e)
	require.NoError(t, err)
	lines := strings.Fields(data)[1:]
	require.Len(t, lines, rows)
	for i, line := range lines {
		require.Equal(t, fmt.Sprint("r", rows-1-i), strings.TrimSuffix(line, padding))
	}

	e.TempDir += "/missing"
	file, _, err := export(t.Context(), e)
	require.ErrorContains(t, err, "temporary file")
	require.Nil(t, file)
}
