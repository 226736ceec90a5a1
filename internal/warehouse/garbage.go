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
	listed := g.takeListing()
	if !g.sweeps.isDue(g.Now()) {
		return nil
	}
	if w := g.Warehouse; w.bucket == nil {
		if err := folder(w.location).removeIncomplete(ctx); err != nil {
			return err
		}
	}
	shared := listed != nil && !listed.began.Before(g.sweeps.next)
	if !shared {
		var err error
		if listed, err = g.listFiles(ctx); err != nil {
			return err
		}
	}
	present := listed.files
	g.sweeps.advance(g.Now())
	for f := range g.catalog.files {
		if !present[f] && (!shared || f.Epoch < g.catalog.epoch) { // others may be newer than the listing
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

// listing has the files of a group that existed at about a time.
type listing struct {
	began time.Time
	files map[File]bool
}

// listFiles lists the group's files. That takes a listing of the whole warehouse, so it leaves the
// other groups their parts: the sweeps of a node are due at about the same time.
func (g *group) listFiles(ctx context.Context) (*listing, error) {
	own := &listing{g.Now(), map[File]bool{}}
	byShard := map[int]*listing{}
	g.mu.Lock()
	for _, other := range g.groups {
		byShard[other.fileShard()] = &listing{own.began, map[File]bool{}}
	}
	g.mu.Unlock()
	byShard[g.fileShard()] = own
	err := g.Warehouse.files.list(ctx, "", func(path string) {
		if f, ok := ParseFile(path); ok && f.Log == g.log && byShard[f.Shard] != nil {
			byShard[f.Shard].files[f] = true
		}
	})
	if err != nil {
		return nil, err
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, other := range g.groups {
		if other.shard != g.shard {
			other.listed = byShard[other.fileShard()]
		}
	}
	return own, nil
}

// takeListing removes the listing that another group has left, and returns it or nil.
func (g *group) takeListing() *listing {
	g.mu.Lock()
	defer g.mu.Unlock()
	listed := g.listed
	g.listed = nil
	return listed
}
