package warehouse

import (
	"context"
	"fmt"
	"time"
)

// deleteGarbage deletes the group's older manifests, and then the files that the newest one does
// not list. A file that a query is reading stays until the next maintenance.
func (g *group) deleteGarbage(ctx context.Context) error {
	if g.cleaned == g.manifest && len(g.garbage) == 0 {
		return nil
	}
	names, err := g.Warehouse.listManifests(ctx, manifestsOf(g.fileShard()))
	if err != nil {
		return err
	}
	// The store cannot fence the owner in a copy of it.
	if len(names) == 0 || names[len(names)-1] != g.manifest {
		return fmt.Errorf("%s is not the newest manifest: make sure that no other installation has this warehouse.url", g.manifest.path())
	}
	for _, name := range names[:len(names)-1] {
		if err := g.Warehouse.files.remove(ctx, name.path()); err != nil {
			return err
		}
	}
	g.cleaned = g.manifest
	for f := range g.garbage {
		removed, err := g.Warehouse.removeUnused(ctx, f)
		if err != nil {
			return err
		}
		if removed {
			delete(g.garbage, f)
		} else {
			g.untidy = true
		}
	}
	return nil
}

// sweeps schedules the searches for files that earlier epochs have left behind. They are repeated
// at growing intervals, because a replaced owner may still finish writing a file.
type sweeps struct {
	// since is the start of the epoch. next is zero after the last search.
	since, next time.Time
}

// sweepPeriod is how long after the start of an epoch the searches end.
const sweepPeriod = 24 * time.Hour

func (s *sweeps) isDue(now time.Time) bool { return !s.next.IsZero() && !now.Before(s.next) }

func (s *sweeps) advance(now time.Time) {
	if age := now.Sub(s.since); age < sweepPeriod {
		s.next = s.since.Add(min(max(time.Minute, 8*age), sweepPeriod))
	} else {
		s.next = time.Time{}
	}
}

// sweep adds the invalid files of earlier epochs to the garbage, if a search is due. It adds none if
// a valid file is missing, because they may be the only copy of its rows.
func (g *group) sweep(ctx context.Context) error {
	if !g.sweeps.isDue(g.Now()) {
		return nil
	}
	if w := g.Warehouse; w.bucket == nil {
		if err := folder(w.location).removeIncomplete(ctx); err != nil {
			return err
		}
	}
	present := map[File]bool{}
	err := g.Warehouse.files.list(ctx, "", func(path string) {
		if f, ok := ParseFile(path); ok && f.Log == g.log && f.Shard == g.fileShard() {
			present[f] = true
		}
	})
	if err != nil {
		return err
	}
	g.sweeps.advance(g.Now())
	for f := range g.catalog.files {
		if !present[f] {
			g.metrics.errors.Inc()
			g.logger.Error("a valid file of the warehouse is missing: restore it from a copy", "warehouse", g.Warehouse.Location(), "file", f.Path())
			return nil
		}
		delete(present, f)
	}
	for f := range present {
		if f.Epoch < g.catalog.epoch {
			g.garbage[f] = struct{}{}
		}
	}
	return nil
}
