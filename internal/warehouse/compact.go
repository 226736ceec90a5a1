package warehouse

import (
	"cmp"
	"context"
	"maps"
	"slices"
)

// Files are merged in tiers of size. Only small row groups are encoded again: see minCopiedRows.
const (
	// tinyFile is the number of rows below which a file costs about the same, whatever its size.
	tinyFile = 2 << 10
	// smallFile is the number of rows from which a file is cheap to read.
	smallFile = 16 << 10
	// maxMergedRows limits the memory and the time of a merge, because a flush waits for it.
	maxMergedRows = 1 << 20
)

// fanIn returns how many times larger than a file a merged file must be to include it. A past month
// gets few new files, so its tiny ones do not wait for more.
func fanIn(rows int64, past bool) int64 {
	switch {
	case rows <= tinyFile && past:
		return 2
	case rows < smallFile:
		return 4
	default:
		return 8
	}
}

// mergeable returns the files of a table and month that are worth merging: the smallest ones, up to
// the largest whose fan-in they reach together. So files over maxMergedRows/8 are never merged.
func mergeable(files []FileInfo, past bool) (out []FileInfo) {
	slices.SortFunc(files, func(a, b FileInfo) int { return cmp.Or(cmp.Compare(a.Rows, b.Rows), a.Compare(b.File)) })
	var sum int64
	for i, f := range files {
		weight := max(f.Rows, tinyFile)
		if sum += weight; sum > maxMergedRows {
			break
		}
		if sum >= fanIn(f.Rows, past)*weight {
			out = files[:i+1]
		}
	}
	return out
}

// compact merges small files. It leaves that to a later round during an import, which would merge
// them again, and while a caller waits for a flush.
func (g *group) compact(ctx context.Context) error {
	g.postponed = g.loading && g.Now().Sub(g.compacted) < g.Interval
	if waiting, written := g.backlog(); waiting >= some+written/8 || g.postponed {
		return nil
	}
	byMonth := map[string][]FileInfo{}
	for _, f := range g.catalog.list() {
		key := f.Table + f.Month
		byMonth[key] = append(byMonth[key], f)
	}
	current, batch := monthOf(g.Now()).String(), merges{group: g}
	for _, key := range slices.Sorted(maps.Keys(byMonth)) {
		files := mergeable(byMonth[key], byMonth[key][0].Month < current)
		if len(files) == 0 {
			continue
		}
		if g.isUrgent() {
			g.untidy = true
			return nil // without the merges of the batch, which have not begun
		}
		if err := batch.add(ctx, files, dropErased(g.pendingErasures(), files[0].Table, false)); err != nil {
			return err
		}
		g.untidy = g.untidy || len(files) < len(byMonth[key]) // the rest may be mergeable, too
	}
	g.compacted = g.Now()
	return batch.commit(ctx)
}

// maxMergesPerCommit limits the merges that share a manifest, because a flush waits for them.
const maxMergesPerCommit = 16

// merges gathers the merges of one commit. A manifest is often larger than a merged file.
type merges struct {
	group    *group
	merged   []newFile
	replaced []File
	rows     int64
}

// add plans to merge files of one table and month into one, without the rows that a filter drops.
// It commits the batch once that is full.
func (b *merges) add(ctx context.Context, files []FileInfo, drop *filter) error {
	of := b.group.nextFile(files[0].From, files[0].Next)
	of.Table, of.Month = files[0].Table, files[0].Month
	var names []File
	for _, f := range files {
		of.From, of.Next = min(of.From, f.From), max(of.Next, f.Next)
		names, b.rows = append(names, f.File), b.rows+f.Rows
	}
	b.replaced = append(b.replaced, names...)
	b.merged = append(b.merged, newFile{of, func(yield yieldFunc) (encoded, error) { return b.group.Warehouse.merge(ctx, names, drop, yield) }})
	if len(b.merged) < maxMergesPerCommit && b.rows < maxMergedRows/8 {
		return nil
	}
	return b.commit(ctx)
}

// commit does the planned merges.
func (b *merges) commit(ctx context.Context) error {
	if len(b.merged) == 0 {
		return nil
	}
	if err := b.group.commitFiles(ctx, b.merged, &change{removed: b.replaced}); err != nil {
		return err
	}
	*b = merges{group: b.group}
	return b.group.deleteGarbage(ctx) // readers of the folder see the rows twice until then
}
