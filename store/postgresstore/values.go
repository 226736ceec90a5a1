package postgresstore

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgtype"

	"footfall/messages"
)

// checkValues fails for values that cannot be stored.
func checkValues(shard int, values []messages.ShardValue) error {
	for i := range values {
		if values[i].Name == "" {
			return fmt.Errorf("store shard %d: value %d has no name", shard, i)
		}
	}
	return nil
}

// values sends changes of a shard's values. If a name occurs twice, the last value counts.
func (w *batchSender) values(shard int, values []messages.ShardValue) {
	// In order of name, so that two transactions cannot deadlock.
	values = slices.Clone(values)
	slices.Reverse(values)
	byName := func(a, b messages.ShardValue) int { return strings.Compare(a.Name, b.Name) }
	slices.SortStableFunc(values, byName)
	values = slices.CompactFunc(values, func(a, b messages.ShardValue) bool { return a.Name == b.Name })

	var names, bodies, deleted [][]byte
	size := 0
	for i := range values {
		name := []byte(values[i].Name)
		if len(values[i].Body) == 0 {
			deleted = append(deleted, name)
			continue
		}
		names, bodies = append(names, name), append(bodies, withChecksum(valueKind, shard, name, values[i].Body))
		size += len(name) + len(values[i].Body)
	}
	if len(names) > 0 {
		w.queue(size, `
			INSERT INTO footfall_values (shard, name, body) SELECT $1, u.name, u.body FROM unnest($2::bytea[], $3::bytea[]) AS u(name, body)
			ON CONFLICT (shard, name) DO UPDATE SET body = excluded.body`, shard, names, bodies)
	}
	if len(deleted) > 0 {
		w.queue(0, `DELETE FROM footfall_values WHERE shard = $1 AND name = ANY($2::bytea[])`, shard, deleted)
	}
}

// PutValues implements store.ValueStore. It does not wait for a checkpoint that is being written.
func (s *Store) PutValues(ctx context.Context, shard int, epoch uint64, values []messages.ShardValue) error {
	if err := checkValues(shard, values); err != nil {
		return err
	}
	chained, err := s.beginWrite(ctx, shard, epoch, appendChain)
	if err != nil {
		return err
	}
	err = s.inTx(ctx, shard, lockShared, chained.guard(func(ctx context.Context, tx pgx.Tx, _ *shardRow, _ int) error {
		w := batchSender{tx: tx}
		w.writeNumbers(chained)
		w.values(shard, values)
		return w.flush(ctx)
	}))
	chained.end(err, appended{values: values})
	return err
}

// Values implements store.ValueStore.
func (s *Store) Values(ctx context.Context, shard int, epoch uint64, prefix, after string, limit int) (out []messages.ShardValue, err error) {
	var name, body pgtype.DriverBytes
	end := prefix + "\xff" // no text has this byte
	err = s.readFenced(ctx, shard, epoch, `
		SELECT `+fenceColumns+`, v.name, v.body FROM footfall_shards s
		LEFT JOIN LATERAL (
			SELECT name, body FROM footfall_values
			WHERE shard = s.shard AND name >= $2 AND name < $3 AND name > $4 ORDER BY name LIMIT $5
		) v ON true WHERE s.shard = $1`,
		[]any{[]byte(prefix), []byte(end), []byte(after), limit}, []any{&name, &body}, func() { out = nil }, func() error {
			if name == nil {
				return nil
			}
			v, err := verify(valueKind, shard, name, body, func() string { return fmt.Sprintf("store shard %d value %q", shard, []byte(name)) })
			if err != nil {
				return err
			}
			out = append(out, messages.ShardValue{Name: string(name), Body: slices.Clone(v)})
			return nil
		})
	return out, err
}
