package orders_test

import (
	"footfall/internal/datasets/orders"
	"footfall/internal/datasets/orders/propose"
)

func init() { orders.Propose = propose.Propose }
