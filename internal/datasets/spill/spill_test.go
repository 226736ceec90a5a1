package spill

import (
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

type entry struct{ key, value string }

func collect(t *testing.T, each func(func(key, value []byte) error) error) (all []entry) {
	t.Helper()
	require.NoError(t, each(func(key, value []byte) error {
		all = append(all, entry{string(key), string(value)})
		return nil
	}))
	return all
}

func TestSorter(t *testing.T) {
	keys := map[string]func() string{
		"short":       func() string { return fmt.Sprint(rand.IntN(500)) },
		"shared":      func() string { return "customer-0000000000000000" + fmt.Sprint(rand.IntN(5000)) },
		"long":        func() string { return fmt.Sprint(rand.IntN(3), strings.Repeat("x", 20), rand.IntN(100)) },
		"zeros":       func() string { return strings.Repeat("\x00", rand.IntN(20)) },
		"signed ints": func() string { return string(AppendInt(nil, int64(rand.Uint64()))) },
	}
	for name, key := range keys {
		for _, runSize := range []int{2000, 100_000, 1 << 30} {
			dir := t.TempDir()
			s := NewSorter(dir, runSize)
			var want []entry
			for i := range 10_000 {
				e := entry{key(), fmt.Sprint(i)}
				if i == 77 {
					e.value = strings.Repeat("y", 2*BlockSize)
				}
				want = append(want, e)
				require.NoError(t, s.Add([]byte(e.key), []byte(e.value)))
			}
			require.LessOrEqual(t, len(s.text), runSize)
			slices.SortStableFunc(want, func(a, b entry) int { return strings.Compare(a.key, b.key) })
			for range 2 {
				require.True(t, slices.Equal(want, collect(t, s.Each)), "%s keys in runs of %d bytes", name, runSize)
			}
			require.Equal(t, runSize < 1<<30, s.store.Written() > 0)
			files, err := os.ReadDir(dir)
			require.NoError(t, err)
			require.Empty(t, files, "a killed process must leave no personal data")
			require.NoError(t, s.Close())
		}
	}
}

func TestListTakesAnother(t *testing.T) {
	s := NewStore(t.TempDir(), 1000)
	defer s.Close()
	all := s.NewList(100)
	var want []entry
	for _, n := range []int{3, 0, 500, 1} {
		part := s.NewList(100)
		for range n {
			want = append(want, entry{fmt.Sprint(len(want)), "value"})
			part.Add([]byte(want[len(want)-1].key), []byte("value"))
		}
		all.Take(part)
		require.Zero(t, part.Len())
	}
	require.Equal(t, want, collect(t, all.Each))
	require.Positive(t, s.Written())
}

func TestListReportsLostBlocks(t *testing.T) {
	l := NewStore(filepath.Join(t.TempDir(), "missing"), 0).NewList(100)
	for range 100 {
		l.Add(nil, []byte("value"))
	}
	require.ErrorIs(t, l.Each(func(_, _ []byte) error { return nil }), os.ErrNotExist)
	_, err := l.AppendAll(nil)
	require.ErrorIs(t, err, os.ErrNotExist)
}
