package reports_test

import (
	"cmp"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"footfall/deploy/local"
	"footfall/internal/warehouse/reports/reportstest"
	"footfall/messages/footfallv1"
)

// theFocus stands for the focus among the items of a basket. It sorts first.
const theFocus = "\x00"

type itemBasket struct {
	customer string
	// size is the number of different products, rounded if it is large.
	size  int
	items map[string]bool
}

func (s *itemShop) baskets(t *testing.T, r *footfallv1.Report) (all []itemBasket) {
	last, days, store := dayParameter(t, r, "date"), int32(7*intParameter(t, r, "weeks")), r.GetParameters()["store"]
	for _, o := range s.orders {
		if o.Day > last || o.Day <= last-days || store != "" && o.Store != store {
			continue
		}
		products, items := map[string]bool{}, map[string]bool{}
		for _, l := range o.lines {
			if l.Amount < 0 {
				continue
			}
			if products[l.ProductID+"/"+l.Department] = true; hasLineFocus(r) && l.inFocus(r) {
				items[theFocus] = true
			} else if l.item(r) != "" {
				items[l.item(r)] = true
			}
		}
		if len(products) > 0 {
			size := math.Exp2(math.Round(4*math.Log2(float64(len(products)))) / 4)
			all = append(all, itemBasket{o.Customer, int(math.Round(size)), items})
		}
	}
	return all
}

type itemPair struct {
	first, second                         string
	orders, support, confidence, expected float64
}

// strongPairs returns the pairs beyond chance, in order.
func strongPairs(baskets []itemBasket, withFocus bool) (out []itemPair) {
	var products, pairs float64
	sizes := map[int]float64{}
	with, frequency := map[string][]*itemBasket{}, map[string]int{}
	for i := range baskets {
		b := &baskets[i]
		sizes[b.size]++
		products, pairs = products+float64(b.size), pairs+float64(b.size*(b.size-1))
		for item := range b.items {
			if with[item] = append(with[item], b); item != theFocus && b.items[theFocus] == withFocus {
				frequency[item]++
			}
		}
	}
	items := slices.SortedFunc(maps.Keys(frequency), func(a, b string) int { return cmp.Or(frequency[b]-frequency[a], strings.Compare(a, b)) })
	items = items[:min(len(items), 500)]
	firsts, tests := items, len(items)*(len(items)-1)/2
	if withFocus {
		items, firsts, tests = append([]string{theFocus}, items...), []string{theFocus}, len(frequency)
	}
	z, all := math.Sqrt2*math.Erfinv(1-2*.05/float64(max(1, tests))), float64(len(baskets))
	room, bySize := min(1, pairs*all/(products*products)), map[string]map[int]float64{}
	for item, baskets := range with {
		bySize[item] = map[int]float64{}
		for _, b := range baskets {
			bySize[item][b.size]++
		}
	}
	for i, a := range firsts {
		for _, b := range items[i+1:] {
			p, alike, customers := itemPair{first: a, second: b}, 0., map[string]bool{}
			for size, withA := range bySize[a] {
				// pa and pb are the probabilities that one product is a or b.
				k, n := float64(size), sizes[size]
				pa, pb := 1-math.Pow(1-withA/n, 1/k), 1-math.Pow(1-bySize[b][size]/n, 1/k)
				alike += n * (1 - math.Pow(1-pa, k) - math.Pow(1-pb, k) + math.Pow(max(0, 1-pa-pb), k))
			}
			for _, basket := range with[a] {
				if basket.items[b] {
					p.orders, customers[basket.customer] = p.orders+1, true
				}
			}
			if !withFocus && len(with[b]) < len(with[a]) {
				p.first, p.second = b, a
			}
			p.support, p.confidence, p.expected = p.orders/all, p.orders/float64(len(with[p.first])), max(alike, room*float64(len(with[a])*len(with[b]))/all)
			if n := float64(len(customers)); n > 0 && p.orders*math.Pow(max(0, 1-1/(9*n)-z/(3*math.Sqrt(n))), 3) > p.expected {
				out = append(out, p)
			}
		}
	}
	slices.SortFunc(out, func(a, b itemPair) int { return cmp.Compare(b.orders-b.expected, a.orders-a.expected) })
	return out
}

// checkTogether compares the report together with plain loops over the orders.
func (s *itemShop) checkTogether(t *testing.T, parameters ...string) {
	r := s.checked(t, "together", parameters...)
	want, got := strongPairs(s.baskets(t, r), hasLineFocus(r)), reportstest.Rows(r)
	require.NotEmpty(t, want, parameters)
	require.Len(t, got, min(len(want), 20), parameters)
	for i, row := range got {
		w := want[i]
		require.Equal(t, []any{w.first, w.second, w.orders}, []any{cmp.Or[any](row["first"], theFocus), cmp.Or[any](row["second"], rowItem(r, row)), row["orders"]})
		require.InDeltaSlice(t, []any{w.support, w.confidence, w.orders / w.expected}, []any{row["support"], row["confidence"], row["lift"]}, 1e-5)
	}
}

// TestTogetherInSmallOrders adds a belt to 40% of the orders with jeans, in a shop whose orders have
// one to four products. That pair must be found, and no other.
func TestTogetherInSmallOrders(t *testing.T) {
	rnd, b := rand.New(rand.NewPCG(1, 2)), newBasketShop(t, newYear)
	departments := []string{"Jeans", "Belts", "Skirts", "Shirts", "Coats", "Socks"}
	for order := range 2500 {
		products := rnd.Perm(90)[:max(1, rnd.IntN(5))]
		if slices.ContainsFunc(products, func(p int) bool { return p%6 == 0 }) && rnd.Float64() < .4 && !slices.Contains(products, 1) {
			products = append(products, 1)
		}
		var lines []*footfallv1.Line
		for _, p := range products {
			lines = append(lines, &footfallv1.Line{ProductId: strconv.Itoa(p), Department: departments[p%6], Amount: "1"})
		}
		b.order(strconv.Itoa(order/2), rnd.IntN(28), lines...)
	}
	b.Flush()
	s := &itemShop{Shop: b.Shop}
	r := s.checked(t, "together")
	require.Equal(t, [][]any{{"Jeans", "Belts"}}, cellsOf(r, "first", "second"))
	require.InDelta(t, 1.3, reportstest.Rows(r)[0]["lift"], .1)
	r = s.checked(t, "together", "department", "Jeans")
	require.Equal(t, [][]any{{"Belts"}}, cellsOf(r, "department"))
	require.Contains(t, r.GetNotes()[0], "Orders from 2025-07-03 to 2025-12-31: one department is in the ")
}

// TestTogether puts products into orders at random: then no pair may be left, though large orders
// have many of them. Pairs that are made must be found.
func TestTogether(t *testing.T) {
	local.SkipUnlessHeavy(t)
	rnd, b := rand.New(rand.NewPCG(1, 2)), newBasketShop(t, newYear)
	line := func(p int) *footfallv1.Line {
		return &footfallv1.Line{ProductId: strconv.Itoa(p), Department: "D" + strconv.Itoa(p/10), Amount: "1"}
	}
	for order := range 20_000 {
		var lines []*footfallv1.Line
		for range 1 << rnd.IntN(6) {
			lines = append(lines, line(int(200*rnd.Float64()*rnd.Float64())))
		}
		if rnd.IntN(100) == 0 {
			lines = append(lines, line(150), line(170))
		}
		b.order(strconv.Itoa(order/4), rnd.IntN(28), lines...)
	}
	for i := range 300 { // one customer is no rule
		b.order("0", i%28, &footfallv1.Line{ProductId: "180", Department: "X", Amount: "1"}, &footfallv1.Line{ProductId: "190", Department: "Y", Amount: "1"})
	}
	b.Flush()
	s := &itemShop{Shop: b.Shop}
	require.Equal(t, [][]any{{"170", "150"}}, cellsOf(s.checked(t, "together", "by", "product"), "first", "second"))
	require.Equal(t, [][]any{{"150"}}, cellsOf(s.checked(t, "together", "product", "170"), "product"))
	r := s.checked(t, "together")
	require.Equal(t, [][]any{{"D17", "D15"}}, cellsOf(r, "first", "second"))
	require.Equal(t, []string{"Orders from 2025-12-04 to 2025-12-31: one pair of departments is together more often than chance explains."}, r.GetNotes())
	require.Greater(t, exportedCells(t, r)["D15/together/D17/lift"], 1.)
	require.True(t, r.GetColumns()[1].GetMain(), "a phone shows %q", r.GetColumns()[1].GetTitle())
}
