package orders

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"footfall/messages"
)

// warner collects sentences.
type warner []string

func (w *warner) warn(format string, args ...any) { *w = append(*w, fmt.Sprintf(format, args...)) }

// warnings describes what is unusual about the files.
func (c *converter) warnings() []string {
	var w warner
	c.warnOfCustomers(&w)
	c.warnOfSettings(&w)
	c.warnOfDates(&w)
	c.warnOfAmounts(&w)
	f := &c.findings
	if f.unnumbered > 0 {
		w.warn("%s is empty in %s. There, what a customer buys at one time is one order.", strings.Join(c.mapping.Columns.Order, " and "), counted(f.unnumbered, "row"))
	}
	if t := f.unclearConsent; t.n > 0 && c.mapping.UnclearConsent == SkipUnclear {
		w.warn("The consent of %s is neither yes nor no, such as %q. It is not imported.", counted(t.n, "customer"), t.example)
	}
	if t := f.invalidSettings; t.n > 0 {
		w.warn("Attributes or consent of %s are not valid, and not imported: %s.", counted(t.n, "customer"), t.example)
	}
	if f.tooManyProducts {
		w.warn("The catalogue gets only the first %d products.", len(c.products))
	}
	return w
}

// placeholders are customer IDs that usually stand for an unknown customer.
var placeholders = Names{"0", "00*0", "-1", "-", "99999*", "guest*", "gast", "anonym*", "unknown*", "walk*in*", "cash*", "barverkauf", "laufkund*", "no*reply@*"}

func (c *converter) warnOfCustomers(w *warner) {
	f, columns := &c.findings, orList(c.mapping.Columns.Customer)
	if f.customers == nil || f.known == 0 {
		return
	}
	top := f.top
	// Among few customers, a large share is normal.
	others := float64(f.known-top.n) / float64(max(f.buyers-1, 1))
	share, times := float64(top.n)/float64(f.known), float64(top.n)/others
	switch {
	case top.n >= 10 && (share >= .02 && times >= 15 || share >= .1 && times >= 4), top.n >= 5 && share > .5 && times >= 3, top.n > 1 && matchesAny(top.example, placeholders):
		w.warn("The customer %q has %d of %d orders (%.0f%%). If this ID stands for unknown customers, add it to the mapping: no_customer: [%[1]q].",
			top.example, top.n, f.known, 100*share)
	case top.n == 1 && f.known >= 3:
		w.warn("No value of %s comes twice in %d orders. If it is new for each order, name the column that identifies the person as columns.customer.", columns, f.known)
	}
}

// warnOfSettings compares the currency and time zone of the files with the cluster's.
func (c *converter) warnOfSettings(w *warner) {
	h, clock := c.history, &c.reader.clock
	if h.FileCurrency != "" && h.FileCurrency != h.Currency {
		w.warn("Most orders are in %s, but the cluster counts %s.", h.FileCurrency, h.Currency)
	}
	const remedy = "Days and months may differ from the shop's books; to avoid that, start a node with --timezone"
	switch {
	case !clock.offsets.fit(time.UTC) && !clock.offsets.fit(c.Location):
		if zone := clock.offsets.zone(h.Location); zone != "" {
			w.warn("The times have the offsets of %s, but the cluster's time zone is %s. %s %[1]s.", zone, c.Location, remedy)
		} else {
			w.warn("The times have other offsets than the cluster's time zone, %s. %s and the shop's zone.", c.Location, remedy)
		}
	case h.FileTimezone != "" && !h.First.IsZero() && (differ(h.Location, c.Location, h.First) || differ(h.Location, c.Location, h.First.AddDate(0, 6, 0))):
		w.warn("The mapping's time zone is %s, but the cluster's is %s. %s %[1]s.", h.Location, c.Location, remedy)
	}
	if _, offset := h.Last.In(c.Location).Zone(); offset < 0 && clock.times > 1 && clock.midnights == clock.times {
		w.warn("All times are midnight in UTC, which is the day before in %s. If they are dates, add to the mapping a time_format that ignores the time, "+
			`such as "%%Y-%%m-%%dT00:00:00Z".`, c.Location)
	}
}

// differ reports whether two zones have different offsets at a time.
func differ(a, b *time.Location, t time.Time) bool {
	_, one := t.In(a).Zone()
	_, other := t.In(b).Zone()
	return one != other
}

func (c *converter) warnOfDates(w *warner) {
	if n := c.reader.clock.otherOrder; n > 0 {
		w.warn("%s cannot be read with the %s, only with the %s. If the files mix both, other dates are wrong: export them again.",
			counted(int64(n), "row"), c.mapping.Dates, c.mapping.Dates.other())
	}
	counts := c.findings.days
	days := slices.Sorted(maps.Keys(counts))
	date := func(day int32) time.Time { return time.Unix(int64(day)*86_400, 0).UTC() }
	// A spreadsheet that reads 03/04/20 with the year first moves orders to the 20th of other years.
	var byDayOfMonth [32]struct {
		orders int64
		years  map[int]bool
	}
	var before int64
	for i, day := range days {
		d := &byDayOfMonth[date(day).Day()]
		if d.orders += counts[day]; d.years == nil {
			d.years = map[int]bool{}
		}
		d.years[date(day).Year()] = true
		if before += counts[day]; i+1 < len(days) && days[i+1]-day > 3*365 || i+1 == len(days) && date(day).Year() < 1990 {
			w.warn("The dates of %s are implausibly early: up to %s, with no order in the three years after it.", counted(before, "order"), date(day).Format(time.DateOnly))
			return
		}
	}
	for day, d := range byDayOfMonth {
		if d.orders >= 10 && d.orders*5 > c.history.Orders && len(d.years) > 3 {
			w.warn("%d of %d orders are on day %d of a month, in %d different years. A spreadsheet may have swapped day and year: if so, export the file again.",
				d.orders, c.history.Orders, day, len(d.years))
		}
	}
}

func (c *converter) warnOfAmounts(w *warner) {
	f, columns := &c.findings, &c.mapping.Columns
	if c.mapping.Trust == "" && len(c.doubtSums()) == 0 {
		if m := &f.above; m.difference > f.checkedMoney/500 {
			w.warn("%s is above its parts in %d of %s, by %s in all: %s. The difference counts as a line item without a product.",
				orList(columns.Total), m.n, counted(f.checked, "order"), messages.FormatMoney(m.difference), m.describe())
		}
		if m := &f.below; m.difference > f.checkedMoney/500 {
			w.warn("%s is below its parts in %d of %s, by %s in all: %s. The difference comes off the line items.",
				orList(columns.Total), m.n, counted(f.checked, "order"), messages.FormatMoney(m.difference), m.describe())
		}
	}
	var revenue, refunded int64
	for _, m := range c.history.Months {
		revenue, refunded = revenue+m.Revenue, refunded+m.Refunded
	}
	const minOrders = 20
	if c.history.Orders >= minOrders && refunded > revenue/2 {
		w.warn("Refunds are %s, against sales of %s. If rows below zero are payments or transfers, skip them with a rule under rows.",
			messages.FormatMoney(refunded), messages.FormatMoney(revenue))
	}
	if c.history.Orders >= minOrders && f.largest > 0 && f.largest >= revenue/2 {
		w.warn("Order %s has %s, at least as much as all others together. If it is a sum or a test, skip it with a rule under rows.", f.largestOrder, messages.FormatMoney(f.largest))
	}
	if t := f.unpriced; t.n > 0 {
		w.warn("The products have no amounts in %s, so this money belongs to no product. If a column has them, name it as columns.price (one piece) or amount.", t.orders())
	}
	if t := f.unevenCharges; t.n > 0 && c.mapping.Repeats != AddRepeats && f.conflicts.n == 0 {
		w.warn("The rows differ in %s for %s, and only the first value counts. If it belongs to the line item, name it as line_shipping, line_tax or discount.",
			orList(slices.Concat(columns.Shipping, columns.Tax, columns.OrderDiscount)), t.orders())
	}
}
