package behaviortest

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"footfall/messages/footfallv1"
)

// Shape says how far apart the events of a history are.
type Shape int

// Shapes of histories.
const (
	// Week is shorter than every window: nothing expires.
	Week Shape = iota
	// Season has its orders within 84 days.
	Season
	// Visits has at most ten shopping days, years apart.
	Visits
	// Years has many shopping days in two and a half years.
	Years
	// WalkIn has days with more than 200 orders.
	WalkIn
)

// Generator makes random histories.
type Generator struct {
	*rand.Rand
	Zone  *time.Location
	Shape Shape
	// Customers are the IDs that events have. With more than one, some events join or erase customers.
	Customers []string
	// Exact makes only histories whose result is the same in any order. Their events may have equal
	// times.
	Exact bool
	// Imports adds restatements and retracts. The result then depends on the order.
	Imports bool
	// OnNode dates exports long before or after the present, so that the time at which a node accepts
	// a live event does not matter.
	OnNode bool

	first  time.Time // noon of the first day
	days   []int     // the days with events, from the first one on
	events []*footfallv1.Event
	times  map[int64]bool
	ids    int
}

// changes are days on which clocks change in some zones, or do not exist.
var changes = []string{"2017-03-12", "2017-11-05", "2017-04-02", "2017-10-01", "2011-12-30", "2017-10-15", "2018-02-18"}

// Events returns a history in the order in which it would be reported if nothing were late.
func (g *Generator) Events(n int) []*footfallv1.Event {
	change, err := time.ParseInLocation(time.DateOnly, changes[g.IntN(len(changes))], g.Zone)
	if err != nil {
		panic(err)
	}
	span := map[Shape]int{Week: 5, Season: 82, Visits: 2000, Years: 900, WalkIn: 60}[g.Shape]
	g.first = change.Add(12*time.Hour).AddDate(0, 0, -g.IntN(span))
	visits := map[Shape]int{Week: 6, Season: 40, Visits: 10, Years: 80, WalkIn: 12}[g.Shape]
	g.days, g.events, g.times = nil, nil, map[int64]bool{}
	for range 1 + g.IntN(visits) {
		g.days = append(g.days, g.IntN(span+1))
	}
	if g.Shape == WalkIn {
		for range 1 + g.IntN(2) {
			day := g.days[g.IntN(len(g.days))]
			for range dayLimit - 3 + g.IntN(20) {
				g.order(g.moment(day))
			}
		}
	}
	for range n {
		g.report()
	}
	slices.SortStableFunc(g.events, func(a, b *footfallv1.Event) int { return a.Time.AsTime().Compare(b.Time.AsTime()) })
	return g.events
}

// People returns a history of several customers within a week, in the order of the log. Some have
// days with hundreds of orders of the first customer.
func (g *Generator) People(n int) []*footfallv1.Event {
	g.Shape = Week
	log := g.Shuffle(g.Events(n / 2))
	for crowd := range g.IntN(8) - 5 {
		for i := range dayLimit + 1 {
			// No other event is on these days. Later ones may change the first orders.
			ev := g.add(fmt.Sprint(crowdPrefix, crowd, "-", i), g.moment(6+crowd))
			ev.CustomerId = g.Customers[0]
			ev.Kind = &footfallv1.Event_Purchase{Purchase: g.purchase()}
			log = append(log, ev)
			if i > 2 {
				g.events = g.events[:len(g.events)-1]
			}
		}
	}
	return append(log, g.More(n/2)...)
}

// More returns further reports of the last history, in the order of the log.
func (g *Generator) More(n int) []*footfallv1.Event {
	known := len(g.events)
	for range n {
		g.report()
	}
	return g.Shuffle(g.events[known:])
}

// report adds one more report: of a new event, or of one that was reported before.
func (g *Generator) report() {
	at := g.moment(g.days[g.IntN(len(g.days))])
	if len(g.Customers) > 1 && g.IntN(8) == 0 {
		g.joinOrErase(at)
		return
	}
	if g.Imports && g.IntN(5) == 0 {
		g.restate(at)
		return
	}
	switch g.IntN(20) {
	case 0, 1, 2, 3, 4, 5:
		g.order(at)
	case 6, 7, 8:
		g.refund(at)
	case 9, 10, 11:
		g.correct(at)
	case 12, 13:
		g.repeat()
	case 14, 15:
		g.void(at)
	default:
		g.other(at)
	}
}

func (g *Generator) add(id string, at time.Time) *footfallv1.Event {
	ev := &footfallv1.Event{EventId: id, CustomerId: g.Customers[g.IntN(len(g.Customers))], Time: timestamppb.New(at)}
	g.events = append(g.events, ev)
	return ev
}

func (g *Generator) id(prefix string) string {
	g.ids++
	return fmt.Sprint(prefix, g.ids)
}

// moment returns a time on a day that no event has yet, unless the history is to be exact.
func (g *Generator) moment(day int) time.Time {
	at, step := g.any(day), time.Millisecond
	if at.Add(time.Second).Day() != at.Day() {
		step = -step // stay on this day
	}
	for !g.Exact && g.times[at.UnixMilli()] {
		at = at.Add(step)
	}
	g.times[at.UnixMilli()] = true
	return at
}

// any returns a time on a day: midnight, a last millisecond, or any other.
func (g *Generator) any(day int) time.Time {
	y, m, d := g.first.AddDate(0, 0, day).Date()
	switch g.IntN(8) {
	case 0:
		return time.Date(y, m, d, 0, 0, 0, 0, g.Zone)
	case 1:
		return time.Date(y, m, d+1, 0, 0, 0, 0, g.Zone).Add(-time.Millisecond)
	case 2:
		return time.Date(y, m, d, 12, 0, 0, 0, g.Zone) // often the same moment
	default:
		return time.Date(y, m, d, g.IntN(24), g.IntN(60), 0, g.IntN(1e9), g.Zone)
	}
}

func (g *Generator) order(at time.Time) {
	ev := g.add(g.id("o"), at)
	ev.Kind = &footfallv1.Event_Purchase{Purchase: g.purchase()}
	if g.IntN(3) == 0 {
		ev.GetPurchase().BasketId = "basket-" + ev.EventId
	}
	if other := g.pick("purchase"); g.IntN(15) == 0 && other.GetPurchase().BasketId != "" { // delivered in two parts
		ev.GetPurchase().BasketId = other.GetPurchase().BasketId
	}
}

func (g *Generator) purchase() *footfallv1.Purchase {
	p := &footfallv1.Purchase{}
	for range 1 + g.IntN(3) {
		l := &footfallv1.Line{ProductId: fmt.Sprint("p", g.IntN(9)), Quantity: uint32(g.IntN(3)), Amount: fmt.Sprint(g.IntN(5) * 10)}
		if g.IntN(4) > 0 {
			l.Department = fmt.Sprint("d", g.IntN(6))
		}
		if g.IntN(3) == 0 {
			l.Discount = fmt.Sprint(g.IntN(4), ".5")
		}
		p.Lines = append(p.Lines, l)
	}
	if p.StoreId = []string{"", "s1", "s2"}[g.IntN(3)]; g.IntN(4) == 0 {
		p.Channel, p.Shipping, p.Tax = "web", fmt.Sprint(g.IntN(2)*3), fmt.Sprint(g.IntN(3), ".7")
	}
	return p
}

// pick returns an earlier report of one of the kinds, or nil.
func (g *Generator) pick(kinds ...string) *footfallv1.Event {
	var found []*footfallv1.Event
	for _, ev := range g.events {
		if ev.GetVoid() == nil && slices.Contains(kinds, keyOf(ev).kind) {
			found = append(found, ev)
		}
	}
	if len(found) == 0 {
		return nil
	}
	return found[g.IntN(len(found))]
}

func (g *Generator) refund(at time.Time) {
	number, order := "never-came", g.pick("purchase")
	ev := g.add(g.id("r"), at)
	if order != nil && g.IntN(10) > 0 {
		g.sameCustomer(ev, order)
		number = order.GetPurchase().BasketId
		if number == "" {
			number = order.EventId
		}
	}
	if g.IntN(3) == 0 {
		number = ""
	}
	draw := g.IntN(10)
	amount := []string{"5", "10", "20", "30", "1000"}[draw%5]
	ev.Kind = &footfallv1.Event_Refund{Refund: &footfallv1.Refund{BasketId: number, Amount: amount}}
	if lines := order.GetPurchase().GetLines(); g.IntN(3) == 0 && len(lines) > 0 {
		ev.GetRefund().Lines = []*footfallv1.Line{{ProductId: lines[g.IntN(len(lines))].ProductId, Quantity: 1, Amount: []string{"3", amount}[g.IntN(2)]}}
	}
	if draw > 6 { // a web page reports it
		ev.Revision = new(uint32(0))
	}
}

// changeable returns the kinds of events of which the history may have further reports.
func (g *Generator) changeable() []string {
	kinds := []string{"purchase", "purchase", "refund", "campaign_received", "coupon_redeemed"}
	if g.Shape == Week { // a record recognises these only for some days
		kinds = append(kinds, "page_view", "cart_add", "cart_remove")
	}
	return kinds
}

// restatable reports whether imports restate an event. Only its own customer changes such an event,
// because the order of reports under several IDs depends on the nodes' clocks.
func restatable(ev *footfallv1.Event) bool {
	id := ev.GetEventId()
	return id != "" && id[len(id)-1]%2 == 0
}

// restate adds an event of one of three imports, or retracts one.
func (g *Generator) restate(at time.Time) {
	id := fmt.Sprint("import-", g.IntN(3))
	exported := []time.Time{time.Unix(1e6, 0), time.Unix(7e9, 0), at}[g.IntN(3)]
	if g.OnNode && exported.Equal(at) {
		exported = time.Unix(7e9, 0)
	}
	from := &footfallv1.Import{Id: id, AsOf: timestamppb.New(exported.Add(time.Duration(g.IntN(2)) * time.Hour))}
	old := g.pick("purchase", "purchase", "refund")
	switch draw := g.IntN(10); {
	case draw < 2:
		g.add(g.id("x"), at).Kind = &footfallv1.Event_Retract{Retract: &footfallv1.Retract{ImportId: id}}
	case draw == 2:
		ev := g.add(g.id("s"), at)
		if ev.Import, ev.Kind = from, (&footfallv1.Event_Profile{Profile: &footfallv1.Profile{Attributes: map[string]string{"b": id}}}); g.IntN(2) == 0 {
			ev.Kind = &footfallv1.Event_Consent{Consent: &footfallv1.Consent{Purpose: "email", Granted: new(g.IntN(2) == 0)}}
		}
	case draw < 5 || !restatable(old):
		if g.IntN(2) == 0 {
			g.order(at)
		} else {
			g.refund(at)
		}
		if ev := g.events[len(g.events)-1]; restatable(ev) {
			ev.Import, ev.Revision = from, nil
			if number := ev.GetRefund().GetBasketId(); draw%2 == 0 && restatable(&footfallv1.Event{EventId: number}) && g.hasOrder(ev.CustomerId, number) {
				ev.EventId = number // the order's refunded total
			}
		}
	default:
		ev := proto.CloneOf(old)
		ev.Import, ev.Revision = from, nil
		if draw == 5 {
			ev.Kind = &footfallv1.Event_Void{Void: &footfallv1.Void{Kind: keyOf(old).kind}}
		} else if p := ev.GetPurchase(); p != nil && draw > 7 {
			p.Lines = g.purchase().Lines
		}
		g.events = append(g.events, ev)
	}
}

// hasOrder reports whether a customer has reported an order with this event ID.
func (g *Generator) hasOrder(customer, id string) bool {
	return slices.ContainsFunc(g.events, func(ev *footfallv1.Event) bool {
		return ev.GetPurchase() != nil && ev.EventId == id && ev.CustomerId == customer
	})
}

// sameCustomer has a customer change an own order where it matters which of both comes first: on a
// day with hundreds of orders, and if it is restated.
func (g *Generator) sameCustomer(ev, order *footfallv1.Event) {
	if strings.HasPrefix(order.GetEventId(), crowdPrefix) || g.Imports && restatable(order) {
		ev.CustomerId = order.CustomerId
	}
}

func (g *Generator) void(at time.Time) {
	kind, id, old := "purchase", "never-came", g.pick(g.changeable()...)
	if old != nil && g.IntN(10) > 0 {
		kind, id = keyOf(old).kind, old.EventId
	}
	if kind == "purchase" && g.IntN(2) == 0 {
		kind = ""
	}
	ev := g.add(id, at)
	g.sameCustomer(ev, old)
	ev.Kind = &footfallv1.Event_Void{Void: &footfallv1.Void{Kind: kind}}
	g.revise(ev)
}

func (g *Generator) correct(at time.Time) {
	kinds := g.changeable()
	if g.Shape == Week && !g.Exact { // with equal times, the event that lost must come back
		kinds = append(kinds, "profile", "consent")
	}
	old := g.pick(kinds...)
	if old == nil {
		return
	}
	ev := proto.CloneOf(old)
	if ev.Import != nil && (ev.GetProfile() != nil || ev.GetConsent() != nil) {
		return
	}
	ev.Revision, ev.Import = nil, nil
	g.revise(ev)
	// A record does not know which value an older event gave to an attribute. So corrections change
	// only values.
	if p := ev.GetProfile(); p != nil {
		for _, name := range slices.Sorted(maps.Keys(p.Attributes)) {
			p.Attributes[name] = []string{"", "x", "y", "z"}[g.IntN(4)]
		}
	} else if c := ev.GetConsent(); c != nil {
		c.Granted = new(!c.GetGranted())
	} else if g.IntN(3) == 0 {
		ev.Time = timestamppb.New(at)
	}
	if p := ev.GetPurchase(); p != nil {
		p.Lines = g.purchase().Lines
	}
	if r := ev.GetRefund(); r != nil {
		r.Amount, r.Lines = fmt.Sprint(1+g.IntN(30)), nil
	}
	g.events = append(g.events, ev)
}

func (g *Generator) revise(ev *footfallv1.Event) {
	if g.IntN(2) == 0 {
		ev.Revision = new(uint32(g.IntN(4)))
	}
}

// repeat reports an event again, from another sender and in other words.
func (g *Generator) repeat() {
	old := g.pick(g.changeable()...)
	if old == nil {
		return
	}
	ev := proto.CloneOf(old)
	if p := ev.GetPurchase(); p != nil {
		slices.Reverse(p.Lines)
		for _, l := range p.Lines {
			if !strings.Contains(l.Amount, ".") {
				l.Amount += ".00"
			}
		}
	}
	g.events = append(g.events, ev)
}

// joinOrErase says that two customers are one, or erases one.
func (g *Generator) joinOrErase(at time.Time) {
	ev := g.add(g.id("i"), at)
	known := g.Customers[g.IntN(len(g.Customers))]
	if known == ev.CustomerId || strings.HasPrefix(known, guestPrefix) || g.IntN(6) == 0 {
		ev.Kind = &footfallv1.Event_Erase{Erase: &footfallv1.Erase{}}
		return
	}
	ev.Kind = &footfallv1.Event_Identify{Identify: &footfallv1.Identify{
		KnownAs: known, Merge: !strings.HasPrefix(ev.CustomerId, guestPrefix) && g.IntN(2) == 0,
	}}
}

// other adds an event that is neither order nor refund.
func (g *Generator) other(at time.Time) {
	ev := g.add(g.id("e"), at)
	switch g.IntN(7) {
	case 0:
		ev.Kind = &footfallv1.Event_PageView{PageView: &footfallv1.PageView{Url: "/"}}
	case 1:
		ev.Kind = &footfallv1.Event_CartAdd{CartAdd: &footfallv1.CartChange{ProductId: fmt.Sprint("p", g.IntN(2)), Quantity: uint32(g.IntN(3))}}
	case 2:
		ev.Kind = &footfallv1.Event_CartRemove{CartRemove: &footfallv1.CartChange{ProductId: fmt.Sprint("p", g.IntN(2)), Quantity: uint32(g.IntN(3))}}
	case 3:
		ev.Kind = &footfallv1.Event_CampaignReceived{CampaignReceived: &footfallv1.CampaignReceived{
			CampaignId: fmt.Sprint("c", g.IntN(3)), CampaignType: "TypeA", Ends: timestamppb.New(at.AddDate(0, 0, g.IntN(40))),
		}}
	case 4:
		ev.Kind = &footfallv1.Event_CouponRedeemed{CouponRedeemed: &footfallv1.CouponRedeemed{CouponId: "k", CampaignId: fmt.Sprint("c", g.IntN(3))}}
	case 5:
		value := []string{"", "x", "y"}[g.IntN(3)]
		ev.Kind = &footfallv1.Event_Profile{Profile: &footfallv1.Profile{Attributes: map[string]string{fmt.Sprint("a", g.IntN(2)): value, "b": value}}}
		if g.IntN(3) == 0 { // from a web page
			ev.Revision = new(uint32(0))
		}
	case 6:
		ev.Kind = &footfallv1.Event_Consent{Consent: &footfallv1.Consent{Purpose: []string{"email", "sms"}[g.IntN(2)], Granted: new(g.IntN(2) == 0)}}
		if g.IntN(2) == 0 {
			ev.GetConsent().Until = timestamppb.New(at.AddDate(1, 0, g.IntN(3)))
		}
	}
}

// Shuffle changes the order of the log: a few events come late, or all in any order. Reports of
// equal revision with different contents keep their order, since there the log decides.
func (g *Generator) Shuffle(events []*footfallv1.Event) []*footfallv1.Event {
	out := slices.Clone(events)
	if g.IntN(2) == 0 {
		g.Rand.Shuffle(len(out), func(i, k int) { out[i], out[k] = out[k], out[i] })
	} else {
		for range g.IntN(1 + len(out)/4) {
			from, to := g.IntN(len(out)), g.IntN(len(out))
			ev := out[from]
			out = slices.Insert(slices.Delete(out, from, from+1), to, ev)
		}
	}
	return keepOrder(events, out)
}

// Reverse returns the events in reverse order but for reports of equal revision.
func Reverse(events []*footfallv1.Event) []*footfallv1.Event {
	out := slices.Clone(events)
	slices.Reverse(out)
	return keepOrder(events, out)
}

// keepOrder gives the reports of each event and revision the order that they have in log.
func keepOrder(log, shuffled []*footfallv1.Event) []*footfallv1.Event {
	type revision struct {
		key
		number uint32
	}
	of := func(ev *footfallv1.Event) revision {
		r := revision{keyOf(ev), 1}
		if ev.Revision != nil {
			r.number = *ev.Revision
		}
		return r
	}
	reports := map[revision][]*footfallv1.Event{}
	for _, ev := range log {
		reports[of(ev)] = append(reports[of(ev)], ev)
	}
	for i, ev := range shuffled {
		r := of(ev)
		shuffled[i], reports[r] = reports[r][0], reports[r][1:]
	}
	return shuffled
}

// Shrink returns a short list of events for which fails still returns true. It must do so for the
// given ones.
func Shrink(events []*footfallv1.Event, fails func([]*footfallv1.Event) bool) []*footfallv1.Event {
	for size := (len(events) + 1) / 2; size > 0; {
		shorter := false
		for at := 0; at+size <= len(events); {
			if less := slices.Delete(slices.Clone(events), at, at+size); fails(less) {
				events, shorter = less, true
			} else {
				at += size
			}
		}
		if size > 1 || !shorter {
			size /= 2
		}
	}
	return events
}

// Format returns the events as lines of JSON. Of hundreds of orders it shows the last ones.
func Format(events []*footfallv1.Event) string {
	var out strings.Builder
	hidden := 0
	for i, ev := range events {
		if len(events) > dayLimit && i < len(events)-3 && ev.GetPurchase() != nil && ev.Revision == nil {
			hidden++
			continue
		}
		if hidden > 0 {
			fmt.Fprintf(&out, "... %d orders\n", hidden)
			hidden = 0
		}
		line, err := protojson.Marshal(ev)
		if err != nil {
			panic(err)
		}
		out.Write(line)
		out.WriteByte('\n')
	}
	return out.String()
}
