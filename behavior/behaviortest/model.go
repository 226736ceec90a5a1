// Package behaviortest has a naive model of a customer and a generator of histories, for tests of
// the fold.
//
// The model keeps every event and computes everything from all of them. It shares no code with
// package behavior.
package behaviortest

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/cespare/xxhash/v2"
	"google.golang.org/protobuf/proto"

	"footfall/messages"
	"footfall/messages/footfallv1"
)

// Model is one person.
type Model struct {
	zone *time.Location
	// log has all events that were not retracted, facts what follows from them for each key.
	log   []*footfallv1.Event
	facts map[key]*fact
	// newestOrder is the latest day of an order, and newestEvent the latest time of an event, in
	// any report.
	newestOrder int
	newestEvent int64
	shared      bool
	// Happened lists what happened to the person, in log order.
	Happened []Happening
}

// Happening is something after which the fold must still be right.
type Happening string

// What can happen to a person.
const (
	Repeat      Happening = "repeat"
	Correction  Happening = "correction"
	Void        Happening = "void"
	Refund      Happening = "refund"
	Identify    Happening = "identify"
	LateOrder   Happening = "late order"
	SharedID    Happening = "shared ID"
	Restatement Happening = "restatement"
	Retract     Happening = "retract"
	Erase       Happening = "erase"
)

// Happenings lists all of them but SharedID, which is rare in histories of several customers.
var Happenings = []Happening{Repeat, Correction, Restatement, Retract, Void, Refund, Identify, LateOrder, Erase}

// Pairs counts the pairs of things that happened to a person, one after the other.
func Pairs(pairs map[[2]Happening]int, happened []Happening) {
	for i, first := range happened {
		for _, then := range happened[i+1:] {
			pairs[[2]Happening{first, then}]++
		}
	}
}

// Missing returns the pairs that never came up.
func Missing(pairs map[[2]Happening]int, all []Happening) (missing [][2]Happening) {
	for _, first := range all {
		for _, then := range all {
			if pair := [2]Happening{first, then}; pairs[pair] == 0 {
				missing = append(missing, pair)
			}
		}
	}
	return missing
}

// Consent is the answer of a person to one purpose. Until is in Unix milliseconds; 0 means that it
// does not end.
type Consent struct {
	Granted bool
	Until   int64
}

// key identifies an event of a person.
type key struct{ kind, id string }

// fact is everything reported under one key.
type fact struct {
	key
	revision  int
	withdrawn bool
	// contents have applied under this revision.
	contents []string
	// report is the version that applies, also if it is a void. event is nil then.
	report, event *footfallv1.Event

	// The following fields repeat what event says.
	hash           uint64
	time           int64
	day            int
	paid, discount int64
	departments    map[string]bool
	// number is the number of an order, or the one that a refund names.
	number string

	// The following fields are set by Model.settle. refunded is the money that an order has got
	// back, or that a refund has given to orders; returned has the part of it that names lines.
	refunded           int64
	returned           []Line
	matched, outranked bool
}

// set lets a version apply.
func (f *fact) set(ev *footfallv1.Event, zone *time.Location) {
	f.report, f.event, f.withdrawn = ev, ev, ev.GetVoid() != nil
	if f.contents = append(f.contents, Content(ev)); f.withdrawn {
		f.event = nil
		return
	}
	p := ev.GetPurchase()
	f.hash, f.time, f.paid, f.discount, f.departments = xxhash.Sum64String(f.id), millis(ev), money(p.GetShipping())+money(p.GetTax()), 0, map[string]bool{}
	f.day, f.number = Day(f.time, zone), cmp.Or(p.GetBasketId(), f.id)
	for _, l := range p.GetLines() {
		f.paid += money(l.Amount)
		f.discount += money(l.Discount)
		if l.Department != "" {
			f.departments[l.Department] = true
		}
	}
	if r := ev.GetRefund(); r != nil {
		f.paid, f.number = money(r.Amount), r.BasketId
	}
}

// NewModel returns a person without events.
func NewModel(zone *time.Location) *Model {
	return &Model{zone: zone, facts: map[key]*fact{}, newestOrder: math.MinInt, newestEvent: math.MinInt64}
}

// Apply adds an event and returns its outcome, such as "applied", or several with " or " between
// them. An identify changes nothing: see [People].
func (m *Model) Apply(ev *footfallv1.Event) (outcome string) {
	switch {
	case ev.GetIdentify() != nil:
		m.Happened = append(m.Happened, Identify)
		return "applied"
	case ev.GetRetract() != nil:
		outcome = m.retract(ev.GetRetract().GetImportId())
	default:
		outcome = m.add(ev)
	}
	wasShared := m.shared
	if m.settle(); m.shared && !wasShared {
		m.Happened = append(m.Happened, SharedID)
	}
	if f := m.facts[keyOf(ev)]; ev.GetRefund() != nil && outcome != "repeated" && !f.matched {
		return "held"
	}
	return outcome
}

// retract folds the log again without the events of an import.
func (m *Model) retract(id string) string {
	log, happened := m.log, append(m.Happened, Retract) //nolint:gocritic // add appends to Happened again
	m.log, m.facts = nil, map[key]*fact{}
	for _, ev := range log {
		if ev.GetImport().GetId() != id {
			m.add(ev)
		}
	}
	m.Happened = happened
	return "applied or repeated"
}

// asOf returns how new a report is. The model has no node, so a live event is as new as its time.
func asOf(ev *footfallv1.Event) int64 {
	if ev.Import != nil {
		return ev.Import.AsOf.AsTime().UnixMilli()
	}
	return millis(ev)
}

func revisionOf(ev *footfallv1.Event) int {
	if ev.Revision == nil {
		return 1
	}
	return int(*ev.Revision)
}

// add adds a report. It returns the outcome as if every refund had its order.
func (m *Model) add(ev *footfallv1.Event) string {
	resent := slices.ContainsFunc(m.log, func(old *footfallv1.Event) bool {
		return ev.Import != nil && proto.Equal(old.Import, ev.Import) && keyOf(old) == keyOf(ev) && Content(old) == Content(ev)
	})
	m.log, m.newestEvent = append(m.log, ev), max(m.newestEvent, millis(ev))
	k, void, revision := keyOf(ev), ev.GetVoid() != nil, revisionOf(ev)
	f, known := m.facts[k]
	if !known {
		f = &fact{key: k, revision: revision}
		m.facts[k] = f
	}
	outcome := "repeated"
	switch {
	case !known:
		outcome = map[bool]string{false: "applied", true: "held"}[void]
	case resent || ev.Import != nil && asOf(ev) < asOf(f.report):
		return "repeated"
	case ev.Import != nil && (void && f.withdrawn || Content(ev) == Content(f.report)):
	case ev.Import == nil && revision == f.revision && f.withdrawn && void && millis(ev) > millis(f.report):
	case ev.Import == nil && (revision < f.revision || k.kind == "custom" ||
		revision == f.revision && (f.withdrawn || revision == 0 && !void || slices.Contains(f.contents, Content(ev)))):
		m.Happened = append(m.Happened, Repeat)
		return "repeated"
	case void:
		outcome = map[bool]string{false: "applied", true: "held"}[f.withdrawn]
	default:
		outcome = "corrected"
	}
	if ev.Import == nil && revision > f.revision {
		f.revision, f.contents = revision, nil
	}
	f.set(ev, m.zone)
	for happening, is := range map[Happening]bool{
		Void: void, Restatement: ev.Import != nil, Correction: ev.Import == nil && outcome == "corrected", Refund: ev.GetRefund() != nil,
		LateOrder: ev.GetPurchase() != nil && f.day < m.newestOrder,
	} {
		if is {
			m.Happened = append(m.Happened, happening)
		}
	}
	if ev.GetPurchase() != nil {
		m.newestOrder = max(m.newestOrder, f.day)
	}
	if ev.Import != nil && (ev.GetProfile() != nil || ev.GetConsent() != nil) {
		return "applied or repeated" // a newer value may hide it permanently
	}
	return outcome
}

// Features returns the features at a time, by name. They are exact from the newest event on.
func (m *Model) Features(at int64) map[string]float64 {
	orders := m.all()
	today, days := m.day(at), shopping(orders)
	window := func(n int) func(int) bool {
		return func(day int) bool { return 0 <= today-day && today-day < n }
	}
	f := map[string]float64{"recency_days": 84, "gap_ewma": 28}
	for _, o := range orders {
		if o.counts() {
			f["recency_days"] = min(f["recency_days"], float64(at-o.time)/86_400_000)
		}
	}
	for i := 1; i < len(days); i++ {
		gap := float64(days[i] - days[i-1])
		if i == 1 {
			f["gap_ewma"] = gap
		} else {
			f["gap_ewma"] += float64(.15 * float64(gap-f["gap_ewma"]))
		}
	}
	f["gap_ewma"] = min(f["gap_ewma"], 84)
	f["overdue"] = min(f["recency_days"]/max(f["gap_ewma"], .5), 20)
	for _, n := range []int{7, 28, 84, 182, 365, 730} {
		visits := 0.0
		for _, day := range days {
			if window(n)(day) {
				visits++
			}
		}
		f[fmt.Sprint("visit_days_", n)] = visits
	}
	spend28, _, departments := sums(orders, window(28))
	spend84, discount84, _ := sums(orders, window(84))
	f["log_spend_28"], f["log_spend_84"] = math.Log(1+spend28), math.Log(1+spend84)
	f["departments_28"] = float64(departments)
	f["discount_share_84"] = share(discount84, spend84)
	spend, _, _ := sums(orders, func(int) bool { return true })
	f["log_day_spend"] = math.Log(1 + spend/float64(max(1, len(days))))
	m.visitFeatures(f, at)
	m.campaignFeatures(f, at)
	return f
}

// visitFeatures adds the features that follow from all shopping days.
func (m *Model) visitFeatures(f map[string]float64, at int64) {
	today, days, away, known := m.day(at), shopping(m.all()), 84, 0
	f["log_away"] = math.Log(1 + 84)
	if len(days) > 0 {
		away, known = today-days[len(days)-1], today-days[0]
		for _, o := range m.all() {
			if o.counts() {
				f["log_away"] = math.Log(1 + float64(at-o.time)/86_400_000)
			}
		}
	}
	f["log_known"], f["log_shopping_days"] = math.Log(1+float64(known)), math.Log(1+float64(len(days)))
	for name, half := range map[string]float64{"3": 3.5, "7": 7, "14": 14, "28": 28, "56": 56, "112": 112} {
		shopped, all := 0., 0.
		for _, day := range days {
			shopped += math.Pow(.5, float64(today-day)/half)
		}
		for age := range known + 1 {
			all += math.Pow(.5, float64(age)/half)
		}
		f["visit_rate_"+name] = shopped / all
	}
	for _, next := range []int{7, 28, 182} {
		longer, ended := 3., 3*float64(next)/float64(next+7+away)
		for i := 1; i < len(days); i++ {
			if gap := days[i] - days[i-1]; gap >= away {
				longer++
				if gap <= away+next {
					ended++
				}
			}
		}
		f[fmt.Sprint("gap_ends_", next)] = ended / longer
	}
	var gaps []float64
	for i := max(1, len(days)-9); i < len(days); i++ {
		gaps = append(gaps, float64(days[i]-days[i-1]))
	}
	slices.Sort(gaps)
	if len(gaps) == 2 {
		gaps[1] = min(gaps[1], 2*gaps[0])
	}
	f["log_usual_gap"], f["log_overdue"] = 0, 0
	if n := len(gaps); n > 0 {
		usual := (gaps[(n-1)/2] + gaps[n/2]) / 2
		f["log_usual_gap"], f["log_overdue"] = math.Log(1+usual), math.Log(1+math.Expm1(f["log_away"])/usual)
	}
}

// campaignFeatures adds the features that follow from campaigns and redeemed coupons.
func (m *Model) campaignFeatures(f map[string]float64, at int64) {
	f["campaign_age"], f["redemption_age"] = 84, 84
	days := map[int]bool{}
	for _, e := range m.facts {
		if e.event == nil {
			continue
		}
		age, recent := float64(at-e.time)/86_400_000, m.day(at)-e.day < 84
		switch e.kind {
		case "campaign_received":
			f["campaigns_received"]++
			f["campaign_age"] = min(f["campaign_age"], age)
			if left := min(float64(e.event.GetCampaignReceived().GetEnds().AsTime().UnixMilli()-at)/86_400_000, 84); left >= 0 && recent {
				f["campaigns"]++
				f["campaign_days_left"] = max(f["campaign_days_left"], left)
				f["campaign_days_left_28"] += min(left, 28)
			}
		case "coupon_redeemed":
			f["redemptions"]++
			f["redemption_age"] = min(f["redemption_age"], age)
			if recent {
				f["redemptions_84"]++
				days[e.day] = true
			}
		}
	}
	f["redemption_days_84"] = float64(len(days))
	f["redemption_rate"] = f["redemptions"] / max(1, f["campaigns_received"])
}

// Sequence returns the last ten shopping days at a time, oldest first.
func (m *Model) Sequence(at int64) (seq [10][5]float64) {
	orders := m.all()
	days := shopping(orders)
	for i := range seq {
		n := len(days) - len(seq) + i
		if n < 0 {
			seq[i] = [5]float64{84, 84, 0, 0, 0}
			continue
		}
		gap := 0
		if n > 0 {
			gap = min(days[n]-days[n-1], 84)
		}
		spend, discount, departments := sums(orders, func(day int) bool { return day == days[n] })
		seq[i] = [5]float64{
			float64(min(m.day(at)-days[n], 84)), float64(gap), math.Log(1 + spend), float64(departments), share(discount, spend),
		}
	}
	return seq
}

func share(discount, spend float64) float64 {
	if discount == 0 {
		return 0
	}
	return discount / (discount + spend)
}

// Totals are sums over a person's whole history. Money is in ten-thousandths, times are in Unix
// milliseconds.
type Totals struct {
	Purchases, ShoppingDays     int
	FirstDay, LastDay           int
	Spend, Discount             int64
	Refunded, Held              int64
	FirstDaySpend               int64
	Shared                      bool
	PageViews, CartAdds         int
	CartRemoves                 int
	Campaigns, Redemptions      int
	LastPurchase, LastPageView  int64
	LastCartAdd, LastRedemption int64
	LastCampaign                int64
}

// Totals returns the totals.
func (m *Model) Totals() (t Totals) {
	t.Shared = m.shared
	orders := m.all()
	if days := shopping(orders); len(days) > 0 {
		t.ShoppingDays, t.FirstDay, t.LastDay = len(days), days[0], days[len(days)-1]
	}
	for _, o := range orders {
		t.Spend += o.rest()
		if o.counts() {
			t.Purchases++
			t.Discount += o.discount
			t.LastPurchase = max(t.LastPurchase, o.time)
		}
		if o.day == t.FirstDay {
			t.FirstDaySpend += o.rest()
		}
	}
	for _, f := range m.facts {
		if f.event == nil {
			continue
		}
		at := f.time
		switch f.kind {
		case "refund":
			if !f.outranked {
				t.Refunded, t.Held = t.Refunded+f.refunded, t.Held+f.rest()
			}
		case "page_view":
			t.PageViews++
			t.LastPageView = max(t.LastPageView, at)
		case "cart_add":
			t.CartAdds++
			t.LastCartAdd = max(t.LastCartAdd, at)
		case "cart_remove":
			t.CartRemoves++
		case "campaign_received":
			t.Campaigns++
			t.LastCampaign = max(t.LastCampaign, at)
		case "coupon_redeemed":
			t.Redemptions++
			t.LastRedemption = max(t.LastRedemption, at)
		}
	}
	return t
}

// settings returns the profile and consent events in the order of the log.
func (m *Model) settings() []*fact {
	position := func(f *fact) int {
		return slices.IndexFunc(m.log, func(ev *footfallv1.Event) bool { return ev.GetEventId() == f.event.GetEventId() })
	}
	list := m.sorted("profile", "consent")
	slices.SortStableFunc(list, func(a, b *fact) int { return cmp.Compare(position(a), position(b)) })
	return list
}

// overrules reports whether a setting replaces one that is earlier in the log, or nil. The newer
// event decides. At the same time, a live refusal does, then the newer export, then the later import,
// and then tie. Attributes of revision 0 yield to all others.
func (f *fact) overrules(old *fact, tie bool) bool {
	age := func(f *fact) []int64 {
		age := []int64{0, f.time, 0}
		if f.revision == 0 && f.event.GetProfile() != nil {
			age[0] = -1
		}
		if from := f.event.GetImport(); from != nil {
			age[2] = from.GetAsOf().AsTime().UnixMilli()
		} else if c := f.event.GetConsent(); c != nil && !c.GetGranted() {
			age[2] = math.MaxInt64
		}
		return age
	}
	if old == nil {
		return true
	}
	order := slices.Compare(age(f), age(old))
	return order > 0 || order == 0 && (tie || f.event.GetImport().GetId() != old.event.GetImport().GetId())
}

// Attributes returns the attributes that are set. Of two equally new ones, the greater value counts.
func (m *Model) Attributes() map[string]string {
	values, from := map[string]string{}, map[string]*fact{}
	for _, f := range m.settings() {
		for name, value := range f.event.GetProfile().GetAttributes() {
			if f.overrules(from[name], value > values[name]) {
				values[name], from[name] = value, f
			}
		}
	}
	maps.DeleteFunc(values, func(_, value string) bool { return value == "" })
	return values
}

// Consents returns the consents by purpose. Of two equally new ones, the stricter one counts.
func (m *Model) Consents() map[string]Consent {
	consents, from := map[string]Consent{}, map[string]*fact{}
	for _, f := range m.settings() {
		c := f.event.GetConsent()
		if c == nil {
			continue
		}
		next, old := Consent{Granted: c.GetGranted()}, consents[c.Purpose]
		if c.Until != nil {
			next.Until = c.Until.AsTime().UnixMilli()
		}
		stricter := old.Granted && !next.Granted || old.Granted == next.Granted && next.Until != 0 && (old.Until == 0 || next.Until < old.Until)
		if f.overrules(from[c.Purpose], stricter) {
			consents[c.Purpose], from[c.Purpose] = next, f
		}
	}
	return consents
}

// Cart returns the quantities in the cart by product, in thousandths.
func (m *Model) Cart() map[string]int64 {
	cart, today := map[string]int64{}, m.day(m.newestEvent)
	for _, f := range m.sorted("purchase", "cart_add", "cart_remove") {
		change := cmp.Or(f.event.GetCartAdd(), f.event.GetCartRemove())
		id, quantity := change.GetProductId(), 1000*int64(change.GetQuantity())
		switch {
		case f.kind == "purchase":
			clear(cart)
		case today-f.day > 35:
		case f.kind == "cart_add":
			cart[id] += cmp.Or(quantity, 1000)
		case quantity == 0 || quantity >= cart[id]:
			delete(cart, id)
		default:
			cart[id] -= quantity
		}
	}
	return cart
}

// String describes the person at the time of the newest event.
func (m *Model) String() string {
	return fmt.Sprintf("%v\n%v\n%+v\n%v\n%v", m.Features(m.newestEvent), m.Sequence(m.newestEvent), m.Totals(), m.Attributes(), m.Consents())
}

// Newest returns the latest time of all reports, in Unix milliseconds.
func (m *Model) Newest() int64 { return m.newestEvent }

func (m *Model) day(ms int64) int { return Day(ms, m.zone) }

// Day returns the days from 1970-01-01 to the calendar day of a time in Unix milliseconds.
func Day(ms int64, zone *time.Location) int {
	y, month, d := time.UnixMilli(ms).In(zone).Date()
	return int(math.Floor(float64(time.Date(y, month, d, 0, 0, 0, 0, time.UTC).Unix()) / 86_400))
}

func millis(ev *footfallv1.Event) int64 { return ev.Time.AsTime().UnixMilli() }

func money(s string) int64 {
	v, err := messages.ParseMoney(cmp.Or(s, "0"))
	if err != nil {
		panic(err)
	}
	return v
}

// keyOf returns the key of an event; for a void, the key of the event that it withdraws.
func keyOf(ev *footfallv1.Event) key {
	if v := ev.GetVoid(); v != nil {
		return key{cmp.Or(v.Kind, "purchase"), ev.EventId}
	}
	m := ev.ProtoReflect()
	kind := m.WhichOneof(m.Descriptor().Oneofs().ByName("kind"))
	return key{string(kind.Name()), ev.EventId}
}

// Content returns what two reports of an event must have in common to be the same: everything but
// who sent it, its revision, the spelling of amounts, and the order of lines.
func Content(ev *footfallv1.Event) string {
	at := fmt.Sprint(millis(ev), " ")
	switch k := ev.Kind.(type) {
	case *footfallv1.Event_Purchase:
		p := k.Purchase
		return at + fmt.Sprintf("%q %q %q %d %d ", p.BasketId, p.StoreId, p.Channel, money(p.Shipping), money(p.Tax)) + describeLines(p.Lines)
	case *footfallv1.Event_Refund:
		return at + fmt.Sprintf("%q %d %q", k.Refund.BasketId, money(k.Refund.Amount), k.Refund.Reason) + describeLines(k.Refund.Lines)
	case *footfallv1.Event_Profile:
		return at + fmt.Sprint(k.Profile.Attributes) // fmt sorts maps
	case *footfallv1.Event_Void:
		return at + "void"
	default:
		m := ev.ProtoReflect()
		kind := m.WhichOneof(m.Descriptor().Oneofs().ByName("kind"))
		return at + fmt.Sprint(m.Get(kind).Message().Interface())
	}
}

func describeLines(all []*footfallv1.Line) string {
	var lines []string
	for _, l := range all {
		lines = append(lines, fmt.Sprintf("%q %q %d.%03d %d %d", l.ProductId, l.Department, l.Quantity, l.QuantityThousandths, money(l.Amount), money(l.Discount)))
	}
	slices.Sort(lines)
	return strings.Join(lines, ", ")
}
