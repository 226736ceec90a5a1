package behavior

import (
	"cmp"
	"iter"
	"math"
	"slices"
	"strings"
)

// Lifetime has totals over all events of a customer. Money is in ten-thousandths, times are in Unix
// milliseconds, days are days since 1970-01-01. An order that was repaid in full counts in Events
// only.
type Lifetime struct {
	// Events is the number of events of all kinds.
	Events    uint64
	Purchases uint64
	// Refunds counts the refunds that have found their order.
	Refunds     uint64
	PageViews   uint64
	CartAdds    uint64
	CartRemoves uint64
	Campaigns   uint64
	Redemptions uint64
	// Updates counts profile, consent and identify events.
	Updates uint64

	// Spend is what was paid for all orders, without Refunded, which was repaid.
	Spend, Refunded, Discount int64
	// Held is the part of the refunds that reduces no order.
	Held int64

	// The following fields are 0 without a purchase.
	ShoppingDays                      uint64
	FirstShoppingDay, LastShoppingDay int32
	// FirstDaySpend is what was paid on the first shopping day, without what was repaid.
	FirstDaySpend int64
	LastPurchase  int64

	// The latest time of any event, and of events of some kinds; 0 for none.
	LastEvent, LastPageView, LastCartAdd, LastCartRemove, LastCampaign, LastRedemption int64
}

// Lifetime returns the totals.
func (r Record) Lifetime() (l Lifetime) {
	if len(r) == 0 {
		return l
	}
	h, v := r.head(), r.View()
	l = Lifetime{
		Purchases: uint64(h.u32(hPurchases)), Spend: h.i64(hSpend), Discount: h.i64(hDiscount), LastEvent: h.i64(hLastEvent),
		ShoppingDays: uint64(h.u32(hOldDays)) + uint64(h.u16(hRows)), FirstDaySpend: h.i64(hFirstDaySpend),
	}
	if len(v.rows) > 0 {
		last := v.last(v.rows).at()
		l.FirstShoppingDay, l.LastShoppingDay, l.LastPurchase = v.firstDay(), last.day(), last.time()
	}
	var activity [Kinds]activity
	for id, content := range r.parts() {
		for part := (reader{b: content}); part.more() && id <= partActivity; {
			switch id {
			case partCampaigns, partRedemptions, partCart, partCustom:
				n := part.note()
				activity[n.kind].add(n.at)
			case partRefundTotals:
				t := part.refundTotals()
				l.Refunds, l.Refunded, l.Held = uint64(t.matched), t.refunded, t.held
				l.Events = uint64(t.matched) + uint64(t.unmatched) + uint64(t.repaidOrders)
			case partActivity:
				a, left := &activity[part.number(1)], part.activity()
				a.count, a.latest = a.count+left.count, max(a.latest, left.latest)
			default:
				part.b = nil
			}
		}
	}
	for b := r[h.touchesAt():h.oldDaysAt()]; len(b) > 0; b = b[touchSize:] {
		activity[b[touchKind]].add(touchAt(b))
	}
	l.Events += l.Purchases
	l.setActivity(&activity)
	return l
}

// setActivity sets the totals of events other than orders and refunds.
func (l *Lifetime) setActivity(activity *[Kinds]activity) {
	for i := range activity {
		l.Events += uint64(activity[i].count)
	}
	l.PageViews, l.LastPageView = uint64(activity[PageView].count), activity[PageView].latest
	l.CartAdds, l.LastCartAdd = uint64(activity[CartAdd].count), activity[CartAdd].latest
	l.CartRemoves, l.LastCartRemove = uint64(activity[CartRemove].count), activity[CartRemove].latest
	l.Campaigns, l.LastCampaign = uint64(activity[CampaignReceived].count), activity[CampaignReceived].latest
	l.Redemptions, l.LastRedemption = uint64(activity[CouponRedeemed].count), activity[CouponRedeemed].latest
	l.Updates = uint64(activity[Profile].count) + uint64(activity[Consent].count) + uint64(activity[Identify].count)
}

// NewestDay returns the day of the newest event that ever arrived.
func (r Record) NewestDay() int32 { return r.head().i32(hNewestDay) }

// HasOrders reports whether the customer has an order or a refund, or a void of one.
func (r Record) HasOrders() bool { return len(r.items()) > 0 || r.Paged() }

// Day is the sum of the orders of a day. Spend is in ten-thousandths.
type Day struct {
	Day    int32
	Orders uint64
	Spend  int64
}

// BusyDays returns the recent days with more than [SharedOrders] orders, oldest first.
func (r Record) BusyDays() (out []Day) {
	if !r.Shared() {
		return nil
	}
	v := r.View()
	v.Sales(noDay, func(day int32, orders uint64, paid int64) {
		if orders > SharedOrders {
			out = append(out, Day{day, orders, paid})
		}
	})
	slices.Reverse(out)
	return out
}

// notes yields the notes of a part, oldest first.
func (r Record) notes(part byte) iter.Seq[note] {
	return func(yield func(note) bool) {
		for list := r.part(part); list.more(); {
			if !yield(list.note()) {
				return
			}
		}
	}
}

// Campaign is a campaign that a customer has received. Times are in Unix milliseconds; Ends is 0 if
// the campaign has no end.
type Campaign struct {
	ID             string
	Received, Ends int64
}

// Campaigns yields the received campaigns, oldest first. IDs point into the record.
func (r Record) Campaigns(yield func(Campaign) bool) {
	for n := range r.notes(partCampaigns) {
		if !yield(Campaign{n.name, n.at.time(), int64(n.number)}) {
			return
		}
	}
}

// Redemptions yields the times of the redeemed coupons, in Unix milliseconds, oldest first.
func (r Record) Redemptions(yield func(int64) bool) {
	for n := range r.notes(partRedemptions) {
		if !yield(n.at.time()) {
			return
		}
	}
}

// Redeemed reports whether the customer redeemed a coupon after one day and up to another.
func (r Record) Redeemed(after, through int32) bool {
	for n := range r.notes(partRedemptions) {
		if day := n.at.day(); day > after && day <= through {
			return true
		}
	}
	return false
}

// Custom yields the time, in Unix milliseconds, and the value of the customer's custom events with
// a name, oldest first. A record has the newest [MaxCustom] of the last [CustomDays].
func (r Record) Custom(name string) iter.Seq2[int64, float64] {
	return func(yield func(int64, float64) bool) {
		for n := range r.notes(partCustom) {
			if n.name == name && !yield(n.at.time(), math.Float64frombits(n.number)) {
				return
			}
		}
	}
}

// CustomNames yields the name of each of the customer's custom events. Names point into the record.
func (r Record) CustomNames(yield func(string) bool) {
	for n := range r.notes(partCustom) {
		if !yield(n.name) {
			return
		}
	}
}

// CartItem is a product in a customer's cart. Quantity is in thousandths.
type CartItem struct {
	ProductID string
	Quantity  int64
}

// Cart returns the products that were added to the cart, and not removed, since the last order. An
// order empties the cart even if it is refunded later. Without a quantity, an event adds one piece
// or removes all.
func (r Record) Cart() (items []CartItem) {
	if len(r.part(partCart).b) == 0 {
		return nil
	}
	v := r.View()
	ordered := r.refundTotals().lastRepaidOrder
	if len(v.rows) > 0 {
		ordered = max(ordered, v.last(v.rows).at().time())
	}
	for n := range r.notes(partCart) {
		if n.at.time() <= ordered || n.at.day() < r.NewestDay()-CartDays {
			continue
		}
		i := slices.IndexFunc(items, func(item CartItem) bool { return item.ProductID == n.name })
		switch quantity := int64(n.number); {
		case n.kind == CartAdd && i < 0:
			items = append(items, CartItem{strings.Clone(n.name), cmp.Or(quantity, piece)})
		case n.kind == CartAdd:
			items[i].Quantity += cmp.Or(quantity, piece)
		case i < 0:
		case quantity == 0 || quantity >= items[i].Quantity:
			items = slices.Delete(items, i, i+1)
		default:
			items[i].Quantity -= quantity
		}
	}
	return items
}
