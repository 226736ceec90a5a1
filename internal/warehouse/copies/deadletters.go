package copies

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sync/semaphore"

	"footfall/internal/warehouse"
	"footfall/messages"
	"footfall/messages/footfallv1"
	"footfall/messages/health"
)

// Action decides what happens to a dead letter.
type Action = func(*footfallv1.DeadLetter) (messages.DeadLetterAction, error)

// Source holds dead letters: a store, or a broker's queue.
type Source interface {
	// Process calls do for each dead letter, and removes those for which it returns
	// RemoveDeadLetter.
	Process(ctx context.Context, do Action) error
}

// ShardSource holds the dead letters of each shard.
type ShardSource interface {
	// ProcessShard is [Source.Process] for one shard.
	ProcessShard(ctx context.Context, shard int, do Action) error
}

// Feed delivers the dead letters that arrive in a broker's queue.
type Feed interface {
	// ConsumeDeadLetters calls write with batches of dead letters and the times at which they were
	// queued, until ctx ends or an error occurs. A batch comes again unless write returns nil.
	ConsumeDeadLetters(ctx context.Context, write func(letters []*footfallv1.DeadLetter, queued []time.Time) error) error
}

// Shards are the shards of a node. *actors.Host implements it.
type Shards interface {
	// DeadLetters returns a channel that receives a value after a checkpoint has written dead
	// letters.
	DeadLetters(shard int) <-chan struct{}
	// Checkpointed returns the log position of the last checkpoint.
	Checkpointed(shard int) messages.LogPosition
}

// DeadLetters copies dead letters to the warehouse, and records which ones were removed. The record
// hides their copies until these are deleted, and the dead letters that a shard produces again when
// it replays its log.
//
// The owner of shard 0 copies the dead letters of a broker, and tidies all copies. Without a
// broker, each shard copies its own.
type DeadLetters struct {
	store    *Store
	shards   Shards
	stored   ShardSource
	feed     Feed // nil without a broker
	removals removalList
	// writing admits one change of the segments at a time, and guards next.
	writing *semaphore.Weighted
	// next is the position after the last copied dead letter of each shard; nil until it is read.
	next map[int]messages.Position
	// removed ends the wait for the next tidying.
	removed chan struct{}
}

// NewDeadLetters returns the copies of the dead letters in stored, or with a broker of those in
// feed.
func NewDeadLetters(s *Store, shards Shards, stored ShardSource, feed Feed) *DeadLetters {
	return &DeadLetters{
		store: s, shards: shards, stored: stored, feed: feed, removals: removalList{store: s, loading: semaphore.NewWeighted(1)},
		writing: semaphore.NewWeighted(1), removed: make(chan struct{}, 1),
	}
}

// Track returns a source that records its removals, and skips the dead letters that were removed.
func (d *DeadLetters) Track(s Source) Source { return tracked{d, s} }

type tracked struct {
	*DeadLetters
	source Source
}

// Process implements [Source].
func (t tracked) Process(ctx context.Context, do Action) error {
	removed, _, err := t.removals.load(ctx)
	if err != nil {
		return err
	}
	var pending []removal
	save := func() error {
		if len(pending) == 0 {
			return nil
		}
		// Even if the caller has cancelled ctx, the dead letters are gone.
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), fileTimeout)
		defer cancel()
		if err := t.removals.save(ctx, pending); err != nil {
			return fmt.Errorf("%d dead letters were removed, but a recovery may bring them back: %w", len(pending), err)
		}
		pending = nil
		select {
		case t.removed <- struct{}{}:
		default: // the last value has not been received yet
		}
		return nil
	}
	err = t.source.Process(ctx, skipRemoved(removed, func(l *footfallv1.DeadLetter) (messages.DeadLetterAction, error) {
		if len(pending) == maxRemovals {
			if err := save(); err != nil {
				return messages.StopProcessing, err
			}
		}
		action, err := do(l)
		if err == nil && action == messages.RemoveDeadLetter {
			pending = append(pending, removal{hashID(l.GetId()), t.store.o.Now().UnixMilli()})
		}
		return action, err
	}))
	return errors.Join(err, save())
}

// skipRemoved returns an action that removes the dead letters that a replay has produced again.
func skipRemoved(removed removals, do Action) Action {
	return func(l *footfallv1.DeadLetter) (messages.DeadLetterAction, error) {
		if removed.has(l, math.MaxInt64) {
			return messages.RemoveDeadLetter, nil
		}
		return do(l)
	}
}

// ProcessShard implements [ShardSource] for the store. It skips the dead letters that were removed,
// and records no removals: it is for moving dead letters to the broker.
func (d *DeadLetters) ProcessShard(ctx context.Context, shard int, do Action) error {
	if kept, _, err := d.store.DeadLetterCounts(ctx, shard); err != nil || kept == 0 {
		return err
	}
	removed, _, err := d.removals.load(ctx)
	if err != nil {
		return err
	}
	return d.stored.ProcessShard(ctx, shard, skipRemoved(removed, do))
}

// Erase deletes the copies of removed dead letters and of those that match. It returns once the
// warehouse also knows all removals.
func (d *DeadLetters) Erase(ctx context.Context, match func(*footfallv1.DeadLetter) bool) error {
	if err := d.store.sync(ctx, messages.RemovalDocument); err != nil {
		return err
	}
	return d.withSegments(ctx, func(segments []segment, removed removals) error {
		return d.store.files.rewrite(ctx, segments, false, func(e entry) bool { return removed.has(e.letter, e.queued) || match(e.letter) })
	})
}

// withRemovals calls change while no other goroutine changes the segments.
func (d *DeadLetters) withRemovals(ctx context.Context, change func(removals) error) error {
	if err := d.writing.Acquire(ctx, 1); err != nil {
		return err
	}
	defer d.writing.Release(1)
	if err := d.store.claim(ctx); err != nil {
		return err
	}
	removed, _, err := d.removals.load(ctx)
	if err != nil {
		return err
	}
	return change(removed)
}

// withSegments is withRemovals with the segments. It starts again if another node replaces one.
func (d *DeadLetters) withSegments(ctx context.Context, change func([]segment, removals) error) error {
	return d.withRemovals(ctx, func(removed removals) error {
		return warehouse.Retry(func() error {
			segments, err := d.store.files.listSegments(ctx)
			if err != nil {
				return err
			}
			return change(segments, removed)
		})
	})
}

// add writes a segment with the entries that were not removed. The caller is in withRemovals.
func (d *DeadLetters) add(ctx context.Context, entries []entry, removed removals) error {
	entries = slices.DeleteFunc(entries, func(e entry) bool { return removed.has(e.letter, e.queued) })
	return d.store.files.writeSegment(ctx, d.store.o.Now().UnixMicro(), entries)
}

// Own does the work of a shard's owner until ctx ends. Pass it to [actors.Host.WhileOwned].
func (d *DeadLetters) Own(ctx context.Context, shard int, _ uint64) {
	const cannotCopy = "dead letters cannot be copied to the warehouse"
	var workers errgroup.Group
	run := func(what string, wake <-chan struct{}, interval time.Duration, work func() error) {
		workers.Go(func() error {
			d.repeat(ctx, what, wake, interval, work)
			return nil
		})
	}
	if d.feed == nil {
		run(cannotCopy, d.shards.DeadLetters(shard), math.MaxInt64, func() error { return d.copyShard(ctx, shard) })
	} else if shard == 0 {
		run(cannotCopy, nil, retryInterval, func() error {
			return d.feed.ConsumeDeadLetters(ctx, func(letters []*footfallv1.DeadLetter, queued []time.Time) error {
				err := d.copyQueued(ctx, letters, queued)
				d.store.o.Health.Report(ctx, health.DeadLetters, cannotCopy, err)
				return err
			})
		})
	}
	if shard == 0 {
		t := tidier{DeadLetters: d, version: -1}
		run("copies of removed dead letters cannot be deleted from the warehouse", d.removed, syncInterval, func() error { return t.tidy(ctx) })
	}
	_ = workers.Wait() // they report their errors
}

// repeat calls work now, after each value from wake, and at an interval, until ctx ends. It reports
// and retries errors.
func (d *DeadLetters) repeat(ctx context.Context, what string, wake <-chan struct{}, interval time.Duration, work func() error) {
	for failed := false; ; {
		err := work()
		if ctx.Err() != nil {
			return
		}
		d.store.o.Health.Report(ctx, health.DeadLetters, what, err)
		wake, interval := wake, interval
		if err != nil {
			if wake, interval = nil, retryInterval; !failed {
				d.store.o.Logger.Error("the copies of dead letters are out of date; trying again", "warehouse", d.store.files.Location(), "error", err)
			}
		}
		failed = err != nil
		select {
		case <-wake:
		case <-time.After(interval):
		case <-ctx.Done():
			return
		}
	}
}

func (d *DeadLetters) copyQueued(ctx context.Context, letters []*footfallv1.DeadLetter, queued []time.Time) error {
	entries := make([]entry, len(letters))
	for i, l := range letters {
		entries[i] = entry{l, queued[i].UnixMilli()}
	}
	return d.withRemovals(ctx, func(removed removals) error {
		if len(entries) == 0 {
			return nil
		}
		return d.add(ctx, entries, removed)
	})
}

// storePage is how many dead letters are read from a store at once.
const storePage = 256

// copyShard copies the new dead letters of a shard from the store.
func (d *DeadLetters) copyShard(ctx context.Context, shard int) error {
	if kept, _, err := d.store.DeadLetterCounts(ctx, shard); err != nil || kept == 0 {
		return err
	}
	return d.withRemovals(ctx, func(removed removals) error {
		if err := d.findNext(ctx); err != nil {
			return err
		}
		for {
			page, err := d.store.DeadLetters(ctx, shard, d.next[shard], storePage)
			if err != nil || len(page) == 0 {
				return err
			}
			entries := make([]entry, len(page))
			for i := range page {
				entries[i].letter = page[i].Proto(shard)
			}
			if err := d.add(ctx, entries, removed); err != nil {
				return err
			}
			d.next[shard] = after(page[len(page)-1].Position)
		}
	})
}

func after(p messages.Position) messages.Position {
	p.Index++
	return p
}

// findNext reads from the segments how far each shard is copied, unless that is known.
func (d *DeadLetters) findNext(ctx context.Context) error {
	if d.next != nil {
		return nil
	}
	next := map[int]messages.Position{}
	err := d.store.files.eachEntry(ctx, func(e entry) error {
		if shard, at := int(e.letter.GetShard()), after(positionOf(e.letter)); next[shard].Before(at) {
			next[shard] = at
		}
		return nil
	})
	if err == nil {
		d.next = next
	}
	return err
}

// tidier deletes the copies of removed dead letters, and merges small segments.
type tidier struct {
	*DeadLetters
	// version is the removals' version at the last pass over all segments, and full the number of
	// full segments then.
	version, full int
}

func (t *tidier) tidy(ctx context.Context) error {
	_, version, err := t.removals.load(ctx)
	if err != nil {
		return err
	}
	err = t.withSegments(ctx, func(segments []segment, removed removals) error {
		small := slices.DeleteFunc(slices.Clone(segments), func(s segment) bool { return s.size >= fullSegment })
		merge, full := len(small) > maxSmallFiles, len(segments)-len(small)
		// A store drops its oldest dead letters as new ones come.
		if all := version != t.version || t.feed == nil && full > t.full; !all && !merge {
			return nil
		} else if !all {
			segments = small
		}
		dropped, failure := t.droppedByStore(ctx)
		err := t.store.files.rewrite(ctx, segments, merge, func(e entry) bool { return removed.has(e.letter, e.queued) || dropped(e.letter) })
		if err = errors.Join(err, failure()); err == nil {
			t.version, t.full = version, full
		}
		return err
	})
	if err != nil {
		return err
	}
	return t.removals.merge(ctx)
}

// droppedByStore returns a function that reports whether the store has dropped a dead letter to
// stay within its limits, and one that returns its first error. A broker's queue has no limit.
func (t *tidier) droppedByStore(ctx context.Context) (dropped func(*footfallv1.DeadLetter) bool, failure func() error) {
	var err error
	oldest := map[int]messages.Position{}
	return func(l *footfallv1.DeadLetter) bool {
		if t.feed != nil || err != nil || !isOfShard(l) {
			return false
		}
		shard := int(l.GetShard())
		if _, known := oldest[shard]; !known {
			// A store that went back in time has yet to write the dead letters after its
			// checkpoint.
			oldest[shard] = messages.Position{Offset: t.shards.Checkpointed(shard).Next}
			var page []messages.DeadLetter
			if page, err = t.store.DeadLetters(ctx, shard, messages.Position{}, 1); len(page) > 0 {
				oldest[shard] = page[0].Position
			}
		}
		return err == nil && positionOf(l).Before(oldest[shard])
	}, func() error { return err }
}
