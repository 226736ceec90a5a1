package telemetry

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestPendingTracesAreBounded(t *testing.T) {
	h := &PendingTraces{}
	for i := range 10 * maxPendingTraces {
		h.Put(1, uint32(i), "parent")
		require.LessOrEqual(t, len(h.byRecord), maxPendingTraces)
	}
	require.Empty(t, h.Take(1, 0))
	require.Equal(t, "parent", h.Take(1, 10*maxPendingTraces-1))
	require.Empty(t, h.Take(1, 10*maxPendingTraces-1))
	for i := range 10 * maxPendingTraces {
		h.Take(1, uint32(i))
	}
	require.Zero(t, h.n.Load())
}
