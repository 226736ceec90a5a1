package fold

import (
	"slices"

	"google.golang.org/protobuf/proto"

	"footfall/messages"
	"footfall/messages/footfallv1"
)

// Rebased returns a customer's value for a store that belongs to another, new log. The folded state stays byte for byte. Scores stay, too,
// but as of the beginning of the log, so that every score that is computed in it replaces them. The argument is not changed.
func Rebased(c messages.CustomerRecord) (messages.CustomerRecord, error) {
	v, err := ParseValue(c.ID, c.Value)
	if err != nil {
		return c, err
	}
	v.Scores = slices.Clone(v.Scores)
	for at := 0; at < len(v.Scores); at += ScoreBytes {
		s := ReadScore(v.Scores[at:])
		s.Epoch, s.Position = 0, messages.Position{}
		s.put(v.Scores[at:])
	}
	return messages.CustomerRecord{ID: c.ID, Value: v.Append(make([]byte, 0, len(c.Value)))}, nil
}

// CountCustomers returns how many of some stored records are customers, as a checkpoint's metadata counts them: guests, other IDs of a customer
// and pages are not. Records without a value are deletions.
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

// RebasedMeta returns a checkpoint's metadata for such a log, whose records before at.Next are folded. If only some customers are copied, the
// caller has to set their number and the list of unscored ones.
func RebasedMeta(m *footfallv1.CheckpointMeta, at messages.LogPosition) *footfallv1.CheckpointMeta {
	out := proto.CloneOf(m)
	out.NextOffset, out.Sum = at.Next, at.Sum
	out.EpochRead = 0
	return decideAnew(out)
}

// decideAnew has the next owner compare all customers with the audiences. That also counts the members, and writes the due moments, which copies of a
// store do not have.
func decideAnew(m *footfallv1.CheckpointMeta) *footfallv1.CheckpointMeta {
	m.Undecided, m.UndecidedCauses, m.EvaluateAll, m.CountMembers = nil, nil, true, true
	return m
}

// SplitMeta returns a checkpoint's metadata for one of the two shards that a shard becomes when their number doubles to shards. customers is how
// many the new shard has. What cannot be divided stays with the lower shard, whose number does not change: counts, and relays that are on their
// way.
func SplitMeta(m *footfallv1.CheckpointMeta, shard, shards int, customers uint64) *footfallv1.CheckpointMeta {
	out := decideAnew(proto.CloneOf(m))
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
	if !lower {
		out.Events, out.Repeated, out.Rejected, out.TooLate, out.Corrected, out.Held, out.Forgotten = 0, 0, 0, 0, 0, 0, 0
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
