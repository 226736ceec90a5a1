package api

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/types/known/timestamppb"

	"footfall/actors/logscan"
	"footfall/behavior"
	"footfall/messages"
	"footfall/messages/footfallv1"
	"footfall/store"
)

// Keeps says how long a node keeps what it has stored.
type Keeps struct {
	Log store.Retention
	// Broker: the log is on RabbitMQ, which removes it in segments.
	Broker bool
	// Warehouse is how long it takes until the rows of an erased customer have left the files of the warehouse; 0 without one.
	Warehouse time.Duration
	// Transitions is how long those of audiences are kept. Destinations are the names of the programs that get them.
	Transitions  time.Duration
	Destinations []string
}

// EraseCustomer implements the gRPC service. Any node can erase any customer: it appends the event to the
// log of the customer's shard, and returns when the owners of all shards of the person have folded it.
func (s *Customers) EraseCustomer(ctx context.Context, r *footfallv1.EraseCustomerRequest) (*footfallv1.EraseReceipt, error) {
	id := r.GetCustomerId()
	if f := s.validateIDs(id, ""); f != nil {
		return nil, f
	}
	ev := &footfallv1.Event{
		EventId: "erase-" + rand.Text(), CustomerId: id, Time: timestamppb.New(s.admin.now()),
		Kind: &footfallv1.Event_Erase{Erase: &footfallv1.Erase{Reason: r.GetReason()}},
	}
	if f := s.validator.Validate(ev); f != nil {
		return nil, &messages.FieldError{Field: "reason", Reason: f.Reason}
	}
	customer, err := s.find(ctx, id)
	if err != nil {
		return nil, err
	}
	out := &footfallv1.EraseReceipt{CustomerId: id, Ids: idsOf(id, customer)}
	stored, counted := s.stored(ctx, out.GetIds())
	now := s.admin.now()
	if !r.GetDryRun() {
		at, err := s.eraseTime(ctx, customer, now)
		if err != nil {
			return nil, err
		}
		ev.Time = timestamppb.New(at)
		if err := s.erase(ctx, ev, out.GetIds()); err != nil {
			return nil, err
		}
		out.Erased = timestamppb.New(now)
	}
	letters, unclear, lettersErr := s.admin.dead.erase(ctx, out.GetIds(), r.GetDryRun())
	keeps, err := s.keeps(ctx)
	if err != nil {
		return nil, err
	}
	today := s.id.Calendar.DayOf(now)
	out.Locations = []*footfallv1.DataLocation{
		{Name: "state", Contents: "totals, features, attributes, consents and scores", Count: customer.GetLifetime().GetEvents(), DeletionDate: behavior.FormatDate(today)},
		logPlace(keeps, stored, counted, s.id.Calendar, now),
		snapshotPlace(keeps, stored, counted, s.id.Calendar, now),
		lettersPlace(letters, unclear, lettersErr, today),
		{
			Name: "transitions", Contents: "which audiences the customer entered and left, and why",
			DeletionDate: behavior.FormatDate(s.id.Calendar.DayOf(now.Add(keeps.Transitions)) + 1),
		},
		{
			Name: "exports", Contents: "files that 'footfall features', 'footfall customers' and 'footfall customer export' have written",
			Action: "Delete the customer's rows, or the files.",
		},
		{
			Name: "backups", Contents: "the state at the time of each backup",
			Action: fmt.Sprintf("Delete the backups from before %s. If you restore one, erase the customer again.", now.UTC().Format(time.RFC3339)),
		},
	}
	if keeps.Warehouse > 0 {
		out.Locations = slices.Insert(out.Locations, 3, &footfallv1.DataLocation{
			Name: "warehouse", Contents: "the history of the events, and of scores and audiences",
			DeletionDate: behavior.FormatDate(s.id.Calendar.DayOf(now.Add(keeps.Warehouse))),
		})
	}
	if len(keeps.Destinations) > 0 {
		out.Locations = append(out.Locations, &footfallv1.DataLocation{
			Name: "destinations", Contents: "what other programs got when the customer entered and left audiences",
			Action: "Erase the customer in these, too: " + strings.Join(keeps.Destinations, ", ") + ".",
		})
	}
	return out, nil
}

// find returns a customer under any ID, nil if there is none.
func (s *Customers) find(ctx context.Context, id string) (*footfallv1.Customer, error) {
	c, err := s.GetCustomer(ctx, &footfallv1.GetCustomerRequest{CustomerId: id})
	if err != nil && statusOf(err).Code() == codes.NotFound {
		return nil, nil
	}
	return c, err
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

// stored counts what log and base snapshots have of a person. Reading a large log must not keep a customer
// from being erased: it gets half of the time.
func (s *Customers) stored(ctx context.Context, ids []string) (out logscan.Stored, counted bool) {
	if deadline, ok := ctx.Deadline(); ok {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, time.Until(deadline)/2)
		defer cancel()
	}
	out, err := s.host.Stored(ctx, ids)
	return out, err == nil
}

// eraseTime returns the time of an erase: events up to it are refused later. Under a driven clock it is in
// the time of the events.
func (s *Customers) eraseTime(ctx context.Context, c *footfallv1.Customer, now time.Time) (time.Time, error) {
	switch last := c.GetLastEventTime().AsTime(); {
	case c != nil && c.GetAsOf().GetTime().AsTime().Before(last):
		return last, nil
	case c != nil:
		return c.GetAsOf().GetTime().AsTime(), nil
	case s.host.Clock() != footfallv1.ClockMode_CLOCK_MODE_DRIVEN:
		return now, nil
	}
	log, err := s.admin.logRules(ctx)
	if err != nil {
		return now, err
	}
	day, err := behavior.ParseDate(log.GetLastTick())
	if err != nil { // no day has ended
		if day, err = behavior.ParseDate(log.GetRules().GetEarliestDate()); err != nil {
			return now, &messages.CorruptError{What: "rules of the log", Reason: err.Error()}
		}
	}
	return time.UnixMilli(s.id.Calendar.LastMilli(day)), nil
}

// erase appends an erase event, and waits until the person is gone under all IDs. The shard of the event's
// ID passes it on to the shard that has the history, and that one to the shards of the other IDs.
func (s *Customers) erase(ctx context.Context, ev *footfallv1.Event, ids []string) error {
	first := uint32(messages.ShardOf(ev.GetCustomerId(), s.id.Shards))
	if err := s.host.Append(ctx, int(first), []*footfallv1.Event{ev}); err != nil {
		return err
	}
	all := make([]uint32, 0, len(ids))
	for _, id := range ids {
		all = append(all, uint32(messages.ShardOf(id, s.id.Shards)))
	}
	slices.Sort(all)
	all = slices.Compact(all)
	if err := s.admin.waitIdle(ctx, []uint32{first}, false); err != nil {
		return err
	}
	for {
		for range 2 {
			if err := s.admin.waitIdle(ctx, all, false); err != nil {
				return err
			}
		}
		// A person who gets another ID at the same time may need another round.
		c, err := s.find(ctx, ev.GetCustomerId())
		if err != nil || c == nil || c.GetLastEventTime().AsTime().After(ev.GetTime().AsTime()) {
			return err
		}
		if err := rest(ctx, pauseMost); err != nil {
			return err
		}
	}
}

const unlimited = "The log keeps its messages without a limit of time. Set log.retention.age."

func logPlace(keeps Keeps, stored logscan.Stored, counted bool, cal *behavior.Calendar, now time.Time) *footfallv1.DataLocation {
	p := &footfallv1.DataLocation{Name: "log", Contents: "the events as they were published", Count: stored.Events}
	if !counted {
		p.Contents += ", which were too many to count"
	}
	switch {
	case keeps.Log.MaxAge <= 0:
		p.Action = unlimited
	case keeps.Broker:
		p.Action = fmt.Sprintf("RabbitMQ deletes a segment of a stream once it is older than %d days and a newer one was begun. "+
			"If few events arrive, that takes longer.", int(keeps.Log.MaxAge.Hours()/24))
	default:
		p.DeletionDate = behavior.FormatDate(cal.DayOf(now.Add(keeps.Log.MaxAge)) + 1)
	}
	return p
}

func snapshotPlace(keeps Keeps, stored logscan.Stored, counted bool, cal *behavior.Calendar, now time.Time) *footfallv1.DataLocation {
	p := &footfallv1.DataLocation{Name: "base_snapshot", Contents: "the state at the beginning of the log", Count: stored.Snapshots}
	switch {
	case counted && stored.Snapshots == 0:
		p.DeletionDate = behavior.FormatDate(cal.DayOf(now))
	case keeps.Log.MaxAge <= 0:
		p.Action = unlimited
	default:
		p.DeletionDate = behavior.FormatDate(cal.DayOf(now.Add(keeps.Log.MaxAge)) + 1)
	}
	return p
}

func lettersPlace(removed, unclear uint64, err error, today int32) *footfallv1.DataLocation {
	p := &footfallv1.DataLocation{Name: "dead_letters", Contents: "refused events until now, also those that give another customer this ID", Count: removed}
	switch {
	case err != nil:
		p.Action = "They could not be read. Run the command again later: " + brief(err.Error())
	case unclear > 0:
		p.Action = fmt.Sprintf("%d more messages with events of several customers name the customer. Fix or drop them: 'footfall deadletters'.", unclear)
	default:
		p.DeletionDate = behavior.FormatDate(today)
	}
	return p
}

// erase removes the dead letters of a person, or only counts them. unclear counts others that name one of the
// IDs: they hold events of several customers, or can't be read.
func (d *deadLetters) erase(ctx context.Context, ids []string, dryRun bool) (removed, unclear uint64, err error) {
	unlock, err := d.lock(ctx)
	if err != nil {
		return 0, 0, err
	}
	defer unlock()
	err = d.process(ctx, &selection{all: true}, func(l *footfallv1.DeadLetter) (messages.DeadLetterAction, error) {
		switch own, named := belongs(l, ids); {
		case !own && named:
			unclear++
		case own:
			removed++
			if !dryRun {
				return messages.RemoveDeadLetter, nil
			}
		}
		return messages.KeepDeadLetter, nil
	})
	if !dryRun {
		d.logChange("erased", uint32(removed))
	}
	return removed, unclear, err
}

// belongs reports whether all events of a dead letter name some customers, and whether any does.
func belongs(l *footfallv1.DeadLetter, ids []string) (own, named bool) {
	if slices.Contains(ids, l.GetCustomerId()) {
		return true, true
	}
	events, err := deadLetterEvents(l)
	if err != nil {
		return false, slices.ContainsFunc(ids, func(id string) bool { return names(l.GetBody(), id) })
	}
	own = true
	for _, ev := range events {
		is := slices.ContainsFunc(ids, ev.Mentions)
		own, named = own && is, named || is
	}
	return own, named
}

// names reports whether the bytes of a message have a customer's ID as JSON or protobuf has it.
func names(body []byte, id string) bool {
	text, _ := json.Marshal(id)                    // a string never fails
	const knownAs, customerID = 1<<3 | 2, 2<<3 | 2 // field 1 of an identify, field 2 of an event, with a length
	for _, field := range []byte{knownAs, customerID} {
		if len(id) < 0x80 && bytes.Contains(body, append([]byte{field, byte(len(id))}, id...)) {
			return true
		}
	}
	return bytes.Contains(body, text)
}
