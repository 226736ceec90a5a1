package copies

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/binary"
	"slices"

	"golang.org/x/sync/semaphore"

	"footfall/messages"
	"footfall/messages/footfallv1"
)

// removal records that the dead letter with the hash of an ID was removed, at a time in Unix
// milliseconds. A document of kind [messages.RemovalDocument] is a sequence of these pairs, with 8
// bytes for each number.
type removal struct {
	id uint64
	at int64
}

const (
	removalLen = 16
	// maxRemovals is the number of removals in a full document.
	maxRemovals = 64 << 10
	// maxSmallFiles is the number of documents, or of segments, beyond the full ones at which they
	// are merged.
	maxSmallFiles = 32
)

func hashID(id string) uint64 {
	sum := sha256.Sum256([]byte(id))
	return binary.LittleEndian.Uint64(sum[:])
}

// removals are sorted by ID, with the last removal of each. They never change.
type removals []removal

// with returns the union with the removals in some documents.
func (r removals) with(bodies ...[]byte) removals {
	all := slices.Clone(r)
	for _, body := range bodies {
		for ; len(body) >= removalLen; body = body[removalLen:] {
			all = append(all, removal{binary.LittleEndian.Uint64(body), int64(binary.LittleEndian.Uint64(body[8:]))})
		}
	}
	slices.SortFunc(all, func(a, b removal) int { return cmp.Or(cmp.Compare(a.id, b.id), cmp.Compare(b.at, a.at)) })
	return slices.CompactFunc(all, func(a, b removal) bool { return a.id == b.id })
}

// has reports whether a dead letter that was queued at a time has been removed. The ID of a shard's
// dead letter names a place in the log, so its removal is permanent. Other IDs are digests, and
// come again if a publisher repeats the message.
func (r removals) has(l *footfallv1.DeadLetter, queued int64) bool {
	if len(r) == 0 {
		return false
	}
	i, found := slices.BinarySearchFunc(r, hashID(l.GetId()), func(x removal, id uint64) int { return cmp.Compare(x.id, id) })
	return found && (isOfShard(l) || queued <= r[i].at)
}

// isOfShard reports whether a dead letter comes from the log of a shard.
func isOfShard(l *footfallv1.DeadLetter) bool {
	return l.GetId() == messages.DeadLetterID(int(l.GetShard()), positionOf(l))
}

func positionOf(l *footfallv1.DeadLetter) messages.Position { return messages.DeadLetterOf(l).Position }

// removalList is a node's view of the removals in the store. It never forgets one, even if the
// store does.
type removalList struct {
	store *Store
	// loading guards the fields below.
	loading *semaphore.Weighted
	all     removals
	// names are the documents that the store had at the last load, and version counts the loads
	// that found new ones.
	names   map[string]bool
	version int
}

// load returns all removals, and a version that changes with them.
func (l *removalList) load(ctx context.Context) (_ removals, version int, err error) {
	if err := l.loading.Acquire(ctx, 1); err != nil {
		return nil, 0, err
	}
	defer l.loading.Release(1)
	err = l.loadLocked(ctx)
	return l.all, l.version, err
}

func (l *removalList) loadLocked(ctx context.Context) error {
	const kind = messages.RemovalDocument
	listed, err := l.store.read(ctx, kind, "", func() ([]messages.Document, error) { return l.store.ListDocuments(ctx, kind) })
	if err != nil {
		return err
	}
	var bodies [][]byte
	names := map[string]bool{}
	for _, d := range listed {
		if names[d.Name] = true; l.names[d.Name] {
			continue
		}
		if d, err = l.store.CheckpointStore.Document(ctx, kind, d.Name); err != nil {
			return err
		}
		if d.Generation == 0 { // another node has merged it into a new one
			return l.loadLocked(ctx)
		}
		bodies = append(bodies, d.Body)
	}
	if l.names = names; len(bodies) > 0 {
		l.all, l.version = l.all.with(bodies...), l.version+1
	}
	return nil
}

// save stores removals in new documents.
func (l *removalList) save(ctx context.Context, list []removal) error {
	for chunk := range slices.Chunk(list, maxRemovals) {
		body := make([]byte, 0, removalLen*len(chunk))
		for _, r := range chunk {
			body = binary.LittleEndian.AppendUint64(binary.LittleEndian.AppendUint64(body, r.id), uint64(r.at))
		}
		if err := l.store.PutDocument(ctx, messages.RemovalDocument, rand.Text(), 0, body); err != nil {
			return err
		}
	}
	return nil
}

// merge replaces many small documents with full ones.
func (l *removalList) merge(ctx context.Context) error {
	if err := l.loading.Acquire(ctx, 1); err != nil {
		return err
	}
	defer l.loading.Release(1)
	if len(l.names) <= len(l.all)/maxRemovals+maxSmallFiles {
		return nil
	}
	if err := l.save(ctx, l.all); err != nil {
		return err
	}
	for name := range l.names {
		if err := l.store.DeleteDocuments(ctx, messages.RemovalDocument, name, name+"!"); err != nil {
			return err
		}
	}
	return l.loadLocked(ctx)
}
