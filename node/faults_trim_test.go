package node

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"footfall/deploy/local"
	"footfall/messages"
	"footfall/messages/footfallv1"
)

// flood publishes events of one customer to its shard.
type flood struct {
	*externalPublisher
	shard    int
	customer string
	sent     int
}

// send publishes n events of a kilobyte, each in its own message.
func (f *flood) send(t *testing.T, n int) {
	t.Helper()
	for range n {
		f.sent++
		e := view(f.customer, strconv.Itoa(f.sent), monday.Add(time.Duration(f.sent)*time.Second))
		e.GetPageView().Url = "/" + strings.Repeat("x", 1000)
		f.publish(t, strconv.Itoa(f.shard), protobufEach([]*footfallv1.Event{e})[0])
	}
}

// testLogTrimmed checks that a node warns before the broker trims events that a shard has not
// checkpointed. If it trims them all the same, the shard fails permanently with the reason, and the
// others continue.
func testLogTrimmed(t *testing.T, b *local.Broker, vhost string) {
	local.SkipUnlessHeavy(t)
	dir := t.TempDir()
	cfg := brokerConfig(dir, b.URLIn(vhost, "node"))
	cfg.LogSize = 512 << 10 // eight segments
	n := startNode(t, cfg)
	f := &flood{externalPublisher: newExternalPublisher(t, b.URLIn(vhost, publisherUser)), shard: 1, customer: customerOfShard(1, cfg.Shards)}
	f.send(t, 100)
	n.waitIdle(t)
	n.stop(t)

	// Without new checkpoints, the start of the log approaches the shard's last position.
	cfg.CheckpointInterval = time.Hour
	logs := &logBuffer{}
	n = startNode(t, cfg, func(o *Options) { o.Logger = slog.New(slog.NewTextHandler(logs, nil)) })
	for rounds := 0; !logs.contains("about to be trimmed"); rounds++ {
		require.Less(t, rounds, 100, "the node has not warned")
		f.send(t, 20)
		n.waitIdle(t)
		n.trimLogs(t)
	}
	headroom := n.metric(t, "footfall_log_headroom_messages", "1")
	require.Positive(t, headroom, "the warning came too late")
	t.Logf("warned at %v messages of %d", headroom, f.sent)
	require.Equal(t, messages.ShardActive, n.host.Status()[f.shard].State)
	n.replayAll(t)
	n.stop(t)

	// The node is frozen while the broker trims the log.
	p := testProcess(t, dir, map[string]string{
		"log.url": cfg.LogBroker, "log.retention.size": strconv.FormatInt(cfg.LogSize, 10), "shards": strconv.Itoa(cfg.Shards),
	})
	require.NoError(t, p.Start(t.Context()))
	f.send(t, 10)
	other := view(customerOfShard(2, cfg.Shards), "before", monday)
	publish := func(ctx context.Context, e *footfallv1.Event) error {
		_, err := p.Publish(ctx, &footfallv1.EventBatch{Events: []*footfallv1.Event{e}})
		return err
	}
	until(t, func(ctx context.Context) error { return publish(ctx, other) })
	until(t, func(ctx context.Context) error {
		_, err := p.GetCustomer(ctx, &footfallv1.GetCustomerRequest{CustomerId: f.customer, WaitFor: strconv.Itoa(f.sent)})
		return err
	})
	before := f.sent
	require.NoError(t, p.Freeze(t.Context()))
	f.send(t, 3000)
	require.NoError(t, p.Thaw())
	var failed *footfallv1.Shard
	until(t, func(ctx context.Context) error {
		list, err := p.ListShards(ctx, &footfallv1.ListShardsRequest{})
		if err != nil {
			return err
		}
		for i, s := range list.GetShards() {
			if i == f.shard && s.GetState() == "failed" {
				failed = s
				return nil
			}
		}
		return fmt.Errorf("shard %d is not failed: %v", f.shard, list.GetShards()[f.shard])
	})
	t.Log(failed.GetError())
	require.Contains(t, failed.GetError(), "log_gap")
	require.NoError(t, publish(t.Context(), view(other.GetCustomerId(), "after", monday)))
	_, err := p.GetCustomer(t.Context(), &footfallv1.GetCustomerRequest{CustomerId: f.customer})
	require.ErrorContains(t, err, "log_gap")
	require.NoError(t, p.Kill())

	// The shard stays failed after a restart: the node never skips the gap.
	n = startNode(t, cfg)
	st := n.host.Status()[f.shard]
	require.Equal(t, messages.ShardFailed, st.State)
	var gap *messages.LogGapError
	require.ErrorAs(t, st.Err, &gap)
	require.Greater(t, gap.First, gap.Want)
	require.GreaterOrEqual(t, gap.Want, uint64(before))
	require.Equal(t, http.StatusServiceUnavailable, n.get(t, "/readyz", nil))
	c, err := n.GetCustomer(t.Context(), &footfallv1.GetCustomerRequest{CustomerId: other.GetCustomerId(), WaitFor: "after"})
	require.NoError(t, err)
	require.EqualValues(t, 2, c.GetLifetime().GetEvents())
	for shard := range cfg.Shards {
		v, err := n.host.Verify(t.Context(), shard)
		if shard == f.shard {
			require.Error(t, err)
			continue
		}
		require.NoError(t, err)
		require.Empty(t, v.Differences)
	}
}

// logBuffer is a log in memory.
type logBuffer struct {
	mu   sync.Mutex
	text bytes.Buffer
}

var _ io.Writer = (*logBuffer)(nil)

func (s *logBuffer) Write(p []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.text.Write(p)
}

func (s *logBuffer) contains(words string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return strings.Contains(s.text.String(), words)
}
