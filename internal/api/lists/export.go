package lists

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"sync"
	"sync/atomic"

	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"footfall/internal/api/routing"
	"footfall/internal/datasets/spill"
	"footfall/messages/footfallv1"
)

const (
	// maxExports bounds the files that a node makes at once, and runBytes the memory of each.
	maxExports = 4
	runBytes   = 8 << 20
	// concurrentShards is the number of shards that an export reads at once.
	concurrentShards = 4
)

// Exporter makes files of customers, in bounded memory. It sorts the rows of all shards in a
// temporary file before it sends any. So a file is complete or fails before its first byte, its size
// is known, and a slow client blocks no shard.
type Exporter struct {
	Shards int
	// TempDir is the folder for temporary files; empty means os.TempDir.
	TempDir string
	// ReadShard passes the rows of a shard from its owner to emit.
	ReadShard func(ctx context.Context, r *footfallv1.ExportShardRequest, emit func(*footfallv1.ExportShardResponse) error) error

	running atomic.Int32
}

// Export passes the description of a file to send, and then its parts. The request must be valid,
// and names are the headings of its columns. An unserved shard is an error with the code
// Unavailable.
func (e *Exporter) Export(ctx context.Context, r *footfallv1.ExportCustomersRequest, names []string, send func(*footfallv1.ExportCustomersResponse) error) (err error) {
	defer e.running.Add(-1)
	if e.running.Add(1) > maxExports {
		return status.Errorf(codes.ResourceExhausted, "this node is already making %d files of customers; try again when one has finished", maxExports)
	}
	rows := &sortedRows{sorter: spill.NewSorter(e.TempDir, runBytes), attempts: make([]uint16, e.Shards), limit: uint64(r.GetList().GetLimit())}
	defer func() { err = cmp.Or(err, rows.sorter.Close()) }()
	if err := e.collect(ctx, r, names, rows); err != nil {
		return err
	}

	file, ascii := &footfallv1.ExportCustomersResponse{FragileText: rows.fragile}, true
	if err := rows.each(func(row []byte) error {
		file.Customers++
		file.Size += uint64(len(row))
		ascii = ascii && isASCII(row)
		return nil
	}); err != nil {
		return err
	}
	data := fileHeader(r.GetFormat(), names, ascii)
	file.Size += uint64(len(data))
	if err := send(file); err != nil {
		return err
	}
	err = rows.each(func(row []byte) error {
		if data = append(data, row...); len(data) < chunkBytes {
			return nil
		}
		part := &footfallv1.ExportCustomersResponse{Data: data}
		data = make([]byte, 0, chunkBytes+4096)
		return cmp.Or(send(part), ctx.Err())
	})
	if err != nil || len(data) == 0 {
		return err
	}
	return send(&footfallv1.ExportCustomersResponse{Data: data})
}

// collect reads the rows of all shards.
func (e *Exporter) collect(ctx context.Context, r *footfallv1.ExportCustomersRequest, names []string, into *sortedRows) error {
	g, groupCtx := errgroup.WithContext(ctx)
	g.SetLimit(concurrentShards)
	for shard := range uint32(e.Shards) {
		g.Go(func() error {
			if err := groupCtx.Err(); err != nil {
				return err
			}
			err := e.ReadShard(groupCtx, &footfallv1.ExportShardRequest{Shard: shard, Export: r, Names: names},
				func(chunk *footfallv1.ExportShardResponse) error { return into.add(shard, chunk) })
			if err != nil && ctx.Err() == nil && routing.IsUnserved(err) {
				return status.Errorf(codes.Unavailable, "no file was made, because it would lack the customers of shard %d; try again: %s", shard, status.Convert(err).Message())
			}
			return err
		})
	}
	return g.Wait()
}

// sortedRows sorts the rows of a file. A shard that moves while it is read starts again, so each row
// is tagged with its shard and attempt, and only the last attempt's rows count.
type sortedRows struct {
	limit uint64 // 0 for none

	mu       sync.Mutex
	sorter   *spill.Sorter
	attempts []uint16 // by shard
	fragile  string
	value    []byte
}

// tagSize is the size of a row's shard and attempt.
const tagSize = 4 + 2

func (s *sortedRows) add(shard uint32, chunk *footfallv1.ExportShardResponse) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if chunk.GetRestart() {
		s.attempts[shard]++
	}
	s.fragile = cmp.Or(s.fragile, chunk.GetFragileText())
	s.value = binary.BigEndian.AppendUint16(binary.BigEndian.AppendUint32(s.value[:0], shard), s.attempts[shard])
	for i, row := range chunk.GetRows() {
		s.value = append(s.value[:tagSize], row...)
		if err := s.sorter.Add(chunk.GetKeys()[i], s.value); err != nil {
			return err
		}
	}
	return nil
}

var errLimit = errors.New("the limit is reached")

// each calls visit with the rows that count, in order.
func (s *sortedRows) each(visit func(row []byte) error) error {
	var n uint64
	err := s.sorter.Each(func(_, value []byte) error {
		if s.attempts[binary.BigEndian.Uint32(value)] != binary.BigEndian.Uint16(value[4:]) {
			return nil
		}
		if n++; s.limit > 0 && n > s.limit {
			return errLimit
		}
		return visit(value[tagSize:])
	})
	if errors.Is(err, errLimit) {
		return nil
	}
	return err
}
