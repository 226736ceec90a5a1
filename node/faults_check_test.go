package node

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"footfall/actors/logscan"
	"footfall/deploy/local"
	"footfall/messages"
	"footfall/messages/footfallv1"
)

// check ends a test after finish. It waits until n is idle, and checks that its state equals the
// fold of its log, and that the state has every confirmed event exactly once, in its publisher's
// order. It returns the number of events.
//
// It checks the number of events of all customers, but each single event only of some (see sample):
// that replays a log for each customer.
func (l *load) check(n *testNode) int {
	t := l.t
	t.Helper()
	total := n.drainBridge(t, l.brokerURL) + l.extraEvents
	n.waitIdle(t)
	all := l.publishedIDs()
	look := l.sample(all)
	histories := n.appliedIDs(t, look)
	for customer, sent := range all {
		count := 0
		for publisher, want := range sent {
			if got := histories[customer]; got != nil {
				have := append([]string{}, got[publisher.name]...)
				// Unconfirmed events may be missing if their publisher does not send again.
				want = slices.DeleteFunc(want, func(id string) bool { return publisher.unconfirmed[id] && !slices.Contains(have, id) })
				require.Equal(t, want, have, "%s of %s", customer, publisher.name)
				delete(got, publisher.name)
			}
			count += len(want)
		}
		require.Empty(t, histories[customer], "of %s", customer)
		c, err := n.GetCustomer(t.Context(), &footfallv1.GetCustomerRequest{CustomerId: customer})
		require.NoError(t, err)
		require.EqualValues(t, count, c.GetLifetime().GetEvents(), customer)
		total += count
	}
	unconfirmed := 0
	for _, p := range l.publishers {
		unconfirmed += len(p.unconfirmed)
	}
	require.EqualValues(t, total, n.appliedEvents(t))
	require.EqualValues(t, total, n.replayAll(t))
	// The list has all dead letters, also while they move from the store to the queue.
	require.Len(t, n.listDeadLetters(t), l.deadLetters)
	t.Logf("%d events of %d customers in %d batches; %d of them never confirmed and not sent again; every event of %d customers checked",
		total, len(all), l.batches, unconfirmed, len(look))
	return total
}

// sample returns the customers whose history is read, which takes one scan of the log each: all
// whose number of events is uncertain because some were never confirmed, and a few others.
func (l *load) sample(all map[string]map[*loadPublisher][]string) (look []string) {
	var others []string
	for customer, sent := range all {
		uncertain := false
		for publisher, ids := range sent {
			uncertain = uncertain || slices.ContainsFunc(ids, func(id string) bool { return publisher.unconfirmed[id] })
		}
		if uncertain {
			look = append(look, customer)
		} else {
			others = append(others, customer)
		}
	}
	slices.Sort(others) // so that the seed determines the order
	rng := rand.New(rand.NewPCG(l.seed, 2<<32))
	rng.Shuffle(len(others), func(i, j int) { others[i], others[j] = others[j], others[i] })
	return append(look, others[:min(local.Size(8, 24), len(others))]...)
}

// publishedIDs returns the event IDs of each customer by publisher, in order.
func (l *load) publishedIDs() map[string]map[*loadPublisher][]string {
	out := map[string]map[*loadPublisher][]string{}
	for _, p := range l.publishers {
		for customer, ids := range p.published {
			if out[customer] == nil {
				out[customer] = map[*loadPublisher][]string{}
			}
			out[customer][p] = slices.Clone(ids)
		}
	}
	return out
}

// appliedIDs returns the applied event IDs of each customer by publisher, in order.
func (n *testNode) appliedIDs(t *testing.T, customers []string) map[string]map[string][]string {
	t.Helper()
	var (
		work sync.WaitGroup
		mu   sync.Mutex
		errs []error
	)
	out := map[string]map[string][]string{}
	permits := make(chan struct{}, 8)
	for _, id := range customers {
		permits <- struct{}{}
		work.Go(func() {
			defer func() { <-permits }()
			got := map[string][]string{}
			truncated, err := n.host.History(t.Context(), id, 1<<30, func(e logscan.HistoryEntry) error {
				if e.Outcome == "applied" {
					publisher, _, _ := strings.Cut(e.Event.GetEventId(), "/")
					got[publisher] = append(got[publisher], e.Event.GetEventId())
				}
				return nil
			})
			if truncated {
				err = errors.Join(err, fmt.Errorf("the history of %s is truncated", id))
			}
			mu.Lock()
			defer mu.Unlock()
			out[id], errs = got, append(errs, err)
		})
	}
	work.Wait()
	require.NoError(t, errors.Join(errs...))
	return out
}

// drainBridge waits until the bridge has processed its queue: it publishes an event for each shard,
// and waits until they are folded. It returns their number.
func (n *testNode) drainBridge(t *testing.T, url string) int {
	t.Helper()
	var events []*footfallv1.Event
	for shard := range n.cfg.Shards {
		id := customerOfShard(shard, n.cfg.Shards)
		events = append(events, view(id, "drain", monday))
	}
	newExternalPublisher(t, url).publish(t, "drain", protobufTogether(events)[0])
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	for _, e := range events {
		_, err := n.GetCustomer(ctx, &footfallv1.GetCustomerRequest{CustomerId: e.GetCustomerId(), WaitFor: e.GetEventId()})
		require.NoError(t, err)
	}
	return len(events)
}

// customerOfShard returns a customer of a shard that no publisher uses.
func customerOfShard(shard, shards int) string {
	for i := 0; ; i++ {
		if id := fmt.Sprintf("of-shard-%d-%d", shard, i); messages.ShardOf(id, shards) == shard {
			return id
		}
	}
}
