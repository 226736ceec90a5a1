package backup

import (
	"bufio"
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"github.com/google/renameio/v2"
	"github.com/klauspost/compress/zstd"
	"google.golang.org/protobuf/proto"

	"footfall/actors/fold"
	"footfall/messages"
	"footfall/messages/footfallv1"
)

// An archive is a sequence of frames, compressed with Zstandard and protected by its checksum. A
// frame is: kind byte │ length uvarint │ body.
//
//	header                                   once: JSON
//	document …                               JSON
//	meta, customer …, dead letter …,
//	transition …, delivery …, end            for each shard in order; only end for a shard that was never owned
//	last                                     once: without it the archive is incomplete
//
// A customer is: length of ID uvarint │ ID │ value. A dead letter is: record type byte │
// footfall.v1.DeadLetter. A transition is: sequence uvarint │ footfall.v1.Transition. A delivery
// is: length of destination uvarint │ destination │ footfall.v1.Delivery.
const (
	frameHeader     = 'H'
	frameMeta       = 'M'
	frameCustomer   = 'C'
	frameDeadLetter = 'D'
	frameDocument   = 'O'
	frameTransition = 'T'
	frameDelivery   = 'L'
	frameEnd        = 'E'
	frameLast       = 'Z'
)

const (
	archiveFormat  = "footfall backup"
	archiveVersion = 2
	// maxFrame is the maximum length of a frame, in bytes.
	maxFrame = 64 << 20
)

// Header describes an archive.
type Header struct {
	Format   string            `json:"format"`
	Version  int               `json:"version"`
	Identity messages.Identity `json:"identity"`
	// Created is the time of creation in RFC 3339, By the version of the program.
	Created string `json:"created"`
	By      string `json:"by"`
}

// ArchiveError reports that a file is not a complete archive.
type ArchiveError struct {
	Reason string
	Err    error
}

func (e *ArchiveError) Error() string {
	if e.Err != nil {
		return "the backup cannot be read: " + e.Reason + ": " + e.Err.Error()
	}
	return "the backup cannot be read: " + e.Reason
}

func (e *ArchiveError) Unwrap() error { return e.Err }

// WriteArchive writes every shard of a source to a new file. The file gets its name once it is
// complete. WriteArchive never replaces a file.
func WriteArchive(ctx context.Context, from Source, path string, h Header, progress Progress) (err error) {
	if _, err := os.Lstat(path); err == nil {
		return fmt.Errorf("%s already exists: choose another name", path)
	}
	f, err := renameio.NewPendingFile(path, renameio.WithTempDir(filepath.Dir(path)), renameio.WithPermissions(0o600))
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, f.Cleanup()) }()
	if err := writeFrames(ctx, from, f, h, progress); err != nil {
		return err
	}
	if err := f.CloseAtomicallyReplace(); err != nil {
		return err
	}
	return SyncDir(filepath.Dir(path))
}

// SyncDir makes renames in a directory durable.
func SyncDir(dir string) error {
	d, err := os.Open(dir)
	if err != nil {
		return err
	}
	return errors.Join(d.Sync(), d.Close())
}

func writeFrames(ctx context.Context, from Source, w io.Writer, h Header, progress Progress) error {
	z, err := zstd.NewWriter(w, zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithEncoderConcurrency(1))
	if err != nil {
		return err
	}
	out := frameWriter{w: bufio.NewWriterSize(z, 1<<20)}
	h.Format, h.Version, h.Identity = archiveFormat, archiveVersion, from.Identity()
	header, err := json.Marshal(h)
	if err != nil {
		return err
	}
	out.frame(frameHeader, header)
	documents, err := from.Documents(ctx)
	if err != nil {
		return errors.Join(err, z.Close())
	}
	for _, d := range documents {
		if d.Kind == messages.ClusterDocument {
			continue // a restored cluster has other members, or the same names on new machines
		}
		b, err := json.Marshal(d)
		if err != nil {
			return errors.Join(err, z.Close())
		}
		out.frame(frameDocument, b)
	}
	var customers uint64
	for shard := range h.Identity.Shards {
		err := from.Read(ctx, shard, Sink{
			Meta: func(m *footfallv1.CheckpointMeta) error {
				if m == nil {
					return nil
				}
				b, err := proto.Marshal(m)
				out.frame(frameMeta, b)
				return errors.Join(err, out.err)
			},
			Customers: func(chunk []messages.CustomerRecord) error {
				for _, c := range chunk {
					out.customer(c)
				}
				n, err := fold.CountCustomers(chunk)
				customers += n
				return errors.Join(err, out.err, ctx.Err())
			},
			DeadLetters: func(chunk []messages.DeadLetter) error {
				for i := range chunk {
					b, err := proto.Marshal(chunk[i].Proto(shard))
					if err != nil {
						return err
					}
					// The record type goes first, since the protobuf message does not name every
					// type.
					out.frame(frameDeadLetter, append([]byte{byte(chunk[i].Type)}, b...))
				}
				return out.err
			},
			Transitions: func(rows []messages.TransitionRow) error {
				for _, r := range rows {
					out.frame(frameTransition, append(binary.AppendUvarint(nil, r.Seq), r.Body...))
				}
				return out.err
			},
			Deliveries: func(rows []messages.DeliveryRow) error {
				for _, r := range rows {
					b := append(binary.AppendUvarint(nil, uint64(len(r.Destination))), r.Destination...)
					out.frame(frameDelivery, append(b, r.Body...))
				}
				return out.err
			},
		})
		if err != nil {
			return errors.Join(fmt.Errorf("shard %d: %w", shard, err), z.Close())
		}
		out.frame(frameEnd, nil)
		progress(shard+1, customers)
	}
	out.frame(frameLast, nil)
	return errors.Join(out.err, out.w.Flush(), z.Close())
}

// frameWriter writes frames. After an error it writes nothing more, and err keeps that error.
type frameWriter struct {
	w   *bufio.Writer
	buf []byte
	err error
}

func (f *frameWriter) frame(kind byte, body []byte) {
	if f.err != nil {
		return
	}
	f.buf = binary.AppendUvarint(append(f.buf[:0], kind), uint64(len(body)))
	_, err := f.w.Write(f.buf)
	if err == nil {
		_, err = f.w.Write(body)
	}
	f.err = err
}

func (f *frameWriter) customer(c messages.CustomerRecord) {
	if f.err != nil {
		return
	}
	var id [binary.MaxVarintLen64]byte
	n := binary.PutUvarint(id[:], uint64(len(c.ID)))
	f.buf = binary.AppendUvarint(append(f.buf[:0], frameCustomer), uint64(n+len(c.ID)+len(c.Value)))
	f.buf = append(append(f.buf, id[:n]...), c.ID...)
	_, err := f.w.Write(f.buf)
	if err == nil {
		_, err = f.w.Write(c.Value)
	}
	f.err = err
}

// Archive is a Source that reads a file: every shard once, in order.
type Archive struct {
	Header Header

	file *os.File
	zstd *zstd.Decoder
	r    *bufio.Reader
	next int
	// documents holds the documents that precede the first shard.
	documents []messages.Document
}

// OpenArchive opens a file that WriteArchive wrote. The caller must close it.
func OpenArchive(path string) (*Archive, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	a, err := readArchive(f)
	if err != nil {
		return nil, errors.Join(err, f.Close())
	}
	a.file = f
	return a, nil
}

func readArchive(r io.Reader) (*Archive, error) {
	z, err := zstd.NewReader(r, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxWindow(64<<20), zstd.WithDecoderMaxMemory(256<<20))
	if err != nil {
		return nil, err
	}
	a := &Archive{zstd: z, r: bufio.NewReaderSize(z, 1<<20)}
	kind, body, err := a.frame()
	switch {
	case err != nil:
	case kind != frameHeader:
		err = &ArchiveError{Reason: "it has no header"}
	case json.Unmarshal(body, &a.Header) != nil || a.Header.Format != archiveFormat:
		err = &ArchiveError{Reason: "it is not a backup of Footfall"}
	case a.Header.Version != archiveVersion:
		err = &ArchiveError{Reason: fmt.Sprintf("it has version %d, and this program reads only version %d: restore it with the version of Footfall that wrote it (%s)", a.Header.Version, archiveVersion, a.Header.By)}
	case a.Header.Identity.Shards < 1 || a.Header.Identity.Shards > 1<<16:
		err = &ArchiveError{Reason: fmt.Sprintf("its header names %d shards", a.Header.Identity.Shards)}
	}
	if err == nil {
		err = a.readDocuments()
	}
	if err != nil {
		z.Close()
		return nil, err
	}
	return a, nil
}

func (a *Archive) readDocuments() error {
	for {
		kind, err := a.r.Peek(1)
		if err != nil {
			return damaged(err)
		}
		if kind[0] != frameDocument {
			return nil
		}
		_, body, err := a.frame()
		if err != nil {
			return err
		}
		var d messages.Document
		if err := json.Unmarshal(body, &d); err != nil {
			return &ArchiveError{Reason: "a document is damaged", Err: err}
		}
		a.documents = append(a.documents, d)
	}
}

// Documents implements Source.
func (a *Archive) Documents(context.Context) ([]messages.Document, error) { return a.documents, nil }

// Close closes the file.
func (a *Archive) Close() error {
	a.zstd.Close()
	if a.file == nil {
		return nil
	}
	return a.file.Close()
}

// Identity implements Source.
func (a *Archive) Identity() messages.Identity { return a.Header.Identity }

// frame reads the next frame. The caller may keep the body.
func (a *Archive) frame() (kind byte, body []byte, err error) {
	kind, err = a.r.ReadByte()
	if err != nil {
		return 0, nil, damaged(err)
	}
	n, err := binary.ReadUvarint(a.r)
	if err != nil {
		return 0, nil, damaged(err)
	}
	if n > maxFrame {
		return 0, nil, &ArchiveError{Reason: fmt.Sprintf("it has a frame of %d bytes, more than %d", n, maxFrame)}
	}
	body = make([]byte, n)
	if _, err := io.ReadFull(a.r, body); err != nil {
		return 0, nil, damaged(err)
	}
	return kind, body, nil
}

// damaged converts the error of a read.
func damaged(err error) error {
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		return &ArchiveError{Reason: "its end is missing", Err: io.ErrUnexpectedEOF}
	}
	if errors.Is(err, zstd.ErrMagicMismatch) {
		return &ArchiveError{Reason: "'footfall backup' did not write this file"}
	}
	return &ArchiveError{Reason: "it is damaged", Err: err}
}

// Read implements Source. After the last shard it checks that the archive is complete.
func (a *Archive) Read(ctx context.Context, shard int, into Sink) error {
	if shard != a.next {
		return fmt.Errorf("shard %d of the backup cannot be read now: the next one is shard %d", shard, a.next)
	}
	a.next++
	var (
		chunk     []messages.CustomerRecord
		bytes     int
		began     bool
		buffered  transitions
		customers = func() error {
			if len(chunk) == 0 {
				return nil
			}
			err := into.Customers(chunk)
			chunk, bytes = chunk[:0], 0
			return errors.Join(err, ctx.Err())
		}
		begin = func(m *footfallv1.CheckpointMeta) error {
			began = true
			return into.Meta(m)
		}
	)
	for {
		kind, body, err := a.frame()
		if err != nil {
			return err
		}
		switch {
		case kind == frameMeta && !began:
			m := &footfallv1.CheckpointMeta{}
			if err := proto.Unmarshal(body, m); err != nil {
				return &ArchiveError{Reason: "a checkpoint is damaged", Err: err}
			}
			if err := begin(m); err != nil {
				return err
			}
		case kind == frameCustomer && began:
			n, size := binary.Uvarint(body)
			if size <= 0 || n == 0 || n > uint64(len(body)-size) {
				return &ArchiveError{Reason: "a customer has no ID"}
			}
			id, value := body[size:size+int(n)], body[size+int(n):]
			chunk = append(chunk, messages.CustomerRecord{ID: string(id), Value: value})
			if bytes += len(body); bytes >= scanBytes {
				if err := customers(); err != nil {
					return err
				}
			}
		case kind == frameDeadLetter && began:
			if err := customers(); err != nil {
				return err
			}
			l, err := decodeDeadLetter(body)
			if err != nil {
				return err
			}
			if err := into.DeadLetters([]messages.DeadLetter{l}); err != nil {
				return err
			}
		case (kind == frameTransition || kind == frameDelivery) && began:
			if err := errors.Join(customers(), buffered.read(kind, body)); err != nil {
				return err
			}
			if len(buffered.rows) == maxTransitions {
				if err := buffered.pass(into); err != nil {
					return err
				}
			}
		case kind == frameEnd:
			if !began {
				if err := begin(nil); err != nil {
					return err
				}
			}
			if err := errors.Join(customers(), buffered.pass(into)); err != nil {
				return err
			}
			return a.checkEnd()
		default:
			return &ArchiveError{Reason: fmt.Sprintf("it has an unexpected frame %q", kind)}
		}
	}
}

// transitions buffers the transitions and deliveries that were read but not yet passed to the sink.
type transitions struct {
	rows       []messages.TransitionRow
	deliveries []messages.DeliveryRow
}

// maxTransitions bounds the transitions that are passed on at once.
const maxTransitions = 1000

// read adds the body of a frameTransition or frameDelivery.
func (t *transitions) read(kind byte, body []byte) error {
	n, size := binary.Uvarint(body)
	if size <= 0 || kind == frameDelivery && n > uint64(len(body)-size) {
		return &ArchiveError{Reason: "a transition is damaged"}
	}
	if body = body[size:]; kind == frameTransition {
		t.rows = append(t.rows, messages.TransitionRow{Seq: n, Body: body})
	} else {
		t.deliveries = append(t.deliveries, messages.DeliveryRow{Destination: string(body[:n]), Body: body[n:]})
	}
	return nil
}

func (t *transitions) pass(into Sink) (err error) {
	if len(t.rows) > 0 {
		err = into.Transitions(t.rows)
	}
	if len(t.deliveries) > 0 {
		err = errors.Join(err, into.Deliveries(t.deliveries))
	}
	*t = transitions{}
	return err
}

// checkEnd requires frameLast after the last shard. It reads to the end of the file, which verifies
// the checksum.
func (a *Archive) checkEnd() error {
	if a.next < a.Header.Identity.Shards {
		return nil
	}
	kind, _, err := a.frame()
	if err != nil {
		return err
	}
	if kind != frameLast {
		return &ArchiveError{Reason: "its end is missing"}
	}
	if _, err := a.r.ReadByte(); !errors.Is(err, io.EOF) {
		return &ArchiveError{Reason: "data follows its end", Err: err}
	}
	return nil
}

// decodeDeadLetter decodes the body of a frameDeadLetter.
func decodeDeadLetter(b []byte) (messages.DeadLetter, error) {
	if len(b) == 0 {
		return messages.DeadLetter{}, &ArchiveError{Reason: "a dead letter is empty"}
	}
	var p footfallv1.DeadLetter
	if err := proto.Unmarshal(b[1:], &p); err != nil {
		return messages.DeadLetter{}, &ArchiveError{Reason: "a dead letter is damaged", Err: err}
	}
	l := messages.DeadLetterOf(&p)
	l.Type = messages.RecordType(b[0])
	return l, nil
}
