package orders

import (
	"bytes"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"footfall/internal/datasets/tables"
	"footfall/messages"
)

// Use describes how the mapping uses a column.
type Use struct {
	Column string `json:"column"`
	// As is empty if the column is not used.
	As string `json:"as"`
	// Example is a value of the column.
	Example string `json:"example"`
}

var roleTexts = map[string]string{
	"order": "number of the order", "customer": "customer", "guest": "guest", "time": "time of the order", "currency": "currency", "total": "amount of the whole order",
	"order_discount": "discount on the whole order", "refunded": "refunded so far", "product": "product", "department": "department",
	"quantity": "quantity", "price": "price of one piece", "amount": "amount of the line", "discount": "discount on the line",
	"store": "store", "channel": "sales channel", "shipping": "shipping of the order", "tax": "tax of the order",
	"line_shipping": "shipping of the line", "line_tax": "tax of the line", "timezone": "time zone",
	"order_discount_rate": "rate of the discount on the whole order", "discount_rate": "rate of the discount on the line", "refund_of": "order of the refund",
	"product_name": "name of the product", "category": "category", "brand": "brand", "line": "ID of the line", "refund_customer": "customer of a refund",
}

var rowKindTexts = map[RowKind]string{
	SaleRow: "a sale", RefundRow: "a refund", CancelledRow: "cancelled", UnpaidRow: "not paid", SkipRow: "skipped", ViewRow: "a view of a product",
	CartAddRow: "an addition to a cart", CartRemoveRow: "a removal from a cart",
}

// Uses describes the use of each column, in column order.
func (m *Mapping) Uses(t *tables.Table, sample []tables.Row) []Use {
	var all []Use
	for i, column := range t.Columns {
		u := Use{Column: column}
		var as []string
		for _, r := range roles {
			if slices.Contains(*r.names(&m.Columns), column) {
				as = append(as, roleTexts[r.name])
			}
		}
		if slices.Contains(m.ruleColumns(), column) {
			as = append(as, "kind of the row")
		}
		for _, name := range slices.Sorted(maps.Keys(m.Attributes)) {
			if slices.Contains(m.Attributes[name], column) {
				as = append(as, "attribute "+name)
			}
		}
		for _, purpose := range slices.Sorted(maps.Keys(m.Consent)) {
			if slices.Contains(m.Consent[purpose], column) {
				as = append(as, "consent to "+purpose)
			}
		}
		u.As = strings.Join(as, ", ")
		for r := range sample {
			if v := strings.Join(strings.Fields(string(sample[r].Fields[i])), " "); v != "" {
				u.Example = shorten(v, 30)
				break
			}
		}
		all = append(all, u)
	}
	return all
}

func shorten(s string, maxLen int) string {
	if r := []rune(s); len(r) > maxLen {
		return string(r[:maxLen-1]) + "…"
	}
	return s
}

// Decisions describes in sentences how the mapping resolves each ambiguity of a table.
func (m *Mapping) Decisions(t *tables.Table, sample []tables.Row, loc *time.Location, currency string) []string {
	var list []string
	say := func(format string, args ...any) { list = append(list, fmt.Sprintf(format, args...)) }
	c := &m.Columns

	for _, f := range t.Main() {
		for _, r := range roles {
			for _, name := range *r.names(c) {
				if !t.FileHas(&f, name) {
					say("%s has no column %s.", f.Label(), name)
				}
			}
		}
	}
	if m.Kind == CustomersKind {
		say("Attributes and consent count from %s. An empty cell changes nothing.", strings.Join(append(slices.Clone(c.Time), "the import's as-of"), ", or else from "))
		return list
	}
	if m.Kind != "" && m.Kind != OrdersKind {
		return list
	}
	if m.Lines != "" {
		say("Each row is a whole order with its %s. If an order is there several times, the earliest counts.", m.Lines)
	}
	if len(c.Order) == 0 {
		say("There is no number of the order: what a customer buys at one time is one order.")
	}
	m.describeTimes(t, sample, loc, say)
	m.describeDecimals(t, sample, say)
	if m.Cents {
		say("Amounts are in cents: 1250 is 12.50.")
	}
	switch {
	case len(c.Total) > 0:
		say("An order costs its %s.", either(c.Total))
	case len(c.Amount) > 0:
		say("%s is the amount of a whole line.", either(c.Amount))
	case len(c.Quantity) > 0:
		say("%s is the price of one piece: a line costs %s × %s%s.", either(c.Price), either(c.Price), either(c.Quantity), lessDiscounts(c))
	case len(c.Price) > 0:
		say("A line costs its %s%s.", either(c.Price), lessDiscounts(c))
	}
	switch charges := strings.Join(slices.Concat(c.Shipping, c.LineShipping, c.Tax, c.LineTax), " + "); {
	case m.ExcessIsTax && len(c.Total) > 0:
		say("What it has beyond the line items and shipping is tax. Shipping and tax count as spend, but not as net sales.")
	case charges == "":
	case len(c.Total) > 0 && !m.NetTotal:
		say("That includes %s, which counts as spend, but not as net sales.", charges)
	default:
		say("%s is added. It counts as spend, but not as net sales.", charges)
	}
	if discounts := slices.Concat(c.OrderDiscount, c.OrderDiscountRate); len(discounts) > 0 {
		say("%s is spread over the order's lines by their amounts.", either(discounts))
	}
	if rates := slices.Concat(c.DiscountRate, c.OrderDiscountRate); len(rates) > 0 {
		say("%s is a rate: a quarter is %s or 25%%.", either(rates), map[bool]string{true: "25", false: "0.25"}[m.Rates == Percent])
	}
	if len(c.Currency) == 0 && currency != "" {
		say("All amounts are in %s.", currency)
	}
	switch {
	case len(c.Refunded) > 0:
		say("%s was paid back, on the day of the order: the file has no other.", either(c.Refunded))
	default:
		say("Orders below zero are refunds of earlier ones.")
	}
	for _, r := range m.Rows {
		say("A row is %s if %s.", rowKindTexts[r.Kind], r.When)
	}
	if len(c.Customer) > 1 {
		say("The customer is the first value of %s.", strings.Join(c.Customer, ", "))
	}
	if len(c.Guest) > 0 {
		say("Orders without %s belong to the guest %s, who joins the customer that later orders in the same browser.", either(c.Customer), either(c.Guest))
	} else if m.Guests {
		say("An order without a customer belongs to a guest.")
	} else {
		say("Orders without %s are skipped.", either(c.Customer))
	}
	return list
}

func (m *Mapping) describeTimes(t *tables.Table, sample []tables.Row, loc *time.Location, say func(string, ...any)) {
	r := newReader(m, t, loc, new(reasons))
	ambiguous, dateOnly, local := "", true, false
	var meant time.Time
	for i := range sample {
		v := r.joined(&sample[i], r.at, ' ', bytes.TrimSpace)
		at, ok := parseTime(v, m.Dates)
		if !ok {
			continue
		}
		dateOnly, local = dateOnly && !at.hasTime, local || !at.zoned
		if at.ambiguous && ambiguous == "" {
			ambiguous, _, _ = strings.Cut(string(v), " ")
			meant = time.Date(at.year, time.Month(at.month), at.day, 0, 0, 0, 0, time.UTC)
		}
	}
	if ambiguous != "" {
		say("Dates have the %s: %s is %s.", m.Dates, ambiguous, meant.Format("2 January 2006"))
	}
	if dateOnly {
		say("Orders have a date without a time: they count at noon.")
	} else if local && len(m.Columns.Timezone) == 0 {
		say("Times are in the time zone %s.", loc)
	} else {
		say("Times, days and months are shown in the time zone %s.", loc)
	}
}

// describeDecimals describes how amounts are parsed, if a value is ambiguous.
func (m *Mapping) describeDecimals(t *tables.Table, sample []tables.Row, say func(string, ...any)) {
	for f, file := range t.Files {
		comma := file.DecimalComma
		if m.DecimalComma != nil {
			comma = *m.DecimalComma
		}
		if !comma {
			continue
		}
		for _, names := range []Names{m.Columns.Price, m.Columns.Amount, m.Columns.Total} {
			for _, name := range names {
				i := slices.Index(t.Columns, name)
				for r := range sample {
					v := sample[r].Fields[i]
					if amount, ok := messages.ParseMoneyText(v, true); sample[r].File == f && ok && bytes.IndexByte(v, ',') >= 0 {
						say("The comma separates decimals: %s is %s.", bytes.TrimSpace(v), messages.FormatMoney(amount))
						return
					}
				}
			}
		}
	}
}

func either(names []string) string { return strings.Join(names, " or ") }

func lessDiscounts(c *Columns) (text string) {
	if len(c.DiscountRate) > 0 {
		text = " × (1 − " + either(c.DiscountRate) + ")"
	}
	if len(c.Discount) > 0 {
		text += " − " + either(c.Discount)
	}
	return text
}
