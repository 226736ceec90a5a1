package listing

import (
	"bytes"
	"math"
	"testing"

	"github.com/stretchr/testify/require"
)

// Pages compare cursors and files compare their keys, so both must give the same order.
func TestCursorsAndKeysSortAlike(t *testing.T) {
	texts := []string{"2", "10", "a", "A b", "ab", "c0", "c2", "C10", "c10a", "Zoe"}
	var ascending, descending, ranks []Cursor
	for i, text := range texts {
		ascending = append(ascending, Cursor{Collation: collate(text, true), ID: "z"})
		descending = append(descending, Cursor{Collation: collate(texts[len(texts)-1-i], false), ID: "z"})
	}
	for i, rank := range []float64{math.Inf(1), 7, .5, math.Copysign(0, -1), 0, -.5, -7, math.Inf(-1)} {
		ranks = append(ranks, Cursor{Rank: rank, ID: string(rune('a' + i))})
	}
	for _, sorted := range [][]Cursor{ascending, descending, ranks} {
		for i, b := range sorted[1:] {
			a := sorted[i]
			require.Negative(t, a.Compare(b), "%v %v", a, b)
			require.Negative(t, bytes.Compare(a.AppendKey(nil), b.AppendKey(nil)), "%v %v", a, b)
		}
	}
}
