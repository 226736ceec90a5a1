package node

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"

	"footfall/deploy/local"
	"footfall/messages/footfallv1"
)

// publisher publishes events of its own customers, in order. It sends each batch again until the
// node accepts it: only then it is certainly in the log.
type publisher struct {
	id      int
	rng     *rand.Rand
	pending *footfallv1.EventBatch
	next    int
	// accepted has the event IDs of each customer, in order.
	accepted map[string][]string
}

func (p *publisher) batch() *footfallv1.EventBatch {
	if p.pending == nil {
		p.pending = &footfallv1.EventBatch{}
		for range 1 + p.rng.IntN(20) {
			customer := fmt.Sprintf("p%d-%d", p.id, p.rng.IntN(8))
			p.pending.Events = append(p.pending.Events, view(customer, strconv.Itoa(p.next), monday.Add(time.Duration(p.next)*time.Second)))
			p.next++
		}
	}
	return p.pending
}

// run publishes until a call fails, or accepted returns true.
func (p *publisher) run(ctx context.Context, c footfallv1.IngestServiceClient, accepted func() (enough bool)) error {
	for {
		b := p.batch()
		answer, err := c.Publish(ctx, b, grpc.WaitForReady(true))
		if err != nil {
			return err
		}
		if len(answer.GetRejected()) > 0 || int(answer.GetAccepted()) != len(b.GetEvents()) {
			return fmt.Errorf("unexpected answer: %v", answer)
		}
		for _, ev := range b.GetEvents() {
			p.accepted[ev.GetCustomerId()] = append(p.accepted[ev.GetCustomerId()], ev.GetEventId())
		}
		p.pending = nil
		if accepted() {
			return nil
		}
	}
}

// TestKill kills a node with kill -9 at random moments under load. Every accepted event must be in
// the state of its customer exactly once, and the state must equal the fold of the log.
func TestKill(t *testing.T) {
	rounds := local.Size(3, 20)
	seed := rand.Uint64()
	t.Logf("seed %d", seed)
	rng := rand.New(rand.NewPCG(seed, 0))
	dir := t.TempDir()
	var publishers []*publisher
	for id := range 4 {
		publishers = append(publishers, &publisher{id: id, rng: rand.New(rand.NewPCG(seed, uint64(id+1))), accepted: map[string][]string{}})
	}

	for round := range rounds {
		p := testProcess(t, dir, nil)
		require.NoError(t, p.Start(t.Context()))
		// Kill the node after so many batches, while others are in flight; 0 means while it recovers.
		left, due := rng.IntN(120), make(chan struct{})
		var (
			mu   sync.Mutex
			once sync.Once
		)
		if left == 0 || round%5 == 4 {
			close(due)
			once.Do(func() {})
		}
		ctx, cancel := context.WithCancel(t.Context())
		var wg sync.WaitGroup
		for _, pub := range publishers {
			wg.Go(func() {
				_ = pub.run(ctx, p, func() bool { // it returns an error when the node is killed
					mu.Lock()
					defer mu.Unlock()
					if left--; left <= 0 {
						once.Do(func() { close(due) })
					}
					return false
				})
			})
		}
		select {
		case <-due:
		case <-p.Process().Done():
			t.Fatal(p.Crashed())
		}
		require.NoError(t, p.Kill())
		cancel()
		wg.Wait()
	}

	// Each publisher sends its last batch again. If the log has it already, its events are duplicates.
	n := startNode(t, testConfig(dir))
	total := 0
	for _, pub := range publishers {
		require.NoError(t, pub.run(t.Context(), n.IngestServiceClient, func() bool { return true }))
		total += pub.next
	}
	n.waitIdle(t)
	require.Equal(t, uint64(total), n.appliedEvents(t))
	n.replayAll(t)
	for _, pub := range publishers {
		for customer, want := range pub.accepted {
			var got []string
			h, err := n.GetHistory(t.Context(), &footfallv1.GetHistoryRequest{CustomerId: customer, Limit: 10000})
			require.NoError(t, err)
			require.False(t, h.GetTruncated())
			for _, e := range h.GetEntries() {
				if e.GetOutcome() == "applied" {
					got = append(got, e.GetEvent().GetEventId())
				}
			}
			require.Equal(t, want, got, customer)
			c, err := n.GetCustomer(t.Context(), &footfallv1.GetCustomerRequest{CustomerId: customer})
			require.NoError(t, err)
			require.Equal(t, uint64(len(want)), c.GetLifetime().GetPageViews(), customer)
		}
	}
	t.Logf("%d rounds, %d events", rounds, total)
}

// appliedEvents returns how many events the shards have applied.
func (n *testNode) appliedEvents(t *testing.T) (sum uint64) {
	t.Helper()
	list, err := n.ListShards(t.Context(), &footfallv1.ListShardsRequest{})
	require.NoError(t, err)
	for _, s := range list.GetShards() {
		sum += s.GetEvents()
	}
	return sum
}
