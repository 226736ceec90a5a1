package routing

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"

	"footfall/cluster"
	"footfall/messages/footfallv1"
)

// movingShard is a cluster whose shard takes the next location at each lookup, and keeps the last.
type movingShard struct {
	Cluster
	locations []cluster.Location
}

func (c *movingShard) Locate(int) cluster.Location {
	l := c.locations[0]
	if len(c.locations) > 1 {
		c.locations = c.locations[1:]
	}
	return l
}

func (*movingShard) Conn(string) (grpc.ClientConnInterface, error) { return &grpc.ClientConn{}, nil }

var (
	here      = cluster.Location{Owner: "n1", Here: true}
	elsewhere = cluster.Location{Owner: "n2", Address: "n2:8081"}
)

func answerLocally(context.Context) (string, error) { return "local", nil }

func answerRemotely(context.Context, grpc.ClientConnInterface) (string, error) { return "remote", nil }

func TestRouteDropsAnswerComputedWithoutLease(t *testing.T) {
	r := New(&movingShard{locations: []cluster.Location{here, {}, {}, elsewhere}}, "n1")
	got, err := Route(t.Context(), r, 0, answerLocally, answerRemotely)
	require.NoError(t, err)
	require.Equal(t, "remote", got)
}

func TestRouteToLocalShardDoesNotAllocate(t *testing.T) {
	r, ctx := New(&movingShard{locations: []cluster.Location{here}}, "n1"), t.Context()
	require.Zero(t, testing.AllocsPerRun(100, func() {
		if got, _ := Route(ctx, r, 0, answerLocally, answerRemotely); got != "local" {
			t.Errorf("got the %s answer", got)
		}
	}))
}

// A node that loses a shard late in a long query answers for none. The report must ask again.
func TestReportRetriesAfterLongQuery(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, calls := New(&movingShard{locations: []cluster.Location{here}}, "n1"), 0
		parts, missing, err := r.GatherReportParts(t.Context(), &footfallv1.GetReportPartRequest{}, []int{0, 1},
			func(_ context.Context, request *footfallv1.GetReportPartRequest) (*footfallv1.ReportPart, error) {
				time.Sleep(2 * missingShardTimeout) //nolint:forbidigo // the clock of synctest
				if calls++; calls == 1 {
					return &footfallv1.ReportPart{}, nil
				}
				return &footfallv1.ReportPart{Shards: request.GetShards()}, nil
			})
		require.NoError(t, err)
		require.Len(t, parts, 1)
		require.Empty(t, missing)
	})
}
