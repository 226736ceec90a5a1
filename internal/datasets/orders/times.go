package orders

import (
	"bytes"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/itchyny/timefmt-go"
)

// timestamp is a date and time of day as written in a table.
type timestamp struct {
	year, month, day, hour, minute, second, nanos int
	// offset is the time zone in seconds east of UTC, if zoned.
	offset int
	zoned  bool
	// abbreviation, such as PDT, or location are set if the text names its zone. The offset is then
	// the usual one of the abbreviation.
	abbreviation string
	location     *time.Location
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
	if m.location != nil {
		return m.local(m.location)
	}
	if m.abbreviation != "" { // IST is another zone in Dublin than in Delhi
		t := m.local(loc)
		if name, _ := t.Zone(); name == m.abbreviation {
			return t
		}
	}
	if m.zoned {
		return m.local(time.UTC).Add(-time.Duration(m.offset) * time.Second)
	}
	return m.local(loc)
}

func (m *timestamp) local(loc *time.Location) time.Time {
	return time.Date(m.year, time.Month(m.month), m.day, m.hour, m.minute, m.second, m.nanos, loc)
}

func (m *timestamp) set(t time.Time) {
	m.year, m.month, m.day = t.Year(), int(t.Month()), t.Day()
	m.hour, m.minute, m.second, m.nanos = t.Hour(), t.Minute(), t.Second(), t.Nanosecond()
}

// SpreadsheetFormat is the time format of days since 1900, which spreadsheets write for a cell that
// has lost its format.
const SpreadsheetFormat = "spreadsheet"

// parseFormatted reads a time in a format of strftime, or in [SpreadsheetFormat].
func parseFormatted(b []byte, format string) (m timestamp, ok bool) {
	if format == SpreadsheetFormat {
		days, err := strconv.ParseFloat(strings.Replace(string(b), ",", ".", 1), 64)
		if err != nil || !(days > 0 && days < 1e5) {
			return m, false
		}
		m.set(time.Date(1899, 12, 30, 0, 0, 0, 0, time.UTC).Add(time.Duration(math.Round(days*86_400)) * time.Second))
		m.hasTime = days != math.Trunc(days)
		return m, true
	}
	t, err := timefmt.Parse(string(b), format)
	if err != nil || overflows(t, string(b), format) {
		return m, false
	}
	m.set(t)
	has := func(letters string) bool {
		for rest, found := format, true; found; {
			_, rest, found = strings.Cut(rest, "%")
			if rest = strings.TrimLeft(rest, ":"); rest != "" && strings.IndexByte(letters, rest[0]) >= 0 {
				return true
			}
		}
		return false
	}
	m.hasTime = has("HIklTRrXcs+")
	switch name, offset := t.Zone(); {
	case has("zs"):
		m.zoned, m.offset = true, offset
	case has("Z") && !m.setZone(name): // the library takes an unknown abbreviation for UTC
		return m, false
	}
	return m, validDate(m.year, m.month, m.day)
}

// overflows reports whether a time was parsed from a day beyond the end of the previous month.
// The library reads 31 February as 3 March.
func overflows(t time.Time, text, format string) bool {
	day := t.AddDate(0, 0, -t.Day()).Day() + t.Day()
	if day > 31 || !strings.Contains(text, strconv.Itoa(day)) {
		return false
	}
	digits := func(text string) string {
		return strings.Map(func(r rune) rune {
			if r < '1' || r > '9' {
				return -1
			}
			return r
		}, text)
	}
	return digits(timefmt.Format(t, format)) != digits(text)
}

// parseTime reads a date, perhaps with a weekday, a time and a zone: 2026-03-04T15:00:00Z,
// 2026-03-04 15:00 +0100, 04.03.2026, 3/4/26 3:00 PM, Wed, 4 Mar 2026 15:00 PST, 20260304, or
// seconds, milliseconds or microseconds since 1970. order decides about 03/04/2026.
func parseTime(b []byte, order DateOrder) (m timestamp, ok bool) {
	b = bytes.TrimSpace(b)
	if m, ok = parseDate(b, order); ok {
		return m, true
	}
	s := scanner{b: b}
	if day := []rune(s.word()); len(day) < 2 || !slices.Contains(weekdays, string(day[:min(3, len(day))])) {
		return m, false
	}
	s.skipWords("-feira")
	s.skip("., ")
	return parseDate(b[s.at:], order)
}

// weekdays has the first letters of the weekdays in the languages of [monthNames].
var weekdays = strings.Fields(`mon tue wed thu fri sat sun mo di mi do fr sa so die mit don fre sam son lun mar mer jeu ven dim mié mie jue vie
	sáb sab dom gio seg ter qua qui sex ma wo vr za zo maa din woe vri zat zon`)

func parseDate(b []byte, order DateOrder) (m timestamp, ok bool) {
	s := scanner{b: b}
	var parts [3]int
	var digits [3]int
	named := -1
	for i := range parts {
		if rest := b[s.at:]; i > 0 && len(rest) > 1 && rest[0]-'-' <= '/'-'-' && rest[1]-'0' <= 9 { // one of -./ and a digit
			s.at++
		} else if i > 0 {
			s.skipWords("st", "nd", "rd", "th", "er", "年", "月", "년", "월")
			s.skip("/.-, ")
			s.skipWords("de ", "del ", "of ")
		}
		if v, n := s.number(); n > 0 {
			parts[i], digits[i] = v, n
			if i == 0 && n >= 8 {
				return s.compactTime(v, n)
			}
			if i == 2 && named == 0 && s.at < len(b) && b[s.at] == ':' {
				return yearLast(b, s.at-n)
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
	case digits[0] == 4 && named != 2: // 2026-03-04, 2026-Mar-04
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

// yearLast reads "Mar 4 15:00:00 UTC 2026", in which the time of day begins at an index.
func yearLast(b []byte, clock int) (timestamp, bool) {
	year := len(b) - len(" 2026")
	if year <= clock || b[year] != ' ' || !onlyDigits(b[year+1:]) {
		return timestamp{}, false
	}
	return parseDate(slices.Concat(b[:clock], b[year:], []byte{' '}, b[clock:year]), "")
}

func validDate(year, month, day int) bool {
	if month < 1 || month > 12 || day < 1 || day > 31 || year < 1900 || year > 2200 {
		return false
	}
	return day <= 28 || time.Date(year, time.Month(month), day, 0, 0, 0, 0, time.UTC).Day() == day
}

// compactTime reads a time that begins with a number v of n digits: 20260304, 20260304150000,
// 20260304T150000Z, and seconds, milliseconds or microseconds since 1970.
func (s *scanner) compactTime(v, n int) (m timestamp, ok bool) {
	rest := s.b[s.at:]
	if n == 8 && len(rest) > 6 && (rest[0] == 'T' || rest[0] == ' ') && onlyDigits(rest[1:7]) {
		s.at++
		clock, digits := s.number()
		v, n = v*1_000_000+clock, n+digits
	}
	if n == 14 {
		m = timestamp{year: v / 1e10, month: v / 1e8 % 100, day: v / 1e6 % 100, hour: v / 1e4 % 100, minute: v / 100 % 100, second: v % 100, hasTime: true}
		return m, v/1e12 == 20 && validDate(m.year, m.month, m.day) && m.hour < 24 && m.minute < 60 && m.second < 60 && s.zone(&m)
	}
	fraction := len(rest) > 1 && rest[0] == '.' && onlyDigits(rest[1:]) && (n == 10 || string(rest) == ".0")
	if fraction {
		s.at = len(s.b)
	} else if len(rest) > 0 && (n != 8 || rest[0] != ' ') {
		return m, false
	}
	switch n {
	case 8:
		m.year, m.month, m.day = v/10_000, v/100%100, v%100
		return m, validDate(m.year, m.month, m.day) && s.timeOfDay(&m)
	case 10:
		v *= 1000
	case 13:
	case 16:
		v /= 1000
	default:
		return m, false
	}
	m.set(time.UnixMilli(int64(v)).UTC())
	m.zoned, m.hasTime = true, true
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

// skipWords skips one of some texts, if it comes next.
func (s *scanner) skipWords(words ...string) {
	rest := stringOf(s.b[s.at:])
	if rest == "" || rest[0] <= '9' && rest[0] != '-' {
		return
	}
	for _, word := range words {
		if strings.HasPrefix(rest, word) {
			s.at += len(word)
			return
		}
	}
}

// word reads letters, and returns them in lower case.
func (s *scanner) word() string {
	from := s.at
	for s.at < len(s.b) && (s.b[s.at]|0x20-'a' < 26 || s.b[s.at] >= 0x80) {
		s.at++
	}
	return strings.ToLower(string(s.b[from:s.at]))
}

// monthNames has the first letters of the month names in English, German, French, Spanish, Italian,
// Portuguese, Dutch, Polish and Swedish.
var monthNames = [...]string{
	"jan gen ene sty", "feb fév fev lut", "mar mär mrt mrz maa", "apr avr abr kwi", "may mai mag mei maj", "jun juin giu cze", "jul juil lug lip",
	"aug aoû aou ago sie", "sep set wrz", "oct okt ott out paź", "nov lis", "dec dez déc dic gru",
}

// month reads the name of a month, perhaps shortened.
func (s *scanner) month() int {
	word := []rune(s.word())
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
	s.skipWords("日", "일")
	s.skip("T ,")
	s.skipWords("at ", "um ", "à ", "a las ", "alle ", "às ", "om ", "- ")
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

// meridiem reads AM or PM, also as a.m. or p. m.
func (s *scanner) meridiem(m *timestamp) bool {
	s.skip(" \u00a0\u202f")
	if from := s.at; s.skip("aApP") == 1 {
		s.skip(". \u00a0\u202f")
		if s.word() != "m" {
			s.at = from // a zone, such as PDT
			return m.hour < 24
		}
		if m.hour < 1 || m.hour > 12 {
			return false
		}
		if m.hour %= 12; s.b[from]|0x20 == 'p' {
			m.hour += 12
		}
		s.skip(".")
	}
	s.skipWords("Uhr", "hs", "h")
	return m.hour < 24
}

// zone reads the rest of the text: nothing, or a zone.
func (s *scanner) zone(m *timestamp) bool {
	s.skip(" ")
	return s.at == len(s.b) || m.setZone(stringOf(s.b[s.at:]))
}
