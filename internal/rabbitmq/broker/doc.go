// Package broker wires a node's parts on RabbitMQ together. Its main type is [Broker]:
// connections, topology, the log on streams, the bridge for publishers that do not know shards, and
// the queue of dead letters. It promises:
//
//  1. The topology is declared again after every reconnect. Until that has succeeded, Err of the
//     log names the missing part.
//  2. A dead letter of a shard leaves the store only after it is in the queue ([DeadLetterRelay]).
//  3. A broker that is away or lacks replicas is reported ([Broker.WatchReplicas]).
package broker
