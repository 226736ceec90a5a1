// Package pages reads the pages of order histories from the checkpoint store.
package pages

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"footfall/actors/fold"
	"footfall/behavior"
	"footfall/messages"
)

// Reader reads the pages of one customer from the store, and waits for it. If the store fails,
// it panics with an [Error], because the fold cannot stop in the middle of a record.
type Reader struct {
	Context context.Context
	Store   interface {
		Get(ctx context.Context, shard int, epoch uint64, ids []string) ([][]byte, error)
	}
	Shard    int
	Epoch    uint64
	Customer string
	// Scanned are the records around the customer in a scan of the store, which usually include the
	// pages.
	Scanned []messages.CustomerRecord
	read    map[int]behavior.Record
}

// Error is the value of a panic after a page could not be read.
type Error struct{ Err error }

const (
	// timeout bounds how long a shard waits for a page.
	timeout = 10 * time.Second
	// readAhead is the number of pages that are read together when a whole history is being read.
	readAhead = 64
)

// Page implements [behavior.PageReader].
func (p *Reader) Page(n int) behavior.Record {
	if page, ok := p.read[n]; ok {
		return page
	}
	id := behavior.PageID(p.Customer, n)
	if i, ok := slices.BinarySearchFunc(p.Scanned, id, func(c messages.CustomerRecord, id string) int { return strings.Compare(c.ID, id) }); ok {
		return parse(id, p.Scanned[i].Value)
	}
	ids := []string{id}
	if _, sequential := p.read[n-behavior.PageStep]; sequential {
		for len(ids) < min(readAhead, 2*len(p.read)) {
			ids = append(ids, behavior.PageID(p.Customer, n+len(ids)*behavior.PageStep))
		}
	}
	values := p.get(ids)
	if p.read == nil {
		p.read = map[int]behavior.Record{}
	}
	for i, value := range values {
		p.read[n+i*behavior.PageStep] = parse(ids[i], value)
	}
	return p.read[n]
}

// Fetch reads pages of any customers in one call, and makes them the Scanned records. It sorts ids.
func (p *Reader) Fetch(ids []string) {
	if p.Scanned = nil; len(ids) == 0 {
		return
	}
	slices.Sort(ids)
	for i, value := range p.get(ids) {
		p.Scanned = append(p.Scanned, messages.CustomerRecord{ID: ids[i], Value: value})
	}
}

func (p *Reader) get(ids []string) [][]byte {
	ctx, cancel := context.WithTimeout(p.Context, timeout)
	defer cancel()
	values, err := p.Store.Get(ctx, p.Shard, p.Epoch, ids)
	if err != nil {
		panic(Error{fmt.Errorf("read the order history of %q: %w", behavior.PageOwner(ids[0]), err)})
	}
	return values
}

func parse(id string, value []byte) behavior.Record {
	if value == nil {
		return nil
	}
	v, err := fold.ParseValue(id, value)
	if err != nil {
		panic(Error{err})
	}
	return v.Record
}

// Catch turns a panic with an [Error] into an error. It must be deferred.
func Catch(err *error) {
	switch p := recover().(type) {
	case nil:
	case Error:
		*err = p.Err
	default:
		panic(p)
	}
}
