package main

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"footfall/cmd/footfall/internal/cli"
	"footfall/cmd/footfall/internal/clitest"
	"footfall/deploy/local"
)

// The chart's scheduled backup dumps the database of a running cluster. Once the database is lost,
// its newest backup and the log together have every event, also later ones.
func TestScheduledBackup(t *testing.T) {
	local.SkipUnlessHeavy(t)
	broker := local.TestBroker(t, local.BrokerOptions{})
	postgres := local.TestPostgres(t, local.PostgresOptions{})
	logURL, err := broker.VHost(t.Context(), "shop")
	require.NoError(t, err)
	database := func(name string) (file, url string) {
		url, err := postgres.CreateDatabase(t.Context(), name)
		require.NoError(t, err)
		return clitest.WriteFile(t, name+".yaml", fmt.Sprintf("node: {name: n1, roles: shards}\nshards: 4\nclock: driven\nlog.url: %q\nstore.url: %q\ncheckpoint.interval: 100ms\n"+
			"http.listen: 127.0.0.1:0\ngrpc.listen: 127.0.0.1:0\ncluster.listen: 127.0.0.1:0\n", logURL, url)), url
	}
	publish := func(addr, day string, n int) {
		var lines []string
		for i := range n {
			lines = append(lines, clitest.ViewLine(fmt.Sprintf("%s-%d", day, i), fmt.Sprint(i), day+"T10:00:00Z"))
		}
		r := footfall(t, strings.Join(lines, "\n"), "publish", "-", "--wait", "--node", addr)
		require.Equal(t, cli.ExitOK, r.code, r.err)
	}

	dir, err := os.MkdirTemp("", "backup") //nolint:usetesting // the user postgres must reach it, and the path of a socket must be short
	require.NoError(t, err)
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	require.NoError(t, os.Chmod(dir, 0o777))
	script, err := os.ReadFile("../../deploy/helm/footfall/files/backup.sh")
	require.NoError(t, err)
	try := func(env ...string) (string, error) {
		t.Helper()
		args := []string{"bash", "-c", string(script)}
		if os.Geteuid() == 0 { // PostgreSQL refuses to run as root
			args = append([]string{"setpriv", "--reuid=postgres", "--regid=postgres", "--clear-groups"}, args...)
		}
		programs, err := filepath.Glob("/usr/lib/postgresql/*/bin")
		require.NoError(t, err)
		job := exec.CommandContext(t.Context(), args[0], args[1:]...)
		job.Dir = dir
		job.Env = append(env, "PATH="+strings.Join(programs, ":")+":"+os.Getenv("PATH"), "BACKUPS="+dir+"/backups", "SCRATCH="+dir, "KEEP=2")
		out, err := job.CombinedOutput()
		return string(out), err
	}
	run := func(env ...string) string {
		t.Helper()
		out, err := try(env...)
		require.NoError(t, err, out)
		return out
	}

	file, url := database("first")
	addr, stop := clusterNode(t, file)
	publish(addr, "2017-01-01", 40)
	out, err := try("FOOTFALL_STORE_URL=" + local.TestPgBouncer(t, postgres, nil).URL("first"))
	require.Error(t, err)
	require.Contains(t, out, "database 0 is behind a pooler")
	// The first host is down, and PostgreSQL's programs do not know the nodes' options.
	pooled := "FOOTFALL_STORE_URL=" + strings.NewReplacer("?", "?pool_max_conns=5&lock_timeout=5000&", "@", "@127.0.0.1:1,").Replace(url)
	require.Contains(t, run(pooled+", "+url), "database 1: ")
	require.Eventually(t, func() bool { return strings.Contains(run(pooled), "database 0: 40 customers\n") }, time.Minute, time.Second)
	for range 2 {
		// The names have seconds.
		last := time.Now().Unix()
		require.Eventually(t, func() bool { return time.Now().Unix() > last }, 5*time.Second, 10*time.Millisecond)
		run(pooled)
	}
	backups, err := os.ReadDir(filepath.Join(dir, "backups"))
	require.NoError(t, err)
	require.Len(t, backups, 2, "the oldest is deleted")
	publish(addr, "2017-01-02", 50)
	stop()

	file, url = database("second")
	name := backups[1].Name()
	require.Equal(t, "restored "+name+"\n", run("FOOTFALL_STORE_URL="+url, "RESTORE="+name))
	addr, _ = clusterNode(t, file)
	r := footfall(t, "", "verify", "--node", addr)
	require.Equal(t, "4 shards, 50 customers, 90 events: equal\n", r.out, r.err)
}
