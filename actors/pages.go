package actors

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"footfall/actors/fold"
	"footfall/actors/residents"
	"footfall/behavior"
	"footfall/messages"
)

// storedPages reads the pages of one customer from the store, and waits for it. If the store fails,
// it panics with a pageError, because the fold cannot stop in the middle of a record.
type storedPages struct {
	shard    *shard
	epoch    uint64
	customer string
	// scanned are the records around the customer in a scan of the store, which usually include the
	// pages.
	scanned []messages.CustomerRecord
	read    map[int]behavior.Record
}

// pageError is the value of a panic after a page could not be read.
type pageError struct{ error }

const (
	// pageTimeout bounds how long a shard waits for a page.
	pageTimeout = 10 * time.Second
	// readAhead is the number of pages that are read together when a whole history is being read.
	readAhead = 64
)

// Page implements [behavior.PageReader].
func (p *storedPages) Page(n int) behavior.Record {
	if page, ok := p.read[n]; ok {
		return page
	}
	id := behavior.PageID(p.customer, n)
	if i, ok := slices.BinarySearchFunc(p.scanned, id, func(c messages.CustomerRecord, id string) int { return strings.Compare(c.ID, id) }); ok {
		return parsePage(id, p.scanned[i].Value)
	}
	ids := []string{id}
	if _, sequential := p.read[n-behavior.PageStep]; sequential {
		for len(ids) < min(readAhead, 2*len(p.read)) {
			ids = append(ids, behavior.PageID(p.customer, n+len(ids)*behavior.PageStep))
		}
	}
	ctx, cancel := context.WithTimeout(p.shard.host.ctx, pageTimeout)
	defer cancel()
	values, err := p.shard.host.store.Get(ctx, p.shard.id, p.epoch, ids)
	if err != nil {
		panic(pageError{fmt.Errorf("read the order history of %q: %w", p.customer, err)})
	}
	if p.read == nil {
		p.read = map[int]behavior.Record{}
	}
	for i, value := range values {
		p.read[n+i*behavior.PageStep] = parsePage(ids[i], value)
	}
	return p.read[n]
}

func parsePage(id string, value []byte) behavior.Record {
	if value == nil {
		return nil
	}
	v, err := fold.ParseValue(id, value)
	if err != nil {
		panic(pageError{err})
	}
	return v.Record
}

// catchPageError turns a panic with a pageError into an error. It must be deferred.
func catchPageError(err *error) {
	switch p := recover().(type) {
	case nil:
	case pageError:
		*err = p.error
	default:
		panic(p)
	}
}

// shardPages implements [behavior.Pages] in the shard's goroutine. A page is a resident of its own.
// One that is not resident has not changed since the last checkpoint, so the store has it.
type shardPages struct{ storedPages }

// of turns to the pages of a customer.
func (p *shardPages) of(s *shard, customer string) *shardPages {
	p.shard, p.epoch, p.customer, p.read = s, s.epoch, customer, nil
	return p
}

// Page implements [behavior.PageReader].
func (p *shardPages) Page(n int) behavior.Record {
	if page, ok := p.resident(n); ok {
		return page
	}
	return p.storedPages.Page(n)
}

// resident returns a page unless it has to be read from the store.
func (p *shardPages) resident(n int) (page behavior.Record, ok bool) {
	r := p.shard.residents
	slot, ok := r.Find(behavior.PageID(p.customer, n))
	if !ok {
		return nil, r.Complete
	}
	c := r.At(slot)
	c.Set(residents.Used)
	return c.Record(), true
}

// SetPage implements [behavior.Pages].
func (p *shardPages) SetPage(n int, page behavior.Record) {
	p.shard.Update(behavior.PageID(p.customer, n), func(old behavior.Record) behavior.Record {
		clear(old)
		return page
	})
}

// history returns the history of a customer. It is valid until the next call.
func (s *shard) history(id string, rec behavior.Record) behavior.History {
	return behavior.History{Record: rec, Pages: s.readPages.of(s, id)}
}

// AskWithOrders is [Host.Ask], but also returns the pages of the customer's order history.
func (h *Host) AskWithOrders(ctx context.Context, customerID string) (a *Answer, err error) {
	s := h.shardOf(customerID)
	if a, err = s.ask(ctx, &query{ids: []string{customerID}, withPages: true}); err != nil {
		return nil, err
	}
	defer catchPageError(&err)
	stored := storedPages{shard: s, epoch: a.Epoch, customer: customerID}
	for n := range a.Record.OrderPages {
		if a.Pages[n] == nil && ctx.Err() == nil {
			a.Pages[n] = stored.Page(n)
		}
	}
	return a, ctx.Err()
}

// copyResidentPages returns copies of the resident pages with a customer's orders.
func (s *shard) copyResidentPages(id string, rec behavior.Record) behavior.PageMap {
	copies, pages := behavior.PageMap{}, s.readPages.of(s, id)
	for n := range rec.OrderPages {
		if page, ok := pages.resident(n); ok {
			copies.SetPage(n, page)
		}
	}
	return copies
}
