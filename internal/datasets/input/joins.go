package input

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"footfall/internal/datasets/orders"
	"footfall/internal/datasets/orders/propose"
	"footfall/internal/datasets/productfile"
	"footfall/internal/datasets/tables"
	"footfall/messages"
)

// nameOf returns the name that a column of the table has in the joined table, or "" for "".
func (t *table) nameOf(column string) string {
	if t.joined == nil || column == "" {
		return column
	}
	return t.joined.Columns[slices.Index(t.Columns, column)]
}

// joinedTables returns the joined tables, in the order of the joins.
func (in *Input) joinedTables() (list []*table) {
	for _, j := range in.Table.Joined {
		list = append(list, in.all[slices.IndexFunc(in.all, func(t *table) bool { return t.joined == j })])
	}
	return list
}

func (in *Input) join(ctx context.Context, j tables.Join, t *table) error {
	joined, err := in.Table.Join(ctx, j, t.Table)
	if err != nil {
		return fmt.Errorf("joins: %s: %w", j.Table, err)
	}
	in.Table, t.joined, t.used = joined, joined.Joined[len(joined.Joined)-1], true
	return nil
}

// applyJoins joins the tables that the mapping names. A file's name may have changed since.
func (in *Input) applyJoins(ctx context.Context) error {
	named := func(t *table) bool {
		return slices.ContainsFunc(in.Mapping.Joins, func(j tables.Join) bool { return j.Table == t.name })
	}
	for _, j := range in.Mapping.Joins {
		candidates := slices.DeleteFunc(slices.Clone(in.all), func(t *table) bool { return t.used || t.name != j.Table })
		if len(candidates) == 0 {
			candidates = slices.DeleteFunc(slices.Clone(in.all), func(t *table) bool {
				return t.used || named(t) || !slices.Contains(t.Columns, j.Key) || t.uniqueness(j.Key) < .5 ||
					t.isSecondary() != (&table{name: j.Table}).isSecondary() || !slices.Contains([]orders.Kind{"", subject(t, j.Key)}, t.kind) ||
					isBareID(j.Key) && subject(t, j.From) != t.kind
			})
		}
		if in.Mapping.Name != "" && (len(candidates) == 0 || !slices.Contains(in.Table.Columns, j.From)) {
			continue // a ready mapping knows more tables than an import needs
		}
		if len(candidates) != 1 {
			var names []string
			for _, t := range in.all {
				names = append(names, t.name)
			}
			return fmt.Errorf("joins: the files have no table %q, but %s; add its file, or change the mapping", j.Table, strings.Join(names, ", "))
		}
		if err := in.join(ctx, j, candidates[0]); err != nil {
			return err
		}
	}
	return nil
}

// findJoins joins the tables that an import can use: the orders of line items, their customers and
// products, the names of categories and brands, and refunds.
func (in *Input) findJoins(ctx context.Context) error {
	// try joins the tables that pass a test and have a link to one of some tables, at most limit.
	try := func(limit int, from []*table, wanted func(*table) bool, fits func(*table, *link) bool) error {
		for _, t := range in.all {
			if limit == 0 || t.used || !wanted(t) {
				continue
			}
			l, err := findLink(ctx, from, t)
			if err == nil && l != nil && fits(t, l) {
				err = in.join(ctx, tables.Join{Table: t.name, Key: l.key, From: l.from.nameOf(l.column)}, t)
				limit--
			}
			if err != nil {
				return err
			}
		}
		return nil
	}
	read := func() []*table { return append([]*table{in.main}, in.joinedTables()...) }
	always := func(*table, *link) bool { return true }
	ofOrder := func(t *table, l *link) bool {
		of := subject(l.from, l.column)
		return of == orders.OrdersKind || of == "" && (subject(t, l.key) == orders.OrdersKind || !t.has("order") && l.unique > .9)
	}
	if in.Kind == Orders {
		// Two tables that both have whole sales are two exports, even if they share some numbers.
		whole := in.main.hasTime() && in.main.hasCustomer() && in.main.hasMoney()
		for _, withCustomer := range []bool{true, false} {
			isOrders := func(t *table) bool {
				return len(in.Table.Joined) == 0 && (t.kind == orders.OrdersKind || t.kind == "" && !t.listsOthers()) && !t.isSecondary() && t.hasTime() &&
					t.hasCustomer() == withCustomer && (!t.has("product") || !in.main.has("product"))
			}
			if err := try(1, read(), isOrders, func(t *table, l *link) bool { return ofOrder(t, l) && (!whole || in.main.hasLines() && l.share() > .8) }); err != nil {
				return err
			}
		}
		for _, t := range in.joinedTables() {
			t.kind = orders.OrdersKind
		}
		in.ofOrders = in.Table
		ofOrders := read()
		err := cmp.Or(
			try(1, ofOrders, func(t *table) bool {
				return t.kind == orders.CustomersKind && t.isAbout("customer", "user") && !t.isAbout("place")
			}, always),
			try(-1, ofOrders, func(t *table) bool { return t.kind == orders.CustomersKind }, func(_ *table, l *link) bool { return l.unique > .95 }),
			try(1, read()[:1], func(t *table) bool {
				return t.kind == orders.ProductsKind && !productfile.IsShopExport(t.Table) ||
					t.kind == "" && t.has("price") && t.has("product name") && !t.listsOthers() && !in.main.has("product") // such as books or tracks
			}, func(t *table, _ *link) bool {
				t.kind = orders.ProductsKind
				return true
			}),
			try(1, ofOrders, func(t *table) bool {
				return in.Mapping == nil && t.kind == orders.OrdersKind && t.isRefunds() && !t.hasLines() && len(t.Columns) > 1 && t.isOnePerOrder()
			}, ofOrder),
		)
		if err != nil {
			return err
		}
	}
	if in.Kind == Customers {
		return nil
	}
	for range 2 { // a category may have a department
		err := try(-1, read(), func(t *table) bool { return t.kind == "" && t.labelRole() != "" }, func(t *table, l *link) bool {
			return l.from.kind != orders.CustomersKind && t.labelColumn(l.key) != ""
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// isOnePerOrder reports whether a table of refunds has at most one amount for each order.
func (t *table) isOnePerOrder() bool {
	return t.has("order") && (t.refundColumn() == "" || len(t.sample) < tableSample && t.uniqueness(t.column("order")) == 1 && len(t.Files) == 1)
}

func (t *table) refundColumn() string {
	for _, meaning := range []string{"refunded", "paid", "total", "amount"} {
		if column := t.column(meaning); column != "" && t.share(column, isAmount) > .5 {
			return column
		}
	}
	return ""
}

func isAmount(v []byte) bool {
	_, ok := messages.ParseMoneyText(v, false)
	return ok || decimalValue.Match(v)
}

// labelRole returns the role for which a table has the names, such as category, or "".
func (t *table) labelRole() string {
	for _, role := range []string{"category", "department", "brand"} {
		if t.isAbout(role) || mentions(t.Columns[0], role) {
			return role
		}
	}
	return ""
}

// labelColumn returns the column with the names in such a table.
func (t *table) labelColumn(key string) string {
	for _, concept := range []string{t.labelRole(), "name"} {
		for _, column := range t.Columns {
			// A key that is no ID is a name already, unless another column translates it.
			if column != key && mentions(column, concept) && !mentions(column, "id", "number") && (concept != "name" || mentions(key, "id", "number")) {
				return column
			}
		}
	}
	return ""
}

// addLabels replaces the IDs of categories, departments and brands with their names.
func (in *Input) addLabels() {
	c := &in.Mapping.Columns
	for _, t := range in.joinedTables() {
		if t.kind != "" {
			continue
		}
		names := namesOf(t.nameOf(t.labelColumn(t.joined.Key)))
		if !mentions(t.joined.From, "id", "number") {
			names = append(names, t.joined.From) // a translation may lack some
		}
		if slices.Contains(c.Department, t.joined.From) {
			c.Department = names
		}
		*c.Of(t.labelRole()) = names
	}
	if in.Kind == Orders && len(c.Department) == 0 && len(c.Category) > 0 && !in.ofOrders.Has(c.Category[0]) {
		c.Department = slices.Clone(c.Category)
	}
}

// takeOrderNumber identifies orders as their table alone would, rather than by the key of the join.
// So they are the same orders with and without their line items.
func (in *Input) takeOrderNumber(t *table) {
	c := &in.Mapping.Columns
	if in.Mapping.Name != "" || len(c.Order) > 0 && !slices.Equal(c.Order, namesOf(t.joined.From)) {
		return
	}
	c.Order = namesOf(t.joined.From)
	if own := propose.Propose(t.Table, t.sample).Columns.Order; len(own) == 1 && len(t.values(own[0])) == len(t.sample) && t.uniqueness(own[0]) >= t.uniqueness(t.joined.Key) {
		c.Order = namesOf(t.nameOf(own[0]))
	}
}

// addProducts adds the columns of a table of products to the mapping of orders.
func (in *Input) addProducts(t *table) {
	c, own := &in.Mapping.Columns, productfile.Propose(t.Table)
	// The catalogue needs the same IDs as the line items.
	if len(c.Product) == 0 || c.Product[0] != t.joined.From {
		if len(c.Product) > 0 && slices.Contains(t.Columns, c.Product[0]) {
			c.Product = namesOf(c.Product[0], t.nameOf(c.Product[0]))
		} else {
			c.Product = namesOf(append([]string{t.joined.From}, c.Product...)...)
		}
	}
	for _, role := range productfile.Roles[1:] {
		var names []string
		for _, column := range *own.Columns.Of(role) {
			names = append(names, t.nameOf(column))
		}
		if role == "department" { // the line item's department comes first
			c.Department = namesOf(slices.Concat(c.Department, names)...)
		} else {
			*c.Of(role) = namesOf(slices.Concat(names, *c.Of(role))...)
		}
	}
	if price := t.column("price"); price != "" && len(c.Price)+len(c.Amount)+len(c.Total) == 0 && len(in.Mapping.Doubts) == 0 {
		c.Price = namesOf(t.nameOf(price))
	}
}

// askAboutRefunds adds the question of what a joined table of refunds means.
func (in *Input) askAboutRefunds(t *table) {
	reading := orders.Reading{}
	if amount := t.nameOf(t.refundColumn()); amount != "" {
		reading.Text, reading.Set = amount+" was paid back for the order", orders.Patch{"columns": map[string]any{"refunded": amount}}
	} else {
		others := slices.DeleteFunc(slices.Clone(t.Columns), func(c string) bool { return c == t.joined.Key })
		column := slices.MaxFunc(others, func(a, b string) int { return cmp.Compare(len(t.values(a)), len(t.values(b))) })
		reading.Text = "its orders were paid back in full, and count as cancelled"
		reading.Set = orders.Patch{orders.RowsFirst: []orders.Rule{{Kind: orders.CancelledRow, When: orders.Conditions{t.nameOf(column): {"*"}}}}}
	}
	in.Mapping.Doubts = append(in.Mapping.Doubts, orders.Doubt{
		Question: fmt.Sprintf("What does the table %s mean for the revenue?", t.name),
		Evidence: fmt.Sprintf("%s names orders in its column %s.", t.label(), t.joined.Key),
		Readings: []orders.Reading{reading, {Text: "nothing: the orders count as their own table has them", Set: orders.Patch{}}},
	})
}

// describeJoins writes the joins into the mapping, and warns of the rows that do not match.
func (in *Input) describeJoins(ctx context.Context) error {
	m := in.Mapping
	if m.Joins = nil; len(in.Table.Joined) == 0 {
		return nil
	}
	for _, t := range in.joinedTables() {
		j := t.joined
		m.Joins = append(m.Joins, j.Join)
		j.Complete = in.Kind == Orders && !t.isSecondary() && (t.kind == orders.OrdersKind && t.hasTime() ||
			slices.ContainsFunc(m.Columns.Time, func(c string) bool { return c != j.From && slices.Contains(j.Columns, c) }))
	}
	rows, matches, err := in.Table.CountMatches(ctx)
	if err != nil {
		return err
	}
	var evidence []string
	for i, t := range in.joinedTables() {
		j, match := t.joined, matches[i]
		evidence = append(evidence, fmt.Sprintf("Each row of %s gets the row of %s whose %s is its %s.", in.main.name, j.Table, j.Key, j.From))
		effect := "they are imported without its columns"
		if j.Complete {
			effect = "they are skipped"
		}
		if match.Missing > 0 && !t.isRefunds() {
			in.warn("%s lacks the %s of %d of %d rows, such as %s: %s.", j.Table, j.From, match.Missing, rows, match.Example, effect)
		}
		switch {
		case match.Unnamed == 0:
		case j.Complete && len(m.Columns.Total) > 0:
			in.warn("%s lacks the line items of %s. Such orders count with their total.", in.main.name, count(match.Unnamed, "order"))
		case j.Complete:
			in.warn("%s lacks the line items of %s. Such orders have no amount, and are skipped.", in.main.name, count(match.Unnamed, "order"))
		case t.isRefunds():
			in.warn("%s names %s that the files lack.", j.Table, count(match.Unnamed, "order"))
		}
		if effect = "the last row counts"; j.Complete {
			effect = "these orders are skipped"
		}
		if j.Conflicts > 0 {
			in.warn("In %s, the %s of %s is there twice, with other values, such as %s: %s.", j.Table, j.Key, count(j.Conflicts, "row"), j.Conflict, effect)
		}
		if j.Replaced > 0 {
			in.warn("The files of %s differ in %s with the same %s, such as %s: the later file counts.", j.Table, count(j.Replaced, "row"), j.Key, j.Conflict)
		}
		if j.Invalid > 0 && !j.Complete {
			in.warn("%s has %s that cannot be read.", j.Table, count(j.Invalid, "row"))
		}
		if t.kind == orders.ProductsKind && slices.ContainsFunc(m.Columns.Price, func(c string) bool { return slices.Contains(j.Columns, c) }) {
			in.warn("The line items have no price, so all orders count at the prices that %s has now.", j.Table)
		}
	}
	m.Evidence = append(evidence, m.Evidence...)
	return nil
}

func count(n int64, noun string) string {
	if n == 1 {
		return "1 " + noun
	}
	return fmt.Sprintf("%d %ss", n, noun)
}

// describeOthers accounts for the tables that are not joined.
func (in *Input) describeOthers() {
	var names, evidence []string
	for _, t := range in.all {
		ofOrders := t.kind == orders.OrdersKind
		doubt := ""
		switch {
		case t.used:
		case len(t.sample) == 0:
			in.warn("Not read: %s has no rows that can be read.", t.label())
		case t.kind == orders.ProductsKind:
			in.ownProducts = append(in.ownProducts, t)
			in.Mapping.Evidence = append(in.Mapping.Evidence, t.label()+" has products: they go into the catalogue, without a join.")
		case in.Kind != Orders:
			in.warn("Not read: %s has other columns than %s. Import it with a command of its own.", t.label(), in.main.label())
		case t.kind == orders.CustomersKind:
			in.warn("Not read: %s has customers, but is not joined to the orders. Add it to joins in the mapping, or import it with a command of its own.", t.label())
		case t.isRefunds():
			doubt = "seems to have refunds, which the revenue would lack"
		case ofOrders && t.hasMoney() && !t.isPayments():
			doubt = "has amounts of orders, but other columns than " + in.main.label()
		case t.isSecondary() && t.has("order"):
			in.warn("Not read: %s has further rows about the orders. The amounts come from %s alone.", t.label(), in.main.name)
		default:
			in.warn("Not read: %s is not joined to %s. If you need its columns, add it to joins in the mapping.", t.label(), in.main.name)
		}
		if doubt != "" {
			names, evidence = append(names, t.name), append(evidence, t.label()+" "+doubt+".")
		}
	}
	if len(names) == 0 {
		return
	}
	doubt := orders.Doubt{
		Question: fmt.Sprintf("Import the orders without %s?", strings.Join(names, " and ")),
		Evidence: strings.Join(evidence, " ") + " A table with its own customers and times can be imported afterwards, with a command of its own.",
		Readings: []orders.Reading{{Text: "yes, leave it out", Set: orders.Patch{"ignore_tables": slices.Concat(in.Mapping.IgnoreTables, names)}}},
	}
	// A saved mapping may have the question already.
	in.Mapping.Doubts = append(slices.DeleteFunc(in.Mapping.Doubts, func(d orders.Doubt) bool { return d.Question == doubt.Question }), doubt)
}
