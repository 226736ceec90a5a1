package cluster

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"footfall/messages"
)

// machine passes events to an Ownership at times in milliseconds.
type machine struct {
	t *testing.T
	*Ownership
	t0 time.Time
}

func newMachine(t *testing.T, cfg OwnershipConfig) *machine {
	cfg.Name = "a"
	return &machine{t, NewOwnership(cfg), time.Unix(1000, 0)}
}

func (m *machine) at(ms int) time.Time { return m.t0.Add(time.Duration(ms) * time.Millisecond) }

// step passes an event, and checks the commands that follow, joined by commas.
func (m *machine) step(ms int, e Event, want string) {
	m.t.Helper()
	var got []string
	for _, c := range m.Step(m.at(ms), e) {
		got = append(got, c.String())
	}
	require.Equal(m.t, want, strings.Join(got, ", "), "%d ms, %T", ms, e)
}

// renewed returns a renewal with the ends of the leases by database, 0 for none.
func (m *machine) renewed(until ...int) LeaseRenewed {
	var e LeaseRenewed
	for _, ms := range until {
		if ms == 0 {
			e.Until = append(e.Until, time.Time{})
		} else {
			e.Until = append(e.Until, m.at(ms))
		}
	}
	return e
}

// change returns a state transition in the current term of a shard.
func (m *machine) change(shard int, state messages.ShardState, err error) ShardChanged {
	term := uint64(0)
	if shard < len(m.shards) {
		term = m.Term(shard)
	}
	return ShardChanged{shard, term, messages.ShardChange{State: state, Err: err}}
}

func (m *machine) recovering(shard int, epoch uint64) ShardChanged {
	e := m.change(shard, messages.ShardRecovering, nil)
	e.Epoch = epoch
	return e
}

func (m *machine) refused(shard int, owner string, left time.Duration) ShardChanged {
	return m.change(shard, messages.ShardFailed, &messages.HeldError{Shard: shard, Owner: owner, For: left})
}

// active makes this node the only member. It owns all shards, and its lease ends at 1500 ms.
func (m *machine) active() {
	m.Step(m.at(0), Ready{})
	m.Step(m.at(0), m.renewed(1500, 1500)) // an Ownership with one database ignores the second
	m.Step(m.at(0), OwnedRead{1, map[int]uint64{}})
	for s := range m.cfg.Shards {
		m.Step(m.at(1), m.recovering(s, 7))
		m.Step(m.at(1), m.change(s, messages.ShardActive, nil))
	}
	require.Len(m.t, m.Owned(messages.ShardActive), m.cfg.Shards)
}

// members returns members a, b, … in the given states.
func members(states ...MemberState) MembersChanged {
	var e MembersChanged
	for i, s := range states {
		name := string(rune('a' + i))
		e.Members = append(e.Members, Member{Name: name, State: s, Roles: RoleShards, GRPC: name + ":1"})
	}
	return e
}

func TestOwnershipStart(t *testing.T) {
	m := newMachine(t, OwnershipConfig{Shards: 2})
	m.step(0, Ready{}, "")
	m.step(1, m.renewed(1500), "read owned, announce active, acquire 0, acquire 1")
	m.step(2, m.recovering(0, 1), "")
	m.step(3, m.refused(1, "b", time.Second), "")
	require.True(t, m.Locate(0, m.at(3)).Coming)
	require.Equal(t, "active acquiring=1 recovering=0", m.String())
	m.step(4, m.change(0, messages.ShardActive, nil), "")
	require.True(t, m.Locate(0, m.at(4)).Here)
	require.False(t, m.Locate(0, m.at(1500)).Here, "the lease has ended, even without an event")
	require.True(t, m.Locate(1, m.at(4)).Coming, "b is not a member: its lease will end")

	// The shard is acquired again when b's lease has ended, after a second.
	m.step(900, Ticked{}, "")
	m.step(1100, Ticked{}, "acquire 1")
}

// TestOwnershipLapse checks invariant 4: the lease has lapsed if the answer to a renewal comes
// after the end of the previous lease.
func TestOwnershipLapse(t *testing.T) {
	m := newMachine(t, OwnershipConfig{Shards: 3})
	m.active()
	m.step(1600, m.renewed(2900), "lease lapsed, read owned")
	require.False(t, m.Locate(0, m.at(1600)).Here)
	m.step(1650, m.refused(0, "b", 0), "") // late, without effect
	m.step(1700, OwnedRead{1, map[int]uint64{0: 7, 1: 7, 2: 7}}, "")
	require.False(t, m.Locate(0, m.at(1700)).Here, "the answer belongs to an older ReadOwned")
	m.step(1800, OwnedRead{2, map[int]uint64{0: 7, 1: 8}}, "drop 1, drop 2, lease restored, acquire 1, acquire 2")
	require.True(t, m.Locate(0, m.at(1800)).Here)

	// Shard 1 was requested before a lapse and granted after it: the node serves it once the store
	// has confirmed it.
	m.step(3000, Ticked{}, "lease lapsed")
	m.step(3010, m.renewed(4500), "read owned")
	m.step(3020, m.recovering(1, 9), "")
	m.step(3030, OwnedRead{3, map[int]uint64{0: 7, 1: 9}}, "lease restored")
	m.step(3040, m.change(1, messages.ShardActive, nil), "")
	require.False(t, m.Locate(1, m.at(3040)).Here)
	m.step(3500, m.renewed(5000), "read owned")
	m.step(3510, OwnedRead{4, nil}, "")
	m.step(4000, m.renewed(5500), "read owned")
	m.step(4010, OwnedRead{5, map[int]uint64{0: 7, 1: 9}}, "")
	require.True(t, m.Locate(1, m.at(4010)).Here)
}

// TestOwnershipLapseInOneDatabase checks that a lapse in one of two databases stops only the shards
// of that database.
func TestOwnershipLapseInOneDatabase(t *testing.T) {
	m := newMachine(t, OwnershipConfig{Shards: 4, Databases: 2})
	m.active()
	m.step(1000, m.renewed(0, 2500), "")
	m.step(1600, Ticked{}, "lease lapsed")
	here := func(ms int) (out string) {
		for s := range 4 {
			if m.Locate(s, m.at(ms)).Here {
				out += fmt.Sprint(s)
			}
		}
		return out
	}
	require.Equal(t, "13", here(1600))
	m.step(2000, m.renewed(3500, 3500), "read owned")
	m.step(2010, OwnedRead{2, map[int]uint64{0: 7, 1: 7, 2: 7, 3: 7}}, "lease restored")
	require.Equal(t, "0123", here(2010))
	m.step(3600, Ticked{}, "lease lapsed, lease lapsed in database 1")
}

// TestOwnershipDrainsAfterLostAnswer checks invariant 5: the node drains every shard that the store
// may have for it, even after the answer to an Acquire was lost.
func TestOwnershipDrainsAfterLostAnswer(t *testing.T) {
	m := newMachine(t, OwnershipConfig{Shards: 1})
	m.step(0, Ready{}, "")
	m.step(0, m.renewed(1500), "read owned, announce active, acquire 0")
	m.step(10, OwnedRead{1, map[int]uint64{0: 3}}, "")              // ignored: an acquisition is under way
	m.step(20, m.change(0, messages.ShardFailed, errStoreDown), "") // the answer was lost
	m.step(30, DrainRequested{}, "announce draining, drain 0")
	m.step(40, m.change(0, messages.ShardFailed, errStoreDown), "")
	m.step(500, Ticked{}, "drain 0")
	m.step(510, m.change(0, messages.ShardIdle, nil), "released all")
	m.step(520, m.renewed(2000), "")
	m.step(530, DrainRequested{}, "")

	// The store may also have a shard that this process has never acquired.
	m = newMachine(t, OwnershipConfig{Shards: 1, NoShards: true})
	m.step(0, m.renewed(1500), "read owned")
	m.step(10, OwnedRead{1, map[int]uint64{0: 3}}, "drain 0")
}

// TestOwnershipAcquiresFailedShardsAgain checks that only a permanent failure leaves a shard
// failed.
func TestOwnershipAcquiresFailedShardsAgain(t *testing.T) {
	m := newMachine(t, OwnershipConfig{Shards: 2})
	m.active()
	m.step(10, m.change(0, messages.ShardFailed, errStoreDown), "")
	m.step(100, Ticked{}, "")
	m.step(300, Ticked{}, "acquire 0")
	m.step(310, m.recovering(0, 8), "")
	m.step(320, m.change(0, messages.ShardFailed, &messages.LogGapError{}), "")
	m.step(1400, Ticked{}, "")
	require.Equal(t, "active active=1 failed=0", m.String())
	m.step(1410, m.change(1, messages.ShardFailed, &messages.StaleEpochError{}), "acquire 1")
	m.step(1420, m.change(9, messages.ShardFailed, errStoreDown), "")
	m.step(1430, LeaseLost{}, "drop 0, drop 1")
	require.Equal(t, "active acquiring=0-1", m.String(), "nothing is acquired without a lease")
}

// TestOwnershipLimitsDraining checks invariant 6: at most MaxDraining shards drain at once, and the
// node serves the others meanwhile.
func TestOwnershipLimitsDraining(t *testing.T) {
	m := newMachine(t, OwnershipConfig{Shards: 16})
	m.active()
	drains := func(commands []Command) (shards []int) {
		for _, c := range commands {
			if d, ok := c.(Drain); ok {
				shards = append(shards, d.Shard)
			}
		}
		return shards
	}
	require.Empty(t, drains(m.Step(m.at(10), members(MemberActive, MemberActive))))
	require.Empty(t, drains(m.Step(m.at(1000), Ticked{})), "another member may come")
	first := drains(m.Step(m.at(1010), Ticked{}))
	require.Len(t, first, MaxDraining)
	require.Equal(t, "b", m.Locate(first[0], m.at(1010)).Owner)
	require.Equal(t, "b:1", m.Locate(first[0], m.at(1010)).Address)
	require.Len(t, m.Owned(messages.ShardActive), 16-MaxDraining)

	commands := m.Step(m.at(1020), m.change(first[0], messages.ShardIdle, nil))
	require.Equal(t, NotifyReleased{first[0], "b"}, commands[0])
	second := drains(commands)
	require.Len(t, second, 1, "the next one")
	require.NotContains(t, first, second[0])
	// After a takeover by another member there is nothing to release: the next shard drains.
	require.Len(t, drains(m.Step(m.at(1030), m.change(first[1], messages.ShardFailed, &messages.StaleEpochError{}))), 1)
}

// TestOwnershipAcquiresReleasedShardsAtOnce checks that a notification of a release ends the wait
// before the next attempt.
func TestOwnershipAcquiresReleasedShardsAtOnce(t *testing.T) {
	m := newMachine(t, OwnershipConfig{Shards: 2})
	m.step(0, members(MemberActive, MemberActive), "")
	m.step(0, Ready{}, "")
	m.step(1, m.renewed(1500), "read owned, announce active, acquire 0")
	m.step(40, members(MemberActive, MemberDraining), "acquire 1")
	m.step(50, ReleasedByPeer{1}, "")
	m.step(60, m.refused(1, "b", 0), "acquire 1") // the release was reported during the acquisition
	m.step(70, m.refused(1, "b", 0), "")
	require.Equal(t, "b", m.Locate(1, m.at(70)).Owner, "b serves the shard until it has drained")
	m.step(80, ReleasedByPeer{1}, "acquire 1")
}

func TestOwnershipLimitsAcquisitions(t *testing.T) {
	m := newMachine(t, OwnershipConfig{Shards: 2*acquiresPerTick + 1})
	acquired := func(commands []Command) (n int) {
		for _, c := range commands {
			if _, ok := c.(Acquire); ok {
				n++
			}
		}
		return n
	}
	m.step(0, Ready{}, "")
	require.Equal(t, acquiresPerTick, acquired(m.Step(m.at(0), m.renewed(1500))))
	require.Equal(t, acquiresPerTick, acquired(m.Step(m.at(50), Ticked{})))
	require.Equal(t, 1, acquired(m.Step(m.at(100), Ticked{})))
}

// TestLocateDrainingShard checks that a node may still serve a draining shard while its lease
// holds, but does not report itself as the owner.
func TestLocateDrainingShard(t *testing.T) {
	m := newMachine(t, OwnershipConfig{Shards: 2})
	m.active()
	m.step(10, DrainRequested{}, "announce draining, drain 0, drain 1")
	l := m.Locate(0, m.at(20))
	require.True(t, l.Leaving)
	require.False(t, l.Here)
	require.False(t, l.Coming)
	require.Error(t, l.Err())
	require.False(t, m.Locate(0, m.at(1500)).Leaving, "outside the lease")
	m.step(30, m.change(0, messages.ShardIdle, nil), "")
	require.False(t, m.Locate(0, m.at(40)).Leaving)
	m.step(1600, Ticked{}, "lease lapsed")
	m.step(1700, m.renewed(3200), "read owned")
	require.False(t, m.Locate(1, m.at(1800)).Leaving, "another node may have taken the shard")
}

// TestLocateDuringHandOver checks that Locate returns the old owner until it has reported the
// release, and then this node.
func TestLocateDuringHandOver(t *testing.T) {
	m := newMachine(t, OwnershipConfig{Shards: 2})
	m.step(0, members(MemberActive, MemberActive), "")
	m.step(0, Ready{}, "")
	m.step(1, m.renewed(1500), "read owned, announce active, acquire 0")
	m.step(2, m.refused(0, "b", time.Second), "")
	require.Equal(t, "b", m.Locate(0, m.at(2)).Owner)
	m.step(3, ReleasedByPeer{0}, "acquire 0")
	l := m.Locate(0, m.at(3))
	require.True(t, l.Coming)
	require.Equal(t, "a", l.Owner)
	m.step(4, m.refused(0, "b", time.Second), "") // b has not released the shard yet, or has acquired it again
	require.Equal(t, "b", m.Locate(0, m.at(4)).Owner)
}
