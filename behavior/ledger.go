package behavior

import (
	"encoding/binary"
	"maps"
	"slices"
)

// ledger is one change of a customer's order history. It decodes the pages that it needs, and
// commit writes the changed ones.
type ledger struct {
	person *person
	env    *Env

	// head has the items of the record. pages has the decoded pages, buckets the changed buckets.
	head    *segment
	pages   map[uint32]*segment
	buckets map[uint32][]byte
	// touched are the items that may have changed.
	touched []*item

	summary *summary
}

// segment has the decoded items of the record or of a page.
type segment struct {
	page    uint32
	items   []*item
	changed bool
}

func (e *Env) openLedger(p *person) *ledger {
	return &ledger{person: p, env: e, head: decodeSegment(p.items)}
}

func decodeSegment(b []byte) *segment {
	n := 0
	for r := (reader{b: b}); r.more(); n++ {
		r.bytes()
	}
	s, items, versions := &segment{items: make([]*item, n, n+1)}, make([]item, n), make([]version, n)
	r := reader{b: b}
	for i := range items {
		it := &items[i]
		if it.versions = versions[i : i : i+1]; !it.decode(r.bytes()) {
			panic("behavior: an order became invalid") // Load checks records from outside
		}
		it.segment, s.items[i] = s, it
	}
	return s
}

func (s *segment) encode(b []byte) []byte {
	for _, it := range s.items {
		if len(it.versions) > 0 {
			b = appendItem(b, it)
		}
	}
	return b
}

// readPage returns the content of a page that must exist.
func (e *Env) readPage(n int) []byte {
	var page Record
	if e.Pages != nil {
		page = e.Pages.Page(n)
	}
	if !page.IsPage() {
		panic("behavior: a page of the order history is missing")
	}
	return page.items()
}

func (l *ledger) page(n uint32) *segment {
	s := l.pages[n]
	if s == nil {
		if l.pages == nil {
			l.pages = map[uint32]*segment{}
		}
		s = decodeSegment(l.env.readPage(itemPage(n)))
		s.page, l.pages[n] = n, s
	}
	return s
}

func (l *ledger) bucket(n uint32) []byte {
	if b, ok := l.buckets[n]; ok {
		return b
	}
	return slices.Clip(l.env.readPage(bucketPage(n)))
}

// find returns the items for which match is true. Items in pages must have one of the keys.
func (l *ledger) find(match func(*item) bool, keys ...indexKey) (found []*item) {
	add := func(items []*item) {
		for _, it := range items {
			if match(it) {
				found = append(found, it)
			}
		}
	}
	add(l.head.items)
	c := l.person.pageCounts
	if c.pages == 0 {
		return found
	}
	var pages []uint32
	for _, key := range keys {
		pages = slices.AppendSeq(pages, pagesWith(l.bucket(c.bucketOf(key)), key))
	}
	for n, s := range l.pages {
		if s.changed { // the index learns of changes in commit
			pages = append(pages, n)
		}
	}
	slices.Sort(pages)
	for _, n := range slices.Compact(pages) {
		add(l.page(n).items)
	}
	return found
}

// all returns all items.
func (l *ledger) all() (items []*item) {
	for n := range l.person.pageCounts.pages {
		items = append(items, l.page(n).items...)
	}
	return append(items, l.head.items...)
}

// item returns an order or a refund. It adds one without versions if there is none.
func (l *ledger) item(kind Kind, id uint64) *item {
	if found := l.find(func(it *item) bool { return it.id == id && it.kind == kind }, itemKey(kind, id)); len(found) > 0 {
		return found[0]
	}
	return l.newItem(kind, id)
}

func (l *ledger) newItem(kind Kind, id uint64) *item {
	it := &item{id: id, kind: kind, segment: l.head}
	l.head.items = append(l.head.items, it)
	return it
}

// touch must be called before an item changes.
func (l *ledger) touch(it *item) {
	if it.touched {
		return
	}
	it.touched, it.stored = true, it.effect()
	it.summed = it.stored
	if len(it.versions) > 0 {
		r := reader{b: it.version().content}
		it.eventID = r.text()
	}
	l.touched = append(l.touched, it)
}

// apply applies a purchase, a refund, or a void of one.
func (l *ledger) apply(ev *Event, at stamp) Outcome {
	it := l.item(ev.itemKind(), ev.ID)
	l.touch(it)
	var numbers []uint64
	if it.stored.live {
		numbers = append(numbers, it.version().number)
	}
	out, changed := it.add(versionOf(ev, at, nil))
	if !changed {
		return out
	}
	it.segment.changed = true
	it.settlement = settlement{}
	if !it.version().void {
		numbers = append(numbers, it.version().number)
	}
	l.settle(it, slices.Compact(numbers))
	l.commit(it)
	if out != Repeated && it.isLive(Refund) && !it.matched {
		return Held
	}
	return out
}

// retract removes the versions of an import, and reports whether there were any.
func (l *ledger) retract(source uint64) (found bool) {
	imported := func(v version) bool { return v.source == source }
	for _, it := range l.all() {
		if slices.ContainsFunc(it.versions, imported) {
			l.touch(it)
			it.setVersions(slices.DeleteFunc(it.versions, imported))
			it.segment.changed, found = true, true
		}
	}
	if found {
		l.settleAll()
		l.commit(nil)
	}
	return found
}

// merge adds the versions that another ID has of its items, if they are dated after a time.
func (l *ledger) merge(other History, after int64) {
	var own map[indexKey][]*item
	other.eachItem(func(from *item, _ []byte) bool {
		versions := slices.DeleteFunc(slices.Clone(from.versions), func(v version) bool { return v.at.time() <= after })
		if len(versions) == 0 {
			return true
		}
		if own == nil {
			own = map[indexKey][]*item{}
			for _, it := range l.all() {
				own[itemKey(it.kind, it.id)] = append(own[itemKey(it.kind, it.id)], it)
			}
		}
		var it *item
		for _, candidate := range own[itemKey(from.kind, from.id)] {
			if candidate.id == from.id && candidate.kind == from.kind {
				it = candidate
			}
		}
		if it == nil {
			it = l.newItem(from.kind, from.id)
		}
		l.touch(it)
		it.setVersions(mergeVersions(it.versions, versions))
		it.segment.changed = true
		return true
	})
	if own != nil {
		l.settleAll()
		l.commit(nil)
	}
}

// clear reports all items as removed, and deletes the pages.
func (l *ledger) clear() {
	if l.env.Changes != nil {
		for _, it := range l.all() {
			l.touch(it)
			it.versions = nil
		}
		l.env.Changes.add(l.touched, nil)
	}
	l.deletePages()
}

func (l *ledger) deletePages() {
	c := l.person.pageCounts
	for n := range c.pages {
		l.env.Pages.SetPage(itemPage(n), nil)
	}
	for n := range c.buckets {
		l.env.Pages.SetPage(bucketPage(n), nil)
	}
	l.person.pageCounts = pageCounts{}
}

// commit reports the changes, and writes the changed items to the person and to the pages. own is
// the item of the event, if there is one.
func (l *ledger) commit(own *item) {
	p := l.person
	p.dirty++
	l.env.Changes.add(l.touched, own)
	if l.summary != nil {
		l.summary.encode(p)
	}
	for _, it := range l.touched {
		if it.segment.changed = it.segment.changed || it.effect() != it.stored; it.segment != l.head && it.segment.changed {
			l.index(it, it.segment.page)
		}
	}
	// Items point into their pages, so all are encoded before the first page is set.
	changed := PageMap{}
	for n, s := range l.pages {
		if s.changed {
			changed[itemPage(n)] = s.encode(newPage(0, nil))
		}
	}
	l.encodeHead(changed)
	if p.header.i64(hLastItem) == 0 && p.pageCounts.pages > 0 && !slices.ContainsFunc(l.all(), func(it *item) bool { return len(it.versions) > 0 }) {
		l.deletePages() // everything was retracted
		return
	}
	l.setPages(changed)
}

// setPages writes the changed pages and buckets.
func (l *ledger) setPages(changed PageMap) {
	for n, b := range l.buckets {
		changed[bucketPage(n)] = newPage(flagIndex, b)
	}
	for _, n := range slices.Sorted(maps.Keys(changed)) {
		l.env.Pages.SetPage(n, changed[n])
	}
}

// encodeHead encodes the items of the record. Whenever they exceed maxItemBytes, they become a new
// page in changed.
func (l *ledger) encodeHead(changed PageMap) {
	b := make([]byte, 0, len(l.person.items)+256)
	for _, it := range l.head.items {
		if len(it.versions) > 0 {
			b = appendItem(b, it)
		}
		if l.env.fillsPage(len(b)) {
			l.addPage(b, changed)
			b = b[:0]
		}
	}
	l.person.items = b
}

// addPage adds a new page with encoded items to changed, and lists them in the index.
func (l *ledger) addPage(items []byte, changed PageMap) {
	c := &l.person.pageCounts
	n := c.pages
	if c.pages++; n == 0 {
		c.buckets = 1
		l.setBucket(0, nil)
	}
	changed[itemPage(n)] = newPage(0, items)
	var it item
	keys := make([]indexKey, 0, len(items)/16)
	for r := (reader{b: items}); r.more(); {
		it.decode(r.bytes())
		keys = it.indexKeys(keys)
	}
	slices.Sort(keys)
	for _, key := range slices.Compact(keys) {
		l.addEntry(key, n)
	}
}

func (l *ledger) setBucket(n uint32, b []byte) {
	if l.buckets == nil {
		l.buckets = map[uint32][]byte{}
	}
	l.buckets[n] = b
}

// index lists an item of a page under its keys.
func (l *ledger) index(it *item, page uint32) {
	var memory [3]indexKey
	for _, key := range it.indexKeys(memory[:0]) {
		if !slices.Contains(slices.Collect(pagesWith(l.bucket(l.person.pageCounts.bucketOf(key)), key)), page) {
			l.addEntry(key, page)
		}
	}
}

func (l *ledger) addEntry(key indexKey, page uint32) {
	c := &l.person.pageCounts
	n := c.bucketOf(key)
	l.setBucket(n, binary.LittleEndian.AppendUint64(l.bucket(n), uint64(page)<<32|uint64(key)))
	if c.entries++; c.entries > bucketEntries*c.buckets {
		l.splitBucket()
	}
}

// splitBucket adds a bucket, and moves its entries to it.
func (l *ledger) splitBucket() {
	c := &l.person.pageCounts
	added := c.buckets
	from := c.bucketOf(indexKey(added))
	c.buckets++
	var kept, moved []byte
	for entry := range slices.Chunk(l.bucket(from), indexEntrySize) {
		if c.bucketOf(indexKey(binary.LittleEndian.Uint32(entry))) == added {
			moved = append(moved, entry...)
		} else {
			kept = append(kept, entry...)
		}
	}
	l.setBucket(from, kept)
	l.setBucket(added, moved)
}
