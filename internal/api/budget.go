package api

import (
	"io"
	"sync/atomic"
)

// byteBudget bounds the bytes of all requests in progress. It immediately rejects a request that
// does not fit, because a queue would only hide the overload from the client.
//
// Invariant: 0 ≤ used ≤ limit, and used is the number of bytes acquired and not yet released.
type byteBudget struct {
	limit int64
	used  atomic.Int64
	// parent is the enclosing budget, if any.
	parent *byteBudget
}

func (b *byteBudget) acquire(n int64) error {
	if b.parent != nil {
		if err := b.parent.acquire(n); err != nil {
			return err
		}
	}
	for {
		used := b.used.Load()
		if used+n > b.limit {
			if b.parent != nil {
				b.parent.release(n)
			}
			return &OverloadError{"the requests in progress exceed ingest.budget"}
		}
		if b.used.CompareAndSwap(used, used+n) {
			return nil
		}
	}
}

func (b *byteBudget) release(n int64) {
	b.used.Add(-n)
	if b.parent != nil {
		b.parent.release(n)
	}
}

// budgetReader acquires budget for every byte it reads, until release.
type budgetReader struct {
	io.Reader
	budget *byteBudget
	held   int64
}

func (r *budgetReader) Read(b []byte) (int, error) {
	n, err := r.Reader.Read(b)
	if n > 0 {
		if full := r.budget.acquire(int64(n)); full != nil {
			return 0, full
		}
		r.held += int64(n)
	}
	return n, err
}

func (r *budgetReader) release() { r.budget.release(r.held) }
