package main

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/jedib0t/go-pretty/v6/table"
	"github.com/jedib0t/go-pretty/v6/text"
	"github.com/spf13/cobra"

	"footfall/actors/audiences"
	"footfall/client"
	"footfall/messages/footfallv1"
)

func (a *app) audiencesCommand() *cobra.Command {
	list := func(cmd *cobra.Command, _ []string) error { return a.listAudiences(cmd.Context()) }
	cmd := &cobra.Command{
		Use:   "audiences",
		Short: "List audiences with their sizes; try, save and delete rules",
		Long: `List audiences with their sizes; try, save and delete rules. An audience has all customers for whom a rule is
true. They enter and leave by themselves, and each node can tell other programs about it.`,
		Example: `  footfall audiences                                    # all audiences and their sizes
  footfall audiences test 'since(purchase) > days(60) && spend > 500'
  footfall audiences save sleeping --title 'Good customers asleep' --where 'since(purchase) > days(60) && spend > 500'
  footfall audiences show sleeping                      # its rule and its customers`,
		Args: subcommands(),
		RunE: list,
	}
	cmd.AddCommand(
		&cobra.Command{
			Use: "list", Short: "List all audiences with their sizes", Example: "  footfall audiences list --output json", Args: exactArgs(), RunE: list,
		},
		a.showAudienceCommand(), a.testAudienceCommand(), a.saveAudienceCommand(), a.deleteAudienceCommand())
	return cmd
}

func (a *app) listAudiences(ctx context.Context) error {
	c, err := a.dial()
	if err != nil {
		return err
	}
	list, err := c.ListAudiences(ctx, &footfallv1.ListAudiencesRequest{})
	if err != nil {
		return err
	}
	if a.output == "json" {
		return a.printJSON(list)
	}
	t := newTable("audience", ">customers", "title", "source")
	for _, one := range list.GetAudiences() {
		title := oneLine(one.GetTitle())
		if one.GetError() != "" {
			title = "ERROR " + oneLine(one.GetError())
		}
		t.AppendRow(table.Row{one.GetName(), count(one.GetCustomers()), title, one.GetSource()})
	}
	if err := a.printTable(t); err != nil {
		return err
	}
	a.printIncomplete(evaluating(list.GetAudiences()...), list.GetMissing())
	return nil
}

// evaluating returns the number of shards that are still comparing their customers with the rules of audiences.
func evaluating(list ...*footfallv1.Audience) int {
	shards := map[uint32]bool{}
	for _, one := range list {
		for _, shard := range one.GetEvaluating() {
			shards[shard] = true
		}
	}
	return len(shards)
}

// printIncomplete says why counts may still change.
func (a *app) printIncomplete(evaluating int, missing []uint32) {
	if evaluating > 0 {
		fmt.Fprintf(a.out, "%s still comparing all customers with a new rule; ask again in a few seconds.\n", isOrAre(evaluating, "shard"))
	}
	if len(missing) > 0 {
		fmt.Fprintf(a.out, "The customers of %s are missing, because the owner did not answer; 'footfall cluster shards' shows the state.\n", plural(len(missing), "shard"))
	}
}

func isOrAre(n int, noun string) string {
	if n == 1 {
		return "1 " + noun + " is"
	}
	return plural(n, noun) + " are"
}

func (a *app) showAudienceCommand() *cobra.Command {
	var limit uint32
	var order string
	cmd := &cobra.Command{
		Use:   "show NAME",
		Short: "Show the rule of an audience and its customers",
		Example: `  footfall audiences show about_to_leave
  footfall audiences show about_to_leave --order spend_84 --limit 100`,
		Args: exactArgs("the name of an audience"),
		RunE: func(cmd *cobra.Command, args []string) error {
			c, err := a.dial()
			if err != nil {
				return err
			}
			one, err := c.GetAudience(cmd.Context(), &footfallv1.GetAudienceRequest{Name: args[0]})
			if err != nil {
				return err
			}
			list, err := c.ListAudienceCustomers(cmd.Context(), &footfallv1.ListAudienceCustomersRequest{Name: args[0], Order: order, Limit: limit})
			if err != nil {
				return err
			}
			if a.output == "json" {
				var out audienceCustomers
				if out.Audience, err = messageJSON(one); err != nil {
					return err
				}
				if out.Customers, err = messageJSON(list); err != nil {
					return err
				}
				return a.printJSON(out)
			}
			a.printAudience(one)
			return a.printListed(cmd.Context(), c, customerQuery{where: one.GetWhere(), order: order}, list.GetCustomers())
		},
	}
	cmd.Flags().Uint32Var(&limit, "limit", 10, "maximum number of customers")
	cmd.Flags().StringVar(&order, "order", "", "an `EXPRESSION`, such as spend_84: the customers with the highest value come first")
	return cmd
}

// audienceCustomers is an audience with its customers, as JSON.
type audienceCustomers struct {
	Audience  json.RawMessage `json:"audience"`
	Customers json.RawMessage `json:"customers"`
}

func (a *app) printAudience(one *footfallv1.Audience) {
	fmt.Fprintf(a.out, "%s   %s\n", text.Bold.Sprint(one.GetName()), oneLine(one.GetTitle()))
	if one.GetDescription() != "" {
		fmt.Fprintln(a.out, text.WrapSoft(oneLine(one.GetDescription()), 100))
	}
	fmt.Fprintln(a.out)
	for _, line := range [][2]string{
		{"where", one.GetWhere()},
		{"stay", one.GetStay()},
		{"re-entry", one.GetReentry()},
		{"error", one.GetError()},
		{"customers", count(one.GetCustomers())},
		{"changes", changes[one.GetPrecision()]},
		{"based on", basis[one.GetBasis()]},
		{"source", one.GetSource()},
	} {
		if line[1] != "" {
			fmt.Fprintf(a.out, "%-10s %s\n", line[0], oneLine(line[1]))
		}
	}
	a.printIncomplete(evaluating(one), one.GetMissing())
}

// changes says in words how soon customers enter and leave an audience.
var changes = map[string]string{
	"minute": "at each event, and at most a minute after time alone changes the rule",
	"day":    "at each event, and at the end of each day",
}

// basis says in words what a rule estimates from.
var basis = map[string]string{
	audiences.BasisRhythm: "the customer's own rhythm, not a model",
	audiences.BasisModel:  "the score of a model",
}

func (a *app) testAudienceCommand() *cobra.Command {
	var limit uint32
	cmd := &cobra.Command{
		Use:   "test EXPRESSION",
		Short: "Count the customers of a rule and show some of them, without saving it",
		Long: `Count the customers of a rule and show some of them, without saving it. All names that a rule can use are in
docs/reference/expressions.md.`,
		Example: `  footfall audiences test 'since(purchase) > days(60) && spend > 500'
  footfall audiences test 'attributes.city == "Bonn" && visit_days_28 >= 3' --limit 50`,
		Args: exactArgs("a rule in quotes"),
		RunE: func(cmd *cobra.Command, args []string) error {
			c, err := a.dial()
			if err != nil {
				return err
			}
			found, err := c.TestAudience(cmd.Context(), &footfallv1.TestAudienceRequest{Where: args[0], Limit: limit})
			if err != nil {
				return err
			}
			if a.output == "json" {
				return a.printJSON(found)
			}
			share := ""
			if found.GetTotal() > 0 {
				share = fmt.Sprintf(" (%.1f%%)", 100*float64(found.GetCustomers())/float64(found.GetTotal()))
			}
			fmt.Fprintf(a.out, "%s of %s customers%s. As an audience it changes %s.\n", count(found.GetCustomers()), count(found.GetTotal()), share, changes[found.GetPrecision()])
			a.printIncomplete(0, found.GetMissing())
			return a.printListed(cmd.Context(), c, customerQuery{where: args[0]}, found.GetExamples())
		},
	}
	cmd.Flags().Uint32Var(&limit, "limit", 10, "maximum number of customers")
	return cmd
}

func (a *app) saveAudienceCommand() *cobra.Command {
	var file string
	r := &footfallv1.SaveAudienceRequest{}
	cmd := &cobra.Command{
		Use:   "save [NAME]",
		Short: "Create or replace an audience, or all audiences of a YAML file",
		Long: `Create or replace an audience, or all audiences of a YAML file. Flags that are not set keep their value. All nodes
use the rule within a second, and then compare all customers with it.`,
		Example: `  footfall audiences save sleeping --where 'since(purchase) > days(60) && spend > 500' --reentry '30 days'
  footfall audiences save about_to_leave --stay ''      # one threshold instead of two
  footfall audiences save about_to_leave --restore      # as it was shipped
  footfall audiences save --file audiences.yaml`,
		Args: func(cmd *cobra.Command, args []string) error {
			if file != "" {
				return exactArgs()(cmd, args)
			}
			return exactArgs("the name of an audience")(cmd, args)
		},
	}
	f := cmd.Flags()
	f.StringVar(&r.Where, "where", "", "customers enter when this `RULE` becomes true")
	f.StringVar(&r.Stay, "stay", "", "members stay while this `RULE` or that of --where is true")
	f.StringVar(&r.Reentry, "reentry", "", "who has left may enter again: always, once, daily, or after a `TIME` such as 48h or '30 days'")
	f.StringVar(&r.Title, "title", "", "name for people")
	f.StringVar(&r.Description, "description", "", "what the audience is for")
	f.StringVar(&file, "file", "", "save all audiences of this YAML `FILE`")
	restore := f.Bool("restore", false, "return to the definition of the nodes' file, or to the shipped one")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		c, err := a.dial()
		if err != nil {
			return err
		}
		if file != "" {
			return a.saveFile(cmd.Context(), c, file)
		}
		r.Name = args[0]
		if !*restore {
			if err := keepUnset(cmd, c, r); err != nil {
				return err
			}
			if r.GetWhere() == "" {
				return usagef("--where is missing: which customers are in %s?", r.GetName())
			}
		}
		return a.saveAudience(cmd.Context(), c, r)
	}
	return cmd
}

// keepUnset sets the fields whose flags are not set to those of the present audience.
func keepUnset(cmd *cobra.Command, c *client.Client, r *footfallv1.SaveAudienceRequest) error {
	list, err := c.ListAudiences(cmd.Context(), &footfallv1.ListAudiencesRequest{})
	if err != nil {
		return err
	}
	for _, present := range list.GetAudiences() {
		if present.GetName() != r.GetName() {
			continue
		}
		for flag, field := range map[string]struct {
			value *string
			now   string
		}{
			"where": {&r.Where, present.GetWhere()}, "stay": {&r.Stay, present.GetStay()}, "reentry": {&r.Reentry, present.GetReentry()},
			"title": {&r.Title, present.GetTitle()}, "description": {&r.Description, present.GetDescription()},
		} {
			if !cmd.Flags().Changed(flag) {
				*field.value = field.now
			}
		}
		if present.GetSource() == "saved" {
			r.Generation = &present.Generation
		}
	}
	return nil
}

func (a *app) saveFile(ctx context.Context, c *client.Client, path string) error {
	content, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	definitions, err := audiences.Parse(content)
	if err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	for _, one := range definitions { // check all before the first is saved
		if fault := audiences.Check(one); fault != nil {
			return fmt.Errorf("%s: %s: %w", path, one.GetName(), fault)
		}
	}
	for _, one := range definitions {
		if err := a.saveAudience(ctx, c, &footfallv1.SaveAudienceRequest{
			Name: one.GetName(), Title: one.GetTitle(), Description: one.GetDescription(), Where: one.GetWhere(), Stay: one.GetStay(), Reentry: one.GetReentry(),
		}); err != nil {
			return fmt.Errorf("%s: %s: %w", path, one.GetName(), err)
		}
	}
	return nil
}

func (a *app) saveAudience(ctx context.Context, c *client.Client, r *footfallv1.SaveAudienceRequest) error {
	saved, err := c.SaveAudience(ctx, r)
	if err != nil {
		return err
	}
	if a.output == "json" {
		return a.printJSON(saved)
	}
	_, err = fmt.Fprintf(a.out, "Saved %s. 'footfall audiences show %s' shows its customers.\n", saved.GetName(), saved.GetName())
	return err
}

func (a *app) deleteAudienceCommand() *cobra.Command {
	var sure *confirmation
	cmd := &cobra.Command{
		Use:     "delete NAME",
		Short:   "Delete an audience; its customers leave it",
		Example: "  footfall audiences delete sleeping",
		Args:    exactArgs("the name of an audience"),
		RunE: func(cmd *cobra.Command, args []string) error {
			c, err := a.dial()
			if err != nil {
				return err
			}
			if err := sure.confirmIn(cmd.Context(), c, "delete the audience "+args[0]+"? Its customers leave it, and all destinations are notified."); err != nil {
				return err
			}
			if _, err := c.DeleteAudience(cmd.Context(), &footfallv1.DeleteAudienceRequest{Name: args[0]}); err != nil {
				return err
			}
			if a.output == "json" {
				return a.printJSON(map[string]string{"deleted": args[0]})
			}
			_, err = fmt.Fprintf(a.out, "Deleted %s.\n", args[0])
			return err
		},
	}
	sure = a.confirmation(cmd)
	return cmd
}

// printListed prints customers of a list.
func (a *app) printListed(ctx context.Context, c *client.Client, q customerQuery, list []*footfallv1.ListedCustomer) error {
	if len(list) == 0 {
		return nil
	}
	cluster, err := c.GetCluster(ctx, &footfallv1.GetClusterRequest{})
	if err != nil {
		return err
	}
	fmt.Fprintln(a.out)
	return a.printTable(q.table(list, cluster))
}

// values formats the variables of a rule, in order of name.
func values(numbers map[string]float64, texts map[string]string) string {
	parts := make([]string, 0, len(numbers)+len(texts))
	for name, v := range numbers {
		shown := strconv.FormatFloat(v, 'f', -1, 64)
		if strings.HasPrefix(name, "since(") {
			shown += " days"
		}
		parts = append(parts, name+" "+shown)
	}
	for name := range maps.Keys(texts) {
		parts = append(parts, name+" "+printable(texts[name]))
	}
	slices.Sort(parts)
	return strings.Join(parts, ", ")
}

// printMemberships prints a customer's audiences, and why the customer is in each.
func (a *app) printMemberships(c *footfallv1.Customer, loc *time.Location) error {
	if len(c.GetAudiences()) > 0 {
		fmt.Fprintf(a.out, "\n%s\n", text.Bold.Sprint("Audiences"))
		t := newTable("audience", "since", "because of", "values at entry")
		rhythm := false
		for _, m := range c.GetAudiences() {
			cause := reasons[m.GetCause()]
			if m.GetComputed() {
				cause = "today's rule"
			}
			t.AppendRow(table.Row{m.GetAudience(), formatTime(m.GetSince(), loc), cause, values(m.GetValues(), m.GetTexts())})
			rhythm = rhythm || m.GetBasis() == audiences.BasisRhythm
		}
		if err := a.printTable(t); err != nil {
			return err
		}
		if rhythm {
			fmt.Fprintln(a.out, "return_7 and return_28 are chances by the customer's own rhythm, not by a model.")
		}
	}
	if next := c.GetNextEvaluation(); next != nil {
		if len(c.GetAudiences()) == 0 {
			fmt.Fprintf(a.out, "\n%s\nnone\n", text.Bold.Sprint("Audiences"))
		}
		fmt.Fprintf(a.out, "Without new events, the next change is possible on %s.\n", formatTime(next, loc))
	}
	return nil
}

// reasons says in words what made a customer enter an audience.
var reasons = map[string]string{
	"event": "an event", "time": "time passing", "rule": "a new rule", "merge": "a joined ID", "correction": "a correction", "import": "an import",
}
