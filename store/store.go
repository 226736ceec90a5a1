// Package store declares what a node keeps durably: the log of events ([Log]) and the state folded
// from it ([CheckpointStore]).
//
// There are two implementations of each. On the node's own disk they are packages pebblelog and
// pebblestore; shared by the nodes of a cluster they are streams of RabbitMQ (package rabbitmq) and
// PostgreSQL databases (postgresstore). The suites logtest and storetest check that each
// implementation does what the interfaces here promise. Package storage opens a log together with
// its checkpoint store.
package store

import (
	"context"
	"errors"
	"strconv"
	"time"

	"footfall/messages"
	"footfall/messages/footfallv1"
)

// Log is the ordered, durable log of every shard. All methods may be called from any goroutine.
type Log interface {
	// Append adds records to a shard's log, in order, and returns once all of them are durable.
	// Other appends may come between them. After an error some of the records may be in the log
	// nevertheless. The log may keep the bodies: do not change them.
	Append(ctx context.Context, shard int, records []messages.Record) error
	// AppendShards is Append for several shards at once, which costs less than a call for each. It
	// takes them in ascending order. errs[i] is the error of appends[i]; errs is nil where none failed.
	AppendShards(ctx context.Context, appends []messages.ShardRecords) (errs []error)
	// Open returns a reader that begins at a log position. Where at.Next is above 0, message
	// at.Next-1 must be in the log with checksum at.Sum, else Open fails with *messages.LogGapError
	// or *messages.LogRegressedError.
	Open(ctx context.Context, shard int, at messages.LogPosition) (Reader, error)
	// Bounds returns the oldest offset in the log and the next one to be written. It may call the
	// log's server.
	Bounds(ctx context.Context, shard int) (first, next uint64, err error)
	// Seen returns the next offset to be written as far as this process knows, without a call to a
	// server: never above the true one, and at most seconds behind it.
	Seen(shard int) (next uint64)
	// UUID names the log. The checkpoint store remembers it, to refuse another log.
	UUID() string
	// CheckIdentity stores want in a new log. It fails with *messages.IdentityError where the log
	// was created with another identity.
	CheckIdentity(want messages.Identity) error
	// Err returns why the log refuses appends; nil while it accepts them.
	Err() error
	Close() error
}

// Reader reads one shard's log in order. Only one goroutine may use it. It is an alias, so that
// packages which must not import this one can declare the same type.
type Reader = interface {
	// Next resets into and fills it with the records that follow: at least one. It blocks until
	// there is one or ctx ends. A gap or a wrong checksum is an error; Next never skips it.
	Next(ctx context.Context, into *messages.RecordBatch) error
	Close() error
}

// CheckpointStore keeps the checkpoints of every shard, and what is written together with them. All
// methods may be called from any goroutine.
//
// An epoch fences a shard: methods that take one fail with *messages.StaleEpochError unless it is
// the epoch of the last Acquire. Except for Release, they fail with *messages.StoreRegressedError
// if the store has lost a write that it confirmed under that epoch.
type CheckpointStore interface {
	// Acquire makes owner the owner of a shard and returns its new epoch, higher than all before.
	// Stores with leases fail with *messages.HeldError while the lease of another owner lasts.
	Acquire(ctx context.Context, shard int, owner string) (epoch uint64, err error)
	// Release leaves the shard without an owner. Its epoch stays.
	Release(ctx context.Context, shard int, epoch uint64) error
	// Owner returns a shard's owner, "" after a release, and its epoch, 0 before the first Acquire.
	Owner(ctx context.Context, shard int) (owner string, epoch uint64, err error)
	// CheckFence returns the error with which a read or write under epoch would be refused.
	CheckFence(ctx context.Context, shard int, epoch uint64) error

	// Checkpoint writes the whole checkpoint durably, or nothing. A customer with an empty value is
	// deleted. The store keeps nothing of c: the caller uses its memory again.
	Checkpoint(ctx context.Context, c *messages.Checkpoint) error
	// Load returns the meta of the last checkpoint; nil before the first.
	Load(ctx context.Context, shard int, epoch uint64) (*footfallv1.CheckpointMeta, error)
	// Get returns the values of customers; nil for each that is not stored. The values share
	// memory: copy one to keep it longer than the others.
	Get(ctx context.Context, shard int, epoch uint64, ids []string) ([][]byte, error)
	// Scan returns the customers with IDs above after, in order of ID, until their values exceed
	// limit bytes. It returns none at the end. IDs and values share memory, as in Get.
	Scan(ctx context.Context, shard int, epoch uint64, after string, limit int) ([]messages.CustomerRecord, error)

	// AppendTransitions writes the transitions and deliveries of several shards durably, in one transaction per database. errs[i] is
	// the error of batches[i], nil where it was written, whole. A stale epoch fails its own batch only. A row replaces the one with
	// its sequence, so a call may be repeated.
	AppendTransitions(ctx context.Context, batches []messages.ShardTransitions) (errs []error)
	// Transitions returns at most limit transitions with sequences above after, in order of sequence.
	Transitions(ctx context.Context, shard int, epoch, after uint64, limit int) ([]messages.TransitionRow, error)
	// DeleteTransitions deletes the transitions with sequences up to and including through.
	DeleteTransitions(ctx context.Context, shard int, epoch, through uint64) error
	// Deliveries returns how far each destination has got with the transitions of a shard, in order of destination.
	Deliveries(ctx context.Context, shard int, epoch uint64) ([]messages.DeliveryRow, error)
	// Due returns at most limit customers with a due moment up to and including until, in order of moment and ID, beginning after
	// one of them. Checkpoints write the moments, and only Checkpoint.DueThrough deletes them: a customer with a new moment has the
	// old one, too, and so may a deleted customer.
	Due(ctx context.Context, shard int, epoch uint64, until int64, after messages.DueCustomer, limit int) ([]messages.DueCustomer, error)

	// PutValues writes values of a shard durably: all of them, or none. Checkpoints write values, too.
	PutValues(ctx context.Context, shard int, epoch uint64, values []messages.ShardValue) error
	// Values returns at most limit values of a shard whose names begin with prefix and are above after, in order of name.
	Values(ctx context.Context, shard int, epoch uint64, prefix, after string, limit int) ([]messages.ShardValue, error)

	// DeadLetters returns at most limit dead letters of a shard in order of position, beginning at
	// from. To continue, pass the last one's position with its index plus 1.
	DeadLetters(ctx context.Context, shard int, from messages.Position, limit int) ([]messages.DeadLetter, error)
	// DeadLetterCounts returns how many dead letters of a shard are stored, and how many the store
	// dropped to stay within its bounds.
	DeadLetterCounts(ctx context.Context, shard int) (kept, dropped uint64, err error)
	// RemoveDeadLetters deletes the dead letters at positions durably; positions without one are
	// ignored. It takes no epoch, since any node may republish a dead letter. A removed dead letter
	// does not come back when the shard's owner repeats a checkpoint.
	RemoveDeadLetters(ctx context.Context, shard int, positions []messages.Position) error

	// SnapshotBase copies the last checkpoint into the shard's base snapshot, from which the shard
	// can be replayed once the log before it is trimmed. Checkpoints may continue meanwhile.
	// Readers see the old base until the new one is complete. It fails before the first checkpoint.
	SnapshotBase(ctx context.Context, shard int, epoch uint64) error
	// Base returns the meta of the shard's base snapshot, nil without one, and the generation that
	// ScanBase needs.
	Base(ctx context.Context, shard int) (generation uint64, meta *footfallv1.CheckpointMeta, err error)
	// ScanBase is Scan over one generation of the base snapshot. It fails with [ErrBaseReplaced]
	// once there is a newer one.
	ScanBase(ctx context.Context, shard int, generation uint64, after string, limit int) ([]messages.CustomerRecord, error)
	// NeededFrom returns the oldest log offset that a replay of the shard needs: never trim the log
	// past it. It is 0 without a base snapshot.
	NeededFrom(ctx context.Context, shard int) (uint64, error)

	// Documents returns all documents of a kind, in order of name.
	Documents(ctx context.Context, kind messages.DocumentKind) ([]messages.Document, error)
	// PutDocument replaces generation of a document by the next one; the first replaces generation 0.
	// It fails with *messages.GenerationError where the store has another generation.
	PutDocument(ctx context.Context, kind messages.DocumentKind, name string, generation uint64, body []byte) error

	// CheckIdentity stores want in a new store. It fails with *messages.IdentityError where the
	// store was created with another identity.
	CheckIdentity(want messages.Identity) error
	// CheckLog stores the UUID of the log that the checkpoints come from. It fails with
	// *messages.IdentityError where they come from another log.
	CheckLog(uuid string) error
	// Err returns why the store refuses writes; nil while it accepts them.
	Err() error
	Close() error
}

// LeaseStore is a [CheckpointStore] that several nodes share: a node keeps its shards for as long
// as it renews its lease.
type LeaseStore interface {
	CheckpointStore
	// Renew extends the lease of a member by ttl from now on, and returns how long it lasts in each
	// database, counted from the call: 0 in a database that could not be reached. The incarnation
	// tells apart the processes that run under one name. Renew fails with *messages.LeaseHeldError
	// while the lease of another incarnation lasts.
	Renew(ctx context.Context, member, incarnation string, ttl time.Duration) (lasts []time.Duration, err error)
	// GiveUp ends the lease of a member at once, and leaves it without an incarnation. It does nothing where another one holds the lease.
	GiveUp(ctx context.Context, member, incarnation string) error
	// Owned returns the epochs of the shards that an incarnation still owns, also after its lease
	// has lapsed.
	Owned(ctx context.Context, member, incarnation string) (map[int]uint64, error)
	// Leases returns the leases of all members, in order of name. One that has ended stays for days.
	Leases(ctx context.Context) ([]messages.Lease, error)
	// ShardErr is Err for the database of one shard.
	ShardErr(shard int) error
}

// ErrBaseReplaced says that a newer base snapshot replaced the one that is being read.
var ErrBaseReplaced = errors.New("the base snapshot was replaced while it was read: start again")

// Retention bounds what the log of a shard keeps. A zero field sets no bound.
type Retention struct {
	// MaxAge bounds the age of the oldest message, by the clocks of its writers.
	MaxAge time.Duration
	// MaxBytes bounds what the shard's log takes on disk, approximately.
	MaxBytes int64
}

// CompareIdentity fails with *messages.IdentityError for the first field in which two identities
// differ.
func CompareIdentity(have, want messages.Identity) error {
	for _, f := range []struct{ field, have, want string }{
		{messages.FoldVersionField, strconv.Itoa(have.FoldVersion), strconv.Itoa(want.FoldVersion)},
		{"shards", strconv.Itoa(have.Shards), strconv.Itoa(want.Shards)},
		{"timezone", have.Timezone, want.Timezone},
		{"currency", have.Currency, want.Currency},
	} {
		if f.have != f.want {
			return &messages.IdentityError{Field: f.field, Have: f.have, Want: f.want}
		}
	}
	return nil
}
