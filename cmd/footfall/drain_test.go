package main

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"footfall/cmd/footfall/internal/cli"
	"footfall/cmd/footfall/internal/clitest"
	"footfall/messages/footfallv1"
)

// clusterToDrain returns a cluster of n1 and n2 with four shards, of which n2 owns two.
func clusterToDrain() *clitest.Fake {
	f := &clitest.Fake{
		Cluster: &footfallv1.Cluster{Name: "shop", Members: []*footfallv1.Member{
			{Name: "n1", State: "active", Roles: []string{"shards"}, MemoryBudget: 3 << 30}, {Name: "n2", State: "active", Roles: []string{"shards"}},
		}},
		Shards: &footfallv1.ListShardsResponse{},
	}
	for i, owner := range []string{"n1", "n2", "n1", "n2"} {
		f.Shards.Shards = append(f.Shards.Shards, &footfallv1.Shard{Shard: uint32(i), Owner: owner, State: "active", ResidentBytes: 1 << 30})
	}
	return f
}

func TestDrain(t *testing.T) {
	f := clusterToDrain()
	shards := f.Shards.GetShards()
	looked := 0
	f.OnListShards = func() {
		looked++
		switch looked {
		case 3:
			shards[1].Owner, shards[1].State = "n1", "recovering"
			shards[3].Owner = "n1"
		case 4:
			shards[1].State = "active"
		}
	}
	addr := clitest.Serve(t, f)
	r := footfall(t, "", "cluster", "drain", "n2", "--node", addr)
	require.Equal(t, cli.ExitOK, r.code, r.err)
	require.Equal(t, "footfall: warning: customers will not fit into memory, and queries get slower: n1 needs 4.0 GiB and has 3.0 GiB\n", r.err)
	clitest.Golden(t, "drain", r.out)
	require.Equal(t, 4, looked)

	r = footfall(t, "", "cluster", "drain", "n2", "--node", addr)
	require.Equal(t, result{cli.ExitOK, "cluster shop, n2: no shard had to move, and none comes until 'footfall cluster admit n2'\n", ""}, r, "the second time")
	r = footfall(t, "", "cluster", "admit", "n2", "--node", addr)
	require.Equal(t, result{cli.ExitOK, "cluster shop, n2: may own shards again; 'footfall cluster' shows when they have them\n", ""}, r)
	require.Equal(t, "active", f.Cluster.GetMembers()[1].GetState())
}

func TestDrainTakesTooLong(t *testing.T) {
	f := clusterToDrain()
	addr := clitest.Serve(t, f)
	r := footfall(t, "", "cluster", "drain", "n2", "--timeout", "200ms", "--node", addr)
	require.Equal(t, cli.ExitFailed, r.code)
	require.Contains(t, r.err, "after 200ms, 0 of 2 shards are active on other members; the drain continues: see 'footfall cluster shards'\n")
	r = footfall(t, "", "cluster", "drain", "n2", "--watch=false", "--node", addr)
	require.Equal(t, cli.ExitOK, r.code)
	require.Equal(t, "cluster shop, n2: the other members take over 2 shards; 'footfall cluster' shows when it is done. No shard returns until 'footfall cluster admit n2'\n", r.out)
}

func TestDrainOfUnknownMember(t *testing.T) {
	f := clusterToDrain()
	r := footfall(t, "", "cluster", "drain", "n2", "n3", "--node", clitest.Serve(t, f))
	require.Equal(t, cli.ExitFailed, r.code)
	require.Contains(t, r.err, `there is no member n3`)
	require.False(t, slices.ContainsFunc(f.Cluster.GetMembers(), func(m *footfallv1.Member) bool { return m.GetName() == "n3" }))
}
