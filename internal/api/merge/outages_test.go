package merge

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/types/known/timestamppb"

	"footfall/messages/footfallv1"
)

func TestOutages(t *testing.T) {
	now := time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)
	ago := func(d time.Duration) *timestamppb.Timestamp { return timestamppb.New(now.Add(-d)) }
	const away = "database db:5432/shop: it does not answer"
	got := Outages([]*footfallv1.Shard{
		{Shard: 0, Owner: "n1", State: "active"},
		{Shard: 1, Owner: "n2", State: "unknown"},
		{Shard: 2, Owner: "n1", State: "lapsed", Error: away, UnservedSince: ago(time.Minute)},
		{Shard: 3, Owner: "n3", State: "lapsed", Error: away, UnservedSince: ago(2 * time.Minute)},
		{Shard: 4, Owner: "n1", State: "recovering", UnservedSince: ago(time.Second)},
		{Shard: 5, Owner: "n1", State: "recovering", UnservedSince: ago(time.Hour)},
		{Shard: 6, State: "idle"},
	}, now)
	require.Len(t, got, 3)
	for i, want := range []*footfallv1.Outage{
		{Shards: []uint32{2, 3}, Since: ago(2 * time.Minute), Reason: away},
		{Shards: []uint32{1}, Reason: "n2 does not answer"},
		{Shards: []uint32{5}, Since: ago(time.Hour), Reason: "n1 is still recovering them"},
	} {
		require.Equal(t, want.String(), got[i].String())
	}
}
