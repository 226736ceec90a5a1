package postgresstore

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5"
	"github.com/klauspost/compress/s2"
	"google.golang.org/protobuf/proto"

	"footfall/messages"
)

// sendBytes is the approximate size of a batch of statements.
const sendBytes = 2 << 20

// Checkpoint implements store.CheckpointWriter. If the answer to the commit is lost, the next
// attempt reads whether the commit succeeded, so the checkpoint is written once.
func (s *Store) Checkpoint(ctx context.Context, c *messages.Checkpoint) error {
	if c.Meta == nil {
		return fmt.Errorf("store shard %d: the checkpoint has no meta", c.Shard)
	}
	meta, err := proto.Marshal(c.Meta)
	if err != nil {
		return fmt.Errorf("store shard %d: checkpoint meta: %w", c.Shard, err)
	}
	if err := checkDue(c); err != nil {
		return err
	}
	if err := checkValues(c.Shard, c.Values); err != nil {
		return err
	}
	order, size, err := sortCustomers(c)
	if err != nil {
		return err
	}
	chained, err := s.beginWrite(ctx, c.Shard, c.Epoch, checkpointChain)
	if err != nil {
		return err
	}
	write := rand.Int64()
	var dropped uint64
	err = s.inTx(ctx, c.Shard, lockWrite, chained.guard(func(ctx context.Context, tx pgx.Tx, row *shardRow, try int) error {
		if try > 0 {
			switch stored, err := lastWrite(ctx, tx, c.Shard); {
			case err != nil:
				return err
			case stored == write:
				s.replayed.Add(1)
				return nil
			}
		}
		w := batchSender{tx: tx}
		if err := w.customers(ctx, c, order); err != nil {
			return err
		}
		dead, err := s.addDeadLetters(ctx, tx, &w, c.Shard, row.dead, c.Dead)
		if err != nil {
			return err
		}
		dropped = dead.dropped - row.dead.dropped
		w.queue(len(meta), `
			INSERT INTO footfall_checkpoints (shard, write_id, meta) VALUES ($1, $2, $3)
			ON CONFLICT (shard) DO UPDATE SET write_id = excluded.write_id, meta = excluded.meta`,
			c.Shard, write, withChecksum(metaKind, c.Shard, nil, meta))
		w.writeNumbers(chained)
		w.due(c)
		w.values(c.Shard, c.Values)
		if c.Release {
			w.queue(0, release, c.Shard)
		}
		return w.flush(ctx)
	}))
	chained.end(err, appended{})
	if err != nil {
		return err
	}
	s.checkpoints.Add(1)
	s.customers.Add(uint64(len(c.Customers)))
	s.bytes.Add(uint64(size))
	s.deadDropped.Add(dropped)
	return nil
}

// lastWrite returns the write ID of the shard's last checkpoint; 0 before the first.
func lastWrite(ctx context.Context, tx pgx.Tx, shard int) (write int64, err error) {
	rows, err := tx.Query(ctx, `SELECT write_id FROM footfall_checkpoints WHERE shard = $1`, shard)
	if err != nil {
		return 0, err
	}
	_, err = pgx.ForEachRow(rows, []any{&write}, func() error { return nil })
	return write, err
}

// sortCustomers returns the indexes of the customers in order of ID, so that the database passes
// through its index once. If an ID occurs twice, the last customer counts.
func sortCustomers(c *messages.Checkpoint) (order []int32, size int, err error) {
	order = make([]int32, len(c.Customers))
	for i := range c.Customers {
		r := &c.Customers[i]
		if r.ID == "" {
			return nil, 0, fmt.Errorf("store shard %d: customer %d of the checkpoint has no ID", c.Shard, i)
		}
		order[i] = int32(i)
		size += len(r.ID) + len(r.Value)
	}
	slices.SortStableFunc(order, func(a, b int32) int { return strings.Compare(c.Customers[a].ID, c.Customers[b].ID) })
	kept := order[:0]
	for i, at := range order {
		if i+1 < len(order) && c.Customers[at].ID == c.Customers[order[i+1]].ID {
			continue
		}
		kept = append(kept, at)
	}
	return kept, size, nil
}

// batchSender sends the statements of a transaction in batches of about sendBytes. So a checkpoint
// needs few round trips and little memory.
type batchSender struct {
	tx    pgx.Tx
	batch pgx.Batch
	bytes int
}

func (w *batchSender) queue(size int, sql string, args ...any) {
	w.batch.Queue(sql, args...)
	w.bytes += size
}

func (w *batchSender) flush(ctx context.Context) error {
	if w.batch.Len() == 0 {
		return nil
	}
	err := w.tx.SendBatch(ctx, &w.batch).Close()
	w.batch, w.bytes = pgx.Batch{}, 0
	return err
}

// customers sends the customers of a checkpoint.
func (w *batchSender) customers(ctx context.Context, c *messages.Checkpoint, order []int32) error {
	var deleted [][]byte
	for len(order) > 0 {
		// buf holds the values of a batch. It has its full size from the start, since the values
		// must not move.
		n, size := 0, 0
		for n < len(order) && size < sendBytes {
			size += sumLen + s2.MaxEncodedLen(len(c.Customers[order[n]].Value))
			n++
		}
		buf := make([]byte, 0, size)
		ids, values := make([][]byte, 0, n), make([][]byte, 0, n)
		for _, at := range order[:n] {
			r := &c.Customers[at]
			id := []byte(r.ID)
			if len(r.Value) == 0 {
				deleted = append(deleted, id)
				continue
			}
			from := len(buf)
			buf = appendCustomer(buf, c.Shard, id, r.Value)
			ids, values = append(ids, id), append(values, buf[from:len(buf):len(buf)])
		}
		order = order[n:]
		if len(ids) > 0 {
			w.queue(size, `
				INSERT INTO footfall_customers (shard, id, value)
				SELECT $1, u.id, u.value FROM unnest($2::bytea[], $3::bytea[]) AS u(id, value)
				ON CONFLICT (shard, id) DO UPDATE SET value = excluded.value`,
				c.Shard, ids, values)
		}
		if len(order) > 0 {
			if err := w.flush(ctx); err != nil {
				return err
			}
		}
	}
	if len(deleted) > 0 {
		w.queue(0, `DELETE FROM footfall_customers WHERE shard = $1 AND id = ANY($2::bytea[])`, c.Shard, deleted)
	}
	return nil
}
