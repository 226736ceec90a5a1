package layouttest

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"encoding/csv"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"

	"golang.org/x/text/encoding/charmap"
	utf "golang.org/x/text/encoding/unicode"
	"golang.org/x/text/unicode/norm"
)

// words has the synonyms by key and language. TestMain reads them.
var words map[string]map[string][]string

func parseWords(text string) map[string]map[string][]string {
	all := map[string]map[string][]string{}
	for line := range strings.Lines(text) {
		if line = strings.TrimSpace(line); line == "" || line[0] == '#' {
			continue
		}
		fields := strings.Split(line, " | ")
		all[fields[0]] = map[string][]string{}
		for i, language := range strings.Fields("en de fr es it nl pt pl sv") {
			all[fields[0]][language] = strings.Split(fields[i+1], "; ")
		}
	}
	return all
}

// document is an order or a credit note with the amounts that a layout shows.
type document struct {
	*order
	credit bool
	lines  []*line
	// goods is the sum of the lines after their own discounts.
	goods, lineDiscounts, coupon, shipping, tax, total, refunded int64
}

// line is a line item of a document. amount is after the line's discount.
type line struct {
	item
	position                              int
	unit, discount, amount, shipping, tax int64
}

// row is a row of a file.
type row struct {
	*document
	line   *line
	number int
}

// scope says on which rows of an order a column has values.
type scope int

const (
	everyRow scope = iota
	orderHead
	orderValue
)

type column struct {
	name  string
	scope scope
	value func(row) string
	// evident is set if the values show what the column means, or that one has to ask.
	evident bool
}

// export writes the shop in a layout.
type export struct {
	*layout
	documents []*document
	columns   []*column
	values    map[string]string // the chosen synonyms
}

func newExport(shop []*order, seed uint64) *export {
	e := &export{layout: newLayout(seed), values: map[string]string{}}
	e.addDocuments(shop)
	e.addIdentity()
	e.addStates()
	e.addLines()
	e.addSums()
	e.addDecoys()
	e.hideNames()
	if e.is("columns", "shuffled") {
		e.Shuffle(len(e.columns), func(i, j int) { e.columns[i], e.columns[j] = e.columns[j], e.columns[i] })
	}
	return e
}

// addDocuments adds the orders and refunds that the layout can tell from sales.
func (e *export) addDocuments(shop []*order) {
	for _, o := range shop {
		switch {
		case o.state == testOrder && !e.has("tests"),
			o.state != paid && o.state != testOrder && !e.has("states"),
			o.buyer.guest && !e.has("guests"):
			continue
		}
		d := e.bill(o, o.items, true)
		e.documents = append(e.documents, d)
		if o.returned == 0 {
			continue
		}
		all := o.returned == len(o.items)
		credit := e.bill(o, o.items[:o.returned], all)
		credit.credit = true
		if e.is("refunds", "amount", "credit notes") || e.is("refunds", "status") && all {
			d.refunded = credit.total
		}
		if e.is("refunds", "credit notes") {
			e.documents = append(e.documents, credit)
		}
	}
}

// bill computes the amounts of some items of an order. An amount for which the layout has neither a
// column nor a total is no part of it.
func (e *export) bill(o *order, items []item, shipped bool) *document {
	d := &document{order: o}
	if shipped && e.has("shipping") {
		d.shipping = o.shipping
	}
	for i, it := range items {
		l := &line{item: it, position: i + 1, unit: it.price, shipping: d.shipping / int64(len(items))}
		if i == 0 {
			l.shipping += d.shipping % int64(len(items))
		}
		if e.is("prices", "with tax") {
			l.unit += percent(l.unit, it.taxPercent)
		}
		if e.has("line discount") {
			l.discount = percent(l.unit*it.quantity, it.discountPercent)
		} else {
			l.unit -= percent(l.unit, it.discountPercent)
		}
		l.amount = l.unit*it.quantity - l.discount
		taxed := l.amount
		if e.has("order discount") {
			taxed -= percent(taxed, o.couponPercent)
		}
		switch {
		case !e.has("tax"):
		case e.is("prices", "with tax"):
			l.tax = taxed - (taxed*100+50)/(100+it.taxPercent)
		default:
			l.tax = percent(taxed, it.taxPercent)
		}
		d.lines = append(d.lines, l)
		d.goods, d.lineDiscounts, d.tax = d.goods+l.amount, d.lineDiscounts+l.discount, d.tax+l.tax
	}
	if e.has("order discount") {
		d.coupon = percent(d.goods, o.couponPercent)
	}
	if d.total = d.goods - d.coupon + d.shipping; e.is("prices", "without tax") {
		d.total += d.tax
	}
	return d
}

// word returns the layout's word for a value.
func (e *export) word(key string) string {
	if e.values[key] == "" {
		synonyms := words["="+key][e.traits["language"]]
		w := synonyms[e.IntN(len(synonyms))]
		if e.is("style", "snake", "camel") {
			w = strings.ReplaceAll(strings.ToLower(w), " ", "_")
		} else if e.is("style", "capitals", "capital snake") {
			w = strings.ToUpper(w)
		}
		e.values[key] = w
	}
	return e.values[key]
}

// add adds a column under one of the names for a key. The suffix is a unit.
func (e *export) add(key, suffix string, s scope, value func(row) string) *column {
	synonyms := words[key][e.traits["language"]]
	c := &column{scope: s, value: value}
	for _, i := range e.Perm(len(synonyms)) {
		c.name = e.styled(synonyms[i]+suffix, s)
		if !slices.ContainsFunc(e.columns, func(other *column) bool { return other.name == c.name }) {
			e.columns = append(e.columns, c)
			return c
		}
	}
	c.name += "2"
	e.columns = append(e.columns, c)
	return c
}

// styled writes a name in the style of the layout.
func (e *export) styled(name string, s scope) string {
	if e.is("style", "plain", "units") {
		return name
	}
	name = strings.NewReplacer("%", " pct ", "#", " no ").Replace(fold(strings.ToLower(name)))
	parts := strings.FieldsFunc(name, func(r rune) bool { return !unicode.IsLetter(r) })
	switch e.traits["style"] {
	case "camel", "pascal":
		for i, p := range parts {
			if i > 0 || e.is("style", "pascal") {
				parts[i] = strings.ToUpper(p[:1]) + p[1:]
			}
		}
		return strings.Join(parts, "")
	case "capitals":
		return strings.ToUpper(strings.Join(parts, ""))
	case "capital snake":
		return strings.ToUpper(strings.Join(parts, "_"))
	case "prefixed":
		return map[bool]string{true: "t2.", false: "t1."}[s == everyRow] + strings.Join(parts, "_")
	}
	return strings.Join(parts, "_")
}

// fold removes accents.
func fold(s string) string {
	return strings.Map(func(r rune) rune {
		if r > unicode.MaxASCII {
			return -1
		}
		return r
	}, norm.NFKD.String(strings.ReplaceAll(s, "ł", "l")))
}

// addMoney adds a column of amounts, which are below zero on most credit notes.
func (e *export) addMoney(key string, s scope, value func(row) int64) *column {
	return e.addPrice(key, s, func(r row) int64 { return e.sign(r) * value(r) })
}

// addPrice adds a column of amounts that keep their sign.
func (e *export) addPrice(key string, s scope, value func(row) int64) *column {
	suffix := ""
	if e.is("decimals", "cents") {
		suffix = " (cents)"
	} else if e.is("style", "units") {
		suffix = " (" + currency + ")"
	}
	return e.add(key, suffix, s, func(r row) string { return e.money(value(r)) })
}

// addRate adds a column of discount rates in a format. Its name need not say that they are rates.
func (e *export) addRate(key, format string, s scope, value func(row) int64) {
	suffix := ""
	if format == "percent" && e.IntN(3) > 0 {
		suffix = " %"
	}
	e.add(key, suffix, s, func(r row) string {
		switch format {
		case "fraction":
			return e.decimal(float64(value(r)) / 100)
		case "percent sign":
			return fmt.Sprint(value(r), "%")
		}
		return fmt.Sprint(value(r))
	})
}

func (e *export) sign(r row) int64 {
	if r.credit && !e.is("credit notes", "positive with type") {
		return -1
	}
	return 1
}

func (e *export) decimal(v float64) string {
	s := strconv.FormatFloat(v, 'f', -1, 64)
	if strings.Contains(e.traits["decimals"], ",5") {
		return strings.Replace(s, ".", ",", 1)
	}
	return s
}

func (e *export) money(v int64) string {
	format := e.traits["decimals"]
	switch {
	case v == 0 && e.is("zero", "empty"):
		return ""
	case format == "cents":
		return fmt.Sprint(v)
	case strings.HasSuffix(format, "5"):
		return e.decimal(float64(v) / 100)
	case v < 0:
		return "-" + e.money(-v)
	}
	before, rest, _ := strings.Cut(format, "1")
	thousands, rest, _ := strings.Cut(rest, "234")
	whole := fmt.Sprint(v / 100)
	if n := len(whole) - 3; n > 0 {
		whole = whole[:n] + thousands + whole[n:]
	}
	return fmt.Sprintf("%s%s%s%02d%s", before, whole, rest[:1], v%100, rest[3:])
}

func (e *export) time(t time.Time) string {
	switch format := e.traits["dates"]; format {
	case "RFC 3339":
		return t.Format(time.RFC3339)
	case "RFC 3339 in UTC":
		return t.UTC().Format("2006-01-02T15:04:05.000Z")
	case "offset":
		return t.Format("2006-01-02 15:04:05 -0700")
	case "UTC in the name":
		return t.UTC().Format(time.DateTime)
	case "Unix seconds":
		return fmt.Sprint(t.Unix())
	case "Unix milliseconds":
		return fmt.Sprint(t.UnixMilli())
	case "spreadsheet serial":
		return fmt.Sprint(time.Date(t.Year(), t.Month(), t.Day(), 0, 0, 0, 0, time.UTC).Unix()/86400 + 25569)
	default:
		if e.is("times", "no", "own column") {
			return t.Format(format)
		}
		return t.Format(format + " " + e.traits["times"])
	}
}

func (e *export) flag(v bool) string {
	yes, no, _ := strings.Cut(e.traits["flags"], "/")
	if yes == "yes" {
		yes, no = e.word("yes"), e.word("no")
	}
	if v {
		return yes
	}
	return no
}

func hex(kind string, n int) string {
	return fmt.Sprintf("%x", sha256.Sum256(fmt.Append(nil, kind, n)))[:24]
}

func (e *export) orderNumber(o *order, credit bool) string {
	n, prefix := 1001+o.index, "SO-"
	if credit {
		n, prefix = 5001+o.index, "CN-"
	}
	switch e.traits["numbers"] {
	case "hash":
		return fmt.Sprint("#", n)
	case "prefixed":
		return fmt.Sprint(prefix, o.at.Year(), "-", n)
	case "padded":
		return fmt.Sprintf("%09d", n)
	case "hex":
		return hex("order", n)
	}
	return fmt.Sprint(n)
}

func (e *export) customerID(p *person) string {
	switch e.traits["customer ids"] {
	case "prefixed":
		return fmt.Sprintf("C%05d", 7*p.index+12)
	case "hex":
		return hex("customer", p.index)
	}
	return fmt.Sprint(20011 + 3*p.index)
}

// customerName returns a person's name. Some people share one, unless it is all that a file has.
func (e *export) customerName(p *person) string {
	if e.is("customer", "name") {
		return fmt.Sprintf("%s %c. %c. %s", p.first, 'A'+p.index%26, 'A'+p.index/26, p.last)
	}
	return p.first + " " + p.last
}

// anonymous reports whether the file does not say who a person is. Beside a column of IDs, guests
// have their e-mail addresses.
func (e *export) anonymous(p *person) bool { return p.guest && !e.is("customer", "id and email") }

func (d *document) date() time.Time {
	if d.credit {
		return d.returnedAt
	}
	return d.at
}

func (e *export) addIdentity() {
	if e.has("numbers") {
		e.add("number", "", everyRow, func(r row) string { return e.orderNumber(r.order, r.credit) }).evident = true
	}
	suffix := ""
	if e.is("dates", "UTC in the name") {
		suffix = " (UTC)"
	}
	e.add("time", suffix, orderHead, func(r row) string { return e.time(r.date()) }).evident = suffix == ""
	if e.is("times", "own column") {
		e.add("clock", "", orderHead, func(r row) string { return r.date().Format(time.TimeOnly) })
	}
	orGuest := func(value func(row) string) func(row) string {
		return func(r row) string {
			switch {
			case !r.buyer.guest:
				return value(r)
			case e.is("guests", "word"):
				return e.word("guest")
			case e.is("guests", "0"):
				return "0"
			}
			return ""
		}
	}
	email := func(r row) string {
		if r.noise%20 == 0 {
			return strings.ToUpper(r.buyer.email[:1]) + r.buyer.email[1:]
		}
		return r.buyer.email
	}
	name := func(r row) string {
		if r.buyer.guest && !e.is("customer", "name") {
			return ""
		}
		return e.customerName(r.buyer)
	}
	if strings.HasPrefix(e.traits["customer"], "id") {
		e.add("customer", "", orderHead, orGuest(func(r row) string { return e.customerID(r.buyer) })).evident = true
	}
	switch e.traits["customer"] {
	case "email":
		e.add("email", "", orderHead, orGuest(email)).evident = true
	case "id and email":
		e.add("email", "", orderHead, email).evident = true
	case "id and name":
		e.add("name", "", orderHead, name)
	case "name":
		e.add("name", "", orderHead, orGuest(name))
	}
}

func (e *export) addStates() {
	// byState has the words for paid, cancelled, unpaid, failed and test orders.
	byState := func(r row, keys ...string) string {
		if r.refunded > 0 && !e.is("refunds", "credit notes") && keys[paid] == "paid" {
			return e.word(map[bool]string{true: "refunded", false: "partlyRefunded"}[r.refunded == r.total])
		}
		return e.word(keys[r.state])
	}
	switch e.traits["states"] {
	case "status":
		e.add("status", "", orderValue, func(r row) string {
			switch {
			case r.state == testOrder && e.is("tests", "status"):
				return e.word("test")
			case r.refunded == r.total && !e.is("refunds", "credit notes"):
				return e.word("refunded")
			case r.state == paid && r.noise%6 == 0:
				return e.word("shipped")
			}
			return byState(r, "done", "cancelled", "unpaid", "failed", "done")
		}).evident = true
	case "payment and delivery":
		e.add("payment", "", orderValue, func(r row) string { return byState(r, "paid", "cancelled", "unpaid", "failed", "paid") }).evident = true
		e.add("delivery", "", orderValue, func(r row) string {
			if r.state == paid && now.Sub(r.at) < 55*24*time.Hour && r.returned == 0 {
				return e.word("unshipped")
			}
			return byState(r, "shipped", "unshipped", "unshipped", "unshipped", "unshipped")
		})
	case "payment and cancellation date":
		e.add("payment", "", orderValue, func(r row) string { return byState(r, "paid", "paid", "unpaid", "failed", "paid") })
		e.add("cancelledAt", "", orderValue, func(r row) string {
			if r.state != cancelled {
				return ""
			}
			return e.time(r.at.Add(26 * time.Hour))
		})
	case "flags":
		e.add("isPaid", "", orderValue, func(r row) string { return e.flag(r.state != unpaid && r.state != failed) })
		e.add("isCancelled", "", orderValue, func(r row) string { return e.flag(r.state == cancelled) })
	case "codes":
		codes := [][]string{{"5", "9", "1", "1", "5"}, {"F", "X", "N", "N", "F"}}[e.IntN(2)]
		e.add("status", "", orderValue, func(r row) string { return codes[r.state] })
	}
	if e.is("tests", "flag") {
		e.add("isTest", "", orderValue, func(r row) string { return e.flag(r.state == testOrder) })
	}
	if e.is("credit notes", "negative with type", "positive with type") {
		e.add("type", "", orderValue, func(r row) string { return e.word(map[bool]string{true: "credit", false: "sale"}[r.credit]) })
	}
	if e.has("original order") {
		e.add("refundOf", "", orderValue, func(r row) string {
			if !r.credit {
				return ""
			}
			return e.orderNumber(r.order, false)
		})
	}
}

// taxKey returns the key for the name of a tax column. Without a total, only the name can say that
// the prices include the tax.
func (e *export) taxKey(usual string) string {
	if e.is("prices", "with tax") && (!e.has("total") || e.IntN(3) == 0) {
		return "includedTax"
	}
	return usual
}

func (e *export) addLines() {
	if e.is("rows", "orders") {
		return
	}
	n := e.IntN(3)
	if n != 0 {
		e.add("sku", "", everyRow, func(r row) string {
			return fmt.Sprint([]string{"", "40", "P-"}[n], 100+r.line.product.index)
		}).evident = true
	}
	if n == 0 || e.IntN(2) == 0 {
		e.add("product", "", everyRow, func(r row) string { return r.line.name }).evident = true
	}
	checked := e.has("total") || e.is("line money", "price and amount")
	e.add("quantity", "", everyRow, func(r row) string { return fmt.Sprint(e.sign(r) * r.line.quantity) }).evident = checked
	if !e.is("line money", "amount") {
		e.addPrice("price", everyRow, func(r row) int64 { return r.line.unit }).evident = checked
	}
	key := "lineDiscount"
	if !e.has("order discount") && e.IntN(4) > 0 {
		key = "discount"
	}
	switch format := e.traits["line discount"]; format {
	case "amount":
		e.addMoney(key, everyRow, func(r row) int64 { return r.line.discount })
	case "negative":
		e.addMoney(key, everyRow, func(r row) int64 { return -r.line.discount })
	case "fraction", "percent", "percent sign":
		e.addRate(key, format, everyRow, func(r row) int64 { return r.line.discountPercent })
	}
	if !e.is("line money", "price") {
		key = "amount"
		if !e.has("total") && !e.has("tax") && !e.has("shipping") && !e.has("order discount") {
			key = "onlyAmount"
		}
		e.addMoney(key, everyRow, func(r row) int64 { return r.line.amount }).evident = checked
	}
	if e.is("tax", "line") {
		e.addMoney(e.taxKey([]string{"lineTax", "tax"}[e.IntN(2)]), everyRow, func(r row) int64 { return r.line.tax })
	}
	if e.is("shipping", "line") {
		e.addMoney("lineShipping", everyRow, func(r row) int64 { return r.line.shipping })
	}
}

func (e *export) addSums() {
	checked := e.has("total") && (e.has("subtotal") || e.is("rows", "lines"))
	switch e.traits["subtotal"] {
	case "before discount":
		e.addMoney("subtotal", orderValue, func(r row) int64 { return r.goods }).evident = checked
	case "after discount":
		e.addMoney("subtotal", orderValue, func(r row) int64 { return r.goods - r.coupon }).evident = checked
	}
	key := "orderDiscount"
	if e.is("rows", "orders") && e.IntN(3) > 0 {
		key = "discount"
	}
	switch format := e.traits["order discount"]; format {
	case "amount":
		e.addMoney(key, orderValue, func(r row) int64 { return r.coupon })
	case "negative":
		e.addMoney(key, orderValue, func(r row) int64 { return -r.coupon })
	case "with line discounts":
		e.addMoney("allDiscounts", orderValue, func(r row) int64 { return r.coupon + r.lineDiscounts })
	case "fraction", "percent":
		e.addRate(key, format, orderValue, func(r row) int64 { return r.couponPercent })
	}
	if e.is("shipping", "order") {
		e.addMoney("shipping", orderValue, func(r row) int64 { return r.shipping }).evident = checked
	}
	if e.is("tax", "order") {
		e.addMoney(e.taxKey("tax"), orderValue, func(r row) int64 { return r.tax }).evident = checked
	}
	if e.has("total") {
		key = "total"
		if e.is("rows", "orders") && e.is("shipping", "hidden") && e.is("tax", "hidden") && !e.has("order discount") {
			key = "onlyAmount"
		}
		e.addMoney(key, orderValue, func(r row) int64 { return r.total }).evident = true
	}
	if e.is("refunds", "amount") {
		e.addMoney("refunded", orderValue, func(r row) int64 { return r.refunded })
	}
}

// addDecoys adds columns that say nothing about who paid how much and when.
func (e *export) addDecoys() {
	lines := e.is("rows", "lines")
	// sum adds up a value over the line items of a row.
	sum := func(r row, value func(*line) int64) (n int64) {
		for _, l := range r.lines {
			if !lines || l == r.line {
				n += value(l)
			}
		}
		return n
	}
	text := func(key string, values ...string) func() {
		return func() {
			e.add(key, "", orderValue, func(r row) string { return values[r.noise/7%len(values)] })
		}
	}
	date := func(key string, value func(row) time.Time) func() {
		return func() {
			e.add(key, "", orderValue, func(r row) string {
				if t := value(r); !t.IsZero() {
					return e.time(t)
				}
				return ""
			})
			// Among several dates, only the name says which is the order's.
			e.columns[slices.IndexFunc(e.columns, func(c *column) bool { return c.scope == orderHead })].evident = false
		}
	}
	spent := map[*person]int64{}
	for _, d := range e.documents {
		if d.state == paid && !d.credit {
			spent[d.buyer] += d.total
		}
	}
	fee := func(r row) int64 { return 30 + r.total*29/1000 }
	decoys := []func(){
		func() {
			e.addPrice("cost", everyRow, func(r row) int64 {
				if lines {
					return r.line.cost
				}
				return sum(r, func(l *line) int64 { return l.cost * l.quantity })
			})
		},
		func() {
			e.addMoney("profit", everyRow, func(r row) int64 { return sum(r, func(l *line) int64 { return l.amount - l.cost*l.quantity }) })
		},
		func() {
			e.add("weight", "", everyRow, func(r row) string {
				return e.decimal(float64(sum(r, func(l *line) int64 { return l.weightG * l.quantity })) / 1000)
			})
		},
		func() {
			if !e.has("total") { // without a total, the customer might have paid the fee
				return
			}
			if e.addMoney("fee", orderValue, fee); e.IntN(2) == 0 {
				e.addMoney("payout", orderValue, func(r row) int64 { return r.total - fee(r) })
			}
		},
		func() { e.addPrice("lifetime", orderValue, func(r row) int64 { return spent[r.buyer] }) },
		func() {
			e.add("orderCount", "", orderValue, func(r row) string { return fmt.Sprint(len(r.buyer.orders)) })
		},
		func() { e.add("points", "", orderValue, func(r row) string { return fmt.Sprint(r.total / 100) }) },
		func() { e.add("orderCustomer", "", orderHead, func(r row) string { return hex("address", r.index) }) },
		func() {
			e.add("row", "", everyRow, func(r row) string { return fmt.Sprint(r.number) })
			e.columns = slices.Insert(e.columns[:len(e.columns)-1], 0, e.columns[len(e.columns)-1])
		},
		func() { e.add("postcode", "", orderValue, func(r row) string { return r.buyer.postcode }) },
		func() {
			e.add("newsletter", "", orderValue, func(r row) string { return e.flag(r.buyer.index%3 == 0) })
		},
		func() { e.add("gift", "", orderValue, func(r row) string { return e.flag(r.noise%13 == 0) }) },
		func() {
			e.add("coupon", "", orderValue, func(r row) string {
				if r.coupon == 0 {
					return ""
				}
				return fmt.Sprint("SAVE", r.couponPercent)
			})
		},
		date("shippedAt", func(r row) time.Time {
			if r.state != paid || r.credit {
				return time.Time{}
			}
			return r.at.AddDate(0, 0, 1+r.noise%5)
		}),
		date("updatedAt", func(r row) time.Time { return r.date().AddDate(0, 0, r.noise%9) }),
		date("birthday", func(r row) time.Time { return r.buyer.born }),
		date("signedUp", func(r row) time.Time { return r.buyer.signedUp }),
		text("notes", "", "", "", "", "", "", "Ring twice; leave at no. 12", "Gift, no invoice", "Call first\nthen deliver", "", "Paid", ""),
		text("country", "DE", "DE", "DE", "AT", "FR", "NL"),
		text("method", "Visa", "PayPal", "Mastercard", "Klarna"),
		text("carrier", "DHL", "UPS", "DHL Express"),
		text("employee", "101", "102", "105", "107", "110", "111"),
		text("currency", currency),
	}
	if lines {
		decoys = append(decoys,
			func() { e.addPrice("listPrice", everyRow, func(r row) int64 { return r.line.price*14/1000*100 + 199 }) },
			func() { e.add("position", "", everyRow, func(r row) string { return fmt.Sprint(r.line.position) }) },
			func() { e.add("category", "", everyRow, func(r row) string { return r.line.category }) },
			func() {
				e.add("stock", "", everyRow, func(r row) string { return fmt.Sprint(r.line.weightG / 10 % 47) })
			},
			func() {
				if e.has("tax") {
					e.add("taxRate", "", everyRow, func(r row) string { return fmt.Sprint(r.line.taxPercent) })
				}
			},
		)
	}
	for _, i := range e.Perm(len(decoys))[:e.IntN(10)] {
		decoys[i]()
	}
}

// hideNames replaces the names of evident columns with names that say nothing.
func (e *export) hideNames() {
	format := []string{"col_%d", "F%d", "Field %d", "ZZ%02d"}[e.IntN(4)]
	for i, c := range e.columns {
		if c.evident && (e.is("opaque", "most") || e.is("opaque", "some") && e.IntN(4) == 0) {
			c.name = fmt.Sprintf(format, i+1)
		}
	}
}

func (e *export) header() []string {
	var names []string
	for _, c := range e.columns {
		names = append(names, c.name)
	}
	return names
}

func (e *export) rows() []row {
	documents := slices.Clone(e.documents)
	slices.SortStableFunc(documents, func(a, b *document) int { return a.date().Compare(b.date()) })
	switch e.traits["sorted"] {
	case "newest first":
		slices.Reverse(documents)
	case "by customer":
		slices.SortStableFunc(documents, func(a, b *document) int { return cmp.Compare(a.buyer.index, b.buyer.index) })
	case "shuffled":
		e.Shuffle(len(documents), func(i, j int) { documents[i], documents[j] = documents[j], documents[i] })
	}
	var rows []row
	for _, d := range documents {
		for i, l := range d.lines {
			if i == 0 || e.is("rows", "lines") {
				rows = append(rows, row{document: d, line: l})
			}
		}
	}
	if e.is("sorted", "shuffled") && e.is("order values", "repeated") {
		e.Shuffle(len(rows), func(i, j int) { rows[i], rows[j] = rows[j], rows[i] })
	}
	return rows
}

// file returns the bytes of the export.
func (e *export) file() ([]byte, error) {
	records := [][]string{e.header()}
	for i, r := range e.rows() {
		r.number = i + 1
		record := make([]string, len(e.columns))
		for j, c := range e.columns {
			if r.line.position == 1 || c.scope == everyRow || e.is("order values", "repeated") || c.scope == orderHead && e.is("order values", "first line") {
				record[j] = c.value(r)
			}
		}
		records = append(records, record)
	}
	var b bytes.Buffer
	w := csv.NewWriter(&b)
	w.Comma = map[string]rune{"comma": ',', "semicolon": ';', "tab": '\t', "pipe": '|'}[e.traits["delimiter"]]
	w.UseCRLF = e.is("line ends", "CRLF")
	if err := w.WriteAll(records); err != nil {
		return nil, err
	}
	switch encoding := e.traits["encoding"]; {
	case encoding == "UTF-8 with BOM":
		return utf.UTF8BOM.NewEncoder().Bytes(b.Bytes())
	case encoding == "UTF-16":
		return utf.UTF16(utf.LittleEndian, utf.UseBOM).NewEncoder().Bytes(b.Bytes())
	case encoding == "Windows-1252" && !e.is("language", "pl"):
		return charmap.Windows1252.NewEncoder().Bytes(b.Bytes())
	}
	return b.Bytes(), nil
}
