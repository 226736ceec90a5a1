package warehouse

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/cespare/xxhash/v2"
	"google.golang.org/protobuf/types/known/timestamppb"

	"footfall/behavior"
	"footfall/messages"
	"footfall/messages/footfallv1"
)

// addNewOrder adds the rows of the flattened purchase, which has changed no other order or refund.
func (r *Rows) addNewOrder(row *Event) {
	var o behavior.Order
	o, r.orderLines = r.flat.NewOrder(r.orderLines)
	r.addOrder(row, &o, 0)
	for i := range r.orderLines {
		r.sent.add(&r.sent.departments, r.orderLines[i].Department, r.order.Day)
	}
}

// addChanges adds the rows of the changes that an event has made.
func (r *Rows) addChanges(row *Event, changes *behavior.Changes) error {
	decoded, err := behavior.DecodeChanges(changes.Orders)
	if err != nil {
		return fmt.Errorf("the event at %d.%d: %w", row.LogOffset, row.LogIndex, err)
	}
	withdraw := func(kind behavior.Kind, id string) {
		r.withdrawals.add(&Withdrawals, &Withdrawal{row.CustomerID, kind.String(), id, row.Written, row.Shard, row.LogOffset, row.LogIndex})
	}
	ordinal := int32(0)
	for i := range decoded {
		c, o := &decoded[i], &decoded[i].Order
		if c.Withdraws {
			withdraw(c.Kind, o.EventID)
		}
		switch {
		case !c.Adds:
		case c.Kind == behavior.Purchase:
			r.orderLines = o.Lines(r.orderLines)
			r.addOrder(row, o, ordinal)
			ordinal++
		default:
			r.addRefund(row, o)
		}
	}
	if changes.Unassigned {
		withdraw(behavior.CampaignAssigned, "")
	}
	assignments, err := behavior.DecodeAssignments(changes.Assignments)
	if err != nil {
		return fmt.Errorf("the event at %d.%d: %w", row.LogOffset, row.LogIndex, err)
	}
	for _, a := range assignments {
		r.assignments.add(&Assignments, &Assignment{row.CustomerID, a.Campaign, a.Group.String(), time.UnixMilli(a.Time).UTC(), row.Shard, row.LogOffset, row.LogIndex})
	}
	if changes.Reidentified {
		withdraw(behavior.Identify, "")
	}
	if visible := cmp.Or(changes.Identity.Name, row.CustomerID); visible != row.CustomerID || changes.Identity.Shared {
		r.visibleIDs.add(&VisibleIDs, &VisibleID{row.CustomerID, visible, changes.Identity.Shared, row.Written, row.Shard, row.LogOffset, row.LogIndex})
	}
	return nil
}

// addOrder adds the rows of an order whose line items are in r.orderLines.
func (r *Rows) addOrder(row *Event, o *behavior.Order, ordinal int32) {
	order := &r.order
	*order = Order{
		CustomerID: row.CustomerID, Time: time.UnixMilli(o.Time).UTC(), Day: r.Calendar.Day(o.Time), EventID: o.EventID, OrderID: r.nullIfEmpty(o.Number),
		StoreID: r.nullIfEmpty(o.Store), Channel: r.nullIfEmpty(o.Channel), Currency: r.Currency, Lines: int32(len(r.orderLines)),
		Amount: o.Paid, Discount: o.Discount, Shipping: o.Shipping, Tax: o.Tax, Repaid: o.Repaid, Counts: o.Counts(),
		Shard: row.Shard, LogOffset: row.LogOffset, LogIndex: row.LogIndex, Ordinal: ordinal,
	}
	for i, l := range r.orderLines {
		counts, units := order.Counts && l.Counts(), int64(0)
		if counts {
			units = l.Units()
		}
		order.NetSales += l.Amount - l.Repaid
		order.Units += units
		r.line = OrderLine{
			CustomerID: row.CustomerID, Time: order.Time, Day: order.Day, Line: int32(i), ProductID: l.ProductID, Department: l.Department,
			Quantity: l.Quantity, Units: units, Amount: l.Amount, Discount: l.Discount, Repaid: l.Repaid, Counts: counts,
			Shard: row.Shard, LogOffset: row.LogOffset, LogIndex: row.LogIndex, Ordinal: ordinal,
		}
		r.lines.add(&OrderLines, &r.line)
	}
	r.orders.add(&Orders, order)
}

func (r *Rows) addRefund(row *Event, o *behavior.Order) {
	refund := Refund{
		CustomerID: row.CustomerID, Time: time.UnixMilli(o.Time).UTC(), EventID: o.EventID, OrderID: nullIfEmpty(o.Number),
		Amount: o.Paid, Held: o.Paid - o.Repaid, Shard: row.Shard, LogOffset: row.LogOffset, LogIndex: row.LogIndex,
	}
	r.orderLines = o.Lines(r.orderLines)
	for _, l := range r.orderLines {
		refund.Lines = append(refund.Lines, RefundLine{l.ProductID, l.Quantity, l.Amount})
	}
	r.refunds.add(&Refunds, &refund)
}

// Withdrawn identifies the rows of orders, refunds and visible_ids that no longer hold, as the views do.
type Withdrawn map[uint64]messages.Position

func withdrawnKey(customer, kind, event string) uint64 {
	var d xxhash.Digest
	d.Reset()
	for _, s := range [...]string{customer, "\n", kind, "\n", event} {
		_, _ = d.WriteString(s) // never fails
	}
	return d.Sum64()
}

// ReadWithdrawn reads the rows for which wanted is true from files of the table withdrawals.
func ReadWithdrawn(ctx context.Context, w *Warehouse, files []File, wanted func(*Withdrawal) bool) (Withdrawn, error) {
	all := Withdrawn{}
	for _, f := range files {
		err := Read(ctx, w, f, nil, func(rows []Withdrawal) error {
			for i := range rows {
				r := &rows[i]
				key, at := withdrawnKey(r.CustomerID, r.Kind, r.EventID), messages.Position{Offset: uint64(r.LogOffset), Index: uint32(r.LogIndex)}
				if wanted(r) && all[key].Before(at) {
					all[key] = at
				}
			}
			return nil
		})
		if err != nil {
			return nil, err
		}
	}
	return all, nil
}

// Has reports whether the row at a position was withdrawn.
func (w Withdrawn) Has(customer string, kind behavior.Kind, event string, offset int64, index int32) bool {
	return len(w) > 0 && messages.Position{Offset: uint64(offset), Index: uint32(index)}.Before(w[withdrawnKey(customer, kind.String(), event)])
}

// Message returns a purchase that reports the order without its refunds. lines are its rows of
// order_lines, in order.
func (o *Order) Message(lines []OrderLine) (*footfallv1.Event, error) {
	if int(o.Lines) != len(lines) {
		return nil, fmt.Errorf("the order at %d.%d has %d lines, but order_lines has %d", o.LogOffset, o.LogIndex, o.Lines, len(lines))
	}
	return &footfallv1.Event{
		EventId: o.EventID, CustomerId: o.CustomerID, Time: timestamppb.New(o.Time),
		Kind: &footfallv1.Event_Purchase{Purchase: &footfallv1.Purchase{
			BasketId: text(o.OrderID), StoreId: text(o.StoreID), Channel: text(o.Channel),
			Shipping: messages.FormatMoney(o.Shipping), Tax: messages.FormatMoney(o.Tax), Lines: messageLines(lines),
		}},
	}, nil
}

// Message returns an event that reports the refund.
func (r *Refund) Message() *footfallv1.Event {
	lines := make([]OrderLine, len(r.Lines))
	for i, l := range r.Lines {
		lines[i] = OrderLine{ProductID: l.ProductID, Quantity: l.Quantity, Amount: l.Amount}
	}
	return &footfallv1.Event{
		EventId: r.EventID, CustomerId: r.CustomerID, Time: timestamppb.New(r.Time),
		Kind: &footfallv1.Event_Refund{Refund: &footfallv1.Refund{BasketId: text(r.OrderID), Amount: messages.FormatMoney(r.Amount), Lines: messageLines(lines)}},
	}
}

func messageLines(rows []OrderLine) []*footfallv1.Line {
	lines := make([]*footfallv1.Line, len(rows))
	for i := range rows {
		l := &rows[i]
		lines[i] = &footfallv1.Line{
			ProductId: l.ProductID, Department: l.Department,
			Quantity: uint32(l.Quantity / 1000), QuantityThousandths: uint32(l.Quantity % 1000), Amount: messages.FormatMoney(l.Amount),
		}
		if l.Discount != 0 {
			lines[i].Discount = messages.FormatMoney(l.Discount)
		}
	}
	return lines
}
