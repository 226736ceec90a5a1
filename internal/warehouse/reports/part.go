package reports

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"slices"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"footfall/internal/warehouse"
	"footfall/messages"
	"footfall/messages/footfallv1"
)

// Part computes a table of a report over the requested shards that this node owns. The answer names
// these shards.
func (r *Reports) Part(ctx context.Context, request *footfallv1.GetReportPartRequest) (*footfallv1.ReportPart, error) {
	report, err := find(r.o.Reports, request.GetReport())
	if err != nil {
		return nil, err
	}
	flush := warehouse.FlushEvents
	switch {
	case !request.GetFlush():
		flush = warehouse.NoFlush
	case report.EndOfDay:
		flush = warehouse.FlushDays
	}
	out := &footfallv1.ReportPart{}
	shards, today := r.o.Shards(ctx, request.GetShards())
	if len(shards) == 0 {
		return out, ctx.Err()
	}
	for _, shard := range shards {
		out.Shards = append(out.Shards, uint32(shard))
	}
	until, stale := r.o.Freshen(ctx, shards, flush)
	if out.Today, out.Stale = today, stale; !until.IsZero() {
		out.CompleteUntil = timestamppb.New(until)
	}
	out.Partial = r.o.Partial != nil && r.o.Partial(shards)
	if request.GetTable() == "" {
		return out, nil
	}
	if out.Rows, err = r.computePart(ctx, report, request, shards); errors.Is(err, ErrShardMoved) {
		return &footfallv1.ReportPart{}, nil
	}
	return out, err
}

// partQuery is the computation of a gathered table over some shards.
type partQuery struct {
	request *footfallv1.GetReportPartRequest
	report  *Report
	values  map[string]string
	shards  []int
	table   *definition
	needs   []*definition
	// files has the files of each stored table that the query needs.
	files map[string][]warehouse.File
	// selection is the key of selectionTable, if the query needs it.
	selection cacheKey
}

// computePart returns the rows of a gathered table for some shards, as a Parquet file.
func (r *Reports) computePart(ctx context.Context, report *Report, request *footfallv1.GetReportPartRequest, shards []int) (rows []byte, err error) {
	q := &partQuery{request: request, report: report, shards: shards}
	if q.values, err = q.report.normalize(request.GetParameters()); err != nil {
		return nil, err
	}
	p, err := q.report.render(q.values)
	if err != nil {
		return nil, err
	}
	if q.table = p.script[request.GetTable()]; q.table == nil || q.table.kind != gathered {
		return nil, &messages.FieldError{Field: "table", Reason: fmt.Sprintf("report %s has no table %q: all nodes need the same version", q.report.Name, request.GetTable())}
	}
	q.needs = p.script.needs(q.table)
	err = warehouse.Retry(func() (err error) {
		rows, err = r.cachedPart(ctx, q)
		return err
	})
	return rows, err
}

// cachedPart returns the result from the cache, or runs the query once no other one runs.
func (r *Reports) cachedPart(ctx context.Context, q *partQuery) ([]byte, error) {
	if _, rows, err := r.lookUp(q); rows != nil || err != nil {
		return rows, err
	}
	if err := r.parts.Acquire(ctx, 1); err != nil {
		return nil, err
	}
	defer r.parts.Release(1)
	key, rows, err := r.lookUp(q) // files and cache may have changed meanwhile
	if rows != nil || err != nil {
		return rows, err
	}
	if rows, err = r.runPart(ctx, q); err != nil {
		return nil, fmt.Errorf("report %s, table %s: %w", q.report.Name, q.table.name, err)
	}
	r.cache.add(key, rows, q.selection != cacheKey{})
	return rows, nil
}

// lookUp lists the files of a query, and returns its key and its cached result, if any. The key
// covers everything that the result depends on. Files never change, so their names suffice.
func (r *Reports) lookUp(q *partQuery) (key cacheKey, rows []byte, err error) {
	files, err := r.o.Files(q.shards)
	if err != nil {
		return key, nil, err
	}
	request := proto.CloneOf(q.request)
	request.Shards, request.Flush = nil, false
	hashed, err := proto.MarshalOptions{Deterministic: true}.Marshal(request)
	if err != nil {
		return key, nil, err
	}
	hashed = fmt.Append(hashed, q.shards)
	q.files = map[string][]warehouse.File{}
	for _, d := range q.needs {
		if d.kind == stored {
			q.files[d.name] = slices.DeleteFunc(slices.Clone(files), func(f warehouse.File) bool { return f.Table != d.name })
			hashed = fmt.Append(hashed, q.files[d.name])
		}
		if d.kind == selected {
			q.selection = r.selectionKey(q, files)
			hashed = append(hashed, q.selection[:]...)
		}
		if d.name == productsTable {
			hashed = fmt.Append(hashed, r.o.Catalogue().Version())
		}
	}
	if q.usesForecasts() {
		hashed = fmt.Append(hashed, r.o.Shop().Value, r.o.Shop().PastReturns)
	}
	key = sha256.Sum256(hashed)
	return key, r.cache.get(key), nil
}

// runPart runs a query. It fails with [fs.ErrNotExist] if the writer has replaced one of the files.
func (r *Reports) runPart(ctx context.Context, q *partQuery) ([]byte, error) {
	// All files are protected before anything slow, or a busy writer would replace one in every try.
	files := slices.Concat(slices.Collect(maps.Values(q.files))...)
	local, release, err := r.o.Warehouse.LocalPaths(ctx, files)
	if err != nil {
		return nil, err
	}
	defer release()
	paths := map[string][]string{}
	for i, f := range files {
		paths[f.Table] = append(paths[f.Table], local[i])
	}
	rows, err := r.runPartWithin(ctx, q, paths, min(r.o.Memory, usualMemory))
	if _, exceeded := errors.AsType[memoryError](err); exceeded && r.o.Memory > usualMemory {
		rows, err = r.runPartWithin(ctx, q, paths, r.o.Memory)
	}
	if err == nil {
		return rows, nil
	}
	for _, path := range local {
		if _, gone := os.Stat(path); errors.Is(gone, fs.ErrNotExist) {
			return nil, gone
		}
	}
	return nil, err
}

// runPartWithin runs a query over the local files of each table, with so many bytes of memory.
func (r *Reports) runPartWithin(ctx context.Context, q *partQuery, paths map[string][]string, memory int64) ([]byte, error) {
	var functions []Function
	if q.usesForecasts() {
		functions = forecastFunctions(r.o.Shop())
	}
	s, err := r.openSession(ctx, memory, q.request.GetToday(), functions)
	if err != nil {
		return nil, err
	}
	defer s.close()
	// The rows of a part have no order, and keeping one costs memory.
	if err := errors.Join(s.exec(ctx, "SET preserve_insertion_order = false"), s.setParameters(ctx, q.report.Parameters, q.values, nil)); err != nil {
		return nil, err
	}
	return r.queryPart(ctx, s, q, paths)
}

// queryPart defines everything that a query needs, and runs it.
func (r *Reports) queryPart(ctx context.Context, s *session, q *partQuery, paths map[string][]string) (_ []byte, err error) {
	for _, d := range q.needs {
		switch d.kind {
		case inline:
			err = s.exec(ctx, d.sql)
		case stored:
			err = s.exec(ctx, warehouse.TableView(d.name, paths[d.name]))
		case provided:
			err = r.products.define(ctx, s, r.o.Catalogue())
		case selected:
			err = r.defineSelection(ctx, s, q)
		case computed, gathered:
			err = s.load(ctx, d.name, q.request.GetInputs()[d.name])
		}
		if err != nil {
			return nil, err
		}
	}
	return s.export(ctx, q.table.sql)
}
