package cluster

import "fmt"

// Member describes a node as gossip reports it.
type Member struct {
	// Name is stable over restarts.
	Name string
	// Incarnation identifies one process among all processes that have used the name.
	Incarnation string
	State       MemberState
	// LogLost is set while the member cannot reach the log.
	LogLost bool
	Roles   Roles
	// GRPC and HTTP are the addresses of its API, host:port.
	GRPC, HTTP string
	// Version is the version of its binary.
	Version string
	// Shards is the number of shards in its configuration.
	Shards int
	// Devices run the models. DevicesLeftOut counts the devices that did not fit into the metadata.
	Devices        []string
	DevicesLeftOut int
}

// Owns reports whether the member has the role to own shards.
func (m Member) Owns() bool { return m.Roles&RoleShards != 0 }

// Roles is a set of roles of a member.
type Roles uint8

// The roles.
const (
	// RoleShards owns shards.
	RoleShards Roles = 1 << iota
	// RoleInference has devices that run models.
	RoleInference
)

// MemberState is the state of a member.
type MemberState uint8

// The states. Only an active member gets shards.
const (
	// MemberJoining runs, but is not ready.
	MemberJoining MemberState = iota
	MemberActive
	// MemberDraining hands over its shards and stops.
	MemberDraining
	// MemberDrained gets no shards until an operator admits it, whether it runs or not.
	MemberDrained
	// MemberDisconnected gets no shards because it cannot reach the log while others can, or has not
	// reached it for long enough yet.
	MemberDisconnected

	// The following states are not gossiped. Other members infer them from the member's lease.

	// MemberStopped has handed over its shards and stopped.
	MemberStopped
	// MemberMissing has exited without a hand-over, or cannot reach the store.
	MemberMissing
)

var memberStates = [...]string{"joining", "active", "draining", "drained", "disconnected", "stopped", "missing"}

func (s MemberState) String() string {
	if int(s) < len(memberStates) {
		return memberStates[s]
	}
	return fmt.Sprintf("state %d", uint8(s))
}
