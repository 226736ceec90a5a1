package spill

import (
	"bytes"
	"cmp"
	"container/heap"
	"encoding/binary"
	"math"
	"slices"
)

// Sorter sorts entries by the bytes of their keys, with an external merge sort. Entries with equal
// keys keep the order of Add. It is not safe for concurrent use.
type Sorter struct {
	store   *Store
	runSize int
	// text has the entries of the current run, which follows the sorted runs.
	text    []byte
	entries []sortEntry
	// shared is the prefix that all keys of the current run have.
	shared []byte
	runs   []*List
	n      int64
}

// sortEntry locates an entry of the current run. prefix has 16 bytes of its key, after the bytes
// that all keys of the run share, so that most comparisons do not read the text.
type sortEntry struct {
	prefix [2]uint64
	at     int
}

const sortEntrySize = 24

// NewSorter returns a sorter that sorts runs of runSize bytes in memory, and keeps them in a file
// in dir; empty means os.TempDir. The caller must close it.
func NewSorter(dir string, runSize int) *Sorter {
	return &Sorter{store: NewStore(dir, 0), runSize: runSize}
}

// Len returns the number of entries.
func (s *Sorter) Len() int64 { return s.n }

// Add adds a copy of an entry. It must not be called after Each.
func (s *Sorter) Add(key, value []byte) error {
	size := len(key) + len(value) + 2*binary.MaxVarintLen32
	if len(s.text)+size+len(s.entries)*sortEntrySize > s.runSize && len(s.entries) > 0 {
		if err := s.endRun(); err != nil {
			return err
		}
	}
	if n := len(s.text); n+size > cap(s.text) { // append would grow it in many small steps
		s.text = append(make([]byte, 0, max(n+size, min(max(32*n, s.runSize>>10), s.runSize))), s.text...)
	}
	if n := len(s.entries); n == cap(s.entries) {
		s.entries = slices.Grow(s.entries, n)
	}
	if len(s.entries) == 0 {
		s.shared = append(s.shared[:0], key...)
	}
	for !bytes.HasPrefix(key, s.shared) {
		s.shared = s.shared[:len(s.shared)-1]
	}
	s.entries = append(s.entries, sortEntry{at: len(s.text)})
	s.text = appendEntry(s.text, key, value)
	s.n++
	return nil
}

func (s *Sorter) keyAt(at int) []byte {
	key, _, _ := Cut(s.text[at:])
	return key
}

// endRun sorts the current run and moves it to the store.
func (s *Sorter) endRun() error {
	for i := range s.entries {
		e := &s.entries[i]
		var prefix [16]byte
		copy(prefix[:], s.keyAt(e.at)[len(s.shared):])
		e.prefix = [2]uint64{binary.BigEndian.Uint64(prefix[:]), binary.BigEndian.Uint64(prefix[8:])}
	}
	s.sort(s.entries, 0)
	run := s.store.NewList(BlockSize)
	// The entries lie all over the text. Locating several at once lets their cache misses overlap.
	var keys, values [32][]byte
	for chunk := range slices.Chunk(s.entries, len(keys)) {
		for i, e := range chunk {
			keys[i], values[i], _ = Cut(s.text[e.at:])
		}
		for i := range chunk {
			run.Add(keys[i], values[i])
		}
	}
	run.flush()
	run.last = nil
	s.runs, s.text, s.entries = append(s.runs, run), s.text[:0], s.entries[:0]
	return run.Err()
}

// minRadix is the number of entries from which distributing them by a byte beats comparing them.
const minRadix = 48

// sort sorts entries whose prefixes begin with the same depth bytes, with an in-place radix sort.
func (s *Sorter) sort(entries []sortEntry, depth int) {
	if len(entries) < minRadix || depth == 16 {
		slices.SortFunc(entries, s.compare)
		return
	}
	word, shift := depth/8, 56-depth%8*8
	var next, ends [256]int
	for i := range entries {
		ends[byte(entries[i].prefix[word]>>shift)]++
	}
	for b := 1; b < len(ends); b++ {
		next[b] = ends[b-1]
		ends[b] += ends[b-1]
	}
	from := 0
	for b, end := range &ends {
		for next[b] < end {
			to := byte(entries[next[b]].prefix[word] >> shift)
			entries[next[b]], entries[next[to]] = entries[next[to]], entries[next[b]]
			next[to]++
		}
		if end-from > 1 {
			s.sort(entries[from:end], depth+1)
		}
		from = end
	}
}

func (s *Sorter) compare(a, b sortEntry) int {
	switch {
	case a.prefix[0] != b.prefix[0]:
		return cmp.Compare(a.prefix[0], b.prefix[0])
	case a.prefix[1] != b.prefix[1]:
		return cmp.Compare(a.prefix[1], b.prefix[1])
	}
	return cmp.Or(bytes.Compare(s.keyAt(a.at), s.keyAt(b.at)), cmp.Compare(a.at, b.at))
}

// Each calls visit with every entry in order. An entry is valid until visit returns, and must not
// be changed. Each may be called several times.
func (s *Sorter) Each(visit func(key, value []byte) error) error {
	if len(s.entries) > 0 {
		s.store.free = math.MaxInt64 // the last run stays in memory
		if err := s.endRun(); err != nil {
			return err
		}
		s.text, s.entries = nil, nil
	}
	var h runHeap
	for i, run := range s.runs {
		if r := (&openRun{reader{list: run}, i}); r.next() {
			heap.Push(&h, r)
		} else if r.err != nil {
			return r.err
		}
	}
	for len(h) > 0 {
		r := h[0]
		switch err := visit(r.key, r.value); {
		case err == nil && r.next():
			heap.Fix(&h, 0)
		case err == nil && r.err == nil:
			heap.Pop(&h)
		default:
			return cmp.Or(err, r.err)
		}
	}
	return nil
}

// Close frees the memory and the temporary file.
func (s *Sorter) Close() error {
	s.text, s.entries, s.runs = nil, nil, nil
	return s.store.Close()
}

// openRun is a run that has more entries. order is its position among the runs.
type openRun struct {
	reader
	order int
}

// runHeap orders runs by their current entries.
type runHeap []*openRun

func (h *runHeap) Len() int { return len(*h) }

func (h *runHeap) Less(i, j int) bool {
	a, b := (*h)[i], (*h)[j]
	order := bytes.Compare(a.key, b.key)
	return order < 0 || order == 0 && a.order < b.order
}

func (h *runHeap) Swap(i, j int) { (*h)[i], (*h)[j] = (*h)[j], (*h)[i] }
func (h *runHeap) Push(r any)    { *h = append(*h, r.(*openRun)) }

func (h *runHeap) Pop() any {
	last := (*h)[len(*h)-1]
	*h = (*h)[:len(*h)-1]
	return last
}

// AppendInt appends a number to a key, so that the keys sort as the numbers do.
func AppendInt(key []byte, n int64) []byte {
	return binary.BigEndian.AppendUint64(key, uint64(n)^1<<63)
}

// Int returns the number that [AppendInt] has written at the start of a key.
func Int(key []byte) int64 { return int64(binary.BigEndian.Uint64(key) ^ 1<<63) }
