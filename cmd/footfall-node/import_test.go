package main

import (
	"fmt"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/johannesboyne/gofakes3"
	"github.com/johannesboyne/gofakes3/backend/s3mem"
	"github.com/stretchr/testify/require"

	"footfall/deploy/local"
)

// TestReportRightAfterImport runs the built commands. Each report has all imports before it,
// although the second follows the first within a minute.
func TestReportRightAfterImport(t *testing.T) {
	cli, node := local.Binary(t, "footfall"), local.Binary(t, "footfall-node")
	backend := s3mem.New()
	require.NoError(t, backend.CreateBucket("shop"))
	objects := httptest.NewServer(gofakes3.New(backend).Server())
	t.Cleanup(objects.Close)
	env := slices.DeleteFunc(os.Environ(), func(v string) bool { return strings.HasPrefix(v, "FOOTFALL_") })
	env = append(env, "AWS_ACCESS_KEY_ID=test", "AWS_SECRET_ACCESS_KEY=test", "AWS_EC2_METADATA_DISABLED=true")
	for name, location := range map[string]string{
		"folder": "auto", "object store": "s3://shop?region=us-east-1&use_path_style=true&endpoint=" + objects.URL,
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			n := local.TestNode(t, local.NodeOptions{
				Name: "n1", Settings: map[string]string{"node.roles": "shards", "warehouse.url": location},
				Command: func(file string) local.Command {
					return local.Command{Path: node, Args: []string{"--config", file}, Env: env, Dir: dir}
				},
			})
			require.NoError(t, n.Start(t.Context()))
			footfall := func(args ...string) string {
				cmd := exec.CommandContext(t.Context(), cli, append(args, "--node", n.GRPC)...)
				cmd.Dir, cmd.Env = dir, env
				out, err := cmd.CombinedOutput()
				require.NoError(t, err, "%s", out)
				return string(out)
			}
			for round, want := range []string{"2026-03,0,5,1,100.00,", "2026-03,0,10,1,200.00,"} {
				orders := []byte("order_id,customer_id,date,total\n")
				for i := range 10 {
					orders = fmt.Appendf(orders, "%d,c%d,2026-03-%02d,10.00\n", 10*round+i, 5*round+i%5, i+1)
				}
				require.NoError(t, os.WriteFile(filepath.Join(dir, "orders.csv"), orders, 0o600))
				footfall("import", "orders.csv", "--yes")
				require.Contains(t, footfall("report", "cohorts", "--date", "2026-03-10", "--output", "csv"), want)
			}
		})
	}
}
