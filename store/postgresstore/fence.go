package postgresstore

import (
	"context"
	"errors"
	"math"
	"time"

	"github.com/jackc/pgx/v5"

	"footfall/messages"
)

// rowLock is a row lock of PostgreSQL: see the package comment.
type rowLock string

const (
	// lockShared allows other shared locks and one lockWrite.
	lockShared rowLock = "FOR KEY SHARE"
	// lockWrite allows shared locks only.
	lockWrite rowLock = "FOR NO KEY UPDATE"
	// lockExclusive allows no other lock.
	lockExclusive rowLock = "FOR UPDATE"
)

// storedFence is the part of a shard's state that every fenced call checks. It is the zero value
// for a shard that was never acquired.
type storedFence struct {
	epoch  uint64
	token  int64
	writes writeNumbers
}

// fenceColumns selects the storedFence of shard $1 from footfall_shards s. The subqueries run once
// per statement, not once per row.
const fenceColumns = `s.epoch, s.token,
	coalesce((SELECT number FROM footfall_writes WHERE shard = $1 AND chain = 0), 0),
	coalesce((SELECT number FROM footfall_writes WHERE shard = $1 AND chain = 1), 0)`

// columns returns the scan targets for fenceColumns.
func (f *storedFence) columns() []any {
	return []any{&f.epoch, &f.token, &f.writes[checkpointChain], &f.writes[appendChain]}
}

// shardRow is the row of a shard that a transaction has locked.
type shardRow struct {
	storedFence
	dead deadCounts
}

// lockShard locks a shard's row. It returns nil for a shard that was never acquired.
func lockShard(ctx context.Context, tx pgx.Tx, shard int, l rowLock) (*shardRow, error) {
	var r shardRow
	err := tx.QueryRow(ctx, `
		SELECT `+fenceColumns+`, dead_kept, dead_bytes, dead_dropped, floor_offset, floor_index
		FROM footfall_shards s WHERE s.shard = $1 `+string(l), shard).
		Scan(append(r.columns(), &r.dead.kept, &r.dead.bytes, &r.dead.dropped, &r.dead.next.Offset, &r.dead.next.Index)...)
	if errors.Is(err, pgx.ErrNoRows) {
		return nil, nil
	}
	return &r, err
}

// txFunc runs in a transaction that has locked a shard's row; row is nil for a shard that was never
// acquired. try counts attempts from 0.
type txFunc func(ctx context.Context, tx pgx.Tx, row *shardRow, try int) error

// inTx runs do in a transaction that locks the shard's row. Attempts after the first take
// lockExclusive, which waits until the database has committed or rolled back the earlier ones.
func (s *Store) inTx(ctx context.Context, shard int, l rowLock, do txFunc) error {
	db, err := s.databaseOf(shard)
	if err != nil {
		return err
	}
	return db.retry(ctx, db.pool, func(ctx context.Context, conn *connection, try int) error {
		return inTxOnConn(ctx, conn, shard, l, try, do)
	})
}

func inTxOnConn(ctx context.Context, conn *connection, shard int, l rowLock, try int, do txFunc) error {
	if try > 0 {
		l = lockExclusive
	}
	return conn.inTx(ctx, pgx.ReadCommitted, func(tx pgx.Tx) error {
		row, err := lockShard(ctx, tx, shard, l)
		if err != nil {
			return err
		}
		return do(ctx, tx, row, try)
	})
}

// fence holds the values that a call expects to find in the database.
type fence struct {
	store *Store
	shard int
	epoch uint64
	// grant is nil if the epoch was not acquired through this store, as for a reader of another
	// node's shard. Then only the epoch is checked.
	grant *grant
	// confirmed are the writes that had succeeded when the call began.
	confirmed writeNumbers
	// superseded is set for a write under an epoch that this store has already replaced. A database
	// that went back may have that epoch again.
	superseded bool
}

// newFence returns the fence of a call. It must be created before the call's first statement.
func (s *Store) newFence(shard int, epoch uint64) fence {
	f := fence{store: s, shard: shard, epoch: epoch}
	if g := s.grantOf(shard); g != nil && g.epoch == epoch {
		f.grant, f.confirmed = g, g.confirmedWrites()
	}
	return f
}

// newWriteFence is newFence for a call that changes the shard's data.
func (s *Store) newWriteFence(shard int, epoch uint64) fence {
	f := s.newFence(shard, epoch)
	if f.grant == nil {
		g := s.grantOf(shard)
		f.superseded = g != nil && g.epoch > epoch
	}
	return f
}

// check fails with *messages.StaleEpochError if another acquisition has the shard, and with
// *messages.StoreRegressedError if the database has lost the acquisition or a confirmed write.
func (f *fence) check(stored storedFence) error {
	if f.grant != nil && f.grant.lostIn(stored, f.confirmed) {
		f.store.countRegression(f.shard, f.grant)
		if stored.epoch < f.epoch || stored.token == f.grant.token {
			return &messages.StoreRegressedError{Shard: f.shard, Epoch: f.epoch, Stored: stored.epoch}
		}
	}
	return f.checkEpoch(stored)
}

// checkEpoch fails with *messages.StaleEpochError unless the database has the fence's epoch, from
// the same acquisition.
func (f *fence) checkEpoch(stored storedFence) error {
	if f.epoch == stored.epoch && f.epoch != 0 && !f.superseded && (f.grant == nil || f.grant.token == stored.token) {
		return nil
	}
	f.store.stale.Add(1)
	return &messages.StaleEpochError{Shard: f.shard, Epoch: f.epoch, Stored: stored.epoch}
}

// lostIn reports whether a database with the stored fence has lost the grant, or one of the
// confirmed writes.
func (g *grant) lostIn(stored storedFence, confirmed writeNumbers) bool {
	if stored.token != g.token {
		return stored.epoch <= g.epoch
	}
	return stored.writes[checkpointChain] < confirmed[checkpointChain] || stored.writes[appendChain] < confirmed[appendChain]
}

// countRegression counts and logs that the database has lost writes of a grant, once per grant.
func (s *Store) countRegression(shard int, g *grant) {
	if g.regressed.Swap(true) {
		return
	}
	db := s.databases[shard%len(s.databases)]
	db.regressions.Add(1)
	s.options.Logger.Error("the database has lost committed writes; the shard reloads and replays its log", "database", db.name, "shard", shard, "epoch", g.epoch)
}

// guard returns a txFunc that checks the fence before it calls do.
func (f *fence) guard(do txFunc) txFunc {
	return func(ctx context.Context, tx pgx.Tx, row *shardRow, try int) error {
		if row == nil {
			row = &shardRow{}
		}
		if err := f.check(row.storedFence); err != nil {
			return err
		}
		return do(ctx, tx, row, try)
	}
}

// CheckFence implements store.CheckpointWriter.
func (s *Store) CheckFence(ctx context.Context, shard int, epoch uint64) error {
	err := s.readFenced(ctx, shard, epoch, `SELECT `+fenceColumns+` FROM footfall_shards s WHERE s.shard = $1`,
		nil, nil, func() {}, func() error { return nil })
	if g := s.grantOf(shard); err == nil && g != nil {
		g.journal.trim(time.Now()) // an idle shard adds no entry, which would trim it
	}
	return err
}

// readFenced runs a query whose first columns are fenceColumns, and checks the fence. It calls
// begin before the first row of each attempt, and each after it has scanned a row into columns. The
// query joins the shard's row with other tables by LEFT JOIN: if these have no rows, each is called
// once with null columns.
func (s *Store) readFenced(ctx context.Context, shard int, epoch uint64, sql string, args []any, columns []any, begin func(), each func() error) error {
	db, err := s.databaseOf(shard)
	if err != nil {
		return err
	}
	f := s.newFence(shard, epoch)
	return db.retry(ctx, db.pool, func(ctx context.Context, conn *connection, _ int) error {
		begin()
		rows, err := conn.Query(ctx, sql, append([]any{shard}, args...)...)
		if err != nil {
			return err
		}
		var stored storedFence
		checked := false
		_, err = pgx.ForEachRow(rows, append(stored.columns(), columns...), func() error {
			if !checked {
				checked = true
				if err := f.check(stored); err != nil {
					return err
				}
			}
			return each()
		})
		if err == nil && !checked {
			return f.check(storedFence{})
		}
		return err
	})
}

// bigint converts a number to the type of the database, whose largest value stands for all above
// it.
func bigint(n uint64) int64 { return int64(min(n, math.MaxInt64)) }
