package input

import (
	"archive/zip"
	"bytes"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/xuri/excelize/v2"

	"footfall/internal/datasets/orders"
	"footfall/messages"
)

// files has the content of each file by its name.
type files map[string]string

func (f files) write(t *testing.T) (paths []string) {
	dir := t.TempDir()
	for _, name := range slices.Sorted(maps.Keys(f)) {
		paths = append(paths, filepath.Join(dir, name))
		require.NoError(t, os.WriteFile(paths[len(paths)-1], []byte(f[name]), 0o600))
	}
	return paths
}

func (f files) with(more files) files {
	all := maps.Clone(f)
	maps.Copy(all, more)
	return all
}

func (f files) zipped(t *testing.T) files {
	var b bytes.Buffer
	w := zip.NewWriter(&b)
	for name, text := range f {
		member, err := w.Create("export/" + name)
		require.NoError(t, err)
		_, err = member.Write([]byte(text))
		require.NoError(t, err)
	}
	require.NoError(t, w.Close())
	return files{"export.zip": b.String()}
}

func (f files) workbook(t *testing.T) files {
	book := excelize.NewFile()
	for name, text := range f {
		sheet := strings.TrimSuffix(name, ".csv")
		_, err := book.NewSheet(sheet)
		require.NoError(t, err)
		for i, line := range strings.Split(text, "\n") {
			require.NoError(t, book.SetSheetRow(sheet, fmt.Sprintf("A%d", i+1), new(strings.Split(line, ","))))
		}
	}
	b, err := book.WriteToBuffer()
	require.NoError(t, err)
	return files{"export.xlsx": b.String()}
}

// result is an opened and converted input.
type result struct {
	*Input
	history *orders.History
	// events has a line for each event, and products one for each product.
	events, products []string
}

func convert(t *testing.T, m *orders.Mapping, paths ...string) *result {
	t.Helper()
	in, err := Open(t.Context(), Options{Files: paths, Mapping: m})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, in.Close()) })
	t.Logf("%s%s", in.Mapping.YAML(), strings.Join(in.Warnings, "\n"))
	r := &result{Input: in}
	list, err := in.Products(t.Context(), in.Mapping)
	require.NoError(t, err)
	for i := 0; list != nil && i < len(list.Entries); i++ {
		e := &list.Entries[i]
		r.products = append(r.products, strings.Join([]string{e.ID, e.Name, e.Category}, "|"))
	}
	if in.Kind == Products {
		return r
	}
	r.history, err = orders.Convert(t.Context(), in.Table, in.Mapping, orders.Options{Location: time.UTC, Now: time.Date(2026, 6, 1, 0, 0, 0, 0, time.UTC)})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, r.history.Close()) })
	for ev, err := range r.history.Events(t.Context(), 0) {
		require.NoError(t, err)
		day := ev.GetTime().AsTime().Format(time.DateOnly)
		switch {
		case ev.GetPurchase() != nil:
			r.events = append(r.events, ev.GetCustomerId()+" orders "+ev.GetEventId())
		case ev.GetConsent() != nil:
			r.events = append(r.events, fmt.Sprint(ev.GetCustomerId(), " ", day, " ", ev.GetConsent().GetPurpose(), " ", ev.GetConsent().GetGranted()))
		case ev.GetProfile() != nil:
			r.events = append(r.events, fmt.Sprint(ev.GetCustomerId(), " ", day, " ", ev.GetProfile().GetAttributes()))
		}
	}
	return r
}

func (r *result) revenue() string { return messages.FormatMoney(r.history.Revenue()) }
func (r *result) warned() string  { return strings.Join(r.Warnings, "\n") }
func (r *result) doubts() []orders.Doubt {
	return slices.Concat(r.Mapping.Doubts, r.history.Doubts)
}

var northwind = files{
	"orders.csv": `orderID,customerID,employeeID,orderDate,shippedDate,shipVia,freight
10248,VINET,1,1996-07-04,1996-07-16,1,3.00
10249,TOMSP,2,1996-07-05,1996-07-10,1,2.00
10250,VINET,1,1996-07-08,1996-07-12,2,5.00`,
	"order_details.csv": `orderID,productID,unitPrice,quantity,discount
10248,1,14.00,10,0
10248,2,10.00,5,0
10249,1,14.00,20,0.15
10250,2,10.00,10,0.05`,
	"products.csv": `productID,productName,supplierID,categoryID,quantityPerUnit,unitPrice,unitsInStock,unitsOnOrder,discontinued
1,Chai,1,1,10 boxes,18.00,39,0,0
2,Chang,1,1,24 bottles,19.00,17,40,0
3,Syrup,2,2,12 bottles,10.00,13,70,0`,
	"customers.csv":  "customerID,companyName,city\nVINET,Vins,Reims\nTOMSP,Toms,Münster\nPARIS,Specialites,Paris",
	"categories.csv": "categoryID,description,categoryName\n1,Soft drinks and teas,Beverages\n2,Sauces,Condiments",
	"employees.csv":  "employeeID,lastName,firstName,title,hireDate,homePhone\n1,Davolio,Nancy,Sales,1992-05-01,555-9857\n2,Fuller,Andrew,Manager,1992-08-14,555-9482",
	"suppliers.csv":  "supplierID,companyName,contactName,phone\n1,Exotic,Charlotte,555-2222\n2,Cajun,Shelley,555-4822",
}

func TestNorthwind(t *testing.T) {
	backward := northwind.write(t)
	slices.Reverse(backward)
	for name, paths := range map[string][]string{
		"files": northwind.write(t), "backward": backward, "ZIP": northwind.zipped(t).write(t), "workbook": northwind.workbook(t).write(t),
	} {
		t.Run(name, func(t *testing.T) {
			r := convert(t, nil, paths...)
			saved, err := orders.Parse(r.Mapping.YAML())
			require.NoError(t, err)
			renamed := northwind.with(files{"Kunden.csv": northwind["customers.csv"], "orders (2).csv": northwind["orders.csv"]})
			delete(renamed, "customers.csv")
			delete(renamed, "orders.csv")
			for _, r := range []*result{r, convert(t, saved, renamed.write(t)...)} {
				require.Empty(t, r.doubts())
				require.Equal(t, "533.00", r.revenue())
				require.Contains(t, r.Table.Columns, "products.unitPrice")
				require.Equal(t, []string{"1|Chai|Beverages", "2|Chang|Beverages", "3|Syrup|Condiments"}, r.products)
				require.Contains(t, r.events, "PARIS 1996-07-08 map[city:Paris company_name:Specialites]")
				require.EqualValues(t, 3, r.history.Profiles)
				require.Len(t, r.Warnings, 2)
				require.Contains(t, r.warned(), "employees")
			}
		})
	}
}

func TestOlist(t *testing.T) {
	r := convert(t, nil, files{
		"olist_orders_dataset.csv": "order_id,customer_id,order_status,order_purchase_timestamp\n" +
			"o1,c1,delivered,2017-10-02 10:56:33\no2,c2,delivered,2018-07-24 20:41:37\no3,c3,unavailable,2018-08-08 08:38:49\n",
		"olist_order_items_dataset.csv": "order_id,order_item_id,product_id,seller_id,shipping_limit_date,price,freight_value\n" +
			"o1,1,p1,s1,2017-10-06 11:07:15,30.00,8.00\no1,2,p1,s1,2017-10-06 11:07:15,30.00,8.00\no2,1,p2,s1,2018-07-30 03:24:27,100.00,20.00\n",
		"olist_customers_dataset.csv":           "customer_id,customer_unique_id,customer_city\nc1,ann,rio\nc2,ann,rio\nc3,bob,natal\n",
		"olist_order_payments_dataset.csv":      "order_id,payment_sequential,payment_type,payment_value\no1,1,voucher,6.00\no1,2,credit_card,70.00\no2,1,boleto,120.00\no3,1,boleto,9.00\n",
		"olist_order_reviews_dataset.csv":       "review_id,order_id,review_score,review_creation_date\nr1,o1,4,2017-10-11 00:00:00\nr2,o2,5,2018-08-08 00:00:00\n",
		"olist_products_dataset.csv":            "product_id,product_category_name,product_name_lenght,product_weight_g\np1,perfumaria,40,225\np2,artes,44,1000\n",
		"olist_sellers_dataset.csv":             "seller_id,seller_city\ns1,campinas\n",
		"product_category_name_translation.csv": "product_category_name,product_category_name_english\nperfumaria,perfumery\n",
	}.write(t)...)
	require.Equal(t, "olist", r.Mapping.Name)
	require.Empty(t, r.doubts())
	require.Equal(t, "196.00", r.revenue())
	require.Subset(t, r.events, []string{"ann orders o1", "ann orders o2"})
	require.EqualValues(t, 2, r.history.Profiles)
	require.Equal(t, []string{"p1||perfumery", "p2||artes"}, r.products)
	require.Contains(t, r.warned(), "olist_order_payments_dataset.csv has further rows")
	require.Contains(t, r.warned(), "olist_order_reviews_dataset.csv has further rows")
}

var shop = files{
	"orders.csv": "id,customer_id,created_at\n1,7,2026-01-05\n2,8,2026-01-06\n3,7,2026-01-07\n",
	"items.csv":  "id,order_id,sku,quantity,price\n1,1,mug,2,10.00\n2,1,pot,1,40.00\n3,2,mug,1,10.00\n4,3,pot,2,40.00\n",
}

func TestRowsThatDoNotMatch(t *testing.T) {
	r := convert(t, nil, files{
		"orders.csv":    shop["orders.csv"] + "1,7,2026-01-05\n3,8,2026-01-07\n4,8,2026-01-08\nbroken\n",
		"items.csv":     shop["items.csv"] + "5,9,mug,3,10.00\n",
		"customers.csv": "id,city\n7,Ulm\n8,Rom\n,Bern\n",
	}.write(t)...)
	require.Equal(t, "70.00", r.revenue())
	var all int64
	for _, month := range r.history.Months {
		sales, _ := month.File()
		all += sales
	}
	require.Equal(t, "180.00", messages.FormatMoney(all))
	require.Len(t, r.Warnings, 3)
	var b bytes.Buffer
	require.NoError(t, r.history.WriteSkipped(t.Context(), &b))
	for _, want := range []string{
		`items.csv,5,"orders has this order several times`, "items.csv,6,orders lacks this order", "orders.csv,7,the order has no line items",
		"orders.csv,8,the row has fewer", "customers.csv,4,the row has no customer",
	} {
		require.Contains(t, b.String(), want)
	}
	// The corrected rows need no other table.
	header, _, _ := strings.Cut(b.String(), "\n")
	again := convert(t, r.Mapping, files{"skipped.csv": header + "\nitems.csv,6,,5,9,mug,3,10.00,8,2026-01-09,,\n"}.write(t)...)
	require.Equal(t, "30.00", again.revenue())
}

// TestOrderNumber checks that an order keeps its number, and that a line item without an order does
// not join the order above it.
func TestOrderNumber(t *testing.T) {
	r := convert(t, nil, files{
		"orders.csv":    "id,order_number,user_id,created_at\n1,R71,7,2026-01-05\n2,R72,8,2026-01-06\n3,R73,7,2026-01-07\n",
		"items.csv":     shop["items.csv"] + "5,9,mug,3,10.00\n",
		"addresses.csv": "id,user_id,first_name,city\n1,7,Kim,Ulm\n2,8,Lee,Rom\n",
		"users.csv":     "id,email\n7,kim@x.de\n8,lee@x.de\n",
	}.write(t)...)
	require.Equal(t, "150.00", r.revenue())
	require.Subset(t, r.events, []string{"7 orders R73", "7 2026-01-07 map[city:Ulm email:kim@x.de first_name:Kim]"})
}

func TestLayouts(t *testing.T) {
	for name, c := range map[string]struct {
		files   files
		revenue string
		// answered is the revenue after the first reading of the only doubt; empty means no doubt.
		answered string
	}{
		"an unknown name of the key": {files: files{
			"a.csv": "order_no,customer,date\n1,a,2026-01-05\n2,a,2026-01-06\n", "b.csv": "xq,sku,qty,unit_price\n1,mug,2,10.00\n1,pot,1,40.00\n2,mug,1,10.00\n",
		}, revenue: "70.00"},
		"bare IDs": {files: shop, revenue: "150.00"},
		"a total in both tables": {files: files{
			"orders.csv":      "order_id,customer,date,total\n1,a,2026-01-05,60.00\n2,a,2026-01-06,10.00\n3,b,2026-01-07,5.00\n",
			"order_lines.csv": "order_id,sku,total\n1,mug,20.00\n1,pot,40.00\n2,mug,10.00\n",
		}, revenue: "75.00"},
		"a discount in both tables": {files: files{
			"orders.csv":      "order_id,customer,date,discount\n1,a,2026-01-05,7.00\n2,a,2026-01-06,0.00\n",
			"order_lines.csv": "order_id,sku,quantity,price,discount\n1,mug,2,10.00,0.00\n1,pot,1,40.00,0.00\n2,mug,1,10.00,0.00\n",
		}, revenue: "63.00"},
		"German, with prices of products": {files: files{
			"Bestellungen.csv": "Bestellnr;Kundennr;Datum\nB1;7;25.01.2026\nB2;7;26.01.2026\n",
			"Positionen.csv":   "Bestellnr;Artikelnr;Menge\nB1;A1;2\nB1;A2;1\nB2;A1;1\n",
			"Artikel.csv":      "Artikelnr;Bezeichnung;Preis\nA1;Tasse;12,50\nA2;Kanne;1.020,00\n",
		}, revenue: "1057.50"},
		"nearly the same columns": {files: files{
			"2025.csv": "order,customer,date,amount\n1,a,2025-01-05,10.00\n", "2026.csv": "Order,Date,Customer,Amount,Note\n2,2026-01-05,a,20.00,gift\n",
		}, revenue: "30.00"},
		"two exports with the same numbers": {files: files{
			"web.csv":  "order,customer,date,amount\n1,a,2026-01-05,10.00\n2,a,2026-01-06,10.00\n",
			"till.csv": "Bestellnr,Kunde,Datum,Betrag\n1,b,2026-01-05,5.00\n",
		}, revenue: "20.00", answered: "20.00"},
		"refunds":  {files: shop.with(files{"refunds.csv": "order_id,amount\n1,15.00\n"}), revenue: "135.00", answered: "135.00"},
		"returned": {files: shop.with(files{"Returns.csv": "Returned,Order ID\nYes,2\nYes,2\n"}), revenue: "140.00", answered: "140.00"},
		"several refunds of an order": {
			files: shop.with(files{"refunds.csv": "order_id,amount\n1,15.00\n1,15.00\n"}), revenue: "150.00", answered: "150.00",
		},
		"payments and no lines": {files: files{
			"orders.csv": shop["orders.csv"], "payments.csv": "id,order_id,amount\n1,1,5.00\n2,2,6.00\n3,3,7.00\n",
		}, revenue: "18.00"},
	} {
		t.Run(name, func(t *testing.T) {
			paths := c.files.write(t)
			r := convert(t, nil, paths...)
			require.Equal(t, c.revenue, r.revenue())
			if c.answered != "" {
				require.Len(t, r.doubts(), 1)
				require.NoError(t, r.Mapping.Choose(0, 0))
				r = convert(t, r.Mapping, paths...)
				require.Equal(t, c.answered, r.revenue())
			}
			require.Empty(t, r.doubts())
		})
	}
}

func TestKinds(t *testing.T) {
	for text, want := range map[string]string{
		"Name,Email,Created at,Lineitem name,Lineitem sku,Vendor":                                      Orders,
		"InvoiceNo,StockCode,Description,Quantity,InvoiceDate,UnitPrice":                               Orders,
		"Date,SKU,Category,Qty,Net Sales":                                                              Orders,
		"SKU,Brand,Sold on date,Loyalty customer":                                                      Orders,
		"email,date,amount\na@x.de,2026-01-05,10\nb@x.de,2026-01-06,12":                                Orders,
		"email,wanneer,hoeveel\na@x.de,2026-01-05,10.50\nb@x.de,2026-01-06,12.20":                      Orders,
		"id,customer_id,created_at\n1,7,2026-01-05":                                                    Orders,
		"Fecha,Nombre del producto,Nº unidades,Precio\n2026-01-05,Taza,2,4.99\n2026-01-06,Taza,1,4.99": Orders,
		"Artikelnr;Bezeichnung;Warengruppe;Preis\n42;Kaffee;Getränke;4,99":                             Products,
		"id,name,category,price,created_at\n1,Mug,Kitchen,4.99,2026-01-05":                             Products,
		"sku,exclude_from_recommendations\nbag,yes":                                                    Products,
		"Product,Category\nMug,Kitchen":                                                                Products,
		"Handle,Title,Vendor,Type,Option1 Value,Variant SKU,Variant Inventory Qty,Variant Price":       Products,
		"ID,Type,SKU,Name,Date sale price starts,Allow customer reviews?,Stock,Regular price,Parent":   Products,
		"email,newsletter\na@x.de,yes":                                                                 Customers,
		"Kundennr;Vorname;Ort;Kunde seit\n7;Kim;Ulm;05.01.2020":                                        Customers,
		"Customer ID,Email,Total Spent,Total Orders,Created at\n7,a@x.de,10.50,2,2026-01-05":           Customers,
	} {
		in, err := Open(t.Context(), Options{Files: files{"export.csv": text + "\n"}.write(t)})
		require.NoError(t, err)
		require.Equal(t, want, in.Kind, text)
		require.NoError(t, in.Close())
	}
}

func TestCustomers(t *testing.T) {
	const header = "Customer ID,Email,Password Hash,Accepts Email Marketing,Accepts SMS Marketing"
	r := convert(t, nil, files{"export.csv": header + "\n7,kim@x.de,x1,yes,no\n8,,x2,no,\n"}.write(t)...)
	require.Empty(t, r.doubts())
	require.ElementsMatch(t, []string{
		"7 2026-06-01 map[accepts_marketing:yes email:kim@x.de]", "8 2026-06-01 map[accepts_marketing:no]", "7 2026-06-01 email true", "7 2026-06-01 sms false", "8 2026-06-01 email false",
	}, r.events)

	require.Contains(t, r.warned(), "If your orders name them by Email")

	shopify := header + ",Total Spent,Total Orders,Tax Exempt\n'7,kim@x.de,,yes,no,10.00,1,no\n"
	require.Contains(t, convert(t, nil, files{"customers_export.csv": shopify}.write(t)...).events, "kim@x.de 2026-06-01 email true")

	r = convert(t, nil, files{"export.csv": "email,newsletter,updated_at\nkim@x.de,yes,2026-03-01\nkim@x.de,no,2026-02-01\nlee@x.de,perhaps,2026-02-01\n"}.write(t)...)
	require.Contains(t, r.events, "kim@x.de 2026-03-01 email true")
	require.Len(t, r.doubts(), 1)
	require.Contains(t, r.doubts()[0].Question+r.doubts()[0].Evidence, "perhaps")
}

func TestProductsByMapping(t *testing.T) {
	m, err := orders.Parse([]byte("kind: products\ncolumns: {product: EAN, product_name: Label}"))
	require.NoError(t, err)
	require.Equal(t, []string{"1|Mug|"}, convert(t, m, files{"p.csv": "SKU,EAN,Label,Category\na,1,Mug,Kitchen\n"}.write(t)...).products)
}
