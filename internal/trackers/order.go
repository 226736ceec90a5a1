package trackers

import (
	"cmp"
	"strconv"

	"footfall/internal/cents"
	"footfall/messages"
	"footfall/messages/footfallv1"
)

// order holds the amounts of an order, in ten-thousandths.
type order struct {
	items []item
	// paid is the amount paid for all products, after discounts, with includedTax and without
	// shipping. It is valid only if known is set.
	paid  int64
	known bool
	// discount is the order-level discount.
	discount, shipping, tax int64
	// includedTax equals tax if the prices include it, otherwise 0.
	includedTax int64
}

// item is a line item of an order.
type item struct {
	// units is the quantity in ten-thousandths; without one, 1.
	units int64
	// cost is the price of all units. saved is the discount from their list price.
	cost, saved int64
	priced      bool
}

// readOrder reads an order. Shops disagree about whether subtotal is before the discount,
// whether revenue includes tax and shipping, and whether prices include tax. So the product prices
// take precedence if a total agrees with them. A refund may have negative prices or quantities.
func readOrder(f *propertyValues, list []propertyValues, refund bool) *order {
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
	if refund && sum < 0 {
		sum = -sum
		for i := range o.items {
			o.items[i].cost = -o.items[i].cost
		}
	}
	less, readable := parseAmount(f[discount])
	o.discount, o.shipping, o.tax = magnitude(less), parseCharge(f[shipping]), parseCharge(f[tax])
	cost, charges := max(0, sum-o.discount), o.shipping+o.tax
	equals := func(name property, want int64) bool {
		v, ok := parseAmount(f[name])
		return ok && v == want
	}
	if priced && (equals(total, cost+charges) || equals(revenue, cost+charges) || equals(total, cost+o.shipping) || equals(total, cost)) {
		o.paid, o.known = cost, true
	}
	for _, name := range []property{subtotal, revenue} {
		if !o.known {
			o.paid, o.known = parseAmount(f[name])
		}
	}
	if !o.known && priced && (readable || f[discount] == "") {
		o.paid, o.known, o.discount = cost, true, min(o.discount, max(0, sum))
	}
	if v, ok := parseAmount(f[total]); !o.known && ok {
		o.paid, o.known = v-charges, true
	}
	if o.known && equals(total, o.paid+o.shipping) {
		o.tax = min(o.tax, max(0, o.paid))
		o.includedTax = o.tax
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

// parseCharge parses shipping or tax. Text such as "free" counts as 0.
func parseCharge(s string) int64 {
	v, _ := parseAmount(s)
	return magnitude(v)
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
	for i, part := range cents.Spread(rest, weights) {
		o.items[i].cost += part
	}
}

// lines returns the line items of a purchase. Their amounts add up to the amount paid without tax,
// and their discounts to the order's discount. Unparsable values are passed through, so that the
// validator refuses them with a reason.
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
	} else if o.paid != sum || o.discount != 0 || o.includedTax != 0 {
		o.applyDiscount(lines, sum)
	}
	return lines
}

// applyDiscount takes the order's discount and the included tax off the lines. sum is their cost
// before that.
func (o *order) applyDiscount(lines []*footfallv1.Line, sum int64) {
	costs := make([]int64, len(lines))
	for i, it := range o.items {
		costs[i] = it.cost
	}
	discounts, paid := cents.Spread(o.discount, costs), cents.Spread(o.paid, costs)
	if o.paid == sum-o.discount {
		for i := range paid {
			paid[i] = costs[i] - discounts[i]
		}
	}
	taxes := cents.Spread(o.includedTax, paid)
	for i, line := range lines {
		line.Amount = messages.FormatMoney(paid[i] - taxes[i])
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
	o := readOrder(f, list, false)
	c.event(id).Kind = &footfallv1.Event_Purchase{Purchase: &footfallv1.Purchase{
		Currency: f[currency], Lines: o.lines(f, list), Shipping: optionalMoney(o.shipping), Tax: optionalMoney(o.tax),
		StoreId: truncateName(messages.TrimFloatSuffix(f[storeID])), Channel: truncateName(f[channel]),
	}}
	if f[coupon] != "" {
		c.event(id).Kind = &footfallv1.Event_CouponRedeemed{CouponRedeemed: &footfallv1.CouponRedeemed{CouponId: truncateName(f[coupon]), BasketId: id}}
	}
}

// orderID returns the number of an order or, without one, the ID of the call.
func (c *call) orderID(f *propertyValues) string {
	return cmp.Or(c.normalizeID(f[orderID]), c.callID)
}

// refund adds a refund, whose amount includes shipping and tax. An order may have several, so each
// gets the ID of its call. A refund that names only the order voids it.
func (c *call) refund(f *propertyValues, list []propertyValues) {
	o := readOrder(f, list, true)
	r := &footfallv1.Refund{BasketId: c.normalizeID(f[orderID]), Currency: f[currency], Reason: messages.TruncateText(f[reason], messages.MaxText)}
	r.Amount = cmp.Or(f[refundAmount], f[total], f[subtotal], f[revenue]) // the validator refuses an unparsable amount
	amount := magnitude(o.paid) + o.shipping + o.tax
	known := o.known || amount > 0 && r.GetAmount() == "" && len(list) == 0
	for _, name := range []property{total, refundAmount} {
		if v, ok := parseAmount(f[name]); ok {
			amount, known = magnitude(v), true
		}
	}
	if known {
		r.Amount, r.Lines = messages.FormatMoney(amount), o.refundLines(amount, list)
		c.lines = len(r.Lines)
	}
	switch {
	case known && amount == 0:
	case r.GetAmount() == "" && len(list) == 0 && r.GetBasketId() != "":
		c.void(f, nil)
	default:
		c.event(c.callID).Kind = &footfallv1.Event_Refund{Refund: r}
	}
}

// refundLines divides the amount of a refund, less shipping and tax, over the products that it
// names. If the amount is below their prices, the list may cover the whole order. Then the
// lines have no quantities.
func (o *order) refundLines(amount int64, list []propertyValues) (lines []*footfallv1.Line) {
	net := amount - o.shipping - o.tax
	if len(list) == 0 || len(list) > messages.MaxRefundLines || net <= 0 {
		return nil
	}
	costs, units, sum, priced := make([]int64, len(list)), make([]int64, len(list)), int64(0), true
	for i, it := range o.items {
		costs[i], units[i] = magnitude(it.cost), magnitude(it.units)
		sum, priced = sum+costs[i], priced && it.priced
	}
	worth := sum - o.discount - o.includedTax
	if !priced || worth <= 0 {
		costs, worth = units, net
	}
	for i, part := range cents.Spread(min(net, worth), costs) {
		line := &footfallv1.Line{ProductId: truncateName(list[i][productID]), Amount: messages.FormatMoney(part)}
		if net >= worth {
			line.Quantity, line.QuantityThousandths = splitUnits(units[i])
		}
		if line.ProductId != "" {
			lines = append(lines, line)
		}
	}
	return lines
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

func optionalMoney(v int64) string {
	if v == 0 {
		return ""
	}
	return messages.FormatMoney(v)
}

func magnitude(v int64) int64 { return max(v, -v) }
