// Package products stores the product catalogue, and keeps a node's copy of it current.
//
// The catalogue is a list of immutable parts, and a small head that names them. All are documents
// of the store, so they are copied to the warehouse. A change writes a part, then replaces the head unless
// another node has replaced it first: changes are atomic and have one order. Nodes poll the head,
// and read only the parts that they lack. Once half of the stored entries are obsolete, a change
// rewrites the whole catalogue.
package products

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"

	"footfall/behavior/catalogue"
	"footfall/messages"
	"footfall/messages/footfallv1"
	"footfall/store"
)

const (
	// pollInterval is the time between two reads of the head.
	pollInterval = time.Second
	// smallPart is the size up to which a change joins the last part, so that single changes do not
	// make the head long.
	smallPart = 1000
)

// Store is the part of the checkpoint store that the service uses.
type Store interface {
	store.DocumentStore
	store.LargeDocumentStore
}

// Service reads and changes the catalogue. Its methods may be called from any goroutine.
type Service struct {
	store  Store
	set    func(*catalogue.Catalogue)
	logger *slog.Logger
	// syncing admits one Sync at a time, and writing one change.
	syncing, writing *semaphore.Weighted
	// current is nil before the first successful Sync.
	current atomic.Pointer[state]
	// failure is the error of the last poll.
	failure atomic.Pointer[error]
}

// state is an immutable version of the stored catalogue.
type state struct {
	document messages.Document // of the head
	head
	catalogue *catalogue.Catalogue
	// If the last part is small, base is the catalogue without it, and lastIDs are its IDs.
	base    *catalogue.Catalogue
	lastIDs []string
}

// New returns a service that has read nothing yet. set receives the catalogue once it is loaded,
// even if it is empty, and after each change.
func New(s Store, set func(*catalogue.Catalogue), logger *slog.Logger) *Service {
	return &Service{store: s, set: set, logger: logger, syncing: semaphore.NewWeighted(1), writing: semaphore.NewWeighted(1)}
}

// Run follows the changes of other nodes until ctx ends.
func (s *Service) Run(ctx context.Context) error {
	ticks := time.NewTicker(pollInterval)
	defer ticks.Stop()
	for {
		_, err := s.sync(ctx)
		if ctx.Err() != nil {
			return nil
		}
		switch previous := s.Err(); {
		case err != nil && previous == nil:
			s.logger.Error("the product catalogue cannot be read; trying again", "error", err)
		case err == nil && previous != nil:
			s.logger.Info("the product catalogue can be read again")
		}
		s.failure.Store(&err)
		select {
		case <-ticks.C:
		case <-ctx.Done():
			return nil
		}
	}
}

// Err returns why the node's catalogue may be old; nil if the last poll succeeded.
func (s *Service) Err() error {
	if err := s.failure.Load(); err != nil {
		return *err
	}
	return nil
}

// Load reads the catalogue unless it was read before.
func (s *Service) Load(ctx context.Context) (err error) {
	if s.current.Load() == nil {
		_, err = s.sync(ctx)
	}
	return err
}

// Sync returns a catalogue with all changes that any node has confirmed before the call.
func (s *Service) Sync(ctx context.Context) (*catalogue.Catalogue, error) {
	st, err := s.sync(ctx)
	if err != nil {
		return nil, err
	}
	return st.catalogue, nil
}

func (s *Service) sync(ctx context.Context) (*state, error) {
	if err := s.syncing.Acquire(ctx, 1); err != nil {
		return nil, fmt.Errorf("product catalogue: %w", err)
	}
	defer s.syncing.Release(1)
	previous := s.current.Load()
	next, err := s.read(ctx, previous)
	if err != nil {
		return nil, fmt.Errorf("product catalogue: %w", err)
	}
	if previous == nil || previous.catalogue != next.catalogue {
		s.set(next.catalogue)
	}
	s.current.Store(next)
	return next, nil
}

// read returns the stored state. It starts again if a writer deletes a part meanwhile.
func (s *Service) read(ctx context.Context, previous *state) (*state, error) {
	var (
		tried  []byte
		failed error
	)
	for {
		d, err := s.store.Document(ctx, messages.ProductDocument, headName)
		switch {
		case err != nil:
			return nil, err
		case previous != nil && bytes.Equal(d.Body, previous.document.Body) && d.Generation == previous.document.Generation:
			return previous, nil
		case failed != nil && bytes.Equal(d.Body, tried):
			return nil, failed
		}
		next := &state{document: d}
		if d.Generation > 0 && json.Unmarshal(d.Body, &next.head) != nil {
			return nil, corrupt(headName)
		}
		if tried, failed = d.Body, s.readParts(ctx, previous, next); failed == nil {
			return next, nil
		}
	}
}

// readParts builds the catalogue of next. It reuses the parts that previous begins with, too.
func (s *Service) readParts(ctx context.Context, previous, next *state) error {
	next.catalogue = catalogue.New(nil)
	parts := next.Parts
	if previous != nil {
		beginsWith := func(n int) bool { return len(parts) >= n && slices.Equal(parts[:n], previous.Parts[:n]) }
		switch n := len(previous.Parts); {
		case beginsWith(n):
			next.catalogue, next.base, next.lastIDs, parts = previous.catalogue, previous.base, previous.lastIDs, parts[n:]
		case previous.base != nil && beginsWith(n-1):
			next.catalogue, parts = previous.base, parts[n-1:]
		}
	}
	for _, p := range parts {
		put, deleted, err := s.readPart(ctx, p)
		if err != nil {
			return err
		}
		next.base, next.lastIDs = nil, nil
		if p.Size < smallPart {
			next.base, next.lastIDs = next.catalogue, slices.Clone(deleted)
			for i := range put {
				next.lastIDs = append(next.lastIDs, put[i].ID)
			}
		}
		next.catalogue, _ = next.catalogue.With(put, deleted)
	}
	return nil
}

// Change adds or replaces some valid products and deletes others, all or nothing. When it returns
// without an error, this node's catalogue has the change.
func (s *Service) Change(ctx context.Context, put []catalogue.Product, deleted []string) (*footfallv1.CatalogueChange, error) {
	if err := s.writing.Acquire(ctx, 1); err != nil {
		return nil, fmt.Errorf("product catalogue: %w", err)
	}
	defer s.writing.Release(1)
	st, err := s.sync(ctx)
	if err != nil {
		return nil, err
	}
	for {
		c, changed := st.catalogue.With(put, deleted)
		result := &footfallv1.CatalogueChange{Changed: uint64(len(changed)), Total: uint64(c.Len())}
		if len(changed) == 0 {
			return result, nil
		}
		if c.Len() > catalogue.MaxProducts {
			return nil, &messages.FieldError{Field: "products", Reason: fmt.Sprintf("the catalogue would have %d products, more than %d; delete some first", c.Len(), catalogue.MaxProducts)}
		}
		rewrite := st.stored()+len(changed) > 2*c.Len()+smallPart
		touched, err := s.commit(ctx, st, c, changed, rewrite)
		_, conflict := errors.AsType[*messages.GenerationError](err)
		if err != nil && !conflict {
			return nil, fmt.Errorf("product catalogue: %w", err)
		}
		if rewrite && !conflict {
			// This also deletes the parts of writers that crashed before their commit.
			s.deleteParts(ctx, "", partPrefix(st.Sequence+1))
		}
		if st, err = s.sync(ctx); err != nil {
			return nil, err
		}
		// Only the head tells which parts are unused: a store that has lost the response to a
		// successful commit may report a conflict.
		s.deleteUnlisted(ctx, touched, st.head)
		if !conflict {
			return result, nil
		}
	}
}

// stored returns the number of products and deletions in all parts.
func (h head) stored() (n int) {
	for _, p := range h.Parts {
		n += p.Size
	}
	return n
}

// commit stores c as the successor of st: only the changed IDs, or with rewrite all products. It
// returns the parts that may be unused now: the new ones, and a small one that they replace.
func (s *Service) commit(ctx context.Context, st *state, c *catalogue.Catalogue, ids []string, rewrite bool) (touched []part, err error) {
	h := head{Sequence: st.Sequence + 1, Parts: slices.Clone(st.Parts)}
	switch last := len(h.Parts) - 1; {
	case rewrite:
		h.Parts, ids = nil, make([]string, 0, c.Len())
		for p := range c.All() {
			ids = append(ids, p.ID)
		}
	case st.base != nil && len(st.lastIDs)+len(ids) <= smallPart:
		touched, h.Parts = append(touched, h.Parts[last]), h.Parts[:last]
		ids = slices.Concat(st.lastIDs, ids)
		slices.Sort(ids)
		ids = slices.Compact(ids)
	}
	for chunk := range slices.Chunk(ids, catalogue.MaxBatch) {
		p, err := s.writePart(ctx, h.Sequence, c, chunk)
		if err != nil {
			return touched, err
		}
		touched, h.Parts = append(touched, p), append(h.Parts, p)
	}
	body, err := json.Marshal(h)
	if err != nil {
		return touched, err
	}
	return touched, s.store.PutDocument(ctx, messages.ProductDocument, headName, st.document.Generation, body)
}
