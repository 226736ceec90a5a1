// Package customers implements the commands customer, customers, recommend and erase.
package customers

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/jedib0t/go-pretty/v6/table"
	"github.com/jedib0t/go-pretty/v6/text"
	"github.com/spf13/cobra"
	"google.golang.org/protobuf/types/known/timestamppb"

	"footfall/behavior"
	"footfall/behavior/cycle"
	"footfall/cmd/footfall/internal/cli"
	"footfall/cmd/footfall/internal/format"
	"footfall/inference"
	"footfall/messages/footfallv1"
)

type showOptions struct {
	at         string
	waitFor    string
	explain    string
	history    bool
	scores     bool
	orders     bool
	products   bool
	page       string
	allowStale bool
	limit      uint32
}

// NewShowCommand returns the command 'footfall customer'.
func NewShowCommand(app *cli.App) *cobra.Command {
	var opts showOptions
	cmd := &cobra.Command{
		Use:   "customer ID",
		Short: "Show the behaviour, scores and lifetime totals of one customer",
		Example: `  footfall customer 900
  footfall customer 900 --orders                 # every order with its products, newest first
  footfall customer 900 --products               # favourites, and products no longer bought
  footfall customer 900 --history                # its events, and the state after each
  footfall customer 900 --explain churn_risk     # why the customer has that score
  footfall customer 900 --at 2026-10-30          # as of the end of that day, with later corrections
  footfall customer 900 --wait-for b-31198570044 # after that event has been applied
  footfall customer 900 --allow-stale            # even if the owner of its shard is not available`,
		Args: cli.ExactArgs("the customer ID"),
		RunE: func(cmd *cobra.Command, args []string) error {
			return runShow(cmd.Context(), app, &opts, args)
		},
	}
	cmd.Flags().StringVar(&opts.at, "at", "", "show the customer as of this `TIME`: RFC 3339, or a date for the end of that day")
	cmd.Flags().StringVar(&opts.waitFor, "wait-for", "", "answer only after the event with this `ID` has been applied")
	cmd.Flags().StringVar(&opts.explain, "explain", "", "say in sentences why the customer has the score of this `MODEL`, or the return_probability")
	cmd.Flags().BoolVar(&opts.allowStale, "allow-stale", false, "accept an answer from a node that may no longer own the customer; the output says how stale it may be")
	cmd.Flags().BoolVar(&opts.scores, "scores", false, "also show the scores of the churn and purchase models, for which the chance to come back stands")
	cmd.Flags().BoolVar(&opts.history, "history", false, "list the events of the customer with the state after each")
	cmd.Flags().BoolVar(&opts.orders, "orders", false, "list the orders of the customer with their products")
	cmd.Flags().BoolVar(&opts.products, "products", false, "list the favourite products, categories, brands and stores, what the customer buys far more than others, and what no longer")
	cmd.Flags().StringVar(&opts.page, "page", "", "with --orders: continue at this `PAGE`, which the previous output names")
	cmd.Flags().Uint32Var(&opts.limit, "limit", 0, "maximum number of events or orders, newest first (100); with --products the length of each list (10)")
	cmd.AddCommand(newExportCommand(app))
	return cmd
}

func runShow(ctx context.Context, app *cli.App, opts *showOptions, args []string) error {
	profile := opts.at != "" || opts.waitFor != "" || opts.explain != "" || opts.allowStale
	switch {
	case opts.history && profile:
		return cli.Usagef("--history cannot be combined with --at, --wait-for, --explain or --allow-stale")
	case opts.orders && (profile || opts.history):
		return cli.Usagef("--orders cannot be combined with --history, --at, --wait-for, --explain or --allow-stale")
	case opts.products && (opts.orders || opts.history || opts.at != "" || opts.explain != "" || opts.allowStale):
		return cli.Usagef("--products cannot be combined with --orders, --history, --at, --explain or --allow-stale")
	case opts.page != "" && !opts.orders:
		return cli.Usagef("--page needs --orders")
	}
	c, err := app.Dial()
	if err != nil {
		return err
	}
	cluster, err := c.GetCluster(ctx, &footfallv1.GetClusterRequest{})
	if err != nil {
		return err
	}
	if opts.products {
		return printFavourites(ctx, app, c, &footfallv1.GetFavouritesRequest{CustomerId: args[0], Limit: opts.limit, WaitFor: opts.waitFor}, cluster.GetCurrency())
	}
	loc, limit := format.Timezone(cluster), cmp.Or(opts.limit, 100)
	if opts.history {
		return printHistory(ctx, app, c, args[0], limit, loc)
	}
	if opts.orders {
		return printOrders(ctx, app, c, &footfallv1.ListOrdersRequest{CustomerId: args[0], Limit: limit, Page: opts.page}, cluster)
	}
	req := &footfallv1.GetCustomerRequest{CustomerId: args[0], WaitFor: opts.waitFor, Explain: opts.explain, AllowStale: opts.allowStale, Forecast: true}
	if opts.at != "" {
		t, err := parseAt(opts.at, loc)
		if err != nil {
			return err
		}
		req.At = timestamppb.New(t)
	}
	customer, err := c.GetCustomer(ctx, req)
	if err != nil {
		return explainWait(err, args[0], opts.waitFor)
	}
	if app.Output == "json" {
		return app.PrintJSON(customer)
	}
	if customer.GetReturnForecast() != nil && !opts.scores && opts.explain == "" {
		customer.Scores = slices.DeleteFunc(customer.Scores, func(s *footfallv1.Score) bool { return slices.Contains(returnModels, s.GetModel()) })
	}
	return printCustomer(app, customer, loc, cluster.GetCurrency())
}

// maxHistory is the maximum number of events in a history response.
const maxHistory = 10_000

// customerExport holds all data that Footfall stores about one customer.
type customerExport struct {
	State   json.RawMessage   `json:"state"`
	Orders  []json.RawMessage `json:"orders"`
	History json.RawMessage   `json:"history"`
}

func newExportCommand(app *cli.App) *cobra.Command {
	return &cobra.Command{
		Use:   "export ID",
		Short: "Export all data about one customer as JSON",
		Long: `Export all data about one customer as JSON, for example to answer a request for access to personal
data. It has the current state, all orders, and the events that are still in the log with the state
after each.`,
		Example: "  footfall customer export 900 > customer-900.json",
		Args:    cli.ExactArgs("the customer ID"),
		RunE: func(cmd *cobra.Command, args []string) error {
			return runExport(cmd.Context(), app, args)
		},
	}
}

func runExport(ctx context.Context, app *cli.App, args []string) error {
	c, err := app.Dial()
	if err != nil {
		return err
	}
	state, err := c.GetCustomer(ctx, &footfallv1.GetCustomerRequest{CustomerId: args[0], Forecast: true})
	if err != nil {
		return err
	}
	events, err := c.GetHistory(ctx, &footfallv1.GetHistoryRequest{CustomerId: args[0], Limit: maxHistory})
	if err != nil {
		return err
	}
	if events.GetTruncated() {
		fmt.Fprintf(app.Err, "footfall: the export has only the newest events of customer %s: the log has trimmed older ones, or there are more than %s\n", args[0], format.Count(maxHistory))
	}
	var e customerExport
	if e.State, err = format.JSON(state); err != nil {
		return err
	}
	if e.Orders, err = exportOrders(ctx, c, args[0]); err != nil {
		return err
	}
	if e.History, err = format.JSON(events); err != nil {
		return err
	}
	return app.PrintJSON(e)
}

// parseAt parses a time, or a date as the last millisecond of that day.
func parseAt(s string, loc *time.Location) (time.Time, error) {
	if t, err := time.Parse(time.RFC3339Nano, s); err == nil {
		return t, nil
	}
	if day, err := behavior.ParseDate(s); err == nil {
		return time.UnixMilli(behavior.NewCalendar(loc).LastMilli(day)), nil
	}
	return time.Time{}, cli.Usagef("--at %s: write a time such as 2017-12-31T18:00:00Z or a date such as 2017-12-31", s)
}

// featureText describes the features that the table shows. The JSON output has all features.
var featureText = map[string]func(v float64, currency string) string{
	"visit_days_7":  func(float64, string) string { return "shopping days in the last 7 days" },
	"visit_days_28": func(float64, string) string { return "shopping days in the last 28 days" },
	"visit_days_84": func(float64, string) string { return "shopping days in the last 84 days" },
	"log_spend_28":  func(v float64, c string) string { return spendText(v, c) + " spent in the last 28 days" },
	"log_spend_84":  func(v float64, c string) string { return spendText(v, c) + " spent in the last 84 days" },
	"departments_28": func(float64, string) string {
		return "departments in the last 28 days"
	},
	"discount_share_84": func(v float64, _ string) string {
		return fmt.Sprintf("%.0f%% average discount in the last 84 days", v*100)
	},
	"campaigns":          func(float64, string) string { return "running campaigns that the customer has received" },
	"campaign_days_left": func(v float64, _ string) string { return markCapped(v, 84, "days until the last of them ends") },
	"redemptions_84":     func(float64, string) string { return "redeemed coupons in the last 84 days" },
}

// markCapped marks a value at the upper limit of its feature, since the true value may be higher.
func markCapped(v, limit float64, text string) string {
	if v >= limit {
		return text + " (or more)"
	}
	return text
}

// spendText converts a feature that is log(1+spend) back into money.
func spendText(log float64, currency string) string {
	return fmt.Sprintf("%.2f %s", math.Expm1(log), currency)
}

func printCustomer(app *cli.App, c *footfallv1.Customer, loc *time.Location, currency string) error {
	bold := text.Bold.Sprint
	fmt.Fprintf(app.Out, "%s", bold("Customer "+c.GetCustomerId()))
	if c.GetSegment() != "" {
		fmt.Fprintf(app.Out, "   %s", c.GetSegment())
	}
	fmt.Fprintln(app.Out)
	fmt.Fprintf(app.Out, "as of %s, shard %d on %s, log offset %d", format.Time(c.GetAsOf().GetTime(), loc), c.GetShard(), c.GetOwner(), c.GetAsOf().GetOffset())
	if ms := c.GetAsOf().GetStaleMs(); ms > 0 {
		fmt.Fprintf(app.Out, ", up to %s stale", format.Duration(time.Duration(ms)*time.Millisecond))
	}
	fmt.Fprintln(app.Out)
	if c.GetAsOf().GetPartial() {
		fmt.Fprintln(app.Out, "partial: the warehouse lacks earlier events, as after a restore; views, cart, attributes, consents and custom events may be missing")
	}
	if ids := c.GetAlsoKnownAs(); len(ids) > 0 {
		fmt.Fprintf(app.Out, "also known as %s\n", strings.Join(ids, ", "))
	}

	if len(c.GetScores()) > 0 {
		fmt.Fprintf(app.Out, "\n%s\n", bold("Scores"))
		t := format.NewTable("model", ">value", "", "period", "version", "time")
		for _, s := range c.GetScores() {
			shown, drawn := fmt.Sprintf("%.3f", s.GetValue()), ""
			switch {
			case s.GetModel() == segmentationModel:
				shown, drawn = format.Value(s.GetValue()), c.GetSegment()
			case s.GetKind() == amountKind:
				shown, drawn = fmt.Sprintf("%.2f", s.GetValue()), currency
			case s.GetValue() >= 0 && s.GetValue() <= 1:
				drawn = format.Bar(s.GetValue(), 24)
			}
			when := format.Time(s.GetTime(), loc)
			if s.GetComputed() {
				when = "by today's model"
			}
			t.AppendRow(table.Row{s.GetModel(), shown, drawn, formatPeriod(s.GetHorizonDays()), s.GetVersion(), when})
		}
		if err := app.PrintTable(t); err != nil {
			return err
		}
	}

	if err := printExplanation(app, c, currency); err != nil {
		return err
	}

	fmt.Fprintf(app.Out, "\n%s\n", bold("Behaviour"))
	t := format.NewTable("feature", ">value", "meaning")
	if r := c.GetRhythm(); r != nil {
		t.AppendRow(table.Row{"recency_days", format.Value(r.GetRecencyDays()), "days since the last purchase"})
		if r.GetUsualGap() > 0 {
			t.AppendRow(table.Row{"usual_gap", format.Value(r.GetUsualGap()), "usual days between two shopping days"})
			t.AppendRow(table.Row{"overdue", format.Value(r.GetOverdue()), "time since the last purchase, in usual gaps"})
		}
	}
	for _, name := range behavior.FeatureNames {
		v, ok := c.GetFeatures()[name]
		explain := featureText[name]
		if !ok || explain == nil || v == 0 && strings.HasPrefix(name, "campaign") || v == 0 && strings.HasPrefix(name, "redemption") {
			continue
		}
		t.AppendRow(table.Row{name, format.Value(v), explain(v, currency)})
	}
	for _, name := range slices.Sorted(maps.Keys(c.GetFeatures())) {
		if behavior.FeatureIndex(name) < 0 {
			t.AppendRow(table.Row{name, format.Value(c.GetFeatures()[name]), "your own feature"})
		}
	}
	if err := app.PrintTable(t); err != nil {
		return err
	}

	if err := printSequence(app, c, currency); err != nil {
		return err
	}
	if err := printMemberships(app, c, loc); err != nil {
		return err
	}
	printReturn(app, c.GetReturnForecast(), currency)
	printLifetime(app, c.GetLifetime(), currency)
	if f := c.GetNextYear(); f != nil {
		fmt.Fprintf(app.Out, "%s %s\n", bold("Forecast"), formatNextYear(f, currency))
	}
	if n := len(c.GetAttributes()); n > 0 {
		parts := make([]string, 0, n)
		for _, key := range slices.Sorted(maps.Keys(c.GetAttributes())) {
			parts = append(parts, key+" "+c.GetAttributes()[key])
		}
		fmt.Fprintf(app.Out, "%s %s\n", bold("Profile "), strings.Join(parts, ", "))
	}
	if n := len(c.GetConsents()); n > 0 {
		parts := make([]string, 0, n)
		for _, d := range c.GetConsents() {
			part := d.GetPurpose() + " refused"
			if d.GetGranted() {
				part = d.GetPurpose() + " granted"
			}
			if d.GetUntil() != nil {
				part += " until " + format.Time(d.GetUntil(), loc)
			}
			parts = append(parts, part)
		}
		fmt.Fprintf(app.Out, "%s %s\n", bold("Consent "), strings.Join(parts, ", "))
	}
	if cart := c.GetCart(); len(cart) > 0 {
		parts := make([]string, len(cart))
		for i, item := range cart {
			parts[i] = format.Value(item.GetQuantity()) + " × " + format.Product(item.GetProductId(), item.GetName())
		}
		fmt.Fprintf(app.Out, "%s %s\n", bold("Cart    "), strings.Join(parts, ", "))
	}
	return printBusyDays(app, c, currency)
}

// formatNextYear words a forecast. The likely range comes first, since the mean of a customer who
// will hardly come back lies outside it.
func formatNextYear(f *footfallv1.Forecast, currency string) string {
	likely := "no order"
	if f.GetOrdersHigh() > 0 {
		likely = fmt.Sprintf("%d to %d shopping days and %s to %s %s", f.GetOrdersLow(), f.GetOrdersHigh(), f.GetRevenueLow(), f.GetRevenueHigh(), currency)
	}
	return fmt.Sprintf("probably %s in the next 365 days; on average %.1f shopping days and %s %s", likely, f.GetOrders(), f.GetRevenue(), currency)
}

// formatPeriod names the days that a forecast covers; "" for none.
func formatPeriod(days uint32) string {
	if days == 0 {
		return ""
	}
	return "next " + cycle.FormatDays(int(days))
}

// printBusyDays explains a shared ID, and prints its recent days with hundreds of orders.
func printBusyDays(app *cli.App, c *footfallv1.Customer, currency string) error {
	if !c.GetShared() {
		return nil
	}
	fmt.Fprintf(app.Out, "\n%s  more than %d orders on a day: its orders count as sales, but it has no scores and no audiences\n", text.Bold.Sprint("Shared ID"), behavior.SharedOrders)
	if len(c.GetBusyDays()) == 0 {
		return nil
	}
	t := format.NewTable("date", ">orders", ">"+cmp.Or(currency, "spend"))
	for _, d := range c.GetBusyDays() {
		t.AppendRow(table.Row{d.GetDate(), d.GetOrders(), d.GetSpend()})
	}
	return app.PrintTable(t)
}

// segmentationModel is the model whose value is a segment number, not a probability.
const segmentationModel = "customer_segmentation"

// amountKind is the kind of the scores that are amounts of money.
const amountKind = string(inference.Amount)

// sequenceDays is the cap of the ages and gaps in a customer's sequence.
const sequenceDays = 84

// printSequence prints the last shopping days, newest last. The sequence has no true age for older
// days, so they are left to --orders.
func printSequence(app *cli.App, c *footfallv1.Customer, currency string) error {
	days := slices.DeleteFunc(slices.Clone(c.GetSequence()), func(d *footfallv1.ShoppingDay) bool { return d.GetAgeDays() >= sequenceDays })
	if len(days) == 0 {
		if c.GetLifetime().GetPurchases() > 0 {
			fmt.Fprintf(app.Out, "\nNo shopping day in the last %d days; --orders lists all orders.\n", sequenceDays)
		}
		return nil
	}
	spend := make([]float64, len(days))
	for i, d := range days {
		spend[i] = math.Expm1(d.GetLogSpend())
	}
	fmt.Fprintf(app.Out, "\n%s  %s\n", text.Bold.Sprint("Last shopping days"), format.Sparkline(spend))
	t := format.NewTable(">days ago", ">gap", ">"+cmp.Or(currency, "spend"), ">departments", ">discount")
	for i, d := range days {
		t.AppendRow(table.Row{
			formatDays(d.GetAgeDays()), formatDays(d.GetGapDays()), fmt.Sprintf("%.2f", spend[i]),
			fmt.Sprintf("%.0f", d.GetDepartments()), fmt.Sprintf("%.0f%%", d.GetDiscountShare()*100),
		})
	}
	return app.PrintTable(t)
}

// formatDays formats an age or gap in the sequence, whose cap stands for any longer time.
func formatDays(days float64) string {
	if days >= sequenceDays {
		return fmt.Sprint(sequenceDays, "+")
	}
	return fmt.Sprintf("%.0f", days)
}

func printLifetime(app *cli.App, l *footfallv1.Lifetime, currency string) {
	parts := []string{format.Plural(int(l.GetEvents()), "event")}
	for _, part := range []struct {
		n    uint64
		noun string
	}{
		{l.GetPurchases(), "purchase"},
		{l.GetShoppingDays(), "shopping day"},
		{l.GetRefunds(), "refund"},
		{l.GetPageViews(), "page view"},
		{l.GetCartAdds(), "cart addition"},
		{l.GetCartRemoves(), "cart removal"},
		{l.GetCampaignsReceived(), "received campaign"},
		{l.GetCouponsRedeemed(), "redeemed coupon"},
	} {
		if part.n > 0 {
			parts = append(parts, format.Plural(int(part.n), part.noun))
		}
	}
	fmt.Fprintf(app.Out, "\n%s %s\n", text.Bold.Sprint("Lifetime"), strings.Join(parts, ", "))
	if l.GetFirstShoppingDay() != "" {
		fmt.Fprintf(app.Out, "         %s %s spent, %s saved, from %s to %s\n", l.GetSpend(), currency, l.GetDiscount(), l.GetFirstShoppingDay(), l.GetLastShoppingDay())
	}
	if held := l.GetHeld(); !isZero(held) {
		fmt.Fprintf(app.Out, "         %s %s of refunds are held: they fit no order\n", held, currency)
	}
}
