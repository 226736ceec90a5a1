package main

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"footfall/messages/footfallv1"
)

func (a *app) rulesCommand() *cobra.Command {
	var (
		earliest string
		missing  []string
		timezone bool
	)
	cmd := &cobra.Command{
		Use:   "rules",
		Short: "Show or change the rules that decide whether, and on which day, an event counts",
		Long: `Show or change the rules that decide whether, and on which day, an event counts. The rules are part
of the log: a change applies to the events after it, on all nodes. Days that have ended stay as they are.

Governments change time zones, and system updates bring the new offsets to a machine. Footfall does not use
them by itself, because nodes could disagree. The command shows the first day on which the offsets of the
node differ from the rules. --update-timezone changes the rules to the node's offsets.`,
		Example: `  footfall cluster rules
  footfall cluster rules --update-timezone
  footfall cluster rules --earliest-date 2005-01-01 --missing-ids nan,none,unknown`,
		Args: exactArgs(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			c, err := a.dial()
			if err != nil {
				return err
			}
			request := &footfallv1.SetRulesRequest{UpdateTimezone: timezone}
			if cmd.Flags().Changed("earliest-date") {
				request.EarliestDate = &earliest
			}
			if cmd.Flags().Changed("missing-ids") {
				request.MissingIds, request.SetMissingIds = missing, true
			}
			var rules *footfallv1.EventRules
			if request.EarliestDate != nil || request.GetSetMissingIds() || timezone {
				rules, err = c.SetRules(cmd.Context(), request)
			} else {
				rules, err = c.GetRules(cmd.Context(), &footfallv1.GetRulesRequest{})
			}
			if err != nil {
				return err
			}
			if a.output == "json" {
				return a.printJSON(rules)
			}
			return a.printRules(rules)
		},
	}
	f := cmd.Flags()
	f.StringVar(&earliest, "earliest-date", "", "refuse events before this date")
	f.StringSliceVar(&missing, "missing-ids", nil, `text that stands for a missing ID, separated by commas; "" for none`)
	f.BoolVar(&timezone, "update-timezone", false, "use the node's time zone data for days that have not ended")
	return cmd
}

func (a *app) printRules(r *footfallv1.EventRules) error {
	zone := r.GetTimezone()
	if day := r.GetTimezoneDiffersFrom(); day != "" {
		zone += fmt.Sprintf("; from %s on, the time zone data of this node differ: update all nodes, then use --update-timezone", day)
	}
	_, err := fmt.Fprintf(a.out, "earliest date  %s\nmissing IDs    %s\ntime zone      %s\n",
		cmp.Or(r.GetEarliestDate(), "none"), cmp.Or(strings.Join(r.GetMissingIds(), ", "), "none"), zone)
	return err
}
