package campaigns

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/grpc/status"

	"footfall/client"
	"footfall/cmd/footfall/internal/cli"
	"footfall/cmd/footfall/internal/format"
	"footfall/messages/footfallv1"
)

const (
	// entrants is the value of --participants for everybody who enters the audience.
	entrants = "entrants"
	// defaultDays is the default period, and the default window of entrants.
	defaultDays = 28
	// defaultHoldout is the default of the API, which the estimate needs before the start.
	defaultHoldout = 0.1
	// estimateTimeout bounds the report that estimates the detectable effect.
	estimateTimeout = 5 * time.Minute
)

type startOptions struct {
	campaign     *footfallv1.Campaign
	dryRun       bool
	confirmation *cli.Confirmation
}

func newStartCommand(app *cli.App) *cobra.Command {
	opts := startOptions{campaign: &footfallv1.Campaign{Holdout: new(defaultHoldout)}}
	cmd := &cobra.Command{
		Use:   "start NAME",
		Short: "Start a campaign for an audience, and hold out a random share",
		Long: `Start a campaign. Customers without consent or at the frequency cap are left out first. The others are
split at random: the treated go to the destination or into the download, and the held out get nothing.

The command first says what size of effect the audience can show. After the start it waits until all members
are assigned; the campaign continues if you interrupt it. A campaign cannot be changed, only stopped.`,
		Example: `  footfall campaigns start winback --audience about_to_leave --purpose email --dry-run
  footfall campaigns start winback --audience about_to_leave --purpose email --holdout 50%
  footfall campaigns start carts --audience cart_abandoned --destination mail --participants entrants --days 90`,
		Args: cli.ExactArgs("a name for the campaign"),
		RunE: func(cmd *cobra.Command, args []string) error {
			opts.campaign.Name = args[0]
			return runStart(cmd.Context(), app, &opts)
		},
	}
	f, c := cmd.Flags(), opts.campaign
	f.StringVar(&c.Audience, "audience", "", "`NAME` of the audience (required)")
	f.StringVar(&c.Destination, "destination", "", "`NAME` of the destination that gets the treated customers; without one, you download them")
	f.StringVar(&c.Purpose, "purpose", "", "only customers who consent to this `PURPOSE`, such as email; by default the destination's purpose")
	f.Var((*shareValue)(c.Holdout), "holdout", "the `SHARE` that is held out, such as 10% or 0.1; with 0 no effect can be measured")
	f.StringVar(&c.Participants, "participants", "members", "members: the customers in the audience now; entrants: everybody who enters it during the period")
	f.Uint32Var(&c.Days, "days", defaultDays, "length of the period in days")
	f.Uint32Var(&c.WindowDays, "window-days", 0, "count a customer's orders for this many days after the assignment; by default --days, but at most 28 for entrants")
	f.StringVar(&c.Title, "title", "", "display name")
	f.BoolVar(&opts.dryRun, "dry-run", false, "only say what size of effect the audience can show")
	opts.confirmation = app.AddConfirmFlag(cmd)
	return cmd
}

// shareValue is a flag for a share below 1, written as 0.1, 10% or 10.
type shareValue float64

func (v *shareValue) String() string { return fmt.Sprintf("%.4g%%", 100*float64(*v)) }
func (*shareValue) Type() string     { return "share" }

func (v *shareValue) Set(text string) error {
	number, percent := strings.CutSuffix(text, "%")
	share, err := strconv.ParseFloat(strings.TrimSpace(number), 64)
	if percent || share > 1 {
		share /= 100
	}
	if err != nil || math.IsNaN(share) || share < 0 || share >= 1 {
		return errors.New("write a share below 100%, such as 10% or 0.1")
	}
	*v = shareValue(share)
	return nil
}

func runStart(ctx context.Context, app *cli.App, opts *startOptions) error {
	campaign := opts.campaign
	if campaign.GetAudience() == "" {
		return cli.Usagef("--audience is missing: whom does %s address? 'footfall audiences' lists them", campaign.GetName())
	}
	c, err := app.Dial()
	if err != nil {
		return err
	}
	audience, err := c.GetAudience(ctx, &footfallv1.GetAudienceRequest{Name: campaign.GetAudience()})
	if err != nil {
		return err
	}
	if err := readDestinations(ctx, app, c, campaign); err != nil {
		return err
	}
	if campaign.GetPurpose() == "" {
		fmt.Fprintln(app.Err, "warning: consent is not checked; to check it, add --purpose")
	}
	if opts.dryRun || app.Output != "json" {
		err := printEstimate(ctx, app, c, campaign)
		if opts.dryRun {
			return err
		}
		if err != nil { // a campaign does not need the warehouse
			fmt.Fprintln(app.Err, "warning: no estimate of the effect that this audience can show:", status.Convert(err).Message())
		}
	}
	question := fmt.Sprintf("start %s for %s, which has %s now?", campaign.GetName(), audience.GetName(), format.Plural(int(audience.GetCustomers()), "member"))
	if err := opts.confirmation.ConfirmInCluster(ctx, c, question); err != nil {
		return err
	}
	if _, err := c.StartCampaign(ctx, campaign); err != nil {
		return err
	}
	started, err := awaitAssigned(ctx, app, c, campaign.GetName())
	if err != nil {
		fmt.Fprintf(app.Err, "The campaign has started; 'footfall campaigns show %s' shows how far it is.\n", campaign.GetName())
		return err
	}
	return printCampaign(ctx, app, c, started)
}

// readDestinations takes the default purpose from the campaign's destination. It warns of the
// destinations that get held-out customers, because they follow the audience.
func readDestinations(ctx context.Context, app *cli.App, c *client.Client, campaign *footfallv1.Campaign) error {
	list, err := c.ListDestinations(ctx, &footfallv1.ListDestinationsRequest{})
	if err != nil {
		return err
	}
	for _, d := range list.GetDestinations() {
		own := d.GetName() == campaign.GetDestination()
		if own && campaign.GetPurpose() == "" {
			campaign.Purpose = d.GetPurpose()
		}
		follows := (len(d.GetAudiences()) == 0 || slices.Contains(d.GetAudiences(), campaign.GetAudience())) &&
			(len(d.GetChanges()) == 0 || slices.Contains(d.GetChanges(), "entered")) && !slices.Equal(d.GetCauses(), []string{"campaign"})
		switch forEntrants := campaign.GetParticipants() == entrants; {
		case !follows || campaign.GetHoldout() == 0:
		case own && !forEntrants:
			fmt.Fprintf(app.Err, "warning: %s also follows %s, so it may already have customers who will be held out; write only to the customers that this campaign sends\n",
				d.GetName(), campaign.GetAudience())
		case !own && forEntrants:
			fmt.Fprintf(app.Err, "warning: %s still gets everybody who enters %s, including the held out; make sure that it does not send them the same offer\n",
				d.GetName(), campaign.GetAudience())
		}
	}
	return nil
}

// printEstimate prints what size of effect the campaign can show.
func printEstimate(ctx context.Context, app *cli.App, c *client.Client, campaign *footfallv1.Campaign) error {
	if campaign.GetHoldout() == 0 && app.Output != "json" {
		app.PrintParagraph("Without a holdout, the report shows reach and redemptions, but no effect.\n\n")
		return nil
	}
	where := strconv.Quote(campaign.GetAudience()) + " in audiences"
	if campaign.GetPurpose() != "" {
		where += " && consent(" + strconv.Quote(campaign.GetPurpose()) + ")"
	}
	days := campaign.GetWindowDays()
	if days == 0 {
		if days = campaign.GetDays(); campaign.GetParticipants() == entrants {
			days = min(days, defaultDays)
		}
	}
	percent := 100 * campaign.GetHoldout()
	if percent > 0 { // the report takes whole numbers
		percent = max(1, percent)
	}
	ctx, cancel := context.WithTimeout(ctx, estimateTimeout)
	defer cancel()
	report, err := c.GetReport(ctx, &footfallv1.GetReportRequest{Name: "power", Parameters: map[string]string{
		"where": where, "holdout": fmt.Sprintf("%.0f", percent), "days": strconv.Itoa(int(days)),
	}})
	if err != nil {
		return err
	}
	if app.Output == "json" {
		return app.PrintJSON(report)
	}
	for _, note := range report.GetNotes() {
		app.PrintParagraph(format.Printable(note))
	}
	if campaign.GetParticipants() == entrants {
		app.PrintParagraph("This estimate is for today's members. The more customers enter, the smaller the effect that shows.")
	}
	fmt.Fprintln(app.Out)
	return cli.MissingShardsError(report.GetMissing())
}

// awaitAssigned waits until the members of a campaign have their groups, and shows the progress.
func awaitAssigned(ctx context.Context, app *cli.App, c *client.Client, name string) (*footfallv1.Campaign, error) {
	progress := app.NewProgressOf("assigning", -1, "customers")
	defer progress.End()
	return c.AwaitAssigned(ctx, name, func(counts *footfallv1.CampaignCounts) {
		detail := name
		if missing := len(counts.GetMissingShards()); missing > 0 {
			detail += ", waiting for " + format.Plural(missing, "shard")
		}
		progress.Update(int64(counts.GetTreated()+counts.GetHeldOut()), detail)
	})
}
