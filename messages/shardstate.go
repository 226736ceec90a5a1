package messages

import "errors"

// ShardState is where a shard is in its term of ownership on a node.
type ShardState uint8

// The states, in the order of a term.
const (
	ShardIdle ShardState = iota
	ShardAcquiring
	ShardRecovering
	ShardActive
	ShardDraining
	// ShardFailed is a shard that stopped: its log has a gap, a checksum is wrong, the store
	// refused it, or a bug.
	ShardFailed
)

// ShardStates are the names of the states, by number.
var ShardStates = [...]string{"idle", "acquiring", "recovering", "active", "draining", "failed"}

// ShardLapsed is the state that users see instead of active while the owner's lease has lapsed, so
// that it may not answer.
const ShardLapsed = "lapsed"

func (s ShardState) String() string { return ShardStates[s] }

// ShardChange reports a state transition of a shard: ShardRecovering once the store has granted it,
// ShardActive once it serves, ShardIdle once it is released, and ShardFailed, with Err, if it
// stopped.
type ShardChange struct {
	State ShardState
	Epoch uint64
	// Err is *HeldError if another node owns the shard, *StaleEpochError if another node has taken
	// it over.
	Err error
}

// IsPermanent reports whether a shard that failed with this error would fail again, because its log
// has a gap or its data is corrupt. An operator has to intervene.
func IsPermanent(err error) bool {
	var (
		gap       *LogGapError
		regressed *LogRegressedError
		corrupt   *CorruptError
	)
	return errors.As(err, &gap) || errors.As(err, &regressed) || errors.As(err, &corrupt)
}
