package warehouse

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/types/known/timestamppb"

	"footfall/actors"
	"footfall/behavior"
	"footfall/behavior/label"
	"footfall/messages/footfallv1"
)

// TestOutcomes checks what becomes of a score of 2026-03-01 for customers who do something on some
// days of March.
func TestOutcomes(t *testing.T) {
	cal := behavior.NewCalendar(time.UTC)
	day := cal.DayOf(time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC))
	on := func(day int, kind string) *footfallv1.Event {
		at := timestamppb.New(time.Date(2026, 3, day, 12, 0, 0, 0, time.UTC))
		ev := &footfallv1.Event{CustomerId: "kim", EventId: at.String(), Time: at}
		switch kind {
		case "campaign":
			ends := timestamppb.New(at.AsTime().AddDate(0, 0, 10))
			ev.Kind = &footfallv1.Event_CampaignReceived{CampaignReceived: &footfallv1.CampaignReceived{CampaignId: "c", Ends: ends}}
		case "redeemed":
			ev.Kind = &footfallv1.Event_CouponRedeemed{CouponRedeemed: &footfallv1.CouponRedeemed{CouponId: "d", CampaignId: "c"}}
		default:
			ev.Kind = &footfallv1.Event_Purchase{Purchase: &footfallv1.Purchase{Lines: []*footfallv1.Line{{Amount: kind}}}}
		}
		return ev
	}
	const nextOrder = "next_order_28d"
	for name, tt := range map[string]struct {
		events []*footfallv1.Event
		// happened has the predictions with an outcome.
		happened map[string]bool
		paid     int64
	}{
		"away": {
			[]*footfallv1.Event{on(1, "5")},
			map[string]bool{"purchase_7d": false, "churn_28d": true, nextOrder: false},
			0,
		},
		"back after a week": {
			[]*footfallv1.Event{on(1, "5"), on(8, "6.50"), on(9, "7")},
			map[string]bool{"purchase_7d": true, "churn_28d": false, nextOrder: true},
			65_000,
		},
		"back later, without a coupon": {
			[]*footfallv1.Event{on(1, "5"), on(1, "campaign"), on(29, "7")},
			map[string]bool{"purchase_7d": false, "churn_28d": false, "redeem_28d": false, nextOrder: true},
			70_000,
		},
		"redeemed": {
			[]*footfallv1.Event{on(1, "campaign"), on(3, "redeemed"), on(30, "7")},
			map[string]bool{"purchase_7d": false, "churn_28d": true, "redeem_28d": true, nextOrder: false},
			0,
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := &actors.State{CustomerID: "kim", Calendar: cal}
			for i, ev := range tt.events {
				ev.EventId += string(rune('a' + i))
				var flat behavior.Event
				require.NoError(t, behavior.Flatten(ev, &flat))
				s.Record, _ = behavior.Apply(s.Record, &flat, cal)
			}
			view := s.Record.View()
			happened := map[string]bool{}
			for _, predicted := range label.ForHorizons(7, 28) {
				o, ok := outcome(s, &view, predicted, &Score{Day: day})
				if !ok {
					continue
				}
				happened[o.Label] = o.Happened
				if o.Label == nextOrder && o.Happened {
					require.Equal(t, tt.paid, *o.Paid)
				} else {
					require.Nil(t, o.Paid)
				}
			}
			require.Equal(t, tt.happened, happened)
		})
	}
}

// TestOneScoreAWeek checks that each customer has one score in any seven days, also if some of
// these days were written together.
func TestOneScoreAWeek(t *testing.T) {
	for hash := range uint64(20) {
		for _, step := range []int32{1, 2, 3, 7} {
			n := 0
			for day := int32(20_000); day < 20_042; day += step {
				if isScored(hash, day, day+step) {
					n++
				}
			}
			require.Equal(t, 6, n)
		}
		require.True(t, isScored(hash, 20_000, 20_030))
	}
}
