package models

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"footfall/behavior"
	"footfall/behavior/cycle"
	"footfall/client"
	"footfall/cmd/footfall/internal/cli"
	"footfall/cmd/footfall/internal/features"
	"footfall/cmd/footfall/internal/format"
	"footfall/inference"
	"footfall/messages"
	"footfall/messages/footfallv1"
)

// NewTrainCommand returns the command 'footfall train'.
func NewTrainCommand(app *cli.App) *cobra.Command {
	var f trainOptions
	cmd := &cobra.Command{
		Use:   "train [MODEL...]",
		Short: "Train models on the shop's own history, and publish the better ones",
		Long: `Train models on the history of the shop that the node belongs to. Each new version is compared with
the one that serves, on the newest weeks whose outcomes are known. Only a version that is
significantly better is published. A first version has to beat the best single feature. The model
product_ranker, which orders recommendations, always has to beat the formula, too; a shop whose
orders name no products has none.

Models predict the horizons that 'footfall shop' shows, and keep their period. After the horizons
have changed, the next version counts as a first one, and replaces the serving version at once.

The command exports the features of the warehouse and runs the Python package 'training', whose
config.yaml has the models, their inputs and networks. It looks for the package in the working
directory, beside this binary, and in the Python that FOOTFALL_PYTHON names. The image
footfall:training has everything.

With --source it learns from other data: any source or output file of 'footfall features'. With
--out it needs no node: it compares with the newest versions in that folder, and writes new ones
there.`,
		Example: `  footfall train                                # all models, from the warehouse of the node
  footfall train churn_risk --set models.churn_risk.schedule.epochs=30
  footfall train --source orders.ndjson --timezone Europe/Berlin --out data/models
  footfall train --through 2026-09-30 -o json   # as of a past day`,
		RunE: func(cmd *cobra.Command, models []string) error { return runTrain(cmd.Context(), app, models, &f) },
	}
	flags := cmd.Flags()
	flags.StringVar(&f.source, "source", "", "data to learn from (default: the warehouse of the node)")
	flags.StringVar(&f.timezone, "timezone", "UTC", "time zone of a file in --source")
	flags.StringVar(&f.currency, "currency", "USD", "currency of a file in --source")
	flags.StringVar(&f.out, "out", "", "write versions to this folder of models instead of publishing them")
	flags.StringVar(&f.through, "through", "", "use the history up to this day, such as 2026-09-30 (default: all of it)")
	flags.StringVar(&f.config, "config", "", "configuration (default: config.yaml of the package)")
	flags.StringVar(&f.request, "request", "", "ID of the request that this training answers; nothing happens if it was answered before")
	features.AddHorizonFlags(cmd, &f.horizons)
	flags.StringArrayVar(&f.set, "set", nil, "replace a value of the configuration: KEY=VALUE, such as splits.test_weeks=8")
	return cmd
}

type trainOptions struct {
	source, timezone, currency, out, through, config, request string
	set                                                       []string
	horizons                                                  cycle.Settings
}

// trainResult is the outcome of training one model.
type trainResult struct {
	Model    string   `json:"model"`
	Accepted bool     `json:"accepted"`
	Reasons  []string `json:"reasons"`
	// Label is the outcome that the model predicts, such as churn_28d.
	Label string `json:"label"`
	// Folder has the version if it was written to --out, Version its number if it was published.
	Folder  string `json:"folder,omitempty"`
	Version string `json:"version"`
	// Parent is the version that served before, if there was one.
	Parent     string             `json:"parent"`
	Evaluation map[string]float64 `json:"evaluation"`
	Champion   map[string]float64 `json:"champion"`
	// Data describes the training rows.
	Data map[string]any `json:"data"`
}

func runTrain(ctx context.Context, app *cli.App, models []string, f *trainOptions) (err error) {
	if _, err := behavior.ParseDate(f.through); f.through != "" && err != nil {
		return cli.Usagef("--through %s: write a date such as 2026-09-30", f.through)
	}
	python, env, err := findTraining(app)
	if err != nil {
		return err
	}
	dir, err := os.MkdirTemp("", "footfall-train-")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()

	out, champions := f.out, f.out
	parents := map[string]string{}
	var node *client.Client
	if out == "" {
		out, champions = filepath.Join(dir, "models"), filepath.Join(dir, "champions")
		if node, err = dialInferenceNode(ctx, app); err != nil {
			return err
		}
		if answered, err := isAnswered(ctx, node, f.request); answered || err != nil {
			return err
		}
		if parents, err = downloadChampions(ctx, node, models, champions); err != nil {
			return err
		}
	}
	if app.Version != "unknown" { // as in plain go build
		env = append(env, "FOOTFALL_VERSION="+app.Version)
	}
	work := filepath.Join(dir, "work")
	runStage := func(stage string, options ...string) error {
		args := slices.Concat([]string{"-m", "training", stage}, models, options, f.configArgs())
		return runPython(ctx, app, python, env, args)
	}
	var candidates string
	if !isTable(f.source) && (len(models) == 0 || slices.Contains(models, messages.Ranker)) {
		candidates = filepath.Join(dir, "candidates.parquet")
	}
	source, err := trainingSource(ctx, app, dir, candidates, f, func() (inference.ExpressionFeatures, error) {
		if err := runStage("expressions", "--champions", champions, "--work", work); err != nil {
			return nil, err
		}
		return readExpressions(filepath.Join(work, "expressions.yaml"))
	})
	if err != nil {
		return err
	}

	results := filepath.Join(dir, "results.json")
	options := []string{"--source", source, "--champions", champions, "--out", out, "--work", work, "--results", results}
	if candidates != "" {
		options = append(options, "--set", "candidates="+strconv.Quote(candidates))
	}
	if err := runStage("all", options...); err != nil {
		return err
	}
	text, err := os.ReadFile(results)
	if err != nil {
		return err
	}
	var all []*trainResult
	if err := json.Unmarshal(text, &all); err != nil {
		return fmt.Errorf("results of the training: %w", err)
	}
	for _, t := range all {
		t.Parent = parents[t.Model]
		if t.Accepted && node != nil {
			p, err := publishModel(ctx, node, t.Folder)
			if err != nil {
				return fmt.Errorf("publish %s: %w", t.Model, err)
			}
			t.Version, t.Folder = p.Version, ""
		}
		if node != nil {
			if err := reportTraining(ctx, node, f.request, t); err != nil {
				return fmt.Errorf("report %s: %w", t.Model, err)
			}
		}
	}
	if app.Output == "json" {
		return app.PrintJSON(all)
	}
	return printTrained(app, all)
}

// configArgs returns the arguments that choose and change the configuration of the Python package.
func (f *trainOptions) configArgs() (args []string) {
	if f.config != "" {
		args = append(args, "--config", f.config)
	}
	if f.through != "" {
		args = append(args, "--set", "splits.through="+f.through)
	}
	for _, set := range f.set {
		args = append(args, "--set", set)
	}
	return args
}

func runPython(ctx context.Context, app *cli.App, python string, env, args []string) error {
	run := exec.CommandContext(ctx, python, args...) //nolint:gosec // the user chooses the Python
	run.Env, run.Stdout, run.Stderr = env, app.Err, app.Err
	run.Cancel = func() error { return run.Process.Signal(syscall.SIGTERM) }
	run.WaitDelay = 10 * time.Second
	if err := run.Run(); err != nil {
		if exit := (*exec.ExitError)(nil); errors.As(err, &exit) && ctx.Err() == nil {
			return cli.ErrReported // the package has printed the error
		}
		return fmt.Errorf("run %s: %w", python, err)
	}
	return nil
}

// readExpressions reads the features that the stage expressions has written.
func readExpressions(path string) (inference.ExpressionFeatures, error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	list, err := inference.ParseExpressionFeatures(text)
	if invalid, ok := errors.AsType[inference.FieldError](err); ok {
		invalid.Line = 0 // the user has not written this file
		return nil, fmt.Errorf("the configuration of the training: %w", invalid)
	}
	return list, err
}

func printTrained(app *cli.App, all []*trainResult) error {
	columns, metrics := []string{"model", "predicts", "result"}, []string{"auc", "log_loss"}
	if slices.ContainsFunc(all, func(m *trainResult) bool { return m.Model == messages.Ranker && len(m.Evaluation) > 0 }) {
		metrics = append(metrics, "ndcg")
	}
	for _, name := range metrics {
		columns = append(columns, ">"+name, ">before")
	}
	t := format.NewTable(columns...)
	var reasons []string
	for _, m := range all {
		result := "rejected"
		switch {
		case m.Version != "":
			result = "published as version " + m.Version
		case m.Accepted:
			result = "written to " + m.Folder
		case len(m.Evaluation) == 0:
			result = "not trained"
		}
		row := []any{m.Model, formatLabel(m.Label), result}
		for _, name := range metrics {
			row = append(row, formatMetric(m.Evaluation, name), formatMetric(m.Champion, name))
		}
		t.AppendRow(row)
		reasons = append(reasons, fmt.Sprintf("%s: %s", m.Model, strings.Join(m.Reasons, "; ")))
	}
	if err := app.PrintTable(t); err != nil {
		return err
	}
	_, err := fmt.Fprintf(app.Out, "\n%s\n", strings.Join(reasons, "\n"))
	return err
}

// downloadChampions downloads the serving version of each named model, or of all models, to
// dir/<name>/<version>. It returns the versions by model.
func downloadChampions(ctx context.Context, c *client.Client, names []string, dir string) (map[string]string, error) {
	list, err := c.ListModels(ctx, &footfallv1.ListModelsRequest{})
	if err != nil {
		return nil, err
	}
	serving := map[string]string{}
	for _, m := range list.GetModels() {
		i := slices.IndexFunc(m.GetVersions(), func(v *footfallv1.ModelVersion) bool { return v.GetState() == "serving" })
		if i < 0 || len(names) > 0 && !slices.Contains(names, m.GetName()) {
			continue
		}
		version := m.GetVersions()[i].GetVersion()
		r := &footfallv1.DownloadModelRequest{Name: m.GetName(), Version: version}
		if _, err := downloadModel(ctx, c, r, filepath.Join(dir, m.GetName(), version)); err != nil {
			return nil, fmt.Errorf("download %s %s: %w", m.GetName(), version, err)
		}
		serving[m.GetName()] = version
	}
	return serving, nil
}

// isTable reports whether a source is an output of 'footfall features': a file, or a folder of parts.
func isTable(source string) bool {
	parts, _ := filepath.Glob(filepath.Join(source, "*.parquet"))
	return strings.HasSuffix(source, ".parquet") || source != "" && len(parts) > 0
}

// trainingSource returns the path of a features file: --source if it is one, or else a new export
// in dir, with the features that expressions returns. The export also writes the ranker's rows to
// candidates, unless that is empty.
func trainingSource(ctx context.Context, app *cli.App, dir, candidates string, f *trainOptions, expressions func() (inference.ExpressionFeatures, error)) (_ string, err error) {
	if isTable(f.source) {
		if f.horizons != (cycle.Settings{}) {
			return "", cli.Usagef("%s has its periods already: give --cycle-days and --horizon-days to 'footfall features'", f.source)
		}
		return f.source, nil
	}
	opts := features.Options{
		Out: filepath.Join(dir, "features.parquet"), Every: "week", Unit: "week", Part: "0/1",
		Timezone: f.timezone, Currency: f.currency, Settings: f.horizons, Candidates: candidates, To: f.through,
	}
	if err := opts.Validate(); err != nil {
		return "", err
	}
	if opts.Expressions, err = expressions(); err != nil {
		return "", err
	}
	quiet := cli.New(app.In, io.Discard, app.Err, app.Getenv) // without a line on standard output
	if f.source != "" && f.source != "node" {
		return opts.Out, features.ExportSource(ctx, quiet, f.source, &opts)
	}
	c, err := app.Dial()
	if err != nil {
		return "", err
	}
	quiet.Node = app.Node
	return opts.Out, features.ExportNode(ctx, quiet, c, &opts)
}

// findTraining returns a Python and the environment in which it finds the package training.
func findTraining(app *cli.App) (python string, env []string, err error) {
	python, env = app.Getenv("FOOTFALL_PYTHON"), os.Environ()
	if root := features.FindCheckout(); root != "" {
		root, err := filepath.Abs(root)
		if err != nil {
			return "", nil, err
		}
		python = cmp.Or(python, filepath.Join(root, ".venv", "bin", "python"))
		if _, err := exec.LookPath(python); err != nil {
			return "", nil, fmt.Errorf("%s is missing: run make setup in %s", python, root)
		}
		return python, append(env, "PYTHONPATH="+root), nil
	}
	if python == "" {
		return "", nil, errors.New("the Python package 'training' is not here: run the command in a checkout of Footfall or in the image footfall:training, or set FOOTFALL_PYTHON to a Python that has the package")
	}
	return python, env, nil
}
