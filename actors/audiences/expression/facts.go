package expression

import (
	"cmp"
	"math"
	"slices"

	"footfall/behavior"
	"footfall/behavior/catalogue"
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
	shop     *value.Shop // not nil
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
	// Shop has the horizons, thresholds and fitted models; nil: the defaults.
	Shop *value.Shop
	// Catalogue has the categories and brands of products.
	Catalogue *catalogue.Catalogue
}

// AddScore adds a model's score, whose features are of a time in Unix milliseconds.
func (s *Source) AddScore(model string, score float32, at int64, m Meaning) {
	s.Scores = append(s.Scores, Score{model, float64(score), at, m})
	if name, ok := m.Segments[int(score)]; ok {
		s.Segment = name
	}
}

// Score is the score of a model.
type Score struct {
	Model string
	Value float64
	// Time is the time of the score's features, in Unix milliseconds.
	Time int64
	Meaning
}

// Meaning describes the scores of a model version.
type Meaning struct {
	// Segments maps the scores to segment names. It is empty if the model assigns no segments.
	Segments map[int]string
	// ChurnDays is the result of [ChurnDays].
	ChurnDays int
}

// Load computes the variables that are needed. An expression must only read facts that were loaded
// with its Needs.
func (f *Facts) Load(needs Needs, s *Source) {
	f.At, f.source, f.audiences = s.At, *s, append(f.audiences[:0], s.Audiences...)
	f.shop, f.haveOrders, f.snapshot.Unlimited = s.Shop.OrDefault(), false, true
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
	if needs&needTrend != 0 {
		n[spendTrend] = v.SpendTrend(s.Calendar.Day(s.At), int32(f.shop.Long))
	}
	if needs&needCart != 0 {
		n[cartItems] = float64(len(s.Record.Cart()))
	}
	if needs&needReturns != 0 {
		r := s.Return()
		n[returnProbability], n[moneyAtStake] = r.Probability, r.AtStake
	}
	if needs&needValue != 0 {
		n[expectedOrders], n[expectedSpend] = math.NaN(), math.NaN()
		l := v.Lifetime()
		if b, ok := value.BuyerOf(&l, s.Calendar.Day(s.At)); ok && f.shop.Value != nil && !s.Record.Shared() {
			n[expectedOrders] = f.shop.ExpectedOrders(b)
			n[expectedSpend] = n[expectedOrders] * f.shop.Value.Spend(b)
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
