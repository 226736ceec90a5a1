package orders

import (
	"time"

	"footfall/internal/datasets/spill"
	"footfall/internal/datasets/tables"
	"footfall/messages/footfallv1"
)

// Options configure [Convert].
type Options struct {
	// Location and Currency are the cluster's settings. The mapping may override the location.
	// Without a currency, the currency of most rows counts, or else the mapping's.
	Location *time.Location
	Currency string
	// Now is the current time: orders more than a day later are not imported.
	Now time.Time
	// AsOf is the time of attributes and consent in a table of customers without times. The default
	// is Now.
	AsOf time.Time
	// Dir is the directory for temporary files; empty means os.TempDir.
	Dir string
	// Progress is called every few thousand rows with their number so far.
	Progress func(rows int64)
	// SumOnly makes Convert cheaper: the history has its counts, months, doubts and warnings, but
	// no events, examples, products or skipped rows.
	SumOnly bool
	// Order, if set, is called once for each order of the files, whatever its state, in no
	// particular sequence. It may keep the order. An error stops Convert.
	Order func(Order) error
	// OptOut, if set, is called for each consent that a customer refuses. It must not keep customer.
	OptOut func(customer, purpose string)
}

// Order is an order of the files, or a refund with a number of its own.
type Order struct {
	// Number is the event_id of the order's events. Customer is empty if the files name none, and
	// Time is zero if they have none that can be read.
	Number, Customer string
	Time             time.Time
	Store            string
	// Unnumbered is set if the files have no number for the order. Number is then derived from its
	// time, and orders of other customers may have the same.
	Unnumbered bool
	// Total is the amount paid and Refunded the amount paid back, in ten-thousandths.
	Total, Refunded int64
	// RefundTime is the time of the refund's event, if there is one.
	RefundTime time.Time
	// RefundOf is the order that a refund with a number of its own names, if any.
	RefundOf string
	// State says which events the order has:
	//
	//	SaleRow       a purchase; if Refunded is not 0, also a refund that names it
	//	RefundRow     a refund of Refunded
	//	CancelledRow  a void
	//	UnpaidRow     none
	//	SkipRow       none: a rule excludes it, or it cannot be imported
	State RowKind
	// Reason says why an order is no sale or refund, as in [Month].Skipped. Invalid is set if its
	// rows cannot be read or its state is unknown: then the files say nothing about it.
	Reason  string
	Invalid bool
	// ByRule is set if a rule of the mapping says that a skipped order is no sale.
	ByRule bool
}

// History is the events of converted orders. Close it.
type History struct {
	// Location is the time zone of the months and of times without one, and Currency the currency
	// of the amounts.
	Location *time.Location
	Currency string
	// FileCurrency is the currency of most rows, and FileTimezone the name of a zone that has the
	// offsets of the times. They are empty if neither values nor mapping show them.
	FileCurrency, FileTimezone string
	// Rows counts all rows of the files.
	Rows int64
	// Orders, Refunds and Cancelled count the purchases, refunds and voids.
	Orders, Refunds, Cancelled int64
	// Views and Carts count the events page_view, and cart_add and cart_remove.
	Views, Carts int64
	// Profiles and Consents count the events with attributes and with consent.
	Profiles, Consents int64
	// Customers counts the customers with an order or a refund, and OnlyCancelled the customers
	// whose orders were all cancelled. Both are 0 if there are more than four million.
	Customers, OnlyCancelled int64
	// First and Last are the times of the first and the last event.
	First, Last time.Time
	// Newest is the latest time of any row, also a skipped one, that is not in the future. For a
	// date without a time it is the end of that day, which may be after Options.Now.
	Newest time.Time
	// Months has all money of the files, oldest first. Rows without a time come last.
	Months []Month
	// Skipped counts the skipped rows by reason: invalid rows first, then by count.
	Skipped []Skip
	// Examples are up to ten orders, the newest ones and some with refunds or cancelled.
	Examples []Example
	// Products has the products with a name, category or brand, by ID, as their newest row has them.
	Products []Product
	// Doubts are the questions that the whole files raise, beyond the mapping's. Their
	// readings have no revenue yet. While there are any, the other numbers are provisional.
	Doubts []Doubt
	// Warnings are sentences about things that are unusual, but do not stop an import.
	Warnings []string

	table *tables.Table
	// customers are the joined tables whose rows are read, too.
	customers []*tables.Table
	reasons   *reasons
	sorter    *spill.Sorter
}

// Month is the money of a month, in ten-thousandths.
type Month struct {
	// Month is in ISO 8601: 2026-03. It is empty for rows without a time that can be read.
	Month string
	// Revenue is the total of the month's purchases, which are Orders, and Refunded the total of its
	// refunds.
	Orders            int64
	Revenue, Refunded int64
	// Skipped has the money that is in no event, by reason. Cancelled orders are among it.
	Skipped []SkippedMoney
}

// SkippedMoney is the money of a month that is not imported for one reason, as far as it can be
// read. Amounts in a currency without a rate are as the file has them; the reason names it.
type SkippedMoney struct {
	Reason string
	// Invalid is set if the rows cannot be read.
	Invalid bool
	// Orders counts the orders of which some or all rows are skipped.
	Orders            int64
	Revenue, Refunded int64
}

// File returns the month's sales and refunds as the files have them: in events or skipped.
func (m *Month) File() (revenue, refunded int64) {
	revenue, refunded = m.Revenue, m.Refunded
	for _, s := range m.Skipped {
		revenue, refunded = revenue+s.Revenue, refunded+s.Refunded
	}
	return revenue, refunded
}

// Example is a converted order.
type Example struct {
	Event *footfallv1.Event
	// Paid is the order's total and Refunded the refunded part, both in ten-thousandths.
	Paid, Refunded int64
	Cancelled      bool
}

// Product is a product for the catalogue. Its ID is the product_id of line items.
type Product struct{ ID, Name, Category, Brand string }

// Revenue returns the total of all purchases less all refunds, in ten-thousandths.
func (h *History) Revenue() (net int64) {
	for _, m := range h.Months {
		net += m.Revenue - m.Refunded
	}
	return net
}

// Total returns the number of events.
func (h *History) Total() int64 {
	if h.sorter == nil {
		return 0
	}
	return h.sorter.Len()
}

// Close removes the temporary files.
func (h *History) Close() error {
	if h.sorter == nil {
		return nil
	}
	return h.sorter.Close()
}
