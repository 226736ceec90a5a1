package cluster

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"footfall/cmd/footfall/internal/cli"
	"footfall/messages/footfallv1"
)

type rulesOptions struct {
	earliest string
	missing  []string
	timezone bool
	// addCustom and removeCustom are names of custom events.
	addCustom, removeCustom []string
}

func newRulesCommand(app *cli.App) *cobra.Command {
	var opts rulesOptions
	cmd := &cobra.Command{
		Use:   "rules",
		Short: "Show or change the rules that decide whether, and on which day, an event counts",
		Long: `Show or change the rules that decide whether, and on which day, an event counts. The rules are part
of the log: a change applies to the events after it, on all nodes. Days that have ended stay as they
are.

Governments change time zones, and system updates bring the new offsets to a machine. Footfall does
not use them by itself, because nodes could disagree. The command shows the first day on which the
offsets of the node differ from the rules. --update-timezone changes the rules to the node's
offsets.`,
		Example: `  footfall cluster rules
  footfall cluster rules --update-timezone
  footfall cluster rules --add-custom "Email Opened"
  footfall cluster rules --earliest-date 2005-01-01 --missing-ids nan,none,unknown`,
		Args: cli.ExactArgs(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			return runRules(cmd, app, &opts)
		},
	}
	f := cmd.Flags()
	f.StringVar(&opts.earliest, "earliest-date", "", "refuse events before this date")
	f.StringSliceVar(&opts.missing, "missing-ids", nil, `text that stands for a missing ID, separated by commas; "" for none`)
	f.StringArrayVar(&opts.addCustom, "add-custom", nil, "accept custom events with this `NAME`; may be repeated")
	f.StringArrayVar(&opts.removeCustom, "remove-custom", nil, "refuse custom events with this `NAME` from now on; may be repeated")
	f.BoolVar(&opts.timezone, "update-timezone", false, "use the node's time zone data for days that have not ended")
	return cmd
}

func runRules(cmd *cobra.Command, app *cli.App, opts *rulesOptions) error {
	c, err := app.Dial()
	if err != nil {
		return err
	}
	request := &footfallv1.SetRulesRequest{UpdateTimezone: opts.timezone, AddCustom: opts.addCustom, RemoveCustom: opts.removeCustom}
	if cmd.Flags().Changed("earliest-date") {
		request.EarliestDate = &opts.earliest
	}
	if cmd.Flags().Changed("missing-ids") {
		request.MissingIds, request.SetMissingIds = opts.missing, true
	}
	var rules *footfallv1.EventRules
	if request.EarliestDate != nil || request.GetSetMissingIds() || opts.timezone || len(opts.addCustom)+len(opts.removeCustom) > 0 {
		rules, err = c.SetRules(cmd.Context(), request)
	} else {
		rules, err = c.GetRules(cmd.Context(), &footfallv1.GetRulesRequest{})
	}
	if err != nil {
		return err
	}
	if app.Output == "json" {
		return app.PrintJSON(rules)
	}
	return printRules(app, rules)
}

func printRules(app *cli.App, r *footfallv1.EventRules) error {
	zone := r.GetTimezone()
	if day := r.GetTimezoneDiffersFrom(); day != "" {
		zone += fmt.Sprintf("; from %s on, the time zone data of this node differ: update all nodes, then use --update-timezone", day)
	}
	_, err := fmt.Fprintf(app.Out, "earliest date  %s\nmissing IDs    %s\ncustom events  %s\ntime zone      %s\n",
		cmp.Or(r.GetEarliestDate(), "none"), cmp.Or(strings.Join(r.GetMissingIds(), ", "), "none"),
		cmp.Or(strings.Join(r.GetCustomNames(), ", "), "none"), zone)
	return err
}
