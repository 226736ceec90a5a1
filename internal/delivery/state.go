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
	campaigns Campaigns
	gate      *gate
	metrics   *metrics
	// batcher is nil without batches, and limiter without limits.
	batcher *batcher
	limiter *limiter
	// maxPending bounds the transitions that each worker has read and not delivered.
	maxPending int

	requestPermit PermitFunc
	profile       func(ctx context.Context, customerID string) (*footfallv1.Customer, error)
	recommend     func(context.Context, *footfallv1.RecommendRequest) (*footfallv1.Recommendations, error)

	mu    sync.Mutex
	state *footfallv1.DestinationState
}

// currentState returns the pause and replay state that operators have set. The caller must not
// change it.
func (d *destination) currentState() *footfallv1.DestinationState {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.state
}

// setState replaces the state, and reports whether it has changed.
func (d *destination) setState(state *footfallv1.DestinationState) bool {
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

// readStates loads the destinations' states, which any node may have changed.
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
		s.applyState(d, state)
	}
	return nil
}

// applyState restarts the workers of a destination if its state has changed.
func (s *Service) applyState(d *destination, state *footfallv1.DestinationState) {
	if !d.setState(state) {
		return
	}
	d.gate.reset() // an operator who resumes a destination has repaired it
	if d.limiter != nil {
		d.limiter.reset()
	}
	for _, w := range s.workers(d) {
		w.requestRestart()
	}
}

// workers returns the workers of a destination.
func (s *Service) workers(d *destination) (out []*worker) {
	for _, t := range s.ownedTerms() {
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
	return s.updateState(ctx, name, func(state *footfallv1.DestinationState) { state.Paused = true })
}

// Resume ends a pause.
func (s *Service) Resume(ctx context.Context, name string) error {
	return s.updateState(ctx, name, func(state *footfallv1.DestinationState) { state.Paused = false })
}

// Replay sends all transitions since a time again.
func (s *Service) Replay(ctx context.Context, name string, since time.Time) error {
	return s.updateState(ctx, name, func(state *footfallv1.DestinationState) {
		state.Replay++
		state.ReplaySinceMs = since.UnixMilli()
	})
}

// updateState changes the state of a destination in the store and on this node. Other nodes read it
// within a second.
func (s *Service) updateState(ctx context.Context, name string, do func(*footfallv1.DestinationState)) error {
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
		s.applyState(d, state)
	}
	return err
}
