package assortment

import (
	"context"
	"errors"
	"log/slog"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"footfall/actors"
	"footfall/behavior"
	"footfall/behavior/productstats"
	"footfall/messages"
	"footfall/store/pebblestore"
)

// TestSchedule polls once a second while a shard changes. A fit takes a second.
func TestSchedule(t *testing.T) {
	var (
		s     schedule
		at    = time.Unix(1e9, 0)
		shard = actors.Status{State: messages.ShardActive}
	)
	poll := func(awaited bool) bool {
		at = at.Add(time.Second)
		now, due := s.poll([]actors.Status{shard}, at, awaited)
		if due {
			s.last = fit{now, at, time.Second}
			s.attempted(now, at.Add(-time.Second), at, nil)
		}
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
	s.last.Took = time.Millisecond
	require.Equal(t, 1, fits(5, idle), "unless a fit is cheap")

	shard.LastTick = "next day"
	require.Equal(t, 1, fits(610, func() { shard.Events += shard.Events / 1000 }), "a shop that is never quiet")
	shard.LastTick, shard.State = "another day", messages.ShardIdle
	require.Zero(t, fits(10, idle), "another node owns shard 0")
}

// TestService runs the services of two nodes on one store. Each of three shards has one buyer of tea.
func TestService(t *testing.T) {
	ctx, at := t.Context(), time.Unix(1e9, 0)
	documents, err := pebblestore.Open(t.TempDir(), pebblestore.Options{Memory: 8 << 20})
	require.NoError(t, err)
	defer documents.Close()
	ev := behavior.Event{Kind: behavior.Purchase, ID: 1, EventID: "1", Revision: 1, Spend: 1, Lines: []behavior.Line{{ProductID: "tea", Amount: 1}}}
	record, _, _ := (&behavior.Env{Calendar: behavior.NewCalendar(time.UTC)}).Apply(nil, &ev)
	var unavailable error
	node := func(state messages.ShardState) *Service {
		return New(Config{
			Store: documents, Logger: slog.New(slog.DiscardHandler), Now: func() time.Time { return at },
			Status: func() []actors.Status { return []actors.Status{{State: state, Events: 1}, {Shard: 1}, {Shard: 2}} },
			SampleShard: func(_ context.Context, shard int, into *productstats.Sample) error {
				into.Extend(int32(shard))
				into.Add(strconv.Itoa(shard), behavior.History{Record: record})
				return unavailable
			},
		})
	}
	leader, follower := node(messages.ShardActive), node(messages.ShardIdle)

	unavailable = errors.New("its owner does not answer")
	require.ErrorIs(t, leader.update(ctx, true), unavailable)
	require.ErrorIs(t, leader.update(ctx, false), unavailable, "the failure lasts until a fit succeeds")
	require.NoError(t, follower.update(ctx, true))
	require.Nil(t, follower.Stats(), "no statistics of a part of the shop")

	unavailable, at = nil, at.Add(time.Minute)
	require.NoError(t, leader.update(ctx, true))
	require.NoError(t, follower.update(ctx, false))
	require.EqualValues(t, 3, follower.Stats().Get("tea").Buyers)
	require.EqualValues(t, 2, follower.Stats().Day)

	unavailable = errors.New("a restart needs no fit")
	restarted := node(messages.ShardActive)
	require.NoError(t, restarted.update(ctx, true))
	require.EqualValues(t, 3, restarted.Stats().Get("tea").Buyers)

	unavailable = nil
	require.NoError(t, documents.PutDocument(ctx, messages.StatisticsDocument, statsName, 1, []byte("damaged")))
	restarted = node(messages.ShardActive)
	require.NoError(t, restarted.update(ctx, true))
	require.EqualValues(t, 3, restarted.Stats().Get("tea").Buyers)
}
