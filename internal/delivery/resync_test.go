package delivery

import (
	"fmt"
	"net/http"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"footfall/messages/footfallv1"
)

func TestSelectionOfResync(t *testing.T) {
	repeat := func(change, entryCause string) *footfallv1.Transition {
		return &footfallv1.Transition{Audience: "a", Change: change, Cause: "resync", Routing: &footfallv1.TransitionRouting{Repeat: true, Entry: 1, EntryCause: entryCause}}
	}
	transitions := map[string]*footfallv1.Transition{
		"member": repeat("entered", "event"), "imported": repeat("entered", "import"), "stranger": repeat("left", ""),
		"entry": {Audience: "a", Change: "entered", Cause: "resync"}, "exit": {Audience: "a", Change: "left", Cause: "resync"},
		"end":   {Change: "resynced", Cause: "resync"},
		"later": {Audience: "a", Change: "left", Cause: "rule", Routing: &footfallv1.TransitionRouting{Entry: 1, EntryCause: "resync"}},
	}
	for _, c := range []struct {
		d    Destination
		want []string
	}{
		{Destination{Causes: DefaultCauses}, []string{"member", "stranger", "entry", "exit", "end", "later"}},
		{Destination{Causes: []string{"import"}}, []string{"imported", "stranger", "entry", "exit", "end", "later"}},
		{Destination{Causes: DefaultCauses, Audiences: []string{"b"}}, []string{"end"}},
		{Destination{Causes: DefaultCauses, Changes: []string{"entered"}}, nil},
		{Destination{Causes: DefaultCauses, Changes: []string{"left"}}, nil},
		{Destination{Causes: []string{"event", "resync"}, Changes: []string{"entered"}}, []string{"member", "entry"}},
		{Destination{Causes: []string{"event", "resync"}, Changes: []string{"left"}}, []string{"exit"}},
	} {
		var got []string
		for name, tr := range transitions {
			if c.d.selects(tr, 0) {
				got = append(got, name)
			}
		}
		require.ElementsMatch(t, c.want, got, "%+v", c.d)
	}
}

// Of the transitions before a resynchronisation, only the notices to forget are sent. Its end
// follows its entries, also a slow one. A destination whose position was lost gets all of it, and a
// new one nothing.
func TestResync(t *testing.T) {
	const first = 1 << 50
	s := openStore(t)
	old, lost, added := receive(t, func(w http.ResponseWriter, _ *http.Request, _ call) bool {
		w.WriteHeader(http.StatusServiceUnavailable)
		return false
	}), receive(t, nil), receive(t, nil)
	o := own(t, s, 1, nil, old.destination("old"))
	notice := transition("erased", 0)
	notice.Change, notice.Cause = "left", "erase"
	o.commit(0, 0, transition("stale", 0), notice)
	o.stop()
	var repeated []*footfallv1.Transition
	for i := range 10 {
		repeated = append(repeated, transition(fmt.Sprint("c", i), 0))
		repeated[i].Cause = "resync"
	}
	end := transition("", 0)
	end.Change, end.Cause, end.Audience = "resynced", "resync", ""
	last := o.commit(0, first-1, append(repeated, end)...)

	var failures atomic.Int64
	old.change(func(w http.ResponseWriter, _ *http.Request, c call) bool {
		if c.CustomerID == "c0" && failures.Add(1) < 5 {
			w.WriteHeader(http.StatusServiceUnavailable)
			return false
		}
		return true
	})
	o = own(t, s, 1, func(o *Options) {
		o.Customers = neverErased{resync: &footfallv1.Resync{First: first, Destinations: []string{"old", "lost"}}}
	}, old.destination("old"), lost.destination("lost"), added.destination("added"))
	o.commit(0, last, transition("live", 0))
	require.Eventually(t, func() bool {
		return len(added.got("live")) > 0 && len(old.got("")) > 0 && len(lost.got("")) > 0 &&
			!slices.ContainsFunc(o.service.Destinations(), func(d *footfallv1.Destination) bool { return d.GetWaiting() > 0 })
	}, within, time.Millisecond)
	o.stop()
	require.Len(t, added.accepted, 1)
	require.Len(t, lost.accepted, len(repeated)+2)
	require.Len(t, old.accepted, len(repeated)+3)
	require.Len(t, old.got("erased"), 1)
	index := func(customer string) int {
		return slices.IndexFunc(old.accepted, func(c call) bool { return c.CustomerID == customer })
	}
	require.Greater(t, index(""), index("c0"))
	require.Equal(t, "audience.resynced", old.accepted[index("")].Type)
}
