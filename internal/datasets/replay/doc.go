// Package replay replays a history of events into a node. [Run] publishes it day by day, and ends
// each day on the node's clock after all its events are acknowledged.
//
// Shards recognize duplicates by producer and sequence number, so an interrupted replay continues
// when it is started again.
package replay
