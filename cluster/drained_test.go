package cluster

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"footfall/messages"
	"footfall/store"
)

// documents is a store that has only documents of one kind. Between a read and a write, another
// operator may write.
type documents struct {
	store.LeaseStore
	stored  messages.Document
	between func()
}

func (d *documents) Documents(context.Context, messages.DocumentKind) ([]messages.Document, error) {
	read := d.stored
	if d.between != nil {
		between := d.between
		d.between = nil
		between()
	}
	if read.Generation == 0 {
		return nil, nil
	}
	return []messages.Document{read}, nil
}

func (d *documents) PutDocument(_ context.Context, kind messages.DocumentKind, name string, generation uint64, body []byte) error {
	if generation != d.stored.Generation {
		return &messages.GenerationError{Kind: kind, Name: name, Want: generation, Have: d.stored.Generation}
	}
	d.stored = messages.Document{Kind: kind, Name: name, Generation: generation + 1, Body: body}
	return nil
}

// drainable returns member a of a cluster in which b is active, c is missing, and g only scores.
func drainable(t *testing.T) (*Members, *documents) {
	d := &documents{}
	gossip := startMember(t, memberConfig("a"))
	r, err := NewReconciler(ReconcilerConfig{Ownership: OwnershipConfig{Name: "a", Shards: 4}, Incarnation: "a1", Now: realNow}, nil, nil, gossip)
	require.NoError(t, err)
	m := &Members{store: d, gossip: gossip, reconciler: r}
	now := realNow()
	r.own.Step(now, MembersChanged{[]Member{
		{Name: "a", State: MemberActive, Roles: RoleShards},
		{Name: "b", State: MemberActive, Roles: RoleShards},
		{Name: "g", State: MemberActive, Roles: RoleInference},
	}})
	r.own.Step(now, PlacesRead{Leases: []messages.Lease{{Member: "c", Incarnation: "c1", Left: -time.Hour}}})
	r.own.Step(now, Ready{})
	r.own.Step(now, LeaseRenewed{[]time.Time{now.Add(time.Hour)}})
	return m, d
}

func (m *Members) requireDrained(t *testing.T, names ...string) {
	t.Helper()
	have, err := readDrained(t.Context(), m.store)
	require.NoError(t, err)
	require.Equal(t, names, have)
}

func TestDrainMembers(t *testing.T) {
	t.Parallel()
	m, d := drainable(t)
	ctx := t.Context()
	require.ErrorContains(t, m.DrainMembers(ctx, []string{"b", "typo"}, true), "there is no member typo:")
	require.ErrorContains(t, m.DrainMembers(ctx, []string{"a", "b"}, false), "--force")
	require.Zero(t, d.stored.Generation)

	// Two operators drain different members at the same time.
	d.between = func() { require.NoError(t, m.DrainMembers(ctx, []string{"c"}, false)) }
	require.NoError(t, m.DrainMembers(ctx, []string{"b"}, false))
	m.requireDrained(t, "b", "c")
	require.EqualValues(t, 2, d.stored.Generation)
	require.NoError(t, m.DrainMembers(ctx, []string{"c", "b"}, false))
	require.EqualValues(t, 2, d.stored.Generation, "the second time changes nothing")
	require.ErrorContains(t, m.DrainMembers(ctx, []string{"a"}, false), "--force")
	require.NoError(t, m.DrainMembers(ctx, []string{"a"}, true))

	require.ErrorContains(t, m.AdmitMembers(ctx, []string{"typo"}), "there is no member typo:")
	require.NoError(t, m.AdmitMembers(ctx, []string{"b", "a"}))
	m.requireDrained(t, "c")
}

// Drained members, and members whose lease has expired, keep their place.
func TestAbsentMembersKeepTheirPlace(t *testing.T) {
	t.Parallel()
	m := newMachine(t, OwnershipConfig{Shards: 12})
	m.active()
	m.Step(m.at(10), members(MemberActive, MemberActive, MemberActive))
	m.Step(m.at(10), PlacesRead{Drained: []string{"b"}, Leases: []messages.Lease{{Member: "d", Left: -time.Hour}}})
	require.Equal(t, Place(12, []string{"a", "c"}, []string{"b", "d"}), m.Owners())
}
