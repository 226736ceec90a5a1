package reports

import (
	"context"
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/stretchr/testify/require"

	"footfall/behavior/value"
)

func TestValue(t *testing.T) {
	rnd := rand.New(rand.NewPCG(1, 2))
	var customers []*Customer
	var spent int64
	for i := range 2000 {
		c := &Customer{ID: fmt.Sprint("c", i)}
		for day := lastDay - int32(rnd.IntN(600)); day <= lastDay; day += int32(rnd.IntN(2 + i/10)) {
			c.Orders = append(c.Orders, Order{Day: day, Paid: Money(rnd.IntN(500_000))})
			if day > lastDay-365 {
				spent += int64(c.Orders[len(c.Orders)-1].Paid)
			}
			if rnd.IntN(20) == 0 {
				break
			}
		}
		customers = append(customers, c)
	}
	h := HistoryOf(lastDay, customers...)
	q := &Query{Today: lastDay, Cube: func(ctx context.Context, name string, more Parameters) (Cube, error) {
		return lifetimeValue.Cubes[name](ctx, h, more)
	}}
	none, err := lifetimeValue.Table(t.Context(), q)
	require.NoError(t, err)
	require.Empty(t, none.Rows)
	require.Contains(t, none.Notes[0], "100 customers")

	h.Value = &value.Model{R: .5, Alpha: 6, A: .8, B: 3, P: 4, Q: 4, V: 20}
	table, err := lifetimeValue.Table(t.Context(), q)
	require.NoError(t, err)
	require.Len(t, table.Rows, 6)
	var counted, lastYear int64
	shares := 0.0
	for i, row := range table.Rows {
		require.Len(t, row, len(table.Columns))
		counted += row[1].(int64)
		shares += row[5].(float64)
		lastYear += int64(row[6].(Money))
		if i > 0 {
			require.Less(t, row[0], table.Rows[i-1][0])
		}
		require.GreaterOrEqual(t, float64(counted)/2000, valueShares[i])
		t.Log(row...)
	}
	require.EqualValues(t, 2000, counted)
	require.InDelta(t, 1, shares, 1e-9)
	require.Equal(t, spent, lastYear)
	require.Regexp(t, `^expected_spend >= \d+$`, table.Rows[0][7])
	require.Regexp(t, `^purchases > 0 && expected_spend < \d+$`, table.Rows[5][7])
}

func TestStep(t *testing.T) {
	for amount, want := range map[float64]int{0: 0, .9: 0, 9.9: 9, 99.9: 99, 100: 100, 1234: 1200, 98_765: 98_000} {
		require.Equal(t, want, step(amount), amount)
	}
}
