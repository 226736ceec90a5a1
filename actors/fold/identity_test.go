package fold

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/types/known/timestamppb"

	"footfall/messages"
	"footfall/messages/footfallv1"
)

// TestPendingLink folds three identify events of an ID, and a checkpoint, before the other shard has
// answered the first. A second customer needs the role merge as it does afterwards.
func TestPendingLink(t *testing.T) {
	m, err := NewMemory(newYork, "USD")
	require.NoError(t, err)
	r := &m.replay
	for i, as := range []string{"ben", "carl", "ben"} {
		body, err := (&footfallv1.Event{
			EventId: string(rune('a' + i)), CustomerId: "anna", Time: timestamppb.New(day1.Add(time.Duration(i) * time.Hour)),
			Kind: &footfallv1.Event_Identify{Identify: &footfallv1.Identify{KnownAs: as}},
		}).MarshalVT()
		require.NoError(t, err)
		require.NoError(t, r.Fold.Apply(&messages.Record{Offset: r.Fold.Next, Type: messages.EventRecord, Body: body}, r))
		var meta footfallv1.CheckpointMeta
		r.Fold.Save(&meta)
		clear(r.Fold.pendingLinks)
		require.NoError(t, r.Fold.Restore(&meta))
	}
	require.Len(t, r.relays, 2)
	require.NoError(t, m.Apply(purchase("carl", "o", day1, "1.00"))) // and the relays
	require.Equal(t, []string{"ben"}, m.Record("anna").Aliases())
	require.Equal(t, "ben", m.Record("anna").KnownAs())
	require.Empty(t, r.Fold.pendingLinks)
}

// TestEraseWhileLinkIsPending folds an identify event and an erase before the other shard has
// answered. Both IDs are erased, whichever sorts first.
func TestEraseWhileLinkIsPending(t *testing.T) {
	for _, as := range []string{"anna", "zoe"} {
		m, err := NewMemory(newYork, "USD")
		require.NoError(t, err)
		require.NoError(t, m.Apply(purchase(as, "o", day1, "1.00")))
		body, err := (&footfallv1.Event{
			EventId: "i", CustomerId: "kim", Time: timestamppb.New(day1), Kind: &footfallv1.Event_Identify{Identify: &footfallv1.Identify{KnownAs: as}},
		}).MarshalVT()
		require.NoError(t, err)
		r := &m.replay
		require.NoError(t, r.Fold.Apply(&messages.Record{Offset: r.Fold.Next, Type: messages.EventRecord, Body: body}, r))
		require.NoError(t, m.Apply(&footfallv1.Event{
			EventId: "e", CustomerId: "kim", Time: timestamppb.New(day1.Add(time.Hour)), Kind: &footfallv1.Event_Erase{Erase: &footfallv1.Erase{}},
		}))
		require.Empty(t, r.Records, as)
		require.Empty(t, r.Fold.pendingLinks, as)
	}
}
