// Package store declares the interfaces of a node's durable storage: the log of events ([Log]) and
// the state folded from it ([CheckpointStore]).
//
// There are two implementations of each. On the node's own disk they are packages pebblelog and
// pebblestore; shared by the nodes of a cluster they are streams of RabbitMQ (package rabbitmq) and
// PostgreSQL databases (postgresstore). The suites logtest and storetest check that each
// implementation keeps the contracts of these interfaces. Package storage opens a log together with
// its checkpoint store.
package store

import (
	"context"
	"strconv"
	"time"

	"footfall/messages"
)

// Log is the ordered, durable log of every shard. All methods are safe for concurrent use.
type Log interface {
	// Append adds records to a shard's log, in order, and returns once all of them are durable.
	// Other appends may come between them. After an error some of the records may be in the log
	// nevertheless. The log may retain the bodies, so do not modify them.
	Append(ctx context.Context, shard int, records []messages.Record) error
	// AppendShards is Append for several shards at once, which is cheaper than one call per shard.
	// The shards must be in ascending order. errs[i] is the error of appends[i]; errs is nil if
	// none failed.
	AppendShards(ctx context.Context, appends []messages.ShardRecords) (errs []error)
	// Open returns a reader that begins at a log position. If at.Next is above 0, message
	// at.Next-1 must be in the log with checksum at.Sum, else Open fails with *messages.LogGapError
	// or *messages.LogRegressedError.
	Open(ctx context.Context, shard int, at messages.LogPosition) (Reader, error)
	// Bounds returns the oldest offset in the log and the next one to be written. It may call the
	// log's server.
	Bounds(ctx context.Context, shard int) (first, next uint64, err error)
	// Seen returns the next offset to be written as far as this process knows, without a call to a
	// server: never above the true one, and at most seconds behind it.
	Seen(shard int) (next uint64)
	// UUID identifies the log. The checkpoint store saves it, so that it can refuse another log.
	UUID() string
	// CheckIdentity stores want in a new log. It fails with *messages.IdentityError if the log
	// was created with another identity.
	CheckIdentity(want messages.Identity) error
	// Err returns the reason why the log refuses appends, or nil while it accepts them.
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

// Retention limits the age and size of a shard's log. A zero field means no limit.
type Retention struct {
	// MaxAge bounds the age of the oldest message, by the clocks of its writers.
	MaxAge time.Duration
	// MaxBytes limits the approximate size of the shard's log on disk.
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
