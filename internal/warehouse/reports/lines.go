package reports

import (
	"cmp"
	"context"
	"fmt"
	"iter"
	"slices"
	"strings"
	"time"

	"github.com/parquet-go/parquet-go"

	"footfall/behavior"
	"footfall/internal/warehouse"
	"footfall/messages"
)

// window is a range of days, both ends included.
type window struct{ first, last int32 }

func (w window) has(day int32) bool { return w.first <= day && day <= w.last }

// shoppingDaysIn returns an expression for the days on which a customer bought a product, or from a
// department.
func shoppingDaysIn(by level, name string, w window) string {
	return fmt.Sprintf("orders.%s(%q).%s.days()", [levels]string{"department", "product"}[by], name, w.filter())
}

// filter returns the filter of expressions for the orders of these days.
func (w window) filter() string {
	return fmt.Sprintf("between(%q, %q)", behavior.FormatDate(w.first), behavior.FormatDate(w.last))
}

// orderLine is what reports need of a row of the table order_lines.
type orderLine struct {
	customer       string
	names          [levels]string
	amount, repaid int64
	counts         bool
	order          Order // its place only
}

// Columns implements warehouse.Scanner.
func (*orderLine) Columns() []string {
	return []string{"customer_id", "department", "product_id", "amount", "repaid", "counts", "shard", "log_offset", "log_index", "ordinal"}
}

// Scan implements warehouse.Scanner.
func (l *orderLine) Scan(column int, v parquet.Value) {
	switch column {
	case 0:
		l.customer = string(v.ByteArray())
	case 1:
		l.names[byDepartment] = string(v.ByteArray())
	case 2:
		l.names[byProduct] = string(v.ByteArray())
	case 3:
		l.amount = v.Int64()
	case 4:
		l.repaid = v.Int64()
	case 5:
		l.counts = v.Boolean()
	default:
		l.order.scanPosition(column-6, v)
	}
}

// comparePositions compares orders by shard and position in its log.
func comparePositions(a, b *Order) int {
	return cmp.Or(cmp.Compare(a.Shard, b.Shard), cmp.Compare(a.Offset, b.Offset), cmp.Compare(a.Index, b.Index), cmp.Compare(a.Ordinal, b.Ordinal))
}

// sold collects the lines of a customer's orders.
type sold struct {
	id     string
	orders []Order // by place
	// lines and repaid have the lines of each order, and the sum of their refunds.
	lines  [][]line
	repaid []int64
}

// begin takes the orders of some days.
func (s *sold) begin(c *Customer, days []window) {
	s.id, s.orders = c.ID, s.orders[:0]
	for _, o := range c.Orders {
		if slices.ContainsFunc(days, func(w window) bool { return w.has(o.Day) }) {
			s.orders = append(s.orders, o)
		}
	}
	slices.SortFunc(s.orders, func(a, b Order) int { return comparePositions(&a, &b) })
	s.repaid = append(s.repaid[:0], make([]int64, len(s.orders))...)
	for len(s.lines) < len(s.orders) {
		s.lines = append(s.lines, nil)
	}
	for i := range s.orders {
		s.lines[i] = s.lines[i][:0]
	}
}

// add adds a line, unless it or its order does not count.
func (s *sold) add(l *orderLine, g *goods) {
	if i, ok := slices.BinarySearchFunc(s.orders, l.order, func(o, at Order) int { return comparePositions(&o, &at) }); ok && l.counts {
		s.lines[i] = append(s.lines[i], line{g.pair(l.names), l.amount})
		s.repaid[i] += l.repaid
	}
}

// finish adds the customer to the baskets.
func (s *sold) finish(b *baskets) {
	all := make([]basket, 0, len(s.orders))
	for i, o := range s.orders {
		if len(s.lines[i]) > 0 {
			all = append(all, basket{o.Day, s.repaid[i], s.lines[i]})
		}
	}
	if len(all) > 0 {
		b.add(s.id, all)
	}
}

// beside reads customers in order of their IDs, beside something else in that order.
type beside struct {
	next    func() (*Customer, bool)
	current *Customer
}

// find returns a customer, nil if there is none. Each ID must be above the one before.
func (b *beside) find(id string) *Customer {
	for b.current != nil && b.current.ID < id {
		b.current, _ = b.next()
	}
	if b.current == nil || b.current.ID != id {
		return nil
	}
	return b.current
}

// baskets reads what the customers have bought on some days. It leaves out guests.
func (p past) baskets(ctx context.Context, o *Options, g *goods, days []window) (map[int32]*baskets, error) {
	readers, out := map[int32]*beside{}, map[int32]*baskets{}
	for shard, all := range p {
		out[shard] = &baskets{goods: g, data: packed{}.closed()}
		next, stop := iter.Pull(all.all())
		defer stop()
		readers[shard] = &beside{next: next}
		readers[shard].current, _ = next()
	}
	files, err := o.Files(ctx, p.numbers(), warehouse.OrderLines.Name)
	if err != nil {
		return nil, err
	}
	files = slices.DeleteFunc(files, func(f warehouse.File) bool {
		return !slices.ContainsFunc(days, func(w window) bool { return w.inMonth(f.Month) })
	})
	var own sold
	return out, rowsOf(ctx, o.Warehouse, files, func(l *orderLine) string { return l.customer }, func(id string, lines []orderLine) error {
		shard := lines[0].order.Shard
		if readers[shard] == nil || strings.HasPrefix(id, messages.GuestPrefix) {
			return nil
		}
		if c := readers[shard].find(id); c != nil {
			own.begin(c, days)
			for i := range lines {
				own.add(&lines[i], g)
			}
			own.finish(out[shard])
		}
		return nil
	})
}

// inMonth reports whether events of these days may be in a month, such as 2026-12, in UTC.
func (w window) inMonth(month string) bool {
	name := func(day int32) string { return time.Unix(int64(day)*86_400, 0).UTC().Format("2006-01") }
	return name(w.first-1) <= month && month <= name(w.last+1)
}
