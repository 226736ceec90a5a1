package rabbitmq

// recentBatches counts the batches of each shard from the last messages, which the queue may
// deliver again: see invariant 2 of [Bridge].
type recentBatches struct {
	perShard []uint16
	// messages is a ring as long as the prefetch: message n has its shards, one for each batch, at
	// n modulo the length.
	messages [][]uint16
}

func newRecentBatches(shards, prefetch int) recentBatches {
	return recentBatches{perShard: make([]uint16, shards), messages: make([][]uint16, prefetch)}
}

// add counts the batches of the message with the next delivery tag. If a shard would have more than
// maxRecentBatches, it counts none of them and returns false.
func (r *recentBatches) add(tag uint64, batches []shardBatch) bool {
	// This delivery proves that the message one prefetch before has left the queue.
	slot := &r.messages[tag%uint64(len(r.messages))]
	r.forget(slot)
	for i := range batches {
		shard := batches[i].shard
		if r.perShard[shard] == maxRecentBatches {
			r.forget(slot)
			return false
		}
		r.perShard[shard]++
		*slot = append(*slot, uint16(shard))
	}
	return true
}

func (r *recentBatches) forget(slot *[]uint16) {
	for _, shard := range *slot {
		r.perShard[shard]--
	}
	*slot = (*slot)[:0]
}
