package fold

import (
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

// RebasedMeta returns a checkpoint's metadata for a new log that is folded up to at.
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
