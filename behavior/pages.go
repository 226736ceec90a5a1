package behavior

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"math/bits"
	"slices"
	"strconv"
	"strings"
)

// When the items of a record exceed maxItemBytes, they move to a page: a record of its own, beside
// the customer's. They stay in that page, so it is only written again if one of them changes.
//
// An index finds the pages of an event, an order number or a day. It is a linear hash table
// (Litwin, 1980) whose buckets are pages, too. So a new order reads one bucket, however long the
// history is. Entries are never removed: readers check the items that they find.

// PageReader reads the pages of one customer.
type PageReader interface {
	// Page returns a page, nil if it does not exist. It is valid until that page is set.
	Page(n int) Record
}

// Pages reads and writes the pages of one customer.
type Pages interface {
	PageReader
	// SetPage stores a copy of a page. An empty page is deleted.
	SetPage(n int, page Record)
}

// PageMap has pages in memory. It implements [Pages].
type PageMap map[int]Record

// Page implements [PageReader].
func (m PageMap) Page(n int) Record { return m[n] }

// SetPage implements [Pages].
func (m PageMap) SetPage(n int, page Record) {
	if len(page) == 0 {
		delete(m, n)
		return
	}
	m[n] = append(Record(nil), page...)
}

const (
	maxItemBytes = 4 << 10
	// bucketEntries is the mean number of entries at which the index gets another bucket. An entry
	// is a key and the number of a page, four bytes each.
	bucketEntries  = 96
	indexEntrySize = 8
	// pageMark separates the customer's ID from the number of a page. No customer's ID has it.
	pageMark = "\x1f"
)

// fillsPage reports whether items of a size have to move to a page.
func (e *Env) fillsPage(size int) bool {
	return e.Pages != nil && size > cmp.Or(e.pageBytes, maxItemBytes)
}

// pageCounts describes the pages of a customer.
type pageCounts struct{ pages, buckets, entries uint32 }

func (r Record) pageCounts() pageCounts {
	part := r.part(partPages)
	return part.pageCounts()
}

func (r *reader) pageCounts() pageCounts {
	if !r.more() {
		return pageCounts{}
	}
	return pageCounts{uint32(r.number(4)), uint32(r.number(4)), uint32(r.number(4))}
}

// PageStep is the distance between the numbers of two pages with orders. Buckets lie between them.
const PageStep = 2

func itemPage(n uint32) int   { return PageStep * int(n) }
func bucketPage(n uint32) int { return PageStep*int(n) + 1 }

// bucketOf returns the bucket of a key. The customer must have pages.
func (c pageCounts) bucketOf(key indexKey) uint32 {
	half := uint32(1) << (bits.Len32(c.buckets|1) - 1)
	n := uint32(key) & (2*half - 1)
	if n >= c.buckets {
		n -= half
	}
	return n
}

// indexKey is a key of the index. The keys of one ID differ only in their highest bits, so they
// share a bucket.
type indexKey uint32

// The relations between a key and the items that it finds.
const (
	keyOrder   = iota // the order with this ID
	keyRefund         // the refund with this ID
	keyNumber         // the orders with this number, unless it is their ID
	keyRefunds        // the refunds that name this number
	keyDay            // the orders of this day
)

const relationBits = 3

func indexKeyOf(relation int, id uint64) indexKey {
	return indexKey(uint32(id) ^ uint32(relation)<<(32-relationBits))
}

func itemKey(kind Kind, id uint64) indexKey { return indexKeyOf(bit(kind == Refund, keyRefund), id) }

func dayKey(day int32) indexKey { return indexKeyOf(keyDay, mix(uint64(day)+1)) }

// indexKeys appends the keys under which the index lists an item.
func (it *item) indexKeys(keys []indexKey) []indexKey {
	keys = append(keys, itemKey(it.kind, it.id))
	if it.isLive(Refund) && it.version().number != 0 {
		return append(keys, indexKeyOf(keyRefunds, it.version().number))
	}
	if !it.isLive(Purchase) {
		return keys
	}
	if number := it.version().number; number != it.id {
		keys = append(keys, indexKeyOf(keyNumber, number))
	}
	return append(keys, dayKey(it.version().at.day()))
}

// pagesWith yields the pages that a bucket lists under a key.
func pagesWith(bucket []byte, key indexKey) func(yield func(uint32) bool) {
	return func(yield func(uint32) bool) {
		for ; len(bucket) >= indexEntrySize; bucket = bucket[indexEntrySize:] {
			if entry := binary.LittleEndian.Uint64(bucket); indexKey(entry) == key && !yield(uint32(entry>>32)) {
				return
			}
		}
	}
}

// hasKeyOf reports whether a bucket may have a key of an ID, whatever its relation.
func hasKeyOf(bucket []byte, id uint64) bool {
	for { // it searches for the third byte: the first ones select the bucket, the fourth has the relation
		i := bytes.IndexByte(bucket, byte(id>>16))
		if i < 0 {
			return false
		}
		entry := bucket[i-i%indexEntrySize:]
		if (binary.LittleEndian.Uint32(entry)^uint32(id))<<relationBits == 0 {
			return true
		}
		bucket = entry[indexEntrySize:]
	}
}

// newPage returns a page with a copy of its content.
func newPage(flags int, content []byte) Record {
	page := Record(slices.Concat(emptyHeader[:], content))
	page.head().setU8(hFlags, flagPage|flags)
	return page
}

// PageID returns the ID under which a page is stored. It sorts directly after the customer's ID.
func PageID(customer string, n int) string { return string(AppendPageID(nil, customer, n)) }

// AppendPageID appends a [PageID].
func AppendPageID(b []byte, customer string, n int) []byte {
	return strconv.AppendInt(append(append(b, customer...), pageMark...), int64(n), 10)
}

// PageOwner returns the customer to whom a stored ID belongs: itself, or a page's owner.
func PageOwner(id string) string {
	owner, _, _ := strings.Cut(id, pageMark)
	return owner
}

// Paged reports whether the customer has pages.
func (r Record) Paged() bool { return r.pageCounts().pages > 0 }

// IsPage reports whether the record is a page, not a customer.
func (r Record) IsPage() bool { return r.hasFlag(flagPage) }

// OrderPages yields the numbers of the pages that have the customer's orders and refunds.
func (r Record) OrderPages(yield func(int) bool) {
	for n := range r.pageCounts().pages {
		if !yield(itemPage(n)) {
			return
		}
	}
}

// PagesFor calls want with the pages that an event reads first. For a new order, these are all the
// pages that it reads.
func (r Record) PagesFor(ev *Event, want func(n int)) {
	c := r.pageCounts()
	if c.pages == 0 || ev.itemKind() == 0 {
		return
	}
	want(bucketPage(c.bucketOf(indexKey(ev.ID))))
	if ev.Order != 0 {
		want(bucketPage(c.bucketOf(indexKey(ev.Order))))
	}
}
