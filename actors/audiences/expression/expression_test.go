package expression_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"footfall/actors/audiences/expression"
	"footfall/behavior"
	"footfall/behavior/cycle"
	"footfall/behavior/value"
	"footfall/messages/footfallv1"
)

var models = []string{"churn_risk", "purchase_prediction"}

// TestErrors has common errors and their messages.
func TestErrors(t *testing.T) {
	for text, want := range map[string]string{
		"":                                  "line 1, column 1: the expression is empty",
		"spend_84 = 5":                      "line 1, column 10: write == instead of =",
		"spend_84 > 5 and purchases > 3":    "line 1, column 14: write && instead of and",
		"spend_84 > 0,7":                    "line 1, column 13: write decimals with a point, such as 0.5",
		"spend_84 > (3":                     "line 1, column 14: the expression ends too early; a value or a closing bracket is missing",
		"segment == “lapsed”":               `line 1, column 12: write " instead of “`,
		"spend84 > 3":                       "line 1, column 1: there is no spend84; did you mean spend_84 or spend?",
		"churn_rsk > .7":                    "line 1, column 1: there is no churn_rsk; did you mean churn_risk?",
		"since(purchase) > 30":              "line 1, column 19: since(purchase) is a duration; write days(30) instead of 30",
		"purchase > 3":                      "line 1, column 1: purchase is a kind of event; since(purchase) is the time since the last one",
		"since(order) > days(3)":            "line 1, column 1: since() needs a kind of event: purchase, page_view, cart_add, cart_remove, campaign_received, coupon_redeemed, event",
		`spend_84 > "200"`:                  `line 1, column 12: spend_84 is a number; write one without quotes instead of "200"`,
		"attributes.age > 30":               "line 1, column 1: attributes.age is a text; write double(attributes.age) to compare it with a number",
		"spend_84":                          "line 1, column 1: spend_84 is a number, not a condition; compare it with something, such as spend_84 > 100",
		"spend_84 < 0":                      "line 1, column 1: spend_84 < 0 never holds: spend_84 is never below 0",
		"return_probability > 1.2":          "line 1, column 1: return_probability > 1.2 never holds: return_probability is between 0 and 1",
		"purchases >= 0":                    "line 1, column 1: purchases >= 0 always holds: purchases is 0 or a whole number above it",
		"purchases > 5 &&\n  purchases < 6": "line 2, column 3: the condition never holds: purchases < 6 contradicts the rest",
		"since(purchase) > days(30) && since(purchase) < days(7)": "line 1, column 31: the condition never holds: since(purchase) < days(7) contradicts the rest",
		"purchases > 3 || purchases <= 3":                         "line 1, column 1: the condition always holds; write true for all customers",
		`last_shopping_day > "31.12.2025"`:                        `line 1, column 21: "31.12.2025" is not a date such as "2026-11-29"`,
		`"2026-3-1" <= first_shopping_day`:                        `line 1, column 1: "2026-3-1" is not a date such as "2026-11-29"`,
		`first_shopping_day <= "2026-03"`:                         `line 1, column 23: "2026-03" is not a date such as "2026-11-29"`,
		`first_shopping_day in ["2026-02-30"]`:                    `line 1, column 24: "2026-02-30" is not a date such as "2026-11-29"`,
		`first_shopping_day > 2026-03-01`:                         `line 1, column 22: first_shopping_day is a date; write one in quotes, such as "2026-11-29"`,
		`orders.product("a") > 0`:                                 `line 1, column 1: orders.product("a") needs an aggregate at its end: count(), days(), quantity(), spend(), since_first(), since_last(), first_gap()`,
		`orders.store(7).count() > 0`:                             `line 1, column 1: store() needs a text in quotes or a list of texts, such as store("7") or store(["7", "8"])`,
		`orders.product("a").product("b").count() > 0`:            `line 1, column 1: product() is given twice; for several values write a list, such as product(["a", "b"])`,
		`orders.within(30).count() > 0`:                           "line 1, column 1: within() needs a positive duration, such as within(days(365))",
		`orders.between("2026-11", "2026-12-01").count() > 0`:     `line 1, column 16: "2026-11" is not a date such as "2026-11-29"`,
		`orders.between("2026-12-02", "2026-12-01").count() > 0`:  `line 1, column 30: "2026-12-01" is before "2026-12-02"; write the earlier date first`,
		`customer_id in ["7", "Ann@shop.example"]`:                `line 1, column 22: e-mail addresses are in lower case; write "ann@shop.example"`,
		`orders.count() < 0`:                                      "line 1, column 1: orders.count() < 0 never holds: orders.count() is 0 or a whole number above it",
		`custom("Review").count() > 0`:                            "line 1, column 1: custom events are kept for 400 days; write a filter such as within(days(400))",
	} {
		_, err := expression.Condition(text, models)
		var invalid *expression.Error
		if assert.ErrorAs(t, err, &invalid, text) {
			assert.Equal(t, want, invalid.Error(), text)
		}
	}
}

// TestAnyModel checks that a stored rule may name models that do not serve, but has no mistyped
// names.
func TestAnyModel(t *testing.T) {
	e, err := expression.Condition("churn_risk > .5 && lifetime_value > .2 && churn_risk < .9", expression.AnyModel)
	require.NoError(t, err)
	assert.Equal(t, []string{"churn_risk", "lifetime_value"}, e.Models())
	for text, want := range map[string]string{
		"spent_84 > .5":         "line 1, column 1: there is no spent_84; did you mean spend_84?",
		`product_id == "1"`:     "line 1, column 1: there is no product_id; the names are in docs/reference/expressions.md",
		`email.endsWith(".de")`: "line 1, column 1: there is no email; the names are in docs/reference/expressions.md",
		"return_probabilty < 1": "line 1, column 1: there is no return_probabilty; did you mean return_probability?",
	} {
		_, err := expression.Condition(text, expression.AnyModel)
		require.EqualError(t, err, want)
	}
	_, err = expression.Condition("return_30 < 1 && x > 0.1", append([]string{"return_30"}, expression.AnyModel...))
	require.NoError(t, err)
}

func calendar(t testing.TB) *behavior.Calendar {
	zone, err := time.LoadLocation("Europe/Berlin")
	require.NoError(t, err)
	return behavior.NewCalendar(zone)
}

// TestConditions evaluates rules for a customer with three orders.
func TestConditions(t *testing.T) {
	cal := calendar(t)
	noon := time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)
	var rec behavior.Record
	for i, order := range []struct {
		day         int
		spend       int64
		departments []string
	}{{0, 20, []string{"A"}}, {7, 40, []string{"A"}}, {70, 90, []string{"A", "B", "DAIRY"}}} {
		ev := behavior.Event{
			ID: uint64(i + 1), Revision: 1, Kind: behavior.Purchase, Time: noon.AddDate(0, 0, order.day).UnixMilli(),
			Spend: order.spend * 10_000,
		}
		for _, name := range order.departments {
			ev.Lines = append(ev.Lines, behavior.Line{Department: name})
		}
		rec, _ = behavior.Apply(rec, &ev, cal)
	}
	ev := behavior.Event{ID: 9, Revision: 1, Kind: behavior.Profile, Time: noon.AddDate(0, 0, 70).UnixMilli(), Attributes: []behavior.Attribute{{Key: "age", Value: "41"}, {Key: "city", Value: "Bonn"}}}
	rec, _ = behavior.Apply(rec, &ev, cal)
	source := expression.Source{
		ID: "900", History: behavior.History{Record: rec}, Calendar: cal, At: noon.AddDate(0, 0, 80).UnixMilli(), Segment: "regulars", Audiences: []string{"new_department"},
		Scores: []expression.Score{{Model: "churn_risk", Value: .75}},
		Shop:   &value.Shop{Shop: cycle.Shop{Horizons: cycle.Default}, Value: &value.Model{R: 1, Alpha: 10, A: 1, B: 4, P: 6, Q: 4, V: 100}},
	}
	for text, want := range map[string]bool{
		"churn_risk > 0.7 && spend_84 > 100":                                            true,
		"spend == 150 && spend_28 == 90 && purchases == 3":                              true,
		"expected_orders > 1 && expected_orders < 8":                                    true,
		"expected_spend / expected_orders > 30":                                         true,
		"last_basket > 2 * usual_basket":                                                true,
		"usual_basket == 30 && gap_before_last == 63":                                   true,
		"new_departments == 2":                                                          true,
		"since(purchase) == days(10)":                                                   true,
		"since(purchase) > days(10)":                                                    false,
		"since(cart_add) > days(1000)":                                                  true,
		"since(cart_add) < since(purchase)":                                             false,
		"purchase_prediction > 0.1 || purchase_prediction < 0.05":                       false,
		"!(purchase_prediction > 0.1)":                                                  false,
		"!(purchase_prediction > 0.1 && purchases > 5)":                                 true,
		`segment in ["regulars", "lapsed"]`:                                             true,
		`attributes.city == "Bonn" && double(attributes.age) > 40`:                      true,
		`attributes.street != "x"`:                                                      false,
		`attributes.street == "" && !(attributes.city == "")`:                           true,
		`has(spend) && has(customer_id) && !has(shop_return_threshold)`:                 true,
		`has(attributes.city) && !has(attributes.street)`:                               true,
		`first_shopping_day == "2026-03-01" && last_shopping_day.startsWith("2026-05")`: true,
		`"new_department" in audiences && !("first_order" in audiences)`:                true,
		`customer_id in ["900", "901"] && customer_id != "901"`:                         true,
	} {
		e, err := expression.Condition(text, models)
		require.NoError(t, err, text)
		var f expression.Facts
		f.Load(e.Needs(), &source)
		assert.Equal(t, want, e.True(&f), "%s %v", text, e.Values(&f, nil))
	}
}

// TestLifetimeFields checks that expressions have all fields of a customer's lifetime in the API.
func TestLifetimeFields(t *testing.T) {
	names := map[string]bool{}
	for _, n := range expression.Names() {
		names[n.Name] = true
	}
	fields := (*footfallv1.Lifetime)(nil).ProtoReflect().Descriptor().Fields()
	for i := range fields.Len() {
		assert.True(t, names[string(fields.Get(i).Name())], fields.Get(i).Name())
	}
	for _, feature := range behavior.FeatureNames {
		assert.True(t, names[feature], feature)
	}
}

// TestReturn checks when return_probability comes from the serving model and when from the fit.
func TestReturn(t *testing.T) {
	cal := calendar(t)
	day := func(n int) int64 { return time.Date(2026, 3, n, 12, 0, 0, 0, time.UTC).UnixMilli() }
	var rec behavior.Record
	var days []int32
	for n := 1; n <= 57; n += 7 { // 90 in two horizons
		rec, _ = behavior.Apply(rec, &behavior.Event{ID: uint64(n), Revision: 1, Kind: behavior.Purchase, Time: day(n), Spend: 100_000}, cal)
		days = append(days, cal.Day(day(n)))
	}
	shop := value.NewShop(cycle.Settings{})
	shop.Returns = value.FitReturns(nil, 0, shop.Horizons)
	for name, c := range map[string]struct {
		model, label string
		scored, at   int
		want         string
	}{
		"the serving model":     {"churn_risk", "churn_28d", 70, 71, expression.SourceModel},
		"another period":        {"churn_risk", "churn_91d", 70, 71, expression.SourceAssumption},
		"another model":         {"my_churn", "churn_28d", 70, 71, expression.SourceAssumption},
		"before the last order": {"churn_risk", "churn_28d", 56, 57, expression.SourceAssumption},
		"no longer scored":      {"churn_risk", "churn_28d", 60, 71, expression.SourceAssumption},
	} {
		s := expression.Source{History: behavior.History{Record: rec}, Calendar: cal, At: day(c.at), Shop: shop}
		s.AddScore(c.model, .75, day(c.scored), expression.Meaning{ChurnDays: expression.ChurnDays(c.model, c.label)})
		want := .25
		if c.want != expression.SourceModel {
			want = shop.Returns.ProbabilityOf(days, cal.Day(s.At)-1)
		}
		assert.Equal(t, c.want, s.Return().Source, name)
		for variable, want := range map[string]float64{"return_probability": want, "money_at_stake": (1 - want) * 45} {
			e, err := expression.Number(variable, nil)
			require.NoError(t, err)
			var f expression.Facts
			f.Load(e.Needs(), &s)
			got, _ := e.Value(&f)
			assert.InDelta(t, want, got, 1e-4, "%s: %s", name, variable)
		}
	}
	assert.Empty(t, (&expression.Source{Calendar: cal, At: day(9), Shop: shop}).Return().Source, "without an order")
	assert.Empty(t, (&expression.Source{History: behavior.History{Record: rec}, Calendar: cal, At: day(60)}).Return().Source, "without a fit")
}
