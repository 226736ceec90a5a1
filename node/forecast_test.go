package node

import (
	"fmt"
	"math/rand/v2"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"footfall/messages/footfallv1"
)

// TestForecast learns from 300 customers, of whom the first come most often, and asks what to
// expect of them.
func TestForecast(t *testing.T) {
	c := testConfig(t.TempDir())
	n := startNode(t, c)
	ask := func(id string) *footfallv1.Forecast {
		one, err := n.GetCustomer(t.Context(), &footfallv1.GetCustomerRequest{CustomerId: id, Forecast: true})
		require.NoError(t, err)
		return one.GetNextYear()
	}
	n.publish(t, purchase("c0", "first", monday, "20"))
	n.waitIdle(t)
	require.Nil(t, ask("c0"), "nobody has come back yet")

	rnd := rand.New(rand.NewPCG(1, 2))
	var events []*footfallv1.Event
	for i := range 300 {
		for day := rnd.IntN(20); day < 300 && rnd.IntN(40) > 0; day += 1 + rnd.IntN(4+i/2) {
			events = append(events, purchase("c"+strconv.Itoa(i), fmt.Sprint(i, "/", day), monday.AddDate(0, 0, day), strconv.Itoa(10+rnd.IntN(20))))
		}
	}
	n.publish(t, events...)
	require.Eventually(t, func() bool { return ask("c0") != nil }, 20*time.Second, 20*time.Millisecond)

	list, err := n.ListCustomers(t.Context(), &footfallv1.ListCustomersRequest{Where: "expected_spend > 0 && expected_orders > 1", Order: "expected_orders", Count: true})
	require.NoError(t, err)
	require.Greater(t, list.GetTotal(), uint64(50))
	best, last := ask(list.GetCustomers()[0].GetCustomerId()), ask(list.GetCustomers()[99].GetCustomerId())
	require.Greater(t, best.GetOrders(), last.GetOrders())
	require.LessOrEqual(t, float64(best.GetOrdersLow()), best.GetOrders())
	require.GreaterOrEqual(t, float64(best.GetOrdersHigh()), best.GetOrders())
	require.Regexp(t, `^\d+\.\d\d$`, best.GetRevenueLow())

	id := list.GetCustomers()[0].GetCustomerId()
	explained, err := n.GetCustomer(t.Context(), &footfallv1.GetCustomerRequest{CustomerId: id, Explain: "return_probability"})
	require.NoError(t, err)
	require.Equal(t, explained.GetReturnForecast().GetReturnProbability(), explained.GetExplanation().GetValue())
	require.NotEmpty(t, explained.GetExplanation().GetReasons(), "the fitted chance is explained without a model")

	n.stop(t)
	n = startNode(t, c)
	require.Equal(t, best.String(), ask(id).String(), "a new process has the parameters at once")
}
