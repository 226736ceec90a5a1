package node

import (
	"context"
	"errors"
	"math/rand/v2"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"footfall/deploy/local"
	"footfall/internal/api"
	"footfall/messages/footfallv1"
)

// testAlarms raises the broker's memory alarm and its disk alarm under load. Publishers must be
// asked to retry, queries answered, and no event lost. During the disk alarm the node restarts.
func testAlarms(t *testing.T, b *local.Broker, vhost string) {
	local.SkipUnlessHeavy(t)
	seed := rand.Uint64()
	ports, err := local.ReservePorts(2)
	require.NoError(t, err)
	defer ports.Release()
	cfg := brokerConfig(t.TempDir(), b.URLIn(vhost, "node"))
	cfg.GRPCListen, cfg.HTTPListen = local.Address(ports.Next()), local.Address(ports.Next())
	n := startNode(t, cfg)
	l := newLoad(t, seed, b.URLIn(vhost, publisherUser), cfg.GRPCListen, cfg.Shards)
	l.addPika()
	l.start()
	transport := &httpTransport{addr: cfg.HTTPListen}
	overHTTP := l.add(loadPublisher{name: "http", maxBatch: 5}, transport)
	require.Equal(t, http.StatusOK, n.get(t, "/readyz", nil))

	for _, alarm := range []struct {
		name    string
		on, off []string
		restart bool
	}{
		{"memory", []string{"set_vm_memory_high_watermark", "0"}, []string{"set_vm_memory_high_watermark", "0.6"}, false},
		{"disk", []string{"set_disk_free_limit", "1000000000000000"}, []string{"set_disk_free_limit", "100MB"}, true},
	} {
		t.Log(alarm.name)
		l.awaitBatches(20)
		_, err := b.Control(t.Context(), alarm.on...)
		require.NoError(t, err)

		// The broker accepts events until it notices the alarm.
		var rejected *httpError
		until(t, func(ctx context.Context) error {
			transport.take(overHTTP.batch())
			if err := transport.send(ctx); !errors.As(err, &rejected) {
				return errors.Join(err, errors.New("accepted"))
			}
			return nil
		})
		require.Equal(t, &httpError{http.StatusTooManyRequests, "1"}, rejected)
		_, err = n.Publish(t.Context(), &footfallv1.EventBatch{Events: transport.events})
		require.Equal(t, codes.ResourceExhausted, status.Code(err), "%v", err)
		require.InDelta(t, 1, n.metric(t, "footfall_rabbitmq_blocked", "publish"), 0)
		var ready api.Readiness
		require.Equal(t, http.StatusOK, n.get(t, "/readyz", &ready), "queries are still answered")
		require.Contains(t, strings.Join(ready.Notes, "; "), "blocked: log")
		l.checkQueries(n)

		if alarm.restart {
			n.stop(t)
			n = beginNode(t, cfg)
			n.waitStarted(t)
			require.Equal(t, http.StatusServiceUnavailable, n.get(t, "/readyz", nil), "no shard could be opened")
		}
		_, err = b.Control(t.Context(), alarm.off...)
		require.NoError(t, err)
		until(t, transport.send)
		until(t, func(context.Context) error {
			if code := n.get(t, "/readyz", nil); code != http.StatusOK {
				return &httpError{code: code}
			}
			return nil
		})
		require.InDelta(t, 0, n.metric(t, "footfall_rabbitmq_blocked", "publish"), 0)
	}
	l.awaitBatches(20)
	l.finish()
	l.check(n)
}

// checkQueries checks that a node answers queries while publishers are blocked.
func (l *load) checkQueries(n *testNode) {
	l.t.Helper()
	n.waitIdle(l.t)
	for range 2 {
		for customer := range customersPerPublisher {
			id := sharedCustomer(customer)
			c, err := n.GetCustomer(l.t.Context(), &footfallv1.GetCustomerRequest{CustomerId: id})
			require.NoError(l.t, err)
			require.NotZero(l.t, c.GetLifetime().GetEvents())
		}
	}
}

// until calls try until it succeeds, for at most a minute.
func until(t *testing.T, try func(context.Context) error) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	require.NoError(t, local.Await(ctx, try))
}

// metric returns the gauge or counter that has a label with a value, 0 if there is none.
func (n *testNode) metric(t *testing.T, name, label string) float64 {
	t.Helper()
	families, err := n.registry.Gather()
	require.NoError(t, err)
	for _, f := range families {
		for _, m := range f.GetMetric() {
			for _, l := range m.GetLabel() {
				if f.GetName() == name && l.GetValue() == label {
					return m.GetGauge().GetValue() + m.GetCounter().GetValue()
				}
			}
		}
	}
	return 0
}
