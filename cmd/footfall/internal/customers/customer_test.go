package customers

import (
	"testing"

	"github.com/stretchr/testify/require"

	"footfall/messages/footfallv1"
)

func TestFormatNextYear(t *testing.T) {
	require.Equal(t, "probably 1 to 4 shopping days and 20.00 to 95.00 USD in the next 365 days; on average 2.5 shopping days and 55.00 USD",
		formatNextYear(&footfallv1.Forecast{Orders: 2.5, OrdersLow: 1, OrdersHigh: 4, Revenue: "55.00", RevenueLow: "20.00", RevenueHigh: "95.00"}, "USD"))
	require.Equal(t, "probably no order in the next 365 days; on average 0.1 shopping days and 84.76 USD",
		formatNextYear(&footfallv1.Forecast{Orders: .1, Revenue: "84.76", RevenueLow: "0.00", RevenueHigh: "0.00"}, "USD"))
}
