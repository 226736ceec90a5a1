package rabbitmq

import (
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"
	"pgregory.net/rapid"

	"footfall/messages"
	"footfall/messages/footfallv1"
)

const testShards = 8

func testSplitter() *splitter {
	return newSplitter(messages.Validator{Shards: testShards, Currency: "USD"}, "footfall.unsharded")
}

// traffic generates events and messages for tests of the bridge. Each event has a new ID.
type traffic struct {
	rng       *rand.Rand
	customers int
	// hot gives half of all events to one customer.
	hot bool
	// seen counts the generated events.
	seen int
}

// event returns an event; if it is faulty, it breaks a rule and its ID begins with "bad-".
func (t *traffic) event(faulty bool) *footfallv1.Event {
	t.seen++
	ev := &footfallv1.Event{
		EventId:    fmt.Sprintf("e-%d", t.seen),
		CustomerId: fmt.Sprintf("c-%d", t.rng.IntN(t.customers)),
		Time:       &timestamppb.Timestamp{Seconds: 1_500_000_000 + int64(t.seen), Nanos: int32(t.rng.IntN(1e9))},
	}
	if t.hot && t.rng.IntN(2) == 0 {
		ev.CustomerId = "c-0"
	}
	switch t.rng.IntN(4) {
	case 0:
		ev.Kind = &footfallv1.Event_Purchase{Purchase: &footfallv1.Purchase{BasketId: "b", Lines: []*footfallv1.Line{{ProductId: "p", Quantity: 2, Amount: "1.25"}}}}
	case 1:
		ev.Kind = &footfallv1.Event_Profile{Profile: &footfallv1.Profile{Attributes: map[string]string{"a": "1", "b": "2", "c": "3", "d": "4"}}}
	case 2:
		ev.Kind = &footfallv1.Event_PageView{PageView: &footfallv1.PageView{Url: strings.Repeat("u", t.rng.IntN(300))}}
	default:
		ev.Kind = &footfallv1.Event_Erase{Erase: &footfallv1.Erase{}}
	}
	if !faulty {
		return ev
	}
	ev.EventId = "bad-" + ev.EventId
	switch t.rng.IntN(3) {
	case 0:
		ev.CustomerId += "\x01"
	case 1:
		ev.Kind = nil
	default:
		ev.Time = nil
	}
	return ev
}

// message encodes events in one of the forms that publishers may use. Protobuf events may have
// fields of newer versions.
func (t *traffic) message(events []*footfallv1.Event) sourceMessage {
	asJSON := func(ev *footfallv1.Event) []byte {
		raw, err := protojson.Marshal(ev)
		if err != nil {
			panic(err)
		}
		// protojson adds random spaces.
		var b bytes.Buffer
		if err := json.Compact(&b, raw); err != nil {
			panic(err)
		}
		return b.Bytes()
	}
	parts := make([][]byte, len(events))
	for i, ev := range events {
		parts[i] = asJSON(ev)
	}
	form := t.rng.IntN(5)
	if form == 0 && len(events) != 1 {
		form = 1
	}
	switch form {
	case 0:
		if t.rng.IntN(2) == 0 {
			return sourceMessage{contentType: "application/json", body: parts[0]}
		}
		return sourceMessage{contentType: messages.ContentProtobuf, typeName: messages.TypeEvent, body: t.encode(events[0])}
	case 1:
		return sourceMessage{contentType: "application/json", typeName: "anything", body: slices.Concat([]byte("["), bytes.Join(parts, []byte(",\n")), []byte("]"))}
	case 2:
		return sourceMessage{contentType: "application/json; charset=utf-8", encoding: "UTF-8", body: slices.Concat([]byte(`{"events":[`), bytes.Join(parts, []byte(",")), []byte("]}"))}
	default:
		var body []byte
		for _, ev := range events {
			body = protowire.AppendTag(body, 1, protowire.BytesType)
			body = protowire.AppendBytes(body, t.encode(ev))
			if t.rng.IntN(4) == 0 {
				body = protowire.AppendVarint(protowire.AppendTag(body, 99, protowire.VarintType), 7)
			}
		}
		return sourceMessage{contentType: messages.ContentProtobuf, typeName: messages.TypeBatch, encoding: "identity", body: body}
	}
}

func (t *traffic) encode(ev *footfallv1.Event) []byte {
	raw, err := proto.Marshal(ev)
	if err != nil {
		panic(err)
	}
	if t.rng.IntN(3) == 0 {
		raw = protowire.AppendString(protowire.AppendTag(raw, 1000, protowire.BytesType), "of a later version")
	}
	return raw
}

// TestSplit checks splits of valid and invalid events in all forms: every event is in exactly one
// batch or dead letter, each customer's events are in order, and all have the bytes they came with.
func TestSplit(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		gen := &traffic{rng: rand.New(rand.NewPCG(rapid.Uint64().Draw(t, "seed"), 0)), customers: rapid.IntRange(1, 50).Draw(t, "customers")}
		events := make([]*footfallv1.Event, rapid.SampledFrom([]int{1, 2, 10, 100, 1000, 1001, 2500}).Draw(t, "events"))
		invalidShare := rapid.SampledFrom([]float64{0, 0.1, 1}).Draw(t, "invalidShare")
		for i := range events {
			events[i] = gen.event(gen.rng.Float64() < invalidShare)
		}
		m := gen.message(events)
		out := testSplitter().split(m)

		// The expected events of each shard, and the indexes of the invalid ones.
		shards := make([][]*footfallv1.Event, testShards)
		var bad []int
		for i, ev := range events {
			if strings.HasPrefix(ev.EventId, "bad-") {
				bad = append(bad, i)
				continue
			}
			n := messages.ShardOf(ev.CustomerId, testShards)
			shards[n] = append(shards[n], ev)
		}
		got := make([][]*footfallv1.Event, testShards)
		ids := map[messages.MessageID]bool{}
		total := 0
		for _, p := range out.batches {
			require.False(t, ids[p.id])
			ids[p.id] = true
			var batch footfallv1.EventBatch
			require.NoError(t, batch.UnmarshalVT(p.body))
			require.NotEmpty(t, batch.Events)
			require.LessOrEqual(t, len(batch.Events), maxBatchEvents)
			require.LessOrEqual(t, len(p.body), maxBatchBytes)
			total += len(batch.Events)
			for _, ev := range batch.Events {
				if len(ev.ProtoReflect().GetUnknown()) > 0 {
					require.Equal(t, messages.ContentProtobuf, m.contentType)
					messages.DropUnknown(ev)
				}
				got[p.shard] = append(got[p.shard], ev)
			}
		}
		require.Equal(t, total, out.events)
		for n := range shards {
			require.Len(t, got[n], len(shards[n]))
			for i := range shards[n] {
				require.True(t, proto.Equal(shards[n][i], got[n][i]), "%v is %v", shards[n][i], got[n][i])
			}
		}
		require.Len(t, out.rejected, len(bad))
		for i, r := range out.rejected {
			require.EqualValues(t, bad[i], r.deadLetter.Index)
			require.Equal(t, events[bad[i]].EventId, r.deadLetter.EventId)
			require.Equal(t, events[bad[i]].CustomerId, r.deadLetter.CustomerId)
			require.Equal(t, rejectInvalid, r.reason)
			require.NotEmpty(t, r.deadLetter.Field)
			require.True(t, strings.HasPrefix(r.deadLetter.Id, "unsharded-") && strings.HasSuffix(r.deadLetter.Id, fmt.Sprintf("-%d", bad[i])))
			// Published as a message, the dead letter is rejected for the same reason.
			alone := testSplitter().split(sourceMessage{contentType: r.deadLetter.ContentType, typeName: r.deadLetter.Type, body: r.deadLetter.Body})
			require.Empty(t, alone.batches)
			require.Equal(t, r.deadLetter.Reason, alone.rejected[0].deadLetter.Reason)
		}
		sameSplit(t, m, out)
	})
}

// sameSplit requires that another splitter returns the same result.
func sameSplit(t require.TestingT, m sourceMessage, out *splitResult) {
	again := testSplitter().split(m)
	require.Equal(t, out.batches, again.batches)
	require.Equal(t, out.events, again.events)
	require.Len(t, again.rejected, len(out.rejected))
	for i := range out.rejected {
		require.True(t, proto.Equal(out.rejected[i].deadLetter, again.rejected[i].deadLetter))
	}
}

// view returns a valid event that is as small as possible, plus an unknown field of so many bytes.
func view(id, customer string, unknown int) []byte {
	ev := &footfallv1.Event{EventId: id, CustomerId: customer, Time: &timestamppb.Timestamp{Seconds: 1_500_000_000}, Kind: &footfallv1.Event_Erase{Erase: &footfallv1.Erase{}}}
	raw, err := ev.MarshalVT()
	if err != nil {
		panic(err)
	}
	if unknown > 0 {
		raw = protowire.AppendBytes(protowire.AppendTag(raw, 1000, protowire.BytesType), make([]byte, unknown))
	}
	return raw
}

func batchOf(events ...[]byte) []byte {
	var b []byte
	for _, raw := range events {
		b = protowire.AppendBytes(protowire.AppendTag(b, 1, protowire.BytesType), raw)
	}
	return b
}

func TestSplitNormalizesEmailIDs(t *testing.T) {
	const written, lower = "Ann@Shop.Example", "ann@shop.example"
	require.NotEqual(t, messages.ShardOf(written, testShards), messages.ShardOf(lower, testShards))
	for want, m := range map[string]sourceMessage{
		string(batchOf(view("e", lower, 0))): {
			contentType: messages.ContentJSON, body: []byte(`{"event_id":"e","customer_id":"Ann@Shop.Example","time":"2017-07-14T02:40:00Z","erase":{}}`),
		},
		string(batchOf(view("e", lower, 7), view("f", lower, 0))): {
			contentType: messages.ContentProtobuf, typeName: messages.TypeBatch, body: batchOf(view("e", written, 7), view("f", lower, 0)),
		},
	} {
		out := testSplitter().split(m)
		require.Empty(t, out.rejected)
		require.Len(t, out.batches, 1)
		require.Equal(t, messages.ShardOf(lower, testShards), out.batches[0].shard)
		require.Equal(t, want, string(out.batches[0].body))
	}
}

func TestSplitEncodesPropertiesDeterministically(t *testing.T) {
	m := sourceMessage{contentType: messages.ContentJSON, body: []byte(
		`{"event_id":"e","customer_id":"c","time":"2017-07-14T02:40:00Z","custom":{"name":"Liked","properties":{"a":"1","b":"2","c":"3","d":"4"}}}`)}
	split := func() []shardBatch {
		return newSplitter(messages.Validator{Shards: testShards, Rules: messages.NoRules}, "q").split(m).batches
	}
	want := split()
	require.Len(t, want, 1)
	for range 20 {
		require.Equal(t, want, split())
	}
}

func TestSplitRejects(t *testing.T) {
	good := `{"event_id":"e","customer_id":"900","time":"2017-01-01T12:00:00Z","page_view":{}}`
	huge := make([]byte, maxMessageBytes+1)
	for name, c := range map[string]struct {
		in     sourceMessage
		why    rejectReason
		reason string
	}{
		"no content type":    {sourceMessage{body: []byte(good)}, rejectContent, `content_type: must be application/x-protobuf or application/json, not ""`},
		"other content type": {sourceMessage{contentType: "text/plain", body: []byte(good)}, rejectContent, `content_type: must be application/x-protobuf or application/json, not "text/plain"`},
		"binary content":     {sourceMessage{contentType: "\xff\x00" + strings.Repeat("x", 200), body: []byte(good)}, rejectContent, `content_type: must be application/x-protobuf or application/json, not "\x00` + strings.Repeat("x", 62) + `"`},
		"compressed":         {sourceMessage{contentType: "application/json", encoding: "gzip", body: []byte(good)}, rejectContent, `content_encoding: must be empty, not "gzip"`},
		"no type":            {sourceMessage{contentType: messages.ContentProtobuf, body: view("e", "900", 0)}, rejectContent, `type: must be footfall.v1.Event or footfall.v1.EventBatch with protobuf, not ""`},
		"control":            {sourceMessage{contentType: messages.ContentProtobuf, typeName: messages.TypeControl, body: []byte{1}}, rejectContent, `type: control records are for nodes`},
		"empty":              {sourceMessage{contentType: "application/json"}, rejectNoEvent, "the message is empty"},
		"empty array":        {sourceMessage{contentType: "application/json", body: []byte(" [ ]")}, rejectNoEvent, "the message holds no event"},
		"batch of nothing":   {sourceMessage{contentType: messages.ContentProtobuf, typeName: messages.TypeBatch, body: []byte{0x10, 1}}, rejectNoEvent, "the message holds no event"},
		"broken batch":       {sourceMessage{contentType: messages.ContentProtobuf, typeName: messages.TypeBatch, body: append(batchOf(view("e", "900", 0)), 0x0a, 5)}, rejectUnreadable, "unreadable batch of events"},
		"event, not a batch": {
			sourceMessage{contentType: messages.ContentProtobuf, typeName: messages.TypeBatch, body: view("31198459610", "900", 0)},
			rejectUnreadable, "the message is not the batch of events that its type says: one event goes with the type footfall.v1.Event",
		},
		"broken event":    {sourceMessage{contentType: messages.ContentProtobuf, typeName: messages.TypeEvent, body: []byte{0x0a, 5}}, rejectUnreadable, "unreadable event: unexpected EOF"},
		"truncated JSON":  {sourceMessage{contentType: "application/json", body: []byte("[" + good)}, rejectUnreadable, "line 1, byte 82: the body ends where , or ] was expected: it is truncated"},
		"not JSON":        {sourceMessage{contentType: "application/json", body: []byte("purchase")}, rejectUnreadable, `line 1, byte 0: an event is a JSON object: expected { or [, not "p"`},
		"huge":            {sourceMessage{contentType: "application/json", body: huge}, rejectTooLarge, "the message has 16777217 bytes, more than 16777216"},
		"too many events": {sourceMessage{contentType: messages.ContentProtobuf, typeName: messages.TypeBatch, body: bytes.Repeat([]byte{0x0a, 0}, messages.MaxEvents+1)}, rejectTooLarge, "the message holds 131073 events, more than 131072"},
		"too many of one shard": {
			sourceMessage{contentType: messages.ContentProtobuf, typeName: messages.TypeBatch, body: bytes.Repeat(batchOf(view("e", "900", 0)), maxRecentBatches*maxBatchEvents+1)},
			rejectTooLarge, "the message holds too many events of shard 2, more than 64 messages of the log: send it in parts",
		},
	} {
		t.Run(name, func(t *testing.T) {
			out := testSplitter().split(c.in)
			require.Empty(t, out.batches)
			require.Zero(t, out.events)
			require.Len(t, out.rejected, 1)
			r := out.rejected[0]
			require.Equal(t, c.why, r.reason)
			require.Equal(t, c.reason, (&messages.FieldError{Field: r.deadLetter.Field, Reason: r.deadLetter.Reason}).Error())
			require.Equal(t, c.in.body, r.deadLetter.Body)
			require.Equal(t, "footfall.unsharded", r.deadLetter.Source)
			require.Equal(t, c.in.typeName, r.deadLetter.Type)
			require.NoError(t, proto.CheckInitialized(r.deadLetter))
			_, err := proto.Marshal(r.deadLetter) // all of its text is UTF-8
			require.NoError(t, err)
			sameSplit(t, c.in, out)
		})
	}
}

func TestSplitBySize(t *testing.T) {
	s := testSplitter()
	shard := messages.ShardOf("900", testShards)
	whole := func(events ...[]byte) *splitResult {
		return s.split(sourceMessage{contentType: messages.ContentProtobuf, typeName: messages.TypeBatch, body: batchOf(events...)})
	}
	sizes := func(out *splitResult) (sizes []int) {
		for _, p := range out.batches {
			require.Equal(t, shard, p.shard)
			sizes = append(sizes, len(p.body))
		}
		return sizes
	}
	// Two events that fit into a batch, and two that are one byte too large for it.
	half := maxBatchBytes/2 - eventField(len(view("e", "900", 1<<16))) + 1<<16
	require.Equal(t, []int{maxBatchBytes}, sizes(whole(view("e", "900", half), view("f", "900", half))))
	require.Equal(t, []int{maxBatchBytes / 2, maxBatchBytes/2 + 1}, sizes(whole(view("e", "900", half), view("f", "900", half+1))))
	// One event that is larger than a batch.
	out := whole(view("a", "900", 0), view("b", "900", 5<<20), view("c", "900", 0))
	require.Len(t, out.batches, 3)
	require.Empty(t, out.rejected)
	// The largest event that fits into a message of the log, and one that is a byte larger.
	fits := maxMessageBytes - eventField(len(view("e", "900", 4<<20))) + 4<<20
	one := func(unknown int) *splitResult {
		return s.split(sourceMessage{contentType: messages.ContentProtobuf, typeName: messages.TypeEvent, body: view("e", "900", unknown)})
	}
	require.Equal(t, []int{maxMessageBytes}, sizes(one(fits)))
	out = one(fits + 1)
	require.Empty(t, out.batches)
	require.Equal(t, rejectTooLarge, out.rejected[0].reason)
	// The most batches of one shard.
	out = s.split(sourceMessage{contentType: messages.ContentProtobuf, typeName: messages.TypeBatch, body: bytes.Repeat(batchOf(view("e", "900", 0)), maxRecentBatches*maxBatchEvents)})
	require.Len(t, out.batches, maxRecentBatches)
	require.Empty(t, out.rejected)
}

// TestBatchIDs fixes the IDs of batches: nodes of different versions must compute the same.
func TestBatchIDs(t *testing.T) {
	body := batchOf(view("e", "900", 0), view("e", "901", 0), view("f", "900", maxBatchBytes))
	out := testSplitter().split(sourceMessage{contentType: messages.ContentProtobuf, typeName: messages.TypeBatch, body: body})
	var got, want []messages.MessageID
	for _, p := range out.batches {
		got = append(got, p.id)
	}
	for _, place := range [][]byte{{0, 0, 0, 2, 0, 0, 0, 0}, {0, 0, 0, 2, 0, 0, 0, 1}, {0, 0, 0, 4, 0, 0, 0, 0}} {
		sum := sha256.Sum256(slices.Concat(body, place))
		want = append(want, messages.MessageID(sum[:16]))
	}
	require.Equal(t, want, got)
}

func FuzzSplit(f *testing.F) {
	gen := &traffic{rng: rand.New(rand.NewPCG(1, 2)), customers: 3}
	for range 20 {
		m := gen.message([]*footfallv1.Event{gen.event(false), gen.event(true), gen.event(false)})
		f.Add(m.contentType, m.typeName, m.encoding, m.body)
	}
	f.Add(messages.ContentProtobuf, messages.TypeEvent, "", view("e", "900", 3))
	f.Add(messages.ContentJSON, "", "", []byte("{}\n{}"))
	rules := messages.Validator{Shards: testShards, Currency: "USD"}
	f.Fuzz(func(t *testing.T, contentType, name, encoding string, body []byte) {
		m := sourceMessage{contentType: contentType, typeName: name, encoding: encoding, body: body}
		out := testSplitter().split(m)
		require.NotZero(t, len(out.batches)+len(out.rejected))
		events := 0
		for _, p := range out.batches {
			var batch footfallv1.EventBatch
			require.NoError(t, batch.UnmarshalVT(p.body))
			events += len(batch.Events)
			for _, ev := range batch.Events {
				require.Nil(t, rules.ValidateIn(p.shard, ev), "readers reject the event")
			}
		}
		require.Equal(t, events, out.events)
		for _, r := range out.rejected {
			_, err := proto.Marshal(r.deadLetter)
			require.NoError(t, err)
			require.NotEmpty(t, r.deadLetter.Reason)
		}
		sameSplit(t, m, out)
	})
}
