package api

import (
	"context"
	"fmt"
	"log/slog"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"footfall/messages"
	"footfall/messages/footfallv1"
)

// DeadLetters stores the events and messages that shards and the queue of unsharded publishers
// rejected.
type DeadLetters interface {
	// Process calls do for each dead letter, oldest first if the store has an order, until do
	// returns StopProcessing or an error. It removes those for which do returns RemoveDeadLetter. A
	// crash may undo a removal: Process then returns the dead letter again. Two copies with the
	// same ID are processed once and removed together.
	Process(ctx context.Context, do func(*footfallv1.DeadLetter) (messages.DeadLetterAction, error)) error
}

const (
	defaultDeadLetters = 100
	maxDeadLetters     = 10_000
	// maxDeadLetterBytes bounds the bodies in one response.
	maxDeadLetterBytes = 16 << 20
	// maxRefusals bounds the refusals that a response describes; it counts all.
	maxRefusals = 1_000
)

// deadLetters lists, republishes and drops dead letters.
//
// Invariants:
//  1. A dead letter is removed only after all its events are durable in the log, or because an
//     operator dropped it. After a crash between the two, a second replay publishes the same event
//     IDs, and the shard drops them as duplicates.
//  2. Either all events of a dead letter are published, or none.
//  3. One call at a time changes dead letters, so that no two calls publish the same one.
type deadLetters struct {
	store  DeadLetters // may be nil
	ingest *Ingest
	logger *slog.Logger
	// changing is a mutex that a call can stop waiting for.
	changing chan struct{}
}

func newDeadLetters(store DeadLetters, ingest *Ingest, logger *slog.Logger) *deadLetters {
	return &deadLetters{store: store, ingest: ingest, logger: logger, changing: make(chan struct{}, 1)}
}

// ListDeadLetters implements the gRPC service.
func (s *Admin) ListDeadLetters(ctx context.Context, r *footfallv1.ListDeadLettersRequest) (*footfallv1.ListDeadLettersResponse, error) {
	limit := int(r.GetLimit())
	switch {
	case limit == 0:
		limit = defaultDeadLetters
	case limit > maxDeadLetters:
		return nil, &messages.FieldError{Field: "limit", Reason: fmt.Sprintf("must be at most %d", maxDeadLetters)}
	}
	letters, more, err := s.dead.list(ctx, deadLetterFilter{r.GetReason(), r.GetCustomerId(), r.GetSource()}, limit)
	if err != nil {
		return nil, err
	}
	return &footfallv1.ListDeadLettersResponse{Letters: letters, More: more}, nil
}

// GetDeadLetter implements the gRPC service.
func (s *Admin) GetDeadLetter(ctx context.Context, r *footfallv1.GetDeadLetterRequest) (*footfallv1.GetDeadLetterResponse, error) {
	l, err := s.dead.find(ctx, r.GetId())
	if err != nil {
		return nil, err
	}
	response := &footfallv1.GetDeadLetterResponse{Letter: l}
	if response.EventsJson, err = deadLetterJSON(l); err != nil {
		response.Unreadable = err.Error()
	}
	return response, nil
}

// ReplayDeadLetters implements the gRPC service.
func (s *Admin) ReplayDeadLetters(ctx context.Context, r *footfallv1.ReplayDeadLettersRequest) (*footfallv1.ReplayDeadLettersResponse, error) {
	sel, err := newSelection(r.GetIds(), r.GetAll(), deadLetterFilter{r.GetReason(), r.GetCustomerId(), r.GetSource()})
	if err != nil {
		return nil, err
	}
	return s.dead.replay(ctx, sel)
}

// FixDeadLetter implements the gRPC service.
func (s *Admin) FixDeadLetter(ctx context.Context, r *footfallv1.FixDeadLetterRequest) (*footfallv1.FixDeadLetterResponse, error) {
	n := len(r.GetEvents())
	if n == 0 || n > messages.MaxEvents {
		return nil, &messages.FieldError{Field: "events", Reason: fmt.Sprintf("must hold 1 to %d events, not %d", messages.MaxEvents, n)}
	}
	if err := s.dead.fix(ctx, r.GetId(), r.GetEvents()); err != nil {
		return nil, err
	}
	return &footfallv1.FixDeadLetterResponse{Accepted: uint32(n)}, nil
}

// DropDeadLetters implements the gRPC service.
func (s *Admin) DropDeadLetters(ctx context.Context, r *footfallv1.DropDeadLettersRequest) (*footfallv1.DropDeadLettersResponse, error) {
	sel, err := newSelection(r.GetIds(), r.GetAll(), deadLetterFilter{r.GetReason(), r.GetCustomerId(), r.GetSource()})
	if err != nil {
		return nil, err
	}
	return s.dead.drop(ctx, sel)
}

// lock waits until no other call changes dead letters.
func (d *deadLetters) lock(ctx context.Context) (unlock func(), err error) {
	select {
	case d.changing <- struct{}{}:
		return func() { <-d.changing }, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// list returns the dead letters that match a filter: at most limit, and at most one that goes
// beyond maxDeadLetterBytes.
func (d *deadLetters) list(ctx context.Context, f deadLetterFilter, limit int) (letters []*footfallv1.DeadLetter, more bool, err error) {
	var size int
	err = d.process(ctx, &selection{all: true, filter: f}, func(l *footfallv1.DeadLetter) (messages.DeadLetterAction, error) {
		if len(letters) == limit || size > maxDeadLetterBytes {
			more = true
			return messages.StopProcessing, nil
		}
		size += len(l.GetBody())
		letters = append(letters, l)
		return messages.KeepDeadLetter, nil
	})
	return letters, more, err
}

func (d *deadLetters) find(ctx context.Context, id string) (*footfallv1.DeadLetter, error) {
	sel, err := selectOne(id)
	if err != nil {
		return nil, err
	}
	var found *footfallv1.DeadLetter
	err = d.process(ctx, sel, func(l *footfallv1.DeadLetter) (messages.DeadLetterAction, error) {
		found = l
		return messages.StopProcessing, nil
	})
	if err == nil && found == nil {
		err = noDeadLetter(id)
	}
	return found, err
}

// replay publishes the events of dead letters unchanged.
func (d *deadLetters) replay(ctx context.Context, sel *selection) (*footfallv1.ReplayDeadLettersResponse, error) {
	unlock, err := d.lock(ctx)
	if err != nil {
		return nil, err
	}
	defer unlock()
	response := &footfallv1.ReplayDeadLettersResponse{}
	refuse := func(r *footfallv1.DeadLetterRefusal) {
		if response.Refused++; len(response.Refusals) < maxRefusals {
			response.Refusals = append(response.Refusals, r)
		}
	}
	err = d.process(ctx, sel, func(l *footfallv1.DeadLetter) (messages.DeadLetterAction, error) {
		events, err := deadLetterEvents(l)
		if err != nil {
			refuse(&footfallv1.DeadLetterRefusal{Id: l.GetId(), EventId: l.GetEventId(), Reason: err.Error() + ": replace it with events (fix), or drop it"})
			return messages.KeepDeadLetter, nil
		}
		invalid, err := d.ingest.republish(ctx, events)
		if err != nil {
			return messages.KeepDeadLetter, err
		}
		if invalid >= 0 {
			ev := &events[invalid]
			refuse(&footfallv1.DeadLetterRefusal{Id: l.GetId(), EventId: clip(ev.EventID), Field: eventField(events, invalid), Reason: ev.FieldError.Reason})
			return messages.KeepDeadLetter, nil
		}
		response.Replayed++
		return messages.RemoveDeadLetter, nil
	})
	d.logChange("replayed", response.GetReplayed())
	if err != nil {
		return nil, partlyDone(err, response.GetReplayed(), "replayed")
	}
	for _, id := range sel.missing() {
		refuse(&footfallv1.DeadLetterRefusal{Id: id, Reason: "there is no such dead letter"})
	}
	return response, nil
}

// fix publishes events in place of a dead letter.
func (d *deadLetters) fix(ctx context.Context, id string, replacement []*footfallv1.Event) error {
	sel, err := selectOne(id)
	if err != nil {
		return err
	}
	unlock, err := d.lock(ctx)
	if err != nil {
		return err
	}
	defer unlock()
	events := messages.DecodedEvents(replacement)
	fixed := false
	err = d.process(ctx, sel, func(*footfallv1.DeadLetter) (messages.DeadLetterAction, error) {
		switch invalid, err := d.ingest.republish(ctx, events); {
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
		d.logChange("fixed", 1)
		return err
	case err != nil:
		return err
	}
	return noDeadLetter(id)
}

// drop removes dead letters without publishing them.
func (d *deadLetters) drop(ctx context.Context, sel *selection) (*footfallv1.DropDeadLettersResponse, error) {
	unlock, err := d.lock(ctx)
	if err != nil {
		return nil, err
	}
	defer unlock()
	response := &footfallv1.DropDeadLettersResponse{}
	err = d.process(ctx, sel, func(*footfallv1.DeadLetter) (messages.DeadLetterAction, error) {
		response.Dropped++
		return messages.RemoveDeadLetter, nil
	})
	d.logChange("dropped", response.GetDropped())
	if err != nil {
		return nil, partlyDone(err, response.GetDropped(), "dropped")
	}
	response.Missing = sel.missing()
	return response, nil
}

// process calls do for each selected dead letter.
func (d *deadLetters) process(ctx context.Context, sel *selection, do func(*footfallv1.DeadLetter) (messages.DeadLetterAction, error)) error {
	if d.store == nil {
		return nil
	}
	return d.store.Process(ctx, func(l *footfallv1.DeadLetter) (messages.DeadLetterAction, error) {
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

// logChange records what an operator did.
func (d *deadLetters) logChange(action string, n uint32) {
	if n > 0 {
		d.logger.Info("dead letters removed", "action", action, "count", n)
	}
}

// partlyDone adds to an error how many dead letters a call had processed before.
func partlyDone(err error, n uint32, action string) error {
	if n == 0 {
		return err
	}
	return fmt.Errorf("%d dead letters were %s, then the call failed: %w", n, action, err)
}

func noDeadLetter(id string) error {
	return status.Errorf(codes.NotFound, "there is no dead letter %q", brief(id))
}

// eventField returns the field of an event's fault, with the event's index if there are several.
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
