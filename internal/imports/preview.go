package imports

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"footfall/internal/datasets"
	"footfall/internal/datasets/input"
	"footfall/internal/datasets/orders"
	"footfall/messages"
)

const minuteLayout = "2006-01-02 15:04"

// shifted moves a time by whole days in the files' time zone.
func (i *Import) shifted(t time.Time, days int) time.Time {
	if days == 0 {
		return t
	}
	return datasets.Shift(timestamppb.New(t), days, i.zone()).AsTime()
}

// describe returns the preview. Its lists are never nil, so that they are arrays in JSON.
func (i *Import) describe() Preview {
	in := i.input
	p := Preview{
		ID: i.id, Kind: Kind(in.Kind), Files: i.options.Files, Mapping: i.mapping.Name,
		Columns: []orders.Use{}, Evidence: append([]string{}, i.mapping.Evidence...), Decisions: []string{},
		Warnings: append([]string{}, in.Warnings...), Doubts: []Doubt{},
		Timezone: i.zone().String(), Currency: i.cluster.GetCurrency(), ShiftDays: i.shift,
		Months: []Month{}, Skipped: []orders.Skip{}, Examples: []Example{},
	}
	if i.problem != nil {
		p.Problem = i.problem.Error()
	}
	for _, d := range i.mapping.Doubts {
		doubt := Doubt{Question: d.Question, Evidence: d.Evidence}
		for _, r := range d.Readings {
			doubt.Readings = append(doubt.Readings, Reading{Text: r.Text, Orders: r.Orders, Revenue: r.Revenue})
		}
		p.Doubts = append(p.Doubts, doubt)
	}
	if p.Kind != Products {
		p.Columns = i.Columns()
	}
	if i.history != nil {
		i.describeEvents(&p)
	}
	i.describeProducts(&p)
	if i.plan != nil {
		p.Comparison = i.plan.summary()
	}
	if i.problem == nil && i.history != nil {
		p.AsOf, p.Replaces = i.asOf.In(i.zone()), i.known.earlier
		p.Warnings = append(p.Warnings, i.warnings()...)
	}
	return p
}

func (i *Import) describeEvents(p *Preview) {
	h := i.history
	if p.Kind == Orders {
		p.Decisions = append(p.Decisions, i.settled.Decisions(i.input.Table, i.input.Sample, h.Location, h.Currency)...)
	}
	p.Warnings, p.Skipped = append(p.Warnings, h.Warnings...), append(p.Skipped, h.Skipped...)
	p.Rows, p.Events, p.Orders, p.Refunds, p.Cancelled = h.Rows, h.Total(), h.Orders, h.Refunds, h.Cancelled
	p.Views, p.Carts, p.Profiles, p.Consents = h.Views, h.Carts, h.Profiles, h.Consents
	p.Customers, p.OnlyCancelled = h.Customers, h.OnlyCancelled
	p.Currency, p.FileCurrency, p.FileTimezone = h.Currency, h.FileCurrency, h.FileTimezone
	if !h.First.IsZero() {
		p.First, p.Last = h.First.In(h.Location).Format(time.DateOnly), h.Last.In(h.Location).Format(time.DateOnly)
	}
	total := orders.Month{Month: totalLabel}
	for _, m := range h.Months {
		p.Months = append(p.Months, monthOf(&m))
		total.Orders, total.Revenue, total.Refunded = total.Orders+m.Orders, total.Revenue+m.Revenue, total.Refunded+m.Refunded
		total.Skipped = slices.Concat(total.Skipped, m.Skipped)
	}
	p.Total = monthOf(&total)
	for _, e := range h.Examples {
		p.Examples = append(p.Examples, Example{
			Order: e.Event.GetEventId(), Customer: e.Event.GetCustomerId(), Time: e.Event.GetTime().AsTime().In(h.Location).Format(minuteLayout),
			Lines: len(e.Event.GetPurchase().GetLines()), Amount: messages.FormatMoney(e.Paid), Refunded: messages.FormatMoney(e.Refunded),
			Cancelled: e.Cancelled,
		})
	}
}

// The labels of rows that are no months.
const (
	totalLabel   = "total"
	undatedLabel = "no date"
)

func monthLabel(m *orders.Month) string {
	if m.Month == "" {
		return undatedLabel
	}
	return m.Month
}

func monthOf(m *orders.Month) Month {
	revenue, refunded := m.File()
	return Month{
		Month: monthLabel(m), Orders: m.Orders, Revenue: messages.FormatMoney(m.Revenue), Refunded: messages.FormatMoney(m.Refunded),
		Skipped: messages.FormatMoney(revenue - m.Revenue - (refunded - m.Refunded)),
	}
}

// warnings returns the warnings about the import's relation to the cluster.
func (i *Import) warnings() (list []string) {
	if i.client != nil && i.cluster == nil {
		list = append(list, "The token lacks the role read, so the files are not compared with the cluster: orders that have moved to another "+
			"customer or are unpaid now stay as they are, and there is no closing table. Times without a zone are in "+i.zone().String()+".")
	}
	if asked := i.options.AsOf.Truncate(time.Millisecond); !asked.IsZero() && asked.Before(i.asOf) {
		list = append(list, fmt.Sprintf("The files count as of %s, as in an earlier import of them. To lower that time, undo that import first.",
			i.asOf.In(i.zone()).Format(minuteLayout)))
	} else if asked.After(i.asOf.Add(time.Minute)) {
		list = append(list, "The given as-of is in the future, so the files count as of now.")
	}
	if h := i.history; i.input.Kind == input.Orders && h.Orders+h.Refunds+h.Views+h.Carts == 0 && len(h.Skipped) > 0 && h.Total() > 0 {
		list = append(list, "The files contain no orders that count as sales"+whySkipped(&Preview{Skipped: h.Skipped})+".")
	}
	if c := i.plan; c != nil && c.outdated.orders > 0 {
		x := &c.outdated
		list = append(list, fmt.Sprintf("The files add %s (%s) to the days of a newer import, %s. If that is an export of the same orders, "+
			"these may be unpaid or deleted by now: import it again afterwards.",
			plural(x.orders, "order"), messages.FormatMoney(x.amount), strings.Join(x.by.GetFiles(), ", ")))
	}
	if len(i.known.earlier) > 0 && i.history.Views+i.history.Carts > 0 {
		list = append(list, "Views and carts of the earlier import of these files cannot be withdrawn.")
	}
	return list
}
