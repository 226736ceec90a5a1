package copies

import (
	"context"
	"fmt"
	"math"

	"google.golang.org/protobuf/proto"

	"footfall/internal/warehouse"
	"footfall/messages"
	"footfall/messages/footfallv1"
	"footfall/store"
	"footfall/store/storage"
)

// DeadLetterSources are what is left of the dead letters of a log. No node may use them. Any of
// them may be absent.
type DeadLetterSources struct {
	Warehouse *warehouse.Warehouse
	// Store has Shards shards.
	Store  store.CheckpointStore
	Shards int
	// Queue is the broker's.
	Queue Source
	// More were found by folding the log, and have the IDs of their places in it.
	More []*footfallv1.DeadLetter
}

// PutFunc adds dead letters to a store or a queue.
type PutFunc func(ctx context.Context, letters []*footfallv1.DeadLetter) error

// RestoreDeadLetters passes each dead letter that was not removed to put, for a new log with a
// number of shards, and returns their number. It does not change the sources, and a second call
// passes the same dead letters with the same IDs.
//
// The dead letters of shards get the IDs SHARD-0-INDEX, because the new log will use their old
// ones. So each shard's log must begin with a control record.
func RestoreDeadLetters(ctx context.Context, from DeadLetterSources, shards int, put PutFunc) (n int, err error) {
	removed, err := from.removals(ctx)
	if err != nil {
		return 0, fmt.Errorf("removed dead letters: %w", err)
	}
	var (
		seen    = map[uint64]struct{}{}
		indexes = make([]uint32, shards)
		batch   []*footfallv1.DeadLetter
		size    int
	)
	err = from.each(ctx, func(e entry) error {
		id := hashID(e.letter.GetId())
		if _, repeated := seen[id]; repeated || removed.has(e.letter, e.queued) {
			return nil
		}
		seen[id] = struct{}{}
		l := e.letter
		if isOfShard(l) {
			shard := newShard(l, shards)
			l = proto.CloneOf(l)
			l.Shard, l.Offset, l.Index, l.Source = uint32(shard), 0, indexes[shard], messages.ShardSource(shard)
			l.Id = messages.DeadLetterID(shard, positionOf(l))
			indexes[shard]++
		}
		if batch, size = append(batch, l), size+proto.Size(l); size < fullSegment {
			return nil
		}
		full := batch
		batch, size = nil, 0
		return put(ctx, full)
	})
	if err == nil && len(batch) > 0 {
		err = put(ctx, batch)
	}
	if err != nil {
		return 0, fmt.Errorf("dead letters: %w", err)
	}
	return len(seen), nil
}

// newShard returns the shard of a dead letter's customer, if it names one.
func newShard(l *footfallv1.DeadLetter, shards int) int {
	if id := l.GetCustomerId(); id != "" {
		return messages.ShardOf(id, shards)
	}
	return int(l.GetShard()) % shards
}

func (s *DeadLetterSources) removals(ctx context.Context) (removals, error) {
	var bodies [][]byte
	if s.Warehouse != nil {
		f := files{s.Warehouse}
		copied, _, err := f.listDocuments(ctx, messages.RemovalDocument)
		if err != nil {
			return nil, err
		}
		for _, d := range copied {
			body, err := f.read(ctx, documentPath(&d))
			if err != nil {
				return nil, err
			}
			bodies = append(bodies, body)
		}
	}
	if s.Store != nil {
		stored, err := s.Store.Documents(ctx, messages.RemovalDocument)
		if err != nil {
			return nil, err
		}
		for _, d := range stored {
			bodies = append(bodies, d.Body)
		}
	}
	return removals{}.with(bodies...), nil
}

// each calls each with the dead letters of all sources.
func (s *DeadLetterSources) each(ctx context.Context, each func(entry) error) error {
	present := func(l *footfallv1.DeadLetter) (messages.DeadLetterAction, error) {
		return messages.KeepDeadLetter, each(entry{l, math.MaxInt64})
	}
	if s.Warehouse != nil {
		if err := (files{s.Warehouse}).eachEntry(ctx, each); err != nil {
			return err
		}
	}
	if s.Queue != nil {
		if err := s.Queue.Process(ctx, present); err != nil {
			return err
		}
	}
	if s.Store != nil {
		if err := storage.DeadLettersOf(s.Store, s.Shards).Process(ctx, present); err != nil {
			return err
		}
	}
	for _, l := range s.More {
		if _, err := present(l); err != nil {
			return err
		}
	}
	return nil
}

// PutInStore returns the [PutFunc] of a store that no node uses. It adds the dead letters to the
// checkpoints of the shards, which must have no dead letters of their own log yet.
func PutInStore(to store.CheckpointStore, shards int) PutFunc {
	indexes := make([]uint32, shards)
	return func(ctx context.Context, letters []*footfallv1.DeadLetter) error {
		byShard := map[int][]messages.DeadLetter{}
		for _, l := range letters {
			shard, d := newShard(l, shards), messages.DeadLetterOf(l)
			d.Position = messages.Position{Index: indexes[shard]}
			indexes[shard]++
			byShard[shard] = append(byShard[shard], d)
		}
		for shard, dead := range byShard {
			if err := addToCheckpoint(ctx, to, shard, dead); err != nil {
				return fmt.Errorf("shard %d: %w", shard, err)
			}
		}
		return nil
	}
}

func addToCheckpoint(ctx context.Context, to store.CheckpointStore, shard int, dead []messages.DeadLetter) error {
	epoch, err := to.Acquire(ctx, shard, "recovery")
	if err != nil {
		return err
	}
	meta, err := to.Load(ctx, shard, epoch)
	if err != nil {
		return err
	}
	if meta == nil {
		meta = &footfallv1.CheckpointMeta{}
	}
	return to.Checkpoint(ctx, &messages.Checkpoint{Shard: shard, Epoch: epoch, Meta: meta, Dead: dead, Release: true})
}
