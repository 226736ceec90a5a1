package main

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"footfall/client"
	"footfall/cmd/footfall/internal/ingest"
	"footfall/deploy/local"
	"footfall/internal/imports"
	"footfall/messages/footfallv1"
)

// After kill -9 of the command, the node or both, during an import or an undo, the same command
// gives every customer exactly the orders of the file.
func TestImportSurvivesKill(t *testing.T) {
	local.SkipUnlessHeavy(t)
	command, nodeBinary, dir := local.Binary(t, "footfall"), local.Binary(t, "footfall-node"), t.TempDir()
	n := local.TestNode(t, local.NodeOptions{
		Name: "n1", Settings: map[string]string{"node.roles": "shards"},
		Command: func(file string) local.Command {
			return local.Command{Path: nodeBinary, Args: []string{"--config", file}, Dir: dir}
		},
	})
	require.NoError(t, n.Start(t.Context()))
	c, err := client.Dial(n.GRPC, client.Options{})
	require.NoError(t, err)
	defer func() { require.NoError(t, c.Close()) }()

	// The second export moves, refunds and withdraws orders of the first.
	require.NoError(t, os.WriteFile(filepath.Join(dir, "books.yaml"), []byte(booksMapping), 0o600))
	export := func(name string, changed bool) map[string]int64 {
		text, spend := &strings.Builder{}, map[string]int64{}
		text.WriteString("order,customer,time,total,refunded,state,store\n")
		for number := range 40_000 {
			customer, total, refunded, state := fmt.Sprint("c", number%5_000), int64(10+number%90), int64(number%3), "paid"
			switch {
			case changed && number%7 == 0:
				customer += "-new"
			case changed && number%7 == 1:
				refunded = int64(number % 5)
			case changed && number%7 == 2:
				state = "expired"
			}
			at := time.Date(2025, 1, 1, 0, 10*number, 0, 0, time.UTC)
			fmt.Fprintf(text, "%d,%s,%s,%d,%d,%s,\n", number, customer, at.Format(time.DateTime), total, refunded, state)
			if state == "paid" {
				spend[customer] += (total - refunded) * 10_000
			}
		}
		require.NoError(t, os.WriteFile(filepath.Join(dir, name), []byte(text.String()), 0o600))
		return spend
	}
	first, second := export("first.csv", false), export("second.csv", true)

	start := func(args ...string) *exec.Cmd {
		cmd := exec.CommandContext(t.Context(), command, append(args, "--yes", "--node", n.GRPC, "-o", "json")...)
		cmd.Dir, cmd.Stderr = dir, t.Output()
		return cmd
	}
	// interrupted kills a command three times while the list shows it at work, then lets it finish.
	kills := map[string]int{}
	interrupted := func(state string, args ...string) []byte {
		for round := range 3 {
			before, cmd := time.Now(), start(args...)
			require.NoError(t, cmd.Start())
			running, ended := context.WithCancel(t.Context())
			go func() { _ = cmd.Wait(); ended() }()
			require.Eventually(t, func() bool {
				return running.Err() != nil || hasImportSince(running, c, state, before)
			}, 2*time.Minute, 5*time.Millisecond)
			time.Sleep(rand.N(100 * time.Millisecond)) //nolint:forbidigo // the kill comes at a random moment
			if running.Err() == nil {
				kills[state]++
			}
			if round > 0 {
				require.NoError(t, n.Kill())
			}
			if round < 2 {
				_ = cmd.Process.Kill() // it may have ended
			}
			if round > 0 {
				require.NoError(t, n.Start(t.Context()))
			}
			<-running.Done()
		}
		out, err := start(args...).Output()
		require.NoError(t, err, "%s", out)
		return out
	}
	var results [2]ingest.ImportResult
	for i, file := range []string{"first.csv", "second.csv"} {
		require.NoError(t, json.Unmarshal(interrupted("running", "import", file, "--map", "books.yaml"), &results[i]))
		require.Equal(t, "0.00", results[i].Closing.Total.Difference)
		require.Equal(t, []map[string]int64{first, second}[i], scanSpend(t, c))
	}
	interrupted("undoing", "imports", "undo", results[1].ID)
	require.Equal(t, first, scanSpend(t, c))
	interrupted("undoing", "imports", "undo", results[0].ID)
	require.Empty(t, scanSpend(t, c))
	t.Log("kills:", kills)
	require.Len(t, kills, 2, "both an import and an undo must have been interrupted")
	list, err := imports.List(t.Context(), c)
	require.NoError(t, err)
	require.Len(t, list, 2, "a repeated command continues its import")
}

// hasImportSince reports whether an import has been put into a state after a time.
func hasImportSince(ctx context.Context, c *client.Client, state string, since time.Time) bool {
	list, _ := c.ListImports(ctx, &footfallv1.ListImportsRequest{}) // the node may be starting
	for _, e := range list.GetImports() {
		if strings.HasSuffix(e.GetState().String(), strings.ToUpper(state)) && e.GetUpdated().AsTime().After(since) {
			return true
		}
	}
	return false
}

// scanSpend returns each customer's orders less refunds. A held refund fails the test.
func scanSpend(t *testing.T, c *client.Client) map[string]int64 {
	t.Helper()
	cluster, err := c.GetCluster(t.Context(), &footfallv1.GetClusterRequest{})
	require.NoError(t, err)
	spend := map[string]int64{}
	for shard := range cluster.GetShards() {
		stream, err := c.ScanOrders(t.Context(), &footfallv1.ScanOrdersRequest{Shard: shard})
		for err == nil {
			var part *footfallv1.ScanOrdersResponse
			part, err = stream.Recv()
			for _, customer := range part.GetCustomers() {
				for _, o := range customer.GetOrders() {
					if require.Zero(t, o.GetHeld()); !o.GetRefund() && !o.GetVoided() {
						spend[customer.GetCustomerId()] += o.GetAmount() - o.GetRefunded()
					}
				}
			}
		}
		require.ErrorIs(t, err, io.EOF)
	}
	return spend
}
