// Package campaigns implements 'footfall campaigns'.
package campaigns

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/jedib0t/go-pretty/v6/table"
	"github.com/jedib0t/go-pretty/v6/text"
	"github.com/spf13/cobra"

	"footfall/client"
	"footfall/cmd/footfall/internal/cli"
	"footfall/cmd/footfall/internal/format"
	"footfall/messages/footfallv1"
)

// nameArgument describes the argument of the subcommands in errors.
const nameArgument = "the name of a campaign"

// NewCommand returns the command 'footfall campaigns'.
func NewCommand(app *cli.App) *cobra.Command {
	list := func(cmd *cobra.Command, _ []string) error { return listCampaigns(cmd.Context(), app) }
	cmd := &cobra.Command{
		Use:   "campaigns",
		Short: "List, start and stop campaigns with a holdout",
		Long: `List, start and stop campaigns. A campaign addresses the customers of an audience, except for a random
share that is held out. 'footfall report lift' compares the two groups.`,
		Example: `  footfall campaigns
  footfall campaigns start winback --audience about_to_leave --purpose email --holdout 50%
  footfall campaigns download winback                   # the treated, as winback.csv
  footfall report lift --campaign winback               # did it work?`,
		Args: cli.SubcommandsOnly(),
		RunE: list,
	}
	cmd.AddCommand(
		&cobra.Command{
			Use: "list", Short: "List all campaigns with the sizes of their groups", Example: "  footfall campaigns list --output json", Args: cli.ExactArgs(), RunE: list,
		},
		&cobra.Command{
			Use: "show NAME", Short: "Show the settings of a campaign, its groups, and who was left out", Example: "  footfall campaigns show winback", Args: cli.ExactArgs(nameArgument),
			RunE: func(cmd *cobra.Command, args []string) error { return runShow(cmd.Context(), app, args[0]) },
		},
		newStartCommand(app), newDownloadCommand(app), newStopCommand(app), newCapCommand(app))
	return cmd
}

func listCampaigns(ctx context.Context, app *cli.App) error {
	return cli.Call(ctx, app, (*client.Client).ListCampaigns, &footfallv1.ListCampaignsRequest{}, func(list *footfallv1.ListCampaignsResponse) error {
		if len(list.GetCampaigns()) == 0 {
			_, err := fmt.Fprintln(app.Out, "No campaigns yet. 'footfall campaigns start --help' shows how to start one; 'footfall report lift' lists other tools' campaigns.")
			return err
		}
		t := format.NewTable("campaign", "state", "audience", ">treated", ">held out", ">suppressed", ">merged", "title")
		var notes []string
		for _, c := range list.GetCampaigns() {
			counts, suppressed := c.GetCounts(), uint64(0)
			for _, n := range counts.GetSuppressed() {
				suppressed += n
			}
			t.AppendRow(table.Row{
				c.GetName(), describeState(c), c.GetAudience(), format.Count(counts.GetTreated()), format.Count(counts.GetHeldOut()),
				format.Count(suppressed), format.Count(counts.GetMerged()), format.Printable(c.GetTitle()),
			})
			for _, note := range listCaveats(c) {
				notes = append(notes, c.GetName()+": "+note)
			}
		}
		if err := app.PrintTable(t); err != nil {
			return err
		}
		fmt.Fprintln(app.Out, strings.Join(append(notes, describeCap(list.GetFrequencyCap())), "\n"))
		return cli.MissingShardsError(list.GetCampaigns()[0].GetCounts().GetMissingShards())
	})
}

func describeState(c *footfallv1.Campaign) string {
	if c.GetCounts().GetAssigning() {
		return "assigning"
	}
	return c.GetState()
}

// listCaveats returns the sentences that a reader of a campaign's numbers must not miss.
func listCaveats(c *footfallv1.Campaign) (notes []string) {
	if effect := c.GetSimulatedEffect(); effect != 0 {
		notes = append(notes, fmt.Sprintf("The effect is simulated: its report changes the spend of the treated by %+.0f%%.", 100*effect))
	}
	if c.GetProblem() != "" {
		notes = append(notes, "ERROR "+format.OneLine(c.GetProblem()))
	}
	return notes
}

func runShow(ctx context.Context, app *cli.App, name string) error {
	c, err := app.Dial()
	if err != nil {
		return err
	}
	campaign, err := c.GetCampaign(ctx, &footfallv1.GetCampaignRequest{Name: name})
	if err != nil {
		return err
	}
	return printCampaign(ctx, app, c, campaign)
}

// suppressionText describes the reasons for which customers are left out before the split.
var suppressionText = map[string]string{"no_consent": "without consent", "frequency_cap": "at the frequency cap"}

func printCampaign(ctx context.Context, app *cli.App, node *client.Client, c *footfallv1.Campaign) error {
	if app.Output == "json" {
		return app.PrintJSON(c)
	}
	cluster, err := node.GetCluster(ctx, &footfallv1.GetClusterRequest{})
	if err != nil {
		return err
	}
	zone, counts := format.Timezone(cluster), c.GetCounts()
	var suppressed []string
	for _, reason := range slices.Sorted(maps.Keys(counts.GetSuppressed())) {
		suppressed = append(suppressed, format.Count(counts.GetSuppressed()[reason])+" "+cmp.Or(suppressionText[reason], reason))
	}
	participants := "its members at the start"
	if c.GetParticipants() == entrants {
		participants = "everybody who enters it"
	}
	fmt.Fprintf(app.Out, "%s   %s\n\n", text.Bold.Sprint(c.GetName()), format.Printable(c.GetTitle()))
	for _, line := range [][2]string{
		{"state", describeState(c)},
		{"audience", c.GetAudience() + ", " + participants},
		{"sent to", cmp.Or(c.GetDestination(), "a download")},
		{"consent", cmp.Or(format.Printable(c.GetPurpose()), "not checked")},
		{"period", format.Time(c.GetStarted(), zone) + " to " + format.Time(c.GetEnds(), zone)},
		{"measured", "orders within " + format.Plural(int(c.GetWindowDays()), "day") + " of a customer's assignment"},
		{"treated", format.Count(counts.GetTreated()) + ", of whom " + format.Count(counts.GetReceived()) + " received it"},
		{"held out", fmt.Sprintf("%s, planned as %.4g%%", format.Count(counts.GetHeldOut()), 100*c.GetHoldout())},
		{"suppressed", cmp.Or(strings.Join(suppressed, ", "), "0")},
		{"merged", format.Count(counts.GetMerged()) + " with IDs in both groups"},
	} {
		fmt.Fprintf(app.Out, "%-11s %s\n", line[0], line[1])
	}
	fmt.Fprintln(app.Out)
	for _, note := range listCaveats(c) {
		fmt.Fprintln(app.Out, note)
	}
	if c.GetDestination() == "" {
		fmt.Fprintf(app.Out, "'footfall campaigns download %s' writes the treated customers as CSV.\n", c.GetName())
	} else if counts.GetReceived() < counts.GetTreated() {
		fmt.Fprintf(app.Out, "The other treated customers wait for %s, or were not sent; 'footfall destinations' counts them by reason.\n", c.GetDestination())
	}
	fmt.Fprintf(app.Out, "'footfall report lift --campaign %s' shows the result.\n", c.GetName())
	return cli.MissingShardsError(counts.GetMissingShards())
}

func newStopCommand(app *cli.App) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "stop NAME",
		Short: "Stop a campaign permanently",
		Long: `Stop a campaign permanently. Nobody else is assigned, and treated customers who still wait for the
destination are not sent. The groups stay, and their orders are still compared.`,
		Example: "  footfall campaigns stop winback",
		Args:    cli.ExactArgs(nameArgument),
	}
	confirmation := app.AddConfirmFlag(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		return runStop(cmd.Context(), app, confirmation, args[0])
	}
	return cmd
}

func runStop(ctx context.Context, app *cli.App, confirmation *cli.Confirmation, name string) error {
	c, err := app.Dial()
	if err != nil {
		return err
	}
	if err := confirmation.ConfirmInCluster(ctx, c, "stop the campaign "+name+"? It cannot be resumed."); err != nil {
		return err
	}
	stopped, err := c.StopCampaign(ctx, &footfallv1.StopCampaignRequest{Name: name})
	if err != nil {
		return err
	}
	if app.Output == "json" {
		return app.PrintJSON(stopped)
	}
	_, err = fmt.Fprintf(app.Out, "%s has %s. 'footfall report lift --campaign %s' shows the result.\n", name, stopped.GetState(), name)
	return err
}

func newCapCommand(app *cli.App) *cobra.Command {
	var flags footfallv1.FrequencyCap
	cmd := &cobra.Command{
		Use:   "cap",
		Short: "Show or set how many campaigns may address one customer",
		Long: `Show or set the frequency cap, which holds over all campaigns. A customer at the cap is left out before
the split. Being held out counts, and so do the campaign_received events of other tools.`,
		Example: `  footfall campaigns cap
  footfall campaigns cap --campaigns 2 --days 14`,
		Args: cli.ExactArgs(),
		RunE: func(cmd *cobra.Command, _ []string) error { return runCap(cmd, app, &flags) },
	}
	cmd.Flags().Uint32Var(&flags.Campaigns, "campaigns", 0, "maximum number of campaigns for one customer; 0 means no limit")
	cmd.Flags().Uint32Var(&flags.Days, "days", 0, "length of the period in days")
	return cmd
}

func runCap(cmd *cobra.Command, app *cli.App, flags *footfallv1.FrequencyCap) error {
	c, err := app.Dial()
	if err != nil {
		return err
	}
	list, err := c.ListCampaigns(cmd.Context(), &footfallv1.ListCampaignsRequest{})
	if err != nil {
		return err
	}
	current, changed := list.GetFrequencyCap(), cmd.Flags().Changed
	if changed("campaigns") {
		current.Campaigns = flags.GetCampaigns()
	}
	if changed("days") {
		current.Days = flags.GetDays()
	}
	if changed("campaigns") || changed("days") {
		if current, err = c.SetFrequencyCap(cmd.Context(), current); err != nil {
			return err
		}
	}
	if app.Output == "json" {
		return app.PrintJSON(current)
	}
	_, err = fmt.Fprintln(app.Out, describeCap(current))
	return err
}

func describeCap(c *footfallv1.FrequencyCap) string {
	if c.GetCampaigns() == 0 {
		return "Frequency cap: none."
	}
	return fmt.Sprintf("Frequency cap: a customer is in at most %s in %s.", format.Plural(int(c.GetCampaigns()), "campaign"), format.Plural(int(c.GetDays()), "day"))
}
