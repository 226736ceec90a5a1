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
	// Next is the first offset that is not folded, Lag the number of messages from there to the end of the log.
	Next, Lag uint64
	// Checkpointed is the log position of the last checkpoint: from there on the shard needs its log.
	Checkpointed   messages.LogPosition
	LastCheckpoint time.Time
	// Customers counts those of the shard, Resident those in memory.
	Customers, Resident uint64
	ResidentBytes       int64
	// Events, Duplicates, Rejected and TooLate are the sums of the fold since the beginning of the log.
	Events, Repeated, Rejected, TooLate uint64
	// Early is the number of events that wait for their day, PendingRelays that of relays that are not in the log of the other shard yet.
	Early, PendingRelays uint64
	// Unscored is the number of customers whose newest state waits to be scored; Sweeping: all customers are being scored.
	Unscored uint64
	Sweeping bool
	// Undecided is about the number of customers that have changed since their audiences were decided, OldestUndecided how long the first of them
	// has waited. DueLag is how late the shard has last found customers for whom time alone changes something.
	Undecided               uint64
	OldestUndecided, DueLag time.Duration
	// LastTick is the last day that ended in the log, such as "2017-01-31"; empty before the first.
	LastTick string
	Clock    footfallv1.ClockMode
	// TookOver is the time from the beginning of the acquisition until the shard was active.
	TookOver time.Duration
	// Err says why the shard failed.
	Err error
	// Lapsed: the shard is active, but this node may not answer for it, see [Host.NeedLease].
	Lapsed bool
	// InactiveSince is since when the node has had the shard without serving it; zero for one that is active or idle.
	InactiveSince time.Time
	// Rates is what the shard did per second in the last ten seconds.
	Rates telemetry.Rates

	work      telemetry.Work
	histogram *telemetry.Histogram
	// counted is what this process has folded of the shard, in all terms.
	counted fold.Counts

	// Status formats the day only when it is asked.
	lastTick int32
	ticked   bool
	// rules are those by which an active shard refuses events.
	rules *messages.Rules
}

// Answer is the state of one customer at a log position. It is a copy, which does not change while the shard goes on.
type Answer struct {
	CustomerID string
	Shard      int
	Epoch      uint64
	// Redirect is the ID under which the customer is known; then all other fields below are empty.
	Redirect string
	// Record is the folded state, Scores the derived state, in the order of the models' names.
	Record behavior.Record
	Scores []fold.Score
	// Audiences are the customer's memberships, in order of name. Due is when time alone will next change one of them, if nothing happens until then,
	// Unix milliseconds; 0 for never.
	Audiences []audiences.Member
	Due       int64
	// Calendar has the days of the record: by the time zone offsets in the shard's log.
	Calendar *behavior.Calendar
	// AsOf is the instant for which features are to be computed, Unix milliseconds.
	AsOf int64
	// Next is the first offset that the answer does not contain.
	Next uint64
}

// NotFoundError reports that there is no state of a customer: no event arrived, or the latest one erased the customer.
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
	EventID string
	Fault   messages.FieldError
}

func (e *RejectedError) Error() string {
	return fmt.Sprintf("event %q was rejected: %s", e.EventID, e.Fault.Error())
}
