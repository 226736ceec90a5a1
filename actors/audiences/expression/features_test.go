package expression_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"footfall/actors/audiences/expression"
	"footfall/behavior"
	"footfall/messages"
)

func TestFeatureErrors(t *testing.T) {
	for text, want := range map[string]string{
		`spend * churn_risk`:             "line 1, column 9: a feature cannot use churn_risk: it is no value of a customer's history; scores and other features are not allowed",
		`segment == "lapsed"`:            "line 1, column 1: a feature cannot use segment: it is fitted",
		`1 + expected_spend`:             "line 1, column 5: a feature cannot use expected_spend: it is fitted",
		`"vip" in audiences`:             "line 1, column 10: a feature cannot use audiences: memberships are not computed for past days",
		`customer_id in ["a", "b"]`:      "line 1, column 1: a feature cannot use customer_id",
		`since(event)`:                   "line 1, column 7: a feature cannot use event: an export cannot compute it",
		`has(attributes.a) ? 0 : events`: "line 1, column 25: a feature cannot use events",
		`attributes.tier`:                `line 1, column 1: attributes.tier is a text, but models read numbers; write double(attributes.tier), or a condition such as attributes.tier == "..."`,
		`purchase_s`:                     "line 1, column 1: there is no purchase_s; did you mean purchases?",
		`orders.count() < 0`:             "never holds",
	} {
		_, err := expression.Feature(text)
		assert.ErrorContains(t, err, want, text)
	}
}

// Features are finite numbers. Events that are dated after their time do not change them, although
// the record has them.
func TestFeatureValues(t *testing.T) {
	want := map[string]float32{
		`orders.count()`: 300,
		`purchases`:      300,
		`orders.product("tea").within(days(3)).spend()`: 3,
		`since(purchase)`:                         .25,
		`custom("Review").within(days(30)).sum()`: 4,
		`custom("Review").since_last()`:           2,
		`custom("Other").since_last()`:            expression.Never,
		`page_views`:                              1,
		`attributes.tier == "gold"`:               1,
		`attributes.city == "Ulm"`:                -7,
		`double(attributes.tier)`:                 -7,
		`double(attributes.huge)`:                 1e15,
		`spend / refunds`:                         -7,
		`consent("email")`:                        1,
	}
	var list []messages.FeatureExpression
	for text := range want {
		list = append(list, messages.FeatureExpression{Text: text, Missing: -7})
	}
	features, err := expression.CompileFeatures(list)
	require.NoError(t, err)

	now, pages := time.Date(2026, 12, 31, 12, 0, 0, 0, time.UTC), behavior.PageMap{}
	source := expression.Source{History: behavior.History{Pages: pages}, Calendar: calendar(t), At: now.UnixMilli()}
	env, events := behavior.Env{Calendar: source.Calendar, Pages: pages}, 0
	apply := func(age time.Duration, kind string) {
		events++
		ev, invalid := messages.DecodeJSONEvent(fmt.Appendf(nil, `{"event_id":"%d","time":%q,%s}`, events, now.Add(-age).Format(time.RFC3339), kind))
		require.Nil(t, invalid, kind)
		var flat behavior.Event
		require.NoError(t, behavior.Flatten(ev, &flat))
		source.Record, _, _ = env.Apply(source.Record, &flat)
	}
	check := func() {
		t.Helper()
		values, got := make([]float32, len(list)), map[string]float32{}
		features.Evaluate(values, new(expression.Facts), &source)
		for i, v := range values {
			got[list[i].Text] = v
		}
		require.Equal(t, want, got)
	}
	const order, review, view = `"purchase":{"lines":[{"product_id":"tea","amount":"1"}]}`, `"custom":{"name":"Review","value":4}`, `"page_view":{}`
	for day := range 300 {
		apply(time.Duration(299-day)*24*time.Hour+6*time.Hour, order)
	}
	require.NotEmpty(t, pages)
	apply(48*time.Hour, review)
	apply(time.Hour, view)
	apply(time.Hour, `"profile":{"attributes":{"tier":"gold","huge":"1e300"}}`)
	apply(time.Hour, `"consent":{"purpose":"email","granted":true}`)
	check()
	for _, later := range []string{order, review, view, `"refund":{"basket_id":"300","amount":"1"}`} {
		apply(-2*time.Hour, later)
		check()
	}
	apply(-time.Second, review) // from a sender whose clock is ahead
	want[`custom("Review").within(days(30)).sum()`], want[`custom("Review").since_last()`] = 8, -1./86_400
	check()
}
