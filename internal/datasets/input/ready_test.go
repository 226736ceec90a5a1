package input_test

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"footfall/internal/datasets/input"
	"footfall/internal/datasets/orders"
	"footfall/messages"
	"footfall/messages/footfallv1"
)

// convertReady converts files without a given mapping.
func convertReady(t *testing.T, currency string, files ...string) (*orders.Mapping, *orders.History) {
	t.Helper()
	in, err := input.Open(t.Context(), input.Options{Files: files, Dir: t.TempDir()})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, in.Close()) })
	h, err := orders.Convert(t.Context(), in.Table, in.Mapping, orders.Options{
		Location: time.UTC, Currency: currency, Now: time.Date(2026, 6, 1, 0, 0, 0, 0, time.UTC), Dir: t.TempDir(),
	})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, h.Close()) })
	return in.Mapping, h
}

// eventLines describes the events of a history, and then the last attributes and consents.
func eventLines(t *testing.T, h *orders.History) (lines []string) {
	t.Helper()
	sum := func(texts ...string) float64 {
		var total int64
		for _, text := range texts {
			n, _ := messages.ParseMoneyText([]byte(text), false)
			total += n
		}
		return float64(total) / 10000
	}
	settings := map[string]string{}
	var events []*footfallv1.Event
	for ev, err := range h.Events(t.Context(), 0) {
		require.NoError(t, err)
		events = append(events, ev)
	}
	slices.SortStableFunc(events, func(a, b *footfallv1.Event) int { return a.GetTime().AsTime().Compare(b.GetTime().AsTime()) })
	for _, ev := range events {
		head := fmt.Sprint(ev.GetCustomerId(), " ", ev.GetEventId())
		switch k := ev.GetKind().(type) {
		case *footfallv1.Event_Purchase:
			var amounts, discounts []string
			for _, l := range k.Purchase.GetLines() {
				amounts, discounts = append(amounts, l.GetAmount()), append(discounts, l.GetDiscount())
			}
			lines = append(lines, fmt.Sprintf("%s at %s: %.2f + shipping %.2f + tax %.2f, saved %.2f", head, ev.GetTime().AsTime().Format("01-02 15:04"),
				sum(amounts...), sum(k.Purchase.GetShipping()), sum(k.Purchase.GetTax()), sum(discounts...)))
		case *footfallv1.Event_Refund:
			lines = append(lines, fmt.Sprintf("%s refunds %.2f of %q", head, sum(k.Refund.GetAmount()), k.Refund.GetBasketId()))
		case *footfallv1.Event_Profile:
			for key, value := range k.Profile.GetAttributes() {
				if !strings.HasPrefix(key, "customer_") { // of a joined table, not of the mapping
					settings[ev.GetCustomerId()+" "+key] = strings.ToLower(value)
				}
			}
		case *footfallv1.Event_Consent:
			settings[ev.GetCustomerId()+" consent to "+k.Consent.GetPurpose()] = fmt.Sprint(k.Consent.GetGranted())
		default:
			lines = append(lines, head+" "+messages.KindName(ev))
		}
	}
	for _, key := range slices.Sorted(maps.Keys(settings)) {
		lines = append(lines, key+": "+settings[key])
	}
	return lines
}

// Each directory has invented orders in the shape of a real export. The results are worked out by
// hand; times are in UTC.
func TestReadyMappings(t *testing.T) {
	for _, tc := range []struct{ dir, mapping, currency, want string }{
		{"shopify", "shopify", "USD", `
ann@example.com #1 at 03-02 15:00: 70.00 + shipping 5.00 + tax 7.00, saved 30.00
bob@example.com #2 at 03-03 15:00: 20.00 + shipping 4.00 + tax 0.00, saved 0.00
+15550100 #4 refunds 20.00 of "#4"
+15550100 #4 at 03-05 15:00: 40.00 + shipping 0.00 + tax 0.00, saved 0.00
ann@example.com #5 void
ann@example.com #7 at 03-07 17:00: 20.00 + shipping 0.00 + tax 4.00, saved 0.00
+15550100 accepts_marketing: no
+15550100 consent to email: false
ann@example.com accepts_marketing: yes
ann@example.com consent to email: true
ann@example.com email: ann@example.com
bob@example.com accepts_marketing: no
bob@example.com consent to email: false
bob@example.com email: bob@example.com`},
		{"square", "square", "USD", `
C1 T1 at 03-03 02:30: 46.00 + shipping 0.00 + tax 3.60, saved 4.00
C2 T2 at 03-03 18:00: 1200.00 + shipping 0.00 + tax 120.00, saved 0.00
C1 T4 refunds 19.80 of ""`},
		{"stripe", "stripe", "USD", `
ann@example.com ch_1 at 03-02 10:00: 40.00 + shipping 0.00 + tax 0.00, saved 0.00
ann@example.com py_2 at 03-03 10:00: 10.00 + shipping 0.00 + tax 0.00, saved 0.00
bob@example.com ch_3 refunds 55.00 of "ch_3"
bob@example.com ch_3 at 03-04 10:00: 110.00 + shipping 0.00 + tax 0.00, saved 0.00
cus_C ch_4 refunds 25.00 of "ch_4"
cus_C ch_4 at 03-05 10:00: 25.00 + shipping 0.00 + tax 0.00, saved 0.00
bob@example.com ch_5 void
ann@example.com email: ann@example.com
bob@example.com email: bob@example.com`},
		{"stripe-old", "stripe", "USD", `
ann@example.com ch_1 at 03-02 10:00: 1040.00 + shipping 0.00 + tax 0.00, saved 0.00
ann@example.com email: ann@example.com`},
		{"paypal", "paypal", "USD", `
ann@example.com TX1 at 03-02 18:00: 100.00 + shipping 10.00 + tax 5.00, saved 0.00
bob@example.com TX2 at 03-14 17:00: 1200.00 + shipping 0.00 + tax 0.00, saved 0.00
bob@example.com TX7 refunds 200.00 of "TX2"
dee@example.com TX8 refunds 30.00 of "TX0"
ann@example.com email: ann@example.com
bob@example.com email: bob@example.com`},
		{"paypal-uk", "paypal", "GBP", `
ann@example.com TX1 at 03-02 10:00: 20.00 + shipping 3.00 + tax 4.00, saved 0.00
ann@example.com TX2 at 04-20 09:00: 9.00 + shipping 0.00 + tax 0.00, saved 0.00
ann@example.com email: ann@example.com`},
		{"etsy", "etsy", "USD", `
annmakes 3001 at 03-02 12:00: 15.00 + shipping 4.00 + tax 1.20, saved 5.00
annmakes 3002 at 03-03 12:00: 45.00 + shipping 0.00 + tax 3.60, saved 15.00
Cy C 3003 at 03-04 12:00: 10.00 + shipping 4.00 + tax 0.90, saved 0.00`},
		{"etsy-uk", "etsy", "GBP", `
annmakes 3001 at 03-02 12:00: 20.00 + shipping 3.00 + tax 0.00, saved 0.00`},
		{"etsy-items", "etsy-items", "USD", `
Cy C 3001 at 03-02 12:00: 20.00 + shipping 4.00 + tax 1.00, saved 0.00
Ann A (annmakes) 3002 at 03-03 12:00: 45.00 + shipping 6.00 + tax 0.00, saved 15.00`},
		{"olist", "olist", "BRL", `
7c31 e4a1 at 03-02 13:00: 60.00 + shipping 16.00 + tax 0.00, saved 0.00
7c31 e4a2 at 03-09 13:00: 100.00 + shipping 15.00 + tax 0.00, saved 0.00
7c32 e4a3 void
7c33 e4a4 at 03-11 13:00: 30.00 + shipping 9.00 + tax 0.00, saved 0.00
7c34 e4a5 void`},
		{"olist-merged", "olist", "BRL", `
7c31 e4a1 at 03-02 13:00: 60.00 + shipping 16.00 + tax 0.00, saved 0.00
7c31 e4a2 at 03-09 13:00: 100.00 + shipping 15.00 + tax 0.00, saved 0.00`},
	} {
		t.Run(tc.dir, func(t *testing.T) {
			files, err := filepath.Glob(filepath.Join("testdata/ready", tc.dir, "*"))
			require.NoError(t, err)
			m, h := convertReady(t, tc.currency, files...)
			require.Equal(t, tc.mapping, m.Name)
			require.Empty(t, slices.Concat(m.Doubts, h.Doubts))
			require.Equal(t, tc.want[1:], strings.Join(eventLines(t, h), "\n"))
			for _, month := range h.Months {
				for _, skipped := range month.Skipped {
					require.False(t, skipped.Invalid, skipped.Reason)
				}
			}
		})
	}
}

func TestReadyMappingsFillTheCatalogue(t *testing.T) {
	for _, tc := range []struct{ files, currency, want string }{
		{"testdata/ready/shopify/*", "USD", "Bowl:Bowl::Kiln MUG:Mug::Kiln POT:Pot::Acme"},
		{"testdata/ready/square/*", "USD", "Green tea:Green tea:Tea: Kiln:Kiln:Kilns: MUG:Mug:Pottery:"},
		{"testdata/ready/olist/*", "BRL", "87a1::perfumery: 87a2::art:"},
		{"../orders/testdata/woocommerce.csv", "EUR", "TEA-B:Black tea:: TEA-G:Green tea::"},
	} {
		files, err := filepath.Glob(tc.files)
		require.NoError(t, err)
		_, h := convertReady(t, tc.currency, files...)
		var got []string
		for _, p := range h.Products {
			got = append(got, strings.Join([]string{p.ID, p.Name, p.Category, p.Brand}, ":"))
		}
		require.Equal(t, tc.want, strings.Join(got, " "))
	}
}

func TestReadyMappingsDoubtUnknownStates(t *testing.T) {
	for _, tc := range []struct{ file, currency, from, to, named string }{
		{"shopify/orders_export.csv", "USD", "authorized", "disputed", "disputed"},
		{"square/items.csv", "USD", "Refund", "Exchange", "Exchange"},
		{"stripe/unified_payments.csv", "USD", ",Paid,", ",Disputed,", "Disputed"},
		{"paypal/Download.CSV", "USD", "Website Payment", "Donation Payment", "Donation Payment"},
		{"etsy/EtsySoldOrders2026.csv", "USD", "13.30,0.00", "13.30,7.45", "7.45"},
		{"olist-merged/olist.csv", "BRL", "shipped", "returned", "returned"},
	} {
		t.Run(tc.file, func(t *testing.T) {
			text, err := os.ReadFile(filepath.Join("testdata/ready", tc.file))
			require.NoError(t, err)
			changed := filepath.Join(t.TempDir(), "orders.csv")
			require.NoError(t, os.WriteFile(changed, []byte(strings.Replace(string(text), tc.from, tc.to, 1)), 0o600))
			_, h := convertReady(t, tc.currency, changed)
			require.Len(t, h.Doubts, 1)
			require.Contains(t, h.Doubts[0].Question+h.Doubts[0].Evidence, tc.named)
		})
	}
}

// Other exports of the same vendors, and tables with everyday names, get a proposal instead.
func TestReadyMappingsClaimNoForeignFile(t *testing.T) {
	for name, header := range map[string]string{
		"everyday names":       "Name,Email,Created at,Total,Date,Time,Item,Qty,Price,Quantity,Status,Type,Currency,Order ID,Transaction ID,Customer ID,id",
		"Square's receipts":    "Date,Time,Time Zone,Gross Sales,Discounts,Net Sales,Tax,Tip,Total Collected,Transaction ID,Event Type,Customer ID",
		"Stripe's balance":     "id,Type,Source,Amount,Fee,Net,Currency,Created (UTC),Available On (UTC)",
		"Stripe, one currency": "id,Created date (UTC),Status,Amount,Currency,Converted Amount,Customer Email",
		"PayPal's statement":   "Date,Time,Time Zone,Description,Currency,Gross,Fee,Net,Balance,Transaction ID,From Email Address,Name",
		"Etsy's payments":      "Payment ID,Buyer Username,Buyer Name,Order ID,Gross Amount,Fees,Net Amount,Currency,Order Date,Status",
		"Olist's orders":       "order_id,customer_id,order_status,order_purchase_timestamp",
		"WebToffee":            "order_id,order_number,order_date,status,order_total,customer_email,billing_email,line_item_1",
	} {
		require.Nil(t, orders.FindReady(strings.Split(header, ",")), name)
	}
	for _, name := range orders.Ready() {
		m, err := orders.Load(name)
		require.NoError(t, err)
		require.NotEmpty(t, m.Source, name)
		var least []string
		for _, names := range m.Recognize {
			least = append(least, names[0])
		}
		require.Equal(t, name, orders.FindReady(least).Name)
	}
}
