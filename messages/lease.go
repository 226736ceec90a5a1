package messages

import (
	"fmt"
	"time"
)

// HeldError reports that a shard cannot be acquired: its owner has not released it and still holds
// a lease.
type HeldError struct {
	Shard int
	// Owner is the member that owns the shard, under Epoch.
	Owner string
	Epoch uint64
	// For is the remaining time of the owner's lease, unless the owner renews it.
	For time.Duration
}

func (e *HeldError) Error() string {
	return fmt.Sprintf("held: shard %d belongs to %s under epoch %d, whose lease ends in %s", e.Shard, e.Owner, e.Epoch, e.For)
}

// LeaseHeldError reports that another process with the same name holds the member's lease. Either
// that process is about to end, or two members have the same name.
type LeaseHeldError struct {
	Member string
	// Incarnation is the process that holds the lease.
	Incarnation string
	// For is the remaining time of the lease, unless that process renews it.
	For time.Duration
}

func (e *LeaseHeldError) Error() string {
	return fmt.Sprintf("lease_held: incarnation %s of %s holds the lease for another %s; if it does not end, give one of the two members another name", e.Incarnation, e.Member, e.For)
}

// Lease is the time-limited claim of a member on its shards.
type Lease struct {
	Member string
	// Incarnation is the process that has or had the lease; empty once it has given it up.
	Incarnation string
	// Left is the remaining time of the lease by the store's clock; negative once it has lapsed.
	Left time.Duration
}
