package layouttest

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
)

// layout is one way to export the shop. Its traits are named choices, which a failure prints.
type layout struct {
	*rand.Rand
	traits map[string]string
	order  []string // the names of the traits
}

// choose sets a trait to one of its values. A value that is listed twice is twice as likely, and
// "x*3" lists x three times.
func (l *layout) choose(trait string, values ...string) {
	var all []string
	for _, v := range values {
		n := 1
		if name, weight, ok := strings.Cut(v, "*"); ok {
			v = name
			if _, err := fmt.Sscan(weight, &n); err != nil {
				panic(err)
			}
		}
		for range n {
			all = append(all, v)
		}
	}
	if _, known := l.traits[trait]; !known {
		l.order = append(l.order, trait)
	}
	l.traits[trait] = all[l.IntN(len(all))]
}

// is reports whether a trait has one of the values.
func (l *layout) is(trait string, values ...string) bool {
	return slices.Contains(values, l.traits[trait])
}

// has reports whether a trait is set, and not "no".
func (l *layout) has(trait string) bool { return !l.is(trait, "", "no") }

func (l *layout) String() string {
	var all []string
	for _, trait := range l.order {
		if l.has(trait) {
			all = append(all, trait+"="+l.traits[trait])
		}
	}
	return strings.Join(all, ", ")
}

// newLayout draws a layout. Each has enough information that a careful person could tell the truth,
// or would know to ask.
func newLayout(seed uint64) *layout {
	l := &layout{Rand: rand.New(rand.NewPCG(seed, 2)), traits: map[string]string{}}
	l.choose("language", "en*8", "de*3", "fr*2", "es*2", "it", "nl", "pt", "pl", "sv")
	l.choose("rows", "lines*3", "orders*2")
	l.chooseMoney()
	l.chooseStates()
	l.chooseIdentity()
	l.chooseFormats()
	return l
}

func (l *layout) chooseMoney() {
	if l.is("rows", "orders") {
		l.choose("total", "yes*9", "no")
		l.choose("subtotal", "no*2", "before discount*2", "after discount")
		if !l.has("total") {
			l.choose("subtotal", "before discount")
		}
		l.choose("shipping", "order*3", "no")
		l.choose("tax", "order*3", "no")
		l.choose("order discount", "no*3", "amount*3", "negative", "percent", "fraction")
		if !l.has("subtotal") { // the total may have parts that the file does not show
			l.choose("shipping", "order", "hidden")
			l.choose("tax", "order", "hidden")
		}
	} else {
		l.choose("order values", "repeated*3", "first line", "first line with date and customer")
		l.choose("line money", "price*4", "price and amount*4", "amount*2")
		l.choose("line discount", "no*5", "amount*3", "negative", "fraction*2", "percent*2", "percent sign")
		l.choose("total", "yes", "no")
		l.choose("shipping", "order*5", "line", "no*4")
		l.choose("tax", "order*3", "line*2", "no*4")
		l.choose("order discount", "no*9", "amount*3", "negative", "percent")
		if l.has("total") {
			l.choose("subtotal", "no*3", "before discount", "after discount")
			l.choose("shipping", "order*14", "line*2", "no*3", "hidden")
			if l.is("line discount", "amount") && l.is("order discount", "amount") {
				l.choose("order discount", "amount", "with line discounts")
			}
		}
	}
	l.choose("prices", "without tax*2", "with tax")
}

func (l *layout) chooseStates() {
	l.choose("states", "no*12", "status*20", "payment and delivery*8", "payment and cancellation date*4", "flags*4", "codes")
	l.choose("tests", "no*4", "flag")
	if l.is("states", "status") && !l.has("tests") {
		l.choose("tests", "no*7", "status")
	}
	l.choose("refunds", "no*3", "amount*3", "credit notes*2")
	if l.is("states", "status", "payment and delivery") && !l.has("refunds") {
		l.choose("refunds", "no", "status")
	}
	if l.is("refunds", "credit notes") {
		l.choose("credit notes", "negative*3", "negative with type*2", "positive with type")
		l.choose("original order", "no*2", "yes")
	}
	l.choose("flags", "true/false", "TRUE/FALSE", "1/0", "yes/no")
}

func (l *layout) chooseIdentity() {
	l.choose("customer", "id*6", "email*5", "id and email*6", "id and name*2", "name")
	l.choose("customer ids", "numbers*2", "prefixed*2", "hex")
	l.choose("guests", "no*2", "empty*3", "0", "word")
	if l.is("customer", "email", "name") && l.is("guests", "0") {
		l.choose("guests", "empty")
	}
	l.choose("numbers", "plain*3", "hash", "prefixed*2", "padded", "hex")
}

func (l *layout) chooseFormats() {
	l.choose("style", "plain*7", "snake*4", "camel", "pascal", "capitals", "capital snake", "prefixed", "units")
	l.choose("opaque", "no*44", "some*5", "most")
	if l.is("language", "en") {
		l.choose("dates", "2006-01-02*5", "01/02/2006*2", "1/2/2006*2", "02/01/2006*2", "1/2/06", "Jan 2, 2006", "02-Jan-2006", "2 January 2006", "2006/01/02")
		l.choose("decimals", "1234.50*6", "1234.5*3", "1,234.50*2", "€1,234.50*2", "1234.5000")
	} else {
		l.choose("dates", "2006-01-02*5", "02/01/2006*4", "02.01.2006*3", "02-01-2006", "02.01.06", "2/1/2006")
		l.choose("decimals", "1234.50*3", "1234.5", "1234,50*4", "1234,5", "1.234,50*2", "1.234,50 €", "1 234,50")
	}
	l.choose("times", "no*4", "15:04:05*3", "15:04*3", "own column")
	if l.is("language", "en") && l.is("times", "15:04") {
		l.choose("times", "15:04", "3:04 PM")
	}
	if l.IntN(5) == 0 {
		l.choose("dates", "RFC 3339*5", "RFC 3339 in UTC*5", "offset*4", "UTC in the name*2", "Unix seconds*2", "Unix milliseconds", "20060102", "spreadsheet serial")
		l.choose("times", "no")
	}
	if l.IntN(60) == 0 && l.is("opaque", "no") {
		l.choose("decimals", "cents")
	}
	if l.is("rows", "orders") && l.is("times", "15:04:05", "15:04") && !l.has("original order") && l.IntN(8) == 0 {
		l.choose("numbers", "no")
	}
	l.choose("zero", "written*3", "empty")
	l.choose("delimiter", "comma*6", "semicolon*2", "tab", "pipe")
	if strings.Contains(l.traits["decimals"], ",5") {
		l.choose("delimiter", "semicolon*6", "comma", "tab")
	}
	l.choose("encoding", "UTF-8*6", "UTF-8 with BOM*2", "Windows-1252", "UTF-16")
	l.choose("line ends", "LF", "CRLF")
	l.choose("columns", "in order", "shuffled")
	l.choose("sorted", "oldest first*3", "newest first*2", "by customer", "shuffled*2")
}
