// Package merge combines the responses of a cluster's members into one response. Its functions do
// no I/O, and take the responses by member name.
package merge

import (
	"slices"
)

// Missing returns the shards that are missing from both of two nodes' responses. It modifies a. b
// must be sorted.
func Missing(a, b []uint32) []uint32 {
	return slices.DeleteFunc(a, func(shard uint32) bool {
		_, ok := slices.BinarySearch(b, shard)
		return !ok
	})
}
