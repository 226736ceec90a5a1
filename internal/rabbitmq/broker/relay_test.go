package broker

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"footfall/messages"
	"footfall/messages/footfallv1"
)

// fakeDeadLetters is a store and a queue of dead letters in memory.
type fakeDeadLetters struct {
	mu    sync.Mutex // guards the fields below
	store map[int][]*footfallv1.DeadLetter
	queue []string
	// putErr is returned by Put, removeErr instead of a removal.
	putErr, removeErr error
	// passes counts the calls of ProcessShard.
	passes int
}

func (f *fakeDeadLetters) ProcessShard(_ context.Context, shard int, do func(*footfallv1.DeadLetter) (messages.DeadLetterAction, error)) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.passes++
	for len(f.store[shard]) > 0 {
		next := f.store[shard][0]
		f.mu.Unlock()
		action, err := do(next)
		f.mu.Lock()
		if err != nil || action != messages.RemoveDeadLetter {
			return err
		}
		if f.removeErr != nil {
			return f.removeErr
		}
		f.store[shard] = f.store[shard][1:]
	}
	return nil
}

func (f *fakeDeadLetters) Put(_ context.Context, deadLetters ...*footfallv1.DeadLetter) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.putErr != nil {
		return f.putErr
	}
	for _, l := range deadLetters {
		f.queue = append(f.queue, l.GetId())
	}
	return nil
}

func (f *fakeDeadLetters) fail(putErr, removeErr error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.putErr, f.removeErr = putErr, removeErr
}

// Process makes the fake usable as [DeadLetters].
func (f *fakeDeadLetters) Process(ctx context.Context, do func(*footfallv1.DeadLetter) (messages.DeadLetterAction, error)) error {
	return f.ProcessShard(ctx, 0, do)
}

func deadLetters(ids ...string) (all []*footfallv1.DeadLetter) {
	for _, id := range ids {
		all = append(all, &footfallv1.DeadLetter{Id: id})
	}
	return all
}

func TestDeadLetterRelay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := &fakeDeadLetters{store: map[int][]*footfallv1.DeadLetter{3: deadLetters("3-1-0", "3-2-0"), 4: deadLetters("4-1-0")}}
		written := make(chan struct{}, 1)
		relay := &DeadLetterRelay{Store: f, Queue: f, Logger: slog.New(slog.DiscardHandler), Written: func(shard int) <-chan struct{} {
			require.Equal(t, 3, shard)
			return written
		}}
		ctx, cancel := context.WithCancel(t.Context())
		ended := make(chan struct{})

		// While the broker is unreachable, the dead letters stay in the store.
		f.fail(errors.New("no connection"), nil)
		go func() {
			relay.Run(ctx, 3, 1)
			close(ended)
		}()
		synctest.Wait()
		require.Empty(t, f.queue)
		require.Len(t, f.store[3], 2)

		// A dead letter that the store could not remove is moved again.
		f.fail(nil, errors.New("the store is unreachable"))
		<-time.After(relayBackoff)
		synctest.Wait()
		f.fail(nil, nil)
		<-time.After(relayBackoff)
		synctest.Wait()
		require.Equal(t, []string{"3-1-0", "3-1-0", "3-2-0"}, f.queue)
		require.Empty(t, f.store[3])

		// Without new dead letters the relay does nothing.
		passes := f.passes
		<-time.After(time.Hour)
		require.Equal(t, passes, f.passes)
		f.store[3] = deadLetters("3-11-0")
		written <- struct{}{}
		synctest.Wait()
		require.Equal(t, "3-11-0", f.queue[3])
		require.Equal(t, passes+1, f.passes)

		cancel()
		<-ended
		f.store[3] = deadLetters("3-12-0")
		written <- struct{}{}
		synctest.Wait()
		require.Len(t, f.queue, 4)
		require.Len(t, f.store[4], 1, "another shard's")
	})
}

// The store's dead letters come before the queue's, and StopProcessing ends both.
func TestInOrder(t *testing.T) {
	newPlace := func(ids ...string) *fakeDeadLetters {
		return &fakeDeadLetters{store: map[int][]*footfallv1.DeadLetter{0: deadLetters(ids...)}}
	}
	for stopAt, want := range map[string][]string{"": {"a", "b", "c"}, "a": {"a"}, "b": {"a", "b"}} {
		var processed []string
		err := deadLetterChain{newPlace("a", "b"), newPlace("c")}.Process(t.Context(), func(l *footfallv1.DeadLetter) (messages.DeadLetterAction, error) {
			processed = append(processed, l.GetId())
			if l.GetId() == stopAt {
				return messages.StopProcessing, nil
			}
			return messages.RemoveDeadLetter, nil
		})
		require.NoError(t, err)
		require.True(t, slices.Equal(want, processed), "stop at %q: %v", stopAt, processed)
	}
}
