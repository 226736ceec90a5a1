package main

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/procfs"
	"github.com/stretchr/testify/require"

	"footfall/deploy/local"
	"footfall/messages/footfallv1"
	"footfall/node/memory"
)

// TestNodeStaysWithinMemoryLimit runs the built node with the shipped models at its smallest limit,
// with more customers than fit.
func TestNodeStaysWithinMemoryLimit(t *testing.T) {
	local.SkipUnlessHeavy(t)
	const customers = 600_000
	limit := memory.Minimum(memory.Parts{Log: true, Store: true, Reports: true})
	cli, node, dir := local.Binary(t, "footfall"), local.Binary(t, "footfall-node"), t.TempDir()
	require.NoError(t, os.CopyFS(filepath.Join(dir, "models"), os.DirFS("../../models")))
	env := slices.DeleteFunc(os.Environ(), func(v string) bool { return strings.HasPrefix(v, "FOOTFALL_") })
	n := local.TestNode(t, local.NodeOptions{
		Name: "n1", Settings: map[string]string{
			"memory.limit": fmt.Sprint(limit), "limits.max_upload": "0", "clock": "driven", "models.url": "file:models",
		},
		Command: func(file string) local.Command {
			return local.Command{Path: node, Args: []string{"--config", file}, Env: env, Dir: dir}
		},
	})
	require.NoError(t, n.Start(t.Context()))
	process, err := procfs.NewProc(n.Process().Pid())
	require.NoError(t, err)
	deadline := time.Now().Add(10 * time.Minute)
	footfall := func(args ...string) string {
		for {
			cmd := exec.CommandContext(t.Context(), cli, append(args, "--node", n.GRPC)...)
			cmd.Dir, cmd.Env = dir, env
			out, err := cmd.CombinedOutput()
			if !strings.Contains(string(out), "the report is incomplete") || time.Now().After(deadline) {
				require.NoError(t, err, "%s", out)
				return string(out)
			}
		}
	}
	checkPeak := func(after string) {
		status, err := process.NewStatus()
		require.NoError(t, err)
		t.Logf("after %s: %d MiB, peak %d of %d", after, status.VmRSS>>20, status.VmHWM>>20, limit>>20)
		require.LessOrEqual(t, int64(status.VmHWM), limit, "peak memory after %s", after)
	}

	orders := []byte("order_id,customer_id,date,product_id,quantity,price\n")
	for i := range 3 * customers {
		orders = fmt.Appendf(orders, "o%d,c%d,2026-03-%02d,p%d,1,%d.50\n", i/3, i/3, 1+i/3%10, i%5000, 1+i%40)
	}
	require.NoError(t, os.WriteFile(filepath.Join(dir, "orders.csv"), orders, 0o600))
	footfall("import", "orders.csv", "--yes")
	checkPeak("the import")

	const day = "2026-03-10"
	_, err = n.Tick(t.Context(), &footfallv1.TickRequest{Date: day})
	require.NoError(t, err)
	require.Contains(t, footfall("report", "cohorts", "--date", day, "--output", "csv"), fmt.Sprint("2026-03,0,", customers, ","))
	footfall("report", "rfm", "--date", day)
	checkPeak("reports at the end of a day")

	footfall("erase", "c77", "--reason", "test")
	get := func(path string) string {
		request, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+n.HTTP+path, nil)
		require.NoError(t, err)
		response, err := http.DefaultClient.Do(request)
		require.NoError(t, err)
		defer response.Body.Close()
		body, err := io.ReadAll(response.Body)
		require.NoError(t, err)
		return string(body)
	}
	// The warehouse has the day's snapshot once all customers are scored.
	for ; !strings.Contains(get("/v1/warehouse/files"), "customers/"); <-time.After(time.Second) {
		require.True(t, time.Now().Before(deadline), "the warehouse has no snapshot of the customers")
	}
	checkPeak("an erase and the snapshot")
	require.Regexp(t, `footfall_shard_customers\{.*state="passivated"\} [1-9]`, get("/metrics"))
}
