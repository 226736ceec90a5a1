package fold

import (
	"crypto/rand"
	"time"

	"google.golang.org/protobuf/proto"

	"footfall/behavior"
	"footfall/messages"
	"footfall/messages/footfallv1"
)

// eraseKeyBytes is the length of the key for [HashErased].
const eraseKeyBytes = 16

// DefaultRules returns the rules for a log that has none: the offsets of a time zone by this
// machine's time zone data, and a new erase key.
func DefaultRules(loc *time.Location) *footfallv1.Rules {
	r := messages.DefaultRules()
	r.ZoneStarts, r.ZoneOffsets = behavior.NewCalendar(loc).Offsets()
	r.EraseKey = make([]byte, eraseKeyBytes)
	_, _ = rand.Read(r.EraseKey) // never fails
	return r
}

// SetRules applies rules to the following records. Days that have ended keep their time zone
// offsets.
func (f *Fold) SetRules(r *footfallv1.Rules) error {
	calendar, err := behavior.CalendarOf(r)
	if err != nil {
		return err
	}
	checked, err := messages.NewRules(r)
	if err != nil {
		return err
	}
	own := proto.CloneOf(r)
	if f.rules != nil {
		own.EraseKey = f.rules.GetEraseKey()
		if f.Ticked {
			calendar = behavior.Splice(f.Calendar, calendar, f.LastTick)
			own.ZoneStarts, own.ZoneOffsets = calendar.Offsets()
		}
	}
	f.rules, f.Calendar, f.validator.Rules, f.tombstones.key = own, calendar, checked, own.GetEraseKey()
	if f.Ticked {
		f.endDay(f.LastTick)
	}
	return nil
}
