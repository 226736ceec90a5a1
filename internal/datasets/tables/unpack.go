package tables

import (
	"archive/zip"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path"
	"slices"
	"strings"
	"sync/atomic"
)

const (
	// DefaultMaxUnpacked is the default of [Options].MaxUnpacked.
	DefaultMaxUnpacked = 32 << 30
	// maxMembers limits the files that are unpacked from all ZIP files, and maxParts the parts of a
	// workbook.
	maxMembers = 1000
	maxParts   = 10_000
)

// ErrTooLarge is wrapped by the errors about a limit of unpacked bytes or files.
var ErrTooLarge = errors.New("too large")

// workspace has the temporary files of a table, and counts the unpacked bytes. It counts what is
// read, because the sizes in a file's headers may be false.
type workspace struct {
	dir      string
	max      int64
	unpacked atomic.Int64
	members  int
	files    []*os.File
	// content has all unpacked files, one after the other. So the names in an archive never become
	// paths.
	content *os.File
	size    int64
}

// newFile returns a temporary file, which lasts until close.
func (w *workspace) newFile() (*os.File, error) {
	f, err := os.CreateTemp(w.dir, "footfall-table-")
	if err != nil {
		return nil, err
	}
	w.files = append(w.files, f)
	// An unlinked file disappears with the process, even after a crash.
	return f, os.Remove(f.Name())
}

func (w *workspace) close() (err error) {
	for _, f := range w.files {
		err = errors.Join(err, f.Close())
	}
	w.files = nil
	return err
}

// meter counts the bytes of one pass over a file. Further passes do not count again.
type meter struct {
	*workspace
	// counted is the length of the longest pass.
	counted *atomic.Int64
	bytes   int64
}

func (w *workspace) newMeter() *meter { return &meter{workspace: w, counted: new(atomic.Int64)} }

func (m *meter) add(n int) error {
	m.bytes += int64(n)
	for before := m.counted.Load(); before < m.bytes; before = m.counted.Load() {
		if m.counted.CompareAndSwap(before, m.bytes) {
			m.unpacked.Add(m.bytes - before)
		}
	}
	if m.unpacked.Load() > m.max {
		return fmt.Errorf("%w: unpacked, the files have more than %s; import fewer files or months at a time", ErrTooLarge, sizeText(m.max))
	}
	return nil
}

func sizeText(bytes int64) string {
	for i, unit := range []string{"GiB", "MiB", "KiB"} {
		if size := int64(1) << (30 - 10*i); bytes >= size {
			return fmt.Sprintf("%.4g %s", float64(bytes)/float64(size), unit)
		}
	}
	return fmt.Sprintf("%d bytes", bytes)
}

// meteredReader fails when the limit is reached.
type meteredReader struct {
	in    io.Reader
	meter *meter
}

func (r meteredReader) Read(p []byte) (int, error) {
	n, err := r.in.Read(p)
	if err := r.meter.add(n); err != nil {
		return 0, err
	}
	return n, err
}

// meteredRows counts the values of a format whose library does the unpacking.
type meteredRows struct {
	rowReader
	meter *meter
}

func (r meteredRows) read(b *batch) error {
	if err := r.rowReader.read(b); err != nil {
		return err
	}
	return r.meter.add(len(b.extra) + len(b.rows)*b.width) // as in a CSV file
}

// copy copies unpacked bytes, and counts them.
func (w *workspace) copy(ctx context.Context, to io.Writer, from io.Reader) (size int64, err error) {
	from = meteredReader{from, w.newMeter()}
	for ctx.Err() == nil {
		// Unlike io.CopyN, this reports a bad checksum after the last byte.
		n, err := io.Copy(to, io.LimitReader(from, 16<<20))
		if size += n; err != nil || n == 0 {
			return size, err
		}
	}
	return size, ctx.Err()
}

// unpack stores the content of a file, for formats that need random access.
func (w *workspace) unpack(ctx context.Context, from io.Reader) (_ *io.SectionReader, err error) {
	if w.content == nil {
		if w.content, err = w.newFile(); err != nil {
			return nil, err
		}
	}
	size, err := w.copy(ctx, w.content, from)
	content := io.NewSectionReader(w.content, w.size, size)
	w.size += size
	return content, explainUnpacking(err)
}

// explainUnpacking adds the remedy to an error of a decompressor.
func explainUnpacking(err error) error {
	var system *os.PathError
	switch {
	case err == nil, errors.Is(err, ErrTooLarge), errors.As(err, &system), errors.Is(err, context.Canceled), errors.Is(err, context.DeadlineExceeded):
		return err
	case errors.Is(err, zip.ErrAlgorithm):
		return errors.New("has an unusual compression: unpack it, and import its files")
	}
	return fmt.Errorf("is damaged or incomplete (%w): download or export it again", err)
}

// packedFormats are the formats that are ZIP files, by a file in them, but cannot be read.
var packedFormats = map[string]string{
	"xl/workbook.bin":       "a binary workbook of Excel (.xlsb): save it as .xlsx or .csv",
	"META-INF/manifest.xml": "an OpenDocument file (.ods): save it as .xlsx or .csv",
	"Index/Document.iwa":    "a document of Numbers: export it as .xlsx or .csv",
	"word/document.xml":     "a document of Word, not a table: export the data as .csv or .xlsx",
}

// describeZIP describes a workbook, or the tables in an archive.
func (d *detector) describeZIP(ctx context.Context, f File, in io.ReaderAt) error {
	archive, err := zip.NewReader(in, f.Size)
	if err != nil && !errors.Is(err, zip.ErrInsecurePath) {
		return fileError(f.Path, explainUnpacking(err))
	}
	for _, member := range archive.File {
		if format, ok := packedFormats[member.Name]; ok {
			return fmt.Errorf("%s is %s", f.Path, format)
		}
	}
	if slices.ContainsFunc(archive.File, func(m *zip.File) bool {
		return strings.EqualFold(m.Name, "[Content_Types].xml") || m.Name == "xl/workbook.xml"
	}) {
		if f.sheetMemory, err = d.work.measureWorkbook(ctx, archive); err != nil {
			return fileError(f.Path, err)
		}
		return d.add(f.Path)(describeXLSX(f, in))
	}
	if f.content != nil {
		return nestedError(f.Path)
	}
	// The order of the members differs between programs.
	members := slices.SortedStableFunc(slices.Values(archive.File), func(a, b *zip.File) int { return strings.Compare(a.Name, b.Name) })
	before := len(d.files)
	for _, member := range members {
		if err := d.describeMember(ctx, f.Path, member); err != nil {
			return err
		}
	}
	if len(d.files) == before {
		return fmt.Errorf("%s contains no table: it needs a CSV, XLSX, Parquet or JSON file with rows", f.Path)
	}
	return nil
}

func nestedError(path string) error {
	return fmt.Errorf("%s is an archive within an archive: unpack the outer one, and import its files", path)
}

// The extensions of an archive's members. Spreadsheets that cannot be read are among the tables, so
// that they cause an error.
var (
	tableExtensions = []string{
		"", ".csv", ".tsv", ".tab", ".psv", ".txt", ".dat", ".json", ".ndjson", ".jsonl", ".parquet", ".pq", ".xlsx", ".xlsm", ".gz", ".zst", ".zstd",
		".xls", ".xlsb", ".ods", ".numbers",
	}
	archiveExtensions = []string{".zip", ".7z", ".rar", ".tar", ".tgz", ".bz2", ".xz"}
)

func (d *detector) describeMember(ctx context.Context, archive string, member *zip.File) error {
	name := strings.ReplaceAll(strings.ToValidUTF8(member.Name, "\ufffd"), `\`, "/")
	if strings.HasSuffix(name, "/") || !member.Mode().IsRegular() || isDebris(name) {
		return nil
	}
	f := File{Path: archive + path.Clean("/"+name)}
	base := strings.ToLower(path.Base(name))
	switch {
	case slices.Contains(archiveExtensions, path.Ext(base)):
		return nestedError(f.Path)
	case !slices.Contains(tableExtensions, path.Ext(base)), strings.HasPrefix(base, "readme"), strings.HasPrefix(base, "licen"):
		d.skip(f.Path + " is no table")
		return nil
	case member.Flags&1 != 0:
		return fmt.Errorf("%s is encrypted: unpack it with its password, and import its files", archive)
	}
	if d.work.members++; d.work.members > maxMembers {
		return fmt.Errorf("%s: %w: the archives have more than %d files; import fewer at a time", archive, ErrTooLarge, maxMembers)
	}
	in, err := member.Open()
	if err != nil {
		return fileError(f.Path, explainUnpacking(err))
	}
	defer func() { _ = in.Close() }()
	if f.content, err = d.work.unpack(ctx, in); err != nil {
		return fileError(f.Path, err)
	}
	if err = d.describe(ctx, f); errors.Is(err, errEmpty) {
		d.skip(f.Path + " is empty")
		return nil
	}
	return err
}

// isDebris reports whether macOS, Windows or Excel has added a file for its own use.
func isDebris(name string) bool {
	return slices.ContainsFunc(strings.Split(name, "/"), func(part string) bool {
		hidden := strings.HasPrefix(part, ".") && part != "." && part != ".."
		return hidden || part == "__MACOSX" || strings.HasPrefix(part, "~$") || strings.EqualFold(part, "Thumbs.db") || strings.EqualFold(part, "desktop.ini")
	})
}

// workbookMemory bounds both the sheets and the other parts of a workbook that are in memory.
const workbookMemory = 128 << 20

// measureWorkbook counts the unpacked bytes of a workbook before the library unpacks it. It returns
// the size from which a sheet must be kept in a temporary file.
func (w *workspace) measureWorkbook(ctx context.Context, archive *zip.Reader) (sheetMemory int64, err error) {
	if len(archive.File) > maxParts {
		return 0, fmt.Errorf("%w: the workbook has more than %d parts; save its sheets as .csv", ErrTooLarge, maxParts)
	}
	var sheets, others int64
	for _, part := range archive.File {
		in, err := part.Open()
		if err != nil {
			return 0, explainUnpacking(err)
		}
		size, err := w.copy(ctx, io.Discard, in)
		if _ = in.Close(); err != nil {
			return 0, explainUnpacking(err)
		}
		if name := strings.ToLower(part.Name); strings.HasPrefix(name, "xl/worksheets/sheet") || name == "xl/sharedstrings.xml" {
			sheets++
		} else if others += size; others > workbookMemory {
			return 0, fmt.Errorf("%w: the workbook has more than %s besides its sheets; save them as .csv", ErrTooLarge, sizeText(workbookMemory))
		}
	}
	return workbookMemory / max(sheets, 2), nil
}
