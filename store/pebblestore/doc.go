// Package pebblestore keeps the checkpoints of all shards of one node in one Pebble database. Its
// main type is [Store], which guarantees:
//
//  1. A checkpoint is written whole and durably, or not at all. So are the transitions of a shard.
//  2. Only the shard's current epoch can write or read. Other epochs get *messages.StaleEpochError,
//     and epochs only grow. The epoch is checked and the write ordered under one lock, the shard's
//     mutex.
//  3. A value that is read is the one that was written under that key, else the error is
//     *messages.CorruptError.
//  4. The number and size of dead letters are bounded. The store drops the oldest and counts them.
//     A dead letter that was dropped or removed does not come back.
//  5. A base snapshot is a copy of a whole checkpoint. A new one replaces the old one in one step.
//  6. A full or damaged disk refuses writes with *messages.UnavailableError and loses nothing that
//     was written before.
//
// The store never returns *messages.StoreRegressedError. It locks its directory, so its data can be
// replaced by an older copy only while it is closed, and the next owner then loads that copy.
//
// # Layout
//
// Keys begin with a region (1 byte), the shard (2 bytes, big endian) and a kind (1 byte). The
// regions keep customers, customers of base snapshots, transitions with deliveries, and the rest
// apart. The kinds are:
//
//	0x01                         owner: epoch (8 bytes) and name
//	0x04 offset (8) index (4)    footfall.v1.DeadLetter
//	0x05                         see deadCounts
//	0x12                         footfall.v1.CheckpointMeta
//	0x13 customer ID             the customer's value
//	0x17                         base snapshot: generation (8) and footfall.v1.CheckpointMeta
//	0x18 generation (8) ID       a customer of the base snapshot
//	0x19 sequence (8)            footfall.v1.Transition
//	0x1a destination             footfall.v1.Delivery
//	0x1b Unix ms (8) ID          a due time of a customer, without a value
//	0x1c name                    a value of the shard
//
// The kinds 0x12 to 0x18 are the folded state.
//
// A CRC-32C of key and value precedes every value.
package pebblestore
