package behaviortest

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"footfall/messages/footfallv1"
)

// TestModelInAnyOrder checks the rules themselves: within the window, the order of the log changes
// nothing.
func TestModelInAnyOrder(t *testing.T) {
	for _, shape := range []Shape{Week, Season, Visits} {
		for seed := range uint64(300) {
			rnd := rand.New(rand.NewPCG(seed, uint64(shape)))
			g := Generator{Rand: rnd, Zone: time.UTC, Customers: []string{"900"}, Shape: shape, Exact: true}
			events := g.Shuffle(g.Events(1 + rnd.IntN(40)))
			differs := func(events []*footfallv1.Event) bool { return state(events) != state(Reverse(events)) }
			if differs(events) {
				events = Shrink(events, differs)
				require.Equal(t, state(events), state(Reverse(events)), "shape %d, seed %d:\n%s", shape, seed, Format(events))
			}
		}
	}
}

func state(events []*footfallv1.Event) string {
	m := NewModel(time.UTC)
	for _, ev := range events {
		m.Apply(ev)
	}
	return m.String()
}

// TestPeopleInAnyOrder checks that shards may fold the events of a step in any order among each
// other.
func TestPeopleInAnyOrder(t *testing.T) {
	customers := []string{"guest:a", "guest:b", "k", "l", "shop-guest"}
	pairs := map[[2]Happening]int{}
	for seed := range uint64(120) {
		rnd := rand.New(rand.NewPCG(seed, 1))
		g := Generator{Rand: rnd, Zone: time.UTC, Customers: customers, Imports: seed%2 == 0}
		events := g.People(2 + rnd.IntN(80))
		differs := func(events []*footfallv1.Event) bool { return people(events, false) != people(events, true) }
		if differs(events) {
			events = Shrink(events, differs)
			require.Equal(t, people(events, false), people(events, true), "seed %d:\n%s", seed, Format(events))
		}
		p := NewPeople(time.UTC)
		for _, ev := range events {
			p.Apply(ev)
		}
		for _, id := range customers {
			Pairs(pairs, p.Model(id).Happened)
		}
	}
	require.Empty(t, Missing(pairs, Happenings))
}

// people describes all persons. With reverse, the shards fold the events of each step in reverse
// order.
func people(events []*footfallv1.Event, reverse bool) string {
	p := NewPeople(time.UTC)
	for _, step := range Steps(events) {
		if reverse {
			slices.SortStableFunc(step, func(a, b *footfallv1.Event) int { return strings.Compare(b.CustomerId, a.CustomerId) })
		}
		for _, ev := range step {
			p.Apply(ev)
		}
	}
	var out strings.Builder
	for _, id := range p.IDs() {
		fmt.Fprintf(&out, "%s: %s\n", id, p.Model(id))
	}
	return out.String()
}
