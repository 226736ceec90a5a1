// Package node wires the parts of Footfall together in one process: log, store, shards, models and
// API. Its main type is [Node]. Guarantees:
//
//  1. [New] returns a node whose ports, log and store are open, or closes everything and returns an
//     error with a remedy.
//  2. A node is ready while it serves all its shards, its disks accept writes and its models are
//     loaded (see [Node.Ready]). It reports that it is not ready before it stops answering.
//  3. [Node.Run] shuts the parts down in a fixed order, within the drain timeout, and writes a
//     checkpoint of every shard. A kill -9 loses no accepted event either, but the next start takes
//     longer.
//
// The package links neither TensorFlow nor DuckDB: the caller passes both in [Options].
package node
