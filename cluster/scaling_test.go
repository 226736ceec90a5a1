package cluster

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"footfall/deploy/local"
)

// scaling is a cluster whose members change in steps. No shard may move twice in one step.
type scaling struct {
	*sim
	t *testing.T
}

// step changes the members and waits until the cluster has settled. Then these members have all
// shards, evenly.
func (s *scaling) step(what string, do func(), members ...string) (moves int) {
	s.t.Helper()
	s.logf("=== %s", what)
	clear(s.moves)
	before := slices.Clone(s.owner)
	do()
	s.changed()
	s.run(6 * time.Second)
	require.Empty(s.t, s.faults, "%s", &s.log)
	counts := map[string]int{}
	for shard, name := range s.owner {
		moves := 0
		if before[shard] != name {
			moves = 1
		}
		require.Equal(s.t, moves, s.moves[shard], "%s: moves of shard %d\n%s", what, shard, &s.log)
		require.Contains(s.t, members, name, "%s: shard %d\n%s", what, shard, &s.log)
		counts[name]++
	}
	for _, name := range members {
		require.LessOrEqual(s.t, counts[name], (s.shards+len(members)-1)/len(members), "%s: %s", what, name)
	}
	return s.moved()
}

// startAll starts nodes within half a second.
func (s *scaling) startAll(names ...string) func() {
	return func() {
		for _, name := range names {
			s.after(s.delay(0, 500), func() { s.start(name) })
		}
	}
}

// stopAll stops nodes in order within half a second.
func (s *scaling) stopAll(names ...string) func() {
	return func() {
		for _, name := range names {
			n := s.nodes[name]
			s.after(s.delay(0, 500), func() { n.step(DrainRequested{}) })
		}
	}
}

func newScaling(t *testing.T, seed uint64) *scaling {
	s := &scaling{sim: newSim(32, seed), t: t}
	s.startAll("n1", "n2", "n3")()
	s.run(4 * time.Second)
	return s
}

// eachSeed runs a case with several seeds.
func eachSeed(t *testing.T, run func(t *testing.T, s *scaling)) {
	seeds := local.Size(2, 50)
	for seed := range seeds {
		t.Run(fmt.Sprint(seed), func(t *testing.T) { run(t, newScaling(t, uint64(seed))) })
	}
}

func TestScalingMovesShardsOnce(t *testing.T) {
	eachSeed(t, func(t *testing.T, s *scaling) {
		s.step("two join", s.startAll("n4", "n5"), "n1", "n2", "n3", "n4", "n5")
		s.step("three stop", s.stopAll("n3", "n4", "n5"), "n1", "n2")
		s.step("one returns", s.startAll("n3"), "n1", "n2", "n3")
	})
}

// TestDrainedMembersStayOut drains members that run, have crashed and are frozen, restarts them,
// and admits them.
func TestDrainedMembersStayOut(t *testing.T) {
	eachSeed(t, func(t *testing.T, s *scaling) {
		s.step("two join", s.startAll("n4", "n5"), "n1", "n2", "n3", "n4", "n5")
		s.step("n5 crashes", func() { s.crash("n5") }, "n1", "n2", "n3", "n4")
		require.Equal(t, MemberMissing, s.stateOf("n5"))
		require.Zero(t, s.step("n5 is drained, too late to move anything", func() { s.setDrained("n5") }, "n1", "n2", "n3", "n4"))
		require.Equal(t, MemberDrained, s.stateOf("n5"))
		require.Zero(t, s.step("n5 restarts", s.startAll("n5"), "n1", "n2", "n3", "n4"))
		require.Equal(t, MemberDrained, s.stateOf("n5"))
		s.step("two operators drain n3 and n4", func() {
			s.setDrained("n4", "n5")
			s.after(s.delay(0, 500), func() { s.setDrained("n3", "n4", "n5") })
		}, "n1", "n2")
		require.Equal(t, "drained", s.nodes["n3"].own.String())
		require.Zero(t, s.step("n3 stops", s.stopAll("n3"), "n1", "n2"))
		require.Zero(t, s.step("n3 restarts", s.startAll("n3"), "n1", "n2"))
		s.step("n3 and n5 are admitted", func() { s.setDrained("n4") }, "n1", "n2", "n3", "n5")
		require.Zero(t, s.step("n4 stops", s.stopAll("n4"), "n1", "n2", "n3", "n5"))
		s.step("n5 stops", s.stopAll("n5"), "n1", "n2", "n3")
		require.Equal(t, MemberStopped, s.stateOf("n5"))
		require.Equal(t, MemberDrained, s.stateOf("n4"))
	})
}

// stateOf returns the state that n1 reports of a member.
func (s *scaling) stateOf(name string) MemberState {
	s.t.Helper()
	all := s.nodes["n1"].own.Members()
	i := slices.IndexFunc(all, func(m Member) bool { return m.Name == name })
	require.GreaterOrEqual(s.t, i, 0, "%s is not listed", name)
	return all[i].State
}
