package warehouse

import (
	"context"
	"slices"
	"time"

	"footfall/actors"
)

// progress has samples of a shard's log, in order, to estimate the events between two offsets.
// Messages say little about that: one of an import has hundreds of events, the next may have one.
type progress []sample

// sample counts the events before an offset.
type sample struct{ next, events uint64 }

// maxSamples limits the samples of a shard.
const maxSamples = 1024

// observe adds a sample, and drops the ones that offsets from written on do not need.
func (p progress) observe(st *actors.Status, written uint64) progress {
	if len(p) == 0 || st.Next < p.last().next { // the shard has restarted
		p = progress{{}}
	}
	if st.Next > p.last().next {
		p = append(p[:min(len(p), maxSamples-1)], sample{st.Next, max(p.last().events, st.Events+st.Repeated+st.Rejected)})
	}
	for len(p) > 1 && p[1].next <= written {
		p = p[1:]
	}
	return p
}

func (p progress) last() sample { return p[len(p)-1] }

// eventsBefore interpolates the number of events before an offset.
func (p progress) eventsBefore(offset uint64) uint64 {
	for i := len(p) - 1; i > 0; i-- {
		if a, b := p[i-1], p[i]; offset > a.next {
			return a.events + uint64(float64(b.events-a.events)*min(1, float64(offset-a.next)/float64(b.next-a.next)))
		}
	}
	return p[0].events
}

// between estimates the events between two offsets. Each message counts as at least one.
func (p progress) between(from, to uint64) uint64 {
	if to <= from {
		return 0
	}
	return max(to-from, p.eventsBefore(to)-p.eventsBefore(from))
}

// few and some are numbers of events.
const few, some = 64, 1000

// backlog estimates the checkpointed events that wait to be written, and the written ones.
func (g *group) backlog() (waiting, written uint64) {
	shards, _ := g.ownedShards()
	for _, shard := range shards {
		from, st := g.catalog.positions[shard].Log.Next, g.Shards.ShardStatus(shard)
		p := g.progress[shard].observe(&st, from)
		g.progress[shard] = p
		waiting += p.between(from, st.Checkpointed.Next)
		written += p.eventsBefore(from)
	}
	return waiting, written
}

// isDue reports whether to start a round. Each round adds files to every month that it has rows of,
// so events wait until they almost fill a chunk. Otherwise, a few events wait for the end of the day
// or for the interval, and more until their arrival has almost stopped. An erase shortens the
// interval, and a request for a flush ends it.
func (g *group) isDue() bool {
	now := g.Now()
	waiting, written := g.backlog()
	var folded, unsaved uint64
	erased, behind := false, false
	shards, _ := g.ownedShards()
	g.unwritten = 0
	for _, shard := range shards {
		at, st := g.catalog.positions[shard], g.Shards.ShardStatus(shard)
		p := g.progress[shard].observe(&st, at.Log.Next)
		g.progress[shard] = p
		g.unwritten += p.last().events - p[0].events
		folded += p.last().events
		unsaved += p.between(st.Checkpointed.Next, st.Next)
		behind = behind || at.Log.Next < st.Checkpointed.Next // also by messages without events
		erased = erased || at.Log.Next < st.AfterErase && st.AfterErase <= st.Checkpointed.Next
	}
	arrived, waited := folded-min(g.before, folded), now.Sub(g.wrote)
	g.before, g.loading = folded, min(arrived, g.unwritten) >= some
	if waiting == 0 || g.waitingSince.IsZero() {
		g.waitingSince = now
	}
	due := waiting > 0 && (waited >= g.Interval && g.hasPausedOrWaited(g.Interval) || erased && waited >= min(g.Interval, maxEraseDelay)) ||
		behind && g.hasIntervalPassed() ||
		int64(waiting)*g.bytesPerEvent >= g.chunkSize()*4/5 ||
		waiting >= few+written/50 && 1000*max(arrived, unsaved) <= waiting ||
		g.isDayDue() || g.erasureDue(now)
	dayEnded := g.hasEndedDay()
	g.observeShards(shards)
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, shard := range shards {
		if f := g.fresh[shard]; f != nil {
			f.backlogged = min(waiting+unsaved, g.unwritten) > some+written/50
			due = due || f.isRequestDue()
		}
	}
	switch {
	case !due && !dayEnded:
		g.due = time.Time{}
	case g.due.IsZero():
		g.due = now
	}
	return due
}

// hasIntervalPassed reports whether the last round and a shard's CompleteUntil are an interval ago,
// unless an import has just begun.
func (g *group) hasIntervalPassed() bool {
	now := g.Now()
	if now.Sub(g.wrote) < g.Interval || !g.hasPausedOrWaited(g.Interval) {
		return false
	}
	for _, at := range g.catalog.positions {
		if !at.CompleteUntil.IsZero() && now.Sub(at.CompleteUntil) >= g.Interval {
			return true
		}
	}
	return false
}

// checkpointTimeout limits how long a round waits for the checkpoints that it has asked for.
const checkpointTimeout = 10 * time.Second

// checkpointIfDue asks for checkpoints once the interval has passed. A round reads only up to them,
// and a busy shard would postpone its next one for minutes.
func (g *group) checkpointIfDue(ctx context.Context) {
	if !g.hasIntervalPassed() {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, checkpointTimeout)
	defer cancel()
	shards, _ := g.ownedShards()
	for _, shard := range shards {
		now, st := g.currentMoment(), g.Shards.ShardStatus(shard)
		if st.Checkpointed.Next >= st.Next {
			continue
		}
		g.mu.Lock()
		if f := g.fresh[shard]; f != nil && st.Lag == 0 {
			f.open = mark{} // the checkpoint will include the present, too
			f.observe(now, &st)
		}
		g.mu.Unlock()
		_ = g.Shards.CheckpointShard(ctx, shard) // the shard reports its failures, and the lag grows
	}
}

// hasEndedDay reports whether a day has ended whose rows are not written.
func (g *group) hasEndedDay() bool {
	shards, _ := g.ownedShards()
	return slices.ContainsFunc(shards, func(shard int) bool {
		at := g.catalog.positions[shard]
		return max(g.Shards.ShardStatus(shard).LastTick, at.Day) > at.Customers
	})
}

// isDayDue reports whether a round would bring an ended day closer to its rows. While the day waits
// for scores, every poll would otherwise write small files.
func (g *group) isDayDue() bool {
	if !g.hasEndedDay() {
		return false
	}
	shards, _ := g.ownedShards()
	scored, unread := true, false
	for _, shard := range shards {
		at, st := g.catalog.positions[shard], g.Shards.ShardStatus(shard)
		scored = scored && at.Day >= st.LastTick && g.hasScores(shard, at.Day)
		unread = unread || at.Day < st.LastTick && at.Log.Next < st.Checkpointed.Next
	}
	return scored || unread && g.hasPausedOrWaited(min(g.Interval, maxDayDelay))
}

// hasPausedOrWaited reports whether few events are arriving, or else the first of them have waited
// for a duration. The start of an import is not worth files of its own.
func (g *group) hasPausedOrWaited(d time.Duration) bool {
	return !g.loading || g.Now().Sub(g.waitingSince) >= d
}

// maxDayDelay limits how long the end of a day waits for a pause in the events.
const maxDayDelay = time.Minute
