package main

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"footfall/cmd/footfall/internal/cli"
	"footfall/cmd/footfall/internal/clitest"
	"footfall/cmd/footfall/internal/ingest"
	"footfall/cmd/footfall/internal/offline"
	"footfall/messages/footfallv1"
)

// A restored backup and a resharded copy both continue where the old node stopped.
func TestBackupRestoreReshard(t *testing.T) {
	dir := t.TempDir()
	old, file := filepath.Join(dir, "old"), filepath.Join(dir, "monday.footfall")
	addr, stop := clitest.StartNode(t, old, footfallv1.ClockMode_CLOCK_MODE_DRIVEN)
	var lines []string
	for day := 1; day <= 9; day++ {
		for i := range 30 {
			lines = append(lines, clitest.ViewLine(fmt.Sprintf("e-%d-%d", day, i), fmt.Sprint(i%23), fmt.Sprintf("2017-01-%02dT10:%02d:00Z", day, i)))
		}
	}
	path := clitest.WriteFile(t, "history.ndjson", strings.Join(lines, "\n"))
	t.Setenv("FOOTFALL_CACHE", t.TempDir())
	replay := func(addr string) ingest.ReplayResult {
		t.Helper()
		r := footfall(t, "", "replay", path, "--node", addr, "-o", "json")
		require.Equal(t, cli.ExitOK, r.code, r.err)
		var have ingest.ReplayResult
		require.NoError(t, json.Unmarshal([]byte(r.out), &have))
		return have
	}
	require.EqualValues(t, 270, replay(addr).Accepted)
	customer := func(addr, id string) map[string]any {
		t.Helper()
		r := footfall(t, "", "customer", id, "--node", addr, "-o", "json")
		require.Equal(t, cli.ExitOK, r.code, r.err)
		var have map[string]any
		require.NoError(t, json.Unmarshal([]byte(r.out), &have))
		// The shard and the offset may differ on another node.
		delete(have, "shard")
		delete(have["as_of"].(map[string]any), "offset")
		return have
	}
	for _, body := range []string{"sku,name\n1,Tea\n2,Mug\n", "sku,brand\n2,Acme\n"} {
		require.Equal(t, cli.ExitOK, footfall(t, "", "import", clitest.WriteFile(t, "products.csv", body), "--yes", "--node", addr).code)
	}
	products := footfall(t, "", "products", "--node", addr).out
	require.Regexp(t, `2 +Mug +Acme`, products)
	before := map[string]map[string]any{}
	for i := range 23 {
		before[fmt.Sprint(i)] = customer(addr, fmt.Sprint(i))
	}

	require.Equal(t, cli.ExitFailed, footfall(t, "", "backup", file, "--data", old).code, "a node runs on the data")
	require.NoFileExists(t, file)
	stop()

	r := footfall(t, "", "backup", file, "--data", old)
	require.Equal(t, cli.ExitOK, r.code, r.err)
	require.Regexp(t, `^4 shards, 23 customers in [\d.]+ s: `, r.out)

	continues := func(name string, shards int) {
		t.Helper()
		data := filepath.Join(dir, name)
		require.Equal(t, fmt.Sprintf("%d shards, 23 customers, 270 events: equal\n", shards), footfall(t, "", "verify", "--data", data).out)
		addr, stop := clitest.StartNode(t, data, footfallv1.ClockMode_CLOCK_MODE_DRIVEN, shards)
		defer stop()
		for id, want := range before {
			require.Equal(t, want, customer(addr, id))
		}
		require.Equal(t, products, footfall(t, "", "products", "--node", addr).out)
		require.Equal(t, "Deleted 1 of 1 product; the catalogue has 1.\n", footfall(t, "", "products", "delete", "1", "--node", addr).out)
		// The node knows the old events, and accepts new ones.
		require.EqualValues(t, 270, replay(addr).Repeated)
		r := footfall(t, clitest.ViewLine("new", "7", "2017-01-10T10:00:00Z"), "publish", "-", "--node", addr)
		require.Equal(t, cli.ExitOK, r.code, r.err)
		require.Eventually(t, func() bool {
			return strings.Contains(footfall(t, "", "customer", "7", "--node", addr, "-o", "json").out, `"last_event_time": "2017-01-10`)
		}, time.Minute, 10*time.Millisecond)
		require.Contains(t, footfall(t, "", "verify", "--node", addr).out, fmt.Sprintf("%d shards, 23 customers, ", shards))
	}
	restored := filepath.Join(dir, "restored")
	r = footfall(t, "", "restore", file, "--data", restored, "-o", "json")
	require.Equal(t, cli.ExitOK, r.code, r.err)
	var sum offline.CopyResult
	require.NoError(t, json.Unmarshal([]byte(r.out), &sum))
	require.Equal(t, offline.CopyResult{Shards: 4, Customers: 23, Seconds: sum.Seconds}, sum)
	continues("restored", 4)

	r = footfall(t, "", "cluster", "reshard", "--data", old, "--into", filepath.Join(dir, "doubled"))
	require.Equal(t, cli.ExitOK, r.code, r.err)
	require.Contains(t, r.out, "verified against the old 4 shards; now set shards: 8 in the configuration")
	continues("doubled", 8)
	require.Contains(t, footfall(t, "", "verify", "--data", old).out, "4 shards, 23 customers, ", "the old data is unchanged")

	// Reshard the resharded data again.
	r = footfall(t, "", "cluster", "reshard", "--data", filepath.Join(dir, "doubled"), "--into", filepath.Join(dir, "again"))
	require.Equal(t, cli.ExitOK, r.code, r.err)
	require.Equal(t, "16 shards, 23 customers, 271 events: equal\n", footfall(t, "", "verify", "--data", filepath.Join(dir, "again")).out)
}

func TestBackupRejectsWrongUsage(t *testing.T) {
	dir := t.TempDir()
	there := filepath.Join(dir, "there")
	require.NoError(t, os.Mkdir(there, 0o750))
	nonsense := clitest.WriteFile(t, "nonsense", "hello")
	for _, tt := range []struct {
		args string
		code int
		want string
	}{
		{"backup", cli.ExitUsage, "FILE is missing"},
		{"backup f", cli.ExitUsage, "set either --data or --config"},
		{"backup f --data x --config y", cli.ExitUsage, "config"},
		{"backup f --data no/such", cli.ExitFailed, "is not the data folder of a node"},
		{"backup f --data x --no-log", cli.ExitUsage, "--no-log needs --config"},
		{"restore no-such --data " + dir + "/x", cli.ExitFailed, "no such file"},
		{"restore " + nonsense + " --data " + dir + "/x", cli.ExitFailed, "the backup cannot be read: 'footfall backup' did not write this file"},
		{"cluster reshard --data no/such --into x", cli.ExitFailed, "is not the data folder of a node"},
		{"cluster reshard --data x", cli.ExitUsage, "set either --into or --into-config"},
	} {
		r := footfall(t, "", strings.Fields(tt.args)...)
		require.Equal(t, tt.code, r.code, "%s: %s", tt.args, r.err)
		require.Contains(t, r.err, tt.want, tt.args)
	}
	require.NoDirExists(t, filepath.Join(dir, "x"))
}
