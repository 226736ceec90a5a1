package customers

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/google/renameio/v2"
	"github.com/jedib0t/go-pretty/v6/table"
	"github.com/spf13/cobra"

	"footfall/actors/audiences/expression"
	"footfall/client"
	"footfall/cmd/footfall/internal/cli"
	"footfall/cmd/footfall/internal/format"
	"footfall/messages/footfallv1"
)

// listOptions are the flags of 'footfall customers'.
type listOptions struct {
	where, audience, search, consent string
	order, likelyToBuy, out          string
	columns                          []string
	limit                            int
	guests, excel                    bool
}

// PageSize is the maximum number of customers in one response.
const PageSize = 2000

// NewListCommand returns the command 'footfall customers'.
func NewListCommand(app *cli.App) *cobra.Command {
	var opts listOptions
	cmd := &cobra.Command{
		Use:   "customers",
		Short: "List the customers for whom an expression is true",
		Long: `List the customers for whom an expression is true, on all nodes. An expression may use features,
totals, attributes, scores, the segment and audiences; see docs/reference/expressions.md for all
names.

A column is an expression, the name of an attribute, email, name, last_purchase, audiences or
also_known_as. With --out the file has all customers, or the command fails and writes none.

With --likely-to-buy, list the customers who are most likely to buy a product or from a category,
each with a reason.`,
		Example: `  footfall customers --where 'spend_84 > 200 && since(purchase) > days(30)'
  footfall customers --where 'churn_risk > 0.7' --order spend_84        # the highest spend first
  footfall customers --audience first_order --out new.csv               # all of them, into a file
  footfall customers --columns email,country,spend --consent email --out mail.csv
  footfall customers --search 'example.com'                             # in any ID or attribute
  footfall customers --order 'since(purchase) asc' --limit 5            # the latest buyers
  footfall customers --likely-to-buy category:Coffee --limit 500 --out coffee.csv`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return runList(cmd.Context(), app, &opts)
		},
	}
	cmd.Flags().StringVar(&opts.where, "where", "", "the `EXPRESSION` that is true for the customers; all customers without it")
	cmd.Flags().StringVar(&opts.audience, "audience", "", "only the members of the audience with this `NAME`, guests included")
	cmd.Flags().StringVar(&opts.search, "search", "", "only customers who have each of these `WORDS` in an ID or attribute")
	cmd.Flags().StringVar(&opts.consent, "consent", "", "only customers who consent to this `PURPOSE`, such as email")
	cmd.Flags().StringArrayVar(&opts.columns, "columns", nil, "the `COLUMNS`, separated by commas; without it a summary and the variables of the expressions")
	cmd.Flags().BoolVar(&opts.excel, "excel", false, "write the CSV file so that spreadsheets keep leading zeros and long numbers; not for mail tools")
	cmd.Flags().StringVar(&opts.order, "order", "", "list the customers with the highest value of this `EXPRESSION` first; with \" asc\" at its end the lowest")
	cmd.Flags().StringVar(&opts.likelyToBuy, "likely-to-buy", "", "list the most likely buyers of this `TARGET` first: a product ID, category:NAME, brand:NAME or department:NAME")
	cmd.Flags().IntVar(&opts.limit, "limit", 0, "maximum number of customers (20, with --out all)")
	cmd.Flags().StringVar(&opts.out, "out", "", "write all customers to this `FILE`.csv or .ndjson")
	cmd.Flags().BoolVar(&opts.guests, "guests", false, "include guests")
	return cmd
}

func runList(ctx context.Context, app *cli.App, opts *listOptions) error {
	if opts.limit < 0 {
		return cli.Usagef("--limit must not be negative")
	}
	if opts.order != "" && opts.likelyToBuy != "" {
		return cli.Usagef("--order cannot be combined with --likely-to-buy, which sorts the list")
	}
	c, err := app.Dial()
	if err != nil {
		return err
	}
	if opts.out != "" || opts.excel {
		return Export(ctx, app, c, opts.request(), opts.out, opts.excel)
	}
	return listCustomers(ctx, app, c, opts)
}

func (q *listOptions) request() *footfallv1.ListCustomersRequest {
	return &footfallv1.ListCustomersRequest{
		Where: q.where, Audience: q.audience, Search: q.search, Consent: q.consent, Guests: q.guests,
		Order: q.order, LikelyToBuy: q.likelyToBuy, Columns: q.columns, Limit: uint32(min(q.limit, math.MaxUint32)),
	}
}

// listCustomers prints some customers as a table.
func listCustomers(ctx context.Context, app *cli.App, c *client.Client, q *listOptions) error {
	r := q.request()
	r.Limit, r.Count = uint32(min(cmp.Or(q.limit, 20), PageSize)), true
	list, err := c.ListCustomers(ctx, r)
	if err != nil {
		return err
	}
	PrintWarnings(app, list.GetWarnings())
	if app.Output == "json" {
		return errors.Join(app.PrintJSON(list), cli.MissingShardsError(list.GetMissing()))
	}
	cluster, err := c.GetCluster(ctx, &footfallv1.GetClusterRequest{})
	if err != nil {
		return err
	}
	if len(list.GetCustomers()) > 0 {
		t := q.table(list.GetCustomers(), cluster)
		if len(list.GetColumns()) > 0 {
			t = chosenTable(list)
		}
		if err := app.PrintTable(t); err != nil {
			return err
		}
	}
	summary := format.Plural(int(list.GetTotal()), "customer")
	if n := len(list.GetCustomers()); uint64(n) < list.GetTotal() {
		summary += fmt.Sprintf(", of whom %s are listed; --out FILE.csv writes all", format.Count(n))
	}
	fmt.Fprintln(app.Out, summary)
	return cli.MissingShardsError(list.GetMissing())
}

// table returns a table of customers, with the variables of both expressions.
func (q *listOptions) table(list []*footfallv1.ListedCustomer, cluster *footfallv1.Cluster) table.Writer {
	loc := format.Timezone(cluster)
	variables := slices.DeleteFunc(q.variables(), func(name string) bool {
		return slices.Contains([]string{"purchases", "spend", "spend_84", "segment", "audiences"}, name)
	})
	columns := []string{"Customer", "Last purchase", ">Orders", ">Spend " + cluster.GetCurrency(), ">In 84 days", "Segment", "Audiences"}
	for _, name := range variables {
		columns = append(columns, ">"+name)
	}
	if q.likelyToBuy != "" {
		columns = append(columns, "Why")
	}
	t := format.NewTable(columns...)
	for _, customer := range list {
		last := "never"
		if customer.GetLastPurchase() != nil {
			last = customer.GetLastPurchase().AsTime().In(loc).Format(time.DateOnly)
		}
		row := table.Row{customer.GetCustomerId(), last, format.Count(customer.GetPurchases()), customer.GetSpend(), customer.GetSpend_84(), customer.GetSegment(), strings.Join(customer.GetAudiences(), ", ")}
		for _, name := range variables {
			row = append(row, variableText(customer, name))
		}
		if q.likelyToBuy != "" {
			row = append(row, customer.GetReason())
		}
		t.AppendRow(row)
	}
	return t
}

// variables returns the names of the variables of both expressions.
func (q *listOptions) variables() (out []string) {
	add := func(e *expression.Expression, err error) {
		if err != nil { // the node has validated it; the table only loses some columns
			return
		}
		for _, name := range e.Variables() {
			if !slices.Contains(out, name) {
				out = append(out, name)
			}
		}
	}
	if q.where != "" {
		add(expression.Condition(q.where, expression.AnyModel))
	}
	if q.order != "" {
		add(expression.Column(strings.TrimSuffix(q.order, " asc"), expression.AnyModel))
	}
	return out
}

// variableText returns the value of a variable as text; "" if it is missing.
func variableText(c *footfallv1.ListedCustomer, name string) string {
	if v, ok := c.GetValues()[name]; ok {
		return strconv.FormatFloat(v, 'f', -1, 64)
	}
	return c.GetTexts()[name]
}

// Export writes a whole list of customers to a file, whose extension names its format. With excel,
// spreadsheets keep leading zeros and long numbers. The file appears only when it is complete.
func Export(ctx context.Context, app *cli.App, c *client.Client, list *footfallv1.ListCustomersRequest, path string, excel bool) error {
	r := &footfallv1.ExportCustomersRequest{List: list}
	switch extension := strings.ToLower(filepath.Ext(path)); {
	case extension == ".csv" && excel:
		r.Format = "excel"
	case extension == ".csv":
		r.Format = "csv"
	case excel:
		return cli.Usagef("--excel needs --out FILE.csv")
	case extension == ".ndjson" || extension == ".jsonl":
		r.Format = "ndjson"
	default:
		return cli.Usagef("--out %s: the name must end with .csv or .ndjson", path)
	}
	f, err := renameio.NewPendingFile(path, renameio.WithTempDir(filepath.Dir(path)), renameio.WithStaticPermissions(0o600))
	if err != nil {
		return err
	}
	defer func() { _ = f.Cleanup() }() // the error of the write matters more
	p := &progressWriter{progress: app.NewProgressOf("bytes written", -1, "B")}
	file, err := c.Export(ctx, r, io.MultiWriter(f, p))
	if p.progress.End(); err != nil {
		return err
	}
	if err := f.CloseAtomicallyReplace(); err != nil {
		return err
	}
	PrintWarnings(app, file.GetWarnings())
	fmt.Fprintf(app.Err, "%s in %s\n", format.Plural(int(file.GetCustomers()), "customer"), path)
	if text := file.GetFragileText(); text != "" {
		fmt.Fprintf(app.Err, "A spreadsheet would change texts such as %s. To open the file in one, write it with --excel.\n", text)
	}
	return nil
}

// progressWriter reports the number of bytes written to it.
type progressWriter struct {
	progress *cli.Progress
	written  int64
}

func (w *progressWriter) Write(data []byte) (int, error) {
	w.written += int64(len(data))
	w.progress.Update(w.written, "")
	return len(data), nil
}

// chosenTable returns a table with the requested columns.
func chosenTable(list *footfallv1.ListCustomersResponse) table.Writer {
	var columns []string
	for _, c := range list.GetColumns() {
		if slices.Contains([]string{"number", "money", "share", "days"}, c.GetType()) {
			columns = append(columns, ">"+c.GetName())
		} else {
			columns = append(columns, c.GetName())
		}
	}
	t := format.NewTable(columns...)
	for _, customer := range list.GetCustomers() {
		var row table.Row
		for _, cell := range customer.GetCells() {
			row = append(row, cell)
		}
		t.AppendRow(row)
	}
	return t
}

// PrintList prints customers as a table, with the variables of the expressions where and order.
func PrintList(ctx context.Context, app *cli.App, c *client.Client, where, order string, list []*footfallv1.ListedCustomer) error {
	if len(list) == 0 {
		return nil
	}
	cluster, err := c.GetCluster(ctx, &footfallv1.GetClusterRequest{})
	if err != nil {
		return err
	}
	fmt.Fprintln(app.Out)
	q := listOptions{where: where, order: order}
	return app.PrintTable(q.table(list, cluster))
}

// PrintWarnings prints the warnings about an expression to standard error.
func PrintWarnings(app *cli.App, warnings []string) {
	for _, warning := range warnings {
		fmt.Fprintf(app.Err, "footfall: warning: %s\n", warning)
	}
}
