package reports_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"footfall/behavior/catalogue"
	"footfall/deploy/local"
	"footfall/internal/warehouse/reports/reportstest"
	"footfall/messages"
	"footfall/messages/footfallv1"
)

// habit has a customer's shopping days and net sales in a period (0) and in the period before (1).
type habit struct {
	days  [2]map[int32]bool
	sales [2]int64
}

// habits returns the habits of each item's customers. key returns the item of a line, or false.
func (s *itemShop) habits(t *testing.T, r *footfallv1.Report, key func(*itemLine) (string, bool)) map[string]map[string]*habit {
	from, to, all := dayParameter(t, r, "from"), dayParameter(t, r, "to"), map[string]map[string]*habit{}
	for _, o := range s.orders {
		period := 0
		if o.Day < from {
			period = 1
		}
		for _, l := range o.purchases(r) {
			item, ok := key(&l)
			if !ok || !o.IsCustomer || o.Day > to || o.Day < from-(to-from+1) {
				continue
			}
			if all[item] == nil {
				all[item] = map[string]*habit{}
			}
			if all[item][o.Customer] == nil {
				all[item][o.Customer] = &habit{days: [2]map[int32]bool{{}, {}}}
			}
			h := all[item][o.Customer]
			h.days[period][o.Day], h.sales[period] = true, h.sales[period]+l.Amount-l.Repaid
		}
	}
	return all
}

// checkBuyers compares the report buyers with plain loops. All items must fit into its table.
func (s *itemShop) checkBuyers(t *testing.T, parameters ...string) {
	r := s.checked(t, "buyers", parameters...)
	all := s.habits(t, r, func(l *itemLine) (string, bool) { return l.item(r), l.inFocus(r) })
	require.NotEmpty(t, all)
	require.Len(t, r.GetRows(), len(all))
	share := func(part, whole float64) any {
		if whole == 0 {
			return nil
		}
		return part / whole
	}
	for _, row := range reportstest.Rows(r) {
		var won, kept, lost, again float64
		for _, h := range all[rowItem(r, row)] {
			switch {
			case len(h.days[0]) == 0:
				lost++
			case len(h.days[1]) == 0:
				won++
			default:
				kept++
			}
			if len(h.days[0]) > 1 {
				again++
			}
		}
		require.Equal(t, []any{won + kept, kept + lost, won, kept, lost, share(kept, kept+lost), again, share(again, won+kept)}, []any{
			row["customers"], row["customers_before"], row["won"], row["kept"], row["lost"], row["retention"], row["repeat_customers"], row["repeat_rate"],
		}, parameters)
	}
}

// checkInstead compares the counts and amounts of the report instead with plain loops.
func (s *itemShop) checkInstead(t *testing.T, parameters ...string) *footfallv1.Report {
	r := s.checked(t, "instead", parameters...)
	items := s.habits(t, r, func(l *itemLine) (string, bool) { return l.item(r), true })
	focus := s.habits(t, r, func(l *itemLine) (string, bool) { return fmt.Sprint(l.inFocus(r)), true })
	var stopped []string // and still ordering
	for customer, h := range focus["true"] {
		if other := focus["false"][customer]; len(h.days[0]) == 0 && other != nil && len(other.days[0]) > 0 {
			stopped = append(stopped, customer)
		}
	}
	require.Contains(t, r.GetNotes()[0], fmt.Sprintf("The table is about the other %d.", len(stopped)))
	for _, row := range reportstest.Rows(r) {
		customers, sales := 0., int64(0)
		for _, customer := range stopped {
			if h := items[rowItem(r, row)][customer]; h != nil && len(h.days[0]) > len(h.days[1]) {
				customers, sales = customers+1, sales+h.sales[0]-h.sales[1]
			}
		}
		require.Equal(t, []any{customers, customers / float64(len(stopped)), messages.FormatMoney(sales)}, []any{row["customers"], row["share"], row["net_sales_change"]})
	}
	return r
}

// checkFirstOrders compares the report first-orders with plain loops.
func (s *itemShop) checkFirstOrders(t *testing.T, parameters ...string) {
	r := s.checked(t, "first-orders", parameters...)
	from, to, days := dayParameter(t, r, "from"), dayParameter(t, r, "to"), int32(intParameter(t, r, "days"))
	first, returned, items := map[string]itemOrder{}, map[string]bool{}, map[string]map[string]bool{}
	newCustomers := 0.
	for _, o := range s.orders {
		f, known := first[o.Customer]
		if !known {
			f, first[o.Customer] = o, o
		}
		if !o.IsCustomer || f.Day < from || f.Day > to {
			continue
		}
		if !known {
			newCustomers++
		}
		if f.Day < o.Day && o.Day <= f.Day+days {
			returned[o.Customer] = true
		}
		for _, l := range o.purchases(r) {
			if item := l.item(r); o.Time == f.Time && l.inFocus(r) {
				if items[item] == nil {
					items[item] = map[string]bool{}
				}
				items[item][o.Customer] = true
			}
		}
	}
	require.NotEmpty(t, items)
	require.Len(t, r.GetRows(), min(len(items), intParameter(t, r, "rows")))
	for _, row := range reportstest.Rows(r) {
		customers, back := items[rowItem(r, row)], 0.
		for customer := range customers {
			if returned[customer] {
				back++
			}
		}
		n := float64(len(customers))
		require.Equal(t, []any{n, back, back / n, float64(len(returned)) / newCustomers},
			[]any{row["new_customers"], row["returned"], row["return_rate"], row["return_rate_all"]}, parameters)
	}
}

// TestShopWithRareOrders has customers who order twice a year, for three years. Buyers who begin with
// a stroller order more often, and boots lose their customers to sneakers.
func TestShopWithRareOrders(t *testing.T) {
	local.SkipUnlessHeavy(t)
	rnd, b := rand.New(rand.NewPCG(1, 2)), newBasketShop(t, newYear)
	for c := range 4000 {
		customer, first, gap := fmt.Sprint("c", c), rnd.IntN(3*365), 182.
		for day := first; day >= 0; day -= 1 + int(gap*rnd.ExpFloat64()) {
			product := fmt.Sprint("p", rnd.IntN(1+rnd.IntN(100)))
			switch {
			case c%20 == 0 && day == first:
				product, gap = "stroller", 60
			case c%10 == 1 && day >= 364:
				product = "boots"
			case c%10 == 1 && first >= 364:
				product = "sneakers"
			}
			b.buy(customer, day, product)
		}
	}
	for c := range 3 { // a perfect rate, but too few to tell
		b.buy(fmt.Sprint("few", c), 400, "rare")
		b.buy(fmt.Sprint("few", c), 399, "rare")
	}
	s := b.flushed()

	r := s.checked(t, "buyers", "by", "product", "rows", "3")
	require.Equal(t, "2025-01-02", r.GetParameters()["from"], "52 weeks")
	require.Equal(t, [][]any{{"boots", "loses"}, {"sneakers", "gains"}}, cellsOf(r, "product", "status")[:2])
	require.Contains(t, strings.Join(s.Report("buyers", "from", "2025-12-01").GetNotes(), " "), "In periods of 31 days, many who seem to have stopped or started only pause.")

	r = s.checked(t, "buyers", "product", "boots", "from", "2024-01-01")
	require.Equal(t, [][]any{{"boots", nil, nil, nil, nil}}, cellsOf(r, "product", "won", "kept", "lost", "status"))
	require.Contains(t, r.GetNotes(), "The history begins on 2023-01-02, too late to compare with 2021-12-31 to 2023-12-31. Choose 2024-07-03 or later as the first day.")

	require.Equal(t, [][]any{{"sneakers"}}, cellsOf(s.checkInstead(t, "product", "boots"), "product"))
	require.Empty(t, s.checkInstead(t, "product", "p0").GetRows(), "they buy what everybody buys")

	r = s.checked(t, "first-orders", "by", "product", "rows", "2")
	require.Equal(t, []string{"182", "2025-07-02"}, []string{r.GetParameters()["days"], r.GetParameters()["to"]})
	require.Equal(t, [][]any{{"stroller", "higher"}, {"boots", nil}}, cellsOf(r, "product", "status"), "the largest group comes next")
	_, err := s.Try(t.Context(), "first-orders", "days", "30", "to", "2025-12-02")
	require.Equal(t, &messages.FieldError{Field: "to", Reason: "must be on or before 2025-12-01, not 2025-12-02"}, err)
}

// TestInsteadOfGrocer has weekly shoppers, some with a cat. Half of these change their cat food. The
// report must not list the litter that they have always bought, nor the season's cake.
func TestInsteadOfGrocer(t *testing.T) {
	rnd, b := rand.New(rand.NewPCG(1, 2)), newBasketShop(t, newYear)
	for c := range 600 {
		for week := range 8 {
			products := []string{fmt.Sprint("p", rnd.IntN(30)), fmt.Sprint("p", rnd.IntN(30))}
			if week < 4 && rnd.IntN(3) == 0 {
				products = append(products, "cake")
			}
			if c%3 == 0 && rnd.IntN(2) == 0 {
				products = append(products, "litter")
			}
			if c%6 == 0 && week < 4 {
				products = append(products, "tuna")
			} else if c%3 == 0 {
				products = append(products, "salmon")
			}
			b.buy(fmt.Sprint("c", c), 7*week+c%7, products...)
		}
	}
	b.buy("gone", 40, "salmon")
	for c := range 11 { // five who stop and six others try another cat food; one who stops tries a third
		b.buy(fmt.Sprint("c", 6*c+3*min(c/5, 1)), 1, "trout")
	}
	b.buy("c0", 1, "cod")
	b.Catalogue = catalogue.New([]catalogue.Product{{ID: "salmon", Category: "Cat food"}, {ID: "trout", Category: "Cat food"}, {ID: "cod", Category: "Cat food"}})
	r := b.flushed().checkInstead(t, "product", "salmon")
	require.Equal(t, [][]any{{"tuna", 100., "beyond chance"}, {"trout", 5., "may be chance"}}, cellsOf(r, "product", "customers", "status"))
	require.InDeltaSlice(t, []any{0., .012}, slices.Concat(cellsOf(r, "share_others")...), .006, "6 of the 500 others try trout")
	require.Equal(t, []string{"Of 201 customers of product salmon from 2025-11-06 to 2025-12-03, 101 stopped: they did not buy it from 2025-12-04 to 2025-12-31. " +
		"Of these, 1 placed no order at all. The table is about the other 100."}, r.GetNotes())
}
