// Package storetest is the conformance suite of checkpoint stores. [Run] tests an implementation of
// store.CheckpointStore, and of store.LeaseStore if it is one, against everything that shards
// and nodes rely on.
package storetest
