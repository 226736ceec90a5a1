package propose

import (
	"cmp"
	"maps"
	"math"
	"slices"
	"strings"

	"footfall/internal/datasets/orders"
	"footfall/internal/datasets/orders/lexicon"
	"footfall/internal/datasets/tables"
	"footfall/messages"
)

// sampleColumn is the profile of a column: its name, and what its values in the sample are.
type sampleColumn struct {
	name  string
	words lexicon.Name
	// texts has the value of each row, "" for none. counts has the rows of each value, and filled
	// the rows with any.
	texts  []string
	counts map[string]int
	filled int
	// blanks lists the texts that the column has in place of a value, such as NULL.
	blanks []string

	// numbers has the value of each row, if nearly all are numbers.
	numbers []float64
	// unreadable is the first value that is no number.
	unreadable string
	// whole is set if no number has a fraction, and percent if values have a per cent sign.
	whole, percent bool
	// largest is the largest magnitude, and nonzero counts the numbers other than 0.
	largest float64
	nonzero int

	// times has the Unix time of each row, if nearly all values are dates. clock is set if they
	// have a time of day.
	times []int64
	clock bool
	// email is set for addresses, and flag for yes and no.
	email, flag bool

	// repeated, single and varying count the orders of several rows in which the column has the
	// same value several times, one value, or different values. Orders with only zeros do not
	// count.
	repeated, single, varying int
	// used is set once the column has a meaning.
	used bool
}

// amazonNames says what the columns of Amazon's order reports mean. Its prices are for all pieces
// of a line item, which their names hide.
var amazonNames = map[string]string{
	"item-price": "line subtotal before discount", "shipping-price": "line shipping", "shipping-tax": "line shipping tax",
	"gift-wrap-price": "line gift wrap", "gift-wrap-tax": "line shipping tax",
}

func profileColumn(t *tables.Table, sample []tables.Row, index int) *sampleColumn {
	c := &sampleColumn{name: t.Columns[index], words: lexicon.Parse(t.Columns[index]), texts: make([]string, len(sample)), counts: map[string]int{}}
	if meaning := amazonNames[c.name]; meaning != "" && slices.Contains(t.Columns, "purchase-date") {
		c.words = lexicon.Parse(meaning)
	}
	for r := range sample {
		switch text, missing := orders.Value(sample[r].Fields[index]); {
		case text == "":
		case missing || text == "-" || text == "--" || text == `\N` || strings.HasPrefix(text, "0000-00-00"):
			if !slices.Contains(c.blanks, text) {
				c.blanks = append(c.blanks, text)
			}
		default:
			c.texts[r] = text
			c.counts[text]++
			c.filled++
		}
	}
	if c.filled == 0 {
		return c
	}
	c.email = c.share(func(v string) bool { return strings.Index(v, "@") > 0 && !strings.Contains(v, " ") }) > .8
	c.flag = len(c.counts) <= 6 && c.share(func(v string) bool { return v[0] != '-' && lexicon.Is(v, "yes", "no") }) == 1 &&
		(len(c.counts) <= 2 || c.share(func(v string) bool { return len(v) > 1 }) == 1) // F, X and N are codes
	c.readNumbers(t, sample, max(c.filled/20, min(1, c.filled/4)))
	// A phone number or an ID may look like seconds since 1970.
	isID := c.words.Has("id", "number", "reference", "phone", "order", "receipt", "transaction", "customer", "user") &&
		c.share(func(v string) bool { return strings.Trim(v, "0123456789") == "" }) > .9
	if c.numbers == nil && !isID || c.words.Has("date", "time", "created", "cancelled") || c.namesMoment() {
		c.readTimes()
	}
	if c.times != nil {
		c.numbers = nil
	}
	return c
}

// namesMoment reports whether the name is like "paid at" or "bestellt am".
func (c *sampleColumn) namesMoment() bool {
	words := strings.Fields(lexicon.Normalize(c.name))
	return len(words) > 1 && slices.Contains([]string{"at", "on", "am", "le", "el", "il", "em", "op"}, words[len(words)-1])
}

func (c *sampleColumn) readNumbers(t *tables.Table, sample []tables.Row, maxFailed int) {
	numbers, failed := make([]float64, len(sample)), 0
	c.whole = true
	for r, text := range c.texts {
		if text == "" {
			continue
		}
		text, percent := strings.CutSuffix(text, "%")
		v, ok := messages.ParseMoneyText([]byte(text), t.Files[sample[r].File].DecimalComma)
		if !ok {
			c.unreadable = cmp.Or(c.unreadable, text)
			if failed++; failed > maxFailed {
				return
			}
			continue
		}
		numbers[r] = float64(v) / messages.MoneyScale
		c.percent, c.whole, c.largest = c.percent || percent, c.whole && v%messages.MoneyScale == 0, max(c.largest, math.Abs(numbers[r]))
		if v != 0 {
			c.nonzero++
		}
	}
	c.numbers = numbers
}

func (c *sampleColumn) readTimes() {
	var fewest int
	for _, order := range []orders.DateOrder{orders.DayFirst, orders.MonthFirst} {
		times, failed := make([]int64, len(c.texts)), 0
		for r, text := range c.texts {
			if text == "" || failed > c.filled/4 {
				continue
			}
			at, clock, ok := orders.ParseTime(text, order)
			if !ok {
				failed++
				continue
			}
			times[r], c.clock = at.Unix(), c.clock || clock && at.Hour()+at.Minute() > 0
		}
		if failed <= c.filled/4 && (c.times == nil || failed < fewest) {
			c.times, fewest = times, failed
		}
		if failed == 0 {
			return
		}
	}
}

// share returns the share of the column's values that pass a test.
func (c *sampleColumn) share(test func(string) bool) float64 {
	passed := 0
	for v, n := range c.counts {
		if test(v) {
			passed += n
		}
	}
	return float64(passed) / float64(max(c.filled, 1))
}

// distinct returns the column's values, the most frequent one first.
func (c *sampleColumn) distinct() []string {
	return slices.SortedFunc(maps.Keys(c.counts), func(a, b string) int { return cmp.Or(c.counts[b]-c.counts[a], cmp.Compare(a, b)) })
}

// day returns the day of a row, or 0.
func (c *sampleColumn) day(row int) int64 {
	if c == nil || c.times == nil {
		return 0
	}
	return c.times[row] / (24 * 60 * 60)
}

// text returns the value of a row. The column may be nil.
func (c *sampleColumn) text(row int) string {
	if c == nil {
		return ""
	}
	return c.texts[row]
}

// firstText returns the first value that some rows have.
func (c *sampleColumn) firstText(rows []int) string {
	for _, r := range rows {
		if v := c.text(r); v != "" {
			return v
		}
	}
	return ""
}

// names returns the column for a mapping. It may be nil.
func (c *sampleColumn) names() orders.Names {
	if c == nil {
		return nil
	}
	return orders.Names{c.name}
}

// isKey reports whether the values can identify something.
func (c *sampleColumn) isKey() bool {
	return c.filled > 0 && c.times == nil && (c.numbers == nil || c.whole || c.largest > 1e9)
}

// countsRows reports whether most numbers are one more than the one before them.
func (c *sampleColumn) countsRows() bool {
	steps := 0
	for r := 1; r < len(c.numbers); r++ {
		if c.numbers[r] == c.numbers[r-1]+1 {
			steps++
		}
	}
	return c.whole && steps >= 2 && steps*10 >= (len(c.numbers)-1)*9
}

// ofOrder reports whether the column has one value for each order of several rows.
func (c *sampleColumn) ofOrder() bool { return c.repeated+c.single > 0 && !c.ofLine() }

// ofLine reports whether the rows of an order have different values.
func (c *sampleColumn) ofLine() bool { return c.varying*50 > c.repeated+c.single+c.varying }

// compareRows counts how the column's values differ within orders.
func (c *sampleColumn) compareRows(orders [][]int) {
	c.repeated, c.single, c.varying = 0, 0, 0
	for _, rows := range orders {
		if len(rows) < 2 {
			continue
		}
		first, filled, same, zero := c.firstText(rows), 0, true, c.numbers != nil
		for _, r := range rows {
			if c.texts[r] != "" {
				filled++
				same, zero = same && c.texts[r] == first, zero && c.numbers[r] == 0
			}
		}
		switch {
		case filled == 0 || zero:
		case filled == 1 && c.texts[rows[0]] == "" && c.largest > 1 && c.words.Only("discount", "amount") && c.words.Has("discount") && !c.percent:
			c.varying++ // an order's discount would be in its first row
		case filled == 1:
			c.single++
		case same:
			c.repeated++
		default:
			c.varying++
		}
	}
}

// groupRows returns the rows with equal keys, in the order of their first rows. A row with an empty
// key is in no group.
func groupRows(rows int, key func(row int) string) (groups [][]int) {
	index := map[string]int{}
	for r := range rows {
		k := key(r)
		if k == "" {
			continue
		}
		i, known := index[k]
		if !known {
			i, index[k], groups = len(groups), len(groups), append(groups, nil)
		}
		groups[i] = append(groups[i], r)
	}
	return groups
}

// agreeing counts the groups of several rows, and the ones whose rows have the same value.
// Rows with the zero value agree with all.
func agreeing[T comparable](groups [][]int, value func(row int) T) (same, all int) {
	var none T
	for _, rows := range groups {
		if len(rows) < 2 {
			continue
		}
		all++
		first := none
		if !slices.ContainsFunc(rows, func(r int) bool {
			v := value(r)
			first = cmp.Or(first, v)
			return v != none && v != first
		}) {
			same++
		}
	}
	return same, all
}

func median(values []float64) float64 {
	if len(values) == 0 {
		return 0
	}
	return slices.Sorted(slices.Values(values))[len(values)/2]
}
