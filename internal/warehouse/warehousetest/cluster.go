package warehousetest

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"footfall/actors/fold"
	"footfall/behavior"
	"footfall/internal/warehouse"
	"footfall/messages"
	"footfall/messages/footfallv1"
)

// Cluster folds events in several shards and writes their rows to a warehouse, without a node.
type Cluster struct {
	Warehouse *warehouse.Warehouse

	t      testing.TB
	shards []*shard
	relays []relay
	files  int
}

type relay struct {
	shard int
	*footfallv1.Relay
}

type shard struct {
	fold.Replay
	cluster *Cluster
	rows    warehouse.Rows
}

func (s *shard) SendRelay(to int, r *footfallv1.Relay) {
	s.cluster.relays = append(s.cluster.relays, relay{to, r})
}

// NewCluster returns a cluster with an empty warehouse. Its currency is USD.
func NewCluster(t testing.TB, shards int, zone *time.Location) *Cluster {
	t.Helper()
	w, err := warehouse.Open(t.Context(), t.TempDir())
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, w.Close()) })
	c := &Cluster{Warehouse: w, t: t}
	for i := range shards {
		s := &shard{cluster: c, rows: warehouse.Rows{Currency: "USD"}}
		s.Reset(i, fold.Config{Shards: shards, Location: zone, Currency: "USD"})
		require.NoError(t, s.Fold.SetRules(fold.DefaultRules(zone)))
		s.Fold.Outcomes = &fold.Outcomes{}
		c.shards = append(c.shards, s)
	}
	return c
}

// Publish folds an event, and the relays that it causes.
func (c *Cluster) Publish(ev *footfallv1.Event) {
	raw, err := ev.MarshalVT()
	require.NoError(c.t, err)
	c.fold(messages.ShardOf(ev.GetCustomerId(), len(c.shards)), &warehouse.LogEvent{CustomerID: ev.GetCustomerId(), Event: ev, Raw: raw, Type: messages.EventRecord})
	for ; len(c.relays) > 0; c.relays = c.relays[1:] {
		r := c.relays[0]
		control := &footfallv1.Control{Kind: &footfallv1.Control_Relay{Relay: r.Relay}}
		raw, err := control.MarshalVT()
		require.NoError(c.t, err)
		c.fold(r.shard, &warehouse.LogEvent{CustomerID: r.GetCustomerId(), Event: r.GetEvent(), Control: control, Raw: raw, Type: messages.ControlRecord})
	}
}

// accepted is the time of all records, in Unix milliseconds: the beginning of 2026.
const accepted = 1_767_225_600_000

func (c *Cluster) fold(number int, e *warehouse.LogEvent) {
	s := c.shards[number]
	e.Position.Offset = s.Fold.Next
	e.Record = &messages.Record{Offset: s.Fold.Next, Type: e.Type, FromNode: true, Time: accepted, Body: e.Raw}
	require.NoError(c.t, s.Fold.Apply(e.Record, s))
	outcomes, err := fold.ParseOutcomes(number, s.Fold.Outcomes.Take(s.Fold.LogPosition())[0])
	require.NoError(c.t, err)
	e.Outcome, e.Reason = outcomes.At(e.Position)
	e.Changes = outcomes.ChangesAt(e.Position)
	require.NoError(c.t, s.rows.Add(number, e))
}

// Flush writes the new rows into files.
func (c *Cluster) Flush() {
	for i, s := range c.shards {
		c.files++
		require.NoError(c.t, s.rows.Write(c.t.Context(), c.Warehouse, warehouse.File{Log: "test", Shard: i, Epoch: 1, Number: c.files, Next: s.Fold.Next}))
		s.rows = warehouse.Rows{Currency: s.rows.Currency}
	}
}

// Records returns the records of all IDs that have a history.
func (c *Cluster) Records() map[string]behavior.Record {
	all := map[string]behavior.Record{}
	for _, s := range c.shards {
		for id, rec := range s.Records {
			if rec.Exists() {
				all[id] = *rec
			}
		}
	}
	return all
}
