package actors

import (
	"fmt"
	"time"

	"footfall/actors/audiences"
	"footfall/actors/fold"
	"footfall/actors/telemetry"
	"footfall/behavior"
	"footfall/messages"
	"footfall/messages/footfallv1"
)

// Status is the state of a shard on this node.
type Status struct {
	Shard int
	State messages.ShardState
	Epoch uint64
	// Next is the first offset that is not folded, Lag the number of messages from there to the end
	// of the log.
	Next, Lag uint64
	// LogErr says why the log is not being read. Lag is only a lower bound then.
	LogErr error
	// Checkpointed is the log position of the last checkpoint: from there on the shard needs its
	// log.
	Checkpointed   messages.LogPosition
	LastCheckpoint time.Time
	// Customers counts all customers of the shard, Resident the ones in memory.
	Customers, Resident uint64
	ResidentBytes       int64
	// Events, Repeated and Rejected are the fold's counts since the start of the log.
	Events, Repeated, Rejected uint64
	// Imported counts the changes of customers that imports have made in this process.
	Imported uint64
	// Newest is the time of the newest event, in Unix milliseconds.
	Newest int64
	// AfterErase is the offset after the last erasure that this node has folded.
	AfterErase uint64
	// Early counts the events that wait for their day, PendingRelays the relays that are not in the
	// other shard's log yet.
	Early, PendingRelays uint64
	// Unscored counts the customers that wait for scores. Sweeping is set while all customers are
	// being scored.
	Unscored uint64
	Sweeping bool
	// Undecided is the approximate number of changed customers that wait for audience evaluation,
	// and OldestUndecided the longest wait among them. DueLag is how late the last due customers
	// were found.
	Undecided               uint64
	OldestUndecided, DueLag time.Duration
	// LastTick is the last day that ended in the log, such as "2017-01-31"; empty before the first.
	LastTick string
	Clock    footfallv1.ClockMode
	// TakeoverTime is the time from the start of the acquisition until the shard was active.
	TakeoverTime time.Duration
	// Err says why the shard failed.
	Err error
	// LeaseExpired is set if the shard is active but this node must not answer for it. See
	// [Host.SetLeaseCheck].
	LeaseExpired bool
	// InactiveSince is the time since which the node has held the shard without serving it. It is
	// zero for an active, draining or idle shard.
	InactiveSince time.Time
	// Rates has the shard's rates over the last ten seconds.
	Rates telemetry.Rates

	work      telemetry.Work
	histogram *telemetry.Histogram
	// counted has the counts of this process for the shard, over all terms.
	counted fold.Counts

	// ShardStatus formats LastTick from these fields on demand.
	lastTick int32
	ticked   bool
	// rules are the validation rules of an active shard.
	rules *messages.Rules
}

// Answer is the state of one customer at a log position. It is a copy, which does not change while
// the shard goes on.
type Answer struct {
	CustomerID string
	Shard      int
	Epoch      uint64
	// Redirect is the ID under which the customer is known; then all other fields below are empty.
	Redirect string
	// Record is the folded state, Scores the derived state, in the order of the models' names.
	Record behavior.Record
	Scores []fold.Score
	// Pages has the older orders. Only [Host.AskWithOrders] and [Host.AskPurchases] set it.
	Pages behavior.PageMap
	// Audiences has the customer's memberships, sorted by name. Due is when one of them will change
	// if no event arrives, in Unix milliseconds; 0 means never.
	Audiences []audiences.Member
	Due       int64
	// Calendar maps the record's days to instants, by the time zone offsets in the shard's log.
	Calendar *behavior.Calendar
	// AsOf is the instant for which features are to be computed, in Unix milliseconds.
	AsOf int64
	// Next is the first offset that the answer does not contain.
	Next uint64
}

// History returns the customer's order history.
func (a *Answer) History() behavior.History {
	return behavior.History{Record: a.Record, Pages: a.Pages}
}

// NotFoundError reports that there is no state of a customer: no event arrived, or the latest one
// erased the customer.
type NotFoundError struct{ CustomerID string }

func (e *NotFoundError) Error() string {
	return fmt.Sprintf("there is no customer %q", e.CustomerID)
}

// BusyError reports that a shard has the maximum number of queries in flight.
type BusyError struct{ Shard int }

func (e *BusyError) Error() string {
	return fmt.Sprintf("shard %d has too many queries in flight: try again", e.Shard)
}

// NotActiveError reports that this node does not serve the shard now.
type NotActiveError struct {
	Shard int
	State messages.ShardState
	// Err says why the shard failed, if it did.
	Err error
}

func (e *NotActiveError) Error() string {
	if e.Err != nil {
		return fmt.Sprintf("shard %d is %s: %v", e.Shard, e.State, e.Err)
	}
	return fmt.Sprintf("shard %d is %s", e.Shard, e.State)
}

func (e *NotActiveError) Unwrap() error { return e.Err }

// RejectedError reports that the event that a query waits for was rejected.
type RejectedError struct {
	EventID    string
	FieldError messages.FieldError
}

func (e *RejectedError) Error() string {
	return fmt.Sprintf("event %q was rejected: %s", e.EventID, e.FieldError.Error())
}
