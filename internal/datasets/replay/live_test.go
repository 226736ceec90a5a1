package replay

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

// Live publishes past events at once and later ones on time. A restart fills the gap, and applies
// nothing twice.
func TestLive(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		src, events := history(t, 5, 60) // one event a minute, from 08:00
		node := newFakeNode(wall)
		node.lose = 10
		applied := func() int {
			node.mu.Lock()
			defer node.mu.Unlock()
			return len(node.applied)
		}
		waitUntil := func(day, minute int) { <-time.After(time.Until(time.Date(2017, 1, day, 8, minute, 30, 0, newYork))) }

		waitUntil(2, 9)
		ctx, cancel := context.WithCancel(t.Context())
		var caughtUp []int
		done := make(chan error)
		go func() {
			done <- Live(ctx, node, fakeShards, src.Events, func() (bool, error) {
				caughtUp = append(caughtUp, applied())
				return true, nil
			})
		}()
		for minute := 10; minute < 15; minute++ {
			waitUntil(2, minute)
			require.Equal(t, 60+minute+1, applied())
		}
		cancel()
		require.ErrorIs(t, <-done, context.Canceled)
		require.Equal(t, []int{70}, caughtUp)

		waitUntil(4, 29)
		require.NoError(t, Live(t.Context(), node, fakeShards, src.Events, func() (bool, error) { return false, nil }))
		appliedOnce(t, node, events[:3*60+30])
	})
}
