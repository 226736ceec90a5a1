package expression

import (
	"cmp"
	"math"
	"slices"

	"footfall/behavior"
	"footfall/behavior/value"
)

const dayMillis = 86_400_000

// Facts are the variables of a customer at a time. Load fills them; their memory is reused. They
// are valid as long as the record that they come from does not change.
type Facts struct {
	// At is the time, Unix milliseconds.
	At      int64
	numbers [variables]float64 // NaN: missing
	// latest are the times of the latest events, in the order of sinces: Unix milliseconds, 0 for
	// none.
	latest   [len(sinces)]int64
	source   Source
	snapshot behavior.Snapshot
	// orders are the orders that count, once haveOrders is set. lines is a buffer.
	orders     []behavior.Order
	haveOrders bool
	lines      []behavior.OrderLine
	days       []int32
	// audiences are the names of the customer's audiences.
	audiences []string
}

// Source holds the inputs from which the facts of a customer are computed.
type Source struct {
	// ID is the customer ID under which the record is stored.
	ID string
	behavior.History
	Calendar *behavior.Calendar
	// At is the time, Unix milliseconds.
	At int64
	// Scores are the scores of the models, Segment is the name of the segment; "" for none.
	Scores  []Score
	Segment string
	// Audiences are the names of the customer's audiences.
	Audiences []string
	// Gaps has the gaps between the shopping days of all customers.
	Gaps *Gaps
	// Value predicts orders and revenue; nil: they are missing.
	Value *value.Model
}

// AddScore adds a model's score. segments maps the model's outputs to segment names, and is empty
// if the model does not assign segments.
func (s *Source) AddScore(model string, score float32, segments map[int]string) {
	s.Scores = append(s.Scores, Score{Model: model, Value: float64(score)})
	if name, ok := segments[int(score)]; ok {
		s.Segment = name
	}
}

// Score is the score of a model.
type Score struct {
	Model string
	Value float64
}

// Load computes the variables that are needed. An expression must only read facts that were loaded
// with its Needs.
func (f *Facts) Load(needs Needs, s *Source) {
	f.At, f.source, f.audiences = s.At, *s, append(f.audiences[:0], s.Audiences...)
	f.haveOrders, f.snapshot.Unlimited = false, true
	if needs&^(Audiences|History) == 0 {
		return
	}
	v, n := &f.snapshot, &f.numbers
	v.Load(s.Record, s.At, s.Calendar)
	defer v.Close()
	for i := range behavior.FeatureTable {
		if needs&known[i].need != 0 {
			n[i] = v.Feature(i)
		}
	}
	if needs&needOrders != 0 {
		money28, money84 := v.Spend()
		n[spend28], n[spend84] = money(money28), money(money84)
		n[usualGap], n[behavior.Overdue] = cmp.Or(v.UsualGap(), math.NaN()), v.Overdue()
	}
	if needs&needCart != 0 {
		n[cartItems] = float64(len(s.Record.Cart()))
	}
	if needs&needReturns != 0 {
		n[return7], n[return28] = s.Gaps.returns(v.Rhythm(s.Calendar.Day(s.At)))
	}
	if needs&needValue != 0 {
		n[expectedOrders], n[expectedSpend] = math.NaN(), math.NaN()
		l := v.Lifetime()
		if b, ok := value.BuyerOf(&l, s.Calendar.Day(s.At)); ok && s.Value != nil {
			n[expectedOrders] = s.Value.Orders(b, value.Year)
			n[expectedSpend] = n[expectedOrders] * s.Value.Spend(b)
		}
	}
	if needs&(needLifetime|needBaskets) != 0 {
		f.loadLifetime(&v.View)
	}
	if needs&needBaskets != 0 {
		b := v.Baskets()
		n[lastBasket], n[usualBasket] = math.NaN(), math.NaN()
		if b.Last >= 0 {
			n[lastBasket] = money(b.Last)
			if before := n[purchases] - 1; before > 0 {
				n[usualBasket] = max(0, n[spend]-n[lastBasket]) / before
			}
		}
		n[gapBeforeLast], n[newDepartments] = count(b.Gap), count(int32(b.NewDepartments))
	}
}

func (f *Facts) loadLifetime(v *behavior.View) {
	l, n := v.Lifetime(), &f.numbers
	n[events], n[purchases], n[shoppingDays], n[refunds] = float64(l.Events), float64(l.Purchases), float64(l.ShoppingDays), float64(l.Refunds)
	n[pageViews], n[cartAdds], n[cartRemoves] = float64(l.PageViews), float64(l.CartAdds), float64(l.CartRemoves)
	n[couponsRedeemed] = float64(l.Redemptions)
	n[spend], n[discount], n[firstDaySpend], n[held] = money(l.Spend), money(l.Discount), money(l.FirstDaySpend), money(l.Held)
	n[firstShoppingDay], n[lastShoppingDay] = math.NaN(), math.NaN()
	if l.ShoppingDays > 0 {
		n[firstShoppingDay], n[lastShoppingDay] = float64(l.FirstShoppingDay), float64(l.LastShoppingDay)
	}
	f.latest = [...]int64{l.LastPurchase, l.LastPageView, l.LastCartAdd, l.LastCartRemove, l.LastCampaign, l.LastRedemption, l.LastEvent}
}

// SetMember overrides whether the customer is in an audience, until the next Load.
func (f *Facts) SetMember(audience string, member bool) {
	f.audiences = slices.DeleteFunc(f.audiences, func(name string) bool { return name == audience })
	if member {
		f.audiences = append(f.audiences, audience)
	}
}

// Consent reports whether the customer consents to a purpose, and until when; 0 means without an
// end.
func (f *Facts) Consent(purpose string) (granted bool, until int64) {
	return f.source.Record.Consent(purpose, f.At)
}

// IDs returns the customer's visible ID and the ID of the record.
func (f *Facts) IDs() (visible, record string) {
	return cmp.Or(f.source.Record.KnownAs(), f.source.ID), f.source.ID
}

// since returns the milliseconds since an event of sinces, infinite without one.
func (f *Facts) since(event int) float64 {
	if f.latest[event] == 0 {
		return math.Inf(1)
	}
	return float64(f.At - f.latest[event])
}

// score returns the score of a model, NaN if it is missing. Models give 32-bit numbers, whose 0.7
// is a little less than 0.7: so it is rounded.
func (f *Facts) score(model string) float64 {
	for i := range f.source.Scores {
		if s := &f.source.Scores[i]; s.Model == model {
			return math.Round(s.Value*1e6) / 1e6
		}
	}
	return math.NaN()
}

// money converts ten-thousandths to units of the currency.
func money(v int64) float64 { return float64(v) / 10_000 }

// count converts a number that is negative if it is missing.
func count(v int32) float64 {
	if v < 0 {
		return math.NaN()
	}
	return float64(v)
}

// longestGap is the number of days up to which gaps are distinguished.
const longestGap = 365

// Gaps counts the gaps between the shopping days of many customers. Element n is the number of gaps
// of at least n days that ended with a purchase. The second half has the gaps that have not ended:
// the days since the last purchase of each customer. Sums of several Gaps are Gaps.
type Gaps [2 * (longestGap + 1)]uint64

// Add counts the gaps of a customer, as they are on a day.
func (g *Gaps) Add(rec behavior.Record, today int32) {
	v := rec.View()
	v.Gaps(func(days int32) { raise(g[:longestGap+1], days) })
	if days := v.Rhythm(today).Days; days >= 0 {
		raise(g[longestGap+1:], days)
	}
}

func raise(counts []uint64, days int32) {
	for i := range counts[:min(int(days), longestGap)+1] {
		counts[i]++
	}
}

// priorGaps is how many gaps of the population count with the customer's own.
const priorGaps = 3

// returns estimates the chances that a customer buys within 7 and 28 days: the share of the own
// gaps that ended so soon, among the gaps that were at least as long as today's. A few gaps of the
// population are added, since most customers have few. They are missing without a purchase.
func (g *Gaps) returns(r behavior.Rhythm) (within7, within28 float64) {
	if r.Days < 0 {
		return math.NaN(), math.NaN()
	}
	within7, within28 = g.chances(int(r.Days))
	total := float64(r.Longer) + priorGaps
	return (float64(r.Within7) + priorGaps*within7) / total, (float64(r.Within28) + priorGaps*within28) / total
}

// chances estimates how likely a gap ends within 7 and 28 days after it has taken some days, by all
// customers. Like Kaplan and Meier, it multiplies the shares of customers who stay away on each
// day, so that customers who have not come back count as long as they are known. The chances are
// near a half while hardly any gaps are known, so that nobody seems to leave a new shop.
func (g *Gaps) chances(days int) (within7, within28 float64) {
	switch {
	case g == nil:
		return .5, .5
	case days >= longestGap:
		return 0, 0
	}
	ended, open := g[:longestGap+1], g[longestGap+1:]
	at := func(day int) float64 { return float64(int64(ended[day] + open[day+1])) } // the gaps that a purchase could end on a day
	all, away, known := at(days), 1., 0.
	chance := func(n float64) float64 {
		if known < n && known > 0 { // a new shop has no longer gaps
			return ((1-math.Pow(away, n/known))*all + 1) / (all + 2)
		}
		return ((1-away)*all + 1) / (all + 2)
	}
	for day := days; day <= min(days+28, longestGap-1); day++ {
		if some := at(day); some > 0 {
			away *= 1 - float64(int64(ended[day]-ended[day+1]))/(some+1)
			known++
		}
		if day == days+7 {
			within7 = chance(8)
		}
	}
	return within7, chance(29)
}
