package orders

import (
	"bytes"
	"cmp"
	"slices"
	"strconv"
	"time"

	"footfall/messages"
)

// orderID identifies an order among its customer's orders.
type orderID struct {
	// number is the event_id. If unnumbered is set, it is the order's time.
	number     string
	unnumbered bool
}

// sameBasket is how far apart the times of one basket's lines may be. A line below zero that comes
// later is a refund.
const sameBasket = 12 * time.Hour

// convertNumber converts the lines with one order number, which are in the order of the files.
// They are several orders if the numbers start again, or if they name several customers, such as
// the receipts of two tills.
func (c *converter) convertNumber(id orderID, lines []line) error {
	numbers := c.mapping.Numbers
	if id.unnumbered {
		return c.convertUnnumbered(id, lines)
	}
	if numbers == "" || numbers == Unique {
		c.findings.beginNumber()
		defer c.findings.endNumber(id.number, numbers == "")
		return c.convertCustomers(id, lines)
	}
	for i := 1; i < len(lines); i++ { // further lines may have neither time nor store
		l, previous := &lines[i], &lines[i-1]
		if len(l.store) == 0 && sameTime(l, previous) {
			l.store = previous.store
		}
		if l.has&hasTime == 0 {
			l.at, l.has = previous.at, l.has|previous.has&hasTime
		}
	}
	prefix := func(l *line) (text string) {
		if numbers != PerDay && len(l.store) > 0 {
			text = string(l.store) + "/"
		}
		if numbers != PerStore && l.has&hasTime != 0 {
			text += c.localTime(l.at).Format(time.DateOnly) + "/"
		}
		return text
	}
	compare := func(a, b *line) int {
		if a.at == b.at && bytes.Equal(a.store, b.store) {
			return 0
		}
		return cmp.Compare(prefix(a), prefix(b))
	}
	sortLines(lines, compare)
	return splitBy(lines, func(a, b *line) bool { return compare(a, b) == 0 }, func(lines []line) error {
		return c.convertCustomers(orderID{number: prefix(&lines[0]) + id.number}, lines)
	})
}

// sortLines sorts lines, and keeps the order of equal ones. It moves each line once, because lines
// are large.
func sortLines(lines []line, compare func(a, b *line) int) {
	sorted := true
	for i := 1; i < len(lines) && sorted; i++ {
		sorted = compare(&lines[i-1], &lines[i]) <= 0
	}
	if sorted {
		return
	}
	copied, order := slices.Clone(lines), make([]*line, len(lines))
	for i := range order {
		order[i] = &copied[i]
	}
	slices.SortStableFunc(order, compare)
	for i, l := range order {
		lines[i] = *l
	}
}

// convertUnnumbered converts a customer's lines with one time. Each total begins another order,
// unless a line item repeats it.
func (c *converter) convertUnnumbered(id orderID, lines []line) error {
	if c.reader.whole[lines[0].file] || len(c.reader.total) == 0 {
		return c.convertCustomers(id, lines)
	}
	c.rules.classifyAll(lines)
	lines = c.dropOlderVersions(id, lines)
	n := 0
	sameOrder := func(first, l *line) bool {
		return l.has&first.has&hasTotal == 0 || l.isItem() && (l.total == first.total || l.total == 0)
	}
	return splitBy(lines, sameOrder, func(lines []line) error {
		next := id
		if n++; n > 1 {
			next.number += "/" + strconv.Itoa(n)
		}
		return c.convertCustomers(next, lines)
	})
}

// convertCustomers converts the order of each customer among lines. A line without a customer
// belongs to the one before it, unless it begins another sale.
func (c *converter) convertCustomers(id orderID, lines []line) error {
	if len(c.reader.guest) > 0 {
		adopt(lines)
	}
	lines, anonymous := c.separateAnonymous(lines)
	if len(anonymous) > 0 {
		if err := c.convertOrder(id, nil, anonymous); err != nil {
			return err
		}
	}
	one := true
	var customer []byte
	for i := range lines {
		if len(lines[i].customer) > 0 {
			one = one && (customer == nil || bytes.Equal(customer, lines[i].customer))
			customer = lines[i].customer
		}
	}
	if one {
		return c.convertOrder(id, customer, lines)
	}
	lines, customer = c.dropMovedOrders(lines), nil
	for i := range lines {
		if len(lines[i].customer) > 0 {
			customer = lines[i].customer
		} else {
			lines[i].customer = customer
		}
	}
	sortLines(lines, func(a, b *line) int { return bytes.Compare(a.customer, b.customer) })
	return splitBy(lines, func(a, b *line) bool { return bytes.Equal(a.customer, b.customer) }, func(lines []line) error {
		return c.convertOrder(id, lines[0].customer, lines)
	})
}

// separateAnonymous finds the sales without a customer that share only their number with a customer's
// order: they are of another day or store, or have another total.
func (c *converter) separateAnonymous(lines []line) (named, anonymous []line) {
	first := slices.IndexFunc(lines, func(l line) bool { return len(l.customer) > 0 })
	if first < 0 || c.mapping.Numbers == Unique || !anyLine(lines, func(l *line) bool { return len(l.customer) == 0 && l.has&(hasTime|hasTotal) != 0 }) {
		return lines, nil
	}
	owner, apart := &lines[first], false
	for i := range lines {
		switch l := &lines[i]; {
		case len(l.customer) > 0:
			if apart = false; !bytes.Equal(l.customer, owner.customer) {
				owner = l
			}
		case l.has&(hasTime|hasTotal) != 0 && l.value() > 0 && l.total >= 0 && c.rules.classify(l.state).kind == SaleRow:
			// At the same time, line items or repeated rows may have their own totals.
			otherTotal := l.total > 0 && owner.total > 0 && l.total != owner.total && (!sameTime(l, owner) || !l.isItem() && c.mapping.Repeats == "")
			apart = otherTotal || l.has&owner.has&hasTime != 0 && magnitude(l.at-owner.at) > sameBasket.Milliseconds() ||
				len(l.store) > 0 && len(owner.store) > 0 && !bytes.Equal(l.store, owner.store)
		}
		if apart {
			anonymous = append(anonymous, lines[i])
		} else {
			named = append(named, lines[i])
		}
	}
	return named, anonymous
}

// adopt gives the lines of a guest to the customer with the same order: a page was loaded again
// after the login.
func adopt(lines []line) {
	known := slices.IndexFunc(lines, func(l line) bool { return !isGuest(l.customer) })
	for i := range lines {
		if known >= 0 && isGuest(lines[i].customer) {
			lines[i].customer = lines[known].customer
		}
	}
}

func isGuest(customer []byte) bool {
	return len(customer) == 0 || bytes.HasPrefix(customer, []byte(messages.GuestPrefix))
}
