package orders

import (
	"bytes"
	"strings"
	"time"

	"footfall/messages"
)

// trim returns a value without blanks, and nothing for "(not set)", which Google Analytics writes
// for a missing value.
func trim(b []byte) []byte {
	if b = bytes.TrimSpace(b); string(b) == "(not set)" {
		return nil
	}
	return b
}

// parseID returns an ID without the traces of spreadsheets: blanks, the apostrophe that makes a
// number text, and the decimals that pandas gives to numbers with gaps.
func parseID(b []byte) []byte {
	return messages.TrimFloatSuffix(bytes.TrimPrefix(trim(b), []byte("'")))
}

// normalizeID is [messages.NormalizeID] for bytes.
func normalizeID(id []byte) []byte {
	if normal := messages.NormalizeID(stringOf(id)); normal != stringOf(id) {
		return []byte(normal)
	}
	return id
}

// isRounded reports whether a spreadsheet has shown a long number as 1.23E+12. Different numbers
// look the same then.
func isRounded(id []byte) bool {
	end := len(id) - len("E+12")
	if end < 1 || id[end+1] != '+' || id[end]|0x20 != 'e' || !onlyDigits(id[end+2:]) {
		return false
	}
	return onlyDigits(id[:1]) && (end == 1 || end > 2 && (id[1] == '.' || id[1] == ',') && onlyDigits(id[2:end]))
}

func onlyDigits(b []byte) bool {
	for _, c := range b {
		if c-'0' > 9 {
			return false
		}
	}
	return true
}

// missingIDs are the texts that stand for a missing ID, in lower case.
var missingIDs = messages.DefaultRules().GetMissingIds()

func isMissing(id []byte) bool {
	if len(id) == 0 {
		return true
	}
	if len(id) > len("undefined") || id[0]-'0' <= 9 {
		return false
	}
	for _, text := range missingIDs {
		if strings.EqualFold(string(id), text) {
			return true
		}
	}
	return false
}

// timestamp is a date and time of day as written in a table.
type timestamp struct {
	year, month, day, hour, minute, second, nanos int
	// offset is the time zone in seconds east of UTC, if zoned.
	offset int
	zoned  bool
	// hasTime is false for a date alone.
	hasTime bool
	// ordered is set if the order of day and month determined the date, and ambiguous if the other
	// order is valid too.
	ordered, ambiguous bool
}

// in converts the timestamp to a time. A date alone becomes noon, so that no time zone moves it to
// another day.
func (m *timestamp) in(loc *time.Location) time.Time {
	if !m.hasTime {
		return time.Date(m.year, time.Month(m.month), m.day, 12, 0, 0, 0, loc)
	}
	if m.zoned {
		return time.Date(m.year, time.Month(m.month), m.day, m.hour, m.minute, m.second, m.nanos, time.UTC).Add(-time.Duration(m.offset) * time.Second)
	}
	return time.Date(m.year, time.Month(m.month), m.day, m.hour, m.minute, m.second, m.nanos, loc)
}

// parseTime reads a date, perhaps with a time and a zone: 2026-03-04T15:00:00Z, 2026-03-04 15:00
// +0100, 04.03.2026, 3/4/26 3:00 PM, 4-Mar-2026, 20260304, or seconds, milliseconds or microseconds
// since 1970. order decides about 03/04/2026.
func parseTime(b []byte, order DateOrder) (m timestamp, ok bool) {
	b = bytes.TrimSpace(b)
	s := scanner{b: b}
	var parts [3]int
	var digits [3]int
	named := -1
	for i := range parts {
		if i > 0 {
			s.skip("/.-, ")
		}
		if v, n := s.number(); n > 0 {
			parts[i], digits[i] = v, n
			if i == 0 && n >= 8 {
				return compactTime(b, v, n)
			}
			continue
		}
		month := s.month()
		if month == 0 || named >= 0 {
			return m, false
		}
		parts[i], named = month, i
	}
	switch {
	case digits[0] == 4 && named <= 0 && named != 0: // 2026-03-04
		m.year, m.month, m.day = parts[0], parts[1], parts[2]
	case digits[0] == 4 && named == 1: // 2026-Mar-04
		m.year, m.month, m.day = parts[0], parts[1], parts[2]
	case named == 0: // Mar 4, 2026
		m.month, m.day, m.year = parts[0], parts[1], parts[2]
	case named == 1: // 4 Mar 2026
		m.day, m.month, m.year = parts[0], parts[1], parts[2]
	case named == 2:
		return m, false
	default:
		m.day, m.month, m.year = parts[0], parts[1], parts[2]
		m.ordered, m.ambiguous = true, m.day != m.month && m.day <= 12 && m.month <= 12
		if order == MonthFirst {
			m.day, m.month = m.month, m.day
		}
	}
	if m.year < 100 && digits[2] <= 2 {
		m.year += 2000
		if m.year > 2069 {
			m.year -= 100
		}
	}
	if !validDate(m.year, m.month, m.day) {
		return m, false
	}
	return m, s.timeOfDay(&m)
}

func validDate(year, month, day int) bool {
	if month < 1 || month > 12 || day < 1 || day > 31 || year < 1900 || year > 2200 {
		return false
	}
	return day <= 28 || time.Date(year, time.Month(month), day, 0, 0, 0, 0, time.UTC).Day() == day
}

// compactTime reads 20260304, and numbers of seconds, milliseconds or microseconds since 1970.
func compactTime(b []byte, v, n int) (m timestamp, ok bool) {
	if n != len(b) && (n+2 != len(b) || !bytes.HasSuffix(b, []byte(".0"))) {
		return m, false
	}
	switch n {
	case 8:
		m.year, m.month, m.day = v/10_000, v/100%100, v%100
		return m, validDate(m.year, m.month, m.day)
	case 10:
		v *= 1000
	case 13:
	case 16:
		v /= 1000
	default:
		return m, false
	}
	t := time.UnixMilli(int64(v)).UTC()
	m = timestamp{
		year: t.Year(), month: int(t.Month()), day: t.Day(), hour: t.Hour(), minute: t.Minute(), second: t.Second(), nanos: t.Nanosecond(),
		zoned: true, hasTime: true,
	}
	return m, true
}

// scanner reads the parts of a time.
type scanner struct {
	b  []byte
	at int
}

// number reads digits, and returns how many they are.
func (s *scanner) number() (v, n int) {
	for ; s.at < len(s.b) && s.b[s.at]-'0' <= 9 && n < 18; s.at++ {
		v = v*10 + int(s.b[s.at]-'0')
		n++
	}
	return v, n
}

func (s *scanner) skip(chars string) (skipped int) {
	for s.at < len(s.b) && strings.IndexByte(chars, s.b[s.at]) >= 0 {
		s.at++
		skipped++
	}
	return skipped
}

// monthNames has the first letters of the month names in English, German, French, Spanish, Italian,
// Portuguese and Dutch.
var monthNames = [...]string{
	"jan gen ene", "feb fév fev", "mar mär mrt mrz", "apr avr abr", "may mai mag mei", "jun juin giu", "jul juil lug", "aug aoû aou ago", "sep set",
	"oct okt ott out", "nov", "dec dez déc dic",
}

// month reads the name of a month, perhaps shortened.
func (s *scanner) month() int {
	from := s.at
	for s.at < len(s.b) && (s.b[s.at] >= 'A' && s.b[s.at] <= 'Z' || s.b[s.at] >= 'a' && s.b[s.at] <= 'z' || s.b[s.at] >= 0x80) {
		s.at++
	}
	word := []rune(strings.ToLower(string(s.b[from:s.at])))
	if len(word) < 3 || len(word) > 12 {
		return 0
	}
	for _, length := range []int{4, 3} { // juin and juil differ only in the fourth letter
		if len(word) < length {
			continue
		}
		for i, names := range monthNames {
			for name := range strings.FieldsSeq(names) {
				if name == string(word[:length]) {
					return i + 1
				}
			}
		}
	}
	return 0
}

// timeOfDay reads the text after a date: nothing, or a time with or without a zone.
func (s *scanner) timeOfDay(m *timestamp) bool {
	s.skip("T ,")
	if s.at == len(s.b) {
		return true
	}
	m.hasTime = true
	var n int
	if m.hour, n = s.number(); n == 0 || n > 2 {
		return false
	}
	for i, to := range []*int{&m.minute, &m.second} {
		if s.skip(":.h") == 0 {
			if i == 0 {
				return s.meridiem(m) && s.zone(m)
			}
			break
		}
		if *to, n = s.number(); n != 2 && n != 0 {
			return false
		}
	}
	if s.at < len(s.b) && (s.b[s.at] == '.' || s.b[s.at] == ',') {
		s.at++
		v, n := s.number()
		for ; n < 9; n++ {
			v *= 10
		}
		for ; n > 9; n-- {
			v /= 10
		}
		m.nanos = v
	}
	return m.minute < 60 && m.second <= 60 && s.meridiem(m) && s.zone(m)
}

// meridiem reads AM or PM.
func (s *scanner) meridiem(m *timestamp) bool {
	s.skip(" \u00a0")
	rest := s.b[s.at:]
	if len(rest) >= 2 && (rest[0]|0x20 == 'a' || rest[0]|0x20 == 'p') && rest[1]|0x20 == 'm' {
		if m.hour < 1 || m.hour > 12 {
			return false
		}
		if m.hour %= 12; rest[0]|0x20 == 'p' {
			m.hour += 12
		}
		s.at += 2
	}
	return m.hour < 24
}

// zone reads Z, UTC, GMT, +01, +0100 or +01:00 at the end.
func (s *scanner) zone(m *timestamp) bool {
	s.skip(" ")
	rest := string(s.b[s.at:])
	for _, name := range []string{"UTC", "GMT", "Z"} {
		if after, ok := strings.CutPrefix(rest, name); ok {
			m.zoned = true
			if rest = after; rest == "" {
				return true
			}
			break
		}
	}
	if rest == "" {
		return true
	}
	sign := 1
	switch rest[0] {
	case '-':
		sign = -1
	case '+':
	default:
		return false
	}
	s.at = len(s.b) - len(rest) + 1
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
		return false
	}
	m.zoned, m.offset = true, sign*(v/100*3600+v%100*60)
	return s.at == len(s.b) && v/100 <= 14 && v%100 < 60
}
