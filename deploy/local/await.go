package local

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/cenkalti/backoff/v5"
)

// Await calls try until it succeeds, with a backoff of up to 100 ms. If ctx ends first, the error
// wraps its cause and the last error of try.
func Await(ctx context.Context, try func(context.Context) error) error {
	var last error
	delays := &backoff.ExponentialBackOff{InitialInterval: 5 * time.Millisecond, Multiplier: 2, MaxInterval: 100 * time.Millisecond}
	_, err := backoff.Retry(ctx, func() (struct{}, error) {
		last = try(ctx)
		return struct{}{}, last
	}, backoff.WithBackOff(delays), backoff.WithMaxElapsedTime(0))
	if err == nil || errors.Is(last, err) || errors.Is(last, ctx.Err()) {
		return err
	}
	return fmt.Errorf("%w (%w)", err, last)
}
