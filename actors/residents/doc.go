// Package residents holds the customers of a shard that are in memory.
//
// A million records as separate objects would keep the garbage collector busy, so a [Table] packs
// them into large byte slices without pointers. Each customer is a [Cell] and is addressed by a
// slot number.
package residents
