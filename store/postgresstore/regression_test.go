package postgresstore

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"footfall/messages"
)

// The answer to a commit is lost, and the database goes back before the retry. The retry is written
// if the database has lost only that commit, and refused if it has lost the previous one, too.
func TestRegressionDuringRetry(t *testing.T) {
	for _, losePrevious := range []bool{false, true} {
		addr := newDatabase(t)
		var armed atomic.Bool
		cut, restored := make(chan struct{}), make(chan struct{})
		var waiting atomic.Bool
		_, through := newProxy(t, addr, func(fromClient bool, piece []byte) verdict {
			if fromClient && isCommit(piece) && armed.Swap(false) {
				waiting.Store(true)
				close(cut)
				return cutAfter
			}
			if fromClient && waiting.Load() {
				<-restored
			}
			return pass
		})
		s := open(t, Options{}, through)
		epoch, err := s.Acquire(t.Context(), 1, "node-a")
		require.NoError(t, err)
		restore := snapshot(t, addr)
		require.NoError(t, s.Checkpoint(t.Context(), numbered(1, epoch, 1)))
		if !losePrevious {
			restore = snapshot(t, addr)
		}
		armed.Store(true)
		result := make(chan error, 1)
		go func() { result <- s.Checkpoint(t.Context(), numbered(1, epoch, 2)) }()
		<-cut
		statement(t, addr, `SELECT 1 FROM footfall_shards FOR UPDATE`) // waits for the commit
		restore()
		close(restored)
		if losePrevious {
			var regressed *messages.StoreRegressedError
			require.ErrorAs(t, <-result, &regressed)
			require.ErrorAs(t, s.CheckFence(t.Context(), 1, epoch), &regressed)
			require.EqualValues(t, 1, s.Stats().Regressions)
			continue
		}
		require.NoError(t, <-result)
		require.EqualValues(t, 2, requireNumbered(t, s, 1, epoch))
		require.Zero(t, s.Stats().Regressions)
	}
}

// A journal returns all writes since a number or none, and stays within its bounds.
func TestJournal(t *testing.T) {
	now := time.Unix(0, 0)
	write := func(size int) appended {
		return appended{values: []messages.ShardValue{{Name: "v", Body: make([]byte, size)}}}
	}
	j := journal{after: 7}
	requireSince := func(stored uint64, want int) {
		t.Helper()
		entries, complete := j.since(stored)
		require.True(t, complete)
		require.Len(t, entries, want)
		_, complete = j.since(stored - 1)
		require.False(t, complete)
	}
	j.add(8, write(journalBytes/2), now)
	j.add(9, write(1), now)
	requireSince(7, 2)
	j.add(10, write(journalBytes/2), now.Add(time.Minute))
	requireSince(8, 2)
	j.trim(now.Add(journalAge + time.Second))
	requireSince(9, 1)
	j.add(12, write(1), now) // write 11 has failed
	requireSince(11, 1)
	j.add(13, write(journalBytes), now)
	requireSince(13, 0)
}
