package messages

import (
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/known/timestamppb"

	pb "footfall/messages/footfallv1"
)

const documented = `{"event_id":"b-31198459610","customer_id":"900","time":"2017-01-01T11:53:26Z","purchase":{"basket_id":"31198459610","currency":"USD","lines":[{"product_id":"1095275","department":"PASTRY","quantity":1,"amount":"0.50","discount":"0.00"}]}}`

func TestDecodeJSONEvent(t *testing.T) {
	want := &pb.Event{
		EventId: "b-31198459610", CustomerId: "900", Time: at(1_483_271_606),
		Kind: &pb.Event_Purchase{Purchase: &pb.Purchase{BasketId: "31198459610", Currency: "USD", Lines: []*pb.Line{
			{ProductId: "1095275", Department: "PASTRY", Quantity: 1, Amount: "0.50", Discount: "0.00"},
		}}},
	}
	camel := strings.NewReplacer("event_id", "eventId", "customer_id", "customerId", "basket_id", "basketId", "product_id", "productId").Replace(documented)
	for _, raw := range []string{documented, camel, "\n\t" + documented + " ", strings.Replace(documented, "11:53:26Z", "06:53:26-05:00", 1), strings.Replace(documented, `:1,`, `:"1",`, 1)} {
		require.NotNil(t, checkJSONScan(t, []byte(raw)), raw)
		ev, f := DecodeJSONEvent([]byte(raw))
		require.Nil(t, f)
		require.True(t, proto.Equal(want, ev), "%v", ev)
		require.Nil(t, testValidator.Validate(ev))
	}
}

// checkJSONScan requires that scanJSONEvent refuses an event or reads the same as UnmarshalJSON. It
// returns what scanJSONEvent returned.
func checkJSONScan(tb testing.TB, raw []byte) *pb.Event {
	tb.Helper()
	got := scanJSONEvent(raw)
	if got != nil {
		want := new(pb.Event)
		require.Nil(tb, UnmarshalJSON(raw, want, "the event"), "%s", raw)
		require.True(tb, proto.Equal(want, got), "%s: %v", raw, got)
	}
	return got
}

func TestScanJSONEvent(t *testing.T) {
	for raw, scanned := range map[string]bool{
		`{"event_id":"1","customer_id":"a/b","time":"2026-12-10 10:00:00+01","page_view":{"url":"https:\/\/a.example\/","product_id":"B\u00c4","department":"CAFÉ"}}`: true,
		`{"producer":"shop","sequence":7,"cart_add":{"product_id":"1","department":"x","quantity":1.25}}`:                                                             true,
		`{"cartRemove" : { "productId":"1" , "quantity":"2"} } `:                                                                                                      true,
		`{"purchase":{"order_id":"1","currency":"EUR","storeId":"2","lines":[{"amount":-12.5,"discount":0,"quantity":2},{"amount":"x"}]}}`:                            true,
		`{"purchase":{"order_id":"1","order_id":"1"}}`:                                                                                                                false,
		`{"purchase":{"order_id":"","order_id":"1"}}`:                                                                                                                 false,
		`{"purchase":{"lines":[{"amount":1}],"lines":[]}}`:                                                                                                            false,
		`{"purchase":{"lines":[{"amount":1}],"lines":[{"amount":1}]}}`:                                                                                                false,
		`{"purchase":{"lines":[{"amount":1},]}}`:                                                                                                                      false,
		`{"purchase":{"lines":[{"amount":01}]}}`:                                                                                                                      false,
		`{"purchase":{"lines":[{"amount":1.}]}}`:                                                                                                                      false,
		`{"purchase":{"lines":[{"amount":1e1}]}}`:                                                                                                                     false,
		`{"purchase":{"lines":[{"quantity":1,"quantity":2}]}}`:                                                                                                        false,
		`{"purchase":{"lines":[{"quantity":-1}]}}`:                                                                                                                    false,
		`{"page_view":{"url":"a"},"cart_add":{"product_id":"a"}}`:                                                                                                     false,
		`{"page_view":{"url":"a"},"page_view":{"url":"a"}}`:                                                                                                           false,
		`{"page_view":{"url":"\x"}}`:                                                                                                                                  false,
		`{"page_view":{"url":"\ud800"}}`:                                                                                                                              false,
		`{"page_view":{"url":"\`:                                                                                                                                      false,
		"{\"page_view\":{\"url\":\"\n\"}}":                                                                                                                            false,
		"{\"page_view\":{\"url\":\"\xff\"}}":                                                                                                                          false,
		"{\"page_view\":{\"url\":\"a\n\"}}":                                                                                                                           false,
		"{\"page_view\":{\"url\":\"a\tb\"}}":                                                                                                                          false,
		`{"page_view":{"url":"a"}}}`:                                                                                                                                  false,
		`{"page_view":{"url":"a"},}`:                                                                                                                                  false,
		`{"event_id":"1" "customer_id":"1"}`:                                                                                                                          false,
		`{"revision":0}`:                                                                                                                                              true,
		`{"revision":0,"revision":0}`:                                                                                                                                 false,
		`{"revision":4294967296}`:                                                                                                                                     false,
		`{"sequence":1,"sequence":1}`:                                                                                                                                 false,
		`{"time":"2026-12-10T10:00:00Z","time":"2026-12-10T10:00:00Z"}`:                                                                                               false,
		`{"time":"yesterday"}`:                                                                                                                                        false,
		`{"event_id":null}`:                                                                                                                                           false,
		`{"void":{}}`:                                                                                                                                                 false,
		``:                                                                                                                                                            false,
	} {
		require.Equal(t, scanned, checkJSONScan(t, []byte(raw)) != nil, raw)
	}
}

func TestDecodeJSONEventOfMostLines(t *testing.T) {
	line := `{"product_id":"4006381333931","department":"` + strings.Repeat("x", MaxName) + `","quantity":1,"amount":"1299.00","discount":"0.00"},`
	raw := strings.Replace(documented, `"lines":[`, `"lines":[`+strings.Repeat(line, MaxLines-1), 1)
	ev, f := DecodeJSONEvent([]byte(raw))
	require.Nil(t, f)
	require.Len(t, ev.GetPurchase().Lines, MaxLines)
	require.Nil(t, testValidator.Validate(ev))
}

// Each accepted form of a value, and the exact value that it stands for.
func TestDecodeJSONForms(t *testing.T) {
	const line = `{"purchase":{"lines":[{%s}]}}`
	lineOf := func(l *pb.Line) *pb.Event {
		return &pb.Event{Kind: &pb.Event_Purchase{Purchase: &pb.Purchase{Lines: []*pb.Line{l}}}}
	}
	in := func(values map[string]*pb.Line) map[string]*pb.Event {
		events := map[string]*pb.Event{}
		for text, l := range values {
			events[fmt.Sprintf(line, text)] = lineOf(l)
		}
		return events
	}
	forms := in(map[string]*pb.Line{
		`"amount":"0.50"`:                            {Amount: "0.50"},
		`"amount":0.5`:                               {Amount: "0.50"},
		`"amount":12`:                                {Amount: "12.00"},
		`"amount":-3.99`:                             {Amount: "-3.99"},
		`"amount":0.30000000000000004`:               {Amount: "0.30"},
		`"amount":1.25E7`:                            {Amount: "12500000.00"},
		`"amount":2.00005`:                           {Amount: "2.0001"},
		`"amount":-2.00005`:                          {Amount: "-2.0001"},
		`"amount":1e400`:                             {Amount: "1e400"}, // the validator refuses it
		`"discount":0.1`:                             {Discount: "0.10"},
		`"quantity":2`:                               {Quantity: 2},
		`"quantity":"2"`:                             {Quantity: 2},
		`"quantity":2.0`:                             {Quantity: 2},
		`"quantity":1.25`:                            {Quantity: 1, QuantityThousandths: 250},
		`"quantity":"1.25"`:                          {Quantity: 1, QuantityThousandths: 250},
		`"quantity":0.0625`:                          {QuantityThousandths: 63},
		`"quantity":1.0004`:                          {Quantity: 1},
		`"quantity":0.9996`:                          {Quantity: 1},
		`"quantity":1,"quantity_thousandths":250`:    {Quantity: 1, QuantityThousandths: 250},
		`"quantityThousandths":250,"quantity":1`:     {Quantity: 1, QuantityThousandths: 250},
		`"quantity":null,"amount":null`:              {},
		`"department":"B\u00c4\ud83e\udd50\n\/\\\""`: {Department: "BÄ🥐\n/\\\""},
	})
	maps.Copy(forms, map[string]*pb.Event{
		`{"purchase":{"order_id":"7"}}`:                     {Kind: &pb.Event_Purchase{Purchase: &pb.Purchase{BasketId: "7"}}},
		`{"refund":{"orderId":"7","amount":3}}`:             {Kind: &pb.Event_Refund{Refund: &pb.Refund{BasketId: "7", Amount: "3.00"}}},
		`{"coupon_redeemed":{"order_id":"7"}}`:              {Kind: &pb.Event_CouponRedeemed{CouponRedeemed: &pb.CouponRedeemed{BasketId: "7"}}},
		`{"cart_add":{"quantity":0.5}}`:                     {Kind: &pb.Event_CartAdd{CartAdd: &pb.CartChange{QuantityThousandths: 500}}},
		`{"void":{}}`:                                       {Kind: &pb.Event_Void{Void: &pb.Void{}}},
		`{"consent":{"granted":false}}`:                     {Kind: &pb.Event_Consent{Consent: &pb.Consent{Granted: new(false)}}},
		`{"consent":{"granted":"True"}}`:                    {Kind: &pb.Event_Consent{Consent: &pb.Consent{Granted: new(true)}}},
		`{"revision":0}`:                                    {Revision: proto.Uint32(0)},
		`{"sequence":18446744073709551615}`:                 {Sequence: 1<<64 - 1},
		`{"sequence":"1e3"}`:                                {Sequence: 1000},
		`{"time":"2026-12-10T10:00:00Z"}`:                   {Time: at(1_796_896_800)},
		`{"time":"2026-12-10 10:00:00+00:00"}`:              {Time: at(1_796_896_800)},
		`{"time":"2026-12-10 10:00:00+00"}`:                 {Time: at(1_796_896_800)},
		`{"time":"2026-12-10 10:00:00 UTC"}`:                {Time: at(1_796_896_800)},
		`{"time":"2026-12-10 11:00:00+0100"}`:               {Time: at(1_796_896_800)},
		`{"time":"2026-12-10 11:00:00 +0100"}`:              {Time: at(1_796_896_800)},
		`{"time":"2026-12-10T04:30:00.000-0530"}`:           {Time: at(1_796_896_800)},
		`{"time":"2026-12-10t10:00:00z"}`:                   {Time: at(1_796_896_800)},
		`{"time":"2026-12-10 10:00:00.123456+00:00"}`:       {Time: &timestamppb.Timestamp{Seconds: 1_796_896_800, Nanos: 123_456_000}},
		`{"time":"2026-12-10T10:00:00.123456789123+00:00"}`: {Time: &timestamppb.Timestamp{Seconds: 1_796_896_800, Nanos: 123_456_789}},
	})
	for raw, want := range forms {
		ev, f := DecodeJSONEvent([]byte(raw))
		require.Nil(t, f, "%s: %v", raw, f)
		require.True(t, proto.Equal(want, ev), "%s: %v", raw, ev)
	}
}

func TestDecodeJSONEventErrors(t *testing.T) {
	change := func(from, to string) string {
		require.Contains(t, documented, from)
		return strings.Replace(documented, from, to, 1)
	}
	for _, c := range []struct{ raw, field, reason string }{
		{``, "", "truncated"},
		{`   `, "", "truncated"},
		{documented[:len(documented)-1], "", "truncated"},
		{`{"event_id":"a",}`, "", "malformed JSON at byte 17"},
		{documented + "x", "", "malformed JSON"},
		{`7`, "", "must be an object, not the number 7"},
		{`[]`, "", "must be an object, not an array"},
		{`null`, "", "must be an object, not null"},
		{"{\"event_id\":\"\xff\"}", "", "UTF-8"},
		{`{"eventid":"a"}`, "eventid", "no such field: did you mean event_id?"},
		{`{"colour":"a"}`, "colour", "no such field"},
		{`{"a b\u0000":1}`, `"a b\x00"`, "no such field"},
		{change(`"department"`, `"departement"`), "purchase.lines[0].departement", "no such field"},
		{change(`"b-31198459610"`, `7`), "event_id", "must be a string, not the number 7"},
		{change(`"0.50"`, `true`), "purchase.lines[0].amount", `must be a decimal such as 0.50, not true`},
		{change(`"0.50"`, `NaN`), "", "NaN is not a JSON value: leave the field out"},
		{change(`"0.50"`, `-Infinity`), "", "Infinity is not a JSON value"},
		{change(`"0.50"`, `null`), "", ""},
		{change(`"quantity":1`, `"quantity":-1`), "purchase.lines[0].quantity", "must be a number such as 2 or 1.25, not the number -1"},
		{change(`"quantity":1`, `"quantity":1.5,"quantity_thousandths":5`), "purchase.lines[0].quantity_thousandths", "given twice"},
		{change(`"quantity":1`, `"quantity_thousandths":5,"quantity":1.5`), "purchase.lines[0].quantity", "whole number where quantity_thousandths is given"},
		{change(`"basket_id"`, `"order_id":"1","basket_id"`), "purchase.basket_id", "given twice"},
		{`{"revision":1.5}`, "revision", "whole number from 0 to 4294967295, not the number 1.5"},
		{`{"revision":"0x1"}`, "revision", "whole number"},
		{`{"consent":{"granted":1}}`, "consent.granted", "must be true or false, not the number 1"},
		{change(`"quantity":1`, `"quantity":"many"`), "purchase.lines[0].quantity", `not the string "many"`},
		{change(`"quantity":1`, `"quantity":4294967296`), "purchase.lines[0].quantity", "must be a number"},
		{change(`"quantity":1`, `"quantity":true`), "purchase.lines[0].quantity", "not true"},
		{change(`"time"`, `"sequence":18446744073709551616,"time"`), "sequence", "from 0 to 18446744073709551615"},
		{change(`[{`, `{"x":{`) + "}", "", "malformed"},
		{change(`"lines":[`, `"lines":[null,`), "purchase.lines[0]", "must be an object, not null"},
		{change(`"lines":[`, `"lines":["x",`), "purchase.lines[0]", `must be an object, not the string "x"`},
		{`{"purchase":{"lines":{}}}`, "purchase.lines", "must be an array, not an object"},
		{`{"purchase":[]}`, "purchase", "must be an object, not an array"},
		{`{"profile":{"attributes":[]}}`, "profile.attributes", "must be an object, not an array"},
		{`{"profile":{"attributes":{"age":44}}}`, `profile.attributes["age"]`, "must be a string, not the number 44"},
		{`{"profile":{"attributes":{"age":null}}}`, `profile.attributes["age"]`, "must be a string, not null"},
		{`{"profile":{"attributes":{"age":"1","age":"2"}}}`, `profile.attributes["age"]`, "given twice"},
		{change("2017-01-01T11:53:26Z", "yesterday"), "time", `must be a time such as "2017-01-01T11:53:26Z", not "yesterday"`},
		{change("2017-01-01T11:53:26Z", "2017-01-01T11:53:26"), "time", `"2017-01-01T11:53:26" has no time zone; add Z for UTC, or an offset such as +01:00`},
		{change("2017-01-01T11:53:26Z", "2017-01-01 11:53:26.000"), "time", "has no time zone"},
		{change("2017-01-01T11:53:26Z", "2017-01-01"), "time", `not "2017-01-01"`},
		{change("2017-01-01T11:53:26Z", "1483271606"), "time", `not "1483271606": a number does not say its unit`},
		{change("2017-01-01T11:53:26Z", "2017-02-30T11:53:26Z"), "time", "must be a time"},
		{change("26Z", "26 EST"), "time", "must be a time"},
		{change(`"2017-01-01T11:53:26Z"`, "1483271606"), "time", "not the number 1483271606: write it as text, since a number does not say its unit"},
		{change(`"time"`, `"event_id":"x","time"`), "event_id", "given twice"},
		{change(`"time"`, `"eventId":"x","time"`), "event_id", "given twice"},
		{change(`"time"`, `"erase":{},"time"`), "kind", "purchase is a second one"},
		{`{"event_id":"\ud800"}`, "event_id", "surrogate pair"},
		{`{"event_id":"\ud800\u0041"}`, "event_id", "surrogate pair"},
		{strings.Repeat(" ", MaxJSONEvent) + documented, "", "more than 4194304"},
		{strings.Repeat(`{"purchase":`, 20_000) + strings.Repeat("}", 20_000), "", "malformed JSON"},
	} {
		ev, f := DecodeJSONEvent([]byte(c.raw))
		if c.reason == "" {
			require.Nil(t, f)
			require.Equal(t, "purchase.lines[0].amount", testValidator.Validate(ev).Field)
			continue
		}
		require.NotNil(t, f, "%.200s", c.raw)
		require.Nil(t, ev)
		require.Equal(t, c.field, f.Field, "%.200s: %s", c.raw, f.Reason)
		require.Contains(t, f.Reason, c.reason, "%.200s", c.raw)
	}
}

func TestPeekJSONEvent(t *testing.T) {
	for _, c := range []struct{ raw, event, customer string }{
		{documented, "b-31198459610", "900"},
		{`{"eventId":"a","customerId":"b","x":[1]}`, "a", "b"},
		{`{"event_id":7,"customer_id":"b"}`, "", "b"},
		{`{"event_id":"a"`, "", ""},
		{`[1]`, "", ""},
		{`{"event_id":"a","customer_id":"` + strings.Repeat("b", MaxID+1) + `"}`, "a", ""},
	} {
		event, customer := PeekJSONEvent([]byte(c.raw))
		require.Equal(t, [2]string{c.event, c.customer}, [2]string{event, customer})
	}
}

func TestSplitJSONEvents(t *testing.T) {
	for _, c := range []struct {
		body string
		want []string
	}{
		{`{"a":1}`, []string{`{"a":1}`}},
		{"\xef\xbb\xbf {\"a\":1}\n", []string{`{"a":1}`}},
		{"{\n  \"a\": {\n    \"b\": [1]\n  }\n}\n", []string{"{\n  \"a\": {\n    \"b\": [1]\n  }\n}"}},
		{`[]`, []string{}},
		{` [ {"a":1} , {"b":"]},\"\\"} ] `, []string{`{"a":1}`, `{"b":"]},\"\\"}`}},
		{`[{"a":1},7, "x" ,null]`, []string{`{"a":1}`, `7`, `"x"`, `null`}},
		{`[{"a":tru},{"b":1}]`, []string{`{"a":tru}`, `{"b":1}`}},
		{"{\"a\":1}\n{\"b\":2}", []string{`{"a":1}`, `{"b":2}`}},
		{"\n{\"a\":1}\r\n\r\n  {\"b\":2}\t\r\n\n", []string{`{"a":1}`, `{"b":2}`}},
		{"{\"a\":1}\n{\"b\":\n7\n", []string{`{"a":1}`, `{"b":`, `7`}},
		{"{\"a\":tru}\n{\"b\":1}\n", []string{`{"a":tru}`, `{"b":1}`}},
		{"{\"a\":1\n{\"b\":1}\n", []string{`{"a":1`, `{"b":1}`}},
		{`{"events":[{"a":1},{"b":2}]}`, []string{`{"a":1}`, `{"b":2}`}},
		{"{ \"events\" :\n[ ]\n}\n", []string{}},
		{`{"events":7}`, []string{`{"events":7}`}},
	} {
		parts, err := SplitJSONEvents([]byte(c.body))
		require.NoError(t, err, c.body)
		got := []string{}
		for _, p := range parts {
			got = append(got, string(p))
		}
		require.Equal(t, c.want, got, c.body)
	}
}

func TestSplitJSONEventsErrors(t *testing.T) {
	for _, c := range []struct {
		body         string
		line, offset int
		reason       string
	}{
		{"", 1, 0, "no event"},
		{" \n ", 2, 3, "no event"},
		{"<event/>", 1, 0, `expected { or [, not "<"`},
		{"\xff\xfe", 1, 0, `not "\xff"`},
		{"event_id,customer_id\n", 1, 0, "expected { or ["},
		{`{"a":1`, 1, 6, "truncated"},
		{"{\n\"a\": \"x", 2, 9, "inside of the string that begins at byte 7"},
		{"[{\"a\":1},\n{\"b\":", 2, 15, "inside of the value that begins at byte 10"},
		{`[{"a":1}`, 1, 8, "the body ends where , or ] was expected"},
		{`[{"a":1},`, 1, 9, "the body ends where a value was expected"},
		{`[{"a":1},]`, 1, 9, `expected a value, not "]"`},
		{`[,]`, 1, 1, `expected a value, not ","`},
		{`[{"a":1} {"b":1}]`, 1, 9, `expected , or ], not "{"`},
		{`[{"a":1]}`, 1, 7, "expected }, not ]"},
		{`[{"a":1}] x`, 1, 10, "expected the end of the body"},
		{`{"a":1} x`, 1, 8, "expected the end of the body"},
		{`{"events":[],"x":1}`, 1, 12, "expected } after the events"},
		{`{"events":[]`, 1, 12, "truncated"},
		{strings.Repeat("[", 100), 1, 65, "nested deeper"},
		{"[" + strings.Repeat("1,", MaxEvents) + "1]", 1, 2*MaxEvents + 2, "more than 131072 events"},
		{"[\"a\\", 1, 4, "truncated"},
	} {
		parts, err := SplitJSONEvents([]byte(c.body))
		require.Nil(t, parts)
		framing := new(FramingError)
		require.ErrorAs(t, err, &framing, "%.60s", c.body)
		require.Contains(t, framing.Reason, c.reason, "%.60s", c.body)
		require.Equal(t, [2]int{c.line, c.offset}, [2]int{framing.Line, framing.Offset}, "%.60s: %s", c.body, framing.Reason)
	}
}

func seedJSON(f *testing.F) {
	for _, s := range []string{
		documented, `[` + documented + `,7]`, documented + "\n" + documented, `{"events":[` + documented + `]}`,
		`{"profile":{"attributes":{"a":"b","a":1}}}`, `{"time":"2017-01-01T11:53:26"}`, `{"sequence":"18446744073709551616"}`,
		`{"revision":0,"void":{"kind":"refund"}}`, `{"consent":{"granted":"true","until":"2026-12-10 10:00:00+00"}}`,
		`{"purchase":{"order_id":"1","lines":[{"quantity":1.25,"amount":0.30000000000000004}]}}`, `{"sequence":1e3,"revision":1.0}`,
		`[[[[]]]]`, `{"a":"\ud800"}`, "{\n}\n{", `{"purchase":null,"refund":{"amount":1e400}}`, `{"sequence":"`,
	} {
		f.Add([]byte(s))
	}
}

// Every field of a request of the REST API has a type that UnmarshalJSON can decode, and no message
// has more fields than it can count.
func TestUnmarshalJSONCoversRequests(t *testing.T) {
	seen := map[protoreflect.FullName]bool{}
	var check func(protoreflect.MessageDescriptor)
	check = func(m protoreflect.MessageDescriptor) {
		if seen[m.FullName()] || m.FullName() == "google.protobuf.Timestamp" {
			return
		}
		seen[m.FullName()] = true
		require.LessOrEqual(t, m.Fields().Len(), 64)
		for i := range m.Fields().Len() {
			f := m.Fields().Get(i)
			switch {
			case f.IsMap():
				require.Equal(t, []protoreflect.Kind{protoreflect.StringKind, protoreflect.StringKind}, []protoreflect.Kind{f.MapKey().Kind(), f.MapValue().Kind()}, f.FullName())
			case f.Message() != nil:
				check(f.Message())
			default:
				require.Contains(t, []protoreflect.Kind{protoreflect.StringKind, protoreflect.BoolKind, protoreflect.EnumKind, protoreflect.Uint32Kind, protoreflect.Uint64Kind, protoreflect.DoubleKind}, f.Kind(), f.FullName())
			}
		}
	}
	rest, err := os.ReadFile("http.yaml")
	require.NoError(t, err)
	for _, name := range []protoreflect.FullName{"footfall.v1.CustomerService", "footfall.v1.AdminService"} {
		service, err := protoregistry.GlobalFiles.FindDescriptorByName(name)
		require.NoError(t, err)
		methods := service.(protoreflect.ServiceDescriptor).Methods()
		for i := range methods.Len() {
			if m := methods.Get(i); strings.Contains(string(rest), string(m.FullName())+"\n") {
				check(m.Input())
			}
		}
	}
	require.Contains(t, seen, protoreflect.FullName("footfall.v1.Consent"))
}

// DecodeJSONEvent never panics. It accepts what protojson accepts, as the same event, and what it
// accepts beyond that survives an encoding.
func FuzzDecodeJSONEvent(f *testing.F) {
	seedJSON(f)
	f.Fuzz(func(t *testing.T, raw []byte) {
		checkJSONScan(t, raw)
		ev, fieldErr := DecodeJSONEvent(raw)
		std := new(pb.Event)
		accepted := protojson.Unmarshal(raw, std) == nil
		if fieldErr == nil {
			if accepted {
				require.True(t, proto.Equal(std, ev), "%v is not %v", ev, std)
			}
			if testValidator.Validate(ev) == nil {
				text, err := protojson.Marshal(ev)
				require.NoError(t, err)
				again, fieldErr := DecodeJSONEvent(text)
				require.Nil(t, fieldErr)
				require.True(t, proto.Equal(ev, again))
			}
			return
		}
		require.False(t, accepted && json.Valid(raw), "%v", fieldErr) // protojson accepts "0e" for a number
		require.Nil(t, ev)
		require.NotEmpty(t, fieldErr.Reason)
		// The error can be encoded.
		_, err := proto.Marshal(&pb.Rejection{Field: fieldErr.Field, Reason: fieldErr.Reason})
		require.NoError(t, err)
		PeekJSONEvent(raw)
	})
}

// SplitJSONEvents loses nothing: it divides a valid array into the same elements as encoding/json,
// and all parts lie in the body in order.
func FuzzSplitJSONEvents(f *testing.F) {
	seedJSON(f)
	f.Fuzz(func(t *testing.T, body []byte) {
		parts, err := SplitJSONEvents(body)
		if err != nil {
			framing := new(FramingError)
			require.ErrorAs(t, err, &framing)
			require.LessOrEqual(t, framing.Offset, len(body))
			require.Nil(t, parts)
			var items []json.RawMessage
			if json.Unmarshal(body, &items) == nil && items != nil {
				require.Contains(t, framing.Reason, "nested deeper")
			}
			return
		}
		at := 0
		for _, p := range parts {
			require.NotEmpty(t, p)
			i := strings.Index(string(body[at:]), string(p))
			require.GreaterOrEqual(t, i, 0)
			at += i + len(p)
			_, _ = DecodeJSONEvent(p)
		}
		var items []json.RawMessage
		if json.Unmarshal(body, &items) == nil && items != nil {
			require.Len(t, parts, len(items))
			for i := range items {
				require.JSONEq(t, string(items[i]), string(parts[i]))
			}
		}
	})
}

func BenchmarkDecodeJSONEvent(b *testing.B) {
	other := goodPurchase()
	other.GetPurchase().Lines[0].QuantityThousandths = 250
	for name, ev := range map[string]*pb.Event{"usual": goodPurchase(), "other": other} {
		raw, err := protojson.Marshal(ev)
		require.NoError(b, err)
		b.Run(name, func(b *testing.B) {
			b.SetBytes(int64(len(raw)))
			b.ReportAllocs()
			for b.Loop() {
				if _, f := DecodeJSONEvent(raw); f != nil {
					b.Fatal(f)
				}
			}
		})
	}
}

func BenchmarkSplitJSONEvents(b *testing.B) {
	body := []byte(strings.Repeat(documented+"\n", 1000))
	b.SetBytes(int64(len(body)))
	for b.Loop() {
		if parts, err := SplitJSONEvents(body); err != nil || len(parts) != 1000 {
			b.Fatal(fmt.Sprint(len(parts), err))
		}
	}
}
