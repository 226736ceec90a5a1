package orders

import (
	"bytes"
	"slices"
	"strings"

	"github.com/cespare/xxhash/v2"

	"footfall/messages"
)

// tally counts orders or values, and keeps one as an example.
type tally struct {
	n       int64
	example string
}

// add counts a text. The example is the smallest one, whatever the order of the calls.
func (t *tally) add(text string) {
	if t.n++; t.n == 1 || text < t.example {
		t.example = strings.Clone(text)
	}
}

// findings is the evidence for the doubts and warnings about whole files.
type findings struct {
	// severalDays and severalStores count the numbers that sales have on several days, and in
	// several stores.
	severalDays, severalStores tally
	// daysInOneStore counts the numbers that one store has on several days.
	daysInOneStore int64
	number         numberSpan

	// conflicts counts the orders whose rows have different totals or states.
	conflicts tally
	// severalRows counts the orders with several rows without a product, and equalRows the
	// ones whose rows have equal amounts. severalItems and equalItems are the same for rows with a
	// product but no total; equalAmounts has some of these amounts.
	severalRows, severalItems int64
	equalRows, equalItems     tally
	equalAmounts              map[int64]bool
	// scattered counts the orders whose rows are not adjacent, and doubled the ones whose
	// second half repeats the first.
	scattered int64
	doubled   tally
	// versions counts the orders that several files have, and splitOrders the ones of which each file
	// has other line items, for no visible reason.
	versions    int64
	splitOrders tally
	// otherOrders counts the numbers that several files have at other times and with other content.
	otherOrders tally

	// checked counts the orders with both line amounts and a total, and checkedMoney their totals.
	checked, checkedMoney int64
	above, below          mismatches
	// unevenCharges counts the orders whose rows differ in a value of the whole order.
	unevenCharges tally

	// unpriced counts the orders of several products that have only a total.
	unpriced tally

	// largest is the highest total of a purchase, and largestOrder its number.
	largest      int64
	largestOrder string
	// unnumbered counts the rows without a value in the column of order numbers.
	unnumbered int64
	// days counts the orders by day since 1970.
	days map[int32]int64

	// customers counts the orders by the hash of the customer's ID, plus 1. It is 0 for a customer
	// with only cancelled orders. The map is nil if there are too many.
	customers map[uint64]uint32
	// known counts the orders of customers who are no guests, and buyers these customers.
	known, buyers int64
	// top is the customer with most orders.
	top tally

	unclearConsent, invalidSettings tally
	tooManyProducts                 bool
}

// mismatches describes the orders whose total differs from their parts in one direction.
type mismatches struct {
	tally
	// difference and parts are sums over these orders. exampleTotal and exampleParts belong to the
	// example.
	difference, parts          int64
	exampleTotal, exampleParts int64
}

// numberSpan describes the sales with the current order number.
type numberSpan struct {
	stores []storeSpan
	// conflicts and equalRows are the findings before this number.
	conflicts, equalRows tally
}

// storeSpan has the times of the first and the last sale with a number in one store.
type storeSpan struct {
	store       []byte
	first, last int64
}

func (f *findings) beginNumber() {
	f.number = numberSpan{stores: f.number.stores[:0], conflicts: f.conflicts, equalRows: f.equalRows}
}

// endNumber records whether a number seems to stand for several orders. asks says whether that
// will be a doubt, which makes other questions about its rows premature.
func (f *findings) endNumber(number string, asks bool) {
	n := &f.number
	if len(n.stores) == 0 {
		return
	}
	first, last := n.stores[0].first, n.stores[0].last
	for _, s := range n.stores {
		if first, last = min(first, s.first), max(last, s.last); s.last-s.first > sameBasket.Milliseconds() {
			f.daysInOneStore++
		}
	}
	days, stores := last-first > sameBasket.Milliseconds(), len(n.stores) > 1
	if days {
		f.severalDays.add(number)
	}
	if stores {
		f.severalStores.add(number)
	}
	if asks && (days || stores) {
		f.conflicts, f.equalRows = n.conflicts, n.equalRows
	}
}

// noteLines records the times and stores of an order's sales.
func (n *numberSpan) noteLines(o *order, lines []line) {
	const maxStores = 100
	for i := range lines {
		l := &lines[i]
		if l.has&hasTime == 0 || i > 0 && l.value() <= 0 {
			continue
		}
		store := l.store
		if len(store) == 0 {
			store = o.store
		}
		if at := slices.IndexFunc(n.stores, func(s storeSpan) bool { return bytes.Equal(s.store, store) }); at >= 0 {
			s := &n.stores[at]
			s.first, s.last = min(s.first, l.at), max(s.last, l.at)
		} else if len(n.stores) < maxStores {
			n.stores = append(n.stores, storeSpan{store, l.at, l.at})
		}
	}
}

// noteSale records what the line items of a computed order show.
func (f *findings) noteSale(o *order, lines []line) {
	uneven := false
	for i := range lines {
		l := &lines[i]
		uneven = uneven || l.has&hasShipping != 0 && l.shipping != 0 && l.shipping != o.shipping || l.has&hasTax != 0 && l.tax != 0 && l.tax != o.tax ||
			l.orderDiscount != 0 && magnitude(l.orderDiscount) != o.orderDiscount
	}
	if uneven {
		f.unevenCharges.add(o.number)
	}
	if o.bill.onlyTotal && len(lines) > 1 && len(lines[0].product) > 0 {
		f.unpriced.add(o.number)
	}
	if o.has&hasTotal == 0 || o.has&hasAmount == 0 {
		return
	}
	f.checked, f.checkedMoney = f.checked+1, f.checkedMoney+o.total
	if excess := o.bill.excess; excess != 0 {
		m := &f.above
		if excess < 0 {
			m = &f.below
		}
		m.difference, m.parts = m.difference+magnitude(excess), m.parts+o.total-excess
		if m.add(o.number); m.example == o.number {
			m.exampleTotal, m.exampleParts = o.total, o.total-excess
		}
	}
}

// minEqualAmounts is how many different amounts show that equal line items are no flat price.
const minEqualAmounts = 4

func (f *findings) noteEqualItems(number string, amount int64) {
	if f.equalItems.add(number); f.equalAmounts == nil {
		f.equalAmounts = map[int64]bool{}
	}
	if len(f.equalAmounts) < minEqualAmounts {
		f.equalAmounts[amount] = true
	}
}

// maxCounted bounds the customers that are counted.
const maxCounted = 4_000_000

// noteCustomer records a customer with a number of further orders.
func (f *findings) noteCustomer(id string, orders uint32) {
	if len(f.customers) > maxCounted {
		f.customers = nil
	}
	if f.customers == nil {
		return
	}
	key := xxhash.Sum64String(id)
	n := max(f.customers[key], 1) - 1 + orders
	if f.customers[key] = n + 1; orders == 0 || strings.HasPrefix(id, messages.GuestPrefix) {
		return
	}
	if f.known++; n == 1 {
		f.buyers++
	}
	if n := int64(n); n > f.top.n || n == f.top.n && id < f.top.example {
		f.top = tally{n, id}
	}
}

func (f *findings) noteCancelled(id string) {
	key := xxhash.Sum64String(id)
	if _, known := f.customers[key]; !known && f.customers != nil && len(f.customers) <= maxCounted {
		f.customers[key] = 0
	}
}

// countCustomers returns the number of customers, apart from those with only cancelled orders.
func (f *findings) countCustomers() (customers, onlyCancelled int64) {
	for _, n := range f.customers {
		if n == 0 {
			onlyCancelled++
		}
	}
	return int64(len(f.customers)) - onlyCancelled, onlyCancelled
}
