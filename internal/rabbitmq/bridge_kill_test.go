package rabbitmq

import (
	"math/rand/v2"
	"testing"

	"github.com/stretchr/testify/require"

	"footfall/deploy/local"
)

// TestBridgeBrokerKilled kills the broker while two bridges work. One customer has half of the
// events, so the bridge republishes more batches of one shard within a moment than readers
// remember. The broker has not written the acks of that moment.
func TestBridgeBrokerKilled(t *testing.T) {
	local.SkipUnlessHeavy(t)
	const rounds = 4
	r := newBridgeTest(t, local.TestBroker(t, local.BrokerOptions{}), 16)
	require.NoError(t, r.broker.Settle(t.Context()))
	rng := rand.New(rand.NewPCG(3, 3))
	bridges := []*Bridge{r.bridge("bridge0"), r.bridge("bridge1")}
	stops := []func(){r.run(bridges[0]), r.run(bridges[1])}
	for _, stop := range stops {
		defer stop()
	}
	p, gen := newPublished(), &traffic{rng: rng, customers: 40, hot: true}
	for round := range rounds {
		before := settled(bridges)
		r.fill(p, gen, 6000)
		at := before + 6000*uint64(rng.IntN(100))/100
		await(t, "a bridge is working", func() bool { return settled(bridges) >= at })
		require.NoError(t, r.broker.Kill())
		require.NoError(t, r.broker.Restart(t.Context()))
		await(t, "the queues are back", func() bool {
			return bridges[0].Status().State != BridgeDisconnected && bridges[1].Status().State != BridgeDisconnected
		})
		t.Logf("round %d: killed after %d of %d", round, settled(bridges), p.messages)
	}
	r.finish(p)
	for _, stop := range stops {
		stop()
	}
	r.check(p)
}
