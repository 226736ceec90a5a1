package backup

import (
	"context"
	"errors"
	"fmt"
	"math"
	"runtime"
	"sync"
	"sync/atomic"

	"golang.org/x/sync/errgroup"

	"footfall/actors/fold"
	"footfall/messages"
	"footfall/messages/footfallv1"
	"footfall/store"
	"footfall/store/storage"
)

// owner is the owner of the shards during Write. The first message of each log names it as its
// node.
const owner = "transfer"

// Progress is called with the number of complete shards and of their customers, by one goroutine at
// a time.
type Progress func(shards int, customers uint64)

// Write copies every shard of a source to a new log and store. After an interrupted Write it copies
// only the incomplete shards. It fails if the target has other data.
//
// Write reads the source in order. As many goroutines as there are cores write the chunks, which
// also bounds the number of chunks in memory. A shard is complete once all of its chunks are
// written.
func Write(ctx context.Context, from Source, to *storage.Storage, progress Progress) error {
	id := from.Identity()
	writes, ctx := errgroup.WithContext(ctx)
	writes.SetLimit(max(2, runtime.GOMAXPROCS(0)))
	w := writer{to: to, writes: writes, progress: progress}
	if err := writeDocuments(ctx, from, to.Store); err != nil {
		return err
	}
	// From here on no node can serve a shard until it is complete.
	for shard := range id.Shards {
		if err := w.begin(ctx, shard); err != nil {
			return fmt.Errorf("shard %d: %w", shard, err)
		}
	}
	var err error
	for shard := 0; shard < id.Shards && err == nil; shard++ {
		if err = w.shard(ctx, from, shard); err != nil {
			err = fmt.Errorf("shard %d: %w", shard, err)
		}
	}
	if failed := writes.Wait(); failed != nil {
		return failed // err is only a consequence of it
	}
	return err
}

// writeDocuments writes the documents that the target does not have.
func writeDocuments(ctx context.Context, from Source, to store.DocumentStore) error {
	documents, err := from.Documents(ctx)
	if err != nil {
		return err
	}
	for _, d := range documents {
		err := to.PutDocument(ctx, d.Kind, d.Name, 0, d.Body)
		if _, exists := errors.AsType[*messages.GenerationError](err); err != nil && !exists {
			return fmt.Errorf("%s %s: %w", d.Kind, d.Name, err)
		}
	}
	return nil
}

// writer is the state of one Write.
type writer struct {
	to       *storage.Storage
	writes   *errgroup.Group
	progress Progress

	mu        sync.Mutex // guards the fields below
	shards    int
	customers uint64
}

// done reports a complete shard.
func (w *writer) done(customers uint64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.shards++
	w.customers += customers
	w.progress(w.shards, w.customers)
}

// incomplete returns the checkpoint meta of an incomplete shard. It is ahead of every log, so no
// node can serve the shard.
func incomplete() *footfallv1.CheckpointMeta {
	return &footfallv1.CheckpointMeta{NextOffset: math.MaxInt64 - 1}
}

// complete reports whether a shard is complete. Its base snapshot is written last.
func (w *writer) complete(ctx context.Context, shard int) (bool, error) {
	_, base, err := w.to.Store.Base(ctx, shard)
	return base != nil, err
}

// begin writes the meta of an incomplete shard, unless the shard is complete. It fails if the
// shard has other data.
func (w *writer) begin(ctx context.Context, shard int) error {
	done, err := w.complete(ctx, shard)
	if err != nil {
		return err
	}
	_, epoch, err := w.to.Store.Owner(ctx, shard)
	if err != nil {
		return err
	}
	if epoch > 0 {
		meta, err := w.to.Store.Load(ctx, shard, epoch)
		if err != nil {
			return err
		}
		if meta != nil && meta.GetNextOffset() > 1 && meta.GetNextOffset() != incomplete().GetNextOffset() {
			return fmt.Errorf("the target already has data, up to message %d: choose an empty log and store", meta.GetNextOffset()-1)
		}
	}
	if done {
		return nil
	}
	if epoch, err = w.to.Store.Acquire(ctx, shard, owner); err != nil {
		return err
	}
	return w.to.Store.Checkpoint(ctx, &messages.Checkpoint{Shard: shard, Epoch: epoch, Meta: incomplete()})
}

// shard reads a shard and starts goroutines that write it. It skips a complete shard.
func (w *writer) shard(ctx context.Context, from Source, shard int) error {
	complete, err := w.complete(ctx, shard)
	if err != nil {
		return err
	}
	if complete {
		var customers uint64
		counting := discard
		counting.Meta = func(m *footfallv1.CheckpointMeta) error { customers = m.GetCustomers(); return nil }
		err := from.Read(ctx, shard, counting)
		if err == nil {
			w.done(customers)
		}
		return err
	}
	epoch, err := w.to.Store.Acquire(ctx, shard, owner)
	if err != nil {
		return err
	}
	var (
		meta      *footfallv1.CheckpointMeta
		customers uint64
		dead      uint32         // number of dead letters
		chunks    sync.WaitGroup // chunks that are being written
		failed    atomic.Bool    // a chunk could not be written
		write     = func(c *messages.Checkpoint) error {
			c.Shard, c.Epoch = shard, epoch
			return w.to.Store.Checkpoint(ctx, c)
		}
		background = func(do func() error) {
			w.writes.Go(func() error {
				if err := do(); err != nil {
					return fmt.Errorf("shard %d: %w", shard, err)
				}
				return nil
			})
		}
	)
	err = from.Read(ctx, shard, Sink{
		Meta: func(m *footfallv1.CheckpointMeta) error {
			at, err := w.seed(ctx, shard, m)
			if m == nil {
				m = &footfallv1.CheckpointMeta{}
			}
			meta = fold.RebasedMeta(m, at)
			return err
		},
		Customers: func(chunk []messages.CustomerRecord) error {
			c := &messages.Checkpoint{Meta: incomplete(), Customers: make([]messages.CustomerRecord, len(chunk))}
			for i := range chunk {
				var err error
				if c.Customers[i], err = fold.Rebased(chunk[i]); err != nil {
					return err
				}
			}
			n, err := fold.CountCustomers(chunk)
			if err != nil {
				return err
			}
			customers += n
			chunks.Add(1)
			background(func() error {
				defer chunks.Done()
				err := write(c)
				if err != nil {
					failed.Store(true)
				}
				return err
			})
			return ctx.Err()
		},
		DeadLetters: func(chunk []messages.DeadLetter) error {
			chunks.Wait() // dead letters must be written in order
			c := &messages.Checkpoint{Meta: incomplete(), Dead: make([]messages.DeadLetter, len(chunk))}
			for i := range chunk {
				c.Dead[i] = chunk[i]
				c.Dead[i].Position = messages.Position{Index: dead}
				dead++
			}
			return write(c)
		},
		Transitions: func(rows []messages.TransitionRow) error {
			return w.transitions(ctx, messages.ShardTransitions{Shard: shard, Epoch: epoch, Rows: rows})
		},
		Deliveries: func(rows []messages.DeliveryRow) error {
			return w.transitions(ctx, messages.ShardTransitions{Shard: shard, Epoch: epoch, Deliveries: rows})
		},
	})
	if err != nil {
		return err
	}
	// This goroutine waits for the chunks. It cannot block them, since all of them have started
	// before it.
	background(func() error {
		if chunks.Wait(); failed.Load() {
			return ctx.Err() // the chunk has returned the cause
		}
		if err := write(&messages.Checkpoint{Meta: meta}); err != nil {
			return err
		}
		if err := w.to.Store.SnapshotBase(ctx, shard, epoch); err != nil {
			return err
		}
		if err := w.to.Store.Release(ctx, shard, epoch); err != nil {
			return err
		}
		w.done(customers)
		return nil
	})
	return nil
}

func (w *writer) transitions(ctx context.Context, rows messages.ShardTransitions) error {
	return w.to.Store.AppendTransitions(ctx, []messages.ShardTransitions{rows})[0]
}

// seed writes the first message of a shard's log, unless an earlier Write has, and returns the log
// position after it.
func (w *writer) seed(ctx context.Context, shard int, meta *footfallv1.CheckpointMeta) (messages.LogPosition, error) {
	first, err := firstRecord(meta)
	if err != nil {
		return messages.LogPosition{}, err
	}
	at := messages.LogPosition{Next: 1, Sum: messages.RecordSum(first.Type, first.Body)}
	_, next, err := w.to.Log.Bounds(ctx, shard)
	if err != nil {
		return at, err
	}
	switch next {
	case 0:
		if err := w.to.Log.Append(ctx, shard, []messages.Record{first}); err != nil {
			return at, err
		}
	case 1: // from an earlier Write, or other data: Open compares the checksum
	default:
		return at, fmt.Errorf("its log already has %d messages: choose an empty log", next)
	}
	r, err := w.to.Log.Open(ctx, shard, at)
	if err != nil {
		return at, err
	}
	return at, r.Close()
}

// firstRecord returns a control message that sets the clock of the shard to the one in its meta, so
// it changes nothing.
func firstRecord(meta *footfallv1.CheckpointMeta) (messages.Record, error) {
	mode := meta.GetClock()
	if mode == footfallv1.ClockMode_CLOCK_MODE_UNSPECIFIED {
		mode = footfallv1.ClockMode_CLOCK_MODE_WALL
	}
	body, err := (&footfallv1.Control{Node: owner, Kind: &footfallv1.Control_Clock{Clock: &footfallv1.ClockChange{Mode: mode}}}).MarshalVT()
	return messages.Record{Type: messages.ControlRecord, FromNode: true, Body: body}, err
}
