package orders

import (
	"regexp"
	"strings"
	"unicode"
	"unicode/utf8"
	"unsafe"

	"footfall/messages"
)

// stringOf returns a text that shares the memory of b, and so changes with it.
func stringOf(b []byte) string { return unsafe.String(unsafe.SliceData(b), len(b)) }

// text returns the name of a product or department as events may have it: without control
// characters, and not too long. It may share the memory of b.
func text(b []byte) string { return limitText(b, messages.MaxName) }

// limitText is text for another maximum length.
func limitText(b []byte, limit int) string {
	s := stringOf(b)
	if len(s) <= limit && !strings.ContainsFunc(s, unicode.IsControl) {
		return s
	}
	s = strings.Join(strings.FieldsFunc(s, func(r rune) bool { return unicode.IsControl(r) || r == ' ' }), " ")
	if len(s) > limit {
		s = s[:limit]
		for !utf8.ValidString(s) {
			s = s[:len(s)-1]
		}
	}
	return s
}

var quotedValue = regexp.MustCompile(`"[^"]*"|-?[0-9][0-9.,T:Z-]*|\[[0-9]+\]`)

// errorText describes a validation error without the value, so that equal errors are counted
// together.
func errorText(f *messages.FieldError) string {
	return strings.Join(strings.Fields(quotedValue.ReplaceAllString(f.Field+" "+f.Reason, "…")), " ")
}
