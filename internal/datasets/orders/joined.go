package orders

import (
	"context"
	"slices"

	"footfall/internal/datasets/tables"
)

// joinedTables has what a converter needs for a table with joins.
type joinedTables struct {
	// missing, ambiguous and noLines are the reasons for rows without a counterpart.
	missing, ambiguous, noLines reason
	// customers are the joined tables that have attributes or consent, and readers their readers.
	customers []*tables.Table
	readers   []*reader
}

// prepareJoins finds the joined tables of customers. Their values are as new as the export, not as
// old as an order, so the rows of the orders do not read them.
func (c *converter) prepareJoins(t *tables.Table) {
	m, joins := c.mapping, &c.joins
	for _, j := range t.Joined {
		if j.Complete {
			joins.missing = c.reasons.invalid("%s lacks this order", j.Table)
			joins.ambiguous = c.reasons.invalid("%s has this order several times, with different values", j.Table)
			joins.noLines = c.reasons.excluded("the order has no line items")
			continue
		}
		part := t.Part(j)
		if m.Kind == CustomersKind || !slices.ContainsFunc(m.Columns.Customer, part.Has) {
			continue
		}
		own := &Mapping{Columns: Columns{Customer: m.Columns.Customer}, NoCustomer: m.NoCustomer, Attributes: m.Attributes, Consent: m.Consent}
		r, found := newReader(own, t, c.history.Location, c.reasons), false
		for i, columns := range c.reader.profile {
			c.reader.profile[i] = slices.DeleteFunc(columns, func(column int) bool { return part.Has(t.Columns[column]) })
			found = found || len(c.reader.profile[i]) < len(columns)
		}
		if found {
			joins.customers, joins.readers = append(joins.customers, part), append(joins.readers, r)
		}
	}
	c.history.customers = joins.customers
}

// checkMatch marks the line of a row whose order is missing or ambiguous as invalid.
func (j *joinedTables) checkMatch(row *tables.Row, l *line) {
	switch row.Match {
	case tables.KeyMissing:
		l.invalid = j.missing
	case tables.KeyAmbiguous:
		l.invalid = j.ambiguous
	case tables.Matched, tables.Unnamed:
	}
}

// readJoinedCustomers reads all rows of the joined tables of customers, after the orders.
func (c *converter) readJoinedCustomers(ctx context.Context) error {
	if newest := c.reader.clock.newest; c.AsOf.IsZero() && newest != 0 {
		c.asOf = min(c.asOf, newest)
	}
	var l line
	for i, t := range c.joins.customers {
		err := t.Rows(ctx, func(row *tables.Row) error {
			if row.Error != "" {
				c.skipUnreadable(row)
				return nil
			}
			if c.joins.readers[i].read(row, &l); len(l.profile) == 0 {
				return nil
			}
			return c.readCustomer(&l)
		})
		if err != nil {
			return err
		}
	}
	return nil
}
