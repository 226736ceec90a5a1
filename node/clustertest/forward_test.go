package clustertest_test

import (
	"context"
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/timestamppb"

	"footfall/messages"
	"footfall/messages/footfallv1"
)

// TestNodesShareRefusalsAndClock asks one node about what another one knows: which events it has
// refused, and which days have ended.
func TestNodesShareRefusalsAndClock(t *testing.T) {
	c := newCluster(t)
	t.Cleanup(http.DefaultClient.CloseIdleConnections)
	n1 := c.member(t, "n1").run(t)
	n2 := c.member(t, "n2", n1).run(t)
	owners := awaitBalance(t, n1, n2)
	both := []*member{n1, n2}
	c.publishAll(t, n1)

	t.Run("refused events", func(t *testing.T) { refusedByAnotherNode(t, owners, n1, n2) })

	t.Run("clock", func(t *testing.T) {
		early := view(customer(0), "early", monday.AddDate(0, 0, 6))
		for round, date := range []string{"2017-01-02", "2017-01-03", "2017-01-04", "2017-01-05", "2017-01-06"} {
			driver, other := both[round%2], both[(round+1)%2]
			tick, err := driver.Tick(t.Context(), &footfallv1.TickRequest{Date: date})
			require.NoError(t, err)
			require.True(t, tick.GetAppended())
			_, err = driver.WaitIdle(t.Context(), &footfallv1.WaitIdleRequest{})
			require.NoError(t, err)
			cluster, err := other.GetCluster(t.Context(), &footfallv1.GetClusterRequest{})
			require.NoError(t, err)
			require.Equal(t, date, cluster.GetLastTick(), "through %s", other.Name)
			if round == 0 { // the event is more than 50 h ahead of the day that has ended: it waits for its day
				r, err := other.Publish(t.Context(), &footfallv1.EventBatch{Events: []*footfallv1.Event{early}})
				require.NoError(t, err)
				require.EqualValues(t, 1, r.GetAccepted())
				_, err = driver.GetCustomer(t.Context(), &footfallv1.GetCustomerRequest{CustomerId: customer(0), WaitFor: "early"})
				require.Equal(t, codes.Aborted, status.Code(err), "%v", err)
			}
		}
		_, err := n1.WaitIdle(t.Context(), &footfallv1.WaitIdleRequest{})
		require.NoError(t, err)
		_, err = n2.GetCustomer(t.Context(), &footfallv1.GetCustomerRequest{CustomerId: customer(0), WaitFor: "early"})
		require.NoError(t, err)
		got, err := n2.GetCustomer(t.Context(), &footfallv1.GetCustomerRequest{CustomerId: customer(0)})
		require.NoError(t, err)
		require.True(t, early.GetTime().AsTime().Equal(got.GetLastEventTime().AsTime()))
	})
}

// refusedByAnotherNode waits through each node for events that each node has refused, owner or not:
// the caller learns the reason.
func refusedByAnotherNode(t *testing.T, owners []string, n1, n2 *member) {
	owned := map[string]string{} // a customer of each owner
	for i := range customers {
		owned[owners[messages.ShardOf(customer(i), shards)]] = customer(i)
	}
	for _, at := range []*member{n1, n2} {
		for owner, customer := range owned {
			bad := func(id string) *footfallv1.EventBatch {
				return &footfallv1.EventBatch{Events: []*footfallv1.Event{{
					EventId: id, CustomerId: customer, Time: timestamppb.New(monday),
					Kind: &footfallv1.Event_Refund{Refund: &footfallv1.Refund{Amount: "-1.00"}},
				}}}
			}
			refused := func(err error) {
				t.Helper()
				require.Equal(t, codes.Aborted, status.Code(err), "%v", err)
				detail, ok := status.Convert(err).Details()[0].(*errdetails.BadRequest)
				require.True(t, ok)
				require.Equal(t, "refund.amount", detail.GetFieldViolations()[0].GetField())
			}
			id := "bad-" + at.Name + "-" + owner
			r, err := at.Publish(t.Context(), bad(id))
			require.NoError(t, err)
			require.Len(t, r.GetRejected(), 1)
			for _, asked := range []*member{n1, n2} {
				ctx, cancel := context.WithTimeout(t.Context(), waitTimeout)
				_, err = asked.GetCustomer(ctx, &footfallv1.GetCustomerRequest{CustomerId: customer, WaitFor: id})
				cancel()
				refused(err)
			}

			// A caller that waits already learns it, too.
			id += "-later"
			waiting := make(chan error, 1)
			go func() {
				ctx, cancel := context.WithTimeout(t.Context(), waitTimeout)
				defer cancel()
				_, err := n1.GetCustomer(ctx, &footfallv1.GetCustomerRequest{CustomerId: customer, WaitFor: id})
				waiting <- err
			}()
			_, err = at.Publish(t.Context(), bad(id))
			require.NoError(t, err)
			refused(<-waiting)
		}
	}
}
