package reportstest

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"footfall/behavior"
	"footfall/behavior/catalogue"
	"footfall/internal/warehouse/reports"
	"footfall/messages"
	"footfall/messages/footfallv1"
)

// RandomShop returns a flushed shop in New York with [RandomEvents] and [RandomProducts]. It is noon
// on Wednesday, 18 March 2026. The same seed gives the same shop.
func RandomShop(t testing.TB, seed uint64, customers int, changes ...func(*reports.Options)) *Shop {
	zone, err := time.LoadLocation("America/New_York")
	require.NoError(t, err)
	s := NewShop(t, time.Date(2026, 3, 18, 12, 0, 0, 0, zone), changes...)
	s.Catalogue = catalogue.New(RandomProducts())
	events := RandomEvents(seed, customers, s.Now)
	// With two flushes, some withdrawals are in other files than the rows that they end.
	for half := range slices.Chunk(events, len(events)/2+1) {
		for _, ev := range half {
			s.Publish(ev)
		}
		s.Flush()
	}
	return s
}

// randomProducts is the number of products that random orders have.
const randomProducts = 20

// RandomProducts returns a catalogue for the products p0 to p19, with the categories k0 to k3 and
// the brands b0 to b2. It lacks p6 and p13. Some products have no name, category or brand.
func RandomProducts() (all []catalogue.Product) {
	for i := range randomProducts {
		if i%7 != 6 {
			all = append(all, catalogue.Product{
				ID: fmt.Sprint("p", i), Name: unless(i%9 == 4, "Product ", i), Department: departmentOf(i),
				Category: unless(i%5 == 4, "k", i%5), Brand: unless(i%4 == 3, "b", i%4),
			})
		}
	}
	return all
}

// departmentOf returns one of the departments d0 to d4, or none.
func departmentOf(product int) string { return unless(product%6 == 5, "d", product%6) }

func unless(missing bool, prefix string, n int) string {
	if missing {
		return ""
	}
	return fmt.Sprint(prefix, n)
}

// RandomEvents returns the events of the customers c0, c1, … in the two years before now, in the
// order of the log. A customer has about six orders, in the stores s0 to s2 and the channels web and
// app, or in none. There are discounts, shipping, tax, free and negative lines, refunds, voids,
// corrections, guests, merged IDs, and the attribute tier (gold, silver or none). The ID till is
// shared.
func RandomEvents(seed uint64, customers int, now time.Time) []*footfallv1.Event {
	g := &generator{Rand: rand.New(rand.NewPCG(seed, 0)), now: now}
	for i := range customers {
		g.addCustomer(i)
	}
	busy := g.moment(40)
	for range behavior.SharedOrders + 1 {
		g.add("till", busy).Kind = &footfallv1.Event_Purchase{Purchase: &footfallv1.Purchase{
			StoreId: "s0", Lines: []*footfallv1.Line{{ProductId: "p0", Department: departmentOf(0), Amount: "0.10"}},
		}}
	}
	for range 5 {
		g.addOrder("till", g.IntN(730), 0)
	}
	slices.SortStableFunc(g.events, func(a, b *footfallv1.Event) int { return a.GetTime().AsTime().Compare(b.GetTime().AsTime()) })
	return append(g.events, g.late...)
}

type generator struct {
	*rand.Rand
	now time.Time
	// late has the events that arrive after all others.
	events, late []*footfallv1.Event
}

// moment returns a time on an earlier day, or now. Many times have another date in UTC.
func (g *generator) moment(daysAgo int) time.Time {
	if daysAgo == 0 {
		return g.now
	}
	y, m, d := g.now.Date()
	return time.Date(y, m, d-daysAgo, g.IntN(24), g.IntN(60), 0, 0, g.now.Location())
}

func (g *generator) add(customer string, at time.Time) *footfallv1.Event {
	ev := &footfallv1.Event{CustomerId: customer, EventId: fmt.Sprint("e", len(g.events)), Time: timestamppb.New(at)}
	g.events = append(g.events, ev)
	return ev
}

func (g *generator) addCustomer(n int) {
	ids, first := []string{fmt.Sprint("c", n)}, g.IntN(730)
	last := first * g.IntN(2) * g.IntN(100) / 100 // half of the customers leave
	switch g.IntN(10) {
	case 0:
		ids = []string{fmt.Sprint(messages.GuestPrefix, n)}
	case 1:
		ids = append(ids, fmt.Sprint(messages.GuestPrefix, n))
		g.add(ids[1], g.moment(last)).Kind = &footfallv1.Event_Identify{Identify: &footfallv1.Identify{KnownAs: ids[0]}}
	case 2: // the record is under the ID that sorts first, which is not the visible one
		ids = append(ids, fmt.Sprint("account", n))
		g.add(ids[1], g.moment(last)).Kind = &footfallv1.Event_Identify{Identify: &footfallv1.Identify{KnownAs: ids[0], Merge: true}}
	}
	if tier := []string{"", "gold", "silver"}[g.IntN(3)]; tier != "" {
		g.add(ids[0], g.moment(first)).Kind = &footfallv1.Event_Profile{Profile: &footfallv1.Profile{Attributes: map[string]string{"tier": tier}}}
	}
	day, taste := first, g.IntN(randomProducts)
	for range 1 + g.IntN(1+g.IntN(20)) {
		if g.addOrder(ids[g.IntN(len(ids))], day, taste); g.IntN(8) > 0 {
			day = last + g.IntN(first-last+1)
		}
	}
}

// addOrder adds an order, and sometimes a refund, void or correction of it.
func (g *generator) addOrder(customer string, daysAgo, taste int) {
	order, p := g.add(customer, g.moment(daysAgo)), g.purchase(taste)
	order.Kind = &footfallv1.Event_Purchase{Purchase: p}
	refund := func(r *footfallv1.Refund) {
		g.add(customer, g.moment(max(0, daysAgo-1-g.IntN(40)))).Kind = &footfallv1.Event_Refund{Refund: r}
	}
	switch again, line := proto.CloneOf(order), p.GetLines()[0]; g.IntN(30) {
	case 0:
		refund(&footfallv1.Refund{BasketId: order.GetEventId(), Amount: "500"}) // all of it
	case 1:
		refund(&footfallv1.Refund{BasketId: order.GetEventId(), Amount: "1.37"})
	case 2:
		refund(&footfallv1.Refund{Amount: "4.00"})
	case 3, 4:
		refund(&footfallv1.Refund{BasketId: order.GetEventId(), Amount: line.GetAmount(), Lines: []*footfallv1.Line{line}})
	case 5:
		refund(&footfallv1.Refund{BasketId: order.GetEventId(), Amount: "0.50", Lines: []*footfallv1.Line{{ProductId: line.GetProductId(), Quantity: 1, Amount: "0.50"}}})
	case 6:
		again.Kind = &footfallv1.Event_Void{Void: &footfallv1.Void{}}
		g.late = append(g.late, again)
	case 7, 8:
		again.Revision, again.Time = new(uint32(2)), timestamppb.New(g.moment(max(0, daysAgo-g.IntN(40))))
		again.Kind = &footfallv1.Event_Purchase{Purchase: g.purchase(taste)}
		g.late = append(g.late, again)
	case 9:
		g.late = append(g.late, again)
	}
}

// purchase returns an order that often has the product taste, or one of the next two.
func (g *generator) purchase(taste int) *footfallv1.Purchase {
	p := &footfallv1.Purchase{StoreId: unless(g.IntN(8) == 0, "s", (taste+g.IntN(2))%3), Channel: []string{"", "web", "app"}[g.IntN(3)]}
	if p.GetChannel() == "web" {
		p.Shipping, p.Tax = "3.90", fmt.Sprint(g.IntN(3), ".70")
	}
	for i := range 1 + g.IntN(4) {
		product := []int{(taste + g.IntN(3)) % randomProducts, g.IntN(1 + g.IntN(randomProducts))}[g.IntN(2)]
		l := &footfallv1.Line{
			ProductId: fmt.Sprint("p", product), Department: departmentOf(product), Quantity: uint32(g.IntN(4)),
			Amount: fmt.Sprintf("%d.%02d", 2+g.IntN(30), g.IntN(100)), Discount: unless(g.IntN(4) > 0, "1.", g.IntN(10)),
		}
		switch draw := g.IntN(30); {
		case draw == 0:
			l.QuantityThousandths = 250
		case draw == 1 && i > 0:
			l.Amount = "0"
		case draw == 2 && i == 1:
			l.Amount = "-1.50"
		}
		p.Lines = append(p.Lines, l)
	}
	return p
}

// Order is an order as the fold has it, for the naive models of tests.
type Order struct {
	behavior.Order
	// Customer is the visible ID. IsCustomer is false for guests and shared IDs.
	Customer   string
	IsCustomer bool
	Record     behavior.Record
	// Items has all line items, also fully refunded ones.
	Items []behavior.OrderLine
}

// Orders returns all orders by time, also fully refunded ones: see [behavior.Order.Counts].
func (s *Shop) Orders() (all []Order) {
	for id, h := range s.Histories() {
		for _, o := range h.Orders(nil) {
			all = append(all, Order{o, cmp.Or(h.Record.KnownAs(), id), !strings.HasPrefix(id, messages.GuestPrefix) && !h.Record.Shared(), h.Record, o.Lines(nil)})
		}
	}
	slices.SortFunc(all, func(a, b Order) int {
		return cmp.Or(cmp.Compare(a.Time, b.Time), strings.Compare(a.EventID, b.EventID))
	})
	return all
}
