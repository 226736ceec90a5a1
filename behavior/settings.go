package behavior

import (
	"cmp"
	"encoding/binary"
	"iter"
	"math"
	"slices"
	"strings"

	"footfall/messages"
)

// setting is a value of an attribute, or a decision about a purpose. An attribute without a value
// was removed; it is kept, so that an older value does not come back.
//
// Lists of settings are sorted by key, and the first setting of a key applies. If that one was
// imported, the settings that would apply after a retract follow it.
type setting struct {
	key, value string
	at         int64
	// event is the key of the event, source its import; 0 for a live event.
	event, source uint64
	// asOf orders settings with the same time: an export gives a customer's current values with the
	// time of an order. It is 0 for a live event, and maxAsOf for a live refusal of consent.
	asOf int64
	// public is set if a web page has set the attribute (revision 0).
	public bool
	// granted and until belong to a consent.
	granted bool
	until   int64
}

// maxFallbacks bounds the settings of one key.
const maxFallbacks = 8

// maxAsOf is the largest as-of that a setting can store.
const maxAsOf = 1<<48 - 1

// The flags of an encoded setting.
const (
	settingPublic = 1 << iota
	settingGranted
	settingSource
	settingAsOf
)

func (r *reader) setting() setting {
	flags := r.number(1)
	s := setting{at: int64(r.number(6)), event: r.number(5), public: flags&settingPublic != 0, granted: flags&settingGranted != 0}
	if flags&settingSource != 0 {
		s.source = r.number(8)
	}
	if flags&settingAsOf != 0 {
		s.asOf = int64(r.number(6))
	}
	s.until, s.key, s.value = int64(r.uvarint()), r.text(), r.text()
	return s
}

func appendSettings(b []byte, list []setting) []byte {
	for i := range list {
		s := &list[i]
		b = append(b, byte(bit(s.public, settingPublic)|bit(s.granted, settingGranted)|bit(s.source != 0, settingSource)|bit(s.asOf != 0, settingAsOf)))
		b = appendNumber(appendNumber(b, 6, uint64(s.at)), 5, s.event)
		if s.source != 0 {
			b = binary.LittleEndian.AppendUint64(b, s.source)
		}
		if s.asOf != 0 {
			b = appendNumber(b, 6, uint64(s.asOf))
		}
		b = appendText(appendText(binary.AppendUvarint(b, uint64(s.until)), s.key), s.value)
	}
	return b
}

// settings yields the settings of a part that apply.
func (r Record) settings(part byte) iter.Seq[setting] {
	return func(yield func(setting) bool) {
		for list, previous := r.part(part), ""; list.more(); {
			s := list.setting()
			if s.key != previous && !yield(s) {
				return
			}
			previous = s.key
		}
	}
}

// compareAges orders settings by key, and then by precedence: attributes from web pages come last,
// otherwise the newest comes first.
func compareAges(a, b setting) int {
	return cmp.Or(strings.Compare(a.key, b.key), cmp.Compare(bit(a.public, 1), bit(b.public, 1)), cmp.Compare(b.at, a.at), cmp.Compare(b.asOf, a.asOf))
}

// compareSettings also orders equally new settings. Of two consents, the stricter one comes first.
func compareSettings(a, b setting) int {
	end := func(s *setting) int64 { return cmp.Or(s.until, math.MaxInt64) }
	return cmp.Or(
		compareAges(a, b), cmp.Compare(bit(a.granted, 1), bit(b.granted, 1)), cmp.Compare(end(&a), end(&b)),
		strings.Compare(b.value, a.value), cmp.Compare(b.event, a.event))
}

// putSetting adds a setting unless it can never apply, and reports whether it did. Of equally new
// settings of several imports, the one that is added last comes first.
func putSetting(list *[]setting, s setting) bool {
	at, known := slices.BinarySearchFunc(*list, s, compareSettings)
	if s.source != 0 {
		at, _ = slices.BinarySearchFunc(*list, s, compareAges)
		known = slices.ContainsFunc((*list)[at:], func(o setting) bool { return o.source == s.source && compareSettings(o, s) <= 0 })
	}
	first := at
	for ; first > 0 && (*list)[first-1].key == s.key; first-- {
		before := (*list)[first-1].source
		known = known || before == 0 || before == s.source
	}
	if known || s.key == "" || at-first >= maxFallbacks {
		return false
	}
	*list = slices.Insert(*list, at, s)
	for i := at + 1; i < len(*list) && (*list)[i].key == s.key; {
		if s.source == 0 || (*list)[i].source == s.source || i-first >= maxFallbacks {
			*list = slices.Delete(*list, i, i+1)
		} else {
			i++
		}
	}
	return true
}

// limitKeys removes keys beyond the maximum: first the public ones, then the removed ones, then the
// oldest.
func limitKeys(list []setting) []setting {
	for len(list) > messages.MaxAttributes {
		keys := slices.CompactFunc(slices.Clone(list), func(a, b setting) bool { return a.key == b.key })
		if len(keys) <= messages.MaxAttributes {
			break
		}
		victim := slices.MinFunc(keys, func(a, b setting) int {
			return cmp.Or(cmp.Compare(bit(b.public, 1), bit(a.public, 1)), cmp.Compare(bit(b.isUnset(), 1), bit(a.isUnset(), 1)), cmp.Compare(a.at, b.at))
		})
		list = slices.DeleteFunc(list, func(s setting) bool { return s.key == victim.key })
	}
	return list
}

// isUnset reports whether a setting is a removed attribute or a refused consent.
func (s *setting) isUnset() bool { return s.value == "" && !s.granted }

// set applies the attributes of a profile event or the decision of a consent event, and reports
// whether that has changed anything.
func (p *person) set(ev *Event, key uint64) (changed bool) {
	s := setting{at: ev.Time, event: key, source: ev.Import}
	if ev.Import != 0 {
		s.asOf = min(max(ev.AsOf, 1), maxAsOf-1)
	} else if ev.Kind == Consent && !ev.Granted {
		s.asOf = maxAsOf
	}
	if ev.Kind == Consent {
		s.key, s.granted, s.until = ev.Name, ev.Granted, ev.Until
		changed = putSetting(&p.consents, s)
	}
	s.public = ev.Revision == 0
	for _, a := range ev.Attributes {
		s.key, s.value = a.Key, a.Value
		changed = putSetting(&p.attributes, s) || changed
	}
	p.attributes, p.consents = limitKeys(p.attributes), limitKeys(p.consents)
	return changed
}

// removeSettings removes matching attributes and consents, and reports whether there were any.
func (p *person) removeSettings(match func(setting) bool) bool {
	n := len(p.attributes) + len(p.consents)
	p.attributes, p.consents = slices.DeleteFunc(p.attributes, match), slices.DeleteFunc(p.consents, match)
	return len(p.attributes)+len(p.consents) < n
}

// Attributes returns the attributes of the customer, sorted by key.
func (r Record) Attributes() (out []Attribute) {
	for s := range r.settings(partAttributes) {
		if s.value != "" {
			out = append(out, Attribute{strings.Clone(s.key), strings.Clone(s.value)})
		}
	}
	return out
}

// Attribute returns an attribute of the customer; "" if there is none. The text is valid as long as
// the record does not change.
func (r Record) Attribute(key string) string {
	for s := range r.settings(partAttributes) {
		if s.key == key {
			return s.value
		}
	}
	return ""
}

// Decision says whether a customer agrees to a purpose. Times are in Unix milliseconds; Until is 0
// if the consent does not end.
type Decision struct {
	Purpose   string
	Granted   bool
	Until, At int64
}

// Consents returns the decisions of the customer, sorted by purpose.
func (r Record) Consents() (out []Decision) {
	for s := range r.settings(partConsents) {
		out = append(out, Decision{strings.Clone(s.key), s.granted, s.until, s.at})
	}
	return out
}

// Consent reports whether the customer consents to a purpose at a time, and until when; 0 means
// without an end. Times are in Unix milliseconds. A missing decision means no.
func (r Record) Consent(purpose string, at int64) (granted bool, until int64) {
	for s := range r.settings(partConsents) {
		if s.key == purpose && s.granted && (s.until == 0 || at < s.until) {
			return true, s.until
		}
	}
	return false, 0
}
