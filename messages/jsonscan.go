package messages

import (
	"encoding/json"
	"math"
	"strconv"
	"strings"
	"unicode/utf8"

	"google.golang.org/protobuf/types/known/timestamppb"

	"footfall/messages/footfallv1"
)

// scanJSONEvent is the fast path for common events: a purchase, page view or cart change without
// null, empty strings, exponents, quantities of 0 or quantity_thousandths. It returns nil for any
// other event, which [UnmarshalJSON] must then decode, taking several times as long. It accepts
// only JSON that UnmarshalJSON accepts, and returns the same event.
func scanJSONEvent(raw []byte) *footfallv1.Event { return new(jsonEvent).scan(string(raw)) }

// jsonEvent is the memory of a scanned event and of its most common parts.
type jsonEvent struct {
	event    footfallv1.Event
	time     timestamppb.Timestamp
	kind     footfallv1.Event_Purchase
	purchase footfallv1.Purchase
	lines    []*footfallv1.Line
}

// scan is scanJSONEvent. The event refers to raw, and the next call overwrites it.
func (m *jsonEvent) scan(raw string) *footfallv1.Event {
	if len(raw) > MaxJSONEvent || !utf8.ValidString(raw) {
		return nil
	}
	*m = jsonEvent{lines: m.lines}
	s := jsonScanner{s: raw, memory: m}
	s.event(&m.event)
	if s.next(); s.stopped || s.at < len(s.s) {
		return nil
	}
	return &m.event
}

// addLine adds an empty line to the purchase.
func (m *jsonEvent) addLine() *footfallv1.Line {
	n := len(m.purchase.Lines)
	if n == len(m.lines) {
		m.lines = append(m.lines, new(footfallv1.Line))
	}
	m.purchase.Lines = m.lines[: n+1 : n+1]
	*m.lines[n] = footfallv1.Line{}
	return m.lines[n]
}

// jsonScanner reads JSON that may be invalid. It stops at the first unusual token: it sets stopped
// and moves to the end, so that all later reads fail too.
type jsonScanner struct {
	s       string
	at      int
	stopped bool
	memory  *jsonEvent
}

func (r *jsonScanner) stop() { r.stopped, r.at = true, len(r.s) }

// next moves to the next byte that is not a blank, and returns it; 0 at the end.
func (r *jsonScanner) next() byte {
	for at := r.at; at < len(r.s); at++ {
		if c := r.s[at]; !isSpace(c) {
			r.at = at
			return c
		}
	}
	r.at = len(r.s)
	return 0
}

// take moves past the next byte that is not a blank, which must be c.
func (r *jsonScanner) take(c byte) {
	if r.next() != c {
		r.stop()
		return
	}
	r.at++
}

// member moves to the value of the next member of an object and returns the member's name, "" at
// the end of the object. before is the byte that precedes the member: { or a comma.
func (r *jsonScanner) member(before byte) string {
	if before == ',' && r.next() == '}' {
		r.at++
		return ""
	}
	r.take(before)
	name := r.text()
	r.take(':')
	return name
}

// text reads a string that is not empty.
func (r *jsonScanner) text() string {
	r.take('"')
	start, end := r.at, r.at
	for end < len(r.s) && !endsText[r.s[end]] {
		end++
	}
	r.at = end
	switch {
	case end == start || end == len(r.s):
		r.stop()
	case r.s[end] == '"':
		r.at++
	case r.s[end] == '\\':
		return r.escaped(start)
	default: // a control character
		r.stop()
	}
	return r.s[start:end]
}

// endsText has the bytes at which a string may end: quotes, the start of an escape, and control
// characters, which are invalid.
var endsText = func() (ends [256]bool) {
	for c := range ' ' {
		ends[c] = true
	}
	ends['"'], ends['\\'] = true, true
	return ends
}()

// escaped reads a string with escapes. start is its first byte.
func (r *jsonScanner) escaped(start int) string {
	for r.at < len(r.s) && r.s[r.at] != '"' {
		if r.s[r.at] == '\\' {
			r.at++
		}
		r.at++
	}
	if r.at >= len(r.s) || !json.Valid([]byte(r.s[start-1:r.at+1])) {
		r.stop()
		return ""
	}
	text, ok := unescape(r.s[start:r.at])
	if r.at++; !ok {
		r.stop()
	}
	return text
}

// number reads a number without an exponent, or a string, which may be one.
func (r *jsonScanner) number() string {
	if r.next() == '"' {
		return r.text()
	}
	start := r.at
	for r.at < len(r.s) && (r.s[r.at]-'0' <= 9 || r.s[r.at] == '.' || r.s[r.at] == '-') {
		r.at++
	}
	number := r.s[start:r.at]
	whole, fraction, point := strings.Cut(strings.TrimPrefix(number, "-"), ".")
	if whole == "" || whole[0] == '0' && len(whole) > 1 || !onlyDigits(whole) || !onlyDigits(fraction) || point && fraction == "" {
		r.stop()
	}
	return number
}

// The functions below read the value of a field that must not have one yet, since a field that is
// given twice is an error.

func (r *jsonScanner) textOf(field *string) {
	if *field != "" {
		r.stop()
	}
	*field = r.text()
}

func (r *jsonScanner) moneyOf(field *string) {
	if r.next() == '"' {
		r.textOf(field)
		return
	}
	amount, err := ParseMoney(r.number())
	if err != nil || *field != "" {
		r.stop()
	}
	*field = FormatMoney(amount)
}

func (r *jsonScanner) quantityOf(whole, thousandths *uint32) {
	n, err := parseDecimal(r.number(), 3, math.MaxUint32*1000+999)
	if err != nil || n == 0 || *whole != 0 || *thousandths != 0 {
		r.stop()
	}
	*whole, *thousandths = uint32(n/1000), uint32(n%1000)
}

func (r *jsonScanner) event(ev *footfallv1.Event) {
	for name := r.member('{'); name != ""; name = r.member(',') {
		switch name {
		case "event_id", "eventId":
			r.textOf(&ev.EventId)
		case "customer_id", "customerId":
			r.textOf(&ev.CustomerId)
		case "time":
			t, reason := parseTime(r.text())
			if reason != "" || ev.Time != nil {
				r.stop()
			}
			ev.Time = &r.memory.time
			ev.Time.Seconds, ev.Time.Nanos = t.Unix(), int32(t.Nanosecond())
		case "producer":
			r.textOf(&ev.Producer)
		case "sequence":
			n, err := strconv.ParseUint(r.number(), 10, 64)
			if err != nil || n == 0 || ev.Sequence != 0 {
				r.stop()
			}
			ev.Sequence = n
		case "revision":
			n, err := strconv.ParseUint(r.number(), 10, 32)
			if err != nil || ev.Revision != nil {
				r.stop()
			}
			ev.Revision = new(uint32(n))
		default:
			if ev.Kind != nil {
				r.stop()
			}
			r.kind(name, ev)
		}
	}
}

func (r *jsonScanner) kind(name string, ev *footfallv1.Event) {
	switch name {
	case "purchase":
		m := r.memory
		ev.Kind, m.kind.Purchase = &m.kind, &m.purchase
		r.purchase(&m.purchase)
	case "page_view", "pageView":
		p := new(footfallv1.PageView)
		ev.Kind = &footfallv1.Event_PageView{PageView: p}
		r.pageView(p)
	case "cart_add", "cartAdd":
		c := new(footfallv1.CartChange)
		ev.Kind = &footfallv1.Event_CartAdd{CartAdd: c}
		r.cartChange(c)
	case "cart_remove", "cartRemove":
		c := new(footfallv1.CartChange)
		ev.Kind = &footfallv1.Event_CartRemove{CartRemove: c}
		r.cartChange(c)
	default:
		r.stop()
	}
}

func (r *jsonScanner) purchase(p *footfallv1.Purchase) {
	for name := r.member('{'); name != ""; name = r.member(',') {
		switch name {
		case "basket_id", "basketId", "order_id", "orderId":
			r.textOf(&p.BasketId)
		case "currency":
			r.textOf(&p.Currency)
		case "store_id", "storeId":
			r.textOf(&p.StoreId)
		case "channel":
			r.textOf(&p.Channel)
		case "shipping":
			r.moneyOf(&p.Shipping)
		case "tax":
			r.moneyOf(&p.Tax)
		case "lines":
			if p.Lines != nil {
				r.stop()
			}
			for r.take('['); !r.stopped; r.take(',') {
				if r.line(r.memory.addLine()); r.next() == ']' {
					r.at++
					break
				}
			}
		default:
			r.stop()
		}
	}
}

func (r *jsonScanner) line(l *footfallv1.Line) {
	for name := r.member('{'); name != ""; name = r.member(',') {
		switch name {
		case "product_id", "productId":
			r.textOf(&l.ProductId)
		case "department":
			r.textOf(&l.Department)
		case "quantity":
			r.quantityOf(&l.Quantity, &l.QuantityThousandths)
		case "amount":
			r.moneyOf(&l.Amount)
		case "discount":
			r.moneyOf(&l.Discount)
		default:
			r.stop()
		}
	}
}

func (r *jsonScanner) pageView(p *footfallv1.PageView) {
	for name := r.member('{'); name != ""; name = r.member(',') {
		switch name {
		case "url":
			r.textOf(&p.Url)
		case "product_id", "productId":
			r.textOf(&p.ProductId)
		case "department":
			r.textOf(&p.Department)
		default:
			r.stop()
		}
	}
}

func (r *jsonScanner) cartChange(c *footfallv1.CartChange) {
	for name := r.member('{'); name != ""; name = r.member(',') {
		switch name {
		case "product_id", "productId":
			r.textOf(&c.ProductId)
		case "department":
			r.textOf(&c.Department)
		case "quantity":
			r.quantityOf(&c.Quantity, &c.QuantityThousandths)
		default:
			r.stop()
		}
	}
}
