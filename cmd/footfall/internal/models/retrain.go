package models

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/jedib0t/go-pretty/v6/table"
	"github.com/spf13/cobra"

	"footfall/client"
	"footfall/cmd/footfall/internal/cli"
	"footfall/cmd/footfall/internal/format"
	"footfall/internal/learning/retraining"
	"footfall/messages/footfallv1"
)

func newRetrainCommand(app *cli.App) *cobra.Command {
	r := &footfallv1.RequestTrainingRequest{}
	cmd := &cobra.Command{
		Use:   "retrain [NAME...]",
		Short: "Ask a worker to train models now (default: all)",
		Long: `Ask for new versions of models. A worker trains them on the history in the warehouse, and publishes
a version if it is better than the serving one. Without RabbitMQ there are no workers: run
'footfall train' instead.

Nodes request trainings automatically when they are due. 'footfall models history NAME' shows the
reason and the outcome.`,
		Example: "  footfall models retrain churn_risk --reason 'a new shop has opened'",
		RunE: func(cmd *cobra.Command, names []string) error {
			return runRetrain(cmd.Context(), app, r, names)
		},
	}
	cmd.Flags().StringVar(&r.Text, "reason", "", "reason, for the history of the models")
	return cmd
}

func runRetrain(ctx context.Context, app *cli.App, r *footfallv1.RequestTrainingRequest, names []string) error {
	r.Models = names
	return cli.Call(ctx, app, (*client.Client).RequestTraining, r, func(request *footfallv1.TrainingRequest) error {
		_, err := fmt.Fprintf(app.Out, "Request %s waits for a worker. To train without one: %s\n", request.GetId(), trainCommandLine(request))
		return err
	})
}

// trainCommandLine returns the command line that fulfils a training request.
func trainCommandLine(r *footfallv1.TrainingRequest) string {
	return strings.Join(append([]string{"footfall train"}, r.GetModels()...), " ")
}

func newHistoryCommand(app *cli.App) *cobra.Command {
	return &cobra.Command{
		Use:   "history NAME",
		Short: "Show the trainings and rollout decisions of a model",
		Example: `  footfall models history churn_risk
  footfall models history churn_risk --output json`,
		Args: cli.ExactArgs("NAME"),
		RunE: func(cmd *cobra.Command, args []string) error {
			return runHistory(cmd.Context(), app, args)
		},
	}
}

func runHistory(ctx context.Context, app *cli.App, args []string) error {
	c, err := app.Dial()
	if err != nil {
		return err
	}
	steps, err := fetchHistory(ctx, c, args[0])
	if err != nil {
		return err
	}
	if app.Output == "json" {
		return app.PrintJSON(steps)
	}
	if len(steps) == 0 {
		_, err := fmt.Fprintf(app.Out, "Nothing is known about %s yet. 'footfall models' lists the models.\n", args[0])
		return err
	}
	t := format.NewTable("time", "step", "version", "why")
	for _, s := range steps {
		t.AppendRow(table.Row{s.Time.Local().Format("2006-01-02 15:04"), s.Step, s.Version, format.OneLine(strings.Join(s.Why, "; "))})
	}
	return app.PrintTable(t)
}

// modelStep is a step in the history of a model.
type modelStep struct {
	Time    time.Time `json:"time"`
	Step    string    `json:"step"`
	Version string    `json:"version,omitempty"`
	Why     []string  `json:"why,omitempty"`
	// Result has all figures of a training.
	Result *footfallv1.TrainingResult `json:"result,omitempty"`
}

// fetchHistory returns the requests, trainings and rollout decisions of a model, oldest first.
func fetchHistory(ctx context.Context, c *client.Client, model string) (steps []modelStep, err error) {
	trainings, err := c.ListTrainings(ctx, &footfallv1.ListTrainingsRequest{})
	if err != nil {
		return nil, err
	}
	models, err := c.ListModels(ctx, &footfallv1.ListModelsRequest{})
	if err != nil {
		return nil, err
	}
	for _, r := range trainings.GetRequests() {
		if len(r.GetModels()) == 0 || slices.Contains(r.GetModels(), model) {
			steps = append(steps, modelStep{Time: r.GetRequested().AsTime(), Step: "training requested", Why: []string{r.GetReason(), r.GetText()}})
		}
	}
	for _, r := range trainings.GetResults() {
		if r.GetModel() != model {
			continue
		}
		s := modelStep{Time: r.GetTime().AsTime(), Step: "rejected", Why: r.GetReasons(), Result: r}
		if s.Version = r.GetVersion(); s.Version != "" {
			s.Step = "published"
		}
		if data := r.GetData(); data["days"] != "" {
			s.Why = append(slices.Clone(s.Why), fmt.Sprintf("trained on %s rows of %s", data["rows"], data["days"]))
		}
		steps = append(steps, s)
	}
	for _, m := range models.GetModels() {
		if m.GetName() != model {
			continue
		}
		for _, e := range m.GetEvents() {
			s := modelStep{Time: e.GetTime().AsTime(), Step: e.GetAction(), Version: e.GetVersion()}
			if e.GetShare() > 0 {
				s.Why = append(s.Why, formatPercent(e.GetShare())+" of the customers")
			}
			if e.GetReason() != "" {
				s.Why = append(s.Why, e.GetReason())
			}
			steps = append(steps, s)
		}
	}
	if trial := trainings.GetTrials()[model]; trial.GetText() != "" {
		steps = append(steps, modelStep{Time: time.Now(), Step: "outcomes", Version: trial.GetVersion(), Why: []string{trial.GetText()}})
	}
	slices.SortStableFunc(steps, func(a, b modelStep) int { return cmp.Compare(a.Time.Unix(), b.Time.Unix()) })
	return steps, nil
}

// isAnswered reports whether a request has a result already.
func isAnswered(ctx context.Context, c *client.Client, request string) (bool, error) {
	if request == "" {
		return false, nil
	}
	t, err := c.ListTrainings(ctx, &footfallv1.ListTrainingsRequest{})
	return slices.ContainsFunc(t.GetResults(), func(r *footfallv1.TrainingResult) bool { return r.GetId() == request }), err
}

// reportTraining sends the outcome of a training to the cluster.
func reportTraining(ctx context.Context, c *client.Client, request string, t *trainResult) error {
	r := &footfallv1.TrainingResult{
		Id: request, Model: t.Model, Version: t.Version, Parent: t.Parent, Reasons: t.Reasons, Evaluation: t.Evaluation, Champion: t.Champion, Data: map[string]string{},
	}
	for key, value := range t.Data {
		r.Data[key] = fmt.Sprint(value)
	}
	_, err := c.ReportTraining(ctx, &footfallv1.ReportTrainingRequest{Result: r})
	return err
}

// printOpenTrainings lists the pending training requests, with the command that runs each without a
// worker.
func printOpenTrainings(ctx context.Context, app *cli.App, c *client.Client) error {
	t, err := c.ListTrainings(ctx, &footfallv1.ListTrainingsRequest{})
	if err != nil {
		return err
	}
	for _, r := range t.GetRequests() {
		if !retraining.Open(t, r) {
			continue
		}
		models := cmp.Or(strings.Join(r.GetModels(), ", "), "all models")
		if _, err := fmt.Fprintf(app.Out, "\nA training of %s is due: %s. Without a worker, run: %s\n", models, format.OneLine(r.GetText()), trainCommandLine(r)); err != nil {
			return err
		}
	}
	return nil
}
