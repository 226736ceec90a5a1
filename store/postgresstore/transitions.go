package postgresstore

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"
	"strings"
	"sync"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgtype"

	"footfall/messages"
)

// AppendTransitions implements store.TransitionStore. If the answer to a commit is lost, the
// next attempt writes the same rows again; one that was deleted meanwhile comes back then.
func (s *Store) AppendTransitions(ctx context.Context, batches []messages.ShardTransitions) []error {
	errs := make([]error, len(batches))
	byDatabase := make([][]int, len(s.databases))
	for i := range batches {
		db, err := s.databaseOf(batches[i].Shard)
		if err == nil {
			err = checkTransitions(&batches[i])
		}
		if errs[i] = err; err == nil {
			byDatabase[db.index] = append(byDatabase[db.index], i)
		}
	}
	var wg sync.WaitGroup
	for d, indexes := range byDatabase {
		if len(indexes) == 0 {
			continue
		}
		wg.Go(func() {
			err := s.appendTransitions(ctx, s.databases[d], batches, indexes, errs)
			for _, i := range indexes {
				if err != nil {
					errs[i] = err // nothing was written
				}
			}
		})
	}
	wg.Wait()
	return errs
}

// checkTransitions fails for rows that cannot be stored.
func checkTransitions(t *messages.ShardTransitions) error {
	for i := range t.Rows {
		switch seq := t.Rows[i].Seq; {
		case seq == 0:
			return fmt.Errorf("store shard %d: transition %d has no sequence: sequences start at 1", t.Shard, i)
		case seq > math.MaxInt64:
			return fmt.Errorf("store shard %d: transition %d has sequence %d: the highest is %d", t.Shard, i, seq, int64(math.MaxInt64))
		}
	}
	for i := range t.Deliveries {
		if t.Deliveries[i].Destination == "" {
			return fmt.Errorf("store shard %d: delivery %d names no destination", t.Shard, i)
		}
	}
	return nil
}

// appendTransitions writes the batches with the given indexes, which belong to one database, in one
// transaction. It leaves out batches that fail their fence, and sets their errors.
func (s *Store) appendTransitions(ctx context.Context, db *database, batches []messages.ShardTransitions, indexes []int, errs []error) (err error) {
	// Batches of the same shard and epoch form one write.
	type shardWrite struct {
		*chainWrite
		indexes []int
		content appended
		err     error
	}
	var writes []*shardWrite
	defer func() {
		for _, w := range writes {
			w.end(cmp.Or(err, w.err), w.content)
			for _, i := range w.indexes {
				errs[i] = w.err
			}
		}
	}()
	// All callers begin their writes in the same order, so they cannot deadlock.
	compare := func(a, b int) int {
		return cmp.Or(cmp.Compare(batches[a].Shard, batches[b].Shard), cmp.Compare(batches[a].Epoch, batches[b].Epoch))
	}
	slices.SortStableFunc(indexes, compare)
	var shards []int32
	for n, i := range indexes {
		b := &batches[i]
		if n == 0 || compare(indexes[n-1], i) != 0 {
			chained, err := s.beginWrite(ctx, b.Shard, b.Epoch, appendChain)
			if err != nil {
				return err
			}
			writes, shards = append(writes, &shardWrite{chainWrite: chained}), append(shards, int32(b.Shard))
		}
		w := writes[len(writes)-1]
		w.indexes = append(w.indexes, i)
		w.content.rows, w.content.deliveries = append(w.content.rows, b.Rows...), append(w.content.deliveries, b.Deliveries...)
	}
	return db.retry(ctx, db.pool, func(ctx context.Context, conn *connection, try int) error {
		lock := lockShared
		if try > 0 {
			lock = lockExclusive
		}
		return conn.inTx(ctx, pgx.ReadCommitted, func(tx pgx.Tx) error {
			stored, err := lockShards(ctx, tx, shards, lock)
			if err != nil {
				return err
			}
			var rows transitionRows
			var accepted []*chainWrite
			for _, w := range writes {
				if w.err = w.check(stored[w.shard]); w.err == nil {
					rows.add(&messages.ShardTransitions{Shard: w.shard, Rows: w.content.rows, Deliveries: w.content.deliveries})
					accepted = append(accepted, w.chainWrite)
				}
			}
			sender := batchSender{tx: tx}
			sender.writeNumbers(accepted...)
			sender.transitions(&rows)
			return sender.flush(ctx)
		})
	})
}

// lockShards locks the rows of shards. The result lacks shards that were never acquired.
func lockShards(ctx context.Context, tx pgx.Tx, shards []int32, l rowLock) (map[int]storedFence, error) {
	columns := strings.ReplaceAll(fenceColumns, "$1", "s.shard")
	rows, err := tx.Query(ctx, `SELECT `+columns+`, s.shard FROM footfall_shards s WHERE s.shard = ANY($1) ORDER BY s.shard `+string(l), shards)
	if err != nil {
		return nil, err
	}
	found := make(map[int]storedFence, len(shards))
	var shard int
	var stored storedFence
	_, err = pgx.ForEachRow(rows, append(stored.columns(), &shard), func() error {
		found[shard] = stored
		return nil
	})
	return found, err
}

// transitionRows holds the rows of a transaction. If a key occurs twice, the last row counts.
type transitionRows struct {
	transitions, deliveries []transitionRow
}

// transitionRow is a row of footfall_transitions or footfall_deliveries.
type transitionRow struct {
	shard       int32
	seq         int64
	destination string
	body        []byte // nil: delete the row
}

func (r *transitionRows) add(b *messages.ShardTransitions) {
	for i := range b.Rows {
		seq := b.Rows[i].Seq
		r.transitions = append(r.transitions, transitionRow{
			shard: int32(b.Shard), seq: int64(seq), body: withChecksum(transitionKind, b.Shard, numberKey(seq), b.Rows[i].Body),
		})
	}
	for i := range b.Deliveries {
		d := &b.Deliveries[i]
		row := transitionRow{shard: int32(b.Shard), destination: d.Destination}
		if len(d.Body) > 0 {
			row.body = withChecksum(deliveryKind, b.Shard, []byte(d.Destination), d.Body)
		}
		r.deliveries = append(r.deliveries, row)
	}
}

// lastOfEach returns the last row of each key, in order of key, so that two transactions cannot
// deadlock.
func lastOfEach(rows []transitionRow) []transitionRow {
	compare := func(a, b transitionRow) int {
		return cmp.Or(cmp.Compare(a.shard, b.shard), cmp.Compare(a.seq, b.seq), cmp.Compare(a.destination, b.destination))
	}
	slices.Reverse(rows)
	slices.SortStableFunc(rows, compare)
	return slices.CompactFunc(rows, func(a, b transitionRow) bool { return compare(a, b) == 0 })
}

// transitions queues the statements that write transitions and deliveries.
func (w *batchSender) transitions(r *transitionRows) {
	if rows := lastOfEach(r.transitions); len(rows) > 0 {
		var shards []int32
		var seqs []int64
		var bodies [][]byte
		for _, row := range rows {
			shards, seqs, bodies = append(shards, row.shard), append(seqs, row.seq), append(bodies, row.body)
		}
		w.queue(0, `
			INSERT INTO footfall_transitions (shard, seq, body)
			SELECT u.shard, u.seq, u.body FROM unnest($1::int[], $2::bigint[], $3::bytea[]) AS u(shard, seq, body)
			ON CONFLICT (shard, seq) DO UPDATE SET body = excluded.body`, shards, seqs, bodies)
	}
	var put, deleted struct {
		shards               []int32
		destinations, bodies [][]byte
	}
	for _, row := range lastOfEach(r.deliveries) {
		into := &put
		if row.body == nil {
			into = &deleted
		}
		into.shards, into.destinations, into.bodies = append(into.shards, row.shard), append(into.destinations, []byte(row.destination)), append(into.bodies, row.body)
	}
	if len(put.shards) > 0 {
		w.queue(0, `
			INSERT INTO footfall_deliveries (shard, destination, body)
			SELECT u.shard, u.destination, u.body FROM unnest($1::int[], $2::bytea[], $3::bytea[]) AS u(shard, destination, body)
			ON CONFLICT (shard, destination) DO UPDATE SET body = excluded.body`, put.shards, put.destinations, put.bodies)
	}
	if len(deleted.shards) > 0 {
		w.queue(0, `
			DELETE FROM footfall_deliveries WHERE (shard, destination) IN (
				SELECT u.shard, u.destination FROM unnest($1::int[], $2::bytea[]) AS u(shard, destination))`, deleted.shards, deleted.destinations)
	}
}

// Transitions implements store.TransitionReader.
func (s *Store) Transitions(ctx context.Context, shard int, epoch, after uint64, limit int) (out []messages.TransitionRow, err error) {
	var seq pgtype.Int8
	var body pgtype.DriverBytes
	err = s.readFenced(ctx, shard, epoch, `
		SELECT `+fenceColumns+`, o.seq, o.body FROM footfall_shards s
		LEFT JOIN LATERAL (
			SELECT seq, body FROM footfall_transitions
			WHERE shard = s.shard AND seq > $2 ORDER BY seq LIMIT $3
		) o ON true WHERE s.shard = $1`,
		[]any{bigint(after), limit}, []any{&seq, &body}, func() { out = nil }, func() error {
			if !seq.Valid {
				return nil
			}
			v, err := verify(transitionKind, shard, numberKey(uint64(seq.Int64)), body, func() string {
				return fmt.Sprintf("store shard %d transition %d", shard, seq.Int64)
			})
			if err != nil {
				return err
			}
			out = append(out, messages.TransitionRow{Seq: uint64(seq.Int64), Body: slices.Clone(v)})
			return nil
		})
	return out, err
}

// DeleteTransitions implements store.TransitionStore.
func (s *Store) DeleteTransitions(ctx context.Context, shard int, epoch, through uint64) error {
	f := s.newWriteFence(shard, epoch)
	return s.inTx(ctx, shard, lockShared, f.guard(func(ctx context.Context, tx pgx.Tx, _ *shardRow, _ int) error {
		_, err := tx.Exec(ctx, `DELETE FROM footfall_transitions WHERE shard = $1 AND seq <= $2`, shard, bigint(through))
		return err
	}))
}

// Deliveries implements store.TransitionReader.
func (s *Store) Deliveries(ctx context.Context, shard int, epoch uint64) (out []messages.DeliveryRow, err error) {
	var destination, body pgtype.DriverBytes
	err = s.readFenced(ctx, shard, epoch, `
		SELECT `+fenceColumns+`, d.destination, d.body FROM footfall_shards s
		LEFT JOIN LATERAL (
			SELECT destination, body FROM footfall_deliveries WHERE shard = s.shard ORDER BY destination
		) d ON true WHERE s.shard = $1`,
		nil, []any{&destination, &body}, func() { out = nil }, func() error {
			if destination == nil {
				return nil
			}
			v, err := verify(deliveryKind, shard, destination, body, func() string {
				return fmt.Sprintf("store shard %d delivery to %q", shard, []byte(destination))
			})
			if err != nil {
				return err
			}
			out = append(out, messages.DeliveryRow{Destination: string(destination), Body: slices.Clone(v)})
			return nil
		})
	return out, err
}

// checkDue fails for due times that cannot be stored.
func checkDue(c *messages.Checkpoint) error {
	for i := range c.Due {
		if c.Due[i].At <= 0 {
			return fmt.Errorf("store shard %d: due moment %d is %d: it must be above 0", c.Shard, i, c.Due[i].At)
		}
	}
	return nil
}

// due sends the due times of a checkpoint.
func (w *batchSender) due(c *messages.Checkpoint) {
	if c.DueThrough > 0 {
		w.queue(0, `DELETE FROM footfall_due WHERE shard = $1 AND at <= $2`, c.Shard, c.DueThrough)
	}
	if len(c.Due) == 0 {
		return
	}
	moments, ids, size := make([]int64, len(c.Due)), make([][]byte, len(c.Due)), 0
	for i := range c.Due {
		moments[i], ids[i] = c.Due[i].At, []byte(c.Due[i].ID)
		size += 8 + len(ids[i])
	}
	w.queue(size, `
		INSERT INTO footfall_due (shard, at, id) SELECT $1, u.at, u.id FROM unnest($2::bigint[], $3::bytea[]) AS u(at, id)
		ON CONFLICT (shard, at, id) DO NOTHING`, c.Shard, moments, ids)
}

// Due implements store.CheckpointReader.
func (s *Store) Due(ctx context.Context, shard int, epoch uint64, until int64, after messages.DueCustomer, limit int) (out []messages.DueCustomer, err error) {
	var at pgtype.Int8
	var id pgtype.DriverBytes
	err = s.readFenced(ctx, shard, epoch, `
		SELECT `+fenceColumns+`, d.at, d.id FROM footfall_shards s
		LEFT JOIN LATERAL (
			SELECT at, id FROM footfall_due
			WHERE shard = s.shard AND (at, id) > ($2, $3) AND at <= $4 ORDER BY at, id LIMIT $5
		) d ON true WHERE s.shard = $1`,
		[]any{after.At, []byte(after.ID), until, limit}, []any{&at, &id}, func() { out = nil }, func() error {
			if at.Valid {
				out = append(out, messages.DueCustomer{At: at.Int64, ID: string(id)})
			}
			return nil
		})
	return out, err
}
