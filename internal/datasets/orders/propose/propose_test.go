package propose

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"footfall/internal/datasets/orders"
	"footfall/internal/datasets/tables"
)

// generated returns a file with a header and 60 rows.
func generated(header string, row func(i int) string) string {
	var b strings.Builder
	b.WriteString(header + "\n")
	for i := range 60 {
		b.WriteString(row(i) + "\n")
	}
	return b.String()
}

// keyColumns are the columns of the cases that are about something else.
const keyColumns = "order: order, customer: customer, time: date"

// Each case has a file, the mapping that should be proposed, and a part of each question.
var proposals = []struct {
	name, text, want string
	questions        []string
}{
	{name: "one row per order", text: `order_id,email,created_at,total
1,a@example.com,2026-03-02T10:00:00Z,12.50
2,b@example.com,2026-03-03T10:00:00Z,20.00
`, want: `{columns: {order: order_id, customer: email, time: created_at, total: total}, attributes: {email: email}}`},
	{name: "date and time apart, gross and net sales", text: `Date,Time,Receipt Number,Customer ID,Category,Item,Qty,Gross Sales,Discounts,Net Sales
03/13/2026,09:15,R-1,C1,Coffee,Latte,1,5.00,0.50,4.50
03/14/2026,09:20,R-2,C2,Food,Muffin,2,6.00,0.00,6.00
`, want: `{columns: {order: Receipt Number, customer: Customer ID, time: [Date, Time], product: Item, department: Category, category: Category,
  quantity: Qty, amount: Net Sales, discount: Discounts}}`},
	{name: "French", text: `N° commande;Client;Date de commande;Référence;Rayon;Quantité;Prix unitaire;Statut
A1;xa;02/03/2026 10:00;T1;Thé;2;4,50 €;Payée
A1;xa;02/03/2026 10:00;T2;Thé;1;7,00 €;Payée
A2;y;15/03/2026 10:00;T1;Thé;1;4,50 €;Annulée
A3;y;16/03/2026 10:00;T1;Thé;1;4,50 €;En attente
`, want: `{columns: {order: N° commande, customer: Client, time: Date de commande, product: Référence, department: Rayon, quantity: Quantité, price: Prix unitaire},
  rows: [cancelled: {Statut: annulée}, unpaid: {Statut: en attente}, sale: {Statut: payée}]}`},
	{name: "German, net and gross", text: `Auftragsnr.;Auftragsdatum;Kundennr.;Ort;Nettobetrag;MwSt.;Bruttobetrag;Status
AU-1;03.04.2026;10490;Köln;1.037,45;197,11;1.234,56;Versendet
AU-2;19.04.2026;10395;Bonn;14,96;2,84;17,80;Storniert
GU-1;20.04.2026;10490;Köln;-84,03;-15,97;-100,00;Versendet
`, want: `{columns: {order: Auftragsnr., customer: Kundennr., time: Auftragsdatum, total: Bruttobetrag, tax: MwSt.},
  rows: [cancelled: {Status: storniert}, sale: {Status: versendet}]}`},
	{
		name: "capitals without gaps", text: "ORDERNUMBER,ORDERDATE,CUSTOMERNAME,PHONE,SALES\n1,3/24/2026 0:00,bob,5550100,20.00\n",
		want: `columns: {order: ORDERNUMBER, customer: CUSTOMERNAME, time: ORDERDATE, amount: SALES}`,
	},
	{name: "lines in a list", text: `{"order_id":1,"created_at":"2026-03-02T10:00:00Z","customer":{"id":7},"line_items":[{"sku":"A","quantity":2,"price":"10.00"},{"sku":"B","quantity":1,"price":"5.00"}]}
{"order_id":2,"created_at":"2026-03-03T10:00:00Z","customer":{"id":8},"line_items":[{"sku":"A","quantity":1,"price":"10.00"}]}
`, want: `columns: {order: order_id, customer: customer.id, time: created_at, product: line_items.sku, quantity: line_items.quantity, price: line_items.price}`},

	// Money.
	{
		name: "a price that grows with the quantity", text: "order,customer,date,sku,qty,price\n1,5,2026-03-02,A,1,10.00\n2,5,2026-03-03,A,3,30.00\n",
		want: `columns: {` + keyColumns + `, product: sku, quantity: qty, amount: price}`,
	},
	{
		name: "an amount that does not", text: "order,customer,date,sku,qty,amount\n1,5,2026-03-02,A,1,10.00\n2,5,2026-03-03,A,3,10.00\n",
		want: `columns: {` + keyColumns + `, product: sku, quantity: qty, price: amount}`,
	},
	{
		name: "a repeated total", text: "order,customer,date,sku,total\n1,5,2026-03-02,A,30.00\n1,5,2026-03-02,B,30.00\n2,5,2026-03-03,A,10.00\n",
		want: `columns: {` + keyColumns + `, product: sku, total: total}`,
	},
	{
		name: "a total that differs", text: "order,customer,date,sku,total\n1,5,2026-03-02,A,30.00\n1,5,2026-03-02,B,20.00\n",
		want: `columns: {` + keyColumns + `, product: sku, amount: total}`,
	},
	{
		name: "an amount that is repeated once", text: "order,customer,date,sku,amount\n1,5,2026-03-02,A,30.00\n1,5,2026-03-02,B,30.00\n",
		want: `columns: {` + keyColumns + `, product: sku, amount: amount}`, questions: []string{"pay"},
	},
	{
		name: "prices that stop at 100", text: "order,customer,date,qty,price,sales\n1,a,2026-03-02,30,95.70,2871.00\n1,a,2026-03-02,49,100,5205.27\n",
		want: `columns: {` + keyColumns + `, quantity: qty, amount: sales}`,
	},
	{
		name: "tax before the total", text: "order,customer,date,subtotal_price,total_tax,total_price\n1,ann,2026-03-02,100.00,8.00,108.00\n",
		want: `columns: {` + keyColumns + `, total: total_price, tax: total_tax}`,
	},
	{
		name: "a rate is no tax", text: "order,customer,date,total,VAT\n" + strings.Repeat("1,ann,2026-03-02,119.00,19\n2,ann,2026-03-03,10.70,7\n", 10),
		want: `columns: {` + keyColumns + `, total: total}`,
	},
	{
		name: "tax on top of the prices", text: "order,customer,date,qty,unit price,tax\n1,ann,2026-03-02,2,50.00,19.00\n",
		want: `columns: {` + keyColumns + `, quantity: qty, price: unit price, tax: tax}`,
	},
	{
		name: "tax in the prices", text: "order,customer,date,qty,unit price,tax\n1,ann,2026-03-02,2,59.50,19.00\n",
		want: `columns: {` + keyColumns + `, quantity: qty, price: unit price}`,
	},
	{
		name: "tax of 20% on top or of 25% within", text: "order,customer,date,qty,unit price,tax\n1,ann,2026-03-02,2,50.00,20.00\n",
		want: `columns: {` + keyColumns + `, quantity: qty, price: unit price, tax: tax}`, questions: []string{"pay"},
	},
	{
		name: "gross, fee and net", text: "order,customer,date,Net,Fee,Gross\n1,ann,2026-03-02,96.80,-3.20,100.00\n",
		want: `columns: {` + keyColumns + `, amount: Gross}`,
	},
	{
		name: "a discount that is a rate", text: "order,customer,date,unitPrice,quantity,discount\n1,ann,2026-03-02,20.00,10,0.25\n2,bob,2026-03-03,20.00,5,0.1\n",
		want: `columns: {` + keyColumns + `, quantity: quantity, price: unitPrice, discount_rate: discount}`,
	},
	{
		name: "a discount that may be a rate", text: "order,customer,date,price,quantity,discount\n1,ann,2026-03-02,20.00,10,5\n2,bob,2026-03-03,20.00,5,10\n",
		want: `columns: {` + keyColumns + `, quantity: quantity, price: price, discount: discount}`, questions: []string{"pay"},
	},
	{
		name: "a sum shows per cent", text: "order,customer,date,price,quantity,discount,line total\n1,ann,2026-03-02,20.00,10,5,190.00\n2,bob,2026-03-03,30.00,5,10,135.00\n",
		want: `{columns: {` + keyColumns + `, quantity: quantity, amount: line total, discount_rate: discount}, rates: percent}`,
	},
	{
		name: "two amounts that nothing relates", text: "order,customer,date,gross,net\n1,ann,2026-03-02,100.00,91.30\n",
		want: `columns: {` + keyColumns + `, total: gross}`, questions: []string{"pay"},
	},
	{
		name: "a name that matches in part", text: "order,customer,date,blorb total\n1,ann,2026-03-02,10.50\n",
		want: `columns: {` + keyColumns + `, total: blorb total}`, questions: []string{"pay"},
	},
	{name: "unknown names in a sum", text: generated("order,customer,date,sku,qty,price,f1,f2,total", func(i int) string {
		qty, price, shipping := float64(1+i%3), 10.5+float64(i), 4.9*float64(i%2)
		return fmt.Sprintf("%d,c%d,2026-03-02,p%d,%v,%.2f,%.2f,%.2f,%.2f", i, i%7, i, qty, price, shipping, qty*price*.08, qty*price*1.08+shipping)
	}), want: `columns: {` + keyColumns + `, product: sku, quantity: qty, price: price, shipping: f1, tax: f2, total: total}`},
	{name: "two currencies", text: `order,customer,date,Amount,Currency,Converted Amount,Converted Currency
1,ann,2026-03-02,10.00,usd,10.00,usd
2,ann,2026-04-02,100.00,eur,110.00,usd
`, want: `columns: {` + keyColumns + `, amount: Converted Amount, currency: Converted Currency}`},
	{name: "rows with the order's sum", text: `order,customer,date,product,amount
1,ann,2026-03-02,mug,10.50
1,ann,2026-03-02,pot,20.00
1,ann,2026-03-02,Total,30.50
`, want: `{columns: {` + keyColumns + `, product: product, amount: amount}, rows: [skip: {product: total}]}`},
	{
		name: "points that may separate thousands", text: "order;customer;date;total\n1;ann;2026-03-02;2.400\n",
		want: `columns: {` + keyColumns + `, total: total}`, questions: []string{"thousands"},
	},
	{name: "cents by name", text: "order,customer,date,total_cents\n1,ann,2026-03-02,1250\n", want: `{columns: {` + keyColumns + `, total: total_cents}, cents: true}`},
	{
		name: "cents by chance", text: "order,customer,date,total,currency\n1,ann,2026-03-02,1299,usd\n",
		want: `columns: {` + keyColumns + `, total: total, currency: currency}`, questions: []string{"cents"},
	},
	{
		name: "a price that may be for all pieces", text: "order,customer,date,qty,price\n1,ann,2026-03-02,3,29.97\n2,bob,2026-03-02,1,5.00\n",
		want: `columns: {` + keyColumns + `, quantity: qty, price: price}`, questions: []string{"pay"},
	},
	{
		name: "a price that the quantity does not divide", text: "order,customer,date,qty,price\n1,ann,2026-03-02,3,29.99\n",
		want: `columns: {` + keyColumns + `, quantity: qty, price: price}`,
	},
	{
		name: "Amazon's prices", text: "order-id,purchase-date,buyer-id,sku,quantity-purchased,item-price,item-tax,shipping-price,shipping-tax\n1,2026-03-02,a,A,3,90.00,6.30,4.00,0.28\n1,2026-03-02,a,B,1,20.00,1.40,4.00,0.28\n",
		want: `columns: {order: order-id, customer: buyer-id, time: purchase-date, product: sku, quantity: quantity-purchased, amount: item-price,
  line_shipping: shipping-price, line_tax: [item-tax, shipping-tax]}`,
	},
	{
		name: "the columns of a built-in mapping, and a discount", text: "InvoiceNo,StockCode,Quantity,InvoiceDate,UnitPrice,CustomerID,Discount %\n1,A,2,2026-03-02,5.00,7,10%\n",
		want: `columns: {order: InvoiceNo, customer: CustomerID, time: InvoiceDate, product: StockCode, quantity: Quantity, price: UnitPrice, discount_rate: Discount %}`,
	},
	{
		name: "the columns of a built-in mapping, and a state", text: "InvoiceNo,StockCode,Quantity,InvoiceDate,UnitPrice,CustomerID,ReturnStatus\n1,A,2,2026-03-02,5.00,7,Not Returned\n2,A,2,2026-03-02,5.00,8,Returned\n3,A,-1,2026-03-03,5.00,7,Not Returned\n",
		want: `{columns: {order: InvoiceNo, customer: CustomerID, time: InvoiceDate, product: StockCode, quantity: Quantity, price: UnitPrice},
  rows: [cancelled: {ReturnStatus: returned}, sale: {ReturnStatus: not returned}]}`,
	},
	{
		name: "a built-in mapping without its refunded amount", text: "Name,Email,Created at,Financial Status,Total,Lineitem quantity,Lineitem price\n#1,a@example.com,2026-03-02,paid,10.00,2,5.00\n#2,a@example.com,2026-03-03,refunded,7.00,1,7.00\n",
		want: `{columns: {order: Name, customer: Email, time: Created at, total: Total, quantity: Lineitem quantity, price: Lineitem price}, attributes: {email: Email},
  rows: [cancelled: {Financial Status: refunded}, sale: {Financial Status: paid}]}`,
	},
	{
		name: "a rate with a wrong value", text: generated("order,customer,date,qty,unit price,discount", func(i int) string {
			return fmt.Sprintf("%d,c%d,2026-03-02,2,%d.50,%d.%02d", i, i%7, 20+i, i/59, i)
		}),
		want: `columns: {` + keyColumns + `, quantity: qty, price: unit price, discount: discount}`, questions: []string{"pay"},
	},
	{
		name: "shipping of the order and of its lines", text: "order,customer,date,sku,amount,freight,postage\n1,ann,2026-03-02,A,30.00,1.50,4.00\n1,ann,2026-03-02,B,20.00,1.00,4.00\n",
		want: `columns: {` + keyColumns + `, product: sku, amount: amount, line_shipping: freight}`, questions: []string{"pay"},
	},
	{
		name: "a quantity less refunds, and a cost that is the price", text: "order,customer,date,sku,Quantity (- Refund),Item Cost,total\n1,ann,2026-03-02,A,2,7.50,18.00\n1,ann,2026-03-02,B,1,3.00,18.00\n",
		want: `columns: {` + keyColumns + `, product: sku, quantity: Quantity (- Refund), price: Item Cost, total: total}`,
	},
	{
		name: "an amount beside the total of the goods", text: "order,customer,date,qty,unit price,total,blorb total\n1,ann,2026-03-02,2,50.00,100.00,7.31\n",
		want: `columns: {` + keyColumns + `, quantity: qty, price: unit price, total: total}`, questions: []string{"pay"},
	},
	{
		name: "a total that is not always a number", text: "order,customer,date,total\n1,ann,2026-03-02,10.50\n2,ann,2026-03-03,ca. 20\n",
		want: `columns: {` + keyColumns + `, total: total}`, questions: []string{"total is not an amount"},
	},
	{
		name: "an index and a way of shipping", text: ",order,customer,date,amount,shipping method\n0,7,ann,2026-03-02,10.50,2\n1,8,ann,2026-03-03,20.50,1\n2,9,ann,2026-03-04,30.50,3\n",
		want: `columns: {` + keyColumns + `, amount: amount}`,
	},

	// Customers, numbers and times.
	{
		name: "the shop's own address", text: "order,date,total,Absender E-Mail,Empfänger E-Mail\n1,2026-03-02,10.00,a@example.com,shop@example.com\n2,2026-03-03,20.00,b@example.com,shop@example.com\n",
		want: `{columns: {order: order, customer: Absender E-Mail, time: date, total: total}, attributes: {email: Absender E-Mail}}`, questions: []string{"customer"},
	},
	{name: "an ID that is new for each order", text: `order_id,customer_id,customer_unique_id,order_purchase_timestamp,price,freight_value
o1,k1,ann,2026-03-02 10:00:00,100.00,9.00
o2,k2,ann,2026-03-09 10:00:00,50.00,7.00
`, want: `columns: {order: order_id, customer: customer_unique_id, time: order_purchase_timestamp, amount: price, shipping: freight_value}`},
	{
		name: "guests are customer 0", text: "order,customer_id,email,date,total\n1,0,a@example.com,2026-03-02,10\n2,0,b@example.com,2026-03-02,20\n3,7,c@example.com,2026-03-02,20\n",
		want: `{columns: {order: order, customer: [customer_id, email], time: date, total: total}, no_customer: "0", attributes: {email: email}}`,
	},
	{
		name: "notes are no number", text: "order_id,date,customer,amount,order_notes\n,2026-03-02,ann,10.00,Paid\n,2026-04-02,ann,20.00,Paid\n",
		want: `columns: {customer: customer, time: date, amount: amount}`,
	},
	{
		name: "no number of the order", text: "household,day,sales value\n12,2026-03-02,5.00\n12,2026-03-02,3.00\n12,2026-03-09,3.00\n",
		want: `columns: {customer: household, time: day, amount: sales value}`,
	},
	{
		name: "the ID of a line", text: "id,customer,date,sku,amount\n1,ann,2026-03-02 10:00,A,5.00\n2,ann,2026-03-02 10:00,B,3.00\n",
		want: `columns: {customer: customer, time: date, product: sku, amount: amount}`,
	},
	{
		name: "an ID that looks like seconds since 1970", text: "order id,customer,date,total\n1712345678,ann,2026-03-02,5.00\n",
		want: `columns: {order: order id, customer: customer, time: date, total: total}`,
	},
	{
		name: "line items side by side", text: "order,customer,date,order total,Item 1 SKU,Item 1 Total,Item 2 SKU,Item 2 Total\n1,ann,2026-03-02,9.00,A,5.00,B,4.00\n2,ann,2026-03-03,5.00,A,5.00,,\n",
		want: `columns: {` + keyColumns + `, total: order total}`,
	},
	{
		name: "other dates", text: "order,customer,birth date,shipped at,date,total\n1,ann,1990-01-01,2026-03-05,2026-03-02,5.00\n",
		want: `columns: {` + keyColumns + `, total: total}`,
	},
	{
		name: "only the date of shipping", text: "order,customer,ship date,total\n1,ann,2026-03-05,5.00\n",
		want: `columns: {order: order, customer: customer, time: ship date, total: total}`, questions: []string{"time"},
	},

	// States.
	{name: "refunds as rows of a type", text: `Transaction ID,Type,Customer,Timestamp,SKU,Quantity,Amount,Currency
7,Sale,c1,2026-03-02 10:00:00,A,1,10.00,EUR
7,Refund,c1,2026-03-09 10:00:00,A,1,10.00,EUR
8,Sale,c2,2026-03-02 11:00:00,A,3,30.00,EUR
9,Sale,c2,2026-03-02 12:00:00,A,2,20.00,EUR
`, want: `{columns: {order: Transaction ID, customer: Customer, time: Timestamp, currency: Currency, product: SKU, quantity: Quantity, amount: Amount},
  rows: [refund: {Type: refund}, sale: {Type: sale}]}`},
	{name: "views and carts", text: `event_time,event_type,product_id,price,user_id
2026-03-02 10:00:00 UTC,view,tv,900.00,ann
2026-03-02 10:01:00 UTC,cart,mug,12.00,ann
2026-03-02 10:02:00 UTC,purchase,mug,12.00,ann
`, want: `{columns: {customer: user_id, time: event_time, product: product_id, amount: price},
  rows: [view: {event_type: view}, cart_add: {event_type: cart}, sale: {event_type: purchase}]}`},
	{
		name: "tests and consent", text: "order,customer,date,total,test,Accepts Marketing\n1,ann,2026-03-02,30.00,false,yes\n2,bob,2026-03-02,9.00,true,no\n",
		want: `{columns: {` + keyColumns + `, total: total}, rows: [skip: {test: "true"}], attributes: {accepts_marketing: Accepts Marketing}, consent: {email: Accepts Marketing}}`,
	},
	{name: "cash on delivery", text: `order,customer,date,total,payment status,delivery status
1,ann,2026-03-02,30.00,pending,delivered
2,bob,2026-03-02,9.00,pending,pending
3,bob,2026-03-03,9.00,paid,pending
`, want: `{columns: {` + keyColumns + `, total: total}, rows: [sale: {payment status: pending, delivery status: delivered}, unpaid: {payment status: pending},
  sale: {payment status: paid, delivery status: [delivered, pending, ""]}]}`},
	{
		name: "states as codes", text: "order,customer,date,total,status\n1,ann,2026-03-02,30.00,5\n2,bob,2026-03-02,9.00,9\n",
		want: `columns: {` + keyColumns + `, total: total}`, questions: []string{"status is 5", "status is 9"},
	},
	{name: "states in an unknown language", text: generated("order,customer,date,total,Būsena", func(i int) string {
		return fmt.Sprintf("%d,c%d,2026-03-02,%d.50,%s", i, i%7, i, []string{"Įvykdytas", "Įvykdytas", "Atšauktas"}[i%3])
	}), want: `columns: {` + keyColumns + `, total: total}`, questions: []string{"Būsena"}},
	{
		name: "an unknown state of most orders", text: generated("order,customer,date,total,status", func(i int) string {
			return fmt.Sprintf("%d,c%d,2026-03-02,%d.50,%s", i, i%7, i, []string{"blorb", "cancelled"}[i/50])
		}),
		want: `{columns: {` + keyColumns + `, total: total}, rows: [cancelled: {status: cancelled}]}`, questions: []string{"status is blorb"},
	},
	{
		name: "an unknown state of nearly all orders", text: generated("order,customer,date,total,status", func(i int) string {
			return fmt.Sprintf("%d,c%d,2026-03-02,%d.50,%s", i, i%7, i, []string{"blorb", "cancelled"}[i/58])
		}),
		want: `{columns: {` + keyColumns + `, total: total}, rows: [cancelled: {status: cancelled}, sale: {status: blorb}]}`,
	},
	{
		name: "closed beside complete", text: "order,customer,date,total,status\n1,ann,2026-03-02,30.00,Complete\n2,bob,2026-03-02,9.00,Closed\n",
		want: `{columns: {` + keyColumns + `, total: total}, rows: [sale: {status: complete}]}`,
	},
	{
		name: "a type that is the way to pay", text: "order,customer,date,total,type,Order Item Id\n1,ann,2026-03-02,30.00,CASH,501\n2,bob,2026-03-02,9.00,TRANSFER,502\n",
		want: `columns: {` + keyColumns + `, total: total}`,
	},
	{
		name: "the state of a refund", text: "order,customer,date,total,refund status\n1,ann,2026-03-02,30.00,\n2,bob,2026-03-02,9.00,completed\n3,bob,2026-03-03,8.00,\n",
		want: `columns: {` + keyColumns + `, total: total}`, questions: []string{"refund status is completed"},
	},
	{
		name: "a state of an address", text: "order,customer,date,total,city,state\n1,ann,2026-03-02,30.00,Austin,Texas\n2,bob,2026-03-02,9.00,Reno,Nevada\n",
		want: `columns: {` + keyColumns + `, total: total}`,
	},
	{
		name: "a returned quantity", text: "order,customer,date,amount,returned qty\n1,ann,2026-03-02,30.00,0\n2,bob,2026-03-02,9.00,2\n3,bob,2026-03-02,8.00,0\n",
		want: `columns: {` + keyColumns + `, amount: amount}`, questions: []string{"returned qty"},
	},
}

func TestPropose(t *testing.T) {
	for _, tt := range proposals {
		t.Run(tt.name, func(t *testing.T) {
			m := Propose(open(t, write(t, tt.text)))
			again, err := orders.Parse(m.YAML())
			require.NoError(t, err)
			require.Len(t, again.Doubts, len(tt.questions), "%s", m.YAML())
			for i, d := range m.Doubts {
				require.Contains(t, d.Question, tt.questions[i])
				for reading := range d.Readings {
					require.NoError(t, again.Clone().Choose(i, reading))
				}
			}
			want, err := orders.Parse([]byte(tt.want))
			require.NoError(t, err)
			again.Doubts, again.Dates = nil, ""
			require.Equal(t, string(want.YAML()), string(again.YAML()))
		})
	}
}

func TestEvidence(t *testing.T) {
	m := Propose(open(t, write(t, `order,customer,date,qty,price,shipping,total
1,ann,2026-03-02,2,10.00,4.90,29.90
1,ann,2026-03-02,1,5.00,4.90,29.90
2,ann,2026-03-05,3,5.00,0.00,15.00
3,bob,2026-03-06,1,5.00,4.90,7.00
`)))
	require.Equal(t, []string{
		"order groups 4 rows into 3 orders.",
		"customer has 2 customers in 3 orders; 1 ordered more than once.",
		"qty × price + shipping = total in 2 of 3 orders.",
		"total has the same value in all rows of an order, in 1 order of several rows.",
	}, m.Evidence)

	m = Propose(open(t, write(t, "order,customer,date,total\n1,ann,2026-03-02,10.00\n1,ann,2026-03-09,-10.00\n")))
	require.Contains(t, strings.Join(m.Evidence, "\n"), "0 ordered more than once", "a refund is no further order")

	m = Propose(open(t, "../testdata/shopify.csv"))
	require.Equal(t, "shopify", m.Name)
	require.Contains(t, strings.Join(m.Evidence, "\n"), "= Total in")
}

func open(t *testing.T, path string) (*tables.Table, []tables.Row) {
	t.Helper()
	table, err := tables.Open(t.Context(), []string{path}, tables.Options{})
	require.NoError(t, err)
	sample, err := table.Sample(t.Context(), orders.SampleRows)
	require.NoError(t, err)
	return table, sample
}

func write(t *testing.T, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "orders.csv")
	require.NoError(t, os.WriteFile(path, []byte(text), 0o600))
	return path
}
