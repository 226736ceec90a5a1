package datasetstest

import (
	"cmp"
	"fmt"
	"hash/crc32"
	"slices"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"footfall/messages/footfallv1"
)

// fortnight is the time between two deliveries.
const fortnight = 14 * 24 * time.Hour

// Deliveries returns a history in which half of the customers have their shopping delivered from a
// time on: their purchases of two weeks come as one order, each on a day of their own. They buy as
// much as before, but a purchase yesterday now means that none comes this week. events are sorted
// by time, and so is the result. Events other than purchases are as before.
func Deliveries(events []*footfallv1.Event, from time.Time) []*footfallv1.Event {
	orders := map[string]*footfallv1.Event{}
	var out []*footfallv1.Event
	for _, ev := range events {
		hash := time.Duration(crc32.ChecksumIEEE([]byte(ev.GetCustomerId())))
		late := ev.GetTime().AsTime().Sub(from)
		if ev.GetPurchase() == nil || hash%2 == 0 || late < 0 {
			out = append(out, ev)
			continue
		}
		begin := (hash / 2 % 14) * 24 * time.Hour
		number := (late + begin) / fortnight
		id := fmt.Sprintf("delivery-%s-%d", ev.GetCustomerId(), number)
		order := orders[id]
		if order == nil {
			order = &footfallv1.Event{
				EventId: id, CustomerId: ev.GetCustomerId(), Time: timestamppb.New(from.Add((number+1)*fortnight - begin - time.Hour)),
				Kind: &footfallv1.Event_Purchase{Purchase: &footfallv1.Purchase{Currency: ev.GetPurchase().GetCurrency(), StoreId: ev.GetPurchase().GetStoreId()}},
			}
			orders[id], out = order, append(out, order)
		}
		order.GetPurchase().Lines = append(order.GetPurchase().GetLines(), ev.GetPurchase().GetLines()...)
	}
	slices.SortStableFunc(out, func(a, b *footfallv1.Event) int {
		return cmp.Compare(a.GetTime().AsTime().UnixNano(), b.GetTime().AsTime().UnixNano())
	})
	return out
}
