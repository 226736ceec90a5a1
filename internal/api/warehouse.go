package api

import (
	"context"
	"slices"
	"strings"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"footfall/internal/api/access"
	"footfall/internal/api/merge"
	"footfall/internal/api/routing"
	"footfall/messages/footfallv1"
)

// Warehouse is the history that this node writes.
type Warehouse interface {
	// Files lists the committed files of this node's shards. It leaves out shards whose list is not
	// loaded yet.
	Files() (files []*footfallv1.WarehouseFile, shards []int)
	// RequestFlush makes later reports include the events that a shard of this node has accepted.
	RequestFlush(shard int)
	// AwaitWritten returns once the warehouse has the events that a shard of this node has accepted.
	AwaitWritten(ctx context.Context, shard int) error
	// EraseDeadLetters deletes the copies of dead letters that were removed or that match.
	EraseDeadLetters(ctx context.Context, match func(*footfallv1.DeadLetter) bool) error
	// Location is a directory or the URL of an object store.
	Location() string
	// URL opens the object store from another machine; it is empty for a directory.
	URL() string
}

// ListWarehouseFiles implements the gRPC service.
func (s *Admin) ListWarehouseFiles(ctx context.Context, r *footfallv1.ListWarehouseFilesRequest) (*footfallv1.ListWarehouseFilesResponse, error) {
	if s.warehouse == nil {
		return nil, status.Error(codes.FailedPrecondition, "there is no warehouse: warehouse.url is empty")
	}
	files, shards := s.warehouse.Files()
	out := &footfallv1.ListWarehouseFilesResponse{Location: s.warehouse.Location(), Url: s.warehouse.URL(), Files: files}
	for shard := range uint32(s.id.Shards) {
		if !slices.Contains(shards, int(shard)) {
			out.Missing = append(out.Missing, shard)
		}
	}
	for _, other := range routing.CallPeers(ctx, s.router, func(ctx context.Context, conn grpc.ClientConnInterface) (*footfallv1.ListWarehouseFilesResponse, error) {
		return footfallv1.NewAdminServiceClient(conn).ListWarehouseFiles(ctx, r)
	}) {
		out.Files = append(out.GetFiles(), other.GetFiles()...)
		out.Missing = merge.Missing(out.GetMissing(), other.GetMissing())
	}
	out.Files = slices.DeleteFunc(out.GetFiles(), func(f *footfallv1.WarehouseFile) bool { return r.GetTable() != "" && f.GetTable() != r.GetTable() })
	slices.SortFunc(out.GetFiles(), func(a, b *footfallv1.WarehouseFile) int { return strings.Compare(a.GetPath(), b.GetPath()) })
	return out, nil
}

// FlushWarehouse implements the gRPC service. Without a warehouse it does nothing.
func (s *Admin) FlushWarehouse(ctx context.Context, r *footfallv1.FlushWarehouseRequest) (*footfallv1.FlushWarehouseResponse, error) {
	if access.Public(ctx) {
		return nil, status.Error(codes.PermissionDenied, "a write key may not flush the warehouse: use a token without origins")
	}
	shards, err := s.selectShards(r.GetShards())
	if err != nil {
		return nil, err
	}
	err = s.atOwners(ctx, shards,
		func(ctx context.Context, shard int) error {
			switch {
			case s.warehouse == nil:
			case r.GetWait():
				return s.warehouse.AwaitWritten(ctx, shard)
			default:
				s.warehouse.RequestFlush(shard)
			}
			return nil
		},
		func(ctx context.Context, owner footfallv1.AdminServiceClient, shard uint32) error {
			_, err := owner.FlushWarehouse(ctx, &footfallv1.FlushWarehouseRequest{Shards: []uint32{shard}, Wait: r.GetWait()})
			return err
		})
	if err != nil {
		return nil, err
	}
	return &footfallv1.FlushWarehouseResponse{}, nil
}
