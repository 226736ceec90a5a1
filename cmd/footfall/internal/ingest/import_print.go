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
	"footfall/cmd/footfall/internal/products"
	"footfall/internal/imports"
	"footfall/messages/footfallv1"
)

const (
	// maxListed is the number of orders of a list that the output shows.
	maxListed = 5
	// maxReasonColumns is the number of reasons up to which each has a column in the closing table.
	maxReasonColumns = 6
	zero             = "0.00"
)

// printColumns prints the meaning of each column, and how the rows are read.
func printColumns(app *cli.App, p *imports.Preview) error {
	read := "with these columns"
	if p.Mapping != "" {
		read = "as an export of " + p.Mapping
	} else if p.Kind != imports.Orders {
		read = "as " + string(p.Kind)
	}
	fmt.Fprintf(app.Out, "%s: %s, read %s\n\n", strings.Join(p.Files, ", "), format.Plural(int(p.Rows), "row"), read)
	columns := []string{"column", "meaning", "for example"}
	if p.Kind == imports.Products {
		columns = []string{"column", "field"}
	}
	t := format.NewTable(columns...)
	var unused []string
	for _, u := range p.Columns {
		if u.As == "" {
			unused = append(unused, format.Printable(u.Column))
		} else {
			t.AppendRow(table.Row{format.Printable(u.Column), u.As, format.Printable(u.Example)}[:len(columns)])
		}
	}
	if err := app.PrintTable(t); err != nil {
		return err
	}
	if len(unused) > 0 {
		fmt.Fprintf(app.Out, "Not used: %s\n", strings.Join(unused, ", "))
	}
	printSentences(app, "What the values show", p.Evidence)
	printSentences(app, "How the rows are read", p.Decisions)
	return nil
}

func printSentences(app *cli.App, heading string, sentences []string) {
	if len(sentences) > 0 {
		app.PrintHeading(heading)
	}
	for _, s := range sentences {
		fmt.Fprintf(app.Out, "- %s\n", format.Printable(s))
	}
}

func printWarnings(app *cli.App, p *imports.Preview) { printSentences(app, "Warnings", p.Warnings) }

func printDoubt(app *cli.App, p *imports.Preview, n int) error {
	d := &p.Doubts[n]
	app.PrintHeading("Question: " + format.Printable(d.Question))
	if d.Evidence != "" {
		fmt.Fprintln(app.Out, format.Printable(d.Evidence))
	}
	t := format.NewTable(">", ">orders", ">revenue "+p.Currency, "reading")
	for k, r := range d.Readings {
		orders := ""
		if r.Revenue != "" {
			orders = format.Count(r.Orders)
		}
		t.AppendRow(table.Row{k + 1, orders, r.Revenue, format.Printable(r.Text)})
	}
	return app.PrintTable(t)
}

func printPreview(app *cli.App, p *imports.Preview) error {
	for _, printPart := range []func(*cli.App, *imports.Preview) error{printColumns, printExamples, printTotals, printSkipped, printComparison} {
		if err := printPart(app, p); err != nil {
			return err
		}
	}
	printWarnings(app, p)
	return nil
}

func printExamples(app *cli.App, p *imports.Preview) error {
	if len(p.ProductExamples) > 0 {
		app.PrintHeading("Some of the products")
		some := make([]*footfallv1.Product, len(p.ProductExamples))
		for n, e := range p.ProductExamples {
			some[n] = &footfallv1.Product{
				ProductId: e.ID, Name: e.Name, Department: e.Department, Category: e.Category, Brand: e.Brand, ExcludeFromRecommendations: e.Excluded,
			}
		}
		return products.Print(app, some)
	}
	if len(p.Examples) == 0 {
		return nil
	}
	app.PrintHeading("Some of the orders")
	t := format.NewTable("order", "time", "customer", ">lines", ">"+p.Currency, ">refunded", "")
	for _, e := range p.Examples {
		note, lines, refunded := "", format.Count(e.Lines), ""
		if e.Cancelled {
			note = "cancelled"
		}
		if e.Lines == 0 {
			lines = ""
		}
		if e.Refunded != zero {
			refunded = e.Refunded
		}
		t.AppendRow(table.Row{e.Order, e.Time, e.Customer, lines, e.Amount, refunded, note})
	}
	return app.PrintTable(t)
}

// counted is a number of things with their noun.
type counted struct {
	n    int64
	noun string
}

// listCounts joins the numbers that are not 0.
func listCounts(describe func(counted) string, all ...counted) string {
	var parts []string
	for _, c := range all {
		if c.n > 0 {
			parts = append(parts, describe(c))
		}
	}
	return strings.Join(parts, ", ")
}

func asPlural(c counted) string { return format.Plural(int(c.n), c.noun) }
func asState(c counted) string  { return format.Count(c.n) + " " + c.noun }

func printTotals(app *cli.App, p *imports.Preview) error {
	app.PrintHeading("Together")
	customers := format.Plural(int(p.Customers), "customer")
	if p.Customers+p.OnlyCancelled == 0 && p.Events > 0 {
		customers = "more than four million customers"
	}
	if p.Kind == imports.Customers {
		fmt.Fprintln(app.Out, customers)
	} else if sales := listCounts(asPlural, counted{p.Orders, "order"}, counted{p.Refunds, "refund"}, counted{p.Views, "view"}, counted{p.Carts, "cart event"}); sales != "" {
		if n := strings.LastIndex(sales, ", "); n >= 0 {
			sales = sales[:n] + " and " + sales[n+2:]
		}
		fmt.Fprintf(app.Out, "%s of %s, %s to %s\n", sales, customers, p.First, p.Last)
	}
	if p.Orders+p.Refunds > 0 {
		fmt.Fprintf(app.Out, "%s of sales, %s of refunds, %s skipped\n", strings.TrimSpace(p.Total.Revenue+" "+p.Currency), p.Total.Refunded, p.Total.Skipped)
	}
	if p.ShiftDays > 0 {
		fmt.Fprintf(app.Out, "These orders are old. They move by %s, as if the files were from today.\n", format.Plural(p.ShiftDays/7, "week"))
		fmt.Fprintln(app.Out, "So do not import a newer file into this node: start the demo with it.")
	}
	if p.Cancelled > 0 {
		fmt.Fprintf(app.Out, "%s cancelled\n", format.Plural(int(p.Cancelled), "order"))
		if p.OnlyCancelled > 0 {
			fmt.Fprintf(app.Out, "%s had only cancelled orders; lists have them with 0 orders\n", format.Plural(int(p.OnlyCancelled), "more customer"))
		}
	}
	if settings := listCounts(asPlural, counted{p.Profiles, "profile"}, counted{p.Consents, "consent"}); settings != "" {
		fmt.Fprintln(app.Out, settings)
	}
	if p.Products > 0 || p.Kind == imports.Products {
		fmt.Fprint(app.Out, format.Plural(p.Products, "product"))
		if c := p.Catalogue; c != nil {
			fmt.Fprintf(app.Out, ": %s new, %s changed, %s unchanged", format.Count(c.New), format.Count(c.Changed), format.Count(c.Unchanged))
			if c.Others > 0 {
				fmt.Fprintf(app.Out, "; the catalogue keeps its %s", format.Plural(c.Others, "other product"))
			}
		}
		fmt.Fprintln(app.Out)
	}
	return nil
}

func printSkipped(app *cli.App, p *imports.Preview) error {
	if len(p.Skipped) == 0 {
		return nil
	}
	fmt.Fprintln(app.Out)
	t := format.NewTable(">skipped rows", "reason", "the first one")
	for _, s := range p.Skipped {
		reason := format.Printable(s.Reason)
		if s.Invalid {
			reason += " (error)"
		}
		t.AppendRow(table.Row{format.Count(s.Rows), reason, fmt.Sprintf("%s:%d", s.File, s.Line)})
	}
	err := app.PrintTable(t)
	if remedy := p.GuestRemedy(); remedy != "" {
		fmt.Fprintln(app.Out, remedy+".")
	}
	return err
}

// printComparison prints what the import would change, unless all orders are new.
func printComparison(app *cli.App, p *imports.Preview) error {
	c := p.Comparison
	if c == nil {
		c = &imports.Comparison{}
	}
	if c.Unchanged+c.Changed.Count+c.Moved.Count+c.Withdrawn.Count+c.Newer.Count+c.Missing.Count == 0 && len(p.Replaces) == 0 {
		return nil
	}
	app.PrintHeading("Compared with the cluster, as of " + p.AsOf.Format("2006-01-02 15:04 MST"))
	if len(p.Replaces) > 0 {
		fmt.Fprintf(app.Out, "This import replaces an earlier one of the same files (%s): nothing of that stays.\n", strings.Join(p.Replaces, ", "))
	}
	if p.Comparison == nil {
		return nil
	}
	fmt.Fprintln(app.Out, listCounts(asState, counted{c.New, "new"}, counted{c.Unchanged, "unchanged"}, counted{c.Changed.Count, "changed"},
		counted{c.Moved.Count, "moved"}, counted{c.Withdrawn.Count, "withdrawn"}, counted{c.Newer.Count, "newer in the cluster"},
		counted{c.Missing.Count, "only in the cluster"}))
	if c.New > 0 {
		fmt.Fprintln(app.Out, "Orders of erased customers count as new here, but the cluster will refuse them.")
	}
	return printOrders(app, namedList{"changed", &c.Changed}, namedList{"moved", &c.Moved}, namedList{"withdrawn", &c.Withdrawn})
}

type namedList struct {
	name string
	*imports.OrderList
}

// printOrders prints the first orders of some lists in one table.
func printOrders(app *cli.App, lists ...namedList) error {
	columns := []string{"", "order", "time", "customer", "in the cluster", "in the files"}
	from := 0
	if len(lists) == 1 {
		from = 1
	}
	t := format.NewTable(columns[from:]...)
	for _, l := range lists {
		for _, d := range l.First[:min(len(l.First), maxListed)] {
			t.AppendRow(table.Row{l.name, d.Order, d.Time, d.Customer, d.Cluster, d.File}[from:])
		}
		if l.Count > maxListed {
			t.AppendRow(table.Row{l.name, "…", format.Count(l.Count-maxListed) + " more", "", "", ""}[from:])
		}
	}
	if t.Length() == 0 {
		return nil
	}
	return app.PrintTable(t)
}

// describeOutcomes summarizes the outcomes of the events. A held refund or void counts as new,
// because its order usually follows at once.
func describeOutcomes(outcomes map[string]int64) string {
	rest := maps.Clone(outcomes)
	take := func(noun string, outcomes ...behavior.Outcome) counted {
		c := counted{noun: noun}
		for _, o := range outcomes {
			c.n += rest[o.String()]
			delete(rest, o.String())
		}
		return c
	}
	all := []counted{take("new", behavior.Applied, behavior.Held, behavior.Redirected), take("known before", behavior.Repeated), take("corrected", behavior.Corrected)}
	for _, outcome := range slices.Sorted(maps.Keys(rest)) {
		all = append(all, counted{rest[outcome], outcome})
	}
	return listCounts(asState, all...)
}

// PrintImportResult prints the outcomes, the closing table, the orders that still differ, and the
// customers who are about to leave.
func PrintImportResult(app *cli.App, r *ImportResult) error {
	if r.Kind == imports.Products {
		_, err := fmt.Fprintf(app.Out, "\nImported %s; the catalogue has %s.\n", format.Plural(r.Products, "product"), format.Count(r.CatalogueSize))
		return err
	}
	app.PrintHeading("Imported")
	took := ""
	if r.Seconds >= 1 {
		took = fmt.Sprintf(" in %s (%s/s)", format.Duration(time.Duration(r.Seconds*float64(time.Second))), format.Rate(float64(r.Sent)/r.Seconds))
	}
	if r.Sent == 0 {
		fmt.Fprintln(app.Out, "No event was sent: nothing has changed.")
	} else {
		fmt.Fprintf(app.Out, "%s%s: %s\n", format.Plural(int(r.Sent), "event"), took, describeOutcomes(r.Outcomes))
	}
	for _, f := range r.Refused {
		fmt.Fprintf(app.Out, "%s refused: %s\n", format.Plural(int(f.Events), "event"), f.Reason)
	}
	if c := r.Comparison; c != nil && c.Erased > 0 {
		fmt.Fprintf(app.Out, "Not imported: %s of erased customers.\n", format.Plural(int(c.Erased), "order"))
	}
	for _, note := range r.Notes {
		fmt.Fprintln(app.Out, format.Printable(note))
	}
	if r.SkippedFile != "" {
		fmt.Fprintf(app.Out, "The skipped rows are in %s, each with its reason.\n", r.SkippedFile)
	}
	if r.DifferencesFile != "" {
		fmt.Fprintf(app.Out, "All orders that differ are in %s.\n", r.DifferencesFile)
	}
	if r.UndoCommand != "" {
		fmt.Fprintf(app.Out, "To take this import back: %s\n", r.UndoCommand)
	}
	var err error
	if r.Closing != nil {
		err = printClosing(app, r)
	} else if r.Orders+r.Refunds > 0 {
		err = printMonths(app, &r.Preview)
	}
	if err != nil {
		return err
	}
	return PrintShop(app, r.Shop, r.Currency)
}

// printMonths prints the money of the files, for a token that may not read it back.
func printMonths(app *cli.App, p *imports.Preview) error {
	app.PrintHeading("Revenue by month in the files; not compared with the cluster, because the token lacks the role read")
	t := format.NewTable("month", ">orders", ">sales", ">refunds", ">skipped")
	row := func(m *imports.Month) table.Row {
		return table.Row{m.Month, format.Count(m.Orders), m.Revenue, m.Refunded, m.Skipped}
	}
	for _, m := range p.Months {
		t.AppendRow(row(&m))
	}
	if len(p.Months) > 1 {
		t.AppendFooter(row(&p.Total))
	}
	return app.PrintTable(t)
}

// closingColumn is a column of amounts in the closing table.
type closingColumn struct {
	heading string
	value   func(*imports.Balance) string
}

// reasonColumns returns a numbered column for each reason of a kind, or one column for all if they
// are many. It adds the reasons to the legend.
func reasonColumns(c *imports.Closing, all closingColumn, partsOf func(*imports.Balance) []imports.Part, legend *[]string) (columns []closingColumn) {
	var reasons []string
	for _, m := range c.Months {
		for _, p := range partsOf(&m) {
			reasons = append(reasons, p.Reason)
		}
	}
	slices.Sort(reasons)
	reasons = slices.Compact(reasons)
	for _, reason := range reasons {
		column := closingColumn{fmt.Sprintf("%s (%d)", all.heading, len(*legend)+1), func(b *imports.Balance) string {
			if n := slices.IndexFunc(partsOf(b), func(p imports.Part) bool { return p.Reason == reason }); n >= 0 {
				return partsOf(b)[n].Amount
			}
			return zero
		}}
		*legend = append(*legend, fmt.Sprintf("%s: %s, %s", column.heading, column.value(&c.Total), format.Printable(reason)))
		columns = append(columns, column)
	}
	if len(reasons) > maxReasonColumns {
		return []closingColumn{all}
	}
	return columns
}

func printClosing(app *cli.App, r *ImportResult) error {
	c := r.Closing
	app.PrintHeading("Revenue by month in " + r.Currency + ", read back from the cluster")
	columns := []closingColumn{{"orders", func(b *imports.Balance) string { return format.Count(b.Orders) }}}
	if c.Total.Refunds != zero {
		columns = append(columns, closingColumn{"sales", func(b *imports.Balance) string { return b.Sales }},
			closingColumn{"refunds", func(b *imports.Balance) string { return b.Refunds }})
	}
	columns = append(columns, closingColumn{"counted", func(b *imports.Balance) string { return b.Counted }})
	var legend []string
	columns = append(columns, reasonColumns(c, closingColumn{"+ skipped", func(b *imports.Balance) string { return b.Skipped }},
		func(b *imports.Balance) []imports.Part { return b.SkippedBy }, &legend)...)
	if c.Total.Held != zero {
		columns = append(columns, closingColumn{"+ held", func(b *imports.Balance) string { return b.Held }})
	}
	columns = append(columns, reasonColumns(c, closingColumn{"+ other", func(b *imports.Balance) string { return b.Difference }},
		func(b *imports.Balance) []imports.Part { return b.DifferenceBy }, &legend)...)
	columns = append(columns, closingColumn{"= files", func(b *imports.Balance) string { return b.File }})

	headings := []string{"month"}
	for _, column := range columns {
		headings = append(headings, ">"+column.heading)
	}
	t := format.NewTable(headings...)
	row := func(b *imports.Balance) table.Row {
		cells := table.Row{b.Month}
		for _, column := range columns {
			cells = append(cells, column.value(b))
		}
		return cells
	}
	for _, m := range c.Months {
		t.AppendRow(row(&m))
	}
	if len(c.Months) > 1 {
		t.AppendFooter(row(&c.Total))
	}
	if err := app.PrintTable(t); err != nil {
		return err
	}
	for _, line := range legend {
		fmt.Fprintln(app.Out, strings.TrimPrefix(line, "+ "))
	}
	if n := r.Comparison.OtherStores; n > 0 {
		fmt.Fprintf(app.Out, "The table leaves out %s of stores that the files lack.\n", format.Plural(int(n), "order"))
	}
	return printRemaining(app, r)
}

// printRemaining prints the orders in which the cluster still differs from the files.
func printRemaining(app *cli.App, r *ImportResult) error {
	for _, l := range []struct {
		*imports.OrderList
		noun, heading, advice, command string
	}{
		{&r.Closing.Held, "refund", "Held: no order of the customer is left for %s (%s)", "They count once their orders are imported.", ""},
		{
			&r.Comparison.Missing, "order", "The files lack %s (%s) that the cluster has in these days",
			"They still count. If the files are complete and these orders were deleted in the shop, withdraw them:", r.WithdrawCommand,
		},
		{
			&r.Comparison.Newer, "order", "Not changed: the cluster has a newer version of %s (%s)",
			"The files count as of " + r.AsOf.Format("2006-01-02 15:04 MST") + ". If they are right, override the newer versions:", r.OverrideCommand,
		},
		{&r.Closing.Unexplained, "order", "Unexplained: the cluster differs in %s (%s)", "", ""},
	} {
		if l.Count == 0 {
			continue
		}
		app.PrintHeading(fmt.Sprintf(l.heading, format.Plural(int(l.Count), l.noun), l.Amount))
		if err := printOrders(app, namedList{"", l.OrderList}); err != nil {
			return err
		}
		if l.command != "" {
			fmt.Fprintf(app.Out, "%s\n  %s\n", l.advice, l.command)
		} else if strings.HasSuffix(l.advice, ".") {
			fmt.Fprintln(app.Out, l.advice)
		}
	}
	return nil
}
