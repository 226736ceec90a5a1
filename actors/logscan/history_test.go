package logscan

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"footfall/behavior"
)

// The history of a customer with huge states has the newest events that fit, each with its own
// state.
func TestHistoryOfHugeStates(t *testing.T) {
	var h history
	rec := make(behavior.Record, maxHistoryBytes/4)
	for i := range 9 {
		rec[0] = byte(i)
		require.Equal(t, i >= 4, h.add(HistoryEntry{Outcome: fmt.Sprint(i)}, rec, 100), "%d", i)
	}
	var got []string
	for _, e := range h.entries {
		got = append(got, fmt.Sprint(e.Outcome, e.Record[0]))
	}
	require.Equal(t, []string{"55", "66", "77", "88"}, got)
	require.True(t, h.add(HistoryEntry{}, rec[:1], 4), "the limit is reached")
	require.Len(t, h.entries, 4)
}
