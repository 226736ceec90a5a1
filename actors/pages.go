package actors

import (
	"context"

	"footfall/actors/pages"
	"footfall/actors/residents"
	"footfall/behavior"
)

// storedPages returns a reader of a customer's pages in the store.
func (s *shard) storedPages(epoch uint64, customer string) pages.Reader {
	return pages.Reader{Context: s.host.ctx, Store: s.host.store, Shard: s.id, Epoch: epoch, Customer: customer}
}

// shardPages implements [behavior.Pages] in the shard's goroutine. A page is a resident of its own.
// One that is not resident has not changed since the last checkpoint, so the store has it.
type shardPages struct {
	pages.Reader
	shard *shard
	id    []byte // a buffer for the ID of a page
}

// of turns to the pages of a customer.
func (p *shardPages) of(s *shard, customer string) *shardPages {
	scanned := p.Scanned
	p.shard, p.Reader = s, s.storedPages(s.epoch, customer)
	p.Scanned = scanned
	return p
}

// Page implements [behavior.PageReader].
func (p *shardPages) Page(n int) behavior.Record {
	if page, ok := p.resident(n); ok {
		return page
	}
	return p.Reader.Page(n)
}

// resident returns a page unless it has to be read from the store.
func (p *shardPages) resident(n int) (page behavior.Record, ok bool) {
	r := p.shard.residents
	p.id = behavior.AppendPageID(p.id[:0], p.Customer, n)
	slot, ok := r.Find(bytesString(p.id))
	if !ok {
		return nil, r.Complete
	}
	c := r.At(slot)
	c.Set(residents.Used)
	return c.Record(), true
}

// SetPage implements [behavior.Pages].
func (p *shardPages) SetPage(n int, page behavior.Record) {
	p.shard.Update(behavior.PageID(p.Customer, n), func(old behavior.Record) behavior.Record {
		clear(old)
		return page
	})
}

// history returns the history of a customer. It is valid until the next call.
func (s *shard) history(id string, rec behavior.Record) behavior.History {
	return behavior.History{Record: rec, Pages: s.readPages.of(s, id)}
}

// maxFetchedPages is the number of pages from which fetchPages takes no further customer.
const maxFetchedPages = 256

// fetchPages reads the pages of the first customers of a list that are not resident, so that
// [shard.history] does not wait for the store once per customer. It returns how many customers it
// covers: at least one. The caller must clear readPages.Scanned before the shard folds again.
func (s *shard) fetchPages(customers []residents.Queued) (covered int) {
	var ids []string
	for ; covered < len(customers) && len(ids) < maxFetchedPages; covered++ {
		c := s.residents.At(customers[covered].Slot)
		from := s.readPages.of(s, bytesString(c.ID()))
		for n := range c.Record().OrderPages {
			if _, ok := from.resident(n); !ok {
				ids = append(ids, behavior.PageID(from.Customer, n))
			}
		}
	}
	s.readPages.Fetch(ids)
	return covered
}

// AskWithOrders is [Host.Ask], but also returns the pages of the customer's order history.
func (h *Host) AskWithOrders(ctx context.Context, customerID string) (*Answer, error) {
	return h.askWithPages(ctx, customerID, false)
}

// AskPurchases is [Host.AskWithOrders] for recommendations. It leaves out the memberships, and the
// pages of a shared ID, which may have millions of orders.
func (h *Host) AskPurchases(ctx context.Context, customerID string) (*Answer, error) {
	return h.askWithPages(ctx, customerID, true)
}

func (h *Host) askWithPages(ctx context.Context, customerID string, purchasesOnly bool) (a *Answer, err error) {
	s := h.shardOf(customerID)
	a, err = s.ask(ctx, &query{ids: []string{customerID}, withPages: true, purchasesOnly: purchasesOnly})
	if err != nil || a.Pages == nil {
		return a, err
	}
	defer pages.Catch(&err)
	stored := s.storedPages(a.Epoch, customerID)
	for n := range a.Record.OrderPages {
		if a.Pages[n] == nil && ctx.Err() == nil {
			a.Pages[n] = stored.Page(n)
		}
	}
	return a, ctx.Err()
}

// copyResidentPages returns copies of the resident pages with a customer's orders.
func (s *shard) copyResidentPages(id string, rec behavior.Record) behavior.PageMap {
	copies, from := behavior.PageMap{}, s.readPages.of(s, id)
	for n := range rec.OrderPages {
		if page, ok := from.resident(n); ok {
			copies.SetPage(n, page)
		}
	}
	return copies
}
