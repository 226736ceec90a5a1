package catalogue

import (
	"encoding/binary"
	"iter"
	"math/bits"
	"sort"
	"strings"

	"github.com/cespare/xxhash/v2"
)

// entry is a product, or the deletion of the product with its ID.
type entry struct {
	Product
	deleted bool
}

// run holds records in order of ID. It has three pointers whatever its length, so that a million
// products cost the garbage collector nothing.
type run struct {
	data   string
	starts []uint32 // the offset of each record in data
	// index is a hash table with linear probing, because rules look up every line item. An element
	// is the offset of a record plus 1, or 0 if it is free.
	index []uint32
}

func newRun(data string, starts []uint32) run {
	r := run{data, starts, make([]uint32, 2<<bits.Len(uint(len(starts))))}
	mask := uint64(len(r.index) - 1)
	for i, start := range starts {
		at := xxhash.Sum64String(r.record(i).id())
		for r.index[at&mask] != 0 {
			at++
		}
		r.index[at&mask] = start + 1
	}
	return r
}

// find returns the record with an ID and its hash, followed by the rest of the data; "" if there is
// none.
func (r *run) find(id string, hash uint64) record {
	for mask := uint64(len(r.index) - 1); r.index[hash&mask] != 0; hash++ {
		if found := record(r.data[r.index[hash&mask]-1:]); found.id() == id {
			return found
		}
	}
	return ""
}

func (r *run) len() int { return len(r.starts) }

func (r *run) record(i int) record {
	if i+1 == len(r.starts) {
		return record(r.data[r.starts[i]:])
	}
	return record(r.data[r.starts[i]:r.starts[i+1]])
}

// search returns the index of the first record whose ID is not less than id.
func (r *run) search(id string) int {
	return sort.Search(r.len(), func(i int) bool { return r.record(i).id() >= id })
}

// record is an encoded entry: a byte of flags, then ID, name, department, category and brand. Each
// text follows its length in two bytes, little endian.
type record string

// The flags of a record.
const (
	flagDeleted = 1 << iota
	flagExcluded
)

func (r record) deleted() bool { return r[0]&flagDeleted != 0 }

func (r record) id() string {
	id, _ := cutText(string(r[1:]))
	return id
}

func (r record) product() (p Product) {
	p.ExcludeFromRecommendations = r[0]&flagExcluded != 0
	rest := string(r[1:])
	p.ID, rest = cutText(rest)
	p.Name, rest = cutText(rest)
	p.Department, rest = cutText(rest)
	p.Category, rest = cutText(rest)
	p.Brand, _ = cutText(rest)
	return p
}

func cutText(s string) (text, rest string) {
	end := 2 + int(s[0]) + int(s[1])<<8
	return s[2:end], s[end:]
}

// runBuilder builds a run from entries in order of ID.
type runBuilder struct {
	data   []byte
	starts []uint32
}

func (b *runBuilder) add(e *entry) {
	var flags byte
	if e.deleted {
		flags |= flagDeleted
	}
	if e.ExcludeFromRecommendations {
		flags |= flagExcluded
	}
	b.starts = append(b.starts, uint32(len(b.data)))
	b.data = append(b.data, flags)
	for _, text := range [...]string{e.ID, e.Name, e.Department, e.Category, e.Brand} {
		b.data = append(binary.LittleEndian.AppendUint16(b.data, uint16(len(text))), text...)
	}
}

func (b *runBuilder) run() run { return newRun(string(b.data), b.starts) }

// records yields the newest record of each ID in some runs, in order, beginning at an ID.
func records(runs []run, from string) iter.Seq[record] {
	return func(yield func(record) bool) {
		next := make([]int, len(runs))
		for i, r := range runs {
			next[i] = r.search(from)
		}
		for {
			var first record
			for i := range runs {
				if r := &runs[i]; next[i] < r.len() && (first == "" || r.record(next[i]).id() <= first.id()) {
					first = r.record(next[i])
				}
			}
			if first == "" || !yield(first) {
				return
			}
			for i := range runs {
				if r := &runs[i]; next[i] < r.len() && r.record(next[i]).id() == first.id() {
					next[i]++
				}
			}
		}
	}
}

// merge returns one run with the newest records of several. With dropDeleted it leaves out
// deletions, which only hide the records of older runs.
func merge(runs []run, dropDeleted bool) run {
	// The first pass finds the exact size, since the run may stay in memory for months.
	var size, count int
	for r := range records(runs, "") {
		if !dropDeleted || !r.deleted() {
			size, count = size+len(r), count+1
		}
	}
	var data strings.Builder
	data.Grow(size)
	starts := make([]uint32, 0, count)
	for r := range records(runs, "") {
		if !dropDeleted || !r.deleted() {
			starts = append(starts, uint32(data.Len()))
			data.WriteString(string(r))
		}
	}
	return newRun(data.String(), starts)
}
