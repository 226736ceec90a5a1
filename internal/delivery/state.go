package delivery

import (
	"context"
	"fmt"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"

	"footfall/messages"
	"footfall/messages/footfallv1"
	"footfall/store"
)

// destination is a configured destination and its connections, shared by the workers of all shards.
type destination struct {
	*Destination
	target    target
	customers Customers
	gate      *gate
	metrics   *metrics

	mu    sync.Mutex
	state *footfallv1.DestinationState
}

// decided returns what operators have decided. The caller must not change it.
func (d *destination) decided() *footfallv1.DestinationState {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.state
}

// decide replaces the state. It reports whether it has changed.
func (d *destination) decide(state *footfallv1.DestinationState) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	if proto.Equal(d.state, state) {
		return false
	}
	d.state = state
	return true
}

// find returns a destination by name.
func (s *Service) find(name string) (*destination, error) {
	for _, d := range s.destinations {
		if d.Name == name {
			return d, nil
		}
	}
	return nil, &messages.FieldError{Field: "name", Reason: fmt.Sprintf("there is no destination %q in the configuration of this node", name)}
}

// readStates reads what operators have decided on any node.
func (s *Service) readStates(ctx context.Context) error {
	documents, err := s.o.Store.Documents(ctx, messages.DestinationDocument)
	if err != nil {
		return err
	}
	for _, document := range documents {
		d, err := s.find(document.Name)
		if err != nil {
			continue // it was removed from the configuration
		}
		state := &footfallv1.DestinationState{}
		if err := state.UnmarshalVT(document.Body); err != nil {
			return fmt.Errorf("state of destination %s: %w", document.Name, err)
		}
		s.apply(d, state)
	}
	return nil
}

// apply makes the workers of a destination follow a new state.
func (s *Service) apply(d *destination, state *footfallv1.DestinationState) {
	if !d.decide(state) {
		return
	}
	d.gate.reset() // an operator who resumes a destination has repaired it
	for _, w := range s.workers(d) {
		w.begins()
	}
}

// workers returns the workers of a destination.
func (s *Service) workers(d *destination) (out []*worker) {
	for _, t := range s.owned() {
		for _, w := range t.all() {
			if w.d == d {
				out = append(out, w)
			}
		}
	}
	return out
}

// Pause stops the calls to a destination on all nodes within two seconds; its transitions wait.
func (s *Service) Pause(ctx context.Context, name string) error {
	return s.change(ctx, name, func(state *footfallv1.DestinationState) { state.Paused = true })
}

// Resume ends a pause.
func (s *Service) Resume(ctx context.Context, name string) error {
	return s.change(ctx, name, func(state *footfallv1.DestinationState) { state.Paused = false })
}

// Replay sends all transitions since a time again.
func (s *Service) Replay(ctx context.Context, name string, since time.Time) error {
	return s.change(ctx, name, func(state *footfallv1.DestinationState) {
		state.Replay++
		state.ReplaySinceMs = since.UnixMilli()
	})
}

// change changes the state of a destination in the store, and on this node. Other nodes read it within a second.
func (s *Service) change(ctx context.Context, name string, do func(*footfallv1.DestinationState)) error {
	d, err := s.find(name)
	if err != nil {
		return err
	}
	state := &footfallv1.DestinationState{}
	err = store.ChangeDocument(ctx, s.o.Store, messages.DestinationDocument, name, func(body []byte) ([]byte, error) {
		state.Reset()
		if err := state.UnmarshalVT(body); err != nil {
			return nil, fmt.Errorf("state of destination %s: %w", name, err)
		}
		do(state)
		return state.MarshalVT()
	})
	if err == nil {
		s.apply(d, state)
	}
	return err
}
