package tables

import (
	"bytes"
	"cmp"
	"context"
	"fmt"

	"github.com/cespare/xxhash/v2"

	"footfall/internal/datasets/spill"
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
// hash of their keys; Each reads one partition after the other.
type Groups struct {
	options    GroupOptions
	level      int // of a partition of a partition that does not fit into memory
	store      *spill.Store
	partitions [1 << partitionBits]*spill.List
}

// NewGroups returns an empty Groups. Close it.
func NewGroups(o GroupOptions) *Groups {
	if o.Memory <= 0 {
		o.Memory = defaultMemory
	}
	g := &Groups{options: o, store: spill.NewStore(o.Dir, o.Memory/4)}
	for i := range g.partitions {
		g.partitions[i] = g.store.NewList(int(min(max(o.Memory>>(partitionBits+3), 512), spill.BlockSize)))
	}
	return g
}

// Add copies a line into the group of its key.
func (g *Groups) Add(key, line []byte) error {
	p := g.partitions[uint8(xxhash.Sum64(key)>>(g.level*partitionBits))]
	p.Add(key, line)
	return p.Err()
}

// Each calls each once for every key, with all its lines in the order of Add. The order of the keys
// depends only on the lines. Key and lines are valid until each returns. Call it once, after the
// last Add.
func (g *Groups) Each(ctx context.Context, each func(key []byte, lines [][]byte) error) (err error) {
	var ix index
	for _, p := range g.partitions {
		if p.Size() > g.options.Memory/4 {
			err = g.eachOfLarge(ctx, p, each)
		} else if ix.text, err = p.AppendAll(ix.text[:0]); err == nil && p.Len() > 0 {
			ix.build()
			err = ix.each(ctx, each)
		}
		if p.Clear(); err != nil {
			return err
		}
	}
	return nil
}

// eachOfLarge splits a partition that does not fit into memory by other bits of the hash.
func (g *Groups) eachOfLarge(ctx context.Context, p *spill.List, each func(key []byte, lines [][]byte) error) error {
	sub := NewGroups(g.options)
	sub.level = g.level + 1
	defer func() { _ = sub.Close() }()
	err := p.Each(func(key, line []byte) error {
		if sub.level > maxLevel {
			return fmt.Errorf("%q has more lines than fit into memory: group by a column that has a value for each order", key)
		}
		return cmp.Or(ctx.Err(), sub.Add(key, line))
	})
	if p.Clear(); err != nil {
		return err
	}
	return sub.Each(ctx, each)
}

// Close frees the memory and the temporary file.
func (g *Groups) Close() error {
	for _, p := range g.partitions {
		p.Clear()
	}
	return g.store.Close()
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
		key, value, rest := spill.Cut(x.text[at:])
		at = len(x.text) - len(rest)
		from := at - len(value)
		line := uint32(len(x.lines))
		x.lines = append(x.lines, indexLine{from: uint32(from), to: uint32(at)})
		// The partition's number is in the low bits.
		hash := uint32(xxhash.Sum64(key) >> 32)
		slot := int(hash) & (len(x.slots) - 1)
		for ; ; slot = (slot + 1) & (len(x.slots) - 1) {
			if x.slots[slot] == 0 {
				x.keys = append(x.keys, indexKey{hash: hash, from: uint32(from - len(key)), to: uint32(from), first: line, last: line})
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
