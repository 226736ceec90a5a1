package postgresstore

import (
	"context"
	"fmt"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgtype"
	"google.golang.org/protobuf/proto"

	"footfall/messages"
	"footfall/messages/footfallv1"
)

// deadCounts counts the dead letters of a shard, and records which ones were already written. It
// is part of the shard's row, and only a transaction that has locked that row uses it.
//
// Invariants:
//  1. A shard writes its dead letters in log order. So one at next or later is new, and one before
//     next was written earlier; the store ignores it, even if it dropped or removed it since.
//  2. One transaction writes next, the dead letters before it, and the checkpoint that covers them.
//     So a shard that replays its log from a checkpoint produces only dead letters that were never
//     durable.
type deadCounts struct {
	kept, bytes, dropped uint64
	// next is the position after the last dead letter written: the columns floor_offset and
	// floor_index.
	next messages.Position
}

func (c *deadCounts) over(s *Store) bool {
	return c.kept > s.options.deadLetters || c.bytes > s.options.deadLetterBytes
}

func (c *deadCounts) drop(size int) {
	c.kept--
	c.bytes -= uint64(size)
	c.dropped++
}

func deadKey(at messages.Position) []byte { return numberKey(at.Offset, uint64(at.Index)) }

const updateCounts = `
	UPDATE footfall_shards SET dead_kept = $2, dead_bytes = $3, dead_dropped = $4, floor_offset = $5, floor_index = $6
	WHERE shard = $1`

func (c *deadCounts) update(shard int) []any {
	return []any{shard, c.kept, c.bytes, c.dropped, c.next.Offset, c.next.Index}
}

// addDeadLetters sends the dead letters that are new, drops the oldest beyond the bounds, and
// returns the counts after that.
func (s *Store) addDeadLetters(ctx context.Context, tx pgx.Tx, w *batchSender, shard int, c deadCounts, dead []messages.DeadLetter) (deadCounts, error) {
	type entry struct {
		at   messages.Position
		body []byte
	}
	var fresh []entry
	for i := range dead {
		l := &dead[i]
		if l.Position.Before(c.next) {
			continue
		}
		c.next = messages.Position{Offset: l.Position.Offset, Index: l.Position.Index + 1}
		v, err := proto.Marshal(l.Proto(shard))
		if err != nil {
			return c, fmt.Errorf("store shard %d: dead letter at %d/%d: %w", shard, l.Position.Offset, l.Position.Index, err)
		}
		fresh = append(fresh, entry{l.Position, v})
		c.kept++
		c.bytes += uint64(len(v))
	}
	if len(fresh) == 0 {
		return c, nil
	}
	if err := s.dropDeadLetters(ctx, tx, shard, &c); err != nil {
		return c, err
	}
	var offsets, events []int64
	var bodies [][]byte
	size := 0
	for _, e := range fresh {
		if c.over(s) {
			c.drop(len(e.body))
			continue
		}
		offsets, events = append(offsets, bigint(e.at.Offset)), append(events, int64(e.at.Index))
		bodies = append(bodies, withChecksum(deadKind, shard, deadKey(e.at), e.body))
		size += sumLen + len(e.body)
	}
	w.queue(size, `
		INSERT INTO footfall_dead_letters (shard, message, event, body)
		SELECT $1, u.message, u.event, u.body FROM unnest($2::bigint[], $3::bigint[], $4::bytea[]) AS u(message, event, body)`,
		shard, offsets, events, bodies)
	w.queue(0, updateCounts, c.update(shard)...)
	return c, nil
}

// dropDeadLetters deletes the oldest stored dead letters until the counts are within the bounds or
// none is left.
func (s *Store) dropDeadLetters(ctx context.Context, tx pgx.Tx, shard int, c *deadCounts) error {
	for c.over(s) {
		rows, err := tx.Query(ctx, `
			SELECT message, event, octet_length(body) FROM footfall_dead_letters
			WHERE shard = $1 ORDER BY message, event LIMIT 1000`, shard)
		if err != nil {
			return err
		}
		var message, event int64
		var size, found int
		var last [2]int64
		_, err = pgx.ForEachRow(rows, []any{&message, &event, &size}, func() error {
			if c.over(s) {
				found++
				c.drop(size - sumLen)
				last = [2]int64{message, event}
			}
			return nil
		})
		if err != nil || found == 0 {
			return err
		}
		if _, err := tx.Exec(ctx, `DELETE FROM footfall_dead_letters WHERE shard = $1 AND (message, event) <= ($2, $3)`,
			shard, last[0], last[1]); err != nil {
			return err
		}
	}
	return nil
}

// DeadLetters implements store.DeadLetterStore.
func (s *Store) DeadLetters(ctx context.Context, shard int, from messages.Position, limit int) (out []messages.DeadLetter, err error) {
	db, err := s.databaseOf(shard)
	if err != nil {
		return nil, err
	}
	err = db.retry(ctx, db.pool, func(ctx context.Context, conn *connection, _ int) error {
		out = nil
		rows, err := conn.Query(ctx, `
			SELECT message, event, body FROM footfall_dead_letters
			WHERE shard = $1 AND (message, event) >= ($2, $3) ORDER BY message, event LIMIT $4`,
			shard, bigint(from.Offset), from.Index, limit)
		if err != nil {
			return err
		}
		var at messages.Position
		var body pgtype.DriverBytes
		_, err = pgx.ForEachRow(rows, []any{&at.Offset, &at.Index, &body}, func() error {
			l, err := decodeDeadLetter(shard, at, body)
			out = append(out, l)
			return err
		})
		return err
	})
	if err != nil {
		return nil, err
	}
	return out, nil
}

func decodeDeadLetter(shard int, at messages.Position, stored []byte) (messages.DeadLetter, error) {
	subject := func() string { return fmt.Sprintf("store shard %d dead letter at %d/%d", shard, at.Offset, at.Index) }
	v, err := verify(deadKind, shard, deadKey(at), stored, subject)
	if err != nil {
		return messages.DeadLetter{}, err
	}
	var l footfallv1.DeadLetter
	if err := proto.Unmarshal(v, &l); err != nil {
		return messages.DeadLetter{}, &messages.CorruptError{What: subject(), Reason: err.Error()}
	}
	return messages.DeadLetterOf(&l), nil
}

// RemoveDeadLetters implements store.DeadLetterStore.
func (s *Store) RemoveDeadLetters(ctx context.Context, shard int, positions []messages.Position) error {
	offsets, events := make([]int64, len(positions)), make([]int64, len(positions))
	for i, at := range positions {
		offsets[i], events[i] = bigint(at.Offset), int64(at.Index)
	}
	return s.inTx(ctx, shard, lockWrite, func(ctx context.Context, tx pgx.Tx, row *shardRow, _ int) error {
		if row == nil || len(positions) == 0 {
			return nil
		}
		rows, err := tx.Query(ctx, `
			DELETE FROM footfall_dead_letters WHERE shard = $1
			AND (message, event) IN (SELECT u.message, u.event FROM unnest($2::bigint[], $3::bigint[]) AS u(message, event))
			RETURNING octet_length(body)`, shard, offsets, events)
		if err != nil {
			return err
		}
		var size int
		removed, err := pgx.ForEachRow(rows, []any{&size}, func() error {
			row.dead.kept--
			row.dead.bytes -= uint64(size - sumLen)
			return nil
		})
		if err != nil || removed.RowsAffected() == 0 {
			return err
		}
		_, err = tx.Exec(ctx, updateCounts, row.dead.update(shard)...)
		return err
	})
}

// DeadLetterCounts implements store.DeadLetterStore.
func (s *Store) DeadLetterCounts(ctx context.Context, shard int) (kept, dropped uint64, err error) {
	db, err := s.databaseOf(shard)
	if err != nil {
		return 0, 0, err
	}
	err = db.retry(ctx, db.pool, func(ctx context.Context, conn *connection, _ int) error {
		kept, dropped = 0, 0
		rows, err := conn.Query(ctx, `SELECT dead_kept, dead_dropped FROM footfall_shards WHERE shard = $1`, shard)
		if err != nil {
			return err
		}
		_, err = pgx.ForEachRow(rows, []any{&kept, &dropped}, func() error { return nil })
		return err
	})
	return kept, dropped, err
}
