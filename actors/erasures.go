package actors

import "footfall/messages"

// Erasures returns a mark for each customer ID of a shard that changes whenever the ID is erased; 0
// if it never was. A transition stores the mark of its decision, so a different mark means that its
// customer was erased since, even if a new customer uses the ID. The error is *NotActiveError.
func (h *Host) Erasures(shard int, ids []string) ([]uint64, error) {
	s := h.shards[shard]
	s.stateMu.Lock()
	defer s.stateMu.Unlock()
	if s.state != messages.ShardActive {
		return nil, s.notActiveError()
	}
	if h.hasLease != nil && !h.hasLease(shard) { // another owner may have folded an erase
		return nil, &NotActiveError{Shard: shard, State: messages.ShardDraining}
	}
	marks := make([]uint64, len(ids))
	for i, id := range ids {
		marks[i] = s.fold.ErasureMark(id)
	}
	return marks, nil
}
