package actors

import (
	"cmp"
	"context"
	"fmt"
	"iter"
	"math"
	"slices"
	"strings"
	"time"

	"footfall/actors/audiences"
	"footfall/actors/audiences/expression"
	"footfall/behavior"
	"footfall/behavior/value"
	"footfall/messages"
	"footfall/messages/footfallv1"
)

// Selection asks a shard for some of its customers.
type Selection struct {
	// Where is a condition; nil for all customers.
	Where *expression.Expression
	// Order is a number: the customers with the highest come first, with Ascending the lowest. Without it customers are in order of ID.
	Order     *expression.Expression
	Ascending bool
	// Unsorted computes Order, but returns the customers in order of ID.
	Unsorted bool
	// Audience leaves out customers who are not in this audience; "" for none.
	Audience string
	// Guests includes guests.
	Guests bool
	// Limit is the maximum number of customers, above 0.
	Limit int
	// After continues after a customer of an earlier answer.
	After *Place
	// Count also counts all customers for whom Where is true.
	Count bool
}

// Place is the place of a customer in a list.
type Place struct {
	// Rank sorts customers, the highest first. It is 0 in lists in order of ID, and negative infinity without a value.
	Rank float64
	ID   string
}

// Compare returns a negative number if p comes first. Equal ranks are in order of ID.
func (p Place) Compare(b Place) int {
	return cmp.Or(cmp.Compare(b.Rank, p.Rank), strings.Compare(p.ID, b.ID))
}

// Selected is the answer to a [Selection].
type Selected struct {
	Customers []SelectedCustomer
	// More says that more customers follow.
	More bool
	// Total is the number of customers for whom Where is true, if the selection has Count.
	Total uint64
}

// SelectedCustomer is a customer in a list.
type SelectedCustomer struct {
	Place Place
	// Record is the folded state, for Lifetime and KnownAs.
	Record    behavior.Record
	Segment   string
	Audiences []string
	// Values are the current values of the variables of Where, Order and the rule of Audience. Order is
	// the value of Order, NaN without one.
	Values []expression.Value
	Order  float64
	// Spend84 is what the customer has spent in the last 84 days, in ten-thousandths.
	Spend84 int64
}

// maxSelections bounds the selections that a shard works on.
const maxSelections = 16

// Select returns customers of a shard: residents and those that only the store has, each once. Errors: *BusyError, *NotActiveError, or that of ctx.
func (h *Host) Select(ctx context.Context, shard int, sel *Selection) (*Selected, error) {
	p := &picker{sel: sel}
	p.needs |= needsOf(sel.Where) | needsOf(sel.Order)
	if sel.Audience != "" {
		p.key = audiences.KeyOf(sel.Audience)
	}
	if sel.After != nil {
		p.after = *sel.After
	}
	w := &walk{members: p.key, visit: p.visit}
	if p.byID() && !sel.Count {
		w.after, w.ended = p.after.ID, p.full
	}
	if err := h.walk(ctx, shard, w); err != nil {
		return nil, err
	}
	return p.finish(&w.reader), nil
}

func needsOf(e *expression.Expression) expression.Needs {
	if e == nil {
		return 0
	}
	return e.Needs()
}

// picker keeps the first customers of a selection.
type picker struct {
	sel   *Selection
	key   uint32 // of the audience
	after Place
	needs expression.Needs
	// best has one more than the limit, so that more customers show. Once it is full, it is a heap with the last one first.
	best  places
	total uint64
}

// pick is a customer that may be in the answer. The value is a copy.
type pick struct {
	Place
	value []byte
}

type places []pick

// sink restores the order of the heap after the pick at i has changed.
func (p places) sink(i int) {
	for {
		next := 2*i + 1
		if next+1 < len(p) && p[next+1].Compare(p[next].Place) > 0 {
			next++
		}
		if next >= len(p) || p[i].Compare(p[next].Place) >= 0 {
			return
		}
		p[i], p[next] = p[next], p[i]
		i = next
	}
}

// byID reports whether the list is in order of ID.
func (p *picker) byID() bool { return p.sel.Order == nil || p.sel.Unsorted }

// full reports whether customers with an ID above one cannot get into a list in order of ID any more.
func (p *picker) full(id string) bool { return len(p.best) > p.sel.Limit && id > p.best[0].ID }

// wanted reports whether a place is behind the last page and before the last one that is kept.
func (p *picker) wanted(at Place) bool {
	return (p.sel.After == nil || p.after.Compare(at) < 0) && (len(p.best) <= p.sel.Limit || at.Compare(p.best[0].Place) < 0)
}

func (p *picker) visit(r *reader, id string, v customerValue) {
	if !v.record.Exists() || !p.sel.Guests && strings.HasPrefix(id, messages.GuestPrefix) || r.forgets(id, v.record) {
		return
	}
	if p.key != 0 && !v.state.In(p.key) {
		return
	}
	at := Place{ID: id}
	if p.byID() && !p.sel.Count && !p.wanted(at) {
		return
	}
	if p.needs != 0 || p.sel.Where != nil || p.sel.Order != nil {
		r.load(p.needs, id, v)
		if p.sel.Where != nil && !p.sel.Where.True(&r.facts) {
			return
		}
	}
	p.total++
	if !p.byID() {
		at.Rank = rank(p.sel, &r.facts)
	}
	if !p.wanted(at) {
		return
	}
	at.ID = strings.Clone(id)
	one := pick{Place: at}
	if len(p.best) <= p.sel.Limit {
		one.value = v.append(nil)
		if p.best = append(p.best, one); len(p.best) > p.sel.Limit {
			for i := len(p.best)/2 - 1; i >= 0; i-- {
				p.best.sink(i)
			}
		}
		return
	}
	one.value = v.append(p.best[0].value[:0])
	p.best[0] = one
	p.best.sink(0)
}

// rank returns the rank of a customer by the order of a selection. A missing value comes last.
func rank(sel *Selection, f *expression.Facts) float64 {
	v, ok := sel.Order.Value(f)
	switch {
	case !ok:
		return math.Inf(-1)
	case sel.Ascending:
		return -v
	default:
		return v
	}
}

// finish describes the customers of the answer.
func (p *picker) finish(r *reader) *Selected {
	out := &Selected{Total: p.total, More: len(p.best) > p.sel.Limit}
	slices.SortFunc(p.best, func(a, b pick) int { return a.Compare(b.Place) })
	out.Customers = make([]SelectedCustomer, min(len(p.best), p.sel.Limit))
	var rule *expression.Expression
	if p.sel.Audience != "" {
		rule = r.set.Rule(p.key)
	}
	for i := range out.Customers {
		one, c := &p.best[i], &out.Customers[i]
		v, err := splitParts(one.ID, one.value)
		if err != nil {
			panic(err) // it was copied from a valid one
		}
		c.Place, c.Record, c.Order = one.Place, v.record, math.NaN()
		r.load(p.needs|needsOf(rule), one.ID, v)
		if rule != nil {
			c.Values = rule.Values(&r.facts, nil)
		}
		if p.sel.Where != nil {
			c.Values = p.sel.Where.Values(&r.facts, c.Values)
		}
		if p.sel.Order != nil {
			c.Values = p.sel.Order.Values(&r.facts, c.Values)
			if n, ok := p.sel.Order.Value(&r.facts); ok {
				c.Order = n
			}
		}
		c.Segment, c.Audiences = r.source.Segment, r.set.Names(v.state, nil)
		var view behavior.Snapshot
		view.Load(v.record, r.facts.At, r.fold.calendar)
		_, c.Spend84 = view.Spend()
		view.Close()
	}
	return out
}

// reader reads customers as of a moment of their shard. Only one goroutine may use it at a time.
type reader struct {
	// fold has only what the methods below need.
	fold     fold
	now      int64
	refs     []*footfallv1.ModelRef
	segments []map[int]string
	gaps     *expression.Gaps
	value    *value.Model
	set      *audiences.Set

	facts  expression.Facts
	source expression.Source
	names  []string
}

// reader returns one for the present moment. It does not change with the shard.
func (s *shard) reader() reader {
	r := reader{
		fold: fold{calendar: s.fold.calendar, clock: s.fold.clock, ticked: s.fold.ticked, dayEnd: s.fold.dayEnd, lastTick: s.fold.lastTick},
		now:  s.host.cfg.Now().UnixMilli(), refs: s.pipeline.models.refs, gaps: s.host.gaps.Load(), value: s.host.value.Load(), set: s.decisions.set,
	}
	if r.set == nil {
		r.set = &audiences.Set{}
	}
	for _, ref := range r.refs {
		r.segments = append(r.segments, s.host.segmentNames(ref.GetModel(), ref.GetVersion()))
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

func (r *reader) forgets(id string, rec behavior.Record) bool { return r.fold.forgets(id, rec) }

// load computes the facts of a customer.
func (r *reader) load(needs expression.Needs, id string, v customerValue) {
	s := &r.source
	*s = expression.Source{
		ID: id, Record: v.record, Calendar: r.fold.calendar, At: r.fold.asOf(v.record.LastEvent(), r.now), Gaps: r.gaps, Value: r.value, Scores: s.Scores[:0],
	}
	for scores := v.scores; len(scores) > 0; scores = scores[scoreBytes:] {
		score := getScore(scores)
		if int(score.model) >= len(r.refs) {
			continue
		}
		s.AddScore(r.refs[score.model].GetModel(), score.value, r.segments[score.model])
	}
	if needs&expression.Audiences != 0 {
		r.names = r.set.Names(v.state, r.names[:0])
		s.Audiences = r.names
	}
	r.facts.Load(needs, s)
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
	visit func(r *reader, id string, v customerValue)

	reader reader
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
	s.post(func() {
		if s.state != messages.ShardActive {
			w.reply <- s.notActive()
			return
		}
		w.reader, w.term, w.epoch = s.reader(), s.term, s.epoch
		w.complete, w.moved = s.residents.complete, s.loader.moved
		if a := s.decisions.audiences[w.members]; w.members != 0 {
			w.indexed = a == nil || uint64(a.members.len()) == a.customers
			w.complete = w.complete || w.indexed
		}
		w.step()
	})
	if err := await(ctx, w.reply); err != nil || w.complete || w.residentsOnly {
		return err
	}
	return w.readStore()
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
		if s.residents.inUse(slot) {
			c := s.residents.at(slot)
			w.visitResident(bytesString(c.id()), c.value())
		}
		w.next = slot + 1
		if n++; n%32 == 0 && s.host.cfg.Now().Sub(began) > walkSlice {
			s.post(w.step)
			return
		}
	}
	w.complete = w.complete && w.moved == s.loader.moved
	if w.indexed && !w.complete { // the walk through the store has to know all residents
		w.indexed, w.next = false, 0
		s.post(w.step)
		return
	}
	w.reply <- nil
}

// slots yields the slots that are still to be visited.
func (w *walk) slots() iter.Seq[uint32] {
	s := w.shard
	if w.indexed {
		if a := s.decisions.audiences[w.members]; a != nil {
			return a.members.from(w.next)
		}
		return func(func(uint32) bool) {}
	}
	return func(yield func(uint32) bool) {
		for slot := w.next; slot < uint32(len(s.residents.slots)); slot++ {
			if !yield(slot) {
				return
			}
		}
	}
}

// visitResident visits a resident unless it was visited in another slot.
func (w *walk) visitResident(id string, v customerValue) {
	if w.residentsOnly {
		w.visit(&w.reader, id, v)
		return
	}
	hash := w.shard.residents.hash(id)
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
			if _, again := w.seen[s.residents.hash(c.ID)]; again {
				continue
			}
			v, err := splitValue(c.ID, c.Value)
			if err != nil {
				return fmt.Errorf("shard %d: %w", s.id, err)
			}
			w.visit(&w.reader, c.ID, v)
		}
		after = chunk[len(chunk)-1].ID
	}
}
