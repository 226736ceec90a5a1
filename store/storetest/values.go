package storetest

import (
	"fmt"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"footfall/messages"
	"footfall/store"
)

func values(t *testing.T, s store.CheckpointStore, shard int, epoch uint64, prefix string) []messages.ShardValue {
	t.Helper()
	got, err := s.Values(t.Context(), shard, epoch, prefix, "", 1000)
	require.NoError(t, err)
	return got
}

func testValues(t *testing.T, h Harness) {
	s := h.Store
	e := acquire(t, s, 1)
	v := func(name, body string) messages.ShardValue {
		return messages.ShardValue{Name: name, Body: []byte(body)}
	}
	put := func(all ...messages.ShardValue) {
		t.Helper()
		require.NoError(t, s.PutValues(t.Context(), 1, e, all))
	}
	put()
	put(v("b/2", "two"), v("b/10", "ten"), v("ü", "\x00\xff"), v("b", "b"), v("a/1", "no: the last one counts"), v("a/1", "one"), v("never there", ""))
	all := []messages.ShardValue{v("a/1", "one"), v("b", "b"), v("b/10", "ten"), v("b/2", "two"), v("ü", "\x00\xff")}
	require.Equal(t, all, values(t, s, 1, e, ""))
	require.Equal(t, all[2:4], values(t, s, 1, e, "b/"))
	require.Equal(t, all[4:], values(t, s, 1, e, "ü"))
	require.Empty(t, values(t, s, 1, e, "b/3"))
	for _, c := range []struct {
		prefix, after string
		limit         int
		want          []messages.ShardValue
	}{
		{"", "", 2, all[:2]},
		{"", "b", 2, all[2:4]},
		{"b/", "a", 1, all[2:3]},
		{"b/", "b/10", 9, all[3:4]},
		{"b/", "b/2", 9, nil},
		{"b/", "c", 9, nil},
		{"", "ü", 9, nil},
	} {
		got, err := s.Values(t.Context(), 1, e, c.prefix, c.after, c.limit)
		require.NoError(t, err)
		require.Equal(t, c.want, got, "%q after %q", c.prefix, c.after)
	}
	require.ErrorContains(t, s.PutValues(t.Context(), 1, e, []messages.ShardValue{v("c", "c"), v("", "x")}), "no name")
	require.Equal(t, all, values(t, s, 1, e, ""), "a refused write must change nothing")
	checkpoint(t, s, messages.Checkpoint{Shard: 1, Epoch: e, Meta: Meta(1), Values: []messages.ShardValue{v("b/10", ""), v("b/2", "new"), v("c", "c")}})
	require.Equal(t, []messages.ShardValue{v("a/1", "one"), v("b", "b"), v("b/2", "new"), v("c", "c"), v("ü", "\x00\xff")}, values(t, s, 1, e, ""))
}

// testValuesRace writes and deletes values from several goroutines, in different orders, while
// checkpoints write others.
func testValuesRace(t *testing.T, h Harness) {
	s := h.Store
	e := acquire(t, s, 1)
	const rounds = 20
	name := func(n int) string { return fmt.Sprintf("%04d", n) }
	var wg sync.WaitGroup
	for w := range 3 {
		wg.Go(func() {
			for n := range rounds {
				all := []messages.ShardValue{{Name: name(n), Body: []byte("x")}, {Name: name(n + 1), Body: []byte("x")}, {Name: name(1000 + n)}}
				if w == 1 {
					all[0], all[1] = all[1], all[0]
				}
				if err := s.PutValues(t.Context(), 1, e, all); err != nil {
					t.Error(err)
				}
			}
		})
	}
	wg.Go(func() {
		for n := range rounds {
			c := messages.Checkpoint{Shard: 1, Epoch: e, Meta: Meta(uint64(n)), Values: []messages.ShardValue{{Name: name(2000 + n), Body: []byte("x")}}}
			if err := s.Checkpoint(t.Context(), &c); err != nil {
				t.Error(err)
			}
		}
	})
	wg.Wait()
	require.Len(t, values(t, s, 1, e, ""), rounds+1+rounds)
}
