// Package replay publishes events to a node over gRPC. [Publisher] sends them in batches and retries while the node is
// unavailable. [Run] replays a whole history, day by day, and ends each day on the node's clock.
//
// Both keep these guarantees through errors and restarts:
//
//  1. The events of a shard arrive in order. The next batch is sent only after the previous one is acknowledged: a shard
//     ignores sequence numbers up to the highest that it has seen from a producer, so it would drop the events of a batch
//     that another one has overtaken.
//  2. An event is applied once. A batch without an answer is sent again as a whole, and shards recognize duplicates by
//     producer and sequence. So an interrupted replay continues when it is started again.
//  3. A day ends only after all its events are acknowledged.
package replay
