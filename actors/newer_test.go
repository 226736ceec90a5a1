package actors

import (
	"strings"
	"testing"
	"testing/synctest"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/encoding/protowire"

	"footfall/messages"
	"footfall/messages/footfallv1"
)

// field encodes a protobuf field that no version knows.
func field(number protowire.Number, text string) []byte {
	return protowire.AppendString(protowire.AppendTag(nil, number, protowire.BytesType), text)
}

// metric returns the value of a metric without labels.
func metric(t *testing.T, reg *prometheus.Registry, name string) float64 {
	t.Helper()
	all := samples(t, reg)
	if !strings.Contains(name, "{") {
		name += "{}"
	}
	require.Contains(t, all, name)
	return all[name]
}

// TestRecordsOfNewerNodes checks that a node loses nothing that newer versions write. Events that
// it cannot fold become dead letters with their whole body, it skips and counts unknown control
// records, and it copies unknown fields of a checkpoint to the next one.
func TestRecordsOfNewerNodes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newTestNode(t, nil)
		reg := prometheus.NewRegistry()
		n.cfg.Metrics = NewMetrics(reg)
		n.start()
		const id = "900"
		shard := messages.ShardOf(id, n.cfg.Shards)
		write := func(kind messages.RecordType, fromNode bool, body []byte) {
			require.NoError(t, n.log.Append(t.Context(), shard, []messages.Record{{Type: kind, FromNode: fromNode, Body: body}}))
		}
		encode := func(m interface{ MarshalVT() ([]byte, error) }, more ...byte) []byte {
			body, err := m.MarshalVT()
			require.NoError(t, err)
			return append(body, more...)
		}
		known := purchase(id, "b-1", day1, "10.00")
		unknownKind := &footfallv1.Event{EventId: "b-2", CustomerId: id, Time: known.GetTime()}

		write(messages.EventRecord, true, encode(known, field(900, "a field of a known kind")...))
		write(messages.EventRecord, true, encode(unknownKind, field(901, "an event of a new kind")...))
		write(messages.RecordType(77), true, []byte("a record of a new type"))
		write(messages.UnknownRecord, false, []byte("an unknown content type"))
		write(messages.ControlRecord, true, encode(&footfallv1.Control{Node: "newer"}, field(902, "a control record of a new kind")...))
		write(messages.ControlRecord, true, encode(&footfallv1.Control{
			Node: "newer", Kind: &footfallv1.Control_Epoch{Epoch: &footfallv1.EpochBegin{Epoch: 0}},
		}, field(903, "a field of a control record")...))
		write(messages.ControlRecord, true, field(15, "a filler, which is not from a newer version"))
		write(messages.EventRecord, true, encode(purchase(id, "b-3", day1, "2.50")))
		require.NoError(t, n.host.WaitIdle(t.Context(), false))

		a, err := n.host.Ask(t.Context(), id)
		require.NoError(t, err)
		require.EqualValues(t, 125_000, a.Record.Lifetime().Spend)
		n.verify()
		require.NoError(t, n.host.Checkpoint(t.Context()))
		var dead []string
		for _, d := range n.store.dead {
			dead = append(dead, string(d.Body))
		}
		require.Equal(t, []string{
			string(encode(unknownKind, field(901, "an event of a new kind")...)), "a record of a new type", "an unknown content type",
		}, dead)
		synctest.Wait()
		require.EqualValues(t, 1, metric(t, reg, "footfall_newer_records_total"))

		// A newer node owned the shard meanwhile, and wrote an unknown field to its checkpoint.
		n.stop()
		extra := field(904, "a field of a checkpoint")
		n.store.metas[shard].ProtoReflect().SetUnknown(extra)
		n.cfg.Metrics = nil
		n.start()
		n.publish(purchase(id, "b-4", day1, "1.00"))
		require.NoError(t, n.host.WaitIdle(t.Context(), false))
		n.stop()
		require.Equal(t, extra, []byte(n.store.metas[shard].ProtoReflect().GetUnknown()))
		require.EqualValues(t, 3, n.store.metas[shard].GetEvents())
	})
}

// TestCountersSurviveHandOver checks that a process keeps its counters when a shard is released and
// acquired again.
func TestCountersSurviveHandOver(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newTestNode(t, nil)
		reg := prometheus.NewRegistry()
		n.cfg.Metrics = NewMetrics(reg)
		n.start()
		defer n.stop()
		const id, name = "900", `footfall_event_results_total{result="repeated"}`
		shard := messages.ShardOf(id, n.cfg.Shards)
		require.Zero(t, metric(t, reg, name))
		again := func() {
			n.publish(purchase(id, "b-1", day1, "10.00"))
			require.NoError(t, n.host.WaitShardIdle(t.Context(), shard, false))
			synctest.Wait() // the shard counts just after it has answered
		}
		again()
		again()
		again()
		require.EqualValues(t, 2, metric(t, reg, name))

		n.host.Drain(shard, 0, func(messages.ShardChange) {})
		synctest.Wait()
		require.EqualValues(t, 2, metric(t, reg, name), "the shard was released")
		n.host.Acquire(shard, func(messages.ShardChange) {})
		synctest.Wait()
		require.EqualValues(t, 2, metric(t, reg, name), "events of the checkpoint are not counted again")
		again()
		require.EqualValues(t, 3, metric(t, reg, name))
	})
}
