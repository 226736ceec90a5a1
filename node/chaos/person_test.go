package chaos

import (
	"fmt"
	"math"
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
	// fillers is the number of filler orders in the steps: see filler.
	fillers int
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
	// fillers are published in one batch before the event.
	fillers []*footfallv1.Event
	// retracted is set for a restatement that the next event retracts.
	retracted bool
}

// What steps do.
const (
	orders         = "order"
	repeats        = "order again"
	revisions      = "correction with a revision"
	corrections    = "correction without a revision"
	voids          = "void"
	refunds        = "full refund"
	partialRefunds = "partial refund"
	newerImports   = "newer restatement"
	olderImports   = "older restatement"
	newerThanVoids = "newer restatement of a voided order"
	olderThanVoids = "older restatement of a voided order"
	importedVoids  = "restated void"
	retracts       = "retract"
	guests         = "identify of a guest"
	merges         = "merge of two customers"
	ordersOfGuest  = "order of another ID"
	erases         = "erase, then a new order"
	erasedSteps    = "any step that an erase covers"

	// Variants of steps have these suffixes.
	yearsOld = " (years old)"
	inPages  = " (in pages)"

	pagedChanges = "change of an order" + inPages
)

// requiredSteps must all be confirmed in each run.
var requiredSteps = []string{
	orders, repeats, revisions, corrections, voids, refunds, partialRefunds, guests, merges, ordersOfGuest, erases,
	newerImports, olderImports, newerThanVoids, olderThanVoids, importedVoids, retracts,
	revisions + yearsOld, corrections + yearsOld, voids + yearsOld, refunds + yearsOld, partialRefunds + yearsOld, newerImports + yearsOld,
	pagedChanges, merges + inPages, erases + inPages,
}

// afterErase is the number of orders after an erase.
const afterErase = 4

// newPerson returns a customer without events.
func (l *load) newPerson(rng *rand.Rand) *person {
	l.created++
	p := &person{id: fmt.Sprintf("c-%d", l.created), quiet: time.Now().Add(-2 * time.Second).Truncate(time.Millisecond)}
	// Long histories get rarer, so that a long run needs little memory. They alternate between any
	// customer, a merged one and an erased one.
	root := int(math.Sqrt(float64(l.created)))
	long := root*root == l.created
	longMerge, longErase := long && root%3 == 1, long && root%3 == 2
	if rng.IntN(3) == 0 {
		p.others = append(p.others, messages.GuestPrefix+p.id)
	}
	if rng.IntN(4) == 0 || longMerge {
		p.others = append(p.others, "other-"+p.id)
	}
	old := perCustomer
	if p.erased = longErase || !long && rng.IntN(5) == 0; p.erased {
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
	if long {
		p.lengthen(longMerge)
	}
	rng.Shuffle(len(p.steps), func(i, j int) { p.steps[i], p.steps[j] = p.steps[j], p.steps[i] })
	if p.erased {
		p.addErase(old, long, rng)
	}
	return p
}

// addErase adds an erase of the first orders. Each new order comes after the erase, again, and some
// old orders come later.
func (p *person) addErase(old int, long bool, rng *rand.Rand) {
	for i := range p.steps {
		p.steps[i].what = erasedSteps
	}
	what, erase := erases, sending{Event: &footfallv1.Event{
		EventId: "erase", CustomerId: p.id, Time: timestamppb.New(hourAgo.Add(time.Minute)), Kind: &footfallv1.Event_Erase{Erase: &footfallv1.Erase{}},
	}, change: change{withdraws: 1<<old - 1}}
	if long {
		what, erase.fillers = erases+inPages, p.newFillers(p.id, 10*fillersPerPage)
	}
	for i := old; i < perCustomer; i++ {
		order := sending{Event: event(p.id, i), change: change{adds: 1 << i}}
		order.Time = timestamppb.New(hourAgo.Add(2 * time.Minute))
		at := len(p.steps)/3 + rng.IntN(len(p.steps)-len(p.steps)/3)
		p.steps = slices.Insert(p.steps, at, step{what, p.id, []sending{erase, order}, order.GetEventId()})
	}
}

func (p *person) add(what, awaits string, events ...sending) {
	p.steps = append(p.steps, step{what, p.id, events, awaits})
}

// anyID returns one of the person's IDs.
func (p *person) anyID(rng *rand.Rand) string {
	return append([]string{p.id}, p.others...)[rng.IntN(1+len(p.others))]
}

// orderEvents makes the events of order i of a person.
type orderEvents struct {
	i    int
	time time.Time
}

func (o orderEvents) order(id string) sending {
	s := sending{Event: event(id, o.i), change: change{adds: 1 << o.i}}
	s.Time = timestamppb.New(o.time)
	return s
}

func (o orderEvents) correction(id string) sending {
	s := o.order(id)
	s.change = change{adds: 1 << (perCustomer + o.i)}
	s.GetPurchase().Lines[0].Amount = amount(s.change.adds)
	return s
}

func (o orderEvents) void(id string) sending {
	return sending{Event: &footfallv1.Event{
		EventId: eventID(o.i), CustomerId: id, Time: timestamppb.New(hourAgo), Revision: proto.Uint32(2), Kind: &footfallv1.Event_Void{Void: &footfallv1.Void{}},
	}, change: change{withdraws: 1 << o.i}}
}

func (o orderEvents) refund(id string, money set, c change) sending {
	return sending{Event: &footfallv1.Event{
		EventId: "refund-" + eventID(o.i), CustomerId: id, Time: timestamppb.New(hourAgo),
		Kind: &footfallv1.Event_Refund{Refund: &footfallv1.Refund{BasketId: eventID(o.i), Amount: amount(money)}},
	}, change: c}
}

func (o orderEvents) importID() string { return "import-" + eventID(o.i) }

// newer turns an event into a restatement as of the time at which a client takes it.
func (o orderEvents) newer(s sending) sending {
	s.Revision, s.Import = nil, &footfallv1.Import{Id: o.importID()}
	return s
}

// older turns an event into a restatement that changes nothing: its time is later than the live
// events, but earlier than a node accepts them.
func (o orderEvents) older(s sending) sending {
	s = o.newer(s)
	s.Import.AsOf, s.change = timestamppb.New(time.Now().Add(-time.Minute)), change{}
	return s
}

func (o orderEvents) retract(id string) sending {
	return sending{Event: &footfallv1.Event{
		EventId: "retract-" + eventID(o.i), CustomerId: id, Time: timestamppb.New(hourAgo),
		Kind: &footfallv1.Event_Retract{Retract: &footfallv1.Retract{ImportId: o.importID()}},
	}, change: change{hides: 1 << (perCustomer + o.i)}}
}

// addOrder adds an order, and may repeat, correct, withdraw, refund or restate it.
//
// No order of an erased person is withdrawn in another way: an answer would not tell which event
// has withdrawn it.
func (p *person) addOrder(i int, rng *rand.Rand) {
	o, age := orderEvents{i, hourAgo}, ""
	switch {
	case rng.IntN(3) == 0:
		o.time, age = hourAgo.AddDate(-2, 0, -rng.IntN(1500)), yearsOld
	case !p.erased: // some orders make the customer quiet at once, others when time passes
		o.time = p.quiet.Add(time.Duration(i)*300*time.Millisecond - quietAfter)
	}
	if rng.IntN(3) == 0 {
		p.addSequence(o, age, rng)
		return
	}
	id, what, awaits := p.anyID(rng), orders, eventID(i)
	if id != p.id {
		what, awaits = ordersOfGuest, ""
	}
	if p.erased {
		awaits = ""
	}
	switch kind := rng.IntN(8); {
	case kind < 2:
		p.add(repeats, "", o.order(p.anyID(rng)))
	case kind == 2:
		c := o.correction(p.anyID(rng))
		c.Revision = proto.Uint32(2)
		p.add(revisions+age, "", c)
	case kind == 3: // the later one in the log counts, so the order must be there
		p.add(corrections+age, "", o.order(p.id), o.correction(p.id))
	case kind == 4 && !p.erased:
		p.add(voids+age, "", o.void(p.anyID(rng)))
		awaits = ""
	case kind == 5 && !p.erased:
		p.add(refunds+age, "", o.refund(p.anyID(rng), 1<<i, change{withdraws: 1 << i}))
		awaits = ""
	}
	p.add(what, awaits, o.order(id))
}

// addSequence adds a step with all events of an order, for which the log's order matters. They have
// one ID, and not a guest's, whose events may take different paths to the person.
func (p *person) addSequence(o orderEvents, age string, rng *rand.Rand) {
	id := p.anyID(rng)
	if id == messages.GuestPrefix+p.id {
		id = p.id
	}
	order, correction, void := o.order(id), o.correction(id), o.void(id)
	kinds := 7
	if p.erased {
		kinds = 4
	}
	switch rng.IntN(kinds) {
	case 0:
		p.add(newerImports+age, "", order, o.newer(correction))
	case 1:
		p.add(olderImports, "", order, o.older(correction))
	case 2:
		correction.retracted = true
		p.add(retracts, "", order, o.newer(correction), o.retract(id))
	case 3: // the order has the higher amount, and the refund leaves the lower one
		high, low := correction.change.adds, order.change.adds
		p.add(partialRefunds+age, "", correction, o.refund(id, high-low, change{adds: low, hides: high}))
	case 4:
		void.change = change{hides: order.change.adds}
		p.add(newerThanVoids, "", order, void, o.newer(correction))
	case 5:
		p.add(olderThanVoids, "", order, void, o.older(correction))
	case 6:
		p.add(importedVoids, "", order, o.newer(void))
	}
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
			BasketId: eventID(i), Lines: []*footfallv1.Line{{ProductId: "p", Department: "PASTRY", Quantity: 1, Amount: amount(1 << i)}},
		}},
	}
}

// amount returns the total of a set of orders as a decimal.
func amount(s set) string { return messages.FormatMoney(int64(s)) }

// applied returns the orders that an answer includes, without fillers.
func applied(c *footfallv1.Customer) (set, error) {
	spend, err := messages.ParseMoney(c.GetLifetime().GetSpend())
	if err != nil {
		return 0, err
	}
	fillers, err := messages.ParseMoney(c.GetLifetime().GetDiscount())
	if err != nil {
		return 0, err
	}
	s := set(spend)
	if n := bits.OnesCount64(uint64(s)) + int(fillers); n != int(c.GetLifetime().GetPurchases()) || s&(s>>perCustomer) != 0 {
		return 0, fmt.Errorf("%s, offset %d: the amounts of %d purchases, %d of them fillers, add up to %b: an order was applied twice",
			c.GetCustomerId(), c.GetAsOf().GetOffset(), c.GetLifetime().GetPurchases(), fillers, spend)
	}
	return s, nil
}
