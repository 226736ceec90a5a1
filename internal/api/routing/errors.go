package routing

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/protoadapt"

	"footfall/actors"
	"footfall/cluster"
	"footfall/messages"
)

// IsMoved reports whether an error means that this node no longer serves the shard.
func IsMoved(err error) bool {
	var (
		notActive *actors.NotActiveError
		notOwner  *cluster.NotOwnerError
	)
	return errors.As(err, &notActive) || messages.IsFenced(err) || errors.As(err, &notOwner)
}

// IsUnserved reports whether an error of [Route] means that no owner answered for the shard.
// Responses about many shards list such a shard as missing instead of failing.
func IsUnserved(err error) bool {
	if _, ok := errors.AsType[*messages.UnavailableError](err); ok || IsMoved(err) {
		return true
	}
	switch status.Code(err) {
	case codes.Unavailable, codes.DeadlineExceeded, codes.FailedPrecondition, codes.Canceled:
		return true
	default:
		return errors.Is(err, context.DeadlineExceeded) || errors.Is(err, context.Canceled)
	}
}

// retryable reports whether another node did not process a call, so that it is safe to retry. It
// also returns the owner that the node knows.
func retryable(ctx context.Context, err error) (owner cluster.NotOwnerError, retry bool) {
	if err == nil || ctx.Err() != nil {
		return owner, false
	}
	s := status.Convert(err)
	for _, detail := range s.Details() {
		if info, ok := detail.(*errdetails.ErrorInfo); ok && info.GetReason() == notOwnerReason {
			return cluster.NotOwnerError{Owner: info.GetMetadata()["owner"], Address: info.GetMetadata()["address"], Why: info.GetMetadata()["why"]}, true
		}
	}
	switch s.Code() {
	case codes.Unavailable: // without details the error is gRPC's: the node is unreachable or stopping
		return owner, len(s.Details()) == 0
	case codes.Canceled: // the node closed the connection
		return owner, true
	default:
		return owner, false
	}
}

// notOwnerReason and errorDomain identify the error detail of a node that does not own the shard.
const (
	notOwnerReason = "NOT_OWNER"
	errorDomain    = "footfall"
)

// NotOwnerDetail returns the gRPC error detail that tells the forwarding node to try another owner.
func NotOwnerDetail(e *cluster.NotOwnerError) protoadapt.MessageV1 {
	return &errdetails.ErrorInfo{Reason: notOwnerReason, Domain: errorDomain, Metadata: map[string]string{
		"shard": strconv.Itoa(e.Shard), "owner": e.Owner, "address": e.Address, "why": e.Why,
	}}
}

// notOwnerError returns the error of a forwarded call that this node does not answer. If this node
// is the owner, the error says why it cannot serve the shard.
func (r *Router) notOwnerError(l cluster.Location) error {
	err := l.Err()
	if notOwner, ok := errors.AsType[*cluster.NotOwnerError](err); ok && l.Owner == r.name {
		notOwner.Why = r.describeLapse(l.Shard)
	}
	return err
}

// describeLapse says since when and why this node's lease for a shard has lapsed. It returns "" if
// the shard's database is available.
func (r *Router) describeLapse(shard int) string {
	err := r.cluster.ShardErr(shard)
	if err == nil {
		return ""
	}
	since := ""
	if stale := r.cluster.Stale(shard); stale > 0 {
		since = "since " + time.Now().Add(-stale).UTC().Format(time.RFC3339) + ": "
	}
	return since + Reason(err)
}

// Reason returns the part of a [Cluster.ShardErr] that gives the cause and the remedy.
func Reason(err error) string {
	if unavailable, ok := errors.AsType[*messages.UnavailableError](err); ok {
		return unavailable.Reason
	}
	return err.Error()
}

// notServedError returns the error of a call whose shard no node served before the deadline. reason
// is the owner's explanation, if there is one.
func (r *Router) notServedError(shard int, reason string, err error) error {
	if reason = cmp.Or(r.describeLapse(shard), reason); reason == "" {
		return fmt.Errorf("shard %d was not served by any node: %w", shard, err)
	}
	return fmt.Errorf("shard %d is not served: %s: %w", shard, reason, err)
}

// explainDeadline adds the known cause to the error of a call that reached its deadline at the
// owner: why the shard is not served, or that the owner did not respond.
func (r *Router) explainDeadline(ctx context.Context, at cluster.Location, reason string, err error) error {
	switch {
	case err == nil || ctx.Err() == nil:
		return err
	case reason != "" || r.describeLapse(at.Shard) != "":
		return r.notServedError(at.Shard, reason, ctx.Err())
	case status.Convert(err).Message() == ctx.Err().Error(): // the owner's own error has another text
		return fmt.Errorf("%s, which has shard %d, did not answer: %w", at.Owner, at.Shard, ctx.Err())
	default:
		return err
	}
}
