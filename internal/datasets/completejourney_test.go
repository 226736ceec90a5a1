package datasets_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"footfall/behavior"
	"footfall/behavior/catalogue"
	"footfall/deploy/local"
	"footfall/internal/datasets"
	"footfall/internal/datasets/datasetstest"
	"footfall/messages"
	pb "footfall/messages/footfallv1"
)

// collect reads a whole data set.
func collect(t *testing.T, d *datasets.Dataset) []*pb.Event {
	t.Helper()
	all := make([]*pb.Event, 0, d.Total)
	for ev, err := range d.Events(t.Context()) {
		require.NoError(t, err)
		all = append(all, ev)
	}
	return all
}

// requireStream checks the properties of every data set: its description is correct, all events are
// valid and sorted by time, sequences count from 1, and event IDs are unique per customer.
func requireStream(t *testing.T, d *datasets.Dataset, events []*pb.Event) {
	t.Helper()
	require.Len(t, events, int(d.Total))
	validator := messages.Validator{Shards: 64, Currency: d.Currency}
	cal := behavior.NewCalendar(d.Location)
	customers, ids := map[string]bool{}, map[string]bool{}
	kinds := map[string]int64{}
	last := time.Time{}
	for i, ev := range events {
		require.Nil(t, validator.Validate(ev), "%v", ev)
		require.Equal(t, uint64(i+1), ev.Sequence)
		require.Equal(t, d.Producer, ev.Producer)
		at := ev.Time.AsTime()
		require.False(t, at.Before(last), "%v comes after %v", ev, last)
		last = at
		customers[ev.CustomerId] = true
		id := ev.CustomerId + "/" + ev.EventId
		require.False(t, ids[id], "%s occurs twice", id)
		ids[id] = true
		kinds[messages.KindName(ev)]++
	}
	require.Equal(t, d.FirstDay, cal.DayOf(events[0].Time.AsTime()))
	require.Equal(t, d.LastDay, cal.DayOf(last))
	if d.Customers > 0 {
		require.Len(t, customers, int(d.Customers))
	}
	if d.Kinds != nil {
		require.Equal(t, d.Kinds, kinds)
	}
}

func date(t time.Time) string { return t.Format(time.DateOnly) }

func TestCompleteJourney(t *testing.T) {
	d := datasetstest.Open(t, "completejourney")
	events := collect(t, d)
	requireStream(t, d, events)

	require.Equal(t, map[string]int64{"purchase": 155_848, "coupon_redeemed": 2_102, "campaign_received": 6_589, "profile": 801}, d.Kinds)
	require.Equal(t, int64(2_469), d.Customers)
	require.Equal(t, "America/New_York", d.Location.String())
	require.Equal(t, "2017-01-01", behavior.FormatDate(d.FirstDay))
	require.Equal(t, "2017-12-31", behavior.FormatDate(d.LastDay))

	// The first basket is converted correctly.
	var first *pb.Event
	lines, unknown, misplaced := 0, 0, 0
	var spend, discount, items, fuel int64
	local, utc, days := map[string]bool{}, map[string]bool{}, map[string]bool{}
	baskets := map[string]string{}
	for _, ev := range events {
		p := ev.GetPurchase()
		if p == nil {
			continue
		}
		if first == nil {
			first = ev
		}
		at := ev.Time.AsTime()
		here := date(at.In(d.Location))
		local[ev.CustomerId+" "+here], utc[ev.CustomerId+" "+date(at)], days[here] = true, true, true
		baskets[p.BasketId] = ev.CustomerId
		if here != date(at) {
			misplaced++
		}
		for _, l := range p.Lines {
			lines++
			amount, err := messages.ParseMoney(l.Amount)
			require.NoError(t, err)
			off, err := messages.ParseMoney(l.Discount)
			require.NoError(t, err)
			spend, discount, items = spend+amount, discount+off, items+int64(l.Quantity)
			if l.Department == "" {
				unknown++
			}
			if l.Department == "FUEL" {
				fuel++
				require.Zero(t, l.Quantity)
			}
		}
	}
	require.True(t, proto.Equal(&pb.Event{
		EventId: "b-31198570044", CustomerId: "900", Time: timestamppb.New(time.Date(2017, 1, 1, 11, 53, 26, 0, time.UTC)),
		Producer: d.Producer, Sequence: first.Sequence,
		Kind: &pb.Event_Purchase{Purchase: &pb.Purchase{BasketId: "31198570044", Currency: "USD", StoreId: "330", Lines: []*pb.Line{
			{ProductId: "1095275", Department: "PASTRY", Quantity: 1, Amount: "0.50", Discount: "0.00"},
		}}},
	}, first), "%v", first)

	// Another program has computed these totals from the tables.
	require.Equal(t, 1_469_307, lines)
	require.Equal(t, int64(459_603_958_00), spend)
	require.Equal(t, int64(82_255_319_00), discount)
	require.Equal(t, int64(1_902_528), items)
	require.Equal(t, int64(12_997), fuel)
	require.Equal(t, 4_836, unknown)
	require.Len(t, days, 364)
	require.NotContains(t, days, "2017-12-25")
	require.InDelta(t, .18333, float64(misplaced)/155_848, 1e-5)

	// Redemptions have local dates: the household always has a basket on that local day, but only
	// in nine of ten cases on the same UTC day.
	redeemed, onLocal, onUTC := 0, 0, 0
	begun := map[string]bool{}
	for _, ev := range events {
		switch k := ev.Kind.(type) {
		case *pb.Event_CouponRedeemed:
			redeemed++
			stamp := ev.EventId[strings.LastIndex(ev.EventId, "-")+1:]
			day := fmt.Sprintf("%s-%s-%s", stamp[:4], stamp[4:6], stamp[6:])
			if local[ev.CustomerId+" "+day] {
				onLocal++
			}
			if utc[ev.CustomerId+" "+day] {
				onUTC++
			}
			require.Equal(t, day, date(ev.Time.AsTime().In(d.Location)))
			if k.CouponRedeemed.BasketId != "" {
				require.Equal(t, ev.CustomerId, baskets[k.CouponRedeemed.BasketId])
			}
		case *pb.Event_CampaignReceived:
			at := ev.Time.AsTime().In(d.Location)
			require.Zero(t, at.Hour()+at.Minute()+at.Second())
			ends := k.CampaignReceived.Ends.AsTime().In(d.Location)
			require.Equal(t, "23:59:59", ends.Format(time.TimeOnly))
			require.True(t, ends.After(at))
		case *pb.Event_Profile:
			require.False(t, begun[ev.CustomerId], "a profile is the first event of a household")
		}
		begun[ev.CustomerId] = true
	}
	require.Equal(t, redeemed, onLocal)
	require.InDelta(t, .88915, float64(onUTC)/float64(redeemed), 1e-4)
}

// A moved history keeps the weekday, the local time of day, the order and everything else.
func TestShift(t *testing.T) {
	local.SkipUnlessHeavy(t)
	plain := datasetstest.Open(t, "completejourney")
	opt := datasetstest.Options(t)
	now := time.Date(2026, 7, 29, 9, 0, 0, 0, plain.Location) // a Wednesday
	opt.ShiftTo = now
	d, err := datasets.Open(t.Context(), "completejourney", opt)
	require.NoError(t, err)
	require.Zero(t, d.Shift%7)
	require.Equal(t, "2026-07-26", behavior.FormatDate(d.LastDay))
	require.NotEqual(t, plain.Producer, d.Producer)
	moved := collect(t, d)
	requireStream(t, d, moved)
	clamped := 0
	for i, ev := range collect(t, plain) {
		was, is := ev.Time.AsTime().In(d.Location), moved[i].Time.AsTime().In(d.Location)
		want := was.AddDate(0, 0, d.Shift)
		if !is.Equal(want) {
			// Times differ only where a clock that goes back would change the order.
			require.True(t, is.After(want) && is.Sub(want) < time.Hour && is.Hour() <= 3, "%v became %v", was, is)
			clamped++
		}
		require.Equal(t, was.Weekday(), is.Weekday())
		ev.Time, ev.Producer = moved[i].Time, moved[i].Producer
		if c := ev.GetCampaignReceived(); c != nil {
			require.True(t, moved[i].GetCampaignReceived().Ends.AsTime().Equal(c.Ends.AsTime().In(d.Location).AddDate(0, 0, d.Shift)))
			c.Ends = moved[i].GetCampaignReceived().Ends
		}
		require.True(t, proto.Equal(ev, moved[i]))
	}
	require.Less(t, clamped, 50)

	// ShiftDays repeats the same history in another week.
	opt.ShiftTo, opt.ShiftDays = time.Time{}, d.Shift
	again, err := datasets.Open(t.Context(), "completejourney", opt)
	require.NoError(t, err)
	require.Equal(t, d.Producer, again.Producer)
	for ev, err := range again.Events(t.Context()) {
		require.NoError(t, err)
		require.True(t, proto.Equal(moved[0], ev))
		break
	}
	opt.ShiftDays = 3
	_, err = datasets.Open(t.Context(), "completejourney", opt)
	require.ErrorContains(t, err, "use whole weeks")
}

// Another program has computed the same base rates: over the Sundays 287 to 350 days after the
// first day, and customers with an earlier purchase.
func TestLabels(t *testing.T) {
	d := datasetstest.Open(t, "completejourney")
	l, err := datasets.NewLabels(t.Context(), d)
	require.NoError(t, err)
	require.Len(t, l.Customers(), 2_469)
	cal := behavior.NewCalendar(d.Location)
	rows, bought, rows28, churned := 0, 0, 0, 0
	for day := int32(287); day <= 350; day += 7 {
		at := time.UnixMilli(cal.LastMilli(d.FirstDay + day)).In(d.Location)
		require.Equal(t, time.Sunday, at.Weekday())
		for _, customer := range l.Customers() {
			if !l.Purchased(customer, at) {
				continue
			}
			week, month := l.After(customer, at, 7), l.After(customer, at, 28)
			require.True(t, week.Covered)
			require.Equal(t, day <= 336, month.Covered)
			rows++
			if week.Purchased {
				bought++
				require.True(t, month.Purchased)
			}
			if month.Covered {
				rows28++
				if !month.Purchased {
					churned++
				}
			}
		}
	}
	require.Equal(t, 24_585, rows)
	require.InDelta(t, .550864, float64(bought)/float64(rows), 1e-5)
	require.Equal(t, 19_654, rows28)
	require.InDelta(t, .177470, float64(churned)/float64(rows28), 1e-5)
}

func paid(t *testing.T, ev *pb.Event) (sum int64) {
	t.Helper()
	for _, l := range ev.GetPurchase().GetLines() {
		amount, err := messages.ParseMoney(l.GetAmount())
		require.NoError(t, err)
		sum += amount
	}
	return sum
}

// Every label equals the result of scanning all events.
func TestLabelsAgainstAllEvents(t *testing.T) {
	local.SkipUnlessHeavy(t)
	test := t // t is also a time below
	d := datasetstest.Open(t, "completejourney")
	l, err := datasets.NewLabels(t.Context(), d)
	require.NoError(t, err)
	mine := map[string][]*pb.Event{}
	for _, ev := range collect(t, d) {
		mine[ev.CustomerId] = append(mine[ev.CustomerId], ev)
	}
	active := 0
	for i, customer := range l.Customers() {
		at := time.Date(2017, 2, 1, 17, 0, 0, 0, d.Location).AddDate(0, 0, i%300)
		days := []int{7, 28, 182}[i/300%3]
		end := at.AddDate(0, 0, days)
		want := datasets.Outcome{Covered: end.Year() == 2017}
		for _, ev := range mine[customer] {
			t := ev.Time.AsTime()
			if !t.After(at) {
				if c := ev.GetCampaignReceived(); c != nil && !c.Ends.AsTime().Before(at) {
					want.CampaignActive = true
				}
				continue
			}
			if t.After(end) {
				continue
			}
			if ev.GetPurchase() != nil && !want.Purchased {
				want.Purchased, want.NextOrder = true, paid(test, ev)
			}
			want.Redeemed = want.Redeemed || ev.GetCouponRedeemed() != nil
		}
		got := l.After(customer, at, int32(days))
		require.Equal(t, want, got, "%s at %v", customer, at)
		if got.CampaignActive {
			active++
		}
	}
	require.Greater(t, active, 300)
	require.Equal(t, datasets.Outcome{Covered: true}, l.After("nobody", time.Date(2017, 6, 1, 0, 0, 0, 0, time.UTC), 28))
}

func TestCompleteJourneyProducts(t *testing.T) {
	list, err := datasetstest.Open(t, "completejourney").Products(t.Context())
	require.NoError(t, err)
	for _, p := range list {
		require.Nil(t, p.Validate(), p.ID)
	}
	c := catalogue.New(list)
	require.Equal(t, 92_331, c.Len())
	for _, want := range []catalogue.Product{
		{ID: "1127831", Name: "Strawberries, 16 oz", Department: "PRODUCE", Category: "Berries", Brand: "Maker 5937"},
		{ID: "6534178", Name: "Gasoline-Reg Unleaded", Department: "FUEL", Category: "Fuel", Brand: "Own label", ExcludeFromRecommendations: true},
	} {
		have, _ := c.Get(want.ID)
		require.Equal(t, want, have)
	}
}
