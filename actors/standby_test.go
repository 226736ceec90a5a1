package actors

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"footfall/messages"
	"footfall/store"
)

// countedLog counts its readers: all that were opened, and the ones still open.
type countedLog struct {
	*memLog
	opened, open atomic.Int32
	prepared     atomic.Int32
}

func (l *countedLog) Prepare(context.Context, int) error {
	l.prepared.Add(1)
	return nil
}

func (l *countedLog) Open(ctx context.Context, shard int, at messages.LogPosition) (store.Reader, error) {
	r, err := l.memLog.Open(ctx, shard, at)
	if err == nil {
		l.opened.Add(1)
		l.open.Add(1)
		r = &countedReader{r, l}
	}
	return r, err
}

type countedReader struct {
	store.Reader
	log *countedLog
}

func (r *countedReader) Close() error {
	r.log.open.Add(-1)
	return r.Reader.Close()
}

// TestPrepare hands a shard over to a host that has prepared a reader at different log positions.
// If the reader cannot be used, the host opens another one.
func TestPrepare(t *testing.T) {
	type positionFunc func(saved, last messages.LogPosition) messages.LogPosition
	for _, tt := range []struct {
		name     string
		position positionFunc
		more     int // events between the last two checkpoints
		// forgotten: Forget is called before the shard is acquired.
		forgotten bool
		opened    int32
	}{
		{"last checkpoint", func(_, last messages.LogPosition) messages.LogPosition { return last }, 0, false, 1},
		{"some records earlier", func(saved, _ messages.LogPosition) messages.LogPosition { return saved }, 3, false, 1},
		{"some batches earlier", func(saved, _ messages.LogPosition) messages.LogPosition { return saved }, 100, false, 1},
		{"beginning of the log", func(messages.LogPosition, messages.LogPosition) messages.LogPosition { return messages.LogPosition{} }, 3, false, 1},
		{"another checksum", func(_, last messages.LogPosition) messages.LogPosition {
			return messages.LogPosition{Next: last.Next, Sum: last.Sum + 1}
		}, 0, false, 2},
		{"after the last checkpoint", func(_, last messages.LogPosition) messages.LogPosition {
			return messages.LogPosition{Next: last.Next + 1}
		}, 1, false, 2},
		{"forgotten", func(saved, _ messages.LogPosition) messages.LogPosition { return saved }, 3, true, 2},
	} {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n := newTestNode(t, nil)
				shard := messages.ShardOf("900", 4)
				var transitions changes
				old, err := NewHost(n.cfg, n.log, n.store, nil)
				require.NoError(t, err)
				old.StartMaintenance()
				old.Acquire(shard, transitions.notify)
				require.Equal(t, []string{"recovering 1", "active 1"}, transitions.next())
				n.host = old
				count := 0
				publish := func(events int) {
					for range events {
						count++
						n.publish(purchase("900", fmt.Sprintf("b-%d", count), day1, "1.00"))
					}
					synctest.Wait()
				}
				publish(2)
				require.NoError(t, old.CheckpointShard(t.Context(), shard))
				synctest.Wait()
				saved := old.Checkpointed(shard)
				require.Positive(t, saved.Next)
				publish(tt.more)
				last := messages.LogPosition{Next: uint64(len(n.log.shards[shard])), Sum: n.log.shards[shard][len(n.log.shards[shard])-1].Sum}
				old.Drain(shard, 1, transitions.notify)
				require.Equal(t, []string{"idle 1"}, transitions.next())
				require.Equal(t, last.Next, n.store.metas[shard].GetNextOffset())
				require.NoError(t, old.Stop(t.Context()))
				_ = transitions.next()

				publish(1) // only the next owner reads this one
				log := &countedLog{memLog: n.log}
				next, err := NewHost(n.cfg, log, n.store, nil)
				require.NoError(t, err)
				next.StartMaintenance()
				require.NoError(t, next.Prepare(t.Context(), shard, tt.position(saved, last)))
				require.EqualValues(t, 1, log.prepared.Load())
				if tt.forgotten {
					next.Forget(shard)
					require.Zero(t, log.open.Load())
				}
				next.Acquire(shard, transitions.notify)
				require.Equal(t, []string{"recovering 2", "active 2"}, transitions.next())
				require.Equal(t, tt.opened, log.opened.Load())
				n.host = next
				a, err := next.Ask(t.Context(), "900")
				require.NoError(t, err)
				require.EqualValues(t, count, a.Record.Lifetime().Purchases, "each event counts once")

				// Stop closes a reader that was not used.
				require.NoError(t, next.Prepare(t.Context(), (shard+1)%4, messages.LogPosition{}))
				require.EqualValues(t, 2, log.open.Load())
				require.NoError(t, next.Stop(t.Context()))
				require.Zero(t, log.open.Load())
				require.NoError(t, next.Prepare(t.Context(), shard, messages.LogPosition{}))
				require.Zero(t, log.open.Load(), "a stopped host keeps no reader")
			})
		})
	}
}
