package customers

import (
	"cmp"
	"context"
	"fmt"

	"github.com/jedib0t/go-pretty/v6/table"
	"github.com/jedib0t/go-pretty/v6/text"
	"github.com/spf13/cobra"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"footfall/client"
	"footfall/cmd/footfall/internal/cli"
	"footfall/cmd/footfall/internal/format"
	"footfall/messages/footfallv1"
)

// NewRecommendCommand returns the command 'footfall recommend'.
func NewRecommendCommand(app *cli.App) *cobra.Command {
	var r footfallv1.RecommendRequest
	cmd := &cobra.Command{
		Use:   "recommend ID",
		Short: "List the products that a customer will buy again, or products new to them",
		Long: `List the products that a customer is likely to buy again, each with a reason. With --new, list products
that they have never bought. The list follows the customer's latest order, and needs no training. An
unknown customer gets the shop's popular products.

For the other direction, the customers who are likely to buy a product or category, use
'footfall customers --likely-to-buy'. See docs/guides/recommend-products.md.`,
		Example: `  footfall recommend 900
  footfall recommend 900 --new --limit 5
  footfall recommend 900 --wait-for b-31198570044 # after that order has been applied`,
		Args: cli.ExactArgs("the customer ID"),
		RunE: func(cmd *cobra.Command, args []string) error {
			r.CustomerId = args[0]
			return runRecommend(cmd.Context(), app, &r)
		},
	}
	cmd.Flags().BoolVar(&r.New, "new", false, "list products that the customer has never bought")
	cmd.Flags().Uint32Var(&r.Limit, "limit", 10, "maximum number of products, up to 100")
	cmd.Flags().StringVar(&r.WaitFor, "wait-for", "", "answer only after the event with this `ID` has been applied")
	return cmd
}

func runRecommend(ctx context.Context, app *cli.App, r *footfallv1.RecommendRequest) error {
	c, err := app.Dial()
	if err != nil {
		return err
	}
	list, err := c.Recommend(ctx, r)
	if err != nil {
		return explainWait(err, r.GetCustomerId(), r.GetWaitFor())
	}
	if app.Output == "json" {
		return app.PrintJSON(list)
	}
	return PrintRecommendations(app, list, r.GetNew())
}

// explainWait replaces the timeout of a call that waited for an event with a remedy.
func explainWait(err error, customerID, eventID string) error {
	if eventID != "" && status.Code(err) == codes.DeadlineExceeded {
		return fmt.Errorf("event %q of customer %q was not applied in time; check both IDs, and the lag in 'footfall cluster shards'", eventID, customerID)
	}
	return err
}

// PrintRecommendations prints products to buy again or, with areNew, products new to a customer.
func PrintRecommendations(app *cli.App, list *footfallv1.Recommendations, areNew bool) error {
	heading, method := "What customer %s is likely to buy again", "ordered by "+list.GetRankedBy()+" version "+list.GetModelVersion()
	if areNew {
		heading = "New products for customer %s"
	}
	switch list.GetRankedBy() {
	case "formula":
		method = "ordered by how often and how recently they were bought, and by popularity"
	case "ease":
		method = "ordered by what customers with the same products buy, and by trend"
	case "popularity":
		heading, method = "Popular products for customer %s", "ordered by recent sales"
	}
	fmt.Fprintln(app.Out, text.Bold.Sprintf(heading, list.GetCustomerId()))
	if len(list.GetProducts()) > 0 {
		fmt.Fprintln(app.Out, method+describeStats(list.GetStatsDate()))
		t := format.NewTable(">#", "product", "why")
		for i, p := range list.GetProducts() {
			t.AppendRow(table.Row{i + 1, format.Product(p.GetProductId(), p.GetName()), p.GetReason()})
		}
		if err := app.PrintTable(t); err != nil {
			return err
		}
	}
	printNotes(app, list.GetNotes())
	return nil
}

func describeStats(date string) string {
	if date == "" {
		return ""
	}
	return "; the shop's sales up to " + date
}

func printNotes(app *cli.App, notes []string) {
	for _, note := range notes {
		fmt.Fprintln(app.Out, note)
	}
}

// printFavourites prints the lists of what a customer likes, except empty ones.
func printFavourites(ctx context.Context, app *cli.App, c *client.Client, r *footfallv1.GetFavouritesRequest, currency string) error {
	f, err := c.GetFavourites(ctx, r)
	if err != nil {
		return explainWait(err, r.GetCustomerId(), r.GetWaitFor())
	}
	if app.Output == "json" {
		return app.PrintJSON(f)
	}
	fmt.Fprintf(app.Out, "%s\n%s%s\n", text.Bold.Sprint("What customer "+f.GetCustomerId()+" likes"),
		"from "+format.Plural(int(f.GetShoppingDays()), "shopping day"), describeStats(f.GetStatsDate()))
	printNotes(app, f.GetNotes())
	for _, section := range []struct {
		title string
		list  []*footfallv1.Favourite
		mixed bool // the list has several kinds
	}{
		{"Favourite products", f.GetProducts(), false},
		{"Favourite categories", f.GetCategories(), false},
		{"Favourite brands", f.GetBrands(), false},
		{"Favourite departments", f.GetDepartments(), false},
		{"Favourite stores", f.GetStores(), false},
		{"Buys far more than others", f.GetMoreThanOthers(), true},
		{"Has stopped buying", f.GetStopped(), true},
	} {
		if len(section.list) == 0 {
			continue
		}
		t := format.NewTable(section.title, ">"+cmp.Or(currency, "spend"), "")
		for _, one := range section.list {
			name, reason := format.Product(one.GetId(), one.GetName()), one.GetReason()
			if section.mixed {
				name = one.GetKind() + " " + name
			} else if one.GetStopped() {
				reason += "; stopped"
			}
			t.AppendRow(table.Row{name, one.GetSpend(), reason})
		}
		fmt.Fprintln(app.Out)
		if err := app.PrintTable(t); err != nil {
			return err
		}
	}
	return nil
}
