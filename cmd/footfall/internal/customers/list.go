package customers

import (
	"cmp"
	"context"
	"encoding/csv"
	"errors"
	"fmt"
	"io"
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
	"footfall/messages"
	"footfall/messages/footfallv1"
)

// listOptions are the flags of 'footfall customers'.
type listOptions struct {
	where, order, likelyToBuy, out string
	limit                          int
	guests                         bool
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

With --likely-to-buy, list the customers who are most likely to buy a product or from a category,
each with a reason.`,
		Example: `  footfall customers --where 'spend_84 > 200 && since(purchase) > days(30)'
  footfall customers --where 'churn_risk > 0.7' --order spend_84        # the highest spend first
  footfall customers --where '"first_order" in audiences' --out new.csv # all of them, into a file
  footfall customers --order 'since(purchase) asc' --limit 5            # the latest buyers
  footfall customers --likely-to-buy category:Coffee --limit 500 --out coffee.csv`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return runList(cmd.Context(), app, &opts)
		},
	}
	cmd.Flags().StringVar(&opts.where, "where", "", "the `EXPRESSION` that is true for the customers; all customers without it")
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
	if opts.out != "" {
		return exportCustomers(ctx, app, c, opts)
	}
	return listCustomers(ctx, app, c, opts)
}

func (q *listOptions) request() *footfallv1.ListCustomersRequest {
	return &footfallv1.ListCustomersRequest{Where: q.where, Order: q.order, LikelyToBuy: q.likelyToBuy, Guests: q.guests}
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
		if err := app.PrintTable(q.table(list.GetCustomers(), cluster)); err != nil {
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
		add(expression.Number(strings.TrimSuffix(q.order, " asc"), expression.AnyModel))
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

// exportCustomers writes all matching customers to a file, atomically.
func exportCustomers(ctx context.Context, app *cli.App, c *client.Client, q *listOptions) error {
	var newWriter func(io.Writer, *listOptions) customerWriter
	switch filepath.Ext(q.out) {
	case ".csv":
		newWriter = newCSVCustomers
	case ".ndjson", ".jsonl":
		newWriter = newJSONCustomers
	default:
		return cli.Usagef("--out %s: the name must end with .csv or .ndjson", q.out)
	}
	f, err := renameio.NewPendingFile(q.out, renameio.WithTempDir(filepath.Dir(q.out)), renameio.WithStaticPermissions(0o600))
	if err != nil {
		return err
	}
	defer func() { _ = f.Cleanup() }() // the error of the write matters more
	w := newWriter(f, q)
	p := app.NewProgress("customers", -1)
	defer p.End()
	written := 0
	write := func(customer *footfallv1.ListedCustomer) error {
		written++
		return w.write(customer)
	}
	missing, warnings, err := q.forEach(ctx, c, write, func(n int) { p.Update(int64(n), "") })
	if err == nil {
		err = w.flush()
	}
	if err == nil {
		err = f.CloseAtomicallyReplace()
	}
	if err != nil {
		return err
	}
	p.End()
	PrintWarnings(app, warnings)
	fmt.Fprintf(app.Err, "%s in %s\n", format.Plural(written, "customer"), q.out)
	return cli.MissingShardsError(missing)
}

// forEach calls do for every customer in order, and progress with the number of customers read so
// far.
func (q *listOptions) forEach(ctx context.Context, c *client.Client, do func(*footfallv1.ListedCustomer) error, progress func(int)) (missing []uint32, warnings []string, err error) {
	r := q.request()
	// A node would read all customers for each page of a long sorted list.
	sortLocally := (q.order != "" || q.likelyToBuy != "") && (q.limit == 0 || q.limit > PageSize)
	r.Unsorted = sortLocally
	var all []*footfallv1.ListedCustomer
	for read := 0; ; {
		r.Limit = PageSize
		if q.limit > 0 && !sortLocally {
			r.Limit = uint32(min(q.limit-read, PageSize))
		}
		list, err := c.ListCustomers(ctx, r)
		if err != nil {
			return nil, nil, err
		}
		warnings = append(warnings, list.GetWarnings()...)
		for _, shard := range list.GetMissing() {
			if !slices.Contains(missing, shard) {
				missing = append(missing, shard)
			}
		}
		if sortLocally {
			all = append(all, list.GetCustomers()...)
		} else {
			for _, customer := range list.GetCustomers() {
				if err := do(customer); err != nil {
					return nil, nil, err
				}
			}
		}
		read += len(list.GetCustomers())
		progress(read)
		if r.Page = list.GetNextPage(); r.GetPage() == "" || !sortLocally && read == q.limit {
			break
		}
	}
	ascending := strings.HasSuffix(q.order, " asc")
	slices.SortStableFunc(all, func(a, b *footfallv1.ListedCustomer) int {
		switch {
		case a.Order == nil || b.Order == nil:
			return cmp.Compare(missingLast(a), missingLast(b))
		case ascending:
			return cmp.Compare(a.GetOrder(), b.GetOrder())
		default:
			return cmp.Compare(b.GetOrder(), a.GetOrder())
		}
	})
	if q.limit > 0 {
		all = all[:min(q.limit, len(all))]
	}
	for _, customer := range all {
		if err := do(customer); err != nil {
			return nil, nil, err
		}
	}
	return missing, warnings, nil
}

func missingLast(c *footfallv1.ListedCustomer) int {
	if c.Order == nil {
		return 1
	}
	return 0
}

type customerWriter interface {
	write(c *footfallv1.ListedCustomer) error
	flush() error
}

type csvCustomers struct {
	w         *csv.Writer
	variables []string
	reasons   bool // adds the score and the reason of likely buyers
	row       []string
}

func newCSVCustomers(w io.Writer, q *listOptions) customerWriter {
	header := []string{"customer_id", "last_purchase", "purchases", "spend", "spend_84", "segment", "audiences"}
	c := &csvCustomers{w: csv.NewWriter(w), reasons: q.likelyToBuy != ""}
	for _, name := range q.variables() {
		if !slices.Contains(header, name) {
			c.variables = append(c.variables, name)
		}
	}
	header = append(header, c.variables...)
	if c.reasons {
		header = append(header, "score", "reason")
	}
	_ = c.w.Write(header) // flush returns the error
	return c
}

func (c *csvCustomers) write(customer *footfallv1.ListedCustomer) error {
	last := ""
	if customer.GetLastPurchase() != nil {
		last = customer.GetLastPurchase().AsTime().Format(time.RFC3339)
	}
	c.row = append(c.row[:0], customer.GetCustomerId(), last, strconv.FormatUint(customer.GetPurchases(), 10), customer.GetSpend(), customer.GetSpend_84(), customer.GetSegment(), strings.Join(customer.GetAudiences(), " "))
	for _, name := range c.variables {
		c.row = append(c.row, variableText(customer, name))
	}
	if c.reasons {
		c.row = append(c.row, strconv.FormatFloat(customer.GetOrder(), 'g', 6, 64), customer.GetReason())
	}
	for i, cell := range c.row {
		c.row[i] = messages.SpreadsheetText(cell)
	}
	return c.w.Write(c.row)
}

func (c *csvCustomers) flush() error {
	c.w.Flush()
	return c.w.Error()
}

type jsonCustomers struct{ w io.Writer }

func newJSONCustomers(w io.Writer, _ *listOptions) customerWriter { return jsonCustomers{w} }

func (j jsonCustomers) write(customer *footfallv1.ListedCustomer) error {
	line, err := format.JSON(customer) // with a line break at its end
	if err != nil {
		return err
	}
	_, err = j.w.Write(line)
	return err
}

func (jsonCustomers) flush() error { return nil }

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
