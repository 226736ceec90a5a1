package tables

import (
	"bufio"
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"github.com/cespare/xxhash/v2"
)

// GroupOptions limit the resources of Groups.
type GroupOptions struct {
	// Memory is how many bytes Groups uses, by default 256 MiB. The excess spills to a temporary
	// file.
	Memory int64
	// Dir is the directory of the temporary file, by default os.TempDir.
	Dir string
}

const (
	defaultMemory = 256 << 20
	partitionBits = 8
	maxLevel      = 3
)

// Groups collects lines by key, in bounded memory. Add distributes the lines to partitions by the
// hash of their keys; Each reads one partition after the other. A partition is a list of chunks, in
// memory or in the temporary file.
type Groups struct {
	options    GroupOptions
	level      int // of a partition of a partition that does not fit into memory
	partitions [1 << partitionBits]partition
	chunkSize  int
	used       int64    // bytes of chunks in memory
	free       [][]byte // chunks that can be used again
	file       *os.File
	fileSize   int64
	scratch    []byte
}

type partition struct {
	chunks []chunk
	last   []byte // the chunk that is being filled
	size   int64
}

type chunk struct {
	data []byte // nil if the chunk is in the file
	at   int64
	size int
}

// NewGroups returns an empty Groups. Close it.
func NewGroups(o GroupOptions) *Groups {
	if o.Memory <= 0 {
		o.Memory = defaultMemory
	}
	return &Groups{options: o, chunkSize: int(min(max(o.Memory>>(partitionBits+3), 512), 64<<10))}
}

// Add copies a line into the group of its key.
func (g *Groups) Add(key, line []byte) error {
	p := &g.partitions[uint8(xxhash.Sum64(key)>>(g.level*partitionBits))]
	size := len(key) + len(line) + 2*binary.MaxVarintLen32
	if size <= cap(p.last)-len(p.last) {
		before := len(p.last)
		p.last = appendLine(p.last, key, line)
		p.size += int64(len(p.last) - before)
		return nil
	}
	g.scratch = appendLine(g.scratch[:0], key, line)
	p.size += int64(len(g.scratch))
	for rest := g.scratch; len(rest) > 0; {
		if len(p.last) == cap(p.last) {
			if err := g.newChunk(p); err != nil {
				return err
			}
		}
		n := min(len(rest), cap(p.last)-len(p.last))
		p.last = append(p.last, rest[:n]...)
		rest = rest[n:]
	}
	return nil
}

func appendLine(b, key, line []byte) []byte {
	b = binary.AppendUvarint(b, uint64(len(key)))
	b = binary.AppendUvarint(b, uint64(len(line)))
	return append(append(b, key...), line...)
}

// newChunk gives a partition an empty last chunk. If the chunks use half of the memory, it writes
// the full ones to the file.
func (g *Groups) newChunk(p *partition) error {
	if len(p.last) > 0 {
		p.chunks = append(p.chunks, chunk{data: p.last, size: len(p.last)})
		p.last = nil
	}
	if g.used >= g.options.Memory/2 {
		if err := g.spill(); err != nil {
			return err
		}
	}
	if n := len(g.free); n > 0 {
		p.last, g.free = g.free[n-1], g.free[:n-1]
	} else {
		p.last = make([]byte, 0, g.chunkSize)
	}
	g.used += int64(g.chunkSize)
	return nil
}

func (g *Groups) spill() error {
	if g.file == nil {
		f, err := os.CreateTemp(g.options.Dir, "footfall-lines-")
		if err != nil {
			return err
		}
		g.file = f
		// An unlinked file disappears with the process, even after a crash.
		if err := os.Remove(f.Name()); err != nil {
			return err
		}
	}
	for i := range g.partitions {
		chunks := g.partitions[i].chunks
		for j := len(chunks) - 1; j >= 0 && chunks[j].data != nil; j-- {
			c := &chunks[j]
			if _, err := g.file.WriteAt(c.data, g.fileSize); err != nil {
				return fmt.Errorf("lines that do not fit into memory need space in %s: %w", filepath.Dir(g.file.Name()), err)
			}
			g.free = append(g.free, c.data[:0])
			c.data, c.at = nil, g.fileSize
			g.fileSize += int64(c.size)
			g.used -= int64(g.chunkSize)
		}
	}
	return nil
}

// Each calls each once for every key, with all its lines in the order of Add. The order of the keys
// depends only on the lines. Key and lines are valid until each returns. Call it once, after the
// last Add.
func (g *Groups) Each(ctx context.Context, each func(key []byte, lines [][]byte) error) error {
	var ix index
	for i := range g.partitions {
		p := &g.partitions[i]
		if p.size == 0 {
			continue
		}
		if p.size > g.options.Memory/4 {
			if err := g.eachOfLarge(ctx, p, each); err != nil {
				return err
			}
			continue
		}
		if int64(cap(ix.text)) < p.size {
			ix.text = make([]byte, p.size+p.size/4)
		}
		ix.text = ix.text[:p.size]
		if _, err := io.ReadFull(g.reader(p), ix.text); err != nil {
			return fmt.Errorf("temporary file: %w", err)
		}
		ix.build()
		if err := ix.each(ctx, each); err != nil {
			return err
		}
	}
	return nil
}

// eachOfLarge splits a partition that does not fit into memory by other bits of the hash.
func (g *Groups) eachOfLarge(ctx context.Context, p *partition, each func(key []byte, lines [][]byte) error) error {
	sub := NewGroups(g.options)
	sub.level = g.level + 1
	defer func() { _ = sub.Close() }()
	in := bufio.NewReaderSize(g.reader(p), 256<<10)
	var text []byte
	for ctx.Err() == nil {
		keySize, err := binary.ReadUvarint(in)
		if errors.Is(err, io.EOF) {
			return sub.Each(ctx, each)
		}
		var lineSize uint64
		if err == nil {
			lineSize, err = binary.ReadUvarint(in)
		}
		if err == nil {
			text = append(text[:0], make([]byte, keySize+lineSize)...)
			_, err = io.ReadFull(in, text)
		}
		if err != nil {
			return fmt.Errorf("temporary file: %w", err)
		}
		if sub.level > maxLevel {
			return fmt.Errorf("%q has more lines than fit into memory: group by a column that has a value for each order", text[:keySize])
		}
		if err := sub.Add(text[:keySize], text[keySize:]); err != nil {
			return err
		}
	}
	return ctx.Err()
}

// reader returns the lines of a partition, and frees each chunk that it has read.
func (g *Groups) reader(p *partition) io.Reader {
	if len(p.last) > 0 {
		p.chunks = append(p.chunks, chunk{data: p.last, size: len(p.last)})
		p.last = nil
	}
	return &chunkReader{file: g.file, chunks: p.chunks}
}

type chunkReader struct {
	file   *os.File
	chunks []chunk
}

func (r *chunkReader) Read(b []byte) (int, error) {
	if len(r.chunks) == 0 {
		return 0, io.EOF
	}
	c := &r.chunks[0]
	n := min(len(b), c.size)
	if c.data != nil {
		copy(b, c.data[:n])
		c.data = c.data[n:]
	} else if _, err := r.file.ReadAt(b[:n], c.at); err != nil {
		return 0, err
	}
	c.at += int64(n)
	if c.size -= n; c.size == 0 {
		*c = chunk{}
		r.chunks = r.chunks[1:]
	}
	return n, nil
}

// Close frees the memory and the temporary file.
func (g *Groups) Close() error {
	file := g.file
	*g = Groups{options: g.options, chunkSize: g.chunkSize}
	if file == nil {
		return nil
	}
	return file.Close()
}

// index finds the lines of each key of a partition. It reuses its buffers for the next partition.
type index struct {
	text  []byte
	lines []indexLine
	keys  []indexKey
	// slots is a hash table with linear probing: the position in keys plus 1, or 0.
	slots  []uint32
	result [][]byte
}

type indexLine struct {
	from, to uint32
	next     uint32 // position in lines plus 1, or 0
}

type indexKey struct {
	hash        uint32
	from, to    uint32
	first, last uint32 // positions in lines
}

func (x *index) build() {
	x.lines, x.keys = x.lines[:0], x.keys[:0]
	if len(x.slots) == 0 {
		x.slots = make([]uint32, 1024)
	}
	clear(x.slots)
	for at := 0; at < len(x.text); {
		keySize, n := binary.Uvarint(x.text[at:])
		at += n
		lineSize, n := binary.Uvarint(x.text[at:])
		at += n
		key := x.text[at : at+int(keySize)]
		from := at + int(keySize)
		line := uint32(len(x.lines))
		x.lines = append(x.lines, indexLine{from: uint32(from), to: uint32(from + int(lineSize))})
		// The partition's number is in the low bits.
		hash := uint32(xxhash.Sum64(key) >> 32)
		slot := int(hash) & (len(x.slots) - 1)
		for ; ; slot = (slot + 1) & (len(x.slots) - 1) {
			if x.slots[slot] == 0 {
				x.keys = append(x.keys, indexKey{hash: hash, from: uint32(at), to: uint32(from), first: line, last: line})
				x.slots[slot] = uint32(len(x.keys))
				if 2*len(x.keys) > len(x.slots) {
					x.grow()
				}
				break
			}
			if k := &x.keys[x.slots[slot]-1]; k.hash == hash && bytes.Equal(x.text[k.from:k.to], key) {
				x.lines[k.last].next = line + 1
				k.last = line
				break
			}
		}
		at = from + int(lineSize)
	}
}

func (x *index) grow() {
	x.slots = make([]uint32, 2*len(x.slots))
	for i, k := range x.keys {
		slot := int(k.hash) & (len(x.slots) - 1)
		for x.slots[slot] != 0 {
			slot = (slot + 1) & (len(x.slots) - 1)
		}
		x.slots[slot] = uint32(i + 1)
	}
}

func (x *index) each(ctx context.Context, each func(key []byte, lines [][]byte) error) error {
	for _, k := range x.keys {
		if err := ctx.Err(); err != nil {
			return err
		}
		x.result = x.result[:0]
		for i := k.first + 1; i != 0; i = x.lines[i-1].next {
			l := x.lines[i-1]
			x.result = append(x.result, x.text[l.from:l.to:l.to])
		}
		if err := each(x.text[k.from:k.to:k.to], x.result); err != nil {
			return err
		}
	}
	return nil
}
