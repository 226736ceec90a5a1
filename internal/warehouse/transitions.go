package warehouse

import (
	"context"

	"google.golang.org/protobuf/types/known/timestamppb"

	"footfall/actors/audiences"
	"footfall/messages/footfallv1"
)

// readTransitions adds the transitions of a shard that are not written yet, and reports whether
// some did not fit into the chunk.
func (g *group) readTransitions(ctx context.Context, c *chunk, shard int, epoch uint64) (more bool, err error) {
	at := g.positionAfter(c, shard)
	for !c.isFull() {
		page, err := g.Store.Transitions(ctx, shard, epoch, at.Transitions, 1000)
		if g.lostShard(err, epoch, shard) {
			return false, nil
		}
		if err != nil || len(page) == 0 {
			return false, err
		}
		for _, row := range page {
			at.Transitions = row.Seq
			var t footfallv1.Transition
			if err := t.UnmarshalVT(row.Body); err != nil {
				return false, err
			}
			if row, ok := TransitionRow(&t); ok {
				c.transitions.add(&Transitions, &row)
			}
		}
		c.positions[shard] = at
	}
	return true, nil
}

// TransitionRow returns the row of a stored transition. ok is false if it has none: it changes no
// membership, it came from the warehouse, or it would keep the ID of an erased customer.
func TransitionRow(t *footfallv1.Transition) (row Transition, ok bool) {
	if r := t.GetRouting(); r.GetPurpose() != "" || audiences.OnlyInforms(t) || r.GetRestored() || t.GetCause() == audiences.Erase.String() {
		return row, false
	}
	return Transition{
		ID: t.GetId(), Audience: t.GetAudience(), CustomerID: t.GetRecordId(), VisibleID: t.GetCustomerId(),
		Change: t.GetChange(), Cause: t.GetCause(), Time: t.GetTime().AsTime(), AsOf: t.GetAsOf().AsTime(),
		Numbers: t.GetValues(), Texts: t.GetTexts(), WithoutConsent: t.GetRouting().GetWithoutConsent(),
		Shard: int32(t.GetShard()), LogOffset: t.GetOffset(), Sequence: int64(t.GetSequence()),
	}, true
}

// proto is the reverse of [TransitionRow].
func (t *Transition) proto() *footfallv1.Transition {
	return &footfallv1.Transition{
		Id: t.ID, Audience: t.Audience, RecordId: t.CustomerID, CustomerId: t.VisibleID,
		Change: t.Change, Cause: t.Cause, Time: timestamppb.New(t.Time), AsOf: timestamppb.New(t.AsOf),
		Values: t.Numbers, Texts: t.Texts, Routing: &footfallv1.TransitionRouting{WithoutConsent: t.WithoutConsent},
		Shard: uint32(t.Shard), Offset: t.LogOffset, Sequence: uint64(t.Sequence),
	}
}
