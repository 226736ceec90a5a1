package expression_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"footfall/actors/audiences/expression"
	"footfall/behavior"
	"footfall/behavior/catalogue"
	"footfall/messages"
)

// checkRules folds events, which are JSON without customer, and evaluates rules at the end of 2026.
func checkRules(t *testing.T, events []string, rules map[string]bool) {
	t.Helper()
	source := expression.Source{Calendar: calendar(t), At: time.Date(2026, 12, 31, 12, 0, 0, 0, time.UTC).UnixMilli()}
	source.Catalogue = catalogue.New([]catalogue.Product{
		{ID: "shirt", Category: "Tops", Brand: "Acme"}, {ID: "coat", Category: "Coats", Brand: "Zenith"}, {ID: "hat", Category: "Hats"},
	})
	for _, text := range events {
		ev, invalid := messages.DecodeJSONEvent([]byte(text))
		require.Nil(t, invalid, text)
		var flat behavior.Event
		require.NoError(t, behavior.Flatten(ev, &flat), text)
		source.Record, _ = behavior.Apply(source.Record, &flat, source.Calendar)
	}
	for text, want := range rules {
		e, err := expression.Condition(text, nil)
		require.NoError(t, err, text)
		var f expression.Facts
		f.Load(e.Needs(), &source)
		assert.Equal(t, want, e.True(&f), "%s %v", text, e.Values(&f, nil))
	}
}

// Rules read orders of any age. They leave out voided orders and refunded lines.
func TestOrders(t *testing.T) {
	checkRules(t, []string{
		`{"event_id":"1","time":"2021-03-01T12:00:00Z","purchase":{"store_id":"7","lines":[{"product_id":"coat","department":"WOMEN","amount":"300"}]}}`,
		`{"event_id":"2","time":"2026-03-01T12:00:00Z","purchase":{"store_id":"7","shipping":"5","lines":[
			{"product_id":"shirt","department":"MEN","quantity":3,"amount":"90"},{"product_id":"hat","department":"MEN","amount":"20"}]}}`,
		`{"event_id":"3","time":"2026-12-01T12:00:00Z","purchase":{"channel":"web","lines":[{"product_id":"shoes","amount":"450"}]}}`,
		`{"event_id":"4","time":"2026-12-02T12:00:00Z","purchase":{"store_id":"7","lines":[{"product_id":"belt","amount":"40"}]}}`,
		`{"event_id":"4","time":"2026-12-03T12:00:00Z","void":{}}`,
		`{"event_id":"r","time":"2026-12-04T12:00:00Z","refund":{"basket_id":"2","amount":"50","lines":[
			{"product_id":"hat","amount":"20"},{"product_id":"shirt","quantity":1,"amount":"30"}]}}`,
	}, map[string]bool{
		`orders.count() == 3 && orders.days() == 3 && orders.spend() == 815 && orders.spend() == spend`:  true,
		`orders.product("coat").count() > 0 && orders.product("belt").count() == 0`:                      true,
		`orders.product("hat").count() > 0`:                                                              false,
		`orders.product(["coat", "shoes"]).count() == 2`:                                                 true,
		`orders.product("shirt").quantity() == 2 && orders.department("MEN").spend() == 60`:              true,
		`orders.within(days(365)).spend() == 515`:                                                        true,
		`orders.within(days(30)).count() > 0`:                                                            false,
		`orders.between("2021-03-01", "2026-03-01").count() == 2`:                                        true,
		`orders.store("7").since_last() == days(305) && orders.channel("web").since_first() == days(30)`: true,
		`orders.store("8").since_last() > days(10000)`:                                                   true,
		`orders.first_gap() == 1826 && orders.within(days(365)).first_gap() == 275`:                      true,
		`orders.channel("web").first_gap() <= 10000`:                                                     false,
		`orders.store("8").since_first() > days(1)`:                                                      false,
	})
}

// Filters for lines apply to the same line, and the empty text selects the lines without a value.
func TestCatalogueFilters(t *testing.T) {
	checkRules(t, []string{
		`{"event_id":"1","time":"2026-03-01T12:00:00Z","purchase":{"store_id":"7","channel":"shop","lines":[
			{"product_id":"shirt","department":"MEN","amount":"1"},{"product_id":"coat","department":"WOMEN","amount":"2"}]}}`,
		`{"event_id":"2","time":"2026-03-02T12:00:00Z","purchase":{"lines":[
			{"product_id":"hat","department":"MEN","amount":"4"},{"product_id":"unlisted","amount":"8"},{"amount":"16"}]}}`,
	}, map[string]bool{
		`orders.brand("Acme").spend() == 1 && orders.category(["Coats", "Hats"]).spend() == 6`: true,
		`orders.brand("Acme").category("Tops").count() == 1`:                                   true,
		`orders.brand("Acme").category("Coats").count() > 0`:                                   false,
		`orders.brand("Zenith").department("MEN").count() > 0`:                                 false,
		`orders.brand("").spend() == 28 && orders.category("").spend() == 24`:                  true,
		`orders.brand(["", "Acme"]).spend() == 29`:                                             true,
		`orders.department("").spend() == 24 && orders.product("").spend() == 16`:              true,
		`orders.store("").spend() == 28 && orders.channel("").spend() == 28`:                   true,
	})
}

func TestCustomEventsAndCart(t *testing.T) {
	checkRules(t, []string{
		`{"event_id":"1","time":"2026-11-01T12:00:00Z","custom":{"name":"Review","value":5}}`,
		`{"event_id":"2","time":"2026-12-30T12:00:00Z","custom":{"name":"Review","value":2}}`,
		`{"event_id":"3","time":"2026-12-30T12:00:00Z","campaign_received":{"campaign_id":"winter"}}`,
		`{"event_id":"4","time":"2026-12-30T12:00:00Z","cart_add":{"product_id":"hat"}}`,
		`{"event_id":"5","time":"2026-12-30T12:01:00Z","cart_add":{"product_id":"belt"}}`,
		`{"event_id":"6","time":"2026-12-30T12:02:00Z","cart_remove":{"product_id":"hat"}}`,
	}, map[string]bool{
		`custom("Review").within(days(30)).count() == 1 && custom("Review").within(days(84)).sum() == 7`: true,
		`custom("Review").since_last() == days(1) && custom("Other").within(days(30)).count() == 0`:      true,
		`received("winter") && !received("spring")`:                                                      true,
		`cart_items == 1`: true,
	})
}

// Rules get values without the limits of model inputs, and a receipt with a wrong date does not
// change the usual gap.
func TestTrueValues(t *testing.T) {
	var events []string
	for _, day := range []string{"2000-01-01", "2026-05-28", "2026-06-04", "2026-06-11", "2026-06-18"} {
		events = append(events, `{"event_id":"`+day+`","time":"`+day+`T12:00:00Z","purchase":{"lines":[{"amount":"10"}]}}`)
	}
	checkRules(t, events, map[string]bool{"usual_gap == 7 && recency_days == 196 && overdue == 28": true})
}
