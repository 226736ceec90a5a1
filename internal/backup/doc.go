// Package backup copies the state of all shards to a new log and store: through a file ([Archive]),
// or into twice as many shards ([Split]). No node may use either side meanwhile. Its main functions
// are [Write], which copies, and [Compare], which reads both sides and proves that they are equal.
// They guarantee:
//
//  1. The source is not changed.
//  2. Every customer arrives with the same folded state, byte for byte, and no other customer does.
//  3. Messages of the old log are not copied. The new log of a shard begins with one control
//     message, which names the shard's clock. The checkpoint and the base snapshot follow it, so a
//     replay of the shard begins with them.
//  4. A node cannot serve an incomplete shard: its checkpoint is ahead of its log, which stops the
//     shard with log_regressed.
//  5. After a crash at any point, another Write continues with the incomplete shards.
package backup
