package copies

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"

	"footfall/internal/warehouse"
	"footfall/messages"
	"footfall/messages/health"
	"footfall/store"
)

const (
	// syncInterval is how often all documents are compared with their copies. That finds the
	// changes of a node that crashed before it copied them.
	syncInterval = time.Minute
	// changeTimeout bounds how long a change waits for the warehouse, before and after it is
	// stored.
	changeTimeout = 10 * time.Second
	// retryInterval is the backoff after an error.
	retryInterval = 5 * time.Second
)

// Options configure a [Store]. Health may be nil.
type Options struct {
	Warehouse *warehouse.Warehouse
	Store     store.CheckpointStore
	// Log is the UUID of the log.
	Log    string
	Now    func() time.Time
	Health *health.Monitor
	Logger *slog.Logger
}

// Store is a checkpoint store whose documents are copied to a warehouse. It restores newer copies
// before the first read of a kind, before each change, and whenever a read returns an older version
// than an earlier one did. So its callers do not notice a store that went back in time.
//
// While the warehouse fails, calls do not wait for it, and [Store.Run] retries.
type Store struct {
	store.CheckpointStore
	o     Options
	files files
	kinds map[messages.DocumentKind]*kindState

	// claimed is set once the copies are known to be this log's, failing while the warehouse fails.
	claimed, failing atomic.Bool
}

// kindState is what a node knows about the documents of one kind.
type kindState struct {
	// syncing admits one sync at a time, and guards deleted.
	syncing *semaphore.Weighted
	// deleted has the names that were deleted from the store and may still have copies.
	deleted []nameRange
	// attempted is set once a sync has succeeded or failed. dirty is set while the copies may lack
	// a change of this node.
	attempted, dirty atomic.Bool

	mu sync.Mutex
	// seen has the newest time of change that was read, by name.
	seen map[string]int64
}

type nameRange struct{ from, before string }

func (r nameRange) has(name string) bool { return r.from <= name && name < r.before }

// NewStore returns a store that has not read the warehouse yet.
func NewStore(o Options) *Store {
	s := &Store{CheckpointStore: o.Store, o: o, files: files{o.Warehouse}, kinds: map[messages.DocumentKind]*kindState{}}
	for _, kind := range copiedKinds() {
		s.kinds[kind] = &kindState{syncing: semaphore.NewWeighted(1), seen: map[string]int64{}}
	}
	return s
}

// Seed copies the documents of a store that no node uses to the warehouse of its log.
func Seed(ctx context.Context, to *warehouse.Warehouse, log string, from store.CheckpointStore) error {
	return NewStore(Options{Warehouse: to, Store: from, Log: log, Logger: slog.New(slog.DiscardHandler)}).Sync(ctx)
}

// Run keeps documents and copies equal until ctx ends.
func (s *Store) Run(ctx context.Context) error {
	ticks := time.NewTicker(retryInterval)
	defer ticks.Stop()
	var synced time.Time
	for failed := false; ; {
		var err error
		if failed || s.failing.Load() || s.isDirty() || time.Since(synced) >= syncInterval {
			synced, err = time.Now(), s.Sync(ctx)
		}
		if ctx.Err() != nil {
			return nil
		}
		if !isOfStore(err) { // the store reports itself
			s.o.Health.Report(ctx, health.Warehouse, "saved audiences, catalogue and roll-outs cannot be copied to the warehouse", err)
			if err != nil && !failed {
				s.o.Logger.Error("documents could not be copied to the warehouse; trying again", "warehouse", s.files.Location(), "error", err)
			}
		}
		failed = err != nil
		select {
		case <-ticks.C:
		case <-ctx.Done():
			return nil
		}
	}
}

func (s *Store) isDirty() bool {
	for _, k := range s.kinds {
		if k.dirty.Load() {
			return true
		}
	}
	return false
}

// isOfStore reports whether an error comes from the store, and so says nothing about the warehouse.
func isOfStore(err error) bool {
	_, unavailable := errors.AsType[*messages.UnavailableError](err)
	return unavailable
}

// Sync makes all documents and their copies equal, and returns the first error. If they are equal
// already, it makes two requests to the warehouse.
func (s *Store) Sync(ctx context.Context) (first error) {
	s.claimed.Store(false) // the warehouse may have been emptied
	var paths []string
	if first = s.claim(ctx); first == nil {
		paths, first = s.files.list(ctx, documentsFolder)
	}
	if s.failing.Store(first != nil); first != nil {
		return first
	}
	for _, kind := range copiedKinds() {
		copied, replaced := parseDocuments(paths, kind)
		stored, err := listStored(ctx, s.CheckpointStore, kind)
		if err != nil {
			return err
		}
		equal := len(replaced) == 0 && maps.EqualFunc(copied, stored, func(a, b messages.Document) bool { return a.Changed == b.Changed })
		if !equal || s.kinds[kind].dirty.Load() {
			first = cmp.Or(first, s.sync(ctx, kind)) // a damaged copy must not hold up the other kinds
		}
	}
	return first
}

func (s *Store) claim(ctx context.Context) error {
	if s.claimed.Load() {
		return nil
	}
	err := s.files.claim(ctx, s.o.Log)
	s.claimed.Store(err == nil)
	return err
}

// sync makes the documents of a kind and their copies equal.
func (s *Store) sync(ctx context.Context, kind messages.DocumentKind) error {
	k := s.kinds[kind]
	if err := k.syncing.Acquire(ctx, 1); err != nil {
		return err
	}
	defer k.syncing.Release(1)
	k.dirty.Store(false)
	err := s.claim(ctx)
	if err == nil {
		err = warehouse.Retry(func() error { return s.syncOnce(ctx, kind, k) })
	}
	if err != nil {
		k.dirty.Store(true)
		err = fmt.Errorf("documents of kind %s: %w", kind, err)
	}
	if ctx.Err() == nil && !isOfStore(err) { // the store may return with older documents
		k.attempted.Store(true)
		if _, damaged := errors.AsType[*messages.CorruptError](err); err != nil && !damaged {
			s.failing.Store(true)
		}
	}
	return err
}

func (s *Store) syncOnce(ctx context.Context, kind messages.DocumentKind, k *kindState) error {
	copied, obsolete, err := s.files.listDocuments(ctx, kind)
	if err != nil {
		return err
	}
	stored, err := listStored(ctx, s.CheckpointStore, kind)
	if err != nil {
		return err
	}
	for name, d := range copied {
		if _, exists := stored[name]; !exists && slices.ContainsFunc(k.deleted, func(r nameRange) bool { return r.has(name) }) {
			obsolete = append(obsolete, documentPath(&d))
			delete(copied, name)
		}
	}
	restored, err := s.files.download(ctx, copied, stored, s.CheckpointStore)
	if restored > 0 {
		s.o.Logger.Warn("the store lacked changes, and has caught up from the warehouse", "kind", kind, "documents", restored)
	}
	if err != nil {
		return err
	}
	seen := map[string]int64{} // a version that neither side has is lost
	for name, d := range stored {
		seen[name] = d.Changed
	}
	k.mu.Lock()
	k.seen = seen
	k.mu.Unlock()
	replaced, err := s.files.upload(ctx, stored, copied, s.CheckpointStore)
	if err != nil {
		return err
	}
	if err := s.files.remove(ctx, append(obsolete, replaced...)); err != nil {
		return err
	}
	k.deleted = nil
	return nil
}

// trySync syncs a kind unless the warehouse is known to fail. It leaves its caller time for the
// store.
func (s *Store) trySync(ctx context.Context, kind messages.DocumentKind) {
	if s.failing.Load() {
		return
	}
	timeout := changeTimeout
	if deadline, ok := ctx.Deadline(); ok {
		timeout = min(timeout, time.Until(deadline)/2)
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	_ = s.sync(ctx, kind) // Run retries it, and reports errors
}

// catchUpOnce syncs a kind before its first read.
func (s *Store) catchUpOnce(ctx context.Context, kind messages.DocumentKind) error {
	if k := s.kinds[kind]; !k.attempted.Load() && !s.failing.Load() {
		if err := s.sync(ctx, kind); !k.attempted.Load() {
			return err
		}
	}
	return nil
}

// read returns the documents that get reads, once they are no older than earlier ones. name is the
// only document that get reads, or "" if it reads all.
func (s *Store) read(ctx context.Context, kind messages.DocumentKind, name string, get func() ([]messages.Document, error)) ([]messages.Document, error) {
	k := s.kinds[kind]
	if k == nil {
		return get()
	}
	if err := s.catchUpOnce(ctx, kind); err != nil {
		return nil, err
	}
	var syncErr error
	for {
		expected := k.expected(name)
		documents, err := get()
		if err != nil {
			return nil, err
		}
		if k.observe(documents, expected) || mayBeDeleted(kind, name) && s.failing.Load() {
			return documents, nil
		}
		if syncErr != nil {
			return nil, &messages.UnavailableError{What: "store", Reason: "it went back in time, and cannot catch up from the warehouse: check warehouse.url", Err: syncErr}
		}
		for _, other := range s.kinds {
			other.dirty.Store(true) // they went back, too
		}
		syncErr = s.sync(ctx, kind)
	}
}

// mayBeDeleted reports whether a read may miss documents because another node has deleted them.
// Only the warehouse can tell that from a store that went back in time.
func mayBeDeleted(kind messages.DocumentKind, name string) bool {
	return kind == messages.ImportDocument || kind == messages.RemovalDocument || kind == messages.ProductDocument && name != messages.CatalogueHead
}

// expected returns the times of change that a later read must reach, by name.
func (k *kindState) expected(only string) map[string]int64 {
	k.mu.Lock()
	defer k.mu.Unlock()
	if only == "" {
		return maps.Clone(k.seen)
	}
	if changed, known := k.seen[only]; known {
		return map[string]int64{only: changed}
	}
	return nil
}

// observe records the documents of a read, and reports whether they are as new as expected.
func (k *kindState) observe(documents []messages.Document, expected map[string]int64) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	for _, d := range documents {
		if d.Changed > k.seen[d.Name] && isCopied(&d) {
			k.seen[d.Name] = d.Changed
		}
		if d.Changed >= expected[d.Name] {
			delete(expected, d.Name)
		}
	}
	return len(expected) == 0
}

// Documents implements store.DocumentStore.
func (s *Store) Documents(ctx context.Context, kind messages.DocumentKind) ([]messages.Document, error) {
	return s.read(ctx, kind, "", func() ([]messages.Document, error) { return s.CheckpointStore.Documents(ctx, kind) })
}

// Document implements store.LargeDocumentStore.
func (s *Store) Document(ctx context.Context, kind messages.DocumentKind, name string) (messages.Document, error) {
	documents, err := s.read(ctx, kind, name, func() ([]messages.Document, error) {
		d, err := s.CheckpointStore.Document(ctx, kind, name)
		return []messages.Document{d}, err
	})
	if err != nil {
		return messages.Document{}, err
	}
	return documents[0], nil
}

// PutDocument implements store.DocumentStore. It returns once the copy is written, unless the
// warehouse fails.
func (s *Store) PutDocument(ctx context.Context, kind messages.DocumentKind, name string, generation uint64, body []byte) error {
	k := s.kinds[kind]
	if k == nil || kind == messages.ProductDocument && name != messages.CatalogueHead { // a part is copied with its head
		return s.CheckpointStore.PutDocument(ctx, kind, name, generation, body)
	}
	// If the caller has read an outdated version, this changes the generation and the write fails.
	s.trySync(ctx, kind)
	err := s.CheckpointStore.PutDocument(ctx, kind, name, generation, body)
	k.dirty.Store(true) // a failed write may have been applied
	if err == nil {
		s.trySync(ctx, kind)
	}
	return err
}

// DeleteDocuments implements store.LargeDocumentStore. The documents may come back until their
// copies are deleted, too, so delete only documents that nothing refers to.
func (s *Store) DeleteDocuments(ctx context.Context, kind messages.DocumentKind, from, before string) error {
	k := s.kinds[kind]
	if k == nil {
		return s.CheckpointStore.DeleteDocuments(ctx, kind, from, before)
	}
	if err := k.syncing.Acquire(ctx, 1); err != nil { // a sync would restore them
		return err
	}
	r := nameRange{from, before}
	k.deleted = append(k.deleted, r)
	k.mu.Lock()
	maps.DeleteFunc(k.seen, func(name string, _ int64) bool { return r.has(name) })
	k.mu.Unlock()
	k.dirty.Store(true)
	err := s.CheckpointStore.DeleteDocuments(ctx, kind, from, before)
	k.syncing.Release(1)
	if err == nil {
		s.trySync(ctx, kind) // or the next read of another node would restore them
	}
	return err
}
