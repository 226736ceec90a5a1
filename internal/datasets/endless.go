package datasets

import (
	"context"
	"fmt"
	"iter"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"footfall/behavior"
	"footfall/messages/footfallv1"
)

// Endless yields the events of a shop that never closes, for the demo. Every reading yields the
// same events with the same sequence numbers.
//
// Events before firstDay come from [Dataset.Events]. From firstDay on, each day's orders are
// spread evenly over the whole day, the first at midnight, so that the shop sells at any hour.
// After the given number of weeks, the orders of those weeks repeat forever under new IDs.
func (d *Dataset) Endless(ctx context.Context, firstDay int32, weeks int) iter.Seq2[*footfallv1.Event, error] {
	return func(yield func(*footfallv1.Event, error) bool) {
		cal := behavior.NewCalendar(d.Location)
		days := make([][]*footfallv1.Event, 7*weeks)
		var sequence uint64
		orders := 0
		for ev, err := range d.Events(ctx) {
			if err != nil {
				yield(nil, err)
				return
			}
			i := int(cal.DayOf(ev.GetTime().AsTime()) - firstDay)
			if i >= len(days) {
				break
			}
			if i >= 0 {
				days[i] = append(days[i], ev)
				orders += countOrders(ev)
			} else if sequence = ev.GetSequence(); !yield(ev, nil) {
				return
			}
		}
		if orders == 0 {
			yield(nil, fmt.Errorf("%s has no orders in the %d weeks from %s", d.Name, weeks, behavior.FormatDate(firstDay)))
			return
		}
		for i := 0; ctx.Err() == nil; i++ {
			day := firstDay + int32(i)
			events := copyForRound(days[i%len(days)], i/len(days))
			spreadOrders(events, cal.EndOfDay(day-1), cal.EndOfDay(day))
			for _, ev := range events {
				sequence++
				if ev.Sequence = sequence; !yield(ev, nil) {
					return
				}
			}
		}
		yield(nil, context.Cause(ctx))
	}
}

// copyForRound copies a day's events. After round 0 it copies only the orders, and gives them new
// IDs.
func copyForRound(events []*footfallv1.Event, round int) (copies []*footfallv1.Event) {
	for _, ev := range events {
		if round > 0 && ev.GetPurchase() == nil {
			continue
		}
		ev = proto.CloneOf(ev)
		if round > 0 {
			suffix := fmt.Sprint("-", round+1)
			ev.EventId += suffix
			if p := ev.GetPurchase(); p.GetBasketId() != "" {
				p.BasketId += suffix
			}
		}
		copies = append(copies, ev)
	}
	return copies
}

// spreadOrders gives orders evenly spaced times from start up to end. Other events get the time of
// the preceding order, which keeps a redeemed coupon with its order.
func spreadOrders(events []*footfallv1.Event, start, end time.Time) {
	interval := end.Sub(start) / time.Duration(max(1, countOrders(events...)))
	at, next := start, start
	for _, ev := range events {
		if ev.GetPurchase() != nil {
			at, next = next, next.Add(interval)
		}
		ev.Time = timestamppb.New(at.Truncate(time.Second))
	}
}

func countOrders(events ...*footfallv1.Event) (n int) {
	for _, ev := range events {
		if ev.GetPurchase() != nil {
			n++
		}
	}
	return n
}

// EndlessUntil returns the events of [Dataset.Endless] up to lastDay as a data set. It reads them
// once to count them.
func (d *Dataset) EndlessUntil(ctx context.Context, firstDay int32, weeks int, lastDay int32) (*Dataset, error) {
	end := behavior.NewCalendar(d.Location).EndOfDay(lastDay)
	// Shift stays 0, because the events are shifted already.
	part := &Dataset{Name: d.Name, Producer: d.Producer, Location: d.Location, Currency: d.Currency, FirstDay: d.FirstDay, LastDay: lastDay}
	part.events = func(ctx context.Context) iter.Seq2[*footfallv1.Event, error] {
		return func(yield func(*footfallv1.Event, error) bool) {
			for ev, err := range d.Endless(ctx, firstDay, weeks) {
				if err == nil && !ev.GetTime().AsTime().Before(end) || !yield(ev, err) {
					return
				}
			}
		}
	}
	for _, err := range part.events(ctx) {
		if err != nil {
			return nil, err
		}
		part.Total++
	}
	return part, nil
}
