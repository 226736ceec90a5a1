package postgresstore

import (
	"context"
	"fmt"
	"unsafe"

	"github.com/jackc/pgx/v5/pgtype"
	"google.golang.org/protobuf/proto"

	"footfall/messages"
	"footfall/messages/footfallv1"
)

// Load implements store.CheckpointReader.
func (s *Store) Load(ctx context.Context, shard int, epoch uint64) (meta *footfallv1.CheckpointMeta, err error) {
	var stored pgtype.DriverBytes
	err = s.readFenced(ctx, shard, epoch, `
		SELECT `+fenceColumns+`, c.meta FROM footfall_shards s
		LEFT JOIN footfall_checkpoints c ON c.shard = s.shard WHERE s.shard = $1`,
		nil, []any{&stored}, func() { meta = nil }, func() (err error) {
			meta, err = decodeMeta(shard, stored, "checkpoint")
			return err
		})
	return meta, err
}

// decodeMeta decodes a stored meta, or nil if stored is nil.
func decodeMeta(shard int, stored []byte, of string) (*footfallv1.CheckpointMeta, error) {
	if stored == nil {
		return nil, nil
	}
	subject := fmt.Sprintf("store shard %d %s", shard, of)
	v, err := verify(metaKind, shard, nil, stored, func() string { return subject })
	if err != nil {
		return nil, err
	}
	meta := &footfallv1.CheckpointMeta{}
	if err := proto.Unmarshal(v, meta); err != nil {
		return nil, &messages.CorruptError{What: subject, Reason: err.Error()}
	}
	return meta, nil
}

// Get implements store.CheckpointReader.
func (s *Store) Get(ctx context.Context, shard int, epoch uint64, ids []string) ([][]byte, error) {
	out := make([][]byte, len(ids))
	first := make(map[string]int, len(ids)) // the first index of each ID
	keys := make([][]byte, 0, len(ids))
	for i, id := range ids {
		if _, ok := first[id]; !ok {
			first[id] = i
			keys = append(keys, []byte(id))
		}
	}
	var id, stored pgtype.DriverBytes
	var buf chunk
	hits := 0
	err := s.readFenced(ctx, shard, epoch, `
		SELECT `+fenceColumns+`, c.id, c.value FROM footfall_shards s
		LEFT JOIN LATERAL (
			SELECT c.id, c.value FROM unnest($2::bytea[]) AS u(id)
			JOIN footfall_customers c ON c.shard = s.shard AND c.id = u.id
		) c ON true WHERE s.shard = $1`,
		[]any{keys}, []any{&id, &stored}, func() { clear(out); hits = 0 }, func() error {
			if id == nil {
				return nil
			}
			v, err := decodeCustomer(&buf, shard, id, stored)
			if err != nil {
				return err
			}
			out[first[string(id)]] = v
			return nil
		})
	if err != nil {
		return nil, err
	}
	for i, id := range ids {
		if value := out[first[id]]; value != nil {
			out[i] = value
			hits++
		}
	}
	s.gets.Add(uint64(len(ids)))
	s.hits.Add(uint64(hits))
	return out, nil
}

// chunk holds the IDs and values that a read returns, so that they need few allocations.
type chunk []byte

// take returns n unused bytes. If the chunk is full, it begins a new one, so that earlier results do
// not move.
func (c *chunk) take(n int) []byte {
	const minSize, maxSize = 1 << 10, 64 << 10 // most calls of Get read one customer
	if cap(*c)-len(*c) < n {
		*c = make([]byte, 0, max(n, min(max(4*cap(*c), minSize), maxSize)))
	}
	at := len(*c)
	*c = (*c)[:at+n]
	return (*c)[at : at+n : at+n]
}

// Scan implements store.CheckpointReader.
func (s *Store) Scan(ctx context.Context, shard int, epoch uint64, after string, limit int) ([]messages.CustomerRecord, error) {
	return s.scan(shard, after, limit, func(p *page) error {
		return s.readFenced(ctx, shard, epoch, `
			SELECT `+fenceColumns+`, c.id, c.value FROM footfall_shards s
			LEFT JOIN LATERAL (
				SELECT id, value FROM footfall_customers
				WHERE shard = s.shard AND id > $2 ORDER BY id LIMIT $3
			) c ON true WHERE s.shard = $1`,
			[]any{[]byte(p.after), p.rows}, []any{&p.id, &p.stored}, p.begin, p.each)
	})
}

// page is one query of a scan. rows is the estimated number of customers that reach the limit.
type page struct {
	after string
	rows  int
	// The query scans each row into id and stored. It calls begin before the first row of each
	// attempt, and each after every row.
	id, stored pgtype.DriverBytes
	begin      func()
	each       func() error
}

// scan calls read for one page after another until the limit or the end is reached.
func (s *Store) scan(shard int, after string, limit int, read func(*page) error) ([]messages.CustomerRecord, error) {
	var (
		out  []messages.CustomerRecord
		buf  chunk
		size int
	)
	for {
		var (
			done  = len(out)
			bytes = size
			got   int
		)
		p := &page{after: after, rows: s.estimateRows(limit - size)}
		p.begin = func() { out, size, got = out[:done], bytes, 0 }
		p.each = func() error {
			if p.id == nil {
				return nil
			}
			got++
			if size > limit {
				return nil // the estimate was too high
			}
			v, err := decodeCustomer(&buf, shard, p.id, p.stored)
			if err != nil {
				return err
			}
			id := buf.take(len(p.id))
			copy(id, p.id)
			r := messages.CustomerRecord{ID: unsafe.String(unsafe.SliceData(id), len(id)), Value: v}
			if len(out) > 0 && r.ID <= out[len(out)-1].ID {
				return &messages.CorruptError{What: fmt.Sprintf("store shard %d customers", shard), Reason: fmt.Sprintf("%q comes after %q", r.ID, out[len(out)-1].ID)}
			}
			out = append(out, r)
			size += len(v)
			return nil
		}
		if err := read(p); err != nil {
			return nil, err
		}
		if got < p.rows || size > limit {
			s.updateEstimate(out, size)
			s.scanned.Add(uint64(len(out)))
			return out, nil
		}
		after = out[len(out)-1].ID
	}
}

// estimateRows estimates how many customers have values of that many bytes together.
func (s *Store) estimateRows(bytes int) int {
	const maximum = 20_000
	return min(max(bytes, 0)/int(s.valueBytes.Load())+2, maximum)
}

// updateEstimate updates the estimated size of a value from the result of a scan.
func (s *Store) updateEstimate(found []messages.CustomerRecord, size int) {
	const minimum = 100
	if len(found) >= minimum {
		s.valueBytes.Store(int64(max(size/len(found), 16)))
	}
}
