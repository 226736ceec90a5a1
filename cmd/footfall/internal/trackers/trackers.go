// Package trackers implements 'footfall trackers'.
package trackers

import (
	"context"
	"fmt"
	"strings"

	"github.com/jedib0t/go-pretty/v6/table"
	"github.com/spf13/cobra"

	"footfall/client"
	"footfall/cmd/footfall/internal/cli"
	"footfall/cmd/footfall/internal/format"
	"footfall/messages/footfallv1"
)

// NewCommand returns the command 'footfall trackers'.
func NewCommand(app *cli.App) *cobra.Command {
	return &cobra.Command{
		Use:   "trackers",
		Short: "List the calls that the shop's trackers send, and the resulting events",
		Long: `List the calls that trackers sent in the last seven days, such as "Order Completed", with the events
that Footfall derives from them. Unsupported calls are counted, but not used. A second table lists
the refused requests with their reasons.

docs/start/connect-a-shop.md shows how to connect a tracker; so does the page "Connect your shop" of
any node.`,
		Example: "  footfall trackers\n  footfall trackers --output json",
		Args:    cli.ExactArgs(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			return runTrackers(cmd.Context(), app)
		},
	}
}

func runTrackers(ctx context.Context, app *cli.App) error {
	request := &footfallv1.ListTrackersRequest{}
	return cli.Call(ctx, app, (*client.Client).ListTrackers, request, func(list *footfallv1.ListTrackersResponse) error {
		return printTrackers(app, list)
	})
}

func printTrackers(app *cli.App, list *footfallv1.ListTrackersResponse) error {
	if len(list.GetCalls()) == 0 {
		fmt.Fprintln(app.Out, "No tracker has sent events in the last seven days. docs/start/connect-a-shop.md shows how to connect one.")
	} else {
		t := format.NewTable("call", "becomes", ">this week", ">refused", "last", "SDK", "key")
		var refused uint64
		field := ""
		for _, c := range list.GetCalls() {
			becomes := strings.Join(c.GetKinds(), ", ")
			if becomes == "" {
				becomes = "not used"
				if c.GetRefused() > 0 {
					becomes = "refused"
				}
			}
			t.AppendRow(table.Row{
				format.Printable(c.GetName()), becomes, format.Count(c.GetCount()), format.Count(c.GetRefused()), app.Ago(c.GetLastTime()),
				format.Printable(strings.Join(c.GetSdks(), ", ")), format.Printable(strings.Join(c.GetKeys(), ", ")),
			})
			refused += c.GetRefused()
			if field == "" {
				field = c.GetRefusedField()
			}
		}
		if err := app.PrintTable(t); err != nil {
			return err
		}
		if refused > 0 {
			because := ""
			if field != "" {
				because = fmt.Sprintf(", for example because of %s", format.Printable(field))
			}
			fmt.Fprintf(app.Out, "\nRefused: %s%s. Seconds later, 'footfall deadletters list' has the reasons; 'footfall deadletters fix' repairs them.\n", format.Plural(int(refused), "event"), because)
		}
	}
	if len(list.GetRefusals()) == 0 {
		return nil
	}
	fmt.Fprint(app.Out, "\nRefused requests:\n")
	t := format.NewTable("from", "reason", ">this week", "last")
	for _, r := range list.GetRefusals() {
		t.AppendRow(table.Row{format.Printable(r.GetFrom()), format.Printable(r.GetReason()), format.Count(r.GetCount()), app.Ago(r.GetLastTime())})
	}
	return app.PrintTable(t)
}
