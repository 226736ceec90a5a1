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
