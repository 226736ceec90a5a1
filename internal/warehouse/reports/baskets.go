package reports

import (
	"runtime"
	"sync"
)

// level says whether a report is about departments or products.
type level int

const (
	byDepartment level = iota
	byProduct
	levels
)

func levelOf(p Parameters) (level, error) {
	name, err := p.Choice("by", "department", "product")
	if name == "product" {
		return byProduct, err
	}
	return byDepartment, err
}

// goods numbers the departments and products of order lines. It is safe for concurrent use.
type goods struct {
	mu sync.RWMutex
	// pairs has the number of each pair of department and product.
	pairs map[[levels]string]uint32
	// of has the department and the product of a pair, by their numbers.
	of      [levels][]uint32
	numbers [levels]map[string]uint32
	names   [levels][]string
}

func newGoods() *goods {
	return &goods{pairs: map[[levels]string]uint32{}, numbers: [levels]map[string]uint32{{}, {}}}
}

// pair returns the number of a department with a product.
func (g *goods) pair(names [levels]string) uint32 {
	g.mu.RLock()
	n, ok := g.pairs[names]
	g.mu.RUnlock()
	if ok {
		return n
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if n, ok = g.pairs[names]; ok {
		return n
	}
	n = uint32(len(g.pairs))
	g.pairs[names] = n
	for l, name := range names {
		number, ok := g.numbers[l][name]
		if !ok {
			number = uint32(len(g.names[l]))
			g.numbers[l][name], g.names[l] = number, append(g.names[l], name)
		}
		g.of[l] = append(g.of[l], number)
	}
	return n
}

// by returns the numbers of departments or products by pair, and their names. Later pairs do not
// change them.
func (g *goods) by(l level) (of []uint32, names []string) {
	g.mu.RLock()
	defer g.mu.RUnlock()
	return g.of[l], g.names[l]
}

// number returns the number of a department or product, if there are orders with it.
func (g *goods) number(l level, name string) (n uint32, ok bool) {
	g.mu.RLock()
	defer g.mu.RUnlock()
	n, ok = g.numbers[l][name]
	return n, ok
}

// baskets has the valid orders of many customers on some days, with their lines. A line takes about
// six bytes.
type baskets struct {
	goods     *goods
	customers []string
	// ends has the end of each customer's orders in data, which are two or three numbers and their
	// lines.
	ends []int
	data packed
	// lines is a reused buffer for the lines of one order.
	lines packed
}

// basket is an order.
type basket struct {
	day int32
	// repaid is the part of the lines that was refunded.
	repaid int64
	lines  []line
}

// line is a product of an order. The amount of a returned one is negative.
type line struct {
	pair   uint32
	amount int64
}

// add adds a customer.
func (b *baskets) add(customer string, orders []basket) {
	data := b.data.open()
	for i := range orders {
		o := &orders[i]
		lines := b.lines[:0]
		for _, l := range o.lines {
			lines = lines.add(uint64(l.pair), zigzag(l.amount))
		}
		b.lines = lines
		data = append(data.add(zigzag(int64(o.day)), uint64(o.repaid)).add(uint64(len(o.lines)), uint64(len(lines))), lines...)
	}
	b.customers, b.ends, b.data = append(b.customers, customer), append(b.ends, len(data)), data.closed()
}

// each calls visit with the orders of each customer on some days, which are valid until it returns.
func (b *baskets) each(wanted func(day int32) bool, visit func(customer string, orders []basket)) {
	var (
		orders []basket
		lines  []line
		at     int
	)
	for i, end := range b.ends {
		orders, lines = orders[:0], lines[:0]
		for at < end {
			var day, repaid, count, size uint64
			day, repaid, at = b.data.next(at)
			if count, size, at = b.data.next(at); !wanted(int32(unzigzag(day))) {
				at += int(size)
				continue
			}
			start := len(lines)
			for range count {
				var pair, amount uint64
				pair, amount, at = b.data.next(at)
				lines = append(lines, line{uint32(pair), unzigzag(amount)})
			}
			orders = append(orders, basket{int32(unzigzag(day)), int64(repaid), lines[start:]}) // valid also when lines moves
		}
		if len(orders) > 0 {
			visit(b.customers[i], orders)
		}
	}
}

// addUp calls add for all baskets, on as many cores as there are, each with a sum of its own, and
// returns the sum of these sums.
func addUp[S any](all []*baskets, empty func() S, add func(S, *baskets), merge func(into, from S)) S {
	var (
		wg    sync.WaitGroup
		next  = make(chan *baskets)
		parts = make([]S, max(1, min(len(all), runtime.GOMAXPROCS(0))))
	)
	for i := range parts {
		parts[i] = empty()
		wg.Go(func() {
			for b := range next {
				add(parts[i], b)
			}
		})
	}
	for _, b := range all {
		next <- b
	}
	close(next)
	wg.Wait()
	for _, part := range parts[1:] {
		merge(parts[0], part)
	}
	return parts[0]
}
