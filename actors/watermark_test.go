package actors

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"footfall/messages"
	"footfall/messages/footfallv1"
)

// fullLog refuses appends while full is set.
type fullLog struct {
	*memLog
	full atomic.Bool
}

func (l *fullLog) Append(ctx context.Context, shard int, records []messages.Record) error {
	if l.full.Load() {
		return &messages.UnavailableError{What: "log", Reason: "the disk is full"}
	}
	return l.memLog.Append(ctx, shard, records)
}

// TestMidnightWithoutLog checks that shards stay active while the log refuses the tick at the end
// of a day, and end the day later.
func TestMidnightWithoutLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newTestNode(t, nil)
		n.cfg.Clock = footfallv1.ClockMode_CLOCK_MODE_WALL
		early := time.Until(time.Date(2017, 1, 1, 23, 59, 0, 0, newYork))
		n.cfg.Now = func() time.Time { return time.Now().Add(early) }
		log := &fullLog{memLog: n.log}
		h, err := NewHost(n.cfg, log, n.store, nil)
		require.NoError(t, err)
		require.NoError(t, h.Start(t.Context()))
		defer func() { require.NoError(t, h.Stop(context.WithoutCancel(t.Context()))) }()
		ended := func(date string) {
			t.Helper()
			for _, st := range h.Status() {
				require.Equal(t, messages.ShardActive, st.State, st.Err)
				require.Equal(t, date, st.LastTick)
			}
		}
		<-time.After(30 * time.Second)
		log.full.Store(true)
		<-time.After(time.Minute)
		ended("2016-12-31")
		log.full.Store(false)
		<-time.After(2 * retryBackoff)
		ended("2017-01-01")
	})
}

// heldLog holds back control records until held is closed.
type heldLog struct {
	*memLog
	held chan struct{}
}

func (l *heldLog) Append(ctx context.Context, shard int, records []messages.Record) error {
	if records[0].Type == messages.ControlRecord {
		<-l.held
	}
	return l.memLog.Append(ctx, shard, records)
}

// TestEventsAroundMidnight publishes while a shard recovers that had no owner for three days, and
// around midnight, when the log has the end of the day later than the first events of the next one.
// All events count.
func TestEventsAroundMidnight(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newTestNode(t, nil)
		n.cfg.Clock, n.cfg.Shards = footfallv1.ClockMode_CLOCK_MODE_WALL, 1
		n.start()
		<-time.After(time.Second)
		n.publish(purchase("900", "b-1", time.Now(), "10.00"))
		require.NoError(t, n.host.WaitIdle(t.Context(), false))
		n.stop()
		<-time.After(72 * time.Hour)

		log := &heldLog{n.log, make(chan struct{})}
		h, err := NewHost(n.cfg, log, n.store, nil)
		require.NoError(t, err)
		h.StartMaintenance()
		defer func() { require.NoError(t, h.Stop(context.WithoutCancel(t.Context()))) }()
		h.Acquire(0, func(messages.ShardChange) {})
		synctest.Wait()
		require.Equal(t, messages.ShardRecovering, h.Status()[0].State)
		published := uint64(1)
		publish := func() {
			t.Helper()
			published++
			ev := purchase("900", fmt.Sprintf("b-%d", published), time.Now(), "1.00")
			require.NoError(t, h.Append(t.Context(), 0, []*footfallv1.Event{ev}))
		}
		publish()
		close(log.held)

		now := time.Now().In(newYork)
		midnight := time.Date(now.Year(), now.Month(), now.Day()+1, 0, 0, 0, 0, newYork)
		for _, after := range []time.Duration{-time.Second, -time.Millisecond, 0, time.Millisecond, 10 * time.Millisecond, time.Second, 2 * time.Second} {
			<-time.After(time.Until(midnight.Add(after)))
			publish()
		}
		<-time.After(2 * time.Second)
		require.NoError(t, h.WaitIdle(t.Context(), false))
		require.Zero(t, h.Status()[0].Rejected)
		require.Equal(t, published, h.Status()[0].Events)
	})
}

// TestOutageOverMidnights stops all nodes over three midnights while shops publish to the log:
// without a pause, and after a silent weekend. Every event counts, on its own day.
func TestOutageOverMidnights(t *testing.T) {
	for name, silent := range map[string]time.Duration{"a publisher goes on": 0, "a silent weekend": 63 * time.Hour} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n := newTestNode(t, nil)
				n.cfg.Clock = footfallv1.ClockMode_CLOCK_MODE_WALL
				n.start()
				<-time.After(time.Second)
				n.publish(purchase("900", "b-0", time.Now(), "10.00"))
				require.NoError(t, n.host.WaitIdle(t.Context(), false))
				n.stop()

				<-time.After(silent)
				orders, days := 1, map[string]bool{time.Now().Add(-silent).In(newYork).Format(time.DateOnly): true}
				for range 80 - int(silent.Hours()) {
					<-time.After(time.Hour)
					body, err := purchase("900", fmt.Sprintf("b-%d", orders), time.Now(), "1.00").MarshalVT()
					require.NoError(t, err)
					require.NoError(t, n.log.Append(t.Context(), messages.ShardOf("900", n.cfg.Shards), []messages.Record{{Type: messages.EventRecord, Body: body}}))
					orders++
					days[time.Now().In(newYork).Format(time.DateOnly)] = true
				}

				n.start()
				defer n.stop()
				<-time.After(5 * time.Second) // the end of yesterday is in the log
				require.NoError(t, n.host.WaitIdle(t.Context(), false))
				a, err := n.host.Ask(t.Context(), "900")
				require.NoError(t, err)
				l := a.Record.Lifetime()
				require.EqualValues(t, orders, l.Purchases)
				require.EqualValues(t, len(days), l.ShoppingDays)
				require.NoError(t, n.host.Checkpoint(t.Context()))
				require.Empty(t, n.store.dead)
				n.verify()
			})
		})
	}
}
