package main

import (
	"fmt"
	"math/rand/v2"
	"strconv"

	"google.golang.org/protobuf/types/known/timestamppb"

	"footfall/messages/footfallv1"
)

// The events of the benchmarks are purchases with three lines, about 300 bytes each as protobuf.

const (
	shards = 64
	// batchEvents is the number of events in a message of the log.
	batchEvents = 100
	begin       = 1_483_290_000 // 2017-01-01, Unix seconds
)

var departments = [...]string{
	"GROCERY", "PRODUCE", "MEAT", "PASTRY", "DAIRY", "DELI", "FLORAL", "NUTRITION",
	"COSMETICS", "DRUG GM", "SEAFOOD", "SALAD BAR", "FROZEN", "TRAVEL & LEISURE", "SPIRITS", "GARDEN CENTER",
}

// eventGenerator makes n events over a number of days, for random customers.
type eventGenerator struct {
	rnd       *rand.Rand
	customers int
	i, n      int
	days      int
}

func newEventGenerator(customers, events, days int) *eventGenerator {
	return &eventGenerator{rnd: rand.New(rand.NewPCG(1, uint64(customers))), customers: customers, n: events, days: days}
}

func money(cents int) string {
	return fmt.Sprintf("%d.%02d", cents/100, cents%100)
}

// next makes the next event. Their times increase.
func (m *eventGenerator) next() *footfallv1.Event {
	r := m.rnd
	id := strconv.FormatUint(r.Uint64()>>20, 10)
	at := begin + int64(m.i)*int64(m.days)*86400/int64(m.n)
	m.i++
	lines := make([]*footfallv1.Line, 3)
	for j := range lines {
		lines[j] = &footfallv1.Line{
			ProductId: strconv.Itoa(1_000_000 + r.IntN(90_000)), Department: departments[r.IntN(len(departments))],
			Quantity: 1 + uint32(r.IntN(4)), Amount: money(50 + r.IntN(2000)), Discount: money(r.IntN(100)),
		}
	}
	return &footfallv1.Event{
		EventId:    "basket-of-the-benchmark-" + id,
		CustomerId: "household-" + strconv.Itoa(10_000_000+r.IntN(m.customers)),
		Time:       &timestamppb.Timestamp{Seconds: at, Nanos: int32(r.IntN(1e9))},
		Producer:   "till-0001-of-store-0423",
		Sequence:   uint64(m.i),
		Kind: &footfallv1.Event_Purchase{Purchase: &footfallv1.Purchase{
			BasketId: "31198459610-" + id, Currency: "USD", StoreId: "store-0423", Lines: lines,
		}},
	}
}

// shardMessage is a message for a shard's log: an encoded batch of events.
type shardMessage struct {
	shard  int
	events int
	body   []byte
}
