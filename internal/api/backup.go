package api

import (
	"context"
	"io"
	"slices"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"footfall/internal/api/access"
	"footfall/messages/footfallv1"
)

// Backups makes backups of this node.
type Backups interface {
	// Write writes a backup file. It calls progress with the bytes that it has read, and their
	// total.
	Write(ctx context.Context, out io.Writer, progress func(done, total int64)) error
}

// Backup implements the gRPC service.
func (s *Admin) Backup(_ *footfallv1.BackupRequest, stream grpc.ServerStreamingServer[footfallv1.BackupResponse]) error {
	if !access.Allows(stream.Context(), access.Read) {
		return status.Error(codes.PermissionDenied, "a backup has the data of all customers: use a token with the roles operate and read")
	}
	out := &backupSender{stream: stream}
	return s.backups.Write(stream.Context(), out, func(done, total int64) { out.done, out.total = uint64(done), uint64(total) })
}

// backupSender sends each write as a response. The compressor writes blocks of at most 128 KiB.
type backupSender struct {
	stream      grpc.ServerStreamingServer[footfallv1.BackupResponse]
	done, total uint64
}

func (b *backupSender) Write(p []byte) (int, error) {
	if err := b.stream.Send(&footfallv1.BackupResponse{Archive: slices.Clone(p), DoneBytes: b.done, TotalBytes: b.total}); err != nil {
		return 0, err
	}
	return len(p), nil
}
