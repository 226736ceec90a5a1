// Package actors hosts the customers of a node. A [Host] runs one actor per shard, and each shard
// folds the events of its log into the records of its customers. protocol.go lists the messages of
// that actor.
//
//	log ─► inbox ─► fold ─► residents ─► checkpoint ─► store
//	                           │ changed customers
//	                           ▼
//	                        pipeline: features ─► model scores
//
// The package guarantees:
//
//  1. Every event of the log is folded exactly once and in order, despite crashes: the state is a
//     function of the log (see package fold).
//  2. Every write to the store names the epoch under which the shard was acquired.
//  3. Folding never waits for scores, and a mailbox never waits for log, store or models.
//  4. Memory is bounded: customers that do not fit the budget are passivated.
//
// It uses the log and the store through the interfaces of package store and the models through
// [Scorer], and reads no clock but Config.Now.
package actors
