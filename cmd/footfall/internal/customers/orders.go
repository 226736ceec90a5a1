package customers

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"strings"

	"github.com/jedib0t/go-pretty/v6/table"

	"footfall/client"
	"footfall/cmd/footfall/internal/cli"
	"footfall/cmd/footfall/internal/format"
	"footfall/messages/footfallv1"
)

// printOrders prints one page of a customer's orders, each followed by its lines.
func printOrders(ctx context.Context, app *cli.App, c *client.Client, r *footfallv1.ListOrdersRequest, cluster *footfallv1.Cluster) error {
	page, err := c.ListOrders(ctx, r)
	if err != nil {
		return err
	}
	if app.Output == "json" {
		return app.PrintJSON(page)
	}
	if page.GetTotal() == 0 {
		_, err := fmt.Fprintf(app.Out, "Customer %s has no orders.\n", page.GetCustomerId())
		return err
	}
	t := format.NewTable("order", "product", "department", ">quantity", ">"+cmp.Or(cluster.GetCurrency(), "amount"), ">discount", ">refunded")
	for _, o := range page.GetOrders() {
		place := o.GetChannel()
		if o.GetStoreId() != "" {
			place = strings.TrimSpace("store " + o.GetStoreId() + " " + place)
		}
		t.AppendRow(table.Row{
			o.GetOrderId(), format.Time(o.GetTime(), format.Timezone(cluster)), place, "", o.GetAmount(), blankIfZero(o.GetDiscount()), blankIfZero(o.GetRepaid()),
		})
		for _, l := range o.GetLines() {
			t.AppendRow(table.Row{
				"", "  " + cmp.Or(format.Product(l.GetProductId(), l.GetName()), "-"), l.GetDepartment(), blankIfZero(format.Value(l.GetQuantity())),
				l.GetAmount(), blankIfZero(l.GetDiscount()), blankIfZero(l.GetRepaid()),
			})
		}
		for _, charge := range [...][2]string{{"shipping", o.GetShipping()}, {"tax", o.GetTax()}} {
			if !isZero(charge[1]) {
				t.AppendRow(table.Row{"", "  " + charge[0], "", "", charge[1], "", ""})
			}
		}
	}
	if err := app.PrintTable(t); err != nil {
		return err
	}
	fmt.Fprintf(app.Out, "%s of %s", format.Count(len(page.GetOrders())), format.Plural(int(page.GetTotal()), "order"))
	if next := page.GetNextPage(); next != "" {
		fmt.Fprintf(app.Out, "; for older ones add --page %s", next)
	}
	_, err = fmt.Fprintln(app.Out)
	return err
}

// isZero reports whether a decimal is 0 or empty.
func isZero(decimal string) bool { return strings.Trim(decimal, "0.") == "" }

func blankIfZero(decimal string) string {
	if isZero(decimal) {
		return ""
	}
	return decimal
}

// exportOrders returns all orders of a customer as JSON.
func exportOrders(ctx context.Context, c *client.Client, id string) ([]json.RawMessage, error) {
	all := []json.RawMessage{}
	for r := (&footfallv1.ListOrdersRequest{CustomerId: id, Limit: 1000}); ; {
		page, err := c.ListOrders(ctx, r)
		if err != nil {
			return nil, err
		}
		for _, o := range page.GetOrders() {
			text, err := format.JSON(o)
			if err != nil {
				return nil, err
			}
			all = append(all, text)
		}
		if r.Page = page.GetNextPage(); r.GetPage() == "" {
			return all, nil
		}
	}
}
