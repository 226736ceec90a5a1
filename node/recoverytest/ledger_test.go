package recoverytest_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"footfall/messages/footfallv1"
)

const (
	day = 24 * time.Hour
	// The imported history: each customer has bought about twice a year.
	importedCustomers, importedYears = 1000, 3
	catalogueSize                    = 20
)

// ledger is the independent count: it invents what happens in a furniture shop, and knows the state
// that must result. It is not safe for concurrent use.
//
// After the import, a customer takes part in one story at most, in which they can enter each
// audience once. So a second entry is always a fault.
type ledger struct {
	random    *rand.Rand
	start     time.Time
	customers []*customer
	// idle are the imported customers without a story so far.
	idle []*customer
	// returnable are live orders that may still get a refund, oldest first.
	returnable []*order
	// brands is the catalogue, by product ID.
	brands  map[string]string
	numbers int
}

// customer is a person.
type customer struct {
	// id is the visible ID, and aliases are the IDs that were merged into it.
	id      string
	aliases []string
	orders  []*order
	// consents is the consent to e-mail. A merged customer lives on in another one.
	consents, merged, erased bool
}

// order is an order with one line item. Amounts are in cents.
type order struct {
	number, buyer, product string
	time                   time.Time
	amount, refunded       int
}

func newLedger() *ledger {
	l := &ledger{random: rand.New(rand.NewPCG(1, 2)), start: time.Now().UTC(), brands: map[string]string{}}
	for i := range catalogueSize {
		l.brands[productID(i)] = []string{"Acme", "Birch", "Cedar"}[i%3]
	}
	for range importedCustomers {
		c := l.newCustomer()
		c.consents = l.random.IntN(3) > 0
		for range 1 + l.random.IntN(4*importedYears-1) {
			// The half day keeps every order far from the edge of "a year ago" while a test runs.
			age := time.Duration(3+l.random.IntN(365*importedYears))*day + day/2
			l.newOrder(c, c.id, l.start.Add(-age))
		}
	}
	l.idle = slices.Clone(l.customers)
	return l
}

func productID(i int) string { return fmt.Sprintf("sku-%02d", i) }

func dollars(cents int) string { return fmt.Sprintf("%d.%02d", cents/100, cents%100) }

func (l *ledger) newID(prefix string) string {
	l.numbers++
	return fmt.Sprintf("%s%06d", prefix, l.numbers)
}

func (l *ledger) newCustomer() *customer {
	c := &customer{id: l.newID("c")}
	l.customers = append(l.customers, c)
	return c
}

func (l *ledger) newOrder(c *customer, buyer string, at time.Time) *order {
	o := &order{
		number: l.newID("o"), buyer: buyer, product: productID(l.random.IntN(catalogueSize)),
		time: at.Truncate(time.Second), amount: 2000 + l.random.IntN(30000),
	}
	c.orders = append(c.orders, o)
	return o
}

// take removes the first idle customer that matches.
func (l *ledger) take(matches func(*customer) bool) *customer {
	i := slices.IndexFunc(l.idle, matches)
	c := l.idle[i]
	l.idle = slices.Delete(l.idle, i, i+1)
	return c
}

func anyCustomer(*customer) bool { return true }

// ordersCSV returns the shop's export of all orders.
func (l *ledger) ordersCSV() string {
	var b strings.Builder
	b.WriteString("order_id,customer_id,order_date,product_id,amount\n")
	for _, c := range l.customers {
		for _, o := range c.orders {
			fmt.Fprintf(&b, "%s,%s,%s,%s,%s\n", o.number, o.buyer, o.time.Format(time.RFC3339), o.product, dollars(o.amount))
		}
	}
	return b.String()
}

// productsCSV returns the shop's export of the catalogue.
func (l *ledger) productsCSV() string {
	var b strings.Builder
	b.WriteString("sku,name,brand\n")
	for i := range catalogueSize {
		fmt.Fprintf(&b, "%s,Chair %d,%s\n", productID(i), i, l.brands[productID(i)])
	}
	return b.String()
}

// nextStory records what happens next in the shop, and returns its events.
func (l *ledger) nextStory() []*footfallv1.Event {
	chance := l.random.IntN(100)
	switch {
	case chance < 10 && len(l.returnable) > 20: // a live order from a while ago
		o := l.returnable[0]
		l.returnable = l.returnable[1:]
		return []*footfallv1.Event{l.refund(o, o.amount/2)}
	case chance < 25 || len(l.idle) < 2:
		c := l.newCustomer()
		return []*footfallv1.Event{l.decide(c, true, time.Now()), l.buy(c)}
	}
	c := l.take(anyCustomer)
	switch old := c.orders[0]; {
	case chance < 60:
		return []*footfallv1.Event{l.buy(c)}
	case chance < 68:
		return []*footfallv1.Event{l.refund(old, old.amount)}
	case chance < 76:
		old.amount += 15000
		correction := old.purchase()
		correction.Revision = new(uint32(2))
		return []*footfallv1.Event{correction}
	case chance < 86:
		return []*footfallv1.Event{l.decide(c, !c.consents, time.Now())}
	case chance < 94: // a guest buys, then logs in
		guest := l.newID("guest:")
		c.aliases = append(c.aliases, guest)
		return []*footfallv1.Event{l.newOrder(c, guest, time.Now()).purchase(), l.identify(guest, c.id, false)}
	default:
		return l.merge(l.take(anyCustomer), c)
	}
}

func (l *ledger) buy(c *customer) *footfallv1.Event {
	o := l.newOrder(c, c.id, time.Now())
	l.returnable = append(l.returnable, o)
	return o.purchase()
}

func (o *order) purchase() *footfallv1.Event {
	return &footfallv1.Event{
		EventId: o.number, CustomerId: o.buyer, Time: timestamppb.New(o.time),
		Kind: &footfallv1.Event_Purchase{Purchase: &footfallv1.Purchase{
			Lines: []*footfallv1.Line{{ProductId: o.product, Amount: dollars(o.amount)}},
		}},
	}
}

func (l *ledger) refund(o *order, cents int) *footfallv1.Event {
	o.refunded += cents
	return &footfallv1.Event{
		EventId: l.newID("r"), CustomerId: o.buyer, Time: timestamppb.Now(),
		Kind: &footfallv1.Event_Refund{Refund: &footfallv1.Refund{BasketId: o.number, Amount: dollars(cents)}},
	}
}

func (l *ledger) decide(c *customer, consents bool, at time.Time) *footfallv1.Event {
	c.consents = consents
	return &footfallv1.Event{
		EventId: l.newID("d"), CustomerId: c.id, Time: timestamppb.New(at),
		Kind: &footfallv1.Event_Consent{Consent: &footfallv1.Consent{Purpose: "email", Granted: &consents}},
	}
}

func (l *ledger) identify(id, knownAs string, merge bool) *footfallv1.Event {
	return &footfallv1.Event{
		EventId: l.newID("i"), CustomerId: id, Time: timestamppb.Now(),
		Kind: &footfallv1.Event_Identify{Identify: &footfallv1.Identify{KnownAs: knownAs, Merge: merge}},
	}
}

// merge joins two customers. The person confirms the consent of the account that stays, so that it
// is the newest decision under either ID.
func (l *ledger) merge(from, into *customer) []*footfallv1.Event {
	into.aliases, into.orders = append(into.aliases, from.id), append(into.orders, from.orders...)
	from.merged = true
	return []*footfallv1.Event{l.decide(into, into.consents, time.Now()), l.identify(from.id, into.id, true)}
}

// present returns the customers that the nodes must have.
func (l *ledger) present() []*customer {
	return slices.DeleteFunc(slices.Clone(l.customers), func(c *customer) bool { return c.merged || c.erased })
}

// counted returns the orders that are not fully refunded.
func (c *customer) counted() []*order {
	return slices.DeleteFunc(slices.Clone(c.orders), func(o *order) bool { return o.refunded == o.amount })
}

// spend is in cents, net of refunds.
func (c *customer) spend() (cents int) {
	for _, o := range c.orders {
		cents += o.amount - o.refunded
	}
	return cents
}

// The shop's audiences. [ledger.audiences] has the same rules in Go.
var audienceRules = map[string]string{
	"best":   "spend > 1000",
	"lapsed": "purchases > 0 && since(purchase) > days(365)",
	"acme":   `orders.brand("Acme").count() >= 3`,
}

// audiences returns the names of a customer's audiences, sorted.
func (l *ledger) audiences(c *customer) (names []string) {
	acme, recent := 0, false
	for _, o := range c.counted() {
		if l.brands[o.product] == "Acme" {
			acme++
		}
		recent = recent || l.start.Sub(o.time) < 365*day
	}
	if acme >= 3 {
		names = append(names, "acme")
	}
	if c.spend() > 1000_00 {
		names = append(names, "best")
	}
	if len(c.counted()) > 0 && !recent {
		names = append(names, "lapsed")
	}
	return names
}
