package orders

import (
	"testing"

	"github.com/stretchr/testify/require"

	"footfall/internal/datasets/tables"
)

// Propose is propose.Propose, which imports this package. The external tests set it.
var Propose func(*tables.Table, []tables.Row) *Mapping

// The refund of one sale, and orders that have no number.
func TestProposalsConvert(t *testing.T) {
	table := map[string]string{
		"refunds as rows of a type": `Transaction ID,Type,Customer,Timestamp,SKU,Quantity,Amount,Currency
7,Sale,c1,2026-03-02 10:00:00,A,1,10.00,EUR
7,Refund,c1,2026-03-09 10:00:00,A,1,10.00,EUR
8,Sale,c2,2026-03-02 11:00:00,A,3,30.00,EUR
9,Sale,c2,2026-03-02 12:00:00,A,2,20.00,EUR
`,
		"German, net and gross": `Auftragsnr.;Auftragsdatum;Kundennr.;Ort;Nettobetrag;MwSt.;Bruttobetrag;Status
AU-1;03.04.2026;10490;Köln;1.037,45;197,11;1.234,56;Versendet
AU-2;19.04.2026;10395;Bonn;14,96;2,84;17,80;Storniert
GU-1;20.04.2026;10490;Köln;-84,03;-15,97;-100,00;Versendet
`,
		"no number of the order": "household,day,sales value\n12,2026-03-02,5.00\n12,2026-03-02,3.00\n12,2026-03-09,3.00\n",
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
