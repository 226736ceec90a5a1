package warehouse

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"slices"
	"time"

	"github.com/parquet-go/parquet-go"
	"golang.org/x/sync/errgroup"

	"footfall/behavior"
	"footfall/messages"
)

// ErrEmpty reports a location without manifests.
var ErrEmpty = errors.New("no warehouse is there: it has no manifests")

// Snapshot is the content of a warehouse according to the newest manifest of each shard. While
// nodes run, they delete its files as they merge them: see [Retry].
type Snapshot struct {
	// Log is the UUID of the log.
	Log string
	messages.Identity
	// Files are the valid files, in order.
	Files []FileInfo
	// Positions has an entry for each shard.
	Positions []Position
	// TrimmedBefore is the month before which retention has deleted rows, such as 2025-01, or "".
	TrimmedBefore string
	// Erasures are pending: the files still have rows of these customers.
	Erasures  []Erasure
	Manifests []*Manifest
}

// Snapshot reads the manifests. It needs neither a node nor the store. It fails with [ErrEmpty] if
// there are none, and with another error if a shard has none.
func (w *Warehouse) Snapshot(ctx context.Context) (*Snapshot, error) {
	manifests, err := w.newestManifests(ctx)
	if err != nil {
		return nil, err
	}
	if len(manifests) == 0 {
		return nil, fmt.Errorf("%s: %w", w.location, ErrEmpty)
	}
	first := manifests[0]
	s := &Snapshot{Log: first.Log, Identity: first.Identity, Positions: make([]Position, first.Shards), Manifests: manifests}
	for shard := range s.Positions {
		s.Positions[shard].Shard = shard
		if first.Shard != AllShards && (shard >= len(manifests) || manifests[shard].Shard != shard) {
			return nil, fmt.Errorf("%s has no manifest of shard %d: wait until a node has written it, or copy the whole warehouse", w.location, shard)
		}
	}
	for _, m := range manifests {
		if m.Log != s.Log || m.Identity != s.Identity || m != first && first.Shard == AllShards {
			return nil, w.mixedError(first.name(), m.name())
		}
		s.Files, s.Erasures = append(s.Files, m.Files...), append(s.Erasures, m.Erasures...)
		s.TrimmedBefore = max(s.TrimmedBefore, m.TrimmedBefore)
		for _, at := range m.Positions {
			s.Positions[at.Shard] = at
		}
	}
	slices.SortFunc(s.Files, func(a, b FileInfo) int { return a.Compare(b.File) })
	return s, nil
}

func (w *Warehouse) mixedError(a, b manifestName) error {
	return fmt.Errorf("%s mixes two warehouses, such as %s and %s: copy each into a location of its own", w.location, a.path(), b.path())
}

// newestManifests returns the newest manifest of each shard that has one, in order.
func (w *Warehouse) newestManifests(ctx context.Context) ([]*Manifest, error) {
	all, err := w.listManifests(ctx, manifestsFolder)
	if err != nil {
		return nil, err
	}
	var names []manifestName
	for i, name := range all {
		if name.log != all[0].log {
			return nil, w.mixedError(all[0], name)
		}
		if i == len(all)-1 || all[i+1].shard != name.shard {
			names = append(names, name)
		}
	}
	manifests := make([]*Manifest, len(names))
	reads, ctx := errgroup.WithContext(ctx)
	reads.SetLimit(parallelDownloads)
	for i, name := range names {
		reads.Go(func() error {
			m, err := w.readManifest(ctx, name)
			if errors.Is(err, fs.ErrNotExist) { // replaced meanwhile
				if newer, other := w.newestManifest(ctx, name.shard); newer != nil || other != nil {
					m, err = newer, other
				}
			}
			manifests[i] = m
			return err
		})
	}
	return manifests, reads.Wait()
}

// CheckFiles fails with [fs.ErrNotExist] if a file of a snapshot is missing, as in an incomplete
// copy of the warehouse.
func (w *Warehouse) CheckFiles(ctx context.Context, s *Snapshot) error {
	present, err := w.List(ctx, "")
	if err != nil {
		return err
	}
	found := make(map[File]bool, len(present))
	for _, f := range present {
		found[f] = true
	}
	for _, f := range s.Files {
		if !found[f.File] {
			return fmt.Errorf("%s/%s: %w: if this is a copy of a warehouse, copy it again", w.location, f.File, fs.ErrNotExist)
		}
	}
	return nil
}

// Table returns the valid files of a table, in order.
func (s *Snapshot) Table(name string) (files []File) {
	for _, f := range s.Files {
		if f.Table == name {
			files = append(files, f.File)
		}
	}
	return files
}

// CompleteUntil returns a time such that the files have every event that the log accepted before
// it. It is zero if that is unknown.
func (s *Snapshot) CompleteUntil() time.Time {
	return slices.MinFunc(s.Positions, func(a, b Position) int { return a.CompleteUntil.Compare(b.CompleteUntil) }).CompleteUntil
}

// Totals are the number of rows of the view valid_orders, and the sum of their spend in
// ten-thousandths.
type Totals struct{ Orders, Spend int64 }

// Totals adds up the valid orders of a snapshot. It fails if a file has other rows or money than
// its manifest says. progress, which may be nil, is called with the number of rows after each file.
func (w *Warehouse) Totals(ctx context.Context, s *Snapshot, progress func(rows int64)) (t Totals, err error) {
	withdrawn, err := ReadWithdrawn(ctx, w, s.Table(Withdrawals.Name), func(r *Withdrawal) bool { return r.Kind == behavior.Purchase.String() })
	if err != nil {
		return t, err
	}
	type order struct {
		CustomerID string `parquet:"customer_id"`
		EventID    string `parquet:"event_id"`
		Amount     int64  `parquet:"amount,decimal(4:18)"`
		Repaid     int64  `parquet:"repaid,decimal(4:18)"`
		Counts     bool   `parquet:"counts"`
		LogOffset  int64  `parquet:"log_offset"`
		LogIndex   int32  `parquet:"log_index"`
	}
	for _, f := range s.Files {
		if f.Table != Orders.Name {
			continue
		}
		var rows, spend int64
		err := Scan(ctx, w, f.File, func(orders []order) error {
			for _, o := range orders {
				rows, spend = rows+1, spend+o.Amount-o.Repaid
				if o.Counts && !withdrawn.Has(o.CustomerID, behavior.Purchase, o.EventID, o.LogOffset, o.LogIndex) {
					t.Orders, t.Spend = t.Orders+1, t.Spend+o.Amount-o.Repaid
				}
			}
			return nil
		})
		if err != nil {
			return t, err
		}
		if rows != f.Rows || spend != f.Spend {
			return t, fmt.Errorf("warehouse: %s has %d rows and a spend of %s, but its manifest says %d and %s: restore the file from a copy",
				f.File, rows, messages.FormatMoney(spend), f.Rows, messages.FormatMoney(f.Spend))
		}
		if progress != nil {
			progress(rows)
		}
	}
	return t, nil
}

// Describe reads a file and returns its entry for a manifest.
func (w *Warehouse) Describe(ctx context.Context, f File) (FileInfo, error) {
	content, size, err := w.files.open(ctx, f.Path())
	if err != nil {
		return FileInfo{}, fmt.Errorf("warehouse: %s: %w", f, err)
	}
	defer func() { _ = content.Close() }() // only read
	return describe(f, content, size)
}

func describe(f File, content io.ReaderAt, size int64) (FileInfo, error) {
	file, err := parquet.OpenFile(content, size, parquet.SkipPageIndex(true), parquet.SkipBloomFilters(true))
	if err != nil {
		return FileInfo{}, fmt.Errorf("warehouse: %s: %w", f, err)
	}
	info := FileInfo{File: f, Rows: file.NumRows(), Bytes: size}
	if f.Table != Orders.Name {
		return info, nil
	}
	amount, err := sumColumn(file, "amount")
	if err != nil {
		return info, err
	}
	repaid, err := sumColumn(file, "repaid")
	info.Spend = amount - repaid
	return info, err
}

// sumColumn adds up a column of 64-bit integers.
func sumColumn(file *parquet.File, name string) (sum int64, err error) {
	pages := file.Root().Column(name).Pages()
	defer func() { err = errors.Join(err, pages.Close()) }()
	var values [rowsPerBatch]parquet.Value
	for {
		page, err := pages.ReadPage()
		if errors.Is(err, io.EOF) {
			return sum, nil
		}
		if err != nil {
			return 0, err
		}
		for reader := page.Values(); err == nil; {
			var n int
			n, err = reader.ReadValues(values[:])
			for _, v := range values[:n] {
				sum += v.Int64()
			}
		}
		parquet.Release(page)
		if !errors.Is(err, io.EOF) {
			return 0, err
		}
	}
}
