package main

import (
	"cmp"
	"context"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/jedib0t/go-pretty/v6/table"
	"github.com/spf13/cobra"
	"google.golang.org/protobuf/types/known/timestamppb"

	"footfall/client"
	"footfall/messages/footfallv1"
)

func (a *app) destinationsCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "destinations",
		Short: "Show where changes of audiences are sent, pause and replay them",
		Long: `Show the destinations to which the nodes send every customer who enters or leaves an audience, and how far
each one has got. The key destinations of the nodes' configuration defines them.`,
		Example: `  footfall destinations
  footfall destinations pause crm
  footfall destinations resume crm
  footfall destinations replay crm --since 2h
  footfall destinations failed crm
  footfall destinations retry crm`,
		Args: subcommands(),
		RunE: func(cmd *cobra.Command, _ []string) error { return a.listDestinations(cmd.Context()) },
	}
	change := func(use, short string, do func(context.Context, *client.Client, string) (*footfallv1.Destination, error)) *cobra.Command {
		return &cobra.Command{
			Use: use + " NAME", Short: short, Example: "  footfall destinations " + use + " crm", Args: exactArgs("NAME"),
			RunE: func(cmd *cobra.Command, args []string) error {
				return a.changeDestination(cmd.Context(), func(ctx context.Context, c *client.Client) (*footfallv1.Destination, error) {
					return do(ctx, c, args[0])
				})
			},
		}
	}
	cmd.AddCommand(
		&cobra.Command{
			Use: "list", Short: "List destinations with state, lag and last error", Example: "  footfall destinations list --output json", Args: exactArgs(),
			RunE: func(cmd *cobra.Command, _ []string) error { return a.listDestinations(cmd.Context()) },
		},
		change("pause", "Stop the calls to a destination; its transitions wait", func(ctx context.Context, c *client.Client, name string) (*footfallv1.Destination, error) {
			return c.PauseDestination(ctx, &footfallv1.PauseDestinationRequest{Name: name})
		}),
		change("resume", "End a pause", func(ctx context.Context, c *client.Client, name string) (*footfallv1.Destination, error) {
			return c.ResumeDestination(ctx, &footfallv1.ResumeDestinationRequest{Name: name})
		}),
		a.replayDestinationCommand(), a.failedCallsCommand(), a.retryCallsCommand(),
	)
	return cmd
}

func (a *app) changeDestination(ctx context.Context, change func(context.Context, *client.Client) (*footfallv1.Destination, error)) error {
	c, err := a.dial()
	if err != nil {
		return err
	}
	d, err := change(ctx, c)
	if err != nil {
		return err
	}
	if a.output == "json" {
		return a.printJSON(d)
	}
	if err := a.printDestinations([]*footfallv1.Destination{d}); err != nil || d.GetState() != "paused" {
		return err
	}
	_, err = fmt.Fprintf(a.out, "The nodes keep waiting transitions for audiences.retention only. 'footfall destinations resume %s' ends the pause.\n", d.GetName())
	return err
}

func (a *app) listDestinations(ctx context.Context) error {
	c, err := a.dial()
	if err != nil {
		return err
	}
	list, err := c.ListDestinations(ctx, &footfallv1.ListDestinationsRequest{})
	if err != nil {
		return err
	}
	if a.output == "json" {
		return a.printJSON(list)
	}
	if len(list.GetDestinations()) == 0 {
		_, err = fmt.Fprintln(a.out, "No destinations. The key destinations of the nodes' configuration defines them.")
		return err
	}
	return a.printDestinations(list.GetDestinations())
}

func (a *app) printDestinations(all []*footfallv1.Destination) error {
	t := newTable("name", "url", "audiences", "state", ">waiting", ">oldest", ">delivered", ">failed", ">lost", "last error")
	missing := 0
	for _, d := range all {
		oldest := "-"
		if d.GetOldestSeconds() > 0 {
			oldest = formatDuration(time.Duration(d.GetOldestSeconds() * float64(time.Second)))
		}
		t.AppendRow(table.Row{
			d.GetName(), d.GetUrl(), cmp.Or(strings.Join(d.GetAudiences(), ", "), "all"), d.GetState(), count(d.GetWaiting()), oldest,
			count(d.GetDelivered()), count(d.GetFailed()), count(d.GetLost()), printable(oneLine(d.GetLastError())),
		})
		missing = max(missing, len(d.GetMissing()))
	}
	if err := a.printTable(t); err != nil {
		return err
	}
	return a.printMissing(missing)
}

// printMissing says that a list lacks the data of some shards.
func (a *app) printMissing(shards int) error {
	if shards == 0 {
		return nil
	}
	_, err := fmt.Fprintf(a.out, "No data from %s; 'footfall cluster shards' shows their state.\n", plural(shards, "shard"))
	return err
}

func (a *app) replayDestinationCommand() *cobra.Command {
	var (
		since string
		sure  *confirmation
	)
	cmd := &cobra.Command{
		Use:   "replay NAME",
		Short: "Send all transitions since a time again",
		Long: `Send all transitions since a time again, with the same IDs. The nodes keep transitions for
audiences.retention, which is 7 days by default.`,
		Example: "  footfall destinations replay crm --since 2h\n  footfall destinations replay crm --since 2026-03-12T08:00:00Z",
		Args:    exactArgs("NAME"),
		RunE: func(cmd *cobra.Command, args []string) error {
			at, err := parseSince(since, a.now())
			if err != nil {
				return err
			}
			return a.changeDestination(cmd.Context(), func(ctx context.Context, c *client.Client) (*footfallv1.Destination, error) {
				if err := sure.confirmIn(ctx, c, fmt.Sprintf("send all transitions since %s to %s again?", at.Local().Format(time.DateTime), args[0])); err != nil {
					return nil, err
				}
				return c.ReplayDestination(ctx, &footfallv1.ReplayDestinationRequest{Name: args[0], Since: timestamppb.New(at)})
			})
		},
	}
	sure = a.confirmation(cmd)
	cmd.Flags().StringVar(&since, "since", "", "a time such as 2026-03-12T08:00:00Z, or how long ago: 30m, 2h, 3d")
	return cmd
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
	return time.Time{}, usagef("--since %q: write a time such as 2026-03-12T08:00:00Z, or how long ago, such as 2h or 3d", text)
}

func (a *app) failedCallsCommand() *cobra.Command {
	r := &footfallv1.ListFailedCallsRequest{}
	cmd := &cobra.Command{
		Use:     "failed NAME",
		Short:   "List calls that a destination refused",
		Example: "  footfall destinations failed crm --limit 20",
		Args:    exactArgs("NAME"),
		RunE: func(cmd *cobra.Command, args []string) error {
			c, err := a.dial()
			if err != nil {
				return err
			}
			r.Name = args[0]
			list, err := c.ListFailedCalls(cmd.Context(), r)
			if err != nil {
				return err
			}
			if a.output == "json" {
				return a.printJSON(list)
			}
			if len(list.GetCalls()) == 0 {
				fmt.Fprintf(a.out, "%s has refused no calls.\n", args[0])
				return a.printMissing(len(list.GetMissing()))
			}
			t := newTable("transition", "customer", "audience", "change", "refused", ">attempts", "reason")
			for _, call := range list.GetCalls() {
				tr := call.GetTransition()
				t.AppendRow(table.Row{
					tr.GetId(), printable(tr.GetCustomerId()), tr.GetAudience(), tr.GetChange(), formatTime(call.GetTime(), time.Local), call.GetAttempts(), printable(oneLine(call.GetReason())),
				})
			}
			if err := a.printTable(t); err != nil {
				return err
			}
			if list.GetMore() {
				fmt.Fprintln(a.out, "There are more; raise --limit to see them.")
			}
			return a.printMissing(len(list.GetMissing()))
		},
	}
	cmd.Flags().Uint32Var(&r.Limit, "limit", 100, "maximum number of calls")
	return cmd
}

func (a *app) retryCallsCommand() *cobra.Command {
	return &cobra.Command{
		Use:     "retry NAME [TRANSITION…]",
		Short:   "Send refused calls again: all, or those of some transitions",
		Example: "  footfall destinations retry crm",
		Args: func(_ *cobra.Command, args []string) error {
			if len(args) == 0 {
				return usagef("NAME is missing")
			}
			return nil
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			c, err := a.dial()
			if err != nil {
				return err
			}
			r, err := c.RetryFailedCalls(cmd.Context(), &footfallv1.RetryFailedCallsRequest{Name: args[0], Ids: args[1:]})
			if err != nil {
				return err
			}
			if a.output == "json" {
				return a.printJSON(r)
			}
			fmt.Fprintf(a.out, "%s will be sent again.\n", plural(int(r.GetRetried()), "call"))
			return a.printMissing(len(r.GetMissing()))
		},
	}
}
