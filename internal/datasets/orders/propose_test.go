package orders

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// Each case has the rows of a file and the mapping that should be proposed, without its first line.
var proposals = []struct{ name, text, want string }{
	{"one row per order", `order_id,email,created_at,total
1,a@example.com,2026-03-02T10:00:00Z,12.50
2,b@example.com,2026-03-03T10:00:00Z,20.00
`, `columns:
  order: order_id
  customer: email
  time: created_at
  total: total
`},
	{"date and time apart, American", `Date,Time,Receipt Number,Customer ID,Category,Item,Qty,Gross Sales,Discounts,Net Sales
03/13/2026,09:15,R-1,C1,Coffee,Latte,1,5.00,0.50,4.50
03/14/2026,09:20,R-2,C2,Food,Muffin,2,6.00,0.00,6.00
`, `columns:
  order: Receipt Number
  customer: Customer ID
  time:
    - Date
    - Time
  product: Item
  department: Category
  quantity: Qty
  amount: Net Sales
  discount: Discounts
dates: month first
`},
	{"French", `N° commande;Adresse email;Date de commande;Référence;Rayon;Quantité;Prix unitaire;Remise;Statut
A1;x@example.fr;02/03/2026 10:00;T1;Thé;2;4,50;0,00;Payée
A1;x@example.fr;02/03/2026 10:00;T2;Thé;1;7,00;0,00;Payée
A2;y@example.fr;15/03/2026 10:00;T1;Thé;1;4,50;0,00;Annulée
A3;y@example.fr;16/03/2026 10:00;T1;Thé;1;4,50;0,00;En attente
`, `columns:
  order: N° commande
  customer: Adresse email
  time: Date de commande
  product: Référence
  department: Rayon
  quantity: Quantité
  price: Prix unitaire
  discount: Remise
cancelled:
  Statut: annulée
skip:
  Statut: en attente
dates: day first
`},
	{"German, net and gross", `Auftragsnr.;Auftragsdatum;Kundennr.;Ort;Nettobetrag;MwSt.;Bruttobetrag;Status
AU-1;03.04.2026;10490;Köln;1.037,45;197,11;1.234,56;Versendet
AU-2;19.04.2026;10395;Bonn;14,96;2,84;17,80;Storniert
GU-1;20.04.2026;10490;Köln;-84,03;-15,97;-100,00;Versendet
`, `columns:
  order: Auftragsnr.
  customer: Kundennr.
  time: Auftragsdatum
  total: Bruttobetrag
  tax: MwSt.
cancelled:
  Status: storniert
dates: day first
`},
	{"refunds as rows of a type", `Transaction ID,Type,Customer,Timestamp,SKU,Quantity,Amount,Currency
7,Sale,c1,2026-03-02 10:00:00,A,1,10.00,EUR
7,Refund,c1,2026-03-09 10:00:00,A,1,10.00,EUR
8,Sale,c2,2026-03-02 11:00:00,A,3,30.00,EUR
9,Sale,c2,2026-03-02 12:00:00,A,2,20.00,EUR
`, `columns:
  order: Transaction ID
  customer: Customer
  time: Timestamp
  currency: Currency
  product: SKU
  quantity: Quantity
  amount: Amount
refunds:
  Type: refund
`},
	{"a price that grows with the quantity applies to the line", `order no,customer no,order date,article,quantity,price
1,5,2026-03-02,A,1,10.00
2,5,2026-03-03,A,3,30.00
3,6,2026-03-04,A,2,20.00
`, `columns:
  order: order no
  customer: customer no
  time: order date
  product: article
  quantity: quantity
  amount: price
`},
	{"an amount that does not applies to a piece", `order no,customer no,order date,article,quantity,amount
1,5,2026-03-02,A,1,10.00
2,5,2026-03-03,A,3,10.00
3,6,2026-03-04,A,2,10.00
`, `columns:
  order: order no
  customer: customer no
  time: order date
  product: article
  quantity: quantity
  price: amount
`},
	{"a total that is repeated in each row applies to the order", `order id,customer id,date,sku,total
1,5,2026-03-02,A,30.00
1,5,2026-03-02,B,30.00
2,5,2026-03-03,A,10.00
`, `columns:
  order: order id
  customer: customer id
  time: date
  total: total
  product: sku
`},
	{"a total that differs applies to the line", `order id,customer id,date,sku,total
1,5,2026-03-02,A,30.00
1,5,2026-03-02,B,20.00
2,5,2026-03-03,A,10.00
`, `columns:
  order: order id
  customer: customer id
  time: date
  product: sku
  amount: total
`},
	{"lines in a list", `{"order_id":1,"created_at":"2026-03-02T10:00:00Z","customer":{"id":7},"tax_lines":[{"rate":0.19}],"line_items":[{"sku":"A","quantity":2,"price":"10.00"},{"sku":"B","quantity":1,"price":"5.00"}]}
{"order_id":2,"created_at":"2026-03-03T10:00:00Z","customer":{"id":8},"tax_lines":[],"line_items":[{"sku":"A","quantity":1,"price":"10.00"}]}
`, `columns:
  order: order_id
  customer: customer.id
  time: created_at
  product: line_items.sku
  quantity: line_items.quantity
  price: line_items.price
`},
	{"store, channel and charges", `order,customer,date,store credit,store,sales channel,sku,amount,shipping zip,shipping,tax rate,tax
1,5,2026-03-02,0,7,pos,A,30.00,10115,4.90,10,3.00
1,5,2026-03-02,0,7,pos,B,20.00,10115,4.90,10,2.00
`, `columns:
  order: order
  customer: customer
  time: date
  store: store
  channel: sales channel
  shipping: shipping
  product: sku
  amount: amount
  line_tax: tax
`},
	{"an amount that includes the tax", `order_number,customer_id,created_at,subtotal_price,total_tax,total_price
1,ann,2026-03-02 10:00:00,100.00,8.00,108.00
2,bob,2026-03-03 10:00:00,50.00,4.00,54.00
`, `columns:
  order: order_number
  customer: customer_id
  time: created_at
  tax: total_tax
  amount: subtotal_price
`},
	{"a rate is no tax", "order,customer,date,total,VAT\n" + strings.Repeat("1,ann,2026-03-02,119.00,19\n2,ann,2026-03-03,10.70,7\n", 10), `columns:
  order: order
  customer: customer
  time: date
  total: total
`},
	{"no number of the order", `household,day,sales value
12,2026-03-02,5.00
12,2026-03-02,3.00
12,2026-03-09,3.00
`, `columns:
  customer: household
  time: day
  amount: sales value
`},
}

func TestPropose(t *testing.T) {
	for _, tt := range proposals {
		t.Run(tt.name, func(t *testing.T) {
			table, sample := open(t, write(t, tt.text))
			m := Propose(table, sample)
			_, have, _ := strings.Cut(string(m.YAML()), "\n")
			require.Equal(t, tt.want, have)
			again, err := Parse(m.YAML())
			require.NoError(t, err)
			require.Equal(t, string(m.YAML()), string(again.YAML()))
		})
	}
}

// The refund of one sale, and orders that have no number.
func TestProposalsConvert(t *testing.T) {
	table := map[string]string{}
	for _, p := range proposals {
		table[p.name] = p.text
	}
	_, h := convert(t, "EUR", write(t, table["refunds as rows of a type"]))
	s := shop{}
	s.add(t, h)
	require.Equal(t, []string{
		"c1: 0 purchases, 1 refunds, spent 0.00, repaid 10.00, saved 0.00",
		"c2: 2 purchases, 0 refunds, spent 50.00, repaid 0.00, saved 0.00 from 2026-03-02 to 2026-03-02",
	}, s.customers())

	// A credit note that has only a total, and a customer whose only order was cancelled.
	_, h = convert(t, "EUR", write(t, table["German, net and gross"]))
	require.Equal(t, []int64{1, 1}, []int64{h.Customers, h.OnlyCancelled})
	s = shop{}
	s.add(t, h)
	require.Equal(t, []string{
		"10395: 0 purchases, 0 refunds, spent 0.00, repaid 0.00, saved 0.00",
		"10490: 1 purchases, 1 refunds, spent 1134.56, repaid 100.00, saved 0.00 from 2026-04-03 to 2026-04-03",
	}, s.customers())

	_, h = convert(t, "EUR", write(t, table["no number of the order"]))
	s = shop{}
	s.add(t, h)
	require.Equal(t, []string{"12: 2 purchases, 0 refunds, spent 11.00, repaid 0.00, saved 0.00 from 2026-03-02 to 2026-03-09"}, s.customers())
}

func TestParseRejects(t *testing.T) {
	for text, want := range map[string]string{
		"colums: {}":                 "the key colums is unknown",
		"dates: year first":          `dates: "year first" is unknown`,
		"timezone: Europe/Nowhere":   `timezone: "Europe/Nowhere" is unknown`,
		"columns: {order: {a: b}}":   "cannot unmarshal",
		"columns: {customer: [a, b]": "did not find expected",
	} {
		_, err := Parse([]byte(text))
		require.ErrorContains(t, err, want, text)
	}
}
