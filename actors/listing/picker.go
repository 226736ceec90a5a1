package listing

import (
	"math"
	"slices"
	"strings"

	"footfall/actors/audiences"
	"footfall/actors/audiences/expression"
	"footfall/actors/fold"
	"footfall/behavior"
	"footfall/messages"
)

func needsOf(e *expression.Expression) expression.Needs {
	if e == nil {
		return 0
	}
	return e.Needs()
}

// Picker keeps the first customers of a selection.
type Picker struct {
	sel   *Request
	key   uint32 // of the audience
	after Cursor
	needs expression.Needs
	// best has one more than the limit, so that more customers show. Once it is full, it is a heap with the last one first.
	best  places
	total uint64
}

// NewPicker returns a picker that has not visited any customer.
func NewPicker(sel *Request) *Picker {
	p := &Picker{sel: sel, needs: needsOf(sel.Where) | needsOf(sel.Order)}
	if sel.Audience != "" {
		p.key = audiences.KeyOf(sel.Audience)
	}
	if sel.After != nil {
		p.after = *sel.After
	}
	return p
}

// AudienceKey returns the key of the audience to which the request is restricted, or 0.
func (p *Picker) AudienceKey() uint32 { return p.key }

// InIDOrder reports whether the page depends only on the first matching customers after an ID. Then a scan in order of ID can start there and stop once the picker is [Picker.Full].
func (p *Picker) InIDOrder() (after string, ok bool) { return p.after.ID, p.byID() && !p.sel.Count }

// pick is a customer that may be in the answer. The value is a copy.
type pick struct {
	Cursor
	value []byte
}

type places []pick

// sink restores the order of the heap after the pick at i has changed.
func (p places) sink(i int) {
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
func (p *Picker) byID() bool { return p.sel.Order == nil || p.sel.Unsorted }

// Full reports whether customers with an ID above one cannot get into a list in order of ID any more.
func (p *Picker) Full(id string) bool { return len(p.best) > p.sel.Limit && id > p.best[0].ID }

// wanted reports whether a place is behind the last page and before the last one that is kept.
func (p *Picker) wanted(at Cursor) bool {
	return (p.sel.After == nil || p.after.Compare(at) < 0) && (len(p.best) <= p.sel.Limit || at.Compare(p.best[0].Cursor) < 0)
}

func (p *Picker) Visit(r *Reader, id string, v fold.Value) {
	if !v.Record.Exists() || !p.sel.Guests && strings.HasPrefix(id, messages.GuestPrefix) || r.Expired(id, v.Record) {
		return
	}
	if p.key != 0 && !v.Memberships.In(p.key) {
		return
	}
	at := Cursor{ID: id}
	if p.byID() && !p.sel.Count && !p.wanted(at) {
		return
	}
	if p.needs != 0 || p.sel.Where != nil || p.sel.Order != nil {
		r.Load(p.needs, id, v)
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
	one := pick{Cursor: at}
	if len(p.best) <= p.sel.Limit {
		one.value = v.Append(nil)
		if p.best = append(p.best, one); len(p.best) > p.sel.Limit {
			for i := len(p.best)/2 - 1; i >= 0; i-- {
				p.best.sink(i)
			}
		}
		return
	}
	one.value = v.Append(p.best[0].value[:0])
	p.best[0] = one
	p.best.sink(0)
}

// rank returns the rank of a customer by the order of a selection. A missing value comes last.
func rank(sel *Request, f *expression.Facts) float64 {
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

// Page describes the customers of the answer.
func (p *Picker) Page(r *Reader) *Page {
	out := &Page{Total: p.total, More: len(p.best) > p.sel.Limit}
	slices.SortFunc(p.best, func(a, b pick) int { return a.Compare(b.Cursor) })
	out.Customers = make([]Customer, min(len(p.best), p.sel.Limit))
	var rule *expression.Expression
	if p.sel.Audience != "" {
		rule = r.Audiences.Rule(p.key)
	}
	for i := range out.Customers {
		one, c := &p.best[i], &out.Customers[i]
		v, err := fold.SplitValue(one.ID, one.value)
		if err != nil {
			panic(err) // it was copied from a valid one
		}
		c.Place, c.Record, c.Order = one.Cursor, v.Record, math.NaN()
		r.Load(p.needs|needsOf(rule), one.ID, v)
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
		c.Segment, c.Audiences = r.Source.Segment, r.Audiences.Names(v.Memberships, nil)
		var view behavior.Snapshot
		view.Load(v.Record, r.facts.At, r.Calendar)
		_, c.Spend84 = view.Spend()
		view.Close()
	}
	return out
}
