package orders

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"footfall/messages"
)

// doubts returns the questions that the whole files raise. Each reading settles its question.
func (c *converter) doubts() []Doubt {
	return slices.Concat(c.doubtDates(), c.doubtRates(), c.doubtStates(), c.doubtCurrencies(), c.doubtNumbers(), c.doubtOverlap(), c.doubtRepeats(), c.doubtSums(), c.doubtConsent())
}

func ask(question, evidence string, readings ...Reading) []Doubt {
	return []Doubt{{Question: question, Evidence: evidence, Readings: readings}}
}

func reading(text, key string, value any) Reading { return Reading{Text: text, Set: Patch{key: value}} }

// counted returns a number with a noun: "1 order", "2 orders".
func counted(n int64, noun string) string {
	if n != 1 {
		noun += "s"
	}
	return fmt.Sprintf("%d %s", n, noun)
}

// orders describes counted orders: "3 orders, such as 1001".
func (t tally) orders() string {
	if t.n == 1 {
		return "order " + t.example
	}
	return fmt.Sprintf("%d orders, such as %s", t.n, t.example)
}

func orList(names []string) string { return strings.Join(names, " or ") }

func (c *converter) doubtDates() []Doubt {
	clock := &c.reader.clock
	if !clock.guessed || clock.ambiguous == "" {
		return nil
	}
	var readings []Reading
	var spans []time.Duration
	for i, order := range []DateOrder{DayFirst, MonthFirst} {
		date := func(v int) time.Time { return time.Date(v/10_000, time.Month(v/100%100), v%100, 0, 0, 0, 0, time.UTC) }
		first, last := date(clock.spans[i].first), date(clock.spans[i].last)
		const layout = "2 January 2006"
		readings = append(readings, reading(fmt.Sprintf("The %s: such dates run from %s to %s", order, first.Format(layout), last.Format(layout)), "dates", order))
		spans = append(spans, last.Sub(first))
	}
	if spans[1] < spans[0] { // in most files, days change more often than months
		slices.Reverse(readings)
	}
	return ask(fmt.Sprintf("Does %s have the day or the month first?", clock.ambiguous), "No date has a day above 12.", readings...)
}

func (c *converter) doubtConsent() []Doubt {
	t := c.findings.unclearConsent
	if t.n == 0 || c.mapping.UnclearConsent != "" {
		return nil
	}
	return ask(fmt.Sprintf("What does a consent such as %q mean?", t.example),
		fmt.Sprintf("The consent of %s is neither yes nor no. If it means yes, write yes in the file.", counted(t.n, "customer")),
		reading("Nothing: their consent stays as it is", "unclear_consent", SkipUnclear),
		reading("They have not agreed", "unclear_consent", RefuseUnclear))
}

func (c *converter) doubtRates() []Doubt {
	if c.mapping.Rates != "" || c.reader.largeRate == "" {
		return nil
	}
	columns := orList(slices.Concat(c.mapping.Columns.DiscountRate, c.mapping.Columns.OrderDiscountRate))
	return ask(fmt.Sprintf("Is %s in per cent?", columns), fmt.Sprintf("It has the value %s, but a fraction is at most 1.", c.reader.largeRate),
		reading("Yes: 25 is a quarter", "rates", Percent),
		reading("No: 0.25 is a quarter, and orders with a value above 1 are skipped", "rates", Fraction))
}

func (c *converter) doubtStates() (doubts []Doubt) {
	readings := func(when Conditions) (all []Reading) {
		for _, r := range []struct {
			kind RowKind
			text string
		}{
			{SaleRow, "They are sales"},
			{UnpaidRow, "They are not paid yet, and do not count"},
			{CancelledRow, "They were cancelled, or paid back in full"},
			{RefundRow, "They are refunds of other sales"},
			{SkipRow, "They are no orders"},
		} {
			all = append(all, reading(r.text, RowsLast, []Rule{{r.kind, when}}))
		}
		return all
	}
	states := slices.SortedFunc(maps.Values(c.rules.unknown), func(a, b *unknownState) int {
		return cmp.Or(cmp.Compare(b.orders, a.orders), cmp.Compare(a.when.String(), b.when.String()))
	})
	if c.rules.otherStates.orders > 0 {
		return ask("What are the rows that no rule of the mapping knows?",
			fmt.Sprintf("They have more than %d different values. In the most common of these, %s.", maxUnknownStates, states[0].when), readings(Conditions{})...)
	}
	for _, s := range states {
		if s.orders > 0 {
			doubts = append(doubts, ask(fmt.Sprintf("What are the rows in which %s?", s.when),
				fmt.Sprintf("No rule of the mapping knows this state. The files have it in %s.", counted(s.orders, "order")), readings(s.when)...)...)
		}
	}
	return doubts
}

func (c *converter) doubtCurrencies() []Doubt {
	var codes Names
	var orders int64
	for _, other := range c.currencies.all {
		if other.unanswered && other.orders > 0 {
			codes, orders = append(codes, other.code), orders+other.orders
		}
	}
	if len(codes) == 0 {
		return nil
	}
	slices.Sort(codes)
	home := c.currencies.home
	evidence := fmt.Sprintf("The cluster counts %s, and the mapping has no rate for %s. To convert the amounts, add to the mapping exchange_rates: {%s: RATE}, "+
		"the value of 1 %[3]s in %[1]s.", home, counted(orders, "order"), codes[len(codes)-1])
	if file := c.history.FileCurrency; file != home {
		evidence += fmt.Sprintf(" If the shop counts %s, start a node with --currency %[1]s.", file)
	}
	return ask(fmt.Sprintf("What about the orders in %s?", OneOf(codes)), evidence,
		reading("Skip them", "skip_currencies", slices.Concat(c.mapping.SkipCurrencies, codes)),
		Reading{Text: "All amounts are in " + home + " already", Set: Patch{"columns": Patch{"currency": nil}, "currency": home}})
}

func (c *converter) doubtNumbers() []Doubt {
	days, stores := c.findings.severalDays, c.findings.severalStores
	if c.mapping.Numbers != "" || days.n+stores.n == 0 {
		return nil
	}
	var readings []Reading
	var evidence []string
	if stores.n > 0 {
		evidence = append(evidence, fmt.Sprintf("Sales in several stores share %s, such as %s.", counted(stores.n, "number"), stores.example))
		if c.findings.daysInOneStore == 0 {
			readings = append(readings, reading("Each store has its own numbers", "numbers", PerStore))
		}
	}
	if days.n > 0 {
		evidence = append(evidence, fmt.Sprintf("Sales on several days share %s, such as %s.", counted(days.n, "number"), days.example))
		if stores.n > 0 {
			readings = append(readings, reading("Each store has its own numbers, and they start again", "numbers", PerStoreAndDay))
		} else {
			readings = append(readings, reading("The numbers start again: each day has other orders", "numbers", PerDay))
		}
	}
	readings = append(readings, reading("A customer's rows with one number are one order, which counts on its first day", "numbers", Unique))
	return ask(fmt.Sprintf("Does a value of %s stand for several orders?", strings.Join(c.mapping.Columns.Order, " and ")), strings.Join(evidence, " "), readings...)
}

func (c *converter) doubtOverlap() []Doubt {
	f := &c.findings
	evidence := fmt.Sprintf("They have the same products for %s, but different ones for %s.", counted(f.versions, "order"), f.splitOrders.orders())
	switch {
	case c.mapping.Overlap != "":
		return nil
	case f.otherOrders.n > 0:
		evidence = fmt.Sprintf("They have other times and amounts for %s. If each file has its own numbers, give each a column with its store.", f.otherOrders.orders())
	case f.splitOrders.n == 0 || f.versions == 0:
		return nil
	}
	return ask("Do the files overlap, or does each have other parts of the same orders?", evidence,
		reading("They overlap: the newer file has the whole order", "overlap", ReplaceOverlap),
		reading("The rows of all files count", "overlap", AddOverlap))
}

func (c *converter) doubtRepeats() []Doubt {
	f, columns := &c.findings, &c.mapping.Columns
	if c.mapping.Repeats != "" || f.otherOrders.n > 0 { // the question about the overlap comes first
		return nil
	}
	add := reading("They are parts of the order, and add up", "repeats", AddRepeats)
	last := reading("They are versions of the order: the last one counts", "repeats", LastRepeat)
	once := reading("They repeat the order: it counts once", "repeats", FirstRepeat)
	const question = "What do several rows with one order number mean?"
	switch {
	case f.conflicts.n > 0:
		return ask(question, fmt.Sprintf("The rows differ in their state or in %s for %s.", orList(columns.Total), f.conflicts.orders()),
			add, last, reading("The first one counts", "repeats", FirstRepeat))
	case f.doubled.n >= 3 && f.doubled.n*2 > f.scattered:
		return ask(question, fmt.Sprintf("The file has all line items twice, in two places, for %s.", f.doubled.orders()), last, add)
	case f.equalRows.n > 0 && len(columns.Price)+len(columns.Amount) == 0 && f.equalRows.n*10 < c.history.Orders:
		return ask(question, fmt.Sprintf("Nearly all orders have one row, but there are several with the same %s for %s.", orList(columns.Total), f.equalRows.orders()),
			once, add)
	case f.equalRows.n*10 >= f.severalRows*9 && f.equalRows.n > 0 && len(columns.Amount) > 0:
		return ask(question, fmt.Sprintf("They name no product, and have the same %s for %s.", orList(columns.Amount), f.equalRows.orders()), once, add)
	case f.equalItems.n*10 >= f.severalItems*9 && len(f.equalAmounts) >= minEqualAmounts && len(columns.Total) == 0:
		return ask(fmt.Sprintf("Is %s the amount of a line item or of the whole order?", orList(columns.Amount)),
			fmt.Sprintf("All line items have the same value for %s.", f.equalItems.orders()),
			Reading{Text: "Of the whole order", Set: Patch{"columns": Patch{"total": columns.Amount, "amount": nil}}},
			reading("Of a line item", "repeats", AddRepeats))
	}
	return nil
}

// chargesExplain reports whether shipping or tax, for which the mapping has no column, may explain
// the totals that are above their parts.
func (c *converter) chargesExplain() bool {
	columns, above := &c.mapping.Columns, &c.findings.above
	return (len(columns.Shipping)+len(columns.LineShipping) == 0 || len(columns.Tax)+len(columns.LineTax) == 0) && above.difference <= above.parts/3
}

func (m *mismatches) describe() string {
	return fmt.Sprintf("order %s has a total of %s, and its parts add up to %s", m.example, messages.FormatMoney(m.exampleTotal), messages.FormatMoney(m.exampleParts))
}

func (c *converter) doubtSums() []Doubt {
	f := &c.findings
	worst, n, difference := &f.below, f.below.n, f.below.difference
	if !c.chargesExplain() {
		if n, difference = n+f.above.n, difference+f.above.difference; f.above.n > f.below.n {
			worst = &f.above
		}
	}
	if c.mapping.Trust != "" || n*4 <= f.checked || difference <= f.checkedMoney/500 {
		return nil
	}
	total := orList(c.mapping.Columns.Total)
	return ask(fmt.Sprintf("What was paid: %s, or the sum of the line items?", total),
		fmt.Sprintf("Line items − discounts + shipping + tax is not %s in %d of %s: %s. A column may be missing in the mapping, or have another meaning.",
			total, n, counted(f.checked, "order"), worst.describe()),
		reading(total, "trust", TrustTotal), reading("Line items − discounts + shipping + tax", "trust", TrustLines))
}
