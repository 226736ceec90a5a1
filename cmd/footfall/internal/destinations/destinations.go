// Package destinations implements 'footfall destinations'.
package destinations

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/jedib0t/go-pretty/v6/table"
	"github.com/spf13/cobra"
	"google.golang.org/protobuf/types/known/timestamppb"

	"footfall/client"
	"footfall/cmd/footfall/internal/cli"
	"footfall/cmd/footfall/internal/format"
	"footfall/messages/footfallv1"
)

// NewCommand returns the command 'footfall destinations'.
func NewCommand(app *cli.App) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "destinations",
		Short: "List, test, pause and replay the destinations of audience transitions",
		Long: `List the destinations that are notified when a customer enters or leaves an audience, with the
backlog of each. The configuration key 'destinations' defines them.`,
		Example: `  footfall destinations
  footfall destinations test crm
  footfall destinations pause crm
  footfall destinations resume crm
  footfall destinations replay crm --since 2h
  footfall destinations failed crm
  footfall destinations retry crm`,
		Args: cli.SubcommandsOnly(),
		RunE: func(cmd *cobra.Command, _ []string) error { return listDestinations(cmd.Context(), app) },
	}
	change := func(use, short string, do func(context.Context, *client.Client, string) (*footfallv1.Destination, error)) *cobra.Command {
		return &cobra.Command{
			Use: use + " NAME", Short: short, Example: "  footfall destinations " + use + " crm", Args: cli.ExactArgs("NAME"),
			RunE: func(cmd *cobra.Command, args []string) error {
				return changeDestination(cmd.Context(), app, func(ctx context.Context, c *client.Client) (*footfallv1.Destination, error) {
					return do(ctx, c, args[0])
				})
			},
		}
	}
	cmd.AddCommand(
		&cobra.Command{
			Use: "list", Short: "List destinations with state, lag and last error", Example: "  footfall destinations list --output json", Args: cli.ExactArgs(),
			RunE: func(cmd *cobra.Command, _ []string) error { return listDestinations(cmd.Context(), app) },
		},
		change("pause", "Pause delivery to a destination; its transitions are queued", func(ctx context.Context, c *client.Client, name string) (*footfallv1.Destination, error) {
			return c.PauseDestination(ctx, &footfallv1.PauseDestinationRequest{Name: name})
		}),
		change("resume", "Resume delivery to a paused destination", func(ctx context.Context, c *client.Client, name string) (*footfallv1.Destination, error) {
			return c.ResumeDestination(ctx, &footfallv1.ResumeDestinationRequest{Name: name})
		}),
		newTestCommand(app), newReplayCommand(app), newFailedCommand(app), newRetryCommand(app),
	)
	return cmd
}

func changeDestination(ctx context.Context, app *cli.App, change func(context.Context, *client.Client) (*footfallv1.Destination, error)) error {
	c, err := app.Dial()
	if err != nil {
		return err
	}
	d, err := change(ctx, c)
	if err != nil {
		return err
	}
	if app.Output == "json" {
		return app.PrintJSON(d)
	}
	if err := printDestinations(app, []*footfallv1.Destination{d}); err != nil || d.GetState() != "paused" {
		return err
	}
	_, err = fmt.Fprintf(app.Out, "The nodes keep waiting transitions for audiences.retention only. 'footfall destinations resume %s' ends the pause.\n", d.GetName())
	return err
}

func listDestinations(ctx context.Context, app *cli.App) error {
	request := &footfallv1.ListDestinationsRequest{}
	return cli.Call(ctx, app, (*client.Client).ListDestinations, request, func(list *footfallv1.ListDestinationsResponse) error {
		if len(list.GetDestinations()) == 0 {
			_, err := fmt.Fprintln(app.Out, "No destinations. The key destinations of the nodes' configuration defines them.")
			return err
		}
		return printDestinations(app, list.GetDestinations())
	})
}

func printDestinations(app *cli.App, all []*footfallv1.Destination) error {
	t := format.NewTable("name", "url", "audiences", "purpose", "state", ">waiting", ">oldest", ">delivered", ">failed", ">lost", "suppressed", "last error")
	missing := 0
	for _, d := range all {
		oldest := "-"
		if d.GetOldestSeconds() > 0 {
			oldest = format.Duration(time.Duration(d.GetOldestSeconds() * float64(time.Second)))
		}
		audiences := cmp.Or(strings.Join(d.GetAudiences(), ", "), "all")
		if slices.Equal(d.GetCauses(), []string{"campaign"}) {
			audiences = "only campaigns"
		}
		t.AppendRow(table.Row{
			d.GetName(), d.GetUrl(), audiences, cmp.Or(format.Printable(d.GetPurpose()), "-"),
			d.GetState(), format.Count(d.GetWaiting()), oldest,
			format.Count(d.GetDelivered()), format.Count(d.GetFailed()), format.Count(d.GetLost()), formatSuppressed(d.GetSuppressed()),
			format.Printable(format.OneLine(d.GetLastError())),
		})
		missing = max(missing, len(d.GetMissing()))
	}
	if err := app.PrintTable(t); err != nil {
		return err
	}
	return printMissing(app, missing)
}

// formatSuppressed lists the numbers of suppressed entries with their reasons.
func formatSuppressed(byReason map[string]uint64) string {
	var parts []string
	for _, reason := range slices.Sorted(maps.Keys(byReason)) {
		parts = append(parts, format.Count(byReason[reason])+" "+reason)
	}
	return cmp.Or(strings.Join(parts, ", "), "0")
}

// printMissing warns that a list lacks the data of some shards.
func printMissing(app *cli.App, shards int) error {
	if shards == 0 {
		return nil
	}
	_, err := fmt.Fprintf(app.Out, "No data from %s; 'footfall cluster shards' shows their state.\n", format.Plural(shards, "shard"))
	return err
}

func newTestCommand(app *cli.App) *cobra.Command {
	return &cobra.Command{
		Use:   "test NAME",
		Short: "Make one call about an invented customer",
		Long: `Make one call about an invented customer, and print its body. A webhook gets the type 'test'. A mail
tool gets an exit, which adds nobody to a list. The command fails unless the call is accepted.`,
		Example: "  footfall destinations test crm",
		Args:    cli.ExactArgs("NAME"),
		RunE:    func(cmd *cobra.Command, args []string) error { return runTest(cmd.Context(), app, args[0]) },
	}
}

func runTest(ctx context.Context, app *cli.App, name string) error {
	c, err := app.Dial()
	if err != nil {
		return err
	}
	r, err := c.TestDestination(ctx, &footfallv1.TestDestinationRequest{Name: name})
	switch {
	case err != nil:
		return err
	case app.Output == "json":
		err = app.PrintJSON(r)
	case r.GetAccepted():
		_, err = fmt.Fprintf(app.Out, "%s accepted this call in %.0f ms:\n%s\n", name, r.GetSeconds()*1000, r.GetBody())
	}
	if err == nil && !r.GetAccepted() {
		return fmt.Errorf("%s did not accept the call: %s", name, format.Printable(r.GetError()))
	}
	return err
}

type replayOptions struct {
	since        string
	confirmation *cli.Confirmation
}

func newReplayCommand(app *cli.App) *cobra.Command {
	var opts replayOptions
	cmd := &cobra.Command{
		Use:   "replay NAME",
		Short: "Send all transitions since a time again",
		Long: `Send all transitions since a time again, with the same IDs. The nodes keep transitions for
audiences.retention, which is 7 days by default.`,
		Example: "  footfall destinations replay crm --since 2h\n  footfall destinations replay crm --since 2026-03-12T08:00:00Z",
		Args:    cli.ExactArgs("NAME"),
		RunE: func(cmd *cobra.Command, args []string) error {
			return runReplay(cmd.Context(), app, &opts, args)
		},
	}
	opts.confirmation = app.AddConfirmFlag(cmd)
	cmd.Flags().StringVar(&opts.since, "since", "", "a time such as 2026-03-12T08:00:00Z, or how long ago: 30m, 2h, 3d")
	return cmd
}

func runReplay(ctx context.Context, app *cli.App, opts *replayOptions, args []string) error {
	at, err := parseSince(opts.since, app.Now())
	if err != nil {
		return err
	}
	return changeDestination(ctx, app, func(ctx context.Context, c *client.Client) (*footfallv1.Destination, error) {
		if err := opts.confirmation.ConfirmInCluster(ctx, c, fmt.Sprintf("send all transitions since %s to %s again?", at.Local().Format(time.DateTime), args[0])); err != nil {
			return nil, err
		}
		return c.ReplayDestination(ctx, &footfallv1.ReplayDestinationRequest{Name: args[0], Since: timestamppb.New(at)})
	})
}

// parseSince parses a time, or how long ago it was.
func parseSince(text string, now time.Time) (time.Time, error) {
	if at, err := time.Parse(time.RFC3339, text); err == nil {
		return at, nil
	}
	if days, ok := strings.CutSuffix(text, "d"); ok {
		if n, err := strconv.ParseUint(days, 10, 16); err == nil {
			return now.AddDate(0, 0, -int(n)), nil
		}
	}
	if ago, err := time.ParseDuration(text); err == nil && ago > 0 {
		return now.Add(-ago), nil
	}
	return time.Time{}, cli.Usagef("--since %q: write a time such as 2026-03-12T08:00:00Z, or how long ago, such as 2h or 3d", text)
}

func newFailedCommand(app *cli.App) *cobra.Command {
	r := &footfallv1.ListFailedCallsRequest{}
	cmd := &cobra.Command{
		Use:     "failed NAME",
		Short:   "List calls that a destination refused",
		Example: "  footfall destinations failed crm --limit 20",
		Args:    cli.ExactArgs("NAME"),
		RunE: func(cmd *cobra.Command, args []string) error {
			return runFailed(cmd.Context(), app, r, args)
		},
	}
	cmd.Flags().Uint32Var(&r.Limit, "limit", 100, "maximum number of calls")
	return cmd
}

func runFailed(ctx context.Context, app *cli.App, r *footfallv1.ListFailedCallsRequest, args []string) error {
	r.Name = args[0]
	return cli.Call(ctx, app, (*client.Client).ListFailedCalls, r, func(list *footfallv1.ListFailedCallsResponse) error {
		if len(list.GetCalls()) == 0 {
			fmt.Fprintf(app.Out, "%s has refused no calls.\n", args[0])
			return printMissing(app, len(list.GetMissing()))
		}
		t := format.NewTable("transition", "customer", "audience", "change", "refused", ">attempts", "reason")
		for _, call := range list.GetCalls() {
			tr := call.GetTransition()
			t.AppendRow(table.Row{
				tr.GetId(), format.Printable(tr.GetCustomerId()), tr.GetAudience(), tr.GetChange(), format.Time(call.GetTime(), time.Local), call.GetAttempts(), format.Printable(format.OneLine(call.GetReason())),
			})
		}
		if err := app.PrintTable(t); err != nil {
			return err
		}
		if list.GetMore() {
			fmt.Fprintln(app.Out, "There are more; raise --limit to see them.")
		}
		return printMissing(app, len(list.GetMissing()))
	})
}

func newRetryCommand(app *cli.App) *cobra.Command {
	return &cobra.Command{
		Use:     "retry NAME [TRANSITION…]",
		Short:   "Retry all failed calls, or the calls of the given transitions",
		Example: "  footfall destinations retry crm",
		Args:    cli.OneOrMoreArgs("NAME"),
		RunE: func(cmd *cobra.Command, args []string) error {
			return runRetry(cmd.Context(), app, args)
		},
	}
}

func runRetry(ctx context.Context, app *cli.App, args []string) error {
	request := &footfallv1.RetryFailedCallsRequest{Name: args[0], Ids: args[1:]}
	return cli.Call(ctx, app, (*client.Client).RetryFailedCalls, request, func(r *footfallv1.RetryFailedCallsResponse) error {
		fmt.Fprintf(app.Out, "%s will be sent again.\n", format.Plural(int(r.GetRetried()), "call"))
		return printMissing(app, len(r.GetMissing()))
	})
}
