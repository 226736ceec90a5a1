package productstats

import (
	"fmt"
	"math"
	"math/rand/v2"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"gonum.org/v1/gonum/mat"

	"footfall/behavior"
	"footfall/behavior/catalogue"
)

const today = 20_000

// customer folds orders into a history.
type customer struct {
	record behavior.Record
	orders int
}

var env = behavior.Env{Calendar: behavior.NewCalendar(time.UTC)}

func (c *customer) apply(kind behavior.Kind, day int32, lines ...behavior.Line) {
	c.orders++
	ev := behavior.Event{Kind: kind, EventID: strconv.Itoa(c.orders), Revision: 1, Time: int64(day)*86_400_000 + int64(c.orders), Lines: lines}
	ev.ID = behavior.EventID(ev.EventID)
	for _, l := range lines {
		ev.Spend += l.Amount
	}
	c.record, _, _ = env.Apply(c.record, &ev)
}

func (c *customer) buy(day int32, products ...string) *customer {
	var lines []behavior.Line
	for _, id := range products {
		lines = append(lines, behavior.Line{ProductID: id, Department: "food", Amount: 10_000})
	}
	c.apply(behavior.Purchase, day, lines...)
	return c
}

func buy(day int32, products ...string) *customer { return new(customer).buy(day, products...) }

func sampleOf(customers ...*customer) *Sample {
	s := NewSample(today)
	for i, c := range customers {
		s.Add(strconv.Itoa(i), behavior.History{Record: c.record})
	}
	return s
}

func popularIDs(s *Stats) (ids []string) {
	for p := range s.Popular() {
		ids = append(ids, p.ID)
	}
	return ids
}

func TestCounts(t *testing.T) {
	refunded := buy(today, "tea")
	refunded.apply(behavior.Refund, today, behavior.Line{ProductID: "tea", Amount: 10_000})
	coupon := &customer{}
	coupon.apply(behavior.Purchase, today-7, behavior.Line{ProductID: "jam", Amount: 50_000}, behavior.Line{ProductID: "coupon", Amount: -100}, behavior.Line{Amount: 100})
	till := &customer{}
	for range behavior.SharedOrders + 1 {
		till.buy(today, "bag")
	}
	sample := sampleOf(
		buy(today, "tea", "tea").buy(today, "tea").buy(today-7, "tea").buy(today-28, "tea", "salt").buy(today+1, "cake"),
		buy(today-27, "tea", "ham").buy(today-40, "rice", "salt"),
		refunded, coupon, till,
	)
	s := sample.Counts(today)
	require.Equal(t, []string{"tea", "ham", "jam", "salt", "rice"}, popularIDs(s))
	tea := s.Get("tea")
	require.InDelta(t, (1+.5+1./16+math.Exp2(-27./7)+1)/22, tea.Trend, 1e-6)
	require.Equal(t, Product{ID: "tea", Department: "food", Recent: 1, Popular: 3, Buyers: 2, Purchases: 4, RepeatRate: .5, Trend: tea.Trend}, tea)
	require.Equal(t, []any{3., 9., 1., int32(today - 27), int32(today)}, []any{s.Customers, s.Purchases, s.Share, s.From, s.Through})
	require.Equal(t, []string{"salt", "rice", "tea"}, popularIDs(sample.Counts(today-28)), "later purchases do not count")

	require.Empty(t, s.Shares(nil).Category)
	shares := s.Shares(catalogue.New([]catalogue.Product{{ID: "tea", Category: "Drinks"}, {ID: "jam", Brand: "Acme"}, {ID: "ham", Brand: "Acme"}}))
	require.Equal(t, map[string]float64{"Drinks": 4. / 9}, shares.Category)
	require.Equal(t, map[string]float64{"Acme": 2. / 9}, shares.Brand)
	require.InDelta(t, 8./9, shares.Department["food"], 1e-9)
}

func TestWithoutPurchases(t *testing.T) {
	encoded, err := NewSample(today).Fit(today).Encode()
	require.NoError(t, err)
	empty, err := DecodeStats(encoded)
	require.NoError(t, err)
	for _, s := range []*Stats{nil, empty} {
		require.Empty(t, popularIDs(s))
		require.Empty(t, s.New([]string{"tea"}, 10, nil))
		require.Nil(t, s.Related("tea"))
		require.Zero(t, s.Get("tea").Buyers)
		require.Equal(t, DefaultFormula, s.Formula())
	}
}

func TestWindowFollowsTheShop(t *testing.T) {
	shop := func(last, days, perDay int32) (customers []*customer) {
		basket := make([]string, perDay)
		for i := range basket {
			basket[i] = strconv.Itoa(i)
		}
		for age := range days {
			customers = append(customers, buy(last-age, basket...))
		}
		return customers
	}
	for name, c := range map[string]struct {
		customers     []*customer
		days, through int32
	}{
		"a busy shop":                {shop(today, 700, 40), 28, today},
		"a slow shop":                {shop(today, 700, 2), 112, today},
		"an old export, and a trial": {append(shop(today-200, 700, 40), buy(today, "0", "1")), 28, today - 200},
		"a shop that has reopened":   {append(shop(today-200, 700, 40), shop(today, 25, 40)...), 28, today},
	} {
		s := sampleOf(c.customers...).Counts(today)
		require.Equal(t, []int32{c.days, c.through}, []int32{s.Through - s.From + 1, s.Through}, name)
	}
}

// TestEASE compares the weights with a ridge regression of one product on all others.
func TestEASE(t *testing.T) {
	const customers, products = 400, 8
	rnd := rand.New(rand.NewPCG(1, 2))
	x, y := mat.NewDense(customers, products-1, nil), mat.NewVecDense(customers, nil)
	var all []*customer
	for i := range customers {
		c := &customer{}
		for j := range products - 1 {
			if rnd.IntN(2+j) == 0 {
				x.Set(i, j, 1)
				c.buy(today, strconv.Itoa(j)).buy(today-1, strconv.Itoa(j))
			}
		}
		if x.At(i, 3) == 1 {
			y.SetVec(i, 1)
			c.buy(today, "target")
		}
		all = append(all, c)
	}
	var (
		gram        mat.Dense
		right, want mat.VecDense
	)
	gram.Mul(x.T(), x)
	for j := range products - 1 {
		gram.Set(j, j, gram.At(j, j)+regularization)
	}
	right.MulVec(x.T(), y)
	require.NoError(t, want.SolveVec(&gram, &right))

	encoded, err := sampleOf(all...).Fit(today).Encode()
	require.NoError(t, err)
	s, err := DecodeStats(encoded)
	require.NoError(t, err)
	for j := range products - 1 {
		require.InDelta(t, want.AtVec(j), s.Related("target")[strconv.Itoa(j)], 1e-6)
	}
	best := s.New([]string{"0", "3", "unknown"}, 1, nil)[0]
	require.Equal(t, []string{"target", "3"}, []string{best.ProductID, best.Because})
	require.InDelta(t, (want.AtVec(0)+want.AtVec(3))*math.Pow(float64(s.Get("target").Trend), trendPower), best.Score, 1e-6)

	_, err = DecodeStats(encoded[:len(encoded)-1])
	require.Error(t, err)
}

func TestNew(t *testing.T) {
	var all []*customer
	for range 30 {
		all = append(all, buy(today-20, "pasta", "old sauce").buy(today, "new sauce", "bag"), buy(today-1, "milk").buy(today-15, "milk").buy(today-16, "milk"))
	}
	list := sampleOf(all...).Fit(today).New([]string{"pasta"}, 10, func(id string) bool { return id != "bag" })
	for i := range list {
		list[i].Score = math.Ceil(list[i].Score)
	}
	require.Equal(t, []Suggestion{{"new sauce", 1, "pasta", true}, {"old sauce", 1, "pasta", false}, {"milk", 0, "", false}}, list)
}

func TestTune(t *testing.T) {
	// Customers buy one product per visit, and switch to another one with some probability.
	shop := func(customers int, gap int32, switches float64) Formula {
		rnd := rand.New(rand.NewPCG(3, 4))
		var all []*customer
		for range customers {
			c, product := &customer{}, rnd.IntN(1000)
			for day := today - 20*gap + rnd.Int32N(gap); day <= today; day += gap {
				if c.buy(day, strconv.Itoa(product)); rnd.Float64() < switches {
					product = rnd.IntN(1000)
				}
			}
			all = append(all, c)
		}
		return sampleOf(all...).Tuned(today).Formula()
	}
	require.Equal(t, DefaultFormula, shop(300, 7, 0), "all formulas are equally good")
	require.Equal(t, 28., shop(300, 7, .2).HalfLife, "tastes change quickly")
	require.Equal(t, 540., shop(30, 180, .2).HalfLife, "few customers who buy twice a year")
}

func TestNDCG(t *testing.T) {
	require.InDelta(t, (1/math.Log2(3)+1/math.Log2(6))/(1+1/math.Log2(3)+.5), NDCG([]int{1, 4, 10}, 3, 10), 1e-9)
	require.InDelta(t, 1, NDCG([]int{0, 1}, 5, 2), 1e-9)
	require.Zero(t, NDCG(nil, 0, 10))
}

// TestLargeShop checks that a sample stays within its limits and estimates the whole shop, also if
// it is merged from the encoded samples of shards.
func TestLargeShop(t *testing.T) {
	const customers = maxCustomers * 6 / 5
	tea, ham := buy(today, "tea").record, buy(today, "tea", "ham").record
	direct, shards := NewSample(today), []*Sample{NewSample(today - 1), NewSample(today), NewSample(today)}
	for i := range customers {
		h := behavior.History{Record: tea}
		if i%4 == 0 {
			h.Record = ham
		}
		id := fmt.Sprint("c", i)
		direct.Add(id, h)
		shards[1+min(1, i%10)].Add(id, h)
	}
	for _, shard := range shards[1:] {
		encoded, err := shard.Encode()
		require.NoError(t, err)
		decoded, err := DecodeSample(encoded)
		require.NoError(t, err)
		shards[0].Merge(decoded)
	}
	s := direct.Counts(today)
	require.Less(t, len(direct.hashes), maxCustomers)
	require.InEpsilon(t, customers, s.Get("tea").Popular, .02)
	require.InEpsilon(t, customers/4, s.Get("ham").Buyers, .02)
	require.Equal(t, s.products, shards[0].Counts(shards[0].Day()).products)
}
