package chaos

import (
	"testing"

	"github.com/anishathalye/porcupine"
	"github.com/stretchr/testify/require"
)

// The checker accepts histories that are possible, and rejects others.
func TestModel(t *testing.T) {
	order := func(i int) change { return change{adds: 1 << i} }
	correction := func(i int) change { return change{adds: 1 << (perCustomer + i)} }
	void := func(orders set) change { return change{withdraws: orders} }
	hide := func(c change) change { return change{hides: c.adds} }
	type writes map[change]*write
	const corrected = 1 << perCustomer
	for _, tt := range []struct {
		name   string
		writes writes
		reads  []read
		want   porcupine.CheckResult
	}{
		{"no event", nil, []read{{called: 1, returned: 2}}, porcupine.Ok},
		{"an answer includes an event", writes{order(0): {called: 1}}, []read{{called: 3, returned: 4, orders: 0b1}}, porcupine.Ok},
		{"only a later answer includes a confirmed event", writes{order(0): {called: 1}}, []read{{called: 3, returned: 4}, {called: 5, returned: 6, orders: 0b1}}, porcupine.Ok},
		{"an event disappears", writes{order(0): {called: 1}}, []read{{called: 3, returned: 4, orders: 0b1}, {called: 5, returned: 6}}, porcupine.Illegal},
		{"concurrent answers differ", writes{order(0): {called: 1}}, []read{{called: 3, returned: 7, orders: 0b1}, {called: 5, returned: 6}}, porcupine.Ok},
		{"an answer includes an event that is sent later", writes{order(0): {called: 5}}, []read{{called: 1, returned: 2, orders: 0b1}}, porcupine.Illegal},
		{"answers contradict each other about the order", writes{order(0): {called: 1}, order(1): {called: 1}}, []read{{called: 3, returned: 4, orders: 0b01}, {called: 5, returned: 6, orders: 0b10}}, porcupine.Illegal},
		{"an unconfirmed event was accepted", writes{order(0): {called: 1}}, []read{{called: 3, returned: 4}, {called: 9, returned: 10, orders: 0b1}}, porcupine.Ok},
		{"an unconfirmed event was not accepted", writes{order(0): {called: 1}}, []read{{called: 9, returned: 10}}, porcupine.Ok},
		{"a correction replaces its order", writes{order(0): {called: 1}, correction(0): {called: 1}}, []read{{called: 3, returned: 4, orders: 0b1}, {called: 5, returned: 6, orders: corrected}}, porcupine.Ok},
		{"the order comes back after its correction", writes{order(0): {called: 1}, correction(0): {called: 1}}, []read{{called: 3, returned: 4, orders: corrected}, {called: 5, returned: 6, orders: 0b1}}, porcupine.Illegal},
		{"an order counts beside its correction", writes{order(0): {called: 1}, correction(0): {called: 1}}, []read{{called: 3, returned: 4, orders: corrected | 0b1}}, porcupine.Illegal},
		{"orders are withdrawn", writes{order(0): {called: 1}, order(1): {called: 1}, void(0b11): {called: 1}}, []read{{called: 3, returned: 4, orders: 0b11}, {called: 5, returned: 6}}, porcupine.Ok},
		{"one of two orders is withdrawn alone", writes{order(0): {called: 1}, order(1): {called: 1}, void(0b11): {called: 1}}, []read{{called: 3, returned: 4, orders: 0b11}, {called: 5, returned: 6, orders: 0b10}}, porcupine.Illegal},
		{"a withdrawn order comes back", writes{order(0): {called: 1}, void(0b1): {called: 1}}, []read{{called: 3, returned: 4, orders: 0b1}, {called: 5, returned: 6}, {called: 7, returned: 8, orders: 0b1}}, porcupine.Illegal},
		{"an order is withdrawn before the void is sent", writes{order(0): {called: 1}, void(0b1): {called: 7}}, []read{{called: 3, returned: 4, orders: 0b1}, {called: 5, returned: 6}}, porcupine.Illegal},
		{"a retract brings the order back", writes{order(0): {called: 1}, correction(0): {called: 1}, hide(correction(0)): {called: 1}}, []read{{called: 3, returned: 4, orders: corrected}, {called: 5, returned: 6, orders: 0b1}}, porcupine.Ok},
		{"a retracted restatement comes back", writes{order(0): {called: 1}, correction(0): {called: 1}, hide(correction(0)): {called: 1}}, []read{{called: 3, returned: 4, orders: corrected}, {called: 5, returned: 6, orders: 0b1}, {called: 7, returned: 8, orders: corrected}}, porcupine.Illegal},
		{"a restatement ends a void", writes{order(0): {called: 1}, hide(order(0)): {called: 1}, correction(0): {called: 1}}, []read{{called: 3, returned: 4, orders: 0b1}, {called: 5, returned: 6}, {called: 7, returned: 8, orders: corrected}}, porcupine.Ok},
		{"the void comes back after a restatement", writes{order(0): {called: 1}, hide(order(0)): {called: 1}, correction(0): {called: 1}}, []read{{called: 3, returned: 4, orders: 0b1}, {called: 5, returned: 6, orders: corrected}, {called: 7, returned: 8}}, porcupine.Illegal},
		{"a void that no answer shows", writes{order(0): {called: 1}, void(0b1): {called: 1}}, []read{{called: 3, returned: 4, orders: 0b1}}, porcupine.Ok},
	} {
		t.Run(tt.name, func(t *testing.T) {
			p := &record{writes: tt.writes, reads: tt.reads}
			result, _ := porcupine.CheckOperationsVerbose(model, p.operations(), checkLimit)
			require.Equal(t, tt.want, result, "%s", p)
		})
	}
}
