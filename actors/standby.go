package actors

import (
	"context"
	"sync"
	"time"

	"footfall/messages"
	"footfall/store"
)

// Prepare prepares for taking over a shard whose owner is about to release it: it opens the log for
// appends and attaches a reader at the position of the owner's last checkpoint. It does not take
// ownership; Acquire verifies the position again. If the shard is not acquired after all, Forget
// closes the reader.
func (h *Host) Prepare(ctx context.Context, shard int, at messages.LogPosition) error {
	s := h.shards[shard]
	if p, ok := h.log.(interface {
		Prepare(ctx context.Context, shard int) error
	}); ok {
		if err := p.Prepare(ctx, shard); err != nil {
			return err
		}
	}
	r, err := h.log.Open(ctx, shard, at)
	if err != nil {
		return err
	}
	return s.standby.put(&preparedReader{Reader: r, at: at})
}

// Forget closes the reader of Prepare, unless Acquire has taken it.
func (h *Host) Forget(shard int) { h.shards[shard].standby.drop() }

// Checkpointed returns the log position of the last checkpoint of a shard that runs here.
func (h *Host) Checkpointed(shard int) messages.LogPosition {
	return h.shards[shard].loadStatus().Checkpointed
}

// standby keeps the reader of a shard that is about to be taken over.
type standby struct {
	mu     sync.Mutex // guards the fields below
	reader *preparedReader
	closed bool
}

// put stores a reader and closes the previous one.
func (b *standby) put(r *preparedReader) error {
	b.mu.Lock()
	last := b.reader
	b.reader = r
	if b.closed {
		b.reader, last = nil, r
	}
	b.mu.Unlock()
	if last != nil {
		return last.Close()
	}
	return nil
}

// take returns the reader, nil if there is none.
func (b *standby) take() *preparedReader {
	b.mu.Lock()
	defer b.mu.Unlock()
	r := b.reader
	b.reader = nil
	return r
}

func (b *standby) drop() {
	if r := b.take(); r != nil {
		_ = r.Close() // read-only
	}
}

// close is drop, and refuses later readers.
func (b *standby) close() {
	b.mu.Lock()
	b.closed = true
	b.mu.Unlock()
	b.drop()
}

// preparedReader is a reader that was attached before the final log position was known.
type preparedReader struct {
	store.Reader
	at messages.LogPosition
	// rest.Records[next:] were read while skipping and have not been delivered yet.
	rest messages.RecordBatch
	next int
}

const (
	// maxSkipped and skipTimeout limit how far a prepared reader skips forward. Beyond them,
	// opening a new reader is faster.
	maxSkipped  = 10_000
	skipTimeout = 500 * time.Millisecond
)

// skipTo reads up to a log position, and reports whether the log matches the checkpoint. It checks
// the same as Log.Open: the previous record has the expected checksum, and no offset is missing.
func (r *preparedReader) skipTo(ctx context.Context, to messages.LogPosition) bool {
	if to.Next < r.at.Next || to.Next-r.at.Next > maxSkipped {
		return false
	}
	if to.Next == r.at.Next {
		return to.Sum == r.at.Sum
	}
	ctx, cancel := context.WithTimeout(ctx, skipTimeout)
	defer cancel()
	for {
		if err := r.Reader.Next(ctx, &r.rest); err != nil {
			return false
		}
		last := r.rest.Records[len(r.rest.Records)-1].Offset
		if last+1 < to.Next {
			continue
		}
		for i := range r.rest.Records {
			if m := &r.rest.Records[i]; m.Offset+1 == to.Next {
				r.next = i + 1
				return m.Sum == to.Sum
			}
		}
		return false
	}
}

// Next implements Reader.
func (r *preparedReader) Next(ctx context.Context, into *messages.RecordBatch) error {
	if r.next < len(r.rest.Records) {
		into.Records, into.Buf = r.rest.Records[r.next:], r.rest.Buf
		r.rest, r.next = messages.RecordBatch{}, 0
		return nil
	}
	return r.Reader.Next(ctx, into)
}

// openReader returns a reader at a log position: the prepared one if possible, else a new one.
func (s *shard) openReader(ctx context.Context, at messages.LogPosition) (store.Reader, error) {
	if r := s.standby.take(); r != nil {
		if r.skipTo(ctx, at) {
			return r, nil
		}
		_ = r.Close() // read-only
	}
	return s.host.log.Open(ctx, s.id, at)
}
