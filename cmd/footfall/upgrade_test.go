package main

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// A node of this version continues with the upgraded data of version 0.1.0, and its state matches the log, also after more events.
func TestUpgrade(t *testing.T) {
	dir := unpackOldData(t)
	config := filepath.Join(dir, "node.yaml")
	require.NoError(t, os.WriteFile(config, fmt.Appendf(nil, "node: {name: n1, roles: shards}\nshards: 4\ntimezone: America/New_York\nclock: driven\n"+
		"log.url: \"pebble:%[1]s/log\"\nstore.url: \"pebble:%[1]s/store\"\nmodels.url: \"file:%[1]s/models\"\nhttp.listen: 127.0.0.1:0\ngrpc.listen: 127.0.0.1:0\n", dir), 0o600))
	command := func(args ...string) result { return footfall(t, "", append([]string{"upgrade"}, args...)...) }

	require.Equal(t, exitUsage, command().code)
	require.Equal(t, exitUsage, command("--data", dir, "--back", "--commit").code)
	require.Contains(t, command("--data", dir+"/log").err, "log/store does not exist: name the data folder of a node")
	require.Contains(t, command("--data", dir, "--commit").err, "run 'footfall upgrade' without --commit first")
	require.Contains(t, footfall(t, "", "verify", "--data", dir).err, "stop all nodes and run 'footfall upgrade'")

	r := command("--data", dir)
	require.Equal(t, exitOK, r.code, r.err)
	require.Regexp(t, `^upgrade 31 customers in 4 shards: takes about \d+ m?s and [\d.]+ KiB of disk space; [\d.]+ .iB are free\n$`, r.err)
	require.Regexp(t, `^4 shards, 30 customers in [\d.]+ s: start the nodes of this version; `, r.out)
	require.Contains(t, command("--data", dir).out, "the state already has fold version 2; the old state of 2026-03-01 is kept")
	const equal = "4 shards, 30 customers, %d events: equal\n"
	require.Equal(t, fmt.Sprintf(equal, 937), footfall(t, "", "verify", "--data", dir).out)

	r = command("--config", config, "--back")
	require.Equal(t, "the state has fold version 1 again: start the nodes of the old version\n", r.out, r.err)
	require.Equal(t, exitOK, command("--config", config).code)
	addr, stop := clusterNode(t, config)
	require.Contains(t, command("--data", dir, "--back").err, "is in use by another node: stop that node first")
	r = footfall(t, viewLine("new", "profile", "2017-08-28T15:00:00Z"), "publish", "-", "--node", addr)
	require.Equal(t, exitOK, r.code, r.err)
	r = footfall(t, "", "customer", "profile", "--wait-for", "new", "--node", addr, "-o", "json")
	require.Contains(t, r.out, `"city": "Köln"`, r.err)
	require.Equal(t, fmt.Sprintf(equal, 938), footfall(t, "", "verify", "--node", addr).out)
	stop()

	require.Equal(t, fmt.Sprintf(equal, 938), footfall(t, "", "verify", "--data", dir).out)

	// By the clock of the node, the upgrade was more than 7 days ago.
	require.Eventually(t, func() bool {
		_, stop := clusterNode(t, config)
		stop()
		return command("--data", dir).out == "the state already has fold version 2\n"
	}, time.Minute, time.Millisecond)
	require.Contains(t, command("--data", dir, "--back").err, "restore a backup from before it")

	dir = unpackOldData(t)
	require.Equal(t, exitOK, command("--data", dir).code)
	require.Equal(t, "deleted the old state\n", command("--data", dir, "--commit").out)
	require.Equal(t, "there is no old state any more\n", command("--data", dir, "--commit").out)
}

// unpackOldData returns a folder with the data of a node of version 0.1.0.
func unpackOldData(t *testing.T) (dir string) {
	t.Helper()
	dir = t.TempDir()
	out, err := exec.CommandContext(t.Context(), "tar", "-xzf", "../../internal/backup/testdata/version-1.tar.gz", "-C", dir).CombinedOutput()
	require.NoError(t, err, string(out))
	return dir
}
