package cluster

import (
	"fmt"
	"time"

	"footfall/messages"
)

// Event is an input of [Ownership]. Only the types below implement it.
type Event interface{ event() }

// Events of the node and its members.
type (
	// MembersChanged lists all members that gossip knows, with or without this node.
	MembersChanged struct{ Members []Member }
	// PlacesRead holds the store's view of the members: their leases, and the names of the drained
	// members. An expired lease reserves a member's place for days.
	PlacesRead struct {
		Leases  []messages.Lease
		Drained []string
	}
	// Ready reports that the node can serve shards. Its log and its store answer, and it has tried
	// to join.
	Ready struct{}
	// DrainRequested reports that the node must hand over all its shards and stop.
	DrainRequested struct{}
	// LogChanged reports that the node has lost the log, or reaches it again.
	LogChanged struct{ Lost bool }
	// Ticked reports that time has passed. It should come every [TickInterval].
	Ticked struct{}
)

// Responses of the store.
type (
	// LeaseRenewed holds the expiry of this member's lease in each database: the time at which the
	// request was sent, plus the requested duration. The zero time means that it was not renewed
	// there.
	LeaseRenewed struct{ Until []time.Time }
	// LeaseLost reports that another process has this member's name and lease. This one owns
	// nothing any more.
	LeaseLost struct{}
	// OwnedRead answers a ReadOwned: the shards that the store has for this member, with their
	// epochs. Nil means that the read failed.
	OwnedRead struct {
		Seq   uint64
		Owned map[int]uint64
	}
)

// Events of a shard.
type (
	// ShardChanged is a state transition on this node. Term is the term of the command that caused
	// it; transitions of previous terms are ignored.
	ShardChanged struct {
		Shard int
		Term  uint64
		messages.ShardChange
	}
	// ReleasedByPeer reports that another member has just released the shard for this one.
	ReleasedByPeer struct{ Shard int }
)

func (MembersChanged) event() {}
func (PlacesRead) event()     {}
func (Ready) event()          {}
func (DrainRequested) event() {}
func (LogChanged) event()     {}
func (Ticked) event()         {}
func (LeaseRenewed) event()   {}
func (LeaseLost) event()      {}
func (OwnedRead) event()      {}
func (ShardChanged) event()   {}
func (ReleasedByPeer) event() {}

// Command is an output of [Ownership]. Only the types below implement it.
type Command interface {
	command()
	fmt.Stringer
}

type (
	// Acquire acquires and recovers a shard, in a new term.
	Acquire struct {
		Shard int
		Term  uint64
	}
	// Drain checkpoints and releases a shard in whatever state it is. Epoch is 0 if it is not
	// known; then the store may have the shard for this member anyway.
	Drain struct {
		Shard       int
		Term, Epoch uint64
	}
	// Drop ends a shard without a write to the store: another member has it. No ShardChanged
	// follows.
	Drop struct{ Shard int }
	// Announce gossips the state of this node.
	Announce struct{ State MemberState }
	// NotifyReleased notifies a member that a shard has been released for it.
	NotifyReleased struct {
		Shard int
		To    string
	}
	// LeaseLapsed means that the node must not answer as owner of the shards of a database any
	// more.
	LeaseLapsed struct{ Database int }
	// ReadOwned asks the store which shards it has for this member. OwnedRead answers with the same
	// Seq.
	ReadOwned struct{ Seq uint64 }
	// LeaseRestored means that the node answers again for the shards that no other node has taken.
	LeaseRestored struct{ Database int }
	// Released means that this node owns nothing any more and may stop.
	Released struct{}
)

func (Acquire) command()        {}
func (Drain) command()          {}
func (Drop) command()           {}
func (Announce) command()       {}
func (NotifyReleased) command() {}
func (LeaseLapsed) command()    {}
func (LeaseRestored) command()  {}
func (ReadOwned) command()      {}
func (Released) command()       {}

func (c Acquire) String() string        { return fmt.Sprintf("acquire %d", c.Shard) }
func (c Drain) String() string          { return fmt.Sprintf("drain %d", c.Shard) }
func (c Drop) String() string           { return fmt.Sprintf("drop %d", c.Shard) }
func (c Announce) String() string       { return "announce " + c.State.String() }
func (c NotifyReleased) String() string { return fmt.Sprintf("notify %s of %d", c.To, c.Shard) }
func (c LeaseLapsed) String() string    { return "lease lapsed" + inDatabase(c.Database) }
func (c LeaseRestored) String() string  { return "lease restored" + inDatabase(c.Database) }
func (ReadOwned) String() string        { return "read owned" }
func (Released) String() string         { return "released all" }

// inDatabase names a database other than the first.
func inDatabase(i int) string {
	if i == 0 {
		return ""
	}
	return fmt.Sprintf(" in database %d", i)
}
