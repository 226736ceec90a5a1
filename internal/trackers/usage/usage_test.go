package usage

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/testutil"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"footfall/inference/rollout"
	"footfall/internal/trackers"
	"footfall/messages"
	"footfall/messages/footfallv1"
	"footfall/store"
)

// documents is a store that has only documents.
type documents struct {
	store.CheckpointStore
	memory rollout.Memory
	broken bool
}

func (d *documents) Documents(ctx context.Context, kind messages.DocumentKind) ([]messages.Document, error) {
	return d.memory.Documents(ctx, kind)
}

func (d *documents) PutDocument(ctx context.Context, kind messages.DocumentKind, name string, generation uint64, body []byte) error {
	if d.broken {
		return errors.New("no connection")
	}
	return d.memory.PutDocument(ctx, kind, name, generation, body)
}

func newService(t *testing.T, node string, d *documents, now *time.Time) *Service {
	t.Helper()
	s := New(node, d, slog.New(slog.DiscardHandler), func() time.Time { return *now }, prometheus.NewRegistry())
	return s
}

func list(t *testing.T, s *Service) *footfallv1.ListTrackersResponse {
	t.Helper()
	out, err := s.List(t.Context())
	require.NoError(t, err)
	return out
}

func purchase() messages.DecodedEvent {
	return messages.DecodedEvent{Event: &footfallv1.Event{Kind: &footfallv1.Event_Purchase{}}}
}

func identify() messages.DecodedEvent {
	return messages.DecodedEvent{Event: &footfallv1.Event{Kind: &footfallv1.Event_Identify{}}}
}

func TestCounts(t *testing.T) {
	now := time.Date(2026, 12, 24, 12, 0, 0, 0, time.UTC)
	d := &documents{}
	n1, n2 := newService(t, "n1", d, &now), newService(t, "n2", d, &now)
	n1.Count("web", []trackers.Call{
		{Name: "Order Completed", Library: "analytics-python 2.4.0", Events: []messages.DecodedEvent{identify(), purchase()}},
		{Name: "Order Completed", Library: "analytics-node 3.1.0", Events: []messages.DecodedEvent{
			{FieldError: &messages.FieldError{Field: "purchase.lines[0].amount", Reason: "is wrong"}},
		}},
		{Name: "Wishlist Viewed", Library: "analytics-node 3.1.0", Events: []messages.DecodedEvent{identify()}},
		{Name: "identify", Library: "analytics-node 3.1.0", Events: []messages.DecodedEvent{identify()}},
	})
	assert.Equal(t, []float64{2, 1, 1}, []float64{testutil.ToFloat64(n1.used), testutil.ToFloat64(n1.unused), testutil.ToFloat64(n1.refused)})
	now = now.Add(time.Minute)
	n2.Count("shop", []trackers.Call{{Name: "Order Completed", Library: "analytics-node 3.1.0", Events: []messages.DecodedEvent{purchase()}}})
	n2.Refuse("https://www.shop.example", "the key is unknown")

	n1.save(t.Context())
	n2.save(t.Context())
	for _, s := range []*Service{n1, n2, newService(t, "n1", d, &now)} { // the last one has just restarted
		got := list(t, s)
		require.Len(t, got.GetCalls(), 3)
		order := got.GetCalls()[0]
		assert.Equal(t, "Order Completed", order.GetName())
		assert.Equal(t, []string{"purchase"}, order.GetKinds(), "a guest who is merged is no use of its own")
		assert.Equal(t, uint64(3), order.GetCount())
		assert.Equal(t, uint64(1), order.GetRefused())
		assert.Equal(t, "purchase.lines[0].amount", order.GetRefusedField())
		assert.Equal(t, []string{"analytics-node 3.1.0", "analytics-python 2.4.0"}, order.GetSdks())
		assert.Equal(t, []string{"shop", "web"}, order.GetKeys())
		assert.Equal(t, now, order.GetLastTime().AsTime())
		assert.Empty(t, got.GetCalls()[1].GetKinds(), "Footfall does not use Wishlist Viewed")
		assert.Equal(t, []string{"identify"}, got.GetCalls()[2].GetKinds())
		require.Len(t, got.GetRefusals(), 1)
		assert.Equal(t, "the key is unknown", got.GetRefusals()[0].GetReason())
	}

	now = now.AddDate(0, 0, 6)
	n1.Count("web", []trackers.Call{{Name: "Order Completed"}})
	assert.Equal(t, uint64(4), list(t, n1).GetCalls()[0].GetCount())
	now = now.AddDate(0, 0, 1)
	got := list(t, n1)
	require.Len(t, got.GetCalls(), 1, "the counts cover seven days")
	assert.Equal(t, uint64(1), got.GetCalls()[0].GetCount())
	assert.Empty(t, got.GetRefusals())
}

// A store that fails costs no counts.
func TestCountsOutliveAnOutage(t *testing.T) {
	now := time.Now()
	d := &documents{broken: true}
	s := newService(t, "n1", d, &now)
	for range 3 {
		s.Count("web", []trackers.Call{{Name: "page"}})
		s.save(t.Context())
	}
	assert.Equal(t, uint64(3), list(t, s).GetCalls()[0].GetCount())
	d.broken = false
	s.save(t.Context())
	assert.Equal(t, uint64(3), list(t, newService(t, "n2", d, &now)).GetCalls()[0].GetCount())
}

// An attacker can send any names with the key of a web page.
func TestClientsCannotFillTheMemory(t *testing.T) {
	now := time.Now()
	s := newService(t, "n1", &documents{}, &now)
	for i := range 20_000 {
		s.Count("web", []trackers.Call{{Name: "Order Completed"}, {Name: fmt.Sprint(i, strings.Repeat("é", 1000)), Library: fmt.Sprint(i)}})
		s.Refuse(fmt.Sprint("https://", i), "the key is unknown")
		if i%3000 == 0 {
			s.save(t.Context())
		}
	}
	got := list(t, s)
	assert.Len(t, got.GetCalls(), maxNames)
	assert.Len(t, got.GetRefusals(), maxRefusals)
	assert.Equal(t, "Order Completed", got.GetCalls()[0].GetName())
	assert.Equal(t, uint64(20_000), got.GetCalls()[0].GetCount())
	assert.LessOrEqual(t, len(got.GetCalls()[1].GetName()), maxText)
	assert.True(t, utf8.ValidString(got.GetCalls()[1].GetName()), "messages hold nothing else")
	assert.LessOrEqual(t, len(s.unsaved.Calls), 2*maxNames)
}
