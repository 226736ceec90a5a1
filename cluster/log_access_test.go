package cluster

import (
	"testing"

	"github.com/stretchr/testify/require"
)

// logMachine is member a beside an active member b, with a lease that does not end.
type logMachine struct{ *machine }

func newLogMachine(t *testing.T) logMachine {
	m := logMachine{newMachine(t, OwnershipConfig{Shards: 1})}
	m.active()
	m.Step(m.at(1), m.renewed(1e9))
	m.other(1, false)
	return m
}

// other gossips whether b has lost the log.
func (m logMachine) other(ms int, lost bool) {
	e := members(MemberActive, MemberActive)
	e.Members[1].LogLost = lost
	m.Step(m.at(ms), e)
}

func (m logMachine) own(ms int, lost bool) { m.Step(m.at(ms), LogChanged{lost}) }

func (m logMachine) requireState(ms int, want MemberState, cutOff bool) {
	m.t.Helper()
	m.Step(m.at(ms), Ticked{})
	require.Equal(m.t, want, m.State(), "%d ms", ms)
	require.Equal(m.t, cutOff, m.CutOff(), "%d ms", ms)
	if want == MemberDisconnected {
		require.Equal(m.t, []string{"b"}, m.Owners())
	}
}

func TestLogLostByOneMember(t *testing.T) {
	m := newLogMachine(t)
	m.own(1000, true) // a fail-over
	m.own(8000, false)
	m.requireState(20_000, MemberActive, false)

	m.own(20_000, true)
	m.requireState(27_900, MemberActive, false)
	m.requireState(28_000, MemberDisconnected, true)
	m.own(30_000, false)
	m.own(39_000, true) // the probation begins again
	m.own(40_000, false)
	m.requireState(49_900, MemberDisconnected, false)
	m.requireState(50_000, MemberActive, false)

	// A relapse doubles the probation, and a quiet time resets it.
	for _, c := range []struct{ lost, probation int }{{60_000, 20_000}, {100_000, 40_000}, {500_000, 10_000}} {
		m.own(c.lost, true)
		m.requireState(c.lost+8000, MemberDisconnected, true)
		m.own(c.lost+10_000, false)
		m.requireState(c.lost+10_000+c.probation-100, MemberDisconnected, false)
		m.requireState(c.lost+10_000+c.probation, MemberActive, false)
	}
}

func TestLogLostByAllMembers(t *testing.T) {
	m := newLogMachine(t)
	m.own(1000, true)
	m.other(6000, true) // b notices the outage later, and its end earlier
	m.requireState(60_000, MemberActive, false)
	m.other(60_000, false)
	m.requireState(65_000, MemberActive, false)
	m.own(65_000, false)

	// b has taken the shards. It keeps them when it loses the log, too, until a reaches it.
	m.own(70_000, true)
	m.requireState(78_000, MemberDisconnected, true)
	m.other(80_000, true)
	m.requireState(200_000, MemberDisconnected, false)
	m.own(200_000, false)
	m.requireState(200_000, MemberActive, false)
}

// A member that starts without the log takes no shards from members that reach it.
func TestLogLostFromTheStart(t *testing.T) {
	m := logMachine{newMachine(t, OwnershipConfig{Shards: 2})}
	m.own(0, true)
	m.other(0, false)
	m.step(0, Ready{}, "")
	m.step(1, m.renewed(1e9), "read owned, announce disconnected")
	m.own(2, false)
	m.requireState(2, MemberActive, false)
}
