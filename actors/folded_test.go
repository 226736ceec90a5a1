package actors

import (
	"fmt"
	"math"
	"math/rand/v2"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/types/known/timestamppb"

	"footfall/actors/fold"
	"footfall/actors/logscan"
	"footfall/deploy/local"
	"footfall/messages"
	"footfall/messages/footfallv1"
	"footfall/store"
	"footfall/store/storage"
)

// foldedReader reads what the shards of a node have folded, as the warehouse does.
type foldedReader struct {
	node *testNode
	at   [4]messages.LogPosition
	// all has a line for each event, published the lines of published events, relayed the outcomes of
	// relays.
	all, published [4][]string
	relayed        map[string]string
}

// read reads a shard up to its last checkpoint, in steps of about limit events, and drops what it
// has read.
func (r *foldedReader) read(shard, limit int) {
	t, h := r.node.t, r.node.host
	t.Helper()
	epoch := h.ShardStatus(shard).Epoch
	last := messages.Position{}
	for r.at[shard].Next < h.Checkpointed(shard).Next {
		next, err := h.ReadFolded(t.Context(), shard, epoch, r.at[shard], limit, func(ev *logscan.Event) error {
			require.Equal(t, ev.Record.Offset, ev.Position.Offset)
			require.True(t, last == messages.Position{} || last.Before(ev.Position), "%v after %v", ev.Position, last)
			last = ev.Position
			line := strings.TrimSuffix(ev.Outcome+": "+ev.Reason, ": ")
			r.all[shard] = append(r.all[shard], fmt.Sprintf("%v %s %s %s", ev.Position, ev.CustomerID, eventID(ev), line))
			if relay := ev.Control.GetRelay(); relay != nil {
				key := fmt.Sprint(shard, relay.GetSource(), relay.GetSequence())
				if _, known := r.relayed[key]; known {
					require.Equal(t, "repeated", ev.Outcome)
				} else {
					r.relayed[key] = line
				}
			} else if ev.Control == nil && ev.Record.Type != messages.ControlRecord {
				r.published[shard] = append(r.published[shard], line)
			}
			return nil
		})
		require.NoError(t, err)
		require.Greater(t, next.Next, r.at[shard].Next)
		drop, err := h.DropFolded(t.Context(), shard, epoch, next)
		require.NoError(t, err)
		require.NoError(t, r.node.durable.PutValues(t.Context(), shard, epoch, drop))
		r.at[shard] = next
	}
}

func eventID(ev *logscan.Event) string {
	if ev.Purchase != nil {
		return ev.Purchase.EventID
	}
	return ev.Event.GetEventId()
}

// TestReadFolded publishes repeats, corrections, invalid and early events, events of customers with
// several IDs and erases, with crashes and failed checkpoints between them. For every event,
// ReadFolded gives the result that the publisher has got. It does so again when all has to be found
// out by replaying.
func TestReadFolded(t *testing.T) {
	seeds := uint64(3)
	if local.Heavy() {
		seeds = 100
	}
	eachSeed(t, seeds, 15, testReadFolded)
}

func testReadFolded(t *testing.T, rnd *rand.Rand) {
	n, _ := newAudienceNode(t)
	n.cfg.KeepOutcomes = true
	n.start()
	defer n.closeStore()
	r := &foldedReader{node: n, relayed: map[string]string{}}
	var published [4][]string
	relayed := map[string]string{}
	text := func(r *fold.Result) string {
		if r.FieldError != nil {
			return r.Outcome.String() + ": " + r.FieldError.Error()
		}
		return r.Outcome.String()
	}
	ids := []string{"anna", "bob", "guest:x", "guest:y", "zoe"}
	day, events := day1, []*footfallv1.Event{purchase("anna", "first", day1, "1.00")}
	for i := range 150 {
		id := ids[rnd.IntN(len(ids))]
		ev := purchase(id, fmt.Sprint("o", i), day, "2.00")
		switch rnd.IntN(12) {
		case 0, 1, 2:
			ev = events[rnd.IntN(len(events))] // again
		case 3:
			ev.EventId, ev.CustomerId = events[len(events)-1].GetEventId(), events[len(events)-1].GetCustomerId() // a correction
		case 4:
			ev = purchase(id, fmt.Sprint("o", i), day, []string{"ten", "1,50"}[rnd.IntN(2)])
		case 5:
			ev.Time = timestamppb.New(day.AddDate(0, 0, 4))
		case 6:
			ev = identify(id, fmt.Sprint("i", i), ids[rnd.IntN(len(ids))], day, rnd.IntN(2) == 0)
		case 7:
			if rnd.IntN(4) == 0 {
				ev.Kind = &footfallv1.Event_Erase{Erase: &footfallv1.Erase{}}
			}
		}
		events = append(events, ev)
		shard := messages.ShardOf(ev.GetCustomerId(), 4)
		results, err := n.host.AppendApplied(t.Context(), shard, messages.EncodeEvents(shard, ev))
		require.NoError(t, err)
		published[shard] = append(published[shard], text(&results[0]))
		for source, next := shard, results[0]; next.Sequence > 0; {
			to, key := next.Shard, fmt.Sprint(next.Shard, source, next.Sequence)
			next, err = n.host.AwaitRelay(t.Context(), to, source, next.Sequence)
			require.NoError(t, err)
			relayed[key], source = text(&next), to
		}
		switch rnd.IntN(12) {
		case 0:
			n.crash()
			n.start()
		case 1:
			n.stop()
			n.start()
		case 2:
			_, err := n.host.Tick(t.Context(), day.Format("2006-01-02"))
			require.NoError(t, err)
			day = day.AddDate(0, 0, 1)
		case 3:
			require.NoError(t, n.host.Checkpoint(t.Context()))
		case 4:
			r.read(rnd.IntN(4), 1+rnd.IntN(10))
		case 5:
			require.NoError(t, n.host.Checkpoint(t.Context()))
			require.NoError(t, n.durable.SnapshotBase(t.Context(), shard, n.host.ShardStatus(shard).Epoch))
		}
	}
	n.settle()
	require.NoError(t, n.host.Checkpoint(t.Context()))
	again := &foldedReader{node: n, relayed: map[string]string{}}
	for shard := range 4 {
		r.read(shard, 7)
		require.Equal(t, published[shard], r.published[shard])
		epoch := n.host.ShardStatus(shard).Epoch
		left, err := n.durable.Values(t.Context(), shard, epoch, fold.OutcomesPrefix, "", 10)
		require.NoError(t, err)
		require.Empty(t, left, "all was dropped")
		again.read(shard, math.MaxInt)
		require.Equal(t, r.all[shard], again.all[shard])
	}
	for key, outcome := range relayed {
		require.Equal(t, outcome, r.relayed[key], key)
	}
}

// TestReadFoldedPanic makes the fold panic, and then checkpoints fail.
func TestReadFoldedPanic(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, _ := newAudienceNode(t)
		n.cfg.KeepOutcomes = true
		n.start()
		defer n.closeStore()
		shard := messages.ShardOf("900", 4)
		n.publish(purchase("900", "b-1", day1, "1.00"))
		require.NoError(t, n.host.WaitIdle(t.Context(), false))
		n.host.shards[shard].inject(func() { n.host.shards[shard].fold.Calendar = nil })
		n.publish(purchase("900", "b-2", day1, "1.00"))
		<-time.After(2 * retryBackoff)
		n.publish(purchase("900", "b-3", day1, "1.00"), purchase("900", "b-1", day1, "1.00"))
		require.NoError(t, n.host.WaitIdle(t.Context(), false))
		require.NoError(t, n.host.Checkpoint(t.Context()))
		r := &foldedReader{node: n, relayed: map[string]string{}}
		r.read(shard, 100)
		require.Len(t, r.published[shard], 4)
		require.Contains(t, r.published[shard][1], "refused: the fold panicked")
		r.published[shard][1] = ""
		require.Equal(t, []string{"applied", "", "applied", "repeated"}, r.published[shard])
	})
}

// TestReadFoldedTrimmed turns KeepOutcomes on for a shard whose log was trimmed: reading begins at
// the base snapshot. From then on the log keeps what was not read.
func TestReadFoldedTrimmed(t *testing.T) {
	cfg := newTestNode(t, nil).cfg
	cfg.Shards = 1
	data, err := storage.Open(storage.Options{LogDir: t.TempDir(), StoreDir: t.TempDir(), Identity: storage.Identity(1, newYork, "USD")})
	require.NoError(t, err)
	defer func() { require.NoError(t, data.Close()) }()
	run := func(do func(h *Host, epoch uint64), events ...*footfallv1.Event) {
		h, err := NewHost(cfg, data.Log, data.Store, nil)
		require.NoError(t, err)
		require.NoError(t, h.Start(t.Context()))
		_, err = h.AppendApplied(t.Context(), 0, messages.EncodeEvents(0, events...))
		require.NoError(t, err)
		require.NoError(t, h.Checkpoint(t.Context()))
		do(h, h.ShardStatus(0).Epoch)
		require.NoError(t, h.Stop(t.Context()))
	}
	retain := func(epoch, unread uint64) (first uint64) {
		t.Helper()
		for range 2 {
			_, err := data.Retain(t.Context(), 0, epoch, unread, store.Retention{MaxAge: time.Nanosecond}, time.Now().Add(time.Hour))
			require.NoError(t, err)
		}
		first, _, err := data.Log.Bounds(t.Context(), 0)
		require.NoError(t, err)
		return first
	}
	run(func(h *Host, epoch uint64) { require.Positive(t, retain(epoch, math.MaxUint64)) }, purchase("anna", "b-1", day1, "1.00"))
	run(func(*Host, uint64) {}, purchase("anna", "b-1", day1, "1.00"), purchase("anna", "b-2", day1, "1.00"))
	cfg.KeepOutcomes = true
	run(func(h *Host, epoch uint64) {
		unread, err := h.FirstNeededOffset(t.Context(), 0, epoch)
		require.NoError(t, err)
		require.LessOrEqual(t, retain(epoch, unread), unread)
		var got []string
		next, err := h.ReadFolded(t.Context(), 0, epoch, messages.LogPosition{}, math.MaxInt, nil)
		require.ErrorIs(t, err, logscan.ErrSkipped)
		next, err = h.ReadFolded(t.Context(), 0, epoch, next, math.MaxInt, func(ev *logscan.Event) error {
			if eventID(ev) != "" {
				got = append(got, eventID(ev)+" "+ev.Outcome)
			}
			return nil
		})
		require.NoError(t, err)
		require.Equal(t, h.Checkpointed(0), next)
		require.Equal(t, "b-3 applied", got[len(got)-1])
		drop, err := h.DropFolded(t.Context(), 0, epoch, next)
		require.NoError(t, err)
		require.NoError(t, data.Store.PutValues(t.Context(), 0, epoch, drop))
		require.Greater(t, retain(epoch, math.MaxUint64), unread)
	}, purchase("anna", "b-3", day1, "1.00"))
}
