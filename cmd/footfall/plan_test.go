package main

import (
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"footfall/cluster"
	"footfall/cmd/footfall/internal/cli"
	"footfall/cmd/footfall/internal/clitest"
	"footfall/messages/footfallv1"
)

// planned returns a cluster with three members and sixteen shards, each on the member that
// placement chooses.
func planned() *clitest.Fake {
	f := &clitest.Fake{Cluster: &footfallv1.Cluster{Shards: 16, Timezone: "UTC"}, Shards: &footfallv1.ListShardsResponse{}}
	names := []string{"n1", "n2", "n3"}
	for _, name := range names {
		f.Cluster.Members = append(f.Cluster.Members, &footfallv1.Member{Name: name, State: "active", Roles: []string{"shards"}})
	}
	f.Cluster.Members = append(f.Cluster.Members, &footfallv1.Member{Name: "gpu1", State: "active", Roles: []string{"inference"}})
	for s, owner := range cluster.Place(16, names, nil) {
		f.Shards.Shards = append(f.Shards.Shards, &footfallv1.Shard{
			Shard: uint32(s), Owner: owner, State: "active", Epoch: uint64(3 + s), Customers: 1000, ResidentBytes: 1 << 20, Rate: 10, TookOverSeconds: .05,
		})
	}
	return f
}

// A saved plan is compared with the cluster before and after scaling.
func TestPlan(t *testing.T) {
	f := planned()
	addr := clitest.Serve(t, f)
	file := filepath.Join(t.TempDir(), "plan.json")
	r := footfall(t, "", "cluster", "plan", "--members", "4", "--save", file, "--node", addr)
	require.Equal(t, cli.ExitOK, r.code, r.err)
	clitest.Golden(t, "plan", r.out)

	r = footfall(t, "", "cluster", "plan", "--compare", file, "--node", addr)
	require.Equal(t, cli.ExitOK, r.code, r.err)
	require.Contains(t, r.out, "the cluster does not match the plan: ")

	// The new member takes over its shards.
	for s, owner := range cluster.Place(16, []string{"n1", "n2", "n3", "n4"}, nil) {
		if shard := f.Shards.Shards[s]; shard.Owner != owner {
			shard.Owner, shard.TookOverSeconds = owner, .081
			shard.Epoch++
		}
	}
	r = footfall(t, "", "cluster", "plan", "--compare", file, "--node", addr)
	require.Equal(t, cli.ExitOK, r.code, r.err)
	clitest.Golden(t, "plan-outcome", r.out)
	r = footfall(t, "", "cluster", "plan", "--members", "4", "--with", "n4", "--watch", "--node", addr)
	require.Equal(t, cli.ExitOK, r.code, r.err)
	require.Contains(t, r.out, "the cluster matches the plan: 0 hand-overs for 0 planned moves")

	r = footfall(t, "", "cluster", "plan", "--members", "5", "--watch", "--timeout", "1ms", "--node", addr)
	require.Equal(t, cli.ExitFailed, r.code)
	require.Contains(t, r.err, "the cluster does not match the plan after 1ms")
}

// More members than shards are rejected at once.
func TestPlanOfTooManyMembers(t *testing.T) {
	addr := clitest.Serve(t, planned())
	r := footfall(t, "", "cluster", "plan", "--members", "2000000000", "--node", addr)
	require.Equal(t, result{cli.ExitFailed, "", "footfall: 2000000000 members are too many for 16 shards: some would own none; 'footfall rebuild --shards' changes their number\n"}, r)
	r = footfall(t, "", "cluster", "plan", "--members", "-1", "--node", addr)
	require.Equal(t, result{cli.ExitUsage, "", "footfall: --members -1: use 1 or more (see 'footfall cluster plan --help')\n"}, r)
}
