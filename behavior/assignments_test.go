package behavior

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestAssignments(t *testing.T) {
	const day = 20_000 * 86_400_000
	var changes Changes
	env := Env{Calendar: NewCalendar(time.UTC), Changes: &changes}
	buyer := func() Record {
		rec, _, _ := env.Apply(nil, &Event{Kind: Purchase, ID: 1, EventID: "o", Revision: 1, Time: day, Spend: 10_000, Lines: []Line{{Amount: 10_000}}})
		return rec
	}
	assign := func(rec *Record, campaign string, group Group, others uint32) (out Outcome) {
		*rec, out, _ = env.Apply(*rec, &Event{Kind: CampaignAssigned, Name: campaign, Group: group, OtherGroups: others, Time: day + 86_400_000})
		require.NoError(t, rec.Validate())
		return out
	}

	a := buyer()
	require.Equal(t, Applied, assign(&a, "spring", NoConsent, 0))
	require.Equal(t, NoConsent, a.Group("spring"))
	require.Equal(t, Applied, assign(&a, "spring", HeldOut, 0))
	require.Equal(t, Repeated, assign(&a, "spring", Treated, 0), "the first group holds")
	require.Equal(t, Repeated, assign(&a, "summer", Treated, 0), "this decision has not seen the other campaign")
	require.Equal(t, Applied, assign(&a, "summer", Treated, 1))
	require.Equal(t, []Group{HeldOut, Treated, 0}, []Group{a.Group("spring"), a.Group("summer"), a.Group("autumn")})
	require.Equal(t, buyer().Lifetime(), a.Lifetime(), "an assignment is no activity")
	require.Equal(t, buyer().LastEvent(), a.LastEvent())
	added, err := DecodeAssignments(changes.Assignments)
	require.NoError(t, err)
	require.Equal(t, []Assignment{{"spring", HeldOut, day + 86_400_000}, {"summer", Treated, day + 86_400_000}}, added)

	b := buyer()
	assign(&b, "spring", Treated, 0)
	assign(&b, "summer", Treated, 1)
	ab, ba := env.Merge(slices.Clone(a), History{Record: b}, "x", 0), env.Merge(slices.Clone(b), History{Record: a}, "x", 0)
	require.Equal(t, slices.Collect(ab.Assignments), slices.Collect(ba.Assignments))
	require.Equal(t, []Group{Merged, Treated}, []Group{ab.Group("spring"), ab.Group("summer")})
	all := map[string]Participation{"stale": {}}
	ab.Participations(all)
	require.Len(t, all, 2)
	require.Equal(t, []Group{Merged, Treated}, []Group{all["spring"].Group, all["summer"].Group})

	redirect := RedirectTo("other", day, env.Calendar)
	require.Equal(t, Repeated, assign(&redirect, "spring", Treated, 0))
	require.False(t, changes.Unassigned)
	env.Clear(ab)
	require.True(t, changes.Unassigned)
}
