package warehouse

import (
	"context"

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
			// An erase would keep the customer's ID, and a changed consent changes no membership.
			if t.GetCause() != audiences.Erase.String() && t.GetRouting().GetPurpose() == "" {
				c.transitions.add(&Transitions, new(transitionRow(&t)))
			}
		}
		c.positions[shard] = at
	}
	return true, nil
}

func transitionRow(t *footfallv1.Transition) Transition {
	return Transition{
		ID: t.GetId(), Audience: t.GetAudience(), CustomerID: t.GetRecordId(),
		Change: t.GetChange(), Cause: t.GetCause(), Time: t.GetTime().AsTime(), AsOf: t.GetAsOf().AsTime(),
		Numbers: t.GetValues(), Texts: t.GetTexts(),
		Shard: int32(t.GetShard()), LogOffset: t.GetOffset(), Sequence: int64(t.GetSequence()),
	}
}
