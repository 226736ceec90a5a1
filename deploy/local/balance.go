package local

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"footfall/client"
	"footfall/messages/footfallv1"
)

// Owners returns the name of each shard's owner. It returns an error unless the cluster has exactly
// this number of active members and no others that run, except drained ones, all shards are active,
// and each active member owns its share of them.
func Owners(ctx context.Context, c *client.Client, members int) (owners []string, err error) {
	cluster, err := c.GetCluster(ctx, &footfallv1.GetClusterRequest{})
	if err != nil {
		return nil, err
	}
	out := []string{"drained", "disconnected", "stopped", "missing"}
	running := slices.DeleteFunc(cluster.GetMembers(), func(m *footfallv1.Member) bool { return slices.Contains(out, m.GetState()) })
	if got := len(running); got != members {
		return nil, fmt.Errorf("the cluster has %d members, not %d", got, members)
	}
	list, err := c.ListShards(ctx, &footfallv1.ListShardsRequest{})
	if err != nil {
		return nil, err
	}
	owners, count := make([]string, len(list.GetShards())), map[string]int{}
	for _, s := range list.GetShards() {
		if s.GetState() != "active" {
			return nil, fmt.Errorf("shard %d is %s", s.GetShard(), s.GetState())
		}
		owners[s.GetShard()] = s.GetOwner()
		count[s.GetOwner()]++
	}
	share := (len(owners) + members - 1) / members
	for _, m := range running {
		if n := count[m.GetName()]; m.GetState() != "active" || n == 0 || n > share {
			return nil, fmt.Errorf("%s is %s and has %d of %d shards", m.GetName(), m.GetState(), n, len(owners))
		}
	}
	return owners, nil
}

// AwaitBalance waits until Owners returns the same owners twice in a row, and returns them.
func AwaitBalance(ctx context.Context, c *client.Client, members int) (owners []string, err error) {
	err = Await(ctx, func(ctx context.Context) error {
		before := owners
		if owners, err = Owners(ctx, c, members); err == nil && !slices.Equal(before, owners) {
			err = errors.New("shards still move")
		}
		return err
	})
	return owners, err
}

// AwaitBalance calls [AwaitBalance] with the node's client.
func (n *Node) AwaitBalance(ctx context.Context, members int) (owners []string, err error) {
	return AwaitBalance(ctx, n.Client, members)
}
