package ingest

import (
	"context"
	"fmt"
	"math"

	"github.com/jedib0t/go-pretty/v6/table"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"footfall/behavior/cycle"
	"footfall/client"
	"footfall/cmd/footfall/internal/cli"
	"footfall/cmd/footfall/internal/format"
	"footfall/internal/api/wording"
	"footfall/messages/footfallv1"
)

// leavingAudience is the built-in audience of customers who are about to leave.
const leavingAudience = "about_to_leave"

// ShopSummary lists the customers who are about to leave.
type ShopSummary struct {
	// Leaving is the number of customers who are about to leave, and AboutToLeave lists the ones
	// with the most money at stake.
	Leaving      uint64   `json:"leaving"`
	AboutToLeave []leaver `json:"about_to_leave"`
	// Horizons says which purchase cycle and horizon Footfall has chosen, and why.
	Horizons string `json:"horizons"`
}

// leaver is a customer who is about to leave.
type leaver struct {
	CustomerID string `json:"customer_id"`
	// AtStake is the customer's money_at_stake, and Spend the lifetime spend. Both are decimals.
	AtStake string `json:"money_at_stake"`
	Spend   string `json:"spend"`
	Why     string `json:"why"`
}

const maxLeaving = 10

const (
	// whereLeaving selects the customers who are about to leave.
	whereLeaving = `"` + leavingAudience + `" in audiences`
	// withValues is true for all of them. It names variables so that the response includes their
	// values.
	withValues   = "usual_gap > 0 && since(purchase) > days(0) && return_probability < 1"
	leavingOrder = "money_at_stake"
)

// SummarizeShop queries the customers who are about to leave. It returns nil if the token lacks the
// role read, or if the audience was deleted.
func SummarizeShop(ctx context.Context, app *cli.App, c *client.Client) (*ShopSummary, error) {
	var list *footfallv1.ListCustomersResponse
	err := app.WaitIdle(ctx, c, true) // until the shards have evaluated all audiences
	if err == nil {
		err = client.Retry(ctx, client.DefaultRetryTimeout, func(ctx context.Context) (err error) {
			list, err = c.ListCustomers(ctx, &footfallv1.ListCustomersRequest{
				Where: whereLeaving + " && " + withValues, Order: leavingOrder, Limit: maxLeaving, Count: true,
			})
			return err
		})
	}
	var shop *footfallv1.Shop
	if err == nil {
		shop, err = c.GetShop(ctx, &footfallv1.GetShopRequest{})
	}
	switch status.Code(err) {
	case codes.OK:
	case codes.InvalidArgument, codes.PermissionDenied:
		return nil, nil
	default:
		return nil, err
	}
	s := &ShopSummary{Leaving: list.GetTotal(), AboutToLeave: []leaver{}, Horizons: shop.GetDescription()}
	for _, one := range list.GetCustomers() {
		s.AboutToLeave = append(s.AboutToLeave, leaver{one.GetCustomerId(), fmt.Sprintf("%.2f", one.GetOrder()), one.GetSpend(), whyLeaving(one, int(shop.GetHorizonDays()))})
	}
	return s, nil
}

// whyLeaving explains why a customer is about to leave.
func whyLeaving(c *footfallv1.ListedCustomer, horizonDays int) string {
	v := c.GetValues()
	return fmt.Sprintf("usually buys every %s, last order %.0f days ago; %s chance to come back within %s",
		format.Days(v["usual_gap"]), math.Floor(v["since(purchase)"]), wording.Chance(v["return_probability"]), cycle.FormatDays(horizonDays))
}

// PrintShop prints the customers who are about to leave. s may be nil.
func PrintShop(app *cli.App, s *ShopSummary, currency string) error {
	if s == nil {
		return nil
	}
	if s.Horizons != "" {
		app.PrintHeading("How often customers buy")
		app.PrintParagraph(s.Horizons + " See 'footfall shop'.")
	}
	app.PrintHeading("Who is about to leave")
	if s.Leaving == 0 {
		fmt.Fprintln(app.Out, "nobody")
		return nil
	}
	t := format.NewTable("customer", ">"+currency+" at stake", ">in all", "why")
	for _, l := range s.AboutToLeave {
		t.AppendRow(table.Row{l.CustomerID, l.AtStake, l.Spend, l.Why})
	}
	if err := app.PrintTable(t); err != nil {
		return err
	}
	if more := int(s.Leaving) - len(s.AboutToLeave); more > 0 {
		fmt.Fprintf(app.Out, "and %s more, with less at stake. All as a file:\n  bin/footfall customers --where '%s' --order %s --out leaving.csv%s\n", format.Count(more), whereLeaving, leavingOrder, app.NodeFlag())
	}
	return nil
}
