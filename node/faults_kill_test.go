package node

import (
	"context"
	"math/rand/v2"
	"path/filepath"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"footfall/deploy/local"
)

// killTest kills and starts a broker and a node, each in its own process.
type killTest struct {
	t      *testing.T
	broker *local.Broker
	node   *local.Node
}

// startNode starts the node again until it stays up: it exits while it cannot reach the broker.
func (v *killTest) startNode() {
	v.t.Helper()
	ctx, cancel := context.WithTimeout(v.t.Context(), 2*time.Minute)
	defer cancel()
	require.NoError(v.t, local.Await(ctx, v.node.Start))
}

func (v *killTest) killNode() {
	v.t.Helper()
	require.NoError(v.t, v.node.Crashed())
	require.NoError(v.t, v.node.Kill())
}

func (v *killTest) killBroker() {
	v.t.Helper()
	require.NoError(v.t, v.broker.Kill())
}

func (v *killTest) startBroker() {
	v.t.Helper()
	require.NoError(v.t, v.broker.Restart(v.t.Context()))
}

// killNodeAndBroker kills both at the same time.
func (v *killTest) killNodeAndBroker() {
	v.t.Helper()
	killed := make(chan error, 1)
	go func() { killed <- v.node.Kill() }()
	v.killBroker()
	require.NoError(v.t, <-killed)
}

// TestKillOnBroker kills the node and the broker with kill -9 in every order, under load, and
// checks guarantees 2 to 4 of docs/design/guarantees.md.
func TestKillOnBroker(t *testing.T) {
	local.SkipUnlessHeavy(t)
	seed := rand.Uint64()
	rng := rand.New(rand.NewPCG(seed, 1<<32))
	b := local.TestBroker(t, brokerOptions())
	t.Cleanup(func() {
		if t.Failed() {
			for _, what := range []string{"list_exchanges", "list_queues"} {
				output, err := b.Control(context.WithoutCancel(t.Context()), what, "name", "arguments")
				t.Log(output, err)
			}
		}
	})
	cfg := brokerConfig(t.TempDir(), b.URL())
	cfg.Shards = faultShards
	v := &killTest{t: t, broker: b, node: testProcess(t, filepath.Dir(cfg.StoreDir), map[string]string{
		"log.url": b.URL(), "shards": strconv.Itoa(faultShards),
	})}
	v.startNode()
	l := newLoad(t, seed, b.URLOf(publisherUser), v.node.GRPC, faultShards)
	l.start()

	moment := func() { l.awaitBatches(rng.IntN(300)) }
	orders := []struct {
		name string
		do   func()
	}{
		{"broker, and node while the broker is down", func() {
			v.killBroker()
			v.killNode()
			v.startBroker()
			v.startNode()
		}},
		{"node while it reconnects to a restarted broker", func() {
			v.killBroker()
			v.startBroker()
			l.awaitBatches(rng.IntN(10))
			v.killNode()
			v.startNode()
		}},
		{"node twice", func() {
			v.killNode()
			v.startNode()
			l.awaitBatches(rng.IntN(3))
			v.killNode()
			v.startNode()
		}},
		{"broker", func() {
			v.killBroker()
			v.startBroker()
		}},
		{"node, and broker while the node is down", func() {
			v.killNode()
			v.killBroker()
			v.startBroker()
			v.startNode()
		}},
		{"broker while the node recovers", func() {
			v.killNode()
			v.startNode()
			v.killBroker()
			v.startBroker()
		}},
		{"broker twice", func() {
			v.killBroker()
			v.startBroker()
			l.awaitBatches(rng.IntN(3))
			v.killBroker()
			v.startBroker()
		}},
		{"both at once", func() {
			v.killNodeAndBroker()
			v.startBroker()
			v.startNode()
		}},
		{"node that waits for the broker", func() {
			v.killNodeAndBroker()
			started := make(chan error, 1)
			go func() { started <- v.broker.Restart(t.Context()) }()
			v.startNode()
			require.NoError(t, <-started)
		}},
		{"node", func() {
			v.killNode()
			v.startNode()
		}},
	}
	rng.Shuffle(len(orders), func(i, j int) { orders[i], orders[j] = orders[j], orders[i] })
	for _, order := range orders {
		moment()
		t.Log(order.name)
		order.do()
	}
	moment()
	l.finish()
	v.killNode()
	l.check(startNode(t, cfg))
}
