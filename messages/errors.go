package messages

import (
	"errors"
	"fmt"
	"strconv"
)

// LogGapError reports that the log has lost messages that a shard has not folded yet. The shard
// must stop, since skipping them would lose events.
type LogGapError struct {
	Shard int
	// Want is the next offset to fold, First the oldest in the log.
	Want, First uint64
}

func (e *LogGapError) Error() string {
	return fmt.Sprintf("log_gap: shard %d needs offset %d, but its log begins at %d", e.Shard, e.Want, e.First)
}

// LogRegressedError reports a log that is shorter than the checkpoint or holds other messages: its
// end was lost, or it was replaced.
type LogRegressedError struct {
	Shard int
	// Want is the offset that the checkpoint has reached, Next the end of the log.
	Want, Next uint64
	// Reason describes the mismatch.
	Reason string
}

func (e *LogRegressedError) Error() string {
	return fmt.Sprintf("log_regressed: shard %d was checkpointed through offset %d, the log ends before %d: %s", e.Shard, e.Want, e.Next, e.Reason)
}

// CorruptError reports stored bytes with a wrong checksum or an invalid content.
type CorruptError struct {
	// What names the data: "log shard 3 offset 17".
	What   string
	Reason string
}

func (e *CorruptError) Error() string { return fmt.Sprintf("corrupt: %s: %s", e.What, e.Reason) }

// StaleEpochError reports that a shard was acquired under a higher epoch. The caller is no longer
// the owner and must drop the shard.
type StaleEpochError struct {
	Shard         int
	Epoch, Stored uint64
}

func (e *StaleEpochError) Error() string {
	return fmt.Sprintf("stale_epoch: shard %d is at epoch %d in the store, not %d", e.Shard, e.Stored, e.Epoch)
}

// StoreRegressedError reports that the store has lost writes that it had confirmed, as after a
// failover to a lagging replica. The owner must acquire the shard again and replay its log.
type StoreRegressedError struct {
	Shard int
	// Epoch is the owner's epoch. Stored is lower if the store has lost the acquisition, too.
	Epoch, Stored uint64
}

func (e *StoreRegressedError) Error() string {
	return fmt.Sprintf("store_regressed: the store has lost committed writes of shard %d (epoch %d, stored epoch %d): the shard reloads and replays its log", e.Shard, e.Epoch, e.Stored)
}

// IsFenced reports whether the store refuses all further calls of the caller's epoch, so that a
// retry is pointless: err is a [StaleEpochError] or a [StoreRegressedError].
func IsFenced(err error) bool {
	_, stale := errors.AsType[*StaleEpochError](err)
	_, regressed := errors.AsType[*StoreRegressedError](err)
	return stale || regressed
}

// IdentityError reports that a log or store was created with other settings: see [Identity].
type IdentityError struct {
	Field      string
	Have, Want string
}

// FoldVersionField is the Field of an [IdentityError] about a store with state of another fold
// version.
const FoldVersionField = "fold version"

func (e *IdentityError) Error() string {
	if e.Field == FoldVersionField {
		return e.foldVersion()
	}
	text := fmt.Sprintf("%s is fixed at creation: stored %s, configured %s", e.Field, e.Have, e.Want)
	switch e.Field {
	case "shards":
		text += fmt.Sprintf("; set shards: %s, or change the number with 'footfall rebuild --shards'", e.Have)
	case "timezone", "currency":
		text += fmt.Sprintf("; set %s: %s, or start with an empty log and store", e.Field, e.Have)
	}
	return text
}

func (e *IdentityError) foldVersion() string {
	have, _ := strconv.Atoi(e.Have) // both are numbers
	want, _ := strconv.Atoi(e.Want)
	text := fmt.Sprintf("the state in the store has fold version %d, and this version of Footfall needs %d: ", have, want)
	if have < want {
		return text + "convert the data with 'footfall rebuild', or use the older version of Footfall that wrote it"
	}
	return text + "use the newer version of Footfall that wrote it"
}

// FieldError is a validation error: a field of an event or request, and why it is invalid.
type FieldError struct {
	// Field is the path of the field in snake case: "purchase.lines[2].amount".
	Field  string
	Reason string
}

func (f *FieldError) Error() string {
	if f.Field == "" {
		return f.Reason
	}
	return f.Field + ": " + f.Reason
}

// BlockedError reports that a log currently accepts no records, because its server blocks all
// publishers. Records that were in flight may still be written. The caller can retry later.
type BlockedError struct {
	// What is the component that refuses: "log".
	What string
	// Reason is the reason that the server gave.
	Reason string
}

func (e *BlockedError) Error() string { return fmt.Sprintf("blocked: %s: %s", e.What, e.Reason) }

// UnavailableError reports that a log or a store cannot write or read: the disk is full or fails,
// files are damaged, the server is unreachable, or it is closed. Nothing that was accepted before
// is lost.
type UnavailableError struct {
	// What is the component that refuses: "log" or "store".
	What string
	// Reason gives the cause and the remedy.
	Reason string
	Err    error
}

func (e *UnavailableError) Error() string {
	if e.Err == nil {
		return fmt.Sprintf("unavailable: %s: %s", e.What, e.Reason)
	}
	return fmt.Sprintf("unavailable: %s: %s: %v", e.What, e.Reason, e.Err)
}

func (e *UnavailableError) Unwrap() error { return e.Err }
