package imports

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"slices"

	"github.com/cespare/xxhash/v2"

	"footfall/internal/datasets/spill"
	"footfall/internal/datasets/tables"
)

const (
	// joinMemory is the memory for joining the orders of files and cluster, in bytes.
	joinMemory = 128 << 20
	// maxBuckets bounds the buckets of a join, which take 9 bytes each.
	maxBuckets = 4 << 20
)

// buckets summarize the records of both sides by the hash of their order number, so that only the
// buckets that differ have to be joined.
type buckets struct {
	// sums has the fingerprints of the cluster's records less the files' ones. It is 0 if both
	// sides have the same orders, and nothing else.
	sums []uint64
	// inCluster is set if the cluster has a record.
	inCluster []bool
	// pending has the next changes. Applied together, their cache misses overlap.
	pending []bucketChange
	buffer  []byte
}

type bucketChange struct {
	index, sum uint64
	inCluster  bool
}

const maxPending = 256

func (b *buckets) indexOf(number string) uint64 {
	return xxhash.Sum64String(number) >> 32 * uint64(len(b.sums)) >> 32
}

func (b *buckets) add(number string, r *record) {
	n, sum := b.indexOf(number), uint64(0)
	if r.refund || r.state != counts { // the other side cannot cancel such a record
		sum = xxhash.Sum64(r.encode(b.buffer[:0]))
	} else {
		b.buffer = binary.LittleEndian.AppendUint64(binary.LittleEndian.AppendUint64(b.buffer[:0], uint64(r.at)), uint64(r.amount))
		b.buffer = appendText(appendText(appendText(b.buffer, r.id), r.customer), r.store)
		sum = xxhash.Sum64(b.buffer)
	}
	if r.origin == inFiles {
		sum = -sum
	}
	if b.pending = append(b.pending, bucketChange{n, sum, r.origin != inFiles}); len(b.pending) == maxPending {
		b.flush()
	}
}

func (b *buckets) flush() {
	for _, change := range b.pending {
		if b.sums[change.index] += change.sum; change.inCluster {
			b.inCluster[change.index] = true
		}
	}
	b.pending = b.pending[:0]
}

// join reconciles the records of the files with the cluster's, number by number. It groups only the
// records of buckets that both sides have, and that differ.
func (c *comparison) join(ctx context.Context, cluster *spill.List) (err error) {
	files := c.files.records
	if cluster.Len() == 0 {
		return c.eachRecord(ctx, files, func(_ string, r *record) error { c.reconcileRecords(r); return nil })
	}
	size := min(max(files.Len(), cluster.Len()), maxBuckets)
	b := buckets{sums: make([]uint64, size), inCluster: make([]bool, size), buffer: make([]byte, 0, 256)}
	for _, side := range []*spill.List{files, cluster} {
		if err := c.eachRecord(ctx, side, func(number string, r *record) error { b.add(number, r); return nil }); err != nil {
			return err
		}
	}
	b.flush()
	differ := slices.ContainsFunc(b.sums, func(sum uint64) bool { return sum != 0 })
	groups := tables.NewGroups(tables.GroupOptions{Dir: c.options.Dir, Memory: joinMemory})
	defer func() { err = errors.Join(err, groups.Close()) }()
	var twin record
	route := func(number string, r *record) error {
		switch n := b.indexOf(number); {
		case differ && !b.inCluster[n]:
			c.reconcileRecords(r)
		case differ && b.sums[n] != 0:
			c.joined++
			c.buffer = r.encode(append(c.buffer[:0], number...))
			return groups.Add(c.buffer[:len(number)], c.buffer[len(number):])
		case r.origin != inFiles: // the files have the same order
			twin = record{id: r.id, customer: r.customer, store: r.store, at: r.at, amount: r.amount}
			c.reconcileRecords(&twin, r)
		}
		return nil
	}
	if differ {
		if err := c.eachRecord(ctx, files, route); err != nil {
			return err
		}
	}
	if err := c.eachRecord(ctx, cluster, route); err != nil {
		return err
	}
	var records []record
	var list []*record
	return groups.Each(ctx, func(_ []byte, encoded [][]byte) error {
		records, list = slices.Grow(records[:0], len(encoded))[:len(encoded)], list[:0]
		for n, b := range encoded {
			records[n].decode(b)
			list = append(list, &records[n])
		}
		c.reconcileRecords(list...)
		return nil
	})
}

// eachRecord calls visit with each record of a list and its order number, which are valid until
// visit returns. The files' records have their shifted times.
func (c *comparison) eachRecord(ctx context.Context, list *spill.List, visit func(number string, r *record) error) error {
	var r record
	return list.Each(func(_, encoded []byte) error {
		if err := ctx.Err(); err != nil {
			return err
		}
		if r.decode(encoded); r.origin == inFiles && c.shift != 0 {
			r.at = c.shiftedMs(r.at, c.shift)
		}
		return visit(c.numberOf(cmp.Or(r.order, r.id)), &r)
	})
}

func (c *comparison) reconcileRecords(records ...*record) {
	c.group.set(records)
	c.reconcile(&c.group)
}
