// Package shop implements 'footfall shop'.
package shop

import (
	"fmt"

	"github.com/jedib0t/go-pretty/v6/table"
	"github.com/spf13/cobra"

	"footfall/client"
	"footfall/cmd/footfall/internal/cli"
	"footfall/cmd/footfall/internal/format"
	"footfall/messages/footfallv1"
)

// NewCommand returns the command 'footfall shop'.
func NewCommand(app *cli.App) *cobra.Command {
	return &cobra.Command{
		Use:   "shop",
		Short: "Show the shop's purchase cycle, the horizon of forecasts, and the money thresholds",
		Long: `Show the shop's purchase cycle, the horizon of forecasts, and the money thresholds. Footfall derives
them from the orders, after each day and after an import. Forecasts, training and the built-in
audiences follow them, and expressions can name them.

The node's settings forecasts.cycle_days and forecasts.horizon_days override the periods.`,
		Example: "  footfall shop\n  footfall shop --output json",
		Args:    cli.ExactArgs(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			return cli.Call(cmd.Context(), app, (*client.Client).GetShop, &footfallv1.GetShopRequest{}, func(s *footfallv1.Shop) error {
				return printShop(app, s)
			})
		},
	}
}

func printShop(app *cli.App, s *footfallv1.Shop) error {
	app.PrintParagraph(s.GetDescription())
	fmt.Fprintln(app.Out)
	amount := func(v string) string {
		if v == "" {
			return "unknown"
		}
		return v + " " + s.GetCurrency()
	}
	t := format.NewTable("in expressions", ">value", "meaning")
	t.AppendRows([]table.Row{
		{"cycle_days", s.GetCycleDays(), "typical days between two shopping days"},
		{"horizon_days", s.GetHorizonDays(), "period of the chance to come back"},
		{"shop_order_value", amount(s.GetOrderValue()), "half of the buyers reach this average order"},
		{"shop_top_spend", amount(s.GetTopSpend()), "a fifth of the buyers have spent this much"},
	})
	if err := app.PrintTable(t); err != nil {
		return err
	}
	if s.GetAsOf() != "" {
		fmt.Fprintf(app.Out, "\nFrom %s and their orders up to %s.\n", format.Plural(int(s.GetBuyers()), "buyer"), s.GetAsOf())
	}
	fmt.Fprintln(app.Out, "To choose the periods yourself, set forecasts.cycle_days or forecasts.horizon_days on the nodes.")
	return nil
}
