package orders

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"footfall/internal/datasets/spill"
	"footfall/internal/datasets/tables"
	"footfall/messages"
	"footfall/messages/footfallv1"
)

// converter turns the rows of a table into events. It reads all rows into groups by order number,
// then converts each group, and last the attributes of each customer.
type converter struct {
	Options
	mapping    *Mapping
	history    *History
	reader     *reader
	rules      *classifier
	reasons    *reasons
	validator  messages.Validator
	currencies currencies
	// groups has the lines by the key of their order, credits the refunds by the order that they
	// name, and profiles the attributes by customer.
	groups, credits, profiles *tables.Groups
	files                     []fileSpan
	joins                     joinedTables
	// asOf is the time of a customer's row without one, in Unix milliseconds.
	asOf int64
	// maxRows limits the rows that are read; 0 means all.
	maxRows int64
	habits
	// pricings counts the orders by their pricing.
	pricings [taxAdded + 1]int

	months   map[int]*Month
	examples []Example
	// oldestExample is the time of the oldest usual example in Unix seconds, once there are enough.
	oldestExample int64
	products      map[uint64]*product // by the hash of the ID
	findings      findings

	// settingNames has the names of the attributes, then the purposes, as in a line's profile.
	settingNames []string
	// hasEvents is set if some rows are views or carts.
	hasEvents bool

	inInvalidOrder, noCustomer, noValue, future, repeated, replaced, empty reason

	// previous is the last row that joined an order, without its texts except customer and state,
	// and previousKey the key of that order.
	previous    line
	previousKey []byte
	// run has the last lines, which all have the key runKey.
	run    lineRun
	runKey []byte

	// These buffers are reused for each order.
	sale            *footfallv1.Event
	lines           []line
	items           []item
	purchase        []*footfallv1.Line
	amounts         []byte
	buf, key, value []byte
}

// NoCustomerReason is why an order without a customer is skipped, unless [Mapping].Guests is set.
const NoCustomerReason = "the order has no customer"

// errWrongOrder means that the guessed order of day and month is wrong.
var errWrongOrder = errors.New("dates have another order of day and month")

// Convert converts all rows of a table of orders or customers. It reads the files once, keeps few
// rows in memory, and publishes nothing. Of each doubt of the mapping it takes the first reading.
//
// If the mapping has neither doubts nor an order of day and month, and a date decides the order,
// Convert sets m.Dates.
func Convert(ctx context.Context, t *tables.Table, m *Mapping, o Options) (h *History, err error) {
	if len(m.Doubts) > 0 {
		if m, err = m.Likeliest(); err != nil {
			return nil, err
		}
	}
	if h, err = convertOnce(ctx, t, m, o); errors.Is(err, errWrongOrder) {
		m.Dates = MonthFirst
		return convertOnce(ctx, t, m, o)
	}
	return h, err
}

func convertOnce(ctx context.Context, t *tables.Table, m *Mapping, o Options) (*History, error) {
	usual, err := findHabits(ctx, t, m, o)
	if err != nil {
		return nil, err
	}
	c, err := newConverter(t, m, o)
	if err != nil {
		return nil, err
	}
	c.habits = usual
	if err := errors.Join(c.convert(ctx, t), c.closeGroups()); err != nil {
		return nil, errors.Join(err, c.history.Close())
	}
	if m.Dates == "" && !c.reader.clock.guessed {
		m.Dates = DayFirst
	}
	c.finish()
	return c.history, nil
}

func newConverter(t *tables.Table, m *Mapping, o Options) (*converter, error) {
	if err := errors.Join(m.validate(), m.Check(t.Columns)); err != nil {
		return nil, err
	}
	o.Location = cmp.Or(o.Location, time.UTC)
	loc, err := m.location(o.Location)
	if err != nil {
		return nil, err
	}
	given := strings.ToUpper(m.Currency)
	if len(m.Columns.Currency) == 0 && given != "" && o.Currency != "" && given != o.Currency && m.exchangeRate(given) == 0 {
		return nil, fmt.Errorf("the orders are in %s, but the cluster counts %s; start another node with --currency %[1]s, or change currency in the mapping, "+
			"or give it a rate: exchange_rates: {%[1]s: RATE}", given, o.Currency)
	}
	reasons := new(reasons)
	c := &converter{
		Options: o, mapping: m, history: &History{Location: loc, table: t, reasons: reasons}, reasons: reasons,
		reader: newReader(m, t, loc, reasons), rules: newClassifier(m, reasons),
		currencies:    currencies{home: o.Currency, given: given, byText: map[string]*currency{}},
		oldestExample: math.MinInt64,
		files:         make([]fileSpan, len(t.Files)), months: map[int]*Month{}, products: map[uint64]*product{},
		findings:  findings{customers: map[uint64]uint32{}, days: map[int32]int64{}},
		hasEvents: slices.ContainsFunc(m.Rows, func(r Rule) bool { return isActivity(r.Kind) }),

		inInvalidOrder: reasons.invalid("another row of the order cannot be read"),
		future:         reasons.invalid("the order is dated in the future"),
		noValue:        reasons.invalid("the order has no amount"),
		noCustomer:     reasons.excluded(NoCustomerReason),
		repeated:       reasons.excluded("the row repeats an order"),
		replaced:       reasons.excluded("another file has the same order"),
		empty:          reasons.excluded("the row is empty"),
	}
	c.reader.clock.latest = o.Now.Add(24 * time.Hour).UnixMilli()
	c.asOf = cmp.Or(o.AsOf, o.Now).UnixMilli()
	c.sale = newEvent("", "", 0)
	c.sale.Kind = &footfallv1.Event_Purchase{Purchase: &footfallv1.Purchase{}}
	c.prepareJoins(t)
	if !o.SumOnly {
		c.history.sorter = spill.NewSorter(o.Dir, runSize)
	}
	c.groups = tables.NewGroups(tables.GroupOptions{Dir: o.Dir})
	c.credits = tables.NewGroups(tables.GroupOptions{Dir: o.Dir, Memory: 64 << 20})
	c.profiles = tables.NewGroups(tables.GroupOptions{Dir: o.Dir, Memory: 64 << 20})
	return c, nil
}

func (c *converter) closeGroups() error {
	return errors.Join(c.groups.Close(), c.credits.Close(), c.profiles.Close())
}

// errMaxRows stops the reading of a table after maxRows.
var errMaxRows = errors.New("enough rows were read")

func (c *converter) convert(ctx context.Context, t *tables.Table) error {
	var l line
	err := t.Rows(ctx, func(row *tables.Row) error {
		if c.maxRows > 0 && c.history.Rows >= c.maxRows {
			return errMaxRows
		}
		return c.readRow(row, &l)
	})
	if err != nil && !errors.Is(err, errMaxRows) {
		return err
	}
	if err := c.endRun(); err != nil {
		return err
	}
	c.history.FileCurrency = c.currencies.commonest()
	c.currencies.setRates(c.mapping, c.reasons)
	c.history.Currency, c.validator.Currency = c.currencies.home, c.currencies.home
	err = c.groups.Each(ctx, func(key []byte, encoded [][]byte) error {
		lines := c.decode(encoded)
		if key[0] == guestKey {
			return c.identify(string(key[1:]), lines)
		}
		number, _, unnumbered := bytes.Cut(key, []byte{0})
		return c.convertNumber(orderID{number: string(number), unnumbered: unnumbered}, lines)
	})
	if err != nil {
		return err
	}
	if err := c.credits.Each(ctx, c.convertDeferred); err != nil {
		return err
	}
	if err := c.readJoinedCustomers(ctx); err != nil {
		return err
	}
	return c.profiles.Each(ctx, c.convertProfile)
}

// decode returns the lines of a group. They are valid until the next call.
func (c *converter) decode(encoded [][]byte) []line {
	c.lines = c.lines[:0]
	for _, run := range encoded {
		c.lines = appendLines(c.lines, run)
	}
	return c.lines
}

// guestKey begins the key of the orders of one browser. No number begins with it.
const guestKey = 0

// readRow adds a row to the group of its order, or converts it at once if it has none.
func (c *converter) readRow(row *tables.Row, l *line) error {
	if row.Part == 0 {
		if c.history.Rows++; c.history.Rows%4096 == 0 && c.Progress != nil {
			c.Progress(c.history.Rows)
		}
	}
	if row.Error != "" {
		c.skipUnreadable(row)
		return nil
	}
	c.reader.read(row, l)
	if c.joins.checkMatch(row, l); row.Match != tables.Matched {
		c.previousKey = c.previousKey[:0] // it does not continue the order above it
	}
	if c.reader.clock.wrongOrder {
		return errWrongOrder
	}
	if c.mapping.Kind == CustomersKind {
		return c.readCustomer(l)
	}
	if len(c.reader.refundCustomer) > 0 && c.rules.classify(l.state).kind == RefundRow {
		l.customer = c.reader.firstCustomer(row, c.reader.refundCustomer)
	}
	if l.has&hasTime == 0 && isTotals(row) { // the other rows have its money
		c.reasons.skip(l.file, l.row, c.reasons.excluded("the row has totals"))
		return nil
	}
	c.files[l.file].add(l, c.reader.clock.latest)
	c.noteProduct(row, l)
	number, rounded := c.reader.number(row)
	if c.hasEvents || len(number) == 0 && c.reader.whole[l.file] {
		switch l.verdict = c.rules.classify(l.state); {
		case isActivity(l.kind):
			return c.convertActivity(l)
		case l.kind == SkipRow && len(number) == 0 && len(l.state) > 0:
			c.skipRow(row, l, l.why)
			return nil
		}
	}
	key, why := c.keyOf(number, l)
	if rounded {
		why = c.reader.roundedOrder
	}
	if why != 0 {
		if l.verdict = c.rules.classify(l.state); l.why != 0 && l.unknown == nil && why != c.empty {
			why = l.why
		}
		l.unknown, c.previousKey = nil, c.previousKey[:0]
		c.skipRow(row, l, why)
		return nil
	}
	if len(l.currency) > 0 {
		c.currencies.find(l.currency).rows++
	}
	c.remember(key, l)
	if !bytes.Equal(key, c.runKey) || len(c.run.encoded) > maxRun {
		if err := c.endRun(); err != nil {
			return err
		}
		c.runKey = append(c.runKey[:0], key...)
	}
	if c.run.add(l); len(c.reader.browser) == 0 || row.Part > 0 {
		return nil
	}
	return c.addToBrowser(l)
}

// maxRun is the size at which a run of lines ends, in bytes.
const maxRun = 4 << 10

// endRun adds the adjacent rows of an order to its group.
func (c *converter) endRun() error {
	if len(c.run.encoded) == 0 {
		return nil
	}
	err := c.groups.Add(c.runKey, c.run.encoded)
	c.run.reset()
	return err
}

// addToBrowser adds a line to the group of the current row's browser.
func (c *converter) addToBrowser(l *line) error {
	c.buf, c.key = l.encode(c.buf), append(append(c.key[:0], guestKey), c.reader.browser...)
	return c.groups.Add(c.key, c.buf)
}

func (c *converter) skipUnreadable(row *tables.Row) {
	why := c.reasons.add("the row "+string(row.Error), row.Error != tables.Footer)
	c.reasons.list[why].damaged = true
	c.reasons.skip(row.File, row.Line, why)
}

// keyOf returns the key of a row's order, or the reason why it has none. A row without a number
// may continue the order above it. Otherwise a customer's rows with the same time form an order.
func (c *converter) keyOf(number []byte, l *line) ([]byte, reason) {
	switch {
	case len(number) > 0:
		return number, 0
	case c.continues(l):
		return c.previousKey, 0
	case l.invalid != 0:
		return nil, l.invalid
	case l.has == 0 && len(l.customer) == 0 && len(l.product) == 0:
		return nil, c.empty
	case l.has&hasTime == 0:
		return nil, c.reader.noOrder
	}
	if len(c.reader.order) > 0 {
		c.findings.unnumbered++
	}
	key := time.UnixMilli(l.at).UTC().AppendFormat(c.reader.buf[:0], time.RFC3339Nano)
	c.reader.buf = append(append(key, 0), l.customer...)
	return c.reader.buf, 0
}

// totalWords begin the rows of totals that some exports end with.
var totalWords = Names{"total", "total:", "totals", "grand total", "subtotal", "sum", "summe", "gesamt", "gesamtsumme", "totale", "totaal", "suma", "razem"}

// isTotals reports whether a row begins with a word such as Total, and has only numbers after it.
func isTotals(row *tables.Row) bool {
	i := slices.IndexFunc(row.Fields, func(field []byte) bool { return len(field) > 0 })
	return i >= 0 && matchesAny(stringOf(trim(row.Fields[i])), totalWords) && !slices.ContainsFunc(row.Fields[i+1:], func(field []byte) bool {
		return len(trim(field)) > 0 && !bytes.ContainsAny(field, "0123456789")
	})
}

// continues reports whether a row without a number is a further line item of the order above it.
func (c *converter) continues(l *line) bool {
	p := &c.previous
	return len(c.previousKey) > 0 && p.file == l.file && !c.reader.whole[l.file] && l.invalid != c.reader.badTime &&
		len(l.product) > 0 && sameTime(p, l) && (l.has&hasTotal == 0 || l.total == p.total) &&
		(len(l.customer) == 0 && l.has&hasTime == 0 || bytes.Equal(l.customer, p.customer)) && !matchesAny(stringOf(l.product), totalWords)
}

// remember keeps what the next row is compared with.
func (c *converter) remember(key []byte, l *line) {
	p := &c.previous
	if p.file == l.file && bytes.Equal(key, c.previousKey) {
		if len(l.customer) == 0 || bytes.Equal(l.customer, p.customer) {
			if len(l.state) > 0 {
				c.rules.compare(p, l)
			}
			if p.has&^l.has&(hasTime|hasTotal) != 0 {
				return // the order's first row says more
			}
		}
	} else {
		c.previousKey = append(c.previousKey[:0], key...)
	}
	p.file, p.has, p.at, p.total = l.file, l.has, l.at, l.total
	p.customer, p.state = append(p.customer[:0], l.customer...), append(p.state[:0], l.state...)
}

// skipRow skips a row that belongs to no order.
func (c *converter) skipRow(row *tables.Row, l *line, why reason) {
	if l.unknown != nil {
		l.unknown.orders++
	}
	if row.Part > 0 && l.has&hasTotal != 0 { // the first part has the money
		c.skipLines([]line{*l}, why)
		return
	}
	if l.has&hasAmount != 0 && !c.reader.whole[l.file] && len(l.product) > 0 { // further rows repeat the total
		l.has &^= hasTotal
	}
	c.skipPart([]line{*l}, why)
}
