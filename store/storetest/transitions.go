package storetest

import (
	"fmt"
	"math"
	"slices"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"footfall/messages"
	"footfall/store"
)

func rows(from, to uint64) []messages.TransitionRow {
	var out []messages.TransitionRow
	for seq := from; seq < to; seq++ {
		out = append(out, messages.TransitionRow{Seq: seq, Body: fmt.Appendf(nil, "row %d", seq)})
	}
	return out
}

func appendTransitions(t *testing.T, s store.CheckpointStore, batches ...messages.ShardTransitions) {
	t.Helper()
	for _, err := range s.AppendTransitions(t.Context(), batches) {
		require.NoError(t, err)
	}
}

func transitions(t *testing.T, s store.CheckpointStore, shard int, epoch, after uint64, limit int) []messages.TransitionRow {
	t.Helper()
	got, err := s.Transitions(t.Context(), shard, epoch, after, limit)
	require.NoError(t, err)
	return got
}

func deliveries(t *testing.T, s store.CheckpointStore, shard int, epoch uint64) []messages.DeliveryRow {
	t.Helper()
	got, err := s.Deliveries(t.Context(), shard, epoch)
	require.NoError(t, err)
	return got
}

func due(t *testing.T, s store.CheckpointStore, shard int, epoch uint64, until int64) []messages.DueCustomer {
	t.Helper()
	got, err := s.Due(t.Context(), shard, epoch, until, messages.DueCustomer{}, 1000)
	require.NoError(t, err)
	return got
}

func testTransitions(t *testing.T, h Harness) {
	s := h.Store
	e := acquire(t, s, 1)
	add := func(rows []messages.TransitionRow) {
		t.Helper()
		appendTransitions(t, s, messages.ShardTransitions{Shard: 1, Epoch: e, Rows: rows})
	}
	read := func(after uint64, limit int) []messages.TransitionRow {
		t.Helper()
		return transitions(t, s, 1, e, after, limit)
	}
	require.Empty(t, s.AppendTransitions(t.Context(), nil))
	add(rows(1, 6))
	add(rows(1000, 1003))
	add(nil)
	require.Error(t, s.AppendTransitions(t.Context(), []messages.ShardTransitions{{Shard: 1, Epoch: e, Rows: rows(0, 9)}})[0], "sequences start at 1")
	want := append(rows(1, 6), rows(1000, 1003)...)
	require.Equal(t, want, read(0, 100))
	require.Equal(t, want[:3], read(0, 3))
	require.Equal(t, want[3:6], read(3, 3))
	require.Equal(t, want[5:], read(500, 100))
	require.Empty(t, read(1002, 100))
	require.Empty(t, read(math.MaxUint64, 100))
	add(rows(4, 5)) // as after a lost answer
	require.Equal(t, want, read(0, 100))
	require.NoError(t, s.DeleteTransitions(t.Context(), 1, e, 3))
	require.Equal(t, want[3:], read(0, 100))
	require.NoError(t, s.DeleteTransitions(t.Context(), 1, e, 3))
	require.NoError(t, s.DeleteTransitions(t.Context(), 1, e, math.MaxUint64))
	require.Empty(t, read(0, 100))
	add(rows(2000, 2001))
	require.Equal(t, rows(2000, 2001), read(0, 100))
}

// testManyTransitions writes batches of many shards in one call. Some of them are refused, each for
// its own reason.
func testManyTransitions(t *testing.T, h Harness) {
	s := h.Store
	const shards = 20
	var epochs [shards]uint64
	var batches []messages.ShardTransitions
	for i := range shards {
		epochs[i] = acquire(t, s, i)
		batches = append(batches, messages.ShardTransitions{
			Shard: i, Epoch: epochs[i], Rows: rows(uint64(i+1), uint64(i+3)), Deliveries: []messages.DeliveryRow{{Destination: "crm", Body: []byte("x")}},
		})
	}
	epochs[3] = acquire(t, s, 3) // another owner came
	epochs[17] = acquire(t, s, 17)
	batches[5].Rows[1].Seq = 0
	batches[6].Deliveries[0].Destination = ""
	batches = append(batches, messages.ShardTransitions{Shard: shards, Epoch: 1, Rows: rows(1, 2)}, messages.ShardTransitions{Shard: -1, Epoch: 1, Rows: rows(1, 2)})
	slices.Reverse(batches) // the order of shards does not matter
	refused := map[int]bool{3: true, 5: true, 6: true, 17: true, shards: true, -1: true}
	for range 2 {
		errs := s.AppendTransitions(t.Context(), batches)
		require.Len(t, errs, len(batches))
		for i, b := range batches {
			switch {
			case b.Shard == 3 || b.Shard == 17:
				requireStale(t, errs[i], b.Shard, b.Epoch, epochs[b.Shard])
			case refused[b.Shard]:
				require.Error(t, errs[i], "shard %d", b.Shard)
			default:
				require.NoError(t, errs[i], "shard %d", b.Shard)
			}
		}
		for i := range shards {
			got := transitions(t, s, i, epochs[i], 0, 10)
			if refused[i] {
				require.Empty(t, got, "shard %d", i)
				require.Empty(t, deliveries(t, s, i, epochs[i]), "shard %d", i)
			} else {
				require.Equal(t, rows(uint64(i+1), uint64(i+3)), got, "shard %d", i)
				require.Len(t, deliveries(t, s, i, epochs[i]), 1, "shard %d", i)
			}
		}
	}
}

// testTransitionRace writes transitions of the same shards from several goroutines, in different
// orders, while checkpoints are written.
func testTransitionRace(t *testing.T, h Harness) {
	s := h.Store
	const shards, writers, rounds = 4, 3, 15
	var epochs [shards]uint64
	for i := range epochs {
		epochs[i] = acquire(t, s, i)
	}
	var wg sync.WaitGroup
	for w := range writers {
		wg.Go(func() {
			for n := range rounds {
				var batches []messages.ShardTransitions
				for i := range shards {
					at := uint64(1 + w*rounds + n)
					batches = append(batches, messages.ShardTransitions{Shard: (i + w) % shards, Epoch: epochs[(i+w)%shards], Rows: rows(at, at+1)})
				}
				for _, err := range s.AppendTransitions(t.Context(), batches) {
					if err != nil {
						t.Error(err)
					}
				}
			}
		})
	}
	for i := range shards {
		wg.Go(func() {
			for n := range rounds {
				if err := s.Checkpoint(t.Context(), &messages.Checkpoint{Shard: i, Epoch: epochs[i], Meta: Meta(uint64(n)), Customers: customers(n, n+3)}); err != nil {
					t.Error(err)
				}
			}
		})
	}
	wg.Wait()
	for i := range shards {
		require.Equal(t, rows(1, 1+writers*rounds), transitions(t, s, i, epochs[i], 0, 1000))
	}
}

func testDeliveries(t *testing.T, h Harness) {
	s := h.Store
	e := acquire(t, s, 1)
	put := func(rows ...messages.DeliveryRow) {
		t.Helper()
		appendTransitions(t, s, messages.ShardTransitions{Shard: 1, Epoch: e, Deliveries: rows})
	}
	crm, mail := messages.DeliveryRow{Destination: "crm", Body: []byte("5")}, messages.DeliveryRow{Destination: "mail ü", Body: make([]byte, 10_000)}
	put(mail, crm)
	require.Equal(t, []messages.DeliveryRow{crm, mail}, deliveries(t, s, 1, e))
	crm.Body = []byte("6")
	put(messages.DeliveryRow{Destination: "crm", Body: []byte("no: the last one counts")}, crm)
	put(messages.DeliveryRow{Destination: "never there"})
	require.Equal(t, []messages.DeliveryRow{crm, mail}, deliveries(t, s, 1, e))
	put(messages.DeliveryRow{Destination: "mail ü"})
	require.Equal(t, []messages.DeliveryRow{crm}, deliveries(t, s, 1, e))
	require.NoError(t, s.DeleteTransitions(t.Context(), 1, e, math.MaxUint64))
	require.Equal(t, []messages.DeliveryRow{crm}, deliveries(t, s, 1, e), "how far a destination has got outlasts the transitions")
}

func testDue(t *testing.T, h Harness) {
	s := h.Store
	e := acquire(t, s, 1)
	const day = 1_500_000_000_000
	write := func(through int64, all ...messages.DueCustomer) {
		t.Helper()
		checkpoint(t, s, messages.Checkpoint{Shard: 1, Epoch: e, Meta: Meta(1), DueThrough: through, Due: all})
	}
	a, b, c, d := messages.DueCustomer{At: day, ID: "b"}, messages.DueCustomer{At: day, ID: "ba"}, messages.DueCustomer{At: day, ID: "ü"}, messages.DueCustomer{At: day + 1, ID: "a"}
	write(0, d, c, b, a)
	require.Equal(t, []messages.DueCustomer{a, b, c, d}, due(t, s, 1, e, math.MaxInt64))
	require.Equal(t, []messages.DueCustomer{a, b, c}, due(t, s, 1, e, day))
	require.Empty(t, due(t, s, 1, e, day-1))
	var paged []messages.DueCustomer
	for after := (messages.DueCustomer{}); ; after = paged[len(paged)-1] {
		page, err := s.Due(t.Context(), 1, e, day+1, after, 2)
		require.NoError(t, err)
		if len(page) == 0 {
			break
		}
		paged = append(paged, page...)
	}
	require.Equal(t, []messages.DueCustomer{a, b, c, d}, paged)
	// A customer's new moment does not delete the old one; a checkpoint without DueThrough deletes
	// none.
	later := messages.DueCustomer{At: day + 5, ID: "b"}
	write(0, later)
	write(0, later)
	require.Equal(t, []messages.DueCustomer{a, b, c, d, later}, due(t, s, 1, e, math.MaxInt64))
	// Moments of the checkpoint itself stay, also if they have passed.
	write(day+1, b)
	require.Equal(t, []messages.DueCustomer{b, later}, due(t, s, 1, e, math.MaxInt64))
	write(math.MaxInt64)
	require.Empty(t, due(t, s, 1, e, math.MaxInt64))
}
