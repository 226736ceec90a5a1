package messages

import (
	"fmt"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"footfall/messages/footfallv1"
)

// GuestPrefix is the prefix of a guest's customer ID. A guest is a person whom the publisher has
// not identified yet.
const GuestPrefix = "guest:"

// Rules are the rules of a log that decide which events a [Validator] refuses. They do not change
// after [NewRules].
type Rules struct {
	// earliest is the first accepted time, in Unix seconds.
	earliest int64
	// missing lists the placeholders for a missing ID.
	missing []string
	// first marks the bytes that a placeholder can start with, so that the check costs one lookup
	// for most IDs.
	first [256]bool
	// customNames are the names of custom events; nil allows all.
	customNames map[string]bool
}

// DefaultRules returns the rules of a log until an operator sets others. They have no time zone.
func DefaultRules() *footfallv1.Rules {
	return &footfallv1.Rules{
		EarliestDate: "1990-01-01",
		MissingIds:   []string{"nan", "none", "null", "nil", "undefined", "n/a", "<na>", "nat", "(null)"},
	}
}

var defaultRules = mustRules(DefaultRules())

// NoRules refuse only events that every log refuses. Code that does not know a log's rules uses
// them, and leaves the decision to the fold.
var NoRules = func() *Rules {
	r := mustRules(&footfallv1.Rules{})
	r.customNames = nil
	return r
}()

func mustRules(r *footfallv1.Rules) *Rules {
	rules, err := NewRules(r)
	if err != nil {
		panic(err)
	}
	return rules
}

// NewRules prepares the rules of a log for validation. The earliest date begins at midnight of the
// rules' time zone, or of UTC without one; an empty date allows all times since 1970. A blank ID is
// missing whatever the rules say. The error is a *[FieldError] that names the invalid field.
func NewRules(r *footfallv1.Rules) (*Rules, error) {
	rules := &Rules{customNames: map[string]bool{}}
	if n := len(r.GetCustomNames()); n > MaxCustomNames {
		return nil, &FieldError{"custom_names", fmt.Sprintf("has %d names, more than %d", n, MaxCustomNames)}
	}
	for i, name := range r.GetCustomNames() {
		if reason := checkRequiredID(name); reason != "" {
			return nil, &FieldError{fmt.Sprintf("custom_names[%d]", i), reason}
		}
		rules.customNames[name] = true
	}
	if date := r.GetEarliestDate(); date != "" {
		day, err := time.Parse(time.DateOnly, date)
		if err != nil || day.Unix() < minTime || day.Unix() >= endTime {
			return nil, &FieldError{"earliest_date", fmt.Sprintf("must be a date from 1970 to 2200 such as 1990-01-01, not %s", quoteShort(date))}
		}
		rules.earliest = max(minTime, day.Unix()-zoneOffset(r, day.Unix()))
	}
	for i, text := range r.GetMissingIds() {
		if text = strings.TrimSpace(text); len(text) > MaxID || !utf8.ValidString(text) {
			return nil, &FieldError{fmt.Sprintf("missing_ids[%d]", i), fmt.Sprintf("must be UTF-8 of at most %d bytes", MaxID)}
		}
		if text == "" {
			continue
		}
		rules.missing = append(rules.missing, text)
		begin, _ := utf8.DecodeRuneInString(text)
		rules.first[text[0]] = true
		for c := unicode.SimpleFold(begin); c != begin; c = unicode.SimpleFold(c) {
			rules.first[string(c)[0]] = true
		}
	}
	rules.first[' '], rules.first[GuestPrefix[0]] = true, true
	for c := utf8.RuneSelf; c < len(rules.first); c++ { // Unicode has more whitespace
		rules.first[c] = true
	}
	return rules, nil
}

// zoneOffset returns the seconds east of UTC that apply when a day begins.
func zoneOffset(r *footfallv1.Rules, midnight int64) int64 {
	offset := int64(0)
	for i, start := range r.GetZoneStarts() {
		if i == len(r.GetZoneOffsets()) || i > 0 && start > midnight-offset {
			break
		}
		offset = int64(r.GetZoneOffsets()[i])
	}
	return offset
}

// IsMissing reports whether an ID is empty or a placeholder for a missing one. Nil rules mean the
// default rules.
func (r *Rules) IsMissing(id string) bool {
	if r == nil {
		r = defaultRules
	}
	return id == "" || r.checkID(id) != ""
}

// TrimFloatSuffix removes the ".0" that pandas adds to numeric IDs in a column with missing values:
// 1001.0 becomes 1001. Imports and trackers use it, since an order under two IDs would count twice.
func TrimFloatSuffix[T string | []byte](id T) T {
	digits := len(id) - len(".0")
	if digits < 1 || string(id[digits:]) != ".0" {
		return id
	}
	for i := range digits {
		if id[i]-'0' > 9 {
			return id
		}
	}
	return id[:digits]
}

// checkID returns a reason if a non-empty ID is a placeholder for a missing one. Surrounding
// whitespace, case and the guest prefix are ignored.
func (r *Rules) checkID(s string) string {
	if !r.first[s[0]] {
		return ""
	}
	return r.checkIDSlow(s)
}

func (r *Rules) checkIDSlow(s string) string {
	id := strings.TrimSpace(strings.TrimPrefix(strings.TrimSpace(s), GuestPrefix))
	if id == "" {
		return "is blank: send the real ID, or leave the event out"
	}
	for _, text := range r.missing {
		if strings.EqualFold(id, text) {
			return quoteShort(s) + " stands for a missing ID: send the real one, or leave the event out"
		}
	}
	return ""
}

// checkTime returns a reason if an event is older than the rules allow.
func (r *Rules) checkTime(seconds int64) string {
	if seconds >= r.earliest {
		return ""
	}
	return fmt.Sprintf("%s is before %s, the earliest time that the rules of the log allow: correct it, or change the rules with 'footfall cluster rules'",
		time.Unix(seconds, 0).UTC().Format(time.RFC3339), time.Unix(r.earliest, 0).UTC().Format(time.RFC3339))
}

// IsCustom reports whether the rules list a name of custom events.
func (r *Rules) IsCustom(name string) bool { return r != nil && r.customNames[name] }

func (r *Rules) checkCustomName(name string) string {
	if r.customNames == nil || r.customNames[name] {
		return ""
	}
	return fmt.Sprintf("%s is not a listed name: list it with 'footfall cluster rules --add-custom %[1]s'", quoteShort(name))
}
