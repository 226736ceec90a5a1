package value_test

import (
	"math"
	"math/rand/v2"
	"testing"

	"github.com/stretchr/testify/require"

	"footfall/behavior/cycle"
	"footfall/behavior/value"
)

// steadyShop returns a year of customers who buy every 40 days on average, and stop with a chance
// after each order.
func steadyShop(stop float64) (customers [][]int32) {
	rnd := rand.New(rand.NewPCG(1, 2))
	for range 1000 {
		days := []int32{rnd.Int32N(100)}
		for day, active := days[0]+1, rnd.Float64() >= stop; day <= 365 && active; day++ {
			if rnd.IntN(40) == 0 {
				days, active = append(days, day), rnd.Float64() >= stop
			}
		}
		customers = append(customers, days)
	}
	return customers
}

func TestFitReturnsFindsTheTruth(t *testing.T) {
	days, stays := []int32{50, 90, 130, 170, 210}, math.Pow(39./40, 28)
	for _, stop := range []float64{0, .2} {
		m := value.FitReturns(steadyShop(stop), 365, cycle.Default)
		require.False(t, m.Assumed)
		for _, away := range []int32{0, 30, 90} {
			active := (1 - stop) * math.Pow(39./40, float64(away))
			require.InDelta(t, active/(active+stop)*(1-stays), m.ProbabilityOf(days, 210+away), .07, "stop %v, away %d", stop, away)
		}
	}
}

// In a shop whose customers keep a rhythm, two missed orders mean that a customer has left.
func TestFitReturnsFindsRhythms(t *testing.T) {
	for gap, h := range map[float64]cycle.Horizons{7: {Cycle: 7, Long: 14}, 30: {Cycle: 28, Long: 56}} {
		rnd, today := rand.New(rand.NewPCG(1, 2)), int32(12*gap)
		customers := make([][]int32, 240)
		for i := range customers {
			end := float64(today)
			if i%6 == 0 {
				end -= gap * (3 + 2*rnd.Float64())
			}
			own := gap * (.6 + .8*rnd.Float64())
			for day := own * rnd.Float64(); day < end; day += own * (.6 + .8*rnd.Float64()) {
				customers[i] = append(customers[i], int32(day))
			}
		}
		m, days := value.FitReturns(customers, today, h), customers[1]
		last := days[len(days)-1]
		require.Greater(t, m.ProbabilityOf(days, last+int32(gap/2)), .85)
		require.Less(t, m.ProbabilityOf(days, last+int32(3*gap)), .3)
	}
}

// Neither later orders nor the silence after an old export, with a test order today, change a fit.
func TestFitReturnsEndsWithTheHistory(t *testing.T) {
	shop := steadyShop(.2)
	fresh := value.FitReturns(shop, 365, cycle.Default)
	shop = append(shop, []int32{900})
	require.Equal(t, fresh, value.FitReturns(shop, 365, cycle.Default))
	require.Equal(t, fresh.Weights, value.FitReturns(shop, 900, cycle.Default).Weights)
}

func TestFitReturnsWithoutRepeatBuyers(t *testing.T) {
	var once [][]int32
	for day := range int32(300) {
		once = append(once, []int32{day})
	}
	m := value.FitReturns(once, 299, cycle.Default)
	require.True(t, m.Assumed)
	require.Less(t, m.ProbabilityOf([]int32{299}, 299), .1, "nobody comes back to this shop")
	require.InDelta(t, .5, value.FitReturns(nil, 0, cycle.Default).ProbabilityOf([]int32{0}, 0), .2)
}

// BG/NBD gives up on a frequent buyer after a long gap.
func TestExpectedOrdersAreAtLeastTheChanceOfComingBack(t *testing.T) {
	shop := &value.Shop{Value: &value.Model{R: 1, Alpha: 2, A: 1, B: 9, P: 2, Q: 3, V: 20, Tail: .1}, Returns: value.FitReturns(nil, 0, cycle.Default)}
	var days []int32
	for i := range int32(50) {
		days = append(days, 3*i)
	}
	b, chance := value.Buyer{Repeats: 49, Last: 147, Age: 240, Spend: 49e5}, shop.Returns.ProbabilityOf(days, 240)
	require.Less(t, shop.Value.Orders(b, value.Year), chance/10)
	f := shop.Forecast(b)
	require.Greater(t, f.Orders, chance)
	require.Equal(t, shop.ExpectedOrders(b), f.Orders)
	require.Positive(t, f.HighOrders)
	require.Positive(t, f.HighRevenue)
}
