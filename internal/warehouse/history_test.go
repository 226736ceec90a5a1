package warehouse

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"footfall/messages/footfallv1"
)

// The rows of a membership lie in several files, later ones first, and take several passes.
func TestReadHistory(t *testing.T) {
	w, err := Open(t.Context(), t.TempDir())
	require.NoError(t, err)
	at := time.Date(2026, 3, 1, 0, 0, 0, 0, time.UTC)
	row := func(customer, change string, shard int32, sequence int64) Transition {
		return Transition{
			ID: fmt.Sprint(sequence), Audience: "vips", CustomerID: customer, VisibleID: customer + "@", Change: change, Cause: "event", Time: at, AsOf: at,
			Numbers: map[string]float64{customer: 1}, WithoutConsent: []string{"email"}, Shard: shard, Sequence: sequence,
		}
	}
	var files []FileInfo
	for i, rows := range [][]Transition{
		{row("returned", "entered", 0, 15), row("passed", "left", 0, 16), row("left", "left", 0, 17), row("other", "entered", 1, 18), row("unasked", "entered", 2, 19)},
		{row("returned", "entered", 0, 11), row("returned", "left", 0, 12), row("passed", "entered", 0, 13)},
		{row("left", "entered", 0, 9), row("known", "entered", 0, 10)},
	} {
		written, err := Transitions.Write(t.Context(), w, File{Log: "00000001", Shard: AllShards, Epoch: 1, Number: i + 1}, rows)
		require.NoError(t, err)
		files = append(files, FileInfo{File: written[0], Rows: int64(len(rows))})
	}
	got := map[string][]string{}
	each := func(tr *footfallv1.Transition) error {
		id := tr.GetRecordId()
		require.Equal(t, id+"@", tr.GetCustomerId())
		require.Equal(t, map[string]float64{id: 1}, tr.GetValues())
		require.Equal(t, []string{"email"}, tr.GetRouting().GetWithoutConsent())
		got[id] = append(got[id], tr.GetChange()+" "+tr.GetId())
		return nil
	}
	require.NoError(t, readHistory(t.Context(), w, files, map[int]*historyRequest{0: {after: 10, each: each}, 1: {each: each}}, 1))
	require.Equal(t, map[string][]string{
		"returned": {"entered 15"}, "passed": {"entered 13", "left 13"}, "left": {"left 17"}, "other": {"entered 18"},
	}, got)
}
