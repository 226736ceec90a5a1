// Package erasure erases a person from the cluster, and writes the receipt that lists where the
// person's data was stored and by when it is deleted there.
package erasure

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"footfall/actors/logscan"
	"footfall/behavior"
	"footfall/internal/api/routing"
	"footfall/messages"
	"footfall/messages/footfallv1"
	"footfall/store"
)

// Retention lists the retention period of each kind of data.
type Retention struct {
	Log store.Retention
	// Broker is set if the log is on RabbitMQ, which deletes it by whole segments.
	Broker bool
	// Warehouse is how long the rows of an erased customer may remain in the warehouse; 0 without a
	// warehouse.
	Warehouse time.Duration
	// Transitions is the retention period of audience transitions. Destinations are the names of
	// their receivers.
	Transitions  time.Duration
	Destinations []string
}

// Host appends to the logs and counts stored data. *actors.Host implements it.
type Host interface {
	Append(ctx context.Context, shard int, events []*footfallv1.Event) error
	// Stored counts the events and base snapshots that contain some customers.
	Stored(ctx context.Context, ids []string) (logscan.Stored, error)
	Clock() footfallv1.ClockMode
}

// DeadLetters removes the dead letters of customers. *deadletters.Service implements it.
type DeadLetters interface {
	Erase(ctx context.Context, ids []string, dryRun bool) (removed, unclear uint64, err error)
}

// Warehouse makes erasures outlast the log and the store.
type Warehouse interface {
	// Flush returns once the warehouse has the events of some shards, or of all for nil.
	Flush(ctx context.Context, shards []uint32) error
	// EraseDeadLetters deletes the copies of a person's dead letters.
	EraseDeadLetters(ctx context.Context, ids []string) error
}

// Eraser erases customers. All fields but Warehouse are required.
type Eraser struct {
	Host        Host
	DeadLetters DeadLetters
	Warehouse   Warehouse
	Retention   Retention
	// Validator checks the erase event, and has the number of shards.
	Validator messages.Validator
	Calendar  *behavior.Calendar
	Now       func() time.Time

	// Find returns a customer from any node under any of its IDs, or nil if there is none.
	Find func(ctx context.Context, id string) (*footfallv1.Customer, error)
	// WaitIdle returns when the owners of some shards have folded their logs to the current end.
	WaitIdle func(ctx context.Context, shards []uint32) error
	// LogRules returns the current rules and the last tick.
	LogRules func(ctx context.Context) (*footfallv1.LogRules, error)
}

// Erase erases a person under all IDs. Any node can erase any customer: it appends an erase event
// to the customer's shard, and returns when all shards of the person have folded it, and the warehouse
// has their tombstones. After an error, calling it again is safe.
func (s *Eraser) Erase(ctx context.Context, r *footfallv1.EraseCustomerRequest) (*footfallv1.EraseReceipt, error) {
	id := r.GetCustomerId()
	ev := &footfallv1.Event{
		EventId: "erase-" + rand.Text(), CustomerId: id, Time: timestamppb.New(s.Now()),
		Kind: &footfallv1.Event_Erase{Erase: &footfallv1.Erase{Reason: r.GetReason()}},
	}
	if f := s.Validator.Validate(ev); f != nil {
		return nil, &messages.FieldError{Field: "reason", Reason: f.Reason}
	}
	customer, err := s.Find(ctx, id)
	if err != nil {
		return nil, err
	}
	out := &footfallv1.EraseReceipt{CustomerId: id, Ids: idsOf(id, customer)}
	stored, counted := s.countStored(ctx, out.GetIds())
	now := s.Now()
	if !r.GetDryRun() {
		at, err := s.eraseTime(ctx, customer, now)
		if err != nil {
			return nil, err
		}
		ev.Time = timestamppb.New(at)
		if err := s.appendAndWait(ctx, ev, out.GetIds()); err != nil {
			return nil, err
		}
		out.Erased = timestamppb.New(now)
	}
	letters, unclear, lettersErr := s.DeadLetters.Erase(ctx, out.GetIds(), r.GetDryRun())
	if !r.GetDryRun() && s.Warehouse != nil {
		if err := s.awaitWarehouse(ctx, out.GetIds(), customer != nil); err != nil {
			return nil, err
		}
	}
	retention := s.Retention
	today := s.Calendar.DayOf(now)
	out.Locations = []*footfallv1.DataLocation{
		{Name: "state", Contents: "totals, features, attributes, consents and scores", Count: customer.GetLifetime().GetEvents(), DeletionDate: behavior.FormatDate(today)},
		logLocation(retention, stored, counted, s.Calendar, now),
		snapshotLocation(retention, stored, counted, s.Calendar, now),
		deadLetterLocation(letters, unclear, lettersErr, today),
		{
			Name: "transitions", Contents: "which audiences the customer entered and left, and why",
			DeletionDate: behavior.FormatDate(s.Calendar.DayOf(now.Add(retention.Transitions)) + 1),
		},
		{
			Name: "uploads", Contents: "files that were uploaded in the console and are not imported yet; deleted an hour after their last change",
			DeletionDate: behavior.FormatDate(s.Calendar.DayOf(now.Add(time.Hour))),
		},
		{
			Name: "exports", Contents: "downloads from the console, and files that 'footfall features', 'footfall customers' and 'footfall customer export' have written",
			Action: "Delete the customer's rows, or the files.",
		},
		{
			Name: "backups", Contents: "the state at the time of each backup",
			Action: fmt.Sprintf("Delete the backups from before %s. If you restore one without --erasures, erase the customer again.", now.UTC().Format(time.RFC3339)),
		},
	}
	if retention.Warehouse > 0 {
		out.Locations = slices.Insert(out.Locations, 3, &footfallv1.DataLocation{
			Name: "warehouse", Contents: "the history of the events, and of scores and audiences",
			DeletionDate: behavior.FormatDate(s.Calendar.DayOf(now.Add(retention.Warehouse))),
		})
	}
	if len(retention.Destinations) > 0 {
		out.Locations = append(out.Locations, &footfallv1.DataLocation{
			Name: "destinations", Contents: "the transitions that were sent to other systems",
			Action: "Erase the customer in these, too: " + strings.Join(retention.Destinations, ", ") + ".",
		})
	}
	return out, nil
}

// awaitWarehouse returns once no recovery from the warehouse can bring a person back. If the person
// is not known, an earlier call may have erased IDs that are unknown now, so it waits for all shards.
func (s *Eraser) awaitWarehouse(ctx context.Context, ids []string, known bool) error {
	if deadline, ok := ctx.Deadline(); ok { // the caller must get the error below, not its own timeout
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, time.Until(deadline)*9/10)
		defer cancel()
	}
	var shards []uint32
	if known {
		shards = s.shardsOf(ids)
	}
	err := s.Warehouse.EraseDeadLetters(ctx, ids)
	if err == nil {
		err = s.Warehouse.Flush(ctx, shards)
	}
	if err != nil {
		return &messages.UnavailableError{
			What:   "warehouse",
			Reason: "the customer is erased, but the warehouse does not have the tombstone yet, so there is no receipt; erase the customer again once the warehouse can be written",
			Err:    errors.New(messages.TruncateText(err.Error(), messages.MaxText)), // every shard may report it
		}
	}
	return nil
}

// shardsOf returns the shards of some IDs, sorted.
func (s *Eraser) shardsOf(ids []string) []uint32 {
	shards := make([]uint32, 0, len(ids))
	for _, id := range ids {
		shards = append(shards, uint32(messages.ShardOf(id, s.Validator.Shards)))
	}
	slices.Sort(shards)
	return slices.Compact(shards)
}

// idsOf returns all IDs of a person, sorted.
func idsOf(id string, c *footfallv1.Customer) []string {
	all := append([]string{id}, c.GetAlsoKnownAs()...)
	if main := c.GetCustomerId(); main != "" {
		all = append(all, main)
	}
	slices.Sort(all)
	return slices.Compact(all)
}

// countStored counts a person's events in the logs and base snapshots. It gets half of the
// remaining time, so that scanning a large log cannot prevent the erasure.
func (s *Eraser) countStored(ctx context.Context, ids []string) (out logscan.Stored, counted bool) {
	if deadline, ok := ctx.Deadline(); ok {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, time.Until(deadline)/2)
		defer cancel()
	}
	out, err := s.Host.Stored(ctx, ids)
	return out, err == nil
}

// eraseTime returns the time of the erase event: late events up to that time are refused. Under a
// driven clock it is in event time.
func (s *Eraser) eraseTime(ctx context.Context, c *footfallv1.Customer, now time.Time) (time.Time, error) {
	switch last := c.GetLastEventTime().AsTime(); {
	case c != nil && c.GetAsOf().GetTime().AsTime().Before(last):
		return last, nil
	case c != nil:
		return c.GetAsOf().GetTime().AsTime(), nil
	case s.Host.Clock() != footfallv1.ClockMode_CLOCK_MODE_DRIVEN:
		return now, nil
	}
	log, err := s.LogRules(ctx)
	if err != nil {
		return now, err
	}
	day, err := behavior.ParseDate(log.GetLastTick())
	if err != nil { // no day has ended
		if day, err = behavior.ParseDate(log.GetRules().GetEarliestDate()); err != nil {
			return now, &messages.CorruptError{What: "rules of the log", Reason: err.Error()}
		}
	}
	return time.UnixMilli(s.Calendar.LastMilli(day)), nil
}

// appendAndWait appends an erase event and waits until the person is gone under all IDs. The shard
// of the event's ID relays it to the shard with the person's record, which relays it to the shards
// of the other IDs.
func (s *Eraser) appendAndWait(ctx context.Context, ev *footfallv1.Event, ids []string) error {
	first := uint32(messages.ShardOf(ev.GetCustomerId(), s.Validator.Shards))
	if err := s.Host.Append(ctx, int(first), []*footfallv1.Event{ev}); err != nil {
		return err
	}
	all := s.shardsOf(ids)
	if err := s.WaitIdle(ctx, []uint32{first}); err != nil {
		return err
	}
	var err error
	expired := routing.Retry(ctx, func() (done bool) {
		for range 2 {
			if err = s.WaitIdle(ctx, all); err != nil {
				return true
			}
		}
		// A person who gets another ID at the same time may need another round.
		var c *footfallv1.Customer
		c, err = s.Find(ctx, ev.GetCustomerId())
		return err != nil || c == nil || c.GetLastEventTime().AsTime().After(ev.GetTime().AsTime())
	})
	return cmp.Or(expired, err)
}

const unlimitedLogAction = "The log keeps its messages without a limit of time. Set log.retention.age."

func logLocation(retention Retention, stored logscan.Stored, counted bool, cal *behavior.Calendar, now time.Time) *footfallv1.DataLocation {
	p := &footfallv1.DataLocation{Name: "log", Contents: "the events as they were published", Count: stored.Events}
	if !counted {
		p.Contents += ", which were too many to count"
	}
	switch {
	case retention.Log.MaxAge <= 0:
		p.Action = unlimitedLogAction
	case retention.Broker:
		p.Action = fmt.Sprintf("RabbitMQ deletes a segment of a stream once it is older than %d days and a newer one was begun. "+
			"If few events arrive, that takes longer.", int(retention.Log.MaxAge.Hours()/24))
	default:
		p.DeletionDate = behavior.FormatDate(cal.DayOf(now.Add(retention.Log.MaxAge)) + 1)
	}
	return p
}

func snapshotLocation(retention Retention, stored logscan.Stored, counted bool, cal *behavior.Calendar, now time.Time) *footfallv1.DataLocation {
	p := &footfallv1.DataLocation{Name: "base_snapshot", Contents: "the state at the beginning of the log", Count: stored.Snapshots}
	switch {
	case counted && stored.Snapshots == 0:
		p.DeletionDate = behavior.FormatDate(cal.DayOf(now))
	case retention.Log.MaxAge <= 0:
		p.Action = unlimitedLogAction
	default:
		p.DeletionDate = behavior.FormatDate(cal.DayOf(now.Add(retention.Log.MaxAge)) + 1)
	}
	return p
}

func deadLetterLocation(removed, unclear uint64, err error, today int32) *footfallv1.DataLocation {
	p := &footfallv1.DataLocation{Name: "dead_letters", Contents: "refused events so far, including those that identify another ID as this customer", Count: removed}
	switch {
	case err != nil:
		p.Action = "They could not be read. Run the command again later: " + messages.TruncateText(err.Error(), messages.MaxText)
	case unclear > 0:
		p.Action = fmt.Sprintf("%d more messages with events of several customers name the customer. Fix or drop them: 'footfall deadletters'.", unclear)
	default:
		p.DeletionDate = behavior.FormatDate(today)
	}
	return p
}
