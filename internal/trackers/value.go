package trackers

import (
	"bytes"
	"strconv"
	"strings"
	"time"

	"github.com/valyala/fastjson"
	"google.golang.org/protobuf/types/known/timestamppb"

	"footfall/messages"
)

// parse parses JSON that may have NaN, and Infinity as Python writes it.
func parse(p *fastjson.Parser, raw []byte) (*fastjson.Value, error) {
	v, err := p.ParseBytes(raw)
	if err != nil && bytes.Contains(raw, []byte("Infinity")) {
		return p.Parse(infinities.Replace(string(raw)))
	}
	return v, err
}

var infinities = strings.NewReplacer(": Infinity", ": null", ": -Infinity", ": null")

// unescapeAll decodes all strings of a value, which fastjson otherwise does lazily on first use.
// After that, the value is safe for concurrent reads.
func unescapeAll(v *fastjson.Value) {
	if v.Type() == fastjson.TypeObject {
		v.GetObject().Visit(func(_ []byte, v *fastjson.Value) { unescapeAll(v) })
	}
	for _, v := range v.GetArray() {
		unescapeAll(v)
	}
}

// reader converts JSON values, reusing one buffer.
type reader struct{ buffer []byte }

// text returns a string, a number or a boolean as text, and of a list the first element. It returns
// "" for other values and for NaN.
func (r *reader) text(v *fastjson.Value) string {
	if v == nil {
		return ""
	}
	switch v.Type() {
	case fastjson.TypeString:
		return string(bytes.TrimSpace(v.GetStringBytes()))
	case fastjson.TypeNumber, fastjson.TypeTrue, fastjson.TypeFalse:
		r.buffer = v.MarshalTo(r.buffer[:0])
		if s := string(r.buffer); !strings.EqualFold(s, "nan") {
			return s
		}
	case fastjson.TypeArray:
		if list := v.GetArray(); len(list) > 0 && list[0].Type() != fastjson.TypeArray {
			return r.text(list[0])
		}
	default: // has no text
	}
	return ""
}

// truncateName truncates a name to the maximum length in an event.
func truncateName(s string) string { return messages.TruncateText(s, messages.MaxName) }

// timeLayouts are the accepted time formats. Times without a zone are in UTC.
var timeLayouts = []string{time.RFC3339Nano, "2006-01-02T15:04:05", "2006-01-02 15:04:05Z07:00", "2006-01-02 15:04:05Z07", "2006-01-02 15:04:05", time.DateOnly}

// readTime reads a time: text, or the seconds or milliseconds since 1970.
func (r *reader) readTime(v *fastjson.Value) (time.Time, bool) {
	s := r.text(v)
	if strings.IndexByte(s, '-') <= 0 {
		n, err := strconv.ParseFloat(s, 64)
		if n < 1e11 { // the year 5138 in seconds, 1973 in milliseconds
			n *= 1000
		}
		return time.UnixMilli(int64(n)), err == nil && n > 0 && n < 1e14
	}
	for _, layout := range timeLayouts {
		if t, err := time.Parse(layout, s); err == nil {
			return t, true
		}
	}
	return time.Time{}, false
}

func timestamp(t time.Time) *timestamppb.Timestamp {
	return &timestamppb.Timestamp{Seconds: t.Unix(), Nanos: int32(t.Nanosecond())}
}
