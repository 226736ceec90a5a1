package warehouse

import (
	"context"
	"fmt"
	"slices"

	"footfall/actors/logscan"
	"footfall/messages"
	"footfall/messages/footfallv1"
)

// CheckEmpty fails if a location has manifests or files of tables.
func (w *Warehouse) CheckEmpty(ctx context.Context) error {
	manifests, err := w.listManifests(ctx, manifestsFolder)
	if err != nil {
		return err
	}
	files, err := w.List(ctx, "")
	if err == nil && len(manifests)+len(files) > 0 {
		return fmt.Errorf("warehouse.url: %s has a warehouse already: choose an empty location", w.location)
	}
	return err
}

// Erased has pending erasures by customer.
type Erased map[string][]Erasure

// Erased returns the erasures whose rows are still in the files.
func (s *Snapshot) Erased() Erased {
	all := Erased{}
	for _, e := range s.Erasures {
		all[e.Customer] = append(all[e.Customer], e)
	}
	return all
}

// HasEvent reports whether an erasure is about to delete a row of the table events.
func (all Erased) HasEvent(r *Event) bool {
	return slices.ContainsFunc(all[r.CustomerID], func(e Erasure) bool {
		return e.deletes(r.Shard, r.LogOffset, r.LogIndex, r.Kind, r.Time.UnixMilli())
	})
}

// Predecessor is the warehouse from which a log was rebuilt.
type Predecessor struct {
	Warehouse *Warehouse
	Snapshot  *Snapshot
	// Transitions, unless it is nil, calls each with the transitions that the warehouse lacks.
	Transitions func(ctx context.Context, each func(*footfallv1.Transition) error) error
}

// carriedTables are the tables whose rows do not follow from the log. The table products follows
// from the catalogue.
var carriedTables = []string{Customers.Name, Scores.Name, Outcomes.Name, QualityOfModels.Name, Distributions.Name, Tombstones.Name, Transitions.Name}

// Rows counts the rows that [Writer.Fill] takes over.
func (p *Predecessor) Rows() (rows int64) {
	for _, f := range p.Snapshot.Files {
		if slices.Contains(carriedTables, f.Table) {
			rows += f.Rows
		}
	}
	return rows
}

// Fill writes the warehouse of a rebuilt log: the checkpointed events of all shards, which must be
// active in this process, and the rows of its predecessor that do not follow from them. It continues
// an interrupted call. progress is called with the number of events and rows that are done. The
// writer must not be used otherwise.
func (w *Writer) Fill(ctx context.Context, old *Predecessor, progress func(done int64)) error {
	shards := &countingShards{Shards: w.Shards, progress: progress}
	w.Shards = shards
	c := &carrier{Predecessor: old, erased: old.Snapshot.Erased(), shards: w.Identity.Shards, limit: w.chunkSize(), count: shards.count}
	for shard := range w.Identity.Shards {
		if g := w.addShard(shard, w.Shards.ShardStatus(shard).Epoch); g != nil {
			g.throttle.idlePerWork = func() int { return 0 }
			c.groups = append(c.groups, g)
		}
	}
	for _, g := range c.groups {
		if err := runAll(ctx, g.loadState, g.sweep, g.writeEvents); err != nil {
			return err
		}
	}
	c.changes = make([]change, len(c.groups))
	if err := c.carryTables(ctx); err != nil {
		return err
	}
	lastDay := ""
	for _, at := range old.Snapshot.Positions {
		lastDay = max(lastDay, at.Customers)
	}
	for i, g := range c.groups {
		if g.isFilled() {
			continue
		}
		ch := &c.changes[i]
		ch.positions = map[int]Position{}
		for shard, at := range g.catalog.positions {
			at.Customers, at.CompleteUntil = lastDay, w.Now().UTC()
			ch.positions[shard] = at
		}
		if err := g.commit(ctx, ch); err != nil {
			return err
		}
	}
	for _, g := range c.groups {
		if err := g.deleteGarbage(ctx); err != nil {
			return err
		}
	}
	return nil
}

func runAll(ctx context.Context, steps ...func(context.Context) error) error {
	for _, step := range steps {
		if err := step(ctx); err != nil {
			return err
		}
	}
	return nil
}

// isFilled reports whether the group's manifest has the rows of the predecessor. They come in one
// commit, which is the first to say until when the files are complete.
func (g *group) isFilled() bool { return !g.catalog.positions[g.shard].CompleteUntil.IsZero() }

// countingShards reports how many events the writer has read.
type countingShards struct {
	Shards
	done     int64
	progress func(int64)
}

func (s *countingShards) count(n int) {
	s.done += int64(n)
	s.progress(s.done)
}

func (s *countingShards) ReadFolded(ctx context.Context, shard int, epoch uint64, from messages.LogPosition, limit int, each func(*logscan.Event) error) (messages.LogPosition, error) {
	n := 0
	defer func() { s.count(n) }()
	return s.Shards.ReadFolded(ctx, shard, epoch, from, limit, func(e *logscan.Event) error {
		n++
		return each(e)
	})
}

// carrier copies rows of a predecessor into new files of the groups.
type carrier struct {
	*Predecessor
	erased Erased
	shards int
	groups []*group
	// changes has the new files of each group.
	changes []change
	// limit is the memory of the buffered rows in bytes.
	limit int64
	count func(rows int)
}

// move gives a customer's row the new shard, and reports whether the row stays. Its offset becomes 0,
// so that a later erasure covers it.
func (c *carrier) move(customer string, shard *int32, offset *int64) (int, bool) {
	erased := slices.ContainsFunc(c.erased[customer], func(e Erasure) bool { return e.covers(*shard, *offset, 0) })
	*shard, *offset = int32(messages.ShardOf(customer, c.shards)), 0
	return int(*shard), !erased
}

// wrap gives a row without a customer one of the new shards.
func (c *carrier) wrap(shard *int32) (int, bool) {
	*shard %= int32(c.shards)
	return int(*shard), true
}

func (c *carrier) carryTables(ctx context.Context) error {
	return runAll(ctx,
		carry(c, &Customers, nil, func(r *Customer) (int, bool) { return c.move(r.CustomerID, &r.Shard, &r.LogOffset) }),
		carry(c, &Scores, nil, func(r *Score) (int, bool) { return c.move(r.CustomerID, &r.Shard, &r.LogOffset) }),
		carry(c, &Outcomes, nil, func(r *Outcome) (int, bool) { return c.move(r.CustomerID, &r.Shard, new(int64)) }),
		carry(c, &Transitions, c.unwrittenTransitions, func(r *Transition) (int, bool) { return c.move(r.CustomerID, &r.Shard, &r.LogOffset) }),
		carry(c, &QualityOfModels, nil, func(r *Quality) (int, bool) { return c.wrap(&r.Shard) }),
		carry(c, &Tombstones, nil, func(r *Tombstone) (int, bool) {
			r.LogOffset = 0
			return c.wrap(&r.Shard)
		}),
		carry(c, &Distributions, nil, func(r *Distribution) (int, bool) {
			return 0, r.Feature != Kind && r.Feature != Publisher && r.Feature != Department // the events give these again
		}))
}

func (c *carrier) unwrittenTransitions(ctx context.Context, add func([]Transition) error) error {
	if c.Transitions == nil {
		return nil
	}
	return c.Transitions(ctx, func(t *footfallv1.Transition) error {
		if row, ok := TransitionRow(t); ok {
			return add([]Transition{row})
		}
		return nil
	})
}

// carry returns the function that copies a table. place returns the new shard of a row, and whether
// to keep it. more, which may be nil, adds further rows.
func carry[R any](c *carrier, t *Table[R], more func(context.Context, func([]R) error) error, place func(*R) (int, bool)) func(context.Context) error {
	return func(ctx context.Context) error {
		buffers, size := make([]buffer[R], len(c.groups)), int64(0)
		flush := func() error {
			for i, g := range c.groups {
				erasures := g.pendingErasures()
				files := buffers[i].files(g.nextFile(0, 0), func(table string) *filter { return dropErased(erasures, table, true) })
				if err := g.writeTable(ctx, files, &c.changes[i]); err != nil {
					return err
				}
				buffers[i].reset()
			}
			size = 0
			return nil
		}
		add := func(rows []R) error {
			for i := range rows {
				shard, keep := place(&rows[i])
				if n := shard % len(c.groups); keep && !c.groups[n].isFilled() {
					size -= buffers[n].size
					buffers[n].add(t, &rows[i])
					size += buffers[n].size
				}
			}
			clear(rows) // or the next rows would add to their maps
			if size < c.limit {
				return nil
			}
			return flush()
		}
		for _, f := range c.Snapshot.Table(t.Name) {
			err := Read(ctx, c.Warehouse, f, nil, func(rows []R) error {
				c.count(len(rows))
				return add(rows)
			})
			if err != nil {
				return err
			}
		}
		if more != nil {
			if err := more(ctx, add); err != nil {
				return err
			}
		}
		return flush()
	}
}
