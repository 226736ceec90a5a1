package actors

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"footfall/actors/fold"
	"footfall/behavior"
	"footfall/messages"
)

// TestRules changes the rules of a running node whose time zone data have changed. Days that have
// ended stay, and a new owner continues with the changed rules and the same erase key.
func TestRules(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newTestNode(t, nil)
		n.start()
		defer func() { n.stop() }() // the last host
		first, err := n.host.Rules(t.Context(), 0)
		require.NoError(t, err)
		require.Equal(t, messages.DefaultRules().GetEarliestDate(), first.GetRules().GetEarliestDate())
		require.Len(t, first.GetRules().GetEraseKey(), 16)
		old, err := behavior.CalendarOf(first.GetRules())
		require.NoError(t, err)
		require.Equal(t, behavior.NewCalendar(newYork), old)

		late := time.Date(2017, 1, 2, 5, 30, 0, 0, time.UTC) // in New York half an hour after midnight
		n.publish(purchase("900", "b-1", day1, "10.00"))
		_, err = n.host.Tick(t.Context(), "2017-01-01")
		require.NoError(t, err)
		n.publish(purchase("900", "b-2", late, "10.00"), purchase("900", "b-3", late.AddDate(0, 0, 1), "10.00"))
		require.NoError(t, n.host.WaitIdle(t.Context(), false))

		changed := fold.DefaultRules(time.FixedZone("Alaska", -9*3600))
		changed.EarliestDate = "2000-01-01"
		require.NoError(t, n.host.SetRules(t.Context(), changed))
		require.NoError(t, n.host.WaitIdle(t.Context(), false))
		check := func() {
			t.Helper()
			now, err := n.host.Rules(t.Context(), 0)
			require.NoError(t, err)
			require.Equal(t, "2017-01-01", now.GetLastTick())
			require.Equal(t, "2000-01-01", now.GetRules().GetEarliestDate())
			require.Equal(t, first.GetRules().GetEraseKey(), now.GetRules().GetEraseKey())
			cal, err := behavior.CalendarOf(now.GetRules())
			require.NoError(t, err)
			ended, err := behavior.ParseDate("2017-01-01")
			require.NoError(t, err)
			require.Equal(t, behavior.Splice(old, behavior.NewCalendar(time.FixedZone("Alaska", -9*3600)), ended), cal)
			a, err := n.host.Ask(t.Context(), "900")
			require.NoError(t, err)
			require.Equal(t, cal, a.Calendar)
			endpoint := messages.Validator{Shards: n.cfg.Shards, Currency: "USD", Rules: n.host.EventRules()}
			require.Nil(t, endpoint.Validate(purchase("900", "b", time.Date(2000, 1, 2, 0, 0, 0, 0, time.UTC), "1.00")))
			require.NotNil(t, endpoint.Validate(purchase("900", "b", time.Date(1999, 12, 31, 0, 0, 0, 0, time.UTC), "1.00")))
		}
		check()
		n.verify()
		n.stop()
		n.cfg.Location = time.UTC // another node's data do not matter
		n.start()
		check()
		n.verify()

		changed.ZoneStarts = nil
		var fieldErr *messages.FieldError
		require.ErrorAs(t, n.host.SetRules(t.Context(), changed), &fieldErr)
	})
}
