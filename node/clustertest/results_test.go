package clustertest_test

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/types/known/timestamppb"

	"footfall/deploy/local"
	"footfall/messages/footfallv1"
)

// TestResults publishes through each of three nodes and learns what became of each event, also of
// guests whose customers other nodes own, and while shards move.
func TestResults(t *testing.T) {
	local.SkipUnlessHeavy(t)
	c, nodes, balanced := threeNodes(t)
	awaitBalance(t, nodes...)
	outcomes := func(m *member, events ...*footfallv1.Event) (out []string) {
		t.Helper()
		r, err := m.PublishApplied(t.Context(), &footfallv1.EventBatch{Events: events})
		require.NoError(t, err)
		for i, result := range r.GetResults() {
			require.EqualValues(t, i, result.GetIndex())
			require.Equal(t, events[i].GetEventId(), result.GetEventId())
			out = append(out, result.GetOutcome())
		}
		return out
	}
	all := func(outcome string) (out []string) {
		for range customers {
			out = append(out, outcome)
		}
		return out
	}

	for _, m := range nodes {
		var views, logins, guests []*footfallv1.Event
		for i := range customers {
			guest := fmt.Sprintf("guest:%s-%d", m.Name, i)
			views = append(views, view(customer(i), "v-"+m.Name, monday))
			logins = append(logins, &footfallv1.Event{
				EventId: "login-" + m.Name, CustomerId: guest, Time: timestamppb.New(monday),
				Kind: &footfallv1.Event_Identify{Identify: &footfallv1.Identify{KnownAs: customer(i)}},
			})
			guests = append(guests, view(guest, "g-"+m.Name, monday.Add(time.Minute)))
			c.accepted[customer(i)] += 2
		}
		require.Equal(t, all("applied"), outcomes(m, views...))
		require.Equal(t, all("repeated"), outcomes(m, views...))
		require.Equal(t, all("applied"), outcomes(m, logins...))
		require.Equal(t, all("applied"), outcomes(m, guests...))
		require.Equal(t, all("repeated"), outcomes(m, guests...))
		for i := range customers {
			for _, asked := range nodes {
				found, err := asked.GetCustomer(t.Context(), &footfallv1.GetCustomerRequest{CustomerId: guests[i].GetCustomerId(), WaitFor: guests[i].GetEventId()})
				require.NoError(t, err)
				require.Equal(t, customer(i), found.GetCustomerId())
			}
		}
	}

	// Two callers publish while the third node leaves and returns.
	ctx, cancel := context.WithCancel(t.Context())
	var callers sync.WaitGroup
	var mu sync.Mutex
	counts := map[string]int{}
	for n, m := range nodes[:2] {
		callers.Go(func() {
			for round := 0; ctx.Err() == nil; round++ {
				batch := &footfallv1.EventBatch{}
				for i := range customers {
					batch.Events = append(batch.Events, view(customer(i), fmt.Sprintf("m-%d-%d", n, round), monday))
				}
				call, end := context.WithTimeout(t.Context(), waitTimeout)
				r, err := m.PublishApplied(call, batch)
				end()
				if err != nil {
					t.Errorf("a call failed while shards moved: %v", err)
					return
				}
				mu.Lock()
				for _, result := range r.GetResults() {
					counts[result.GetOutcome()]++
				}
				mu.Unlock()
				c.mu.Lock()
				for i := range customers {
					c.accepted[customer(i)]++
				}
				c.mu.Unlock()
			}
		})
	}
	nodes[2].restart(t)
	awaitBalance(t, nodes...)
	cancel()
	callers.Wait()
	t.Log("outcomes while shards moved:", counts)
	require.Positive(t, counts["applied"])
	for outcome := range counts {
		require.Contains(t, []string{"applied", "accepted", "repeated"}, outcome)
	}
	require.Less(t, counts["accepted"]+counts["repeated"], counts["applied"]/10)
	c.counts(t, balanced)
}
