package main

import (
	"compress/gzip"
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"footfall/cmd/footfall/internal/cli"
	"footfall/cmd/footfall/internal/clitest"
	"footfall/cmd/footfall/internal/ingest"
	"footfall/messages/footfallv1"
)

// Valid events are accepted and invalid ones listed by line. Publishing the file again changes
// nothing.
func TestPublishFile(t *testing.T) {
	addr, _ := clitest.StartNode(t, t.TempDir(), footfallv1.ClockMode_CLOCK_MODE_DRIVEN)
	path := clitest.WriteFile(t, "events.ndjson", strings.Join([]string{
		clitest.ViewLine("e1", "900", "2017-01-01T10:00:00Z"),
		"",
		`{"event_id":"e2","customer_id":"900","time":"2017-01-01T10:00:00Z"}`,
		`{"event_id":"e3","customer_id":"900","tyme":"2017-01-01T10:00:00Z"}`,
		clitest.ViewLine("e4", "900", "2017-01-01T11:00:00Z"),
		`{"event_id":"e5","customer`,
	}, "\n"))
	for range 2 {
		r := footfall(t, "", "publish", path, "--node", addr)
		require.Equal(t, cli.ExitFailed, r.code)
		require.Empty(t, r.err)
		lines := strings.Split(strings.TrimSpace(r.out), "\n")
		require.Len(t, lines, 4)
		require.Contains(t, lines[0], "line 3 (e2): kind: one kind of event is required")
		require.Equal(t, "line 4 (e3): tyme: no such field", lines[1])
		require.Contains(t, lines[2], "line 6: malformed JSON")
		require.Equal(t, "2 accepted, 3 rejected", lines[3])
		events, views := lifetimeOf(t, addr, "900", "e4")
		require.EqualValues(t, 2, events)
		require.EqualValues(t, 2, views)
	}
	var p ingest.PublishResult
	r := footfall(t, "", "publish", path, "--node", addr, "-o", "json")
	require.NoError(t, json.Unmarshal([]byte(r.out), &p))
	require.EqualValues(t, 2, p.Accepted)
	require.Equal(t, ingest.Rejection{Line: 4, EventID: "e3", Field: "tyme", Reason: "no such field"}, p.Rejected[1])
}

// Publishing and replaying the same sorted file applies each event once, in either order, even if
// there are more events than IDs that a customer's record keeps. An unsorted file gets different
// producers, so that no event is lost.
func TestPublishAndReplayOfTheSameFile(t *testing.T) {
	const events = 100
	lines := func(order func(i int) int) string {
		var all []string
		for i := range events {
			n := order(i)
			all = append(all, clitest.ViewLine(fmt.Sprint("e", n), "900", fmt.Sprintf("2017-01-01T%02d:%02d:00Z", n/60, n%60)))
			if i == 40 { // invalid rows do not count
				all = append(all, `{"event_id":"bad","customer_id":"900","time":"2017-01-01T00:40:00Z"}`, `{"event_id":"worse"`, "")
			}
		}
		return strings.Join(all, "\n")
	}
	backwards := func(i int) int { return events - 1 - i }
	for name, tt := range map[string]struct {
		body    string
		ordered bool
	}{
		"in order":  {lines(func(i int) int { return i }), true},
		"backwards": {lines(backwards), false},
	} {
		for _, order := range [][]string{{"publish", "replay"}, {"replay", "publish"}} {
			t.Run(name+" "+order[0]+" first", func(t *testing.T) {
				t.Setenv("FOOTFALL_CACHE", t.TempDir())
				addr, _ := clitest.StartNode(t, t.TempDir(), footfallv1.ClockMode_CLOCK_MODE_DRIVEN)
				path := clitest.WriteFile(t, "events.ndjson", tt.body)
				for i, command := range order {
					r := footfall(t, "", command, path, "--node", addr)
					require.Equal(t, map[string]int{"publish": cli.ExitFailed, "replay": cli.ExitOK}[command], r.code, r.err)
					if i > 0 && !tt.ordered {
						return // only the cached event IDs protect against duplicates here
					}
					last := fmt.Sprint("e", events-1)
					if command == "publish" && !tt.ordered {
						last = "e0"
					}
					have, _ := lifetimeOf(t, addr, "900", last)
					require.EqualValues(t, events, have)
				}
			})
		}
	}
	// An interrupted replay must not hide the remaining events of an unsorted file.
	t.Run("backwards after an interrupted replay", func(t *testing.T) {
		t.Setenv("FOOTFALL_CACHE", t.TempDir())
		addr, _ := clitest.StartNode(t, t.TempDir(), footfallv1.ClockMode_CLOCK_MODE_DRIVEN)
		two := clitest.ViewLine("late", "900", "2017-01-02T10:00:00Z") + "\n" + clitest.ViewLine("early", "900", "2017-01-01T10:00:00Z")
		path := clitest.WriteFile(t, "events.ndjson", two)
		require.Equal(t, cli.ExitOK, footfall(t, "", "replay", path, "--until", "2017-01-01", "--node", addr).code)
		require.Equal(t, cli.ExitOK, footfall(t, "", "publish", path, "--node", addr).code)
		have, _ := lifetimeOf(t, addr, "900", "late")
		require.EqualValues(t, 2, have)
	})
}

func TestPublishForms(t *testing.T) {
	addr, _ := clitest.StartNode(t, t.TempDir(), footfallv1.ClockMode_CLOCK_MODE_DRIVEN)
	a, b := clitest.ViewLine("a", "1", "2017-01-01T10:00:00Z"), clitest.ViewLine("b", "1", "2017-01-01T10:00:00Z")
	bad := `{"event_id":"c","customer_id":"1"}`
	var compressed strings.Builder
	z := gzip.NewWriter(&compressed)
	fmt.Fprintf(z, "%s\n%s\n", a, b)
	require.NoError(t, z.Close())
	for name, tt := range map[string]struct {
		body, out, err string
		code           int
	}{
		"one object":       {a, "1 accepted, 0 rejected\n", "", cli.ExitOK},
		"an array":         {"[" + a + "," + b + "]", "2 accepted, 0 rejected\n", "", cli.ExitOK},
		"a pretty array":   {"[\n" + a + ",\n\n" + bad + "\n]\n", "line 4 (c): time: is required\n1 accepted, 1 rejected\n", "", cli.ExitFailed},
		"a batch":          {`{"events":[` + a + "," + b + "]}", "2 accepted, 0 rejected\n", "", cli.ExitOK},
		"a pretty batch":   {"\n{\n\"events\": [\n" + bad + "]}", "line 4 (c): time: is required\n0 accepted, 1 rejected\n", "", cli.ExitFailed},
		"lines":            {"\n" + a + "\n" + b + "\n", "2 accepted, 0 rejected\n", "", cli.ExitOK},
		"arrays in lines":  {"[" + a + "]\n[" + b + "," + bad + "]\n", "line 2 (c): time: is required\n2 accepted, 1 rejected\n", "", cli.ExitFailed},
		"indented objects": {"{\n" + a[1:] + "\n{\n" + bad[1:], "line 3 (c): time: is required\n1 accepted, 1 rejected\n", "", cli.ExitFailed},
		"gzip":             {compressed.String(), "2 accepted, 0 rejected\n", "", cli.ExitOK},
		"nothing":          {"", "", "footfall: the input contains no events\n", cli.ExitFailed},
		"no JSON":          {"hello\n", "", "footfall: line 1, byte 0: ", cli.ExitFailed},
		"a truncated list": {"[\n" + a + ",\n", "", "footfall: line 3, byte ", cli.ExitFailed},
	} {
		t.Run(name, func(t *testing.T) {
			r := footfall(t, tt.body, "publish", "-", "--node", addr)
			require.Equal(t, tt.code, r.code, r.err)
			require.Equal(t, tt.out, r.out)
			if tt.err == "" {
				require.Empty(t, r.err)
			} else {
				require.Contains(t, r.err, tt.err)
			}
		})
	}
}

// With --wait the command shows what became of each event.
func TestPublishWait(t *testing.T) {
	addr, _ := clitest.StartNode(t, t.TempDir(), footfallv1.ClockMode_CLOCK_MODE_DRIVEN)
	order := func(id, amount string) string {
		return fmt.Sprintf(`{"event_id":%q,"customer_id":"900","time":"2017-01-01T10:00:00Z","purchase":{"lines":[{"product_id":"p","amount":%q}]}}`, id, amount)
	}
	body := strings.Join([]string{
		order("b-1", "1.00"), order("b-1", "1.00"), order("b-1", "2.00"), order("b-2", "1.00"), order("b-3", "ten"),
		`{"event_id":"i-1","customer_id":"g-1","time":"2017-01-01T10:00:00Z","identify":{"known_as":"900"}}`,
		`{"event_id":"i-2","customer_id":"g-1","time":"2017-01-01T11:00:00Z","identify":{"known_as":"901"}}`,
	}, "\n")
	r := footfall(t, body, "publish", "-", "--wait", "--node", addr)
	require.Equal(t, cli.ExitFailed, r.code, r.err)
	lines := strings.Split(strings.TrimSpace(r.out), "\n")
	require.Len(t, lines, 6, r.out)
	require.Contains(t, lines[0], "line 5 (b-3): purchase.lines[0].amount")
	require.Equal(t, "line 2 (b-1): repeated", lines[1])
	require.Equal(t, "line 3 (b-1): corrected", lines[2])
	require.Contains(t, lines[3], "line 7 (i-2): refused: identify.known_as: ")
	require.Equal(t, "6 accepted, 1 rejected", lines[4])
	require.Equal(t, "3 applied, 1 corrected, 2 refused, 1 repeated", lines[5])

	r = footfall(t, order("b-4", "1.00"), "publish", "-", "--wait", "--node", addr, "-o", "json")
	require.Equal(t, cli.ExitOK, r.code, r.err)
	var p ingest.PublishResult
	require.NoError(t, json.Unmarshal([]byte(r.out), &p))
	require.Equal(t, map[string]int{"applied": 1}, p.Outcomes)
	require.Empty(t, p.Others)

	r = footfall(t, "", "customer", "g-1", "--node", addr)
	require.Contains(t, r.out, "Customer 900")
	require.Contains(t, r.out, "also known as g-1")
}
