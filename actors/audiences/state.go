package audiences

import (
	"cmp"
	"encoding/binary"
	"iter"
	"math"
	"slices"
	"strings"
	"unicode/utf8"

	"footfall/actors/audiences/expression"
	"footfall/behavior"
	"footfall/messages/footfallv1"
)

// State encodes a customer's memberships with their time and cause, and the past entries that still
// block a re-entry. It is stored beside the customer's scores. nil is the state of a new customer.
//
// The bytes are canonical: they depend on the memberships and past entries only. Each entry has the
// key of its audience, the cause (0 for a past entry), the length of the rest, the time of the
// entry and, for a membership, the offset, the sequence of the entry, the customer ID, the purposes
// without consent and the values. Entries are in order of key.
type State []byte

const (
	// maxPastEntries bounds the past entries. At the limit the oldest is dropped, and the customer
	// may enter that audience again.
	maxPastEntries = 100
	// maxValues and maxText bound the values that a membership stores. The transition has all
	// values.
	maxValues = 8
	maxText   = 64
)

// Member is a membership in a [State].
type Member struct {
	// Name is set by [Set.Members].
	Name string
	Key  uint32
	// Since is in Unix milliseconds.
	Since  int64
	Offset uint64
	Cause  Cause
	// Entry is the sequence of the transition that began the membership.
	Entry uint64
	// CustomerID is the ID under which the member entered; "" for the ID of the record.
	CustomerID string
	// WithoutConsent are the tracked purposes to which the member does not consent, sorted.
	WithoutConsent []string
	// Values are in order of name.
	Values []expression.Value
}

// entry is one entry of a [State].
type entry struct {
	key   uint32
	cause Cause
	since int64
	rest  []byte // see decode
	whole []byte
}

func (e *entry) exists() bool { return e.whole != nil }
func (e *entry) member() bool { return e.cause != NoCause }

// decode returns the membership of an entry without its values, and the encoded values.
func (e *entry) decode() (m Member, values []byte) {
	b := e.rest
	number := func() uint64 {
		v, n := binary.Uvarint(b)
		b = b[max(n, 0):]
		return v
	}
	text := func() (s string) {
		size := number()
		size = min(size, uint64(len(b)))
		s, b = string(b[:size]), b[size:]
		return s
	}
	m = Member{Key: e.key, Since: e.since, Cause: e.cause, Offset: number(), Entry: number(), CustomerID: text()}
	for range min(number(), uint64(len(e.rest))) {
		m.WithoutConsent = append(m.WithoutConsent, text())
	}
	return m, b
}

// appendHeader appends the fields that precede the values of a membership.
func (m *Member) appendHeader(b []byte) []byte {
	b = binary.AppendUvarint(binary.AppendUvarint(b, m.Offset), m.Entry)
	b = binary.AppendUvarint(appendText(b, m.CustomerID), uint64(len(m.WithoutConsent)))
	for _, purpose := range m.WithoutConsent {
		b = appendText(b, purpose)
	}
	return b
}

// next removes and returns the first entry. If there is none, exists is false for the result.
func (st *State) next() (e entry) {
	b := []byte(*st)
	if len(b) < 6 {
		return e
	}
	size, n := binary.Uvarint(b[5:])
	if n <= 0 || size > uint64(len(b)-5-n) {
		*st = nil // damaged: the store has checksums, so that this does not happen
		return e
	}
	end := 5 + n + int(size)
	since, m := binary.Uvarint(b[5+n : end])
	e = entry{key: binary.BigEndian.Uint32(b), cause: Cause(b[4]), since: int64(since), rest: b[5+n+max(m, 0) : end], whole: b[:end]}
	*st = State(b[end:])
	return e
}

func (st State) entries() iter.Seq[entry] {
	return func(yield func(entry) bool) {
		for e := st.next(); e.exists(); e = st.next() {
			if !yield(e) {
				return
			}
		}
	}
}

// Members calls each with every membership, in order of key, until it returns false.
func (st State) Members(each func(*Member) bool) {
	for e := range st.entries() {
		if !e.member() {
			continue
		}
		m, values := e.decode()
		m.Values = readValues(values)
		if !each(&m) {
			return
		}
	}
}

// Keys yields the key of every audience that the customer is in.
func (st State) Keys(yield func(uint32) bool) {
	for e := st.next(); e.exists(); e = st.next() {
		if e.member() && !yield(e.key) {
			return
		}
	}
}

// In reports whether the customer is in an audience.
func (st State) In(key uint32) bool {
	e := st.find(key)
	return e.member()
}

// Entry returns the sequence of the transition that began the membership in an audience.
func (st State) Entry(key uint32) (sequence uint64, member bool) {
	e := st.find(key)
	if !e.member() {
		return 0, false
	}
	m, _ := e.decode()
	return m.Entry, true
}

// find returns the entry of an audience. If there is none, exists is false for the result.
func (st State) find(key uint32) entry {
	for e := st.next(); e.exists() && e.key <= key; e = st.next() {
		if e.key == key {
			return e
		}
	}
	return entry{}
}

// Apply returns the state after a transition, without changing st. It is idempotent. After an exit,
// the entry's time is kept for as long as it blocks a re-entry, or indefinitely if the set does not
// have the audience.
func (s *Set) Apply(st State, t *footfallv1.Transition, cal *behavior.Calendar) State {
	if t.GetRouting().GetPurpose() != "" {
		return applyConsent(st, t)
	}
	key, now, entered := KeyOf(t.GetAudience()), cmp.Or(t.GetAsOf(), t.GetTime()).AsTime().UnixMilli(), t.GetChange() == Entered
	out := make(State, 0, len(st)+64)
	past, oldest := 0, entry{since: math.MaxInt64}
	add := func(e entry) {
		if !e.member() {
			if a := find(s.rules, e.key); a != nil && a.Err == nil && a.reentry.after(e.since, cal) <= now {
				return
			}
			if past++; e.since < oldest.since {
				oldest = e
			}
		}
		out = append(out, e.whole...)
	}
	for e := range st.entries() {
		if entered && e.key >= key {
			out, entered = appendMember(out, key, now, t), false
		}
		switch {
		case e.key != key:
			add(e)
		case t.GetChange() == Left:
			var buf [16]byte
			left := State(appendEntry(buf[:0], key, NoCause, e.since, nil))
			add(left.next())
		}
	}
	if entered {
		out = appendMember(out, key, now, t)
	}
	if past > maxPastEntries {
		st, out = out, make(State, 0, len(out))
		for e := range st.entries() {
			if e.member() || e.key != oldest.key {
				out = append(out, e.whole...)
			}
		}
	}
	if len(out) == 0 {
		return nil
	}
	return slices.Clip(out)
}

// The changes of a transition.
const (
	Entered = "entered"
	Left    = "left"
	// Resynced ends the resynchronisation of a shard. It has no audience and no customer.
	Resynced = "resynced"
)

func appendMember(b []byte, key uint32, since int64, t *footfallv1.Transition) []byte {
	values := make([]expression.Value, 0, maxValues)
	for name, number := range t.GetValues() {
		values = append(values, expression.Value{Name: name, Number: number})
	}
	for name, text := range t.GetTexts() {
		values = append(values, expression.Value{Name: name, Text: text})
	}
	slices.SortFunc(values, func(a, b expression.Value) int {
		return cmp.Or(strings.Compare(a.Name, b.Name), strings.Compare(a.Text, b.Text))
	})
	cause := Cause(max(slices.Index(causes[:], t.GetCause()), int(Time)))
	m := Member{Offset: uint64(t.GetOffset()), Entry: t.GetSequence(), WithoutConsent: t.GetRouting().GetWithoutConsent()}
	if t.GetCustomerId() != t.GetRecordId() {
		m.CustomerID = t.GetCustomerId()
	}
	return appendEntry(b, key, cause, since, appendValues(m.appendHeader(make([]byte, 0, 128)), values))
}

func appendEntry(b []byte, key uint32, cause Cause, since int64, rest []byte) []byte {
	var at [binary.MaxVarintLen64]byte
	n := binary.PutUvarint(at[:], uint64(since))
	b = append(binary.BigEndian.AppendUint32(b, key), byte(cause))
	b = binary.AppendUvarint(b, uint64(n+len(rest)))
	return append(append(b, at[:n]...), rest...)
}

// valueNames are the variables whose name a [State] stores as its position in this list, from 1.
// Other names are stored as text. Append new names at the end: stored states depend on the
// positions.
var valueNames = [...]string{
	"since(purchase)", "purchases", "shopping_days", "overdue", "return_probability", "money_at_stake", "spend_28", "spend_84", "visit_days_28", "visit_days_84",
	"last_basket", "usual_basket", "gap_before_last", "new_departments", "spend", "since(cart_add)", "since(page_view)", "discount_share_84", "segment",
	"recency_days", "visit_days_7", "log_spend_28", "log_spend_84", "gap_ewma", "departments_28", "events", "discount", "first_day_spend",
	"first_shopping_day", "last_shopping_day", "refunds", "page_views", "cart_adds", "cart_removes", "campaigns_received", "coupons_redeemed", "cart_items", "usual_gap", "held",
	"since(campaign_received)", "since(coupon_redeemed)", "since(event)", "since(cart_remove)",
	"customer_id", "expected_orders", "expected_spend",
	"visit_rate_3", "visit_rate_7", "visit_rate_14", "visit_rate_28", "visit_rate_56", "visit_rate_112", "gap_ends_7", "gap_ends_28",
	"log_away", "log_known", "log_shopping_days", "campaigns", "campaign_days_left", "campaign_days_left_28", "campaign_age", "redemptions",
	"redemptions_84", "redemption_days_84", "redemption_rate", "redemption_age",
	"spend_trend",
	"visit_days_182", "visit_days_365", "visit_days_730", "gap_ends_182", "log_usual_gap", "log_overdue", "log_day_spend",
}

// The encodings of a value. One number holds both the encoding and the name's position.
const (
	storedText = iota
	storedInteger
	storedHundredths
	storedFloat
	storedKinds
)

// appendValues appends at most maxValues values.
func appendValues(b []byte, values []expression.Value) []byte {
	kept := 0
	for _, v := range values {
		if len(v.Name) > maxText || kept == maxValues {
			continue
		}
		kept++
		kind, whole := storedFloat, int64(0)
		switch rounded, hundredths := math.Round(v.Number), math.Round(v.Number*100); {
		case v.Text != "":
			kind = storedText
		case rounded == v.Number && math.Abs(rounded) < 1<<53:
			kind, whole = storedInteger, int64(rounded)
		case hundredths/100 == v.Number && math.Abs(hundredths) < 1<<53:
			kind, whole = storedHundredths, int64(hundredths)
		}
		code := slices.Index(valueNames[:], v.Name) + 1
		b = binary.AppendUvarint(b, uint64(code*storedKinds+kind))
		if code == 0 {
			b = appendText(b, v.Name)
		}
		switch kind {
		case storedText:
			b = appendText(b, truncate(v.Text))
		case storedFloat:
			b = binary.BigEndian.AppendUint64(b, math.Float64bits(v.Number))
		default:
			b = binary.AppendVarint(b, whole)
		}
	}
	return b
}

func appendText(b []byte, text string) []byte {
	return append(binary.AppendUvarint(b, uint64(len(text))), text...)
}

// truncate shortens a text to maxText bytes.
func truncate(text string) string {
	if len(text) <= maxText {
		return text
	}
	end := maxText
	for end > 0 && !utf8.RuneStart(text[end]) {
		end--
	}
	return text[:end]
}

func readValues(b []byte) (out []expression.Value) {
	number := func() uint64 {
		v, n := binary.Uvarint(b)
		if n <= 0 {
			b = nil
			return 0
		}
		b = b[n:]
		return v
	}
	text := func() string {
		size := int(min(number(), uint64(len(b))))
		defer func() { b = b[size:] }()
		return string(b[:size])
	}
	for len(b) > 0 {
		head := number()
		v, code := expression.Value{}, int(head/storedKinds)
		switch {
		case code == 0:
			v.Name = text()
		case code <= len(valueNames):
			v.Name = valueNames[code-1]
		}
		switch head % storedKinds {
		case storedText:
			v.Text = text()
		case storedFloat:
			if len(b) < 8 {
				return out
			}
			v.Number = math.Float64frombits(binary.BigEndian.Uint64(b))
			b = b[8:]
		default:
			whole, n := binary.Varint(b)
			if n <= 0 {
				return out
			}
			b = b[n:]
			if v.Number = float64(whole); head%storedKinds == storedHundredths {
				v.Number /= 100
			}
		}
		out = append(out, v)
	}
	return out
}
