package orders

import (
	"cmp"
	"slices"
	"strings"

	"github.com/cespare/xxhash/v2"

	"footfall/behavior/catalogue"
	"footfall/internal/datasets/tables"
)

// product has the name, category and brand of a product, and the time of its newest row.
type product struct {
	// digest is a hash of the newest row's fields. Most rows repeat them.
	digest uint64
	at     int64
	id     string
	fields [3]string
}

// noteProduct keeps the description of a row's product.
func (c *converter) noteProduct(row *tables.Row, l *line) {
	r := c.reader
	if c.SumOnly || len(l.product) == 0 || len(r.productName)+len(r.category)+len(r.brand) == 0 {
		return
	}
	fields := [...][]byte{first(row, r.productName), first(row, r.category), first(row, r.brand)}
	key := xxhash.Sum64(l.product)
	p := c.products[key]
	if p == nil {
		if len(fields[0])+len(fields[1])+len(fields[2]) == 0 || isRounded(l.product) {
			return
		}
		if v := c.rules.classify(l.state); v.kind == SkipRow && v.unknown == nil {
			return // such as a fee
		}
		if len(c.products) == catalogue.MaxProducts {
			c.findings.tooManyProducts = true
			return
		}
		p = &product{id: string(l.product)}
		c.products[key] = p
	}
	at := cmp.Or(l.at, c.previous.at)
	if digest := xxhash.Sum64(fields[0]) + 3*xxhash.Sum64(fields[1]) + 5*xxhash.Sum64(fields[2]); digest != p.digest {
		for i, v := range fields {
			if len(v) > 0 && (at >= p.at || p.fields[i] == "") {
				p.fields[i] = string(v)
			}
		}
		if at >= p.at {
			p.digest = digest
		}
	}
	p.at = max(p.at, at)
}

// listProducts returns the products by ID.
func (c *converter) listProducts() (list []Product) {
	for _, p := range c.products {
		name := limitText([]byte(p.fields[0]), catalogue.MaxName)
		list = append(list, Product{text([]byte(p.id)), name, text([]byte(p.fields[1])), text([]byte(p.fields[2]))})
	}
	slices.SortFunc(list, func(a, b Product) int { return cmp.Or(strings.Compare(a.ID, b.ID), strings.Compare(a.Name, b.Name)) })
	return slices.CompactFunc(list, func(a, b Product) bool { return a.ID == b.ID }) // long IDs are shortened
}
