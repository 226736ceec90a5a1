package tables

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"sync/atomic"

	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/zstd"
	"golang.org/x/text/transform"
)

// countedFile is the bytes of a File. It counts those that are read, for the progress of Table.
type countedFile struct {
	*io.SectionReader
	read  *atomic.Int64
	close func()
}

func (f countedFile) Read(p []byte) (int, error) {
	n, err := f.SectionReader.Read(p)
	f.read.Add(int64(n))
	return n, err
}

func (f countedFile) ReadAt(p []byte, at int64) (int, error) {
	n, err := f.SectionReader.ReadAt(p, at)
	f.read.Add(int64(n))
	return n, err
}

func (f *File) open(read *atomic.Int64) (countedFile, error) {
	if f.content != nil {
		return countedFile{io.NewSectionReader(f.content, 0, f.content.Size()), read, func() {}}, nil
	}
	file, err := os.Open(f.Path)
	if err != nil {
		return countedFile{}, err
	}
	info, err := file.Stat()
	if err == nil && !info.Mode().IsRegular() {
		err = fmt.Errorf("%s is not a file", f.Path)
	}
	if err != nil {
		_ = file.Close()
		return countedFile{}, err
	}
	return countedFile{io.NewSectionReader(file, 0, info.Size()), read, func() { _ = file.Close() }}, nil
}

// newMeter returns a meter for a pass over the file.
func (f *File) newMeter() *meter { return &meter{workspace: f.work, counted: f.counted} }

// compressionOf recognizes a compressed file by its first bytes.
func compressionOf(head []byte) string {
	switch {
	case bytes.HasPrefix(head, []byte{0x1f, 0x8b}):
		return "gzip"
	case bytes.HasPrefix(head, []byte{0x28, 0xb5, 0x2f, 0xfd}):
		return "zstd"
	}
	return ""
}

// Decompress returns the uncompressed content of r, and a function that releases the decoder. It
// detects gzip and zstd by their magic numbers, and passes other input through.
func Decompress(r io.Reader) (io.Reader, func(), error) {
	in := bufio.NewReader(r)
	head, err := in.Peek(4)
	if err != nil && !errors.Is(err, io.EOF) {
		return nil, nil, err
	}
	switch compressionOf(head) {
	case "gzip":
		z, err := gzip.NewReader(in)
		return z, func() {}, err
	case "zstd":
		z, err := zstd.NewReader(in, zstd.WithDecoderConcurrency(1))
		if err != nil {
			return nil, nil, err
		}
		return z, z.Close, nil
	}
	return in, func() {}, nil
}

// textFile is the text of a file in UTF-8, except for single rows in windows-1252, with \n or \r\n
// at the end of each line.
type textFile struct {
	io.Reader
	of   *File
	file countedFile
	done func()
}

func (f *File) openText(read *atomic.Int64) (*textFile, error) {
	file, err := f.open(read)
	if err != nil {
		return nil, err
	}
	in, done, err := Decompress(file)
	if err != nil {
		file.close()
		return nil, fmt.Errorf("%s: %w", f.Path, err)
	}
	if f.Compression != "" {
		in = meteredReader{in, f.newMeter()}
	}
	return &textFile{Reader: f.decode(in), of: f, file: file, done: done}, nil
}

func (t *textFile) close() {
	t.done()
	t.file.close()
}

// seek continues in the middle of the file (share .5) or shortly before its end (share 1), mostly
// within a line. It returns false if that is not possible.
func (t *textFile) seek(share float64) bool {
	if t.of.Compression != "" || t.of.encoding != nil {
		return false
	}
	at := min(int64(share*float64(t.of.Size)), t.of.Size-blockSize/2)
	t.Reader = t.of.decode(io.NewSectionReader(t.file, at, t.of.Size-at))
	return true
}

func (f *File) decode(in io.Reader) io.Reader {
	if f.encoding != nil {
		in = transform.NewReader(in, f.encoding.NewDecoder())
	}
	if f.oldMac {
		in = oldMacReader{in}
	}
	return &bomReader{in: in}
}

// oldMacReader replaces \r by \n.
type oldMacReader struct{ in io.Reader }

func (r oldMacReader) Read(p []byte) (int, error) {
	n, err := r.in.Read(p)
	for i, c := range p[:n] {
		if c == '\r' {
			p[i] = '\n'
		}
	}
	return n, err
}

// bomReader strips a byte order mark.
type bomReader struct {
	in    io.Reader
	begun bool
}

func (r *bomReader) Read(p []byte) (int, error) {
	if r.begun || len(p) < len(bom) {
		return r.in.Read(p)
	}
	r.begun = true
	n, err := io.ReadFull(r.in, p[:len(bom)])
	if errors.Is(err, io.ErrUnexpectedEOF) && n < len(bom) {
		err = nil // the next call returns the error
	}
	if string(p[:n]) == bom {
		n = 0
	}
	return n, err
}

const bom = "\ufeff"
