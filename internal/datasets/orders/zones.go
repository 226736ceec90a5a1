package orders

import (
	"slices"
	"strings"
	"sync"
	"time"
)

// abbreviations has the usual offset of the abbreviations of zones, in minutes.
var abbreviations = map[string]int{
	"HST": -600, "AKST": -540, "AKDT": -480, "PST": -480, "PDT": -420, "MST": -420, "MDT": -360, "CST": -360, "CDT": -300, "EST": -300, "EDT": -240,
	"AST": -240, "ADT": -180, "NST": -210, "NDT": -150, "BRT": -180, "ART": -180, "WET": 0, "WEST": 60, "BST": 60, "CET": 60, "CEST": 120, "MEZ": 60,
	"MESZ": 120, "WAT": 60, "EET": 120, "EEST": 180, "SAST": 120, "EAT": 180, "MSK": 180, "GST": 240, "PKT": 300, "IST": 330, "ICT": 420, "WIB": 420,
	"SGT": 480, "HKT": 480, "PHT": 480, "MYT": 480, "AWST": 480, "JST": 540, "KST": 540, "ACST": 570, "ACDT": 630, "AEST": 600, "AEDT": 660,
	"NZST": 720, "NZDT": 780,
}

// zoneNames has the zones that exports name in words.
var zoneNames = map[string]string{
	"Eastern Time (US & Canada)": "America/New_York", "Central Time (US & Canada)": "America/Chicago", "Mountain Time (US & Canada)": "America/Denver",
	"Pacific Time (US & Canada)": "America/Los_Angeles", "Atlantic Time (Canada)": "America/Halifax", "Alaska": "America/Anchorage",
	"Hawaii": "Pacific/Honolulu", "Arizona": "America/Phoenix", "Indiana (East)": "America/Indiana/Indianapolis", "Edinburgh": "Europe/London",
	"Osaka": "Asia/Tokyo", "Wellington": "Pacific/Auckland", "ET": "America/New_York", "CT": "America/Chicago", "MT": "America/Denver",
	"PT": "America/Los_Angeles",
}

// setZone reads Z, UTC, +01, GMT+0100, +01:00, an abbreviation such as PDT, or a name such as
// Europe/Berlin. A name after an offset is ignored.
func (m *timestamp) setZone(text string) bool {
	rest := text
	for _, name := range [...]string{"UTC", "GMT", "Z"} {
		if after, ok := strings.CutPrefix(text, name); ok {
			rest = strings.TrimLeft(after, " ")
			break
		}
	}
	switch {
	case rest == "":
		m.zoned = true
	case rest[0] == '+' || rest[0] == '-':
		m.offset, m.zoned = parseOffset(rest)
	default:
		if minutes, known := abbreviations[text]; known {
			m.zoned, m.offset, m.abbreviation = true, minutes*60, strings.Clone(text)
		} else if m.location = findZone(text); m.location != nil {
			m.zoned = true
		} else {
			return false
		}
	}
	return m.zoned
}

// parseOffset reads +01, +0100 or -01:00 as seconds.
func parseOffset(text string) (seconds int, ok bool) {
	s := scanner{b: []byte(text), at: 1}
	v, n := s.number()
	switch n {
	case 1, 2:
		v *= 100
		if s.skip(":") > 0 {
			minutes, _ := s.number()
			v += minutes
		}
	case 4:
	default:
		return 0, false
	}
	if seconds = v/100*3600 + v%100*60; text[0] == '-' {
		seconds = -seconds
	}
	return seconds, (s.at == len(text) || text[s.at] == ' ' || text[s.at] == '[') && v/100 <= 14 && v%100 < 60
}

// zoneCache caches the results of findZone, because loading a zone reads a file.
var zoneCache = struct {
	sync.Mutex
	byName map[string]*time.Location
}{byName: map[string]*time.Location{}}

// findZone returns the zone of a name such as Europe/Berlin, Berlin or one of zoneNames, or nil.
func findZone(name string) *time.Location {
	const maxCached, maxName = 2000, 40
	if len(name) > maxName || name[0]-'A' >= 26 || name == "Local" {
		return nil
	}
	zoneCache.Lock()
	defer zoneCache.Unlock()
	loc, known := zoneCache.byName[name]
	if known {
		return loc
	}
	id, named := zoneNames[name]
	if !named {
		id = strings.ReplaceAll(name, " ", "_")
	}
	for _, region := range []string{"", "Europe/", "America/", "Australia/", "Asia/", "Pacific/", "Africa/"} {
		if found, err := time.LoadLocation(region + id); err == nil {
			loc = found
			break
		}
	}
	if len(zoneCache.byName) == maxCached {
		clear(zoneCache.byName)
	}
	zoneCache.byName[strings.Clone(name)] = loc
	return loc
}

// commonZones has a zone for each usual combination of offset and summer time.
var commonZones = strings.Fields(`America/New_York America/Chicago America/Los_Angeles America/Denver Europe/Berlin Europe/London Europe/Athens
	America/Sao_Paulo Asia/Kolkata Asia/Tokyo Asia/Singapore Australia/Sydney Australia/Brisbane Australia/Adelaide Australia/Darwin Pacific/Auckland
	America/Phoenix America/Mexico_City America/Bogota America/Halifax America/St_Johns America/Anchorage Pacific/Honolulu America/Puerto_Rico
	America/Santiago America/Argentina/Buenos_Aires Africa/Lagos Africa/Johannesburg Africa/Cairo Asia/Jerusalem Europe/Istanbul Asia/Riyadh Asia/Tehran
	Asia/Dubai Asia/Karachi Asia/Kathmandu Asia/Dhaka Asia/Yangon Asia/Bangkok`)

// offsets records the offsets that the times of a file name, to find its zone.
type offsets struct {
	// samples has one time in Unix seconds for each day and offset.
	samples map[dayOffset]int64
	last    dayOffset
	// named is the zone that the last time names, if any.
	named *time.Location
}

type dayOffset struct {
	day    int64
	offset int
}

func (o *offsets) add(m *timestamp, t time.Time) {
	const maxSamples = 4000
	offset := m.offset
	if m.location != nil || m.abbreviation != "" && t.Location() != time.UTC {
		_, offset = t.Zone()
	}
	o.named = m.location
	if key := (dayOffset{t.Unix() / 86_400, offset}); key != o.last && len(o.samples) < maxSamples {
		if o.samples == nil {
			o.samples = map[dayOffset]int64{}
		}
		o.samples[key], o.last = t.Unix(), key
	}
}

// fit reports whether nearly all times have the offset of a zone.
func (o *offsets) fit(loc *time.Location) bool {
	wrong := 0
	for key, at := range o.samples {
		if _, offset := time.Unix(at, 0).In(loc).Zone(); offset != key.offset {
			wrong++
		}
	}
	return wrong*50 <= len(o.samples)
}

// zone returns the name of a zone with the offsets of the times, if possible the preferred one. It
// is empty if none fits, or if all times are in UTC, which says nothing about a shop.
func (o *offsets) zone(preferred *time.Location) string {
	if o.fit(time.UTC) {
		return ""
	}
	if o.fit(preferred) {
		return preferred.String()
	}
	if o.named != nil && o.fit(o.named) {
		return o.named.String()
	}
	if i := slices.IndexFunc(commonZones, func(name string) bool { loc := findZone(name); return loc != nil && o.fit(loc) }); i >= 0 {
		return commonZones[i]
	}
	return ""
}
