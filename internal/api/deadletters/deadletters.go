// Package deadletters lists, repairs and removes dead letters: events and messages that could not
// be accepted. Its main type is [Service].
package deadletters

import (
	"context"
	"fmt"
	"log/slog"

	"footfall/messages"
	"footfall/messages/footfallv1"
)

// Store holds the events and messages that were rejected by shards or by the bridge for unsharded
// events.
type Store interface {
	// Process calls do for each dead letter, oldest first if the store has an order, until do
	// returns StopProcessing or an error. It removes the dead letters for which do returns
	// RemoveDeadLetter. A crash may undo a removal: Process then returns the dead letter again. Two
	// copies with the same ID are processed once and removed together.
	Process(ctx context.Context, do func(*footfallv1.DeadLetter) (messages.DeadLetterAction, error)) error
}

const (
	// MaxPerCall bounds the dead letters that a call lists or selects by ID.
	MaxPerCall = 10_000
	// maxListBytes bounds the bodies in one response.
	maxListBytes = 16 << 20
	// MaxRefusals bounds the refusals that a response describes; it counts all.
	MaxRefusals = 1_000
)

// Service lists, republishes and drops dead letters.
//
// Invariants:
//  1. A dead letter is removed only after all its events are durable in the log, or because an
//     operator dropped it. After a crash between the two, a second replay publishes the same event
//     IDs, and the shard drops them as duplicates.
//  2. Either all events of a dead letter are published, or none.
//  3. One call at a time changes dead letters, so that no two calls publish the same one.
type Service struct {
	store   Store // may be nil
	publish PublishFunc
	logger  *slog.Logger
	// changing is a mutex whose wait can be cancelled.
	changing chan struct{}
}

// PublishFunc validates and publishes events: all of them, or none if one is invalid. In that case
// it sets the event's validation error and returns its index, otherwise -1.
type PublishFunc func(ctx context.Context, events []messages.DecodedEvent) (invalid int, err error)

// New returns the service for a store. A nil store has no dead letters.
func New(store Store, publish PublishFunc, logger *slog.Logger) *Service {
	return &Service{store: store, publish: publish, logger: logger, changing: make(chan struct{}, 1)}
}

// NotFoundError reports that no dead letter has an ID.
type NotFoundError struct{ ID string }

func (e *NotFoundError) Error() string {
	return fmt.Sprintf("there is no dead letter %q", messages.TruncateText(e.ID, messages.MaxID))
}

// lock waits until no other call changes dead letters.
func (s *Service) lock(ctx context.Context) (unlock func(), err error) {
	select {
	case s.changing <- struct{}{}:
		return func() { <-s.changing }, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// List returns up to limit dead letters that match a filter. It stops after the first one that
// takes the total size beyond maxListBytes.
func (s *Service) List(ctx context.Context, f Filter, limit int) (letters []*footfallv1.DeadLetter, more bool, err error) {
	var size int
	err = s.process(ctx, &Selection{all: true, filter: f}, func(l *footfallv1.DeadLetter) (messages.DeadLetterAction, error) {
		if len(letters) == limit || size > maxListBytes {
			more = true
			return messages.StopProcessing, nil
		}
		size += len(l.GetBody())
		letters = append(letters, l)
		return messages.KeepDeadLetter, nil
	})
	return letters, more, err
}

// Find returns the dead letter with an ID, or a [NotFoundError].
func (s *Service) Find(ctx context.Context, id string) (*footfallv1.DeadLetter, error) {
	sel, err := selectOne(id)
	if err != nil {
		return nil, err
	}
	var found *footfallv1.DeadLetter
	err = s.process(ctx, sel, func(l *footfallv1.DeadLetter) (messages.DeadLetterAction, error) {
		found = l
		return messages.StopProcessing, nil
	})
	if err == nil && found == nil {
		err = &NotFoundError{ID: id}
	}
	return found, err
}

// Replay publishes the events of dead letters unchanged.
func (s *Service) Replay(ctx context.Context, sel *Selection) (*footfallv1.ReplayDeadLettersResponse, error) {
	unlock, err := s.lock(ctx)
	if err != nil {
		return nil, err
	}
	defer unlock()
	response := &footfallv1.ReplayDeadLettersResponse{}
	refuse := func(r *footfallv1.DeadLetterRefusal) {
		if response.Refused++; len(response.Refusals) < MaxRefusals {
			response.Refusals = append(response.Refusals, r)
		}
	}
	err = s.process(ctx, sel, func(l *footfallv1.DeadLetter) (messages.DeadLetterAction, error) {
		events, err := Events(l)
		if err != nil {
			refuse(&footfallv1.DeadLetterRefusal{Id: l.GetId(), EventId: l.GetEventId(), Reason: err.Error() + ": replace it with events (fix), or drop it"})
			return messages.KeepDeadLetter, nil
		}
		invalid, err := s.publish(ctx, events)
		if err != nil {
			return messages.KeepDeadLetter, err
		}
		if invalid >= 0 {
			ev := &events[invalid]
			refuse(&footfallv1.DeadLetterRefusal{Id: l.GetId(), EventId: messages.TruncateText(ev.EventID, messages.MaxID), Field: eventField(events, invalid), Reason: ev.FieldError.Reason})
			return messages.KeepDeadLetter, nil
		}
		response.Replayed++
		return messages.RemoveDeadLetter, nil
	})
	s.logChange("replayed", response.GetReplayed())
	if err != nil {
		return nil, partialError(err, response.GetReplayed(), "replayed")
	}
	for _, id := range sel.missing() {
		refuse(&footfallv1.DeadLetterRefusal{Id: id, Reason: "there is no such dead letter"})
	}
	return response, nil
}

// Fix publishes replacement events and removes the dead letter.
func (s *Service) Fix(ctx context.Context, id string, replacement []*footfallv1.Event) error {
	sel, err := selectOne(id)
	if err != nil {
		return err
	}
	unlock, err := s.lock(ctx)
	if err != nil {
		return err
	}
	defer unlock()
	events := messages.DecodedEvents(replacement)
	fixed := false
	err = s.process(ctx, sel, func(*footfallv1.DeadLetter) (messages.DeadLetterAction, error) {
		switch invalid, err := s.publish(ctx, events); {
		case err != nil:
			return messages.KeepDeadLetter, err
		case invalid >= 0:
			return messages.KeepDeadLetter, &messages.FieldError{Field: eventField(events, invalid), Reason: events[invalid].FieldError.Reason}
		}
		fixed = true
		return messages.RemoveDeadLetter, nil
	})
	switch {
	case fixed:
		s.logChange("fixed", 1)
		return err
	case err != nil:
		return err
	}
	return &NotFoundError{ID: id}
}

// Drop removes dead letters without publishing them.
func (s *Service) Drop(ctx context.Context, sel *Selection) (*footfallv1.DropDeadLettersResponse, error) {
	unlock, err := s.lock(ctx)
	if err != nil {
		return nil, err
	}
	defer unlock()
	response := &footfallv1.DropDeadLettersResponse{}
	err = s.process(ctx, sel, func(*footfallv1.DeadLetter) (messages.DeadLetterAction, error) {
		response.Dropped++
		return messages.RemoveDeadLetter, nil
	})
	s.logChange("dropped", response.GetDropped())
	if err != nil {
		return nil, partialError(err, response.GetDropped(), "dropped")
	}
	response.Missing = sel.missing()
	return response, nil
}

// process calls do for each selected dead letter.
func (s *Service) process(ctx context.Context, sel *Selection, do func(*footfallv1.DeadLetter) (messages.DeadLetterAction, error)) error {
	if s.store == nil {
		return nil
	}
	return s.store.Process(ctx, func(l *footfallv1.DeadLetter) (messages.DeadLetterAction, error) {
		if err := ctx.Err(); err != nil {
			return messages.KeepDeadLetter, err
		}
		switch {
		case sel.done():
			return messages.StopProcessing, nil
		case !sel.take(l):
			return messages.KeepDeadLetter, nil
		}
		return do(l)
	})
}

// logChange logs the number of dead letters that an action removed.
func (s *Service) logChange(action string, n uint32) {
	if n > 0 {
		s.logger.Info("dead letters removed", "action", action, "count", n)
	}
}

// partialError adds to an error how many dead letters the call had already processed.
func partialError(err error, n uint32, action string) error {
	if n == 0 {
		return err
	}
	return fmt.Errorf("%d dead letters were %s, then the call failed: %w", n, action, err)
}

// eventField returns the invalid field of an event, prefixed with the event's index if there are
// several events.
func eventField(events []messages.DecodedEvent, i int) string {
	field := events[i].FieldError.Field
	if len(events) == 1 {
		return field
	}
	event := fmt.Sprintf("events[%d]", i)
	if field == "" {
		return event
	}
	return event + "." + field
}
