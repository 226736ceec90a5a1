package node

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"footfall/messages"
	"footfall/messages/footfallv1"
)

// appendRecords appends messages to a shard's log without the API's checks, and waits until their
// dead letters are in the store.
func (n *testNode) appendRecords(t *testing.T, shard int, records ...messages.Record) {
	t.Helper()
	require.NoError(t, n.storage.Log.Append(t.Context(), shard, records))
	n.waitIdle(t)
	require.NoError(t, n.host.Checkpoint(t.Context()))
}

func eventRecord(t *testing.T, ev *footfallv1.Event) messages.Record {
	t.Helper()
	body, err := ev.MarshalVT()
	require.NoError(t, err)
	return messages.Record{Type: messages.EventRecord, Body: body}
}

func (n *testNode) listDeadLetters(t *testing.T) []*footfallv1.DeadLetter {
	t.Helper()
	got, err := n.ListDeadLetters(t.Context(), &footfallv1.ListDeadLettersRequest{Limit: 1000})
	require.NoError(t, err)
	require.False(t, got.GetMore())
	return got.GetLetters()
}

// lifetimeEvents waits until the event waitFor is folded, and returns the customer's number of
// events.
func (n *testNode) lifetimeEvents(t *testing.T, customer, waitFor string) uint64 {
	t.Helper()
	c, err := n.GetCustomer(t.Context(), &footfallv1.GetCustomerRequest{CustomerId: customer, WaitFor: waitFor})
	require.NoError(t, err)
	return c.GetLifetime().GetEvents()
}

// TestDeadLettersAreListed checks that events that cannot be folded are listed with the reason, and
// that the other events are folded.
func TestDeadLettersAreListed(t *testing.T) {
	n := startNode(t, testConfig(t.TempDir()))
	other := "1"
	home := messages.ShardOf(other, n.cfg.Shards)
	var want []string
	for shard := range n.cfg.Shards {
		if shard == home {
			continue
		}
		n.appendRecords(t, shard, eventRecord(t, view(other, fmt.Sprint("e", shard), monday)), messages.Record{Type: messages.EventRecord, Body: []byte("\xff")})
		want = append(want, fmt.Sprint(shard), fmt.Sprint(shard))
	}
	n.publish(t, view(other, "good", monday))
	n.waitIdle(t)

	var got struct {
		Letters []struct {
			ID            string
			Shard         int
			Field, Reason string
			EventID       string `json:"event_id"`
			Body          []byte
		}
		More bool
	}
	require.Equal(t, http.StatusOK, n.get(t, "/v1/deadletters", &got))
	require.False(t, got.More)
	require.Equal(t, "customer_id", got.Letters[0].Field)
	require.Contains(t, got.Letters[0].Reason, "belongs to shard")
	require.Equal(t, []byte("\xff"), got.Letters[1].Body)
	var shards []string
	ids := map[string]bool{}
	for _, l := range got.Letters {
		shards = append(shards, fmt.Sprint(l.Shard))
		ids[l.ID] = true
	}
	require.Equal(t, want, shards, "in order")
	require.Len(t, ids, 6)
	require.Equal(t, http.StatusOK, n.get(t, "/v1/deadletters?limit=4", &got))
	require.Len(t, got.Letters, 4)
	require.True(t, got.More)
	require.Equal(t, http.StatusOK, n.get(t, "/v1/deadletters?reason=unreadable", &got))
	require.Len(t, got.Letters, 3)

	require.EqualValues(t, 1, n.lifetimeEvents(t, other, "good"))
	n.replayAll(t)
}

// TestDeadLettersAreRepaired checks that a replayed or fixed dead letter reaches its customer's
// shard, and counts once.
func TestDeadLettersAreRepaired(t *testing.T) {
	dir := t.TempDir()
	n := startNode(t, testConfig(dir))
	home := messages.ShardOf("900", n.cfg.Shards)
	unavailable := (home + 1) % n.cfg.Shards
	// The lost event is in the log of another shard. Its producer has published a later event
	// meanwhile.
	lost := view("900", "lost", monday)
	lost.Producer, lost.Sequence = "till", 3
	wrong := purchase("900", "wrong", monday, "1.50")
	wrong.GetPurchase().Lines[0].Amount = "1,50"
	later := view("900", "later", monday)
	later.Producer, later.Sequence = "till", 4
	n.publish(t, later)
	n.appendRecords(t, unavailable, eventRecord(t, lost), eventRecord(t, wrong), messages.Record{Type: messages.EventRecord, Body: []byte("\xff")},
		messages.Record{Type: messages.ControlRecord, Body: []byte("\x0a\x00")})
	letters := n.listDeadLetters(t)
	require.Len(t, letters, 4)
	id := func(i int) string { return letters[i].GetId() }
	require.Equal(t, "lost", letters[0].GetEventId())

	// Replay accepts only the event that was in the wrong shard.
	answer, err := n.ReplayDeadLetters(t.Context(), &footfallv1.ReplayDeadLettersRequest{All: true})
	require.NoError(t, err)
	require.EqualValues(t, 1, answer.GetReplayed())
	require.EqualValues(t, 3, answer.GetRefused())
	require.Equal(t, id(1), answer.GetRefusals()[0].GetId())
	require.Equal(t, "purchase.lines[0].amount", answer.GetRefusals()[0].GetField())
	require.EqualValues(t, 2, n.lifetimeEvents(t, "900", "lost"))

	fixed := proto.CloneOf(wrong)
	fixed.GetPurchase().Lines[0].Amount = "1.50"
	_, err = n.FixDeadLetter(t.Context(), &footfallv1.FixDeadLetterRequest{Id: id(1), Events: []*footfallv1.Event{wrong}})
	require.ErrorContains(t, err, "purchase.lines[0].amount: ")
	_, err = n.FixDeadLetter(t.Context(), &footfallv1.FixDeadLetterRequest{Id: id(1), Events: []*footfallv1.Event{fixed}})
	require.NoError(t, err)
	require.EqualValues(t, 3, n.lifetimeEvents(t, "900", "wrong"))
	dropped, err := n.DropDeadLetters(t.Context(), &footfallv1.DropDeadLettersRequest{Ids: []string{id(2), id(0)}})
	require.NoError(t, err)
	require.EqualValues(t, 1, dropped.GetDropped())
	require.Equal(t, []string{id(0)}, dropped.GetMissing(), "it has been replayed")

	left := n.listDeadLetters(t)
	require.Len(t, left, 1)
	require.Equal(t, id(3), left[0].GetId())
	n.replayAll(t)
	n.stop(t)

	// A restart keeps the repairs.
	n = startNode(t, testConfig(dir))
	n.waitIdle(t)
	require.Equal(t, id(3), n.listDeadLetters(t)[0].GetId())
	require.Len(t, n.listDeadLetters(t), 1)
	require.EqualValues(t, 3, n.lifetimeEvents(t, "900", "wrong"))
	n.replayAll(t)
}

// TestCrashBetweenReplayAndRemoval checks that a dead letter can be replayed again if the node
// crashed after the event was appended and before the dead letter was removed.
func TestCrashBetweenReplayAndRemoval(t *testing.T) {
	dir := t.TempDir()
	n := startNode(t, testConfig(dir))
	unavailable := (messages.ShardOf("900", n.cfg.Shards) + 1) % n.cfg.Shards
	n.appendRecords(t, unavailable, eventRecord(t, view("900", "a", monday)), eventRecord(t, view("900", "b", monday)))
	crash := errors.New("the power failed")
	seen := 0
	err := n.storage.DeadLetters().Process(t.Context(), func(l *footfallv1.DeadLetter) (messages.DeadLetterAction, error) {
		ev := &footfallv1.Event{}
		require.NoError(t, ev.UnmarshalVT(l.GetBody()))
		n.publish(t, ev)
		if seen++; seen == 2 {
			return messages.KeepDeadLetter, crash
		}
		return messages.RemoveDeadLetter, nil
	})
	require.ErrorIs(t, err, crash)
	n.stop(t)

	n = startNode(t, testConfig(dir))
	require.Len(t, n.listDeadLetters(t), 1, "actions before the error were carried out")
	answer, err := n.ReplayDeadLetters(t.Context(), &footfallv1.ReplayDeadLettersRequest{All: true})
	require.NoError(t, err)
	require.EqualValues(t, 1, answer.GetReplayed())
	require.Empty(t, n.listDeadLetters(t))
	n.waitIdle(t)
	require.EqualValues(t, 2, n.lifetimeEvents(t, "900", "b"))
	n.replayAll(t)
}

// TestProcessManyDeadLetters checks that Process visits dead letters in order, across pages, until
// it is stopped.
func TestProcessManyDeadLetters(t *testing.T) {
	n := startNode(t, testConfig(t.TempDir()))
	const each = 50
	for shard := range n.cfg.Shards {
		var records []messages.Record
		for range each {
			records = append(records, messages.Record{Type: messages.EventRecord, Body: []byte("\xff")})
		}
		n.appendRecords(t, shard, records...)
	}
	process := func(do func(i int) messages.DeadLetterAction) (ids []string) {
		i := 0
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		require.NoError(t, n.storage.DeadLetters().Process(ctx, func(l *footfallv1.DeadLetter) (messages.DeadLetterAction, error) {
			ids = append(ids, l.GetId())
			i++
			return do(i - 1), nil
		}))
		return ids
	}
	keep := func(int) messages.DeadLetterAction { return messages.KeepDeadLetter }
	all := process(keep)
	require.Len(t, all, each*n.cfg.Shards)
	require.Equal(t, all[:77], process(func(i int) messages.DeadLetterAction {
		if i == 76 {
			return messages.StopProcessing
		}
		return messages.KeepDeadLetter
	}))
	require.Len(t, process(func(i int) messages.DeadLetterAction { return messages.DeadLetterAction(i % 2) }), len(all))
	var want []string
	for i := 0; i < len(all); i += 2 {
		want = append(want, all[i])
	}
	require.Equal(t, want, process(keep))
	// Actions before StopProcessing are carried out.
	process(func(i int) messages.DeadLetterAction {
		if i == 3 {
			return messages.StopProcessing
		}
		return messages.RemoveDeadLetter
	})
	require.Equal(t, want[3:], process(keep))
}
