package api

import (
	"context"
	"fmt"
	"unicode/utf8"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"footfall/inference"
	"footfall/internal/api/routing"
	"footfall/messages"
	"footfall/messages/footfallv1"
)

// Trainings records training requests and their results.
type Trainings interface {
	Trainings(ctx context.Context) (*footfallv1.Trainings, error)
	// Request asks the workers to train models. It must be called on the owner of shard 0.
	Request(ctx context.Context, models []string, text string) (*footfallv1.TrainingRequest, error)
	Report(ctx context.Context, r *footfallv1.TrainingResult) error
}

// ListTrainings implements the gRPC service.
func (s *Admin) ListTrainings(ctx context.Context, _ *footfallv1.ListTrainingsRequest) (*footfallv1.Trainings, error) {
	return s.trainings.Trainings(ctx)
}

const (
	maxTrainedModels = 100
	// maxTrainingResult bounds the encoded size of a result: the store keeps many of them in one
	// document.
	maxTrainingResult = 16 << 10
)

// RequestTraining implements the gRPC service.
func (s *Admin) RequestTraining(ctx context.Context, r *footfallv1.RequestTrainingRequest) (*footfallv1.TrainingRequest, error) {
	if n := len(r.GetModels()); n > maxTrainedModels {
		return nil, &messages.FieldError{Field: "models", Reason: fmt.Sprintf("has %d names; the maximum is %d", n, maxTrainedModels)}
	}
	for i, name := range r.GetModels() {
		if !inference.ValidName(name) {
			return nil, &messages.FieldError{Field: fmt.Sprintf("models[%d]", i), Reason: fmt.Sprintf("%q is not the name of a model", abbreviate(name))}
		}
	}
	if text := r.GetText(); len(text) > maxReason || !utf8.ValidString(text) {
		return nil, &messages.FieldError{Field: "text", Reason: fmt.Sprintf("must be UTF-8 of at most %d bytes", maxReason)}
	}
	return routing.Route(ctx, s.router, clockShard,
		func(ctx context.Context) (*footfallv1.TrainingRequest, error) {
			return s.trainings.Request(ctx, r.GetModels(), r.GetText())
		},
		func(ctx context.Context, conn grpc.ClientConnInterface) (*footfallv1.TrainingRequest, error) {
			return footfallv1.NewAdminServiceClient(conn).RequestTraining(ctx, r)
		})
}

// ReportTraining implements the gRPC service.
func (s *Admin) ReportTraining(ctx context.Context, r *footfallv1.ReportTrainingRequest) (*footfallv1.ReportTrainingResponse, error) {
	result := r.GetResult()
	if !inference.ValidName(result.GetModel()) {
		return nil, &messages.FieldError{Field: "result.model", Reason: fmt.Sprintf("%q is not the name of a model", abbreviate(result.GetModel()))}
	}
	if n := proto.Size(result); n > maxTrainingResult {
		return nil, &messages.FieldError{Field: "result", Reason: fmt.Sprintf("has %d bytes; the maximum is %d", n, maxTrainingResult)}
	}
	return &footfallv1.ReportTrainingResponse{}, s.trainings.Report(ctx, result)
}
