package deadletters

import (
	"encoding/json"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"

	"footfall/messages"
	"footfall/messages/footfallv1"
)

func TestEdits(t *testing.T) {
	const event = `{"event_id":"e","time":"t","purchase":{"lines":[{"amount":"1,5","quantity":2},{"amount":"2"}]},"bigNumber":12345678901234567890}`
	for _, tt := range []struct {
		name        string
		sets, unset []string
		want, err   string
	}{
		{"a field", []string{"event_id=f"}, nil, `{"event_id":"f"}`, ""},
		{"empty", []string{"event_id="}, nil, `{"event_id":""}`, ""},
		{"with an equals sign", []string{"event_id=a=b"}, nil, `{"event_id":"a=b"}`, ""},
		{"within an array", []string{"purchase.lines[0].amount=1.5"}, nil, `{"purchase":{"lines":[{"amount":"1.5","quantity":2},{"amount":"2"}]}}`, ""},
		{"a new array element", []string{"purchase.lines[2].amount=3"}, nil, `{"purchase":{"lines":[{"amount":"1,5","quantity":2},{"amount":"2"},{"amount":"3"}]}}`, ""},
		{"a missing field", []string{"refund.lines[0].a=b"}, nil, `{"refund":{"lines":[{"a":"b"}]}}`, ""},
		{"JSON", []string{`purchase={"lines":[{"amount":"1"}]}`}, nil, `{"purchase":{"lines":[{"amount":"1"}]}}`, ""},
		{"not JSON", []string{"event_id={x"}, nil, `{"event_id":"{x"}`, ""},
		{"a map", []string{`profile.attributes["home store"]=7`, "profile.attributes[a.b]=8", "profile.attributes[9]=9"}, nil, `{"profile":{"attributes":{"home store":"7","a.b":"8","9":"9"}}}`, ""},
		{"camel case stays", []string{"big_number=3"}, nil, `{"bigNumber":"3"}`, ""},
		{"remove", nil, []string{"time", "purchase.lines[0]", "no.such[0].field"}, `{"purchase":{"lines":[{"amount":"2"}]},"time":null}`, ""},
		{"index out of range", []string{"purchase.lines[3].amount=3"}, nil, "", "purchase.lines[3].amount: index 3 is out of range: the array has 2 elements"},
		{"remove a missing element", nil, []string{"purchase.lines[2]"}, "", "purchase.lines[2]: index 2 is out of range: the array has 2 elements"},
		{"no index", []string{"purchase.lines.amount=3"}, nil, "", `purchase.lines.amount: "amount" is a field of one element, but this is an array of 2 elements; choose one, such as [0]`},
		{"into text", []string{"event_id.x=3"}, nil, "", `event_id.x: "x" does not exist: the value before it is not an object`},
	} {
		t.Run(tt.name, func(t *testing.T) {
			edits, err := parseEdits(tt.sets, tt.unset)
			require.NoError(t, err)
			have, err := applyEdits([]byte(event), edits)
			if tt.err != "" {
				require.EqualError(t, err, tt.err)
				return
			}
			require.NoError(t, err)
			// All other fields stay the same, to the last digit.
			var want, changed map[string]json.RawMessage
			require.NoError(t, json.Unmarshal([]byte(event), &want))
			require.NoError(t, json.Unmarshal([]byte(tt.want), &changed))
			for key, value := range changed {
				if want[key] = value; string(value) == "null" {
					delete(want, key)
				}
			}
			whole, err := json.Marshal(want)
			require.NoError(t, err)
			require.JSONEq(t, string(whole), string(have))
			if len(changed["bigNumber"]) == 0 {
				require.Contains(t, string(have), "12345678901234567890")
			}
		})
	}
}

// Any input is a valid edit or gives a clear error, and a valid edit produces valid JSON.
func FuzzEdits(f *testing.F) {
	f.Add("purchase.lines[0].amount=1")
	f.Add(`profile.attributes["a\"b"]=[1,2`)
	f.Add("a[0][1].b[x]={}")
	f.Fuzz(func(t *testing.T, s string) {
		edits, err := parseEdits([]string{s}, nil)
		if err != nil {
			require.NotContains(t, err.Error(), "%!")
			return
		}
		if raw, err := applyEdits([]byte(`{"a":[{"b":1}],"purchase":{"lines":[{}]}}`), edits); err == nil {
			require.True(t, json.Valid(raw))
		}
	})
}

// The decoder of events reads the text that --set writes for numbers and truth values.
func TestEditedEventsDecode(t *testing.T) {
	for _, tt := range []struct{ event, set, want string }{
		{`{"purchase":{"lines":[{"quantity":2}]}}`, "purchase.lines[0].quantity=1.25", `{"purchase":{"lines":[{"quantity":1,"quantity_thousandths":250}]}}`},
		{`{"consent":{"purpose":"email"}}`, "consent.granted=false", `{"consent":{"purpose":"email","granted":false}}`},
		{`{"void":{}}`, "void.kind=refund", `{"void":{"kind":"refund"}}`},
		{`{"void":{},"revision":2}`, "revision=3", `{"void":{},"revision":3}`},
	} {
		edits, err := parseEdits([]string{tt.set}, nil)
		require.NoError(t, err)
		raw, err := applyEdits([]byte(tt.event), edits)
		require.NoError(t, err)
		got, invalid := messages.DecodeJSONEvent(raw)
		require.Nil(t, invalid)
		want := new(footfallv1.Event)
		require.NoError(t, protojson.Unmarshal([]byte(tt.want), want))
		require.True(t, proto.Equal(want, got), "%v", got)
	}
}
