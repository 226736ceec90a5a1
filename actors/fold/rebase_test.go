package fold

import (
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
