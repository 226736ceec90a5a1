package behavior

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/types/known/timestamppb"

	"footfall/messages"
	"footfall/messages/footfallv1"
)

func TestFlatten(t *testing.T) {
	at := time.Date(2017, 1, 1, 11, 53, 26, 789_999_999, time.UTC)
	event := func(kind any) *footfallv1.Event {
		ev := &footfallv1.Event{EventId: "e", CustomerId: "900", Time: timestamppb.New(at)}
		switch k := kind.(type) {
		case *footfallv1.Purchase:
			ev.Kind = &footfallv1.Event_Purchase{Purchase: k}
		case *footfallv1.Refund:
			ev.Kind = &footfallv1.Event_Refund{Refund: k}
		case *footfallv1.PageView:
			ev.Kind = &footfallv1.Event_PageView{PageView: k}
		case *footfallv1.CampaignReceived:
			ev.Kind = &footfallv1.Event_CampaignReceived{CampaignReceived: k}
		case *footfallv1.CouponRedeemed:
			ev.Kind = &footfallv1.Event_CouponRedeemed{CouponRedeemed: k}
		case *footfallv1.Profile:
			ev.Kind = &footfallv1.Event_Profile{Profile: k}
		case *footfallv1.Identify:
			ev.Kind = &footfallv1.Event_Identify{Identify: k}
		case *footfallv1.Erase:
			ev.Kind = &footfallv1.Event_Erase{Erase: k}
		}
		return ev
	}
	cartAdd := event(nil)
	cartAdd.Kind = &footfallv1.Event_CartAdd{CartAdd: &footfallv1.CartChange{ProductId: "p"}}
	cartRemove := event(nil)
	cartRemove.Kind = &footfallv1.Event_CartRemove{CartRemove: &footfallv1.CartChange{ProductId: "p"}}

	id, ms := EventID("e"), at.UnixMilli()
	for _, c := range []struct {
		ev   *footfallv1.Event
		want Event
	}{
		{event(&footfallv1.Purchase{Lines: []*footfallv1.Line{
			{Department: "PASTRY", Quantity: 2, Amount: "0.50", Discount: "0.0001"},
			{Amount: "3", Quantity: 1},
			{Department: "GROCERY", Amount: "1.25", Discount: "0.75"},
		}}), Event{
			Kind: Purchase, Spend: 47_500, Discount: 7_501,
			Lines: []Line{
				{Department: "PASTRY", Quantity: 2, Amount: 5000, Discount: 1}, {Amount: 30_000, Quantity: 1}, {Department: "GROCERY", Amount: 12_500, Discount: 7500},
			},
		}},
		{event(&footfallv1.Purchase{Lines: []*footfallv1.Line{{Amount: "1"}}, BasketId: "n", StoreId: "s", Channel: "web", Shipping: "2", Tax: "0.5"}), Event{
			Kind: Purchase, Order: EventID("n"), Number: "n", Store: "s", Channel: "web", Spend: 35_000, Shipping: 20_000, Tax: 5000, Lines: []Line{{Amount: 10_000}},
		}},
		{event(&footfallv1.Refund{Amount: "12.34"}), Event{Kind: Refund, Spend: 123_400}},
		{event(&footfallv1.PageView{}), Event{Kind: PageView}},
		{cartAdd, Event{Kind: CartAdd, Name: "p"}},
		{cartRemove, Event{Kind: CartRemove, Name: "p"}},
		{event(&footfallv1.CampaignReceived{CampaignId: "c", Ends: timestamppb.New(at.Add(time.Hour))}), Event{Kind: CampaignReceived, Until: ms + hour, Name: "c"}},
		{event(&footfallv1.CouponRedeemed{CouponId: "c"}), Event{Kind: CouponRedeemed}},
		{event(&footfallv1.Profile{Attributes: map[string]string{"b": "2", "a": "1", "c": ""}}), Event{Kind: Profile, Attributes: []Attribute{{"a", "1"}, {"b", "2"}, {"c", ""}}}},
		{event(&footfallv1.Identify{KnownAs: "anna"}), Event{Kind: Identify, Name: "anna"}},
		{event(&footfallv1.Erase{}), Event{Kind: Erase}},
	} {
		t.Run(c.want.Kind.String(), func(t *testing.T) {
			// Flatten must overwrite everything that the last event has left.
			got := Event{Lines: linesOf(1), Import: 5, Attributes: []Attribute{{"x", "y"}}, Spend: 1, Discount: 2, Digest: 3, Until: 4, Name: "z"}
			require.NoError(t, Flatten(c.ev, &got))
			require.NotZero(t, got.Digest)
			c.want.ID, c.want.Time, c.want.Revision, c.want.Digest = id, ms, 1, got.Digest
			c.want.EventID = "e"
			require.ElementsMatch(t, c.want.Lines, got.Lines)
			require.Len(t, got.Attributes, len(c.want.Attributes))
			if len(c.want.Attributes) > 0 {
				require.Equal(t, c.want.Attributes, got.Attributes)
			}
			c.want.Lines, c.want.Attributes, got.Lines, got.Attributes, got.memory = nil, nil, nil, nil, nil
			require.Equal(t, c.want, got)
		})
	}

	untimed := event(&footfallv1.PageView{})
	untimed.Time = nil
	for field, ev := range map[string]*footfallv1.Event{
		"time":                       untimed,
		"kind":                       event(nil),
		"purchase.lines[1].amount":   event(&footfallv1.Purchase{Lines: []*footfallv1.Line{{Amount: "1"}, {}}}),
		"purchase.lines[0].discount": event(&footfallv1.Purchase{Lines: []*footfallv1.Line{{Amount: "1", Discount: "-"}}}),
		"refund.amount":              event(&footfallv1.Refund{}),
	} {
		var fault *messages.FieldError
		require.ErrorAs(t, Flatten(ev, &Event{}), &fault, field)
		require.Equal(t, field, fault.Field)
	}
}

// FlattenScanned and Flatten return the same for the same event.
func TestFlattenScanned(t *testing.T) {
	validator := messages.Validator{Shards: 1, Currency: "USD"}
	scanned, got := messages.ScannedPurchase{}, Event{Until: 9, Attributes: []Attribute{{"x", "y"}}}
	for i := range 1000 {
		ev := benchEvent(i, 100)
		if i%3 == 0 {
			ev.Import = &footfallv1.Import{Id: "orders.csv", AsOf: &timestamppb.Timestamp{Seconds: int64(i), Nanos: 999_999}}
		}
		raw, err := ev.MarshalVT()
		require.NoError(t, err)
		require.True(t, validator.ScanPurchase(0, raw, &scanned))
		FlattenScanned(&scanned, &got)
		want := Event{Attributes: []Attribute{}}
		require.NoError(t, Flatten(ev, &want))
		want.memory = nil
		require.Equal(t, want, got)
	}
}

func TestFlattenDoesNotAllocate(t *testing.T) {
	ev, into, cal := benchEvent(0, 1), Event{}, NewCalendar(time.UTC)
	rec := make(Record, 0, 1<<17)
	require.NoError(t, Flatten(ev, &into))
	n, snapshot := int64(0), Snapshot{}
	require.Zero(t, testing.AllocsPerRun(200, func() {
		_ = Flatten(ev, &into)
		n++
		into.ID, into.Order = into.ID+uint64(n), into.Order+uint64(n)
		into.Time += n * dayMillis
		rec, _ = Apply(rec, &into, cal)
		var f [len(FeatureTable)]float32
		var s [50]float32
		snapshot.Load(rec, into.Time, cal)
		snapshot.Row(f[:], s[:])
	}))
}
