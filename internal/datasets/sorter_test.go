package datasets

import (
	"os"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"footfall/messages/footfallv1"
)

// The events have personal data, so a killed process must leave no file with them.
func TestSorterLeavesNoFiles(t *testing.T) {
	dir := t.TempDir()
	s := NewSorter(dir)
	for i, id := range []string{"c", "b", "a"} {
		require.NoError(t, s.Add(&footfallv1.Event{EventId: id}, time.Unix(int64(9-i), 0), 0))
		require.NoError(t, s.w.spill())
	}
	files, err := os.ReadDir(dir)
	require.NoError(t, err)
	require.Empty(t, files)
	var ids []string
	for ev, err := range s.Events(t.Context()) {
		require.NoError(t, err)
		ids = append(ids, ev.GetEventId())
	}
	require.Equal(t, []string{"a", "b", "c"}, ids)
	require.NoError(t, s.Close())
}
