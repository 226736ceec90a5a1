package customers

import (
	"testing"

	"github.com/stretchr/testify/require"

	"footfall/messages"
)

func TestDescribeEvent(t *testing.T) {
	for event, want := range map[string]string{
		`{"purchase":{"lines":[{"amount":5},{"amount":-1.5}]}}`: "3.50 for 2 lines",
		`{"cart_add":{"product_id":"7"}}`:                       "1 × 7",
		`{"cart_remove":{"product_id":"7","quantity":0.25}}`:    "0.25 × 7",
		`{"void":{}}`:                "withdraws the purchase",
		`{"void":{"kind":"refund"}}`: "withdraws the refund",
		`{"consent":{"purpose":"email","granted":true}}`:  "email granted",
		`{"consent":{"purpose":"email","granted":false}}`: "email refused",
	} {
		ev, invalid := messages.DecodeJSONEvent([]byte(event))
		require.Nil(t, invalid)
		require.Equal(t, want, describeEvent(ev, nil))
	}
}
