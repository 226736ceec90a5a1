// Package catalogue holds a shop's products in memory. The catalogue lies beside the log: it never
// changes folded state.
package catalogue

import (
	"iter"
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
}

// New returns a catalogue of products with distinct IDs. It retains the slice.
func New(products []Product) *Catalogue {
	slices.SortFunc(products, func(a, b Product) int { return strings.Compare(a.ID, b.ID) })
	c := &Catalogue{products: products}
	for _, p := range products {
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
	i, ok := slices.BinarySearchFunc(c.list(), id, func(p Product, id string) int { return strings.Compare(p.ID, id) })
	if !ok {
		return Product{}, false
	}
	return c.products[i], true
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
