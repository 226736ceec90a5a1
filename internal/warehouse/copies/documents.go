package copies

import (
	"context"
	"fmt"
	"io/fs"
	"maps"
	"net/url"
	"path"
	"regexp"
	"slices"
	"strconv"

	"footfall/internal/warehouse"
	"footfall/messages"
	"footfall/store"
)

// DocumentStore is the part of a checkpoint store that holds documents.
type DocumentStore interface {
	store.LargeDocumentStore
	store.DocumentRestorer
}

// copiedKinds returns the kinds of documents that are copied. The counts of trackers are not: they
// change every few seconds, and decide nothing. Statistics are large, and are computed again.
func copiedKinds() []messages.DocumentKind {
	return slices.DeleteFunc(messages.DocumentKinds(), func(k messages.DocumentKind) bool {
		return k == messages.TrackerDocument || k == messages.StatisticsDocument
	})
}

// isCopied reports whether a document of a copied kind is copied. Those about one set of machines
// or one store are not.
func isCopied(d *messages.Document) bool {
	return d.Kind != messages.ClusterDocument || d.Name != messages.DrainedMembers && d.Name != messages.RebuildInProgress
}

// isPortable reports whether a document also holds for another log.
func isPortable(d *messages.Document) bool {
	return d.Kind != messages.RemovalDocument && isCopied(d)
}

// versions are documents of one kind without their bodies, by name.
type versions map[string]messages.Document

// sorted returns the documents in order of name, in which they must be copied: the parts of the
// catalogue come before the head that lists them.
func (v versions) sorted() []messages.Document {
	out := make([]messages.Document, 0, len(v))
	for _, name := range slices.Sorted(maps.Keys(v)) {
		out = append(out, v[name])
	}
	return out
}

const documentsFolder = root + "/documents"

func documentFolder(kind messages.DocumentKind) string { return documentsFolder + "/" + string(kind) }

func documentPath(d *messages.Document) string {
	return fmt.Sprintf("%s/%s.%d.%d.gz", documentFolder(d.Kind), url.QueryEscape(d.Name), d.Changed, d.Generation)
}

var documentPattern = regexp.MustCompile(`^(.*)\.([0-9]{1,19})\.([0-9]{1,19})\.gz$`)

// listDocuments returns the newest copy of each document of a kind, and the paths of the others.
func (f files) listDocuments(ctx context.Context, kind messages.DocumentKind) (newest versions, replaced []string, err error) {
	paths, err := f.list(ctx, documentFolder(kind))
	newest, replaced = parseDocuments(paths, kind)
	return newest, replaced, err
}

// parseDocuments is listDocuments for paths that may also belong to other kinds.
func parseDocuments(paths []string, kind messages.DocumentKind) (newest versions, replaced []string) {
	newest = versions{}
	for _, p := range paths {
		m := documentPattern.FindStringSubmatch(path.Base(p))
		if m == nil {
			continue
		}
		d := messages.Document{Kind: kind}
		d.Name, _ = url.QueryUnescape(m[1]) // the comparison below finds errors and other kinds
		d.Changed, _ = strconv.ParseInt(m[2], 10, 64)
		d.Generation, _ = strconv.ParseUint(m[3], 10, 64)
		switch other, known := newest[d.Name]; {
		case documentPath(&d) != p:
		case !known:
			newest[d.Name] = d
		case other.Changed < d.Changed:
			newest[d.Name], replaced = d, append(replaced, documentPath(&other))
		default:
			replaced = append(replaced, p)
		}
	}
	return newest, replaced
}

func listStored(ctx context.Context, s DocumentStore, kind messages.DocumentKind) (versions, error) {
	list, err := s.ListDocuments(ctx, kind)
	stored := versions{}
	for _, d := range list {
		if isCopied(&d) {
			stored[d.Name] = d
		}
	}
	return stored, err
}

// download stores the copies that are newer than the stored documents, and updates stored. The
// error is [fs.ErrNotExist] if a copy was replaced meanwhile.
func (f files) download(ctx context.Context, copied, stored versions, to DocumentStore) (n int, err error) {
	for _, d := range copied.sorted() {
		if d.Changed <= stored[d.Name].Changed {
			continue
		}
		if d.Body, err = f.read(ctx, documentPath(&d)); err != nil {
			return n, err
		}
		if err := to.RestoreDocument(ctx, d); err != nil {
			return n, err
		}
		stored[d.Name] = copied[d.Name]
		n++
	}
	return n, nil
}

// upload copies the stored documents that are newer than their copies, and returns the paths of the
// copies that they replace. The error is [fs.ErrNotExist] if a document was replaced meanwhile: a
// newer head of the catalogue may list parts that stored lacks.
func (f files) upload(ctx context.Context, stored, copied versions, from DocumentStore) (replaced []string, err error) {
	for _, listed := range stored.sorted() {
		previous, known := copied[listed.Name]
		if listed.Changed <= previous.Changed {
			continue
		}
		d, err := from.Document(ctx, listed.Kind, listed.Name)
		if err != nil {
			return nil, err
		}
		if d.Changed != listed.Changed {
			return nil, fmt.Errorf("the %s %s was replaced while it was copied: %w", d.Kind, d.Name, fs.ErrNotExist)
		}
		if err := f.write(ctx, documentPath(&d), d.Body); err != nil {
			return nil, err
		}
		if known {
			replaced = append(replaced, documentPath(&previous))
		}
	}
	return replaced, nil
}

// RestoreDocuments writes the documents of a warehouse to the store of another log, and returns how
// many it has written. It keeps stored documents that are as new, so it is safe to repeat. It does
// not change the warehouse.
func RestoreDocuments(ctx context.Context, from *warehouse.Warehouse, to DocumentStore) (restored int, err error) {
	for _, kind := range copiedKinds() {
		err := warehouse.Retry(func() error {
			copied, _, err := files{from}.listDocuments(ctx, kind)
			if err != nil {
				return err
			}
			maps.DeleteFunc(copied, func(_ string, d messages.Document) bool { return !isPortable(&d) })
			stored, err := listStored(ctx, to, kind)
			if err != nil {
				return err
			}
			n, err := files{from}.download(ctx, copied, stored, to)
			restored += n
			return err
		})
		if err != nil {
			return restored, fmt.Errorf("documents of kind %s: %w", kind, err)
		}
	}
	return restored, nil
}

// CopyDocuments is [RestoreDocuments] from a store that no node uses.
func CopyDocuments(ctx context.Context, from, to DocumentStore) error {
	for _, kind := range copiedKinds() {
		list, err := from.ListDocuments(ctx, kind)
		if err != nil {
			return fmt.Errorf("documents of kind %s: %w", kind, err)
		}
		for _, listed := range list {
			if !isPortable(&listed) {
				continue
			}
			d, err := from.Document(ctx, kind, listed.Name)
			if err == nil {
				err = to.RestoreDocument(ctx, d)
			}
			if err != nil {
				return fmt.Errorf("the %s %s: %w", kind, listed.Name, err)
			}
		}
	}
	return nil
}
