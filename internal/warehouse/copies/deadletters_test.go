package copies

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"footfall/messages"
	"footfall/messages/footfallv1"
	"footfall/store/storage"
)

// shard is the only shard of a site, with the dead letters of a node that has just started.
type shard struct {
	*site
	*DeadLetters
	epoch, offset uint64
}

func (s *site) startShard(t *testing.T) *shard {
	t.Helper()
	epoch, err := s.db.Acquire(t.Context(), 0, "test")
	require.NoError(t, err)
	sh := &shard{site: s, epoch: epoch}
	sh.DeadLetters = NewDeadLetters(s.node(), checkpointOf{sh}, storage.DeadLettersOf(s.db, 1), nil)
	return sh
}

type checkpointOf struct{ *shard }

func (checkpointOf) DeadLetters(int) <-chan struct{} { return nil }

func (c checkpointOf) Checkpointed(int) messages.LogPosition {
	return messages.LogPosition{Next: c.offset}
}

// refuse checkpoints and copies a dead letter of each customer, at the next offsets.
func (s *shard) refuse(t *testing.T, customers ...string) {
	t.Helper()
	c := &messages.Checkpoint{Epoch: s.epoch}
	for _, id := range customers {
		c.Dead = append(c.Dead, messages.DeadLetter{Position: messages.Position{Offset: s.offset}, CustomerID: id, Type: messages.JSONRecord, Body: []byte(id)})
		s.offset++
	}
	c.Meta = &footfallv1.CheckpointMeta{NextOffset: s.offset}
	require.NoError(t, s.db.Checkpoint(t.Context(), c))
	require.NoError(t, s.copyShard(t.Context(), 0))
}

// drop removes the dead letters of customers, and returns the customers of the others.
func (s *shard) drop(t *testing.T, customers ...string) (left []string) {
	t.Helper()
	require.NoError(t, s.Track(s.stored.(Source)).Process(t.Context(), func(l *footfallv1.DeadLetter) (messages.DeadLetterAction, error) {
		if slices.Contains(customers, l.GetCustomerId()) {
			return messages.RemoveDeadLetter, nil
		}
		left = append(left, l.GetCustomerId())
		return messages.KeepDeadLetter, nil
	}))
	return left
}

// copied returns the bodies of all copies, whether they were removed or not.
func (s *site) copied(t *testing.T) (all []string) {
	t.Helper()
	require.NoError(t, files{s.files}.eachEntry(t.Context(), func(e entry) error {
		all = append(all, string(e.letter.GetBody()))
		return nil
	}))
	return all
}

func restored(t *testing.T, from DeadLetterSources) (bodies []string) {
	t.Helper()
	to := openStore(t, t.TempDir())
	for range 2 { // as after an interruption
		_, err := RestoreDeadLetters(t.Context(), from, 3, PutInStore(to, 3))
		require.NoError(t, err)
	}
	require.NoError(t, storage.DeadLettersOf(to, 3).Process(t.Context(), func(l *footfallv1.DeadLetter) (messages.DeadLetterAction, error) {
		require.EqualValues(t, messages.ShardOf(l.GetCustomerId(), 3), l.GetShard())
		bodies = append(bodies, string(l.GetBody()))
		return messages.KeepDeadLetter, nil
	}))
	return bodies
}

func TestRemovedDeadLettersStayRemoved(t *testing.T) {
	s := newSite(t)
	sh := s.startShard(t)
	sh.refuse(t, "a", "b")
	restore := s.dump(t)
	sh.refuse(t, "c", "d")
	require.Equal(t, []string{"b", "d"}, sh.drop(t, "a", "c"))
	require.ElementsMatch(t, []string{"b", "d"}, restored(t, DeadLetterSources{Warehouse: s.files}))

	restore()
	require.ElementsMatch(t, []string{"b", "d"}, restored(t, DeadLetterSources{Warehouse: s.files, Store: s.db, Shards: 1}))
	sh = s.startShard(t)
	sh.offset = 2
	require.NoError(t, (&tidier{DeadLetters: sh.DeadLetters}).tidy(t.Context()))
	require.Equal(t, []string{"b", "d"}, s.copied(t), "d is after the checkpoint, but not dropped")
	sh.refuse(t, "c", "d", "e") // the replay, and a new one
	require.Equal(t, []string{"b", "d", "e"}, sh.drop(t))
	require.Equal(t, []string{"b", "d", "e"}, s.copied(t))
}

func TestCopiesOfDeadLettersAreTidied(t *testing.T) {
	s := newSite(t)
	sh := s.startShard(t)
	var want []string
	for i := range maxSmallFiles + 1 {
		kept, dropped := fmt.Sprint("kept-", i), fmt.Sprint("dropped-", i)
		sh.refuse(t, kept, dropped)
		sh.drop(t, dropped)
		want = append(want, kept)
	}
	// The store drops the oldest one to stay within its limits.
	require.NoError(t, s.db.RemoveDeadLetters(t.Context(), 0, []messages.Position{{}}))
	require.NoError(t, (&tidier{DeadLetters: sh.DeadLetters}).tidy(t.Context()))
	require.NoError(t, sh.store.Sync(t.Context()))
	require.Equal(t, want[1:], s.copied(t))
	require.Len(t, s.paths(t, segmentFolder), 1)
	require.Len(t, s.paths(t, documentFolder(messages.RemovalDocument)), 1)
	removed, _, err := s.startShard(t).removals.load(t.Context())
	require.NoError(t, err)
	require.Len(t, removed, maxSmallFiles+1)

	isErased := func(l *footfallv1.DeadLetter) bool { return l.GetCustomerId() == want[1] }
	repair := s.breakWarehouse(t)
	require.Error(t, sh.Erase(t.Context(), isErased))
	repair()
	require.NoError(t, sh.Erase(t.Context(), isErased))
	require.Equal(t, want[2:], s.copied(t))
}

// The ID of a dead letter of the bridge is a digest, and comes again with the same message.
func TestRepeatedMessageIsADeadLetterAgain(t *testing.T) {
	s := newSite(t)
	sh := s.startShard(t)
	l := &footfallv1.DeadLetter{Id: "unsharded-00-0", CustomerId: "a", Body: []byte("a")}
	first := time.Now().Add(-time.Minute)
	queue := func(at time.Time) {
		require.NoError(t, sh.copyQueued(t.Context(), []*footfallv1.DeadLetter{l}, []time.Time{at}))
	}
	queue(first)
	require.NoError(t, sh.Track(oneLetter{l}).Process(t.Context(), func(*footfallv1.DeadLetter) (messages.DeadLetterAction, error) {
		return messages.RemoveDeadLetter, nil
	}))
	queue(first) // delivered again
	require.Empty(t, restored(t, DeadLetterSources{Warehouse: s.files}))
	queue(first.Add(time.Hour))
	require.Equal(t, []string{"a"}, restored(t, DeadLetterSources{Warehouse: s.files}))
}

type oneLetter struct{ letter *footfallv1.DeadLetter }

func (o oneLetter) Process(_ context.Context, do Action) error {
	_, err := do(o.letter)
	return err
}
