package behavior

import (
	"fmt"
	"math"
	"math/bits"
	"slices"
	"strings"

	"github.com/cespare/xxhash/v2"
	"google.golang.org/protobuf/types/known/timestamppb"

	"footfall/messages"
	"footfall/messages/footfallv1"
)

// Kind is the kind of an event. Records store the numbers.
type Kind uint8

// The kinds of events.
const (
	Purchase Kind = iota + 1
	Refund
	PageView
	CartAdd
	CartRemove
	CampaignReceived
	CouponRedeemed
	Profile
	Identify
	Erase
	Void
	Consent

	// Kinds is the length of a table that has a place for each kind.
	Kinds = Consent + 1
)

var kindNames = [Kinds]string{
	Purchase: "purchase", Refund: "refund", PageView: "page_view", CartAdd: "cart_add", CartRemove: "cart_remove",
	CampaignReceived: "campaign_received", CouponRedeemed: "coupon_redeemed", Profile: "profile", Identify: "identify", Erase: "erase",
	Void: "void", Consent: "consent",
}

// String returns the protobuf name of the kind: "page_view".
func (k Kind) String() string {
	if k >= Kinds || kindNames[k] == "" {
		return "unknown"
	}
	return kindNames[k]
}

// kindOf returns the kind with a protobuf name, 0 for an unknown one.
func kindOf(name string) Kind {
	return Kind(max(0, slices.Index(kindNames[:], name)))
}

// Attribute is an attribute of a customer's profile. An event with an empty Value removes it.
type Attribute struct{ Key, Value string }

// Event is the flat form of an event, for [Apply]. [Flatten] reuses the memory of its slices, so
// one Event can serve for many.
type Event struct {
	// ID is the [EventID] of the event's ID. With the kind it identifies the event among the events of
	// its customer.
	ID uint64
	// Digest is a hash of the content, without revision, producer and sequence. Two events with the
	// same content have the same digest, however they were encoded.
	Digest uint32
	// Revision orders the versions of an event. Flatten sets 1 where the event has none.
	Revision uint32
	// Time is the event's time, in Unix milliseconds.
	Time int64
	Kind Kind
	// Voids is the kind of the event that a void withdraws.
	Voids Kind

	// Order is the EventID of the order's number, of a purchase and of the order that a refund
	// names. 0 means the event's own ID for a purchase, and none for a refund.
	Order uint64
	// Spend is the total of a purchase or the amount of a refund; Discount is the discount of a
	// purchase. Both are in ten-thousandths of the currency.
	Spend, Discount int64
	// Departments has the [Department] of each line that names one. It may have duplicates.
	Departments []uint32
	// Names and Amounts are the department names of those lines and what the lines cost, in
	// ten-thousandths. Records do not use them; metrics do. The names are valid as long as the
	// message that they come from.
	Names   []string
	Amounts []int64

	// Campaign is the [Department] of a received campaign's type, Until its end in Unix milliseconds;
	// 0 for none. Until is also the end of a consent.
	Campaign uint32
	Until    int64

	// Attributes come from a profile event, sorted by key. Name is the customer ID of an identify
	// event, or the purpose of a consent. Their strings are valid as long as the message that they
	// come from.
	Attributes []Attribute
	Name       string
	Granted    bool
}

// EventID returns a hash of an ID: xxhash64.
func EventID(id string) uint64 { return xxhash.Sum64String(id) }

// Department returns the form in which records store the name of a department or of a campaign's
// type: the low 32 bits of xxhash64.
func Department(name string) uint32 { return uint32(xxhash.Sum64String(name)) }

// keyMask keeps the bits of a key.
const keyMask = 1<<40 - 1

// orderNumber is the kind of the keys of order numbers.
const orderNumber = Kinds

// keyOf returns the key under which records store an event: 40 bits of its ID, changed by the kind.
// So the same ID has different keys for a purchase and a refund. Only the lowest bits are the same:
// see pageOf.
func keyOf(kind Kind, id uint64) uint64 {
	return (id ^ uint64(kind)*0x9E3779B9<<pageBits) & keyMask
}

// numberKey returns the key of a purchase's order number, which is the event's ID where it names
// none.
func (e *Event) numberKey() uint64 {
	if e.Order == 0 {
		return keyOf(orderNumber, e.ID)
	}
	return keyOf(orderNumber, e.Order)
}

// clampMoney limits an amount to what a record can hold. The validator accepts no other.
func clampMoney(v int64) int64 { return max(0, min(v, maxMoney)) }

// mix spreads the bits of a hash. It is the finaliser of splitmix64.
func mix(z uint64) uint64 {
	z = (z ^ z>>30) * 0xBF58476D1CE4E5B9
	z = (z ^ z>>27) * 0x94D049BB133111EB
	return z ^ z>>31
}

// text adds a string to a hash. Empty strings change nothing.
func text(hash uint64, s string) uint64 {
	if s == "" {
		return hash
	}
	return bits.RotateLeft64(hash, 23)*0x9E3779B97F4A7C15 ^ xxhash.Sum64String(s)
}

// Flatten converts an event that the validator of messages has accepted. It does not allocate for
// purchases. An error is a *messages.FieldError that names the unreadable field.
func Flatten(ev *footfallv1.Event, into *Event) error {
	into.reset()
	if ev.GetTime() == nil {
		return &messages.FieldError{Field: "time", Reason: "is required"}
	}
	into.ID = EventID(ev.EventId)
	into.Time = millis(ev.Time)
	if ev.Revision != nil {
		into.Revision = *ev.Revision
	}
	var content uint64
	switch k := ev.Kind.(type) {
	case *footfallv1.Event_Purchase:
		into.Kind = Purchase
		lines, err := into.lines(k.Purchase.GetLines())
		if err != nil {
			return err
		}
		into.order(k.Purchase.GetBasketId(), k.Purchase.GetStoreId(), lines)
		return nil
	case *footfallv1.Event_Refund:
		into.Kind = Refund
		amount, err := messages.ParseMoney(k.Refund.GetAmount())
		if err != nil {
			return &messages.FieldError{Field: "refund.amount", Reason: err.Error()}
		}
		into.Spend = amount
		if id := k.Refund.GetBasketId(); id != "" {
			into.Order = EventID(id)
		}
		content = text(into.Order^mix(uint64(amount)), k.Refund.GetReason())
	case *footfallv1.Event_PageView:
		into.Kind = PageView
		content = text(text(text(0, k.PageView.GetUrl()), k.PageView.GetProductId()), k.PageView.GetDepartment())
	case *footfallv1.Event_CartAdd:
		into.Kind, content = CartAdd, cartContent(k.CartAdd)
	case *footfallv1.Event_CartRemove:
		into.Kind, content = CartRemove, cartContent(k.CartRemove)
	case *footfallv1.Event_CampaignReceived:
		into.Kind = CampaignReceived
		if ends := k.CampaignReceived.GetEnds(); ends != nil {
			into.Until = millis(ends)
		}
		if t := k.CampaignReceived.GetCampaignType(); t != "" {
			into.Campaign = Department(t)
		}
		content = text(mix(uint64(into.Campaign)+uint64(into.Until)<<20), k.CampaignReceived.GetCampaignId())
	case *footfallv1.Event_CouponRedeemed:
		into.Kind = CouponRedeemed
		content = text(text(text(0, k.CouponRedeemed.GetCouponId()), k.CouponRedeemed.GetCampaignId()), k.CouponRedeemed.GetBasketId())
	case *footfallv1.Event_Profile:
		into.Kind = Profile
		for key, value := range k.Profile.GetAttributes() {
			into.Attributes = append(into.Attributes, Attribute{key, value})
		}
		slices.SortFunc(into.Attributes, func(a, b Attribute) int { return strings.Compare(a.Key, b.Key) })
		for _, a := range into.Attributes {
			content = text(text(content, a.Key)+1, a.Value)
		}
	case *footfallv1.Event_Identify:
		into.Kind, into.Name = Identify, k.Identify.GetKnownAs()
		content = text(0, into.Name)
	case *footfallv1.Event_Erase:
		into.Kind = Erase
	case *footfallv1.Event_Void:
		into.Kind, into.Voids = Void, Purchase
		if name := k.Void.GetKind(); name != "" {
			into.Voids = kindOf(name)
		}
		content = uint64(into.Voids)
	case *footfallv1.Event_Consent:
		into.Kind, into.Name, into.Granted = Consent, k.Consent.GetPurpose(), k.Consent.GetGranted()
		if until := k.Consent.GetUntil(); until != nil {
			into.Until = millis(until)
		}
		content = text(mix(uint64(into.Until)<<1), into.Name)
		if into.Granted {
			content++
		}
	default:
		return &messages.FieldError{Field: "kind", Reason: "is required"}
	}
	into.digest(content)
	return nil
}

func cartContent(c *footfallv1.CartChange) uint64 {
	return text(text(mix(uint64(c.GetQuantity())<<10|uint64(c.GetQuantityThousandths())), c.GetProductId()), c.GetDepartment())
}

// FlattenScanned converts a scanned purchase.
func FlattenScanned(p *messages.ScannedPurchase, into *Event) {
	into.reset()
	into.ID = EventID(p.EventID)
	into.Time = millisOf(p.Seconds, p.Nanos)
	into.Kind, into.Revision = Purchase, p.Revision
	var lines uint64
	for i := range p.Lines {
		lines += into.line(&p.Lines[i])
	}
	into.order(p.BasketID, p.StoreID, lines)
}

// reset empties the event and keeps its memory.
func (e *Event) reset() {
	*e = Event{Revision: 1, Departments: e.Departments[:0], Names: e.Names[:0], Amounts: e.Amounts[:0], Attributes: e.Attributes[:0]}
}

// digest sets the digest from a hash of the content beside the time.
func (e *Event) digest(content uint64) {
	e.Digest = uint32(mix(content+uint64(e.Time)*0x9E3779B97F4A7C15) >> 32)
}

// order completes a purchase. lines is the sum of the hashes of its lines.
func (e *Event) order(number, store string, lines uint64) {
	if number != "" {
		if id := EventID(number); id != e.ID {
			e.Order = id
		}
	}
	e.digest(text(lines+e.Order, store))
}

// lines adds up the lines of a purchase and returns the sum of their hashes.
func (e *Event) lines(lines []*footfallv1.Line) (sum uint64, err error) {
	for i, l := range lines {
		flat := messages.ScannedLine{
			ProductID: l.GetProductId(), Department: l.GetDepartment(),
			Quantity: l.GetQuantity(), Thousandths: l.GetQuantityThousandths(),
		}
		if flat.Amount, err = messages.ParseMoney(l.GetAmount()); err != nil {
			return 0, lineFault(i, "amount", err)
		}
		if d := l.GetDiscount(); d != "" {
			if flat.Discount, err = messages.ParseMoney(d); err != nil {
				return 0, lineFault(i, "discount", err)
			}
		}
		sum += e.line(&flat)
	}
	return sum, nil
}

// line adds a line to the sums and returns a hash of it.
func (e *Event) line(l *messages.ScannedLine) uint64 {
	e.Spend = addSaturated(e.Spend, l.Amount)
	e.Discount = addSaturated(e.Discount, l.Discount)
	hash := uint64(l.Amount)*0x9E3779B97F4A7C15 ^ uint64(l.Discount)*0xC2B2AE3D27D4EB4F ^ (uint64(l.Quantity)<<10|uint64(l.Thousandths))*0x165667B19E3779F9
	if l.Department != "" {
		department := EventID(l.Department)
		e.Departments = append(e.Departments, uint32(department))
		e.Names = append(e.Names, l.Department)
		e.Amounts = append(e.Amounts, l.Amount)
		hash ^= department
	}
	return mix(text(hash, l.ProductID))
}

func lineFault(i int, field string, err error) error {
	return &messages.FieldError{Field: fmt.Sprintf("purchase.lines[%d].%s", i, field), Reason: err.Error()}
}

func millis(t *timestamppb.Timestamp) int64 { return millisOf(t.Seconds, t.Nanos) }

func millisOf(seconds int64, nanos int32) int64 {
	return max(0, min(seconds, math.MaxInt64/1000-1))*1000 + int64(nanos)/1_000_000
}
