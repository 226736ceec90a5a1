package messages

import (
	"bytes"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"pgregory.net/rapid"

	pb "footfall/messages/footfallv1"
)

// encode returns an event's deterministic encoding.
func encode(tb testing.TB, ev *pb.Event) []byte {
	tb.Helper()
	raw, err := proto.MarshalOptions{Deterministic: true}.Marshal(ev)
	require.NoError(tb, err)
	return raw
}

// checkScan requires that ScanPurchase either refuses an event, or reads the same as the decoder
// and accepts what the validator accepts. It returns what ScanPurchase returned.
func checkScan(tb rapid.TB, shard int, raw []byte) bool {
	tb.Helper()
	got := ScannedPurchase{ImportID: "left", AsOfSeconds: 1, AsOfNanos: 1, Lines: []ScannedLine{{Department: "left from the last event", Amount: 7}}}
	v := testValidator
	if !v.ScanPurchase(shard, raw, &got) {
		return false
	}
	var ev pb.Event
	require.NoError(tb, proto.UnmarshalOptions{DiscardUnknown: false}.Unmarshal(raw, &ev))
	require.Nil(tb, v.ValidateIn(shard, &ev))
	purchase, ok := ev.Kind.(*pb.Event_Purchase)
	require.True(tb, ok)
	want := ScannedPurchase{
		EventID: ev.EventId, CustomerID: ev.CustomerId, Producer: ev.Producer, Sequence: ev.Sequence,
		Revision: 1, Revised: ev.Revision != nil,
		Seconds: ev.Time.Seconds, Nanos: ev.Time.Nanos,
		BasketID: purchase.Purchase.BasketId, StoreID: purchase.Purchase.StoreId,
		Currency: purchase.Purchase.Currency, HasShipping: purchase.Purchase.Shipping != "", HasTax: purchase.Purchase.Tax != "",
	}
	if ev.Revision != nil {
		want.Revision = *ev.Revision
	}
	if from := ev.Import; from != nil {
		want.ImportID, want.AsOfSeconds, want.AsOfNanos = from.Id, from.AsOf.Seconds, from.AsOf.Nanos
	}
	for _, l := range purchase.Purchase.Lines {
		line := ScannedLine{ProductID: l.ProductId, Department: l.Department, Quantity: l.Quantity, Thousandths: l.QuantityThousandths}
		var err error
		line.Amount, err = ParseMoney(l.Amount)
		require.NoError(tb, err)
		if l.Discount != "" {
			line.Discount, err = ParseMoney(l.Discount)
			require.NoError(tb, err)
		}
		want.Lines = append(want.Lines, line)
	}
	require.Equal(tb, want, got)
	return true
}

func TestScanPurchaseOfEachKind(t *testing.T) {
	for _, ev := range goodEvents() {
		_, purchase := ev.Kind.(*pb.Event_Purchase)
		purchase = purchase && ev.Sequence < 1<<63
		shard := ShardOf(ev.CustomerId, testValidator.Shards)
		require.Equal(t, purchase, checkScan(t, shard, encode(t, ev)), ev.EventId)
		require.False(t, checkScan(t, (shard+1)%testValidator.Shards, encode(t, ev)), "an event of another shard")
	}
}

func TestScanPurchaseAccepts(t *testing.T) {
	for name, change := range map[string]func(*pb.Event, *pb.Purchase){
		"no producer":        func(ev *pb.Event, _ *pb.Purchase) { ev.Producer, ev.Sequence = "", 0 },
		"the first instant":  func(ev *pb.Event, _ *pb.Purchase) { ev.Time = at(defaultRules.earliest) },
		"the last instant":   func(ev *pb.Event, _ *pb.Purchase) { ev.Time = at(endTime - 1); ev.Time.Nanos = 999_999_999 },
		"a large sequence":   func(ev *pb.Event, _ *pb.Purchase) { ev.Sequence = 1<<63 - 1 },
		"an import":          func(ev *pb.Event, _ *pb.Purchase) { ev.Import = &pb.Import{Id: "i", AsOf: at(1e9)} },
		"no currency":        func(_ *pb.Event, p *pb.Purchase) { p.Currency = "" },
		"names beyond ASCII": func(_ *pb.Event, p *pb.Purchase) { p.Lines[0].Department = "BÄCKEREI" },
		"a line of little":   func(_ *pb.Event, p *pb.Purchase) { p.Lines[1] = &pb.Line{Amount: "0"} },
		"revision 0":         func(ev *pb.Event, _ *pb.Purchase) { ev.Revision = proto.Uint32(0) },
		"the last revision":  func(ev *pb.Event, _ *pb.Purchase) { ev.Revision = proto.Uint32(1<<32 - 1) },
		"slashes":            func(ev *pb.Event, _ *pb.Purchase) { ev.EventId, ev.CustomerId = "2026/1", "a/b" },
		"a small currency":   func(_ *pb.Event, p *pb.Purchase) { p.Currency = "usd" },
		"a part of a unit":   func(_ *pb.Event, p *pb.Purchase) { p.Lines[0].QuantityThousandths = 999 },
		"a returned product": func(_ *pb.Event, p *pb.Purchase) { p.Lines[0].Amount = "-5.23" },
		"a long amount":      func(_ *pb.Event, p *pb.Purchase) { p.Lines[0].Amount = "0.30000000000000004" },
		"most lines":         func(_ *pb.Event, p *pb.Purchase) { p.Lines = slices.Repeat(p.Lines[:1], MaxLines) },
	} {
		t.Run(name, func(t *testing.T) {
			ev := goodPurchase()
			change(ev, ev.GetPurchase())
			require.True(t, checkScan(t, ShardOf(ev.CustomerId, testValidator.Shards), encode(t, ev)))
		})
	}
}

func TestScanPurchaseRefuses(t *testing.T) {
	ev := goodPurchase()
	shard := ShardOf(ev.CustomerId, testValidator.Shards)
	raw := encode(t, ev)
	require.True(t, checkScan(t, shard, raw))
	text := func(b []byte, field protowire.Number, s string) []byte {
		return protowire.AppendString(protowire.AppendTag(b, field, protowire.BytesType), s)
	}
	for name, raw := range map[string][]byte{
		"nothing":            nil,
		"a field twice":      text(slices.Clone(raw), 1, "b-2"),
		"fields in disorder": append(text(nil, 4, "till"), raw...),
		"an unknown field":   text(slices.Clone(raw), 30, "x"),
		"a large revision": func() []byte {
			b, at := slices.Clone(raw), bytes.IndexByte(raw, purchaseTag)
			return slices.Insert(b, at, revisionTag, 0x80, 0x80, 0x80, 0x80, 0x10)
		}(),
		"two kinds":          append(slices.Clone(raw), encode(t, &pb.Event{Kind: &pb.Event_Erase{Erase: &pb.Erase{}}})...),
		"a tag of two bytes": append([]byte{0x8a, 0}, raw[1:]...),
		"a group":            append(slices.Clone(raw), 11<<3|3),
		"cut short":          raw[:len(raw)-1],
		"a text of 128 bytes": encode(t, &pb.Event{
			EventId: strings.Repeat("x", 128), CustomerId: ev.CustomerId, Time: ev.Time, Kind: ev.Kind,
		}),
	} {
		t.Run(name, func(t *testing.T) { require.False(t, checkScan(t, shard, raw)) })
	}
	for name, change := range map[string]func(*pb.Event, *pb.Purchase){
		"no ID":                func(ev *pb.Event, _ *pb.Purchase) { ev.EventId = "" },
		"dots":                 func(ev *pb.Event, _ *pb.Purchase) { ev.CustomerId = ".." },
		"a missing ID":         func(ev *pb.Event, _ *pb.Purchase) { ev.CustomerId = "NaN" },
		"a missing event ID":   func(ev *pb.Event, _ *pb.Purchase) { ev.EventId = "null" },
		"before the rules":     func(ev *pb.Event, _ *pb.Purchase) { ev.Time = at(defaultRules.earliest - 1) },
		"no time":              func(ev *pb.Event, _ *pb.Purchase) { ev.Time = nil },
		"before 1970":          func(ev *pb.Event, _ *pb.Purchase) { ev.Time = at(-1) },
		"after 2200":           func(ev *pb.Event, _ *pb.Purchase) { ev.Time = at(endTime) },
		"too many nanoseconds": func(ev *pb.Event, _ *pb.Purchase) { ev.Time.Nanos = 1e9 },
		"no sequence":          func(ev *pb.Event, _ *pb.Purchase) { ev.Sequence = 0 },
		"a huge sequence":      func(ev *pb.Event, _ *pb.Purchase) { ev.Sequence = 1 << 63 },
		"an empty import":      func(ev *pb.Event, _ *pb.Purchase) { ev.Import = &pb.Import{} },
		"no import ID":         func(ev *pb.Event, _ *pb.Purchase) { ev.Import = &pb.Import{AsOf: at(1e9)} },
		"no time of import":    func(ev *pb.Event, _ *pb.Purchase) { ev.Import = &pb.Import{Id: "i"} },
		"a late import":        func(ev *pb.Event, _ *pb.Purchase) { ev.Import = &pb.Import{Id: "i", AsOf: at(endTime)} },
		"a revised import": func(ev *pb.Event, _ *pb.Purchase) {
			ev.Import, ev.Revision = &pb.Import{Id: "i", AsOf: at(1e9)}, proto.Uint32(1)
		},
		"no kind":              func(ev *pb.Event, _ *pb.Purchase) { ev.Kind = nil },
		"no lines":             func(_ *pb.Event, p *pb.Purchase) { p.Lines = nil },
		"too many lines":       func(_ *pb.Event, p *pb.Purchase) { p.Lines = slices.Repeat(p.Lines[:1], MaxLines+1) },
		"other money":          func(_ *pb.Event, p *pb.Purchase) { p.Currency = "EUR" },
		"a control character":  func(_ *pb.Event, p *pb.Purchase) { p.Lines[2].ProductId = "1\n" },
		"no amount":            func(_ *pb.Event, p *pb.Purchase) { p.Lines[2].Amount = "" },
		"a sum below zero":     func(_ *pb.Event, p *pb.Purchase) { p.Lines[0].Amount = "-5.2301" },
		"a huge sum":           func(_ *pb.Event, p *pb.Purchase) { p.Lines = slices.Repeat([]*pb.Line{{Amount: "1000000000"}}, 29) },
		"too many thousandths": func(_ *pb.Event, p *pb.Purchase) { p.Lines[0].QuantityThousandths = 1000 },
		"a negative discount":  func(_ *pb.Event, p *pb.Purchase) { p.Lines[2].Discount = "-1" },
		"a large quantity":     func(_ *pb.Event, p *pb.Purchase) { p.Lines[2].Quantity = MaxQuantity + 1 },
	} {
		t.Run(name, func(t *testing.T) {
			ev := goodPurchase()
			change(ev, ev.GetPurchase())
			require.False(t, checkScan(t, ShardOf(ev.CustomerId, testValidator.Shards), encode(t, ev)))
		})
	}
}

// mostly returns an odd value once in a while, so that many events are valid.
func mostly[T any](usual, odd *rapid.Generator[T]) *rapid.Generator[T] {
	return rapid.Custom(func(t *rapid.T) T {
		if rapid.IntRange(0, 39).Draw(t, "odd") == 29 {
			return odd.Draw(t, "value")
		}
		return usual.Draw(t, "value")
	})
}

// ScanPurchase accepts a purchase that a usual encoder has written exactly if the validator does.
func TestScanPurchaseAgreesWithValidator(t *testing.T) {
	text := mostly(rapid.StringMatching(`[0-9a-z/-]{1,12}`), rapid.SampledFrom([]string{"", " ", "\xff", "\x7f", "ä", strings.Repeat("x", 127), strings.Repeat("x", 129)}))
	id := mostly(text, rapid.SampledFrom([]string{"nan", "None ", "guest:null", "N/A", ".", "..", "a/b", "nano"}))
	money := mostly(rapid.Map(rapid.Int64Range(0, 1_000_000), FormatMoney),
		rapid.SampledFrom([]string{"-12.50", "0.30000000000000004", "1.25E7", "0.00005", "-0", "1000000000", "1000000000.0001", "1,5", "x", "-1e9", ""}))
	number := func(limit uint32) *rapid.Generator[uint32] {
		return mostly(rapid.Uint32Range(0, limit), rapid.SampledFrom([]uint32{limit + 1, 1<<32 - 1}))
	}
	second := mostly(rapid.Int64Range(1e9, 2e9), rapid.SampledFrom([]int64{-1, 0, defaultRules.earliest - 1, defaultRules.earliest, endTime - 1, endTime}))
	accepted, refused := 0, 0
	rapid.Check(t, func(t *rapid.T) {
		ev := goodPurchase()
		ev.EventId, ev.CustomerId = id.Draw(t, "event"), id.Draw(t, "customer")
		ev.Time.Seconds = second.Draw(t, "seconds")
		ev.Revision = rapid.OneOf(rapid.Just[*uint32](nil), rapid.Ptr(rapid.Uint32(), false)).Draw(t, "revision")
		p := ev.GetPurchase()
		p.Currency = mostly(rapid.SampledFrom([]string{"", "USD", "usd", "Usd"}), rapid.Just("EUR")).Draw(t, "currency")
		p.BasketId, p.StoreId = text.Draw(t, "basket"), text.Draw(t, "store")
		for _, l := range p.Lines {
			l.ProductId, l.Department = text.Draw(t, "product"), text.Draw(t, "department")
			l.Quantity, l.QuantityThousandths = number(MaxQuantity).Draw(t, "quantity"), number(999).Draw(t, "thousandths")
			l.Amount, l.Discount = money.Draw(t, "amount"), money.Draw(t, "discount")
		}
		raw, err := ev.MarshalVT() // it does not check UTF-8
		if err != nil {
			t.Fatal(err)
		}
		shard := ShardOf(ev.CustomerId, testValidator.Shards)
		valid := testValidator.ValidateIn(shard, ev) == nil
		if checkScan(t, shard, raw) != valid {
			t.Fatalf("valid: %t, %v", valid, ev)
		}
		if valid {
			accepted++
		} else {
			refused++
		}
	})
	require.Greater(t, accepted, 5)
	require.Greater(t, refused, 5)
}

// Any bytes, and events with one byte changed.
func FuzzScanPurchase(f *testing.F) {
	for _, ev := range goodEvents() {
		if raw := encode(f, ev); len(raw) < 4096 {
			f.Add(raw, 0, byte(0))
		}
	}
	f.Add(encode(f, goodPurchase()), 3, byte(0xff))
	f.Fuzz(func(t *testing.T, raw []byte, place int, b byte) {
		var peeked pb.Event
		if place >= 0 && place < len(raw) {
			raw = slices.Clone(raw)
			raw[place] = b
		}
		_ = proto.UnmarshalOptions{AllowPartial: true}.Unmarshal(raw, &peeked) // for its shard
		checkScan(t, ShardOf(peeked.CustomerId, testValidator.Shards), raw)
	})
}

func BenchmarkScanPurchase(b *testing.B) {
	ev := goodPurchase()
	raw := encode(b, ev)
	shard := ShardOf(ev.CustomerId, testValidator.Shards)
	v := testValidator
	var into ScannedPurchase
	b.ReportAllocs()
	for b.Loop() {
		if !v.ScanPurchase(shard, raw, &into) {
			b.Fatal("not accepted")
		}
	}
}

// ScanEvents finds only valid events valid, and reads what DecodeEvents reads.
func TestScanEvents(t *testing.T) {
	latest := goodPurchase().Time.Seconds
	events := goodEvents()
	for _, change := range []func(*pb.Event, *pb.Purchase){
		func(_ *pb.Event, p *pb.Purchase) {
			p.Lines = append(p.Lines, &pb.Line{Amount: "1.00", Discount: "0.10"})
		},
		func(_ *pb.Event, p *pb.Purchase) { p.Lines, p.StoreId = []*pb.Line{{Amount: "1.00"}}, "" },
		func(_ *pb.Event, p *pb.Purchase) { p.Lines = nil },
		func(_ *pb.Event, p *pb.Purchase) { p.Currency = "EUR" },
		func(ev *pb.Event, _ *pb.Purchase) { ev.Time = at(latest + 1) },
		func(ev *pb.Event, _ *pb.Purchase) { ev.Time = nil },
		func(ev *pb.Event, _ *pb.Purchase) { ev.CustomerId = "Kim@example.com" },
		func(*pb.Event, *pb.Purchase) {},
	} {
		ev := goodPurchase()
		change(ev, ev.GetPurchase())
		events = append(events, ev)
	}
	bodies := map[RecordType][]byte{}
	for _, ev := range events {
		text, err := protojson.Marshal(ev)
		require.NoError(t, err)
		bodies[JSONRecord] = append(append(bodies[JSONRecord], text...), '\n')
		bodies[BatchRecord] = AppendToBatch(bodies[BatchRecord], encode(t, ev))
	}
	v := testValidator
	for kind, body := range bodies {
		want, err := DecodeEvents(kind, body)
		require.NoError(t, err)
		got, err := v.ScanEvents(kind, body, latest)
		require.NoError(t, err)
		require.Len(t, got, len(events))
		for i := range got {
			var ev pb.Event
			require.NoError(t, proto.Unmarshal(got[i].Encode(), &ev))
			require.True(t, proto.Equal(want[i].Event, &ev), "%v", &ev)
			require.Equal(t, []string{ev.EventId, ev.CustomerId}, []string{got[i].EventID, got[i].CustomerID})
			if got[i].Valid != nil {
				require.Nil(t, v.Validate(&ev))
				require.LessOrEqual(t, ev.Time.Seconds, latest)
			}
		}
		require.NotNil(t, got[len(got)-1].Valid)

		many := bytes.Repeat(append(slices.Clone(got[len(got)-1].Raw), '\n'), 500)
		if kind == BatchRecord {
			many = bytes.Repeat(AppendToBatch(nil, got[len(got)-1].Raw), 500)
		}
		require.Less(t, testing.AllocsPerRun(5, func() { _, _ = v.ScanEvents(kind, many, latest) }), 50., "none per event")
	}
}
