// Package standby keeps a reader of the log for a shard that is about to be taken over, so that the
// new owner need not wait for the log's server.
package standby

import (
	"context"
	"sync"
	"time"

	"footfall/messages"
	"footfall/store"
)

// Slot keeps the reader of a shard. The zero value is empty. It is safe for concurrent use.
type Slot struct {
	mu     sync.Mutex // guards the fields below
	reader *preparedReader
	closed bool
}

// Put stores a reader that begins at a log position, and closes the previous one.
func (b *Slot) Put(reader store.Reader, at messages.LogPosition) error {
	r := &preparedReader{Reader: reader, at: at}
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
func (b *Slot) take() *preparedReader {
	b.mu.Lock()
	defer b.mu.Unlock()
	r := b.reader
	b.reader = nil
	return r
}

// Take empties the slot. It returns its reader, moved forward to a log position; nil if there is none
// or it cannot get there.
func (b *Slot) Take(ctx context.Context, at messages.LogPosition) store.Reader {
	r := b.take()
	if r == nil {
		return nil
	}
	if !r.skipTo(ctx, at) {
		_ = r.Close() // read-only
		return nil
	}
	return r
}

// Drop closes the reader, if there is one.
func (b *Slot) Drop() {
	if r := b.take(); r != nil {
		_ = r.Close() // read-only
	}
}

// Close is Drop, and refuses later readers.
func (b *Slot) Close() {
	b.mu.Lock()
	b.closed = true
	b.mu.Unlock()
	b.Drop()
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
