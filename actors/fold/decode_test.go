package fold

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"footfall/messages"
	"footfall/messages/footfallv1"
)

// TestEventMarkedAsBatchIsRejected checks that a single event with the type of a batch is rejected.
// Decoded as a batch, it would lose all fields but event_id.
func TestEventMarkedAsBatchIsRejected(t *testing.T) {
	body, err := purchase("900", "b-1", day1, "1.00").MarshalVT()
	require.NoError(t, err)
	var places [PrefetchWindow][]byte
	unexpected := func(uint32, int, []byte) { t.Error("an event was decoded") }
	err = eachEventPrefetched(&messages.Record{Type: messages.BatchRecord, Body: body}, &places, func(int, [][]byte) {}, unexpected)
	require.ErrorContains(t, err, "one event goes with the type footfall.v1.Event")
}

// TestPrefetchedPlaces checks that events come in order, and that each was prefetched at the place
// where it comes.
func TestPrefetchedPlaces(t *testing.T) {
	for _, n := range []int{0, 1, 15, 16, 17, 32, 33, 100} {
		var batch footfallv1.EventBatch
		for i := range n {
			batch.Events = append(batch.Events, purchase("900", fmt.Sprint("b-", i), day1, "1.00"))
		}
		body, err := batch.MarshalVT()
		require.NoError(t, err)
		var places [PrefetchWindow][]byte
		var prefetched [PrefetchWindow]string
		prefetch := func(first int, raws [][]byte) {
			for i, raw := range raws {
				prefetched[first+i] = string(raw)
			}
		}
		seen := 0
		err = eachEventPrefetched(&messages.Record{Type: messages.BatchRecord, Body: body}, &places, prefetch, func(index uint32, place int, raw []byte) {
			want, err := batch.Events[seen].MarshalVT()
			require.NoError(t, err)
			require.Equal(t, want, raw)
			require.Equal(t, string(raw), prefetched[place])
			require.EqualValues(t, seen, index)
			seen++
		})
		require.NoError(t, err)
		require.Equal(t, n, seen)
	}
}

func TestCustomerOf(t *testing.T) {
	encoded, err := purchase("900", "b-1", day1, "1.00").MarshalVT()
	require.NoError(t, err)
	for _, guess := range []bool{true, false} {
		for kind, raw := range map[messages.RecordType][]byte{
			messages.EventRecord: encoded,
			messages.JSONRecord:  []byte(`{"event_id": "b-1", "customer_id": "900", "void": {}}`),
		} {
			id, ok := customerOf(kind, raw, guess)
			require.True(t, ok)
			require.Equal(t, "900", id)
			_, ok = customerOf(kind, []byte("{}"), guess)
			require.False(t, ok)
		}
	}
}
