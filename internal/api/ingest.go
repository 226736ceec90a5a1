package api

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/time/rate"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"footfall/actors"
	"footfall/internal/api/access"
	"footfall/internal/api/routing"
	"footfall/messages"
	"footfall/messages/footfallv1"
)

// Ingest validates published events and appends the valid ones to the logs of their shards. The
// response says for each other event which rule it breaks.
//
// Invariants:
//  1. Every event that it reports as accepted is durable.
//  2. accepted + rejected = the events of the request; or the call fails as a whole. Then some
//     events may be in the log, and the client can send all again: shards drop duplicates.
//  3. The bytes of all requests in progress are bounded.
type Ingest struct {
	footfallv1.UnimplementedIngestServiceServer

	host      IngestHost
	router    *routing.Router // nil for a single node
	validator messages.Validator
	metrics   *Metrics
	budget    byteBudget
	// trackerBudget is the trackers' share of the budget, and publicLetters rate-limits the bytes
	// of dead letters caused by write keys. An attacker can use these endpoints, but must not be
	// able to starve other publishers or evict their dead letters.
	trackerBudget byteBudget
	publicLetters *rate.Limiter
	now           func() time.Time
	// resultTimeout bounds how long a call without a deadline waits for results.
	resultTimeout time.Duration
}

func newIngest(host IngestHost, id Identity, limits Limits, m *Metrics, now func() time.Time) *Ingest {
	g := &Ingest{
		host:          host,
		validator:     messages.Validator{Shards: id.Shards, Currency: id.Currency, Rules: messages.NoRules},
		metrics:       m,
		budget:        byteBudget{limit: limits.Ingest},
		publicLetters: rate.NewLimiter(publicLetterRate, publicLetterBurst),
		now:           now,
		resultTimeout: limits.Query,
	}
	g.trackerBudget = byteBudget{limit: limits.Ingest / 2, parent: &g.budget}
	return g
}

// Publish implements the gRPC service.
func (g *Ingest) Publish(ctx context.Context, batch *footfallv1.EventBatch) (*footfallv1.PublishResponse, error) {
	return g.publishBatch(ctx, batch, false)
}

// PublishApplied implements the gRPC service.
func (g *Ingest) PublishApplied(ctx context.Context, batch *footfallv1.EventBatch) (*footfallv1.PublishResponse, error) {
	return g.publishBatch(ctx, batch, true)
}

func (g *Ingest) publishBatch(ctx context.Context, batch *footfallv1.EventBatch, applied bool) (*footfallv1.PublishResponse, error) {
	body, err := encodingOf(batch)
	if err != nil {
		return nil, err
	}
	size, budget := int64(len(body)), g.budgetOf(ctx)
	if err := budget.acquire(size); err != nil {
		return nil, err
	}
	defer budget.release(size)
	events, err := g.decode(ctx, messages.BatchRecord, body)
	if err != nil {
		return nil, &messages.FieldError{Field: "events", Reason: err.Error()}
	}
	if len(events) == 0 {
		return nil, &messages.FieldError{Field: "events", Reason: fmt.Sprintf("must hold 1 to %d events, not 0", messages.MaxEvents)}
	}
	return g.publish(ctx, events, applied)
}

// decode returns the events of a body, for publish.
func (g *Ingest) decode(ctx context.Context, t messages.RecordType, body []byte) ([]messages.DecodedEvent, error) {
	if access.Public(ctx) { // restrictToWriteKey changes every event
		return messages.DecodeEvents(t, body)
	}
	validator := g.validator
	validator.Rules = g.host.EventRules()
	return validator.ScanEvents(t, body, g.now().Add(maxAhead).Unix()-1)
}

// budgetOf returns the budget for the requests of a caller.
func (g *Ingest) budgetOf(ctx context.Context) *byteBudget {
	if access.Public(ctx) {
		return &g.trackerBudget
	}
	return &g.budget
}

// publish validates and appends the events of one request. With applied it waits until they are
// folded, and returns the result of each.
func (g *Ingest) publish(ctx context.Context, events []messages.DecodedEvent, applied bool) (*footfallv1.PublishResponse, error) {
	if !access.Checked(ctx) {
		return nil, errors.New("the endpoint has not checked the key of the tracker") // a bug
	}
	if applied && access.Public(ctx) {
		return nil, status.Error(codes.PermissionDenied, "a write key cannot wait for results, because they reveal data about a customer")
	}
	response := &footfallv1.PublishResponse{}
	valid := make([]messages.EncodedEvent, 0, len(events))
	byShard := map[int][]int{} // indexes of the valid events; only with applied
	var remote remoteRejections
	if !routing.IsForwarded(ctx) { // the node that received the call has validated them
		g.validate(ctx, events)
	}
	if applied {
		response.Results = make([]*footfallv1.EventResult, len(events))
	}
	for i := range events {
		ev := &events[i]
		if ev.FieldError != nil {
			g.reject(response, i, ev, &remote)
			if applied {
				response.Results[i] = refusedResult(truncateID(ev.EventID), ev.FieldError)
			}
			continue
		}
		if shard := g.shardOf(ev); applied {
			byShard[shard] = append(byShard[shard], i)
		} else {
			valid = append(valid, messages.EncodedEvent{Shard: shard, Body: ev.Encode()})
		}
		response.Accepted++
	}
	remote.notify(ctx, g.router, g.metrics)
	if !applied {
		if err := g.appendAll(ctx, valid); err != nil {
			return nil, err
		}
		return response, nil
	}
	if _, ok := ctx.Deadline(); !ok {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, g.resultTimeout)
		defer cancel()
	}
	err := eachShard(byShard, func(shard int, indexes []int) error {
		own := make([]messages.EncodedEvent, len(indexes))
		for i, at := range indexes {
			own[i] = messages.EncodedEvent{Shard: shard, Body: events[at].Encode()}
		}
		results, err := g.appendApplied(ctx, shard, own)
		for i, r := range results {
			r.EventId = events[indexes[i]].EventID
			response.Results[indexes[i]] = r
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	for i, r := range response.GetResults() {
		r.Index = uint32(i)
	}
	return response, nil
}

func (g *Ingest) shardOf(ev *messages.DecodedEvent) int {
	return messages.ShardOf(ev.CustomerID, g.validator.Shards)
}

// maxAhead is how far ahead of this node's clock the time of an event may be. The sender's clock
// may be wrong, but not by that much.
const maxAhead = 24 * time.Hour

// validate normalizes the customer IDs of events, and sets the FieldError of each invalid event.
func (g *Ingest) validate(ctx context.Context, events []messages.DecodedEvent) {
	now, validator := g.now(), g.validator
	validator.Rules = g.host.EventRules()
	public := access.Public(ctx)
	for i := range events {
		ev := &events[i]
		if ev.Valid != nil {
			continue
		}
		ev.CustomerID = messages.NormalizeID(ev.CustomerID)
		messages.NormalizeIDs(ev.Event)
		if ev.FieldError == nil && public {
			ev.FieldError = restrictToWriteKey(ev.Event)
		}
		if ev.FieldError == nil {
			ev.FieldError = validator.Validate(ev.Event)
		}
		if ev.FieldError == nil && ev.Event.GetTime().AsTime().Sub(now) > maxAhead {
			ev.FieldError = &messages.FieldError{Field: "time", Reason: fmt.Sprintf("%s is more than 24 h after %s, the time on this node: correct the clock of the sender",
				ev.Event.GetTime().AsTime().Format(time.RFC3339), now.UTC().Format(time.RFC3339))}
		}
		if ev.FieldError == nil && ev.Event.GetIdentify().GetMerge() && !access.Allows(ctx, access.Merge) {
			ev.FieldError = &messages.FieldError{Field: "identify.merge", Reason: "needs a token with the role merge: it merges two known customers"}
		}
	}
}

// restrictToWriteKey limits an event to the rights of a write key: adding events and identifying
// guests. An attacker can read such a key in a web page, so its events never replace a server's
// events, and cannot use up a producer's sequence numbers.
func restrictToWriteKey(ev *footfallv1.Event) *messages.FieldError {
	ev.Revision, ev.Producer, ev.Sequence = new(uint32(0)), "", 0
	const needsToken = " needs the token of a server: everybody can read a write key"
	if ev.GetImport() != nil {
		return &messages.FieldError{Field: "import", Reason: "restating an order" + needsToken}
	}
	switch k := ev.GetKind().(type) {
	case *footfallv1.Event_Retract:
		return &messages.FieldError{Field: "retract", Reason: "retracting an import" + needsToken}
	case *footfallv1.Event_Void:
		return &messages.FieldError{Field: "void", Reason: "voiding an event" + needsToken}
	case *footfallv1.Event_Erase:
		return &messages.FieldError{Field: "erase", Reason: "erasing a customer" + needsToken}
	case *footfallv1.Event_Identify:
		if k.Identify.GetMerge() || !strings.HasPrefix(ev.GetCustomerId(), messages.GuestPrefix) {
			return &messages.FieldError{Field: "identify", Reason: "merging a customer whose ID does not begin with " + messages.GuestPrefix + needsToken}
		}
	}
	return nil
}

// republish publishes the events of a dead letter: all of them, or none if one is invalid. invalid
// is the index of that event, else -1.
//
// It removes producer and sequence. The shard may have folded higher sequence numbers since, and
// would drop these events as duplicates. Their event IDs still identify real duplicates.
func (g *Ingest) republish(ctx context.Context, events []messages.DecodedEvent) (invalid int, err error) {
	var size int64
	for i := range events {
		if ev := &events[i]; ev.FieldError == nil {
			ev.Event.Producer, ev.Event.Sequence = "", 0
			size += int64(ev.Event.SizeVT())
		}
	}
	g.validate(ctx, events)
	if i := slices.IndexFunc(events, func(ev messages.DecodedEvent) bool { return ev.FieldError != nil }); i >= 0 {
		return i, nil
	}
	if err := g.budget.acquire(size); err != nil {
		return -1, err
	}
	defer g.budget.release(size)
	response, err := g.publish(ctx, events, false)
	if err == nil && len(response.GetRejected()) > 0 {
		return int(response.GetRejected()[0].GetIndex()), nil
	}
	return -1, err
}

func (g *Ingest) reject(response *footfallv1.PublishResponse, index int, ev *messages.DecodedEvent, remote *remoteRejections) {
	g.metrics.countRejection(ev.FieldError)
	response.Rejected = append(response.Rejected, &footfallv1.Rejection{
		Index:   uint32(index),
		EventId: truncateID(ev.EventID),
		Field:   ev.FieldError.Field,
		Reason:  ev.FieldError.Reason,
	})
	// A query with wait_for may wait for this event at the shard's owner, if the IDs are valid.
	probe := footfallv1.Event{EventId: ev.EventID, CustomerId: ev.CustomerID}
	if f := g.validator.Validate(&probe); f.Field == "event_id" || f.Field == "customer_id" {
		return
	}
	if !remote.add(g.router, g.shardOf(ev), ev.CustomerID, ev.EventID, *ev.FieldError) {
		g.host.NoteRejected(ev.CustomerID, ev.EventID, *ev.FieldError)
	}
}

// truncateID returns an event ID as valid UTF-8 of at most the maximum ID length.
func truncateID(id string) string {
	return strings.ToValidUTF8(id[:min(len(id), messages.MaxID)], "\ufffd")
}

// eachShard calls do for the events of each shard concurrently.
func eachShard[E any](byShard map[int][]E, do func(shard int, events []E) error) error {
	if len(byShard) == 1 {
		for shard, events := range byShard {
			return do(shard, events)
		}
	}
	var (
		wg     sync.WaitGroup
		mu     sync.Mutex
		failed = map[int]error{}
	)
	for shard, events := range byShard {
		wg.Go(func() {
			if err := do(shard, events); err != nil {
				mu.Lock()
				defer mu.Unlock()
				failed[shard] = err
			}
		})
	}
	wg.Wait()
	return firstError(failed, len(byShard))
}

// firstError returns the error of the lowest failed shard, so that every retry reports the same
// one.
func firstError(failed map[int]error, shards int) error {
	if len(failed) == 0 {
		return nil
	}
	err := failed[slices.Min(slices.Collect(maps.Keys(failed)))]
	if len(failed) == shards {
		return err
	}
	return &PartialError{Shards: shards, Failed: len(failed), Err: err}
}

func (g *Ingest) appendAll(ctx context.Context, events []messages.EncodedEvent) error {
	failed := g.host.AppendAll(ctx, events)
	if len(failed) == 0 {
		return nil
	}
	shards := map[int]bool{}
	for _, ev := range events {
		shards[ev.Shard] = true
	}
	for shard, err := range failed {
		if _, ok := errors.AsType[*actors.NotActiveError](err); !ok {
			failed[shard] = fmt.Errorf("the log of shard %d: %w", shard, err)
		}
	}
	return firstError(failed, len(shards))
}

// PartialError reports that the logs of some shards accepted their events and others failed.
type PartialError struct {
	Shards, Failed int
	Err            error
}

func (e *PartialError) Error() string {
	return fmt.Sprintf("%d of %d shards did not accept their events (send all events again: duplicates are dropped): %v", e.Failed, e.Shards, e.Err)
}

func (e *PartialError) Unwrap() error { return e.Err }
