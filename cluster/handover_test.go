package cluster

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"footfall/messages"
)

// recordingHost records the calls that a Reconciler makes. prepare has the results of Prepare by
// shard.
type recordingHost struct {
	Host
	mu      sync.Mutex
	calls   []string
	prepare map[int]error
}

func (h *recordingHost) record(format string, args ...any) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.calls = append(h.calls, fmt.Sprintf(format, args...))
}

func (h *recordingHost) CheckpointShard(_ context.Context, shard int) error {
	h.record("checkpoint %d", shard)
	return nil
}

func (*recordingHost) Checkpointed(shard int) messages.LogPosition {
	return messages.LogPosition{Next: uint64(10 * shard)}
}

func (h *recordingHost) Prepare(_ context.Context, shard int, _ messages.LogPosition) error {
	return h.prepare[shard]
}

func (h *recordingHost) Forget(shard int) { h.record("forget %d", shard) }

// TestHandOver checks that a shard is checkpointed and offered to its next owner. If the next owner
// prepares for long, another checkpoint follows, so that the last one is small.
func TestHandOver(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		host := &recordingHost{}
		ready := make(chan struct{})
		h := handOvers{host: host, now: realNow, offer: func(ctx context.Context, shard int, at messages.LogPosition) error {
			host.record("offer %d at %d", shard, at.Next)
			select {
			case <-ready:
				return nil
			case <-ctx.Done():
				return ctx.Err()
			}
		}}
		go h.prepare(t.Context(), 1)
		synctest.Wait()
		ready <- struct{}{}
		synctest.Wait()
		require.Equal(t, []string{"checkpoint 1", "offer 1 at 10"}, host.calls)

		host.calls = nil
		h.prepare(t.Context(), 2) // the offer times out
		require.Equal(t, []string{"checkpoint 2", "offer 2 at 20", "checkpoint 2"}, host.calls)
	})
}

// TestIncomingHandOvers checks that a shard keeps its permit until it has arrived, has timed out,
// or could not be prepared.
func TestIncomingHandOvers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		host := &recordingHost{prepare: map[int]error{3: errors.New("its log is unavailable")}}
		in := newIncoming(host)
		in.permits = make(chan struct{}, 1)
		prepared := make(chan int, 8)
		offer := func(shard int) {
			go func() {
				if in.prepare(t.Context(), shard, messages.LogPosition{}) == nil {
					prepared <- shard
				}
			}()
			synctest.Wait()
		}
		for _, shard := range []int{1, 2, 3, 4, 4} { // shard 4 is offered twice
			offer(shard)
		}
		require.Equal(t, 1, <-prepared)
		require.Empty(t, prepared)
		in.finish(1)
		synctest.Wait()
		require.Equal(t, 2, <-prepared)
		require.Empty(t, prepared)

		require.Equal(t, 4, <-prepared, "shard 2 has timed out")
		require.Equal(t, 4, <-prepared, "offered again")
		synctest.Wait()
		require.Equal(t, []string{"forget 1", "forget 2", "forget 4"}, host.calls)

		ended, cancel := context.WithCancel(t.Context())
		cancel()
		require.ErrorIs(t, in.prepare(ended, 5, messages.LogPosition{}), context.Canceled)
	})
}

// TestIncomingHandOverOfferedAgain checks that a shard that is offered again keeps its prepared
// reader, and uses only one permit.
func TestIncomingHandOverOfferedAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		host := &recordingHost{}
		in := newIncoming(host)
		in.permits = make(chan struct{}, 2)
		for range 3 {
			require.NoError(t, in.prepare(t.Context(), 1, messages.LogPosition{}))
		}
		require.Empty(t, host.calls)
		require.Len(t, in.permits, 1)
		in.finish(1)
		require.Equal(t, []string{"forget 1"}, host.calls)
		require.Empty(t, in.permits)
	})
}
