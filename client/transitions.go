package client

import (
	"context"
	"errors"
	"io"
	"iter"

	"github.com/cenkalti/backoff/v5"

	"footfall/messages/footfallv1"
)

// TransitionOptions select the transitions of [Client.Transitions].
type TransitionOptions struct {
	// Audiences limits the feed to these audiences. Empty means all.
	Audiences []string
	// After is a position that OnPosition has received. Empty means from now on.
	After string
	// OnPosition is called with the position of the feed once the caller has handled all
	// transitions before it. Store it to resume after a restart.
	OnPosition func(position string)
}

// Transitions iterates over the customers who enter and leave audiences, in order for each
// customer. If the connection breaks, it reconnects and resumes at the last position, so a
// transition may arrive twice; its ID identifies duplicates. The iteration ends with an error when
// ctx ends or the node rejects the request.
func (c *Client) Transitions(ctx context.Context, o TransitionOptions) iter.Seq2[*footfallv1.Transition, error] {
	return func(yield func(*footfallv1.Transition, error) bool) {
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		position, delays := o.After, newBackOff()
		// watch reads one stream. It returns nil if the caller has stopped the iteration.
		watch := func() error {
			stream, err := c.WatchTransitions(ctx, &footfallv1.WatchTransitionsRequest{After: position, Audiences: o.Audiences})
			if err != nil {
				return err
			}
			for {
				response, err := stream.Recv()
				if err != nil {
					return err
				}
				delays.Reset()
				if t := response.GetTransition(); t != nil && !yield(t, nil) {
					return nil
				}
				if response.GetPosition() == "" {
					continue
				}
				if position = response.GetPosition(); o.OnPosition != nil {
					o.OnPosition(position)
				}
			}
		}
		_, err := backoff.Retry(ctx, func() (struct{}, error) {
			err := watch()
			if err != nil && ctx.Err() == nil && !isTransient(err) && !errors.Is(err, io.EOF) {
				err = backoff.Permanent(err)
			}
			return struct{}{}, err
		}, backoff.WithBackOff(delays), backoff.WithMaxElapsedTime(0))
		if err != nil {
			yield(nil, err)
		}
	}
}
