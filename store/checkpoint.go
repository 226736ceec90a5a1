package store

import (
	"context"
	"errors"
	"time"

	"footfall/messages"
	"footfall/messages/footfallv1"
)

// CheckpointStore is everything that a store provides. Only code that opens or copies a store needs
// all of it; other callers take the interfaces that it embeds. All methods are safe for concurrent
// use.
//
// An epoch fences a shard: methods that take one fail with *messages.StaleEpochError unless it is
// the epoch of the last Acquire. Except for Release, they fail with *messages.StoreRegressedError
// if the store has lost a write that it confirmed under that epoch.
type CheckpointStore interface {
	OwnerReader
	CheckpointReader
	CheckpointWriter
	TransitionStore
	ValueStore
	DeadLetterStore
	BaseReader
	BaseWriter
	DocumentStore
	LargeDocumentStore
	DocumentRestorer
	Lifecycle
}

// OwnerReader looks up the owner of a shard. Callers that do not own the shard can read it under
// the returned epoch.
type OwnerReader interface {
	// Owner returns a shard's owner and epoch. The owner is "" after a release, and the epoch is 0
	// before the first Acquire.
	Owner(ctx context.Context, shard int) (owner string, epoch uint64, err error)
}

// CheckpointWriter acquires shards and writes their checkpoints.
type CheckpointWriter interface {
	// Acquire makes owner the owner of a shard and returns a new, higher epoch. A store with leases
	// fails with *messages.HeldError while another owner's lease lasts.
	Acquire(ctx context.Context, shard int, owner string) (epoch uint64, err error)
	// CheckFence returns the error with which a read or write under epoch would be refused.
	CheckFence(ctx context.Context, shard int, epoch uint64) error
	// Checkpoint writes a checkpoint atomically and durably. A customer with an empty value is
	// deleted. The store does not retain c, so the caller may reuse its buffers.
	Checkpoint(ctx context.Context, c *messages.Checkpoint) error
	// Release leaves the shard without an owner. The epoch does not change.
	Release(ctx context.Context, shard int, epoch uint64) error
}

// CheckpointReader reads the last checkpoint of a shard.
type CheckpointReader interface {
	// Load returns the checkpoint's metadata, or nil before the first checkpoint.
	Load(ctx context.Context, shard int, epoch uint64) (*footfallv1.CheckpointMeta, error)
	// Get returns the values of customers, with nil for each customer that is not stored. The
	// values share a buffer: copy a value to keep it longer than the others.
	Get(ctx context.Context, shard int, epoch uint64, ids []string) ([][]byte, error)
	// Scan returns the customers with IDs above after, sorted by ID, until their values exceed
	// limit bytes. It returns none at the end. IDs and values share a buffer, as in Get.
	Scan(ctx context.Context, shard int, epoch uint64, after string, limit int) ([]messages.CustomerRecord, error)
	// Due returns at most limit customers whose due time is at or before until, sorted by time and
	// ID, starting after the given one. Only Checkpoint.DueThrough deletes due times, so the result
	// may contain outdated times and deleted customers.
	Due(ctx context.Context, shard int, epoch uint64, until int64, after messages.DueCustomer, limit int) ([]messages.DueCustomer, error)
}

// TransitionReader reads the audience transitions of a shard, and the positions of destinations.
type TransitionReader interface {
	// Transitions returns at most limit transitions with sequences above after, sorted by sequence.
	Transitions(ctx context.Context, shard int, epoch, after uint64, limit int) ([]messages.TransitionRow, error)
	// Deliveries returns the position of each destination, sorted by destination.
	Deliveries(ctx context.Context, shard int, epoch uint64) ([]messages.DeliveryRow, error)
}

// TransitionStore reads and writes transitions and the positions of destinations.
type TransitionStore interface {
	TransitionReader
	// AppendTransitions writes the transitions and deliveries of several shards durably, in one
	// transaction per database. errs[i] is the error of batches[i], or nil if the whole batch was
	// written. A stale epoch fails only its own batch. A row replaces the row with the same
	// sequence, so the call is safe to retry.
	AppendTransitions(ctx context.Context, batches []messages.ShardTransitions) (errs []error)
	// DeleteTransitions deletes the transitions with sequences up to and including through.
	DeleteTransitions(ctx context.Context, shard int, epoch, through uint64) error
}

// ValueStore holds small named values of a shard, such as the warehouse's catalogue.
type ValueStore interface {
	// PutValues writes values atomically and durably. Checkpoints write values, too.
	PutValues(ctx context.Context, shard int, epoch uint64, values []messages.ShardValue) error
	// Values returns at most limit values whose names have prefix and are above after, sorted by
	// name.
	Values(ctx context.Context, shard int, epoch uint64, prefix, after string, limit int) ([]messages.ShardValue, error)
}

// DeadLetterStore reads and removes the dead letters that checkpoints have written.
type DeadLetterStore interface {
	// DeadLetters returns at most limit dead letters of a shard, sorted by position and starting at
	// from. To continue, pass the last position with its index plus 1.
	DeadLetters(ctx context.Context, shard int, from messages.Position, limit int) ([]messages.DeadLetter, error)
	// DeadLetterCounts returns how many dead letters of a shard are stored, and how many the store
	// dropped to stay within its limits.
	DeadLetterCounts(ctx context.Context, shard int) (kept, dropped uint64, err error)
	// RemoveDeadLetters deletes the dead letters at positions durably, and ignores unknown
	// positions. It takes no epoch, since any node may republish a dead letter. A removed dead
	// letter does not come back when the shard's owner retries a checkpoint.
	RemoveDeadLetters(ctx context.Context, shard int, positions []messages.Position) error
}

// BaseReader reads base snapshots. A shard is replayed from its base snapshot once the log before
// the snapshot is trimmed.
type BaseReader interface {
	// Base returns the generation and metadata of the shard's base snapshot. meta is nil if there
	// is no snapshot.
	Base(ctx context.Context, shard int) (generation uint64, meta *footfallv1.CheckpointMeta, err error)
	// ScanBase is Scan over one generation of the base snapshot. It fails with [ErrBaseReplaced]
	// once there is a newer generation.
	ScanBase(ctx context.Context, shard int, generation uint64, after string, limit int) ([]messages.CustomerRecord, error)
}

// ErrBaseReplaced reports that a newer base snapshot has replaced the one that is being read.
var ErrBaseReplaced = errors.New("the base snapshot was replaced while it was read: start again")

// BaseWriter advances base snapshots, so that the log can be trimmed.
type BaseWriter interface {
	// SnapshotBase copies the last checkpoint into the shard's base snapshot. Checkpoints may
	// continue meanwhile. Readers see the previous snapshot until the new one is complete.
	// SnapshotBase fails before the first checkpoint.
	SnapshotBase(ctx context.Context, shard int, epoch uint64) error
	// NeededFrom returns the oldest log offset that a replay of the shard needs, or 0 without a
	// base snapshot. Never trim the log past this offset.
	NeededFrom(ctx context.Context, shard int) (uint64, error)
}

// DocumentStore holds the documents that all nodes share, such as saved audiences and roll-outs.
type DocumentStore interface {
	// Documents returns all documents of a kind, sorted by name.
	Documents(ctx context.Context, kind messages.DocumentKind) ([]messages.Document, error)
	// PutDocument replaces the given generation of a document with the next one. Generation 0
	// creates the document. PutDocument fails with *messages.GenerationError if the store has
	// another generation.
	PutDocument(ctx context.Context, kind messages.DocumentKind, name string, generation uint64, body []byte) error
}

// LargeDocumentStore serves kinds whose documents are too large to read all at once, or to keep
// forever: the parts of the product catalogue.
type LargeDocumentStore interface {
	// Document returns one document. Its generation is 0 if it does not exist.
	Document(ctx context.Context, kind messages.DocumentKind, name string) (messages.Document, error)
	// DeleteDocuments deletes the documents of a kind with from <= name < before, in byte order.
	// Their generations start again, so do not reuse the names.
	DeleteDocuments(ctx context.Context, kind messages.DocumentKind, from, before string) error
}

// DocumentRestorer compares the documents with their copies elsewhere, and restores them.
type DocumentRestorer interface {
	// ListDocuments is Documents without the bodies.
	ListDocuments(ctx context.Context, kind messages.DocumentKind) ([]messages.Document, error)
	// RestoreDocument stores a document with its time of change, unless the stored one has the same
	// or a later time. It raises the generation if the stored one is not below it.
	RestoreDocument(ctx context.Context, d messages.Document) error
}

// Lifecycle checks a store after it is opened, reports its health, and closes it.
type Lifecycle interface {
	// CheckIdentity stores want in a new store. It fails with *messages.IdentityError if the store
	// was created with another identity.
	CheckIdentity(want messages.Identity) error
	// CheckLog stores the UUID of the log that the checkpoints come from. It fails with
	// *messages.IdentityError if they come from another log.
	CheckLog(uuid string) error
	// Err returns the reason why the store refuses writes, or nil while it accepts them.
	Err() error
	Close() error
}

// LeaseStore is the part of a shared store that the members of a cluster use. A node keeps its
// shards as long as it renews its lease.
type LeaseStore interface {
	DocumentStore
	// Renew extends a member's lease to ttl from now. It returns the lease's duration in each
	// database, counted from the call, with 0 for an unreachable database. The incarnation
	// distinguishes the processes that run under one name. Renew fails with
	// *messages.LeaseHeldError while another incarnation's lease lasts.
	Renew(ctx context.Context, member, incarnation string, ttl time.Duration) (lasts []time.Duration, err error)
	// GiveUp ends a member's lease immediately and clears its incarnation. It does nothing if
	// another incarnation holds the lease.
	GiveUp(ctx context.Context, member, incarnation string) error
	// Owned returns the epochs of the shards that an incarnation still owns, even after its lease
	// has lapsed.
	Owned(ctx context.Context, member, incarnation string) (map[int]uint64, error)
	// Leases returns the leases of all members, sorted by name. An expired lease is kept for days.
	Leases(ctx context.Context) ([]messages.Lease, error)
	// ShardErr is [Lifecycle.Err] for the database of one shard.
	ShardErr(shard int) error
}
