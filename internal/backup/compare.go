package backup

import (
	"bytes"
	"context"
	"fmt"
	"reflect"

	"google.golang.org/protobuf/proto"

	"footfall/actors/fold"
	"footfall/messages"
	"footfall/messages/footfallv1"
	"footfall/store"
	"footfall/store/storage"
)

// DifferentError reports how the target differs from the source.
type DifferentError struct {
	Shard    int
	Customer string
	Reason   string
}

func (e *DifferentError) Error() string {
	if e.Customer == "" {
		return fmt.Sprintf("shard %d: %s", e.Shard, e.Reason)
	}
	return fmt.Sprintf("shard %d: customer %q: %s", e.Shard, e.Customer, e.Reason)
}

// Compare reads a source and the storage that Write copied it to. It fails with *[DifferentError]
// at the first difference, and returns the number of customers.
func Compare(ctx context.Context, from Source, to *storage.Storage, progress Progress) (customers uint64, err error) {
	id := from.Identity()
	for shard := range id.Shards {
		n, err := compareShard(ctx, from, to, shard)
		if err != nil {
			return customers, err
		}
		customers += n
		progress(shard+1, customers)
	}
	return customers, nil
}

func compareShard(ctx context.Context, from Source, to *storage.Storage, shard int) (customers uint64, err error) {
	differ := func(customer, format string, args ...any) error {
		return &DifferentError{Shard: shard, Customer: customer, Reason: fmt.Sprintf(format, args...)}
	}
	_, epoch, err := to.Store.Owner(ctx, shard)
	if err != nil {
		return 0, err
	}
	copied := customerReader{store: to.Store, shard: shard, epoch: epoch}
	var want *footfallv1.CheckpointMeta
	sink := discard
	sink.Meta = func(m *footfallv1.CheckpointMeta) error { want = m; return nil }
	sink.Customers = func(chunk []messages.CustomerRecord) error {
		for _, c := range chunk {
			expected, err := fold.Rebased(c)
			if err != nil {
				return err
			}
			have, err := copied.next(ctx)
			switch {
			case err != nil:
				return err
			case have == nil || have.ID > c.ID:
				return differ(c.ID, "is missing in the target")
			case have.ID < c.ID:
				return differ(have.ID, "is only in the target")
			case !bytes.Equal(have.Value, expected.Value):
				return differ(c.ID, "is different")
			}
		}
		n, err := fold.CountCustomers(chunk)
		customers += n
		return err
	}
	sink.Transitions = func(rows []messages.TransitionRow) error {
		have, err := to.Store.Transitions(ctx, shard, epoch, rows[0].Seq-1, len(rows))
		if err == nil && !reflect.DeepEqual(rows, have) {
			err = differ("", "its transitions from %d on are different", rows[0].Seq)
		}
		return err
	}
	sink.Deliveries = func(rows []messages.DeliveryRow) error {
		have, err := to.Store.Deliveries(ctx, shard, epoch)
		if err == nil && !reflect.DeepEqual(rows, have) {
			err = differ("", "the deliveries of its transitions are different")
		}
		return err
	}
	if err := from.Read(ctx, shard, sink); err != nil {
		return 0, err
	}
	if more, err := copied.next(ctx); err != nil {
		return 0, err
	} else if more != nil {
		return 0, differ(more.ID, "is only in the target")
	}
	meta, err := to.Store.Load(ctx, shard, epoch)
	if err != nil {
		return 0, err
	}
	first, err := firstRecord(want)
	if err != nil {
		return 0, err
	}
	if want == nil {
		want = &footfallv1.CheckpointMeta{}
	}
	want = fold.RebasedMeta(want, messages.LogPosition{Next: 1, Sum: messages.RecordSum(first.Type, first.Body)})
	if !proto.Equal(want, meta) {
		return 0, differ("", "its checkpoint is %v instead of %v", meta, want)
	}
	if customers != want.GetCustomers() {
		return 0, differ("", "it has %d customers, but its checkpoint says %d", customers, want.GetCustomers())
	}
	return customers, nil
}

// customerReader reads the customers of a shard one by one.
type customerReader struct {
	store store.CheckpointReader
	shard int
	epoch uint64
	chunk []messages.CustomerRecord
	after string
	ended bool
}

// next returns the next customer; nil after the last.
func (s *customerReader) next(ctx context.Context) (*messages.CustomerRecord, error) {
	if len(s.chunk) == 0 && !s.ended {
		var err error
		if s.chunk, err = s.store.Scan(ctx, s.shard, s.epoch, s.after, scanBytes); err != nil {
			return nil, err
		}
		s.ended = len(s.chunk) == 0
	}
	if len(s.chunk) == 0 {
		return nil, nil
	}
	c := &s.chunk[0]
	s.chunk, s.after = s.chunk[1:], c.ID
	return c, nil
}
