// Package models implements 'footfall models' and 'footfall train'.
package models

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/jedib0t/go-pretty/v6/table"
	"github.com/spf13/cobra"

	"footfall/behavior/label"
	"footfall/cmd/footfall/internal/cli"
	"footfall/cmd/footfall/internal/format"
	"footfall/messages"
	"footfall/messages/footfallv1"
)

// NewCommand returns the command 'footfall models'.
func NewCommand(app *cli.App) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "models",
		Short: "List the models with their versions, traffic and quality",
		Example: `  footfall models
  footfall models --output json               # with all metrics and the history of decisions
  footfall models canary churn_risk 2         # try a new version on 10% of the customers
  footfall models promote churn_risk 2        # serve it to all customers`,
		Args: cli.SubcommandsOnly(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			return runModels(cmd.Context(), app)
		},
	}
	cmd.AddCommand(newRolloutCommands(app)...)
	cmd.AddCommand(newPublishCommand(app), newDownloadCommand(app), newRetrainCommand(app), newHistoryCommand(app))
	return cmd
}

func runModels(ctx context.Context, app *cli.App) error {
	c, err := app.Dial()
	if err != nil {
		return err
	}
	list, err := c.ListModels(ctx, &footfallv1.ListModelsRequest{})
	if err != nil {
		return err
	}
	if app.Output == "json" {
		return app.PrintJSON(list)
	}
	if len(list.GetModels()) == 0 {
		if _, err := fmt.Fprintf(app.Out, "The node at %s has no models. Train some with 'footfall train' (see docs/guides/train-models.md).\n", app.Node); err != nil {
			return err
		}
	} else if err := printModels(app, list.GetModels()); err != nil {
		return err
	}
	if err := printMissingMembers(app, list.GetMissing()); err != nil {
		return err
	}
	return printOpenTrainings(ctx, app, c)
}

// metricColumns are the evaluation metrics in the table. The JSON output has all of them.
var metricColumns = []string{"auc", "average_precision", "log_loss", "ece", "silhouette"}

// printModels prints a table, and below it the running trials and the errors of versions.
func printModels(app *cli.App, models []*footfallv1.Model) error {
	columns := []string{"model", "version", "predicts", "state", ">traffic", "device", ">rows"}
	metrics := metricColumns
	if slices.ContainsFunc(models, func(m *footfallv1.Model) bool { return m.GetName() == messages.Ranker }) {
		metrics = slices.Concat(metrics, []string{"ndcg"})
	}
	for _, name := range metrics {
		columns = append(columns, ">"+name)
	}
	t := format.NewTable(columns...)
	var failures, trials []string
	for _, m := range models {
		for _, v := range m.GetVersions() {
			if v.GetTrial() != nil {
				trials = append(trials, trialLine(m.GetName(), v))
			}
			row := table.Row{m.GetName(), v.GetVersion(), formatLabel(v.GetPredicts()), v.GetState(), formatPercent(v.GetTraffic()), v.GetDevice(), format.Count(v.GetRows())}
			for _, name := range metrics {
				row = append(row, formatMetric(v.GetEvaluation(), name))
			}
			t.AppendRow(row)
			if v.GetError() != "" {
				// A model folder without a version has an error, too, and an empty version.
				failures = append(failures, strings.TrimSpace(m.GetName()+" "+v.GetVersion())+": "+format.OneLine(v.GetError()))
			}
		}
	}
	if err := app.PrintTable(t); err != nil {
		return err
	}
	for _, lines := range [][]string{trials, failures} {
		if len(lines) == 0 {
			continue
		}
		if _, err := fmt.Fprintf(app.Out, "\n%s\n", strings.Join(lines, "\n")); err != nil {
			return err
		}
	}
	return nil
}

// printMissingMembers names the members that did not answer.
func printMissingMembers(app *cli.App, members []string) error {
	if len(members) == 0 {
		return nil
	}
	_, err := fmt.Fprintf(app.Out, "\nNo answer from %s; the table does not include its models.\n", format.OneLine(strings.Join(members, ", ")))
	return err
}

// trialLine summarizes the measurements of a canary or shadow version.
func trialLine(model string, v *footfallv1.ModelVersion) string {
	t := v.GetTrial()
	if t.GetRows()+t.GetErrors() == 0 {
		return fmt.Sprintf("%s %s (%s): no scores yet", model, v.GetVersion(), v.GetState())
	}
	return fmt.Sprintf("%s %s (%s): %s compared, %s without a score; distribution shift %.3f, mean difference %+.4f (absolute %.4f); %.2f ms per run (serving version: %.2f ms)",
		model, v.GetVersion(), v.GetState(), format.Plural(int(t.GetRows()), "row"), format.Count(t.GetErrors()), t.GetShift(), t.GetDifference(), t.GetAbsoluteDifference(),
		t.GetSeconds()*1e3, t.GetChampionSeconds()*1e3)
}

// formatLabel returns the outcome of a model's output in words, or its name if it is not known.
func formatLabel(name string) string {
	if l, ok := label.Parse(name); ok {
		return l.Describe()
	}
	if days, ok := strings.CutPrefix(name, "next_basket_"); ok {
		return "the next basket within " + strings.TrimSuffix(days, "d") + " days"
	}
	return name
}

// formatPercent formats a share with three significant digits, so that 0.5% does not become 0%.
func formatPercent(share float64) string { return strconv.FormatFloat(share*100, 'g', 3, 64) + "%" }

// formatMetric formats a metric, or returns "" if the evaluation lacks it.
func formatMetric(evaluation map[string]float64, name string) string {
	v, ok := evaluation[name]
	if !ok {
		return ""
	}
	return fmt.Sprintf("%.3f", v)
}
