package replay

import (
	"context"
	"iter"
	"time"

	"footfall/client"
	"footfall/messages/footfallv1"
)

// maxLiveWait bounds each wait of [Live]. Timers stand still while a laptop sleeps, so Live has to
// look at the wall clock regularly.
const maxLiveWait = 10 * time.Second

// Live publishes each event once the wall clock reaches its time; past events at once. The events
// must be sorted by time. It returns when they or ctx end.
//
// When the node has acknowledged all past events, Live calls caughtUp once, and returns if the
// result is false or an error. As with [Run], publishing the same events again changes nothing.
func Live(ctx context.Context, node client.Ingest, shards int, events iter.Seq2[*footfallv1.Event, error], caughtUp func() (bool, error)) error {
	p := client.NewPublisher(ctx, node, client.PublisherOptions{Shards: shards})
	defer p.Close()
	for ev, err := range events {
		if err != nil {
			return err
		}
		for at := ev.GetTime().AsTime(); time.Now().Before(at); {
			if err := p.Flush(); err != nil {
				return err
			}
			if caughtUp != nil {
				if more, err := caughtUp(); !more || err != nil {
					return err
				}
				caughtUp = nil
			}
			select {
			case <-time.After(min(time.Until(at), maxLiveWait)):
			case <-ctx.Done():
				return context.Cause(ctx)
			}
		}
		if err := p.Add(ev); err != nil {
			return err
		}
	}
	return p.Flush()
}
