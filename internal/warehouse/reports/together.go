package reports

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"math/bits"
	"slices"
	"strconv"
	"strings"
)

// together is the report on what is bought together.
var together = &Report{
	Name: "together", Title: "What is bought together",
	Description: "Pairs of departments or products that are in one order more often than chance explains. Those with the most orders beyond chance come first.",
	Parameters: []Parameter{
		{Name: "by", Description: "department or product", Otherwise: "department", Values: []string{"department", "product"}},
		{Name: "date", Description: "the last day", Otherwise: "yesterday"},
		{Name: "weeks", Description: "how many weeks, up to 12", Otherwise: "4"},
		{Name: "rows", Description: "how many pairs, up to 200", Otherwise: "20"},
	},
	Cubes: map[string]func(context.Context, *History, Parameters) (Cube, error){
		"orders": togetherCube(func(all []*baskets, by level, w window, _ Parameters) (Cube, error) { return ordersOf(all, by, w), nil }),
		"pairs": togetherCube(func(all []*baskets, by level, w window, p Parameters) (Cube, error) {
			list, err := listIn[string](p)
			return pairsOf(all, by, w, list), err
		}),
		"buyers": togetherCube(func(all []*baskets, by level, w window, p Parameters) (Cube, error) {
			pairs, err := listIn[pair](p)
			return buyersOf(all, by, w, pairs), err
		}),
	},
	Table:  togetherTable,
	Gauges: []string{"orders", "lift"},
}

const (
	// mostPaired bounds the departments or products whose pairs are counted. A counter for each
	// pair takes 2 MB for 500.
	mostPaired = 500
	// chance is the probability that a table has even one pair that chance alone explains.
	chance = .05
	// sizes is the number of classes of orders by the number of their different products: 1, 2 to
	// 3, 4 to 7, and so on.
	sizes = 15
	// mostWeeks is how many weeks the report covers at most.
	mostWeeks = 12
)

func windowOf(p Parameters, today int32) (w window, err error) {
	if w.last, err = p.Day("date", today-1); err != nil {
		return w, err
	}
	n, err := p.Count("weeks", 4, 1, mostWeeks)
	w.first = w.last - 7*int32(n) + 1
	return w, err
}

// togetherCube makes a cube of what was bought in the window.
func togetherCube(compute func([]*baskets, level, window, Parameters) (Cube, error)) func(context.Context, *History, Parameters) (Cube, error) {
	return func(ctx context.Context, h *History, p Parameters) (Cube, error) {
		w, err := windowOf(p, h.Today)
		if err != nil {
			return nil, err
		}
		by, err := levelOf(p)
		if err != nil {
			return nil, err
		}
		all, err := h.baskets(ctx, []window{w})
		if err != nil {
			return nil, err
		}
		return compute(all, by, w, p)
	}
}

// reader finds what an order contains.
type reader struct {
	// returned says that returned products count, too.
	returned bool
	// number has the departments or products, and product the products, by pair.
	number, product []uint32
	// last is the order that had a department or product last; lastProduct that for products.
	last, lastProduct []int32
	order             int32
	// items are the different departments or products of the order, and size is the class of the
	// order.
	items []uint32
	size  int
}

func newReader(g *goods, by level) *reader {
	number, names := g.by(by)
	product, all := g.by(byProduct)
	return &reader{number: number, product: product, last: make([]int32, len(names)), lastProduct: make([]int32, len(all))}
}

func (r *reader) read(o *basket) {
	r.order++
	r.items = r.items[:0]
	different := uint(0)
	for _, l := range o.lines {
		if l.amount < 0 && !r.returned {
			continue
		}
		if p := r.product[l.pair]; r.lastProduct[p] != r.order {
			r.lastProduct[p] = r.order
			different++
		}
		if item := r.number[l.pair]; r.last[item] != r.order {
			r.last[item] = r.order
			r.items = append(r.items, item)
		}
	}
	r.size = min(bits.Len(different), sizes) - 1
}

// ordersOf counts the orders with each department or product, and all orders with a product.
func ordersOf(all []*baskets, by level, w window) Cube {
	g := all[0].goods
	type counts struct {
		*reader
		orders []int64 // the last one counts all orders
	}
	_, names := g.by(by)
	sum := addUp(all, func() counts { return counts{newReader(g, by), make([]int64, len(names)+1)} }, func(c counts, b *baskets) {
		b.each(w.has, func(_ string, orders []basket) {
			for i := range orders {
				if c.read(&orders[i]); c.size < 0 {
					continue
				}
				c.orders[len(names)]++
				for _, item := range c.items {
					c.orders[item]++
				}
			}
		})
	}, func(into, from counts) {
		for i, n := range from.orders {
			into.orders[i] += n
		}
	})
	out := Cube{allKey: {sum.orders[len(names)]}}
	for i, name := range names {
		if n := sum.orders[i]; n > 0 && name != "" {
			out[itemKey+name] = []int64{n}
		}
	}
	return out
}

// pairCounts counts pairs of a list of departments or products. The pair of places i < j has the
// counter i·n + j.
type pairCounts struct {
	*reader
	// orders and customers have the pair; last is the customer who had it last.
	orders, customers, last []uint32
	customer                uint32
	// sized counts the orders of each size: those with each place of the list, then all.
	sized  [][sizes]int64
	places []int
}

func (c *pairCounts) count(o *basket, place []int) {
	if c.read(o); c.size < 0 {
		return
	}
	n := len(c.sized) - 1
	c.sized[n][c.size]++
	c.places = c.places[:0]
	for _, item := range c.items {
		if i := place[item] - 1; i >= 0 {
			c.sized[i][c.size]++
			c.places = append(c.places, i)
		}
	}
	slices.Sort(c.places)
	for k, i := range c.places {
		for _, j := range c.places[k+1:] {
			pair := i*n + j
			c.orders[pair]++
			if c.last[pair] != c.customer {
				c.last[pair] = c.customer
				c.customers[pair]++
			}
		}
	}
}

// placesOf returns the place of each department or product in a list, from 1 on.
func placesOf(g *goods, by level, list []string) []int {
	_, names := g.by(by)
	place := make([]int, len(names))
	for i, name := range list {
		if number, ok := g.number(by, name); ok && int(number) < len(place) {
			place[number] = i + 1
		}
	}
	return place
}

// pairsOf counts the orders and the customers with each pair of a list. Its other keys have the
// orders by size: see pairCounts.sized.
func pairsOf(all []*baskets, by level, w window, list []string) Cube {
	g := all[0].goods
	n, place := len(list), placesOf(g, by, list)
	sum := addUp(all, func() *pairCounts {
		return &pairCounts{
			reader: newReader(g, by), sized: make([][sizes]int64, n+1),
			orders: make([]uint32, n*n), customers: make([]uint32, n*n), last: make([]uint32, n*n),
		}
	}, func(c *pairCounts, b *baskets) {
		b.each(w.has, func(_ string, orders []basket) {
			c.customer++
			for i := range orders {
				c.count(&orders[i], place)
			}
		})
	}, func(into, from *pairCounts) {
		for i := range from.orders {
			into.orders[i] += from.orders[i]
			into.customers[i] += from.customers[i]
		}
		for i := range from.sized {
			for size, n := range from.sized[i] {
				into.sized[i][size] += n
			}
		}
	})
	out := Cube{}
	for i := range sum.sized {
		for size, orders := range sum.sized[i] {
			if orders > 0 {
				out[sizeKey(i, size)] = []int64{orders, 0}
			}
		}
	}
	for pair, orders := range sum.orders {
		if orders > 0 {
			out[pairKey(pair/n, pair%n)] = []int64{int64(orders), int64(sum.customers[pair])}
		}
	}
	return out
}

func pairKey(i, j int) string    { return strconv.Itoa(i) + "+" + strconv.Itoa(j) }
func sizeKey(i, size int) string { return strconv.Itoa(i) + "/" + strconv.Itoa(size) }

// pair is a pair of departments or products in orders. First is the one with fewer orders.
type pair struct {
	First, Second string
	orders        int64
	// share is relative to all orders, confidence to the orders with First.
	share, confidence float64
	// expected is the number of orders that chance explains.
	expected float64
}

// strongest returns the pairs that more orders have than chance explains. names are the list that
// the cube was made with.
//
// Large orders have a bit of everything, so that any two products seem to attract each other. Hence
// chance is computed among orders of about the same size, then added up; where that is less than
// among all orders, the latter counts. A few customers who always buy the same are no rule either:
// the number of customers decides how sure a pair is, and the bound is so strict that all pairs
// together have a small chance of a wrong one.
func strongest(c Cube, names []string) (out []pair) {
	n := len(names)
	var sized [][sizes]float64
	var with []float64
	for i := range n + 1 {
		var of [sizes]float64
		sum := 0.
		for size := range of {
			if v := c[sizeKey(i, size)]; v != nil {
				of[size] = float64(v[0])
				sum += of[size]
			}
		}
		sized, with = append(sized, of), append(with, sum)
	}
	orders := with[n]
	z := math.Sqrt2 * math.Erfinv(1-2*chance/float64(max(1, n*(n-1)/2)))
	for i := range n {
		for j := i + 1; j < n; j++ {
			both := c[pairKey(i, j)]
			if both == nil {
				continue
			}
			alike := 0.
			for size, all := range sized[n] {
				if all > 0 {
					alike += sized[i][size] * sized[j][size] / all
				}
			}
			p := pair{names[i], names[j], both[0], float64(both[0]) / orders, float64(both[0]) / with[i], max(alike, with[i]*with[j]/orders)}
			if with[j] < with[i] {
				p.First, p.Second, p.confidence = p.Second, p.First, float64(both[0])/with[j]
			}
			if float64(both[0])*lowerBound(float64(both[1]), z) > p.expected {
				out = append(out, p)
			}
		}
	}
	slices.SortFunc(out, func(a, b pair) int {
		return cmp.Or(cmp.Compare(float64(b.orders)-b.expected, float64(a.orders)-a.expected), strings.Compare(a.First, b.First), strings.Compare(a.Second, b.Second))
	})
	return out
}

// lowerBound returns the lower confidence bound of a count as a share of it, by Byar's
// approximation of the Poisson distribution. z is the quantile of the normal distribution.
func lowerBound(count, z float64) float64 {
	return math.Pow(max(0, 1-1/(9*count)-z/(3*math.Sqrt(count))), 3)
}

// buyersOf counts for each pair the customers with the first and without the second.
func buyersOf(all []*baskets, by level, w window, pairs []pair) Cube {
	g := all[0].goods
	type buyers struct {
		*reader
		customers []int64
		own       []int64 // orders of the current customer, by place
	}
	var names []string
	for _, p := range pairs {
		names = append(names, p.First, p.Second)
	}
	slices.Sort(names)
	names = slices.Compact(names)
	place := placesOf(g, by, names)
	var at [][2]int
	for _, p := range pairs {
		first, _ := slices.BinarySearch(names, p.First)
		second, _ := slices.BinarySearch(names, p.Second)
		at = append(at, [2]int{first, second})
	}
	sum := addUp(all, func() *buyers {
		out := &buyers{newReader(g, by), make([]int64, len(pairs)), make([]int64, len(names))}
		out.returned = true // as in the expression for the row
		return out
	}, func(s *buyers, b *baskets) {
		b.each(w.has, func(_ string, orders []basket) {
			clear(s.own)
			for i := range orders {
				s.read(&orders[i])
				for _, item := range s.items {
					if i := place[item] - 1; i >= 0 {
						s.own[i]++
					}
				}
			}
			for i, p := range at {
				if s.own[p[0]] > 0 && s.own[p[1]] == 0 {
					s.customers[i]++
				}
			}
		})
	}, func(into, from *buyers) {
		for i := range pairs {
			into.customers[i] += from.customers[i]
		}
	})
	out := Cube{}
	for i := range pairs {
		out[strconv.Itoa(i)] = []int64{sum.customers[i]}
	}
	return out
}

// togetherTable makes the table.
func togetherTable(ctx context.Context, q *Query) (*Table, error) {
	w, err := windowOf(q.Parameters, q.Today)
	if err != nil {
		return nil, err
	}
	by, err := levelOf(q.Parameters)
	if err != nil {
		return nil, err
	}
	limit, err := q.Parameters.Count("rows", 20, 1, 200)
	if err != nil {
		return nil, err
	}
	cube, err := q.Cube(ctx, "orders", nil)
	if err != nil {
		return nil, err
	}
	names := highest(cube, itemKey, mostPaired)
	if cube, err = askAbout(ctx, q, "pairs", names); err != nil {
		return nil, err
	}
	pairs := strongest(cube, names)
	found := len(pairs)
	pairs = pairs[:min(found, limit)]
	if cube, err = askAbout(ctx, q, "buyers", pairs); err != nil {
		return nil, err
	}
	what := q.Parameters["by"]
	out := &Table{Columns: []Column{
		{"first", "Who buys", Text},
		{"second", "also buys", Text},
		{"orders", "Orders with both", Count},
		{"support", "of all", Share},
		{"confidence", "of those with the first", Share},
		{"lift", "Times chance", Number},
		{"without_second", "Customers without the second", Count},
		{"where", "Customers", Where},
	}}
	for i, p := range pairs {
		customers := cube[strconv.Itoa(i)][0]
		where := shoppingDaysIn(by, p.First, w) + " > 0 && " + shoppingDaysIn(by, p.Second, w) + " == 0"
		out.Add(p.First, p.Second, p.orders, p.share, p.confidence, float64(p.orders)/p.expected, customers, where)
	}
	note := fmt.Sprintf("Orders from %s: %d pairs of %ss are together more often than chance explains.", dates(w.first, w.last), found, what)
	if found == 1 {
		note = fmt.Sprintf("Orders from %s: one pair of %ss is together more often than chance explains.", dates(w.first, w.last), what)
	}
	out.Notes = append(out.Notes, note)
	return out, nil
}
