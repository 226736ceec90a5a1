package trackers

import (
	"cmp"
	"math/bits"
	"strconv"

	"footfall/messages"
	"footfall/messages/footfallv1"
)

// order is what a call says about an order. Amounts are in ten-thousandths.
type order struct {
	items []item
	// paid is what the customer pays for all products: after discounts, without tax and shipping. It is not known if known is false.
	paid  int64
	known bool
	// discount is that of the whole order, extra is tax and shipping.
	discount, extra int64
}

// item is a product of an order.
type item struct {
	// units is the quantity in ten-thousandths; without one, 1.
	units int64
	// cost is the price of all units, saved what they are below their list price.
	cost, saved int64
	priced      bool
}

// readOrder reads an order. Programs disagree about whether subtotal is before the discount, and revenue with tax and shipping. So the prices
// of the products decide, if a total agrees with them.
func readOrder(f *facts, list []facts) *order {
	o := &order{items: make([]item, max(1, len(list)))}
	sum, priced := int64(0), len(list) > 0
	for i := range list {
		p, it := &list[i], &o.items[i]
		it.units = units(p[quantity])
		cost, ok := money(p[price])
		it.cost, it.priced = times(cost, it.units), ok
		if regular, ok := money(p[listPrice]); ok {
			it.saved = max(0, times(regular, it.units)-it.cost)
		}
		sum, priced = sum+it.cost, priced && it.priced
	}
	less, readable := money(f[discount])
	taxes, _ := money(f[tax])
	freight, _ := money(f[shipping])
	o.discount, o.extra = magnitude(less), taxes+freight
	cost := max(0, sum-o.discount)
	for _, name := range []fact{total, revenue} {
		if v, ok := money(f[name]); ok && priced && v == cost+o.extra {
			o.paid, o.known = cost, true
		}
	}
	for _, name := range []fact{subtotal, revenue} {
		if !o.known {
			o.paid, o.known = money(f[name])
		}
	}
	if !o.known && priced && (readable || f[discount] == "") {
		o.paid, o.known, o.discount = cost, true, min(o.discount, sum)
	}
	if v, ok := money(f[total]); !o.known && ok {
		o.paid, o.known = v-o.extra, true
	}
	if o.known {
		o.fill(o.paid + o.discount - sum)
	}
	return o
}

// money parses an amount. ok is false if it is absent or no amount.
func money(s string) (v int64, ok bool) {
	if s == "" {
		return 0, false
	}
	if v, err := messages.ParseMoney(s); err == nil {
		return v, true
	}
	if v, ok = messages.ParseMoneyText([]byte(s), false); !ok { // as people write it
		v, ok = messages.ParseMoneyText([]byte(s), true)
	}
	return v, ok
}

// fill gives the products without a price the rest of the order's amount. Segment's Go SDK sends 0 for them.
func (o *order) fill(rest int64) {
	weights, open := make([]int64, len(o.items)), false
	for i, it := range o.items {
		if it.cost == 0 {
			weights[i], open = it.units, true
		}
	}
	if rest <= 0 || !open {
		return
	}
	for i, part := range spread(rest, weights) {
		o.items[i].cost += part
	}
}

// lines returns the lines of a purchase. They add up to what was paid, and their discounts to that of the order. What cannot be read stays as
// it is: the validator refuses it with the reason.
func (o *order) lines(f *facts, list []facts) []*footfallv1.Line {
	lines, sum := make([]*footfallv1.Line, len(o.items)), int64(0)
	for i := range lines {
		it, line := &o.items[i], &footfallv1.Line{}
		if i < len(list) {
			line.ProductId, line.Department = label(list[i][productID]), label(list[i][category])
			line.Quantity, line.QuantityThousandths = parts(it.units)
			line.Amount = list[i][price]
		}
		if it.priced || o.known {
			line.Amount = messages.FormatMoney(it.cost)
		}
		if it.saved > 0 {
			line.Discount = messages.FormatMoney(it.saved)
		}
		lines[i] = line
		sum += it.cost
	}
	if !o.known {
		lines[0].Discount = f[discount]
	} else if o.paid != sum || o.discount != 0 {
		o.reduce(lines, sum)
	}
	return lines
}

// reduce spreads the order's discount over the lines, which cost sum before it.
func (o *order) reduce(lines []*footfallv1.Line, sum int64) {
	costs := make([]int64, len(lines))
	for i, it := range o.items {
		costs[i] = it.cost
	}
	discounts, paid := spread(o.discount, costs), spread(o.paid, costs)
	for i, line := range lines {
		if o.paid == sum-o.discount {
			paid[i] = costs[i] - discounts[i]
		}
		line.Amount = messages.FormatMoney(paid[i])
		if saved := o.items[i].saved + discounts[i]; saved > 0 {
			line.Discount = messages.FormatMoney(saved)
		}
	}
}

// purchase adds an order. Its ID is the order's number, so that browser, server and import report the same event.
func (c *call) purchase(f *facts, list []facts) {
	id := c.orderID(f)
	c.lines = len(list)
	c.event(id).Kind = &footfallv1.Event_Purchase{Purchase: &footfallv1.Purchase{Currency: f[currency], Lines: readOrder(f, list).lines(f, list)}}
	if f[coupon] != "" {
		c.event(id).Kind = &footfallv1.Event_CouponRedeemed{CouponRedeemed: &footfallv1.CouponRedeemed{CouponId: label(f[coupon]), BasketId: id}}
	}
}

// orderID returns the number of an order or, without one, the ID of the call.
func (c *call) orderID(f *facts) string {
	return cmp.Or(c.knownID(f[orderID]), c.callID)
}

// refund adds a refund. Several may concern one order, so each has the ID of its call. One that names only the order repays all of it.
func (c *call) refund(f *facts, list []facts) {
	o := readOrder(f, list)
	if v, ok := money(f[total]); ok { // the products may be those of the whole order
		o.paid, o.known = v-o.extra, true
	}
	if v, ok := money(f[repaid]); ok {
		o.paid, o.known = v, true
	}
	r := &footfallv1.Refund{BasketId: c.knownID(f[orderID]), Currency: f[currency], Reason: messages.TruncateText(f[reason], messages.MaxText)}
	r.Amount = cmp.Or(f[repaid], f[total], f[subtotal], f[revenue]) // the validator refuses what cannot be read
	if o.known {
		r.Amount = messages.FormatMoney(magnitude(o.paid))
	}
	switch {
	case o.known && o.paid == 0: // only the shipping was repaid
	case r.GetAmount() == "" && len(list) == 0 && r.GetBasketId() != "":
		c.void(f, nil)
	default:
		c.event(c.callID).Kind = &footfallv1.Event_Refund{Refund: r}
	}
}

// void withdraws an order, and that it redeemed a coupon.
func (c *call) void(f *facts, _ []facts) {
	c.event(c.orderID(f)).Kind = &footfallv1.Event_Void{Void: &footfallv1.Void{}}
	if f[coupon] != "" {
		c.event(c.orderID(f)).Kind = &footfallv1.Event_Void{Void: &footfallv1.Void{Kind: "coupon_redeemed"}}
	}
}

// cartAdd adds an event for each product that was put into a cart.
func (c *call) cartAdd(f *facts, list []facts) {
	c.cart(f, list, func(ev *footfallv1.Event, change *footfallv1.CartChange) {
		ev.Kind = &footfallv1.Event_CartAdd{CartAdd: change}
	})
}

// cartRemove adds an event for each product that was taken out of a cart.
func (c *call) cartRemove(f *facts, list []facts) {
	c.cart(f, list, func(ev *footfallv1.Event, change *footfallv1.CartChange) {
		ev.Kind = &footfallv1.Event_CartRemove{CartRemove: change}
	})
}

func (c *call) cart(f *facts, list []facts, set func(*footfallv1.Event, *footfallv1.CartChange)) {
	if len(list) == 0 {
		list = []facts{*f}
	}
	for i := range list {
		id, p := c.callID, &list[i]
		if i > 0 {
			id += "-" + strconv.Itoa(i+1)
		}
		change := &footfallv1.CartChange{ProductId: label(p[productID]), Department: label(p[category])}
		change.Quantity, change.QuantityThousandths = parts(units(p[quantity]))
		set(c.event(id), change)
	}
}

// productView adds the view of a product's page.
func (c *call) productView(f *facts, list []facts) {
	if len(list) > 0 {
		f = &list[0]
	}
	c.view(f[productID], f[category])
}

// pageView adds the view of any page.
func (c *call) pageView(f *facts, _ []facts) { c.view("", f[category]) }

func (c *call) view(product, department string) {
	c.event(c.callID).Kind = &footfallv1.Event_PageView{PageView: &footfallv1.PageView{
		Url: messages.TruncateText(c.url, messages.MaxURL), ProductId: label(product), Department: label(department),
	}}
}

// units returns a quantity in ten-thousandths. Without one, or with one that is no number, it is 1.
func units(s string) int64 {
	n, err := messages.ParseMoney(s)
	if err != nil {
		return messages.MoneyScale
	}
	const limit = messages.MaxQuantity * messages.MoneyScale
	return max(-limit, min(n, limit))
}

// parts returns whole units and thousandths of one.
func parts(units int64) (whole, thousandths uint32) {
	units = magnitude(units)
	return uint32(units / messages.MoneyScale), uint32(units % messages.MoneyScale / (messages.MoneyScale / 1000))
}

// times returns a price times a number of units. The validator refuses the result if it is too large.
func times(price, units int64) int64 {
	if units == messages.MoneyScale {
		return price
	}
	if v, ok := messages.MultiplyMoney(price, units); ok {
		return v
	}
	return messages.MaxMoney + 1
}

// spread divides a total in proportion to weights. The parts add up to it exactly; those of whole cents are whole cents.
func spread(total int64, weights []int64) []int64 {
	parts, sum := make([]int64, len(weights)), uint64(0)
	for _, w := range weights {
		sum += uint64(max(0, w))
	}
	if total <= 0 || sum == 0 {
		parts[0] = total
		return parts
	}
	unit := int64(1)
	if cent := int64(messages.MoneyScale / 100); total%cent == 0 {
		unit = cent
	}
	before, weight := int64(0), uint64(0)
	for i, w := range weights {
		weight += uint64(max(0, w))
		high, low := bits.Mul64(uint64(total/unit), weight)
		upTo, rest := bits.Div64(high, low, sum) // at most total/unit
		if rest >= sum-rest {
			upTo++
		}
		parts[i] = int64(upTo)*unit - before
		before += parts[i]
	}
	return parts
}

func magnitude(v int64) int64 { return max(v, -v) }
