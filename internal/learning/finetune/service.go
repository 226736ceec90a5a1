package finetune

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"footfall/inference"
	"footfall/messages/footfallv1"
)

// Parent is the version to fine-tune.
type Parent struct {
	Contract *inference.Contract
	// Dir is its local directory.
	Dir string
	// Device is the device for training: "CPU:0".
	Device string
}

// Service fine-tunes models for clients. Its fields must not change while it serves.
type Service struct {
	footfallv1.UnimplementedFineTuneServiceServer

	// Node is the name of the node.
	Node   string
	Runner inference.Runner
	// Parent returns the serving version of a model, or a [*inference.NotServingError].
	Parent    func(ctx context.Context, model string) (Parent, error)
	Publisher Publisher
	// QueuedRows returns the number of rows that wait for scores on this node.
	QueuedRows func() int
	Log        *slog.Logger
	Metrics    *Metrics
	// MaxBytes bounds the memory for rows: 256 MiB by default.
	MaxBytes int
	// Timeout bounds the time until the next rows arrive: 1 min by default.
	Timeout time.Duration

	running sync.Mutex // held during a fine-tuning
}

// Metrics has the series of a service. Their labels are bounded by models and outcomes.
type Metrics struct{ runs *prometheus.CounterVec }

// The outcomes of a fine-tuning, as labels.
const (
	outcomePublished = "published"
	outcomeRefused   = "refused"
	outcomeFailed    = "failed"
)

// NewMetrics registers the metrics.
func NewMetrics(reg prometheus.Registerer) (*Metrics, error) {
	m := &Metrics{runs: prometheus.NewCounterVec(prometheus.CounterOpts{
		Name: "footfall_finetune_runs_total",
		Help: "Fine-tunings by outcome: published, refused (not better) or failed.",
	}, []string{"model", "outcome"})}
	return m, reg.Register(m.runs)
}

// defaultMaxBytes is enough for four million rows of ten features.
const defaultMaxBytes = 256 << 20

// FineTune implements the gRPC service.
func (s *Service) FineTune(stream footfallv1.FineTuneService_FineTuneServer) error {
	ctx, cancel := context.WithCancel(stream.Context())
	defer cancel()
	first, err := stream.Recv()
	if err != nil {
		return err
	}
	start := first.GetStart()
	if start == nil {
		return statusOf(field("start", "must come before rows"))
	}
	o, err := optionsOf(start)
	if err != nil {
		return statusOf(err)
	}
	result, err := s.tune(ctx, stream, start.GetModel(), o)
	if err != nil {
		return statusOf(err)
	}
	// The result is sent last, so that the client can start the next fine-tuning at once.
	return stream.Send(&footfallv1.FineTuneProgress{Part: &footfallv1.FineTuneProgress_Result{Result: result}})
}

// tune runs one fine-tuning and returns its result.
func (s *Service) tune(ctx context.Context, stream footfallv1.FineTuneService_FineTuneServer, model string, o options) (*footfallv1.FineTuneResult, error) {
	if !s.running.TryLock() {
		return nil, status.Error(codes.ResourceExhausted, "another fine-tuning is running on this node: try again later")
	}
	defer s.running.Unlock()
	parent, err := s.Parent(ctx, model)
	if err != nil {
		return nil, err
	}
	outcome := outcomeFailed
	defer func() { s.Metrics.runs.WithLabelValues(parent.Contract.Name, outcome).Inc() }()
	j, err := s.open(ctx, parent, o)
	if err != nil {
		return nil, err
	}
	defer func() {
		if err := j.trainer.Close(); err != nil {
			s.Log.Warn("the training session could not be closed", "model", parent.Contract.Name, "error", err)
		}
	}()
	j.progress = func(e *footfallv1.FineTuneEpoch) error {
		return stream.Send(&footfallv1.FineTuneProgress{Part: &footfallv1.FineTuneProgress_Epoch{Epoch: e}})
	}
	if err := stream.Send(&footfallv1.FineTuneProgress{Part: &footfallv1.FineTuneProgress_Ready{Ready: s.ready(j)}}); err != nil {
		return nil, err
	}
	if err := s.receive(ctx, stream, j.rows); err != nil {
		return nil, err
	}
	result, err := j.run(ctx)
	if err != nil {
		s.Log.Warn("fine-tuning failed", "model", parent.Contract.Name, "version", parent.Contract.VersionString(), "error", err)
		return nil, err
	}
	if outcome = outcomePublished; result.GetRefused() != "" {
		outcome = outcomeRefused
	}
	s.Log.Info("model was fine-tuned", "model", parent.Contract.Name, "parent", parent.Contract.VersionString(), "outcome", outcome,
		"version", result.GetVersion(), "rows", result.GetTrained(), "seconds", result.GetSeconds(),
		"log_loss_before", result.GetBefore().GetLogLoss(), "log_loss", result.GetAfter().GetLogLoss(), "refused", result.GetRefused())
	return result, nil
}

// open prepares a job. The caller closes its trainer.
func (s *Service) open(ctx context.Context, parent Parent, o options) (*job, error) {
	c := parent.Contract
	if c.Outputs[0].Kind != inference.Probability {
		return nil, &inference.NotTrainableError{Model: c.Name, Version: c.VersionString(), Reason: "its output is a " + string(c.Outputs[0].Kind) + ", but labels are yes or no"}
	}
	runner, ok := s.Runner.(inference.TrainerRunner)
	if !ok {
		return nil, &inference.NotTrainableError{Model: c.Name, Version: c.VersionString(), Reason: s.Runner.Version() + " does not support training"}
	}
	trainer, err := runner.Trainer(ctx, parent.Dir, c, parent.Device)
	if err != nil {
		return nil, err
	}
	maxBytes := cmp.Or(s.MaxBytes, defaultMaxBytes)
	return &job{
		options: o, contract: c, dir: parent.Dir, device: parent.Device, runner: s.Runner, trainer: trainer,
		rows: newTable(c, maxBytes), publisher: s.Publisher, yield: s.yield,
	}, nil
}

func (s *Service) ready(j *job) *footfallv1.FineTuneReady {
	r := &footfallv1.FineTuneReady{
		Model: j.contract.Name, Version: j.contract.VersionString(), Device: j.device, Label: j.contract.Outputs[0].Name,
		MaxRows: uint64(j.rows.maxRows), Node: s.Node,
	}
	for _, in := range j.contract.Inputs {
		r.Inputs = append(r.Inputs, in.Name)
		if in.Name == inference.Features {
			r.Features = in.Features
		}
	}
	return r
}

// receive adds rows until the client closes its stream. It fails if the next rows take too long.
func (s *Service) receive(ctx context.Context, stream footfallv1.FineTuneService_FineTuneServer, into *table) error {
	type received struct {
		request *footfallv1.FineTuneRequest
		err     error
	}
	next := make(chan received)
	go func() { // it ends with the stream
		for {
			r, err := stream.Recv()
			select {
			case next <- received{r, err}:
			case <-ctx.Done():
				return
			}
			if err != nil {
				return
			}
		}
	}()
	timeout := cmp.Or(s.Timeout, time.Minute)
	for {
		select {
		case r := <-next:
			switch {
			case errors.Is(r.err, io.EOF):
				return nil
			case r.err != nil:
				return r.err
			case r.request.GetRows() == nil:
				return field("rows", "must follow start")
			}
			if err := into.add(r.request.GetRows()); err != nil {
				return err
			}
		case <-time.After(timeout):
			return status.Errorf(codes.DeadlineExceeded, "no rows arrived for %v", timeout)
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

// Training pauses after each run for the duration of the run, and then up to maxPauses times for queuePause while rows wait for scores.
const (
	queuePause = time.Millisecond
	maxPauses  = 20
)

// yield pauses after a run.
func (s *Service) yield(ctx context.Context, took time.Duration) error {
	for range maxPauses {
		select {
		case <-time.After(took):
		case <-ctx.Done():
			return context.Cause(ctx)
		}
		if s.QueuedRows() == 0 {
			return nil
		}
		took = queuePause
	}
	return nil
}

// statusOf returns the status for an error.
func statusOf(err error) error {
	var (
		wrong *FieldError
		none  *inference.NotServingError
		not   *inference.NotTrainableError
	)
	switch {
	case errors.As(err, &wrong):
		s := status.New(codes.InvalidArgument, err.Error())
		if with, e := s.WithDetails(&errdetails.BadRequest{FieldViolations: []*errdetails.BadRequest_FieldViolation{{Field: wrong.Field, Description: wrong.Reason}}}); e == nil {
			s = with
		}
		return s.Err()
	case errors.As(err, &none):
		return status.Error(codes.NotFound, fmt.Sprintf("model: no model %q serves on this node", none.Model))
	case errors.As(err, &not):
		return status.Error(codes.FailedPrecondition, err.Error())
	case errors.Is(err, context.Canceled):
		return status.Error(codes.Canceled, "the call was canceled, or the node is stopping")
	}
	if s, ok := status.FromError(err); ok {
		return s.Err()
	}
	return status.Error(codes.Internal, err.Error())
}
