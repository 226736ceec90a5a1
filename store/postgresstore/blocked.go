package postgresstore

import (
	"context"
	"errors"
	"time"

	"github.com/jackc/pgx/v5"

	"footfall/messages"
)

// If an owner freezes or loses its network while it sends a batch of statements, a process of the
// server holds the shard's row and waits for the rest. No timeout of PostgreSQL ends that wait; TCP
// does after hours. So Acquire terminates such processes:
//
//  1. Without a lock, it checks that the owner's lease has lapsed.
//  2. It waits for the shard's row.
//  3. After terminateAfter, it terminates the server processes that hold the row. That is safe:
//     their epoch ends in any case, and a terminated transaction changes nothing.

// terminateAfter is how long Acquire waits for the row of a shard whose owner's lease has lapsed. A
// checkpoint of a live owner should end within it.
const terminateAfter = 2500 * time.Millisecond

// acquireTx is inTx with an exclusive lock, but terminates processes that block it.
func (s *Store) acquireTx(ctx context.Context, shard int, member, incarnation string, do txFunc) error {
	db, err := s.databaseOf(shard)
	if err != nil {
		return err
	}
	return db.retry(ctx, db.pool, func(ctx context.Context, conn *connection, try int) error {
		if err := checkHeld(ctx, conn, shard, member, incarnation); err != nil {
			return err
		}
		return conn.inTx(ctx, pgx.ReadCommitted, func(tx pgx.Tx) error {
			// Behind a pooler, the server process is ours only during the transaction.
			pid := conn.conn.PgConn().PID()
			if conn.isPooled() {
				if err := tx.QueryRow(ctx, `SELECT pg_backend_pid()`).Scan(&pid); err != nil {
					return err
				}
			}
			stop := db.terminateBlockers(ctx, shard, pid)
			defer stop()
			row, err := lockShard(ctx, tx, shard, lockExclusive)
			if err != nil {
				return err
			}
			return do(ctx, tx, row, try)
		})
	})
}

// checkHeld fails with *messages.HeldError if another member, or another incarnation of this
// one, holds the shard. It takes no lock, so the transaction checks again: see checkFree.
func checkHeld(ctx context.Context, conn *connection, shard int, member, incarnation string) error {
	held := messages.HeldError{Shard: shard}
	var holder string
	err := conn.QueryRow(ctx, `
		SELECT s.owner, s.incarnation, s.epoch, l.expires - clock_timestamp() FROM footfall_shards s
		JOIN footfall_leases l ON l.member = s.owner AND l.incarnation = s.incarnation
		WHERE s.shard = $1`, shard).Scan(&held.Owner, &holder, &held.Epoch, &held.For)
	if errors.Is(err, pgx.ErrNoRows) {
		return nil
	}
	if err == nil && held.For > 0 && (held.Owner != member || holder != incarnation) {
		return &held
	}
	return err
}

// terminateBlockers terminates the server processes that block another one, every terminateAfter
// until stop is called. It terminates only processes of the same database user. Servers without
// these functions rely on their own timeouts.
func (db *database) terminateBlockers(ctx context.Context, shard int, blocked uint32) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		tick := time.NewTicker(terminateAfter)
		defer tick.Stop()
		for {
			select {
			case <-tick.C:
			case <-ctx.Done():
				return
			}
			var n int
			err := db.attempt(ctx, db.lease, db.store.options.timeout, func(ctx context.Context, conn *connection) error {
				return conn.QueryRow(ctx, `
					SELECT count(pg_terminate_backend(pid)) FROM pg_stat_activity
					WHERE pid = ANY(pg_blocking_pids($1)) AND datname = current_database() AND usename = current_user`, int32(blocked)).Scan(&n)
			})
			switch {
			case ctx.Err() != nil:
			case err != nil:
				db.store.options.Logger.Debug("the processes that block a shard's row cannot be listed", "database", db.name, "shard", shard, "error", err)
			case n > 0:
				db.store.options.Logger.Warn("terminated database processes that held the row of a shard whose owner has no lease",
					"database", db.name, "shard", shard, "processes", n)
			}
		}
	}()
	return func() {
		cancel()
		<-ended
	}
}
