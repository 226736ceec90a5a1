package cluster

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"footfall/deploy/local"
)

// TestRandomFaults injects random faults, heals them, and checks that every shard is served by the
// node that the placement gives it. The simulation checks its invariants after every event. rapid
// prints the steps and the seed of a failure, and how to repeat it.
func TestRandomFaults(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		shards := rapid.IntRange(1, 24).Draw(t, "shards")
		s := newSim(shards, rapid.Uint64().Draw(t, "seed"))
		if rapid.Bool().Draw(t, "lossy") {
			s.lossy = 20
		}
		all := []string{"n1", "n2", "n3", "n4", "n5"}
		s.start("n1")
		s.start("n2")
		steps := local.Size(12, 40)
		for range rapid.IntRange(1, steps).Draw(t, "steps") {
			name := rapid.SampledFrom(all).Draw(t, "node")
			n := s.nodes[name]
			what := rapid.SampledFrom([]string{"start", "start", "stop", "drain", "admit", "crash", "freeze", "thaw", "cut", "cut both", "cut store", "store down", "heal"}).Draw(t, "what")
			switch {
			case what == "start" && n == nil:
				s.start(name)
			case what == "stop" && n != nil && !n.frozen:
				n.step(DrainRequested{})
			case what == "drain":
				s.setDrained(nameSet(append(slices.Clone(s.store.drained), name))...)
			case what == "admit":
				s.setDrained(slices.DeleteFunc(slices.Clone(s.store.drained), func(o string) bool { return o == name })...)
			case what == "crash" && n != nil:
				s.crash(name)
			case what == "freeze" && n != nil:
				s.freeze(name)
			case what == "thaw" && n != nil && n.frozen:
				s.thaw(name)
			case what == "cut store":
				s.cut([]string{name}, []string{"store"})
			case what == "cut" || what == "cut both":
				to := slices.DeleteFunc(slices.Clone(all), func(o string) bool { return o == name || !rapid.Bool().Draw(t, "from "+o) })
				s.cut([]string{name}, to)
				if what == "cut both" {
					s.cut(to, []string{name})
				}
			case what == "store down":
				s.store.down = true
			case what == "heal":
				s.heal()
			default:
				continue
			}
			s.logf("=== %s %s", name, what)
			s.changed()
			s.run(time.Duration(rapid.IntRange(1, 6000).Draw(t, "ms")) * time.Millisecond)
			require.Empty(t, s.faults, "%s", &s.log)
		}

		// Heal all faults.
		s.heal()
		for _, name := range s.names() {
			if s.nodes[name].frozen {
				s.thaw(name)
			}
		}
		s.run(3 * time.Second) // nodes that stop leave
		if len(s.nodes) == 0 {
			s.start("n1")
		}
		if !slices.ContainsFunc(s.names(), func(name string) bool { return !slices.Contains(s.store.drained, name) }) {
			s.setDrained()
		}
		s.logf("=== all faults are healed")
		s.lossy = 0
		s.changed()
		s.run(8 * time.Second)
		require.Empty(t, s.faults, "%s", &s.log)
		var owners []string
		for _, name := range s.names() {
			o := s.nodes[name].own.Owners()
			require.True(t, owners == nil || slices.Equal(owners, o), "nodes compute different owners\n%s", &s.log)
			owners = o
		}
		for shard, name := range owners {
			require.NotContains(t, s.store.drained, name)
			require.True(t, s.nodes[name].own.Locate(shard, s.now).Here, "shard %d is not served by %s\n%s%s", shard, name, &s.log, s.summary())
		}
		at := s.moved()
		s.run(10 * time.Second)
		require.Equal(t, at, s.moved(), "shards move without a reason\n%s", &s.log)
	})
}

// TestSimulationOfLargeCluster runs 12 nodes with 256 shards through a crash, a drain and a
// restart.
func TestSimulationOfLargeCluster(t *testing.T) {
	s := newSim(256, 7)
	for i := range 12 {
		s.start(fmt.Sprintf("n%02d", i))
	}
	s.run(5 * time.Second)
	s.crash("n03")
	s.run(4 * time.Second)
	s.nodes["n10"].step(DrainRequested{})
	s.changed()
	s.run(4 * time.Second)
	s.start("n03")
	s.changed()
	s.run(4 * time.Second)
	require.Empty(t, s.faults)
	t.Log(s.summary())
}
