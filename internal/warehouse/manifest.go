package warehouse

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"regexp"
	"slices"
	"strconv"
	"time"

	"footfall/messages"
	"footfall/messages/footfallv1"
)

// Manifest lists the valid files of a shard, or of all shards of a single node, and says how much
// of the log they have. Manifests never change. Of a shard's manifests, the one with the highest
// epoch and number holds. docs/reference/tables.md describes the JSON.
type Manifest struct {
	// Format is set by [Warehouse.WriteManifest].
	Format int `json:"format"`
	// Log is the UUID of the log.
	Log string `json:"log"`
	messages.Identity
	// Shard is [AllShards] on a single node.
	Shard int `json:"shard"`
	// Epoch is the writer's, as in [File]. Number counts the shard's manifests.
	Epoch   uint64    `json:"epoch"`
	Number  uint64    `json:"number"`
	Written time.Time `json:"written"`
	// TrimmedBefore is the month before which retention has deleted rows, such as 2025-01, or "".
	TrimmedBefore string `json:"trimmed_before,omitempty"`
	// Positions lacks the shards of which nothing is written yet.
	Positions []Position `json:"positions"`
	// Erasures are pending: the files still have rows of these customers.
	Erasures []Erasure  `json:"erasures,omitempty"`
	Files    []FileInfo `json:"files"`
}

// manifestFormat is the format that this version reads and writes.
const manifestFormat = 1

// Position says how far a shard has been written.
type Position struct {
	Shard int                  `json:"shard"`
	Log   messages.LogPosition `json:"-"`
	// CompleteUntil is a time such that the files have every event that the shard's log accepted
	// before it. It is zero if that is unknown.
	CompleteUntil time.Time `json:"complete_until,omitzero"`
	// Transitions is the sequence number of the last written transition.
	Transitions uint64 `json:"transitions"`
	// Day is the last day that has ended in the log up to here, such as 2026-12-24. Customers is
	// the last one with rows of customers.
	Day       string `json:"day,omitempty"`
	Customers string `json:"customers,omitempty"`
	// Partial is set if the files lack events that the customers' state includes, as when the log
	// was trimmed before they were written.
	Partial bool `json:"partial,omitempty"`
}

// positionFields is a Position without its methods.
type positionFields Position

type positionJSON struct {
	*positionFields
	Offset   *uint64 `json:"next_offset"`
	Checksum *uint32 `json:"checksum"`
}

// MarshalJSON implements json.Marshaler.
func (p *Position) MarshalJSON() ([]byte, error) {
	return json.Marshal(positionJSON{(*positionFields)(p), &p.Log.Next, &p.Log.Sum})
}

// UnmarshalJSON implements json.Unmarshaler.
func (p *Position) UnmarshalJSON(body []byte) error {
	return json.Unmarshal(body, &positionJSON{(*positionFields)(p), &p.Log.Next, &p.Log.Sum})
}

// FileInfo describes a valid file.
type FileInfo struct {
	File
	Rows, Bytes int64
	// Spend is the sum of amount - repaid in a file of the table orders, in ten-thousandths.
	// Withdrawn rows count, too.
	Spend int64
}

// Message returns the file as the API lists it.
func (f *FileInfo) Message() *footfallv1.WarehouseFile {
	return &footfallv1.WarehouseFile{Path: f.Path(), Table: f.Table, Month: f.Month, Rows: uint64(f.Rows), Bytes: uint64(f.Bytes)}
}

type fileJSON struct {
	Path  string `json:"path"`
	Rows  int64  `json:"rows"`
	Bytes int64  `json:"bytes"`
	Spend int64  `json:"spend,omitempty"`
}

// MarshalJSON implements json.Marshaler.
func (f *FileInfo) MarshalJSON() ([]byte, error) {
	return json.Marshal(fileJSON{f.Path(), f.Rows, f.Bytes, f.Spend})
}

// UnmarshalJSON implements json.Unmarshaler.
func (f *FileInfo) UnmarshalJSON(body []byte) error {
	var in fileJSON
	if err := json.Unmarshal(body, &in); err != nil {
		return err
	}
	file, ok := ParseFile(in.Path)
	if !ok {
		return fmt.Errorf("%q is not a warehouse file", in.Path)
	}
	*f = FileInfo{file, in.Rows, in.Bytes, in.Spend}
	return nil
}

// LogName returns the part of file names that identifies the log with a UUID.
func LogName(uuid string) string { return fmt.Sprintf("%08x", crc32.ChecksumIEEE([]byte(uuid))) }

// manifestsFolder has a folder for each shard.
const manifestsFolder = "manifests"

func manifestsOf(shard int) string { return manifestsFolder + "/shard-" + shardName(shard) }

// manifestName is the content of a manifest's path.
type manifestName struct {
	log           string
	shard         int
	epoch, number uint64
}

// path returns a path that sorts in the order in which the manifests of a shard were written.
func (n manifestName) path() string {
	return fmt.Sprintf("%s/%s-epoch-%08d-%012d.json", manifestsOf(n.shard), n.log, n.epoch, n.number)
}

var manifestPattern = regexp.MustCompile(`^manifests/shard-([0-9]{4,9}|all)/([0-9a-f]{8})-epoch-([0-9]{8,18})-([0-9]{12,18})\.json$`)

func parseManifestName(path string) (n manifestName, ok bool) {
	m := manifestPattern.FindStringSubmatch(path)
	if m == nil {
		return n, false
	}
	n = manifestName{log: m[2], shard: AllShards}
	if m[1] != "all" {
		n.shard, _ = strconv.Atoi(m[1]) // the pattern limits the digits
	}
	n.epoch, _ = strconv.ParseUint(m[3], 10, 64)
	n.number, _ = strconv.ParseUint(m[4], 10, 64)
	return n, true
}

func (m *Manifest) name() manifestName {
	return manifestName{LogName(m.Log), m.Shard, m.Epoch, m.Number}
}

// Path returns the manifest's path in the warehouse.
func (m *Manifest) Path() string { return m.name().path() }

// WriteManifest writes a manifest, whose files must exist already. While nodes use a warehouse,
// only the owner of the shard may do so.
func (w *Warehouse) WriteManifest(ctx context.Context, m *Manifest) error {
	out := *m
	// Engines that infer the types of JSON need lists, not null.
	out.Format, out.Positions, out.Files = manifestFormat, append([]Position{}, m.Positions...), append([]FileInfo{}, m.Files...)
	body, err := json.Marshal(&out)
	if err == nil {
		err = w.files.write(ctx, m.Path(), append(body, '\n'))
	}
	if err != nil {
		return fmt.Errorf("warehouse: %s: %w", m.Path(), err)
	}
	return nil
}

// listManifests lists the manifests below a folder by shard, each shard's newest one last.
func (w *Warehouse) listManifests(ctx context.Context, below string) (names []manifestName, err error) {
	err = w.files.list(ctx, below, func(path string) {
		if n, ok := parseManifestName(path); ok {
			names = append(names, n)
		}
	})
	if err != nil {
		return nil, fmt.Errorf("warehouse: %s: %w", w.location, err)
	}
	slices.SortFunc(names, func(a, b manifestName) int {
		return cmp.Or(cmp.Compare(a.shard, b.shard), cmp.Compare(a.epoch, b.epoch), cmp.Compare(a.number, b.number))
	})
	return names, nil
}

// readManifest fails with [fs.ErrNotExist] if a newer manifest has replaced the named one.
func (w *Warehouse) readManifest(ctx context.Context, name manifestName) (*Manifest, error) {
	content, size, err := w.files.open(ctx, name.path())
	if err != nil {
		return nil, fmt.Errorf("warehouse: %s: %w", name.path(), err)
	}
	body, err := io.ReadAll(io.NewSectionReader(content, 0, size))
	if err = errors.Join(err, content.Close()); err != nil {
		return nil, fmt.Errorf("warehouse: %s: %w", name.path(), err)
	}
	var m Manifest
	err = json.Unmarshal(body, &m)
	if m.Format > manifestFormat {
		return nil, fmt.Errorf("warehouse: %s has format %d, but this version of Footfall reads format %d: upgrade it", name.path(), m.Format, manifestFormat)
	}
	if err == nil && (m.name() != name || slices.ContainsFunc(m.Positions, func(p Position) bool { return p.Shard < 0 || p.Shard >= m.Shards })) {
		err = errors.New("its content does not match its name")
	}
	if err != nil {
		return nil, fmt.Errorf("warehouse: %s/%s is damaged (%w): restore the warehouse from a copy", w.location, name.path(), err)
	}
	return &m, nil
}

// newestManifest returns the manifest that holds for a shard, or nil if there is none.
func (w *Warehouse) newestManifest(ctx context.Context, shard int) (m *Manifest, err error) {
	err = Retry(func() error {
		names, err := w.listManifests(ctx, manifestsOf(shard))
		if err == nil && len(names) > 0 {
			m, err = w.readManifest(ctx, names[len(names)-1])
		}
		return err
	})
	return m, err
}
