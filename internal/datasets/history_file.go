package datasets

import (
	"bufio"
	"bytes"
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"iter"
	"math"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/cespare/xxhash/v2"
	"github.com/google/renameio/v2"
	"github.com/klauspost/compress/zstd"
	"google.golang.org/protobuf/types/known/timestamppb"

	"footfall/internal/datasets/spill"
	"footfall/messages"
	"footfall/messages/footfallv1"
)

// A history file stores the events of a data set sorted by time. Open converts every source to one.
//
//	file   = magic block* meta length(meta) crc(meta) magic
//	block  = length(zstd) crc(zstd) zstd       of length-delimited footfall.v1.Event
//	meta   = historyMeta as JSON
//
// Lengths and CRC-32C are four bytes little-endian. Invariants:
//
//  1. A file under its final name is complete: the writer syncs it under a temporary name and
//     renames it.
//  2. Events with the same time are sorted by rank, and events with the same rank in the order of
//     Add.
//  3. The writer and the reader hold at most a few blocks and one run of events in memory.
const (
	historyMagic = "footfall history 1\n"
	blockSize    = 256 << 10
	// runSize bounds the events that are sorted in memory at once, in bytes.
	runSize = 64 << 20
	// maxRejects bounds the stored errors of invalid rows; all are counted.
	maxRejects = 1000
	// maxCounted bounds the set of customer hashes that is used to count customers.
	maxCounted = 1 << 22
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// historyMeta describes a history file; it is stored at the end of the file.
type historyMeta struct {
	Events int64 `json:"events"`
	// Customers is 0 if there are more than maxCounted.
	Customers int64            `json:"customers"`
	Kinds     map[string]int64 `json:"kinds"`
	// First and Last are the times of the first and the last event.
	First    time.Time   `json:"first"`
	Last     time.Time   `json:"last"`
	Rejected int64       `json:"rejected"`
	Rejects  []*RowError `json:"rejects,omitempty"`
}

// historyWriter sorts events into a history file.
type historyWriter struct {
	dir    string
	sorter *spill.Sorter
	buf    []byte
	meta   historyMeta
	// seen has the hashes of customer IDs. withdrawn has the hashes of customers with only voids so
	// far.
	seen, withdrawn map[uint64]struct{}
}

// newHistoryWriter returns a writer with its temporary files in dir, which the caller removes.
func newHistoryWriter(dir string) *historyWriter {
	return &historyWriter{
		dir: dir, sorter: spill.NewSorter(dir, runSize), meta: historyMeta{Kinds: map[string]int64{}},
		seen: map[uint64]struct{}{}, withdrawn: map[uint64]struct{}{},
	}
}

// Add adds an event, which must have a time. Events with the same time are sorted by rank.
func (w *historyWriter) Add(ev *footfallv1.Event, rank byte) error {
	size := ev.SizeVT()
	w.buf = slices.Grow(w.buf[:0], size)[:size]
	if _, err := ev.MarshalToSizedBufferVT(w.buf); err != nil {
		return err
	}
	w.meta.Kinds[messages.KindName(ev)]++
	if w.seen != nil {
		w.count(xxhash.Sum64String(ev.CustomerId), ev.GetVoid() != nil)
	}
	w.buf = append(spill.AppendInt(w.buf, nanos(ev.Time)), rank)
	return w.sorter.Add(w.buf[size:], w.buf[:size])
}

func (w *historyWriter) count(customer uint64, void bool) {
	if _, known := w.seen[customer]; known {
		return
	}
	if void {
		w.withdrawn[customer] = struct{}{}
	} else {
		w.seen[customer] = struct{}{}
		delete(w.withdrawn, customer)
	}
	if len(w.seen)+len(w.withdrawn) > maxCounted {
		w.seen, w.withdrawn = nil, nil
	}
}

// Reject records an invalid row.
func (w *historyWriter) Reject(e *RowError) {
	if w.meta.Rejected++; len(w.meta.Rejects) < maxRejects {
		w.meta.Rejects = append(w.meta.Rejects, e)
	}
}

// nanos converts a time to Unix nanoseconds, and clamps times outside the range.
func nanos(t *timestamppb.Timestamp) int64 {
	switch s := t.GetSeconds(); {
	case s > math.MaxInt64/1_000_000_000-1:
		return math.MaxInt64
	case s < math.MinInt64/1_000_000_000+1:
		return math.MinInt64
	default:
		return s*1_000_000_000 + int64(t.GetNanos())
	}
}

// Finish writes the history file atomically.
func (w *historyWriter) Finish(ctx context.Context, path string) (err error) {
	f, err := renameio.NewPendingFile(path, renameio.WithTempDir(w.dir))
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, f.Cleanup()) }()
	blocks, err := newBlockWriter(f)
	if err != nil {
		return err
	}
	var first, last int64
	err = w.sorter.Each(func(key, body []byte) error {
		if last = spill.Int(key); w.meta.Events == 0 {
			first = last
		}
		if w.meta.Events++; w.meta.Events%4096 == 0 && ctx.Err() != nil {
			return ctx.Err()
		}
		return blocks.add(body)
	})
	if err != nil {
		return err
	}
	if w.meta.Events > 0 {
		w.meta.First, w.meta.Last = time.Unix(0, first).UTC(), time.Unix(0, last).UTC()
	}
	w.meta.Customers = int64(len(w.seen) + len(w.withdrawn))
	if err := blocks.finish(&w.meta); err != nil {
		return err
	}
	if err := f.CloseAtomicallyReplace(); err != nil {
		return err
	}
	return syncDir(filepath.Dir(path))
}

// Close deletes the temporary files.
func (w *historyWriter) Close() error { return w.sorter.Close() }

// blockWriter packs events into compressed blocks.
type blockWriter struct {
	out  *bufio.Writer
	zstd *zstd.Encoder
	raw  []byte
	pack []byte
}

func newBlockWriter(f io.Writer) (*blockWriter, error) {
	enc, err := zstd.NewWriter(nil, zstd.WithEncoderConcurrency(1))
	if err != nil {
		return nil, err
	}
	b := &blockWriter{out: bufio.NewWriterSize(f, blockSize), zstd: enc}
	_, err = b.out.WriteString(historyMagic)
	return b, err
}

func (b *blockWriter) add(event []byte) error {
	b.raw = binary.AppendUvarint(b.raw, uint64(len(event)))
	b.raw = append(b.raw, event...)
	if len(b.raw) < blockSize {
		return nil
	}
	return b.flush()
}

func (b *blockWriter) flush() error {
	if len(b.raw) == 0 {
		return nil
	}
	b.pack = b.zstd.EncodeAll(b.raw, b.pack[:0])
	b.raw = b.raw[:0]
	return b.write(b.pack)
}

func (b *blockWriter) write(body []byte) error {
	var head [8]byte
	binary.LittleEndian.PutUint32(head[:], uint32(len(body)))
	binary.LittleEndian.PutUint32(head[4:], crc32.Checksum(body, castagnoli))
	_, _ = b.out.Write(head[:])
	_, err := b.out.Write(body)
	return err
}

func (b *blockWriter) finish(meta *historyMeta) error {
	if err := b.flush(); err != nil {
		return err
	}
	body, err := json.Marshal(meta)
	if err != nil {
		return err
	}
	_, _ = b.out.Write(body)
	var tail [8]byte
	binary.LittleEndian.PutUint32(tail[:], uint32(len(body)))
	binary.LittleEndian.PutUint32(tail[4:], crc32.Checksum(body, castagnoli))
	_, _ = b.out.Write(tail[:])
	_, _ = b.out.WriteString(historyMagic)
	return b.out.Flush()
}

// history reads a history file. It is immutable and safe for concurrent use.
type history struct {
	path string
	meta historyMeta
	// end is the offset after the last block.
	end int64
}

// openHistory opens a history file and reads its description. The error is fs.ErrNotExist if there
// is no file, and *messages.CorruptError if it is damaged.
func openHistory(path string) (*history, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer func() { _ = f.Close() }()
	corrupt := func(reason string) error { return &messages.CorruptError{What: path, Reason: reason} }
	size, err := f.Seek(0, io.SeekEnd)
	if err != nil {
		return nil, err
	}
	tail := make([]byte, 8+len(historyMagic))
	if size < int64(len(tail)+len(historyMagic)) {
		return nil, corrupt("is too short for a history file")
	}
	if _, err := f.ReadAt(tail, size-int64(len(tail))); err != nil {
		return nil, err
	}
	if string(tail[8:]) != historyMagic {
		return nil, corrupt("has no valid end")
	}
	h := &history{path: path}
	length := int64(binary.LittleEndian.Uint32(tail))
	if h.end = size - int64(len(tail)) - length; h.end < int64(len(historyMagic)) {
		return nil, corrupt("has a description that is longer than the file")
	}
	body := make([]byte, length)
	if _, err := f.ReadAt(body, h.end); err != nil {
		return nil, err
	}
	if crc32.Checksum(body, castagnoli) != binary.LittleEndian.Uint32(tail[4:]) {
		return nil, corrupt("has a description with a wrong checksum")
	}
	if err := json.Unmarshal(body, &h.meta); err != nil {
		return nil, corrupt(err.Error())
	}
	return h, nil
}

// Events yields all events in order. Their strings share the memory of a block.
func (h *history) Events(ctx context.Context) iter.Seq2[*footfallv1.Event, error] {
	return func(yield func(*footfallv1.Event, error) bool) {
		for block, err := range h.blocks(ctx) {
			if err != nil {
				yield(nil, err)
				return
			}
			for len(block) > 0 {
				size, n := binary.Uvarint(block)
				if n <= 0 || size > uint64(len(block)-n) {
					yield(nil, &messages.CorruptError{What: h.path, Reason: "a block ends within an event"})
					return
				}
				ev := new(footfallv1.Event)
				if err := ev.UnmarshalVTUnsafe(block[n : n+int(size)]); err != nil {
					yield(nil, &messages.CorruptError{What: h.path, Reason: err.Error()})
					return
				}
				if block = block[n+int(size):]; !yield(ev, nil) {
					return
				}
			}
		}
	}
}

func (h *history) blocks(ctx context.Context) iter.Seq2[[]byte, error] {
	return func(yield func([]byte, error) bool) {
		f, err := os.Open(h.path)
		if err != nil {
			yield(nil, err)
			return
		}
		defer func() { _ = f.Close() }()
		dec, err := zstd.NewReader(nil, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxMemory(1<<30))
		if err != nil {
			yield(nil, err)
			return
		}
		defer dec.Close()
		in := bufio.NewReaderSize(io.NewSectionReader(f, 0, h.end), blockSize)
		magic := make([]byte, len(historyMagic))
		if _, err := io.ReadFull(in, magic); err != nil || !bytes.Equal(magic, []byte(historyMagic)) {
			yield(nil, &messages.CorruptError{What: h.path, Reason: "has no valid beginning"})
			return
		}
		var pack []byte
		for at := int64(len(historyMagic)); at < h.end; {
			if ctx.Err() != nil {
				yield(nil, ctx.Err())
				return
			}
			var head [8]byte
			_, err := io.ReadFull(in, head[:])
			size := int64(binary.LittleEndian.Uint32(head[:]))
			at += int64(len(head)) + size
			if err == nil && at > h.end {
				err = errors.New("a block is longer than the file")
			}
			var raw []byte
			if err == nil {
				pack = slices.Grow(pack[:0], int(size))[:size]
				_, err = io.ReadFull(in, pack)
			}
			if err == nil && crc32.Checksum(pack, castagnoli) != binary.LittleEndian.Uint32(head[4:]) {
				err = errors.New("a block has a wrong checksum")
			}
			if err == nil {
				raw, err = dec.DecodeAll(pack, nil)
			}
			if err != nil {
				yield(nil, &messages.CorruptError{What: h.path, Reason: fmt.Sprintf("%v; delete the file, and the next run creates it again", err)})
				return
			}
			if !yield(raw, nil) {
				return
			}
		}
	}
}

func syncDir(dir string) error {
	d, err := os.Open(dir)
	if err != nil {
		return err
	}
	return errors.Join(d.Sync(), d.Close())
}
