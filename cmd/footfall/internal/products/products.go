// Package products implements 'footfall products', and the part of 'footfall import' that loads the
// product catalogue.
package products

import (
	"context"
	"fmt"
	"strings"

	"github.com/jedib0t/go-pretty/v6/table"
	"github.com/spf13/cobra"

	"footfall/client"
	"footfall/cmd/footfall/internal/cli"
	"footfall/cmd/footfall/internal/format"
	"footfall/messages/footfallv1"
)

// NewCommand returns the command 'footfall products'.
func NewCommand(app *cli.App) *cobra.Command {
	var r footfallv1.ListProductsRequest
	cmd := &cobra.Command{
		Use:   "products [TEXT]",
		Short: "List or search the product catalogue",
		Long: `List the products of the catalogue in order of ID, or those whose ID, name, category or brand contains
a text, in any case. 'footfall import' loads the catalogue from a file.`,
		Example: `  footfall products
  footfall products "ground coffee" --limit 5`,
		Args: cli.OptionalLastArg("the text"),
		RunE: func(cmd *cobra.Command, args []string) error {
			r.Search = strings.Join(args, "")
			return cli.Call(cmd.Context(), app, (*client.Client).ListProducts, &r, func(page *footfallv1.ListProductsResponse) error {
				return printPage(app, r.GetSearch(), page)
			})
		},
	}
	cmd.Flags().Uint32Var(&r.Limit, "limit", 20, "maximum number of products, up to 10,000")
	cmd.Flags().StringVar(&r.Page, "page", "", "continue after an earlier page")
	cmd.AddCommand(newDeleteCommand(app))
	return cmd
}

func printPage(app *cli.App, search string, page *footfallv1.ListProductsResponse) error {
	switch {
	case page.GetTotal() > 0:
	case search == "":
		_, err := fmt.Fprintln(app.Out, "The catalogue is empty. Load it with 'footfall import products.csv'.")
		return err
	default:
		_, err := fmt.Fprintf(app.Out, "No product contains %q.\n", search)
		return err
	}
	if err := Print(app, page.GetProducts()); err != nil {
		return err
	}
	fmt.Fprintf(app.Out, "%s of %s", format.Count(len(page.GetProducts())), format.Plural(int(page.GetTotal()), "product"))
	if next := page.GetNextPage(); next != "" {
		fmt.Fprintf(app.Out, "; for more add --page %s", next)
	}
	_, err := fmt.Fprintln(app.Out)
	return err
}

// Print prints products as a table.
func Print(app *cli.App, products []*footfallv1.Product) error {
	t := format.NewTable("product", "name", "department", "category", "brand", "")
	for _, p := range products {
		note := ""
		if p.GetExcludeFromRecommendations() {
			note = "never recommended"
		}
		t.AppendRow(table.Row{p.GetProductId(), p.GetName(), p.GetDepartment(), p.GetCategory(), p.GetBrand(), note})
	}
	return app.PrintTable(t)
}

func newDeleteCommand(app *cli.App) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "delete ID…",
		Short: "Delete products from the catalogue",
		Long: `Delete products from the catalogue. Their orders stay, but no longer count for a category or brand,
so keep the products that the shop has stopped selling.`,
		Example: "  footfall products delete sku-1 sku-2",
		Args:    cli.OneOrMoreArgs("the ID of a product"),
	}
	confirmation := app.AddConfirmFlag(cmd)
	cmd.RunE = func(cmd *cobra.Command, ids []string) error { return runDelete(cmd.Context(), app, confirmation, ids) }
	return cmd
}

func runDelete(ctx context.Context, app *cli.App, confirmation *cli.Confirmation, ids []string) error {
	c, err := app.Dial()
	if err != nil {
		return err
	}
	if err := confirmation.ConfirmInCluster(ctx, c, fmt.Sprintf("delete %s?", format.Plural(len(ids), "product"))); err != nil {
		return err
	}
	change, err := c.DeleteProducts(ctx, &footfallv1.DeleteProductsRequest{ProductIds: ids})
	if err != nil {
		return err
	}
	if app.Output == "json" {
		return app.PrintJSON(change)
	}
	_, err = fmt.Fprintf(app.Out, "Deleted %s of %s; the catalogue has %s.\n",
		format.Count(change.GetChanged()), format.Plural(len(ids), "product"), format.Count(change.GetTotal()))
	return err
}
