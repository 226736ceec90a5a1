package models

import (
	"context"
	"fmt"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"footfall/client"
	"footfall/cmd/footfall/internal/cli"
	"footfall/messages/footfallv1"
)

// limitFlags are the limits at which nodes end a canary or shadow trial automatically.
type limitFlags struct {
	minRows                     uint64
	errorShare, slowdown, shift float64
}

func (l *limitFlags) addFlags(cmd *cobra.Command) {
	f := cmd.Flags()
	f.Uint64Var(&l.minRows, "min-rows", 0, "rows to score before limits other than --max-errors apply (default 1000)")
	f.Float64Var(&l.errorShare, "max-errors", 0, "end the trial if this share of rows has no valid score (default 0.01)")
	f.Float64Var(&l.slowdown, "max-slowdown", 0, "end the trial if the version is this many times slower than the serving one (default 3)")
	f.Float64Var(&l.shift, "max-shift", 0, "end the trial if the score distribution differs this much from the serving version's (default 0.25)")
}

func (l *limitFlags) proto() *footfallv1.RolloutLimits {
	return &footfallv1.RolloutLimits{MinRows: l.minRows, ErrorShare: l.errorShare, Slowdown: l.slowdown, Shift: l.shift}
}

// rejectZeros rejects flags that are set to 0, because nodes would use the default instead.
func rejectZeros(cmd *cobra.Command, flags ...string) error {
	for _, name := range flags {
		f := cmd.Flags().Lookup(name)
		if v, err := strconv.ParseFloat(f.Value.String(), 64); f.Changed && err == nil && v == 0 {
			return cli.Usagef("--%s %s: use a number above 0, or leave the flag out for the default", name, f.Value)
		}
	}
	return nil
}

// parseShare parses a share such as 0.1 or 10%.
func parseShare(flag, text string) (float64, error) {
	number, percent := strings.CutSuffix(text, "%")
	f, err := strconv.ParseFloat(number, 64)
	if percent {
		f /= 100
	}
	if err != nil || !(f > 0 && f <= 1) {
		return 0, cli.Usagef("--%s %q is not a share; write 10%% or 0.1", flag, text)
	}
	return f, nil
}

// newRolloutCommands returns the commands that change which versions serve.
func newRolloutCommands(app *cli.App) []*cobra.Command {
	return []*cobra.Command{newTrialCommand(app, "canary", "10%"), newTrialCommand(app, "shadow", "100%"), newPromoteCommand(app), newRollbackCommand(app)}
}

type trialOptions struct {
	limits limitFlags
	share  string
}

func newTrialCommand(app *cli.App, action, defaultShare string) *cobra.Command {
	var opts trialOptions
	short := "Try a version on a share of the customers"
	long := `Try a version on a share of the customers. They get its scores; all others keep the scores of the serving
version. The same customers are chosen every time.`
	if action == "shadow" {
		short = "Compare a version with the serving one without using its scores"
		long = `Compare a version with the serving one. It scores a share of the customers as well, but nothing uses
its scores.`
	}
	long += `

Without VERSION it is the version already on trial, or else the newest. The nodes end the trial
automatically if the version exceeds one of the limits. 'footfall models' shows the comparison; then
'promote' or 'rollback' the version.`
	cmd := &cobra.Command{
		Use:     action + " NAME [VERSION]",
		Short:   short,
		Long:    long,
		Example: fmt.Sprintf("  footfall models %s churn_risk 2 --share %s\n  footfall models %s churn_risk --max-shift 0.4", action, defaultShare, action),
		Args:    cli.OptionalLastArg("NAME", "VERSION"),
		RunE: func(cmd *cobra.Command, args []string) error {
			return runTrial(cmd, app, action, &opts, args)
		},
	}
	cmd.Flags().StringVar(&opts.share, "share", defaultShare, "share of the customers, such as 10% or 0.1")
	opts.limits.addFlags(cmd)
	return cmd
}

func runTrial(cmd *cobra.Command, app *cli.App, action string, opts *trialOptions, args []string) error {
	part, err := parseShare("share", opts.share)
	if err == nil {
		err = rejectZeros(cmd, "min-rows", "max-errors", "max-slowdown", "max-shift")
	}
	if err != nil {
		return err
	}
	name, version := args[0], ""
	if len(args) > 1 {
		version = args[1]
	}
	return changeModel(cmd.Context(), app, func(ctx context.Context, c *client.Client) (*footfallv1.Model, error) {
		if action == "shadow" {
			return c.ShadowModel(ctx, &footfallv1.ShadowModelRequest{Name: name, Version: version, Share: part, Limits: opts.limits.proto()})
		}
		return c.CanaryModel(ctx, &footfallv1.CanaryModelRequest{Name: name, Version: version, Share: part, Limits: opts.limits.proto()})
	})
}

func newPromoteCommand(app *cli.App) *cobra.Command {
	return &cobra.Command{
		Use:     "promote NAME [VERSION]",
		Short:   "Serve a version to all customers (default: the one on trial)",
		Example: "  footfall models promote churn_risk\n  footfall models promote churn_risk 2",
		Args:    cli.OptionalLastArg("NAME", "VERSION"),
		RunE: func(cmd *cobra.Command, args []string) error {
			return runPromote(cmd.Context(), app, args)
		},
	}
}

func runPromote(ctx context.Context, app *cli.App, args []string) error {
	r := &footfallv1.PromoteModelRequest{Name: args[0]}
	if len(args) > 1 {
		r.Version = args[1]
	}
	return changeModel(ctx, app, func(ctx context.Context, c *client.Client) (*footfallv1.Model, error) { return c.PromoteModel(ctx, r) })
}

func newRollbackCommand(app *cli.App) *cobra.Command {
	r := &footfallv1.RollbackModelRequest{}
	cmd := &cobra.Command{
		Use:     "rollback NAME",
		Short:   "End the current trial, or return to the previous version",
		Example: "  footfall models rollback churn_risk --reason 'too many false alarms'",
		Args:    cli.ExactArgs("NAME"),
		RunE: func(cmd *cobra.Command, args []string) error {
			r.Name = args[0]
			return changeModel(cmd.Context(), app, func(ctx context.Context, c *client.Client) (*footfallv1.Model, error) { return c.RollbackModel(ctx, r) })
		},
	}
	cmd.Flags().StringVar(&r.Reason, "reason", "", "reason, for the history of decisions")
	return cmd
}

// changeModel changes the rollout of a model and prints the model.
func changeModel(ctx context.Context, app *cli.App, change func(context.Context, *client.Client) (*footfallv1.Model, error)) error {
	c, err := app.Dial()
	if err != nil {
		return err
	}
	m, err := change(ctx, c)
	if err != nil {
		return err
	}
	if app.Output == "json" {
		return app.PrintJSON(m)
	}
	return printModels(app, []*footfallv1.Model{m})
}
