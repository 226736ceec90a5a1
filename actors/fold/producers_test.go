package fold

import (
	"math/rand/v2"
	"testing"

	"github.com/stretchr/testify/require"
)

// TestProducers sends sequences out of order and again, and compares with a set of all that came. A
// checkpoint in between changes nothing.
func TestProducers(t *testing.T) {
	for seed := range uint64(50) {
		rnd := rand.New(rand.NewPCG(seed, 1))
		p, seen, highest := newProducers(), map[uint64]bool{}, uint64(0)
		next := 1 + rnd.Uint64N(3000)
		for range 3000 {
			sequence := next
			switch rnd.IntN(4) {
			case 0:
				sequence = max(1, next-min(next-1, rnd.Uint64N(1500)))
			case 1:
				next += rnd.Uint64N(1 + rnd.Uint64N(1+rnd.Uint64N(2000)))
			default:
				next++
			}
			want := arrivedNew
			switch {
			case seen[sequence] && highest-sequence < sequenceWindow:
				want = arrivedAgain
			case highest > sequence && highest-sequence >= sequenceWindow:
				want = arrivedLate
			}
			require.Equal(t, want, p.record("outbox", sequence), "seed %d, sequence %d after %d", seed, sequence, highest)
			seen[sequence], highest = true, max(highest, sequence)
			if rnd.IntN(50) == 0 {
				p = restoreProducers(p.marks())
			}
		}
	}
}
