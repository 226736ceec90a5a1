package oip

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/protoadapt"
	"google.golang.org/protobuf/types/known/durationpb"

	"footfall/inference"
)

// retryAfter is the retry delay suggested to rejected clients. It is much longer than scoring
// takes.
const retryAfter = time.Second

// invalidArgument returns INVALID_ARGUMENT with the field.
func invalidArgument(field, format string, args ...any) error {
	reason := fmt.Sprintf(format, args...)
	return statusWithDetail(codes.InvalidArgument, field+": "+reason, &errdetails.BadRequest{
		FieldViolations: []*errdetails.BadRequest_FieldViolation{{Field: field, Description: reason}},
	})
}

func notFound(format string, args ...any) error {
	return status.Errorf(codes.NotFound, format, args...)
}

func unavailable(message string) error {
	return statusWithDetail(codes.Unavailable, message, retryInfo())
}

func retryInfo() *errdetails.RetryInfo {
	return &errdetails.RetryInfo{RetryDelay: durationpb.New(retryAfter)}
}

func statusWithDetail(code codes.Code, message string, detail protoadapt.MessageV1) error {
	s := status.New(code, message)
	if with, err := s.WithDetails(detail); err == nil {
		s = with
	}
	return s.Err()
}

func isNotServing(err error) bool {
	var e *inference.NotServingError
	return errors.As(err, &e)
}

// statusOf returns the status for an error of the backend.
func statusOf(err error) error {
	var (
		notServing *inference.NotServingError
		request    *inference.RequestError
	)
	switch {
	case errors.As(err, &notServing):
		return status.Error(codes.NotFound, err.Error())
	case errors.As(err, &request):
		return invalidArgument(request.Field, "%s", request.Reason)
	case errors.Is(err, inference.ErrBusy):
		return statusWithDetail(codes.ResourceExhausted, err.Error(), retryInfo())
	case errors.Is(err, inference.ErrClosed), errors.Is(err, inference.ErrNoDevice):
		return unavailable(err.Error())
	case errors.Is(err, context.DeadlineExceeded):
		return status.Error(codes.DeadlineExceeded, "not done within the deadline")
	case errors.Is(err, context.Canceled):
		return status.Error(codes.Canceled, "the client has canceled the call")
	}
	if s, ok := status.FromError(err); ok {
		return s.Err()
	}
	return status.Error(codes.Internal, err.Error())
}

func list(names []string) string { return strings.Join(names, ", ") }
