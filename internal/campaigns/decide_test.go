package campaigns

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"footfall/behavior"
	"footfall/messages"
	"footfall/messages/footfallv1"
)

// The split has the right share in every shard, and two salts hold out independent customers.
func TestHeldOut(t *testing.T) {
	const customers, shards = 64_000, 16
	byShard, both := make([]int, shards), 0
	for i := range customers {
		id := fmt.Sprint(100_000 + i)
		require.False(t, HeldOut("salt1", id, 0))
		if HeldOut("salt1", id, 0.1) {
			if byShard[messages.ShardOf(id, shards)]++; HeldOut("salt2", id, 0.1) {
				both++
			}
		}
	}
	for _, n := range byShard {
		require.InDelta(t, customers/shards/10, n, 80)
	}
	require.InDelta(t, customers/100, both, 100)
}

func TestFrequencyCap(t *testing.T) {
	const start = 20_000 * dayMillis
	var rec behavior.Record
	apply := func(ev *footfallv1.Event) {
		var flat behavior.Event
		require.NoError(t, behavior.Flatten(ev, &flat))
		rec, _ = behavior.Apply(rec, &flat, behavior.NewCalendar(time.UTC))
	}
	named := func(name string) campaign { return campaign{Campaign: &footfallv1.Campaign{Name: name}} }
	isCapped := func(campaigns uint32, day int64) bool {
		return named("next").decide("ann", rec, &footfallv1.FrequencyCap{Campaigns: campaigns, Days: 7}, start+day*dayMillis) == behavior.Capped
	}

	outside := named("sent").receipt("ann", start) // another tool has used the name before
	outside.EventId = "outside"
	apply(outside)
	require.True(t, rec.Received("sent"))
	apply(named("held").assignment("ann", rec, behavior.HeldOut, start+7*dayMillis))
	apply(named("refused").assignment("ann", rec, behavior.NoConsent, start+7*dayMillis))
	apply(named("sent").assignment("ann", rec, behavior.Treated, start+8*dayMillis))
	require.False(t, rec.Received("sent"), "that was the other tool's campaign")
	require.True(t, named("sent").awaitsSend(rec))
	require.True(t, isCapped(2, 8), "a waiting send counts")
	apply(named("sent").receipt("ann", start+10*dayMillis))
	require.False(t, named("sent").awaitsSend(rec))
	require.False(t, isCapped(3, 10), "a send counts once, and a suppression does not")
	require.False(t, isCapped(2, 14), "the period has passed for the first")
	require.True(t, isCapped(1, 16), "a late send counts from its time")
	require.False(t, isCapped(1, 17))
	require.False(t, isCapped(0, 10))

	one := &footfallv1.FrequencyCap{Campaigns: 1, Days: 7}
	apply(named("waits").assignment("ann", rec, behavior.Treated, start+20*dayMillis))
	require.False(t, named("waits").exceedsCap(rec, one, start+27*dayMillis))
	apply(named("later").assignment("ann", rec, behavior.Treated, start+28*dayMillis))
	require.True(t, named("waits").exceedsCap(rec, one, start+28*dayMillis), "both would be sent at once")
	require.False(t, named("later").exceedsCap(rec, one, start+28*dayMillis))
}
