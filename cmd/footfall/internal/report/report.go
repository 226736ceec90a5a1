// Package report implements 'footfall report'.
package report

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"math/big"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/jedib0t/go-pretty/v6/table"
	"github.com/jedib0t/go-pretty/v6/text"
	"github.com/spf13/cobra"
	"golang.org/x/text/currency"
	"google.golang.org/protobuf/types/known/structpb"

	"footfall/cmd/footfall/internal/cli"
	"footfall/cmd/footfall/internal/format"
	"footfall/internal/warehouse/reports"
	"footfall/messages"
	"footfall/messages/footfallv1"
)

// NewCommand returns the command 'footfall report'.
func NewCommand(app *cli.App) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "report",
		Short: "Print a report about all customers",
		Long: `Print a report about all customers, computed from their whole history. With --help, each report
lists its parameters. docs/guides/sales-reports.md and customer-reports.md explain the numbers.`,
		Example: reportExamples,
		RunE:    func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
		Args:    cli.SubcommandsOnly(),
	}
	for _, r := range reports.Shipped() {
		cmd.AddCommand(newReportCommand(app, r))
	}
	return cmd
}

const reportExamples = `  footfall report sales --by month,department
  footfall report sales --by week --compare year --store 7
  footfall report sales --by brand --where 'purchases >= 10'
  footfall report rfm                       # who are the best customers, and who is about to leave?
  footfall report cohorts                   # how many new customers come back?
  footfall report cohorts --output csv > cohorts.csv`

type reportOptions struct {
	showRules bool
	timeout   time.Duration
}

// newReportCommand returns the command of a report, with its parameters as flags.
func newReportCommand(app *cli.App, r *reports.Report) *cobra.Command {
	var opts reportOptions
	cmd := &cobra.Command{
		Use:     r.Name,
		Short:   r.Title,
		Long:    r.Description,
		Example: strings.TrimRight("  footfall report "+r.Name+" "+r.Example, " "),
		Args:    cli.ExactArgs(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			return runReport(cmd, app, r, &opts)
		},
	}
	for _, p := range r.Parameters {
		usage := p.Description
		if len(p.Values) > 0 {
			usage += ": " + strings.Join(p.Values, ", ")
		}
		if p.Required {
			usage += " (required)"
		} else if value := p.DefaultText(); value != "" {
			usage += " (default: " + value + ")"
		}
		cmd.Flags().Var(new(onceValue), flagName(p.Name), usage)
	}
	cmd.Flags().DurationVar(&opts.timeout, "timeout", 5*time.Minute, "how long to wait for the report")
	cmd.Flags().BoolVar(&opts.showRules, "show-rules", false, "also print the rule that selects the customers of each row, for 'footfall customers --where' and audiences")
	return cmd
}

// onceValue is the value of a flag that may be given only once. Otherwise a second brand would
// silently replace the first.
type onceValue struct {
	text string
	set  bool
}

func (v *onceValue) String() string { return v.text }
func (*onceValue) Type() string     { return "string" }

func (v *onceValue) Set(text string) error {
	if v.set {
		return fmt.Errorf("the flag already has the value %q; give it once", v.text)
	}
	*v = onceValue{text, true}
	return nil
}

func runReport(cmd *cobra.Command, app *cli.App, r *reports.Report, opts *reportOptions) error {
	request := &footfallv1.GetReportRequest{Name: r.Name, Parameters: map[string]string{}}
	for _, p := range r.Parameters {
		if f := cmd.Flags().Lookup(flagName(p.Name)); f.Changed {
			request.Parameters[p.Name] = f.Value.String()
		}
	}
	c, err := app.Dial()
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(cmd.Context(), opts.timeout)
	defer cancel()
	slow := time.AfterFunc(3*time.Second, func() {
		if app.IsInteractive(app.Err) {
			fmt.Fprintln(app.Err, "The nodes are writing the latest orders and reading the history…")
		}
	})
	asked := app.Now()
	report, err := c.GetReport(ctx, request)
	slow.Stop()
	if err != nil {
		return err
	}
	err = errors.Join(printReport(app, report, opts.showRules), cli.MissingShardsError(report.GetMissing()))
	if report.GetStale() {
		return errors.Join(err, errors.New("the report is incomplete: try again in a minute, or look for errors of the warehouse in the nodes' logs"))
	}
	if until := report.GetCompleteUntil(); until != nil && asked.Sub(until.AsTime()) >= time.Second {
		fmt.Fprintf(app.Err, "Events of the last %v may be missing: reports include new events within a minute.\n", asked.Sub(until.AsTime()).Round(time.Second))
	}
	return err
}

// flagName returns the flag of a report parameter: --year-ago for year_ago.
func flagName(parameter string) string { return strings.ReplaceAll(parameter, "_", "-") }

func printReport(app *cli.App, r *footfallv1.Report, showRules bool) error {
	switch app.Output {
	case "json":
		return app.PrintJSON(r)
	case "csv":
		csv, err := messages.ReportCSV(r)
		if err == nil {
			_, err = app.Out.Write(csv)
		}
		printNotes(app.Err, r)
		return err
	}
	roundAmounts(r)
	days := r.GetAsOf()
	if from := r.GetParameters()["from"]; from != "" {
		days = from + " to " + days
	}
	fmt.Fprintf(app.Out, "%s, %s\n", r.GetTitle(), days)
	switch {
	case len(r.GetRows()) == 0:
		fmt.Fprintln(app.Out, "No rows.")
	case r.GetGrid() != nil && !showRules:
		fmt.Fprintf(app.Out, "%s\nCells: %s. All columns: --output csv\n", reportGrid(r).Render(), reportColumn(r, r.GetGrid().GetCells()[0]).GetTitle())
	default:
		fmt.Fprintln(app.Out, fitTable(r, showRules, app.Width()))
	}
	printNotes(app.Out, r)
	if gap := messages.ReportGap(r); gap != "" {
		fmt.Fprintln(app.Out, gap)
	}
	return nil
}

// roundAmounts rounds the amounts of a report to the usual decimals of its currency. A refund that
// is spread over line items leaves fractions of a cent.
func roundAmounts(r *footfallv1.Report) {
	decimals := 2
	if unit, err := currency.ParseISO(r.GetCurrency()); err == nil {
		decimals, _ = currency.Standard.Rounding(unit)
	}
	for _, c := range r.GetColumns() {
		for _, row := range r.GetRows() {
			if c.GetType() != string(reports.Amount) {
				break
			}
			if amount, ok := new(big.Rat).SetString(row.GetFields()[c.GetName()].GetStringValue()); ok {
				row.Fields[c.GetName()] = structpb.NewStringValue(amount.FloatString(decimals))
			}
		}
	}
}

func printNotes(w io.Writer, r *footfallv1.Report) {
	for _, note := range r.GetNotes() {
		fmt.Fprintln(w, format.Printable(note))
	}
}

// fitTable renders the rows of a report. If the table is wider than width, it leaves out numbers
// from the right, except main columns, and names them. A width of 0 is no limit, and neither is there
// one for rules, which are too long for any terminal.
func fitTable(r *footfallv1.Report, showRules bool, width int) string {
	columns := slices.DeleteFunc(slices.Clone(r.GetColumns()), func(c *footfallv1.ReportColumn) bool {
		return isEarlier(c) || c.GetType() == string(reports.Where) && !showRules
	})
	rendered := reportTable(r, columns).Render()
	var omitted []string
	for i := len(columns) - 1; i > 0 && !showRules && width > 0 && text.LongestLineLen(rendered) > width; i-- {
		if c := columns[i]; !c.GetMain() && strings.HasPrefix(columnTitle(r, c), ">") {
			omitted = slices.Insert(omitted, 0, c.GetTitle())
			columns = slices.Delete(columns, i, i+1)
			rendered = reportTable(r, columns).Render()
		}
	}
	if omitted != nil {
		rendered += "\n" + text.WrapSoft("No room for: "+strings.Join(omitted, ", ")+".", width) + "\nAll columns: --output csv"
	}
	return rendered
}

// isEarlier reports whether a column has the values of another column for the comparison period.
func isEarlier(c *footfallv1.ReportColumn) bool {
	return c.GetCompares() != "" && strings.HasSuffix(c.GetName(), "_before")
}

// reportTable returns a table with some columns of a report. The values of the comparison period
// are in a second line of each row.
func reportTable(r *footfallv1.Report, columns []*footfallv1.ReportColumn) table.Writer {
	rows := make([]table.Row, len(r.GetRows()))
	titles := make([]string, len(columns))
	for i, c := range columns {
		before := slices.IndexFunc(r.GetColumns(), func(other *footfallv1.ReportColumn) bool {
			return other.GetCompares() == c.GetName() && isEarlier(other)
		})
		width := minTitleWidth
		for k, row := range r.GetRows() {
			cell := reportCell(c, row.GetFields()[c.GetName()])
			if before >= 0 {
				if value := reportCell(c, row.GetFields()[r.GetColumns()[before].GetName()]); value != "" {
					cell += "\nwas " + value
				}
			}
			rows[k] = append(rows[k], cell)
			width = max(width, text.LongestLineLen(cell))
		}
		titles[i] = wrapTitle(columnTitle(r, c), width)
	}
	t := format.NewTable(titles...)
	t.AppendRows(rows)
	return t
}

// minTitleWidth is the width up to which a title stays on one line, however short the values are.
const minTitleWidth = 13

// wrapTitle breaks a title between words, so that it is no wider than its column needs to be.
func wrapTitle(title string, width int) string {
	var lines []string
	for word := range strings.FieldsSeq(title) {
		if last := len(lines) - 1; last >= 0 && len(lines[last])+len(word) < width {
			lines[last] += " " + word
		} else {
			lines = append(lines, word)
		}
	}
	return strings.Join(lines, "\n")
}

// columnTitle returns the title of a column for NewTable: numbers are on the right.
func columnTitle(r *footfallv1.Report, c *footfallv1.ReportColumn) string {
	switch reports.Type(c.GetType()) {
	case reports.Amount:
		return ">" + c.GetTitle() + ", " + r.GetCurrency()
	case reports.Count, reports.Number, reports.Share:
		return ">" + c.GetTitle()
	default:
		return c.GetTitle()
	}
}

func reportColumn(r *footfallv1.Report, name string) *footfallv1.ReportColumn {
	i := slices.IndexFunc(r.GetColumns(), func(c *footfallv1.ReportColumn) bool { return c.GetName() == name })
	return r.GetColumns()[max(i, 0)]
}

// reportGrid returns a table with the first value of each cell of a grid.
func reportGrid(r *footfallv1.Report) table.Writer {
	g := r.GetGrid()
	down, across, shown := reportColumn(r, g.GetRows()), reportColumn(r, g.GetColumns()), reportColumn(r, g.GetCells()[0])
	var rows, columns []string
	cells := map[[2]string]string{}
	for _, row := range r.GetRows() {
		at := [2]string{reportCell(down, row.GetFields()[down.GetName()]), reportCell(across, row.GetFields()[across.GetName()])}
		if !slices.Contains(rows, at[0]) {
			rows = append(rows, at[0])
		}
		if !slices.Contains(columns, at[1]) {
			columns = append(columns, at[1])
		}
		cells[at] = reportCell(shown, row.GetFields()[shown.GetName()])
	}
	titles := []string{down.GetTitle() + " / " + across.GetTitle()}
	for _, c := range columns {
		titles = append(titles, ">"+c)
	}
	t := format.NewTable(titles...)
	for _, down := range rows {
		row := table.Row{down}
		for _, across := range columns {
			row = append(row, cells[[2]string{down, across}])
		}
		t.AppendRow(row)
	}
	return t
}

// reportCell formats a value for people.
func reportCell(c *footfallv1.ReportColumn, v *structpb.Value) string {
	if _, ok := v.GetKind().(*structpb.Value_NumberValue); !ok {
		if whole, _, _ := strings.Cut(v.GetStringValue(), "."); c.GetType() == string(reports.Amount) {
			if n, err := strconv.ParseInt(whole, 10, 64); err == nil && n != 0 { // -0.50 keeps its sign
				return format.Count(n) + v.GetStringValue()[len(whole):]
			}
		}
		if v.GetStringValue() == "" && c.GetIdentifies() != "" && c.GetMain() {
			return "no " + c.GetIdentifies()
		}
		return format.Printable(v.GetStringValue())
	}
	n := v.GetNumberValue()
	switch reports.Type(c.GetType()) {
	case reports.Count:
		return format.Count(int64(n))
	case reports.Number:
		if n == math.Trunc(n) {
			return format.Count(int64(n))
		}
		return format.Value(n)
	case reports.Share:
		return strconv.FormatFloat(100*n, 'f', 1, 64) + "%"
	default:
		return format.Value(n)
	}
}
