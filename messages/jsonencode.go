package messages

import (
	"bytes"
	"cmp"
	"encoding/base64"
	"encoding/json"
	"io"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/grpc-ecosystem/grpc-gateway/v2/runtime"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/known/structpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"footfall/messages/footfallv1"
)

// Marshaler encodes and decodes the JSON of the REST API.
//
// It differs from canonical protobuf JSON, which writes 64-bit integers as strings:
//   - names are snake_case and every number is a number;
//   - enums are lower-case words without their prefix: "driven";
//   - numbers, strings, enums, lists and maps are always present, messages only if they are set; an
//     event has only the fields that its publisher set;
//   - a quantity is one number: 1.25;
//   - maps are sorted by key, except features if FeatureIndex is set.
//
// Request bodies may have either form.
type Marshaler struct {
	// FeatureIndex returns the position of a feature in the output, or -1 if the name is unknown.
	FeatureIndex func(name string) int
}

var _ runtime.Marshaler = Marshaler{}

// ContentType implements runtime.Marshaler.
func (Marshaler) ContentType(any) string { return "application/json" }

// Marshal implements runtime.Marshaler.
func (e Marshaler) Marshal(v any) ([]byte, error) {
	m, ok := v.(proto.Message)
	if !ok {
		return json.Marshal(v)
	}
	return append(e.Append(make([]byte, 0, 1024), m), '\n'), nil
}

// Append appends the JSON of a message to b, without a trailing newline.
func (e Marshaler) Append(b []byte, m proto.Message) []byte {
	return e.appendMessage(b, m.ProtoReflect(), false)
}

// Unmarshal implements runtime.Marshaler.
func (Marshaler) Unmarshal(data []byte, v any) error {
	m, ok := v.(proto.Message)
	if !ok {
		return json.Unmarshal(data, v)
	}
	return unmarshalBody(data, m)
}

// NewDecoder implements runtime.Marshaler. The decoder reads r to its end as one message.
func (e Marshaler) NewDecoder(r io.Reader) runtime.Decoder {
	return runtime.DecoderFunc(func(v any) error {
		body, err := io.ReadAll(r)
		if err != nil {
			return err
		}
		if len(body) == 0 {
			return io.EOF
		}
		return e.Unmarshal(body, v)
	})
}

// NewEncoder implements runtime.Marshaler.
func (e Marshaler) NewEncoder(w io.Writer) runtime.Encoder {
	return runtime.EncoderFunc(func(v any) error {
		b, err := e.Marshal(v)
		if err == nil {
			_, err = w.Write(b)
		}
		return err
	})
}

var (
	eventName    = (*footfallv1.Event)(nil).ProtoReflect().Descriptor().FullName()
	timeName     = (*timestamppb.Timestamp)(nil).ProtoReflect().Descriptor().FullName()
	structName   = (*structpb.Struct)(nil).ProtoReflect().Descriptor().FullName()
	valueName    = (*structpb.Value)(nil).ProtoReflect().Descriptor().FullName()
	featuresName = (*footfallv1.Customer)(nil).ProtoReflect().Descriptor().Fields().ByName("features").FullName()
)

// appendMessage appends a message as JSON; sparse omits fields with zero values.
func (e Marshaler) appendMessage(b []byte, m protoreflect.Message, sparse bool) []byte {
	desc := m.Descriptor()
	switch desc.FullName() {
	case timeName:
		return appendTime(b, m)
	case structName:
		return e.appendField(b, desc.Fields().ByName("fields"), m.Get(desc.Fields().ByName("fields")), false)
	case valueName:
		fd := m.WhichOneof(desc.Oneofs().Get(0))
		if fd == nil || fd.Kind() == protoreflect.EnumKind {
			return append(b, "null"...)
		}
		return e.appendField(b, fd, m.Get(fd), false)
	}
	sparse = sparse || desc.FullName() == eventName
	b = append(b, '{')
	fields, first := desc.Fields(), true
	for i := range fields.Len() {
		fd := fields.Get(i)
		var parts protoreflect.FieldDescriptor // of a quantity, whose JSON is one number
		switch fd.Name() {
		case "quantity":
			parts = fields.ByName("quantity_thousandths")
		case "quantity_thousandths":
			continue
		}
		if (sparse || fd.HasPresence()) && !m.Has(fd) && (parts == nil || !m.Has(parts)) {
			continue
		}
		if !first {
			b = append(b, ',')
		}
		first = false
		b = append(b, '"')
		b = append(b, fd.Name()...)
		b = append(b, '"', ':')
		if parts != nil {
			b = appendThousandths(b, 1000*m.Get(fd).Uint()+m.Get(parts).Uint())
			continue
		}
		b = e.appendField(b, fd, m.Get(fd), sparse)
	}
	return append(b, '}')
}

func (e Marshaler) appendField(b []byte, fd protoreflect.FieldDescriptor, v protoreflect.Value, sparse bool) []byte {
	switch {
	case fd.IsList():
		b = append(b, '[')
		list := v.List()
		for i := range list.Len() {
			if i > 0 {
				b = append(b, ',')
			}
			b = e.appendValue(b, fd, list.Get(i), sparse)
		}
		return append(b, ']')
	case fd.IsMap():
		b = append(b, '{')
		for i, key := range e.mapKeys(fd, v.Map()) {
			if i > 0 {
				b = append(b, ',')
			}
			b = AppendJSONString(b, key.String())
			b = append(b, ':')
			b = e.appendValue(b, fd.MapValue(), v.Map().Get(key), sparse)
		}
		return append(b, '}')
	default:
		return e.appendValue(b, fd, v, sparse)
	}
}

// appendThousandths appends a number of thousandths as a decimal without trailing zeros: 1.25.
func appendThousandths(b []byte, n uint64) []byte {
	b = strconv.AppendUint(b, n/1000, 10)
	if n %= 1000; n > 0 {
		b = append(b, '.', byte('0'+n/100), byte('0'+n/10%10), byte('0'+n%10))
		b = bytes.TrimRight(b, "0")
	}
	return b
}

// mapKeys returns the keys of a map in order: features as models take them, others by name.
func (e Marshaler) mapKeys(fd protoreflect.FieldDescriptor, m protoreflect.Map) []protoreflect.MapKey {
	keys := make([]protoreflect.MapKey, 0, m.Len())
	m.Range(func(k protoreflect.MapKey, _ protoreflect.Value) bool {
		keys = append(keys, k)
		return true
	})
	rank := func(k protoreflect.MapKey) int {
		if fd.FullName() != featuresName || e.FeatureIndex == nil {
			return 0
		}
		if i := e.FeatureIndex(k.String()); i >= 0 {
			return i
		}
		return math.MaxInt32
	}
	slices.SortFunc(keys, func(a, b protoreflect.MapKey) int {
		if d := rank(a) - rank(b); d != 0 {
			return d
		}
		return strings.Compare(a.String(), b.String())
	})
	return keys
}

func (e Marshaler) appendValue(b []byte, fd protoreflect.FieldDescriptor, v protoreflect.Value, sparse bool) []byte {
	switch fd.Kind() {
	case protoreflect.BoolKind:
		return strconv.AppendBool(b, v.Bool())
	case protoreflect.Int32Kind, protoreflect.Sint32Kind, protoreflect.Sfixed32Kind,
		protoreflect.Int64Kind, protoreflect.Sint64Kind, protoreflect.Sfixed64Kind:
		return strconv.AppendInt(b, v.Int(), 10)
	case protoreflect.Uint32Kind, protoreflect.Fixed32Kind, protoreflect.Uint64Kind, protoreflect.Fixed64Kind:
		return strconv.AppendUint(b, v.Uint(), 10)
	case protoreflect.FloatKind, protoreflect.DoubleKind:
		return appendFloat(b, v.Float())
	case protoreflect.StringKind:
		return AppendJSONString(b, v.String())
	case protoreflect.BytesKind:
		b = append(b, '"')
		b = base64.StdEncoding.AppendEncode(b, v.Bytes())
		return append(b, '"')
	case protoreflect.EnumKind:
		return AppendJSONString(b, EnumName(fd.Enum(), v.Enum()))
	default:
		return e.appendMessage(b, v.Message(), sparse)
	}
}

// appendFloat appends the shortest decimal that parses as f; null for NaN and infinities.
func appendFloat(b []byte, f float64) []byte {
	if math.IsNaN(f) || math.IsInf(f, 0) {
		return append(b, "null"...)
	}
	if a := math.Abs(f); a != 0 && (a < 1e-6 || a >= 1e21) {
		return strconv.AppendFloat(b, f, 'e', -1, 64)
	}
	return strconv.AppendFloat(b, f, 'f', -1, 64)
}

// AppendJSONString appends a JSON string; invalid UTF-8 becomes U+FFFD.
func AppendJSONString(b []byte, s string) []byte {
	for i := range len(s) {
		if c := s[i]; c < 0x20 || c >= 0x7f || c == '"' || c == '\\' || c == '<' || c == '>' || c == '&' {
			quoted, _ := json.Marshal(s) // a string always marshals
			return append(b, quoted...)
		}
	}
	b = append(b, '"')
	b = append(b, s...)
	return append(b, '"')
}

func appendTime(b []byte, m protoreflect.Message) []byte {
	fields := m.Descriptor().Fields()
	t := time.Unix(m.Get(fields.ByName("seconds")).Int(), m.Get(fields.ByName("nanos")).Int()).UTC()
	b = append(b, '"')
	b = t.AppendFormat(b, time.RFC3339Nano)
	return append(b, '"')
}

// unmarshalBody decodes a request body. The error is a *FieldError that names the field.
func unmarshalBody(body []byte, m proto.Message) error {
	if f := UnmarshalJSON(body, m, "the body"); f != nil {
		f.Field = cmp.Or(f.Field, "body")
		return f
	}
	return nil
}
