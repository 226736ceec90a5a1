package rollout

import (
	"context"
	"maps"
	"slices"
	"strings"
	"sync"

	"footfall/messages"
)

// Memory keeps states in memory, for tests. The zero value is empty.
type Memory struct {
	mu  sync.Mutex
	all map[string]messages.Document
}

// Documents returns all states, in order of model.
func (m *Memory) Documents(context.Context, messages.DocumentKind) ([]messages.Document, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.SortedFunc(maps.Values(m.all), func(a, b messages.Document) int { return strings.Compare(a.Name, b.Name) }), nil
}

// PutDocument replaces a generation of a state by the next one, else it returns a
// [*messages.GenerationError].
func (m *Memory) PutDocument(_ context.Context, kind messages.DocumentKind, model string, generation uint64, body []byte) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if have := m.all[model].Generation; have != generation {
		return &messages.GenerationError{Kind: kind, Name: model, Want: generation, Have: have}
	}
	if m.all == nil {
		m.all = make(map[string]messages.Document)
	}
	m.all[model] = messages.Document{Kind: kind, Name: model, Generation: generation + 1, Body: slices.Clone(body)}
	return nil
}
