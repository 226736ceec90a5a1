package api

import (
	"context"
	"errors"
	"fmt"
	"os"
	"unicode/utf8"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"footfall/inference"
	"footfall/inference/modelstore"
	"footfall/inference/rollout"
	"footfall/messages"
	"footfall/messages/footfallv1"
)

// defaultCanary is the share of customers if the request names none.
const defaultCanary = .1

// maxReason bounds the reason of a rollback in bytes.
const maxReason = 500

// CanaryModel implements the gRPC service.
func (s *Admin) CanaryModel(ctx context.Context, r *footfallv1.CanaryModelRequest) (*footfallv1.Model, error) {
	share := r.GetShare()
	if share == 0 {
		share = defaultCanary
	}
	if !(share > 0 && share < 1) {
		return nil, &messages.FieldError{Field: "share", Reason: "must be above 0 and below 1: to serve all customers, promote the version"}
	}
	return s.changeRollout(ctx, rollout.Change{
		Action: string(rollout.Canary), Model: r.GetName(), Version: r.GetVersion(), Share: share,
	}, r.GetLimits())
}

// ShadowModel implements the gRPC service.
func (s *Admin) ShadowModel(ctx context.Context, r *footfallv1.ShadowModelRequest) (*footfallv1.Model, error) {
	share := r.GetShare()
	if share == 0 {
		share = 1
	}
	if !(share > 0 && share <= 1) {
		return nil, &messages.FieldError{Field: "share", Reason: "must be above 0, and at most 1"}
	}
	return s.changeRollout(ctx, rollout.Change{
		Action: string(rollout.Shadow), Model: r.GetName(), Version: r.GetVersion(), Share: share,
	}, r.GetLimits())
}

// PromoteModel implements the gRPC service.
func (s *Admin) PromoteModel(ctx context.Context, r *footfallv1.PromoteModelRequest) (*footfallv1.Model, error) {
	return s.changeRollout(ctx, rollout.Change{Action: rollout.Promote, Model: r.GetName(), Version: r.GetVersion()}, nil)
}

// RollbackModel implements the gRPC service.
func (s *Admin) RollbackModel(ctx context.Context, r *footfallv1.RollbackModelRequest) (*footfallv1.Model, error) {
	reason := r.GetReason()
	if len(reason) > maxReason || !utf8.ValidString(reason) {
		return nil, &messages.FieldError{Field: "reason", Reason: "must be UTF-8 of at most 500 bytes"}
	}
	return s.changeRollout(ctx, rollout.Change{Action: rollout.Rollback, Model: r.GetName(), Reason: reason}, nil)
}

// changeRollout validates the limits, and applies a change to the versions of a model.
func (s *Admin) changeRollout(ctx context.Context, c rollout.Change, l *footfallv1.RolloutLimits) (*footfallv1.Model, error) {
	if s.models == nil {
		return nil, errNoModels
	}
	for _, f := range []struct {
		name            string
		value, min, max float64
	}{{"limits.error_share", l.GetErrorShare(), 0, 1}, {"limits.slowdown", l.GetSlowdown(), 1, 1e6}, {"limits.shift", l.GetShift(), 0, 1e6}} {
		// 0 means that the request does not set the limit.
		if f.value != 0 && !(f.value >= f.min && f.value <= f.max) {
			return nil, &messages.FieldError{Field: f.name, Reason: fmt.Sprintf("must be from %v to %v, or 0 for the default, not %v", f.min, f.max, f.value)}
		}
	}
	c.Limits = rollout.Limits{MinRows: l.GetMinRows(), ErrorShare: l.GetErrorShare(), Slowdown: l.GetSlowdown(), Shift: l.GetShift()}
	m, err := s.models.Change(ctx, c)
	if err != nil {
		return nil, modelStatus(err)
	}
	return m, nil
}

// modelStatus returns the status for an error about the versions of a model.
func modelStatus(err error) error {
	var (
		unknown *rollout.UnknownError
		state   *rollout.StateError
		load    *inference.LoadError
		other   *messages.GenerationError
		archive *modelstore.ArchiveError
	)
	switch {
	case errors.As(err, &unknown):
		return status.Error(codes.NotFound, err.Error())
	case errors.As(err, &state):
		return status.Error(codes.FailedPrecondition, err.Error())
	case errors.As(err, &load):
		return status.Errorf(codes.FailedPrecondition, "version %s of %s cannot be loaded: %v", abbreviate(load.Version), abbreviate(load.Model), err)
	case errors.As(err, &other):
		return status.Error(codes.Aborted, err.Error())
	case errors.As(err, &archive):
		return &messages.FieldError{Field: "archive", Reason: archive.Err.Error()}
	default:
		return err
	}
}

var errNoModels = status.Error(codes.FailedPrecondition, "this node runs no models: call a node with the role inference")

// PublishModel implements the gRPC service.
func (s *Admin) PublishModel(stream grpc.ClientStreamingServer[footfallv1.PublishModelRequest, footfallv1.PublishModelResponse]) error {
	if s.models == nil {
		return errNoModels
	}
	dir, err := os.MkdirTemp("", "footfall-publish-")
	if err != nil {
		return err
	}
	defer func() {
		if err := os.RemoveAll(dir); err != nil {
			s.logger.Warn("the copy of a published model could not be removed", "directory", dir, "error", err)
		}
	}()
	c, err := modelstore.Unpack(dir, func() ([]byte, error) {
		r, err := stream.Recv()
		return r.GetArchive(), err
	})
	if err != nil {
		return modelStatus(err)
	}
	version, err := s.models.Publish(stream.Context(), c.Name, dir)
	if err != nil {
		return modelStatus(err)
	}
	s.logger.Info("model was published", "model", c.Name, "version", version)
	return stream.SendAndClose(&footfallv1.PublishModelResponse{Model: c.Name, Version: version})
}

// DownloadModel implements the gRPC service.
func (s *Admin) DownloadModel(r *footfallv1.DownloadModelRequest, stream grpc.ServerStreamingServer[footfallv1.DownloadModelResponse]) error {
	if s.models == nil {
		return errNoModels
	}
	dir, err := s.models.Files(stream.Context(), r.GetName(), r.GetVersion())
	if err != nil {
		return modelStatus(err)
	}
	return modelstore.Pack(dir, func(part []byte) error { return stream.Send(&footfallv1.DownloadModelResponse{Archive: part}) })
}
