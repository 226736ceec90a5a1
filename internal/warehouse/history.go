package warehouse

import (
	"context"
	"errors"
	"hash/maphash"
	"slices"
	"sync"
	"time"

	"footfall/actors/audiences"
	"footfall/messages/footfallv1"
)

// History reads the memberships that the table transitions implies, for shards whose store has
// lost them. It is safe for concurrent use.
type History struct {
	Writer *Writer

	// reading admits one read at a time. A read serves all waiting requests, because the files of a
	// single node have the rows of all shards.
	reading sync.Mutex
	mu      sync.Mutex // guards waiting
	waiting map[int]*historyRequest
}

type historyRequest struct {
	after int64
	each  func(*footfallv1.Transition) error
	// served and err are guarded by History.reading.
	served bool
	err    error
}

const (
	// maxMemberships bounds the memory of one pass over the files to about 50 MB.
	maxMemberships = 1_500_000
	// loadTimeout is how long Read waits for the list of a shard's files.
	loadTimeout = 10 * time.Second
)

// Read calls each with the transitions of an owned shard whose sequences are above after, reduced
// to the last entry of each customer into each audience, and then an exit if one has followed. It
// implements resync.History.
func (h *History) Read(ctx context.Context, shard int, after uint64, each func(*footfallv1.Transition) error) error {
	if err := h.awaitFiles(ctx, shard); err != nil {
		return err
	}
	r := &historyRequest{after: int64(after), each: each, err: errors.New("a later request has replaced this one")}
	h.mu.Lock()
	if h.waiting == nil {
		h.waiting = map[int]*historyRequest{}
	}
	h.waiting[shard] = r
	h.mu.Unlock()

	h.reading.Lock()
	defer h.reading.Unlock()
	if !r.served {
		h.mu.Lock()
		requests := h.waiting
		h.waiting = nil
		h.mu.Unlock()
		h.serve(ctx, requests)
	}
	return r.err
}

var errFilesUnknown = errors.New("the list of the warehouse's files is not loaded")

// awaitFiles waits until the writer knows the valid files of a shard.
func (h *History) awaitFiles(ctx context.Context, shard int) error {
	ctx, cancel := context.WithTimeoutCause(ctx, loadTimeout, errFilesUnknown)
	defer cancel()
	poll := time.NewTicker(50 * time.Millisecond)
	defer poll.Stop()
	for {
		if _, shards := h.Writer.Files(); slices.Contains(shards, shard) {
			return nil
		}
		select {
		case <-poll.C:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

// serve answers requests by shard.
func (h *History) serve(ctx context.Context, requests map[int]*historyRequest) {
	files, shards := h.Writer.Files()
	for shard, r := range requests {
		if r.served, r.err = true, nil; !slices.Contains(shards, shard) {
			r.err = errFilesUnknown
		}
	}
	files = slices.DeleteFunc(files, func(f FileInfo) bool {
		return f.Table != Transitions.Name || f.Shard != AllShards && requests[f.Shard] == nil
	})
	err := readHistory(ctx, h.Writer.Warehouse, files, requests, maxMemberships)
	for _, r := range requests {
		r.err = errors.Join(r.err, err)
	}
}

// transitionKey has the columns of [Transition] that identify a membership and order its rows.
type transitionKey struct {
	Audience   string `parquet:"audience"`
	CustomerID string `parquet:"customer_id"`
	Change     string `parquet:"change"`
	Shard      int32  `parquet:"shard"`
	Sequence   int64  `parquet:"sequence"`
}

// lastSequences has the sequences of a membership's last entry and last exit, 0 for none.
type lastSequences struct{ entry, exit int64 }

// readHistory serves requests from files, in passes over at most about limit memberships each. The
// rows of a membership are in no order across files, so a pass first finds the last ones.
func readHistory(ctx context.Context, w *Warehouse, files []FileInfo, requests map[int]*historyRequest, limit int) error {
	seed := maphash.MakeSeed()
	hash := func(customer, audience string) uint64 { return maphash.Comparable(seed, [2]string{customer, audience}) }
	for pass, passes := uint64(0), uint64(1); pass < passes; {
		last := map[uint64]lastSequences{}
		tooMany := func() bool { return pass == 0 && len(last) > limit }
		relevant, err := readEach(ctx, w, files, func(t *transitionKey) bool {
			r, key := requests[int(t.Shard)], hash(t.CustomerID, t.Audience)
			if r == nil || t.Sequence <= r.after || key%passes != pass || tooMany() {
				return false
			}
			l := last[key]
			if t.Change == audiences.Entered {
				l.entry = max(l.entry, t.Sequence)
			} else {
				l.exit = max(l.exit, t.Sequence)
			}
			last[key] = l
			return true
		})
		if err != nil {
			return err
		}
		if tooMany() {
			passes *= 2
			continue
		}
		pass++
		_, err = readEach(ctx, w, relevant, func(t *Transition) bool {
			if r := requests[int(t.Shard)]; r != nil && r.err == nil {
				r.err = r.emit(t, last[hash(t.CustomerID, t.Audience)])
			}
			return true
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// emit passes a row on if it is the last entry of its membership, or the last exit of one that
// began before the requested rows.
func (r *historyRequest) emit(t *Transition, last lastSequences) error {
	switch {
	case last.entry == 0 && t.Sequence == last.exit:
		return r.each(t.proto())
	case t.Sequence != last.entry:
		return nil
	}
	if err := r.each(t.proto()); err != nil || last.exit < last.entry {
		return err
	}
	exit := t.proto()
	exit.Change = audiences.Left
	return r.each(exit)
}

// readEach calls use with every row of files. It returns the files for which use has returned true.
func readEach[R any](ctx context.Context, w *Warehouse, files []FileInfo, use func(*R) bool) (used []FileInfo, err error) {
	for _, f := range files {
		isUsed := false
		err := Read(ctx, w, f.File, nil, func(rows []R) error {
			for i := range rows {
				isUsed = use(&rows[i]) || isUsed
			}
			clear(rows) // the reader would fill the same maps again
			return nil
		})
		if err != nil {
			return nil, err
		}
		if isUsed {
			used = append(used, f)
		}
	}
	return used, nil
}
