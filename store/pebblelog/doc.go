// Package pebblelog keeps the logs of all shards of one node in one Pebble database. Its main type
// is [Log], which guarantees:
//
//  1. Append returns after its records are on disk, with consecutive offsets. Concurrent appends
//     share one sync of the disk.
//  2. A reader gets records in order, only once they are durable, and each with the bytes that were
//     written; anything else is an error.
//  3. Offsets are never reused: the log keeps its first and next offset even when all records are
//     trimmed.
//  4. A reader opened at a log position continues the same log that the position was taken from.
//  5. A full or damaged disk refuses appends with *messages.UnavailableError and loses nothing that
//     was appended before.
//
// # Layout
//
//	key    shard (2 bytes) 0x01 offset (8 bytes)     big endian
//	value  header (24 bytes, see header) body        the body compressed with S2 where that saves an eighth
//
//	key    shard (2 bytes) 0x00                      the trim point: where the shard's log begins
//	value  first (8 bytes) sum of first-1 (4 bytes)
//
// Keys only grow within a shard, and Pebble moves bodies to blob files when it flushes. Compactions
// rewrite keys but not bodies, so each body is written twice: to Pebble's log and to a blob file.
package pebblelog
