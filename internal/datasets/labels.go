package datasets

import (
	"cmp"
	"context"
	"fmt"
	"iter"
	"maps"
	"slices"
	"time"

	"footfall/actors/audiences/expression"
	"footfall/actors/fold"
	"footfall/behavior"
	"footfall/messages/footfallv1"
)

// Labels holds each customer's outcomes after any point in time, for training and evaluating
// models. It is immutable and safe for concurrent use.
type Labels struct {
	loc       *time.Location
	end       time.Time
	customers map[string]*activity
}

// activity holds the times of a customer's events, in Unix milliseconds, sorted.
type activity struct {
	purchases, redemptions []int64
	// paid is the amount of each purchase, in ten-thousandths.
	paid      []int64
	campaigns []campaignTime
}

type campaignTime struct{ received, ends int64 }

// Outcome is one customer's activity in a period (t, t+days]. Days are local calendar days: t+7 is
// the same time of day one week later.
type Outcome struct {
	// Covered is set if the data cover the period. Otherwise the outcome is unknown.
	Covered bool
	// Purchased is set if there is a purchase. NextOrder is the value of the first one, in
	// ten-thousandths.
	Purchased bool
	NextOrder int64
	// Redeemed is set if the customer redeems a coupon. It is meaningful only with CampaignActive:
	// at t the customer had received a campaign that had not ended.
	Redeemed, CampaignActive bool
}

// Folded has the customers of a stream of events at its end.
type Folded struct {
	// Customers has the histories by visible ID, without guests.
	Customers map[string]behavior.History
	// Events has the events that expression features read beside the histories, by visible ID and in
	// order of time.
	Events map[string][]*footfallv1.Event
	// FirstDay and LastDay are the days of the oldest and the newest event; 0 without events.
	FirstDay, LastDay int32
}

// FoldEvents folds events as a node does. An invalid event is an error, because a node would refuse
// it, and training data must not silently differ from production. features may be nil.
func FoldEvents(ctx context.Context, events iter.Seq2[*footfallv1.Event, error], loc *time.Location, currency string, features *expression.Features) (*Folded, error) {
	memory, err := fold.NewMemory(loc, currency)
	if err != nil {
		return nil, err
	}
	var journal fold.Journal
	if features.ReadsEvents() {
		if journal, err = memory.KeepJournal(features.CustomNames(), features.Reads); err != nil {
			return nil, fmt.Errorf("the custom events of the features: %w", err)
		}
	}
	out, cal, n := &Folded{}, behavior.NewCalendar(loc), 0
	for ev, err := range events {
		if err := cmp.Or(err, ctx.Err()); err != nil {
			return nil, err
		}
		n++
		if err := memory.Apply(ev); err != nil {
			return nil, fmt.Errorf("event %d (%s of customer %s): %w", n, ev.GetEventId(), ev.GetCustomerId(), err)
		}
		day := cal.DayOf(ev.GetTime().AsTime())
		out.FirstDay, out.LastDay = min(day, cmp.Or(out.FirstDay, day)), max(day, out.LastDay)
	}
	out.Customers = maps.Collect(memory.Customers())
	out.Events = journal.ByPerson(func(id string) (string, bool) {
		rec := memory.Record(id)
		return cmp.Or(rec.KnownAs(), id), fold.IsCustomer(id, rec)
	})
	return out, nil
}

// NewLabels folds the whole data set. Only orders that count at its end are outcomes.
func NewLabels(ctx context.Context, d *Dataset) (*Labels, error) {
	folded, err := FoldEvents(ctx, d.Events(ctx), d.Location, d.Currency, nil)
	if err != nil {
		return nil, err
	}
	return folded.Labels(d), nil
}

// Labels returns the labels of a data set whose events f has folded.
func (f *Folded) Labels(d *Dataset) *Labels {
	l := &Labels{loc: d.Location, customers: map[string]*activity{}, end: behavior.NewCalendar(d.Location).EndOfDay(d.LastDay)}
	var orders []behavior.Order
	for id, h := range f.Customers {
		c := &activity{redemptions: slices.Collect(h.Record.Redemptions)}
		l.customers[id] = c
		orders = h.Orders(orders[:0])
		slices.SortFunc(orders, behavior.CompareOrders)
		for i := range orders {
			if o := &orders[i]; o.Counts() {
				c.purchases, c.paid = append(c.purchases, o.Time), append(c.paid, o.Paid-o.Repaid)
			}
		}
		for k := range h.Record.Campaigns {
			c.campaigns = append(c.campaigns, campaignTime{k.Received, cmp.Or(k.Ends, l.end.UnixMilli())})
		}
	}
	return l
}

// After returns what a customer did in some days after t.
func (l *Labels) After(customer string, t time.Time, days int32) Outcome {
	end := t.In(l.loc).AddDate(0, 0, int(days))
	o := Outcome{Covered: end.Before(l.end)}
	c := l.customers[customer]
	if c == nil {
		return o
	}
	at := t.UnixMilli()
	if i, _ := slices.BinarySearch(c.purchases, at+1); i < len(c.purchases) && c.purchases[i] <= end.UnixMilli() {
		o.Purchased, o.NextOrder = true, c.paid[i]
	}
	o.Redeemed = within(c.redemptions, at, end.UnixMilli())
	o.CampaignActive = slices.ContainsFunc(c.campaigns, func(k campaignTime) bool { return k.received <= at && at <= k.ends })
	return o
}

// Purchased reports whether the customer had a purchase up to t.
func (l *Labels) Purchased(customer string, t time.Time) bool {
	c := l.customers[customer]
	return c != nil && len(c.purchases) > 0 && c.purchases[0] <= t.UnixMilli()
}

// Customers returns the IDs of all customers, sorted.
func (l *Labels) Customers() []string {
	ids := make([]string, 0, len(l.customers))
	for id := range l.customers {
		ids = append(ids, id)
	}
	slices.Sort(ids)
	return ids
}

// within reports whether one of the sorted times is in (from, to].
func within(times []int64, from, to int64) bool {
	i, _ := slices.BinarySearch(times, from+1)
	return i < len(times) && times[i] <= to
}
