package warehouse

import (
	"cmp"
	"context"
	"encoding/hex"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"footfall/actors/fold"
	"footfall/actors/logscan"
	"footfall/behavior"
	"footfall/messages"
	"footfall/messages/footfallv1"
)

// LogEvent is an event as the shards have folded it.
type LogEvent = logscan.Event

// Rows are the rows that events of the log add to the tables.
type Rows struct {
	// Currency and Calendar are the cluster's.
	Currency string
	Calendar *behavior.Calendar

	events      buffer[Event]
	orders      buffer[Order]
	lines       buffer[OrderLine]
	refunds     buffer[Refund]
	visibleIDs  buffer[VisibleID]
	assignments buffer[Assignment]
	withdrawals buffer[Withdrawal]
	sent        sentCounts

	// The fields below are reused, so that the rows of a purchase allocate nothing. event is the row
	// of the last call of Add.
	event      Event
	order      Order
	line       OrderLine
	texts      arena[string]
	amounts    arena[int64]
	lineCount  int32
	asOf       time.Time
	flat       behavior.Event
	orderLines []behavior.OrderLine
}

// arena holds the values of optional fields.
type arena[T any] []T

func (a *arena[T]) add(v T) *T {
	*a = append(*a, v)
	return &(*a)[len(*a)-1]
}

// nullIfEmpty returns nil for "", or a pointer that is valid until the next call of Add.
func (r *Rows) nullIfEmpty(s string) *string {
	if s == "" {
		return nil
	}
	return r.texts.add(s)
}

// size returns the memory of the rows in bytes.
func (r *Rows) size() int64 {
	return r.events.size + r.orders.size + r.lines.size + r.refunds.size + r.visibleIDs.size + r.assignments.size + r.withdrawals.size + r.sent.size
}

// reset removes all rows.
func (r *Rows) reset() {
	r.events.reset()
	r.orders.reset()
	r.lines.reset()
	r.refunds.reset()
	r.visibleIDs.reset()
	r.assignments.reset()
	r.withdrawals.reset()
	r.sent = sentCounts{}
}

// Write writes the rows into new files. in names the files, but for Table and Month.
func (r *Rows) Write(ctx context.Context, w *Warehouse, in File) error {
	_, err := w.writeFiles(ctx, r.files(in, nil))
	return err
}

// files returns the new files of all tables. A concurrent reader finds the lines of every order,
// because they come first.
func (r *Rows) files(in File, erased func(table string) *filter) []newFile {
	return slices.Concat(
		r.lines.files(in, erased), r.visibleIDs.files(in, erased), r.orders.files(in, erased),
		r.refunds.files(in, erased), r.assignments.files(in, erased), r.withdrawals.files(in, erased), r.events.files(in, erased))
}

// Add copies the rows of an event of a shard's log. The events of a shard must come in order. It
// fails if the event's changes are damaged.
func (r *Rows) Add(shard int, e *logscan.Event) error {
	r.texts, r.amounts = r.texts[:0], r.amounts[:0]
	row := &r.event
	*row = Event{
		Result: e.Outcome, Reason: r.nullIfEmpty(e.Reason), Shard: int32(shard), LogOffset: int64(e.Position.Offset), LogIndex: int32(e.Position.Index),
		Written: time.UnixMilli(e.Record.Time).UTC(), FromNode: e.Record.FromNode,
	}
	if id := e.Record.MessageID; id != (messages.MessageID{}) {
		row.MessageID = nullIfEmpty(hex.EncodeToString(id[:]))
	}
	newOrder := true
	if e.Purchase != nil {
		r.setScanned(e)
		behavior.FlattenScanned(e.Purchase, &r.flat)
	} else if newOrder = r.setDecoded(e); newOrder {
		if err := behavior.Flatten(e.Event, &r.flat); err != nil {
			return fmt.Errorf("the order at %d.%d: %w", row.LogOffset, row.LogIndex, err)
		}
	}
	if row.Kind == eraseKind && row.Result == applied && row.Reason != nil {
		row.Reason = nil
		r.addKeptRedirect(row, fold.KeptRedirect(row.CustomerID, e.Reason))
	}
	r.events.add(&Events, row)
	// Control records have no ID. The events of the nodes' campaigns say nothing about publishers.
	if row.Result == applied && row.EventID != "" && !strings.HasPrefix(row.EventID, messages.CampaignEventPrefix) {
		day := r.Calendar.Day(row.Time.UnixMilli())
		if row.Name != nil { // a model may depend on one custom event
			r.sent.add(&r.sent.kinds, row.Kind+" "+*row.Name, day)
		} else {
			r.sent.add(&r.sent.kinds, row.Kind, day)
		}
		if row.Producer != nil {
			r.sent.add(&r.sent.publishers, *row.Producer, day)
		}
	}
	if newOrder {
		r.addNewOrder(row)
	}
	return r.addChanges(row, &e.Changes)
}

// replacementKind is the kind of rows that set the record of an ID.
const replacementKind = "replacement"

// addKeptRedirect adds a second row at the position of an erase event, which the erasure keeps.
func (r *Rows) addKeptRedirect(erase *Event, kept *footfallv1.Replacement) {
	raw, _ := (&footfallv1.Control{Kind: &footfallv1.Control_Replacement{Replacement: kept}}).MarshalVT() // never fails
	r.events.add(&Events, &Event{
		CustomerID: erase.CustomerID, Time: erase.Written, Kind: replacementKind, Result: applied, Raw: raw, RawType: new(int32(messages.ControlRecord)),
		Shard: erase.Shard, LogOffset: erase.LogOffset, LogIndex: erase.LogIndex, Written: erase.Written, FromNode: true,
	})
}

// setScanned fills the columns of a scanned purchase, as setDecoded does after decoding it.
func (r *Rows) setScanned(e *logscan.Event) {
	row, p := &r.event, e.Purchase
	row.CustomerID, row.EventID, row.Kind, row.Time = p.CustomerID, p.EventID, behavior.Purchase.String(), time.Unix(p.Seconds, int64(p.Nanos)).UTC()
	row.Producer, row.Currency, row.StoreID, row.Channel = r.nullIfEmpty(p.Producer), r.nullIfEmpty(p.Currency), r.nullIfEmpty(p.StoreID), r.nullIfEmpty(p.Channel)
	if p.Sequence > 0 {
		row.Sequence = r.amounts.add(int64(p.Sequence))
	}
	if p.Revised {
		row.Revision = new(int32(p.Revision))
	}
	if p.ImportID != "" {
		r.asOf = time.Unix(p.AsOfSeconds, int64(p.AsOfNanos)).UTC()
		row.ImportID, row.AsOf = r.texts.add(p.ImportID), &r.asOf
	}
	if p.BasketID != p.EventID {
		row.OrderID = r.nullIfEmpty(p.BasketID)
	}
	amount, discount := p.Shipping+p.Tax, int64(0)
	for i := range p.Lines {
		amount, discount = amount+p.Lines[i].Amount, discount+p.Lines[i].Discount
	}
	r.lineCount = int32(len(p.Lines))
	row.Amount, row.Discount, row.Lines = r.amounts.add(amount), r.amounts.add(discount), &r.lineCount
	if p.HasShipping {
		row.Shipping = r.amounts.add(p.Shipping)
	}
	if p.HasTax {
		row.Tax = r.amounts.add(p.Tax)
	}
	if p.Nanos%1000 != 0 || p.ImportID != "" && p.AsOfNanos%1000 != 0 || p.Revision > math.MaxInt32 {
		row.Raw, row.RawType = e.Raw, new(int32(e.Type))
	}
}

// setDecoded fills the columns of an event, and reports whether it is a new order that has changed
// nothing else.
func (r *Rows) setDecoded(e *logscan.Event) (newOrder bool) {
	row, ev := &r.event, e.Event
	row.CustomerID, row.EventID, row.Kind = cmp.Or(e.CustomerID, ev.GetCustomerId()), ev.GetEventId(), messages.KindName(ev)
	row.Producer = r.nullIfEmpty(ev.GetProducer())
	c := columns{row: row, exact: ev != nil && len(ev.ProtoReflect().GetUnknown()) == 0}
	if ev.GetTime().CheckValid() == nil {
		row.Time = c.time(ev.GetTime())
	} else {
		row.Time, c.exact = row.Written, false
	}
	if n := ev.GetSequence(); n > 0 {
		row.Sequence = new(int64(n))
		c.exact = c.exact && n <= math.MaxInt64
	}
	if ev != nil && ev.Revision != nil {
		row.Revision = new(int32(ev.GetRevision()))
		c.exact = c.exact && ev.GetRevision() <= math.MaxInt32
	}
	if relay := e.Control.GetRelay(); relay != nil {
		row.FromID = nullIfEmpty(relay.GetFrom())
	} else if e.Control != nil {
		row.Kind = controlKind(e.Control)
	}
	if from := ev.GetImport(); from != nil {
		row.ImportID, row.AsOf = nullIfEmpty(from.GetId()), c.optionalTime(from.GetAsOf())
		c.exact = c.exact && row.AsOf != nil
	}
	c.kind(ev)
	newOrder = ev.GetPurchase() != nil && row.Result == applied && len(e.Changes.Orders) == 0
	if e.Raw != nil && (e.Control != nil || !c.exact || ev.GetPurchase() != nil && !newOrder) {
		row.Raw, row.RawType = e.Raw, new(int32(e.Type))
	}
	return newOrder
}

func controlKind(c *footfallv1.Control) string {
	switch c.GetKind().(type) {
	case *footfallv1.Control_Epoch:
		return "epoch"
	case *footfallv1.Control_Tick:
		return "tick"
	case *footfallv1.Control_Clock:
		return "clock"
	case *footfallv1.Control_Rules:
		return "rules"
	case *footfallv1.Control_Tombstones:
		return "tombstones"
	case *footfallv1.Control_Replacement:
		return replacementKind
	default:
		return ""
	}
}

// columns fills the columns of an event that depend on its kind.
type columns struct {
	row *Event
	// exact means that the event can be rebuilt from its columns. Otherwise the row also stores the
	// raw bytes.
	exact bool
}

// nullIfEmpty returns nil for "".
func nullIfEmpty(s string) *string {
	if s == "" {
		return nil
	}
	return &s
}

// money converts an amount. It rounds more than four places, as the fold does; one that is not a
// number is 0.
func (c *columns) money(s string) int64 {
	if s == "" {
		return 0
	}
	v, err := messages.ParseMoney(s)
	c.exact = c.exact && err == nil
	return v
}

func (c *columns) time(t *timestamppb.Timestamp) time.Time {
	c.exact = c.exact && t.GetNanos()%1000 == 0
	return t.AsTime()
}

func quantity(whole, thousandths uint32) int64 { return int64(whole)*1000 + int64(thousandths) }

func (c *columns) kind(ev *footfallv1.Event) {
	row := c.row
	switch k := ev.GetKind().(type) {
	case *footfallv1.Event_Purchase:
		c.purchase(k.Purchase)
	case *footfallv1.Event_Refund:
		row.OrderID, row.Currency = nullIfEmpty(k.Refund.GetBasketId()), nullIfEmpty(k.Refund.GetCurrency())
		row.Amount = new(c.money(k.Refund.GetAmount()))
		c.exact = c.exact && k.Refund.GetReason() == "" && len(k.Refund.GetLines()) == 0
	case *footfallv1.Event_PageView:
		row.URL, row.ProductID, row.Department = nullIfEmpty(k.PageView.GetUrl()), nullIfEmpty(k.PageView.GetProductId()), nullIfEmpty(k.PageView.GetDepartment())
	case *footfallv1.Event_CartAdd:
		c.cart(k.CartAdd)
	case *footfallv1.Event_CartRemove:
		c.cart(k.CartRemove)
	case *footfallv1.Event_CampaignReceived:
		row.CampaignID, row.CampaignType = nullIfEmpty(k.CampaignReceived.GetCampaignId()), nullIfEmpty(k.CampaignReceived.GetCampaignType())
		row.Until = c.optionalTime(k.CampaignReceived.GetEnds())
	case *footfallv1.Event_CampaignAssigned:
		row.CampaignID, c.exact = nullIfEmpty(k.CampaignAssigned.GetCampaignId()), false
	case *footfallv1.Event_CouponRedeemed:
		row.CouponID, row.CampaignID = nullIfEmpty(k.CouponRedeemed.GetCouponId()), nullIfEmpty(k.CouponRedeemed.GetCampaignId())
		row.OrderID = nullIfEmpty(k.CouponRedeemed.GetBasketId())
	case *footfallv1.Event_Profile:
		row.Attributes = k.Profile.GetAttributes()
	case *footfallv1.Event_Identify:
		row.KnownAs = nullIfEmpty(k.Identify.GetKnownAs())
		c.exact = c.exact && !k.Identify.GetMerge()
	case *footfallv1.Event_Erase:
		c.exact = c.exact && k.Erase.GetReason() == ""
	case *footfallv1.Event_Void:
		row.VoidKind = nullIfEmpty(k.Void.GetKind())
	case *footfallv1.Event_Consent:
		row.Purpose, row.Granted = nullIfEmpty(k.Consent.GetPurpose()), k.Consent.Granted
		row.Until = c.optionalTime(k.Consent.GetUntil())
	case *footfallv1.Event_Custom:
		row.Name, row.Value, row.Attributes = nullIfEmpty(k.Custom.GetName()), new(k.Custom.GetValue()), k.Custom.GetProperties()
	case *footfallv1.Event_Retract:
		row.ImportID = nullIfEmpty(k.Retract.GetImportId())
		c.exact = c.exact && ev.GetImport() == nil
	default:
		c.exact = false
	}
}

func (c *columns) optionalTime(t *timestamppb.Timestamp) *time.Time {
	if t.CheckValid() != nil {
		c.exact = c.exact && t == nil
		return nil
	}
	return new(c.time(t))
}

func (c *columns) cart(k *footfallv1.CartChange) {
	c.row.ProductID, c.row.Department = nullIfEmpty(k.GetProductId()), nullIfEmpty(k.GetDepartment())
	c.row.Quantity = new(quantity(k.GetQuantity(), k.GetQuantityThousandths()))
	c.exact = c.exact && k.GetQuantityThousandths() < 1000
}

func (c *columns) purchase(p *footfallv1.Purchase) {
	row := c.row
	if p.GetBasketId() != row.EventID {
		row.OrderID = nullIfEmpty(p.GetBasketId())
	}
	row.Currency, row.StoreID, row.Channel = nullIfEmpty(p.GetCurrency()), nullIfEmpty(p.GetStoreId()), nullIfEmpty(p.GetChannel())
	if !row.counted() {
		return
	}
	shipping, tax := c.money(p.GetShipping()), c.money(p.GetTax())
	amount, discount := shipping+tax, int64(0)
	for _, l := range p.GetLines() {
		c.exact = c.exact && len(l.ProtoReflect().GetUnknown()) == 0
		amount, discount = amount+c.money(l.GetAmount()), discount+c.money(l.GetDiscount())
	}
	row.Amount, row.Discount, row.Lines = &amount, &discount, new(int32(len(p.GetLines())))
	if p.GetShipping() != "" {
		row.Shipping = new(shipping)
	}
	if p.GetTax() != "" {
		row.Tax = new(tax)
	}
}

// counted reports whether the event was folded.
func (r *Event) counted() bool { return r.Result != "refused" && r.Result != "early" }

// month returns the event's month, or the month in which it was written if it was not folded. Such
// events may have any date, and one bad import must not create hundreds of partitions.
func (r *Event) month() Month {
	if r.counted() {
		return monthOf(r.Time)
	}
	return monthOf(r.Written)
}

// Message returns the event as it was published, for events that the log has no control record of.
// lines are the rows of order_lines with its position, in order.
func (r *Event) Message(lines []OrderLine) (*footfallv1.Event, error) {
	if r.RawType != nil {
		decoded, err := messages.DecodeEvents(messages.RecordType(*r.RawType), r.Raw)
		if err != nil {
			return nil, err
		}
		if len(decoded) != 1 || decoded[0].FieldError != nil {
			return nil, fmt.Errorf("the event at %d.%d could not be read when it was written", r.LogOffset, r.LogIndex)
		}
		return decoded[0].Event, nil
	}
	ev := &footfallv1.Event{
		EventId: r.EventID, CustomerId: r.CustomerID, Time: timestamppb.New(r.Time), Producer: text(r.Producer),
	}
	if r.Sequence != nil {
		ev.Sequence = uint64(*r.Sequence)
	}
	if r.Revision != nil {
		ev.Revision = new(uint32(*r.Revision))
	}
	if r.AsOf != nil {
		ev.Import = &footfallv1.Import{Id: text(r.ImportID), AsOf: instant(r.AsOf)}
	}
	return ev, r.setKind(ev, lines)
}

func text(s *string) string {
	if s == nil {
		return ""
	}
	return *s
}

func optionalMoney(v *int64) string {
	if v == nil {
		return ""
	}
	return messages.FormatMoney(*v)
}

func instant(t *time.Time) *timestamppb.Timestamp {
	if t == nil {
		return nil
	}
	return timestamppb.New(*t)
}

func (r *Event) setKind(ev *footfallv1.Event, lines []OrderLine) error {
	switch r.Kind {
	case "purchase":
		if r.Lines == nil || int(*r.Lines) != len(lines) {
			return fmt.Errorf("the order at %d.%d has other lines than %d", r.LogOffset, r.LogIndex, len(lines))
		}
		ev.Kind = &footfallv1.Event_Purchase{Purchase: &footfallv1.Purchase{
			BasketId: text(r.OrderID), Currency: text(r.Currency), StoreId: text(r.StoreID), Channel: text(r.Channel),
			Shipping: optionalMoney(r.Shipping), Tax: optionalMoney(r.Tax), Lines: messageLines(lines),
		}}
	case "refund":
		ev.Kind = &footfallv1.Event_Refund{Refund: &footfallv1.Refund{
			BasketId: text(r.OrderID), Currency: text(r.Currency), Amount: messages.FormatMoney(*r.Amount),
		}}
	case "page_view":
		ev.Kind = &footfallv1.Event_PageView{PageView: &footfallv1.PageView{
			Url: text(r.URL), ProductId: text(r.ProductID), Department: text(r.Department),
		}}
	case "cart_add":
		ev.Kind = &footfallv1.Event_CartAdd{CartAdd: r.cartChange()}
	case "cart_remove":
		ev.Kind = &footfallv1.Event_CartRemove{CartRemove: r.cartChange()}
	case "campaign_received":
		ev.Kind = &footfallv1.Event_CampaignReceived{CampaignReceived: &footfallv1.CampaignReceived{
			CampaignId: text(r.CampaignID), CampaignType: text(r.CampaignType), Ends: instant(r.Until),
		}}
	case "coupon_redeemed":
		ev.Kind = &footfallv1.Event_CouponRedeemed{CouponRedeemed: &footfallv1.CouponRedeemed{
			CouponId: text(r.CouponID), CampaignId: text(r.CampaignID), BasketId: text(r.OrderID),
		}}
	case "profile":
		ev.Kind = &footfallv1.Event_Profile{Profile: &footfallv1.Profile{Attributes: r.Attributes}}
	case "identify":
		ev.Kind = &footfallv1.Event_Identify{Identify: &footfallv1.Identify{KnownAs: text(r.KnownAs)}}
	case "erase":
		ev.Kind = &footfallv1.Event_Erase{Erase: &footfallv1.Erase{}}
	case "void":
		ev.Kind = &footfallv1.Event_Void{Void: &footfallv1.Void{Kind: text(r.VoidKind)}}
	case "consent":
		ev.Kind = &footfallv1.Event_Consent{Consent: &footfallv1.Consent{
			Purpose: text(r.Purpose), Granted: r.Granted, Until: instant(r.Until),
		}}
	case "custom":
		ev.Kind = &footfallv1.Event_Custom{Custom: &footfallv1.Custom{Name: text(r.Name), Value: *r.Value, Properties: r.Attributes}}
	case "retract":
		ev.Kind = &footfallv1.Event_Retract{Retract: &footfallv1.Retract{ImportId: text(r.ImportID)}}
	default:
		return fmt.Errorf("the row at %d.%d is not an event but %q", r.LogOffset, r.LogIndex, r.Kind)
	}
	return nil
}

func (r *Event) cartChange() *footfallv1.CartChange {
	return &footfallv1.CartChange{
		ProductId: text(r.ProductID), Department: text(r.Department),
		Quantity: uint32(*r.Quantity / 1000), QuantityThousandths: uint32(*r.Quantity % 1000),
	}
}
