package postgresstore

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/jackc/pgx/v5"

	"footfall/messages"
)

// The bounds of a shard's journal.
const (
	journalBytes = 512 << 10
	journalAge   = 10 * time.Minute
)

// journal keeps a shard's recent transitions, deliveries and values in memory, so that they can be
// written again if the database loses them. Unlike checkpoints, they cannot be recomputed from the
// log: receivers already know the IDs of the transitions.
type journal struct {
	mu sync.Mutex
	// entries are all writes with numbers above after, in order.
	entries []journalEntry
	after   uint64
	bytes   int
}

type journalEntry struct {
	appended
	time  time.Time
	bytes int
}

// appended is the content of one write of appendChain.
type appended struct {
	rows       []messages.TransitionRow
	deliveries []messages.DeliveryRow
	values     []messages.ShardValue
}

// size returns approximately how much memory a copy takes.
func (a appended) size() int {
	const entryOverhead, rowOverhead = 112, 40
	size := entryOverhead + rowOverhead*(len(a.rows)+len(a.deliveries)+len(a.values))
	for _, r := range a.rows {
		size += len(r.Body)
	}
	for _, d := range a.deliveries {
		size += len(d.Destination) + len(d.Body)
	}
	for _, v := range a.values {
		size += len(v.Name) + len(v.Body)
	}
	return size
}

// clone returns a deep copy, since callers may reuse their buffers.
func (a appended) clone() appended {
	a = appended{slices.Clone(a.rows), slices.Clone(a.deliveries), slices.Clone(a.values)}
	for i := range a.rows {
		a.rows[i].Body = slices.Clone(a.rows[i].Body)
	}
	for i := range a.deliveries {
		a.deliveries[i].Body = slices.Clone(a.deliveries[i].Body)
	}
	for i := range a.values {
		a.values[i].Body = slices.Clone(a.values[i].Body)
	}
	return a
}

// add records a confirmed write.
func (j *journal) add(number uint64, content appended, now time.Time) {
	j.mu.Lock()
	defer j.mu.Unlock()
	size := content.size()
	if size > journalBytes {
		j.entries, j.after, j.bytes = nil, number, 0
		return
	}
	if j.after+uint64(len(j.entries))+1 != number {
		// The previous write failed, and may or may not be in the database.
		j.entries, j.after, j.bytes = nil, number-1, 0
	}
	j.entries = append(j.entries, journalEntry{content.clone(), now, size})
	j.bytes += size
	j.trimLocked(now)
}

// trim drops the entries that exceed the journal's bounds.
func (j *journal) trim(now time.Time) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.trimLocked(now)
}

func (j *journal) trimLocked(now time.Time) {
	for len(j.entries) > 0 && (j.bytes > journalBytes || now.Sub(j.entries[0].time) > journalAge) {
		j.bytes -= j.entries[0].bytes
		j.entries[0] = journalEntry{}
		j.entries = j.entries[1:]
		j.after++
	}
}

// since returns the writes with numbers above stored, or false if the journal lacks some of them.
func (j *journal) since(stored uint64) ([]journalEntry, bool) {
	j.mu.Lock()
	defer j.mu.Unlock()
	if stored < j.after || stored > j.after+uint64(len(j.entries)) {
		return nil, false
	}
	return slices.Clone(j.entries[stored-j.after:]), true
}

// restoreWrites checks whether the database has lost writes of a shard's last grant, and repeats
// them from the journal. It returns the shard's fence after that. The transaction must hold
// lockExclusive.
func (s *Store) restoreWrites(ctx context.Context, tx pgx.Tx, shard int, g *grant) (storedFence, error) {
	var confirmed writeNumbers
	if g != nil {
		confirmed = g.confirmedWrites()
	}
	// The statement that took the lock does not see write numbers committed while it waited.
	var stored storedFence
	err := tx.QueryRow(ctx, `SELECT `+fenceColumns+` FROM footfall_shards s WHERE s.shard = $1`, shard).Scan(stored.columns()...)
	if err != nil || g == nil {
		return stored, err
	}
	if !g.lostIn(stored, confirmed) {
		return stored, nil
	}
	s.countRegression(shard, g)
	// The journal fits only if nobody else has written since the last write that the database has.
	fits, remaining := stored.token == g.token, stored.writes[appendChain]
	if !fits { // the acquisition is lost, too
		remaining = g.previous.writes[appendChain]
		fits = stored.token == g.previous.token && stored.writes[appendChain] == remaining
	}
	if remaining >= confirmed[appendChain] {
		return stored, nil // no write of the journal was lost
	}
	entries, complete := g.journal.since(remaining)
	if !fits || !complete {
		s.options.Logger.Error("lost transitions could not be restored: see the runbook FootfallStoreRegressed", "shard", shard)
		return stored, nil
	}
	var rows transitionRows
	var values []messages.ShardValue
	for _, e := range entries {
		rows.add(&messages.ShardTransitions{Shard: shard, Rows: e.rows, Deliveries: e.deliveries})
		values = append(values, e.values...)
	}
	stored.writes[appendChain] += uint64(len(entries))
	w := batchSender{tx: tx}
	w.writeNumbers(&chainWrite{fence: fence{shard: shard}, chain: appendChain, number: stored.writes[appendChain]})
	w.transitions(&rows)
	w.values(shard, values)
	s.options.Logger.Info("restoring lost transitions", "shard", shard, "writes", len(entries))
	return stored, w.flush(ctx)
}
