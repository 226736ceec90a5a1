package catalogue

import (
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func sorted(products map[string]Product) []Product {
	return slices.SortedFunc(maps.Values(products), func(a, b Product) int { return strings.Compare(a.ID, b.ID) })
}

// TestChangesEqualAMap applies random changes to a catalogue and to a map.
func TestChangesEqualAMap(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	id := func() string { return strconv.Itoa(r.IntN(400)) }
	var c *Catalogue
	want, maxRuns := map[string]Product{}, 0
	for range 500 {
		previous, before := c, maps.Clone(want)
		var put []Product
		var deleted []string
		for range r.IntN(1 << r.IntN(7)) {
			p := Product{id(), strings.Repeat("n", 300*r.IntN(2)), "d", strconv.Itoa(r.IntN(2)), "b", r.IntN(2) == 0}
			put, want[p.ID] = append(put, p), p
		}
		for range r.IntN(1 << r.IntN(6)) {
			deleted = append(deleted, id())
			delete(want, deleted[len(deleted)-1])
		}
		var changed, different []string
		c, changed = c.With(put, deleted)
		for i := range 400 {
			id := strconv.Itoa(i)
			if p, ok := c.Get(id); p != want[id] || ok != (p.ID != "") {
				t.Fatalf("product %s is %v, %v; want %v", id, p, ok, want[id])
			}
			if want[id] != before[id] {
				different = append(different, id)
			}
		}
		slices.Sort(different)
		require.Equal(t, different, changed)
		all, from := sorted(want), id()
		require.True(t, slices.Equal(all, slices.Collect(c.All())))
		require.True(t, slices.Equal(sorted(before), slices.Collect(previous.All())), "a catalogue is immutable")
		fresh := New(all)
		require.Equal(t, []any{len(want), fresh.Version(), fresh.GroupVersion()}, []any{c.Len(), c.Version(), c.GroupVersion()})
		require.True(t, slices.Equal(slices.DeleteFunc(all, func(p Product) bool { return p.ID < from }), slices.Collect(c.From(from))))
		maxRuns = max(maxRuns, len(c.runs))
	}
	require.Contains(t, []int{3, 4, 5}, maxRuns)
}

func TestVersions(t *testing.T) {
	base := New([]Product{{ID: "1", Name: "a", Category: "c"}})
	for p, regrouped := range map[Product]bool{
		{ID: "1", Name: "b", Category: "c"}:                                   false,
		{ID: "1", Department: "a", Category: "c"}:                             false,
		{ID: "1", Name: "a", Category: "c", ExcludeFromRecommendations: true}: false,
		{ID: "2", Name: "a"}:                                                  false,
		{ID: "1", Name: "a", Brand: "c"}:                                      true,
		{ID: "2", Category: "c"}:                                              true,
	} {
		c, _ := base.With([]Product{p}, nil)
		require.NotEqual(t, base.Version(), c.Version(), p)
		require.Equal(t, regrouped, base.GroupVersion() != c.GroupVersion(), p)
	}
	empty, _ := base.With(nil, []string{"1"})
	require.Zero(t, empty.Version())
}
