package appender

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"footfall/messages"
)

// syncTime is how long a write to a testLog takes.
const syncTime = 1500 * time.Microsecond

// testLog keeps the events that were written.
type testLog struct {
	// broken is a shard that refuses writes; 0 for none. blocked makes writes wait for their context.
	broken  int
	blocked bool

	mu              sync.Mutex
	writes, records int
	events          map[string]int // shard by event
}

var errBroken = errors.New("broken")

func (l *testLog) write(ctx context.Context, _ int, appends []messages.ShardRecords) []error {
	errs := make([]error, len(appends))
	if l.blocked {
		<-ctx.Done()
	}
	<-time.After(syncTime)
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.writes++; l.events == nil {
		l.events = map[string]int{}
	}
	for i, a := range appends {
		if errs[i] = ctx.Err(); a.Shard == l.broken {
			errs[i] = errBroken
		}
		if errs[i] != nil {
			continue
		}
		l.records += len(a.Records)
		for _, ev := range eventsOf(a.Records) {
			l.events[ev] = a.Shard
		}
	}
	return errs
}

func (l *testLog) shardOf(event string) int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.events[event]
}

func eventsOf(records []messages.Record) (events []string) {
	for _, r := range records {
		for rest := r.Body; len(rest) > 0; {
			ev, n := messages.NextInBatch(rest)
			events, rest = append(events, string(ev)), rest[n:]
		}
	}
	return events
}

func event(shard, n int) []messages.EncodedEvent {
	return []messages.EncodedEvent{{Shard: shard, Body: fmt.Append(nil, n)}}
}

// steadily calls send n times, every millisecond, without waiting for the previous call.
func steadily(n int, send func(i int)) {
	var all sync.WaitGroup
	for i := range n {
		all.Go(func() { send(i) })
		<-time.After(time.Millisecond)
	}
	all.Wait()
}

func TestSteadyRequestsShareWrites(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const requests = 1000
		l := &testLog{broken: 2}
		a := New(l.write, time.Now)
		steadily(requests, func(i int) {
			shard := 1 + i%2
			failed := a.Append(t.Context(), event(shard, i))
			if shard == l.broken {
				assert.Equal(t, map[int]error{shard: errBroken}, failed)
				return
			}
			assert.Empty(t, failed, "the error of another request's shard")
			assert.Equal(t, shard, l.shardOf(fmt.Sprint(i)), "accepted before it was written")
		})
		require.Len(t, l.events, requests/2)
		require.Less(t, l.writes, requests/6)
		require.LessOrEqual(t, l.records, l.writes)
	})
}

// Clients that wait for each response would only be slowed down by groups.
func TestSequentialClientsHardlyWait(t *testing.T) {
	for _, clients := range []int{1, 2, 8, 4 * maxRequests} {
		synctest.Test(t, func(t *testing.T) {
			const requests = 1000
			l := &testLog{}
			a := New(l.write, time.Now)
			var all sync.WaitGroup
			for range clients {
				all.Go(func() {
					waits := 0
					for i := range requests {
						began := time.Now()
						if assert.Empty(t, a.Append(t.Context(), event(1, i))); time.Since(began) > syncTime {
							waits++
						}
					}
					assert.LessOrEqual(t, waits, min(clients-1, 1)*requests/50, "%d clients", clients)
				})
			}
			all.Wait()
		})
	}
}

func TestLoneAndLargeRequestsDoNotWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := New((&testLog{}).write, time.Now)
		waits := func(events []messages.EncodedEvent) bool {
			began := time.Now()
			assert.Empty(t, a.Append(t.Context(), events))
			return time.Since(began) > syncTime
		}
		steadily(100, func(i int) {
			waits(event(1, i))
			assert.False(t, waits(slices.Repeat(event(1, i), largeRequest)))
		})
		<-time.After(quiet)
		require.False(t, waits(event(1, 0)))
	})
}

func TestCancelledRequests(t *testing.T) {
	t.Run("do not fail the others", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			l := &testLog{}
			a := New(l.write, time.Now)
			steadily(200, func(i int) {
				timeout := time.Minute
				if i%3 > 0 {
					timeout = time.Duration(1+i%7) * time.Millisecond
				}
				ctx, cancel := context.WithTimeout(t.Context(), timeout)
				defer cancel()
				if failed := a.Append(ctx, event(1, i)); len(failed) == 0 {
					assert.Equal(t, 1, l.shardOf(fmt.Sprint(i)))
				} else {
					assert.ErrorIs(t, failed[1], context.DeadlineExceeded)
					assert.Error(t, ctx.Err())
				}
			})
			<-time.After(window + syncTime)
		})
	})
	// The test fails if a write is left blocked.
	t.Run("end a blocked write", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			a := New((&testLog{blocked: true}).write, time.Now)
			steadily(100, func(i int) {
				ctx, cancel := context.WithTimeout(t.Context(), time.Second)
				defer cancel()
				assert.ErrorIs(t, a.Append(ctx, event(1, i))[1], context.DeadlineExceeded)
			})
			<-time.After(2 * syncTime)
		})
	})
}

func TestPack(t *testing.T) {
	var events []messages.EncodedEvent
	want := map[int][]string{}
	for i := range 3*MaxEvents + 3 {
		ev := event([]int{7, 0, 3}[i%3], i)[0]
		if ev.Shard == 3 {
			ev.Body = append(ev.Body, make([]byte, MaxBytes/200)...)
		}
		events, want[ev.Shard] = append(events, ev), append(want[ev.Shard], string(ev.Body))
	}
	var shards, records []int
	for _, a := range Pack(events, time.UnixMilli(5)) {
		shards, records = append(shards, a.Shard), append(records, len(a.Records))
		require.Equal(t, want[a.Shard], eventsOf(a.Records))
		require.EqualValues(t, 5, a.Records[0].Time)
	}
	require.Equal(t, []int{0, 3, 7}, shards)
	require.Equal(t, []int{2, 6, 2}, records)
}

// Requests of a hundred events share records only if the log cannot keep up with them.
func TestSlowLogGetsFewerRecords(t *testing.T) {
	const requests, size, shards = 200, 100, 64
	for perRecord, maxRecords := range map[time.Duration]int{0: requests * shards, time.Millisecond: requests * shards / 2} {
		synctest.Test(t, func(t *testing.T) {
			l, broker := &testLog{}, make(chan struct{}, 1)
			a := New(func(ctx context.Context, events int, appends []messages.ShardRecords) []error {
				broker <- struct{}{} // one record at a time
				<-time.After(perRecord * time.Duration(len(appends)))
				<-broker
				return l.write(ctx, events, appends)
			}, time.Now)
			var all sync.WaitGroup
			for i := range requests {
				var events []messages.EncodedEvent
				for j := range size {
					events = append(events, event(1+j%shards, i*size+j)...)
				}
				all.Go(func() {
					assert.Empty(t, a.Append(t.Context(), events))
					assert.Equal(t, 1, l.shardOf(fmt.Sprint(i*size)), "accepted before it was written")
				})
				<-time.After(20 * time.Millisecond)
			}
			all.Wait()
			require.Len(t, l.events, requests*size)
			require.LessOrEqual(t, l.records, maxRecords)
			require.Equal(t, perRecord == 0, l.writes == requests)
		})
	}
}

// A write that hangs, as for a stream without a leader, does not hold back the other shards.
func TestHangingWrite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := &testLog{}
		a := New(func(ctx context.Context, events int, appends []messages.ShardRecords) []error {
			if <-time.After(slowWrite); appends[0].Shard == 2 {
				<-ctx.Done()
			}
			return l.write(ctx, events, appends)
		}, time.Now)
		require.Empty(t, a.Append(t.Context(), event(1, 0)))
		ctx, cancel := context.WithCancel(t.Context())
		var hanging sync.WaitGroup
		hanging.Go(func() { assert.NotEmpty(t, a.Append(ctx, event(2, 1))) })
		synctest.Wait()
		require.Empty(t, a.Append(t.Context(), event(1, 2)))
		cancel()
		hanging.Wait()
	})
}
