// Package eventfile reads files of JSON events, for both 'footfall publish' and 'footfall replay'.
//
// A file contains one event per line (NDJSON), a sequence of indented objects, an array, or a batch
// {"events": […]}. It may be compressed with gzip or zstd. All forms are streamed, so memory use
// does not depend on the size of the file.
package eventfile

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"iter"
	"regexp"

	"footfall/internal/datasets/tables"
	"footfall/messages"
	"footfall/messages/footfallv1"
)

// ErrEmpty means that the input is empty or contains only white space.
var ErrEmpty = errors.New("the input contains no events")

// Row is the JSON of one event, which may be malformed.
type Row struct {
	// JSON is nil if the row is larger than [messages.MaxJSONEvent].
	JSON []byte
	// Line is the line on which the event begins, counted from 1.
	Line int
}

// Decode decodes the event and normalizes its customer IDs. It does not validate it; see [Validate].
func (r Row) Decode() (*footfallv1.Event, *messages.FieldError) {
	if r.JSON == nil {
		return nil, &messages.FieldError{Reason: fmt.Sprintf("the row is larger than %d bytes", messages.MaxJSONEvent)}
	}
	ev, f := messages.DecodeJSONEvent(r.JSON)
	messages.NormalizeIDs(ev)
	return ev, f
}

// Validate checks everything but the currency and the names of custom events, which only the
// receiving cluster knows.
func Validate(ev *footfallv1.Event) *messages.FieldError {
	if ev.GetCustom() != nil {
		return messages.Validator{Rules: messages.NoRules}.Validate(ev)
	}
	currency := ev.GetRefund().GetCurrency()
	if p := ev.GetPurchase(); p != nil {
		currency = p.GetCurrency()
	}
	return messages.Validator{Currency: currency}.Validate(ev)
}

// Rows splits the input into events. It only finds where each event ends, so a malformed event does
// not affect the others. If it cannot find that, it ends with a *[messages.FramingError].
func Rows(r io.Reader) iter.Seq2[Row, error] {
	return func(yield func(Row, error) bool) {
		plain, closeReader, err := tables.Decompress(r)
		if err == nil {
			defer closeReader()
			s := splitter{in: bufio.NewReaderSize(plain, bufferSize), line: 1, yield: yield}
			err = s.split()
		}
		if err != nil && !errors.Is(err, errStopped) {
			yield(Row{}, err)
		}
	}
}

const bufferSize = 1 << 20

// errStopped means that the caller of Rows has left its loop.
var errStopped = errors.New("stopped")

// batchStart matches a batch up to the bracket that opens its events.
var batchStart = regexp.MustCompile(`^\{\s*"events"\s*:\s*\[`)

// splitter finds the ends of events. It interprets only strings and brackets, and never reads
// beyond the end of an event before it yields it, because the input may be a pipe.
type splitter struct {
	in           *bufio.Reader
	line, offset int
	yield        func(Row, error) bool
}

func (s *splitter) split() error {
	if bom, _ := s.in.Peek(3); string(bom) == "\ufeff" {
		s.offset, _ = s.in.Discard(len(bom))
	}
	for empty := true; ; empty = false {
		c, err := s.skipSpace()
		switch {
		case errors.Is(err, io.EOF) && empty:
			return ErrEmpty
		case errors.Is(err, io.EOF):
			return nil
		case err != nil:
			return err
		case c == '[':
			s.advance()
			err = s.splitArray()
		case c == '{':
			var ndjson bool
			if ndjson, err = s.splitObject(empty); err == nil && ndjson {
				return s.splitLines()
			}
		default:
			return s.errorf("expected an event as a JSON object or an array of events, not %q", c)
		}
		if errors.Is(err, io.EOF) {
			return s.errorf("the file is truncated")
		}
		if err != nil {
			return err
		}
	}
}

// splitObject yields an event, or the events of a batch. ndjson is set if this was the first value
// of the input and an event on one line.
func (s *splitter) splitObject(first bool) (ndjson bool, err error) {
	line := s.line
	value, batch, err := s.readValue(true, first)
	if err != nil {
		return false, err
	}
	if !batch {
		return first && s.line == line, s.emit(value, line)
	}
	if err := s.splitArray(); err != nil {
		return false, err
	}
	c, err := s.skipSpace()
	if err != nil {
		return false, err
	}
	if c != '}' {
		return false, s.errorf("expected } after the events, not %q", c)
	}
	s.advance()
	return false, nil
}

// splitArray yields the elements of an array whose opening bracket has been read.
func (s *splitter) splitArray() error {
	for n := 0; ; n++ {
		c, err := s.skipSpace()
		switch {
		case err != nil:
			return err
		case c == ']':
			s.advance()
			return nil
		case n > 0 && c != ',':
			return s.errorf("expected , or ] after an event, not %q", c)
		case n > 0:
			s.advance()
			if c, err = s.skipSpace(); err != nil {
				return err
			}
		}
		if c == ',' || c == ']' || c == '}' {
			return s.errorf("expected an event, not %q", c)
		}
		line := s.line
		value, _, err := s.readValue(false, false)
		if err != nil {
			return err
		}
		if err := s.emit(value, line); err != nil {
			return err
		}
	}
}

// readValue reads one JSON value, of which it keeps at most one byte more than an event may have.
//
// With topLevel it stops at the opening bracket of a batch's events and sets batch. With first it
// also stops at the end of a first line that ends with }: that is a malformed line of NDJSON.
func (s *splitter) readValue(topLevel, first bool) (value []byte, batch bool, err error) {
	var quoted, escaped bool
	var last byte // the last byte that is not white space
	for depth := 0; ; {
		c, err := s.peek()
		if err != nil {
			return nil, false, err
		}
		if c == '\n' && first && last == '}' || depth == 0 && !quoted && (c == ',' || c == ']' || c == '}') {
			return value, false, nil
		}
		s.advance()
		if first = first && c != '\n'; !isSpace(c) {
			last = c
		}
		if len(value) <= messages.MaxJSONEvent {
			value = append(value, c)
		}
		switch {
		case escaped:
			escaped = false
		case quoted:
			quoted, escaped = c != '"', c == '\\'
		case c == '"':
			quoted = true
		case c == '[' && topLevel && depth == 1 && batchStart.Match(value):
			return nil, true, nil
		case c == '{' || c == '[':
			depth++
		case c == '}' || c == ']':
			if depth--; depth == 0 {
				return value, false, nil
			}
		}
	}
}

// splitLines yields the rest of the input line by line. A line may also hold an array or a batch.
func (s *splitter) splitLines() error {
	for ; ; s.line++ {
		text, readErr := s.readLine()
		if readErr != nil && !errors.Is(readErr, io.EOF) {
			return readErr
		}
		var events [][]byte
		if len(text) <= messages.MaxJSONEvent {
			text = bytes.TrimSpace(text)
			if bytes.HasPrefix(text, []byte{'['}) || batchStart.Match(text) {
				events, _ = messages.SplitJSONEvents(text)
			}
		}
		if events == nil && len(text) > 0 && string(text) != "[]" {
			events = [][]byte{text} // the decoder reports the error of a malformed line
		}
		for _, ev := range events {
			if err := s.emit(ev, s.line); err != nil {
				return err
			}
		}
		if readErr != nil {
			return nil
		}
	}
}

// readLine reads a line without its line break, and keeps only the beginning of one that is too
// long.
func (s *splitter) readLine() (text []byte, err error) {
	for {
		part, err := s.in.ReadSlice('\n')
		if len(text) <= messages.MaxJSONEvent {
			text = append(text, bytes.TrimSuffix(part, []byte{'\n'})...)
		}
		if !errors.Is(err, bufio.ErrBufferFull) {
			return text, err
		}
	}
}

func (s *splitter) emit(value []byte, line int) error {
	if len(value) > messages.MaxJSONEvent {
		value = nil
	}
	if !s.yield(Row{JSON: value, Line: line}, nil) {
		return errStopped
	}
	return nil
}

// skipSpace returns the next byte that is not white space, without consuming it.
func (s *splitter) skipSpace() (byte, error) {
	for {
		if c, err := s.peek(); err != nil || !isSpace(c) {
			return c, err
		}
		s.advance()
	}
}

func (s *splitter) peek() (byte, error) {
	next, err := s.in.Peek(1)
	if err != nil {
		return 0, err
	}
	return next[0], nil
}

// advance consumes the byte that peek has returned.
func (s *splitter) advance() {
	if c, _ := s.in.ReadByte(); c == '\n' {
		s.line++
	}
	s.offset++
}

func (s *splitter) errorf(format string, args ...any) error {
	return &messages.FramingError{Line: s.line, Offset: s.offset, Reason: fmt.Sprintf(format, args...)}
}

func isSpace(c byte) bool { return c == ' ' || c == '\n' || c == '\r' || c == '\t' }
