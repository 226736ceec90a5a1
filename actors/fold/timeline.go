package fold

import (
	"strings"

	"footfall/behavior"
	"footfall/messages"
	"footfall/messages/footfallv1"
)

// Timeline is the time of a shard as its log defines it. A copy is a snapshot that does not change
// with the fold.
type Timeline struct {
	// Calendar maps instants to days, by the time zone offsets in the log's rules.
	Calendar *behavior.Calendar
	Clock    footfallv1.ClockMode
	// Ticked is set once a day has ended. Then LastTick is the last ended day and DayEnd its last
	// instant, in Unix milliseconds.
	Ticked   bool
	LastTick int32
	DayEnd   int64
}

// AsOf returns the instant for which a customer's features are computed. Under the wall clock that
// is now; under a driven clock, the later of the end of the last day and the customer's last event.
// All times are Unix milliseconds.
func (t *Timeline) AsOf(lastEvent, now int64) int64 {
	if t.Clock == footfallv1.ClockMode_CLOCK_MODE_WALL {
		return now
	}
	if t.Ticked {
		return max(t.DayEnd, lastEvent)
	}
	return lastEvent
}

// guestRetentionDays is how long a guest without orders is kept after the last event.
const guestRetentionDays = 35

// Expired reports whether a record belongs to a guest without orders whose retention has ended.
// Such a record counts as absent, even if it has not been removed yet.
func (t *Timeline) Expired(id string, rec behavior.Record) bool {
	return t.Ticked && len(rec) > 0 && !rec.IsPage() && strings.HasPrefix(id, messages.GuestPrefix) && !rec.HasOrders() && rec.NewestDay()+guestRetentionDays <= t.LastTick
}
