package propose

import (
	"cmp"
	"fmt"
	"math"
	"regexp"
	"slices"
	"strings"

	"footfall/internal/datasets/orders"
	"footfall/internal/datasets/orders/lexicon"
)

// moneyRole is the part that a column of numbers plays in the sums of an order, by its name.
type moneyRole int

// The roles up to paidRole may say what was paid. A later one is closer to it.
const (
	unknownRole moneyRole = iota
	priceRole
	subtotalRole
	amountRole
	totalRole
	paidRole

	discountRole
	shippingRole
	taxRole
	extraRole
	feeRole
	tenderRole
	refundedRole
)

// moneyMeanings has the meaning in the lexicon for each role. The first one that fits counts.
var moneyMeanings = []struct {
	role    moneyRole
	meaning string
}{
	{refundedRole, "refunded"},
	{discountRole, "discount"},
	{taxRole, "tax"},
	{shippingRole, "shipping"},
	{extraRole, "extra"},
	{feeRole, "fee"},
	{tenderRole, "tender"},
	{subtotalRole, "subtotal"},
	{paidRole, "paid"},
	{totalRole, "total"},
	{priceRole, "price"},
	{amountRole, "amount"},
}

// moneyColumn is a column of numbers that may be money, or a rate.
type moneyColumn struct {
	*sampleColumn
	role moneyRole
	// exact is set if all words of the name fit the role.
	exact bool
	// cost is set for names such as "item cost", which usually is the shop's, and converted for
	// amounts in the shop's currency.
	cost, converted bool
	// values has the column's amount for each order of the search.
	values []float64
	// sums are the sums that give this column, the best one first.
	sums []*moneySum
}

// newMoneyColumn returns nil if the name shows that the numbers are not what a customer paid.
func newMoneyColumn(c *sampleColumn) *moneyColumn {
	m := &moneyColumn{sampleColumn: c, converted: c.words.Has("converted", "currency code")}
	var best lexicon.Score
	for _, x := range moneyMeanings {
		if score := c.words.Match(x.meaning); score > 0 && (best == 0 || score.Exact() && !best.Exact()) {
			m.role, m.exact, best = x.role, score.Exact(), score
		}
	}
	switch {
	case c.largest < 60_000 && c.nonzero > 0 && !slices.ContainsFunc(c.numbers, func(v float64) bool { return v != 0 && v < 35_000 }) &&
		(c.namesMoment() || m.role == shippingRole && len(c.counts) > 10):
		return nil // a date of a spreadsheet
	case c.words.Has("with tax") && c.words.Only("with tax", "currency code", "cents") && m.exact && includedTax.MatchString(c.name):
		m.role = taxRole // "VAT included"
	case m.role == priceRole && c.words.Has("line") && !c.words.Has("unit") && c.words.Has("total", "amount"):
		m.role = amountRole
	case m.role >= totalRole && m.role <= paidRole && c.ofLine():
		m.role = amountRole
	case m.role != unknownRole:
	case c.words.Has("rate") && c.words.Only("rate", "unit", "currency code", "cents") && !c.percent && c.largest > 2 && len(c.counts) > 4:
		m.role, m.exact = priceRole, true // as on invoices
	case c.words.Has("books", "measure", "personal", "exchange"):
		return nil
	case c.words.Has("discount") && c.words.Has("amount", "total", "rate") && !c.words.Has("quantity", "number"): // "promo code amount"
		m.role = discountRole
	case c.words.Has("place", "id", "number", "reference", "sku", "phone", "date", "time", "year", "month", "quantity", "status", "type", "loyalty", "category",
		"department", "later") && (c.whole || !c.words.Has("revenue", "total", "amount", "price", "paid")):
		return nil
	case c.flag, c.countsRows(), c.whole && c.largest < 10 && c.words.Has("remark", "staff"): // such as a way of shipping
		return nil
	case c.words.Has("discount"):
		m.role = discountRole
	case c.words.Has("tax"):
		m.role = taxRole
	case c.words.Has("shipping"):
		m.role = shippingRole
	case c.words.Has("cost"):
		m.cost = true
	case c.whole && !c.words.Unknown() && !c.words.Has("amount", "total", "price", "rate", "fee"):
		return nil
	}
	// A discount that most rows lack is one, whatever else its name says.
	if m.role == discountRole && !m.exact && c.nonzero*2 < len(c.numbers) && c.nonzero >= 10 {
		m.exact = true
	}
	if c.flag && c.nonzero > 0 && m.role >= discountRole && !c.words.Has("amount", "total") && c.counts["1"] > 0 { // yes or no
		return nil
	}
	return m
}

// namedRate reports whether the name or a per cent sign says that the column has rates.
func (c *moneyColumn) namedRate() bool {
	return c.percent || c.words.Has("rate") && c.role != shippingRole && c.role != priceRole && !statedRate.MatchString(c.name)
}

// includedTax matches names such as "VAT included", in which the tax comes first.
var includedTax = regexp.MustCompile(`(?i)(vat|tax|iva|tva).?(inclu|compr)`)

// statedRate matches the name of an amount such as "Tax 5%".
var statedRate = regexp.MustCompile(`\d ?%`)

// rateUnits returns the units in which the column's values could be rates.
func (c *moneyColumn) rateUnits() []orders.RateUnit {
	switch {
	case c.role != discountRole && c.role != taxRole && c.role != unknownRole || c.cost || c.nonzero == 0 || c.largest > 100:
		return nil
	case c.percent:
		return []orders.RateUnit{orders.Percent}
	case !c.namedRate() && len(c.counts) > 60 && (c.largest > 1 || c.role == unknownRole):
		return nil
	case c.largest <= 1:
		return []orders.RateUnit{orders.Fraction}
	}
	return []orders.RateUnit{orders.Percent}
}

// moneyRate is a column of rates that raises or lowers an amount.
type moneyRate struct {
	*moneyColumn
	unit orders.RateUnit
	sign float64
}

// moneyBase is the amount with which a sum begins: a column, or price × quantity, perhaps changed
// by rates.
type moneyBase struct {
	column   *moneyColumn
	quantity *sampleColumn
	// unitDiscount comes off the price of each piece.
	unitDiscount *moneyColumn
	rates        []moneyRate
	values       []float64
}

// moneyTerm is a column that a sum adds or subtracts.
type moneyTerm struct {
	*moneyColumn
	sign float64
	// perLine is set if the order's rows are added up; otherwise one value counts.
	perLine bool
	values  []float64
}

// moneySum says that a column equals a base plus terms in most orders.
type moneySum struct {
	result *moneyColumn
	moneyBase
	terms []moneyTerm
	// holds counts the orders for which the sum holds, of all orders with an amount.
	holds, all int
}

func (b *moneyBase) String() string {
	text := b.column.name
	if b.unitDiscount != nil {
		text = fmt.Sprintf("(%s − %s)", text, b.unitDiscount.name)
	}
	if b.quantity != nil {
		text = b.quantity.name + " × " + text
	}
	for _, r := range b.rates {
		name := r.name
		if r.unit == orders.Percent {
			name += " in per cent"
		}
		text += fmt.Sprintf(" × (1 %s %s)", signText(r.sign), name)
	}
	return text
}

func (b *moneyBase) size() int {
	if b.unitDiscount != nil {
		return len(b.rates) + 2
	}
	return len(b.rates)
}

func signText(sign float64) string {
	if sign < 0 {
		return "−"
	}
	return "+"
}

func formula(b *moneyBase, terms []moneyTerm) string {
	var text strings.Builder
	text.WriteString(b.String())
	for _, t := range terms {
		text.WriteString(" " + signText(t.sign) + " " + t.name)
	}
	return text.String()
}

func (s *moneySum) String() string {
	return fmt.Sprintf("%s = %s in %s of %s.", formula(&s.moneyBase, s.terms), s.result.name, formatCount(s.holds), countOf(s.all, "order"))
}

// has reports whether a term or rate of the sum has one of the roles.
func (s *moneySum) has(roles ...moneyRole) bool {
	return slices.ContainsFunc(s.terms, func(t moneyTerm) bool { return slices.Contains(roles, t.role) }) ||
		slices.ContainsFunc(s.rates, func(r moneyRate) bool { return slices.Contains(roles, r.role) })
}

// builds reports whether the sum shows that its base is only a part of its result. A sum with a
// term of unknown meaning can also be read backwards, unless the result's name says otherwise.
func (s *moneySum) builds() bool {
	switch {
	case s.result.ofLine() && s.column.ofOrder() && s.quantity == nil, s.column.role == paidRole && s.result.role < totalRole && s.has(discountRole):
		return false
	case slices.ContainsFunc(s.terms, func(t moneyTerm) bool { return t.role == refundedRole && t.sign < 0 }):
		return false
	case s.has(unknownRole, tenderRole):
		return s.result.exact && s.result.role > s.column.role && (s.result.role >= totalRole || s.column.role == priceRole && !s.result.words.Has("net"))
	}
	return s.quantity != nil || s.size()+len(s.terms) > 0
}

// sumSearch looks for the sums that hold in some orders.
type sumSearch struct {
	orders     [][]int
	columns    []*moneyColumn
	quantities []*sampleColumn
}

// The bounds of the search. It tries all sums on a few orders, and improves the best ones on all.
const (
	searchOrders, probeOrders  = 1000, 24
	maxSources, maxTerms       = 14, 14
	maxProbeTerms, maxRateUses = 4, 4
)

// newSumSearch takes evenly spaced orders, and some more for each column that is rarely used.
func newSumSearch(orders [][]int, columns []*moneyColumn, quantities []*sampleColumn) *sumSearch {
	s := &sumSearch{quantities: quantities}
	seen := map[*moneyColumn]int{}
	step := len(orders)/searchOrders + 1
	for i, rows := range orders {
		take := i%step == 0
		for _, c := range columns {
			if seen[c] < 10 && slices.ContainsFunc(rows, func(r int) bool { return c.numbers[r] != 0 }) {
				seen[c]++
				take = true
			}
		}
		if take {
			s.orders = append(s.orders, rows)
		}
	}
	for _, c := range columns {
		if seen[c] > 0 {
			c.values, c.sums = s.amounts(c, c.role == priceRole || !c.ofOrder()), nil
			s.columns = append(s.columns, c)
		}
	}
	return s
}

// amounts returns a column's amount for each order: the sum of its rows, or its first value.
func (s *sumSearch) amounts(c *moneyColumn, perLine bool) []float64 {
	values := make([]float64, len(s.orders))
	for i, rows := range s.orders {
		for _, r := range rows {
			if perLine || values[i] == 0 {
				values[i] += c.numbers[r]
			}
		}
		if c.role == discountRole || c.role >= feeRole { // exports differ in their signs
			values[i] = math.Abs(values[i])
		}
	}
	return values
}

// evaluate computes the values of a base.
func (s *sumSearch) evaluate(b moneyBase) moneyBase {
	b.values = make([]float64, len(s.orders))
	once := b.quantity == nil && b.column.role != priceRole && b.column.ofOrder()
	for i, rows := range s.orders {
		for _, r := range rows {
			v := b.column.numbers[r]
			if b.unitDiscount != nil {
				v -= math.Abs(b.unitDiscount.numbers[r])
			}
			if b.quantity.text(r) != "" {
				v *= b.quantity.numbers[r]
			}
			for _, rate := range b.rates {
				share := math.Abs(rate.numbers[r])
				if rate.texts[r] == "" && rate.single > rate.repeated && rate.ofOrder() { // only in the order's first row
					share = math.Abs(rate.numbers[rows[0]])
				}
				if rate.unit == orders.Percent {
					share /= 100
				}
				v *= 1 + rate.sign*share
			}
			if !once || b.values[i] == 0 {
				b.values[i] += v
			}
		}
	}
	return b
}

// bases returns the amounts that can be made of a column.
func (s *sumSearch) bases(c *moneyColumn) (bases []moneyBase) {
	var rates []moneyRate
	for _, r := range s.columns {
		for _, unit := range r.rateUnits() {
			if r != c && r.role != taxRole {
				rates = append(rates, moneyRate{r, unit, -1})
			}
			if r != c && r.role != discountRole {
				rates = append(rates, moneyRate{r, unit, 1})
			}
		}
	}
	slices.SortStableFunc(rates, func(a, b moneyRate) int { return int(b.role - a.role) })
	rates = rates[:min(len(rates), maxRateUses)]
	quantities := []*sampleColumn{nil}
	if c.role <= amountRole && c.role != subtotalRole {
		quantities = append(quantities, s.quantities...)
	}
	for _, q := range quantities {
		if q == c.sampleColumn {
			continue
		}
		b := moneyBase{column: c, quantity: q}
		bases = append(bases, s.evaluate(b))
		for i, r := range rates {
			b.rates = []moneyRate{r}
			bases = append(bases, s.evaluate(b))
			for _, second := range rates[:i] {
				if second.moneyColumn != r.moneyColumn && r.role != unknownRole {
					b.rates = []moneyRate{r, second}
					bases = append(bases, s.evaluate(b))
				}
			}
		}
		for _, d := range s.columns {
			if q != nil && d.role == discountRole && !d.namedRate() && !d.ofOrder() {
				bases = append(bases, s.evaluate(moneyBase{column: c, quantity: q, unitDiscount: d}))
			}
		}
	}
	return bases
}

// terms returns the ways in which columns can be added or subtracted, those with known names first.
func (s *sumSearch) terms() (terms []moneyTerm) {
	for _, c := range s.columns {
		var signs []float64
		switch {
		case c.cost || c.namedRate():
		case c.role == discountRole || c.role == tenderRole:
			signs = []float64{-1}
		case c.role == unknownRole || c.role == refundedRole:
			signs = []float64{1, -1}
		case c.role > discountRole:
			signs = []float64{1}
		}
		for _, sign := range signs {
			terms = append(terms, moneyTerm{c, sign, !c.ofOrder(), c.values})
			if c.ofOrder() && c.repeated > 0 && c.role != unknownRole && c.role < feeRole {
				terms = append(terms, moneyTerm{c, sign, true, s.amounts(c, true)})
			}
		}
	}
	rank := func(t moneyTerm) moneyRole {
		if t.role == unknownRole || t.perLine && t.ofOrder() && t.repeated > 5 {
			return refundedRole + 1
		}
		return t.role
	}
	slices.SortStableFunc(terms, func(a, b moneyTerm) int { return int(rank(a) - rank(b)) })
	return terms
}

// run finds the sums for each column that may say what was paid.
func (s *sumSearch) run() {
	sources := slices.DeleteFunc(slices.Clone(s.columns), func(c *moneyColumn) bool { return c.role > paidRole || c.percent })
	slices.SortStableFunc(sources, func(a, b *moneyColumn) int { return int(b.role - a.role) })
	sources = sources[:min(len(sources), maxSources)]
	terms := s.terms()
	for _, c := range s.columns {
		c.sums = nil
	}
	for _, c := range sources {
		bases := s.bases(c)
		for _, result := range sources {
			if result == c || result.cost {
				continue
			}
			var best *moneySum
			for _, b := range bases {
				if sum := s.fit(result, b, terms); sum != nil && (best == nil || compareSums(sum, best) < 0) {
					best = sum
				}
			}
			if best != nil {
				result.sums = append(result.sums, best)
			}
		}
	}
	for _, c := range sources {
		slices.SortStableFunc(c.sums, compareSums)
	}
}

// compareSums puts the sum first that holds more often, and of equal ones the simpler one. Products
// cost more than their shipping, so the larger of two unknown columns is the base.
func compareSums(a, b *moneySum) int {
	size := func(s *moneySum) int {
		n := 2 * (s.size() + len(s.terms))
		if s.has(unknownRole) {
			n += 10
		}
		if s.quantity != nil && !s.quantity.used {
			n += 2
		}
		if (s.quantity != nil) != (s.column.role == priceRole) {
			n++
		}
		return n
	}
	if order := cmp.Or(b.holds-a.holds, size(a)-size(b)); order != 0 || a.column.role != unknownRole || b.column.role != unknownRole {
		return order
	}
	return cmp.Compare(median(b.values), median(a.values))
}

// fit returns the sum that leads from a base to a result in most orders, or nil.
func (s *sumSearch) fit(result *moneyColumn, b moneyBase, all []moneyTerm) *moneySum {
	taken := func(c *moneyColumn) bool {
		return c == result || c == b.column || c == b.unitDiscount || c.sampleColumn == b.quantity ||
			slices.ContainsFunc(b.rates, func(r moneyRate) bool { return r.moneyColumn == c })
	}
	if result.sampleColumn == b.quantity || slices.ContainsFunc(b.rates, func(r moneyRate) bool { return r.moneyColumn == result }) {
		return nil
	}
	terms := slices.DeleteFunc(slices.Clone(all), func(t moneyTerm) bool { return taken(t.moneyColumn) })
	want := result.values
	if result.ofOrder() && result.repeated < 3 && result.role == amountRole && b.quantity != nil { // equal lines by chance
		want = s.amounts(result, true)
	}
	// Each line may be rounded, and a unit price, too.
	var orders []int
	var gaps, slack []float64
	for i, rows := range s.orders {
		if want[i] == 0 && b.values[i] == 0 {
			continue
		}
		allowed := .0051 * float64(2*len(rows)+1)
		if len(b.rates) > 0 && result.whole && result.nonzero > 5 {
			allowed *= 100
		}
		for _, r := range rows {
			if b.quantity != nil {
				allowed += min(.005*math.Abs(b.quantity.numbers[r]), .001*math.Abs(want[i]))
			}
		}
		orders, gaps, slack = append(orders, i), append(gaps, want[i]-b.values[i]), append(slack, allowed)
	}
	holds := func(chosen []moneyTerm, k int) bool {
		gap := gaps[k]
		for i := range chosen {
			gap -= chosen[i].sign * chosen[i].values[orders[k]]
		}
		return math.Abs(gap) <= slack[k]
	}
	count := func(chosen []moneyTerm, step, needed int) (n int) {
		for k := 0; k < len(orders) && n+(len(orders)-k+step-1)/step >= needed; k += step {
			if holds(chosen, k) {
				n++
			}
		}
		return n
	}
	uses := func(chosen []moneyTerm, t moneyTerm) bool {
		return slices.ContainsFunc(chosen, func(c moneyTerm) bool { return c.moneyColumn == t.moneyColumn })
	}

	step := len(orders)/probeOrders + 1
	var best []moneyTerm
	most, found := max(1, len(orders)/step/3), false
	var try func(chosen, rest []moneyTerm)
	try = func(chosen, rest []moneyTerm) {
		if n := count(chosen, step, most); n > most || n == most && (!found || len(chosen) < len(best)) {
			best, most, found = slices.Clone(chosen), n, true
		}
		for i, t := range rest {
			if len(chosen) < maxProbeTerms && !uses(chosen, t) {
				try(append(chosen, t), rest[i+1:])
			}
		}
	}
	try(make([]moneyTerm, 0, maxProbeTerms), terms[:min(len(terms), maxTerms)])
	if !found {
		return nil
	}
	most = count(best, 1, 0)
	for improved := true; improved; {
		improved = false
		for _, t := range terms {
			if longer := append(slices.Clone(best), t); !uses(best, t) && count(longer, 1, most+1) > most {
				best, most, improved = longer, count(longer, 1, 0), true
			}
		}
	}
	// A term or a rate proves nothing where it is 0.
	supported := func(applies func(order int) bool) bool {
		all, proven := 0, 0
		for k, i := range orders {
			if applies(i) {
				if all++; holds(best, k) {
					proven++
				}
			}
		}
		return proven*3 >= all
	}
	for i, v := range slices.Backward(best) {
		if !supported(func(order int) bool { return v.values[order] != 0 }) {
			best = slices.Delete(best, i, i+1)
			most = count(best, 1, 0)
		}
	}
	if slices.ContainsFunc(b.rates, func(r moneyRate) bool { return !supported(func(order int) bool { return r.values[order] != 0 }) }) {
		return nil
	}
	// A quantity proves nothing where it is 1.
	several := func(order int) bool {
		return b.quantity != nil && slices.ContainsFunc(s.orders[order], func(r int) bool { return b.quantity.numbers[r] != 1 })
	}
	if most*2 <= len(orders) || !supported(several) || b.quantity != nil && b.column.role != priceRole && !slices.ContainsFunc(orders, several) {
		return nil
	}
	slices.SortStableFunc(best, func(a, b moneyTerm) int { return int(a.role - b.role) })
	return &moneySum{result: result, moneyBase: b, terms: best, holds: most, all: len(orders)}
}

// compareAmounts returns the share of orders in which two amounts are equal, and reports whether
// they are near each other in most.
func compareAmounts(a, b []float64) (equal float64, near bool) {
	same, similar, all := 0, 0, 0
	for i := range a {
		if a[i] == 0 && b[i] == 0 {
			continue
		}
		if all++; math.Abs(a[i]-b[i]) < .005 {
			same++
		}
		if ratio := a[i] / b[i]; ratio > .5 && ratio < 2 {
			similar++
		}
	}
	return float64(same) / float64(max(all, 1)), similar*10 >= all*7
}
