package client

import (
	"context"
	"time"

	"github.com/cenkalti/backoff/v5"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// DefaultRetryTimeout is how long the client retries while the cluster is unavailable. It is long
// enough for a fail-over or the restart of a node.
const DefaultRetryTimeout = 2 * time.Minute

// attemptTimeout limits one attempt of [Retry].
const attemptTimeout = 30 * time.Second

// Retry repeats a call with exponential backoff while the node is unavailable, overloaded or slow.
// It returns the error of the first attempt that fails after timeout, and any other error at once.
// If ctx ends, it returns the cause.
func Retry(ctx context.Context, timeout time.Duration, call func(context.Context) error) error {
	deadline := time.Now().Add(timeout)
	_, err := backoff.Retry(ctx, func() (struct{}, error) {
		attempt, cancel := context.WithTimeout(ctx, attemptTimeout)
		defer cancel()
		err := call(attempt)
		if ctx.Err() != nil {
			err = context.Cause(ctx)
		}
		if err != nil && (!isTransient(err) || !time.Now().Before(deadline)) {
			err = backoff.Permanent(err)
		}
		return struct{}{}, err
	}, backoff.WithBackOff(newBackOff()), backoff.WithMaxElapsedTime(0))
	return err
}

// newBackOff returns the delays between retries. Jitter spreads the retries of concurrent callers.
func newBackOff() backoff.BackOff {
	return &backoff.ExponentialBackOff{
		InitialInterval: 40 * time.Millisecond, MaxInterval: 1500 * time.Millisecond,
		Multiplier: 2, RandomizationFactor: 0.3,
	}
}

// isTransient reports whether a call that failed with err may succeed if it is repeated.
func isTransient(err error) bool {
	switch status.Code(err) {
	case codes.Unavailable, codes.ResourceExhausted, codes.DeadlineExceeded:
		return true
	default:
		return false
	}
}
