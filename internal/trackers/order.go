package trackers

import (
	"cmp"
	"math/bits"
	"strconv"

	"footfall/messages"
	"footfall/messages/footfallv1"
)

// order holds the amounts of an order, in ten-thousandths.
type order struct {
	items []item
	// paid is the amount paid for all products, after discounts and without tax and shipping. It is
	// valid only if known is set.
	paid  int64
	known bool
	// discount is the order-level discount. extra is tax plus shipping.
	discount, extra int64
}

// item is a line item of an order.
type item struct {
	// units is the quantity in ten-thousandths; without one, 1.
	units int64
	// cost is the price of all units. saved is the discount from their list price.
	cost, saved int64
	priced      bool
}

// readOrder reads an order. Shops disagree about whether subtotal is before the discount, and
// whether revenue includes tax and shipping. So the product prices take precedence if a total
// agrees with them.
func readOrder(f *propertyValues, list []propertyValues) *order {
	o := &order{items: make([]item, max(1, len(list)))}
	sum, priced := int64(0), len(list) > 0
	for i := range list {
		p, it := &list[i], &o.items[i]
		it.units = parseUnits(p[quantity])
		cost, ok := parseAmount(p[price])
		it.cost, it.priced = multiplyPrice(cost, it.units), ok
		if regular, ok := parseAmount(p[listPrice]); ok {
			it.saved = max(0, multiplyPrice(regular, it.units)-it.cost)
		}
		sum, priced = sum+it.cost, priced && it.priced
	}
	less, readable := parseAmount(f[discount])
	taxes, _ := parseAmount(f[tax])
	freight, _ := parseAmount(f[shipping])
	o.discount, o.extra = magnitude(less), taxes+freight
	cost := max(0, sum-o.discount)
	for _, name := range []property{total, revenue} {
		if v, ok := parseAmount(f[name]); ok && priced && v == cost+o.extra {
			o.paid, o.known = cost, true
		}
	}
	for _, name := range []property{subtotal, revenue} {
		if !o.known {
			o.paid, o.known = parseAmount(f[name])
		}
	}
	if !o.known && priced && (readable || f[discount] == "") {
		o.paid, o.known, o.discount = cost, true, min(o.discount, sum)
	}
	if v, ok := parseAmount(f[total]); !o.known && ok {
		o.paid, o.known = v-o.extra, true
	}
	if o.known {
		o.fillMissingPrices(o.paid + o.discount - sum)
	}
	return o
}

// parseAmount parses an amount. ok is false if it is absent or invalid.
func parseAmount(s string) (v int64, ok bool) {
	if s == "" {
		return 0, false
	}
	if v, err := messages.ParseMoney(s); err == nil {
		return v, true
	}
	if v, ok = messages.ParseMoneyText([]byte(s), false); !ok { // formatted for people
		v, ok = messages.ParseMoneyText([]byte(s), true)
	}
	return v, ok
}

// fillMissingPrices spreads the rest of the order's amount over the products without a price.
// Segment's Go SDK sends 0 for them.
func (o *order) fillMissingPrices(rest int64) {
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

// lines returns the line items of a purchase. Their amounts add up to the amount paid, and their
// discounts to the order's discount. Unparsable values are passed through, so that the validator
// refuses them with a reason.
func (o *order) lines(f *propertyValues, list []propertyValues) []*footfallv1.Line {
	lines, sum := make([]*footfallv1.Line, len(o.items)), int64(0)
	for i := range lines {
		it, line := &o.items[i], &footfallv1.Line{}
		if i < len(list) {
			line.ProductId, line.Department = truncateName(list[i][productID]), truncateName(list[i][category])
			line.Quantity, line.QuantityThousandths = splitUnits(it.units)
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
		o.applyDiscount(lines, sum)
	}
	return lines
}

// applyDiscount spreads the order's discount over the lines. sum is their cost before the discount.
func (o *order) applyDiscount(lines []*footfallv1.Line, sum int64) {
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

// purchase adds an order. Its ID is the order's number, so that browser, server and import report
// the same event.
func (c *call) purchase(f *propertyValues, list []propertyValues) {
	id := c.orderID(f)
	c.lines = len(list)
	c.event(id).Kind = &footfallv1.Event_Purchase{Purchase: &footfallv1.Purchase{Currency: f[currency], Lines: readOrder(f, list).lines(f, list)}}
	if f[coupon] != "" {
		c.event(id).Kind = &footfallv1.Event_CouponRedeemed{CouponRedeemed: &footfallv1.CouponRedeemed{CouponId: truncateName(f[coupon]), BasketId: id}}
	}
}

// orderID returns the number of an order or, without one, the ID of the call.
func (c *call) orderID(f *propertyValues) string {
	return cmp.Or(c.normalizeID(f[orderID]), c.callID)
}

// refund adds a refund. An order may have several, so each gets the ID of its call. A refund that
// names only the order voids it.
func (c *call) refund(f *propertyValues, list []propertyValues) {
	o := readOrder(f, list)
	if v, ok := parseAmount(f[total]); ok { // the product list may cover the whole order
		o.paid, o.known = v-o.extra, true
	}
	if v, ok := parseAmount(f[refundAmount]); ok {
		o.paid, o.known = v, true
	}
	r := &footfallv1.Refund{BasketId: c.normalizeID(f[orderID]), Currency: f[currency], Reason: messages.TruncateText(f[reason], messages.MaxText)}
	r.Amount = cmp.Or(f[refundAmount], f[total], f[subtotal], f[revenue]) // the validator refuses an unparsable amount
	if o.known {
		r.Amount = messages.FormatMoney(magnitude(o.paid))
	}
	switch {
	case o.known && o.paid == 0: // only the shipping was refunded
	case r.GetAmount() == "" && len(list) == 0 && r.GetBasketId() != "":
		c.void(f, nil)
	default:
		c.event(c.callID).Kind = &footfallv1.Event_Refund{Refund: r}
	}
}

// void voids an order and its coupon redemption.
func (c *call) void(f *propertyValues, _ []propertyValues) {
	c.event(c.orderID(f)).Kind = &footfallv1.Event_Void{Void: &footfallv1.Void{}}
	if f[coupon] != "" {
		c.event(c.orderID(f)).Kind = &footfallv1.Event_Void{Void: &footfallv1.Void{Kind: "coupon_redeemed"}}
	}
}

// cartAdd adds an event for each product that was put into a cart.
func (c *call) cartAdd(f *propertyValues, list []propertyValues) {
	c.cart(f, list, func(ev *footfallv1.Event, change *footfallv1.CartChange) {
		ev.Kind = &footfallv1.Event_CartAdd{CartAdd: change}
	})
}

// cartRemove adds an event for each product that was taken out of a cart.
func (c *call) cartRemove(f *propertyValues, list []propertyValues) {
	c.cart(f, list, func(ev *footfallv1.Event, change *footfallv1.CartChange) {
		ev.Kind = &footfallv1.Event_CartRemove{CartRemove: change}
	})
}

func (c *call) cart(f *propertyValues, list []propertyValues, set func(*footfallv1.Event, *footfallv1.CartChange)) {
	if len(list) == 0 {
		list = []propertyValues{*f}
	}
	for i := range list {
		id, p := c.callID, &list[i]
		if i > 0 {
			id += "-" + strconv.Itoa(i+1)
		}
		change := &footfallv1.CartChange{ProductId: truncateName(p[productID]), Department: truncateName(p[category])}
		change.Quantity, change.QuantityThousandths = splitUnits(parseUnits(p[quantity]))
		set(c.event(id), change)
	}
}

// productView adds the view of a product's page.
func (c *call) productView(f *propertyValues, list []propertyValues) {
	if len(list) > 0 {
		f = &list[0]
	}
	c.view(f[productID], f[category])
}

// pageView adds the view of any page.
func (c *call) pageView(f *propertyValues, _ []propertyValues) { c.view("", f[category]) }

func (c *call) view(product, department string) {
	c.event(c.callID).Kind = &footfallv1.Event_PageView{PageView: &footfallv1.PageView{
		Url: messages.TruncateText(c.url, messages.MaxURL), ProductId: truncateName(product), Department: truncateName(department),
	}}
}

// parseUnits returns a quantity in ten-thousandths. A missing or invalid quantity counts as 1.
func parseUnits(s string) int64 {
	n, err := messages.ParseMoney(s)
	if err != nil {
		return messages.MoneyScale
	}
	const limit = messages.MaxQuantity * messages.MoneyScale
	return max(-limit, min(n, limit))
}

// splitUnits splits a quantity into whole units and thousandths.
func splitUnits(units int64) (whole, thousandths uint32) {
	units = magnitude(units)
	return uint32(units / messages.MoneyScale), uint32(units % messages.MoneyScale / (messages.MoneyScale / 1000))
}

// multiplyPrice returns a price times a number of units. The validator refuses the result if it is
// too large.
func multiplyPrice(price, units int64) int64 {
	if units == messages.MoneyScale {
		return price
	}
	if v, ok := messages.MultiplyMoney(price, units); ok {
		return v
	}
	return messages.MaxMoney + 1
}

// spread divides a total in proportion to weights. The parts add up to the total exactly. If the
// total is whole cents, so are the parts.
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
