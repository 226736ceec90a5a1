package main

import (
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

// Replaying a file ends its days on the node, and replaying it again changes nothing. Verify works
// on the running node and on its data folder afterwards.
func TestReplayFile(t *testing.T) {
	dir := t.TempDir()
	addr, stop := clitest.StartNode(t, dir, footfallv1.ClockMode_CLOCK_MODE_DRIVEN)
	var lines []string
	for day := 1; day <= 9; day++ {
		for i := range 20 {
			lines = append(lines, clitest.ViewLine(fmt.Sprintf("e-%d-%d", day, i), fmt.Sprint(i%7), fmt.Sprintf("2017-01-%02dT10:%02d:00Z", day, i)))
		}
	}
	path := clitest.WriteFile(t, "history.ndjson", strings.Join(lines, "\n"))
	t.Setenv("FOOTFALL_CACHE", t.TempDir())

	replay := func(args ...string) ingest.ReplayResult {
		t.Helper()
		r := footfall(t, "", append([]string{"replay", path, "--node", addr, "-o", "json"}, args...)...)
		require.Equal(t, cli.ExitOK, r.code, r.err)
		var have ingest.ReplayResult
		require.NoError(t, json.Unmarshal([]byte(r.out), &have))
		return have
	}
	first := replay("--until", "2017-01-04")
	require.EqualValues(t, 80, first.Accepted)
	require.Equal(t, 4, first.Ticks)
	require.Equal(t, "driven", first.Clock)
	all := replay()
	require.EqualValues(t, 180, all.Accepted)
	require.EqualValues(t, 80, all.Repeated)
	require.Equal(t, 5, all.Ticks)
	again := replay("--then", "wall")
	require.EqualValues(t, 180, again.Repeated)
	require.Zero(t, again.Ticks)
	require.Contains(t, footfall(t, "", "cluster", "--node", addr).out, "clock wall")
	require.Contains(t, footfall(t, "", "replay", path, "--node", addr).out, "the node runs with 'clock: wall' and ends days itself")

	require.Equal(t, "4 shards, 7 customers, 180 events: equal\n", footfall(t, "", "verify", "--node", addr).out)
	r := footfall(t, "", "verify", "--data", dir)
	require.Equal(t, cli.ExitFailed, r.code, "a node runs on the data")
	stop()
	require.Equal(t, "4 shards, 7 customers, 180 events: equal\n", footfall(t, "", "verify", "--data", dir).out)
	r = footfall(t, "", "verify", "--data", dir, "--shard", "9")
	require.Equal(t, result{cli.ExitUsage, "", "footfall: --shard 9: this data has the shards 0 to 3 (see 'footfall verify --help')\n"}, r)
}

func TestReplayReportsRejectedEvents(t *testing.T) {
	addr, _ := clitest.StartNode(t, t.TempDir(), footfallv1.ClockMode_CLOCK_MODE_DRIVEN)
	t.Setenv("FOOTFALL_CACHE", t.TempDir())
	// The file's currency is EUR, the node's USD.
	path := clitest.WriteFile(t, "euro.ndjson", `{"event_id":"e","customer_id":"1","time":"2017-01-01T10:00:00Z","purchase":{"currency":"EUR","lines":[{"amount":"1"}]}}`+"\n"+clitest.ViewLine("v", "1", "2017-01-01T11:00:00Z"))
	r := footfall(t, "", "replay", path, "--node", addr, "--currency", "EUR")
	require.Equal(t, cli.ExitOK, r.code)
	require.Contains(t, r.out, "1 rejected: purchase.currency: must be empty or USD")
	require.Contains(t, r.err, "footfall: 1 event rejected, the first: event 1 (e): purchase.currency: ")
	require.Equal(t, cli.ExitFailed, footfall(t, "", "replay", path, "--node", addr, "--currency", "EUR", "--strict").code)
}
