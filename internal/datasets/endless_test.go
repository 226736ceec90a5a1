package datasets_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"footfall/behavior"
	"footfall/deploy/local"
	"footfall/internal/datasets"
	"footfall/internal/datasets/datasetstest"
	"footfall/messages"
)

// The endless shop has an order at least every quarter of an hour, over both changes of daylight
// saving time and long after its data have ended. No order comes twice.
func TestEndless(t *testing.T) {
	local.SkipUnlessHeavy(t)
	opt := datasetstest.Options(t)
	opt.ShiftDays = 7 * 100
	d, err := datasets.Open(t.Context(), "completejourney", opt)
	require.NoError(t, err)
	cal, first := behavior.NewCalendar(d.Location), d.LastDay-48
	validator := messages.Validator{Currency: d.Currency}
	ids, perDay := map[string]bool{}, map[int32]int{}
	var sequence uint64
	var last time.Time
	for ev, err := range d.Endless(t.Context(), first, 5) {
		require.NoError(t, err)
		at := ev.GetTime().AsTime()
		day := cal.DayOf(at)
		if day > first+370 {
			break
		}
		sequence++
		require.Equal(t, sequence, ev.GetSequence())
		require.False(t, at.Before(last))
		if day >= first && ev.GetPurchase() != nil {
			require.Nil(t, validator.Validate(ev))
			if perDay[day]++; perDay[day] == 1 {
				require.True(t, at.Equal(cal.EndOfDay(day-1)), "the first order of a day is at %v", at)
			} else {
				require.Less(t, at.Sub(last), 15*time.Minute)
			}
			require.False(t, ids[ev.GetEventId()] || ids[ev.GetPurchase().GetBasketId()])
			ids[ev.GetEventId()], ids[ev.GetPurchase().GetBasketId()] = true, true
		}
		last = at
	}
	require.Len(t, perDay, 371)

	// Each day has as many orders as in the data.
	for ev, err := range d.Events(t.Context()) {
		require.NoError(t, err)
		if day := cal.DayOf(ev.GetTime().AsTime()); day >= first && day < first+35 && ev.GetPurchase() != nil {
			perDay[day]--
			perDay[day+35]--
		}
	}
	for day := first; day < first+70; day++ {
		require.Zero(t, perDay[day], behavior.FormatDate(day))
	}
}
