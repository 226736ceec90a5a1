package warehouse

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"

	"footfall/messages"
)

// catalog is the content of a group's newest manifest.
type catalog struct {
	// epoch and number identify the manifest.
	epoch, number uint64
	files         map[File]FileInfo
	positions     map[int]Position
	erasures      map[Erasure]struct{}
	trimmedBefore string
}

func newCatalog(m *Manifest) *catalog {
	c := &catalog{
		epoch: m.Epoch, number: m.Number, trimmedBefore: m.TrimmedBefore,
		files: map[File]FileInfo{}, positions: map[int]Position{}, erasures: map[Erasure]struct{}{},
	}
	ch := change{added: m.Files, erasures: m.Erasures, positions: map[int]Position{}}
	for _, at := range m.Positions {
		ch.positions[at.Shard] = at
	}
	c.apply(&ch)
	return c
}

// change is the difference between two manifests.
type change struct {
	added   []FileInfo
	removed []File
	// positions are the new ones, by shard.
	positions map[int]Position
	// erasures begin, and erased are complete.
	erasures, erased []Erasure
	trimmedBefore    string
}

func (c *catalog) apply(ch *change) {
	for _, f := range ch.removed {
		delete(c.files, f)
	}
	for _, f := range ch.added {
		c.files[f.File] = f
	}
	for shard, at := range ch.positions {
		at.Shard = shard
		c.positions[shard] = at
	}
	for _, e := range ch.erasures {
		c.erasures[e] = struct{}{}
	}
	for _, e := range ch.erased {
		delete(c.erasures, e)
	}
	c.trimmedBefore = max(c.trimmedBefore, ch.trimmedBefore)
}

// list returns the valid files, in order.
func (c *catalog) list() []FileInfo {
	return slices.SortedFunc(maps.Values(c.files), func(a, b FileInfo) int { return a.Compare(b.File) })
}

// fenceValue names the value in which the group's first shard stores a [fence].
const fenceValue = "warehouse/manifest"

// fence describes the last manifest that an owner has begun to write.
type fence struct {
	Location string `json:"location"`
	Epoch    uint64 `json:"epoch"`
	Number   uint64 `json:"number"`
	Files    int    `json:"files"`
}

// loadState continues from the group's newest manifest, whatever the store remembers. It writes
// that manifest again in a new epoch, so that no later write of an earlier owner, or of an earlier
// attempt, can become the newest.
func (g *group) loadState(ctx context.Context) error {
	stored, err := g.loadFence(ctx)
	if err != nil {
		return err
	}
	m, err := g.loadManifest(ctx, stored)
	if err != nil {
		return err
	}
	switch {
	case m.Number > stored.Number:
		g.logger.Info("the store is older than the warehouse; continuing from the warehouse", "manifest", m.Path())
	case m.Number+1 < stored.Number && stored.Files > 0:
		g.logger.Warn("the warehouse is older than the store; writing the rest from the log again", "warehouse", g.Warehouse.Location(), "previous", stored.Location)
	}
	failed := g.catalog != nil
	if err := g.continueFrom(ctx, m, max(g.epoch, stored.Epoch+1, m.Epoch+1)); err != nil {
		return err
	}
	// An owner in a copy of the store is not fenced, and deletes files until it sees the new epoch.
	late, err := g.lateManifest(ctx, m)
	if err == nil && late != nil {
		m, err = late, g.continueFrom(ctx, late, g.catalog.epoch)
	}
	if err != nil {
		return err
	}
	g.takeListing() // it may lack files of the manifest
	g.sweeps = sweeps{}
	if m.Epoch > 0 { // otherwise nobody has written a file
		g.sweeps = sweeps{since: g.Now(), next: g.Now()}
	}
	if failed { // the attempt may have filled the disk
		if err := g.sweep(ctx); err != nil {
			return err
		}
	}
	return g.deleteGarbage(ctx)
}

// continueFrom makes a manifest the catalog, and commits it in an epoch.
func (g *group) continueFrom(ctx context.Context, m *Manifest, epoch uint64) error {
	g.catalog, g.garbage = newCatalog(m), map[File]struct{}{}
	g.publishFiles()
	g.catalog.epoch = epoch
	return g.commit(ctx, &change{})
}

// lateManifest returns the last manifest that an earlier owner has written after the given one, or
// nil if there is none.
func (g *group) lateManifest(ctx context.Context, after *Manifest) (*Manifest, error) {
	names, err := g.Warehouse.listManifests(ctx, manifestsOf(g.fileShard()))
	if err != nil {
		return nil, err
	}
	i := slices.Index(names, g.manifest)
	if i < 1 || names[i-1].number <= after.Number || names[i-1].epoch < after.Epoch {
		return nil, nil
	}
	return g.Warehouse.readManifest(ctx, names[i-1])
}

func (g *group) loadFence(ctx context.Context) (f fence, err error) {
	values, err := g.Store.Values(ctx, g.shard, g.epoch, fenceValue, "", 1)
	if err != nil || len(values) == 0 {
		return f, err
	}
	if err := json.Unmarshal(values[0].Body, &f); err != nil {
		return f, &messages.CorruptError{What: fmt.Sprintf("value %s of shard %d", fenceValue, g.shard), Reason: err.Error()}
	}
	return f, nil
}

// loadManifest returns the group's newest manifest, or an empty one for a new warehouse. It fails
// if the log does not continue the warehouse.
func (g *group) loadManifest(ctx context.Context, stored fence) (*Manifest, error) {
	names, err := g.Warehouse.listManifests(ctx, manifestsFolder)
	if err != nil {
		return nil, err
	}
	for _, name := range names {
		if name.log != g.log || (name.shard == AllShards) != g.SingleNode {
			return nil, g.refusal("has the history of other data, such as " + name.path())
		}
	}
	m, err := g.Warehouse.newestManifest(ctx, g.fileShard())
	if err != nil {
		return nil, err
	}
	if m == nil {
		return &Manifest{}, g.checkUnused(ctx, stored)
	}
	if err := g.checkIdentity(m); err != nil {
		return nil, err
	}
	for _, at := range m.Positions {
		if err := g.checkPosition(ctx, at); err != nil {
			return nil, err
		}
	}
	return m, nil
}

// refusal returns the error for a warehouse that cannot be continued. Writing next to its files
// would count events twice, and erasures would never reach them.
func (w *Writer) refusal(reason string) error {
	return fmt.Errorf("%s %s: recover that history with 'footfall rebuild', or set warehouse.url to an empty location (docs/operate/back-up.md)", w.Warehouse.Location(), reason)
}

func (w *Writer) checkIdentity(m *Manifest) error {
	switch {
	case m.Log != w.Log.UUID():
		return w.refusal("has the history of other data, such as " + m.Path())
	case m.Identity != w.Identity:
		return w.refusal(fmt.Sprintf("was written with %d shards, time zone %s, currency %s and fold version %d", m.Shards, m.Timezone, m.Currency, m.FoldVersion))
	}
	return nil
}

// checkPosition fails if the warehouse has messages that the log has lost.
func (w *Writer) checkPosition(ctx context.Context, at Position) error {
	reader, err := w.Log.Open(ctx, at.Shard, at.Log)
	if _, regressed := errors.AsType[*messages.LogRegressedError](err); regressed {
		return w.refusal(fmt.Sprintf("is ahead of the log, which has lost messages of shard %d before offset %d", at.Shard, at.Log.Next))
	}
	if _, trimmed := errors.AsType[*messages.LogGapError](err); trimmed {
		return nil // the next round skips what is lost, and marks the position as partial
	}
	if err != nil {
		return err
	}
	return reader.Close()
}

// checkUnused fails if a location without a manifest of the group must not become a new warehouse.
func (g *group) checkUnused(ctx context.Context, stored fence) error {
	location := g.Warehouse.Location()
	files, err := g.Warehouse.List(ctx, "")
	if err != nil {
		return err
	}
	for _, f := range files {
		if f.Log != g.log || f.Shard == g.shard || f.Shard == AllShards || g.SingleNode {
			return fmt.Errorf("%s has files without a manifest, such as %s: restore its folder %s, or set warehouse.url to an empty location", location, f, manifestsFolder)
		}
	}
	if stored.Location != location || stored.Files == 0 {
		return nil
	}
	shards := []int{g.shard}
	for shard := 1; g.SingleNode && shard < g.Identity.Shards; shard++ {
		shards = append(shards, shard)
	}
	for _, shard := range shards {
		if first, _, err := g.Log.Bounds(ctx, shard); err != nil || first > 0 {
			return cmp.Or(err, fmt.Errorf("%s has lost its files, and the log no longer has all their events: mount or restore it, or set warehouse.url to another, empty location", location))
		}
	}
	return nil
}

// commit writes the manifest that results from a change. After an error it is not known whether the
// manifest holds: load the state again.
//
// The store fences the write twice. A replaced owner normally fails before it. If it is replaced
// after that, the next owner may or may not see the manifest, so it deletes nothing unless the
// second check passes.
func (g *group) commit(ctx context.Context, ch *change) error {
	c := g.catalog
	c.apply(ch)
	c.number++
	m := &Manifest{
		Log: g.Log.UUID(), Identity: g.Identity, Shard: g.fileShard(), Epoch: c.epoch, Number: c.number, Written: g.Now().UTC(),
		TrimmedBefore: c.trimmedBefore, Erasures: g.pendingErasures(), Files: c.list(),
		Positions: slices.SortedFunc(maps.Values(c.positions), func(a, b Position) int { return cmp.Compare(a.Shard, b.Shard) }),
	}
	body, err := json.Marshal(fence{g.Warehouse.Location(), m.Epoch, m.Number, len(m.Files)})
	if err != nil {
		return err
	}
	if err := g.Store.PutValues(ctx, g.shard, g.epoch, []messages.ShardValue{{Name: fenceValue, Body: body}}); err != nil {
		return err
	}
	if err := g.Warehouse.WriteManifest(ctx, m); err != nil {
		return err
	}
	if err := g.Store.CheckFence(ctx, g.shard, g.epoch); err != nil {
		return err
	}
	g.manifest, g.committed = m.name(), g.Now()
	for _, f := range ch.removed {
		g.garbage[f] = struct{}{}
	}
	g.publishFiles()
	return nil
}
