package finetune

import (
	"context"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"os"
	"path/filepath"
	"time"

	"footfall/inference"
	"footfall/internal/learning/quality"
	"footfall/messages/footfallv1"
)

// Publisher publishes a directory as the next version of a model, completely or not at all.
type Publisher interface {
	Publish(ctx context.Context, name, dir string) (version string, err error)
}

// job is one fine-tuning.
type job struct {
	options
	contract *inference.Contract
	// dir is the directory of the parent version.
	dir       string
	device    string
	runner    inference.Runner
	trainer   inference.Trainer
	rows      *table
	publisher Publisher
	// yield is called after each run of a model with its duration, and pauses to leave time for serving.
	yield func(ctx context.Context, took time.Duration) error
	// progress reports each epoch.
	progress func(*footfallv1.FineTuneEpoch) error

	batch  inference.Batch
	labels []float32
}

// A result must have a lower log-loss. Its AUC and calibration error may be worse by at most these values.
const (
	maxAUCLoss     = .005
	maxECEIncrease = .02
)

// run trains the model and publishes the result if it is better.
func (j *job) run(ctx context.Context) (*footfallv1.FineTuneResult, error) {
	began := time.Now()
	s, err := j.rows.split(j.holdout, j.contract.Outputs[0].Horizon())
	if err != nil {
		return nil, err
	}
	before, _, err := j.measure(ctx, j.trainer, s.holdout)
	if err != nil {
		return nil, err
	}
	report := func(epoch int, loss float64, m quality.Measures) error {
		return j.progress(&footfallv1.FineTuneEpoch{Epoch: uint32(epoch), Epochs: uint32(j.epochs), Loss: loss, Holdout: measures(m)})
	}
	if err := report(0, 0, before); err != nil {
		return nil, err
	}
	after, scores := before, []float32(nil)
	result := &footfallv1.FineTuneResult{
		Before: measures(before), Trained: uint64(len(s.train)), LeftOut: uint64(s.leftOut), Split: s.how, Digest: j.rows.digest(s.train),
	}
	order := append([]int32(nil), s.train...)
	for epoch := 1; epoch <= j.epochs; epoch++ {
		loss, err := j.epoch(ctx, order, uint64(epoch))
		if err == nil {
			after, scores, err = j.measure(ctx, j.trainer, s.holdout)
		}
		if ctx.Err() != nil {
			return nil, context.Cause(ctx)
		}
		if err != nil {
			// Training has diverged. That is a result, not an error of the node.
			result.Refused = "training diverged, try a smaller learning rate: " + err.Error()
			result.Seconds = time.Since(began).Seconds()
			return result, nil
		}
		if err := report(epoch, loss, after); err != nil {
			return nil, err
		}
	}
	result.After = measures(after)
	if result.Refused = worse(before, after); result.Refused == "" {
		result.Version, err = j.publish(ctx, s, before, after, scores)
	}
	result.Seconds = time.Since(began).Seconds()
	return result, err
}

// worse returns why the result is not better than the parent; empty if it is.
func worse(before, after quality.Measures) string {
	switch {
	case !(after.LogLoss < before.LogLoss):
		return fmt.Sprintf("its log-loss on the holdout rows is %.5f, compared with %.5f before", after.LogLoss, before.LogLoss)
	case !(after.AUC >= before.AUC-maxAUCLoss):
		return fmt.Sprintf("its AUC on the holdout rows fell from %.4f to %.4f, by more than %v", before.AUC, after.AUC, maxAUCLoss)
	case !(after.ECE <= before.ECE+maxECEIncrease):
		return fmt.Sprintf("its calibration error on the holdout rows rose from %.4f to %.4f, by more than %v", before.ECE, after.ECE, maxECEIncrease)
	}
	return ""
}

// epoch trains on all rows once, in random order, and returns the mean loss.
func (j *job) epoch(ctx context.Context, order []int32, number uint64) (float64, error) {
	rng := rand.New(rand.NewPCG(j.seed, number))
	rng.Shuffle(len(order), func(a, b int) { order[a], order[b] = order[b], order[a] })
	var sum float64
	for from := 0; from < len(order); from += j.options.batch {
		part := order[from:min(from+j.options.batch, len(order))]
		j.labels = j.rows.gather(part, &j.batch, j.labels)
		began := time.Now()
		loss, err := j.trainer.Step(j.batch, j.labels, float32(j.rate))
		if err != nil {
			return 0, err
		}
		sum += float64(loss) * float64(len(part))
		if err := j.yield(ctx, time.Since(began)); err != nil {
			return 0, err
		}
	}
	return sum / float64(len(order)), nil
}

// measureRows is the number of rows in a run of measure.
const measureRows = 512

// measure scores rows and compares the scores with the labels.
func (j *job) measure(ctx context.Context, s inference.Session, rows []int32) (m quality.Measures, scores []float32, err error) {
	scores = make([]float32, len(rows))
	for from := 0; from < len(rows); from += measureRows {
		to := min(from+measureRows, len(rows))
		j.labels = j.rows.gather(rows[from:to], &j.batch, j.labels)
		began := time.Now()
		if err := s.Run(j.batch, scores[from:to]); err != nil {
			return m, nil, err
		}
		if err := j.yield(ctx, time.Since(began)); err != nil {
			return m, nil, err
		}
	}
	predicted, outcomes := make([]float64, len(rows)), make([]bool, len(rows))
	for i, row := range rows {
		predicted[i], outcomes[i] = float64(scores[i]), j.rows.labels[row] == 1
	}
	if m, err = quality.Measure(predicted, outcomes); err == nil && (math.IsNaN(m.AUC) || math.IsNaN(m.LogLoss)) {
		err = errors.New("its quality is not a number")
	}
	return m, scores, err
}

func measures(m quality.Measures) *footfallv1.FineTuneMeasures {
	return &footfallv1.FineTuneMeasures{Rows: uint64(m.Rows), BaseRate: m.Base, Auc: m.AUC, LogLoss: m.LogLoss, Ece: m.ECE, AveragePrecision: m.AP}
}

// publish saves the new version, loads it like for serving, and verifies its scores of the holdout rows before it publishes it.
func (j *job) publish(ctx context.Context, s split, before, after quality.Measures, scores []float32) (string, error) {
	scratch, err := os.MkdirTemp("", "footfall-finetune-")
	if err != nil {
		return "", err
	}
	defer os.RemoveAll(scratch) //nolint:errcheck // it is small
	dir := filepath.Join(scratch, j.contract.Name)
	if err := os.Mkdir(dir, 0o755); err != nil {
		return "", err
	}
	if err := j.trainer.Save(dir); err != nil {
		return "", err
	}
	text, err := j.document(s, before, after)
	if err != nil {
		return "", err
	}
	if err := os.WriteFile(filepath.Join(dir, "model.yaml"), text, 0o644); err != nil { //nolint:gosec // other users may serve it
		return "", err
	}
	c, err := inference.ReadContract(dir)
	if err != nil {
		return "", fmt.Errorf("the new contract can't be read: %w", err)
	}
	session, err := j.runner.Load(ctx, dir, c, j.device)
	if err != nil {
		return "", fmt.Errorf("the new version can't be loaded: %w", err)
	}
	_, again, err := j.measure(ctx, session, s.holdout)
	if err := errors.Join(err, session.Close()); err != nil {
		return "", fmt.Errorf("the new version can't run: %w", err)
	}
	for i, v := range again {
		if math.Abs(float64(v-scores[i])) > 1e-6 {
			return "", fmt.Errorf("the new version scores %v, but the trained model %v: it was not published", v, scores[i])
		}
	}
	return j.publisher.Publish(ctx, j.contract.Name, dir)
}
