package main

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/jedib0t/go-pretty/v6/table"
	"github.com/spf13/cobra"

	"footfall/messages/footfallv1"
)

func (a *app) modelsCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "models",
		Short: "List the models with their versions, traffic and quality",
		Example: `  footfall models
  footfall models --output json               # with all measures and the history of decisions
  footfall models canary churn_risk 2         # try a new version on 10% of the customers
  footfall models promote churn_risk 2        # serve it to all customers`,
		Args: subcommands(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			c, err := a.dial()
			if err != nil {
				return err
			}
			list, err := c.ListModels(cmd.Context(), &footfallv1.ListModelsRequest{})
			if err != nil {
				return err
			}
			if a.output == "json" {
				return a.printJSON(list)
			}
			if len(list.GetModels()) == 0 {
				if _, err := fmt.Fprintf(a.out, "The node at %s has no models. Train some with 'footfall train' (see docs/guides/train-models.md).\n", a.node); err != nil {
					return err
				}
			} else if err := a.printModels(list.GetModels()); err != nil {
				return err
			}
			if err := a.printMissingMembers(list.GetMissing()); err != nil {
				return err
			}
			return a.printOpenTrainings(cmd.Context(), c)
		},
	}
	cmd.AddCommand(a.rollouts()...)
	cmd.AddCommand(a.publishModelsCommand(), a.downloadModelCommand(), a.retrainCommand(), a.historyOfModelCommand())
	return cmd
}

// measures are the columns of the table; --output json has all measures of the evaluation.
var measures = []string{"auc", "average_precision", "log_loss", "ece", "silhouette"}

// printModels prints a table, and below it the running trials and the errors of versions.
func (a *app) printModels(models []*footfallv1.Model) error {
	columns := []string{"model", "version", "state", ">traffic", "device", ">rows"}
	for _, name := range measures {
		columns = append(columns, ">"+name)
	}
	t := newTable(columns...)
	var faults, trials []string
	for _, m := range models {
		for _, v := range m.GetVersions() {
			if v.GetTrial() != nil {
				trials = append(trials, trialLine(m.GetName(), v))
			}
			row := table.Row{m.GetName(), v.GetVersion(), v.GetState(), percent(v.GetTraffic()), v.GetDevice(), count(v.GetRows())}
			for _, name := range measures {
				row = append(row, measure(v.GetEvaluation(), name))
			}
			t.AppendRow(row)
			if v.GetError() != "" {
				// A model folder without a version has an error, too, and an empty version.
				faults = append(faults, strings.TrimSpace(m.GetName()+" "+v.GetVersion())+": "+oneLine(v.GetError()))
			}
		}
	}
	if err := a.printTable(t); err != nil {
		return err
	}
	for _, lines := range [][]string{trials, faults} {
		if len(lines) == 0 {
			continue
		}
		if _, err := fmt.Fprintf(a.out, "\n%s\n", strings.Join(lines, "\n")); err != nil {
			return err
		}
	}
	return nil
}

// printMissingMembers names the members that did not answer.
func (a *app) printMissingMembers(members []string) error {
	if len(members) == 0 {
		return nil
	}
	_, err := fmt.Fprintf(a.out, "\nNo answer from %s; the table does not include its models.\n", oneLine(strings.Join(members, ", ")))
	return err
}

// trialLine summarizes the measurements of a canary or shadow version.
func trialLine(model string, v *footfallv1.ModelVersion) string {
	t := v.GetTrial()
	if t.GetRows()+t.GetErrors() == 0 {
		return fmt.Sprintf("%s %s (%s): no scores yet", model, v.GetVersion(), v.GetState())
	}
	return fmt.Sprintf("%s %s (%s): %s compared, %s without a score; distribution shift %.3f, mean difference %+.4f (absolute %.4f); %.2f ms per run (serving version: %.2f ms)",
		model, v.GetVersion(), v.GetState(), plural(int(t.GetRows()), "row"), count(t.GetErrors()), t.GetShift(), t.GetDifference(), t.GetAbsoluteDifference(),
		t.GetSeconds()*1e3, t.GetChampionSeconds()*1e3)
}

// percent formats a share with three significant digits, so that 0.5% does not become 0%.
func percent(share float64) string { return strconv.FormatFloat(share*100, 'g', 3, 64) + "%" }

// measure formats a measure of an evaluation, or returns "" if the evaluation does not have it.
func measure(evaluation map[string]float64, name string) string {
	v, ok := evaluation[name]
	if !ok {
		return ""
	}
	return fmt.Sprintf("%.3f", v)
}
