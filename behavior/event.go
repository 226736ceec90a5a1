package behavior

import (
	"cmp"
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
	Custom
	Retract
	CampaignAssigned

	// Kinds is the length of a table that has a place for each kind.
	Kinds = CampaignAssigned + 1
)

var kindNames = [Kinds]string{
	Purchase: "purchase", Refund: "refund", PageView: "page_view", CartAdd: "cart_add", CartRemove: "cart_remove",
	CampaignReceived: "campaign_received", CouponRedeemed: "coupon_redeemed", Profile: "profile", Identify: "identify", Erase: "erase",
	Void: "void", Consent: "consent", Custom: "custom", Retract: "retract", CampaignAssigned: "campaign_assigned",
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

// Line is a line item of an event.
type Line = messages.ScannedLine

// Event is the flat form of an event, for [Env.Apply]. [Flatten] reuses the memory of its slices,
// so one Event can serve for many. Its strings are valid as long as the message that they come from.
// Money is in ten-thousandths of the currency, times are in Unix milliseconds.
type Event struct {
	// ID is the [EventID] of EventID. With the kind it identifies the event among the events of its
	// customer.
	ID      uint64
	EventID string
	// Digest is a hash of the content, without revision, producer, sequence and import. Two events
	// with the same content have the same digest, however they were encoded.
	Digest uint32
	// Revision orders the versions of an event. Flatten sets 1 where the event has none.
	Revision uint32
	Time     int64
	Kind     Kind
	// Voids is the kind of the event that a void withdraws.
	Voids Kind

	// Import is a hash of the ID of the import that the event belongs to, or that a retract names; 0
	// for a live event. AsOf says how new the event is: the time of the export, or when the event
	// was accepted. 0 means Time.
	Import uint64
	AsOf   int64

	// Number is the number of an order, or the one that a refund names, and Order its [EventID].
	// They are empty and 0 if the number is the order's own ID, or if the refund names none.
	Order                  uint64
	Number, Store, Channel string
	// Spend is the total of a purchase, with Shipping and Tax, or the amount of a refund.
	Spend, Discount, Shipping, Tax int64
	Lines                          []Line

	// Name is the customer ID of an identify event, the purpose of a consent, the ID of a campaign or
	// of a product in the cart, or the name of a custom event.
	Name string
	// Until is the end of a campaign or a consent; 0 for none.
	Until   int64
	Granted bool
	// Group belongs to an assignment, and OtherGroups is [Record.FinalGroups] at its decision.
	Group       Group
	OtherGroups uint32
	// Quantity is the quantity of a cart change, in thousandths. Value belongs to a custom event.
	Quantity int64
	Value    float64
	// Attributes come from a profile event, sorted by key.
	Attributes []Attribute

	// memory is the memory of Lines, unless they belong to a scanned purchase.
	memory []Line
}

// itemKind returns Purchase or Refund if the event is one or withdraws one, else 0.
func (e *Event) itemKind() Kind {
	kind := e.Kind
	if kind == Void {
		kind = e.Voids
	}
	if kind != Purchase && kind != Refund {
		return 0
	}
	return kind
}

// EventID returns a hash of an ID: xxhash64.
func EventID(id string) uint64 { return xxhash.Sum64String(id) }

// Department returns the form in which records store the name of a department: the low 32 bits of
// xxhash64.
func Department(name string) uint32 { return uint32(xxhash.Sum64String(name)) }

// keyMask keeps the bits of a key.
const keyMask = 1<<40 - 1

// keyOf returns the key under which records store a touch or a note: 40 bits of its ID, changed by
// the kind.
func keyOf(kind Kind, id uint64) uint64 { return (id ^ uint64(kind)*0x9E3779B9<<10) & keyMask }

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
	into.ID, into.EventID, into.Time = EventID(ev.EventId), ev.EventId, millis(ev.Time)
	if ev.Revision != nil {
		into.Revision = *ev.Revision
	}
	if from := ev.Import; from != nil {
		into.Import, into.AsOf = ImportKey(from.GetId()), max(1, from.GetAsOf().AsTime().UnixMilli())
	}
	var content uint64
	switch k := ev.Kind.(type) {
	case *footfallv1.Event_Purchase:
		return into.flattenPurchase(k.Purchase)
	case *footfallv1.Event_Refund:
		return into.flattenRefund(k.Refund)
	case *footfallv1.Event_Custom:
		into.Kind, into.Name, into.Value = Custom, k.Custom.GetName(), k.Custom.GetValue()
		content = text(math.Float64bits(into.Value), into.Name)
	case *footfallv1.Event_Retract:
		into.Kind, into.Import = Retract, ImportKey(k.Retract.GetImportId())
		content = into.Import
	case *footfallv1.Event_PageView:
		into.Kind = PageView
		content = text(text(text(0, k.PageView.GetUrl()), k.PageView.GetProductId()), k.PageView.GetDepartment())
	case *footfallv1.Event_CartAdd:
		into.Kind, content = CartAdd, into.flattenCart(k.CartAdd)
	case *footfallv1.Event_CartRemove:
		into.Kind, content = CartRemove, into.flattenCart(k.CartRemove)
	case *footfallv1.Event_CampaignReceived:
		into.Kind = CampaignReceived
		if ends := k.CampaignReceived.GetEnds(); ends != nil {
			into.Until = millis(ends)
		}
		into.Name = k.CampaignReceived.GetCampaignId()
		content = text(text(mix(uint64(into.Until)), k.CampaignReceived.GetCampaignType()), into.Name)
	case *footfallv1.Event_CampaignAssigned:
		a := k.CampaignAssigned
		group := slices.Index(groupNames[:Merged], a.GetGroup())
		if group < int(Treated) {
			return &messages.FieldError{Field: "campaign_assigned.group", Reason: fmt.Sprintf("%q is not a group", a.GetGroup())}
		}
		into.Kind, into.Name, into.Group, into.OtherGroups = CampaignAssigned, a.GetCampaignId(), Group(group), a.GetOtherGroups()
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

// flattenCart converts a cart change and returns a hash of it.
func (e *Event) flattenCart(c *footfallv1.CartChange) uint64 {
	e.Name, e.Quantity = c.GetProductId(), int64(c.GetQuantity())*piece+int64(c.GetQuantityThousandths())
	return text(text(mix(uint64(e.Quantity)), e.Name), c.GetDepartment())
}

func (e *Event) flattenPurchase(p *footfallv1.Purchase) (err error) {
	e.Kind, e.Store, e.Channel = Purchase, p.GetStoreId(), p.GetChannel()
	if e.Shipping, err = parseMoney(cmp.Or(p.GetShipping(), "0"), "purchase.shipping"); err != nil {
		return err
	}
	if e.Tax, err = parseMoney(cmp.Or(p.GetTax(), "0"), "purchase.tax"); err != nil {
		return err
	}
	if err := e.flattenLines(p.GetLines(), "purchase"); err != nil {
		return err
	}
	e.completeOrder(p.GetBasketId())
	return nil
}

func (e *Event) flattenRefund(r *footfallv1.Refund) (err error) {
	e.Kind, e.Number = Refund, r.GetBasketId()
	if e.Spend, err = parseMoney(r.GetAmount(), "refund.amount"); err != nil {
		return err
	}
	if err := e.flattenLines(r.GetLines(), "refund"); err != nil {
		return err
	}
	if e.Number != "" {
		e.Order = EventID(e.Number)
	}
	e.digest(text(e.Order^mix(uint64(e.Spend)), r.GetReason()) + hashLines(e.Lines))
	return nil
}

// FlattenScanned converts a scanned purchase. The event shares the purchase's lines.
func FlattenScanned(p *messages.ScannedPurchase, into *Event) {
	into.reset()
	into.ID, into.EventID, into.Time = EventID(p.EventID), p.EventID, millisOf(p.Seconds, p.Nanos)
	into.Kind, into.Revision, into.Lines = Purchase, p.Revision, p.Lines
	into.Store, into.Channel, into.Shipping, into.Tax = p.StoreID, p.Channel, p.Shipping, p.Tax
	if p.ImportID != "" {
		into.Import, into.AsOf = ImportKey(p.ImportID), max(1, millisOf(p.AsOfSeconds, p.AsOfNanos))
	}
	into.completeOrder(p.BasketID)
}

// reset empties the event and keeps its memory.
func (e *Event) reset() { *e = Event{Revision: 1, memory: e.memory[:0], Attributes: e.Attributes[:0]} }

// digest sets the digest from a hash of the content beside the time.
func (e *Event) digest(content uint64) {
	e.Digest = uint32(mix(content+uint64(e.Time)*0x9E3779B97F4A7C15) >> 32)
}

// completeOrder sets the number, the sums and the digest of a purchase.
func (e *Event) completeOrder(number string) {
	if number != "" && number != e.EventID {
		e.Number, e.Order = number, EventID(number)
	}
	e.Spend = e.Shipping + e.Tax
	for i := range e.Lines {
		e.Spend, e.Discount = addSaturated(e.Spend, e.Lines[i].Amount), addSaturated(e.Discount, e.Lines[i].Discount)
	}
	charges := uint64(e.Shipping)*0xC2B2AE3D27D4EB4F + uint64(e.Tax)*0x165667B19E3779F9
	e.digest(text(text(hashLines(e.Lines)+e.Order+charges, e.Store)+1, e.Channel))
}

// flattenLines converts the lines of an event of a kind.
func (e *Event) flattenLines(lines []*footfallv1.Line, kind string) error {
	for i, l := range lines {
		flat := Line{ProductID: l.GetProductId(), Department: l.GetDepartment(), Quantity: l.GetQuantity(), Thousandths: l.GetQuantityThousandths()}
		var err error
		field := "amount"
		if flat.Amount, err = messages.ParseMoney(l.GetAmount()); err == nil && l.GetDiscount() != "" {
			field = "discount"
			flat.Discount, err = messages.ParseMoney(l.GetDiscount())
		}
		if err != nil {
			return &messages.FieldError{Field: fmt.Sprintf("%s.lines[%d].%s", kind, i, field), Reason: err.Error()}
		}
		e.memory = append(e.memory, flat)
	}
	e.Lines = e.memory
	return nil
}

// hashLines returns a hash of lines that does not depend on their order.
func hashLines(lines []Line) (sum uint64) {
	for i := range lines {
		l := &lines[i]
		hash := uint64(l.Amount)*0x9E3779B97F4A7C15 ^ uint64(l.Discount)*0xC2B2AE3D27D4EB4F ^ uint64(quantityOf(l))*0x165667B19E3779F9
		sum += mix(text(text(hash, l.Department)+1, l.ProductID))
	}
	return sum
}

func parseMoney(amount, field string) (int64, error) {
	v, err := messages.ParseMoney(amount)
	if err != nil {
		return 0, &messages.FieldError{Field: field, Reason: err.Error()}
	}
	return v, nil
}

func millis(t *timestamppb.Timestamp) int64 { return millisOf(t.Seconds, t.Nanos) }

func millisOf(seconds int64, nanos int32) int64 {
	return max(0, min(seconds, math.MaxInt64/1000-1))*1000 + int64(nanos)/1_000_000
}
