package actors

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"time"

	"footfall/actors/audiences"
	"footfall/actors/audiences/expression"
	"footfall/actors/fold"
	"footfall/actors/listing"
	"footfall/actors/pages"
	"footfall/actors/residents"
	"footfall/behavior"
	"footfall/messages"
	"footfall/messages/footfallv1"
)

// maxWalks is the maximum number of concurrent walks per shard.
const maxWalks = 16

// Select returns one page of a shard's customers, resident or passivated. The error is a
// *BusyError, a *NotActiveError, or the error of ctx.
func (h *Host) Select(ctx context.Context, shard int, sel *listing.Request) (*listing.Page, error) {
	p := listing.NewPicker(sel)
	w := &walk{members: p.AudienceKey(), visit: p.Visit, flush: sel.Flush}
	if after, ok := p.InIDOrder(); ok {
		w.after, w.stopAt = after, p.Full
	}
	if err := h.walk(ctx, shard, w); err != nil {
		return nil, err
	}
	return p.Page(&w.reader), nil
}

// FindNames offers a shard's customers and guests to a finder, until it needs no more. It fails
// like Select.
func (h *Host) FindNames(ctx context.Context, shard int, f *expression.NameFinder) error {
	return h.walk(ctx, shard, &walk{
		stopAt: func(string) bool { return !f.NeedsCustomers() },
		visit: func(r *listing.Reader, id string, v fold.Value) {
			if v.Record.Exists() {
				f.OfferCustomer(r.History(id, v.Record))
			}
		},
	})
}

// newReader returns a reader with a snapshot of the shard's time, models and rules.
func (s *shard) newReader() listing.Reader {
	r := listing.Reader{
		Timeline: s.fold.Timeline,
		Now:      s.host.cfg.Now().UnixMilli(), Models: s.pipeline.models.Refs, Shop: s.host.Shop(), Audiences: s.decisions.set,
		History: s.history, Catalogue: s.host.Catalogue(),
	}
	if r.Audiences == nil {
		r.Audiences = &audiences.Set{}
	}
	r.Meanings = s.host.meanings(r.Models)
	return r
}

// meanings returns what expressions need to know of the scores of some model versions.
func (h *Host) meanings(refs []*footfallv1.ModelRef) (out []expression.Meaning) {
	for _, ref := range refs {
		out = append(out, h.meaning(ref.GetModel(), ref.GetVersion()))
	}
	return out
}

func (h *Host) meaning(model, version string) expression.Meaning {
	if h.cfg.Meaning == nil {
		return expression.Meaning{}
	}
	m := h.cfg.Meaning(model, version)
	return expression.Meaning{Segments: m.Segments, ChurnDays: expression.ChurnDays(model, m.Label)}
}

// walk visits each customer of a shard once, although customers are loaded and evicted meanwhile.
// It first visits the residents, in time slices of the shard's goroutine, and then the stored
// customers that it has not seen.
//
// No customer is missed: one that is evicted before its slot is visited, or loaded into a slot that
// was already passed, is in the store.
type walk struct {
	// members is the key of an audience whose non-members may be skipped, or 0.
	members uint32
	// residentsOnly skips the store, and may visit a customer twice. Otherwise the scan of the
	// store starts after the ID after, and ends before the first ID for which stopAt, if set,
	// returns true.
	residentsOnly bool
	after         string
	stopAt        func(id string) bool
	// visit is called for one customer at a time. It must not keep the arguments.
	visit func(r *listing.Reader, id string, v fold.Value)
	// flush, if set, is called by the caller after each time slice and each read of the store.
	flush func() error

	reader listing.Reader
	ctx    context.Context //nolint:containedctx // the caller's context
	shard  *shard
	term   *term
	epoch  uint64
	next   uint32
	reply  chan error

	// complete is set if all relevant customers were resident at the start. That holds as long as
	// loader.moves equals moves.
	complete bool
	moves    uint64
	// indexed is set if only the slots of members are visited.
	indexed bool
	// hashes has the ID hashes of the visited residents. seen replaces it once a set is needed.
	hashes []uint64
	seen   map[uint64]struct{}
	// inStore is set while stored customers are visited.
	inStore bool
}

const (
	// walkSlice is how long a walk may keep the shard's goroutine.
	walkSlice = 500 * time.Microsecond
	// walkBytes is the approximate size of one read of the store. A walk that may end early starts
	// with walkFirstBytes.
	walkBytes      = 512 << 10
	walkFirstBytes = walkBytes / 8
)

// errWalkPaused asks the caller to flush and to continue the walk.
var errWalkPaused = errors.New("the walk is paused")

func (h *Host) walk(ctx context.Context, shard int, w *walk) error {
	s := h.shards[shard]
	if s.walks.Add(1) > maxWalks {
		s.walks.Add(-1)
		return &BusyError{s.id}
	}
	defer s.walks.Add(-1)
	w.ctx, w.shard, w.reply = ctx, s, make(chan error, 1)
	s.send(startWalk{walk: w})
	err := await(ctx, w.reply)
	for errors.Is(err, errWalkPaused) {
		if err = w.flush(); err == nil {
			s.send(continueWalk{walk: w})
			err = await(ctx, w.reply)
		}
	}
	if err != nil || w.complete || w.residentsOnly {
		return err
	}
	return w.readStore()
}

// start takes a snapshot of the shard's time and rules, and visits the first residents.
func (w *walk) start() {
	s := w.shard
	if s.state != messages.ShardActive {
		w.reply <- s.notActiveError()
		return
	}
	w.reader, w.term, w.epoch = s.newReader(), s.term, s.epoch
	w.complete, w.moves = s.residents.Complete, s.loader.moves
	if a := s.decisions.audiences[w.members]; w.members != 0 {
		w.indexed = a == nil || uint64(a.members.Len()) == a.customers.Load()
		w.complete = w.complete || w.indexed
	}
	w.step()
}

// step visits residents for one time slice, and sends continueWalk if more remain.
func (w *walk) step() {
	s := w.shard
	switch {
	case w.ctx.Err() != nil:
		w.reply <- w.ctx.Err()
		return
	case s.term != w.term || s.state != messages.ShardActive:
		w.reply <- s.notActiveError()
		return
	}
	var err error
	defer func() {
		if err != nil {
			w.reply <- err
		}
	}()
	defer pages.Catch(&err)
	began, n := s.host.cfg.Now(), 0
	for slot := range w.slots() {
		if s.residents.InUse(slot) {
			c := s.residents.At(slot)
			w.visitResident(bytesString(c.ID()), c.Value())
		}
		w.next = slot + 1
		if n++; n%32 == 0 && s.host.cfg.Now().Sub(began) > walkSlice {
			if w.flush != nil {
				err = errWalkPaused
			} else {
				s.send(continueWalk{walk: w})
			}
			return
		}
	}
	w.complete = w.complete && w.moves == s.loader.moves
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
			s.residents.PrefetchAfter(slot)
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
	if w.seen == nil && w.moves != w.shard.loader.moves {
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
func (w *walk) readStore() (err error) {
	defer pages.Catch(&err)
	s := w.shard
	if w.seen == nil {
		w.setSeen()
	}
	w.inStore = true
	var (
		chunk  []messages.CustomerRecord
		stored pages.Reader
	)
	w.reader.History = func(id string, rec behavior.Record) behavior.History {
		stored = s.storedPages(w.epoch, id)
		stored.Scanned = chunk
		return behavior.History{Record: rec, Pages: &stored}
	}
	size := walkBytes
	if w.stopAt != nil {
		size = walkFirstBytes
	}
	after, done := w.after, false
	for ; !done && err == nil; size = min(2*size, walkBytes) {
		if !s.host.scans.Do(s.id, w.ctx.Done(), func() {
			if chunk, err = s.host.store.Scan(w.ctx, s.id, w.epoch, after, size); err == nil && len(chunk) > 0 {
				after = chunk[len(chunk)-1].ID
				done, err = w.visitStored(chunk)
			}
			done, chunk = done || len(chunk) == 0, nil
		}) {
			return w.ctx.Err()
		}
		if err == nil && w.flush != nil {
			err = w.flush()
		}
	}
	return err
}

// visitStored visits the customers of a scan, and reports whether the walk ends among them.
func (w *walk) visitStored(chunk []messages.CustomerRecord) (done bool, err error) {
	for _, c := range chunk {
		if w.stopAt != nil && w.stopAt(c.ID) {
			return true, nil
		}
		if _, again := w.seen[residents.Hash(c.ID)]; again || behavior.PageOwner(c.ID) != c.ID {
			continue
		}
		v, err := fold.ParseValue(c.ID, c.Value)
		if err != nil {
			return true, fmt.Errorf("shard %d: %w", w.shard.id, err)
		}
		w.visit(&w.reader, c.ID, v)
	}
	return false, nil
}
