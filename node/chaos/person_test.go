package chaos

import (
	"fmt"
	"math/bits"
	"math/rand/v2"
	"slices"
	"strconv"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"footfall/messages"
	"footfall/messages/footfallv1"
)

// person is a customer with the events that clients will publish, in random order. The shard of id
// has the history, since it sorts before the other IDs.
type person struct {
	id     string
	others []string
	steps  []step
	erased bool // one of the steps is an erase
	// quiet is when the rule of the audience quiet becomes true for the first order, if no other
	// one counts.
	quiet time.Time
}

// step is what one client does: it publishes events, each when the one before is in the log. A
// reader that waits for the event awaits, if any, finds the last of them.
type step struct {
	what     string
	customer string // the ID that has the history
	events   []sending
	awaits   string
}

// sending is an event with what it does to the person.
type sending struct {
	*footfallv1.Event
	change change
}

// What steps do. Each must come up.
const (
	orders        = "order"
	repeats       = "order again"
	revisions     = "correction with a revision"
	corrections   = "correction without a revision"
	voids         = "void"
	guests        = "identify of a guest"
	merges        = "merge of two customers"
	ordersOfGuest = "order of another ID"
	erases        = "erase, then a new order"
)

// afterErase is the number of orders after an erase.
const afterErase = 4

// newPerson returns a customer without events.
func (l *load) newPerson(rng *rand.Rand) *person {
	l.created++
	p := &person{id: fmt.Sprintf("c-%d", l.created), quiet: time.Now().Add(-2 * time.Second).Truncate(time.Millisecond)}
	if rng.IntN(3) == 0 {
		p.others = append(p.others, messages.GuestPrefix+p.id)
	}
	if rng.IntN(4) == 0 {
		p.others = append(p.others, "other-"+p.id)
	}
	old := perCustomer
	if p.erased = rng.IntN(5) == 0; p.erased {
		old -= afterErase
	}
	for i := range old {
		p.addOrder(i, rng)
	}
	for _, other := range p.others {
		for range 1 + rng.IntN(2) {
			p.addIdentify(other, rng)
		}
	}
	rng.Shuffle(len(p.steps), func(i, j int) { p.steps[i], p.steps[j] = p.steps[j], p.steps[i] })
	if !p.erased {
		return p
	}
	// Each new order comes after the erase, again, and some old orders come later.
	erase := sending{&footfallv1.Event{
		EventId: "erase", CustomerId: p.id, Time: timestamppb.New(hourAgo.Add(time.Minute)), Kind: &footfallv1.Event_Erase{Erase: &footfallv1.Erase{}},
	}, change{withdraws: 1<<old - 1}}
	for i := old; i < perCustomer; i++ {
		order := sending{event(p.id, i), change{adds: 1 << i}}
		order.Time = timestamppb.New(hourAgo.Add(2 * time.Minute))
		at := len(p.steps)/3 + rng.IntN(len(p.steps)-len(p.steps)/3)
		p.steps = slices.Insert(p.steps, at, step{erases, p.id, []sending{erase, order}, order.GetEventId()})
	}
	return p
}

func (p *person) add(what, awaits string, events ...sending) {
	p.steps = append(p.steps, step{what, p.id, events, awaits})
}

// anyID returns one of the person's IDs.
func (p *person) anyID(rng *rand.Rand) string {
	return append([]string{p.id}, p.others...)[rng.IntN(1+len(p.others))]
}

// addOrder adds an order, and may correct, withdraw or repeat it.
func (p *person) addOrder(i int, rng *rand.Rand) {
	order := func(id string) sending {
		s := sending{event(id, i), change{adds: 1 << i}}
		if !p.erased { // some orders make the customer quiet at once, others when time passes
			s.Time = timestamppb.New(p.quiet.Add(time.Duration(i)*300*time.Millisecond - quietAfter))
		}
		return s
	}
	correction := func(id string) sending {
		s := order(id)
		s.change = change{adds: 1 << (perCustomer + i)}
		s.GetPurchase().Lines[0].Amount = amount(perCustomer + i)
		return s
	}
	id, what, awaits := p.anyID(rng), orders, eventID(i)
	if id != p.id {
		what, awaits = ordersOfGuest, ""
	}
	if p.erased {
		awaits = ""
	}
	switch rng.IntN(10) {
	case 0, 1:
		p.add(repeats, "", order(p.anyID(rng)))
	case 2:
		c := correction(p.anyID(rng))
		c.Revision = proto.Uint32(2)
		p.add(revisions, "", c)
	case 3: // the later one in the log counts, so the order must be there
		p.add(corrections, "", order(p.id), correction(p.id))
	case 4:
		if !p.erased { // else an answer would not tell which of the two has withdrawn the order
			void := &footfallv1.Event{EventId: eventID(i), CustomerId: p.anyID(rng), Time: timestamppb.New(hourAgo), Revision: proto.Uint32(2), Kind: &footfallv1.Event_Void{Void: &footfallv1.Void{}}}
			p.add(voids, "", sending{void, change{withdraws: 1 << i}})
			awaits = ""
		}
	}
	p.add(what, awaits, order(id))
}

// addIdentify adds an event that says that another ID is this person.
func (p *person) addIdentify(other string, rng *rand.Rand) {
	if other == messages.GuestPrefix+p.id {
		as := p.id
		if len(p.others) > 1 && rng.IntN(2) == 0 {
			as = p.others[1]
		}
		p.add(guests, "", sending{Event: identify(other, as)})
		return
	}
	id, as := p.id, other
	if rng.IntN(2) == 0 {
		id, as = as, id
	}
	p.add(merges, "", sending{Event: identify(id, as)})
}

func identify(id, as string) *footfallv1.Event {
	return &footfallv1.Event{
		EventId: id + " is " + as, CustomerId: id, Time: timestamppb.New(hourAgo),
		Kind: &footfallv1.Event_Identify{Identify: &footfallv1.Identify{KnownAs: as, Merge: true}},
	}
}

// hourAgo is the time of events for which no other time matters.
var hourAgo = time.Now().Add(-time.Hour).Truncate(time.Millisecond)

func eventID(i int) string { return "e-" + strconv.Itoa(i) }

// event returns order i of a customer.
func event(customer string, i int) *footfallv1.Event {
	return &footfallv1.Event{
		EventId: eventID(i), CustomerId: customer, Time: timestamppb.New(hourAgo),
		Kind: &footfallv1.Event_Purchase{Purchase: &footfallv1.Purchase{
			BasketId: eventID(i), Lines: []*footfallv1.Line{{ProductId: "p", Department: "PASTRY", Quantity: 1, Amount: amount(i)}},
		}},
	}
}

// amount returns what bit i of a set costs.
func amount(i int) string {
	return fmt.Sprintf("%d.%04d", (1<<i)/messages.MoneyScale, (1<<i)%messages.MoneyScale)
}

// applied returns the orders that an answer includes.
func applied(c *footfallv1.Customer) (set, error) {
	spend, err := messages.ParseMoney(c.GetLifetime().GetSpend())
	if err != nil {
		return 0, err
	}
	s := set(spend)
	if n := bits.OnesCount64(uint64(s)); n != int(c.GetLifetime().GetPurchases()) || s&(s>>perCustomer) != 0 {
		return 0, fmt.Errorf("%s, offset %d: the amounts of %d purchases add up to %b: an order was applied twice", c.GetCustomerId(), c.GetAsOf().GetOffset(), c.GetLifetime().GetPurchases(), spend)
	}
	return s, nil
}
