package messages

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
)

// Limits of events as JSON.
const (
	// MaxJSONEvent is the largest event, in bytes: an order of [MaxLines] lines with 400 bytes
	// each.
	MaxJSONEvent = 4 << 20
	// MaxEvents is the largest number of events in a body.
	MaxEvents = 1 << 17
	// maxJSONDepth bounds the nesting of arrays and objects. An event needs five levels.
	maxJSONDepth = 64
	// maxListDepth is the same for lists of other objects, which may contain anything.
	maxListDepth = 10_000
)

// FramingError reports a body that cannot be divided into events. None of its events was accepted.
type FramingError struct {
	// Line counts from 1, Offset in bytes from 0.
	Line   int
	Offset int
	Reason string
}

func (e *FramingError) Error() string {
	return fmt.Sprintf("line %d, byte %d: %s", e.Line, e.Offset, e.Reason)
}

// SplitJSONEvents divides a body into the JSON of its events, for [DecodeJSONEvent]. It recognises
// the form of the body: one object, an array, NDJSON (one object a line; blank lines are skipped),
// or an object {"events": […]}, which is a footfall.v1.EventBatch.
//
// It only finds where events end, so that an invalid event does not affect the others. If it cannot
// find that (in a truncated array, or after one brace too many), it returns a *[FramingError]. The
// parts are slices of body.
func SplitJSONEvents(body []byte) ([][]byte, error) {
	s := scanner{body: body, depth: maxJSONDepth}
	// A byte order mark is not JSON, but some editors add one.
	if bytes.HasPrefix(body, []byte("\xef\xbb\xbf")) {
		s.at = 3
	}
	s.space()
	if s.at == len(body) {
		return nil, s.errorf(s.at, "the body holds no event")
	}
	switch body[s.at] {
	case '[':
		return s.whole((*scanner).array)
	case '{':
	default:
		return nil, s.errorf(s.at, "an event is a JSON object: expected { or [, not %s", quoteShort(string(body[s.at:min(s.at+1, len(body))])))
	}
	if s.lines() {
		return s.split()
	}
	if batch := s; batch.enterBatch() {
		return batch.whole(func(s *scanner) ([][]byte, error) {
			parts, err := s.array()
			if err != nil {
				return nil, err
			}
			s.space()
			if s.at == len(s.body) || s.body[s.at] != '}' {
				return nil, s.unexpected("} after the events")
			}
			s.at++
			return parts, nil
		})
	}
	return s.whole(func(s *scanner) ([][]byte, error) {
		part, err := s.value()
		return [][]byte{part}, err
	})
}

// SplitJSONList divides an object with a list of others, such as {"batch":[…],"sentAt":"…"}, into
// the JSON of the elements and the object with an empty list. Without a list of that name, elements
// is nil, and rest is the whole object. The error is a *[FramingError].
func SplitJSONList(body []byte, list string) (elements [][]byte, rest []byte, err error) {
	body = bytes.TrimPrefix(body, []byte("\xef\xbb\xbf"))
	s := scanner{body: body, depth: maxListDepth}
	if s.space(); s.at == len(body) || body[s.at] != '{' {
		return nil, nil, s.unexpected("{")
	}
	for s.at++; ; s.at++ {
		if s.space(); s.at < len(body) && body[s.at] == '}' {
			s.at++
			break
		}
		if s.at == len(body) || body[s.at] != '"' {
			return nil, nil, s.unexpected("the name of a member")
		}
		from := s.at
		if err := s.text(); err != nil {
			return nil, nil, err
		}
		found := string(body[from+1:s.at-1]) == list
		if s.space(); s.at == len(body) || body[s.at] != ':' {
			return nil, nil, s.unexpected(":")
		}
		s.at++
		if s.space(); found && elements == nil && s.at < len(body) && body[s.at] == '[' {
			start := s.at
			if elements, err = s.array(); err != nil {
				return nil, nil, err
			}
			rest = slices.Concat(body[:start+1], body[s.at-1:])
		} else if _, err := s.value(); err != nil {
			return nil, nil, err
		}
		if s.space(); s.at < len(body) && body[s.at] == '}' {
			s.at++
			break
		}
		if s.at == len(body) || body[s.at] != ',' {
			return nil, nil, s.unexpected(", or }")
		}
	}
	if s.space(); s.at < len(body) {
		return nil, nil, s.unexpected("the end of the body")
	}
	if elements == nil {
		rest = body
	}
	return elements, rest, nil
}

// scanner finds the ends of JSON values. It interprets only strings and brackets.
type scanner struct {
	body []byte
	at   int
	// depth is the deepest nesting that is allowed.
	depth int
	// closing is a reusable stack of the expected closing brackets.
	closing [maxJSONDepth]byte
}

func (s *scanner) errorf(at int, format string, args ...any) error {
	return &FramingError{
		Line:   1 + bytes.Count(s.body[:at], []byte{'\n'}),
		Offset: at,
		Reason: fmt.Sprintf(format, args...),
	}
}

func (s *scanner) unexpected(want string) error {
	if s.at >= len(s.body) {
		return s.errorf(len(s.body), "the body ends where %s was expected: it is truncated", want)
	}
	return s.errorf(s.at, "expected %s, not %s", want, quoteShort(string(s.body[s.at:s.at+1])))
}

func (s *scanner) space() {
	for s.at < len(s.body) && isSpace(s.body[s.at]) {
		s.at++
	}
}

func isSpace(c byte) bool { return c == ' ' || c == '\n' || c == '\r' || c == '\t' }

// whole runs parse and requires that nothing follows.
func (s *scanner) whole(parse func(*scanner) ([][]byte, error)) ([][]byte, error) {
	parts, err := parse(s)
	if err != nil {
		return nil, err
	}
	if s.space(); s.at < len(s.body) {
		return nil, s.unexpected("the end of the body")
	}
	return parts, nil
}

func (s *scanner) array() ([][]byte, error) {
	s.at++
	parts := [][]byte{}
	if s.space(); s.at < len(s.body) && s.body[s.at] == ']' {
		s.at++
		return parts, nil
	}
	for {
		part, err := s.value()
		if err != nil {
			return nil, err
		}
		if len(parts) == MaxEvents {
			return nil, s.errorf(s.at, "the body holds more than %d events", MaxEvents)
		}
		parts = append(parts, part)
		s.space()
		if s.at == len(s.body) {
			return nil, s.unexpected(", or ]")
		}
		switch s.body[s.at] {
		case ',':
			s.at++
		case ']':
			s.at++
			return parts, nil
		default:
			return nil, s.unexpected(", or ]")
		}
	}
}

// value skips one value and returns it without surrounding spaces.
func (s *scanner) value() ([]byte, error) {
	s.space()
	start := s.at
	closing := s.closing[:0]
	for s.at < len(s.body) {
		switch c := s.body[s.at]; c {
		case '"':
			if err := s.text(); err != nil {
				return nil, err
			}
			if len(closing) == 0 {
				return s.body[start:s.at], nil
			}
			continue
		case '{', '[':
			if len(closing) == s.depth {
				return nil, s.errorf(s.at, "nested deeper than %d levels", s.depth)
			}
			closing = append(closing, c+2) // In ASCII } follows { and ] follows [ by two.
		case '}', ']':
			if len(closing) == 0 {
				if s.at == start {
					return nil, s.unexpected("a value")
				}
				return bytes.TrimRight(s.body[start:s.at], " \n\r\t"), nil
			}
			if want := closing[len(closing)-1]; c != want {
				return nil, s.errorf(s.at, "expected %c, not %c", want, c)
			}
			if closing = closing[:len(closing)-1]; len(closing) == 0 {
				s.at++
				return s.body[start:s.at], nil
			}
		case ',':
			if len(closing) == 0 {
				if s.at == start {
					return nil, s.unexpected("a value")
				}
				return bytes.TrimRight(s.body[start:s.at], " \n\r\t"), nil
			}
		}
		s.at++
	}
	if len(closing) > 0 {
		return nil, s.errorf(len(s.body), "the body ends inside of the value that begins at byte %d: it is truncated", start)
	}
	if s.at == start {
		return nil, s.unexpected("a value")
	}
	return bytes.TrimRight(s.body[start:s.at], " \n\r\t"), nil
}

// text skips a string.
func (s *scanner) text() error {
	start := s.at
	for s.at++; s.at < len(s.body); s.at++ {
		switch s.body[s.at] {
		case '\\':
			s.at++
		case '"':
			s.at++
			return nil
		}
	}
	s.at = len(s.body)
	return s.errorf(len(s.body), "the body ends inside of the string that begins at byte %d: it is truncated", start)
}

// lines reports whether the body is NDJSON. Either its first line is valid JSON and more lines
// follow; or the body is not valid JSON and every line begins as an object, so that the error is in
// one of the lines.
func (s *scanner) lines() bool {
	rest := s.body[s.at:]
	first, more, found := bytes.Cut(rest, []byte{'\n'})
	if !found || len(bytes.TrimSpace(more)) == 0 {
		return false
	}
	if json.Valid(first) {
		return true
	}
	if json.Valid(rest) {
		return false
	}
	for line := range bytes.Lines(rest) {
		if line = bytes.TrimSpace(line); len(line) > 0 && line[0] != '{' {
			return false
		}
	}
	return true
}

// split divides NDJSON into lines. An invalid line does not affect the others.
func (s *scanner) split() ([][]byte, error) {
	parts := [][]byte{}
	for s.at < len(s.body) {
		line, _, _ := bytes.Cut(s.body[s.at:], []byte{'\n'})
		end := s.at + len(line)
		if line = bytes.Trim(line, " \r\t"); len(line) > 0 {
			if len(parts) == MaxEvents {
				return nil, s.errorf(s.at, "the body holds more than %d events", MaxEvents)
			}
			parts = append(parts, line)
		}
		s.at = end + 1
	}
	return parts, nil
}

// enterBatch moves to the array of {"events": […]}, and reports whether the body has this form. No
// event has a field of that name.
func (s *scanner) enterBatch() bool {
	s.at++
	s.space()
	const key = `"events"`
	if !bytes.HasPrefix(s.body[s.at:], []byte(key)) {
		return false
	}
	s.at += len(key)
	if s.space(); s.at == len(s.body) || s.body[s.at] != ':' {
		return false
	}
	s.at++
	s.space()
	return s.at < len(s.body) && s.body[s.at] == '['
}

// syntaxError says where and why raw is not JSON, or returns nil. subject names the JSON in the
// reason.
func syntaxError(raw []byte, subject string) *FieldError {
	var value json.RawMessage
	err := json.Unmarshal(raw, &value)
	if err == nil {
		return nil
	}
	at := ""
	if syntax := (*json.SyntaxError)(nil); errors.As(err, &syntax) {
		at = fmt.Sprintf(" at byte %d", syntax.Offset)
		// Programs that write NaN for a missing value write it without quotes.
		for _, word := range []string{"NaN", "Infinity"} {
			if bytes.HasPrefix(raw[max(0, syntax.Offset-1):], []byte(word)) {
				return &FieldError{Reason: "malformed JSON" + at + ": " + word + " is not a JSON value: leave the field out, or the event if it needs the field"}
			}
		}
	}
	reason := strings.TrimPrefix(err.Error(), "json: ")
	if errors.Is(err, io.ErrUnexpectedEOF) || strings.Contains(reason, "unexpected end") {
		reason = subject + " is truncated"
	}
	return &FieldError{Reason: "malformed JSON" + at + ": " + reason}
}

// LooksLikeJSON reports whether a body begins with an object or an array. A form never does.
func LooksLikeJSON(body []byte) bool {
	body = bytes.TrimLeft(bytes.TrimPrefix(body, []byte("\xef\xbb\xbf")), " \t\r\n")
	return len(body) > 0 && (body[0] == '{' || body[0] == '[')
}
