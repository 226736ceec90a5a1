// Package rebuild makes a new log, store and warehouse from an old warehouse and whatever is left of
// its log, for any number of shards. [Run] takes these steps, and records each one in the new store,
// so that it can continue after a crash:
//
//	read      warehouse + rest of the old log ─► temporary file, sorted by ID      read.go
//	log       person by person ─► histories in the new logs                        people.go, log.go
//	copy      documents, dead letters, unsharded events                            rebuild.go
//	fold      the ordinary shards and warehouse writer ─► store, warehouse         fold.go
//	check     orders and spend of store and new warehouse against the old one      fold.go
//
// It guarantees:
//
//  1. The source is not changed.
//  2. Each ID gets its events and relays in the order in which the old log had them, so merges,
//     refusals and corrections are as before. Customers are folded again, never copied.
//  3. A relay that was sent but has not arrived is delivered once.
//  4. No node starts on a target until the check has passed: see [CheckComplete].
//
// [CopyCheckpoints] is the alternative without a complete warehouse.
package rebuild
