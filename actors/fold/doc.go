// Package fold is the deterministic part of a shard. A [Fold] takes the records of a shard's log
// one by one and applies their events to customers. It reads no clock and does no I/O, so the same
// records always produce the same bytes.
//
// The fold does not hold the customers itself; it reaches them through [Customers]. The shard actor
// implements that interface with its resident customers, [Replay] with a map.
//
// The package also defines how a customer is stored ([Value]): the folded record together with the
// scores and memberships that were derived from it.
package fold
