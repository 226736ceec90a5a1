package fold

import (
	"maps"
	"slices"

	"google.golang.org/protobuf/proto"

	"footfall/messages"
	"footfall/messages/footfallv1"
)

// Rebased returns a copy of a customer's value for a store that belongs to a new log. The folded
// state is unchanged. Scores are kept but dated to the start of the log, so that any new score
// replaces them.
func Rebased(c messages.CustomerRecord) (messages.CustomerRecord, error) {
	v, err := ParseValue(c.ID, c.Value)
	if err != nil {
		return c, err
	}
	scores := slices.Collect(EachScore(v.Scores))
	for i := range scores {
		scores[i].Epoch, scores[i].Position = 0, messages.Position{}
	}
	v.Scores = appendScores(nil, scores)
	return messages.CustomerRecord{ID: c.ID, Value: v.Append(make([]byte, 0, len(c.Value)))}, nil
}

// CountCustomers counts the customers among stored records, as a checkpoint's metadata does; see
// [IsCustomer]. Records without a value are deletions.
func CountCustomers(records []messages.CustomerRecord) (n uint64, err error) {
	for _, c := range records {
		if len(c.Value) == 0 {
			continue
		}
		v, err := ParseValue(c.ID, c.Value)
		if err != nil {
			return 0, err
		}
		if IsCustomer(c.ID, v.Record) {
			n++
		}
	}
	return n, nil
}

// RebasedMeta returns a checkpoint's metadata for a new log that is folded up to at. A caller that
// copies only some customers has to set their number and the list of unscored ones.
func RebasedMeta(m *footfallv1.CheckpointMeta, at messages.LogPosition) *footfallv1.CheckpointMeta {
	out := proto.CloneOf(m)
	out.NextOffset, out.Sum = at.Next, at.Sum
	out.EpochRead = 0
	return requestFullComparison(out)
}

// requestFullComparison makes the next owner compare all customers with the audiences. That also
// recounts the members and rewrites the due times, which copies of a store lack.
func requestFullComparison(m *footfallv1.CheckpointMeta) *footfallv1.CheckpointMeta {
	m.Undecided, m.UndecidedCauses, m.EvaluateAll, m.CountMembers = nil, nil, true, true
	return m
}

// SplitMeta returns a checkpoint's metadata for one half of a shard that is split. shards is the
// new, doubled number of shards, and customers the size of this half. Counts and pending relays
// cannot be divided, so they stay with the lower half, which keeps the shard's number.
func SplitMeta(m *footfallv1.CheckpointMeta, shard, shards int, customers uint64) *footfallv1.CheckpointMeta {
	out := requestFullComparison(proto.CloneOf(m))
	out.Customers = customers
	lower := shard < shards/2
	out.Unscored = slices.DeleteFunc(out.GetUnscored(), func(id string) bool { return messages.ShardOf(id, shards) != shard })
	out.Early = slices.DeleteFunc(out.GetEarly(), func(e *footfallv1.EarlyEvent) bool {
		id, ok := customerOf(messages.RecordType(e.GetType()), e.GetBody(), false)
		if !ok {
			return !lower
		}
		return messages.ShardOf(id, shards) != shard
	})
	out.Parts = slices.DeleteFunc(out.GetParts(), func(r *footfallv1.Relay) bool { return messages.ShardOf(r.GetCustomerId(), shards) != shard })
	maps.DeleteFunc(out.GetPendingLinks(), func(id, _ string) bool { return messages.ShardOf(id, shards) != shard })
	if !lower {
		out.Events, out.Repeated, out.Rejected, out.Corrected, out.Held, out.Forgotten = 0, 0, 0, 0, 0, 0
		out.Relayed, out.Pending = nil, nil
		return out
	}
	for _, p := range out.GetPending() {
		p.Shard = uint32(messages.ShardOf(p.GetRelay().GetCustomerId(), shards))
	}
	// Both halves of a receiver know the sequences that the whole has received.
	for _, sent := range m.GetRelayed() {
		out.Relayed = append(out.Relayed, &footfallv1.RelayMark{Shard: sent.GetShard() + uint32(shards/2), Sequence: sent.GetSequence()})
	}
	return out
}
