package behavior

import (
	"strconv"
	"strings"
)

// A "walk-in customer" may have millions of orders. Beyond maxKeys, the keys by which a record
// recognises events that have left it are kept in pages: records of their own, beside the
// customer's. An event needs at most the two pages of its ID and of its order's number. So that
// this is enough, a page has the keys of all events from their arrival on, not only of events that
// have left.

// Pages gives access to the pages of one customer.
type Pages interface {
	// Page returns a page; nil if it has no keys. It is valid until the next call.
	Page(n int) Record
	// ChangePage replaces a page by what do returns, which owns its argument.
	ChangePage(n int, do func(Record) Record)
}

const (
	pageBits = 10
	// PageCount is the number of pages of a customer.
	PageCount = 1 << pageBits
	// maxKeys is the largest number of keys in a record.
	maxKeys = 8192
	// pageMark separates the customer's ID from the number of a page. No customer's ID has it.
	pageMark = "\x1f"
)

// pageOf returns the page of a key. It is the same for the keys that an ID has for different kinds.
func pageOf(key uint64) int { return int(key & (PageCount - 1)) }

// PageID returns the ID under which a page is stored.
func PageID(customer string, n int) string { return customer + pageMark + strconv.Itoa(n) }

// Paged reports whether the customer has pages.
func (r Record) Paged() bool { return len(r) > 0 && r.head().u8(hFlags)&flagPaged != 0 }

// IsPage reports whether the record is a page, not a customer.
func (r Record) IsPage() bool { return len(r) > 0 && r.head().u8(hFlags)&flagPage != 0 }

// PageOwner returns the customer to whom a stored ID belongs: itself, or a page's owner.
func PageOwner(id string) string {
	owner, _, _ := strings.Cut(id, pageMark)
	return owner
}

// PagesOf returns the pages that an event needs, if the customer has pages.
func PagesOf(ev *Event) (first, second int) {
	if ev.Order == 0 {
		return pageOf(ev.ID), pageOf(ev.ID)
	}
	return pageOf(ev.ID), pageOf(ev.Order)
}

func (r Record) pageKeys() []byte {
	if len(r) == 0 {
		return nil
	}
	_, keys, _ := r.left()
	return keys
}

// fillPages adds the keys of an event to the pages. Once a record has too many keys, it moves all
// of them there.
func (p *person) fillPages(ev *Event, out Outcome) {
	if p.pages == nil {
		return
	}
	if !p.paged {
		if len(p.keys) <= maxKeys*keySize {
			return
		}
		p.movePages()
		return
	}
	if out == Repeated || out == TooLate {
		return
	}
	addToPages(p.pages, ev)
}

// addToPages adds the keys of an event.
func addToPages(pages Pages, ev *Event) {
	switch ev.Kind {
	case Purchase:
		addToPage(pages, keyOf(Purchase, ev.ID), shortDigest(ev.Digest))
		if ev.Order != 0 {
			addToPage(pages, keyOf(orderNumber, ev.Order), 0)
		}
	case Refund:
		addToPage(pages, keyOf(Refund, ev.ID), shortDigest(ev.Digest))
	case Void:
		addToPage(pages, keyOf(ev.Voids, ev.ID), 0)
	default: // other events leave no keys
	}
}

func (p *person) movePages() {
	p.eachKey(func(key uint64, digest byte) { addToPage(p.pages, key, digest) })
	p.keys, p.paged = nil, true
	p.dirty++
}

// mergePages adds the keys of another record. A key that is there keeps its digest, unless the
// other record has corrected the event.
func (p *person) mergePages(q *person) {
	q.eachKey(func(key uint64, digest byte) {
		if e := p.find(key); e != nil {
			addToPage(p.pages, key, shortDigest(e.digest))
		} else if _, known := p.leftKey(key); !known {
			addToPage(p.pages, key, digest)
		}
	})
}

// eachKey calls do with the keys that a page would have of the record: the keys of events that have
// left it, or may leave it.
func (p *person) eachKey(do func(key uint64, digest byte)) {
	for keys := p.keys; len(keys) > 0; keys = keys[keySize:] {
		do(leftKeyOf(keys))
	}
	for i := range p.orders {
		if o := &p.orders[i]; !o.busy {
			do(o.key, shortDigest(o.digest))
			if o.number != rekey(o.key, Purchase, orderNumber) {
				do(o.number, 0)
			}
		}
	}
	for i := range p.refunds {
		do(p.refunds[i].key, shortDigest(p.refunds[i].digest))
	}
	for i := range p.voids {
		do(p.voids[i].key, 0)
	}
}

// addToPage adds a key to its page, or replaces its digest.
func addToPage(pages Pages, key uint64, digest byte) {
	pages.ChangePage(pageOf(key), func(r Record) Record {
		if len(r) == 0 {
			q := decoded(nil)
			defer q.release()
			q.page = true
			r = q.store(r).openLeft()
		}
		at, known := findKey(r.pageKeys(), key)
		at += r.head().leftAt() + headerSize
		if !known {
			r = r.open(at, keySize)
			h := r.head()
			h.setU32(hLeftBytes, h.u32(hLeftBytes)+keySize)
			l, _, _ := r.left()
			l.setU32(lKeys, l.u32(lKeys)+1)
		}
		putLeftKey(r[at:], key, digest)
		return r
	})
}
