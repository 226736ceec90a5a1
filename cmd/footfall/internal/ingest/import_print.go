package ingest

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/jedib0t/go-pretty/v6/table"

	"footfall/behavior"
	"footfall/cmd/footfall/internal/cli"
	"footfall/cmd/footfall/internal/format"
	"footfall/internal/datasets/orders"
	"footfall/messages"
)

// preview describes an import before it runs. The final output includes it.
type preview struct {
	Files     []string     `json:"files"`
	Mapping   string       `json:"mapping,omitempty"`
	Columns   []orders.Use `json:"columns"`
	Decisions []string     `json:"decisions"`

	Rows      int64 `json:"rows"`
	Orders    int64 `json:"orders"`
	Refunds   int64 `json:"refunds"`
	Cancelled int64 `json:"cancelled"`
	// Customers have an order or a refund, and OnlyCancelled counts others, all of whose orders
	// were cancelled. Both are 0 if there are more than four million.
	Customers     int64  `json:"customers"`
	OnlyCancelled int64  `json:"customers_only_cancelled"`
	First         string `json:"first_day"`
	Last          string `json:"last_day"`
	// ShiftDays is by how many days the orders are moved. All dates here are unshifted.
	ShiftDays int    `json:"shift_days,omitempty"`
	Currency  string `json:"currency"`
	// Months has the revenue, and Total its sum.
	Months   []month        `json:"months"`
	Total    month          `json:"total"`
	Skipped  []orders.Skip  `json:"skipped"`
	Examples []exampleOrder `json:"examples"`
}

// month is the revenue of a month. Amounts are decimals.
type month struct {
	Month      string `json:"month"`
	Orders     int64  `json:"orders"`
	Revenue    string `json:"revenue"`
	Refunded   string `json:"refunded"`
	NoCustomer string `json:"no_customer"`
}

// exampleOrder is a converted order.
type exampleOrder struct {
	Order     string `json:"order"`
	Customer  string `json:"customer_id"`
	Time      string `json:"time"`
	Lines     int    `json:"lines"`
	Amount    string `json:"amount"`
	Refunded  string `json:"refunded"`
	Cancelled bool   `json:"cancelled"`
}

// ImportResult is the output of 'footfall import'.
type ImportResult struct {
	preview
	// Outcomes counts the events by outcome.
	Outcomes map[string]int64 `json:"outcomes"`
	// Refused counts the events that the node rejected, by reason.
	Refused []refusal `json:"refused,omitempty"`
	// Errors counts the unreadable rows and the refused events.
	Errors      int64        `json:"errors"`
	SkippedFile string       `json:"skipped_file,omitempty"`
	Seconds     float64      `json:"seconds"`
	Shop        *ShopSummary `json:"shop,omitempty"`
}

type refusal struct {
	Reason string `json:"reason"`
	Events int64  `json:"events"`
}

func (i *Importer) preview() preview {
	h := i.History
	p := preview{
		Files: i.Files, Mapping: i.Mapping.Name, Columns: i.Mapping.Uses(i.Table, i.Sample),
		Decisions: i.Mapping.Decisions(i.Table, i.Sample, h.Location, h.Currency),
		Rows:      h.Rows, Orders: h.Orders, Refunds: h.Refunds, Cancelled: h.Cancelled, Customers: h.Customers, OnlyCancelled: h.OnlyCancelled, ShiftDays: i.Shift,
		Currency: h.Currency, Months: []month{}, Skipped: h.Skipped, Examples: []exampleOrder{},
	}
	if !h.First.IsZero() {
		p.First, p.Last = h.First.In(h.Location).Format(time.DateOnly), h.Last.In(h.Location).Format(time.DateOnly)
	}
	if p.Skipped == nil {
		p.Skipped = []orders.Skip{}
	}
	total := orders.Month{Month: "total"}
	for _, m := range h.Months {
		p.Months = append(p.Months, monthOf(&m))
		total.Orders, total.Revenue, total.Refunded, total.NoCustomer = total.Orders+m.Orders, total.Revenue+m.Revenue, total.Refunded+m.Refunded, total.NoCustomer+m.NoCustomer
	}
	p.Total = monthOf(&total)
	for _, e := range h.Examples {
		p.Examples = append(p.Examples, exampleOrder{
			Order: e.Event.GetEventId(), Customer: e.Event.GetCustomerId(), Time: e.Event.GetTime().AsTime().In(h.Location).Format("2006-01-02 15:04"),
			Lines: len(e.Event.GetPurchase().GetLines()), Amount: messages.FormatMoney(e.Paid), Refunded: messages.FormatMoney(e.Refunded), Cancelled: e.Cancelled,
		})
	}
	return p
}

func monthOf(m *orders.Month) month {
	return month{m.Month, m.Orders, messages.FormatMoney(m.Revenue), messages.FormatMoney(m.Refunded), messages.FormatMoney(m.NoCustomer)}
}

func (i *Importer) printPreview() error {
	p := i.preview()
	read := "with these columns"
	if p.Mapping != "" {
		read = "as an export of " + p.Mapping
	}
	fmt.Fprintf(i.Out, "%s: %s, read %s\n\n", strings.Join(p.Files, ", "), format.Plural(int(p.Rows), "row"), read)
	t := format.NewTable("column", "meaning", "for example")
	unused := []string{}
	for _, u := range p.Columns {
		if u.As == "" {
			unused = append(unused, u.Column)
			continue
		}
		t.AppendRow(table.Row{u.Column, u.As, u.Example})
	}
	if err := i.PrintTable(t); err != nil {
		return err
	}
	if len(unused) > 0 {
		fmt.Fprintf(i.Out, "Not used: %s\n", strings.Join(unused, ", "))
	}

	i.PrintHeading("How the rows are read")
	for _, d := range p.Decisions {
		fmt.Fprintf(i.Out, "- %s\n", d)
	}
	if len(p.Examples) > 0 {
		i.PrintHeading("Some of the orders")
		t = format.NewTable("order", "time", "customer", ">lines", ">"+p.Currency, ">refunded", "")
		for _, e := range p.Examples {
			note, lines, refunded := "", format.Count(e.Lines), ""
			if e.Cancelled {
				note = "cancelled"
			}
			if e.Lines == 0 {
				lines = ""
			}
			if e.Refunded != "0.00" {
				refunded = e.Refunded
			}
			t.AppendRow(table.Row{e.Order, e.Time, e.Customer, lines, e.Amount, refunded, note})
		}
		if err := i.PrintTable(t); err != nil {
			return err
		}
	}
	i.PrintHeading("Together")
	if p.First != "" {
		summary := format.Plural(int(p.Orders), "order")
		if p.Refunds > 0 {
			summary += " and " + format.Plural(int(p.Refunds), "refund")
		}
		fmt.Fprintf(i.Out, "%s of %s, %s to %s\n", summary, i.describeCustomers(&p), p.First, p.Last)
	}
	if p.ShiftDays > 0 {
		fmt.Fprintf(i.Out, "These orders are old. They move by %s, as if the files were from today.\n", format.Plural(p.ShiftDays/7, "week"))
		fmt.Fprintln(i.Out, "So do not import a newer file into this node: start the demo with it.")
	}
	if p.Cancelled > 0 {
		fmt.Fprintf(i.Out, "%s cancelled\n", format.Plural(int(p.Cancelled), "order"))
		if p.OnlyCancelled > 0 {
			fmt.Fprintf(i.Out, "%s had only cancelled orders; lists have them with 0 orders\n", format.Plural(int(p.OnlyCancelled), "more customer"))
		}
	}
	return i.printSkipped(&p)
}

func (i *Importer) describeCustomers(p *preview) string {
	if p.Customers == 0 {
		return "more than four million customers"
	}
	return format.Plural(int(p.Customers), "customer")
}

func (i *Importer) printSkipped(p *preview) error {
	if len(p.Skipped) == 0 {
		return nil
	}
	fmt.Fprintln(i.Out)
	t := format.NewTable(">skipped rows", "reason", "the first one")
	for _, s := range p.Skipped {
		reason := s.Reason
		if s.Invalid {
			reason += " (error)"
		}
		t.AppendRow(table.Row{format.Count(s.Rows), reason, fmt.Sprintf("%s:%d", s.File, s.Line)})
	}
	return i.PrintTable(t)
}

// describeOutcomes summarizes the outcomes of the events. A held refund or void counts as new,
// because its order usually follows at once.
func describeOutcomes(outcomes map[string]int64) string {
	rest := maps.Clone(outcomes)
	var parts []string
	for _, x := range []struct {
		text     string
		outcomes []behavior.Outcome
	}{
		{"new", []behavior.Outcome{behavior.Applied, behavior.Held, behavior.Redirected}},
		{"known before", []behavior.Outcome{behavior.Repeated}},
		{"corrected", []behavior.Outcome{behavior.Corrected}},
	} {
		n := int64(0)
		for _, o := range x.outcomes {
			n += rest[o.String()]
			delete(rest, o.String())
		}
		if n > 0 {
			parts = append(parts, format.Count(n)+" "+x.text)
		}
	}
	for _, outcome := range slices.Sorted(maps.Keys(rest)) {
		parts = append(parts, format.Count(rest[outcome])+" "+outcome)
	}
	return strings.Join(parts, ", ")
}

// PrintImportResult prints the outcomes, the revenue by month and the customers who are about to
// leave.
func PrintImportResult(app *cli.App, r *ImportResult) error {
	app.PrintHeading("Imported")
	total := int64(0)
	for _, n := range r.Outcomes {
		total += n
	}
	took := ""
	if r.Seconds >= 1 {
		took = fmt.Sprintf(" in %s (%s/s)", format.Duration(time.Duration(r.Seconds*float64(time.Second))), format.Rate(float64(total)/r.Seconds))
	}
	fmt.Fprintf(app.Out, "%s%s: %s\n", format.Plural(int(total), "event"), took, describeOutcomes(r.Outcomes))
	for _, f := range r.Refused {
		fmt.Fprintf(app.Out, "%s refused: %s\n", format.Plural(int(f.Events), "event"), f.Reason)
	}
	if r.SkippedFile != "" {
		fmt.Fprintf(app.Out, "The skipped rows are in %s, each with its reason.\n", r.SkippedFile)
	}

	app.PrintHeading("Revenue by month, to compare with the books")
	columns := []string{"month", ">orders", ">" + r.Currency, ">refunds"}
	if r.Total.NoCustomer != "0.00" {
		columns = append(columns, ">skipped: no customer")
	}
	t := format.NewTable(columns...)
	row := func(m *month) table.Row {
		return table.Row{m.Month, format.Count(m.Orders), m.Revenue, m.Refunded, m.NoCustomer}[:len(columns)]
	}
	for _, m := range r.Months {
		t.AppendRow(row(&m))
	}
	if len(r.Months) > 1 {
		t.AppendFooter(row(&r.Total))
	}
	if err := app.PrintTable(t); err != nil {
		return err
	}
	return PrintShop(app, r.Shop, r.Currency)
}
