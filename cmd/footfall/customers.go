package main

import (
	"cmp"
	"context"
	"encoding/csv"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/jedib0t/go-pretty/v6/table"
	"github.com/spf13/cobra"

	"footfall/actors/audiences/expression"
	"footfall/client"
	"footfall/messages"
	"footfall/messages/footfallv1"
)

// customerQuery are the flags of the command customers.
type customerQuery struct {
	where, order, out string
	limit             int
	guests            bool
}

// customersPage is how many customers one call returns at most.
const customersPage = 2000

func (a *app) customersCommand() *cobra.Command {
	var q customerQuery
	cmd := &cobra.Command{
		Use:   "customers",
		Short: "List the customers for whom an expression is true",
		Long: `List the customers for whom an expression is true, on all nodes. An expression may use features, totals,
attributes, scores, the segment and audiences; see docs/reference/expressions.md for all names.`,
		Example: `  footfall customers --where 'spend_84 > 200 && since(purchase) > days(30)'
  footfall customers --where 'churn_risk > 0.7' --order spend_84        # the highest spend first
  footfall customers --where '"first_order" in audiences' --out new.csv # all of them, into a file
  footfall customers --order 'since(purchase) asc' --limit 5            # the latest buyers`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if q.limit < 0 {
				return usagef("--limit must not be negative")
			}
			c, err := a.dial()
			if err != nil {
				return err
			}
			if q.out != "" {
				return a.exportCustomers(cmd.Context(), c, &q)
			}
			return a.listCustomers(cmd.Context(), c, &q)
		},
	}
	cmd.Flags().StringVar(&q.where, "where", "", "the `EXPRESSION` that is true for the customers; all customers without it")
	cmd.Flags().StringVar(&q.order, "order", "", "list the customers with the highest value of this `EXPRESSION` first; with \" asc\" at its end the lowest")
	cmd.Flags().IntVar(&q.limit, "limit", 0, "maximum number of customers (20, with --out all)")
	cmd.Flags().StringVar(&q.out, "out", "", "write all customers to this `FILE`.csv or .ndjson")
	cmd.Flags().BoolVar(&q.guests, "guests", false, "include guests")
	return cmd
}

func (q *customerQuery) request() *footfallv1.ListCustomersRequest {
	return &footfallv1.ListCustomersRequest{Where: q.where, Order: q.order, Guests: q.guests}
}

// missingShards is the error of a list without the customers of some shards.
func missingShards(missing []uint32) error {
	if len(missing) == 0 {
		return nil
	}
	return fmt.Errorf("the customers of %s are missing, because no node answered for them: see 'footfall cluster shards'", plural(len(missing), "shard"))
}

// listCustomers prints some customers as a table.
func (a *app) listCustomers(ctx context.Context, c *client.Client, q *customerQuery) error {
	r := q.request()
	r.Limit, r.Count = uint32(min(cmp.Or(q.limit, 20), customersPage)), true
	list, err := c.ListCustomers(ctx, r)
	if err != nil {
		return err
	}
	if a.output == "json" {
		return errors.Join(a.printJSON(list), missingShards(list.GetMissing()))
	}
	cluster, err := c.GetCluster(ctx, &footfallv1.GetClusterRequest{})
	if err != nil {
		return err
	}
	if len(list.GetCustomers()) > 0 {
		if err := a.printTable(q.table(list.GetCustomers(), cluster)); err != nil {
			return err
		}
	}
	summary := plural(int(list.GetTotal()), "customer")
	if n := len(list.GetCustomers()); uint64(n) < list.GetTotal() {
		summary += fmt.Sprintf(", of whom %s are listed; --out FILE.csv writes all", count(n))
	}
	fmt.Fprintln(a.out, summary)
	return missingShards(list.GetMissing())
}

// table returns a table of customers, with the variables of both expressions.
func (q *customerQuery) table(list []*footfallv1.ListedCustomer, cluster *footfallv1.Cluster) table.Writer {
	loc := location(cluster)
	variables := slices.DeleteFunc(q.variables(), func(name string) bool {
		return slices.Contains([]string{"purchases", "spend", "spend_84", "segment", "audiences"}, name)
	})
	columns := []string{"Customer", "Last purchase", ">Orders", ">Spend " + cluster.GetCurrency(), ">In 84 days", "Segment", "Audiences"}
	for _, name := range variables {
		columns = append(columns, ">"+name)
	}
	t := newTable(columns...)
	for _, one := range list {
		last := "never"
		if one.GetLastPurchase() != nil {
			last = one.GetLastPurchase().AsTime().In(loc).Format(time.DateOnly)
		}
		row := table.Row{one.GetCustomerId(), last, count(one.GetPurchases()), one.GetSpend(), one.GetSpend_84(), one.GetSegment(), strings.Join(one.GetAudiences(), ", ")}
		for _, name := range variables {
			row = append(row, variable(one, name))
		}
		t.AppendRow(row)
	}
	return t
}

// variables returns the names of the variables of both expressions.
func (q *customerQuery) variables() (out []string) {
	add := func(e *expression.Expression, err error) {
		if err != nil { // the node has accepted it, so it is newer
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

// variable returns the value of a variable as text; "" if it is missing.
func variable(c *footfallv1.ListedCustomer, name string) string {
	if v, ok := c.GetValues()[name]; ok {
		return strconv.FormatFloat(v, 'f', -1, 64)
	}
	return c.GetTexts()[name]
}

// exportCustomers writes all customers to a file. The file gets its name once it is complete.
func (a *app) exportCustomers(ctx context.Context, c *client.Client, q *customerQuery) (err error) {
	var format func(io.Writer, []string) customerWriter
	switch filepath.Ext(q.out) {
	case ".csv":
		format = newCSVCustomers
	case ".ndjson", ".jsonl":
		format = newJSONCustomers
	default:
		return usagef("--out %s: the name must end with .csv or .ndjson", q.out)
	}
	partial := q.out + ".partial"
	f, err := os.OpenFile(partial, os.O_CREATE|os.O_TRUNC|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	defer func() {
		if err != nil {
			_ = f.Close()
			_ = os.Remove(partial)
		}
	}()
	w := format(f, q.variables())
	p := a.newProgress("customers", -1)
	defer p.end()
	written := 0
	write := func(one *footfallv1.ListedCustomer) error {
		written++
		return w.write(one)
	}
	missing, err := q.each(ctx, c, write, func(n int) { p.update(int64(n), "") })
	if err == nil {
		err = w.flush()
	}
	if err == nil {
		err = f.Close()
	}
	if err == nil {
		err = os.Rename(partial, q.out)
	}
	if err != nil {
		return err
	}
	p.end()
	fmt.Fprintf(a.err, "%s in %s\n", plural(written, "customer"), q.out)
	return missingShards(missing)
}

// each calls do with every customer in order, and progress with the number of those that were read.
func (q *customerQuery) each(ctx context.Context, c *client.Client, do func(*footfallv1.ListedCustomer) error, progress func(int)) (missing []uint32, err error) {
	r := q.request()
	// A node would read all customers for each page of a long sorted list.
	sorts := q.order != "" && (q.limit == 0 || q.limit > customersPage)
	r.Unsorted = sorts
	var all []*footfallv1.ListedCustomer
	for read := 0; ; {
		r.Limit = customersPage
		if q.limit > 0 && !sorts {
			r.Limit = uint32(min(q.limit-read, customersPage))
		}
		list, err := c.ListCustomers(ctx, r)
		if err != nil {
			return nil, err
		}
		for _, shard := range list.GetMissing() {
			if !slices.Contains(missing, shard) {
				missing = append(missing, shard)
			}
		}
		if sorts {
			all = append(all, list.GetCustomers()...)
		} else {
			for _, one := range list.GetCustomers() {
				if err := do(one); err != nil {
					return nil, err
				}
			}
		}
		read += len(list.GetCustomers())
		progress(read)
		if r.Page = list.GetNextPage(); r.GetPage() == "" || !sorts && read == q.limit {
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
	for _, one := range all {
		if err := do(one); err != nil {
			return nil, err
		}
	}
	return missing, nil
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
	row       []string
}

func newCSVCustomers(w io.Writer, variables []string) customerWriter {
	header := []string{"customer_id", "last_purchase", "purchases", "spend", "spend_84", "segment", "audiences"}
	c := &csvCustomers{w: csv.NewWriter(w)}
	for _, name := range variables {
		if !slices.Contains(header, name) {
			c.variables = append(c.variables, name)
		}
	}
	_ = c.w.Write(append(header, c.variables...)) // flush returns the error
	return c
}

func (c *csvCustomers) write(one *footfallv1.ListedCustomer) error {
	last := ""
	if one.GetLastPurchase() != nil {
		last = one.GetLastPurchase().AsTime().Format(time.RFC3339)
	}
	c.row = append(c.row[:0], one.GetCustomerId(), last, strconv.FormatUint(one.GetPurchases(), 10), one.GetSpend(), one.GetSpend_84(), one.GetSegment(), strings.Join(one.GetAudiences(), " "))
	for _, name := range c.variables {
		c.row = append(c.row, variable(one, name))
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

func newJSONCustomers(w io.Writer, _ []string) customerWriter { return jsonCustomers{w} }

func (j jsonCustomers) write(one *footfallv1.ListedCustomer) error {
	line, err := messageJSON(one) // with a line break at its end
	if err != nil {
		return err
	}
	_, err = j.w.Write(line)
	return err
}

func (jsonCustomers) flush() error { return nil }
