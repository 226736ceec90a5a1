package recommend_test

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"footfall/behavior"
	"footfall/behavior/catalogue"
	"footfall/behavior/productstats"
	"footfall/behavior/recommend"
	"footfall/messages"
)

// today is the day of all answers.
const today = 20_000

var calendar = behavior.NewCalendar(time.UTC)

// customer folds events into a history.
type customer struct {
	t       testing.TB
	history behavior.History
	env     behavior.Env
	orders  int
}

func newCustomer(t testing.TB) *customer {
	pages := behavior.PageMap{}
	return &customer{t: t, history: behavior.History{Pages: pages}, env: behavior.Env{Calendar: calendar, Pages: pages}}
}

// apply folds an event of some days ago, whose content is JSON.
func (c *customer) apply(id string, age int, content string) *customer {
	c.t.Helper()
	at := time.Unix(int64(today-age)*86400+43200, 0).UTC().Format(time.RFC3339)
	ev, invalid := messages.DecodeJSONEvent(fmt.Appendf(nil, `{"event_id":%q,"time":%q,%s}`, id, at, content))
	require.Nil(c.t, invalid)
	var flat behavior.Event
	require.NoError(c.t, behavior.Flatten(ev, &flat))
	c.history.Record, _, _ = c.env.Apply(c.history.Record, &flat)
	return c
}

// buy adds an order in store 7 with a line of 2.00 for each product. Orders are numbered from 1.
func (c *customer) buy(age int, products ...string) *customer {
	c.t.Helper()
	lines := make([]string, len(products))
	for i, id := range products {
		lines[i] = fmt.Sprintf(`{"product_id":%q,"department":"FOOD","amount":"2"}`, id)
	}
	c.orders++
	return c.apply(fmt.Sprint(c.orders), age, `"purchase":{"store_id":"7","lines":[`+strings.Join(lines, ",")+`]}`)
}

func (c *customer) load() *recommend.Purchases {
	var p recommend.Purchases
	p.Load(c.history, today)
	return &p
}

func fit(customers ...*customer) *productstats.Stats {
	sample := productstats.NewSample(today)
	for i, c := range customers {
		sample.Add(fmt.Sprint(i), c.history)
	}
	return sample.Fit(today)
}

func idsOf(list []recommend.Candidate) (ids []string) {
	for _, c := range list {
		ids = append(ids, c.ID)
	}
	return ids
}

// The list equals a naive computation of the formula, for long histories in pages whose orders
// arrive in any order, and with reused memory.
func TestBuyAgainFollowsTheFormula(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	var (
		customers []*customer
		ages      []map[string]map[int]bool // by customer and product
	)
	for _, orders := range []int{300, 1, 40, 3} {
		c, bought := newCustomer(t), map[string]map[int]bool{}
		for range orders {
			age, products := random.IntN(200), make([]string, 1+random.IntN(8))
			for i := range products {
				id := fmt.Sprint("p", int(150*math.Pow(random.Float64(), 2)))
				if products[i] = id; bought[id] == nil {
					bought[id] = map[int]bool{}
				}
				bought[id][age] = true
			}
			c.buy(age, products...)
		}
		customers, ages = append(customers, c), append(ages, bought)
	}
	require.True(t, customers[0].history.Record.Paged())
	stats, formula := fit(customers...), productstats.Formula{HalfLife: 56, Power: .3}
	products := catalogue.New([]catalogue.Product{{ID: "p0", ExcludeFromRecommendations: true}})

	var p recommend.Purchases
	for i, c := range customers {
		scores := map[string]float64{}
		for id, days := range ages[i] {
			for _, age := range slices.Sorted(maps.Keys(days)) {
				scores[id] += math.Pow(2, -float64(age)/56) * math.Pow(1+float64(stats.Get(id).Popular), .3)
			}
		}
		delete(scores, "p0")
		want := slices.SortedFunc(maps.Keys(scores), func(a, b string) int { return cmp.Or(cmp.Compare(scores[b], scores[a]), cmp.Compare(a, b)) })
		p.Load(c.history, today)
		for _, limit := range []int{1, 10, 1000} {
			got := p.BuyAgain(formula, stats, products, limit)
			require.Equal(t, want[:min(limit, len(want))], idsOf(got))
			require.InEpsilon(t, scores[got[0].ID], got[0].Score, 1e-6)
		}
	}
}

func TestLoadReadsOnlyWhatCounts(t *testing.T) {
	c := newCustomer(t).buy(9, "kept", "returned").buy(8, "refunded").buy(7, "voided").buy(5, "kept", "kept").buy(5, "kept").buy(-1, "tomorrow").
		apply("r1", 1, `"refund":{"basket_id":"1","amount":"2","lines":[{"product_id":"returned","amount":"2"}]}`).
		apply("r2", 1, `"refund":{"basket_id":"2","amount":"2"}`).
		apply("3", 1, `"void":{}`).
		apply("other", 2, `"purchase":{"lines":[{"amount":"5"},{"product_id":"coupon","amount":"-1"}]}`)
	p := c.load()
	require.Equal(t, []int32{today - 9, today - 5, today - 2}, p.Days)
	require.Equal(t, []recommend.Product{{ID: "kept", Visits: []int32{0, 1}}}, p.Products)
	require.Equal(t, "bought on 2 days, last 5 days ago", p.Reason(&p.BuyAgain(productstats.DefaultFormula, nil, nil, 10)[0], nil))

	stats := fit(newCustomer(t).buy(1, "kept", "returned", "refunded", "voided"))
	require.Equal(t, []string{"voided"}, idsOf(p.New(stats, nil, 10)), "a returned product is not new")
	require.Equal(t, []string{"voided"}, idsOf(p.Fill(nil, stats, nil, 10)))

	f := recommend.FindFavourites(c.history, today, nil, nil, 10)
	require.Equal(t, []recommend.Favourite{{
		Target: recommend.Target{Kind: recommend.KindProduct, ID: "kept"}, Days: 2, LastDay: today - 5, Spend: 80_000,
		Reason: "on 2 of 3 shopping days, last 5 days ago",
	}}, f.Top[recommend.KindProduct])

	p.Load(c.history, recommend.Today(c.history.Record, today, nil))
	require.NotNil(t, p.Find("tomorrow"), "a current answer has an order that is dated ahead")

	for range behavior.SharedOrders + 1 {
		c.buy(3, "kept")
	}
	p.Load(c.history, today)
	require.Empty(t, p.Products, "a shared ID")
	require.Nil(t, p.Find("kept"))
}

// teaShop returns 60 customers who all buy bread and bags. Half of them buy tea and honey, and the
// others beer and crisps.
func teaShop(t *testing.T) ([]*customer, *catalogue.Catalogue) {
	var all []*customer
	for i := range 60 {
		own := [][]string{{"tea", "honey"}, {"beer", "crisps"}}[i%2]
		all = append(all, newCustomer(t).buy(20, "bread", "bag", own[0]).buy(10, "bread", "bag", own[1]))
	}
	return all, catalogue.New([]catalogue.Product{
		{ID: "tea", Name: "Green tea", Category: "Drinks", Brand: "Leaf"},
		{ID: "beer", Category: "Drinks"},
		{ID: "caviar", Category: "Fish", Brand: "Tsar"},
		{ID: "bag", ExcludeFromRecommendations: true},
	})
}

func TestNewAndPopularProducts(t *testing.T) {
	others, products := teaShop(t)
	stats := fit(others...)
	p := newCustomer(t).buy(1, "tea").buy(90, "bread").load()

	list := p.New(stats, products, 10)
	require.Equal(t, "honey", list[0].ID)
	require.Regexp(t, "^goes with Green tea", p.Reason(&list[0], products))
	require.ElementsMatch(t, []string{"honey", "beer", "crisps"}, idsOf(list))

	list = p.Fill(p.BuyAgain(stats.Formula(), stats, products, 3), stats, products, 3)
	require.Equal(t, []string{"tea", "bread", "beer"}, idsOf(list))
	require.Equal(t, []recommend.Source{recommend.Bought, recommend.Popular}, []recommend.Source{list[1].Source(), list[2].Source()})
	require.Empty(t, p.New(nil, products, 10), "without statistics")
}

// A product that a sample of 1% lacks may have a hundred purchases.
func TestTimesOthersFromASample(t *testing.T) {
	sample := sampleOf(today, newCustomer(t).buy(1, "bread", "milk"))
	sample.Offered = .01
	c := newCustomer(t).buy(3, "saffron").buy(2, "saffron").buy(1, "saffron")
	f := recommend.FindFavourites(c.history, today, sample.Counts(today), nil, 1)
	require.InDelta(t, 197./100, f.Top[recommend.KindProduct][0].TimesOthers, 1e-3)
	require.Empty(t, f.MoreThanOthers)
}

func TestFavourites(t *testing.T) {
	others, products := teaShop(t)
	c := newCustomer(t)
	for week := range 30 {
		basket := []string{"bread"}
		switch {
		case week < 10:
			basket = append(basket, "tea") // given up
		case week%4 == 1:
			basket = append(basket, "caviar") // every four weeks, as ever
		}
		if week == 0 || week == 12 || week == 14 { // the pause is hardly longer than an earlier one
			basket = append(basket, "honey")
		}
		c.buy(7*(29-week), basket...)
	}
	f := recommend.FindFavourites(c.history, today, fit(append(others, c)...), products, 3)
	names := func(list []recommend.Favourite) (out []string) {
		for _, one := range list {
			out = append(out, string(one.Kind)+" "+one.ID)
		}
		return out
	}
	require.Equal(t, 30, f.ShoppingDays)
	require.Equal(t, []string{"product bread", "product tea", "product caviar"}, names(f.Top[recommend.KindProduct]))
	require.Equal(t, []string{"category Drinks", "category Fish"}, names(f.Top[recommend.KindCategory]))
	require.Equal(t, []string{"brand Leaf", "brand Tsar"}, names(f.Top[recommend.KindBrand]))
	require.Equal(t, []string{"department FOOD"}, names(f.Top[recommend.KindDepartment]))
	require.Equal(t, []string{"store 7"}, names(f.Top[recommend.KindStore]))

	require.ElementsMatch(t, []string{"product caviar", "category Fish", "brand Tsar"}, names(f.MoreThanOthers))
	// The others made 360 purchases, of which 120 were bread. This customer made 48.
	require.InDelta(t, (30./48)/(120./360), f.Top[recommend.KindProduct][0].TimesOthers, 1e-3)

	require.ElementsMatch(t, []string{"product tea", "category Drinks", "brand Leaf"}, names(f.Stopped))
	require.Equal(t, "bought on 10 days, last 140 days ago; not on the 20 shopping days since", f.Stopped[0].Reason)
	require.True(t, f.Top[recommend.KindProduct][1].Stopped)
	require.Empty(t, recommend.FindFavourites(c.history, today-140, nil, products, 3).Stopped)

	gone := newCustomer(t).buy(314, "tea").buy(307, "tea").buy(300, "tea")
	require.Empty(t, recommend.FindFavourites(gone.history, today, nil, products, 3).Stopped, "the customer has left the shop, not the product")
}

func TestProspects(t *testing.T) {
	others, products := teaShop(t)
	stats := fit(others...)
	best := []struct {
		*customer
		reason string
	}{
		{newCustomer(t).buy(9, "tea").buy(2, "tea"), "bought on 2 days, last 2 days ago"},
		{newCustomer(t).buy(1, "tea", "tea"), "bought once, yesterday"},
		{newCustomer(t).buy(30, "tea"), "bought once, 30 days ago"},
		{newCustomer(t).buy(3, "honey"), "never bought it, but buys products that go with it"},
		{newCustomer(t).buy(3, "caviar"), "never bought it; 1 shopping day, last 3 days ago"},
		{newCustomer(t).buy(300, "caviar"), "never bought it; 1 shopping day, last 300 days ago"},
	}
	prospects, previous := recommend.NewProspects(recommend.ParseTarget("tea"), stats, products), math.Inf(1)
	for _, c := range best {
		p, ok := prospects.Score(c.history, today)
		require.True(t, ok)
		require.Equal(t, c.reason, p.Reason())
		require.Less(t, p.Score, previous, c.reason)
		previous = p.Score
	}
	_, ok := prospects.Score(newCustomer(t).apply("v", 1, `"page_view":{"product_id":"tea"}`).history, today)
	require.False(t, ok, "without an order")

	c := newCustomer(t).buy(9, "tea", "beer").buy(5, "beer").buy(0, "caviar")
	for target, want := range map[string]string{
		"category:Drinks": "bought on 2 days, last 5 days ago",
		"brand:Leaf":      "bought once, 9 days ago",
		"department:FOOD": "bought on 3 days, last today",
		"product:caviar":  "bought once, today",
		"store:7":         "never bought it; 3 shopping days, last today", // the ID of a product
	} {
		p, _ := recommend.NewProspects(recommend.ParseTarget(target), nil, products).Score(c.history, today)
		require.Equal(t, want, p.Reason(), target)
	}
}
