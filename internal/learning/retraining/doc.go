// Package retraining keeps the models of a cluster up to date automatically. Its main type is
// [Service], which runs on the owner of shard 0:
//
//	enough history, findings of package monitor, a quarter gone by, an operator
//	      └─► request ─► RabbitMQ ─► worker: trains, compares ─► published ─► canary ─► outcomes ─► promoted or rolled back
//	                                                         └─► rejected
//
// Requests, results and canaries are in one document of the store, so the next owner can resume.
//
// Guarantees:
//
//  1. A request is decided once, whichever node owns the shard. RabbitMQ may get its message twice,
//     with the same ID.
//  2. All days are days of the log. While they go by in seconds, as in an import, nothing is
//     decided.
//  3. A canary is judged by the same customers' outcomes after both versions had scored them.
package retraining
