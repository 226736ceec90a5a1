// Package audiences implements 'footfall audiences'.
package audiences

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"os"

	"github.com/jedib0t/go-pretty/v6/table"
	"github.com/jedib0t/go-pretty/v6/text"
	"github.com/spf13/cobra"

	"footfall/actors/audiences"
	"footfall/client"
	"footfall/cmd/footfall/internal/cli"
	"footfall/cmd/footfall/internal/customers"
	"footfall/cmd/footfall/internal/format"
	"footfall/messages/footfallv1"
)

// NewCommand returns the command 'footfall audiences'.
func NewCommand(app *cli.App) *cobra.Command {
	list := func(cmd *cobra.Command, _ []string) error { return listAudiences(cmd.Context(), app) }
	cmd := &cobra.Command{
		Use:   "audiences",
		Short: "List audiences with their sizes; test, save and delete rules",
		Long: `List audiences with their sizes; test, save and delete rules. An audience contains all customers who
match a rule. Customers enter and leave automatically, and destinations are notified.`,
		Example: `  footfall audiences                                    # all audiences and their sizes
  footfall audiences test 'since(purchase) > days(60) && spend > 500'
  footfall audiences save sleeping --title 'Good customers asleep' --where 'since(purchase) > days(60) && spend > 500'
  footfall audiences show sleeping                      # its rule and its customers`,
		Args: cli.SubcommandsOnly(),
		RunE: list,
	}
	cmd.AddCommand(
		&cobra.Command{
			Use: "list", Short: "List all audiences with their sizes", Example: "  footfall audiences list --output json", Args: cli.ExactArgs(), RunE: list,
		},
		newShowCommand(app), newTestCommand(app), newSaveCommand(app), newDeleteCommand(app))
	return cmd
}

func listAudiences(ctx context.Context, app *cli.App) error {
	request := &footfallv1.ListAudiencesRequest{}
	return cli.Call(ctx, app, (*client.Client).ListAudiences, request, func(list *footfallv1.ListAudiencesResponse) error {
		t := format.NewTable("audience", ">customers", "title", "source")
		for _, audience := range list.GetAudiences() {
			title := format.OneLine(audience.GetTitle())
			if audience.GetError() != "" {
				title = "ERROR " + format.OneLine(audience.GetError())
			}
			t.AppendRow(table.Row{audience.GetName(), format.Count(audience.GetCustomers()), title, audience.GetSource()})
		}
		if err := app.PrintTable(t); err != nil {
			return err
		}
		printIncomplete(app, countEvaluating(list.GetAudiences()...), list.GetMissing())
		return nil
	})
}

// countEvaluating returns the number of shards that are still evaluating the rules of the
// audiences.
func countEvaluating(list ...*footfallv1.Audience) int {
	shards := map[uint32]bool{}
	for _, audience := range list {
		for _, shard := range audience.GetEvaluating() {
			shards[shard] = true
		}
	}
	return len(shards)
}

// printIncomplete explains why the counts may still change.
func printIncomplete(app *cli.App, evaluating int, missing []uint32) {
	if evaluating > 0 {
		fmt.Fprintf(app.Out, "%s still evaluating a new rule; ask again in a few seconds.\n", isOrAre(evaluating, "shard"))
	}
	if len(missing) > 0 {
		fmt.Fprintf(app.Out, "The customers of %s are missing, because the owner did not answer; 'footfall cluster shards' shows the state.\n", format.Plural(len(missing), "shard"))
	}
}

func isOrAre(n int, noun string) string {
	if n == 1 {
		return "1 " + noun + " is"
	}
	return format.Plural(n, noun) + " are"
}

type showOptions struct {
	limit uint32
	order string
}

func newShowCommand(app *cli.App) *cobra.Command {
	var opts showOptions
	cmd := &cobra.Command{
		Use:   "show NAME",
		Short: "Show the rule of an audience and its customers",
		Example: `  footfall audiences show about_to_leave
  footfall audiences show about_to_leave --order spend_84 --limit 100`,
		Args: cli.ExactArgs("the name of an audience"),
		RunE: func(cmd *cobra.Command, args []string) error {
			return runShow(cmd.Context(), app, &opts, args)
		},
	}
	cmd.Flags().Uint32Var(&opts.limit, "limit", 10, "maximum number of customers")
	cmd.Flags().StringVar(&opts.order, "order", "", "an `EXPRESSION`, such as spend_84: the customers with the highest value come first; by default the audience's order")
	return cmd
}

func runShow(ctx context.Context, app *cli.App, opts *showOptions, args []string) error {
	c, err := app.Dial()
	if err != nil {
		return err
	}
	audience, err := c.GetAudience(ctx, &footfallv1.GetAudienceRequest{Name: args[0]})
	if err != nil {
		return err
	}
	list, err := c.ListAudienceCustomers(ctx, &footfallv1.ListAudienceCustomersRequest{Name: args[0], Order: opts.order, Limit: opts.limit})
	if err != nil {
		return err
	}
	if app.Output == "json" {
		var out audienceCustomers
		if out.Audience, err = format.JSON(audience); err != nil {
			return err
		}
		if out.Customers, err = format.JSON(list); err != nil {
			return err
		}
		return app.PrintJSON(out)
	}
	printAudience(app, audience)
	return customers.PrintList(ctx, app, c, audience.GetWhere(), cmp.Or(opts.order, audience.GetOrder()), list.GetCustomers())
}

// audienceCustomers is an audience with its customers, as JSON.
type audienceCustomers struct {
	Audience  json.RawMessage `json:"audience"`
	Customers json.RawMessage `json:"customers"`
}

func printAudience(app *cli.App, audience *footfallv1.Audience) {
	fmt.Fprintf(app.Out, "%s   %s\n", text.Bold.Sprint(audience.GetName()), format.OneLine(audience.GetTitle()))
	if audience.GetDescription() != "" {
		fmt.Fprintln(app.Out, text.WrapSoft(format.OneLine(audience.GetDescription()), 100))
	}
	fmt.Fprintln(app.Out)
	for _, line := range [][2]string{
		{"where", audience.GetWhere()},
		{"stay", audience.GetStay()},
		{"re-entry", audience.GetReentry()},
		{"order", audience.GetOrder()},
		{"error", audience.GetError()},
		{"customers", format.Count(audience.GetCustomers())},
		{"changes", precisionText[audience.GetPrecision()]},
		{"based on", basisText[audience.GetBasis()]},
		{"source", audience.GetSource()},
	} {
		if line[1] != "" {
			fmt.Fprintf(app.Out, "%-10s %s\n", line[0], format.OneLine(line[1]))
		}
	}
	printIncomplete(app, countEvaluating(audience), audience.GetMissing())
}

// precisionText describes how soon customers enter and leave an audience.
var precisionText = map[string]string{
	"minute": "at each event, and at most a minute after time alone changes the rule",
	"day":    "at each event, and at the end of each day",
}

// basisText describes the source of the estimates in a rule.
var basisText = map[string]string{
	audiences.BasisForecast: "the chance of coming back",
	audiences.BasisModel:    "the score of a model",
}

type testOptions struct {
	limit uint32
}

func newTestCommand(app *cli.App) *cobra.Command {
	var opts testOptions
	cmd := &cobra.Command{
		Use:   "test EXPRESSION",
		Short: "Count the customers of a rule and show some of them, without saving it",
		Long: `Count the customers of a rule and show some of them, without saving it. All names that a rule can
use are in docs/reference/expressions.md.`,
		Example: `  footfall audiences test 'since(purchase) > days(60) && spend > 500'
  footfall audiences test 'attributes.city == "Bonn" && visit_days_28 >= 3' --limit 50`,
		Args: cli.ExactArgs("a rule in quotes"),
		RunE: func(cmd *cobra.Command, args []string) error {
			return runTest(cmd.Context(), app, &opts, args)
		},
	}
	cmd.Flags().Uint32Var(&opts.limit, "limit", 10, "maximum number of customers")
	return cmd
}

func runTest(ctx context.Context, app *cli.App, opts *testOptions, args []string) error {
	c, err := app.Dial()
	if err != nil {
		return err
	}
	found, err := c.TestAudience(ctx, &footfallv1.TestAudienceRequest{Where: args[0], Limit: opts.limit})
	if err != nil {
		return err
	}
	customers.PrintWarnings(app, found.GetWarnings())
	if app.Output == "json" {
		return app.PrintJSON(found)
	}
	share := ""
	if found.GetTotal() > 0 {
		share = fmt.Sprintf(" (%.1f%%)", 100*float64(found.GetCustomers())/float64(found.GetTotal()))
	}
	fmt.Fprintf(app.Out, "%s of %s customers%s. As an audience it changes %s.\n", format.Count(found.GetCustomers()), format.Count(found.GetTotal()), share, precisionText[found.GetPrecision()])
	printIncomplete(app, 0, found.GetMissing())
	return customers.PrintList(ctx, app, c, args[0], "", found.GetExamples())
}

type saveOptions struct {
	file    string
	request *footfallv1.SaveAudienceRequest
	restore bool
}

func newSaveCommand(app *cli.App) *cobra.Command {
	var opts saveOptions
	opts.request = &footfallv1.SaveAudienceRequest{}
	cmd := &cobra.Command{
		Use:   "save [NAME]",
		Short: "Create or replace an audience, or all audiences of a YAML file",
		Long: `Create or replace an audience, or all audiences of a YAML file. Flags that are not set keep their
value. All nodes use the rule within a second, and then evaluate it for all customers.`,
		Example: `  footfall audiences save sleeping --where 'since(purchase) > days(60) && spend > 500' --reentry '30 days'
  footfall audiences save about_to_leave --stay ''      # one threshold instead of two
  footfall audiences save about_to_leave --restore      # the built-in definition
  footfall audiences save --file audiences.yaml`,
		Args: func(cmd *cobra.Command, args []string) error {
			if opts.file != "" {
				return cli.ExactArgs()(cmd, args)
			}
			return cli.ExactArgs("the name of an audience")(cmd, args)
		},
	}
	f := cmd.Flags()
	f.StringVar(&opts.request.Where, "where", "", "customers enter when this `RULE` becomes true")
	f.StringVar(&opts.request.Stay, "stay", "", "members stay while this `RULE` or the --where rule is true")
	f.StringVar(&opts.request.Reentry, "reentry", "", "when a customer who has left may enter again: always, once, daily, or after a `TIME` such as 48h or '30 days'")
	f.StringVar(&opts.request.Order, "order", "", "lists of the members start with the highest value of this `EXPRESSION`")
	f.StringVar(&opts.request.Title, "title", "", "display name")
	f.StringVar(&opts.request.Description, "description", "", "purpose of the audience")
	f.StringVar(&opts.file, "file", "", "save all audiences of this YAML `FILE`")
	f.BoolVar(&opts.restore, "restore", false, "restore the definition from the nodes' file, or the built-in one")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		return runSave(cmd, app, &opts, args)
	}
	return cmd
}

func runSave(cmd *cobra.Command, app *cli.App, opts *saveOptions, args []string) error {
	c, err := app.Dial()
	if err != nil {
		return err
	}
	if opts.file != "" {
		return saveFile(cmd.Context(), app, c, opts.file)
	}
	opts.request.Name = args[0]
	if !opts.restore {
		if err := fillUnsetFields(cmd, c, opts.request); err != nil {
			return err
		}
		if opts.request.GetWhere() == "" {
			return cli.Usagef("--where is missing: which customers are in %s?", opts.request.GetName())
		}
	}
	return saveAudience(cmd.Context(), app, c, opts.request)
}

// fillUnsetFields copies the current values of the audience into the fields whose flags are not
// set.
func fillUnsetFields(cmd *cobra.Command, c *client.Client, r *footfallv1.SaveAudienceRequest) error {
	list, err := c.ListAudiences(cmd.Context(), &footfallv1.ListAudiencesRequest{})
	if err != nil {
		return err
	}
	for _, current := range list.GetAudiences() {
		if current.GetName() != r.GetName() {
			continue
		}
		for flag, field := range map[string]struct {
			value   *string
			current string
		}{
			"where": {&r.Where, current.GetWhere()}, "stay": {&r.Stay, current.GetStay()}, "reentry": {&r.Reentry, current.GetReentry()},
			"title": {&r.Title, current.GetTitle()}, "description": {&r.Description, current.GetDescription()}, "order": {&r.Order, current.GetOrder()},
		} {
			if !cmd.Flags().Changed(flag) {
				*field.value = field.current
			}
		}
		if current.GetSource() == "saved" {
			r.Generation = &current.Generation
		}
	}
	return nil
}

func saveFile(ctx context.Context, app *cli.App, c *client.Client, path string) error {
	content, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	definitions, err := audiences.Parse(content)
	if err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	for _, audience := range definitions { // check all before the first is saved
		if err := audiences.Check(audience); err != nil {
			return fmt.Errorf("%s: %s: %w", path, audience.GetName(), err)
		}
	}
	audiences.SortByDependency(definitions)
	for _, audience := range definitions {
		if err := saveAudience(ctx, app, c, &footfallv1.SaveAudienceRequest{
			Name: audience.GetName(), Title: audience.GetTitle(), Description: audience.GetDescription(), Where: audience.GetWhere(), Stay: audience.GetStay(), Reentry: audience.GetReentry(),
			Order: audience.GetOrder(),
		}); err != nil {
			return fmt.Errorf("%s: %s: %w", path, audience.GetName(), err)
		}
	}
	return nil
}

func saveAudience(ctx context.Context, app *cli.App, c *client.Client, r *footfallv1.SaveAudienceRequest) error {
	saved, err := c.SaveAudience(ctx, r)
	if err != nil {
		return err
	}
	customers.PrintWarnings(app, saved.GetWarnings())
	if app.Output == "json" {
		return app.PrintJSON(saved)
	}
	_, err = fmt.Fprintf(app.Out, "Saved %s. 'footfall audiences show %s' shows its customers.\n", saved.GetName(), saved.GetName())
	return err
}

type deleteOptions struct {
	confirmation *cli.Confirmation
}

func newDeleteCommand(app *cli.App) *cobra.Command {
	var opts deleteOptions
	cmd := &cobra.Command{
		Use:     "delete NAME",
		Short:   "Delete an audience; its customers leave it",
		Example: "  footfall audiences delete sleeping",
		Args:    cli.ExactArgs("the name of an audience"),
		RunE: func(cmd *cobra.Command, args []string) error {
			return runDelete(cmd.Context(), app, &opts, args)
		},
	}
	opts.confirmation = app.AddConfirmFlag(cmd)
	return cmd
}

func runDelete(ctx context.Context, app *cli.App, opts *deleteOptions, args []string) error {
	c, err := app.Dial()
	if err != nil {
		return err
	}
	if err := opts.confirmation.ConfirmInCluster(ctx, c, "delete the audience "+args[0]+"? Its customers leave it, and all destinations are notified."); err != nil {
		return err
	}
	if _, err := c.DeleteAudience(ctx, &footfallv1.DeleteAudienceRequest{Name: args[0]}); err != nil {
		return err
	}
	if app.Output == "json" {
		return app.PrintJSON(map[string]string{"deleted": args[0]})
	}
	_, err = fmt.Fprintf(app.Out, "Deleted %s.\n", args[0])
	return err
}
