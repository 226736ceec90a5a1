package api

import (
	"context"
	"math"

	"footfall/behavior"
	"footfall/messages"
	"footfall/messages/footfallv1"
)

// GetShop implements the gRPC service.
func (s *Customers) GetShop(context.Context, *footfallv1.GetShopRequest) (*footfallv1.Shop, error) {
	shop := s.host.Shop()
	amount := func(v float64) string {
		if v == 0 {
			return ""
		}
		return messages.FormatMoney(int64(math.Round(v * messages.MoneyScale)))
	}
	out := &footfallv1.Shop{
		CycleDays: uint32(shop.Cycle), ShortHorizonDays: uint32(shop.Short()), HorizonDays: uint32(shop.Long),
		Basis: string(shop.Basis), Description: shop.Describe(),
		OrderValue: amount(shop.OrderValue), TopSpend: amount(shop.TopSpend), Currency: s.id.Currency,
		Buyers: uint32(shop.Buyers), RepeatBuyers: uint32(shop.RepeatBuyers), HistoryDays: uint32(shop.HistoryDays),
	}
	if shop.Buyers > 0 {
		out.AsOf = behavior.FormatDate(shop.LastDay)
	}
	return out, nil
}
