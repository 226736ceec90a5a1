package cli

import (
	"context"
	"time"

	"footfall/client"
	"footfall/messages/footfallv1"
)

// pollInterval is how often --watch checks the cluster.
const pollInterval = 100 * time.Millisecond

// Poll calls check at once, and then every pollInterval until it reports done. inTime is false if
// the timeout expires first.
func Poll(ctx context.Context, timeout time.Duration, check func() (done bool, err error)) (inTime bool, err error) {
	deadline := time.NewTimer(timeout)
	defer deadline.Stop()
	tick := time.NewTicker(pollInterval)
	defer tick.Stop()
	for {
		if done, err := check(); done || err != nil {
			return true, err
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return true, ctx.Err()
		case <-deadline.C:
			return false, nil
		}
	}
}

// WaitIdle waits until the shards have applied all events in the log and, with scored, until the
// models have scored the changed customers.
func (a *App) WaitIdle(ctx context.Context, c *client.Client, scored bool) error {
	return client.Retry(ctx, 2*client.DefaultRetryTimeout, func(ctx context.Context) error {
		_, err := c.WaitIdle(ctx, &footfallv1.WaitIdleRequest{Scored: scored})
		return err
	})
}
