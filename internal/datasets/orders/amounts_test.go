package orders

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// sales describes the purchases and refunds of a history.
func sales(t *testing.T, h *History) (all []string) {
	t.Helper()
	for ev, err := range h.Events(t.Context(), 0) {
		require.NoError(t, err)
		if r := ev.GetRefund(); r != nil {
			all = append(all, "refund "+r.Amount)
		}
		p := ev.GetPurchase()
		if p == nil {
			continue
		}
		var parts []string
		for _, l := range p.Lines {
			parts = append(parts, strings.TrimSpace(strings.TrimSuffix(l.ProductId+" "+l.Amount+" -"+l.Discount, "-")))
		}
		for _, v := range [][2]string{{"shipping", p.Shipping}, {"tax", p.Tax}, {"store", p.StoreId}, {"channel", p.Channel}} {
			if v[1] != "" {
				parts = append(parts, v[0]+" "+v[1])
			}
		}
		all = append(all, strings.Join(parts, ", "))
	}
	return all
}

func TestShopifyAmounts(t *testing.T) {
	const header = "Name,Email,Created at,Location,Source,Shipping,Taxes,Total,Discount Amount,Lineitem sku,Lineitem quantity,Lineitem price,Lineitem discount\n"
	for name, c := range map[string]struct{ first, want string }{
		"tax on top":                   {"Mall,pos,5,8,113,0,A,1,60,0", "A 60.00, B 40.00, shipping 5.00, tax 8.00, store Mall, channel pos"},
		"tax in the prices":            {",,5,16,105,0,A,1,60,0", "A 50.40, B 33.60, shipping 5.00, tax 16.00"},
		"a discount on the order":      {",,5,8,93,20,A,1,60,0", "A 48.00 -12.00, B 32.00 -8.00, shipping 5.00, tax 8.00"},
		"a discount as large as a tax": {",,0,10,100,10,A,1,60,0", "A 54.00 -6.00, B 36.00 -4.00, tax 10.00"},
		"a discount on a line":         {",,0,0,80,20,A,1,60,20", "A 40.00 -20.00, B 40.00"},
		"both discounts":               {",,0,0,70,30,A,1,60,20", "A 35.00 -25.00, B 35.00 -5.00"},
		"discounts that add up":        {",,0,0,50,30,A,1,60,20", "A 25.00 -35.00, B 25.00 -15.00"},
		"a tip":                        {",,5,0,98,10,A,1,60,0", "A 54.00 -6.00, B 36.00 -4.00, 3.00, shipping 5.00"},
		"less than the lines":          {",,0,0,90,0,A,1,60,0", "A 54.00, B 36.00"},
		"all free":                     {",,5,0,0,105,A,1,60,0", "A 0.00 -63.00, B 0.00 -42.00"},
		"a remainder":                  {",,0,0,99.99,0.01,A,1,60,0", "A 59.99 -0.01, B 40.00"},
	} {
		t.Run(name, func(t *testing.T) {
			const order = "#1,ann@example.com,2026-03-02 10:00:00 +0100,"
			m, h := convert(t, "EUR", write(t, header+order+c.first+"\n"+order+",,,,,,B,1,40,0\n"))
			require.Equal(t, "shopify", m.Name)
			require.Equal(t, []string{c.want}, sales(t, h))
		})
	}
}

// An order with a tip does not show whether its prices include the tax. The other orders do.
func TestTaxOfOrdersThatDoNotAddUp(t *testing.T) {
	for name, c := range map[string]struct{ usual, tipped, want string }{
		"included": {"100", "115", "A 84.00, 15.00, tax 16.00"},
		"added":    {"116", "102", "A 86.00, tax 16.00"},
	} {
		t.Run(name, func(t *testing.T) {
			file := []byte("number,customer,date,sku,price,tax,total\n1,ann,2026-03-01,A,100,16," + c.tipped + "\n")
			for i := range habitRows + 10 {
				file = fmt.Appendf(file, "%d,bob,2026-03-02,A,100,16,%s\n", i+2, c.usual)
			}
			table, _ := open(t, write(t, string(file)))
			m, err := Parse([]byte("columns: {order: number, customer: customer, time: date, product: sku, price: price, tax: tax, total: total}"))
			require.NoError(t, err)
			all := sales(t, convertWith(t, table, m, "EUR"))
			require.Len(t, all, habitRows+11)
			require.Equal(t, c.want, all[0])
		})
	}
}

func TestWooCommerceAmounts(t *testing.T) {
	_, h := convert(t, "EUR", "testdata/woocommerce.csv")
	require.Equal(t, []string{"TEA-G 30.00, TEA-B 20.00, shipping 5.00, tax 10.45", "refund 11.90", "TEA-G 20.00 -5.00, tax 3.80"}, sales(t, h))
}

// The value of Google Analytics is without shipping and tax, unless the prices show otherwise.
func TestGA4Amounts(t *testing.T) {
	event := func(name, number, value string) string {
		return `{"event_date":"20260302","event_timestamp":"177244560` + number + `000000","event_name":"` + name + `","user_id":"mia","platform":"WEB",` +
			`"event_params":[{"key":"value","value":{"int_value":"` + value + `"}}],"ecommerce":{"transaction_id":"` + number + `","shipping_value":5,"tax_value":3},` +
			`"items":[{"item_id":"pot","price":30,"quantity":"1"}]}` + "\n"
	}
	_, h := convert(t, "EUR", write(t, event("purchase", "1", "30")+event("purchase", "2", "38")+event("refund", "1", "30")))
	const order = "pot 30.00, shipping 5.00, tax 3.00, channel WEB"
	require.Equal(t, []string{"refund 38.00", order, order}, sales(t, h))
}

func TestAmountsOfOtherFiles(t *testing.T) {
	for name, c := range map[string]struct {
		text string
		want []string
	}{
		"only a total": {"order,customer,date,total,shipping,tax,order discount\n1,ann,2026-03-02,60,5,9,4\n", []string{"46.00 -4.00, shipping 5.00, tax 9.00"}},
		"products without amounts": {
			"order,customer,date,sku,total,tax\n1,ann,2026-03-02,A,60,9\n1,ann,2026-03-02,B,60,9\n", []string{"A 0.00, B 0.00, 51.00, tax 9.00"},
		},
		"no total": {
			"order,customer,date,sku,amount,shipping,order discount\n1,ann,2026-03-02,A,30,5,4\n1,ann,2026-03-02,B,10,5,4\n",
			[]string{"A 27.00 -3.00, B 9.00 -1.00, shipping 5.00"},
		},
		"charges of lines": {
			"order,customer,date,sku,price,freight_value,tax\n1,ann,2026-03-02,A,30,2,3\n1,ann,2026-03-02,B,10,1,1\n", []string{"A 30.00, B 10.00, shipping 3.00, tax 4.00"},
		},
		"charges of the order and of its lines": {
			"order,customer,date,sku,net amount,item tax,shipping,shipping tax\n1,ann,2026-03-02,A,30,3,5,0.50\n1,ann,2026-03-02,B,10,1,5,0.50\n",
			[]string{"A 30.00, B 10.00, shipping 5.00, tax 4.50"},
		},
		"an empty quantity": {
			"order,customer,date,sku,qty,unit price,total\n1,ann,2026-03-02,A,2,5,10\n2,ann,2026-03-03,A,3,5,15\n3,ann,2026-03-04,A,,5,20\n4,ann,2026-03-05,A,,5,\n5,ann,2026-03-06,A,1,5,5\n",
			[]string{"A 10.00", "A 15.00", "A 20.00", "A 5.00"},
		},
		"returns get their tax back": {
			"order,customer,date,sku,amount,tax\n1,ann,2026-03-02,A,30,3\n1,ann,2026-03-02,B,10,1\n1,ann,2026-03-05,B,-10,-1\n2,ann,2026-03-09,A,-30,-3\n",
			[]string{"refund 11.00", "A 30.00, B 10.00, tax 4.00", "refund 33.00"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			_, h := convert(t, "EUR", write(t, c.text))
			require.Equal(t, c.want, sales(t, h))
		})
	}
}

func TestSignsOfCurrencies(t *testing.T) {
	_, h := convert(t, "ILS", write(t, "order,customer,date,total\n1,ann,2026-03-02,₪39.00\n2,ann,2026-03-03,12.50 ₪\n3,ann,2026-03-04,₡900\n"))
	require.Equal(t, []string{"39.00", "12.50"}, sales(t, h))
	require.Len(t, h.Doubts, 1)
	require.Contains(t, h.Doubts[0].Question, "₡")
}

func TestProductsWithoutAmountsAreAWarning(t *testing.T) {
	_, h := convert(t, "EUR", write(t, "order,customer,date,sku,total\n1,ann,2026-03-02,A,60\n1,ann,2026-03-02,B,60\n"))
	require.Contains(t, strings.Join(h.Warnings, "\n"), "The products have no amounts in order 1")
}

func TestEmailAddresses(t *testing.T) {
	table, _ := open(t, write(t, `order,customer,browser,date,amount
1,Ann@Example.com,,2026-03-02,1
1,ann@example.COM,,2026-03-02,2
2,,Bob@Example.com,2026-03-03,3
3,Till@Mall,,2026-03-04,4
`))
	m, err := Parse([]byte("columns: {order: order, customer: customer, guest: browser, time: date, amount: amount}"))
	require.NoError(t, err)
	var customers []string
	for ev, err := range convertWith(t, table, m, "EUR").Events(t.Context(), 0) {
		require.NoError(t, err)
		customers = append(customers, ev.CustomerId)
	}
	require.Equal(t, []string{"Till@Mall", "ann@example.com", "guest:bob@example.com"}, customers)
}
