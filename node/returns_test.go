package node

import (
	"cmp"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"footfall/actors/fold"
	"footfall/behavior"
	"footfall/behavior/value"
	"footfall/deploy/local"
	"footfall/internal/datasets/datasetstest"
	"footfall/messages/footfallv1"
	"footfall/node/config"
)

// TestWhoLeaves imports real shops up to some days, and compares return_probability and the audience
// about_to_leave with what followed. docs/design/decisions/returns.md has the figures that it logs.
func TestWhoLeaves(t *testing.T) {
	local.SkipUnlessHeavy(t)
	for name, cutOffs := range map[string][]string{
		"completejourney": {"2017-06-30", "2017-09-30", "2017-11-30"},
		"cdnow":           {"1997-06-30", "1997-09-30", "1997-12-30"},
	} {
		data := datasetstest.Open(t, name)
		cal, days := behavior.NewCalendar(data.Location), map[string][]int32{}
		for ev, err := range data.Events(t.Context()) {
			require.NoError(t, err)
			if id := ev.GetCustomerId(); ev.GetPurchase() != nil {
				days[id] = slices.Compact(append(days[id], cal.DayOf(ev.GetTime().AsTime())))
			}
		}
		for _, date := range cutOffs {
			t.Run(name+"/"+date, func(t *testing.T) {
				cutOff, err := behavior.ParseDate(date)
				require.NoError(t, err)
				n := importDays(t, days, cutOff)
				require.LessOrEqual(t, cutOff+int32(n.host.Shop().Long), data.LastDay, "the outcomes are not known")
				checkLeavers(t, n, days, cutOff)
			})
		}
	}
}

// TestNobodyLeaves imports a shop like the benchmarks', whose customers buy at constant rates.
func TestNobodyLeaves(t *testing.T) {
	local.SkipUnlessHeavy(t)
	const customers, orders, length = 20_000, 120_000, 730
	rnd, days := rand.New(rand.NewPCG(1, 2)), map[string][]int32{}
	for i := range orders {
		id := strconv.Itoa(int(customers * math.Pow(rnd.Float64(), 1.7)))
		days[id] = slices.Compact(append(days[id], int32(i*length/orders)))
	}
	n := importDays(t, days, length-1)
	frequent, members := listChances(t, n, "purchases >= 50"), listChances(t, n, `"about_to_leave" in audiences`)
	require.Greater(t, len(frequent), 20)
	lowest := 1.
	for _, chance := range frequent {
		lowest = min(lowest, chance)
	}
	t.Logf("horizon %d: %d customers with 50 orders get %.4f or more; %d are about to leave", n.host.Shop().Long, len(frequent), lowest, len(members))
	require.Greater(t, lowest, .9)
	require.Less(t, len(members), customers/100)
}

// importDays starts a node with the default shards and clock, and imports an order for each shopping
// day up to a cut-off, which becomes yesterday.
func importDays(t *testing.T, days map[string][]int32, cutOff int32) *testNode {
	c, defaults := testConfig(t.TempDir()), config.Default()
	c.Shards, c.Clock, c.CheckpointInterval = defaults.Shards, defaults.Clock, defaults.CheckpointInterval
	n, yesterday := startNode(t, c), time.Now().UTC().Truncate(24*time.Hour).Add(-12*time.Hour)
	var events []*footfallv1.Event
	for id, own := range days {
		for _, day := range own {
			if day <= cutOff {
				ev := purchase(id, strconv.Itoa(int(day)), yesterday.AddDate(0, 0, int(day-cutOff)), strconv.Itoa(10+len(events)%40))
				ev.Producer, ev.Sequence = fold.ImportProducer+"x", uint64(len(events)+1)
				events = append(events, ev)
			}
		}
	}
	for batch := range slices.Chunk(events, 5000) {
		n.publish(t, batch...)
	}
	n.waitIdle(t)
	return n
}

// listChances returns the return_probability of the customers who match a rule.
func listChances(t *testing.T, n *testNode, where string) map[string]float64 {
	out := map[string]float64{}
	for r := (&footfallv1.ListCustomersRequest{Where: where, Order: "return_probability", Unsorted: true, Limit: 2000}); ; {
		list, err := n.ListCustomers(t.Context(), r)
		require.NoError(t, err)
		for _, c := range list.GetCustomers() {
			out[c.GetCustomerId()] = c.GetOrder()
		}
		if r.Page = list.GetNextPage(); r.GetPage() == "" {
			return out
		}
	}
}

// outcome has the forecasts for a customer, and 1 in left if no order came within the horizon.
type outcome struct {
	chance, byBGNBD, away, left float64
	member                      bool
}

func checkLeavers(t *testing.T, n *testNode, days map[string][]int32, cutOff int32) {
	shop, isMember := n.host.Shop(), listChances(t, n, `"about_to_leave" in audiences`)
	var all, regulars, members []outcome
	for id, chance := range listChances(t, n, "purchases > 0") {
		own := days[id]
		known, _ := slices.BinarySearch(own, cutOff+1)
		b := value.Buyer{Repeats: int32(known - 1), Last: own[known-1] - own[0], Age: cutOff - own[0]}
		o := outcome{chance: chance, byBGNBD: chanceByBGNBD(shop.Value, b, shop.Long), away: float64(b.Age - b.Last), left: 1}
		if known < len(own) && own[known] <= cutOff+int32(shop.Long) {
			o.left = 0
		}
		if _, o.member = isMember[id]; o.member {
			members = append(members, o)
		}
		if all = append(all, o); known >= 4 && int(o.away) <= 2*shop.Long {
			regulars = append(regulars, o)
		} else {
			require.False(t, o.member, "%s is no regular customer", id)
		}
	}
	rnd := rand.New(rand.NewPCG(1, 2))
	figures := fmt.Sprintf("horizon %d, %d members of %d regulars, left %.3f", shop.Long, len(members), len(regulars), shareLeft(members))
	for name, rank := range map[string]func(outcome) float64{
		"recency": func(o outcome) float64 { return -o.away }, "BG/NBD": func(o outcome) float64 { return o.byBGNBD },
	} {
		leads, drawn := make([]float64, 400), make([]outcome, len(regulars))
		for i := range leads {
			for k := range drawn {
				drawn[k] = regulars[rnd.IntN(len(regulars))]
			}
			leads[i] = leadOver(drawn, rank)
		}
		slices.Sort(leads)
		low, high := leads[len(leads)/40], leads[len(leads)-1-len(leads)/40]
		t.Logf("by %s %.3f (lead %+.3f to %+.3f)", name, shareLeft(members)-leadOver(regulars, rank), low, high)
		assert.GreaterOrEqual(t, high, 0., "worse than %s", name)
	}
	t.Logf("%s, calibration error %.3f, of members %.3f", figures, calibrationError(all), calibrationError(members))
	assert.GreaterOrEqual(t, 20*len(members), len(regulars))
	assert.LessOrEqual(t, calibrationError(all), .03)
	assert.LessOrEqual(t, calibrationError(members), .07)

	assert.Empty(t, listChances(t, n, "expected_orders < return_probability - 0.03"), "the two forecasts agree")

	// The audience's list begins with the most money at stake, and a profile has the same numbers.
	list, err := footfallv1.NewAudienceServiceClient(n.conn).ListAudienceCustomers(t.Context(), &footfallv1.ListAudienceCustomersRequest{Name: "about_to_leave"})
	require.NoError(t, err)
	require.True(t, slices.IsSortedFunc(list.GetCustomers(), func(a, b *footfallv1.ListedCustomer) int { return cmp.Compare(b.GetOrder(), a.GetOrder()) }))
	first := list.GetCustomers()[0]
	profile, err := n.GetCustomer(t.Context(), &footfallv1.GetCustomerRequest{CustomerId: first.GetCustomerId()})
	require.NoError(t, err)
	f := profile.GetReturnForecast()
	require.Equal(t, []any{isMember[first.GetCustomerId()], fmt.Sprintf("%.2f", first.GetOrder()), uint32(shop.Long), "fit"},
		[]any{f.GetReturnProbability(), f.GetMoneyAtStake(), f.GetHorizonDays(), f.GetSource()})
}

// chanceByBGNBD returns the chance of an order within some days, by Fader, Hardie and Lee.
func chanceByBGNBD(m *value.Model, b value.Buyer, days int) float64 {
	x, now := float64(b.Repeats), 7*m.Alpha+float64(b.Age)
	stopped := m.A / (m.B + x - 1) * math.Pow(now/(7*m.Alpha+float64(b.Last)), m.R+x)
	return (1 - math.Pow(now/(now+float64(days)), m.R+x)) / (1 + stopped)
}

func shareLeft(some []outcome) (share float64) {
	for _, o := range some {
		share += o.left / float64(len(some))
	}
	return share
}

// leadOver returns the share of the members who left, less the share of as many regulars of lowest rank.
func leadOver(regulars []outcome, rank func(outcome) float64) float64 {
	members := slices.DeleteFunc(slices.Clone(regulars), func(o outcome) bool { return !o.member })
	ranked := slices.SortedFunc(slices.Values(regulars), func(a, b outcome) int { return cmp.Compare(rank(a), rank(b)) })
	return shareLeft(members) - shareLeft(ranked[:len(members)])
}

// calibrationError returns the expected calibration error, with ten bins of equal width.
func calibrationError(some []outcome) (sum float64) {
	var bins [10]float64
	for _, o := range some {
		bins[min(9, int(10*o.chance))] += o.chance - (1 - o.left)
	}
	for _, difference := range bins {
		sum += math.Abs(difference) / float64(len(some))
	}
	return sum
}
