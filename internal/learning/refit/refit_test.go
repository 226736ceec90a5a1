package refit

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"footfall/actors"
	"footfall/messages"
)

// TestSchedule polls once a second while a shard changes. A fit takes a second.
func TestSchedule(t *testing.T) {
	var (
		at    = time.Unix(1e9, 0)
		s     = Schedule{Policy: Policy{QuietPolls: 3, LargeChange: 1. / 3, SmallChanges: true}, Now: func() time.Time { return at }}
		shard = actors.Status{State: messages.ShardActive}
	)
	poll := func(awaited bool) (due bool) {
		at = at.Add(time.Second)
		require.NoError(t, s.Poll(t.Context(), []actors.Status{shard}, awaited, func(_ context.Context, f Fit) error {
			at, f.Took = at.Add(time.Second), time.Second
			s.Last, s.Obsolete, due = f, false, true
			return nil
		}))
		return due
	}
	fits := func(seconds int, step func()) (n int) {
		for range seconds {
			if step(); poll(false) {
				n++
			}
		}
		return n
	}
	idle := func() {}
	live := func(events uint64) func() { return func() { shard.Events += events } }
	imported := func(events uint64) func() { return func() { shard.Events += events; shard.Imported += events } }

	require.Zero(t, fits(10, idle), "an empty node")
	require.Zero(t, fits(200, imported(5000)), "during an import")
	require.Equal(t, 1, fits(10, live(1)), "after the import, beside live orders")
	require.False(t, poll(true), "a caller waits for current statistics")
	require.Zero(t, fits(30, live(5000))+fits(60, idle), "a burst of live orders")
	require.Equal(t, 1, fits(1, imported(10))+fits(5, idle), "a small import, or an undo")
	require.Equal(t, 1, fits(1, func() { shard.Events++; shard.Newest += 7 * 86_400_000 })+fits(5, idle), "a week of history without an import")
	require.Zero(t, fits(100, func() { shard.Events += 100; shard.LastTick += "+" }), "during a replay")
	require.True(t, poll(true), "a caller waits after the replay")
	require.Zero(t, fits(2000, live(1)), "live orders wait for the end of the day")
	s.Last.Took = time.Millisecond
	require.Equal(t, 1, fits(5, idle), "unless a fit is cheap")

	s.SmallChanges = false
	require.Zero(t, fits(1, imported(10))+fits(5, idle), "a small import, if small changes do not count")
	require.Equal(t, 1, fits(1, func() { shard.Customers += 100 })+fits(5, idle), "many more customers")
	s.Obsolete = true
	require.Equal(t, 1, fits(5, idle), "other settings")

	shard.LastTick = "next day"
	require.Equal(t, 1, fits(610, func() { shard.Events += shard.Events / 1000 }), "a shop that is never quiet")
	shard.LastTick, shard.State = "another day", messages.ShardIdle
	require.Zero(t, fits(10, idle), "another node owns shard 0")
}
