package rabbitmq

import (
	"flag"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"footfall/deploy/local"
	"footfall/messages"
	"footfall/store"
	"footfall/store/logtest"
)

var prefixes atomic.Int64

// newTopology returns a topology with a prefix that no other test has used: a deleted name is not
// used again.
func newTopology(shards int) Topology {
	return Topology{
		Prefix:   fmt.Sprintf("t%d-%d", time.Now().UnixNano()%1e12, prefixes.Add(1)),
		Identity: messages.Identity{Shards: shards, Timezone: "UTC", Currency: "USD"},
	}
}

func logOptions(t testing.TB, url string, topology Topology) LogOptions {
	return LogOptions{
		Connection: Options{URL: url, maxBackoff: 200 * time.Millisecond, Logger: testLogger(t)},
		Topology:   topology,
		lagTimeout: 100 * time.Millisecond,
	}
}

func openLog(t testing.TB, o LogOptions) *Log {
	t.Helper()
	l, err := OpenLog(t.Context(), o)
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, l.Close()) })
	return l
}

func TestConformance(t *testing.T) {
	broker := sharedBroker(t)
	checks := flag.Lookup("rapid.checks").Value
	previous := checks.String()
	require.NoError(t, checks.Set(local.Size("6", "20"))) // each declares streams, which takes a second
	t.Cleanup(func() { require.NoError(t, checks.Set(previous)) })
	logtest.Run(t, func(t *testing.T) logtest.Harness {
		o := logOptions(t, broker.URL(), newTopology(4))
		l := openLog(t, o)
		return logtest.Harness{
			Log:    l,
			Shards: 4,
			Reopen: func(t *testing.T) store.Log {
				require.NoError(t, l.Close())
				l = openLog(t, o)
				return l
			},
			Replace: func(t *testing.T) store.Log {
				o.Topology = newTopology(4)
				l = openLog(t, o)
				return l
			},
		}
	})
}

// The broker sends a bounded number of bytes ahead, also if messages are large.
func TestReadAhead(t *testing.T) {
	local.SkipUnlessHeavy(t)
	o := logOptions(t, sharedBroker(t).URL(), newTopology(2))
	o.readAhead = 1 << 20
	l := openLog(t, o)
	write := func(n, size int) {
		records := make([]messages.Record, n)
		for i := range records {
			records[i] = messages.Record{Type: messages.BatchRecord, FromNode: true, Body: make([]byte, size)}
		}
		require.NoError(t, l.Append(t.Context(), 1, records))
	}
	write(100, 100<<10)
	write(2000, 100)
	opened, err := l.Open(t.Context(), 1, messages.LogPosition{})
	require.NoError(t, err)
	r := opened.(*reader)
	defer r.Close()
	var (
		batch messages.RecordBatch
		seen  []int
	)
	for next := uint64(0); next < 2100; {
		require.NoError(t, r.Next(t.Context(), &batch))
		for _, m := range batch.Records {
			require.Equal(t, next, m.Offset)
			next++
		}
		if n := len(seen); n == 0 || seen[n-1] != r.prefetch {
			seen = append(seen, r.prefetch)
		}
	}
	require.Equal(t, initialPrefetch, seen[0], "10 messages of 100 KiB are 1 MiB: close enough to keep the consumer")
	// The prefetch grows while the reader lags, up to the limit of 200.
	require.Greater(t, seen[len(seen)-1], 2*initialPrefetch, "the prefetch grows for small messages")
	write(100, 1<<20)
	for range 100 {
		require.NoError(t, r.Next(t.Context(), &batch))
	}
	require.Equal(t, minPrefetch, r.prefetch)
}

// The log closes a shard's channel after a returned message: see Log.discardPublisher.
func TestReturnedAppend(t *testing.T) {
	o := logOptions(t, sharedBroker(t).URL(), newTopology(2))
	l := openLog(t, o)
	record := []messages.Record{logtest.Record(1)}
	require.NoError(t, l.Append(t.Context(), 0, record))
	require.NoError(t, l.Append(t.Context(), 1, record))
	ch, err := l.publish.Channel(t.Context())
	require.NoError(t, err)
	_, err = ch.QueueDelete(o.Topology.StreamName(1), false, false, false)
	require.NoError(t, err)

	var away *messages.UnavailableError
	var returned *ReturnedError
	for range 2 { // the second time on another channel
		err = l.Append(t.Context(), 1, record)
		require.ErrorAs(t, err, &away)
		require.ErrorAs(t, err, &returned)
		require.Nil(t, l.shards[1].publisher.Load())
	}
	require.NoError(t, l.Append(t.Context(), 0, record))
}
