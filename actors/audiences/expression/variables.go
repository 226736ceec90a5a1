package expression

import (
	"cmp"
	"math"
	"slices"
	"strings"

	"github.com/agnivade/levenshtein"

	"footfall/behavior"
	"footfall/behavior/value"
)

// Needs is a set of groups of variables. Each costs time to compute.
type Needs uint32

// The groups of variables.
const (
	needOrders   Needs = 1 << iota // the features of the last 84 days, and the spend
	needFeatures                   // all other features
	needLifetime
	needBaskets
	needReturns
	needValue
	needCart
	needTrend
	// History means that an expression reads the customer's orders, which may lie in pages.
	History
	// Audiences means that an expression reads the customer's audiences.
	Audiences
)

// variable is a number that [Facts.Load] computes.
type variable struct {
	name string
	need Needs
	// daily: the value changes with the days, without an event.
	daily bool
	// max is the highest value; 0 if there is no limit. The lowest value is 0.
	max float64
	// whole: the value is a whole number.
	whole bool
	// date: the value is a day, and expressions see it as a text such as 2017-12-31.
	date bool
	// meaning is its description in docs/reference/expressions.md.
	meaning string
}

// The indexes of the variables in Facts. The features come first, in their order.
const (
	spend28 = len(behavior.Features{}) + iota
	spend84
	usualGap
	returnProbability
	moneyAtStake
	expectedOrders
	expectedSpend
	events
	purchases
	shoppingDays
	spend
	discount
	firstDaySpend
	firstShoppingDay
	lastShoppingDay
	lastBasket
	usualBasket
	gapBeforeLast
	newDepartments
	refunds
	held
	pageViews
	cartAdds
	cartRemoves
	couponsRedeemed
	cartItems
	spendTrend
	variables
)

// known are all variables.
var known = withFeatures([variables]variable{
	behavior.RecencyDays:     {need: needOrders, meaning: "days since the last purchase; infinite without one"},
	behavior.VisitDays7:      {need: needOrders, max: 7, whole: true},
	behavior.VisitDays28:     {need: needOrders, max: 28, whole: true},
	behavior.VisitDays84:     {need: needOrders, max: 84, whole: true},
	behavior.LogSpend28:      {need: needOrders},
	behavior.LogSpend84:      {need: needOrders},
	behavior.GapEWMA:         {need: needOrders, meaning: "moving average of the days between two shopping days; 28 until the second one"},
	behavior.Overdue:         {need: needOrders, meaning: "`recency_days` / `usual_gap`: 2 is twice the usual time; missing until the second shopping day"},
	behavior.Departments28:   {need: needOrders, whole: true},
	behavior.DiscountShare84: {need: needOrders, max: 1},

	spend28:  {name: "spend_28", need: needOrders, daily: true, meaning: "money spent in the last 28 days"},
	spend84:  {name: "spend_84", need: needOrders, daily: true, meaning: "money spent in the last 84 days"},
	usualGap: {name: "usual_gap", need: needOrders, meaning: "usual days between two shopping days: the median over the last ten; missing until the second one"},

	returnProbability: {name: "return_probability", need: needReturns, daily: true, max: 1, meaning: "chance of an order in the next `horizon_days` days; missing without an order"},
	moneyAtStake:      {name: "money_at_stake", need: needReturns, daily: true, meaning: "the customer's usual spend in `horizon_days` days, times the chance of no order in them"},

	expectedOrders: {name: "expected_orders", need: needValue, daily: true, max: value.Year, meaning: "orders to expect in the next 365 days; orders on the same day count once"},
	expectedSpend:  {name: "expected_spend", need: needValue, daily: true, meaning: "money to expect in the next 365 days"},

	events:           {name: "events", need: needLifetime, whole: true, meaning: "events of all kinds"},
	purchases:        {name: "purchases", need: needLifetime, whole: true, meaning: "orders, excluding fully refunded ones"},
	shoppingDays:     {name: "shopping_days", need: needLifetime, whole: true, meaning: "days with a purchase"},
	spend:            {name: "spend", need: needLifetime, meaning: "money spent, net of refunds"},
	discount:         {name: "discount", need: needLifetime, meaning: "money saved by discounts"},
	firstDaySpend:    {name: "first_day_spend", need: needLifetime, meaning: "money spent on the first shopping day"},
	firstShoppingDay: {name: "first_shopping_day", need: needLifetime, date: true, meaning: "a date, such as `\"2017-12-31\"`"},
	lastShoppingDay:  {name: "last_shopping_day", need: needLifetime, date: true, meaning: "a date"},
	lastBasket:       {name: "last_basket", need: needBaskets, meaning: "money spent in the last order"},
	usualBasket:      {name: "usual_basket", need: needBaskets, meaning: "mean of all orders before the last one"},
	gapBeforeLast:    {name: "gap_before_last", need: needBaskets, whole: true, meaning: "days between the last two shopping days"},
	newDepartments:   {name: "new_departments", need: needBaskets, whole: true, meaning: "new departments on the last shopping day: without an order in at least the 84 days before; missing on the first day"},
	refunds:          {name: "refunds", need: needLifetime, whole: true, meaning: "refunds"},
	held:             {name: "held", need: needLifetime, meaning: "refunded money that reduces no order"},
	pageViews:        {name: "page_views", need: needLifetime, whole: true, meaning: "viewed pages"},
	cartAdds:         {name: "cart_adds", need: needLifetime, whole: true, meaning: "products put into the cart"},
	cartRemoves:      {name: "cart_removes", need: needLifetime, whole: true, meaning: "products taken out of the cart"},
	couponsRedeemed:  {name: "coupons_redeemed", need: needLifetime, whole: true, meaning: "redeemed coupons"},
	cartItems:        {name: "cart_items", need: needCart, whole: true, meaning: "different products in the cart; an order empties it"},

	spendTrend: {name: "spend_trend", need: needTrend, daily: true, meaning: "spend per day in the last `horizon_days` days / spend per day before: 0.5 is half as much; missing for new customers"},
})

// withFeatures adds the names and descriptions of the features from package behavior.
func withFeatures(all [variables]variable) [variables]variable {
	for i, f := range behavior.FeatureTable {
		v := &all[i]
		v.name, v.meaning, v.need = f.Name, cmp.Or(v.meaning, strings.TrimSuffix(f.Meaning, ", at most 84")), cmp.Or(v.need, needFeatures)
		switch f.Name {
		case "gap_ewma", "log_shopping_days", "campaigns_received", "redemptions", "redemption_rate", "log_usual_gap", "log_day_spend": // they change with events only
		default:
			v.daily = true
		}
	}
	return all
}

type sinceName struct{ name, meaning string }

// sinces are the events whose latest time is known, for since().
var sinces = [...]sinceName{
	{"purchase", "the last purchase"},
	{"page_view", "the last viewed page"},
	{"cart_add", "a product was last put into the cart"},
	{"cart_remove", "a product was last taken out of the cart"},
	{"campaign_received", "the last received campaign"},
	{"coupon_redeemed", "the last redeemed coupon"},
	{"event", "the last event of any kind"},
}

// span is a range of numbers, both ends included.
type span struct{ from, to float64 }

func (v *variable) span() span {
	if v.max > 0 {
		return span{0, v.max}
	}
	return span{0, math.Inf(1)}
}

// Name is a name that expressions may use.
type Name struct {
	Name, Meaning string
	// Daily: the value changes with the days. Rules with it are evaluated when the customer
	// changes, and at the end of each day.
	Daily bool
}

// Names returns all names except model names, for documentation and for completion in editors.
func Names() (out []Name) {
	for _, s := range sinces {
		out = append(out, Name{"since(" + s.name + ")", "time since " + s.meaning, false})
	}
	for i := range known {
		v := &known[(i+spend28)%len(known)] // the features come last
		out = append(out, Name{v.name, v.meaning, v.daily})
	}
	for _, v := range &shopVariables {
		out = append(out, Name{v.name, v.meaning, false})
	}
	return append(out,
		Name{"orders.count()", "the [order history](#orders), with filters and an aggregate", false},
		Name{"custom(\"NAME\").within(days(30)).count()", "[custom events](#custom-events) with a name", false},
		Name{"received(\"spring\")", "whether the customer has received a campaign", false},
		Name{"treated(\"spring\")", "whether a campaign has put the customer into its treated group", false},
		Name{"held_out(\"spring\")", "whether a campaign has held the customer out", false},
		Name{"consent(\"email\")", "whether the customer consents to a purpose; false if the consent is missing, withdrawn or expired", false},
		Name{"customer_id", "the ID; for merged IDs, the one of the last `identify`", false},
		Name{"segment", "the name of the segment", true},
		Name{"attributes.NAME", "an attribute of the customer's profile, a text; `double(attributes.NAME)` is its number", false},
		Name{"\"NAME\" in audiences", "whether the customer is in an audience", false},
	)
}

// fixedNames returns the names of variables that are not scores.
func fixedNames() []string {
	names := []string{"customer_id", "segment", "attributes", "audiences", "consent", "orders"}
	for i := range known {
		names = append(names, known[i].name)
	}
	for _, v := range &shopVariables {
		names = append(names, v.name)
	}
	return names
}

// mistyped reports whether an unknown name is more likely a typo than the name of a model.
func mistyped(name string) bool {
	return slices.ContainsFunc(fixedNames(), func(n string) bool {
		return levenshtein.ComputeDistance(strings.ToLower(name), n) <= max(1, len(name)/4)
	}) ||
		slices.ContainsFunc(sinces[:], func(s sinceName) bool { return s.name == name })
}
