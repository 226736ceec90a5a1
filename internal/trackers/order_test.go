package trackers

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"footfall/messages"
	"footfall/messages/footfallv1"
)

// track decodes a track call of the customer kim.
func track(t *testing.T, event, properties string) []messages.DecodedEvent {
	t.Helper()
	calls := decode(t, Request{Path: "/v1/track", Body: fmt.Appendf(nil,
		`{"type":"track","event":%q,"userId":"kim","messageId":"m-1","timestamp":"2026-12-24T12:00:00Z","properties":%s}`, event, properties)})
	require.Len(t, calls, 1)
	require.Equal(t, event, calls[0].Name)
	return calls[0].Events
}

// validationError returns why the validator refuses an event, "" if it accepts it.
func validationError(ev *footfallv1.Event) string {
	if f := (messages.Validator{Currency: "EUR"}).Validate(ev); f != nil {
		return f.Error()
	}
	return ""
}

func TestLinesOfOrders(t *testing.T) {
	const two = `"products":[{"product_id":"a","price":19},{"product_id":"b","price":3,"quantity":2}]`
	for name, c := range map[string]struct{ properties, want string }{
		"prices only":                          {`{` + two + `}`, "a 1 19.00, b 2 6.00"},
		"subtotal after a discount":            {`{"subtotal":22.5,"revenue":25,"total":27.5,"tax":2,"shipping":3,"discount":2.5,` + two + `}`, "a 1 17.10 -1.90, b 2 5.40 -0.60"},
		"subtotal before a discount":           {`{"subtotal":25,"total":27.5,"tax":2,"shipping":3,"discount":2.5,` + two + `}`, "a 1 17.10 -1.90, b 2 5.40 -0.60"},
		"revenue after a discount":             {`{"revenue":22.5,"discount":2.5,` + two + `}`, "a 1 17.10 -1.90, b 2 5.40 -0.60"},
		"revenue with tax and shipping":        {`{"revenue":27.5,"tax":2,"shipping":3,"discount":2.5,` + two + `}`, "a 1 17.10 -1.90, b 2 5.40 -0.60"},
		"prices after the discount":            {`{"subtotal":25,"discount":5,` + two + `}`, "a 1 19.00 -3.80, b 2 6.00 -1.20"},
		"total without products":               {`{"total":27.5,"tax":2,"shipping":3}`, " 22.50"},
		"revenue without products":             {`{"revenue":"22.50","discount":"2.50","products":[]}`, " 22.50 -2.50"},
		"one price is missing":                 {`{"subtotal":25,"products":[{"id":"a","price":19},{"id":"b","price":NaN,"quantity":2}]}`, "a 1 19.00, b 2 6.00"},
		"one price is 0, as Segment Go sends":  {`{"subtotal":25,"products":[{"sku":"a","price":19},{"sky":"b","price":0},{"sky":"b","price":0}]}`, "a 1 19.00, b 1 3.00, b 1 3.00"},
		"no price":                             {`{"subtotal":25,"products":[{"id":"a"},{"id":"b","quantity":4}]}`, "a 1 5.00, b 4 20.00"},
		"a gift":                               {`{"products":[{"id":"a","price":19},{"id":"b","price":0}]}`, "a 1 19.00, b 1 0.00"},
		"a free order":                         {`{"subtotal":0,"discount":25,` + two + `}`, "a 1 0.00 -19.00, b 2 0.00 -6.00"},
		"a discount above the prices":          {`{"discount":30,` + two + `}`, "a 1 0.00 -19.00, b 2 0.00 -6.00"},
		"numbers as text":                      {`{"products":[{"id":7,"price":"19.90","quantity":"2"}]}`, "7 2 39.80"},
		"amounts as people write them":         {`{"subtotal":"1.299,00 €","products":[{"id":"a","price":"$1,200.00"},{"id":"b","price":"99,00"}]}`, "a 1 1200.00, b 1 99.00"},
		"sums of floating-point numbers":       {`{"subtotal":0.30000000000000004,"products":[{"id":"a","price":0.1,"quantity":3}]}`, "a 3 0.30"},
		"a large number":                       {`{"revenue":1.25E7}`, " 12500000.00"},
		"texts that do not matter":             {`{"subtotal":25,"shipping":"free","tax":"included","discount":"10 %","products":[{"id":"a","price":"on request"}]}`, "a 1 25.00"},
		"weight":                               {`{"products":[{"id":"a","price":3.99,"quantity":1.255}]}`, "a 1.255 5.0075"},
		"a returned product":                   {`{"products":[{"id":"a","price":19},{"id":"b","price":3,"quantity":-2}]}`, "a 1 19.00, b 2 -6.00"},
		"a list price, as Snowplow has":        {`{"products":[{"id":"a","price":19,"list_price":25,"quantity":2}]}`, "a 2 38.00 -12.00"},
		"products as an object, as PHP writes": {`{"products":{"0":{"id":"a","price":19},"2":{"id":"b","price":6}}}`, "a 1 19.00, b 1 6.00"},
		"products as text":                     {`{"products":"[{\"id\":\"a\",\"price\":19}]"}`, "a 1 19.00"},
		"one product without a list":           {`{"products":{"id":"a","price":19}}`, "a 1 19.00"},
		"thirds of a cent":                     {`{"subtotal":10,"discount":0.01,"products":[{"id":"c","price":3.34},{"id":"c","price":3.34},{"id":"c","price":3.33}]}`, "c 1 3.33 -0.01, c 1 3.34, c 1 3.33"},
	} {
		t.Run(name, func(t *testing.T) {
			events := track(t, "Order Completed", c.properties)
			require.Len(t, events, 1)
			require.Empty(t, validationError(events[0].Event))
			require.Equal(t, "m-1", events[0].Event.GetEventId())
			var got []string
			for _, l := range events[0].Event.GetPurchase().GetLines() {
				text := l.GetProductId()
				if l.GetQuantity() > 0 {
					text += fmt.Sprint(" ", float64(l.GetQuantity())+float64(l.GetQuantityThousandths())/1000)
				}
				text += " " + l.GetAmount()
				if l.GetDiscount() != "" {
					text += " -" + l.GetDiscount()
				}
				got = append(got, text)
			}
			require.Equal(t, strings.TrimSpace(c.want), strings.TrimSpace(strings.Join(got, ", ")))
		})
	}
}

// TestInvalidOrders says why orders are refused. An operator can repair them.
func TestInvalidOrders(t *testing.T) {
	for properties, want := range map[string]string{
		`{"order_id":"1001"}`: "purchase.lines[0].amount: is required",
		`{"order_id":"1001","products":[{"id":"a","price":3},{"id":"b"}]}`:        "purchase.lines[1].amount: is required",
		`{"order_id":"1001","products":[{"id":"a","price":"on request"}]}`:        `purchase.lines[0].amount: "on request" is not a decimal such as 0.50`,
		`{"order_id":"1001","discount":"10 %","products":[{"id":"a","price":3}]}`: `purchase.lines[0].discount: "10 %" is not a decimal such as 0.50`,
		`{"order_id":"1001","subtotal":25,"currency":"USD","products":"x"}`:       `purchase.currency: must be empty or EUR, the currency of the cluster, not "USD"`,
		`null`: "purchase.lines[0].amount: is required",
		`[7]`:  "purchase.lines[0].amount: is required",
	} {
		events := track(t, "Order Completed", properties)
		require.Len(t, events, 1)
		require.Equal(t, want, validationError(events[0].Event))
	}
}

func TestOrderEvents(t *testing.T) {
	for _, c := range []struct{ event, properties, want string }{
		{"Order Completed", `{"order_id":1001.0,"subtotal":9,"coupon":"SPRING"}`, "1001 purchase, 1001 coupon_redeemed"},
		{"Order Completed", `{"order_id":null,"orderId":"1001","subtotal":9}`, "1001 purchase"},
		{"Order Completed", `{"order_id":"undefined","subtotal":9}`, "m-1 purchase"},
		{"order_completed", `{"order_id":"1001","subtotal":9}`, "1001 purchase"},
		{"Completed Order", `{"order_id":"1001","subtotal":9}`, "1001 purchase"},
		{"Order Cancelled", `{"order_id":"1001","total":9}`, "1001 void"},
		{"Order Updated", `{"order_id":"1001","subtotal":9}`, ""},
		{"Order Refunded", `{"order_id":"1001","total":9}`, "m-1 refund 1001 9.00"},
		{"Order Refunded", `{"order_id":"1001","total":-9}`, "m-1 refund 1001 9.00"},
		{"Order Refunded", `{"order_id":"1001","products":[{"id":"a","price":3,"quantity":2}]}`, "m-1 refund 1001 6.00"},
		{"Order Refunded", `{"order_id":"1001","total":2.5,"products":[{"id":"a","price":3,"quantity":2}]}`, "m-1 refund 1001 2.50"},
		{"Order Refunded", `{"order_id":"1001","total":4.9,"shipping":4.9}`, "m-1 refund 1001 4.90"},
		{"Order Refunded", `{"order_id":"1001","total":0}`, ""},
		{"Order Refunded", `{"total":9}`, "m-1 refund  9.00"},
		{"Order Refunded", `{"order_id":"1001"}`, "1001 void"},
		{"Product Added", `{"product_id":"a"}`, "m-1 cart_add"},
		{"Product Added", `{"products":[{"product_id":"a"},{"product_id":"b"}]}`, "m-1 cart_add, m-1-2 cart_add"},
		{"Product Removed", `{"sku":"a","quantity":1}`, "m-1 cart_remove"},
		{"Product Viewed", `{"name":"Tea"}`, "m-1 page_view"},
		{"Wishlist Viewed", `{}`, ""},
	} {
		var got []string
		for _, ev := range track(t, c.event, c.properties) {
			require.Empty(t, validationError(ev.Event))
			text := ev.EventID + " " + messages.KindName(ev.Event)
			if r := ev.Event.GetRefund(); r != nil {
				text += " " + r.GetBasketId() + " " + r.GetAmount()
			}
			got = append(got, text)
		}
		require.Equal(t, c.want, strings.Join(got, ", "), "%s %s", c.event, c.properties)
	}
}

// TestLinesAddUp makes random orders: the lines add up to what was paid, and their discounts to the
// order's discount.
func TestLinesAddUp(t *testing.T) {
	amount := func(t *rapid.T, name string, limit int64) (int64, string) {
		v := rapid.Int64Range(0, limit).Draw(t, name)
		return v * 100, messages.FormatMoney(v * 100)
	}
	rapid.Check(t, func(t *rapid.T) {
		var f propertyValues
		list, sum := make([]propertyValues, rapid.IntRange(0, 5).Draw(t, "products")), int64(0)
		for i := range list {
			if units := rapid.Int64Range(1, 3).Draw(t, "units"); units > 1 {
				list[i][quantity] = fmt.Sprint(units)
			}
			if rapid.IntRange(0, 5).Draw(t, "priced") > 0 {
				_, list[i][price] = amount(t, "price", 10_000)
			}
		}
		less, text := amount(t, "discount", 500)
		f[discount] = text
		sum, f[subtotal] = amount(t, "subtotal", 40_000)
		paid, saved := int64(0), int64(0)
		for _, l := range readOrder(&f, list, false).lines(&f, list) {
			require.Empty(t, validationError(&footfallv1.Event{
				EventId: "1", CustomerId: "kim", Time: timestamp(received), Kind: &footfallv1.Event_Purchase{Purchase: &footfallv1.Purchase{Lines: []*footfallv1.Line{l}}},
			}))
			a, err := messages.ParseMoney(l.GetAmount())
			require.NoError(t, err)
			paid += a
			if l.GetDiscount() != "" {
				a, err = messages.ParseMoney(l.GetDiscount())
				require.NoError(t, err)
				saved += a
			}
		}
		require.Equal(t, sum, paid)
		require.Equal(t, less, saved)
	})
}

func TestChargesStoreAndChannel(t *testing.T) {
	const two = `"products":[{"product_id":"a","price":19},{"product_id":"b","price":3,"quantity":2}]`
	describe := func(ev *footfallv1.Event) string {
		require.Empty(t, validationError(ev))
		p := ev.GetPurchase()
		var amounts []string
		for _, l := range p.GetLines() {
			amounts = append(amounts, l.GetAmount())
		}
		return fmt.Sprintf("%v shipping=%s tax=%s store=%s channel=%s", amounts, p.GetShipping(), p.GetTax(), p.GetStoreId(), p.GetChannel())
	}
	for properties, want := range map[string]string{
		`{"total":30,"tax":2,"shipping":3,"store_id":7.0,"affiliation":"x","channel":"pos",` + two + `}`: "[19.00 6.00] shipping=3.00 tax=2.00 store=7 channel=pos",
		`{"total":28,"tax":4,"shipping":3,"affiliation":"Outlet",` + two + `}`:                           "[15.96 5.04] shipping=3.00 tax=4.00 store=Outlet channel=",
		`{"total":28,"subtotal":25,"tax":4,"shipping":3}`:                                                "[21.00] shipping=3.00 tax=4.00 store= channel=",
		`{"revenue":25,"tax":2}`:                          "[25.00] shipping= tax=2.00 store= channel=",
		`{"total":30,"tax":2,"shipping":3}`:               "[25.00] shipping=3.00 tax=2.00 store= channel=",
		`{"total":25,"tax":"included","shipping":"free"}`: "[25.00] shipping= tax= store= channel=",
	} {
		require.Equal(t, want, describe(track(t, "Order Completed", properties)[0].Event), properties)
	}
	calls := decode(t, Request{
		Path: "/com.snowplowanalytics.snowplow/tp2",
		Body: []byte(`{"data":[{"e":"tr","tr_id":"1","tr_tt":"30","tr_tx":"2","tr_sh":"3","tr_af":"Outlet","uid":"kim"}]}`),
	})
	require.Equal(t, "[25.00] shipping=3.00 tax=2.00 store=Outlet channel=", describe(calls[0].Events[0].Event))
}

func TestLinesOfRefunds(t *testing.T) {
	const two = `"products":[{"id":"a","price":19},{"id":"b","price":3,"quantity":2}]`
	for properties, want := range map[string]string{
		`{` + two + `}`:                                                "25.00, a 1 19.00, b 2 6.00",
		`{"tax":2,"shipping":3,` + two + `}`:                           "30.00, a 1 19.00, b 2 6.00",
		`{"total":-30,"tax":-5,` + two + `}`:                           "30.00, a 1 19.00, b 2 6.00",
		`{"total":25,"tax":4,` + two + `}`:                             "25.00, a 1 15.96, b 2 5.04",
		`{"discount":2.5,` + two + `}`:                                 "22.50, a 1 17.10, b 2 5.40",
		`{"total":5,` + two + `}`:                                      "5.00, a 0 3.80, b 0 1.20",
		`{"total":9,"products":[{"id":"a"},{"id":"b","quantity":2}]}`:  "9.00, a 1 3.00, b 2 6.00",
		`{"products":[{"price":4},{"id":"b","price":3,"quantity":1}]}`: "7.00, b 1 3.00",
		`{"products":[{"id":"b","price":3,"quantity":-2}],"total":6}`:  "6.00, b 2 6.00",
		`{"products":[{"id":"b","price":3,"quantity":-2}]}`:            "6.00, b 2 6.00",
		`{"products":[{"id":"b","price":-3}],"shipping":-1}`:           "4.00, b 1 3.00",
		`{"order_id":"1001","shipping":4.9}`:                           "4.90",
	} {
		ev := track(t, "Order Refunded", properties)[0].Event
		require.Empty(t, validationError(ev), properties)
		got := []string{ev.GetRefund().GetAmount()}
		for _, l := range ev.GetRefund().GetLines() {
			got = append(got, fmt.Sprintf("%s %d %s", l.GetProductId(), l.GetQuantity(), l.GetAmount()))
		}
		require.Equal(t, want, strings.Join(got, ", "), properties)
	}
}
