package actors

import (
	"context"
	"fmt"
	"iter"
	"time"

	"footfall/actors/audiences"
	"footfall/actors/fold"
	"footfall/actors/listing"
	"footfall/actors/residents"
	"footfall/messages"
)

// maxSelections bounds the selections that a shard works on.
const maxSelections = 16

// Select returns customers of a shard: residents and those that only the store has, each once. Errors: *BusyError, *NotActiveError, or that of ctx.
func (h *Host) Select(ctx context.Context, shard int, sel *listing.Request) (*listing.Page, error) {
	p := listing.NewPicker(sel)
	w := &walk{members: p.AudienceKey(), visit: p.Visit}
	if after, ok := p.InIDOrder(); ok {
		w.after, w.ended = after, p.Full
	}
	if err := h.walk(ctx, shard, w); err != nil {
		return nil, err
	}
	return p.Page(&w.reader), nil
}

// reader returns one for the present moment. It does not change with the shard.
func (s *shard) reader() listing.Reader {
	r := listing.Reader{
		Timeline: s.fold.Timeline,
		Now:      s.host.cfg.Now().UnixMilli(), Models: s.pipeline.models.Refs, Gaps: s.host.gaps.Load(), Value: s.host.value.Load(), Audiences: s.decisions.set,
	}
	if r.Audiences == nil {
		r.Audiences = &audiences.Set{}
	}
	for _, ref := range r.Models {
		r.Segments = append(r.Segments, s.host.segmentNames(ref.GetModel(), ref.GetVersion()))
	}
	return r
}

// segmentNames returns the names of a model version's segments by ID; none for other kinds of model.
func (h *Host) segmentNames(model, version string) map[int]string {
	if h.cfg.Meaning == nil {
		return nil
	}
	return h.cfg.Meaning(model, version).Segments
}

// walk visits each customer of a shard once, although customers are loaded and evicted meanwhile: first the residents, in short steps of the
// shard's goroutine, then those in the store that it has not seen.
//
// A customer that is evicted before its slot is visited is in the store by then. One that is loaded into a slot that was passed is there, too.
type walk struct {
	// members may leave out all but the members of an audience; 0 visits everybody.
	members uint32
	// residentsOnly leaves out the store, and may visit a customer twice. Otherwise after leaves out the customers there with IDs up to it; ended, if set, ends the walk
	// before an ID.
	residentsOnly bool
	after         string
	ended         func(id string) bool
	// visit is called for one customer at a time. It must not keep the arguments.
	visit func(r *listing.Reader, id string, v fold.Value)

	reader listing.Reader
	ctx    context.Context //nolint:containedctx // that of the call
	shard  *shard
	term   *term
	epoch  uint64
	next   uint32
	reply  chan error

	// complete: all wanted customers were resident at the beginning, and still are as long as the loader's counter is at moved.
	complete bool
	moved    uint64
	// indexed: only the slots of members are visited.
	indexed bool
	// hashes are those of the IDs of visited residents. seen has them as a set once that is needed.
	hashes []uint64
	seen   map[uint64]struct{}
	// inStore: the customer that is visited comes from the store.
	inStore bool
}

const (
	// walkSlice is how long a walk may keep the shard's goroutine.
	walkSlice = 500 * time.Microsecond
	// walkBytes is about how much a walk reads from the store at a time. A walk that may end soon begins with less.
	walkBytes  = 1 << 20
	firstBytes = walkBytes / 16
)

func (h *Host) walk(ctx context.Context, shard int, w *walk) error {
	s := h.shards[shard]
	if s.selections.Add(1) > maxSelections {
		s.selections.Add(-1)
		return &BusyError{s.id}
	}
	defer s.selections.Add(-1)
	w.ctx, w.shard, w.reply = ctx, s, make(chan error, 1)
	s.send(startWalk{walk: w})
	if err := await(ctx, w.reply); err != nil || w.complete || w.residentsOnly {
		return err
	}
	return w.readStore()
}

// start takes a snapshot of the shard's time and rules, and visits the first residents.
func (w *walk) start() {
	s := w.shard
	if s.state != messages.ShardActive {
		w.reply <- s.notActive()
		return
	}
	w.reader, w.term, w.epoch = s.reader(), s.term, s.epoch
	w.complete, w.moved = s.residents.Complete, s.loader.moved
	if a := s.decisions.audiences[w.members]; w.members != 0 {
		w.indexed = a == nil || uint64(a.members.Len()) == a.customers
		w.complete = w.complete || w.indexed
	}
	w.step()
}

// step visits some residents, and posts itself until it has come to the end.
func (w *walk) step() {
	s := w.shard
	switch {
	case w.ctx.Err() != nil:
		w.reply <- w.ctx.Err()
		return
	case s.term != w.term || s.state != messages.ShardActive:
		w.reply <- s.notActive()
		return
	}
	began, n := s.host.cfg.Now(), 0
	for slot := range w.slots() {
		if s.residents.InUse(slot) {
			c := s.residents.At(slot)
			w.visitResident(bytesString(c.ID()), c.Value())
		}
		w.next = slot + 1
		if n++; n%32 == 0 && s.host.cfg.Now().Sub(began) > walkSlice {
			s.send(continueWalk{walk: w})
			return
		}
	}
	w.complete = w.complete && w.moved == s.loader.moved
	if w.indexed && !w.complete { // the walk through the store has to know all residents
		w.indexed, w.next = false, 0
		s.send(continueWalk{walk: w})
		return
	}
	w.reply <- nil
}

// slots yields the slots that are still to be visited.
func (w *walk) slots() iter.Seq[uint32] {
	s := w.shard
	if w.indexed {
		if a := s.decisions.audiences[w.members]; a != nil {
			return a.members.From(w.next)
		}
		return func(func(uint32) bool) {}
	}
	return func(yield func(uint32) bool) {
		for slot := w.next; slot < s.residents.Slots(); slot++ {
			if !yield(slot) {
				return
			}
		}
	}
}

// visitResident visits a resident unless it was visited in another slot.
func (w *walk) visitResident(id string, v fold.Value) {
	if w.residentsOnly {
		w.visit(&w.reader, id, v)
		return
	}
	hash := residents.Hash(id)
	if w.seen == nil && w.moved != w.shard.loader.moved {
		w.setSeen()
	}
	if w.seen != nil {
		if _, again := w.seen[hash]; again {
			return
		}
		w.seen[hash] = struct{}{}
	} else {
		w.hashes = append(w.hashes, hash)
	}
	w.visit(&w.reader, id, v)
}

func (w *walk) setSeen() {
	w.seen = make(map[uint64]struct{}, len(w.hashes))
	for _, hash := range w.hashes {
		w.seen[hash] = struct{}{}
	}
	w.hashes = nil
}

// readStore visits the customers in the store that were not resident.
func (w *walk) readStore() error {
	s := w.shard
	if w.seen == nil {
		w.setSeen()
	}
	w.inStore = true
	size := walkBytes
	if w.ended != nil {
		size = firstBytes
	}
	for after := w.after; ; size = min(2*size, walkBytes) {
		chunk, err := s.host.store.Scan(w.ctx, s.id, w.epoch, after, size)
		if err != nil || len(chunk) == 0 {
			return err
		}
		for _, c := range chunk {
			if w.ended != nil && w.ended(c.ID) {
				return nil
			}
			if _, again := w.seen[residents.Hash(c.ID)]; again {
				continue
			}
			v, err := fold.ParseValue(c.ID, c.Value)
			if err != nil {
				return fmt.Errorf("shard %d: %w", s.id, err)
			}
			w.visit(&w.reader, c.ID, v)
		}
		after = chunk[len(chunk)-1].ID
	}
}
