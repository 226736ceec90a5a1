package orders

import (
	"bytes"
	"cmp"
	"slices"
	"strings"

	"footfall/behavior/catalogue"
	"footfall/internal/datasets/tables"
)

// product has the name, category and brand of a product, and the time of its newest row.
type product struct {
	fields [3][]byte
	at     int64
}

// noteProduct keeps the description of a row's product.
func (c *converter) noteProduct(row *tables.Row, l *line) {
	r := c.reader
	if c.SumOnly || len(l.product) == 0 || len(r.productName)+len(r.category)+len(r.brand) == 0 {
		return
	}
	fields := [...][]byte{first(row, r.productName), first(row, r.category), first(row, r.brand)}
	p := c.products[string(l.product)]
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
		p = new(product)
		c.products[string(l.product)] = p
	}
	at := cmp.Or(l.at, c.previous.at)
	for i, v := range fields {
		if len(v) > 0 && (at >= p.at || len(p.fields[i]) == 0) && !bytes.Equal(v, p.fields[i]) {
			p.fields[i] = append(p.fields[i][:0], v...)
		}
	}
	p.at = max(p.at, at)
}

// listProducts returns the products by ID.
func (c *converter) listProducts() (list []Product) {
	for id, p := range c.products {
		list = append(list, Product{text([]byte(id)), limitText(p.fields[0], catalogue.MaxName), text(p.fields[1]), text(p.fields[2])})
	}
	slices.SortFunc(list, func(a, b Product) int { return cmp.Or(strings.Compare(a.ID, b.ID), strings.Compare(a.Name, b.Name)) })
	return slices.CompactFunc(list, func(a, b Product) bool { return a.ID == b.ID }) // long IDs are shortened
}
