// Package cluster decides which node owns which shard, and moves shards between nodes. Its main
// type is [Members]: this node as a member of a cluster.
//
//	[Membership]  gossip: which members are running
//	[Place]       which member should own each shard: a pure function of their names
//	[Ownership]   desired against actual ownership: a pure state machine
//	[Reconciler]  the loop that feeds the state machine with events and carries out its commands
//
// Guarantees:
//
//   - Gossip is only a hint. Two nodes may believe that they own a shard; the store grants it to
//     one, and only after it was released or the lease of its owner has ended.
//   - Shards move only when the set of members changes, and then few do. A member that is away for
//     a while keeps its place, so that the same shards return to it.
//   - A member that cannot reach the log hands its shards over, but only to members that can.
//   - An owner answers only within its lease, and after a lapse only once the store has confirmed
//     that no other node has taken the shard.
//   - Gossip and lease continue while shards are handed over, so that the remaining shards are
//     served.
package cluster
