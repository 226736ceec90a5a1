package actors

import (
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"footfall/messages"
	"footfall/messages/footfallv1"
)

// TestAppendAfterPermanentFailure checks that only the failed shard refuses events, and returns
// why.
func TestAppendAfterPermanentFailure(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newTestNode(t, nil)
		const id = "900"
		shard := messages.ShardOf(id, n.cfg.Shards)
		n.store.metas[shard] = &footfallv1.CheckpointMeta{NextOffset: 7} // the log is shorter
		var err error
		n.host, err = NewHost(n.cfg, n.log, n.store, nil)
		require.NoError(t, err)
		require.ErrorContains(t, n.host.Start(t.Context()), "log_regressed")
		defer func() { _ = n.host.Stop(t.Context()) }() // it returns the error of the failed shard
		err = n.host.Append(t.Context(), shard, []*footfallv1.Event{purchase(id, "b-1", day1, "1.00")})
		var notActive *NotActiveError
		require.ErrorAs(t, err, &notActive)
		var regressed *messages.LogRegressedError
		require.ErrorAs(t, err, &regressed, "the error has the reason")
		require.Empty(t, n.log.shards[shard])
		for other := range n.cfg.Shards {
			if other != shard {
				require.NoError(t, n.host.Append(t.Context(), other, []*footfallv1.Event{purchase("x", "b-1", day1, "1.00")}))
			}
		}
	})
}
