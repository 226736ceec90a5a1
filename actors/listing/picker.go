package listing

import (
	"math"
	"slices"
	"strings"

	"footfall/actors/audiences"
	"footfall/actors/audiences/expression"
	"footfall/actors/fold"
	"footfall/behavior"
	"footfall/behavior/recommend"
	"footfall/messages"
)

func needsOf(e *expression.Expression) expression.Needs {
	if e == nil {
		return 0
	}
	return e.Needs()
}

// Picker keeps the first customers that match a request, in the request's order.
type Picker struct {
	req   *Request
	key   uint32 // of the audience
	after Cursor
	// needs are the facts that select and sort a customer; cellNeeds are for the columns.
	needs, cellNeeds expression.Needs
	cells            []string
	// best holds one more than the limit, to detect a next page. Once full, it is a heap with the
	// last customer on top.
	best              pickHeap
	total, population uint64
}

// NewPicker returns a picker that has not visited any customer.
func NewPicker(req *Request) *Picker {
	p := &Picker{req: req, needs: needsOf(req.Where) | needsOf(req.Order)}
	if req.Audience != "" {
		p.key = audiences.KeyOf(req.Audience)
	}
	for _, c := range req.Columns {
		p.cellNeeds |= needsOf(c.Value)
	}
	if req.EachRow != nil && req.Where == nil && req.Order != nil { // nobody is dropped after the first load
		p.needs |= p.cellNeeds
	}
	if req.After != nil {
		p.after = *req.After
	}
	return p
}

// AudienceKey returns the key of the audience to which the request is restricted, or 0.
func (p *Picker) AudienceKey() uint32 { return p.key }

// InIDOrder reports whether the page depends only on the first matching customers after an ID. Then
// a scan in order of ID can start there and stop once the picker is [Picker.Full].
func (p *Picker) InIDOrder() (after string, ok bool) { return p.after.ID, p.byID() && !p.req.Count }

// candidate is a customer that may be on the page. value and pages are copies.
type candidate struct {
	Cursor
	value    []byte
	pages    behavior.PageMap
	prospect recommend.Prospect
}

type pickHeap []candidate

// siftDown restores the order of the heap after the pick at i has changed.
func (p pickHeap) siftDown(i int) {
	for {
		next := 2*i + 1
		if next+1 < len(p) && p[next+1].Compare(p[next].Cursor) > 0 {
			next++
		}
		if next >= len(p) || p[i].Compare(p[next].Cursor) >= 0 {
			return
		}
		p[i], p[next] = p[next], p[i]
		i = next
	}
}

// byID reports whether the list is in order of ID.
func (p *Picker) byID() bool {
	return p.req.Order == nil && p.req.LikelyToBuy == nil || p.req.Unsorted
}

// Full reports whether id and all greater IDs are beyond the page, in a list that is sorted by ID.
func (p *Picker) Full(id string) bool { return len(p.best) > p.req.Limit && id > p.best[0].ID }

// wanted reports whether a position is after the previous page and before the last candidate.
func (p *Picker) wanted(at Cursor) bool {
	return (p.req.After == nil || p.after.Compare(at) < 0) && (len(p.best) <= p.req.Limit || at.Compare(p.best[0].Cursor) < 0)
}

// Visit offers a customer to the picker, which copies the data that it keeps.
func (p *Picker) Visit(r *Reader, id string, v fold.Value) {
	if !v.Record.Exists() || !p.req.Guests && strings.HasPrefix(id, messages.GuestPrefix) || r.Expired(id, v.Record) {
		return
	}
	if p.key != 0 && !v.Memberships.In(p.key) {
		return
	}
	p.population++
	at := Cursor{ID: id}
	if p.byID() && !p.req.Count && !p.wanted(at) {
		return
	}
	if !p.consentsAndHasWords(r, id, v.Record) {
		return
	}
	if p.req.Where != nil || p.req.Order != nil || p.req.Each != nil || p.req.LikelyToBuy != nil {
		r.Load(p.needs, id, v)
		if p.req.Where != nil && !p.req.Where.True(&r.facts) {
			return
		}
	}
	var prospect recommend.Prospect
	if likely := p.req.LikelyToBuy; likely != nil {
		var ok bool
		if prospect, ok = likely.Score(r.Source.History, r.Calendar.Day(r.Source.At)); !ok {
			return
		}
	}
	if p.total++; p.req.Each != nil {
		p.req.Each(&r.Source)
		return
	}
	if !p.byID() {
		at.Rank, at.Collation = rank(p.req, &r.facts, prospect)
	}
	if p.req.EachRow != nil {
		if p.needs == 0 || p.cellNeeds&^p.needs != 0 {
			r.Load(p.cellNeeds, id, v)
		}
		p.cells = appendCells(p.cells[:0], p.req.Columns, &r.facts, prospect)
		p.req.EachRow(at, p.cells)
		return
	}
	if !p.wanted(at) {
		return
	}
	at.ID = strings.Clone(id)
	one := candidate{Cursor: at, prospect: prospect}
	if v.Record.Paged() && !v.Record.Shared() && (p.needs|p.cellNeeds|needsOf(p.rule(r)))&expression.History != 0 {
		one.pages = behavior.PageMap{}
		pages := r.History(id, v.Record).Pages
		for n := range v.Record.OrderPages {
			one.pages.SetPage(n, pages.Page(n))
		}
	}
	if len(p.best) <= p.req.Limit {
		one.value = v.Append(nil)
		if p.best = append(p.best, one); len(p.best) > p.req.Limit {
			for i := len(p.best)/2 - 1; i >= 0; i-- {
				p.best.siftDown(i)
			}
		}
		return
	}
	one.value = v.Append(p.best[0].value[:0])
	p.best[0] = one
	p.best.siftDown(0)
}

// consentsAndHasWords reports whether a customer passes the request's Consent and Words.
func (p *Picker) consentsAndHasWords(r *Reader, id string, rec behavior.Record) bool {
	if p.req.Consent != "" {
		if granted, _ := rec.Consent(p.req.Consent, r.AsOf(rec.LastEvent(), r.Now)); !granted {
			return false
		}
	}
	return len(p.req.Words) == 0 || hasWords(p.req.Words, id, rec)
}

// rank returns the rank and the collation of a customer by the order of a selection. A missing value
// comes last.
func rank(req *Request, f *expression.Facts, prospect recommend.Prospect) (float64, string) {
	if req.LikelyToBuy != nil {
		return prospect.Score, ""
	}
	if !req.Order.IsNumber() {
		if text := req.Order.Cell(f); text != "" {
			return 0, collate(text, req.Ascending)
		}
		return math.Inf(-1), ""
	}
	switch v, ok := req.Order.Value(f); {
	case !ok:
		return math.Inf(-1), ""
	case req.Ascending:
		return -v, ""
	default:
		return v, ""
	}
}

// rule returns the rule of the request's audience, or nil.
func (p *Picker) rule(r *Reader) *expression.Expression {
	if p.req.Audience == "" {
		return nil
	}
	return r.Audiences.Rule(p.key)
}

// Page returns the page, once all customers are visited.
func (p *Picker) Page(r *Reader) *Page {
	out := &Page{Total: p.total, Population: p.population, More: len(p.best) > p.req.Limit}
	slices.SortFunc(p.best, func(a, b candidate) int { return a.Compare(b.Cursor) })
	out.Customers = make([]Customer, min(len(p.best), p.req.Limit))
	rule := p.rule(r)
	for i := range out.Customers {
		one, c := &p.best[i], &out.Customers[i]
		v, err := fold.SplitValue(one.ID, one.value)
		if err != nil {
			panic(err) // it was copied from a valid one
		}
		c.Place, c.Record, c.Order = one.Cursor, v.Record, math.NaN()
		r.History = func(_ string, rec behavior.Record) behavior.History {
			return behavior.History{Record: rec, Pages: one.pages}
		}
		r.Load(p.needs|p.cellNeeds|needsOf(rule), one.ID, v)
		c.Cells = appendCells(nil, p.req.Columns, &r.facts, one.prospect)
		if rule != nil {
			c.Values = rule.Values(&r.facts, nil)
		}
		if p.req.Where != nil {
			c.Values = p.req.Where.Values(&r.facts, c.Values)
		}
		if p.req.Order != nil {
			c.Values = p.req.Order.Values(&r.facts, c.Values)
		}
		if p.req.Order != nil && p.req.Order.IsNumber() {
			c.Order, _ = p.req.Order.Value(&r.facts)
		}
		if p.req.LikelyToBuy != nil {
			c.Order, c.Reason = one.prospect.Score, one.prospect.Reason()
		}
		c.Segment, c.Audiences = r.Source.Segment, r.Audiences.Names(v.Memberships, nil)
		slices.Sort(c.Audiences)
		var view behavior.Snapshot
		view.Load(v.Record, r.facts.At, r.Calendar)
		_, c.Spend84 = view.Spend()
		view.Close()
	}
	return out
}
