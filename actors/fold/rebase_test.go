package fold

import (
	"fmt"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"footfall/behavior"
	"footfall/messages"
	"footfall/messages/footfallv1"
)

func TestRebased(t *testing.T) {
	cal := behavior.NewCalendar(newYork)
	rec, _ := behavior.Apply(nil, &behavior.Event{}, cal)
	table := &ModelTable{}
	old := PackedScore{Model: table.Number("m", "1"), Value: .5, Epoch: 7, Position: messages.Position{Offset: 41_000, Index: 3}, Time: 9}
	value := Value{Scores: appendScores(nil, []PackedScore{old}), Record: rec}.Append(nil)
	before := append([]byte(nil), value...)

	got, err := Rebased(messages.CustomerRecord{ID: "a", Value: value})
	require.NoError(t, err)
	require.Equal(t, before, value, "the argument is not changed")
	parts, err := ParseValue("a", got.Value)
	require.NoError(t, err)
	require.Equal(t, []byte(rec), []byte(parts.Record))
	require.Equal(t, []Score{{Model: "m", Version: "1", Value: .5, Time: 9}}, table.Decode(parts.Scores))

	// The first score from the new log replaces it, although the old log's offsets were higher.
	next := PackedScore{Model: table.Number("m", "2"), Value: .75, Epoch: 1, Position: messages.Position{Offset: 1}, Time: 9}
	require.Equal(t, float32(.75), table.merge(slices.Collect(EachScore(parts.Scores)), next)[0].Value)

	_, err = Rebased(messages.CustomerRecord{ID: "a", Value: []byte{9}})
	require.Error(t, err)
}

func TestRebasedMeta(t *testing.T) {
	m := &footfallv1.CheckpointMeta{NextOffset: 41_000, Sum: 5, EpochRead: 7, LastTick: "2017-01-31", Customers: 3}
	got := RebasedMeta(m, messages.LogPosition{Next: 1, Sum: 8})
	require.EqualValues(t, 41_000, m.GetNextOffset())
	require.True(t, proto.Equal(&footfallv1.CheckpointMeta{NextOffset: 1, Sum: 8, LastTick: "2017-01-31", Customers: 3, EvaluateAll: true, CountMembers: true}, got), got)
}

func TestSplitMeta(t *testing.T) {
	const before = 4
	// Shard 1 of 4 becomes the shards 1 and 5 of 8.
	var ids [2]string
	for i := 0; ids[0] == "" || ids[1] == ""; i++ {
		if id := fmt.Sprint(i); messages.ShardOf(id, before) == 1 {
			ids[messages.ShardOf(id, 2*before)/before] = id
		}
	}
	early := func(id string) *footfallv1.EarlyEvent {
		body, err := (&footfallv1.Event{EventId: "e", CustomerId: id}).MarshalVT()
		require.NoError(t, err)
		return &footfallv1.EarlyEvent{Type: uint32(messages.EventRecord), Body: body}
	}
	pending := func(shard int, id string) *footfallv1.PendingRelay {
		return &footfallv1.PendingRelay{Shard: uint32(shard), Relay: &footfallv1.Relay{Source: 1, Sequence: 7, CustomerId: id}}
	}
	unreadable := &footfallv1.EarlyEvent{Type: uint32(messages.EventRecord), Body: []byte{0xff}}
	rules, received := DefaultRules(newYork), []*footfallv1.RelayMark{{Shard: 3, Sequence: 9}}
	m := &footfallv1.CheckpointMeta{
		NextOffset: 5, Customers: 10, Events: 20, Held: 3, Unscored: ids[:], Rules: rules, Received: received,
		Early:   []*footfallv1.EarlyEvent{early(ids[1]), unreadable, early(ids[0])},
		Relayed: []*footfallv1.RelayMark{{Shard: 1, Sequence: 7}},
		Pending: []*footfallv1.PendingRelay{pending(1, ids[1]), pending(1, ids[0])},
	}
	given := proto.CloneOf(m)
	lower := SplitMeta(m, 1, 2*before, 6)
	require.True(t, proto.Equal(&footfallv1.CheckpointMeta{
		NextOffset: 5, Customers: 6, Events: 20, Held: 3, Unscored: ids[:1], Rules: rules, Received: received,
		Early:       []*footfallv1.EarlyEvent{unreadable, early(ids[0])},
		Relayed:     []*footfallv1.RelayMark{{Shard: 1, Sequence: 7}, {Shard: 5, Sequence: 7}},
		Pending:     []*footfallv1.PendingRelay{pending(5, ids[1]), pending(1, ids[0])},
		EvaluateAll: true, CountMembers: true,
	}, lower), lower)
	higher := SplitMeta(m, 5, 2*before, 4)
	require.True(t, proto.Equal(&footfallv1.CheckpointMeta{
		NextOffset: 5, Customers: 4, Unscored: ids[1:], Rules: rules, Received: received, Early: []*footfallv1.EarlyEvent{early(ids[1])},
		EvaluateAll: true, CountMembers: true,
	}, higher), higher)
	require.True(t, proto.Equal(given, m), "the argument is not changed")
}
