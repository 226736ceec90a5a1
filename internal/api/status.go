package api

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"regexp"
	"strconv"
	"strings"
	"time"
	"unicode"

	"github.com/grpc-ecosystem/grpc-gateway/v2/runtime"
	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/protoadapt"
	"google.golang.org/protobuf/types/known/durationpb"

	"footfall/actors"
	"footfall/cluster"
	"footfall/inference"
	"footfall/internal/api/deadletters"
	"footfall/internal/api/feed"
	"footfall/internal/api/routing"
	"footfall/messages"
)

// OverloadError reports that the node currently accepts no more requests.
type OverloadError struct{ Reason string }

func (e *OverloadError) Error() string { return e.Reason + ": try again" }

// retryAfter is how long a client should wait before it retries. The log's group commit and a full
// queue of queries take much less.
const retryAfter = time.Second

// statusOf maps an error of any package to a gRPC status.
//
//	invalid argument            INVALID_ARGUMENT     400, with its field
//	unknown customer            NOT_FOUND            404
//	wait_for a rejected event   ABORTED              409
//	overload                    RESOURCE_EXHAUSTED   429, with Retry-After
//	tick under a wall clock     FAILED_PRECONDITION  400
//	another node owns the shard UNAVAILABLE          503, with Retry-After and the owner
//	shard inactive, disk full   UNAVAILABLE          503, with Retry-After
//	deadline exceeded           DEADLINE_EXCEEDED    504
//	log gap, wrong checksum     DATA_LOSS            500
//	any other error             INTERNAL             500
func statusOf(err error) *status.Status {
	if err == nil {
		return nil
	}
	var (
		fieldErr  *messages.FieldError
		notFound  *actors.NotFoundError
		rejected  *actors.RejectedError
		busy      *actors.BusyError
		overload  *OverloadError
		blocked   *messages.BlockedError
		notActive *actors.NotActiveError
		closed    *messages.UnavailableError
		corrupt   *messages.CorruptError
		gap       *messages.LogGapError
		regressed *messages.LogRegressedError
		notOwner  *cluster.NotOwnerError
		noLetter  *deadletters.NotFoundError
		unknown   *cluster.UnknownMemberError
		last      *cluster.LastOwnerError
	)
	switch {
	case errors.As(err, &rejected):
		return withDetails(codes.Aborted, err.Error(), fieldDetail(rejected.FieldError.Field, rejected.FieldError.Reason))
	case errors.As(err, &fieldErr):
		return withDetails(codes.InvalidArgument, err.Error(), fieldDetail(fieldErr.Field, fieldErr.Reason))
	case errors.As(err, &notFound), errors.As(err, &unknown), errors.As(err, &noLetter):
		return status.New(codes.NotFound, err.Error())
	case errors.As(err, &last):
		return status.New(codes.FailedPrecondition, err.Error())
	case errors.As(err, &busy), errors.As(err, &overload), errors.As(err, &blocked), errors.Is(err, inference.ErrBusy),
		errors.Is(err, feed.ErrTooMany):
		return withDetails(codes.ResourceExhausted, err.Error(), retryDetail())
	case errors.Is(err, actors.ErrClock):
		return status.New(codes.FailedPrecondition, err.Error())
	case errors.As(err, &notOwner):
		return withDetails(codes.Unavailable, err.Error(), routing.NotOwnerDetail(notOwner), retryDetail())
	case errors.As(err, &notActive), messages.IsFenced(err), errors.As(err, &closed),
		errors.Is(err, inference.ErrClosed), errors.Is(err, inference.ErrNoDevice):
		return withDetails(codes.Unavailable, err.Error(), retryDetail())
	case errors.As(err, &corrupt), errors.As(err, &gap), errors.As(err, &regressed):
		return status.New(codes.DataLoss, err.Error())
	case errors.Is(err, context.DeadlineExceeded):
		return status.New(codes.DeadlineExceeded, deadlineMessage(err))
	case errors.Is(err, context.Canceled):
		return status.New(codes.Canceled, "the client cancelled the call")
	}
	if s, ok := status.FromError(err); ok {
		return s
	}
	return status.New(codes.Internal, err.Error())
}

// deadlineMessage replaces the suffix "context deadline exceeded" with a text for clients.
func deadlineMessage(err error) string {
	const words = "not done within the deadline"
	if prefix, ok := strings.CutSuffix(err.Error(), context.DeadlineExceeded.Error()); ok {
		return prefix + words
	}
	return err.Error() + ": " + words
}

func withDetails(code codes.Code, message string, details ...protoadapt.MessageV1) *status.Status {
	s := status.New(code, message)
	if detailed, err := s.WithDetails(details...); err == nil {
		return detailed
	}
	return s
}

func fieldDetail(field, reason string) protoadapt.MessageV1 {
	return &errdetails.BadRequest{FieldViolations: []*errdetails.BadRequest_FieldViolation{{Field: field, Description: reason}}}
}

func retryDetail() protoadapt.MessageV1 {
	return &errdetails.RetryInfo{RetryDelay: durationpb.New(retryAfter)}
}

// Error is the "error" member of every non-2xx response.
type Error struct {
	// Code is the gRPC code in lower case: "not_found".
	Code    string `json:"code"`
	Message string `json:"message"`
	// Field names the invalid field, if there is one.
	Field string `json:"field,omitempty"`
}

// writeError writes a status as JSON.
func writeError(w http.ResponseWriter, s *status.Status) {
	body := Error{Code: codeName(s.Code()), Message: s.Message()}
	for _, detail := range s.Details() {
		switch d := detail.(type) {
		case *errdetails.BadRequest:
			for _, v := range d.GetFieldViolations() {
				body.Field = v.GetField()
			}
		case *errdetails.RetryInfo:
			setRetryAfter(w, d.GetRetryDelay().AsDuration())
		}
	}
	if s.Code() == codes.Unavailable && w.Header().Get("Retry-After") == "" {
		setRetryAfter(w, retryAfter)
	}
	if s.Code() == codes.InvalidArgument && body.Field == "" {
		body.Field = fieldOf(s.Message())
	}
	writeJSON(w, runtime.HTTPStatusFromCode(s.Code()), map[string]Error{"error": body})
}

func setRetryAfter(w http.ResponseWriter, d time.Duration) {
	w.Header().Set("Retry-After", strconv.Itoa(int((d+time.Second-1)/time.Second)))
}

// writeHTTPError writes an error with an HTTP status that no gRPC code maps to.
func writeHTTPError(w http.ResponseWriter, code int, word, message string) {
	writeJSON(w, code, map[string]Error{"error": {Code: word, Message: message}})
}

func writeJSON(w http.ResponseWriter, code int, v any) {
	body, err := json.Marshal(v)
	if err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
		return
	}
	w.Header().Set("Content-Type", "application/json")
	w.Header().Del("Content-Length")
	w.WriteHeader(code)
	_, _ = w.Write(append(body, '\n')) // the client may be gone
}

// fieldErrorPattern matches the text of a FieldError, "field: reason". The gateway passes errors in
// query parameters and bodies on as text only. An unknown field may be any quoted text.
var fieldErrorPattern = regexp.MustCompile(`^((?:\w+|"(?:[^"\\]|\\.)*"…?)(?:\[\d+\]|\.\w+)*): `)

func fieldOf(message string) string {
	if m := fieldErrorPattern.FindStringSubmatch(message); m != nil {
		return m[1]
	}
	return ""
}

// codeName returns a code as REST clients see it: "deadline_exceeded" for DeadlineExceeded.
func codeName(c codes.Code) string {
	var b strings.Builder
	for i, r := range c.String() {
		if unicode.IsUpper(r) && i > 0 {
			b.WriteByte('_')
		}
		b.WriteRune(unicode.ToLower(r))
	}
	return b.String()
}
