package expression

import (
	"bytes"
	"math"
	"slices"
	"strings"

	"cel.dev/cel-go/common/ast"
	"cel.dev/cel-go/common/operators"
	"cel.dev/cel-go/parser"
	"github.com/cespare/xxhash/v2"

	"footfall/behavior"
	"footfall/behavior/catalogue"
)

// A chain begins with orders or custom("NAME"), continues with filters, and ends with an aggregate:
//
//	orders.product("sku-1").within(days(365)).spend()

var (
	orderFilters     = []string{"product", "department", "category", "brand", "store", "channel", "within", "between"}
	orderAggregates  = []string{"count", "days", "quantity", "spend", "since_first", "since_last", "first_gap"}
	customFilters    = []string{"within"}
	customAggregates = []string{"count", "sum", "since_last"}
)

// chainOf returns the beginning and the calls of a chain; nil if the expression is none.
func chainOf(e ast.Expr) (source ast.Expr, steps []ast.Expr) {
	for e.Kind() == ast.CallKind && e.AsCall().IsMemberFunction() {
		steps, e = append(steps, e), e.AsCall().Target()
	}
	if e.Kind() == ast.IdentKind && e.AsIdent() == "orders" || e.Kind() == ast.CallKind && e.AsCall().FunctionName() == "custom" {
		slices.Reverse(steps)
		return e, steps
	}
	return nil, nil
}

// filter selects orders and their lines, or custom events.
type filter struct {
	// The lists have the allowed values, sorted and distinct; nil allows all.
	products, departments, categories, brands, stores, channels []string
	// window is the maximum age in milliseconds; infinite for any age. If it depends on the shop,
	// shopWindow returns it instead.
	window     float64
	shopWindow func(*Facts) float64
	// from and to are the first and the last day.
	from, to int32
}

// maxAge returns the age in milliseconds from which orders and events do not pass.
func (q *filter) maxAge(f *Facts) float64 {
	if q.shopWindow != nil {
		return q.shopWindow(f)
	}
	return q.window
}

// chain compiles a chain.
func (c *compiler) chain(e, source ast.Expr, steps []ast.Expr) (*node, error) {
	n := c.node(e, number)
	isOrders := source.Kind() == ast.IdentKind
	filters, aggregates := customFilters, customAggregates
	if isOrders {
		filters, aggregates = orderFilters, orderAggregates
	}
	q := &filter{window: math.Inf(1), from: math.MinInt32, to: math.MaxInt32}
	var used []string
	for i, step := range steps {
		switch name := step.AsCall().FunctionName(); {
		case slices.Contains(used, name):
			return nil, c.errorAt(n, `%s() is given twice; for several values write a list, such as product(["a", "b"])`, name)
		case slices.Contains(filters, name):
			if err := c.addFilter(q, n, name, step.AsCall().Args()); err != nil {
				return nil, err
			}
			used = append(used, name)
		case !slices.Contains(aggregates, name):
			return nil, c.errorAt(n, "there is no %s() here; the filters are %s, and the aggregates %s", name, strings.Join(filters, ", "), strings.Join(aggregates, ", "))
		case i < len(steps)-1 || len(step.AsCall().Args()) > 0:
			return nil, c.errorAt(n, "%s() takes no arguments, and must come last", name)
		default:
			n.name, _ = parser.Unparse(e, c.info, parser.WrapOnColumn(maxLength)) // it was parsed
			if isOrders {
				c.filters = append(c.filters, q)
				c.aggregateOrders(n, q, name)
				return n, nil
			}
			return n, c.aggregateCustom(n, q, name, source.AsCall().Args())
		}
	}
	return nil, c.errorAt(n, "%s needs an aggregate at its end: %s()", n, strings.Join(aggregates, "(), "))
}

// addFilter adds a call such as product("a") to a filter.
func (c *compiler) addFilter(q *filter, n *node, name string, args []ast.Expr) (err error) {
	if len(args) == 1 && args[0].Kind() == ast.ListKind && name != "within" && name != "between" {
		args = args[0].AsList().Elements()
	} else if len(args) != 1 && name != "between" || len(args) != 2 && name == "between" {
		args = nil
	}
	values := make([]*node, len(args))
	for i, a := range args {
		if values[i], err = c.build(a); err != nil {
			return err
		}
	}
	are := func(typ kind) bool {
		return len(values) > 0 && !slices.ContainsFunc(values, func(v *node) bool { return !v.constant || v.typ != typ })
	}
	switch name {
	case "within":
		if len(values) == 1 && values[0].ofShop && values[0].typ == duration {
			q.shopWindow = values[0].number
			return nil
		}
		if !are(duration) || values[0].value <= 0 {
			return c.errorAt(n, "within() needs a positive duration, such as within(days(365))")
		}
		q.window = values[0].value
	case "between":
		if !are(text) {
			return c.errorAt(n, `between() needs two dates, such as between("2026-01-01", "2026-06-30")`)
		}
		return c.setDays(q, values[0], values[1])
	default:
		if !are(text) {
			return c.errorAt(n, `%s() needs a text in quotes or a list of texts, such as %[1]s("7") or %[1]s(["7", "8"])`, name)
		}
		list := map[string]*[]string{
			"product": &q.products, "department": &q.departments, "category": &q.categories, "brand": &q.brands, "store": &q.stores, "channel": &q.channels,
		}[name]
		for _, v := range values {
			s, _ := v.text(nil)
			*list = append(*list, s)
			c.names = append(c.names, RuleName{name, s})
		}
		slices.Sort(*list)
		*list = slices.Compact(*list)
	}
	return nil
}

func (c *compiler) setDays(q *filter, from, to *node) (err error) {
	if q.from, err = c.date(from); err != nil {
		return err
	}
	if q.to, err = c.date(to); err == nil && q.to < q.from {
		return c.errorAt(to, "%s is before %s; write the earlier date first", to, from)
	}
	return err
}

// sums are the aggregates of the orders or custom events that pass a filter.
type sums struct {
	count, days     int
	quantity, spend int64
	value           float64
	// first and last are Unix milliseconds.
	first, last int64
	// firstGap is the number of days between the first two days.
	firstGap int32
}

func (s *sums) add(at int64) {
	if s.count++; s.count == 1 {
		s.first, s.last = at, at
	}
	s.first, s.last = min(s.first, at), max(s.last, at)
}

// aggregateOrders lets a node compute an aggregate of the customer's orders. It is missing for a
// shared ID, which is no person.
func (c *compiler) aggregateOrders(n *node, q *filter, aggregate string) {
	c.aggregate(n, q, aggregate, History, func(f *Facts) (sums, bool) {
		if f.source.Record.Shared() {
			return sums{}, false
		}
		return f.sumOrders(q, aggregate), true
	})
}

// aggregateCustom lets a node compute an aggregate of custom events. It refuses rules that need more
// events than a record keeps. A sum is missing if the record may lack some of its events.
func (c *compiler) aggregateCustom(n *node, q *filter, aggregate string, args []ast.Expr) error {
	var name string
	if len(args) == 1 && args[0].Kind() == ast.LiteralKind {
		name, _ = args[0].AsLiteral().Value().(string)
	}
	const kept = behavior.CustomDays * dayMillis
	switch {
	case name == "":
		return c.errorAt(n, `custom() needs the name of an event in quotes, such as custom("Email Opened")`)
	case q.shopWindow != nil:
		return c.errorAt(n, "custom events are kept for %d days, and the shop's periods may be longer; write a number, such as within(days(30))", behavior.CustomDays)
	case math.IsInf(q.window, 1) && aggregate == "since_last":
		q.window = kept
	case q.window > kept:
		return c.errorAt(n, "custom events are kept for %d days; write a filter such as within(days(%[1]d))", behavior.CustomDays)
	}
	c.customs = append(c.customs, name)
	c.aggregate(n, q, aggregate, 0, func(f *Facts) (s sums, ok bool) {
		for at, value := range f.source.Record.Custom(name) {
			if float64(f.At-at) < q.window {
				s.add(at)
				s.value += value
			}
		}
		return s, aggregate != "sum" || s.count < behavior.MaxCustom
	})
	switch aggregate {
	case "count":
		n.span.to = behavior.MaxCustom
	case "sum":
		n.span.from = math.Inf(-1)
	}
	return nil
}

// aggregate lets a node select one of the sums.
func (c *compiler) aggregate(n *node, q *filter, aggregate string, needs Needs, sum func(*Facts) (sums, bool)) {
	var pick func(f *Facts, s sums) float64
	n.span, n.whole = span{0, math.Inf(1)}, true
	show := func(f *Facts) (Value, bool) { return shownNumber(n.number(f)) }
	since := func(at func(sums) int64, never float64) {
		n.typ, n.slope, show = duration, 1, n.showDays
		pick = func(f *Facts, s sums) float64 {
			if s.count == 0 {
				return never
			}
			return float64(f.At - at(s))
		}
	}
	switch aggregate {
	case "count":
		pick = func(_ *Facts, s sums) float64 { return float64(s.count) }
	case "days":
		pick = func(_ *Facts, s sums) float64 { return float64(s.days) }
	case "first_gap":
		pick = func(_ *Facts, s sums) float64 {
			if s.days < 2 {
				return math.NaN()
			}
			return float64(s.firstGap)
		}
	case "quantity":
		n.whole, pick = false, func(_ *Facts, s sums) float64 { return float64(s.quantity) / 1000 }
	case "spend":
		n.whole, pick = false, func(_ *Facts, s sums) float64 { return money(s.spend) }
		if q.selectsLines() { // a line may be negative
			n.span.from = math.Inf(-1)
		}
	case "sum":
		n.whole, pick = false, func(_ *Facts, s sums) float64 { return s.value }
	case "since_first":
		since(func(s sums) int64 { return s.first }, math.NaN())
	default:
		since(func(s sums) int64 { return s.last }, math.Inf(1))
	}
	n.number = func(f *Facts) float64 {
		s, ok := sum(f)
		if !ok {
			return math.NaN()
		}
		return pick(f, s)
	}
	c.read(n.name, needs, false, show)
	if math.IsInf(q.window, 1) && q.shopWindow == nil {
		return
	}
	// The aggregate changes when its oldest event leaves the window.
	age := func(f *Facts) float64 {
		if s, _ := sum(f); s.count > 0 {
			return float64(f.At - s.first)
		}
		return math.NaN()
	}
	c.moments = append(c.moments, moment{age, q.maxAge, operators.Less, 1})
}

func (q *filter) selectsLines() bool {
	return q.products != nil || q.departments != nil || q.usesCatalogue()
}

func (q *filter) usesCatalogue() bool { return q.categories != nil || q.brands != nil }

// allowsGroups reports whether a product's category and brand pass the filter.
func (q *filter) allowsGroups(p *catalogue.Product) bool {
	return allows(q.categories, p.Category) && allows(q.brands, p.Brand)
}

// allowsLine reports whether a line passes the filter. A product that is not in the catalogue has
// an empty category and brand.
func (q *filter) allowsLine(l *behavior.OrderLine, c *catalogue.Catalogue) bool {
	if !allows(q.products, l.ProductID) || !allows(q.departments, l.Department) {
		return false
	}
	if !q.usesCatalogue() {
		return true
	}
	p, _ := c.Get(l.ProductID)
	return q.allowsGroups(&p)
}

// UsesCatalogue reports whether the expression filters by category or brand.
func (e *Expression) UsesCatalogue() bool {
	return slices.ContainsFunc(e.filters, (*filter).usesCatalogue)
}

// CatalogueHashes has the sums of the hashes of a catalogue's product IDs by category and brand.
// With them, the digests of any number of filters cost one pass over the products.
type CatalogueHashes struct {
	all                 uint64
	byCategory, byBrand map[string]uint64
	byBoth              map[[2]string]uint64
}

// HashCatalogue reads all products of a catalogue.
func HashCatalogue(c *catalogue.Catalogue) *CatalogueHashes {
	h := &CatalogueHashes{byCategory: map[string]uint64{}, byBrand: map[string]uint64{}, byBoth: map[[2]string]uint64{}}
	for p := range c.All() {
		h.byBoth[[2]string{p.Category, p.Brand}] += xxhash.Sum64String(p.ID)
	}
	for group, sum := range h.byBoth {
		h.all += sum
		h.byCategory[group[0]] += sum
		h.byBrand[group[1]] += sum
	}
	return h
}

// sumAllowed returns the sum for the products that pass a filter by category or brand.
func (h *CatalogueHashes) sumAllowed(q *filter) (sum uint64) {
	if q.categories == nil {
		for _, brand := range q.brands {
			sum += h.byBrand[brand]
		}
	}
	for _, category := range q.categories {
		if q.brands == nil {
			sum += h.byCategory[category]
		}
		for _, brand := range q.brands {
			sum += h.byBoth[[2]string{category, brand}]
		}
	}
	return sum
}

// CatalogueDigest returns a hash of the products that the filters by category and brand select. The
// expression has the same results with all catalogues that have the same digest.
func (e *Expression) CatalogueDigest(h *CatalogueHashes) (digest uint64) {
	for i, q := range e.filters {
		if !q.usesCatalogue() {
			continue
		}
		sum := h.sumAllowed(q)
		if q.allowsGroups(&catalogue.Product{}) { // unlisted products pass, so only the others matter
			sum = h.all - sum
		}
		digest += sum * uint64(2*i+1)
	}
	return digest
}

// allows reports whether a value is in a sorted list. nil allows all values.
func allows(list []string, value string) bool {
	if len(list) <= 1 {
		return list == nil || list[0] == value
	}
	_, ok := slices.BinarySearch(list, value)
	return ok
}

// sumOrders adds up the orders that count and pass a filter. With a filter for lines, it only adds
// up those lines, and leaves out the fully refunded ones.
func (f *Facts) sumOrders(q *filter, aggregate string) (s sums) {
	if !f.haveOrders {
		if f.lacksProducts(q.products) {
			return s
		}
		f.orders, f.haveOrders = f.source.Orders(f.orders[:0]), true
	}
	f.days = f.days[:0]
	maxAge := q.maxAge(f)
	for i := range f.orders {
		o := &f.orders[i]
		if !o.Counts() || o.Day < q.from || o.Day > q.to || float64(f.At-o.Time) >= maxAge || !allows(q.stores, o.Store) || !allows(q.channels, o.Channel) {
			continue
		}
		spend, found := o.Paid-o.Repaid, true
		if q.selectsLines() || aggregate == "quantity" {
			spend, found = f.sumLines(q, o, &s)
		}
		if found {
			s.add(o.Time)
			s.spend += spend
			f.days = append(f.days, o.Day)
		}
	}
	if aggregate == "days" || aggregate == "first_gap" {
		slices.Sort(f.days)
		if s.days = len(slices.Compact(f.days)); s.days > 1 {
			s.firstGap = f.days[1] - f.days[0]
		}
	}
	return s
}

// maxSearchedProducts is the number of products up to which searching for each is faster than
// decoding the orders.
const maxSearchedProducts = 8

// lacksProducts reports whether the customer certainly has none of a filter's products. Records and
// pages hold product IDs as plain text, and most customers have never bought a given product.
func (f *Facts) lacksProducts(ids []string) bool {
	if len(ids) == 0 || len(ids) > maxSearchedProducts {
		return false
	}
	h := &f.source.History
	mayHave := func(r behavior.Record) bool {
		return slices.ContainsFunc(ids, func(id string) bool { return bytes.Contains(r, []byte(id)) })
	}
	if mayHave(h.Record) {
		return false
	}
	if h.Pages != nil {
		for n := range h.Record.OrderPages {
			if mayHave(h.Pages.Page(n)) {
				return false
			}
		}
	}
	return true
}

// sumLines adds the quantities of the lines that pass a filter to s, and returns their spend.
func (f *Facts) sumLines(q *filter, o *behavior.Order, s *sums) (spend int64, found bool) {
	for _, names := range [...][]string{q.products, q.departments} {
		if len(names) > 0 && len(names) <= maxSearchedProducts && !o.MayName(names) {
			return 0, false
		}
	}
	f.lines = o.Lines(f.lines)
	for i := range f.lines {
		if l := &f.lines[i]; l.Counts() && q.allowsLine(l, f.source.Catalogue) {
			spend, found = spend+l.Amount-l.Repaid, true
			s.quantity += l.Units()
		}
	}
	return spend, found
}
