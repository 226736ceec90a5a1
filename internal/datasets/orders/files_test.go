package orders

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"footfall/deploy/local"
	"footfall/internal/datasets/tables"
	"footfall/messages"
	"footfall/messages/footfallv1"
)

// mapped opens CSV texts. Each column with the name of a role has that role; words has the other
// keys of the mapping.
func mapped(t *testing.T, words string, texts ...string) (*tables.Table, *Mapping) {
	t.Helper()
	var paths []string
	for _, text := range texts {
		paths = append(paths, write(t, text+"\n"))
	}
	table, _ := open(t, paths...)
	m, err := Parse([]byte("columns: {}\n" + words))
	require.NoError(t, err)
	for _, column := range table.Columns {
		if names := m.Columns.Of(column); names != nil {
			*names = Names{column}
		}
	}
	return table, m
}

// listEvents describes each event in a line.
func listEvents(t *testing.T, h *History) (all []string) {
	t.Helper()
	for ev, err := range h.Events(t.Context(), 0) {
		require.NoError(t, err)
		var parts []string
		switch k := ev.Kind.(type) {
		case *footfallv1.Event_Purchase:
			for _, l := range k.Purchase.Lines {
				parts = append(parts, strings.TrimSuffix(l.ProductId+" "+l.Amount+" -"+l.Discount, "-"))
			}
			parts = append([]string{ev.EventId}, append(parts, k.Purchase.Shipping, k.Purchase.Tax)...)
		case *footfallv1.Event_Refund:
			parts = []string{ev.EventId, "refund", k.Refund.Amount, k.Refund.BasketId}
		case *footfallv1.Event_Void:
			parts = []string{ev.EventId, "void"}
		case *footfallv1.Event_Profile:
			parts = []string{fmt.Sprint(k.Profile.Attributes)}
		case *footfallv1.Event_Consent:
			parts = []string{k.Consent.Purpose, fmt.Sprint(k.Consent.GetGranted())}
		default:
			parts = []string{messages.KindName(ev), ev.GetPageView().GetProductId(), ev.GetCartAdd().GetProductId()}
		}
		all = append(all, strings.Join(strings.Fields(ev.Time.AsTime().Format("01-02 ")+ev.CustomerId+" "+strings.Join(parts, " ")), " "))
	}
	slices.Sort(all)
	return all
}

// skippedMoney describes the skipped money of all months.
func skippedMoney(h *History) (all []string) {
	for _, m := range h.Months {
		for _, s := range m.Skipped {
			all = append(all, strings.TrimSpace(fmt.Sprintf("%s %s: %s", m.Month, s.Reason, messages.FormatMoney(s.Revenue-s.Refunded))))
		}
	}
	return all
}

const (
	itemHeader  = "order,customer,time,product,amount\n"
	totalHeader = "order,customer,time,total\n"
)

// These files need no question.
func TestClearFiles(t *testing.T) {
	for name, c := range map[string]struct {
		words           string
		files           []string
		events, skipped []string
	}{
		"the first rule decides, and further lines follow the first": {
			words: `rows: [cancelled: {gone: "*"}, sale: {pay: pending, sent: "yes"}, unpaid: {pay: pending}, sale: {pay: paid}]`,
			files: []string{"order,customer,time,product,amount,pay,sent,gone\n1,ann,2026-03-02,A,1,paid,no,x\n1,,,B,2,,,\n" +
				"2,ann,2026-03-03,A,4,pending,yes,\n2,,,B,8,,,\n3,ann,2026-03-04,A,16,pending,no,\n3,,,B,32,,,"},
			events:  []string{"03-02 ann 1 void", "03-03 ann 2 A 4.00 B 8.00"},
			skipped: []string{"2026-03 gone is given: 3.00", "2026-03 pay is pending: 48.00"},
		},
		"a flag of a line is not the order's": {
			words:   `rows: [cancelled: {gone: "*"}]`,
			files:   []string{"order,customer,time,product,amount,gone\n1,ann,2026-03-02,A,1,x\n1,ann,2026-03-02,B,2,\n2,bob,2026-03-02,A,4,\n2,bob,2026-03-02,B,8,x"},
			events:  []string{"03-02 ann 1 B 2.00", "03-02 bob 2 A 4.00"},
			skipped: []string{"2026-03 gone is given: 9.00"},
		},
		"a skipped line comes off the total": {
			words:   "rows: [skip: {product: GIFT}]",
			files:   []string{"order,customer,time,product,amount,total,shipping\n1,ann,2026-03-02,GIFT,50,65,5\n1,ann,2026-03-02,B,10,,"},
			events:  []string{"03-02 ann 1 B 10.00 5.00"},
			skipped: []string{"2026-03 product is GIFT: 50.00"},
		},
		"a receipt without a customer is not another customer's": {
			words: "guests: true\nnumbers: per store",
			files: []string{"order,customer,time,product,amount,total\n1,ann,2026-03-02,A,1,\n1,,2026-03-09,B,2,\n1,,,C,4,\n" +
				"2,,2026-03-02 09:00,A,8,8\n2,bob,2026-03-02 15:00,A,16,48\n2,,2026-03-02 15:00,B,32,48\n2,,2026-03-09,B,-32,"},
			events: []string{"03-02 ann 1 A 1.00", "03-02 bob 2 A 16.00 B 32.00", "03-02 guest:2 2 A 8.00", "03-09 bob 2 refund 32.00 2", "03-09 guest:1 1 B 2.00 C 4.00"},
		},
		"two tills, one without customers": {
			words:  "guests: true",
			files:  []string{totalHeader + "1,ann,2026-03-02,40\n1,,2026-03-02,7"},
			events: []string{"03-02 ann 1 40.00", "03-02 guest:1 1 7.00"},
		},
		"a failed attempt, then paid": {
			words:   "rows: [cancelled: {state: failed}]",
			files:   []string{"order,customer,time,total,state\n1,ann,2026-03-02,40,failed\n1,ann,2026-03-04,40,paid"},
			events:  []string{"03-04 ann 1 40.00"},
			skipped: []string{"2026-03 state is failed: 40.00"},
		},
		"a cancellation reverses a sale": {
			words:  "rows: [cancelled: {type: void}]",
			files:  []string{"order,customer,time,product,amount,type\n1,ann,2026-03-02,A,40,sale\n1,ann,2026-03-04,A,-40,void"},
			events: []string{"03-02 ann 1 A 40.00", "03-04 ann 1 refund 40.00 1"},
		},
		"discounts of refunds": {
			files: []string{"order,customer,time,price,quantity,order_discount,shipping\nC1,ann,2026-03-09,100,-1,-10,\nC2,ann,2026-03-09,0,1,,-5\n" +
				"3,bob,2026-03-02,50,2,10,\n3,bob,2026-03-09,50,-1,10,"},
			events: []string{"03-02 bob 3 90.00 -10.00", "03-09 ann C1 refund 90.00", "03-09 ann C2 refund 5.00", "03-09 bob 3 refund 45.00 3"},
		},
		"days of a spreadsheet, and its total": {
			files:  []string{totalHeader + "1,ann,46085,5\n2,ann,2026-03-05,7\n,,TOTAL,12"},
			events: []string{"03-04 ann 1 5.00", "03-05 ann 2 7.00"},
		},
		"a refund with the order's number and its own total": {
			words:  "rows: [refund: {type: refund}]",
			files:  []string{"order,customer,time,product,amount,shipping,total,type\n1,ann,2026-03-02,A,40,5,45,sale\n1,ann,2026-03-09,A,20,5,25,refund"},
			events: []string{"03-02 ann 1 A 40.00 5.00", "03-09 ann 1 refund 25.00 1"},
		},
		"a credit note repeats its total": {
			files:  []string{"order,customer,time,product,amount,total\nC1,ann,2026-03-02 10:00:01,A,-4,-11\nC1,ann,2026-03-02 10:00:09,B,-6,-11"},
			events: []string{"03-02 ann C1 refund 11.00"},
		},
		"rows that cannot be read": {
			files:  []string{totalHeader + "1,ann,soon,5\n2,ann,2027-01-01,7\n3,,2026-03-02,9\n4,ann,2026-03-02,1\n,,,22"},
			events: []string{"03-02 ann 4 1.00"},
			skipped: []string{
				"2026-03 the order has no customer: 9.00", "2027-01 the order is dated in the future: 7.00",
				"order and time are empty, as in a row of totals: 22.00", "time is not a time: 5.00",
			},
		},
		"rates": {
			files:  []string{"order,customer,time,price,quantity,discount_rate,order_discount_rate\n1,ann,2026-03-02,20,10,0.25,\n2,bob,2026-03-02,20,5,10%,50 %"},
			events: []string{"03-02 ann 1 150.00 -50.00", "03-02 bob 2 45.00 -55.00"},
		},
		"fixed exchange rates": {
			words:  "exchange_rates: {eur: 1.115}",
			files:  []string{"order,customer,time,product,amount,shipping,refunded,currency\n1,ann,2026-03-02,A,1,10,2,EUR\n1,ann,2026-03-02,B,3,,,\n2,bob,2026-03-02,A,1,,,usd"},
			events: []string{"03-02 ann 1 A 1.12 B 3.34 11.15", "03-02 ann 1 refund 2.23 1", "03-02 bob 2 A 1.00"},
		},
		"a column of zones": {
			files:  []string{"order,customer,time,timezone,total\n1,ann,2026-03-02 20:00,PST,1\n2,ann,2026-03-05 20:00,Eastern Time (US & Canada),2\n3,ann,2026-03-09 00:30,Berlin,3"},
			events: []string{"03-03 ann 1 1.00", "03-06 ann 2 2.00", "03-08 ann 3 3.00"},
		},
		"placeholders": {
			words:   `no_customer: ["0", "walk*"]`,
			files:   []string{totalHeader + "1,0,2026-03-02,1\n2,Walk-in,2026-03-02,2\n3,7,2026-03-02,4"},
			events:  []string{"03-02 7 3 4.00"},
			skipped: []string{"2026-03 the order has no customer: 3.00"},
		},
		"the number only in the first row": {
			files:  []string{itemHeader + "1,ann,2026-03-02,A,1\n,,,B,2\n2,bob,2026-03-03,A,4\n,bob,2026-03-03,B,8\n,,,Total,15"},
			events: []string{"03-02 ann 1 A 1.00 B 2.00", "03-03 bob 2 A 4.00 B 8.00"},
		},
		"no numbers": {
			files:  []string{totalHeader + ",ann,2026-03-02,1\n,ann,2026-03-02,2\n,ann,2026-04-02,4"},
			events: []string{"03-02 ann 2026-03-02T12:00:00Z 1.00", "03-02 ann 2026-03-02T12:00:00Z/2 2.00", "04-02 ann 2026-04-02T12:00:00Z 4.00"},
		},
		"a copy of a row": {
			files:   []string{totalHeader + "1,ann,2026-03-02,5\n1,ann,2026-03-02,5"},
			events:  []string{"03-02 ann 1 5.00"},
			skipped: []string{"2026-03 the row repeats an order: 5.00"},
		},
		"refunds in rows with only a total": {
			words:  "rows: [refund: {type: refund}]",
			files:  []string{"order,customer,time,total,type\n1,ann,2026-03-02,50,\n2,bob,2026-03-02,9,\n1,ann,2026-03-04,10,refund\n2,bob,2026-03-02,-4,\nC3,bob,2026-03-09,-1,"},
			events: []string{"03-02 ann 1 50.00", "03-02 bob 2 9.00", "03-02 bob 2 refund 4.00 2", "03-04 ann 1 refund 10.00 1", "03-09 bob C3 refund 1.00"},
		},
		"refunds with a number of their own": {
			words: "rows: [refund: {type: refund}, cancelled: {type: void}]\nguests: true",
			files: []string{"order,customer,time,amount,line_tax,type,refund_of\nr1,shop,2026-03-09,-$3.00,-$0.30,refund,1\n1,ann,2026-03-02,$9.00,$0.90,sale,0\n" +
				"2,,2026-03-02,5,0,sale,\nr2,,2026-03-09,2,0,refund,2\nr3,,2026-03-09,1,0,refund,\n4,bob,2026-03-02,7,0,void,\nr4,bob,2026-03-09,4,0,refund,4"},
			events: []string{
				"03-02 ann 1 9.00 0.90", "03-02 bob 4 void", "03-02 guest:2 2 5.00", "03-09 ann r1 refund 3.30 1", "03-09 guest:2 r2 refund 2.00 2",
			},
			skipped: []string{"2026-03 the order has no customer: -1.00", "2026-03 type is void: 3.00"},
		},
		"the newer file counts, wherever it stands": {
			files: []string{
				itemHeader + "2,ann,2026-03-31,A,20\n2,ann,2026-03-31,A,20\n4,bo,2026-03-31,A,2\n1,ann,2026-04-02,A,-3\n3,ann,2026-04-05,B,5",
				itemHeader + "1,ann,2026-03-02,A,10\n4,bob,2026-03-31,A,2\n2,ann,2026-03-31,A,21",
			},
			events:  []string{"03-02 ann 1 A 10.00", "03-31 ann 2 A 20.00 A 20.00", "03-31 bo 4 A 2.00", "04-02 ann 1 refund 3.00 1", "04-05 ann 3 B 5.00"},
			skipped: []string{"2026-03 another file has the same order: 23.00"},
		},
		"the newer file has another state": {
			words:   `rows: [cancelled: {gone: "*"}]`,
			files:   []string{"order,customer,time,total,gone\n1,ann,2026-03-02,5,x\n2,bob,2026-03-02,7,", "order,customer,time,total,gone\n1,ann,2026-03-02,5,\n2,bob,2026-03-02,7,x"},
			events:  []string{"03-02 ann 1 5.00", "03-02 bob 2 void"},
			skipped: []string{"2026-03 another file has the same order: 12.00", "2026-03 gone is given: 7.00"},
		},
		"an order in two files": {
			files:  []string{itemHeader + "1,ann,2026-03-02,A,1\n2,ann,2026-03-03,A,2", itemHeader + "2,ann,2026-03-03,B,4\n3,ann,2026-03-04,A,8"},
			events: []string{"03-02 ann 1 A 1.00", "03-03 ann 2 A 2.00 B 4.00", "03-04 ann 3 A 8.00"},
		},
		"an order in two files, with its total": {
			files:  []string{"order,customer,time,product,amount,total\n2,ann,2026-03-03,A,2,4", "order,customer,time,product,amount,total\n2,ann,2026-03-03,A,2,4"},
			events: []string{"03-03 ann 2 A 2.00 A 2.00"},
		},
		"views, carts and purchases": {
			words: "rows: [view: {type: view}, cart_add: {type: cart}, sale: {type: purchase}]",
			files: []string{"time,type,product,price,customer\n2026-03-02 10:00,view,tv,900,ann\n2026-03-02 10:01,cart,mug,12,ann\n" +
				"2026-03-02 10:02,purchase,mug,12,ann\n2026-03-02 10:02,purchase,tea,3,ann\n2026-03-03 11:00,view,tv,900,bob"},
			events: []string{"03-02 ann 2026-03-02T10:02:00Z mug 12.00 tea 3.00", "03-02 ann cart_add mug", "03-02 ann page_view tv", "03-03 bob page_view tv"},
		},
		"attributes and consent of the newest order": {
			words: "attributes: {email: mail, city: city}\nconsent: {email: news}\nrows: [unpaid: {total: 9}]",
			files: []string{"order,customer,time,total,mail,city,news\n2,ann,2026-03-05,2,Ann@Example.com,,no\n1,ann,2026-03-02,1,old@example.com,Rome,yes\n" +
				"3,bob,2026-03-02,9,,Oslo,FALSE\n4,cy,2026-03-02,9,,Oslo,yes"},
			events: []string{
				"03-02 ann 1 1.00", "03-02 ann map[city:Rome]", "03-02 bob email false", "03-05 ann 2 2.00", "03-05 ann email false", "03-05 ann map[email:ann@example.com]",
			},
			skipped: []string{"2026-03 total is 9: 18.00"},
		},
		"a table of customers": {
			words:  "kind: customers\nattributes: {city: city}\nconsent: {sms: sms}",
			files:  []string{"customer,city,sms\nann,Rome,Subscribed\nbob,Oslo,\n,Bern,yes"},
			events: []string{"12-18 ann map[city:Rome]", "12-18 ann sms true", "12-18 bob map[city:Oslo]"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			table, m := mapped(t, c.words, c.files...)
			h := convertWith(t, table, m, "USD")
			require.Empty(t, h.Doubts)
			require.Equal(t, c.events, listEvents(t, h))
			require.Equal(t, c.skipped, skippedMoney(h))

			// The callback and a conversion that only sums agree with the events.
			var net int64
			sums, err := Convert(t.Context(), table, m, Options{Currency: "USD", Now: now, SumOnly: true, Order: func(o Order) error {
				if o.State == SaleRow || o.State == RefundRow {
					net += o.Total - o.Refunded
				}
				return nil
			}})
			require.NoError(t, err)
			require.Equal(t, h.Months, sums.Months)
			require.Equal(t, h.Revenue(), net)
			require.Zero(t, sums.Total())
		})
	}
}

// repeatRows returns a row for each number from 1 to n.
func repeatRows(n int, format string) (rows string) {
	for i := range n {
		rows += fmt.Sprintf(format+"\n", i+1)
	}
	return rows
}

// Each file raises one question. Each reading settles it, also by way of a saved mapping.
func TestDoubts(t *testing.T) {
	for name, c := range map[string]struct {
		words, question string
		files           []string
		// results has orders and revenue for each reading.
		results []string
	}{
		"an unknown state": {
			words: "rows: [sale: {state: paid}]", question: "What are the rows in which state is Held?",
			files:   []string{"order,customer,time,total,state\n1,ann,2026-03-02,10,paid\n2,ann,2026-03-03,4,Held\n3,ann,2026-03-03,1,held"},
			results: []string{"3 15.00", "1 10.00", "1 10.00", "1 5.00", "1 10.00"},
		},
		"an empty state": {
			words: "rows: [sale: {state: paid}]", question: "state is empty",
			files:   []string{"order,customer,time,total,state\n1,ann,2026-03-02,10,paid\n2,ann,2026-03-03,4,"},
			results: []string{"2 14.00", "1 10.00", "1 10.00", "1 6.00", "1 10.00"},
		},
		"many unknown states": {
			words: "rows: [sale: {state: paid}]", question: "What are the rows that no rule",
			files:   []string{"order,customer,time,total,state\n" + repeatRows(30, "%d,ann,2026-03-02,1,s%[1]d")},
			results: []string{"30 30.00", "0 0.00", "0 0.00", "0 -30.00", "0 0.00"},
		},
		"day or month": {
			question: "Does 03/01/2026 have the day or the month first?", files: []string{totalHeader + "1,ann,03/01/2026,1\n2,ann,03/02/2026,2"},
			results: []string{"2 3.00", "2 3.00"},
		},
		"per cent": {
			question: "Is discount_rate in per cent?", files: []string{"order,customer,time,price,discount_rate\n1,ann,2026-03-02,100,25\n2,ann,2026-03-02,100,1"},
			results: []string{"2 174.00", "1 0.00"},
		},
		"another currency": {
			question: "What about the orders in EUR?", files: []string{"order,customer,time,total,currency\n1,ann,2026-03-02,10,usd\n2,ann,2026-03-03,4,eur"},
			results: []string{"1 10.00", "2 14.00"},
		},
		"the sign of another currency": {
			question: "What about the orders in GBP?", files: []string{totalHeader + "1,ann,2026-03-02,$10.00\n2,ann,2026-03-03,£4.00"},
			results: []string{"1 10.00", "2 14.00"},
		},
		"numbers start again": {
			question: "Does a value of order stand for several orders?", files: []string{itemHeader + "17,ann,2025-03-02,A,40\n17,ann,2026-03-09,A,25\n17,,,B,1"},
			results: []string{"2 66.00", "1 66.00"},
		},
		"numbers of stores": {
			question: "several orders", files: []string{"order,customer,time,store,product,amount\n17,ann,2026-03-02,north,A,40\n17,ann,2026-03-02,south,A,25"},
			results: []string{"2 65.00", "1 65.00"},
		},
		"several totals": {
			question: "What do several rows", files: []string{totalHeader + "1,ann,2026-03-02,40\n1,ann,2026-03-02,25"},
			results: []string{"1 65.00", "1 25.00", "1 40.00"},
		},
		"paid, then cancelled": {
			words: "rows: [cancelled: {state: void}]", question: "What do several rows",
			files:   []string{"order,customer,time,total,state\n1,ann,2026-03-02,40,paid\n1,ann,2026-03-03,40,void"},
			results: []string{"1 40.00", "0 0.00", "1 40.00"},
		},
		"equal amounts without a product": {
			question: "What do several rows", files: []string{"order,customer,time,amount\n1,ann,2026-03-02,40\n1,ann,2026-03-02,40\n2,ann,2026-03-02,1"},
			results: []string{"2 41.00", "2 81.00"},
		},
		"a total in each line": {
			question: "of a line item or of the whole order", files: []string{itemHeader + repeatRows(4, "%d,ann,2026-03-02,A,%[1]d\n%[1]d,ann,2026-03-02,B,%[1]d")},
			results: []string{"4 10.00", "4 20.00"},
		},
		"an export pasted twice": {
			question: "What do several rows", files: []string{itemHeader + strings.Repeat(repeatRows(3, "%d,ann,2026-03-02,A,%[1]d"), 2)},
			results: []string{"3 6.00", "3 12.00"},
		},
		"overlap or parts": {
			question: "Do the files overlap",
			files:    []string{itemHeader + "1,ann,2026-03-02,A,1\n2,ann,2026-03-02,A,2\n3,ann,2026-03-02,A,4", itemHeader + "1,ann,2026-03-02,A,1\n2,ann,2026-03-02,B,8\n4,ann,2026-03-02,A,16"},
			results:  []string{"4 29.00", "4 32.00"},
		},
		"one number at other times in two files": {
			question: "Do the files overlap",
			files:    []string{itemHeader + "1,ann,2026-03-02 09:00,A,1\n2,ann,2026-03-02 10:00,A,2\n3,ann,2026-03-02 11:00,A,4", itemHeader + "2,ann,2026-03-02 15:00,A,8"},
			results:  []string{"3 13.00", "3 15.00"},
		},
		"a file for each store": {
			question: "several orders",
			files:    []string{"order,customer,time,store,product,amount\n1,ann,2026-03-02,north,A,4", "order,customer,time,store,product,amount\n1,ann,2026-03-02,south,A,4"},
			results:  []string{"2 8.00", "1 8.00"},
		},
		"sums differ": {
			question: "What was paid", files: []string{"order,customer,time,product,amount,total\n1,ann,2026-03-02,A,100,8\n2,ann,2026-03-02,A,50,4"},
			results: []string{"2 12.00", "2 150.00"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			table, m := mapped(t, c.words, c.files...)
			m.Doubts = convertWith(t, table, m, "USD").Doubts
			require.Len(t, m.Doubts, 1)
			require.Contains(t, m.Doubts[0].Question, c.question)
			var results []string
			for i := range m.Doubts[0].Readings {
				chosen, err := Parse([]byte(strings.Replace(string(m.YAML()), "choose: null", fmt.Sprint("choose: ", i+1), 1)))
				require.NoError(t, err)
				require.Empty(t, chosen.Doubts)
				h := convertWith(t, table, chosen, "USD")
				require.Empty(t, h.Doubts, "after reading %d", i+1)
				results = append(results, fmt.Sprintf("%d %s", h.Orders, messages.FormatMoney(h.Revenue())))
			}
			require.Equal(t, c.results, results)
		})
	}
}

// In disorderly files, every amount is either imported or skipped, and answers end the questions.
func TestAllMoneyIsAccountedFor(t *testing.T) {
	for seed := range uint64(local.Size(100, 3000)) {
		r := rand.New(rand.NewPCG(seed, 1))
		pick := func(values ...string) string { return values[r.IntN(len(values))] }
		var files []string
		var want int64
		for range 1 + r.IntN(3) {
			var text strings.Builder
			text.WriteString("order,customer,time,store,product,amount,state,currency,refund_of\n")
			for range 3 + r.IntN(8) {
				amount := int64(r.IntN(12) - 3)
				want += amount * messages.MoneyScale
				text.WriteString(strings.Join([]string{
					pick("1", "1", "2", "3", ""), pick("ann", "ann", "bob", ""),
					pick("2026-03-02", "2026-03-02", "2026-03-02", "2026-03-02 09:00", "2026-04-09", "2030-01-01", "soon", ""), pick("", "", "north", "south"),
					pick("A", "B", "C", ""), fmt.Sprint(amount), pick("paid", "paid", "paid", "paid", "", "void", "open", "test", "odd"),
					pick("USD", "USD", "USD", "", "", "EUR"), pick("", "", "1"),
				}, ",") + "\n")
			}
			files = append(files, text.String())
		}
		table, m := mapped(t, "rows: [sale: {state: paid}, cancelled: {state: void}, unpaid: {state: open}, skip: {state: test}]", files...)
		var asked []string
		for {
			h, err := Convert(t.Context(), table, m, Options{Currency: "USD", Now: now, SumOnly: true})
			require.NoError(t, err)
			var have int64
			for _, month := range h.Months {
				revenue, refunded := month.File()
				have += revenue - refunded
			}
			require.Equal(t, want, have, "seed %d\n%s\n%s", seed, m.YAML(), strings.Join(files, "\n"))
			if len(h.Doubts) == 0 {
				break
			}
			d := h.Doubts[r.IntN(len(h.Doubts))]
			require.NotContains(t, asked, d.Question, "seed %d", seed)
			asked = append(asked, d.Question)
			// A rule for refunds would change the signs of amounts.
			d.Readings = slices.DeleteFunc(d.Readings, func(r Reading) bool { return strings.Contains(r.Text, "refunds") })
			require.NoError(t, m.Apply(d.Readings[r.IntN(len(d.Readings))].Set))
		}
	}
}

func TestWarnings(t *testing.T) {
	returning := repeatRows(20, "a%d,c%[1]d,2026-03-02,1\nb%[1]d,c%[1]d,2026-03-%02[1]d,1")
	for want, text := range map[string]string{
		"": totalHeader + returning,
		`The customer "till" has 12 of 52 orders`:   totalHeader + returning + repeatRows(12, "t%d,till,2026-03-02,1"),
		`The customer "0" has 2 of 42 orders`:       totalHeader + returning + repeatRows(2, "t%d,0,2026-03-02,1"),
		"No value of customer comes twice":          totalHeader + repeatRows(3, "%d,c%[1]d,2026-03-02,1"),
		"the offsets of America/Los_Angeles":        totalHeader + "1,ann,2026-01-05 10:00 -0800,1\n2,ann,2026-07-05 10:00 -0700,1",
		"Refunds are 30.00, against sales of 40.00": totalHeader + returning + "r,c1,2026-03-21,-30",
		"Order z has 40.00":                         totalHeader + returning + "z,c1,2026-03-21,40",
		"Most orders are in EUR":                    totalHeader + "1,ann,2026-01-05,€1",
		"implausibly early: up to 2001-01-01":       totalHeader + returning + "z,c1,2001-01-01,1",
		"on day 20 of a month":                      totalHeader + returning + repeatRows(24, "z%d,z%[1]d,20%02[1]d-03-20,1"),
		"only with the month first":                 totalHeader + "1,ann,13/01/2026,1\n2,ann,01/13/2026,1",
		"total is above its parts":                  "order,customer,time,amount,total\n1,ann,2026-03-02,50,55",
		"The rows differ in tax":                    "order,customer,time,product,amount,tax\n1,ann,2026-03-02,A,50,5\n1,ann,2026-03-02,B,10,1",
	} {
		table, m := mapped(t, "", text)
		warnings := convertWith(t, table, m, "USD").Warnings
		if want == "" {
			require.Empty(t, warnings)
			continue
		}
		require.Len(t, warnings, 1, want)
		require.Contains(t, warnings[0], want)
	}
}

func TestFactsOfFiles(t *testing.T) {
	table, m := mapped(t, "rows: [unpaid: {state: open}]", `order,customer,time,product,product_name,brand,amount,currency,state
2,ann,2026-07-05 10:00 +0200,A,Green tea,,2,eur,
1,ann,2026-01-05 10:00 +0100,A,Tea,Acme,1,eur,
3,bob,2026-08-01 10:00 +0200,B,,,4,eur,open`)
	states := map[string]RowKind{}
	h, err := Convert(t.Context(), table, m, Options{Now: now, Dir: t.TempDir(), Order: func(o Order) error {
		states[o.Number] = o.State
		return nil
	}})
	require.NoError(t, err)
	require.NoError(t, h.Close())
	require.Equal(t, []string{"EUR", "EUR", "Europe/Berlin"}, []string{h.Currency, h.FileCurrency, h.FileTimezone})
	require.Equal(t, time.Date(2026, 8, 1, 8, 0, 0, 0, time.UTC), h.Newest)
	require.Equal(t, []Product{{ID: "A", Name: "Green tea", Brand: "Acme"}}, h.Products)
	require.Equal(t, map[string]RowKind{"1": SaleRow, "2": SaleRow, "3": UnpaidRow}, states)
}

// A patch from Diff leads from each built-in mapping to each other one.
func TestDiff(t *testing.T) {
	all := map[string]*Mapping{"empty": {}}
	for _, name := range Ready() {
		all[name] = loadReady(name)
	}
	all["more rules"] = loadReady("square")
	all["more rules"].Rows = slices.Concat([]Rule{{SkipRow, Conditions{"Item": {"test"}}}}, all["square"].Rows, []Rule{{SkipRow, nil}})
	require.ElementsMatch(t, []string{RowsFirst, RowsLast}, slices.Collect(maps.Keys(Diff(all["square"], all["more rules"]))))
	for _, from := range all {
		for _, to := range all {
			m := from.Clone()
			require.NoError(t, m.Apply(Diff(from, to)))
			require.Equal(t, string(to.YAML()), string(m.YAML()))
		}
	}
}

func TestEventsComeCustomerByCustomer(t *testing.T) {
	table, m := mapped(t, "", `order,customer,time,total,refunded
1,c2,2026-01-01,10,0
2,c10,2026-01-04,10,0
3,c1,2026-01-05,10,3
4,c2,2025-01-02,10,0
5,c1,2026-01-03,10,0`)
	var got []string
	for ev, err := range convertWith(t, table, m, "EUR").Events(t.Context(), 0) {
		require.NoError(t, err)
		got = append(got, ev.GetCustomerId()+" "+messages.KindName(ev)+" "+ev.GetEventId())
	}
	require.Equal(t, []string{"c1 purchase 5", "c1 refund 3", "c1 purchase 3", "c10 purchase 2", "c2 purchase 4", "c2 purchase 1"}, got)
}
