package fold

import (
	"slices"
	"time"

	"footfall/actors/audiences"
	"footfall/behavior"
	"footfall/messages/footfallv1"
)

// ImportProducer is the prefix of the producer names of imports.
const ImportProducer = "import-"

// Trigger returns the trigger of the audience transitions that follow from the current event. It is
// 0 if an import only repeats what is known. now is the wall clock; it affects no folded state.
func (f *Fold) Trigger(out behavior.Outcome, now func() time.Time) audiences.Trigger {
	kind, cause := f.event.Kind, audiences.Event
	switch {
	case kind == behavior.Erase:
		return audiences.Trigger(audiences.Erase)
	case kind == behavior.Identify:
		cause = audiences.Merge
	case out == behavior.Corrected || kind == behavior.Void:
		cause = audiences.Correction
	}
	const silent = audiences.Imported | audiences.Trigger(audiences.Import)
	isOrder := kind == behavior.Purchase || kind == behavior.Refund
	switch {
	case !f.imported:
		return audiences.Trigger(cause)
	case out == behavior.Repeated && kind == behavior.Refund: // it may cover more live refunds now
		return silent
	case out == behavior.Repeated || f.sameSettings:
		return 0
	case (isOrder || kind == behavior.Void) && f.isRecent(now):
		if kind == behavior.Void { // its order may be older
			return silent
		}
		return audiences.Imported | audiences.Trigger(cause)
	case isOrder || kind == behavior.Void || kind == behavior.Retract || kind == behavior.Identify:
		return silent | audiences.History
	default:
		return silent
	}
}

// isRecent reports whether the current event lies in the recent period, both by the shard's clock
// and by the time of its export. The latter matters if a driven clock passes through the history.
func (f *Fold) isRecent(now func() time.Time) bool {
	limit := f.event.Time + audiences.RecentPeriod.Milliseconds()
	hasTime := f.Ticked || f.Clock == footfallv1.ClockMode_CLOCK_MODE_WALL
	return hasTime && f.event.AsOf <= limit && f.AsOf(0, now().UnixMilli()) <= limit
}

// hasSettings reports whether a customer has the values of a profile or consent event.
func hasSettings(rec behavior.Record, ev *behavior.Event) bool {
	if !rec.Exists() {
		return false
	}
	if ev.Kind == behavior.Consent {
		granted, until := rec.Consent(ev.Name, 0)
		return granted == ev.Granted && until == ev.Until
	}
	return !slices.ContainsFunc(ev.Attributes, func(a behavior.Attribute) bool { return rec.Attribute(a.Key) != a.Value })
}
