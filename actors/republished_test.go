package actors

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"footfall/actors/logscan"
	"footfall/messages"
	"footfall/messages/footfallv1"
)

// TestRepublishedMessagesAreFoldedOnce checks that a message that a node has republished twice is
// folded once, even with more events of a customer than its record keeps. Message IDs from other
// publishers are ignored.
func TestRepublishedMessagesAreFoldedOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newTestNode(t, nil)
		n.start()
		defer n.stop()
		shard := messages.ShardOf("900", n.cfg.Shards)
		record := func(id string, fromNode bool) messages.Record {
			batch := &footfallv1.EventBatch{}
			for i := range 100 {
				batch.Events = append(batch.Events, purchase("900", fmt.Sprintf("%s-%d", id, i), day1, "1.00"))
			}
			body, err := batch.MarshalVT()
			require.NoError(t, err)
			return messages.Record{Type: messages.BatchRecord, FromNode: fromNode, Body: body, MessageID: messages.MessageID{byte(id[0])}}
		}
		require.NoError(t, n.log.Append(t.Context(), shard, []messages.Record{record("a", true), record("b", true), record("a", true)}))
		require.NoError(t, n.host.WaitIdle(t.Context(), false))
		a, err := n.host.Ask(t.Context(), "900")
		require.NoError(t, err)
		require.EqualValues(t, 200, a.Record.Lifetime().Purchases)
		n.verify()

		// The checkpoint has the message IDs.
		n.crash()
		n.start()
		require.NoError(t, n.log.Append(t.Context(), shard, []messages.Record{record("b", true), record("c", false), record("c", true)}))
		require.NoError(t, n.host.WaitIdle(t.Context(), false))
		a, err = n.host.Ask(t.Context(), "900")
		require.NoError(t, err)
		require.EqualValues(t, 300, a.Record.Lifetime().Purchases)
		n.verify()
	})
}

// TestJSONRecords checks that valid JSON events are folded, and that invalid ones beside them
// become dead letters.
func TestJSONRecords(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newTestNode(t, nil)
		n.start()
		defer n.stop()
		view := func(id string) string {
			return `{"event_id":"` + id + `","customer_id":"900","time":"2017-01-01T12:00:00Z","page_view":{}}`
		}
		bad := strings.Replace(view("v-3"), "2017-01-01T12:00:00Z", "yesterday", 1)
		var records []messages.Record
		for _, body := range []string{
			view("v-1"),
			"[" + view("v-2") + "," + bad + "," + view("v-4") + "," + view("v-2") + "]",
			`{"events":[` + view("v-5") + "]}",
			"not JSON",
		} {
			records = append(records, messages.Record{Type: messages.JSONRecord, Body: []byte(body)})
		}
		require.NoError(t, n.log.Append(t.Context(), messages.ShardOf("900", n.cfg.Shards), records))
		require.NoError(t, n.host.WaitIdle(t.Context(), false))
		var got []string
		_, err := n.host.History(t.Context(), "900", 10, func(e logscan.HistoryEntry) error {
			got = append(got, fmt.Sprintf("%s %s %s %d/%d", e.Event.GetEventId(), e.Outcome, e.Reason, e.Position.Offset, e.Position.Index))
			return nil
		})
		require.NoError(t, err)
		require.Equal(t, []string{
			"v-1 applied  1/0",
			"v-2 applied  2/0",
			` refused time: must be a time such as "2017-01-01T11:53:26Z", not "yesterday" 2/1`,
			"v-4 applied  2/2",
			"v-2 repeated  2/3",
			"v-5 applied  3/0",
		}, got)
		n.verify()
		require.Len(t, n.store.dead, 2)
		require.Equal(t, "v-3", n.store.dead[0].EventID)
		require.Equal(t, messages.JSONRecord, n.store.dead[0].Type)
		require.Equal(t, bad, string(n.store.dead[0].Body))
		require.Equal(t, "not JSON", string(n.store.dead[1].Body))
	})
}
