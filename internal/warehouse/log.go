package warehouse

import (
	"cmp"
	"encoding/hex"
	"fmt"
	"math"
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

// Rows are rows of the tables events and order_lines.
type Rows struct {
	Events []Event
	Lines  []OrderLine
}

// Add adds the rows of an event of a shard's log.
func (r *Rows) Add(shard int, e *logscan.Event) {
	if strings.HasPrefix(e.Reason, fold.ErasedReason) { // nothing of the customer may come back
		e = &logscan.Event{Position: e.Position, Record: e.Record, Outcome: e.Outcome, Reason: e.Reason}
	}
	ev := e.Event
	row := Event{
		CustomerID: cmp.Or(e.CustomerID, ev.GetCustomerId()), EventID: ev.GetEventId(), Kind: messages.KindName(ev), Result: e.Outcome, Reason: nullIfEmpty(e.Reason),
		Producer: nullIfEmpty(ev.GetProducer()),
		Shard:    int32(shard), LogOffset: int64(e.Position.Offset), LogIndex: int32(e.Position.Index),
		Written: time.UnixMilli(e.Record.Time).UTC(), FromNode: e.Record.FromNode,
	}
	if id := e.Record.MessageID; id != (messages.MessageID{}) {
		row.MessageID = nullIfEmpty(hex.EncodeToString(id[:]))
	}
	c := columns{row: &row, exact: ev != nil && len(ev.ProtoReflect().GetUnknown()) == 0}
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
	c.lines = r.Lines
	c.kind(ev)
	r.Lines = c.lines
	if e.Raw != nil && (e.Control != nil || !c.exact) {
		row.Raw, row.RawType = e.Raw, new(int32(e.Type))
	}
	r.Events = append(r.Events, row)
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
	default:
		return ""
	}
}

// columns fills the columns of an event that depend on its kind.
type columns struct {
	row   *Event
	lines []OrderLine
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
		c.exact = c.exact && k.Refund.GetReason() == ""
	case *footfallv1.Event_PageView:
		row.URL, row.ProductID, row.Department = nullIfEmpty(k.PageView.GetUrl()), nullIfEmpty(k.PageView.GetProductId()), nullIfEmpty(k.PageView.GetDepartment())
	case *footfallv1.Event_CartAdd:
		c.cart(k.CartAdd)
	case *footfallv1.Event_CartRemove:
		c.cart(k.CartRemove)
	case *footfallv1.Event_CampaignReceived:
		row.CampaignID, row.CampaignType = nullIfEmpty(k.CampaignReceived.GetCampaignId()), nullIfEmpty(k.CampaignReceived.GetCampaignType())
		c.until(k.CampaignReceived.GetEnds())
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
		c.until(k.Consent.GetUntil())
	default:
		c.exact = false
	}
}

func (c *columns) until(t *timestamppb.Timestamp) {
	switch {
	case t == nil:
	case t.CheckValid() == nil:
		c.row.Until = new(c.time(t))
	default:
		c.exact = false
	}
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
	row.Currency, row.StoreID = nullIfEmpty(p.GetCurrency()), nullIfEmpty(p.GetStoreId())
	if !row.counted() {
		c.exact = false // the lines are in the bytes only
		return
	}
	var amount, discount int64
	for i, l := range p.GetLines() {
		line := OrderLine{
			CustomerID: row.CustomerID, Time: row.Time, Result: row.Result, Line: int32(i),
			ProductID: l.GetProductId(), Department: l.GetDepartment(), Quantity: quantity(l.GetQuantity(), l.GetQuantityThousandths()),
			Amount: c.money(l.GetAmount()), Discount: c.money(l.GetDiscount()),
			Shard: row.Shard, LogOffset: row.LogOffset, LogIndex: row.LogIndex,
		}
		c.exact = c.exact && l.GetQuantityThousandths() < 1000 && len(l.ProtoReflect().GetUnknown()) == 0
		amount, discount = amount+line.Amount, discount+line.Discount
		c.lines = append(c.lines, line)
	}
	row.Amount, row.Discount, row.Lines = &amount, &discount, new(int32(len(p.GetLines())))
}

// counted reports whether the event was folded. Others have no order lines.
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
// lines are the rows of its order lines, in order.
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
	return ev, r.setKind(ev, lines)
}

func text(s *string) string {
	if s == nil {
		return ""
	}
	return *s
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
		p := &footfallv1.Purchase{BasketId: text(r.OrderID), Currency: text(r.Currency), StoreId: text(r.StoreID)}
		if r.Lines == nil || int(*r.Lines) != len(lines) {
			return fmt.Errorf("the order at %d.%d has other lines than %d", r.LogOffset, r.LogIndex, len(lines))
		}
		for i := range lines {
			l := &lines[i]
			line := &footfallv1.Line{
				ProductId: l.ProductID, Department: l.Department,
				Quantity: uint32(l.Quantity / 1000), QuantityThousandths: uint32(l.Quantity % 1000), Amount: messages.FormatMoney(l.Amount),
			}
			if l.Discount != 0 {
				line.Discount = messages.FormatMoney(l.Discount)
			}
			p.Lines = append(p.Lines, line)
		}
		ev.Kind = &footfallv1.Event_Purchase{Purchase: p}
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

// BroughtOrders reports whether a merged ID had orders. raw is the column raw of the row with the
// result "joined".
func BroughtOrders(raw []byte) bool {
	var c footfallv1.Control
	if err := c.UnmarshalVT(raw); err != nil {
		return false
	}
	rec, err := behavior.Load(c.GetRelay().GetMergeState())
	return err == nil && rec.HasOrders()
}
