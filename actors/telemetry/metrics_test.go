package telemetry

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"

	"footfall/behavior"
	"footfall/messages"
)

// TestDepartmentsAreBounded checks that the number of department labels is bounded, and that no
// counter decreases.
func TestDepartmentsAreBounded(t *testing.T) {
	m := &Metrics{}
	o := m.Observe(time.Unix(0, 0))
	before := map[string]float64{}
	collect := func() (sum float64, series int) {
		ch := make(chan prometheus.Metric, 1000)
		m.Collect(ch)
		close(ch)
		reg := prometheus.NewRegistry()
		require.NoError(t, reg.Register(fixed(ch)))
		families, err := reg.Gather()
		require.NoError(t, err)
		now := map[string]float64{}
		for _, f := range families {
			if !strings.HasPrefix(f.GetName(), "footfall_sales_total") {
				continue
			}
			for _, series := range f.GetMetric() {
				now[series.GetLabel()[0].GetValue()] = series.GetCounter().GetValue()
				sum += series.GetCounter().GetValue()
			}
		}
		for name, v := range before {
			require.GreaterOrEqual(t, now[name], v, name)
		}
		before = now
		return sum, len(now)
	}
	rnd := rand.New(rand.NewPCG(3, 4))
	total := 0.
	for round := range 20 {
		for range 200 {
			name := fmt.Sprintf("DEPARTMENT %d", rnd.IntN(2+round*40))
			o.Folded("1", &behavior.Event{
				Kind: behavior.Purchase, Spend: messages.MoneyScale / 4,
				// The second line is a returned bottle.
				Lines: []behavior.Line{{Department: name, Amount: messages.MoneyScale}, {Department: "DEPOSIT", Amount: -messages.MoneyScale / 4 * 3}},
			}, -1)
			total++
		}
		o.Close(time.Unix(0, 0))
		sum, series := collect()
		require.InDelta(t, total, sum, 1e-6)
		require.LessOrEqual(t, series, maxLabels+2)
	}
	_, series := collect()
	require.Equal(t, maxLabels+2, series)
}

// fixed is a collector of given metrics.
type fixed chan prometheus.Metric

func (fixed) Describe(chan<- *prometheus.Desc) {}
func (f fixed) Collect(out chan<- prometheus.Metric) {
	for m := range f {
		out <- m
	}
}

// TestRates checks that rates cover the last ten seconds.
func TestRates(t *testing.T) {
	o := (*Metrics)(nil).Observe(time.Unix(0, 0))
	for s := range 30 {
		o.Step(time.Unix(int64(s), 0), Work{Events: uint64(s * s), Busy: time.Duration(s) * 100 * time.Millisecond}, nil)
	}
	require.InDelta(t, (29*29-19*19)/10., o.Rates().Events, 1e-9)
	require.InDelta(t, .1, o.Rates().Busy, 1e-9)
}
