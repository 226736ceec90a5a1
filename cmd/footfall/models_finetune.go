package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"google.golang.org/grpc"

	"footfall/behavior"
	"footfall/internal/warehouse/export"
	"footfall/messages/footfallv1"
)

type fineTuneFlags struct {
	rows    []string
	epochs  uint32
	rate    float64
	batch   uint32
	holdout float64
	canary  float64
}

func (a *app) fineTuneCommand() *cobra.Command {
	var (
		f      fineTuneFlags
		canary string
	)
	cmd := &cobra.Command{
		Use:   "fine-tune NAME --rows FILE",
		Short: "Train a model further on new rows and publish it if it is better",
		Long: `Train the serving version of a model further on new rows, and publish the result as a new version if it is
better. The rows are Parquet files from 'footfall features'. The training runs on a node with the role
inference, which keeps serving.

The latest rows (--holdout) are not used for training; they decide whether the new version is better. The
new version then serves a share of the customers: --canary, or models.canary in the node's configuration.`,
		Example: `  footfall features completejourney --from 2017-09-01 --out build/autumn.parquet
  footfall models fine-tune purchase_prediction --rows build/autumn.parquet
  footfall models fine-tune churn_risk --rows a.parquet --rows b.parquet --epochs 10 --canary 10%`,
		Args: exactArgs("NAME"),
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(f.rows) == 0 {
				return usagef("--rows FILE is missing")
			}
			if err := rejectZeros(cmd, "epochs", "learning-rate", "batch", "holdout"); err != nil {
				return err
			}
			if cmd.Flags().Changed("canary") {
				share, err := parseShare("canary", canary)
				if err != nil {
					return err
				}
				if share == 1 {
					return usagef("--canary %s: use a share below 100%%, and promote the version later", canary)
				}
				f.canary = share
			}
			return a.fineTune(cmd.Context(), args[0], &f)
		},
	}
	flags := cmd.Flags()
	flags.StringArrayVar(&f.rows, "rows", nil, "Parquet file with rows; repeat the flag for several files")
	flags.Uint32Var(&f.epochs, "epochs", 0, "passes over the rows (default 5)")
	flags.Float64Var(&f.rate, "learning-rate", 0, "learning rate of the Adam optimizer (default 0.001)")
	flags.Uint32Var(&f.batch, "batch", 0, "rows per training step (default 256)")
	flags.Float64Var(&f.holdout, "holdout", 0, "share of the rows to evaluate with instead of training (default 0.2)")
	flags.StringVar(&canary, "canary", "", "share of the customers that the new version serves")
	return cmd
}

// fineTuned is the JSON output of the command.
type fineTuned struct {
	Model  string                     `json:"model"`
	Parent string                     `json:"parent"`
	Node   string                     `json:"node"`
	Device string                     `json:"device"`
	Label  string                     `json:"label"`
	Rows   int64                      `json:"rows"`
	Result *footfallv1.FineTuneResult `json:"result"`
	// Unknown counts the rows without a known outcome, which are not used.
	Unknown int64 `json:"unknown"`
	// Canary is the share of the customers that the new version serves.
	Canary float64 `json:"canary,omitempty"`
}

type fineTuneStream = grpc.BidiStreamingClient[footfallv1.FineTuneRequest, footfallv1.FineTuneProgress]

func (a *app) fineTune(ctx context.Context, model string, f *fineTuneFlags) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	source, err := sourceOf(f.rows)
	if err != nil {
		return err
	}
	start := &footfallv1.FineTuneStart{
		Model: model, Epochs: f.epochs, LearningRate: f.rate, Batch: f.batch, Holdout: f.holdout, Source: source,
	}
	c, stream, ready, err := a.startFineTune(ctx, start)
	if err != nil {
		return err
	}
	done := fineTuned{Model: ready.GetModel(), Parent: ready.GetVersion(), Node: ready.GetNode(), Device: ready.GetDevice(), Label: ready.GetLabel()}
	if a.output != "json" {
		fmt.Fprintf(a.err, "Fine-tuning %s %s on %s of %s for %s.\n", done.Model, done.Parent, done.Device, done.Node, done.Label)
	}
	if err := a.sendRows(stream, f.rows, ready, &done); err != nil {
		return err
	}
	for done.Result == nil {
		p, err := stream.Recv()
		switch {
		case errors.Is(err, io.EOF):
			return errors.New("the node ended the training without a result; see its log")
		case err != nil:
			return err
		case p.GetEpoch() != nil && a.output != "json":
			a.printEpoch(p.GetEpoch())
		default:
			done.Result = p.GetResult()
		}
	}
	if f.canary > 0 && done.Result.GetVersion() != "" {
		if _, err := c.CanaryModel(ctx, &footfallv1.CanaryModelRequest{Name: model, Version: done.Result.GetVersion(), Share: f.canary}); err != nil {
			return errors.Join(a.printFineTuned(&done), fmt.Errorf("%s %s is published, but serves no customers: %w", model, done.Result.GetVersion(), err))
		}
		done.Canary = f.canary
	} else if done.Result.GetVersion() != "" {
		list, err := c.ListModels(ctx, &footfallv1.ListModelsRequest{})
		if err != nil {
			return err
		}
		done.Canary = trafficOf(list.GetModels(), model, done.Result.GetVersion())
	}
	if err := a.printFineTuned(&done); err != nil {
		return err
	}
	if done.Result.GetRefused() != "" {
		return errReported
	}
	return nil
}

// trafficOf returns the share of the customers that a version serves. Nodes start canaries themselves if they are
// configured to.
func trafficOf(models []*footfallv1.Model, model, version string) float64 {
	for _, m := range models {
		for _, v := range m.GetVersions() {
			if m.GetName() == model && v.GetVersion() == version {
				return v.GetTraffic()
			}
		}
	}
	return 0
}

// startFineTune starts the training on a node that runs models.
func (a *app) startFineTune(ctx context.Context, start *footfallv1.FineTuneStart) (*client, fineTuneStream, *footfallv1.FineTuneReady, error) {
	c, err := a.dialDevices(ctx)
	if err != nil {
		return nil, nil, nil, err
	}
	stream, err := footfallv1.NewFineTuneServiceClient(c.conn).FineTune(ctx)
	if err != nil {
		return nil, nil, nil, err
	}
	var p *footfallv1.FineTuneProgress
	if err = stream.Send(&footfallv1.FineTuneRequest{Part: &footfallv1.FineTuneRequest_Start{Start: start}}); err == nil || errors.Is(err, io.EOF) {
		p, err = stream.Recv()
	}
	if err != nil {
		return nil, nil, nil, err
	}
	if p.GetReady() == nil {
		return nil, nil, nil, errors.New("unexpected response from the node; use footfall and footfall-node of the same version")
	}
	return c, stream, p.GetReady(), nil
}

// sameScheme adds the scheme of node, http:// or https://, to the address of another node.
func sameScheme(node, address string) string {
	if i := strings.Index(node, "://"); i >= 0 {
		return node[:i+3] + address
	}
	return address
}

// sourceOf joins the names of the data sets that the files were exported from.
func sourceOf(paths []string) (string, error) {
	var all []string
	for _, path := range paths {
		source, err := export.SourceOf(path)
		if err != nil {
			return "", err
		}
		if source != "" && !slices.Contains(all, source) {
			all = append(all, source)
		}
	}
	source := strings.Join(all, "; ")
	return cmp.Or(strings.ToValidUTF8(source[:min(len(source), 200)], ""), "rows"), nil
}

// sendRows sends all rows with a known outcome.
func (a *app) sendRows(stream fineTuneStream, paths []string, ready *footfallv1.FineTuneReady, done *fineTuned) error {
	readers := make([]*export.Reader, 0, len(paths))
	defer func() {
		for _, r := range readers {
			_ = r.Close() // it was only read
		}
	}()
	total := int64(0)
	features := ready.GetFeatures()
	if len(features) == 0 { // an older node, or a model that reads none
		features = behavior.FeatureNames[:behavior.DiscountShare84+1]
	}
	for _, path := range paths {
		r, err := export.OpenReader(path, ready.GetLabel(), features, slices.Contains(ready.GetInputs(), "sequence"))
		if err != nil {
			return err
		}
		readers, total = append(readers, r), total+r.Rows()
	}
	bar := a.newProgress("send", total)
	defer bar.end()
	for _, r := range readers {
		var batch export.LabelledRows
		for {
			err := r.Next(&batch)
			if errors.Is(err, io.EOF) {
				break
			}
			if err != nil {
				return err
			}
			err = stream.Send(&footfallv1.FineTuneRequest{Part: &footfallv1.FineTuneRequest_Rows{Rows: &footfallv1.FineTuneRows{
				Features: batch.Features, Sequences: batch.Sequences, Labels: batch.Labels, Days: batch.Days, Customers: batch.Customers,
			}}})
			if errors.Is(err, io.EOF) {
				_, err = stream.Recv() // the error of the node explains why
			}
			if err != nil {
				return err
			}
			done.Rows += int64(len(batch.Labels))
			bar.update(done.Rows, "rows")
		}
		done.Unknown += r.Unknown
	}
	return stream.CloseSend()
}

func (a *app) printEpoch(e *footfallv1.FineTuneEpoch) {
	h := e.GetHoldout()
	if e.GetEpoch() == 0 {
		fmt.Fprintf(a.err, "before: log-loss %.4f, AUC %.4f on %s\n", h.GetLogLoss(), h.GetAuc(), plural(int(h.GetRows()), "holdout row"))
		return
	}
	fmt.Fprintf(a.err, "epoch %d of %d: loss %.4f; log-loss %.4f, AUC %.4f\n", e.GetEpoch(), e.GetEpochs(), e.GetLoss(), h.GetLogLoss(), h.GetAuc())
}

func (a *app) printFineTuned(d *fineTuned) error {
	if a.output == "json" {
		return a.printJSON(d)
	}
	r := d.Result
	t := newTable("on the holdout rows", ">before", ">after")
	before, after := r.GetBefore(), cmp.Or(r.GetAfter(), &footfallv1.FineTuneMeasures{})
	row := func(name, format string, before, after any) {
		if r.GetAfter() == nil {
			t.AppendRow([]any{name, fmt.Sprintf(format, before), ""})
			return
		}
		t.AppendRow([]any{name, fmt.Sprintf(format, before), fmt.Sprintf(format, after)})
	}
	row("log-loss", "%.4f", before.GetLogLoss(), after.GetLogLoss())
	row("AUC", "%.4f", before.GetAuc(), after.GetAuc())
	row("average precision", "%.4f", before.GetAveragePrecision(), after.GetAveragePrecision())
	row("calibration error", "%.4f", before.GetEce(), after.GetEce())
	if err := a.printTable(t); err != nil {
		return err
	}
	text := fmt.Sprintf("\nTrained on %s and evaluated on %s (split by %s). Not used: %s, and %s without a known outcome.\n",
		plural(int(r.GetTrained()), "row"), count(before.GetRows()), r.GetSplit(), plural(int(r.GetLeftOut()), "row"), count(d.Unknown))
	if r.GetRefused() != "" {
		text += fmt.Sprintf("Not published: %s. %s %s keeps serving.\n", r.GetRefused(), d.Model, d.Parent)
	} else {
		text += storedVersion{d.Model, r.GetVersion(), d.Canary}.String()
	}
	_, err := fmt.Fprint(a.out, text)
	return err
}
