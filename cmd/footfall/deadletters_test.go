package main

import (
	"encoding/json"
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"footfall/cmd/footfall/internal/cli"
	"footfall/cmd/footfall/internal/clitest"
	"footfall/messages"
	"footfall/messages/footfallv1"
	"footfall/store/pebblelog"
)

// nodeWithDeadLetters starts a node whose log contains invalid messages: records are appended
// directly to the shard of customer 900. It returns the IDs of the dead letters.
func nodeWithDeadLetters(t *testing.T, records ...messages.Record) (addr string, ids []string) {
	t.Helper()
	dir := t.TempDir()
	_, stop := clitest.StartNode(t, dir, footfallv1.ClockMode_CLOCK_MODE_DRIVEN)
	stop()
	shard := messages.ShardOf("900", 4)
	log, err := pebblelog.Open(filepath.Join(dir, "log"), pebblelog.Options{Reserve: -1})
	require.NoError(t, err)
	_, next, err := log.Bounds(t.Context(), shard)
	require.NoError(t, err)
	require.NoError(t, log.Append(t.Context(), shard, records))
	require.NoError(t, log.Close())
	addr, _ = clitest.StartNode(t, dir, footfallv1.ClockMode_CLOCK_MODE_DRIVEN)
	// verify writes a checkpoint, which stores the dead letters.
	require.Equal(t, cli.ExitOK, footfall(t, "", "verify", "--node", addr).code)
	for i := range records {
		ids = append(ids, messages.DeadLetterID(shard, messages.Position{Offset: next + uint64(i)}))
	}
	return addr, ids
}

func faulty(t *testing.T, id, amount string) messages.Record {
	t.Helper()
	body, err := proto.Marshal(&footfallv1.Event{
		EventId: id, CustomerId: "900", Time: timestamppb.New(clitest.Now), Kind: &footfallv1.Event_Purchase{Purchase: &footfallv1.Purchase{
			BasketId: id, Lines: []*footfallv1.Line{{ProductId: "p", Quantity: 1, Amount: amount}},
		}},
	})
	require.NoError(t, err)
	return messages.Record{Type: messages.EventRecord, Body: body}
}

// An operator lists, shows, fixes, replays and drops dead letters.
func TestRepairDeadLetters(t *testing.T) {
	text := `{"event_id":"j","customer_id":"900","time":"2026-03-01T12:00:01Z","page_view":{"url":"/","produkt":"p"}}`
	addr, ids := nodeWithDeadLetters(t, faulty(t, "a", "1,50"), faulty(t, "b", ""), messages.Record{Type: messages.JSONRecord, Body: []byte(text)},
		messages.Record{Type: messages.EventRecord, Body: []byte("\xffgarbage\x1b[2J")}, messages.Record{Body: []byte("hello")})
	do := func(in string, args ...string) result {
		t.Helper()
		return footfall(t, in, append(append([]string{"deadletters"}, args...), "--node", addr)...)
	}
	masked := func(r result) string {
		for i, id := range ids {
			r.out = strings.ReplaceAll(r.out, id, fmt.Sprint("ID-", i))
			r.err = strings.ReplaceAll(r.err, id, fmt.Sprint("ID-", i))
		}
		return r.out + r.err
	}

	r := do("", "list", "--reason", "AMOUNT")
	require.Equal(t, cli.ExitOK, r.code, r.err)
	lines := strings.Split(masked(r), "\n")
	require.Len(t, lines, 5)
	require.Regexp(t, `^ID-0 +footfall\.events\.\d +900 +a +purchase\.lines\[0\]\.amount +`, lines[2])
	require.Regexp(t, `^ID-1 +footfall\.events\.\d +900 +b +purchase\.lines\[0\]\.amount +is required$`, lines[3])
	require.Equal(t, "No dead letters match.\n", do("", "list", "--customer", "1").out)

	clitest.Golden(t, "deadletter", masked(do("", "show", ids[0])))
	clitest.Golden(t, "deadletter-unreadable", masked(do("", "show", ids[3])))
	r = do("", "show", ids[3], "--body")
	require.Equal(t, "\xffgarbage\x1b[2J", r.out)
	require.Equal(t, text+"\n", do("", "show", ids[2], "--body").out)
	require.Contains(t, do("", "show", ids[2], "-o", "json").out, `"unreadable": ""`)

	// A fix that is still invalid is rejected, and the dead letter is kept.
	r = do("", "fix", ids[0], "--set", "purchase.lines[0].amount=1;50")
	require.Equal(t, cli.ExitFailed, r.code)
	require.Contains(t, masked(r), "footfall: ID-0 was not published because it is still invalid: purchase.lines[0].amount: ")
	r = do("", "fix", ids[2], "--set", "page_view.product_id=p")
	require.Equal(t, "footfall: ID-2 was not published because it is still invalid: page_view.produkt: no such field\n", masked(r))
	r = do("", "fix", ids[4], "--set", "event_id=e")
	require.Equal(t, "footfall: ID-4 contains no event to correct (the body is neither JSON nor protobuf of events); write a new event to a file and use --file\n", masked(r))
	r = do("", "fix", ids[0], "--set", "purchase.lines[3].amount=1")
	require.Equal(t, "footfall: purchase.lines[3].amount: index 3 is out of range: the array has 1 element\n", r.err)
	for i, args := range [][]string{
		{"--set", "purchase.lines[0].amount=1.50", "--set", "purchase.lines[0].quantity=2", "--set", `purchase.lines[1]={"product_id":"q","amount":"0.25"}`},
		{"--file", "-"},
		{"--set", "page_view.product_id=p", "--unset", "page_view.produkt"},
	} {
		r = do(`{"event_id":"b","customer_id":"900","time":"2026-03-01T12:00:00Z","erase":{}}`, append([]string{"fix", ids[i]}, args...)...)
		require.Equal(t, fmt.Sprintf("fixed ID-%d: published 1 event\n", i), masked(r))
		require.Equal(t, cli.ExitOK, r.code)
		if i == 0 {
			c := footfall(t, "", "customer", "900", "--wait-for", "a", "-o", "json", "--node", addr)
			require.Contains(t, c.out, `"spend": "1.75"`)
		}
	}
	// Until the corrected event is applied, --wait-for reports that its ID was rejected.
	require.Eventually(t, func() bool {
		return footfall(t, "", "customer", "900", "--wait-for", "j", "--node", addr).code == cli.ExitOK
	}, time.Minute, 10*time.Millisecond)
	events, _ := lifetimeOf(t, addr, "900", "j")
	require.EqualValues(t, 1, events, "only the event after the erasure")
	r = do("", "fix", ids[0], "--set", "event_id=e")
	require.Equal(t, result{cli.ExitFailed, "", "footfall: no dead letter " + ids[0] + " exists; 'footfall deadletters list' lists all\n"}, r)

	r = do("", "replay", "--all")
	require.Equal(t, cli.ExitFailed, r.code)
	require.Empty(t, r.err)
	lines = strings.Split(masked(r), "\n")
	require.Regexp(t, `^ID-3: is not a protobuf event: `, lines[0])
	require.Equal(t, "ID-4: the body is neither JSON nor protobuf of events: replace it with events (fix), or drop it", lines[1])
	require.Equal(t, "0 replayed, 2 refused", lines[2])
	r = do("", "replay", "1-2-3", "-o", "json")
	require.Equal(t, cli.ExitFailed, r.code)
	var answer struct{ Refused int }
	require.NoError(t, json.Unmarshal([]byte(r.out), &answer))
	require.Equal(t, 1, answer.Refused)

	r = do("", "drop", ids[3], ids[0])
	require.Equal(t, "ID-0: no such dead letter\n1 dropped\n", masked(r))
	require.Equal(t, cli.ExitFailed, r.code)
	require.Equal(t, result{cli.ExitOK, "1 dropped\n", ""}, do("", "drop", "--all", "--yes"))
	require.Equal(t, result{cli.ExitOK, "No dead letters.\n", ""}, do("", "list"))
	require.Equal(t, result{cli.ExitOK, "0 replayed, 0 refused\n", ""}, do("", "replay", "--all"))
}

// A dead letter that is a whole message is replaced by the events of a file.
func TestFixDeadLetterByFile(t *testing.T) {
	addr, ids := nodeWithDeadLetters(t, messages.Record{Type: messages.JSONRecord, Body: []byte(`[` + clitest.ViewLine("x", "900", "2026-03-01T12:00:00Z"))})
	good := clitest.ViewLine("x", "900", "2026-03-01T12:00:00Z") + "\n" + clitest.ViewLine("y", "900", "2026-03-01T12:00:00Z")
	fix := func(file string) result {
		return footfall(t, "", "deadletters", "fix", ids[0], "--file", file, "--node", addr)
	}
	for body, want := range map[string]string{
		"":                         "FILE: line 1, byte 0: the body holds no event\n",
		"[]":                       "FILE contains no events\n",
		"{":                        "FILE: line 1, byte 1: ",
		`{"event_id":1}`:           "FILE: event_id: must be a string, not the number 1\n",
		good + "\n{\"tyme\":\"\"}": "FILE: event 3: tyme: no such field\n",
		good + "\n" + clitest.ViewLine("z", "900", "1850-03-01T12:00:00Z"): ids[0] + " was not published because it is still invalid: events[2].time: must lie from 1970 to 2200\n",
	} {
		path := clitest.WriteFile(t, "events.ndjson", body)
		r := fix(path)
		require.Equal(t, cli.ExitFailed, r.code)
		require.Contains(t, strings.ReplaceAll(r.err, path, "FILE"), "footfall: "+want)
	}
	require.Equal(t, result{cli.ExitFailed, "", "footfall: open no/such/file: no such file or directory\n"}, fix("no/such/file"))
	require.Equal(t, result{cli.ExitOK, "fixed " + ids[0] + ": published 2 events\n", ""}, fix(clitest.WriteFile(t, "events.ndjson", good)))
	events, _ := lifetimeOf(t, addr, "900", "y")
	require.EqualValues(t, 2, events)
}
