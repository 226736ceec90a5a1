package storetest

import (
	"fmt"
	"slices"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"footfall/messages"
	"footfall/messages/footfallv1"
	"footfall/store"
)

func deadLetter(offset uint64, index uint32) messages.DeadLetter {
	return messages.DeadLetter{
		Position:   messages.Position{Offset: offset, Index: index},
		Field:      "purchase.lines[2].amount",
		Reason:     fmt.Sprintf("reason %d", offset),
		EventID:    "e",
		CustomerID: "c",
		Type:       messages.EventRecord,
		Body:       fmt.Appendf(nil, "message %d", offset),
	}
}

func readDeadLetters(t *testing.T, s store.CheckpointStore, from messages.Position, limit int) []messages.DeadLetter {
	t.Helper()
	got, err := s.DeadLetters(t.Context(), 1, from, limit)
	require.NoError(t, err)
	return got
}

func requireDeadCounts(t *testing.T, s store.CheckpointStore, kept, dropped uint64) {
	t.Helper()
	k, d, err := s.DeadLetterCounts(t.Context(), 1)
	require.NoError(t, err)
	require.Equal(t, [2]uint64{kept, dropped}, [2]uint64{k, d}, "kept and dropped")
}

func testDead(t *testing.T, h Harness) {
	s := h.Store
	e := acquire(t, s, 1)
	all := []messages.DeadLetter{deadLetter(0, 0), deadLetter(0, 1), deadLetter(7, 0), deadLetter(300, 2), deadLetter(1<<40, 1<<20)}
	again := func() {
		checkpoint(t, s, messages.Checkpoint{Shard: 1, Epoch: e, Meta: Meta(1), Dead: all[:3]})
		checkpoint(t, s, messages.Checkpoint{Shard: 1, Epoch: e, Meta: Meta(2), Dead: []messages.DeadLetter{all[2], all[3], all[3], all[4]}})
		require.Equal(t, all, readDeadLetters(t, s, messages.Position{}, 100))
		requireDeadCounts(t, s, 5, 0)
	}
	again()
	again()
	// A dead letter at the same position is not new, even with other content.
	other := all[0]
	other.Reason = "another reason"
	checkpoint(t, s, messages.Checkpoint{Shard: 1, Epoch: e, Meta: Meta(1), Dead: []messages.DeadLetter{other}})
	again()
	require.Equal(t, all[:2], readDeadLetters(t, s, messages.Position{}, 2))
	require.Equal(t, all[2:], readDeadLetters(t, s, messages.Position{Offset: 0, Index: 2}, 100))
	require.Equal(t, all[3:], readDeadLetters(t, s, messages.Position{Offset: 8}, 100))
	require.Empty(t, readDeadLetters(t, s, messages.Position{Offset: 1 << 41}, 100))
	// Reading them needs no epoch.
	e = acquire(t, s, 1)
	require.Equal(t, all, readDeadLetters(t, s, messages.Position{}, 100))
	// IDs that are not valid UTF-8 do not prevent a checkpoint.
	odd := deadLetter(1<<50, 0)
	odd.EventID, odd.CustomerID = "\xffe\xc3", "\x80"
	checkpoint(t, s, messages.Checkpoint{Shard: 1, Epoch: e, Meta: Meta(3), Dead: []messages.DeadLetter{odd}})
	odd.EventID, odd.CustomerID = "e", ""
	require.Equal(t, []messages.DeadLetter{odd}, readDeadLetters(t, s, odd.Position, 100))
}

func testDeadBound(t *testing.T, h Harness) {
	s := h.Store
	bound := h.DeadLetters
	e := acquire(t, s, 1)
	for n := range bound + 10 {
		checkpoint(t, s, messages.Checkpoint{Shard: 1, Epoch: e, Meta: Meta(1), Dead: []messages.DeadLetter{deadLetter(uint64(n), 0)}})
	}
	requireDeadCounts(t, s, uint64(bound), 10)
	got := readDeadLetters(t, s, messages.Position{}, 2*bound)
	require.Len(t, got, bound)
	require.Equal(t, deadLetter(10, 0), got[0])
	require.Equal(t, deadLetter(uint64(bound+9), 0), got[bound-1])
	// One checkpoint may have more than the bound.
	var many []messages.DeadLetter
	for n := range 3 * bound {
		many = append(many, deadLetter(1<<20, uint32(n)))
	}
	checkpoint(t, s, messages.Checkpoint{Shard: 1, Epoch: e, Meta: Meta(1), Dead: many})
	requireDeadCounts(t, s, uint64(bound), uint64(10+3*bound))
	require.Equal(t, many[2*bound:], readDeadLetters(t, s, messages.Position{}, 2*bound))
	if h.Reopen != nil {
		s = h.Reopen(t)
		requireDeadCounts(t, s, uint64(bound), uint64(10+3*bound))
	}
}

func testDeadAgain(t *testing.T, h Harness) {
	s := h.Store
	bound := h.DeadLetters
	e := acquire(t, s, 1)
	var all []messages.DeadLetter
	for n := range bound + 5 {
		all = append(all, deadLetter(uint64(n), 0))
	}
	// A shard that replays its log produces the same dead letters again.
	for range 3 {
		checkpoint(t, s, messages.Checkpoint{Shard: 1, Epoch: e, Meta: Meta(1), Dead: all})
		requireDeadCounts(t, s, uint64(bound), 5)
		require.Equal(t, all[5:], readDeadLetters(t, s, messages.Position{}, 2*bound))
	}
}

func testDeadRemove(t *testing.T, h Harness) {
	s, ctx := h.Store, t.Context()
	e := acquire(t, s, 1)
	other := acquire(t, s, 2)
	all := []messages.DeadLetter{deadLetter(0, 0), deadLetter(0, 1), deadLetter(7, 0), deadLetter(300, 2), deadLetter(1<<40, 1<<20)}
	checkpoint(t, s, messages.Checkpoint{Shard: 1, Epoch: e, Meta: Meta(1), Dead: all})
	checkpoint(t, s, messages.Checkpoint{Shard: 2, Epoch: other, Meta: Meta(1), Dead: all[:1]})
	require.NoError(t, s.RemoveDeadLetters(ctx, 1, nil))
	require.NoError(t, s.RemoveDeadLetters(ctx, 1, []messages.Position{{Offset: 5}, {Offset: 7, Index: 1}}))
	require.NoError(t, s.RemoveDeadLetters(ctx, 3, []messages.Position{{}}), "a shard without dead letters")
	require.Equal(t, all, readDeadLetters(t, s, messages.Position{}, 100), "there was none at these positions")
	remove := []messages.Position{all[0].Position, all[2].Position, all[0].Position, {Offset: 8}}
	for range 2 {
		require.NoError(t, s.RemoveDeadLetters(ctx, 1, remove))
		require.Equal(t, []messages.DeadLetter{all[1], all[3], all[4]}, readDeadLetters(t, s, messages.Position{}, 100))
		requireDeadCounts(t, s, 3, 0)
	}
	left, err := s.DeadLetters(ctx, 2, messages.Position{}, 10)
	require.NoError(t, err)
	require.Equal(t, all[:1], left, "another shard is unaffected")

	if h.Reopen != nil {
		s = h.Reopen(t)
		require.Equal(t, []messages.DeadLetter{all[1], all[3], all[4]}, readDeadLetters(t, s, messages.Position{}, 100))
		requireDeadCounts(t, s, 3, 0)
	}
	require.NoError(t, s.RemoveDeadLetters(ctx, 1, []messages.Position{all[1].Position, all[3].Position, all[4].Position}))
	require.Empty(t, readDeadLetters(t, s, messages.Position{}, 100))
	requireDeadCounts(t, s, 0, 0)
}

// testDeadGone repeats a checkpoint after some of its dead letters were removed. They must not come
// back. An owner repeats a checkpoint when it does not know whether the first attempt succeeded, or
// when it replays the log from an older one.
func testDeadGone(t *testing.T, h Harness) {
	s, ctx := h.Store, t.Context()
	e := acquire(t, s, 1)
	all := []messages.DeadLetter{deadLetter(3, 0), deadLetter(3, 4), deadLetter(9, 0)}
	c := messages.Checkpoint{Shard: 1, Epoch: e, Meta: Meta(10), Dead: all}
	checkpoint(t, s, c)
	require.NoError(t, s.RemoveDeadLetters(ctx, 1, []messages.Position{all[0].Position, all[2].Position}))
	again := func() {
		t.Helper()
		c.Epoch = acquire(t, s, 1)
		checkpoint(t, s, c)
		require.Equal(t, all[1:2], readDeadLetters(t, s, messages.Position{}, 10))
		requireDeadCounts(t, s, 1, 0)
	}
	again()
	if h.Reopen != nil {
		s = h.Reopen(t)
		again()
	}
	// A later dead letter is new, also in a checkpoint with old ones, and also when all old ones
	// were removed.
	require.NoError(t, s.RemoveDeadLetters(ctx, 1, []messages.Position{all[1].Position}))
	next := deadLetter(9, 1)
	c.Meta, c.Dead = Meta(11), append(slices.Clone(all), next)
	checkpoint(t, s, c)
	require.Equal(t, []messages.DeadLetter{next}, readDeadLetters(t, s, messages.Position{}, 10))
	requireDeadCounts(t, s, 1, 0)
}

// testDeadRemoveBound removes every other dead letter. Only the remaining ones count for the bound.
func testDeadRemoveBound(t *testing.T, h Harness) {
	s := h.Store
	bound := h.DeadLetters
	e := acquire(t, s, 1)
	for n := range 4 * bound {
		l := deadLetter(uint64(n), 0)
		checkpoint(t, s, messages.Checkpoint{Shard: 1, Epoch: e, Meta: Meta(uint64(n) + 1), Dead: []messages.DeadLetter{l}})
		if n%2 == 1 {
			require.NoError(t, s.RemoveDeadLetters(t.Context(), 1, []messages.Position{l.Position}))
		}
	}
	// The last checkpoint dropped one dead letter to add its own, which was then removed.
	requireDeadCounts(t, s, uint64(bound-1), uint64(bound+1))
	got := readDeadLetters(t, s, messages.Position{}, 4*bound)
	require.Len(t, got, bound-1)
	for i, l := range got {
		require.Equal(t, uint64(2*(bound+1+i)), l.Position.Offset)
	}
}

// testDeadRemoveRace removes dead letters while checkpoints add others. The counts must match the
// stored dead letters.
func testDeadRemoveRace(t *testing.T, h Harness) {
	s := h.Store
	e := acquire(t, s, 1)
	const count = 100
	written := make(chan messages.Position, count)
	var wg sync.WaitGroup
	wg.Go(func() {
		defer close(written)
		for n := range uint64(count) {
			l := deadLetter(n, 0)
			if err := s.Checkpoint(t.Context(), &messages.Checkpoint{Shard: 1, Epoch: e, Meta: Meta(n + 1), Dead: []messages.DeadLetter{l}}); err != nil {
				t.Error(err)
				return
			}
			written <- l.Position
		}
	})
	for range 2 {
		wg.Go(func() {
			for at := range written {
				if err := s.RemoveDeadLetters(t.Context(), 1, []messages.Position{at}); err != nil {
					t.Error(err)
				}
			}
		})
	}
	wg.Wait()
	require.Empty(t, readDeadLetters(t, s, messages.Position{}, count))
	kept, _, err := s.DeadLetterCounts(t.Context(), 1)
	require.NoError(t, err)
	require.Zero(t, kept)
}

func testBase(t *testing.T, h Harness) {
	s := h.Store
	e := acquire(t, s, 1)
	checkpoint(t, s, messages.Checkpoint{Shard: 1, Epoch: e, Meta: Meta(1), Customers: customers(0, 100)})
	require.NoError(t, s.SnapshotBase(t.Context(), 1, e))
	checkpoint(t, s, messages.Checkpoint{Shard: 1, Epoch: e, Meta: Meta(2), Customers: []messages.CustomerRecord{
		{ID: customer(1).ID, Value: []byte("later")}, {ID: customer(2).ID}, customer(500),
	}})
	g, meta, err := s.Base(t.Context(), 1)
	require.NoError(t, err)
	requireMeta(t, Meta(1), meta)
	require.Equal(t, customers(0, 100), scanBase(t, s, 1, g, 300))
	got, err := s.ScanBase(t.Context(), 1, g, customer(97).ID, 1<<20)
	require.NoError(t, err)
	require.Equal(t, customers(98, 100), got)
}

func testBaseReplaced(t *testing.T, h Harness) {
	s := h.Store
	e := acquire(t, s, 1)
	checkpoint(t, s, messages.Checkpoint{Shard: 1, Epoch: e, Meta: Meta(1), Customers: customers(0, 10)})
	require.NoError(t, s.SnapshotBase(t.Context(), 1, e))
	old, _, err := s.Base(t.Context(), 1)
	require.NoError(t, err)
	checkpoint(t, s, messages.Checkpoint{Shard: 1, Epoch: e, Meta: Meta(2), Customers: append(customers(10, 20), messages.CustomerRecord{ID: customer(0).ID})})
	require.NoError(t, s.SnapshotBase(t.Context(), 1, e))
	g, meta, err := s.Base(t.Context(), 1)
	require.NoError(t, err)
	require.NotEqual(t, old, g)
	requireMeta(t, Meta(2), meta)
	require.Equal(t, customers(1, 20), scanBase(t, s, 1, g, 100))
	_, err = s.ScanBase(t.Context(), 1, old, "", 100)
	require.Error(t, err, "the old generation no longer exists")
	_, err = s.ScanBase(t.Context(), 1, g+1, "", 100)
	require.Error(t, err, "the next generation does not exist yet")
}

// testBaseConcurrent takes base snapshots while checkpoints set every customer to one value.
func testBaseConcurrent(t *testing.T, h Harness) {
	s := h.Store
	e := acquire(t, s, 1)
	write := func(n int) error {
		c := messages.Checkpoint{Shard: 1, Epoch: e, Meta: &footfallv1.CheckpointMeta{NextOffset: uint64(n)}}
		for i := range 50 {
			c.Customers = append(c.Customers, messages.CustomerRecord{ID: customer(i).ID, Value: fmt.Append(nil, n)})
		}
		return s.Checkpoint(t.Context(), &c)
	}
	require.NoError(t, write(0))
	var wg sync.WaitGroup
	wg.Go(func() {
		for n := range 40 {
			if err := write(n + 1); err != nil {
				t.Error(err)
				return
			}
		}
	})
	for range 10 {
		require.NoError(t, s.SnapshotBase(t.Context(), 1, e))
		g, meta, err := s.Base(t.Context(), 1)
		require.NoError(t, err)
		got := scanBase(t, s, 1, g, 100)
		require.Len(t, got, 50)
		for _, r := range got {
			require.Equal(t, fmt.Sprint(meta.GetNextOffset()), string(r.Value), "a base snapshot with a mix of two checkpoints")
		}
	}
	wg.Wait()
}

func testNeededFrom(t *testing.T, h Harness) {
	s := h.Store
	e := acquire(t, s, 1)
	needed := func(want uint64) {
		t.Helper()
		got, err := s.NeededFrom(t.Context(), 1)
		require.NoError(t, err)
		require.Equal(t, want, got)
	}
	needed(0)
	checkpoint(t, s, messages.Checkpoint{Shard: 1, Epoch: e, Meta: Meta(50)})
	needed(0) // without a base snapshot, a replay needs the whole log
	require.NoError(t, s.SnapshotBase(t.Context(), 1, e))
	needed(49) // the checksum of message 49 verifies the log position
	checkpoint(t, s, messages.Checkpoint{Shard: 1, Epoch: e, Meta: Meta(80)})
	needed(49)
	require.NoError(t, s.SnapshotBase(t.Context(), 1, e))
	needed(79)
}
