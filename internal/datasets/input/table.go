package input

import (
	"cmp"
	"context"
	"path"
	"regexp"
	"slices"
	"strings"

	"footfall/internal/datasets/orders"
	"footfall/internal/datasets/orders/lexicon"
	"footfall/internal/datasets/productfile"
	"footfall/internal/datasets/tables"
)

// table is the files that have the same columns, or nearly so.
type table struct {
	*tables.Table
	name   string
	sample []tables.Row
	// kind is empty for a table that lists something else, such as suppliers.
	kind orders.Kind
	// used is set once the table is read.
	used bool
	// joined is set for a table that is joined to the main one.
	joined *tables.Joined
}

// tableSample is the number of rows that show a table's kind and keys.
const tableSample = 1000

// splitTables groups files into tables, in the order of their names. Files without rows, such as a
// sheet with a title, are left out.
func splitTables(ctx context.Context, all *tables.Table) ([]*table, error) {
	var groups [][]int
	var firsts []*table
	for i := range all.Files {
		t, err := newTable(ctx, all, i)
		if err != nil {
			return nil, err
		}
		group := slices.IndexFunc(firsts, t.continues)
		if group < 0 {
			group, groups, firsts = len(groups), append(groups, nil), append(firsts, t)
		}
		groups[group] = append(groups[group], i)
	}
	list := slices.Clone(firsts)
	for i, group := range groups {
		if len(group) > 1 {
			var err error
			if list[i], err = newTable(ctx, all, group...); err != nil {
				return nil, err
			}
		}
	}
	slices.SortStableFunc(list, func(a, b *table) int { return strings.Compare(a.name, b.name) })
	for i, t := range list {
		for slices.ContainsFunc(list[:i], func(other *table) bool { return other.name == t.name }) {
			t.name += "+"
		}
	}
	return list, nil
}

// nameEnding matches the date or number in a name such as orders_2026-03.
var nameEnding = regexp.MustCompile(`[-_ ][-_ 0-9()]*$`)

func newTable(ctx context.Context, all *tables.Table, files ...int) (_ *table, err error) {
	t := &table{Table: all.Select(files...)}
	for i, f := range t.Files {
		name := f.Sheet
		if name == "" || defaultSheet.MatchString(name) && f.Size > 0 {
			name, _, _ = strings.Cut(strings.TrimPrefix(path.Base(f.Path), "dbo."), ".")
		}
		if short := nameEnding.ReplaceAllString(name, ""); short != "" {
			name = short
		}
		if i == 0 || name < t.name {
			t.name = name
		}
	}
	if t.sample, err = t.Sample(ctx, tableSample); err != nil {
		return nil, err
	}
	t.kind = t.detectKind()
	return t, nil
}

var defaultSheet = regexp.MustCompile(`^(Sheet|Tabelle|Feuil|Hoja|Foglio|Blad|Planilha|Arkusz) ?1$`)

// continues reports whether a file has further rows of a table: it has most of the same columns.
func (t *table) continues(first *table) bool {
	shared := 0
	for _, column := range t.Columns {
		if slices.ContainsFunc(first.Columns, func(c string) bool { return strings.EqualFold(c, column) }) {
			shared++
		}
	}
	fewer, more := min(len(t.Columns), len(first.Columns)), max(len(t.Columns), len(first.Columns))
	switch {
	case t.isRefunds() != first.isRefunds() && shared < more, t.isPayments() != first.isPayments() && shared < more:
		return false
	case shared == more: // unless the columns are id and name
		return more > 3 || t.kind == first.kind
	case t.kind != first.kind || t.hasLines() != first.hasLines():
		return false
	}
	return shared*3 >= more*2 && more > 3 || shared == fewer && shared*2 >= more && fewer > 2
}

// label names the table's files in a sentence.
func (t *table) label() string {
	if len(t.Files) > 1 {
		return t.Files[0].Label() + " (with the files like it)"
	}
	return t.Files[0].Label()
}

// fit rates how well the whole name of a column fits a meaning of the lexicon; 0 is not at all.
func fit(column, meaning string) lexicon.Score {
	if score := lexicon.Parse(column).Match(meaning); score.Exact() {
		return score
	}
	return 0
}

// mentions reports whether a name has a word for one of the lexicon's concepts.
func mentions(name string, concepts ...string) bool { return lexicon.Parse(name).Has(concepts...) }

// column returns the column whose name fits best, for the first of the meanings that has one.
func (t *table) column(meanings ...string) string {
	for _, meaning := range meanings {
		best, high := "", lexicon.Score(0)
		for _, column := range t.Columns {
			if score := fit(strings.TrimPrefix(column, t.Files[0].Lines+"."), meaning); score > high && !isCount(column) {
				best, high = column, score
			}
		}
		if best != "" {
			return best
		}
	}
	return ""
}

func (t *table) has(meanings ...string) bool { return t.column(meanings...) != "" }

// isCount reports whether a column has a customer's number of orders.
func isCount(column string) bool {
	name := strings.TrimPrefix(strings.TrimPrefix(lexicon.Normalize(column), "total "), "number of ")
	return slices.Contains([]string{"orders", "order count", "orders count", "purchases", "transactions", "bestellungen", "commandes", "pedidos", "ordini"}, name)
}

// isAbout reports whether the table's name has a word for one of the concepts.
func (t *table) isAbout(concepts ...string) bool { return mentions(t.name, concepts...) }

func (t *table) isRefunds() bool  { return t.isAbout("refund", "refunded", "cancelled") }
func (t *table) isPayments() bool { return t.isAbout("payment") }

func (t *table) hasCustomer() bool { return t.has("customer id", "customer", "email") }
func (t *table) hasMoney() bool    { return t.has("paid", "total", "amount", "subtotal", "price") }
func (t *table) hasLines() bool    { return t.has("product", "quantity") }

// hasTime reports whether a column has dates, by its name or its values.
func (t *table) hasTime() bool {
	return t.has("time") || slices.ContainsFunc(t.Columns, func(c string) bool { return t.share(c, dateValue.Match) > .9 })
}

var (
	dateValue    = regexp.MustCompile(`^\d{1,4}[-./]\d{1,2}[-./]\d{1,4}|\d\d:\d\d|\d \pL{3,9},? \d{4}`)
	decimalValue = regexp.MustCompile(`^\D{0,4}[\d., ]*\d[.,](\d\d?|\d{4})\D{0,4}$`)
)

// values returns the values of a column in the sample that are not empty, as keys are compared.
func (t *table) values(column string) (all [][]byte) {
	i := slices.Index(t.Columns, column)
	for _, row := range t.sample {
		if v := tables.NormalizeKey(row.Fields[i]); len(v) > 0 {
			all = append(all, v)
		}
	}
	return all
}

// share returns the share of a column's values that pass a test.
func (t *table) share(column string, test func([]byte) bool) float64 {
	all, passed := t.values(column), 0
	for _, v := range all {
		if test(v) {
			passed++
		}
	}
	return float64(passed) / float64(max(len(all), 1))
}

// uniqueness returns the share of a column's values that do not repeat one of the same file.
func (t *table) uniqueness(column string) float64 {
	type fileValue struct {
		file  int
		value string
	}
	i, seen, n := slices.Index(t.Columns, column), map[fileValue]bool{}, 0
	for _, row := range t.sample {
		if v := tables.NormalizeKey(row.Fields[i]); len(v) > 0 {
			seen[fileValue{row.File, string(v)}] = true
			n++
		}
	}
	return float64(len(seen)) / float64(max(n, 1))
}

// ownID returns the column with a name such as id, which does not say what it identifies.
func (t *table) ownID() string {
	if i := slices.IndexFunc(t.Columns, isBareID); i >= 0 {
		return t.Columns[i]
	}
	return ""
}

func isBareID(column string) bool {
	return slices.Contains([]string{"id", "entity id", "uuid", "key", "pk", "code", "number", "no", "nr", "nummer", "numero", "codigo", "codice"}, lexicon.Normalize(column))
}

// detectKind finds out what the table lists. In doubt a table with money has orders, because their
// import checks the most.
func (t *table) detectKind() orders.Kind {
	switch {
	case t.has("order"):
		return orders.OrdersKind
	case t.isAbout("category", "department", "brand") && !t.has("product") && !t.hasCustomer() && !t.hasMoney():
		return ""
	case t.listsProducts():
		return orders.ProductsKind
	case t.listsCustomers():
		return orders.CustomersKind
	case t.isAbout("order", "receipt", "transaction", "sale"), t.hasCustomer() && (t.hasTime() || t.hasMoney()) && !t.listsOthers(),
		t.has("product") && t.has("quantity") && t.hasMoney() && t.uniqueness(t.column("product")) < .9:
		return orders.OrdersKind
	}
	return ""
}

// listsOthers reports whether the name says that the table has other people or places than
// customers.
func (t *table) listsOthers() bool {
	return !t.isAbout("customer", "user") && t.isAbout("staff", "books", "shipping")
}

func (t *table) listsProducts() bool {
	if t.hasCustomer() || t.isAbout("order", "receipt", "transaction") {
		return false
	}
	m := productfile.Propose(t.Table)
	if len(m.Columns.Product) == 0 {
		return false
	}
	id := t.column("product")
	repeats := t.uniqueness(cmp.Or(id, m.Columns.Product[0])) < .9 && !productfile.IsShopExport(t.Table)
	if t.hasTime() && (t.has("paid", "total", "amount", "refund of") || repeats && mentions(id, "order") ||
		repeats && slices.ContainsFunc(t.Columns, func(c string) bool { return mentions(c, "quantity") || t.describesOrder(c) })) {
		return false
	}
	described := len(m.Columns.Category)+len(m.Columns.Brand)+len(m.Columns.Department)+len(m.Columns.Exclude) > 0
	named := len(m.Columns.ProductName) > 0 && !slices.Equal(m.Columns.ProductName, m.Columns.Product)
	if id != "" || t.isAbout("product") {
		return described || named || t.has("price") && !t.has("quantity")
	}
	return (described || t.has("price")) && (named || t.ownID() == "" && !mentions(t.Columns[0], "id"))
}

func (t *table) listsCustomers() bool {
	id := t.customerColumn()
	if id == "" || t.hasLines() || t.listsOthers() || t.isAbout("order", "receipt", "transaction", "sale", "payment", "refund") {
		return false
	}
	mentioned := func(concepts ...string) bool {
		return slices.ContainsFunc(t.Columns, func(c string) bool { return mentions(c, concepts...) })
	}
	money := t.hasMoney() || slices.ContainsFunc(t.Columns, func(c string) bool {
		return t.share(c, decimalValue.Match) > .3 && !mentions(c, "measure", "place", "books", "personal")
	})
	unique := t.uniqueness(id)
	switch {
	case t.isAbout("customer", "user", "consent", "loyalty"):
		return unique > .9 || !money || !t.hasTime()
	case money && slices.ContainsFunc(t.Columns, t.describesOrder):
		return false
	case slices.ContainsFunc(t.Columns, isCount):
		return unique > .9
	case money:
		return unique > .9 && !t.hasTime() && mentioned("consent", "name part")
	}
	// A table of orders whose lines are in another has an ID, a customer and a time.
	return mentioned("consent", "name part") || unique > .9 && (t.ownID() == "" || t.ownID() == id || !t.hasTime())
}

// describesOrder reports whether a column has the time of an order, or a part of its total.
func (t *table) describesOrder(column string) bool {
	return fit(column, "order time") > 0 && mentions(column, "date", "time", "created") ||
		fit(column, "subtotal")+fit(column, "shipping")+fit(column, "tax") > 0 && t.share(column, decimalValue.Match) > .3
}

// customerColumn returns the column that identifies the customer in a table of customers.
func (t *table) customerColumn() string {
	if id := t.column("customer id"); id != "" {
		return id
	}
	if id := t.ownID(); id != "" && (t.isAbout("customer", "user") || t.has("email")) {
		return id
	}
	return t.column("email", "customer", "phone")
}
