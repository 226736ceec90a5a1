package layouttest

import (
	"context"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"footfall/internal/datasets/orders"
	"footfall/messages"
)

// sale is an order that counts, with its amounts before refunds.
type sale struct {
	number               string
	at                   time.Time
	total, net, refunded float64
}

func (s *sale) day() string { return s.at.In(berlin).Format(time.DateOnly) }

// spend and netSales are after refunds, which reduce all parts of an order in proportion.
func (s *sale) spend() float64    { return s.total - s.refunded }
func (s *sale) netSales() float64 { return s.net * s.spend() / s.total }

func (s *sale) String() string {
	return fmt.Sprintf("%s spend %.2f net %.2f", s.day(), s.spend()/100, s.netSales()/100)
}

// rounding is the number of cents by which an order may differ: a shop rounds each line's discount.
const rounding = 3

func (s *sale) equal(other *sale) bool {
	return s.day() == other.day() && math.Abs(s.spend()-other.spend()) <= rounding && math.Abs(s.netSales()-other.netSales()) <= rounding
}

// books has the sales by customer.
type books map[string][]*sale

// dropRefunded removes the orders that were paid back in full.
func (b books) dropRefunded() books {
	for id, sales := range b {
		if b[id] = slices.DeleteFunc(sales, func(s *sale) bool { return math.Abs(s.spend()) <= rounding }); len(b[id]) == 0 {
			delete(b, id)
		}
	}
	return b
}

// truths returns the books that are right for a file, by e-mail address. There are several if
// net sales are open to interpretation: tax that the prices include may stay in them, and so may
// shipping for which there is no column.
func (e *export) truths() []books {
	truth := func(lessTax, lessShipping bool) books {
		b := books{}
		for _, d := range e.documents {
			if d.credit || d.state != paid || e.anonymous(d.buyer) {
				continue
			}
			net := d.total
			if lessTax {
				net -= d.tax
			}
			if lessShipping {
				net -= d.shipping
			}
			b[d.buyer.email] = append(b[d.buyer.email], &sale{at: d.at, total: float64(d.total), net: float64(net), refunded: float64(d.refunded)})
		}
		return b.dropRefunded()
	}
	lessTax, lessShipping := !e.is("tax", "hidden"), !e.is("shipping", "hidden")
	all := []books{truth(lessTax, lessShipping)}
	if e.is("prices", "with tax") {
		all = append(all, truth(false, lessShipping))
	}
	if !lessShipping && e.is("rows", "lines") {
		all = append(all, truth(lessTax, true), truth(lessTax && !e.is("prices", "with tax"), true))
	}
	return all
}

// imported returns the books that the events of a history make. The first ID under which a person
// appears is replaced with the e-mail address; any other stays, and so differs from the truth.
func (e *export) imported(ctx context.Context, h *orders.History) (books, error) {
	var err error
	cents := func(amount string) float64 {
		if amount == "" {
			return 0
		}
		v, parseErr := messages.ParseMoney(amount)
		if parseErr != nil {
			err = parseErr
		}
		return float64(v) / 100
	}
	type refund struct {
		customer, of string
		at           time.Time
		amount       float64
	}
	var refunds []refund
	b := books{}
	for ev, err := range h.Events(ctx, 0) {
		if err != nil {
			return nil, err
		}
		id := strings.ToLower(strings.Clone(ev.GetCustomerId()))
		if strings.HasPrefix(id, messages.GuestPrefix) {
			continue
		}
		if p := ev.GetPurchase(); p != nil {
			s := &sale{number: strings.Clone(ev.GetEventId()), at: ev.GetTime().AsTime()}
			for _, l := range p.GetLines() {
				s.net += cents(l.GetAmount())
			}
			s.total = s.net + cents(p.GetShipping()) + cents(p.GetTax())
			b[id] = append(b[id], s)
		}
		if r := ev.GetRefund(); r != nil {
			refunds = append(refunds, refund{id, strings.Clone(r.GetBasketId()), ev.GetTime().AsTime(), cents(r.GetAmount())})
		}
	}
	for _, r := range refunds {
		var of *sale
		for _, s := range b[r.customer] {
			if s.number == r.of || r.of == "" && !s.at.After(r.at) && s.spend() >= r.amount-rounding {
				of = s
			}
		}
		if of == nil { // it would be held; no true order is like this one
			of = &sale{at: r.at, total: -1}
			b[r.customer] = append(b[r.customer], of)
		}
		of.refunded += r.amount
	}
	for _, d := range e.documents {
		for _, id := range []string{e.customerID(d.buyer), e.customerName(d.buyer)} {
			if id = strings.ToLower(id); b[id] != nil && b[d.buyer.email] == nil {
				b[d.buyer.email] = b[id]
				delete(b, id)
			}
		}
	}
	return b.dropRefunded(), err
}

// difference counts the true orders that are missing, and the imported orders that are not true.
type difference struct {
	missing, untrue int
	example         string
}

func (d difference) size() int { return d.missing + d.untrue }

func (d difference) String() string {
	return fmt.Sprintf("%d true orders are missing and %d others imported, such as %s", d.missing, d.untrue, d.example)
}

// compare returns the smallest difference between the imported books and one of the truths.
func compare(have books, truths []books) (least difference) {
	for i, truth := range truths {
		var d difference
		ids := slices.AppendSeq(slices.Collect(maps.Keys(truth)), maps.Keys(have))
		slices.Sort(ids)
		for _, id := range slices.Compact(ids) {
			rest, missing := slices.Clone(have[id]), []*sale(nil)
			for _, s := range truth[id] {
				if j := slices.IndexFunc(rest, s.equal); j >= 0 {
					rest = slices.Delete(rest, j, j+1)
				} else {
					missing = append(missing, s)
				}
			}
			d.missing, d.untrue = d.missing+len(missing), d.untrue+len(rest)
			if d.example == "" && len(missing)+len(rest) > 0 {
				d.example = fmt.Sprintf("%s: want %v, have %v", id, missing[:min(len(missing), 3)], rest[:min(len(rest), 3)])
			}
		}
		if i == 0 || d.size() < least.size() {
			least = d
		}
	}
	return least
}
