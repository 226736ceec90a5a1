package api

import (
	"context"
	"slices"
	"strings"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"footfall/internal/api/merge"
	"footfall/internal/api/routing"
	"footfall/messages/footfallv1"
)

// Warehouse is the history that this node writes.
type Warehouse interface {
	// Files lists the committed files of this node's shards. It leaves out shards whose list is not
	// loaded yet.
	Files() (files []*footfallv1.WarehouseFile, shards []int)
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
