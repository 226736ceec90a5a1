// Package telemetry observes the events that shards fold, for metrics and for operators. Each
// running shard has an [Observer], which is notified of every applied event. The package
// guarantees:
//
//  1. Its data are never stored and never affect the fold.
//  2. Its memory is bounded, whatever customers and departments appear.
//  3. An event costs some additions and no allocation.
//
// [Metrics] sums over the shards of the process. Its counters never decrease, whatever shards come
// and go.
package telemetry
