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

	t         testing.TB
	shards    []*shard
	relays    []relay
	files     int
	commits   uint64
	identity  messages.Identity
	described map[warehouse.File]warehouse.FileInfo
	// now is the time of the last record, in Unix milliseconds.
	now int64
}

type relay struct {
	shard int
	*footfallv1.Relay
}

type shard struct {
	fold.Replay
	cluster *Cluster
	log     []*warehouse.LogEvent
	// flushed is the number of events whose rows are in files.
	flushed int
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
	c := &Cluster{Warehouse: w, t: t, now: time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC).UnixMilli()}
	c.identity = messages.Identity{FoldVersion: behavior.FoldVersion, Shards: shards, Timezone: zone.String(), Currency: "USD"}
	c.described = map[warehouse.File]warehouse.FileInfo{}
	for i := range shards {
		s := &shard{cluster: c}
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

func (c *Cluster) fold(number int, e *warehouse.LogEvent) {
	s := c.shards[number]
	e.Position.Offset = s.Fold.Next
	c.now++
	e.Record = &messages.Record{Offset: s.Fold.Next, Type: e.Type, FromNode: true, Time: c.now, Body: e.Raw}
	require.NoError(c.t, s.Fold.Apply(e.Record, s))
	outcomes, err := fold.ParseOutcomes(number, s.Fold.Outcomes.Take(s.Fold.LogPosition())[0])
	require.NoError(c.t, err)
	e.Outcome, e.Reason = outcomes.At(e.Position)
	e.Changes = outcomes.ChangesAt(e.Position)
	s.log = append(s.log, e)
}

// Log returns the events that a shard has folded. Each has a record of its own.
func (c *Cluster) Log(shard int) []*warehouse.LogEvent { return c.shards[shard].log }

// Flush writes the new rows into files, and commits them.
func (c *Cluster) Flush() {
	for i, s := range c.shards {
		rows := warehouse.Rows{Currency: "USD", Calendar: s.Fold.Calendar}
		for ; s.flushed < len(s.log); s.flushed++ {
			require.NoError(c.t, rows.Add(i, s.log[s.flushed]))
		}
		c.files++
		require.NoError(c.t, rows.Write(c.t.Context(), c.Warehouse, warehouse.File{Log: "test", Shard: i, Epoch: 1, Number: c.files, Next: s.Fold.Next}))
	}
	c.Commit()
}

// Commit writes manifests that list all files of the warehouse.
func (c *Cluster) Commit() {
	files, err := c.Warehouse.List(c.t.Context(), "")
	require.NoError(c.t, err)
	c.commits++
	for i, s := range c.shards {
		m := warehouse.Manifest{
			Log: "test", Identity: c.identity, Shard: i, Epoch: 1, Number: c.commits,
			Positions: []warehouse.Position{{Shard: i, Log: s.Fold.LogPosition()}},
		}
		for _, f := range files {
			if f.Shard != i {
				continue
			}
			if _, known := c.described[f]; !known {
				c.described[f], err = c.Warehouse.Describe(c.t.Context(), f)
				require.NoError(c.t, err)
			}
			m.Files = append(m.Files, c.described[f])
		}
		require.NoError(c.t, c.Warehouse.WriteManifest(c.t.Context(), &m))
	}
}

// Records returns the records and pages of a shard.
func (c *Cluster) Records(shard int) map[string]*behavior.Record { return c.shards[shard].Records }

// Histories returns the histories by the IDs of their records.
func (c *Cluster) Histories() map[string]behavior.History {
	all := map[string]behavior.History{}
	for _, s := range c.shards {
		for id, rec := range s.Records {
			if !rec.IsPage() && rec.Redirect() == "" {
				all[id] = behavior.History{Record: *rec, Pages: s.Pages(id)}
			}
		}
	}
	return all
}

// RepeatRelays folds all relays again, as after a crash of their senders.
func (c *Cluster) RepeatRelays() {
	for i, s := range c.shards {
		for _, e := range s.log {
			if e.Control != nil {
				c.fold(i, new(*e))
			}
		}
	}
}

// Meta returns the metadata of a checkpoint at the end of a shard's log.
func (c *Cluster) Meta(shard int) *footfallv1.CheckpointMeta {
	m := &footfallv1.CheckpointMeta{}
	c.shards[shard].Fold.Save(m)
	return m
}
