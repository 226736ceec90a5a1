package postgresstore

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgtype"

	"footfall/messages"
	"footfall/messages/footfallv1"
	"footfall/store"
)

const (
	// baseRows is the number of customers that one statement copies or deletes.
	baseRows = 2000
	// baseTimeout bounds a whole base snapshot. The usual timeout applies to each statement.
	baseTimeout = time.Hour
)

// SnapshotBase implements store.BaseWriter in four steps:
//
//  1. With the shard's row locked, take a new generation.
//  2. Without the lock, so that another member can acquire the shard, copy one consistent view of
//     the customers under that generation.
//  3. With the lock, make that generation the base, unless a higher one already is.
//  4. Delete the customers of lower generations: the previous base and interrupted copies.
//
// Each attempt takes a new generation.
func (s *Store) SnapshotBase(ctx context.Context, shard int, epoch uint64) error {
	db, err := s.databaseOf(shard)
	if err != nil {
		return err
	}
	f := s.newWriteFence(shard, epoch)
	return db.retryWithin(ctx, db.pool, baseTimeout, baseTimeout, func(ctx context.Context, conn *connection, try int) error {
		var generation int64
		err := inTxOnConn(ctx, conn, shard, lockWrite, try, f.guard(func(ctx context.Context, tx pgx.Tx, _ *shardRow, _ int) error {
			return tx.QueryRow(ctx, `UPDATE footfall_shards SET generation = generation + 1 WHERE shard = $1 RETURNING generation`, shard).
				Scan(&generation)
		}))
		if err != nil {
			return err
		}
		var meta []byte
		err = conn.inTx(ctx, pgx.RepeatableRead, func(tx pgx.Tx) error {
			meta, err = copyBase(ctx, tx, shard, generation)
			return err
		})
		if err != nil {
			return err
		}
		err = inTxOnConn(ctx, conn, shard, lockWrite, try, f.guard(func(ctx context.Context, tx pgx.Tx, _ *shardRow, _ int) error {
			_, err := tx.Exec(ctx, `
				INSERT INTO footfall_bases (shard, generation, meta) VALUES ($1, $2, $3)
				ON CONFLICT (shard) DO UPDATE SET generation = excluded.generation, meta = excluded.meta
				WHERE footfall_bases.generation < excluded.generation`, shard, generation, meta)
			return err
		}))
		if err != nil {
			return err
		}
		if err := deleteBases(ctx, conn, shard, generation); err != nil {
			s.options.Logger.Warn("an old base snapshot could not be deleted: the next snapshot will delete it", "database", db.name, "shard", shard, "error", err)
		}
		return nil
	})
}

// copyBase copies the customers of the last checkpoint, as they are stored, and returns its meta.
func copyBase(ctx context.Context, tx pgx.Tx, shard int, generation int64) (meta []byte, err error) {
	err = tx.QueryRow(ctx, `SELECT meta FROM footfall_checkpoints WHERE shard = $1`, shard).Scan(&meta)
	if errors.Is(err, pgx.ErrNoRows) {
		return nil, fmt.Errorf("store shard %d: a base snapshot needs a checkpoint, and there is none yet", shard)
	}
	if err != nil {
		return nil, err
	}
	for after := []byte{}; ; {
		var through []byte
		err := tx.QueryRow(ctx, `
			SELECT id FROM footfall_customers WHERE shard = $1 AND id > $2 ORDER BY id LIMIT 1 OFFSET $3`,
			shard, after, baseRows-1).Scan(&through)
		last := errors.Is(err, pgx.ErrNoRows)
		if err != nil && !last {
			return nil, err
		}
		if _, err := tx.Exec(ctx, `
			INSERT INTO footfall_base_customers (shard, generation, id, value)
			SELECT shard, $2, id, value FROM footfall_customers
			WHERE shard = $1 AND id > $3 AND ($5 OR id <= $4)`, shard, generation, after, through, last); err != nil {
			return nil, err
		}
		if last {
			return meta, nil
		}
		after = through
	}
}

// deleteBases deletes the customers of all generations below one, a bounded number at a time.
func deleteBases(ctx context.Context, conn *connection, shard int, below int64) error {
	for {
		tag, err := conn.Exec(ctx, `
			DELETE FROM footfall_base_customers WHERE (shard, generation, id) IN (
				SELECT shard, generation, id FROM footfall_base_customers
				WHERE shard = $1 AND generation < $2 ORDER BY generation, id LIMIT $3)`, shard, below, baseRows)
		if err != nil || tag.RowsAffected() == 0 {
			return err
		}
	}
}

// Base implements store.BaseReader.
func (s *Store) Base(ctx context.Context, shard int) (generation uint64, meta *footfallv1.CheckpointMeta, err error) {
	generation, meta, _, err = s.base(ctx, shard)
	return generation, meta, err
}

// base returns the metas of the base snapshot and of the last checkpoint; nil for a missing one.
func (s *Store) base(ctx context.Context, shard int) (generation uint64, base, checkpoint *footfallv1.CheckpointMeta, err error) {
	db, err := s.databaseOf(shard)
	if err != nil {
		return 0, nil, nil, err
	}
	err = db.retry(ctx, db.pool, func(ctx context.Context, conn *connection, _ int) error {
		generation, base, checkpoint = 0, nil, nil
		rows, err := conn.Query(ctx, `
			SELECT coalesce(b.generation, 0), b.meta, c.meta FROM footfall_checkpoints c
			LEFT JOIN footfall_bases b ON b.shard = c.shard WHERE c.shard = $1`, shard)
		if err != nil {
			return err
		}
		var baseMeta, checkpointMeta pgtype.DriverBytes
		_, err = pgx.ForEachRow(rows, []any{&generation, &baseMeta, &checkpointMeta}, func() (err error) {
			if base, err = decodeMeta(shard, baseMeta, "base snapshot"); err != nil {
				return err
			}
			checkpoint, err = decodeMeta(shard, checkpointMeta, "checkpoint")
			return err
		})
		return err
	})
	return generation, base, checkpoint, err
}

// ScanBase implements store.BaseReader.
func (s *Store) ScanBase(ctx context.Context, shard int, generation uint64, after string, limit int) ([]messages.CustomerRecord, error) {
	db, err := s.databaseOf(shard)
	if err != nil {
		return nil, err
	}
	return s.scan(shard, after, limit, func(p *page) error {
		return db.retry(ctx, db.pool, func(ctx context.Context, conn *connection, _ int) error {
			p.begin()
			rows, err := conn.Query(ctx, `
				SELECT c.id, c.value FROM footfall_bases b
				LEFT JOIN LATERAL (
					SELECT id, value FROM footfall_base_customers
					WHERE shard = b.shard AND generation = b.generation AND id > $3 ORDER BY id LIMIT $4
				) c ON true WHERE b.shard = $1 AND b.generation = $2`,
				shard, bigint(generation), []byte(p.after), p.rows)
			if err != nil {
				return err
			}
			tag, err := pgx.ForEachRow(rows, []any{&p.id, &p.stored}, p.each)
			if err == nil && tag.RowsAffected() == 0 {
				return store.ErrBaseReplaced
			}
			return err
		})
	})
}

// NeededFrom implements store.BaseWriter.
func (s *Store) NeededFrom(ctx context.Context, shard int) (uint64, error) {
	_, base, checkpoint, err := s.base(ctx, shard)
	next := min(base.GetNextOffset(), checkpoint.GetNextOffset())
	// The log verifies a position by the checksum of the message before it.
	return next - min(next, 1), err
}
