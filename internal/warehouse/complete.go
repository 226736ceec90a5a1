package warehouse

import (
	"context"
	"maps"
	"time"

	"footfall/messages"
)

// logTimeout limits how long a commit waits for the log to confirm the time of a position.
const logTimeout = 5 * time.Second

// stampPositions returns the changed positions, and the catalog's positions whose CompleteUntil
// advances. A recovery names the lost span from that time, so the log has to confirm it: a mark only
// knows the messages that have reached this node. If the log fails, the times stay.
func (g *group) stampPositions(ctx context.Context, changed map[int]Position) map[int]Position {
	all, out := maps.Clone(g.catalog.positions), map[int]Position{}
	maps.Copy(all, changed)
	maps.Copy(out, changed)
	var err error
	for shard, at := range all {
		until, confirmed := g.proposeTime(shard, at.Log.Next)
		if !confirmed && until.After(at.CompleteUntil) {
			if err == nil {
				until, err = g.confirmTime(ctx, shard, at.Log, until)
			}
			confirmed = err == nil
		}
		if confirmed && until.After(at.CompleteUntil) {
			at.CompleteUntil = until.UTC()
			out[shard] = at
		}
	}
	return out
}

// proposeTime returns the time until which a shard's files seem to be complete if they have the log
// before an offset, and whether a recent flush has confirmed it.
func (w *Writer) proposeTime(shard int, next uint64) (until time.Time, confirmed bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	f := w.fresh[shard]
	if f == nil {
		return time.Time{}, false
	}
	f.proposed = f.completeAt(next)
	if f.confirmed.end <= next && f.proposed.Sub(f.confirmed.time) < pollInterval {
		return f.confirmed.time, true
	}
	return f.proposed, false
}

// confirmTime lowers a past time to the time of the first events after a position, if there are any.
func (w *Writer) confirmTime(ctx context.Context, shard int, at messages.LogPosition, until time.Time) (time.Time, error) {
	ctx, cancel := context.WithTimeout(ctx, logTimeout)
	defer cancel()
	if _, end, err := w.Log.Bounds(ctx, shard); err != nil || end <= at.Next {
		return until, err
	}
	reader, err := w.Log.Open(ctx, shard, at)
	if err != nil {
		return until, err
	}
	defer func() { _ = reader.Close() }() // only read
	var batch messages.RecordBatch
	err = reader.Next(ctx, &batch)
	for i := range batch.Records {
		if r := &batch.Records[i]; r.FromNode && r.Time != 0 && r.Time <= until.UnixMilli() {
			until = time.UnixMilli(r.Time)
		}
	}
	return until, err
}

// isManifestOutdated reports whether the files are complete for much longer than the manifest says,
// as in a shard without events. A recovery would take that time for lost.
func (g *group) isManifestOutdated() bool {
	now := g.Now()
	if now.Sub(g.committed) < pollInterval {
		return false
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	for shard, at := range g.catalog.positions {
		if f := g.fresh[shard]; f != nil && now.Sub(at.CompleteUntil) >= g.Interval && f.completeAt(at.Log.Next).After(f.proposed) {
			return true
		}
	}
	return false
}

// renewManifest writes a manifest with the same files, if they are complete for longer.
func (g *group) renewManifest(ctx context.Context) error {
	positions := g.stampPositions(ctx, nil)
	if len(positions) == 0 {
		return nil
	}
	if err := g.commit(ctx, &change{positions: positions}); err != nil {
		return err
	}
	return g.deleteGarbage(ctx)
}
