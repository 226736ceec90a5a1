package lexicon

import (
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestNormalize(t *testing.T) {
	for name, want := range map[string]string{"OrderDate": "order date", "order_date": "order date", "Größe (cm)": "grosse cm", "Wysyłka": "wysylka"} {
		assert.Equal(t, want, Normalize(name))
	}
}

func TestMatch(t *testing.T) {
	const none, partly, exactly = "not", "partly", "exactly"
	for _, c := range [][3]string{
		{"ORDERNUMBER", "order", exactly},
		{"N° de commande", "order", exactly},
		{"order_line/order_id/name", "order", exactly},
		{"order_notes", "order", none},
		{"KAUFERID", "customer id", exactly},
		{"customer.id", "customer id", exactly},
		{"customer_address_id", "customer id", none},
		{"Rechnungsbetrag", "total", exactly},
		{"t1.totalPrice", "total", exactly},
		{"total_tax", "total", none},
		{"total blorb", "total", partly},
		{"Order Total (inc tax)", "paid", exactly},
		{"shipping zip", "shipping", none},
		{"合計金額", "total", exactly},
	} {
		have := none
		if score := Parse(c[0]).Match(c[1]); score.Exact() {
			have = exactly
		} else if score > 0 {
			have = partly
		}
		assert.Equal(t, c[2], have, "%s as %s", c[0], c[1])
	}
}

func TestState(t *testing.T) {
	for value, want := range map[string]string{
		"wc-completed": "delivered", "PAID": "paid", "Niezapłacone": "unpaid", "not yet shipped": "open", "Cancelled by buyer": "cancelled",
		"Cancellation requested": "", "En attente de virement": "unpaid", "partially_paid": "",
		"Order was cancelled": "cancelled", "Paiement échoué": "failed", "Entregadas": "delivered", "refund pending": "", "payment not received": "unpaid",
	} {
		assert.Equal(t, want, State(value), value)
	}
}

// A misspelt concept would never match.
func TestMeaningsUseKnownConcepts(t *testing.T) {
	var concepts map[string]string
	read("words.yaml", &concepts)
	for name, m := range load().meanings {
		for _, concept := range slices.Concat(strings.Split(strings.Join(m.Names, "+"), "+"), m.With) {
			assert.Contains(t, concepts, concept, name)
		}
	}
}
