// Package catalogue holds a shop's products in memory. The catalogue lies beside the log: it never
// changes folded state.
package catalogue

import (
	"iter"
	"slices"
	"strings"

	"github.com/cespare/xxhash/v2"
)

// Catalogue is an immutable set of products. A nil catalogue is empty.
//
// It consists of a few sorted runs, as in a log-structured merge tree. So a change costs about its
// own size, and shares the other products with the previous catalogue. The strings of a returned
// product point into a run: clone those that outlive the catalogue.
type Catalogue struct {
	runs           []run // oldest first; a newer entry hides older ones with its ID
	count          int
	version, group uint64
}

// mergeRatio is the minimum ratio of the lengths of two successive runs.
const mergeRatio = 4

// New returns a catalogue of products. Of several with the same ID, the last one counts.
func New(products []Product) *Catalogue {
	c, _ := new(Catalogue).With(products, nil)
	return c
}

// With returns a catalogue in which some products are added or replaced, and then others are
// deleted. It also returns the IDs of the products that this changes, in order.
func (c *Catalogue) With(put []Product, deleted []string) (next *Catalogue, changed []string) {
	entries := make([]entry, 0, len(put)+len(deleted))
	for _, id := range deleted {
		entries = append(entries, entry{Product{ID: id}, true})
	}
	for _, p := range slices.Backward(put) {
		entries = append(entries, entry{Product: p})
	}
	order := make([]int, len(entries))
	for i := range order {
		order[i] = i
	}
	slices.SortFunc(order, func(a, b int) int {
		if byID := strings.Compare(entries[a].ID, entries[b].ID); byID != 0 {
			return byID
		}
		return a - b
	})

	next = &Catalogue{}
	if c != nil {
		*next = *c
	}
	var b runBuilder
	for _, i := range slices.CompactFunc(order, func(a, b int) bool { return entries[a].ID == entries[b].ID }) {
		e := &entries[i]
		previous, exists := c.Get(e.ID)
		if e.deleted && !exists || !e.deleted && exists && previous == e.Product {
			continue
		}
		if exists {
			all, group := previous.hashes()
			next.count, next.version, next.group = next.count-1, next.version-all, next.group-group
		}
		if !e.deleted {
			all, group := e.hashes()
			next.count, next.version, next.group = next.count+1, next.version+all, next.group+group
		}
		b.add(e)
		changed = append(changed, e.ID)
	}
	if len(changed) > 0 {
		next.runs = push(next.runs, b.run())
	}
	return next, changed
}

// push returns the runs with a further one, merged so that their lengths fall by mergeRatio.
func push(runs []run, newest run) []run {
	keep, size := len(runs), newest.len()
	for keep > 0 && runs[keep-1].len() < mergeRatio*size {
		keep--
		size += runs[keep].len()
	}
	if keep < len(runs) {
		newest = merge(append(slices.Clone(runs[keep:]), newest), keep == 0)
	}
	return append(slices.Clone(runs[:keep]), newest)
}

// Len returns the number of products.
func (c *Catalogue) Len() int {
	if c == nil {
		return 0
	}
	return c.count
}

// Get returns a product by its ID.
func (c *Catalogue) Get(id string) (Product, bool) {
	if c == nil {
		return Product{}, false
	}
	hash := xxhash.Sum64String(id)
	for _, run := range slices.Backward(c.runs) {
		if r := run.find(id, hash); r != "" {
			if r.deleted() {
				break
			}
			return r.product(), true
		}
	}
	return Product{}, false
}

// Name returns the name of a product; "" if the catalogue has none.
func (c *Catalogue) Name(id string) string {
	p, _ := c.Get(id)
	return p.Name
}

// All yields the products in order of ID.
func (c *Catalogue) All() iter.Seq[Product] { return c.From("") }

// From yields the products whose ID is id or sorts after it, in order.
func (c *Catalogue) From(id string) iter.Seq[Product] {
	return func(yield func(Product) bool) {
		if c == nil {
			return
		}
		for r := range records(c.runs, id) {
			if !r.deleted() && !yield(r.product()) {
				return
			}
		}
	}
}

// Version returns a hash of the content; 0 for an empty catalogue.
func (c *Catalogue) Version() uint64 {
	if c == nil {
		return 0
	}
	return c.version
}

// GroupVersion returns a hash of the products' categories and brands, on which rules depend.
func (c *Catalogue) GroupVersion() uint64 {
	if c == nil {
		return 0
	}
	return c.group
}
