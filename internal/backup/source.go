package backup

import (
	"context"
	"fmt"
	"slices"

	"footfall/actors/fold"
	"footfall/behavior"
	"footfall/messages"
	"footfall/messages/footfallv1"
	"footfall/store"
)

// scanBytes is the approximate size of the chunks in which customers are read and written.
const scanBytes = 4 << 20

// Source provides the state of shards.
type Source interface {
	// Identity returns the identity with which the shards were folded.
	Identity() messages.Identity
	// Documents returns the documents of all kinds.
	Documents(ctx context.Context) ([]messages.Document, error)
	// Read passes the state of a shard to a Sink. Callers read shards in order, each at most once,
	// unless the source allows more.
	Read(ctx context.Context, shard int, into Sink) error
}

// Sink receives the state of a shard: first the meta, then customers in order of ID, dead letters
// in order of position, transitions in order of sequence, and the positions of destinations. For a
// shard that was never owned, the meta is nil and nothing follows. The functions must not retain
// the slices.
type Sink struct {
	Meta        func(*footfallv1.CheckpointMeta) error
	Customers   func([]messages.CustomerRecord) error
	DeadLetters func([]messages.DeadLetter) error
	Transitions func([]messages.TransitionRow) error
	Deliveries  func([]messages.DeliveryRow) error
}

// discard is a Sink that ignores everything.
var discard = Sink{
	Meta:        func(*footfallv1.CheckpointMeta) error { return nil },
	Customers:   func([]messages.CustomerRecord) error { return nil },
	DeadLetters: func([]messages.DeadLetter) error { return nil },
	Transitions: func([]messages.TransitionRow) error { return nil },
	Deliveries:  func([]messages.DeliveryRow) error { return nil },
}

// StoreSource is a Source that reads a checkpoint store. Shards may be read in any order and
// repeatedly.
type StoreSource struct {
	// Log is the log of the store. Read then fails if a checkpoint is behind the log. Without a
	// log, Read returns the last checkpoints.
	Log   store.Log
	Store store.CheckpointStore
	ID    messages.Identity
}

// BehindError reports that the last checkpoint of a shard does not cover all messages of the log.
type BehindError struct {
	Shard    int
	Messages uint64
}

func (e *BehindError) Error() string {
	return fmt.Sprintf("shard %d: %d messages of the log are in no checkpoint yet: start the node, wait until it is ready, and stop it with SIGTERM, not SIGKILL", e.Shard, e.Messages)
}

// Identity implements Source.
func (s *StoreSource) Identity() messages.Identity { return s.ID }

// Documents implements Source.
func (s *StoreSource) Documents(ctx context.Context) (out []messages.Document, err error) {
	for _, kind := range messages.DocumentKinds() {
		all, err := s.Store.Documents(ctx, kind)
		if err != nil {
			return nil, err
		}
		out = append(out, all...)
	}
	return out, nil
}

// Read implements Source. It fails if the shard changes during the read.
func (s *StoreSource) Read(ctx context.Context, shard int, into Sink) error {
	_, epoch, err := s.Store.Owner(ctx, shard)
	if err != nil {
		return err
	}
	var meta *footfallv1.CheckpointMeta
	if epoch > 0 {
		if meta, err = s.Store.Load(ctx, shard, epoch); err != nil {
			return err
		}
	}
	if err := s.checkCovered(ctx, shard, meta); err != nil {
		return err
	}
	if err := into.Meta(meta); err != nil || meta == nil {
		return err
	}
	for after := ""; ; {
		chunk, err := s.Store.Scan(ctx, shard, epoch, after, scanBytes)
		if err != nil {
			return err
		}
		if len(chunk) == 0 {
			break
		}
		after = chunk[len(chunk)-1].ID
		if err := into.Customers(chunk); err != nil {
			return err
		}
	}
	if err := s.readDeadLetters(ctx, shard, into); err != nil {
		return err
	}
	if err := s.readTransitions(ctx, shard, epoch, into); err != nil {
		return err
	}
	now, err := s.Store.Load(ctx, shard, epoch)
	if err != nil {
		return err
	}
	if now.GetNextOffset() != meta.GetNextOffset() {
		return fmt.Errorf("shard %d changed during the read: stop all nodes first", shard)
	}
	return nil
}

// checkCovered fails with *BehindError unless the checkpoint covers the whole log.
func (s *StoreSource) checkCovered(ctx context.Context, shard int, meta *footfallv1.CheckpointMeta) error {
	if s.Log == nil {
		return nil
	}
	_, next, err := s.Log.Bounds(ctx, shard)
	if err != nil {
		return err
	}
	if next > meta.GetNextOffset() {
		return &BehindError{Shard: shard, Messages: next - meta.GetNextOffset()}
	}
	return nil
}

func (s *StoreSource) readDeadLetters(ctx context.Context, shard int, into Sink) error {
	const limit = 256
	var from messages.Position
	for {
		page, err := s.Store.DeadLetters(ctx, shard, from, limit)
		if err != nil || len(page) == 0 {
			return err
		}
		from = page[len(page)-1].Position
		from.Index++
		if err := into.DeadLetters(page); err != nil {
			return err
		}
	}
}

func (s *StoreSource) readTransitions(ctx context.Context, shard int, epoch uint64, into Sink) error {
	const limit = 1000
	for after := uint64(0); ; {
		page, err := s.Store.Transitions(ctx, shard, epoch, after, limit)
		if err != nil {
			return err
		}
		if len(page) == 0 {
			break
		}
		after = page[len(page)-1].Seq
		if err := into.Transitions(page); err != nil {
			return err
		}
	}
	deliveries, err := s.Store.Deliveries(ctx, shard, epoch)
	if err != nil || len(deliveries) == 0 {
		return err
	}
	return into.Deliveries(deliveries)
}

// Split is a Source with twice as many shards as another one: shard s of n becomes the shards s and
// s + n. The other source must allow reading shards in any order.
type Split struct{ From Source }

// Identity implements Source.
func (s Split) Identity() messages.Identity {
	id := s.From.Identity()
	id.Shards *= 2
	return id
}

// Documents implements Source.
func (s Split) Documents(ctx context.Context) ([]messages.Document, error) {
	return s.From.Documents(ctx)
}

// Read implements Source. Event counts cannot be split, so the lower of the two shards keeps them.
func (s Split) Read(ctx context.Context, shard int, into Sink) error {
	before := s.From.Identity().Shards
	keep := func(chunk []messages.CustomerRecord) []messages.CustomerRecord {
		kept := make([]messages.CustomerRecord, 0, len(chunk))
		for _, c := range chunk {
			if messages.ShardOf(behavior.PageOwner(c.ID), 2*before) == shard {
				kept = append(kept, c)
			}
		}
		return kept
	}
	// The meta comes first and contains the number of customers: count them before.
	var count uint64
	counting := discard
	counting.Customers = func(chunk []messages.CustomerRecord) error {
		n, err := fold.CountCustomers(keep(chunk))
		count += n
		return err
	}
	if err := s.From.Read(ctx, shard%before, counting); err != nil {
		return err
	}
	half := transitionsOfHalf{shard: shard, shards: 2 * before, kept: map[uint64]bool{}}
	return s.From.Read(ctx, shard%before, Sink{
		Meta: func(m *footfallv1.CheckpointMeta) error {
			if m == nil {
				return into.Meta(nil)
			}
			half.last = m.GetTransitions()
			return into.Meta(fold.SplitMeta(m, shard, 2*before, count))
		},
		Customers: func(chunk []messages.CustomerRecord) error { return into.Customers(keep(chunk)) },
		DeadLetters: func(chunk []messages.DeadLetter) error {
			var kept []messages.DeadLetter
			for _, l := range chunk {
				// The lower shard keeps dead letters without a customer, and dead letters whose
				// customer belongs to another shard.
				at := shard % before
				if l.CustomerID != "" && messages.ShardOf(l.CustomerID, before) == at {
					at = messages.ShardOf(l.CustomerID, 2*before)
				}
				if at == shard {
					kept = append(kept, l)
				}
			}
			return into.DeadLetters(kept)
		},
		Transitions: func(chunk []messages.TransitionRow) error {
			kept, err := half.transitions(chunk)
			if err != nil || len(kept) == 0 {
				return err
			}
			return into.Transitions(kept)
		},
		Deliveries: func(chunk []messages.DeliveryRow) error {
			kept, err := half.deliveries(chunk)
			if err != nil {
				return err
			}
			return into.Deliveries(kept)
		},
	})
}

// transitionsOfHalf divides the transitions of a shard, and their delivery, by customer. They keep
// their sequences: each half has gaps.
type transitionsOfHalf struct {
	shard, shards int
	// kept holds the sequences of this half, and last is its highest sequence.
	kept map[uint64]bool
	last uint64
}

func (h *transitionsOfHalf) transitions(rows []messages.TransitionRow) (kept []messages.TransitionRow, err error) {
	for _, row := range rows {
		t := &footfallv1.Transition{}
		if err := t.UnmarshalVT(row.Body); err != nil {
			return nil, &messages.CorruptError{What: fmt.Sprintf("transition %d", row.Seq), Reason: err.Error()}
		}
		if messages.ShardOf(t.GetRecordId(), h.shards) == h.shard {
			kept = append(kept, row)
			h.kept[row.Seq], h.last = true, max(h.last, row.Seq)
		}
	}
	return kept, nil
}

func (h *transitionsOfHalf) deliveries(rows []messages.DeliveryRow) ([]messages.DeliveryRow, error) {
	kept := make([]messages.DeliveryRow, len(rows))
	for i, row := range rows {
		d := &footfallv1.Delivery{}
		if err := d.UnmarshalVT(row.Body); err != nil {
			return nil, &messages.CorruptError{What: "delivery to " + row.Destination, Reason: err.Error()}
		}
		// The half continues after its own last sequence: a destination must not be ahead of it.
		d.Through = min(d.GetThrough(), h.last)
		d.Waiting = slices.DeleteFunc(d.GetWaiting(), func(seq uint64) bool { return !h.kept[seq] })
		d.SetAside = slices.DeleteFunc(d.GetSetAside(), func(s *footfallv1.SetAside) bool { return !h.kept[s.GetSequence()] })
		d.Start, d.MaybeSent = min(d.GetStart(), h.last), min(d.GetMaybeSent(), h.last)
		d.Suppressed = slices.DeleteFunc(d.GetSuppressed(), func(s *footfallv1.SuppressedEntry) bool { return !h.kept[s.GetSequence()] })
		if h.shard >= h.shards/2 {
			d.Delivered, d.Lost, d.SuppressedCounts = 0, 0, nil // the lower half keeps the counts
		}
		body, err := d.MarshalVT()
		if err != nil {
			return nil, err
		}
		kept[i] = messages.DeliveryRow{Destination: row.Destination, Body: body}
	}
	return kept, nil
}
