package messages

import (
	"encoding/json"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"
	"unicode/utf16"
	"unicode/utf8"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/known/timestamppb"

	"footfall/messages/footfallv1"
)

// DecodeJSONEvent decodes one event as [UnmarshalJSON] does. The rules of an event are not checked
// here: see [Validator].
func DecodeJSONEvent(raw []byte) (*footfallv1.Event, *FieldError) {
	if len(raw) > MaxJSONEvent {
		return nil, &FieldError{Reason: fmt.Sprintf("the event has %d bytes, more than %d", len(raw), MaxJSONEvent)}
	}
	if ev := scanJSONEvent(raw); ev != nil {
		return ev, nil
	}
	ev := new(footfallv1.Event)
	if f := UnmarshalJSON(raw, ev, "the event"); f != nil {
		return nil, f
	}
	return ev, nil
}

// PeekJSONEvent returns the event_id and customer_id of an event that may be invalid, for error
// reports. Each is "" if it cannot be read.
func PeekJSONEvent(raw []byte) (eventID, customerID string) {
	if ev := scanJSONEvent(raw); ev != nil && len(ev.EventId) <= MaxID && len(ev.CustomerId) <= MaxID {
		return ev.EventId, ev.CustomerId
	}
	var id struct {
		Event         any `json:"event_id"`
		EventCamel    any `json:"eventId"`
		Customer      any `json:"customer_id"`
		CustomerCamel any `json:"customerId"`
	}
	if len(raw) > MaxJSONEvent || json.Unmarshal(raw, &id) != nil {
		return "", ""
	}
	pick := func(values ...any) string {
		for _, v := range values {
			if s, ok := v.(string); ok && len(s) <= MaxID {
				return s
			}
		}
		return ""
	}
	return pick(id.Event, id.EventCamel), pick(id.Customer, id.CustomerCamel)
}

// UnmarshalJSON decodes an event, or a request of the REST API, into an empty message. It accepts
// canonical protobuf JSON and, beyond that, common formats of programs and databases:
//
//   - names in snake_case, and order_id for basket_id;
//   - amounts as numbers: 12.5, 0.30000000000000004, 1.25E7;
//   - a quantity with decimals, rounded to three: 1.25 or "1.25";
//   - times with a space for the T, and time zones such as +0100, +01 and UTC;
//   - "true" for true, and enum values as words: "driven".
//
// The error names the first field that does not exist, is given twice, or has a value of a wrong
// type. subject names the JSON in reasons that concern all of it.
func UnmarshalJSON(raw []byte, into proto.Message, subject string) *FieldError {
	if !utf8.Valid(raw) {
		return &FieldError{Reason: subject + " is not valid UTF-8"}
	}
	if !json.Valid(raw) {
		return syntaxError(raw, subject)
	}
	d := jsonReader{s: string(raw)}
	d.next()
	return d.message(into.ProtoReflect())
}

// jsonReader reads a valid JSON document. Its functions for values expect at to be on the first
// byte of the value, and leave it after the last.
type jsonReader struct {
	s  string
	at int
}

// next moves to the next byte that is not a blank, and returns it.
func (d *jsonReader) next() byte {
	for isSpace(d.s[d.at]) {
		d.at++
	}
	return d.s[d.at]
}

// more moves into an array or object, or past a comma in it, to the next element. At the end, it
// moves past the closing bracket and returns false.
func (d *jsonReader) more(first bool) bool {
	if first {
		d.at++
	}
	switch d.next() {
	case ']', '}':
		d.at++
		return false
	case ',':
		d.at++
		d.next()
	}
	return true
}

// members calls do for each member of an object. do must read the value.
func (d *jsonReader) members(do func(key string) *FieldError) *FieldError {
	if d.s[d.at] != '{' {
		return &FieldError{Reason: "must be an object, not " + d.describe()}
	}
	for first := true; d.more(first); first = false {
		key, f := d.text()
		if f != nil {
			return f
		}
		d.next()
		d.at++ // the colon
		d.next()
		if f := do(key); f != nil {
			return f
		}
	}
	return nil
}

func (d *jsonReader) message(m protoreflect.Message) *FieldError {
	if t, ok := m.Interface().(*timestamppb.Timestamp); ok {
		return d.time(t)
	}
	fields := m.Descriptor().Fields()
	var seen uint64 // bits by the index of the field
	return d.members(func(key string) *FieldError {
		field := findField(fields, key)
		if field == nil {
			return &FieldError{fieldName(key), "no such field" + didYouMean(key, fields)}
		}
		name := string(field.Name())
		if seen&(1<<field.Index()) != 0 {
			return &FieldError{name, "is given twice"}
		}
		seen |= 1 << field.Index()
		if strings.HasPrefix(d.s[d.at:], "null") {
			d.at += len("null")
			return nil
		}
		if one := field.ContainingOneof(); one != nil && !one.IsSynthetic() && m.WhichOneof(one) != nil {
			return &FieldError{string(one.Name()), "exactly one kind of event is required, and " + name + " is a second one"}
		}
		if parts := fields.ByName("quantity_thousandths"); parts != nil && name == "quantity" {
			whole, thousandths, f := d.quantity()
			if f != nil {
				return f.within(name)
			}
			m.Set(field, protoreflect.ValueOfUint32(whole))
			if thousandths > 0 {
				if seen&(1<<parts.Index()) != 0 {
					return &FieldError{name, "must be a whole number where quantity_thousandths is given"}
				}
				seen |= 1 << parts.Index()
				m.Set(parts, protoreflect.ValueOfUint32(thousandths))
			}
			return nil
		}
		return d.field(m, field).within(name)
	})
}

func (d *jsonReader) field(m protoreflect.Message, field protoreflect.FieldDescriptor) *FieldError {
	switch {
	case field.IsList():
		if d.s[d.at] != '[' {
			return &FieldError{Reason: "must be an array, not " + d.describe()}
		}
		list := m.Mutable(field).List()
		for i := 0; d.more(i == 0); i++ {
			if field.Message() != nil {
				if f := d.message(list.AppendMutable().Message()); f != nil {
					return f.within("[" + strconv.Itoa(i) + "]")
				}
				continue
			}
			v, f := d.scalar(field)
			if f != nil {
				return f.within("[" + strconv.Itoa(i) + "]")
			}
			list.Append(v)
		}
		return nil
	case field.IsMap(): // from text to text
		values := m.Mutable(field).Map()
		return d.members(func(key string) *FieldError {
			k := protoreflect.ValueOfString(key).MapKey()
			if values.Has(k) {
				return &FieldError{"[" + quoteShort(key) + "]", "is given twice"}
			}
			v, f := d.scalar(field.MapValue())
			if f != nil {
				return f.within("[" + quoteShort(key) + "]")
			}
			values.Set(k, v)
			return nil
		})
	case field.Message() != nil:
		return d.message(m.Mutable(field).Message())
	}
	v, f := d.scalar(field)
	if f == nil {
		m.Set(field, v)
	}
	return f
}

func (d *jsonReader) scalar(field protoreflect.FieldDescriptor) (v protoreflect.Value, f *FieldError) {
	start := d.at
	wrong := func(want string) (protoreflect.Value, *FieldError) {
		d.at = start
		return v, &FieldError{Reason: "must be " + want + ", not " + d.describe()}
	}
	switch field.Kind() {
	case protoreflect.StringKind:
		money := slices.Contains([]protoreflect.Name{"amount", "discount", "shipping", "tax"}, field.Name())
		if d.s[d.at] == '"' {
			s, f := d.text()
			return protoreflect.ValueOfString(s), f
		} else if !money {
			return wrong("a string")
		}
		s, ok := d.number()
		if !ok {
			return wrong("a decimal such as 0.50")
		}
		if amount, err := ParseMoney(s); err == nil { // otherwise the validator reports the error
			s = FormatMoney(amount)
		}
		return protoreflect.ValueOfString(s), nil
	case protoreflect.BoolKind:
		for _, b := range []bool{true, false} {
			if word := strconv.FormatBool(b); strings.HasPrefix(d.s[d.at:], word) {
				d.at += len(word)
				return protoreflect.ValueOfBool(b), nil
			} else if s, ok := d.number(); ok && strings.EqualFold(s, word) {
				return protoreflect.ValueOfBool(b), nil
			}
			d.at = start
		}
		return wrong("true or false")
	case protoreflect.EnumKind:
		s, ok := d.number()
		if !ok {
			return wrong("a word")
		}
		if n, ok := enumNumber(field.Enum(), s); ok {
			return protoreflect.ValueOfEnum(n), nil
		}
		return v, &FieldError{Reason: fmt.Sprintf("must be %s, not %s", strings.Join(enumWords(field.Enum()), " or "), quoteShort(s))}
	case protoreflect.Uint32Kind:
		n, ok := d.whole(math.MaxUint32)
		if !ok {
			return wrong("a whole number from 0 to 4294967295")
		}
		return protoreflect.ValueOfUint32(uint32(n)), nil
	case protoreflect.Uint64Kind:
		n, ok := d.whole(math.MaxUint64)
		if !ok {
			return wrong("a whole number from 0 to 18446744073709551615")
		}
		return protoreflect.ValueOfUint64(n), nil
	case protoreflect.DoubleKind:
		s, ok := d.number()
		n, err := strconv.ParseFloat(s, 64)
		if !ok || err != nil || math.IsNaN(n) || math.IsInf(n, 0) {
			return wrong("a number")
		}
		return protoreflect.ValueOfFloat64(n), nil
	default: // no request has one
		return v, &FieldError{Reason: "cannot be given in JSON"}
	}
}

// whole reads a whole number. Like protobuf JSON, it accepts 1.0, 1e3 and "1".
func (d *jsonReader) whole(limit uint64) (uint64, bool) {
	s, ok := d.number()
	if n, err := strconv.ParseUint(s, 10, 64); ok && err == nil {
		return n, n <= limit
	}
	// ParseFloat also accepts words and hexadecimal numbers.
	f, err := strconv.ParseFloat(s, 64)
	if !ok || err != nil || strings.Trim(s, "0123456789.eE+-") != "" || f < 0 || f != math.Trunc(f) || f > 1<<53 {
		return 0, false
	}
	return uint64(f), uint64(f) <= limit
}

// quantity reads a number of units with decimals.
func (d *jsonReader) quantity() (whole, thousandths uint32, f *FieldError) {
	start := d.at
	s, ok := d.number()
	n, err := parseDecimal(strings.TrimPrefix(s, "-"), 3, math.MaxUint32*1000+999)
	if !ok || err != nil || n > 0 && s[0] == '-' {
		d.at = start
		return 0, 0, &FieldError{Reason: "must be a number such as 2 or 1.25, not " + d.describe()}
	}
	return uint32(n / 1000), uint32(n % 1000), nil
}

// number reads a number, or a string, which may be one. It returns false for any other value.
func (d *jsonReader) number() (string, bool) {
	c := d.s[d.at]
	if c == '"' {
		s, f := d.text()
		return s, f == nil
	}
	if c != '-' && c-'0' > 9 {
		return "", false
	}
	start := d.at
	for d.at < len(d.s) && strings.IndexByte("+-.eE0123456789", d.s[d.at]) >= 0 {
		d.at++
	}
	return d.s[start:d.at], true
}

// text reads a string.
func (d *jsonReader) text() (string, *FieldError) {
	d.at++
	start, escaped := d.at, false
	for ; d.s[d.at] != '"'; d.at++ {
		if d.s[d.at] == '\\' {
			escaped = true
			d.at++
		}
	}
	s := d.s[start:d.at]
	d.at++
	if !escaped {
		return s, nil
	}
	s, ok := unescape(s)
	if !ok {
		return "", &FieldError{Reason: "has one half of a surrogate pair without the other"}
	}
	return s, nil
}

// unescape returns the text of a valid JSON string. Text with half a surrogate pair has none.
func unescape(s string) (string, bool) {
	b := make([]byte, 0, len(s))
	for i := 0; i < len(s); i++ {
		if s[i] != '\\' {
			b = append(b, s[i])
			continue
		}
		i++
		switch s[i] {
		case 'u':
			c := hexRune(s[i+1:])
			i += 4
			if utf16.IsSurrogate(c) {
				if !strings.HasPrefix(s[i+1:], `\u`) {
					return "", false
				}
				if c = utf16.DecodeRune(c, hexRune(s[i+3:])); c == unicode.ReplacementChar {
					return "", false
				}
				i += 6
			}
			b = utf8.AppendRune(b, c)
		case 'b':
			b = append(b, '\b')
		case 'f':
			b = append(b, '\f')
		case 'n':
			b = append(b, '\n')
		case 'r':
			b = append(b, '\r')
		case 't':
			b = append(b, '\t')
		default:
			b = append(b, s[i])
		}
	}
	return string(b), true
}

func hexRune(s string) rune {
	n, _ := strconv.ParseUint(s[:4], 16, 16) // valid JSON
	return rune(n)
}

func (d *jsonReader) time(into *timestamppb.Timestamp) *FieldError {
	const want = `must be a time such as "2017-01-01T11:53:26Z"`
	start := d.at
	s, ok := d.number()
	if ok && d.s[start] == '"' {
		t, reason := parseTime(s)
		if reason != "" {
			return &FieldError{Reason: want + reason}
		}
		into.Seconds, into.Nanos = t.Unix(), int32(t.Nanosecond())
		return nil
	}
	d.at = start
	if ok {
		return &FieldError{Reason: want + ", not " + d.describe() + ": write it as text, since a number does not say its unit"}
	}
	return &FieldError{Reason: want + ", not " + d.describe()}
}

// parseTime parses a time as RFC 3339 or as databases write it. The reason follows the description
// of a time.
func parseTime(s string) (t time.Time, reason string) {
	if t, err := time.Parse(time.RFC3339Nano, s); err == nil {
		return t, ""
	}
	text := s
	if len(text) > 10 && (text[10] == ' ' || text[10] == 't') {
		text = text[:10] + "T" + text[11:]
	}
	if local, ok := strings.CutSuffix(text, "UTC"); ok {
		text = strings.TrimSuffix(local, " ") + "Z"
	}
	text = strings.ToUpper(text)
	const local = "2006-01-02T15:04:05"
	for _, zone := range []string{"Z07:00", "Z0700", "Z07", " Z07:00", " Z0700"} {
		if t, err := time.Parse(local+zone, text); err == nil {
			return t, ""
		}
	}
	if _, err := time.Parse(local, text); err == nil {
		return t, ": " + quoteShort(s) + " has no time zone; add Z for UTC, or an offset such as +01:00"
	}
	if s != "" && strings.Trim(s, "0123456789.") == "" {
		return t, ", not " + quoteShort(s) + ": a number does not say its unit"
	}
	return t, ", not " + quoteShort(s)
}

// EnumName returns the name of an enum's value without its prefix: "driven" for CLOCK_MODE_DRIVEN.
func EnumName(e protoreflect.EnumDescriptor, n protoreflect.EnumNumber) string {
	v := e.Values().ByNumber(n)
	if v == nil {
		return strconv.Itoa(int(n))
	}
	return strings.ToLower(strings.TrimPrefix(string(v.Name()), enumPrefix(e)))
}

// enumPrefix returns the prefix of an enum's values: CLOCK_MODE_ if the zero value is
// CLOCK_MODE_UNSPECIFIED.
func enumPrefix(e protoreflect.EnumDescriptor) string {
	return strings.TrimSuffix(string(e.Values().Get(0).Name()), "UNSPECIFIED")
}

func enumWords(e protoreflect.EnumDescriptor) []string {
	words := make([]string, 0, e.Values().Len())
	for i := 1; i < e.Values().Len(); i++ {
		words = append(words, EnumName(e, e.Values().Get(i).Number()))
	}
	return words
}

// enumNumber parses a value's number, name or word.
func enumNumber(e protoreflect.EnumDescriptor, s string) (protoreflect.EnumNumber, bool) {
	if n, err := strconv.ParseInt(s, 10, 32); err == nil {
		return protoreflect.EnumNumber(n), true
	}
	name := strings.ToUpper(s)
	for _, name := range []string{name, enumPrefix(e) + name} {
		if v := e.Values().ByName(protoreflect.Name(name)); v != nil {
			return v.Number(), true
		}
	}
	return 0, false
}

func findField(fields protoreflect.FieldDescriptors, key string) protoreflect.FieldDescriptor {
	if f := fields.ByName(protoreflect.Name(key)); f != nil {
		return f
	}
	if f := fields.ByJSONName(key); f != nil {
		return f
	}
	if key == "order_id" || key == "orderId" {
		return fields.ByName("basket_id")
	}
	return nil
}

// didYouMean suggests the field whose name differs only in case or underscores.
func didYouMean(key string, fields protoreflect.FieldDescriptors) string {
	fold := func(s string) string { return strings.ToLower(strings.ReplaceAll(s, "_", "")) }
	for i := range fields.Len() {
		if f := fields.Get(i); fold(string(f.Name())) == fold(key) {
			return ": did you mean " + string(f.Name()) + "?"
		}
	}
	return ""
}

// fieldName returns the name of an unknown field as a part of a path, quoted if it looks like no
// name.
func fieldName(key string) string {
	for _, r := range key {
		if r != '_' && (r < '0' || r > '9') && (r < 'A' || r > 'Z') && (r < 'a' || r > 'z') {
			return quoteShort(key)
		}
	}
	if key == "" || len(key) > MaxName {
		return quoteShort(key)
	}
	return key
}

// within prefixes the error's field with the enclosing field.
func (f *FieldError) within(field string) *FieldError {
	switch {
	case f == nil:
		return nil
	case f.Field == "":
		f.Field = field
	case f.Field[0] == '[':
		f.Field = field + f.Field
	default:
		f.Field = field + "." + f.Field
	}
	return f
}

// describe describes the next value for an error.
func (d *jsonReader) describe() string {
	switch d.s[d.at] {
	case '{':
		return "an object"
	case '[':
		return "an array"
	case '"':
		s, f := d.text()
		if f != nil {
			return "a string"
		}
		return "the string " + quoteShort(s)
	case 't':
		return "true"
	case 'f':
		return "false"
	case 'n':
		return "null"
	default:
		s, _ := d.number()
		if len(s) > 32 {
			s = s[:32] + "…"
		}
		return "the number " + s
	}
}
