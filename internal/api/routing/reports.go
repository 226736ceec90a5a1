package routing

import (
	"context"
	"slices"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"

	"footfall/messages/footfallv1"
)

// LocalReportPart computes a table of a report for the requested shards that this node owns.
type LocalReportPart func(context.Context, *footfallv1.GetReportPartRequest) (*footfallv1.ReportPart, error)

// missingShardTimeout is how long a report retries unserved shards. It counts from the end of the
// first round, or of the last one that brought shards, since a query may take long before its node
// loses a shard.
const missingShardTimeout = 5 * time.Second

// GatherReportParts fetches a table of a report from the owners of shards, with one call to each node.
// It retries shards that have moved meanwhile, and returns the shards that no node answered for.
func (r *Router) GatherReportParts(ctx context.Context, request *footfallv1.GetReportPartRequest, shards []int, local LocalReportPart) (parts []*footfallv1.ReportPart, missing []int, err error) {
	missing = slices.Clone(shards)
	var waitingSince time.Time
	expired := Retry(ctx, func() (done bool) {
		var (
			wg sync.WaitGroup
			mu sync.Mutex
		)
		for target, shards := range r.groupByOwner(ctx, slices.Values(missing)) {
			wg.Go(func() {
				part, failed := r.fetchReportPart(ctx, target, request, shards, local)
				mu.Lock()
				defer mu.Unlock()
				if failed != nil {
					err = failed
				}
				if len(part.GetShards()) == 0 {
					return
				}
				parts, waitingSince = append(parts, part), time.Time{}
				missing = slices.DeleteFunc(missing, func(shard int) bool { return slices.Contains(part.GetShards(), uint32(shard)) })
			})
		}
		wg.Wait()
		if waitingSince.IsZero() {
			waitingSince = time.Now()
		}
		return err != nil || len(missing) == 0 || time.Since(waitingSince) > missingShardTimeout
	})
	if expired != nil {
		return nil, nil, expired
	}
	return parts, missing, err
}

// fetchReportPart requests some shards from one node. The part covers the shards that the node owns, and
// none if the node does not answer.
func (r *Router) fetchReportPart(ctx context.Context, t Target, request *footfallv1.GetReportPartRequest, shards []int, local LocalReportPart) (*footfallv1.ReportPart, error) {
	request = proto.CloneOf(request)
	for _, shard := range shards {
		request.Shards = append(request.Shards, uint32(shard))
	}
	if t.Local {
		return local(ctx, request)
	}
	if t.Address == "" {
		return &footfallv1.ReportPart{}, nil
	}
	ctx, conn, err := r.Connect(ctx, t.Address)
	if err != nil {
		return nil, err
	}
	markRemote(ctx)
	part, err := footfallv1.NewNodeServiceClient(conn).GetReportPart(ctx, request)
	if _, retry := retryable(ctx, err); retry {
		return &footfallv1.ReportPart{}, nil
	}
	return part, err
}
