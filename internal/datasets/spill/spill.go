// Package spill keeps and sorts more entries than fit into memory. An entry is a key and a value.
//
// The excess is compressed into temporary files. They are unlinked at once, so that they disappear
// with the process, even after a crash: the entries have personal data.
package spill

import (
	"encoding/binary"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync"

	"github.com/klauspost/compress/s2"
)

// Store holds the full blocks of some lists. It is safe for concurrent use.
type Store struct {
	dir string

	mu sync.Mutex
	// free is the number of bytes that further blocks may take in memory.
	free   int64
	file   *os.File
	size   int64 // of the file
	packed []byte
}

// NewStore returns a store that keeps up to memory bytes of blocks in memory, and the others in a
// file in dir; empty means os.TempDir. The caller must close it.
func NewStore(dir string, memory int64) *Store { return &Store{dir: dir, free: memory} }

// block is a sequence of whole entries.
type block struct {
	data []byte // nil if the block is in the file
	at   int64
	size int // in the file
}

// put stores a block. It retains data if the result has it.
func (s *Store) put(data []byte) (block, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if size := int64(cap(data)); size <= s.free {
		s.free -= size
		return block{data: data}, nil
	}
	if s.file == nil {
		f, err := os.CreateTemp(s.dir, "footfall-")
		if err != nil {
			return block{}, fmt.Errorf("temporary file: %w", err)
		}
		s.file = f
		if err := os.Remove(f.Name()); err != nil {
			return block{}, fmt.Errorf("temporary file: %w", err)
		}
	}
	s.packed = s2.Encode(s.packed[:cap(s.packed)], data)
	b := block{at: s.size, size: len(s.packed)}
	if _, err := s.file.WriteAt(s.packed, b.at); err != nil {
		return block{}, fmt.Errorf("data that do not fit into memory need space in %s: %w", filepath.Dir(s.file.Name()), err)
	}
	s.size += int64(b.size)
	return b, nil
}

// appendBlock appends the entries of a block to a buffer.
func (s *Store) appendBlock(to []byte, b block) ([]byte, error) {
	if b.data != nil {
		return append(to, b.data...), nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.packed = slices.Grow(s.packed[:0], b.size)[:b.size]
	_, err := s.file.ReadAt(s.packed, b.at)
	size := 0
	if err == nil {
		size, err = s2.DecodedLen(s.packed)
	}
	if err == nil {
		to = slices.Grow(to, size)
		_, err = s2.Decode(to[len(to):len(to)+size], s.packed)
	}
	if err != nil {
		return nil, fmt.Errorf("temporary file: %w", err)
	}
	return to[:len(to)+size], nil
}

// Written returns the size of the temporary file in bytes.
func (s *Store) Written() int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.size
}

// Close removes the temporary file. The store's lists must not be used afterwards.
func (s *Store) Close() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	file := s.file
	if s.file = nil; file == nil {
		return nil
	}
	return file.Close()
}

// BlockSize is a good size for the blocks of a list, in bytes.
const BlockSize = 64 << 10

// List is a sequence of entries in a store. It is not safe for concurrent use.
type List struct {
	store     *Store
	blockSize int
	blocks    []block
	// last is the block that is being filled.
	last    []byte
	n, size int64
	err     error
}

// NewList returns an empty list, which buffers one block of blockSize bytes outside the store.
func (s *Store) NewList(blockSize int) *List { return &List{store: s, blockSize: blockSize} }

// Len returns the number of entries.
func (l *List) Len() int64 { return l.n }

// Size returns the bytes of all entries, as [List.AppendAll] appends them.
func (l *List) Size() int64 { return l.size }

// Err returns the first error of storing a block. Every method that reads the list returns it, too.
func (l *List) Err() error { return l.err }

// Add appends a copy of an entry.
func (l *List) Add(key, value []byte) {
	if size := len(key) + len(value) + 2*binary.MaxVarintLen32; size > cap(l.last)-len(l.last) {
		l.makeRoom(size)
	}
	before := len(l.last)
	l.last = appendEntry(l.last, key, value)
	l.n, l.size = l.n+1, l.size+int64(len(l.last)-before)
}

// smallList is the size up to which a list does without a whole block, in bytes.
const smallList = 2 << 10

// makeRoom prepares the last block for an entry of at most size bytes.
func (l *List) makeRoom(size int) {
	if len(l.last)+size > l.blockSize {
		l.flush()
	}
	if cap(l.last) < l.blockSize && l.size > smallList {
		l.last = append(make([]byte, 0, l.blockSize), l.last...)
	}
}

func (l *List) flush() {
	if len(l.last) > 0 && l.err == nil {
		var b block
		b, l.err = l.store.put(l.last)
		if l.blocks = append(l.blocks, b); b.data != nil {
			l.last = nil
		}
	}
	l.last = l.last[:0]
}

// Take moves the entries of another list of the same store to the end of this one, without copying.
func (l *List) Take(other *List) {
	l.flush()
	if l.err == nil {
		l.err = other.err
	}
	l.blocks, l.last, l.n, l.size = append(l.blocks, other.blocks...), other.last, l.n+other.n, l.size+other.size
	*other = List{store: other.store, blockSize: other.blockSize}
}

// Clear empties the list, and returns its memory to the store.
func (l *List) Clear() {
	l.store.mu.Lock()
	defer l.store.mu.Unlock()
	for _, b := range l.blocks {
		l.store.free += int64(cap(b.data))
	}
	*l = List{store: l.store, blockSize: l.blockSize}
}

// AppendAll appends all entries to a buffer, from which [Cut] takes them.
func (l *List) AppendAll(to []byte) ([]byte, error) {
	to, err := slices.Grow(to, int(l.size)), l.err
	for i := 0; i < len(l.blocks) && err == nil; i++ {
		to, err = l.store.appendBlock(to, l.blocks[i])
	}
	return append(to, l.last...), err
}

// Each calls visit with every entry, which is valid until visit returns and must not be changed.
func (l *List) Each(visit func(key, value []byte) error) error {
	r := reader{list: l}
	for r.next() {
		if err := visit(r.key, r.value); err != nil {
			return err
		}
	}
	return r.err
}

// reader reads the entries of a list.
type reader struct {
	list       *List
	key, value []byte
	err        error
	// block is the index of the next block, and rest has the unread entries of the current one.
	block        int
	rest, buffer []byte
}

// next reads an entry. It returns false at the end, and after an error.
func (r *reader) next() bool {
	for l := r.list; len(r.rest) == 0; r.block++ {
		switch {
		case l.err != nil || r.block > len(l.blocks):
			r.err = l.err
			return false
		case r.block == len(l.blocks):
			r.rest = l.last
		case l.blocks[r.block].data != nil:
			r.rest = l.blocks[r.block].data
		default:
			if r.buffer, r.err = l.store.appendBlock(r.buffer[:0], l.blocks[r.block]); r.err != nil {
				return false
			}
			r.rest = r.buffer
		}
	}
	r.key, r.value, r.rest = Cut(r.rest)
	return true
}

func appendEntry(b, key, value []byte) []byte {
	b = binary.AppendUvarint(b, uint64(len(key)))
	b = binary.AppendUvarint(b, uint64(len(value)))
	return append(append(b, key...), value...)
}

// Cut returns the first of some encoded entries, and the others.
func Cut(entries []byte) (key, value, rest []byte) {
	keySize, n, valueSize, m := uint64(entries[0]), 1, uint64(entries[1]), 1
	if keySize|valueSize >= 0x80 {
		keySize, n = binary.Uvarint(entries)
		valueSize, m = binary.Uvarint(entries[n:])
	}
	from := n + m + int(keySize)
	to := from + int(valueSize)
	return entries[n+m : from : from], entries[from:to:to], entries[to:]
}
