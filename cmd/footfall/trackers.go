package main

import (
	"fmt"
	"strings"

	"github.com/jedib0t/go-pretty/v6/table"
	"github.com/spf13/cobra"
	"google.golang.org/protobuf/types/known/timestamppb"

	"footfall/messages/footfallv1"
)

func (a *app) trackersCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "trackers",
		Short: "List what the trackers of the shop send, and what of it is used",
		Long: `List the calls that trackers sent in the last seven days, such as "Order Completed", with the events that Footfall
makes of them; calls without a meaning for Footfall are counted, but not used. Requests that were refused follow, with the
reason.

docs/start/connect-a-shop.md shows how to connect a tracker; so does the page "Connect your shop" of any node.`,
		Example: "  footfall trackers\n  footfall trackers --output json",
		Args:    exactArgs(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			c, err := a.dial()
			if err != nil {
				return err
			}
			list, err := c.ListTrackers(cmd.Context(), &footfallv1.ListTrackersRequest{})
			if err != nil {
				return err
			}
			if a.output == "json" {
				return a.printJSON(list)
			}
			return a.printTrackers(list)
		},
	}
}

func (a *app) printTrackers(list *footfallv1.ListTrackersResponse) error {
	if len(list.GetCalls()) == 0 {
		fmt.Fprintln(a.out, "No tracker has sent events in the last seven days. docs/start/connect-a-shop.md shows how to connect one.")
	} else {
		t := newTable("call", "becomes", ">this week", ">refused", "last", "SDK", "key")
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
				printable(c.GetName()), becomes, count(c.GetCount()), count(c.GetRefused()), a.ago(c.GetLastTime()),
				printable(strings.Join(c.GetSdks(), ", ")), printable(strings.Join(c.GetKeys(), ", ")),
			})
			refused += c.GetRefused()
			if field == "" {
				field = c.GetRefusedField()
			}
		}
		if err := a.printTable(t); err != nil {
			return err
		}
		if refused > 0 {
			because := ""
			if field != "" {
				because = fmt.Sprintf(", for example because of %s", printable(field))
			}
			fmt.Fprintf(a.out, "\nRefused: %s%s. Seconds later, 'footfall deadletters list' has the reasons; 'footfall deadletters fix' repairs them.\n", plural(int(refused), "event"), because)
		}
	}
	if len(list.GetRefusals()) == 0 {
		return nil
	}
	fmt.Fprint(a.out, "\nRefused requests:\n")
	t := newTable("from", "reason", ">this week", "last")
	for _, r := range list.GetRefusals() {
		t.AppendRow(table.Row{printable(r.GetFrom()), printable(r.GetReason()), count(r.GetCount()), a.ago(r.GetLastTime())})
	}
	return a.printTable(t)
}

func (a *app) ago(t *timestamppb.Timestamp) string {
	return formatDuration(max(a.now().Sub(t.AsTime()), 0)) + " ago"
}
