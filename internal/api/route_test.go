package api

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"footfall/cluster"
	"footfall/internal/api/routing"
	"footfall/messages"
	"footfall/messages/footfallv1"
)

// silentOwner is a cluster whose other node owns every shard and answers calls with an error, or
// not before their deadline.
type silentOwner struct {
	newerNode
	answer   error
	shardErr error
}

func (o *silentOwner) Conn(string) (grpc.ClientConnInterface, error) { return o, nil }
func (o *silentOwner) ShardErr(int) error                            { return o.shardErr }

func (o *silentOwner) Invoke(ctx context.Context, _ string, _, _ any, _ ...grpc.CallOption) error {
	if o.answer != nil {
		return o.answer
	}
	<-ctx.Done()
	return status.FromContextError(ctx.Err()).Err()
}

// TestDeadlineSaysWhy checks that a query that reaches its deadline says why its shard is not
// served.
func TestDeadlineSaysWhy(t *testing.T) {
	away := &messages.UnavailableError{What: "store", Reason: "database db:5432/shop: it does not answer", Err: errors.New("timeout")}
	lapsed := statusOf(&cluster.NotOwnerError{Shard: 3, Owner: "n2", Address: "n2:8081", Why: "n2 has lost the database"}).Err()
	for want, owner := range map[string]*silentOwner{
		"n2, which has shard 3, did not answer: not done within the deadline":                            {},
		"shard 3 is not served: database db:5432/shop: it does not answer: not done within the deadline": {shardErr: away},
		"shard 3 is not served: n2 has lost the database: not done within the deadline":                  {answer: lapsed},
		"shard 3 is not served: n2, which has it, does not answer: not done within the deadline":         {answer: status.Error(codes.Unavailable, "connection refused")},
	} {
		ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
		_, err := routing.Route(ctx, routing.New(owner, "n1"), 3,
			func(context.Context) (*footfallv1.Customer, error) { return nil, errors.New("not here") },
			func(ctx context.Context, conn grpc.ClientConnInterface) (*footfallv1.Customer, error) {
				return footfallv1.NewCustomerServiceClient(conn).GetCustomer(ctx, &footfallv1.GetCustomerRequest{})
			})
		cancel()
		require.Equal(t, codes.DeadlineExceeded, statusOf(err).Code())
		require.Equal(t, want, statusOf(err).Message())
	}
}
