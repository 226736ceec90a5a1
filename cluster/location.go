package cluster

import (
	"fmt"
	"slices"
	"strings"

	"footfall/messages"
)

// Location is where a shard is served.
type Location struct {
	Shard int
	// State is the shard's state on this node.
	State messages.ShardState
	// Here is set if this node currently serves the shard as its owner.
	Here bool
	// Leaving is set if the shard is being handed over, and no other node can have it yet. This
	// node may answer until the shard has stopped.
	Leaving bool
	// Coming is set if this node will serve the shard soon. Callers should wait, within their
	// deadline.
	Coming bool
	// Owner is the member that has the shard or will have it soon; Address is where its gRPC API
	// listens.
	Owner, Address string
}

// Err returns nil if the shard is here, else *NotOwnerError.
func (l Location) Err() error {
	if l.Here {
		return nil
	}
	return &NotOwnerError{Shard: l.Shard, Owner: l.Owner, Address: l.Address}
}

// NotOwnerError reports that this node does not answer for a shard, and which one might.
type NotOwnerError struct {
	Shard int
	// Owner and Address are empty if no owner is known.
	Owner, Address string
	// Why is the reason why a node does not serve a shard that it owns.
	Why string
}

func (e *NotOwnerError) Error() string {
	if e.Owner == "" {
		return fmt.Sprintf("not_owner: shard %d has no known owner", e.Shard)
	}
	return fmt.Sprintf("not_owner: shard %d is with %s at %s", e.Shard, e.Owner, e.Address)
}

// formatShards writes shard numbers as ranges: "0-3,7".
func formatShards(shards []int) string {
	if len(shards) == 0 {
		return "-"
	}
	shards = slices.Sorted(slices.Values(shards))
	var b strings.Builder
	for i := 0; i < len(shards); {
		j := i
		for j+1 < len(shards) && shards[j+1] == shards[j]+1 {
			j++
		}
		if i > 0 {
			b.WriteByte(',')
		}
		fmt.Fprint(&b, shards[i])
		if j > i {
			fmt.Fprintf(&b, "-%d", shards[j])
		}
		i = j + 1
	}
	return b.String()
}
