package datasets_test

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"footfall/internal/datasets"
	"footfall/messages"
)

// Only orders that count are outcomes.
func TestLabelsFollowTheFold(t *testing.T) {
	path := filepath.Join(t.TempDir(), "events.ndjson")
	require.NoError(t, os.WriteFile(path, []byte(`{"event_id":"1","customer_id":"voided","time":"2026-03-03T10:00:00Z","purchase":{"lines":[{"amount":"10"}]}}
{"event_id":"1","customer_id":"voided","time":"2026-04-20T10:00:00Z","void":{}}
{"event_id":"2","customer_id":"refunded","time":"2026-03-03T10:00:00Z","purchase":{"lines":[{"amount":"10"}]}}
{"event_id":"r","customer_id":"refunded","time":"2026-03-20T10:00:00Z","refund":{"basket_id":"2","amount":"10"}}
{"event_id":"3","customer_id":"guest:a","time":"2026-03-03T10:00:00Z","purchase":{"lines":[{"amount":"10"}],"shipping":"5"}}
{"event_id":"i","customer_id":"guest:a","time":"2026-03-04T10:00:00Z","identify":{"known_as":"Kim@Shop.example"}}
{"event_id":"r","customer_id":"Kim@Shop.example","time":"2026-03-20T10:00:00Z","refund":{"basket_id":"3","amount":"3"}}
`), 0o600))
	d, err := datasets.Open(t.Context(), path, datasets.Options{Cache: t.TempDir()})
	require.NoError(t, err)
	require.Empty(t, d.Rejected)
	l, err := datasets.NewLabels(t.Context(), d)
	require.NoError(t, err)
	at := time.Date(2026, 3, 1, 0, 0, 0, 0, time.UTC)
	for _, customer := range []string{"voided", "refunded"} {
		require.Equal(t, datasets.Outcome{Covered: true}, l.After(customer, at, 28), customer)
		require.False(t, l.Purchased(customer, at.AddDate(1, 0, 0)), customer)
	}
	require.Equal(t, datasets.Outcome{Covered: true, Purchased: true, NextOrder: 12 * messages.MoneyScale}, l.After("kim@shop.example", at, 7))
}
