// Package catalogue holds a shop's products in memory. The catalogue lies beside the log: it never
// changes folded state.
package catalogue

import (
	"iter"
	"math/bits"
	"slices"
	"strings"

	"github.com/cespare/xxhash/v2"
)

// Product is an entry of the catalogue.
type Product struct {
	ID, Name, Department, Category, Brand string
	// ExcludeFromRecommendations marks products such as carrier bags.
	ExcludeFromRecommendations bool
}

// Catalogue is an immutable set of products. A nil catalogue is empty.
type Catalogue struct {
	products       []Product // in order of ID
	version, group uint64
	// index is a hash table with linear probing. An element is a position in products plus 1, or 0 if
	// it is free. Rules look up every line item, and a map would take five times the memory.
	index []uint32
}

// New returns a catalogue of products with distinct IDs. It retains the slice.
func New(products []Product) *Catalogue {
	slices.SortFunc(products, func(a, b Product) int { return strings.Compare(a.ID, b.ID) })
	c := &Catalogue{products: products, index: make([]uint32, 2<<bits.Len(uint(len(products))))}
	for i, p := range products {
		*c.find(p.ID) = uint32(i + 1)
		group := p.ID + "\x00" + p.Category + "\x00" + p.Brand
		if p.Category != "" || p.Brand != "" {
			c.group += xxhash.Sum64String(group)
		}
		all := group + "\x00" + p.Name + "\x00" + p.Department
		if p.ExcludeFromRecommendations {
			all += "\x00"
		}
		c.version += xxhash.Sum64String(all)
	}
	return c
}

func (c *Catalogue) list() []Product {
	if c == nil {
		return nil
	}
	return c.products
}

// Len returns the number of products.
func (c *Catalogue) Len() int { return len(c.list()) }

// Get returns a product by its ID.
func (c *Catalogue) Get(id string) (Product, bool) {
	if c.Len() > 0 {
		if at := *c.find(id); at > 0 {
			return c.products[at-1], true
		}
	}
	return Product{}, false
}

// find returns the element of the index that has an ID, or the free one that would get it.
func (c *Catalogue) find(id string) *uint32 {
	for i := xxhash.Sum64String(id); ; i++ {
		if at := &c.index[i&uint64(len(c.index)-1)]; *at == 0 || c.products[*at-1].ID == id {
			return at
		}
	}
}

// All yields the products in order of ID.
func (c *Catalogue) All() iter.Seq[Product] { return slices.Values(c.list()) }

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
